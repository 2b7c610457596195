//! Says what a new cluster runs, and boots it on the right host.
//!
//! A command reads its flags, or a scenario, into one [`Launch`]. Later code asks its [`Subject`], or matches on
//! all [`Nodes`] if it needs their recipe or their servers.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::base::secrets::{self, Secrets, mask_passwords};
use crate::external::account::AccountPart;
use crate::external::processes::{self, EngineSpec};
use crate::external::servers::{Environment, Names, Servers};
use crate::external::stores::known;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::{ClusterOptions, StartError};
use crate::hosts::sites::{self, SitesError};
use crate::hosts::tasks::Cluster;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::model::wire::triggers::Protocol;
use crate::replica::multi_leader::Topology;

#[derive(Clone)]
pub(crate) struct Launch {
    pub(crate) nodes: Nodes,
    /// Processes take only the name, the number of nodes, the directory, the port and the recorder from here.
    pub(crate) options: ClusterOptions,
    /// The variables of `--env`.
    pub(crate) variables: Vec<String>,
    pub(crate) environment: Environment,
}

/// Each host, with what it needs to start its nodes.
#[derive(Clone)]
pub(crate) enum Nodes {
    BuiltIn,
    /// This ignores the nodes and the mode in the options.
    Sites(Topology),
    Processes(Box<EngineSpec>),
    Servers(Servers),
}

impl From<EngineSpec> for Nodes {
    fn from(spec: EngineSpec) -> Nodes {
        Nodes::Processes(Box::new(spec))
    }
}

impl Launch {
    /// Describes the store before its boot, as far as the flags tell.
    pub(crate) fn store(&self) -> StoreUnderTest {
        match &self.nodes {
            Nodes::BuiltIn => StoreUnderTest::BuiltIn,
            Nodes::Sites(sites) => sites::store_info(*sites, self.options.election_timeout).into(),
            Nodes::Processes(spec) => spec.with_chosen_network().store().into(),
            Nodes::Servers(servers) => servers.store().into(),
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        self.store().subject()
    }

    pub(crate) fn engine(&self) -> Option<&EngineSpec> {
        match &self.nodes {
            Nodes::Processes(spec) => Some(spec),
            Nodes::BuiltIn | Nodes::Sites(_) | Nodes::Servers(_) => None,
        }
    }

    /// Returns the servers whose data outlives the cluster, and belongs to the user.
    pub(crate) fn servers(&self) -> Option<&Servers> {
        match &self.nodes {
            Nodes::Servers(servers) => Some(servers),
            Nodes::BuiltIn | Nodes::Sites(_) | Nodes::Processes(_) => None,
        }
    }

    /// Returns the usual time from the loss of a leader to a new one.
    pub(crate) fn failover(&self) -> Duration {
        match self.store() {
            StoreUnderTest::Other(store) if !store.subject().is_in_process() => store.failover(),
            _ => 2 * self.options.election_timeout,
        }
    }

    pub(crate) fn protocol(&self) -> Protocol {
        self.engine()
            .map_or(Protocol::Tcp, |it| it.recipe.protocol())
    }

    /// Returns the variables of a command besides those that every cluster sets.
    pub(crate) fn variables(&self, nodes: &[NodeAddress]) -> Vec<(String, String)> {
        match self.servers() {
            Some(servers) => servers.variables(nodes),
            None => self.variables_for(&nodes[0].url),
        }
    }

    /// Returns the variables for our node at `url`, in the user's form.
    pub(crate) fn variables_for(&self, url: &str) -> Vec<(String, String)> {
        let mut variables = self.environment.rewritten_for(&self.variables, url);
        let password = known::password_variable(url);
        variables.extend(password.filter(|(name, _)| !self.keeps(name)));

        self.fill_in_account(variables, url)
    }

    /// Whether the command gets the user's own value of a variable. A kept address needs its password.
    pub(crate) fn keeps(&self, name: &str) -> bool {
        let kept = &self.environment.kept;
        let is_set = self.environment.get(name).is_some();
        let needs_it = |address: &String| {
            let url = self.environment.get(address).unwrap_or_default();
            known::ADDRESS_VARIABLES.contains(&address.as_str())
                || is_set && known::lacks_password(&url)
        };

        kept.iter().any(|kept| kept == name)
            || name == known::PASSWORD_VARIABLE && kept.iter().any(needs_it)
    }

    /// Returns the variables of `--env` that get an address.
    pub(crate) fn address_variables(&self) -> Vec<String> {
        let mut names = self.variables.clone();
        names.retain(|name| self.account_part(name).is_none());
        names
    }

    fn account_part(&self, name: &str) -> Option<AccountPart> {
        AccountPart::of_variable(name, self.environment.get(name).as_deref())
    }

    /// A variable of `--env` with a name such as `DB_USER` gets that part of `url`, in place of an address.
    fn fill_in_account(
        &self,
        mut variables: Vec<(String, String)>,
        url: &str,
    ) -> Vec<(String, String)> {
        for (name, value) in &mut variables {
            if self.variables.contains(name)
                && let Some(part) = self.account_part(name)
            {
                part.in_url(url).clone_into(value);
            }
        }
        variables
    }

    /// Returns the variables of `--env` for our node at `url`, without the user's driver and parameters.
    pub(crate) fn plain_variables(&self, url: &str) -> Vec<(String, String)> {
        let groups = Names::group(&self.variables);
        let variables = groups.iter().flat_map(|names| names.leading_to(url));

        self.fill_in_account(variables.collect(), url)
    }

    fn secrets(&self) -> &Secrets {
        self.servers()
            .map_or(&self.environment.secrets, |servers| &servers.secrets)
    }

    /// Returns `text` without the secrets of the user's servers and variables, and those of our nodes.
    pub(crate) fn mask(&self, text: &str) -> String {
        let text = &secrets::hidden().mask_known("", text);
        match self.servers() {
            Some(_) => self.secrets().mask(text),
            None => mask_passwords(&self.secrets().mask_known("", text)),
        }
    }

    /// Masks the words of a command. The name of a file stays, because the command could not run without it.
    pub(crate) fn mask_words(&self, words: &[OsString]) -> Vec<OsString> {
        let mask = |position: usize| {
            let word = words[position].to_str()?;
            let is_file = Path::new(word.split("::").next()?).exists();
            let option = words[..position].last().and_then(|it| it.to_str());
            let before = format!("{} ", option.unwrap_or_default());
            (!is_file).then(|| self.mask(&self.secrets().mask_known(&before, word)).into())
        };
        Vec::from_iter((0..words.len()).map(|at| mask(at).unwrap_or(words[at].clone())))
    }

    /// `notify` gets what the user should know of a boot that has succeeded.
    pub(crate) async fn boot(self, notify: fn(String)) -> Result<Arc<dyn NodeHost>, StartError> {
        // The launch of a scenario has not read the variables of the shell.
        secrets::hide(&Environment::read(&[])?.secrets);
        secrets::hide(self.secrets());

        let (options, foreign) = (self.options, |what, hint| {
            StartError::failed(ErrorCode::ForeignDisk, what, hint)
        });
        match self.nodes {
            Nodes::BuiltIn => match options
                .data_dir
                .as_deref()
                .and_then(processes::stored_engine)
            {
                Some((engine, _)) => Err(foreign(
                    format!("--data-dir holds the data of {engine}"),
                    "nothing was changed; add --engine, --exec or --compose as before, \
                    or choose another --data-dir",
                )),
                None => Ok(Cluster::boot(options).await?),
            },
            Nodes::Sites(topology) => {
                sites::boot(topology, options)
                    .await
                    .map_err(|error| match error {
                        SitesError::Boot(error) => error.into(),
                        SitesError::ForeignDirectory(what) => foreign(
                            what,
                            "nothing was changed; start it with the options that it had, \
                            or choose another --data-dir; to move the keys, \
                            use `cluster export FILE`, and `cluster import FILE` in a new cluster",
                        ),
                    })
            }
            Nodes::Processes(spec) => processes::boot(*spec, &options, notify).await,
            Nodes::Servers(servers) => servers.boot(&options, notify).await,
        }
    }
}
