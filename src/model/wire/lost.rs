//! `GET /api/lost`: the acknowledged writes that no node holds any more, and why. `GET /api/lost/KEY` selects the
//! writes of one key.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::event::{Loss, LostWrite};
use crate::base::rules::Rule;
use crate::base::text::join_names;
use crate::base::types::{EntryId, NodeId};
use crate::base::value::Key;

/// How many writes of each loss a recording explains.
const MAX_RECORDED_WRITES: usize = 20;

/// How many causes a recording has at each moment.
const MAX_RECORDED_CAUSES: usize = 40;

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
    /// Returns the most frequent causes, for a recording.
    pub(crate) fn recorded_causes(&self) -> Vec<CauseSummary> {
        let causes = self.causes.iter().take(MAX_RECORDED_CAUSES);
        causes.cloned().collect()
    }

    /// Returns the writes of `loss` that a recording explains, oldest first. It prefers the last write of each key,
    /// because the nodes showed its value.
    pub(crate) fn recorded_writes(&self, loss: &Loss) -> Vec<ExplainedLoss> {
        let mut keys = BTreeSet::new();
        let mut last_of_key = Vec::new();
        let mut overwritten = Vec::new();

        for (position, write) in self.writes.iter().enumerate().rev() {
            // An engine names no entries, and loses only the last write of a key.
            let is_named = |named: &LostWrite| {
                named.key == write.key
                    && match &named.entry {
                        Some(entry) => *entry == write.entry,
                        None => !keys.contains(&write.key),
                    }
            };
            let is_in_range = loss
                .entries
                .iter()
                .any(|range| range.contains(&write.entry));
            if !is_in_range && !loss.writes.iter().any(is_named) {
                continue;
            }

            if keys.insert(&write.key) {
                last_of_key.push(position);
            } else {
                overwritten.push(position);
            }
        }

        let preferred = last_of_key.into_iter().chain(overwritten);
        let positions = BTreeSet::from_iter(preferred.take(MAX_RECORDED_WRITES));
        let writes = positions.into_iter().map(|position| &self.writes[position]);
        writes.cloned().collect()
    }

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
        /// The node that had become leader before that; absent if there was none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        successor: Option<NodeId>,
    },
    /// The leader was killed before another node had copied the write.
    LeaderStopped {
        /// The leader that was killed.
        node: NodeId,
    },
    /// `time drop` dropped the copy for the node that led next.
    Dropped {
        /// The node that acknowledged the write.
        node: NodeId,
        /// The receiver of that copy.
        follower: NodeId,
    },
    /// Followers were killed while the leader tried to replicate the write, and one of them led next.
    FollowersKilled {
        /// The node that acknowledged the write.
        node: NodeId,
        /// The killed nodes that never got the write.
        followers: Vec<NodeId>,
    },
    /// Nodes that held the write lost their disks.
    DiskWiped {
        /// The nodes whose disks were wiped.
        nodes: Vec<NodeId>,
        /// The nodes that were removed from the cluster; absent if there are none.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        removed: Vec<NodeId>,
        /// The leader whose log replaced the write on the other nodes; absent if no other node held it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<NodeId>,
    },
    /// The cluster runs without a rule of Raft that would have kept the write.
    MissingRule {
        /// The rule, as `--without` names it.
        rule: Rule,
        /// The nodes that forgot the write when they were killed; absent for any rule but `persistent-log`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        nodes: Vec<NodeId>,
        /// The leader whose log replaced the write on the other nodes; absent if no other node held it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<NodeId>,
    },
    /// A node that lacked the write became leader while others held it.
    StaleLeader {
        /// The new leader, which lacked the write.
        leader: NodeId,
    },
    /// A leader acknowledged the write before it learned of its successor.
    SplitBrain {
        /// The node that acknowledged the write.
        node: NodeId,
        /// Its successor.
        leader: NodeId,
    },
    /// No other node had copied the write when `leader` took over.
    NotCopied {
        /// The new leader.
        leader: NodeId,
    },
    /// Nothing that was recorded explains why `leader` lacked the write.
    Unknown {
        /// The leader whose log replaced the write.
        leader: NodeId,
    },
}

impl Cause {
    /// Returns the text for reports. `Display` gives the text of the log, whose lines users' tests match.
    pub(crate) fn explanation(&self) -> String {
        match self {
            Cause::Fault {
                name,
                what,
                node,
                successor: Some(leader),
            } => {
                format!("acknowledged by {node} after {leader} had become leader ({name}: {what})")
            }
            Cause::Fault {
                name, what, node, ..
            } => {
                format!("not replicated from {node} before the failover ({name}: {what})")
            }
            Cause::LeaderStopped { node } => format!("not replicated before {node} was killed"),
            Cause::NotCopied { leader } => format!("not replicated before {leader} became leader"),
            Cause::StaleLeader { leader } => {
                format!("{leader} became leader with a stale log, which replaced the other logs")
            }
            Cause::Dropped { .. }
            | Cause::FollowersKilled { .. }
            | Cause::DiskWiped { .. }
            | Cause::MissingRule { .. }
            | Cause::SplitBrain { .. }
            | Cause::Unknown { .. } => self.to_string(),
        }
    }

    /// Whether it says more than the event of the loss, which names the new leader or the lost disk.
    pub(crate) fn adds_to_event(&self) -> bool {
        !matches!(
            self,
            Cause::DiskWiped { leader: None, .. }
                | Cause::MissingRule { leader: None, .. }
                | Cause::Unknown { .. }
        )
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Cause::Fault {
                name, what, node, ..
            } => {
                format!("{name} kept the writes of {node} from the next leader ({what})")
            }
            Cause::LeaderStopped { node } => {
                format!("{node} was killed before another node had copied its writes")
            }
            Cause::Dropped { node, follower } => {
                format!(
                    "the copy from {node} to {follower} was dropped before the failover (time drop)"
                )
            }
            Cause::FollowersKilled { node, followers } => {
                let (followers, were) = (names(followers), was_or_were(followers));
                format!("not replicated from {node} to {followers}, which {were} killed")
            }
            Cause::DiskWiped {
                nodes,
                removed,
                leader,
            } => describe_lost_disks(nodes, removed, leader.as_ref()),
            Cause::MissingRule {
                rule,
                nodes,
                leader,
            } => describe_missing_rule(*rule, nodes, leader.as_ref()),
            Cause::StaleLeader { leader } => format!(
                "{leader} became leader without writes that other nodes held, and they copied its log"
            ),
            Cause::SplitBrain { node, leader } => {
                format!("acknowledged by {node} after {leader} had become leader")
            }
            Cause::NotCopied { leader } => format!(
                "{leader} became leader before it had copied the writes of the earlier leader"
            ),
            Cause::Unknown { leader } => format!(
                "unknown: no recorded fault, kill or missing rule explains why {leader} lacked the writes"
            ),
        };
        f.write_str(&text)
    }
}

fn describe_lost_disks(wiped: &[NodeId], removed: &[NodeId], leader: Option<&NodeId>) -> String {
    let disks = if wiped.len() == 1 { "disk" } else { "disks" };
    let (owners, were) = (names(wiped), was_or_were(wiped));
    if removed.is_empty() && leader.is_none() {
        return format!("the {disks} of {owners}, which alone held the writes, {were} wiped");
    }

    let mut clauses = Vec::new();
    if !wiped.is_empty() {
        clauses.push(format!("the {disks} of {owners} {were} wiped"));
    }
    if !removed.is_empty() {
        clauses.push(format!(
            "{} {} removed",
            names(removed),
            was_or_were(removed)
        ));
    }
    clauses.push(match leader {
        Some(leader) => format!("{leader} then led without the writes"),
        None => "no other node held the writes".to_owned(),
    });
    clauses.join("; ")
}

fn describe_missing_rule(rule: Rule, holders: &[NodeId], leader: Option<&NodeId>) -> String {
    let forgotten = format!("held it, and no log survives a restart without {rule}");

    match (holders, leader) {
        (_, None) => format!("only {} {forgotten}", names(holders)),
        ([], Some(leader)) => format!(
            "{leader} led although it lacked committed writes: without {rule}, {}",
            rule.consequence()
        ),
        (_, Some(leader)) => format!(
            "{} {forgotten}; {leader} then led without it",
            names(holders)
        ),
    }
}

fn names(nodes: &[NodeId]) -> String {
    join_names(&Vec::from_iter(nodes.iter().map(NodeId::to_string)))
}

fn was_or_were(nodes: &[NodeId]) -> &'static str {
    if nodes.len() == 1 { "was" } else { "were" }
}
