//! Kills, stops and starts the services of a Compose project. These are the steps of `cli/faults/kill.rs`, with what
//! a service needs besides: an image before its first start, the order of `depends_on`, and notes about its volumes.

use crate::base::types::NodeId;
use crate::cli::docker::{compose, readiness};
use crate::cli::faults::kill::{ChangeRequest, NodeChange, NodeChanger};
use crate::cli::run::down::END_OF_PROCESSES;
use crate::cli::shared::target::{self, RunningCluster};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry;
use crate::model::faults::DiskDamage;
use crate::model::wire::control::NodeChanged;
use crate::model::wire::services::start_order;

/// Whether the command addresses a running Compose project. If no cluster runs, the command itself reports that.
pub(in crate::cli) async fn is_project(global: &GlobalArgs) -> Result<bool, CliError> {
    let Ok(running) = target::find_running(global) else {
        return Ok(false);
    };

    // A request would delay the errors of wrong arguments, so only a cluster that has stored no options gets one.
    if registry::start_options(&running.state).is_some() {
        return Ok(target::runs_compose(&running.state));
    }
    has_start_order(&running).await
}

/// This also works for other nodes than services, because Docker's commands accept those too.
pub(in crate::cli) async fn change(
    request: &ChangeRequest,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    change_after_health(request, &[], global).await
}

/// A service first waits for each of `awaited_services` that it needs with `service_healthy`.
pub(super) async fn change_after_health(
    request: &ChangeRequest,
    awaited_services: &[NodeId],
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let change = request.change;
    if !change.kills() {
        Box::pin(compose::build_deferred(&request.names, global)).await?;
    }

    let running = target::find_running(global)?;
    let changer = NodeChanger::choose(request, &running, global).await?;
    let runs_compose = target::runs_compose(&running.state);
    let awaited = if runs_compose { awaited(change) } else { None };

    let known_warnings = warnings_of_start(&running, change).await;
    let mut done = Vec::new();
    for group in groups(&changer, &running, change).await? {
        if !awaited_services.is_empty() {
            readiness::await_healthy_dependencies(&group, awaited_services, &running, global)
                .await?;
        }

        let _wait = awaited.map(|awaited| out::note_wait(global, awaited));
        done.extend(changer.change_group(&group).await?);
    }

    for warning in warnings_of_start(&running, change).await {
        if !known_warnings.contains(&warning) {
            out::note(global, &format!("warning: {warning}"));
        }
    }
    if runs_compose && change == NodeChange::Kill(DiskDamage::Wipe) {
        name_wiped_volumes(&done, &running).await?;
    }

    changer.finish(&done).await
}

/// Says why the services may take long. Docker's `start` does not wait for a port.
fn awaited(change: NodeChange) -> Option<&'static str> {
    match change {
        NodeChange::Revive { .. } => Some("the services to start and open their ports"),
        NodeChange::Stop(_) => Some(END_OF_PROCESSES),
        NodeChange::Kill(_) => None,
    }
}

/// The start of a service can add a warning, such as that about a file which the user has changed too.
async fn warnings_of_start(running: &RunningCluster, change: NodeChange) -> Vec<String> {
    if change.kills() || !target::runs_compose(&running.state) {
        return Vec::new();
    }

    let store = running.store().await.unwrap_or_default();
    let programs = store.programs().cloned().unwrap_or_default();
    programs.start_warnings
}

async fn has_start_order(running: &RunningCluster) -> Result<bool, CliError> {
    let store = running.store().await?;
    Ok(store.only_runs())
}

/// A service starts after the services that it depends on, and stops before them. A kill has no order.
async fn groups(
    changer: &NodeChanger<'_>,
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<Vec<NodeId>>, CliError> {
    if matches!(change, NodeChange::Kill(_)) || !has_start_order(running).await? {
        return Ok(changer.groups());
    }

    let mut groups = start_order(&changer.chosen, &running.services().await?);
    if change.kills() {
        groups.reverse();
    }
    Ok(groups)
}

async fn name_wiped_volumes(
    wiped: &[NodeChanged],
    running: &RunningCluster,
) -> Result<(), CliError> {
    let mut services = running.services().await?;
    services.retain(|row| wiped.iter().any(|changed| changed.node == row.id));

    for volume in services.iter().flat_map(|row| &row.wiped_volumes) {
        out::warn(&format!("removed: {volume}"));
    }
    Ok(())
}
