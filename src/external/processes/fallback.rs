//! Gives a Compose project private networks if it does not start on the shared one, and the user has chosen neither.
//!
//! ```text
//! boot on the shared network ── it runs ──▶ shared
//!     ├── a node or the routes fail ─▶ boot with private networks ── it runs ──▶ private
//!     │                                        └── it fails too ──▶ the more useful error
//!     └── a judge sees no leader ─▶ a second cluster with private networks elects one first ──▶ private
//! ```
//!
//! All copies of a spec share its [`Fallback`], so only the first boot of a command decides. A judge that doubts a failure
//! on the shared network can later ask for [`EngineSpec::in_private_networks`].

use std::future::pending;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, fs, io};

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::base::text::{clean, clean_lines, cut};
use crate::base::types::Role;
use crate::external::processes::EngineSpec;
use crate::external::processes::boot::boot_once;
use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::own_program::TRY_PRIVATE;
use crate::external::programs::{OwnPrograms, Program, Rewritten};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::{ClusterOptions, StartError};
use crate::model::wire::data::NodeStatus;

/// How long the second try may take after the first one has waited in vain. A project that is broken on both networks
/// must not make its user wait twice.
const SECOND_TRY: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_CAUSE_CHARACTERS: usize = 200;

type Booted = Result<Arc<dyn NodeHost>, StartError>;

/// A project as it runs with private networks.
#[derive(Clone)]
pub(crate) struct PrivateProject {
    pub(crate) nodes: Vec<Program>,
    pub(crate) beside: Vec<Program>,
    /// The notes that the user has not yet read for the shared network.
    pub(crate) notes: Vec<String>,
}

pub(crate) struct Fallback {
    /// Returns `None` if the system or the project allows no private networks. It may build the project.
    load: Box<dyn Fn() -> Option<PrivateProject> + Send + Sync>,
    loaded: OnceLock<Option<PrivateProject>>,
    choice: OnceLock<Choice>,
}

enum Choice {
    Shared,
    Private(PrivateProject),
}

impl fmt::Debug for Fallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fallback")
    }
}

impl Fallback {
    pub(crate) fn new(load: impl Fn() -> Option<PrivateProject> + Send + Sync + 'static) -> Self {
        Fallback {
            load: Box::new(load),
            loaded: OnceLock::new(),
            choice: OnceLock::new(),
        }
    }

    async fn project(self: Arc<Self>) -> Option<PrivateProject> {
        let load_once = move || self.loaded.get_or_init(|| (self.load)()).clone();
        task::run_blocking(load_once).await.ok()?
    }
}

impl EngineSpec {
    /// Whether the next boot may change the network, and with it the list of nodes.
    pub(crate) fn may_change_network(&self) -> bool {
        let fallback = self.fallback.as_ref();
        fallback.is_some_and(|fallback| fallback.choice.get().is_none())
    }

    /// Returns this spec with the network that an earlier boot has chosen.
    pub(crate) fn with_chosen_network(&self) -> EngineSpec {
        let fallback = self.fallback.as_ref();
        match fallback.and_then(|fallback| fallback.choice.get()) {
            Some(Choice::Private(project)) => self.with_project(project),
            Some(Choice::Shared) | None => self.clone(),
        }
    }

    /// Returns the same nodes with private networks, unless the user, the system or the project rules that out.
    pub(crate) async fn in_private_networks(&self) -> Option<EngineSpec> {
        let project = self.fallback.clone()?.project().await?;

        // The steps of the judge name the nodes of the shared network.
        let shared_ids = self.listed_nodes()?.iter().map(|node| &node.id);
        let has_same_nodes = shared_ids.eq(project.nodes.iter().map(|node| &node.id));
        has_same_nodes.then(|| self.with_project(&project))
    }

    fn with_project(&self, project: &PrivateProject) -> EngineSpec {
        EngineSpec {
            own_programs: Some(OwnPrograms::Listed(project.nodes.clone())),
            beside: project.beside.clone(),
            fallback: None,
            ..self.clone()
        }
    }

    /// Whether a setting gives any node the address of another.
    fn has_links(&self) -> bool {
        Rewritten::has_links(self.rewritten_nodes())
    }
}

/// Boots all nodes or none. Returns once they are ready, which may be before they have a leader. `notify` gets what the
/// user should know of the boot.
pub(crate) async fn boot(spec: EngineSpec, options: &ClusterOptions, notify: fn(String)) -> Booted {
    let Some(fallback) = spec.fallback.clone().filter(|_| spec.may_change_network()) else {
        return boot_once(spec.with_chosen_network(), options, notify).await;
    };
    let first = FirstBoot {
        new_directory: options.data_dir.as_deref().filter(|path| is_empty(path)),
        spec,
        fallback,
        options,
        notify,
    };

    let booted = Box::pin(first.run()).await;
    first.fallback.choice.get_or_init(|| Choice::Shared);
    booted
}

struct FirstBoot<'a> {
    spec: EngineSpec,
    fallback: Arc<Fallback>,
    options: &'a ClusterOptions,
    notify: fn(String),
    /// The data directory, if it held nothing before this boot.
    new_directory: Option<&'a Path>,
}

impl FirstBoot<'_> {
    async fn run(&self) -> Booted {
        let began = Instant::now();
        match boot_once(self.spec.clone(), self.options, self.notify).await {
            Ok(host) if self.needs_leader(&*host) => self.keep_if_it_elects(host).await,
            Err(error) if may_come_from_network(&error) => {
                self.try_private(error, began.elapsed()).await
            }
            booted => booted,
        }
    }

    async fn load(&self) -> Option<PrivateProject> {
        self.fallback.clone().project().await
    }

    fn choose_private(&self, project: PrivateProject, cause: &str) {
        (self.notify)(format!(
            "each service gets a private network, because a shared one cannot run this project: {cause}"
        ));
        for note in &project.notes {
            (self.notify)(clean_lines(note.trim_start_matches("note: ")));
        }
        self.fallback
            .choice
            .get_or_init(|| Choice::Private(project));
    }

    /// `waited` is the time after which the boot on the shared network has failed.
    async fn try_private(&self, shared_error: StartError, waited: Duration) -> Booted {
        let Some(project) = self.load().await else {
            return Err(shared_error);
        };
        self.remove_data()?;

        let booting = boot_once(self.spec.with_project(&project), self.options, self.notify);
        let booted = timeout(second_limit(&shared_error, waited), booting).await;
        if !matches!(booted, Ok(Ok(_))) {
            // The error of the boot says more than a file that stays.
            self.remove_data()
                .or_log("remove the data of the failed start");
        }

        match booted {
            Err(_) => Err(shared_error),
            Ok(Err(error)) if !explains_more(&error, &shared_error, &project) => {
                Err(without_advice(shared_error))
            }
            Ok(booted) => {
                self.choose_private(project, &summarize(&shared_error));
                booted
            }
        }
    }

    /// Removes what a failed boot has stored. It would bind the data directory to the network of that boot.
    fn remove_data(&self) -> Result<(), StartError> {
        let Some(directory) = self.new_directory else {
            return Ok(());
        };
        let what = format!("cannot empty {}", directory.display());
        remove_contents(directory).map_err(|error| StartError::system(&what, &error))
    }

    /// Whether a judge is about to wait for a leader, and a second cluster can run at the same time. The trial of a
    /// user's routes has seen a leader already.
    fn needs_leader(&self, host: &dyn NodeHost) -> bool {
        let is_temporary = self.options.port == 0 && self.options.data_dir.is_none();
        is_temporary
            && !self.spec.may_lack_status
            && !self.spec.has_routes()
            && host.store_clients().is_some()
    }

    async fn keep_if_it_elects(&self, shared: Arc<dyn NodeHost>) -> Booted {
        let project = tokio::select! {
            biased;
            () = await_leader(&*shared) => None,
            project = self.elect_in_private() => project,
        };
        let Some(project) = project else {
            return Ok(shared);
        };

        shared.discard().await;
        let spec = self.spec.with_project(&project);
        self.choose_private(project, "the nodes agree on no leader there");
        boot_once(spec, self.options, self.notify).await
    }

    /// Returns the project if it elects a leader with private networks.
    async fn elect_in_private(&self) -> Option<PrivateProject> {
        let failover = self.spec.recipe.timers.failover;
        // Nodes that know each other get their usual time first.
        if self.spec.has_links() {
            sleep(failover).await;
        }

        let project = self.load().await?;
        let options = ClusterOptions {
            recorder: None,
            ..self.options.clone()
        };
        let booting = boot_once(self.spec.with_project(&project), &options, drop);
        let host = timeout(SECOND_TRY, booting).await.ok()?.ok()?;
        let elected = timeout(failover, await_leader(&*host)).await;
        host.discard().await;
        elected.ok().map(|()| project)
    }
}

/// Waits until one node leads, and all others name it.
async fn await_leader(host: &dyn NodeHost) {
    let Some(clients) = host.store_clients() else {
        return pending().await;
    };
    let nodes = host.desired_states();
    loop {
        let probes = nodes.iter().map(|node| clients.observer.probe(&node.id));
        if try_join_all(probes).await.is_ok_and(|all| agree(&all)) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn agree(all: &[NodeStatus]) -> bool {
    let leaders = Vec::from_iter(all.iter().filter(|status| status.role == Role::Leader));
    let [leader] = leaders[..] else {
        return false;
    };
    let mut followers = all.iter().filter(|status| status.role != Role::Leader);
    followers.all(|status| status.leader_id.as_ref() == Some(&leader.node_id))
}

/// A port of ours that is taken, or a full disk, would stop the other network too.
fn may_come_from_network(error: &StartError) -> bool {
    match error {
        StartError::Node { .. } => true,
        StartError::Failed { code, .. } => *code == ErrorCode::RoutesFailed,
        StartError::Boot(_) | StartError::Registry(_) | StartError::Invalid { .. } => false,
    }
}

fn cause_of(error: &StartError) -> Option<&Cause> {
    NodeFailure::of(error).map(|failure| &*failure.cause)
}

fn second_limit(shared_error: &StartError, waited: Duration) -> Duration {
    match cause_of(shared_error) {
        // The time of an early end says nothing about the time of a whole start.
        Some(Cause::Ended(_) | Cause::CannotStart(..) | Cause::PortTaken(..)) => {
            waited + 2 * SECOND_TRY
        }
        Some(Cause::NotListening(..)) | None => SECOND_TRY.max(waited / 2),
        Some(_) => waited + SECOND_TRY,
    }
}

/// Whether the user must remove `private_error`, because the shared network could never run the project: its code fixes
/// a port, or it needs services beside the nodes.
fn explains_more(
    private_error: &StartError,
    shared_error: &StartError,
    project: &PrivateProject,
) -> bool {
    let has_fixed_port = matches!(
        cause_of(shared_error),
        Some(
            Cause::PortTaken(..)
                | Cause::SomePortTaken(..)
                | Cause::ListensElsewhere(..)
                | Cause::IgnoresFurtherPort { .. }
        )
    );
    // Only nodes that have started get to the trial of the routes.
    let got_further = cause_of(shared_error).is_some() && cause_of(private_error).is_none();
    may_come_from_network(private_error)
        && (has_fixed_port || got_further || !project.beside.is_empty())
}

/// Removes the advice to try private networks, which have failed too.
fn without_advice(mut error: StartError) -> StartError {
    if let StartError::Node { hint, .. }
    | StartError::Failed {
        hint: Some(hint), ..
    } = &mut error
    {
        *hint = hint.replace(&format!("; {TRY_PRIVATE}"), "");
    }
    error
}

/// Returns the cause in one line.
fn summarize(error: &StartError) -> String {
    let text = match NodeFailure::of(error) {
        Some(failure) => failure.summary(),
        None => "the trial of the routes fails there".to_owned(),
    };
    let line = text.lines().next().unwrap_or_default();
    clean(&cut(line, MAX_CAUSE_CHARACTERS))
}

fn is_empty(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Keeps the directory itself, which may be a link or a mount point.
fn remove_contents(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
