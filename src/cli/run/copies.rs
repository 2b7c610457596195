//! Finds out whether the nodes hold different data, and tells the user how to save the copy of each node.
//!
//! When the nodes start again, one copy can replace the others. Which one depends on the mode and on timing, so
//! `stop` and `restart` name no winner. The built-in store knows which acknowledged writes each disk holds. Of another
//! store, we can only compare the nodes that answer.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::shell::{CommandLine, quote_path};
use crate::base::text::{format_count, join};
use crate::base::types::NodeId;
use crate::cli::shared::target::RunningCluster;
use crate::model::wire::control::{ClusterStatus, MissingWrites, NodeState};
use crate::model::wire::subject::StoreUnderTest;

/// How many nodes get a line that reads their copy.
const MAX_LINES: usize = 5;

/// The user waits for a stop, and gets a warning if the comparison needs longer.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a start of the nodes can lose writes.
pub(super) enum Doubt {
    /// Some disks of the built-in store lack these writes.
    Writes(MissingWrites),
    Different,
    /// These nodes do not answer.
    Unread(Vec<NodeId>),
    NotCompared,
}

impl Doubt {
    /// `command` is the one that starts the nodes again.
    pub(super) fn warning(&self, command: &str) -> String {
        let finding = match self {
            Doubt::Writes(writes) => format!(
                "the replicas have diverged: {} only on {}{}",
                format_count(
                    writes.count,
                    "acknowledged write is",
                    "acknowledged writes are"
                ),
                if writes.count > 1 && writes.nodes.len() > 1 {
                    "one or more of "
                } else {
                    ""
                },
                join(&writes.nodes, ", ")
            ),
            Doubt::Different => "the replicas have diverged".to_owned(),
            Doubt::Unread(nodes) => {
                format!(
                    "the replicas may have diverged: {} did not respond",
                    join(nodes, ", ")
                )
            }
            Doubt::NotCompared => "the replicas could not be compared".to_owned(),
        };

        format!(
            "! {finding}; `{command}` can lose writes, because one replica can overwrite another"
        )
    }

    /// Returns the lines that print the keys of single nodes. `saved` is a copy of the data directory, and the lines work
    /// in the folder `scratch`.
    pub(super) fn lines_to_read(&self, saved: &Path, scratch: &Path) -> Vec<String> {
        let Doubt::Writes(MissingWrites { nodes, .. }) = self else {
            return Vec::new();
        };

        let first_nodes = nodes.iter().take(MAX_LINES);
        let mut lines = Vec::from_iter(first_nodes.map(|node| line_to_read(saved, scratch, node)));
        if nodes.len() > MAX_LINES {
            lines.push("for another node, change the name in such a line".to_owned());
        }
        lines
    }
}

/// A node without the disks of its peers keeps its log, and they copy it.
fn line_to_read(saved: &Path, scratch: &Path, node: &NodeId) -> String {
    let disk = quote_path(&saved.join(node.as_str()));
    let alone = scratch.join(format!("only-{node}"));

    let up = CommandLine::new("up").arg("--data-dir").path(&alone);
    let export = up.then_command(&["cluster".into(), "export".into()]);

    let alone = quote_path(&alone);
    format!("to read the backup of {node}: mkdir -p {alone} && cp -R {disk} {alone} && {export}")
}

/// Returns the warning of `stop`, with the line that saves all disks in `data`.
pub(super) fn advice_before_start(doubt: &Doubt, data: &Path) -> String {
    let saved = unused_folder();
    let save = format!(
        "to back up each replica first: cp -Rp {} {}",
        quote_path(data),
        quote_path(&saved)
    );

    let mut lines = vec![doubt.warning("start"), save];
    lines.extend(doubt.lines_to_read(&saved, &saved));
    lines.join("\n  ")
}

/// Returns `saved`, or `saved-2` if that exists, and so on.
pub(super) fn unused_folder() -> PathBuf {
    let mut folder = PathBuf::from("saved");
    let mut number = 1;
    while folder.symlink_metadata().is_ok() {
        number += 1;
        folder = format!("saved-{number}").into();
    }
    folder
}

/// Whether the store has several copies of keys, and its promise allows that one replaces the writes of another.
pub(super) fn can_replace_writes(status: &ClusterStatus, store: &StoreUnderTest) -> bool {
    let mode = status.info.mode.as_ref();
    let is_safe = match store {
        StoreUnderTest::Other(store) => {
            store.promise.no_lost_acks || store.promise.siblings || store.client().is_none()
        }
        StoreUnderTest::BuiltIn => mode.is_some_and(|mode| mode.mode().is_linearizable()),
    };

    status.total > 1 && !is_safe
}

/// Returns `None` if all nodes answer, and hold the same data.
pub(super) async fn compare(
    running: &RunningCluster,
    status: &ClusterStatus,
    store: &StoreUnderTest,
) -> Option<Doubt> {
    let unread = status.nodes.iter().filter(|row| row.state != NodeState::Up);
    let unread = Vec::from_iter(unread.map(|row| row.id.clone()));
    if !unread.is_empty() {
        return Some(Doubt::Unread(unread));
    }

    if store.is_built_in() {
        return have_different_logs(status).then_some(Doubt::Different);
    }

    match running
        .control
        .has_equal_data_within(COMPARISON_TIMEOUT)
        .await
    {
        Ok(Some(true)) => None,
        Ok(Some(false)) => Some(Doubt::Different),
        Ok(None) | Err(_) => Some(Doubt::NotCompared),
    }
}

fn have_different_logs(status: &ClusterStatus) -> bool {
    let mut ends = status
        .nodes
        .iter()
        .filter_map(|row| Some(&row.detail()?.last_entry));
    let first = ends.next();

    ends.any(|end| Some(end) != first)
}
