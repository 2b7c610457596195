//! Boots a cluster of any store, and says when it is ready.

use std::ffi::OsString;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::base::secrets::mask_passwords;
use crate::cli::shared::{CliError, out};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::engines::{self, EngineSpec, Servers};
use crate::hosts::sites::{self, SitesError};
use crate::hosts::tasks::Cluster;
use crate::model::wire::control::{ClusterStatus, NodeAddress};
use crate::model::wire::store::StoreInfo;
use crate::replica::multi_leader::Topology;
use crate::trials::harness::cluster_observation::ClusterObservation;

/// What to boot. An engine takes the name, the nodes, the directory, the port and the recorder from `options`.
#[derive(Clone)]
pub(crate) struct Launch {
    pub(crate) options: ClusterOptions,
    pub(crate) engine: Option<EngineSpec>,
    /// Asks for a multi-leader cluster, which ignores the nodes and the mode in `options`.
    pub(crate) sites: Option<Topology>,
    /// Asks for a proxy in front of the user's servers, in place of any store.
    pub(crate) servers: Option<Servers>,
    /// The variables of `--env`.
    pub(crate) variables: Vec<String>,
}

impl From<ClusterOptions> for Launch {
    fn from(options: ClusterOptions) -> Launch {
        Launch {
            options,
            engine: None,
            sites: None,
            servers: None,
            variables: Vec::new(),
        }
    }
}

impl Launch {
    /// Describes an engine or the user's servers before the boot.
    pub(crate) fn store(&self) -> Option<StoreInfo> {
        let servers = self.servers.as_ref().map(Servers::store);
        servers.or(self.engine.as_ref().map(EngineSpec::store))
    }

    /// Returns the variables of a command besides those that every cluster sets.
    pub(crate) fn variables(&self, nodes: &[NodeAddress]) -> Vec<(String, String)> {
        match &self.servers {
            Some(servers) => servers.variables(nodes),
            None => Vec::from_iter(
                self.variables
                    .iter()
                    .map(|name| (name.clone(), nodes[0].url.clone())),
            ),
        }
    }

    /// Returns `text` without the secrets of the user's servers.
    pub(crate) fn mask(&self, text: &str) -> String {
        match &self.servers {
            Some(servers) => servers.secrets().mask(text),
            None => mask_passwords(text),
        }
    }

    pub(crate) fn mask_words(&self, words: &[OsString]) -> Vec<OsString> {
        let mask = |word: &OsString| {
            word.to_str()
                .map_or(word.clone(), |text| self.mask(text).into())
        };
        words.iter().map(mask).collect()
    }

    /// Names the user's servers before anything reaches them, even with `-q`: a local port may be a tunnel.
    pub(crate) fn announce_servers(&self, effect: &str) {
        for name in self.servers.iter().flat_map(Servers::names) {
            out::warn(&format!("target: {name}; {effect}"));
        }
        if let (None, names @ [_, _, ..]) = (&self.servers, self.variables.as_slice()) {
            out::warn(&format!(
                "{} all get the URL of node-1; a command keeps its other variables without --env, and those servers get no faults",
                names.join(" and ")
            ));
        }
    }

    pub(crate) async fn boot(self) -> Result<Arc<dyn NodeHost>, CliError> {
        if let Some(servers) = self.servers {
            return servers
                .boot(&self.options, notify)
                .await
                .map_err(CliError::from);
        }
        if let Some(spec) = self.engine {
            return engines::boot(spec, &self.options, notify)
                .await
                .map_err(CliError::from);
        }
        if let Some(topology) = self.sites {
            return sites::boot(topology, self.options)
                .await
                .map_err(sites_error);
        }
        if let Some((engine, _)) = self
            .options
            .data_dir
            .as_deref()
            .and_then(engines::stored_engine)
        {
            let error = CliError::new(
                "foreign-disk",
                format!("--data-dir holds the data of {engine}"),
            );
            return Err(
                error.hint("nothing was changed; add --engine, --exec or --compose as before, or choose another --data-dir")
            );
        }
        Ok(Cluster::boot(self.options).await?)
    }
}

/// Begins the lines that `up --detach` and `down` pass on from the log of the background process.
const NOTICE: &str = "notice: ";

/// Prints `sentence` once, however many clusters this process boots.
pub(crate) fn notify(sentence: String) {
    static SHOWN: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let mut shown = SHOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if !shown.contains(&sentence) {
        out::warn(&format!("{NOTICE}{sentence}"));
        shown.push(sentence);
    }
}

/// Prints the notices in a part of a log.
pub(crate) fn repeat_notices(log: &str) {
    let notices = log.lines().filter(|line| line.starts_with(NOTICE));
    notices.for_each(out::warn);
}

/// Whether all nodes that answer follow one leader, as far as the store shows that.
pub(crate) fn is_ready(status: &ClusterStatus, store: Option<&StoreInfo>) -> bool {
    let shows_leaders = |store: &StoreInfo| {
        store
            .capabilities
            .client
            .as_ref()
            .is_some_and(|client| client.leaders)
    };
    if store.is_some_and(|store| !shows_leaders(store)) {
        return status.up == status.total;
    }
    ClusterObservation::of(status, store)
        .settled_leader()
        .is_some()
}

/// Returns how long a user's own programs take to elect a leader; `None` for any other store.
pub(crate) fn own_failover(store: Option<&StoreInfo>) -> Option<Duration> {
    let store =
        store.filter(|store| store.programs.is_some() && store.capabilities.client.is_some())?;
    Some(Duration::from_millis(store.timers.failover_ms))
}

fn sites_error(error: SitesError) -> CliError {
    match error {
        SitesError::Boot(error) => error.into(),
        SitesError::ForeignDirectory(message) => CliError::new("foreign-disk", message)
            .hint("nothing was changed; start it with the options that it had, or choose another --data-dir"),
    }
}
