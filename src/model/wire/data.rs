//! JSON of one node's data API. The course chapter defines these shapes, including the order of the fields; our own
//! fields come last. The chapter's Python edition spells fields in snake_case, so both spellings are read.

use clap::ValueEnum;
use clap::builder::PossibleValue;
use serde::{Deserialize, Serialize};

use crate::base::types::{ClusterId, EntryId, Index, LeaderTerm, NodeId, Role, Term};
use crate::base::value::{Key, Value};
use crate::replica::protocol::log::{LeaderEpoch, last_common_index};

/// Marks requests of tools that only observe the cluster. Faults between clients and nodes do not affect them.
/// The log, the recording and a saved script omit their reads, except linearizable ones, which send messages.
pub(crate) const OBSERVER_HEADER: &str = "x-cluster-observer";

/// While the time is stopped, a node answers a write or a waiting read with this header at once, with 202. A step
/// reports the result.
pub(crate) const NO_WAIT_HEADER: &str = "x-cluster-no-wait";

/// Marks the requests of our own load, so that a recording can tell them from those of people.
pub(crate) const LOAD_HEADER: &str = "x-cluster-load";

/// Returns how the keys of one load begin. Each continues with a number.
pub(crate) fn load_key_prefix(random: u32) -> String {
    format!("load-{:06x}-", random >> 8)
}

/// Recognizes the keys of [`load_key_prefix`] where no header is at hand, as in the entries of a log.
pub(crate) fn is_load_key(key: &Key) -> bool {
    let rest = key.as_str().strip_prefix("load-");
    let Some((random, number)) = rest.and_then(|rest| rest.split_once('-')) else {
        return false;
    };

    random.len() == 6 && u32::from_str_radix(random, 16).is_ok() && number.parse::<u32>().is_ok()
}

/// On the answer to a DELETE: the log entry that removed the key. A PUT has it in its `ETag`.
pub(crate) const ENTRY_HEADER: &str = "x-cluster-entry";

/// How many members a node lists in its status at most, to keep the answer small.
pub(crate) const MAX_LISTED_MEMBERS: usize = 100;

/// The same for the epochs of its log.
pub(crate) const MAX_LISTED_EPOCHS: usize = 100;

/// `GET /status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// The name of the node, such as `node-1`.
    #[serde(alias = "node_id")]
    pub node_id: NodeId,
    /// The role that the node believes it has.
    pub role: Role,
    /// The highest term the node has seen. A term is a number that grows with each election.
    pub term: Term,
    /// The leader the node follows, itself if it leads, or null.
    #[serde(alias = "leader_id")]
    pub leader_id: Option<NodeId>,
    /// How many keys the node holds.
    #[serde(alias = "total_keys")]
    pub total_keys: u64,
    /// The names of the keys, in order of first insertion; absent from `GET /status?keys=no`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<Key>>,
    /// Absent if the node runs the chapter's program.
    #[serde(flatten)]
    pub detail: Option<NodeDetail>,
}

impl NodeStatus {
    /// Returns the term that the node leads. If several nodes lead, the greatest leader term wins in the end.
    pub fn leader_term(&self) -> Option<LeaderTerm> {
        let (term, leader) = (self.term, self.node_id.clone());
        (self.role == Role::Leader).then_some(LeaderTerm { term, leader })
    }
}

/// The part of [`NodeStatus`] that the chapter's programs do not have.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeDetail {
    /// How the node elects a leader and copies writes, such as `lowest-id + async`.
    pub mode: String,
    /// The last entry of the log. Nodes with the same last entry hold the same data.
    pub last_entry: Option<EntryId>,
    /// The index of the last entry in the log. The log is the node's numbered list of changes.
    pub last_index: Index,
    /// The highest index that the node knows to be committed.
    pub commit_index: Index,
    /// The highest index applied to the store.
    pub applied_index: Index,
    /// The highest index compacted into the store.
    pub compacted_index: Index,
    /// The last index of the latest snapshot (a copy of all keys that replaces older entries); 0 if there is none.
    pub snapshot_index: Index,
    /// The candidate that the node voted for in its term.
    pub voted_for: Option<NodeId>,
    /// Whether the node lost its disk and may not vote yet.
    pub recovering: bool,
    /// The cluster that the data belongs to, or null if the nodes have not agreed on it yet. Nodes of different
    /// clusters refuse each other.
    pub cluster: Option<ClusterId>,
    /// Why the disk failed, or null. A node with a failed disk takes no part in the protocol.
    pub disk: Option<String>,
    /// How often the node has flushed its data to disk (`fsync`); 0 if it keeps its data in memory.
    pub syncs: u64,
    /// Messages received from peers since the start, without responses.
    pub received: u64,
    /// The members of the cluster, at most 100. Only a leader knows how far each member is.
    pub members: Vec<MemberState>,
    /// Milliseconds since the last message of the leader; null without a leader.
    pub heard_ago_ms: Option<u64>,
    /// Milliseconds since the leader last acknowledged a write, if writes have waited unusually long; otherwise null.
    /// With `async`: since a follower last got an entry, if all of them lack some.
    pub blocked_ms: Option<u64>,
    /// The version of the program.
    pub program: String,
    /// Which leader wrote which part of the log: the latest 100 parts, oldest first.
    #[serde(default)]
    pub epochs: Vec<LeaderEpoch>,
}

impl NodeDetail {
    /// Returns the lag: how many entries of `leader` this node lacks. Another entry at the same index does not count as a
    /// copy. Returns `None` if the logs part before the listed epochs.
    pub(crate) fn lag_behind(&self, leader: &NodeDetail) -> Option<u64> {
        let shared = last_common_index(
            &self.epochs,
            self.last_index,
            &leader.epochs,
            leader.last_index,
        );

        let is_one_empty = self.last_index == 0 || leader.last_index == 0;
        let are_both_listed = self.lists_all_epochs() && leader.lists_all_epochs();
        (shared > 0 || is_one_empty || are_both_listed).then(|| leader.last_index - shared)
    }

    fn lists_all_epochs(&self) -> bool {
        self.epochs.first().is_some_and(|epoch| epoch.first == 1)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct MemberState {
    /// The name of the member, such as `node-1`.
    pub id: NodeId,
    /// Whether the member may vote; false for a learner, which only receives entries.
    pub voter: bool,
    /// The highest index known to be on the member's disk; null if unknown, and on nodes that do not lead.
    pub match_index: Option<Index>,
    /// How many entries lie after `matchIndex`, so that the leader cannot count on them; null if that is null.
    pub missing: Option<u64>,
    /// Whether the leader is sending it a snapshot.
    pub snapshot: bool,
    /// Whether it needs one snapshot after another, because clients write more than its link carries.
    pub falls_behind: bool,
}

/// The consistency of a read: `GET /key/{key}?consistency=…`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// Read the node's local replica, which may be stale (as in the course chapter).
    #[default]
    #[value(alias = "eventual")]
    Local,
    /// Read from a node that considers itself the leader.
    Leader,
    /// Observe every write committed before the request; rejected if the mode cannot guarantee this.
    #[value(alias = "strong")]
    Linearizable,
}

impl Consistency {
    /// Returns the value of the query parameter.
    pub fn as_str(self) -> &'static str {
        match self {
            Consistency::Local => "local",
            Consistency::Leader => "leader",
            Consistency::Linearizable => "linearizable",
        }
    }

    /// Reads the query parameter. `strongest` is the strongest read of the node.
    pub(crate) fn of_query(text: &str, strongest: Consistency) -> Result<Consistency, ()> {
        match WantedConsistency::from_str(text, false).map_err(drop)? {
            WantedConsistency::Level(level) => Ok(level),
            WantedConsistency::ReadYourWrites => Ok(strongest),
        }
    }
}

/// What a client asks for, in a query or on the command line. The names of the course's chapter on consistency work too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WantedConsistency {
    Level(Consistency),
    /// `linearizable` if the store offers that, and otherwise `leader`.
    ReadYourWrites,
}

impl ValueEnum for WantedConsistency {
    fn value_variants<'a>() -> &'a [WantedConsistency] {
        &[
            WantedConsistency::Level(Consistency::Local),
            WantedConsistency::Level(Consistency::Leader),
            WantedConsistency::Level(Consistency::Linearizable),
            WantedConsistency::ReadYourWrites,
        ]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        match self {
            WantedConsistency::Level(level) => level.to_possible_value(),
            WantedConsistency::ReadYourWrites => {
                Some(PossibleValue::new("read_your_writes").hide(true))
            }
        }
    }
}

/// The answer to `GET /key/{key}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReadResponse {
    /// The key of the request.
    pub key: Key,
    /// The value, exactly as it was written.
    pub value: Value,
    /// The role of the node that answered. Clients do not need it, so they accept any text and none.
    #[serde(default, alias = "node_role")]
    pub node_role: String,
}

/// The answer to a request whose outcome is unknown, or that the node cannot serve now.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailedResponse {
    /// `Outcome unknown`, `Unavailable` or `Not promised`.
    pub error: String,
    /// The key of the request.
    pub key: Key,
    /// Why the request failed, or why its outcome is unknown. With `--replication sync`, it names the nodes that have
    /// not confirmed the write.
    pub reason: String,
}

/// The answer of a node that refuses a request because it does not lead.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NotLeaderResponse {
    /// `Not the leader`.
    pub error: String,
    /// The role of the node that refuses, such as `follower`.
    #[serde(alias = "current_role")]
    pub current_role: String,
    /// The name of the leader, or `Unknown` if the node knows no leader.
    #[serde(alias = "leader_id")]
    pub leader_id: String,
}

/// The 503 of a node that does not lead.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Redirection {
    #[serde(flatten)]
    pub(crate) refusal: NotLeaderResponse,
    /// The address of the leader; absent if the node knows no leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) leader_url: Option<String>,
}

/// The 200 for a PUT or a DELETE.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct WriteResponse<'a> {
    /// Always true.
    pub(crate) success: bool,
    /// The key of the request.
    pub(crate) key: &'a Key,
    /// The value that was written; absent for a DELETE.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<&'a Value>,
    /// The node that accepted the write.
    pub(crate) leader_id: &'a NodeId,
}
