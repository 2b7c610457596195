//! The short wait at the end of `revive`, so that the next command of a script finds current data on the node.
//!
//! The goal is the leader's log at the first poll, because later writes would move the goal for ever. A fault or a missing
//! leader ends the wait at once: the user may want to see the old data then. The wait never fails the command.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::base::text::join;
use crate::base::types::{Index, NodeId, Term};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{GlobalArgs, out};
use crate::front::views::pace::pace_notice;
use crate::model::wire::control::{ClusterStatus, NodeRow};

const TIMEOUT: Duration = Duration::from_millis(500);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until the built-in nodes `revived` have caught up, and notes those that have not.
pub(super) async fn await_nodes(revived: &[NodeId], running: &RunningCluster, global: &GlobalArgs) {
    let pace = running.control.time_or_running().await.pace;
    if let Some(notice) = pace_notice(pace, global.cluster_name()) {
        if !global.json {
            out::note(global, &format!("note: {notice}"));
        }
        return;
    }

    let deadline = Instant::now() + TIMEOUT;
    let Ok(subject) = running.subject().await else {
        return;
    };
    let Ok(status) = running.status().await else {
        return;
    };

    // A fault may keep the node behind for ever.
    let heal = if status.faults.is_empty() {
        String::new()
    } else {
        format!(
            "\n  if a fault prevents it, first type: {}",
            CommandLine::for_cluster(global, "heal")
        )
    };

    let finding = if subject.shows_logs() {
        await_logs(revived, running, status, deadline).await
    } else {
        await_equal_data(running, &status, deadline).await
    };

    // With --json, standard error is for errors in JSON.
    if let Some(finding) = finding
        && !global.json
    {
        let revive = CommandLine::for_cluster(global, "revive").operands(revived);
        out::note(
            global,
            &format!("note: {finding}; to wait for that: {revive} --wait{heal}"),
        );
    }
}

fn may_wait(status: &ClusterStatus) -> bool {
    status.leader.is_some() && status.faults.is_empty()
}

/// Says which nodes are still behind at the end.
async fn await_logs(
    revived: &[NodeId],
    running: &RunningCluster,
    mut status: ClusterStatus,
    deadline: Instant,
) -> Option<String> {
    let goal = Progress::of_cluster(&status)?;

    while may_wait(&status) && !rows(revived, &status).all(|row| has_rejoined(row, goal, &status)) {
        sleep(POLL_INTERVAL).await;
        let Ok(Ok(next)) = timeout_at(deadline, running.status()).await else {
            break;
        };
        status = next;
    }

    let behind = rows(revived, &status).filter(|row| is_behind(row, goal, &status));
    match Vec::from_iter(behind.map(|row| &row.id)).as_slice() {
        [] => None,
        [node] => Some(format!("{node} has not caught up yet")),
        nodes => Some(format!("{} have not caught up yet", join(nodes, ", "))),
    }
}

/// Several leaders have no common log, so this compares the data. Says so if it still differs at the end.
async fn await_equal_data(
    running: &RunningCluster,
    status: &ClusterStatus,
    deadline: Instant,
) -> Option<String> {
    let mut differs = false;

    while let Ok(Ok(Some(is_equal))) = timeout_at(deadline, running.control.has_equal_data()).await
    {
        differs = !is_equal;
        if is_equal || !may_wait(status) {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    differs.then(|| "the nodes do not have the same data yet".to_owned())
}

fn rows<'a>(nodes: &'a [NodeId], status: &'a ClusterStatus) -> impl Iterator<Item = &'a NodeRow> {
    status.members().filter(|row| nodes.contains(&row.id))
}

fn has_rejoined(row: &NodeRow, goal: Progress, status: &ClusterStatus) -> bool {
    let answer = row.answer.as_ref();
    let knows_leader = answer.is_some_and(|answer| answer.leader_id == status.leader);

    knows_leader && !is_behind(row, goal, status)
}

fn is_behind(row: &NodeRow, goal: Progress, status: &ClusterStatus) -> bool {
    let Some(own) = Progress::of(row) else {
        return false;
    };
    let latest = Progress::of_cluster(status).unwrap_or(own);

    // Another node may have taken over with a shorter log.
    let goal = goal.min(latest);
    let lacks_entries = own.last_entry < goal.last_entry || own.applied < goal.applied;

    // A former leader may still hold writes that the new one never got.
    lacks_entries || own.last_entry > latest.last_entry
}

/// How far a log reaches.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Progress {
    last_entry: Option<(Term, Index)>,
    applied: Index,
}

impl Progress {
    fn of(row: &NodeRow) -> Option<Progress> {
        let detail = row.detail()?;
        let last_entry = detail.last_entry.as_ref();

        Some(Progress {
            last_entry: last_entry.map(|entry| (entry.term, entry.index)),
            applied: detail.applied_index,
        })
    }

    /// Returns that of the leader, or else that of the node with the latest log.
    fn of_cluster(status: &ClusterStatus) -> Option<Progress> {
        match &status.leader {
            Some(leader) => Progress::of(status.nodes.iter().find(|row| row.id == *leader)?),
            None => status.members().filter_map(Progress::of).max(),
        }
    }
}
