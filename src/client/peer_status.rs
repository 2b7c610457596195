//! The status of nodes that run by themselves (`--peers`). No control API describes them, so their answers must.

use std::collections::BTreeMap;

use crate::base::text::join;
use crate::base::types::{Mode, NodeId};
use crate::client::cluster_status;
use crate::model::wire::control::{
    ClusterInfoBrief, ClusterStatus, LostTotals, ModeInfo, NodeRow, NodeState,
};
use crate::model::wire::subject::StoreUnderTest;

const HOST_ADVICE: &str = "`cluster node` listens only on 127.0.0.1 by default; \
    if PEERS names other addresses, start each node with CLUSTER_HOST=0.0.0.0 or --host ADDRESS";

/// Builds the status from the rows of the nodes, with the warnings that fit their mode.
pub(crate) fn summarize(info: ClusterInfoBrief, rows: Vec<NodeRow>) -> ClusterStatus {
    let cause = unreached(&rows).or_else(|| refusing_elsewhere(&rows));
    let duplicates = duplicate_ids(&rows);
    let with_mode = ClusterInfoBrief {
        mode: common_mode(&rows).map(ModeInfo::of),
        ..info.clone()
    };
    let mut status = cluster_status::summarize(
        with_mode,
        &StoreUnderTest::BuiltIn,
        rows,
        LostTotals::default(),
        0,
    );
    if duplicates.is_empty() {
        status.warnings.splice(..0, cause);
    } else {
        // The other warnings name nodes by their ids, and mostly describe the consequences.
        status.warnings = duplicates;
    }
    // Nodes that did not answer may run in another mode, so the status promises none.
    ClusterStatus { info, ..status }
}

/// Returns a warning for each id that answers at several URLs.
fn duplicate_ids(rows: &[NodeRow]) -> Vec<String> {
    let mut urls_by_id: BTreeMap<&NodeId, Vec<&str>> = BTreeMap::new();
    for row in rows {
        if let Some(answer) = &row.answer {
            urls_by_id
                .entry(&answer.node_id)
                .or_default()
                .push(&row.url);
        }
    }

    urls_by_id.retain(|_, urls| urls.len() > 1);
    let describe = |(id, urls): (&NodeId, Vec<&str>)| {
        format!(
            "duplicate id: {id} answers at {}; nodes with the same id refuse each other, \
            so start each node with its own NODE_ID, and list it once",
            urls.join(", ")
        )
    };
    urls_by_id.into_iter().map(describe).collect()
}

fn common_mode(rows: &[NodeRow]) -> Option<Mode> {
    let mut modes = rows.iter().filter_map(|row| Some(&row.detail()?.mode));
    let first = modes.next()?;
    first
        .parse()
        .ok()
        .filter(|_| modes.all(|mode| mode == first))
}

/// Returns a warning about nodes that answer this command, but hear nothing from peers that answer it too.
fn unreached(rows: &[NodeRow]) -> Option<String> {
    // Nodes of different modes reach each other, and reject the messages.
    common_mode(rows)?;
    let is_unreached = |row: &&NodeRow| {
        let others = rows.iter().filter(|other| other.id != row.id);
        let mut others = others.filter_map(|other| other.answer.as_ref()).peekable();
        // A leader with followers gets only responses, which `received` does not count.
        row.detail()
            .is_some_and(|detail| detail.received == 0 && detail.members.len() > 1)
            && others.peek().is_some()
            && others.all(|other| other.leader_id.as_ref() != Some(&row.id))
    };
    let ids = join(rows.iter().filter(is_unreached).map(|row| &row.id), ", ");
    (!ids.is_empty()).then(|| format!("no peer has reached {ids} yet: {HOST_ADVICE}"))
}

/// Returns a warning if a port refuses at an address on which a node does not listen by default.
fn refusing_elsewhere(rows: &[NodeRow]) -> Option<String> {
    let is_default =
        |url: &str| url.starts_with("http://127.0.0.1:") || url.starts_with("http://localhost:");
    let row = rows
        .iter()
        .find(|row| row.state == NodeState::Down && !is_default(&row.url))?;
    Some(format!(
        "the node for {} is not running or listens elsewhere: {HOST_ADVICE}",
        row.url
    ))
}
