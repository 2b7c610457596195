//! `kill -s`: reads the name of a signal, and asks the cluster to send it to the main process of a service.

use signal_hook::low_level::signal_name;

use super::Nodes;
use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::cli::faults::kill;
use crate::cli::faults::settle::wait_until_settled;
use crate::cli::run::wait::Deadline;
use crate::cli::shared::target::{self, RunningCluster};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::os::signal_names;

pub(super) fn parse(text: &str) -> Result<i32, &'static str> {
    signal_names::parse(text).ok_or("expected a signal such as TERM, SIGUSR1 or 15")
}

pub(super) async fn send(
    cluster: &RunningCluster,
    service: &NodeId,
    signal: i32,
) -> Result<(), CliError> {
    cluster.ask(cluster.control.signal(service, signal)).await?;
    Ok(())
}

/// Sends nothing unless all names are known. As in Compose, a service that does not run is no error.
pub(super) async fn send_to_all(
    nodes: &Nodes,
    signal: i32,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let cluster = target::find_running(global)?;
    let mut rows = cluster.services().await?;

    let is_unknown = |name: &&String| rows.iter().all(|row| row.id.as_str() != *name);
    if let Some(name) = nodes.names.iter().find(is_unknown) {
        let message = format!("no such service: {name}");
        return Err(CliError::new(ErrorCode::UnknownNode, message));
    }

    rows.retain(|row| row.state.takes_signals() && nodes.names.contains(&row.id.to_string()));
    if rows.is_empty() {
        out::note(global, "no service needs this change");
    }
    for row in &rows {
        send(&cluster, &row.id, signal).await?;
        let name = signal_name(signal).unwrap_or("the signal");
        out::note(global, &format!("{} got {name}", row.service));
    }

    if nodes.wait {
        let limit = Deadline::new(kill::DEFAULT_TIMEOUT);
        wait_until_settled(&cluster, global, limit, false).await?;
    }
    Ok(())
}
