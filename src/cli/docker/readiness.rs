//! Waits until services that run are ready, and names those that are not.
//!
//! A service is ready if it listens behind its published port, and passes its healthcheck. The cluster gives up on a
//! port after a while, and a check has its `retries`, so no wait here needs a limit of its own.

use std::time::Duration;

use tokio::time::sleep;

use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::services::{Health, ServiceRow, ServiceState};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn awaits_port(row: &ServiceRow) -> bool {
    row.state == ServiceState::Starting && row.is_port_closed
}

/// No check runs while a service is paused.
pub(super) fn awaits_health(row: &ServiceRow) -> bool {
    row.health == Some(Health::Starting) && row.state != ServiceState::Paused
}

/// Returns the present state of `rows`, as soon as none is pending or one is unhealthy.
pub(super) async fn settle(
    mut rows: Vec<ServiceRow>,
    is_pending: fn(&ServiceRow) -> bool,
    cluster: &RunningCluster,
    global: &GlobalArgs,
) -> Result<Vec<ServiceRow>, CliError> {
    let mut pending = rows.clone();
    pending.retain(is_pending);
    if pending.is_empty() {
        return Ok(rows);
    }

    let names = join(pending.iter().map(|row| &row.service), ", ");
    let _wait = out::note_wait(global, &format!("{names} to be ready"));

    while !pending.is_empty() && !rows.iter().any(is_unhealthy) {
        sleep(POLL_INTERVAL).await;
        rows = refresh(&rows, cluster).await?;

        // A service that `restart` starts again and again must not keep us waiting for ever.
        pending.retain(|old| {
            let is_same_run = |row: &ServiceRow| row.id == old.id && row.since == old.since;
            rows.iter().any(|row| is_same_run(row) && is_pending(row))
        });
    }
    Ok(rows)
}

pub(super) async fn refresh(
    rows: &[ServiceRow],
    cluster: &RunningCluster,
) -> Result<Vec<ServiceRow>, CliError> {
    let mut present = cluster.services().await?;
    present.retain(|row| rows.iter().any(|old| old.id == row.id));
    Ok(present)
}

/// Fails unless those of `awaited` that `starting` needs with `service_healthy` become healthy.
pub(super) async fn await_healthy_dependencies(
    starting: &[NodeId],
    awaited: &[NodeId],
    cluster: &RunningCluster,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let all = cluster.services().await?;
    let mut dependents = all.clone();
    dependents.retain(|row| starting.contains(&row.id) && !row.healthy_dependencies.is_empty());

    let mut needed = all;
    needed.retain(|other| {
        let mut needs = dependents.iter().flat_map(|row| &row.healthy_dependencies);
        awaited.contains(&other.id) && needs.any(|id| *id == other.id)
    });
    let needed = settle(needed, awaits_health, cluster, global).await?;

    let failure = |row: &ServiceRow| describe_crash(row).or(describe_ill_health(row));
    let Some(failure) = needed.iter().find_map(failure) else {
        return Ok(());
    };

    let names = join(dependents.iter().map(|row| &row.service), ", ");
    let message = format!("{names} did not start, because a dependency has failed: {failure}");
    Err(CliError::new(ErrorCode::BootFailed, message)
        .hint("correct that, and repeat this command; after a change of the code, add --build"))
}

/// Says why `rows` are not ready. Those that may still become ready count only if no other has failed.
pub(super) fn failures(rows: &[ServiceRow]) -> Vec<String> {
    let failure = |row: &ServiceRow| {
        let ill_health = describe_ill_health(row);
        describe_crash(row)
            .or(ill_health)
            .or(describe_closed_port(row))
    };
    let is_pending = |row: &&ServiceRow| awaits_port(row) || awaits_health(row);

    let settled = rows
        .iter()
        .filter(|row| is_unhealthy(row) || !is_pending(row));
    let certain = Vec::from_iter(settled.filter_map(failure));
    if certain.is_empty() {
        return rows.iter().filter_map(failure).collect();
    }
    certain
}

fn is_unhealthy(row: &ServiceRow) -> bool {
    matches!(row.health, Some(Health::Unhealthy { .. }))
}

fn describe_crash(row: &ServiceRow) -> Option<String> {
    let has_ended = row.has_ended_by_itself || row.state == ServiceState::Restarting;
    let code = row.exit_code.filter(|code| has_ended && *code != 0)?;
    Some(format!("container {} exited ({code})", row.container))
}

fn describe_ill_health(row: &ServiceRow) -> Option<String> {
    let container = &row.container;

    match row.health.as_ref()? {
        Health::Unhealthy { why } => Some(format!("container {container} is unhealthy: {why}")),
        Health::Starting => Some(format!(
            "container {container} has restarted or is paused, and has not passed its healthcheck"
        )),
        Health::Healthy | Health::Unchecked { .. } => None,
    }
}

pub(super) fn describe_closed_port(row: &ServiceRow) -> Option<String> {
    let service = &row.service;
    row.is_port_closed
        .then(|| format!("the port of {service} is still closed"))
}

/// Returns a warning if the service is unhealthy, or if its check cannot run.
pub(super) fn health_warning(row: &ServiceRow) -> Option<String> {
    let service = &row.service;

    match row.health.as_ref()? {
        Health::Unhealthy { why } => Some(format!("warning: {service} is unhealthy: {why}")),
        Health::Unchecked { why } => Some(format!("warning: {service}: {why}")),
        Health::Starting | Health::Healthy => None,
    }
}
