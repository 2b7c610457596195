//! `down`: ends a cluster, and removes what `stop` has left of it.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::base::shell::unless_default;
use crate::base::types::NodeId;
use crate::cli::run::running_process::RunningProcess;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::repeat_notices;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::control::ControlError;
use crate::client::registry::stopped::{self, StoppedCluster};
use crate::client::registry::{self, ClusterName};
use crate::model::wire::services::start_order;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Stop the cluster; data in memory is lost
///
/// To keep that data, type `cluster stop` instead, and later `cluster start`.
///
/// Processes of nodes get SIGTERM, and SIGKILL a few seconds later. An attached cluster is only detached: its nodes keep running.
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
    fn with_name(&self, global: &GlobalArgs) -> GlobalArgs {
        GlobalArgs {
            cluster: self.name.clone().or_else(|| global.cluster.clone()),
            ..global.clone()
        }
    }

    pub(super) fn find_running(&self, global: &GlobalArgs) -> Result<RunningCluster, CliError> {
        target::find_running(&self.with_name(global)).map_err(|error| match &self.name {
            Some(name) if is_node(name, global) => {
                let name = name.as_str();
                error
                    .hint(format!("{name} is a node"))
                    .suggest("to kill it", CommandLine::new("kill").operand(name))
            }
            _ => error,
        })
    }
}

pub(crate) async fn run(args: &Down, global: &GlobalArgs) -> Result<(), CliError> {
    // A second `down` must not reach another cluster, whose data the user wanted to keep.
    let named = args.with_name(global);
    let is_meant = |stopped: &StoppedCluster| {
        named.cluster.is_some() || unless_default(&stopped.name).is_none()
    };

    if let Some(stopped) = target::find_stopped(&named).filter(is_meant) {
        stopped.remove()?;
        registry::remove_log(&stopped.name);

        let json = serde_json::json!({ "name": stopped.name, "pid": null, "stopped": true });
        return out::print_result(global, &json, &format!("cluster {} is down", stopped.name));
    }

    end(&args.find_running(global)?, None, global).await
}

/// Ends a cluster, and removes its log. The services of `cluster compose` get the time `grace`, or else their own one.
pub(crate) async fn end(
    running: &RunningCluster,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    end_process(running, grace, global).await?;

    if let Some(stopped) = stopped::find(&running.state.name) {
        stopped.remove()?;
    }
    registry::remove_log(&running.state.name);
    Ok(())
}

/// Ends the process of a cluster, waits for that, and prints the result.
pub(super) async fn end_process(
    running: &RunningCluster,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let store = running.store().await?;
    if store.as_ref().is_some_and(|store| store.only_runs()) {
        let services = running.services().await?.into_iter();
        stop_services(running, &Vec::from_iter(services.map(|row| row.id)), grace).await?;
    }

    let attached = store.filter(|store| store.subject().has_operator());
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
    let (name, pid) = (&running.state.name, running.state.pid);
    let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
    // The process releases its name a moment before it closes all its ports and files.
    while registry::is_running(&running.state) || process.is_running() {
        if Instant::now() > deadline {
            let waited = humantime::format_duration(SHUTDOWN_TIMEOUT);
            let message = format!("cluster {name} (pid {pid}) did not stop within {waited}");
            return Err(
                CliError::new("timeout", message).hint(format!("end its process: kill {pid}"))
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if let Some(Ok(last_words)) = log.map(io::read_to_string) {
        repeat_notices(&last_words);
    }
    let mut json = serde_json::json!({ "name": name, "pid": pid, "stopped": true });
    let Some(store) = attached else {
        return out::print_result(global, &json, &format!("cluster {name} is down"));
    };
    json["detached"] = true.into();
    let engine = store.engine;
    let text = format!("cluster {name} is detached; {engine} keeps running, with its data");
    out::print_result(global, &json, &text)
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
        join_all(group.iter().map(|id| running.control.stop(id, grace))).await;
    }
    Ok(())
}

fn is_node(name: &ClusterName, global: &GlobalArgs) -> bool {
    let running = registry::find(global.cluster.as_ref());
    running.is_ok_and(|state| {
        state
            .nodes
            .iter()
            .any(|node| node.id.as_str() == name.as_str())
    })
}
