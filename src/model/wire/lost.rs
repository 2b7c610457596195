//! `GET /api/lost`: the acknowledged writes that no node holds any more, and why. `GET /api/lost/KEY` selects the
//! writes of one key.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::event::LostWrite;
use crate::base::text::join_names;
use crate::base::types::{EntryId, NodeId};
use crate::base::value::Key;

/// The answer to `GET /api/lost`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LostWrites {
    /// How many writes are lost in all. `writes` and `causes` lack those that were acknowledged too long ago, or before
    /// this process started.
    pub count: u64,
    /// The causes of the losses, with the most frequent cause first.
    pub causes: Vec<CauseSummary>,
    /// The latest lost writes, oldest first.
    pub writes: Vec<ExplainedLoss>,
}

impl LostWrites {
    /// Returns the writes of `named` that this answer does not explain, of one key if `key` is given.
    pub(crate) fn unexplained(&self, named: &[LostWrite], key: Option<&str>) -> Vec<LostWrite> {
        let is_explained = |write: &LostWrite| {
            let mut entries = self.writes.iter().map(|explained| &explained.entry);
            entries.any(|entry| Some(entry) == write.entry.as_ref())
        };

        let selected = named
            .iter()
            .filter(|write| key.is_none_or(|key| write.key.as_str() == key));
        selected
            .filter(|write| !is_explained(write))
            .cloned()
            .collect()
    }
}

/// The acknowledged writes of an engine that may or may not be lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct UncheckedWrites {
    /// How many writes wait for their check, because the leader has changed and the nodes have not settled since.
    pub(crate) waiting: u64,
    /// How many writes have a key with another value now, which another client may have written.
    pub(crate) changed: u64,
    /// The latest of the keys that `changed` counts.
    pub(crate) changed_keys: Vec<Key>,
    /// How many writes the cluster has forgotten, to make room for later writes.
    pub(crate) forgotten: u64,
}

/// The writes that were lost for the same reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CauseSummary {
    /// Why the writes were lost.
    pub cause: Cause,
    /// The cause as a sentence.
    pub because: String,
    /// How many writes were lost for this reason.
    pub count: u64,
    /// When the first of these writes was lost (RFC 3339 in UTC with milliseconds).
    pub first: String,
    /// When the last of these writes was lost (RFC 3339 in UTC with milliseconds).
    pub last: String,
}

/// A lost write with its evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ExplainedLoss {
    /// The key of the put or delete.
    pub key: Key,
    /// The beginning of the value as JSON; null for a delete.
    pub value: Option<String>,
    /// Its log entry, which names the leader that acknowledged it.
    pub entry: EntryId,
    /// When the leader acknowledged it, RFC 3339 in UTC with milliseconds.
    pub acknowledged_at: String,
    /// The first five nodes that discarded the write, in this order. They held it before.
    pub discarded: Vec<Discard>,
    /// Why the write was lost.
    pub cause: Cause,
    /// The cause as a sentence.
    pub because: String,
    /// The options of `cluster up` that would have kept the write; null if no mode can.
    pub prevention: Option<String>,
}

/// A node discarded a write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Discard {
    /// The node that discarded the write.
    pub node: NodeId,
    /// The leader whose log replaced the node's; null if its disk was wiped.
    pub leader: Option<NodeId>,
    /// When the node discarded the write (RFC 3339 in UTC with milliseconds).
    pub at: String,
}

/// Why a write was lost.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "kind",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub enum Cause {
    /// A fault kept the write from the node whose log replaced it.
    Fault {
        /// The name of the fault, such as `partition-1`.
        name: String,
        /// The effect of the fault in words.
        what: String,
        /// The node that acknowledged the write.
        node: NodeId,
    },
    /// The leader stopped before another node had copied the write.
    LeaderStopped {
        /// The leader that stopped.
        node: NodeId,
    },
    /// The disks of all nodes that held the write were wiped.
    DiskWiped {
        /// The nodes whose disks were wiped.
        nodes: Vec<NodeId>,
    },
    /// A node that lacked the write became leader while others held it.
    StaleLeader {
        /// The new leader, which lacked the write.
        leader: NodeId,
    },
    /// No other node had copied the write when `leader` took over.
    NotCopied {
        /// The new leader.
        leader: NodeId,
    },
}

impl Cause {
    /// Returns the text for reports. `Display` gives the text of the log, whose lines users' tests match.
    pub(crate) fn explanation(&self) -> String {
        match self {
            Cause::Fault { name, what, node } => {
                format!("not replicated from {node} before the failover ({name}: {what})")
            }
            Cause::LeaderStopped { node } => format!("not replicated before {node} stopped"),
            Cause::NotCopied { leader } => format!("not replicated before {leader} became leader"),
            Cause::StaleLeader { leader } => {
                format!("{leader} became leader with a stale log, which replaced the other logs")
            }
            Cause::DiskWiped { .. } => self.to_string(),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Fault { name, what, node } => write!(
                f,
                "{name} kept the writes of {node} from the next leader ({what})"
            ),
            Cause::LeaderStopped { node } => {
                write!(
                    f,
                    "{node} stopped before another node had copied its writes"
                )
            }
            Cause::DiskWiped { nodes } => {
                let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
                let (disks, held) = match nodes.len() {
                    1 => ("the disk of", "which alone held the writes, was wiped"),
                    _ => ("the disks of", "which alone held the writes, were wiped"),
                };
                write!(f, "{disks} {}, {held}", join_names(&names))
            }
            Cause::StaleLeader { leader } => write!(
                f,
                "{leader} became leader without writes that other nodes held, and they copied its log"
            ),
            Cause::NotCopied { leader } => write!(
                f,
                "{leader} became leader before it had copied the writes of the earlier leader"
            ),
        }
    }
}
