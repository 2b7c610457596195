//! Turns the names and roles of `kill` and `revive` into nodes. A role such as `random` selects only among the nodes
//! that the command would change.

use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::cli::faults::kill::NodeChange;
use crate::cli::shared::CliError;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::model::faults::DiskDamage;
use crate::model::faults::target::{Resolver, Target, parse_targets};
use crate::model::wire::control::{ClusterStatus, NodeState};
use crate::model::wire::visible::Visible;
use crate::trials::harness::condition;

/// Returns the nodes that the targets select, each of them once. An unknown name fails here, before any node is
/// changed.
pub(super) async fn choose(
    names: &[String],
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<NodeId>, CliError> {
    let targets = parse_targets(&names.join(","));
    let mut targets = targets.map_err(|error| CliError::usage(error.to_string()))?;
    check_targets(&targets, running, change).await?;

    // Only roles need the status of the cluster.
    let are_all_names = targets.iter().all(|target| target.node().is_some());
    if are_all_names {
        targets.sort();
        targets.dedup();
        return Ok(targets.iter().filter_map(Target::node).cloned().collect());
    }

    let status = running.status().await?;
    if targets.contains(&Target::Leader) {
        check_leader_exists(&status, running).await?;
    }
    if targets.contains(&Target::All) {
        return Ok(select_all(&status, change));
    }
    resolve_roles(&targets, &status, running, change).await
}

/// Fails on an unknown name, and on a role that `revive` cannot find among dead nodes.
async fn check_targets(
    targets: &[Target],
    running: &RunningCluster,
    change: NodeChange,
) -> Result<(), CliError> {
    let hint = if change.kills() {
        "or write leader, follower, random, minority, majority or all"
    } else {
        "or write random or all"
    };
    for id in targets.iter().filter_map(Target::node) {
        let found = running.find_member(id.as_str()).await;
        found.map_err(|error| error.hint(hint))?;
    }

    let is_role = |target: &&Target| matches!(target, Target::Leader | Target::Follower);
    if !change.kills()
        && let Some(role) = targets.iter().find(is_role)
    {
        let message = format!("killed nodes have no role, so none of them is the {role}");
        let revive_all = CommandLine::new("revive").arg("all");
        return Err(CliError::new(ErrorCode::NoSuchNode, message)
            .suggest("give the node's name, or", revive_all));
    }
    Ok(())
}

async fn check_leader_exists(
    status: &ClusterStatus,
    running: &RunningCluster,
) -> Result<(), CliError> {
    if status.leader.is_some() {
        return Ok(());
    }

    // If the nodes never show a role, waiting for a leader would not help.
    running.check_api().await?;
    let shows_roles = Visible::of(&running.store().await?).roles;
    if !shows_roles {
        let nodes = join(status.nodes.iter().map(|row| &row.id), ", ");
        let hint = format!("name a node ({nodes}), or write random");
        return Err(CliError::new(ErrorCode::Unsupported, condition::NO_ROLES).hint(hint));
    }

    let wait = CommandLine::new("wait").arg("leader");
    Err(CliError::new(ErrorCode::NoLeader, "there is no leader").suggest("wait for one", wait))
}

/// Returns the nodes that the target `all` selects.
fn select_all(status: &ClusterStatus, change: NodeChange) -> Vec<NodeId> {
    match change {
        // This includes paused nodes and nodes that could not start.
        NodeChange::Kill(DiskDamage::None) | NodeChange::Stop(_) => {
            nodes_where(status, |state| state != NodeState::Killed)
        }
        // The disks of dead nodes are damaged, too.
        NodeChange::Kill(_) => nodes_where(status, |_| true),
        NodeChange::Revive { .. } => nodes_where(status, |state| change.is_possible(state)),
    }
}

/// Returns the nodes that `targets` select, with a random choice for roles such as `follower` and `minority`.
async fn resolve_roles(
    targets: &[Target],
    status: &ClusterStatus,
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<NodeId>, CliError> {
    let all = nodes_where(status, |_| true);
    let candidates = nodes_where(status, |state| change.is_possible(state));
    let seed = running.control.time_or_running().await.role_seed();
    let services = running.store().await?.beside().to_vec();

    let mut resolver =
        Resolver::new(all, candidates, status.leader.clone(), seed).with_services(services);

    resolver.nodes(targets).map_err(|error| {
        let message = if change.kills() {
            error.to_string()
        } else {
            "no node is killed".to_owned()
        };
        CliError::new(ErrorCode::NoSuchNode, message)
    })
}

fn nodes_where(status: &ClusterStatus, fits: impl Fn(NodeState) -> bool) -> Vec<NodeId> {
    let rows = status.nodes.iter().filter(|row| fits(row.state));
    rows.map(|row| row.id.clone()).collect()
}
