//! Restores the number of nodes after a run on a cluster that stays up. A cluster of two instead of
//! three nodes tolerates no failure.

use std::cmp::Ordering;

use crate::base::text::join;
use crate::base::types::NodeId;
use crate::client::control::ControlClient;
use crate::model::plan::AdminOperation;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedRun};

#[derive(Debug, PartialEq)]
enum Change<'a> {
    Add,
    Remove(&'a NodeId),
}

/// Removes nodes that the run added, or adds nodes for those that it removed, and reports the
/// members. Removed names are not reused, so the names may have changed.
pub(crate) async fn restore(
    control: &ControlClient,
    run: &RecordedRun,
    log: &(dyn Fn(&str) + Sync),
) {
    if !may_have_changed_members(run) {
        return;
    }
    if let Some(report) = restore_number(control, &run.nodes).await {
        log(&report);
    }
}

/// A failed operation counts too, because its outcome may be unknown.
fn may_have_changed_members(run: &RecordedRun) -> bool {
    run.faults.iter().any(|fault| {
        matches!(
            fault.action,
            RecordedAction::Operation(AdminOperation::Add | AdminOperation::Remove)
        )
    })
}

/// Returns a line for the user. `None`: the members are those of `before`, or the cluster does not answer.
async fn restore_number(control: &ControlClient, before: &[NodeId]) -> Option<String> {
    let mut now = nodes(control).await?;
    if now == before {
        return None;
    }

    while let Some(change) = next_change(before, &now) {
        let result = match change {
            Change::Add => control.add().await.map(drop),
            Change::Remove(node) => control.remove(node).await.map(drop),
        };
        now = nodes(control).await?;

        if let Err(error) = result {
            return Some(format!(
                "{}. Cannot restore their number: {}; try the commands add and remove",
                describe_members(before, &now),
                describe_error(error)
            ));
        }
    }
    Some(describe_members(before, &now))
}

/// Returns the next step back to the number of nodes of `before`. The newest node leaves first.
fn next_change<'a>(before: &[NodeId], now: &'a [NodeId]) -> Option<Change<'a>> {
    match now.len().cmp(&before.len()) {
        Ordering::Less => Some(Change::Add),
        Ordering::Equal => None,
        Ordering::Greater => now
            .iter()
            .rfind(|node| !before.contains(node))
            .map(Change::Remove),
    }
}

fn describe_members(before: &[NodeId], now: &[NodeId]) -> String {
    format!(
        "the members are now {}; they were {}",
        join(now, ", "),
        join(before, ", ")
    )
}

async fn nodes(control: &ControlClient) -> Option<Vec<NodeId>> {
    let info = control.info().await.ok()?;
    Some(info.nodes.into_iter().map(|node| node.id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_of_nodes_is_restored() {
        let before = [1, 2, 3].map(NodeId::nth);
        let newest = NodeId::nth(5);
        for (now, expected) in [
            (&[1, 2][..], Some(Change::Add)),
            (&[1, 2, 4], None),
            (&[1, 2, 4, 5], Some(Change::Remove(&newest))),
        ] {
            let now = Vec::from_iter(now.iter().copied().map(NodeId::nth));
            assert_eq!(next_change(&before, &now), expected);
        }
    }
}
