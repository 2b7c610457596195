//! `down`: ends a cluster, and removes the directory in which `stop` has kept its data.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::Instant;

use crate::base::error_code::ErrorCode;
use crate::base::shell::{quote_path, unless_default};
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::cli::run::turn;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::repeat_notices;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out, target};
use crate::client::control::ControlError;
use crate::client::registry::stopped::{self, StoppedCluster};
use crate::client::registry::{self, ClusterName};
use crate::model::wire::services::start_order;
use crate::model::wire::subject::StoreUnderTest;
use crate::os::process::RunningProcess;

/// The process also removes the temporary files of its nodes. On a busy machine, those of PostgreSQL can take 20 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const END_OF_PROCESSES: &str =
    "the processes to end; after their grace period, they get SIGKILL";
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Shut down the cluster; its data is kept only with --data-dir
///
/// This also removes data saved by `cluster stop`. To keep the data, use `cluster stop` and `cluster start` instead.
///
/// Node processes receive SIGTERM, followed by SIGKILL a few seconds later. An attached cluster is only detached, and
/// its nodes keep running.
#[derive(Args, Default)]
#[command(after_help = "Examples:
  cluster down
  cluster down second")]
pub(crate) struct Down {
    /// Name of the cluster, as with --cluster
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<ClusterName>,
}

impl Down {
    pub(super) fn refuse_two_names(&self, global: &GlobalArgs) -> Result<(), CliError> {
        match (&self.name, global.typed_cluster()) {
            (Some(name), Some(other)) if name != other => {
                let (name, other) = (name.as_str(), other.as_str());
                let message = format!("{name} and --cluster {other} name two clusters");
                Err(CliError::usage(message).hint("leave one of the two out"))
            }
            _ => Ok(()),
        }
    }

    fn with_name(&self, global: &GlobalArgs) -> GlobalArgs {
        GlobalArgs {
            cluster: self.name.clone().or_else(|| global.cluster.clone()),
            ..global.clone()
        }
    }

    pub(super) fn find_running(&self, global: &GlobalArgs) -> Result<RunningCluster, CliError> {
        target::find_running(&self.with_name(global)).map_err(|error| {
            match self
                .name
                .as_ref()
                .and_then(|name| node_called(name, global))
            {
                Some(node) => error
                    .hint(format!("{node} is a node"))
                    .suggest("to kill it", CommandLine::new("kill").operand(node)),
                None => self.without_advice_to_start(error, global),
            }
        })
    }

    /// After `stop node1`, the user wants no new cluster called node1. So the hint is that of a command without a name.
    fn without_advice_to_start(&self, error: CliError, global: &GlobalArgs) -> CliError {
        let is_any_running = registry::list().is_ok_and(|running| !running.is_empty());
        if self.name.is_none() || is_any_running || self.find_stopped(global).is_some() {
            return error;
        }

        let unnamed = target::find_running(global).err();
        let hint = unnamed.and_then(|unnamed| unnamed.hint_text());
        hint.into_iter().fold(error, CliError::hint)
    }

    /// Finds the cluster that this command means, if that one does not run.
    fn find_stopped(&self, global: &GlobalArgs) -> Option<StoppedCluster> {
        // Without a name, `down` means the default cluster. It must not reach another one that the user has stopped.
        let named = self.with_name(global);

        // A lesson shows `cluster down` for its own cluster, which has no data to lose.
        if named.cluster.is_none() && registry::find(None).is_ok() {
            return None;
        }

        let is_meant = |record: &StoppedCluster| {
            named.cluster.is_some() || unless_default(&record.name).is_none()
        };

        target::find_stopped(&named).filter(is_meant)
    }
}

/// The result of `stop` and of `down`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Ended {
    name: String,
    /// Null if the cluster did not run.
    pid: Option<u32>,
    /// Users' programs read this field, although a failure never prints a result.
    stopped: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    detached: bool,
    /// The store that keeps running after a detach.
    #[serde(skip)]
    engine: String,
    /// The directory that stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) data_dir: Option<PathBuf>,
    /// The directory from which `down` has removed the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<PathBuf>,
}

impl Ended {
    fn new(name: &str, pid: Option<u32>) -> Ended {
        Ended {
            name: name.to_owned(),
            pid,
            stopped: true,
            ..Ended::default()
        }
    }

    /// Prints that the cluster is in `state`.
    pub(super) fn print(&self, state: &str, global: &GlobalArgs) -> Result<(), CliError> {
        let Ended { name, engine, .. } = self;
        let text = if self.detached {
            format!("cluster {name} is detached; {engine} keeps running, with its data")
        } else {
            format!("cluster {name} is {state}")
        };

        out::print_result(global, self, &text)
    }
}

pub(crate) async fn run(args: &Down, global: &GlobalArgs) -> Result<(), CliError> {
    args.refuse_two_names(global)?;

    let name = match args.find_stopped(global) {
        Some(record) => record.name,
        None => {
            let running = args.find_running(global)?;
            // No command stops or starts such a cluster, and a test that is killed now would leave the file of a turn.
            if running.state.purpose.has_owner() {
                return end(&running, None, global).await;
            }
            running.state.name
        }
    };
    let _turn = turn::wait_for(&name, global).await?;
    turn::finish_despite_signal("down", &name)?;

    let mut records = stopped::list().into_iter();
    match records.find(|record| record.name == name) {
        Some(record) => end_stopped(record, global),
        None => end(&target::find_again(&name)?, None, global).await,
    }
}

pub(crate) fn end_stopped(record: StoppedCluster, global: &GlobalArgs) -> Result<(), CliError> {
    finish(Ended::new(&record.name, None), Some(record), global)
}

/// Ends a running cluster for good. The services of `cluster compose` get the time `grace`, or else their own one.
pub(crate) async fn end(
    running: &RunningCluster,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let options = registry::start_options(&running.state);
    let record = kept_data::record_of(&running.state, options.as_ref())?;
    let ended = end_process(running, grace, global).await?;

    finish(ended, record, global)
}

/// Removes what is left of a cluster without a process, and says what has become of its data.
fn finish(
    mut ended: Ended,
    record: Option<StoppedCluster>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    registry::remove_log(&ended.name);
    let Some(record) = record else {
        ended.print("down", global)?;
        mention_older_data(&ended.name, global);
        return Ok(());
    };

    ended.removed = record.remove()?.map(Path::to_owned);
    if ended.removed.is_none() {
        ended.data_dir = record.data().filter(|it| it.exists()).map(Path::to_owned);
    }
    ended.print("down", global)?;

    if let Some(removed) = ended.removed.as_ref().filter(|_| !global.json) {
        let rest = if removed.exists() {
            "; the directory stays, because it holds other files"
        } else {
            ""
        };
        out::warn(&format!(
            "removed its data in {}{rest}",
            quote_path(removed)
        ));
    }
    if let Some(data) = &ended.data_dir {
        out::note(global, &format!("its data stays in {}", quote_path(data)));
    }
    mention_older_data(&ended.name, global);
    Ok(())
}

/// Names the stopped clusters that have had the name `name`, because the user may think that their data is gone too.
fn mention_older_data(name: &str, global: &GlobalArgs) {
    for record in stopped::list() {
        if record.former_name.as_deref() == Some(name) {
            kept_data::mention(&record, global);
        }
    }
}

/// Ends the process of a cluster, and waits for that.
pub(super) async fn end_process(
    running: &RunningCluster,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<Ended, CliError> {
    let _wait = out::note_wait(global, END_OF_PROCESSES);

    let store = running.store().await?;
    if store.only_runs() {
        let services = running.services().await?.into_iter();
        stop_services(running, &Vec::from_iter(services.map(|row| row.id)), grace).await?;
    }

    let process = RunningProcess::open(running.state.pid);
    let log = running.state.log.as_ref().map(File::open);
    let log = log
        .and_then(Result::ok)
        .filter(|log| (&*log).seek(SeekFrom::End(0)).is_ok());

    match running.control.down().await {
        // The process may end before its response has left. The wait below shows whether it has stopped.
        Ok(()) | Err(ControlError::Unreachable) => {}
        Err(error) => return Err(running.to_error(error)),
    }
    wait_for_end(running, &process).await?;

    if let Some(Ok(last_words)) = log.map(io::read_to_string) {
        repeat_notices(&last_words);
    }

    let mut ended = Ended::new(&running.state.name, Some(running.state.pid));
    if let StoreUnderTest::Other(store) = store
        && store.subject().has_operator()
    {
        ended.detached = true;
        ended.engine = store.engine;
    }
    Ok(ended)
}

async fn wait_for_end(running: &RunningCluster, process: &RunningProcess) -> Result<(), CliError> {
    let (name, pid) = (&running.state.name, running.state.pid);
    let deadline = Instant::now() + SHUTDOWN_TIMEOUT;

    // The process releases its name a moment before it closes all its ports and files.
    while registry::is_running(&running.state) || process.is_running() {
        if Instant::now() > deadline {
            let waited = humantime::format_duration(SHUTDOWN_TIMEOUT);
            let message = format!("cluster {name} (pid {pid}) did not stop within {waited}");
            return Err(CliError::new(ErrorCode::Timeout, message)
                .hint(format!("end its process: kill {pid}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Stops each service before those that it depends on, because it may need them to save its data.
pub(crate) async fn stop_services(
    running: &RunningCluster,
    ids: &[NodeId],
    grace: Option<Duration>,
) -> Result<(), CliError> {
    let services = running.services().await?;

    for group in start_order(ids, &services).iter().rev() {
        // The next step of the caller ends a service that this request has missed, or says so.
        join_few(group.iter().map(|id| running.control.stop(id, grace))).await;
    }
    Ok(())
}

/// Returns the node of the running cluster that the user may mean: `node-2`, also for `node2` and for `2`.
fn node_called(name: &ClusterName, global: &GlobalArgs) -> Option<NodeId> {
    let name = name.as_str();
    let numbered = format!("node-{}", name.trim_start_matches("node"));

    let nodes = registry::find(global.cluster.as_ref()).ok()?.nodes;
    let mut ids = nodes.into_iter().map(|node| node.id);
    ids.find(|id| id.as_str() == name || id.as_str() == numbered)
}
