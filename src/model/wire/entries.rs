//! `/api/entries`: the end of the log of each built-in node.

use serde::{Deserialize, Serialize};

use crate::base::types::{Index, NodeId, Term};

/// The answer to `GET /api/entries`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LogTails {
    /// One log for each node, in order of their ids. A killed node whose disk cannot be read is missing.
    pub(crate) logs: Vec<LogTail>,
}

impl LogTails {
    pub(crate) fn without_commands(mut self) -> LogTails {
        for entry in self.logs.iter_mut().flat_map(|log| &mut log.entries) {
            entry.command = "…".to_owned();
        }
        self
    }
}

/// The end of a node's log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogTail {
    /// The id of the node.
    pub(crate) node: NodeId,
    /// Whether the node is not running, so that this is the log on its disk.
    pub(crate) is_dead: bool,
    /// Whether it is not running although it was not killed.
    pub(crate) is_down: bool,
    /// The index of its last entry, even if a snapshot has replaced that entry.
    pub(crate) last_index: Index,
    /// Its last 20 entries, without those that a snapshot has replaced.
    pub(crate) entries: Vec<LogEntry>,
    /// What it knows of its first 100 followers; empty unless it leads.
    pub(crate) followers: Vec<FollowerIndexes>,
}

/// An entry of a log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogEntry {
    /// Its position in the log, from 1.
    pub(crate) index: Index,
    /// The term of the leader that created it.
    pub(crate) term: Term,
    /// Its command in a few words, such as `name = "Alice"`. With `--record 0`, a request without the token gets `…`.
    pub(crate) command: String,
    /// Whether this node knows that the entry is committed.
    pub(crate) is_committed: bool,
}

/// What a leader knows of the log of a follower.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct FollowerIndexes {
    /// The id of the follower.
    pub(crate) node: NodeId,
    /// The next entry to send; null while the leader probes the follower, or sends it a snapshot.
    pub(crate) next_index: Option<Index>,
    /// The highest entry that the follower is known to have; null if the leader does not know.
    pub(crate) match_index: Option<Index>,
}
