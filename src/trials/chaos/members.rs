//! Restores the number of nodes after a run on a cluster that stays up. A cluster of two instead of
//! three nodes tolerates no failure.

use crate::base::types::NodeId;
use crate::client::control::ControlClient;
use crate::model::plan::AdminOperation;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedRun};

/// Removes nodes that the run added, or adds nodes for those that it removed, and reports the
/// members. Removed names are not reused, so the names may have changed.
pub async fn restore(control: &ControlClient, run: &RecordedRun, log: &(dyn Fn(&str) + Sync)) {
    let is_change = |action: &RecordedAction| {
        matches!(
            action,
            RecordedAction::Operation(AdminOperation::Add | AdminOperation::Remove)
        )
    };
    // Also after a failed operation, because its outcome may be unknown.
    if !run.faults.iter().any(|s| is_change(&s.action)) {
        return;
    }
    let before = &run.nodes;
    let Some(mut now) = nodes(control).await else {
        return;
    };
    if now == *before {
        return;
    }
    let mut failed = None;
    while now.len() != before.len() && failed.is_none() {
        let is_new = |id: &&NodeId| !before.contains(id);
        let changed = match now
            .iter()
            .rfind(is_new)
            .filter(|_| now.len() > before.len())
        {
            Some(new) => control.remove(new).await.map(drop),
            None if now.len() < before.len() => control.add().await.map(drop),
            None => return,
        };
        failed = changed.err().map(describe_error);
        match nodes(control).await {
            Some(nodes) => now = nodes,
            None => return,
        }
    }
    let names = |ids: &[NodeId]| {
        let names: Vec<&str> = ids.iter().map(NodeId::as_str).collect();
        names.join(", ")
    };
    let (are, were) = (names(&now), names(before));
    log(&match failed {
        None => format!("the members are now {are}; they were {were}"),
        Some(why) => format!(
            "the members are now {are}; they were {were}. Cannot restore \
            their number: {why}; try the commands add and remove"
        ),
    });
}

async fn nodes(control: &ControlClient) -> Option<Vec<NodeId>> {
    let info = control.info().await.ok()?;
    Some(info.nodes.into_iter().map(|node| node.id).collect())
}
