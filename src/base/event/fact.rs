//! Facts: the small steps of a built-in node, such as the copy of one write, or a vote.
//!
//! An [`Event`](super::Event) says what has changed, and facts say how it came about. They are a type of their own,
//! because programs rely on the list of events. `fact_text.rs` puts them into words.

use serde::{Deserialize, Serialize};

use crate::base::types::{EntryId, NodeId, Term};

/// One step of a node. In JSON an object with `"fact"` beside its fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "fact",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub(crate) enum Fact {
    /// A write has reached a stage on this node.
    Write(Box<WriteFact>),
    /// Several writes have reached a stage on this node. They came too quickly to name each one.
    Writes {
        /// What the node did with them.
        stage: WriteStage,
        /// The node that sent the copies; null in other stages.
        from: Option<NodeId>,
        /// The number of writes.
        count: u64,
    },
    /// With `lowest-id`, the node asks whether other nodes are alive.
    Ping {
        /// The nodes that it asks.
        nodes: SomeNodes,
    },
    /// With `lowest-id`, the node decides that a lower id must not lead before a higher one.
    PassedOver {
        /// The node with the lower id; null if that is this node.
        lower: Option<NodeId>,
        /// Why the lower id must not lead.
        reason: PassReason,
    },
    /// The node asks the others for their votes.
    Request {
        /// The term in which it wants to lead.
        term: Term,
        /// Whether it asks only for pre-votes.
        pre: bool,
    },
    /// The node answers a request for its vote.
    Vote {
        /// The node that asked.
        candidate: NodeId,
        /// The term in the request.
        term: Term,
        /// Whether the request was for a pre-vote.
        pre: bool,
        /// Why the node refuses; null if it grants the request.
        refusal: Option<Refusal>,
    },
    /// The node has counted the votes of a majority.
    Majority {
        /// The number of votes, with its own.
        votes: usize,
        /// The number of voters.
        of: usize,
    },
}

/// A write on one node. Its key and its value are cut after 40 characters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct WriteFact {
    /// What the node did with the write.
    pub(crate) stage: WriteStage,
    /// The node that sent the copy; null in other stages.
    pub(crate) from: Option<NodeId>,
    /// The log entry of the write.
    pub(crate) entry: EntryId,
    /// The key of the write.
    pub(crate) key: String,
    /// The value as JSON text; null for a delete.
    pub(crate) value: Option<String>,
    /// The condition of the write; null if it has none.
    pub(crate) condition: Option<ConditionKind>,
    /// Why the write changed nothing; null if it changed its key, or if the node has not applied it.
    pub(crate) no_effect: Option<NoEffect>,
}

/// The stages of a write, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum WriteStage {
    /// With `quorum` or `sync`, the leader adds a client's write to its log.
    Proposed,
    /// With `async`, the leader stores a client's write, and applies it.
    Stored,
    /// Another node stores a copy. With `async`, it also applies it.
    Copied,
    /// A majority has the write, so the leader applies it.
    Committed,
    /// A follower learns of the commit, and applies the write.
    Applied,
    /// With `sync`, all nodes have the write, so the leader acknowledges it.
    Acknowledged,
    /// The leader stops waiting for copies, and tells the client that the outcome is unknown.
    Unknown,
}

/// What a conditional write demands of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ConditionKind {
    /// The key does not exist.
    Absent,
    /// The key exists.
    Present,
    /// The key has a version that the client names.
    Version,
    /// The key has no version that the client names.
    OtherVersion,
}

/// Why a write in the log changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NoEffect {
    /// Its condition did not hold.
    ConditionFailed,
    /// The key to delete did not exist.
    NoSuchKey,
    /// An earlier write had the same idempotency key.
    Repeated,
}

/// Why a voter refuses a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Refusal {
    /// The voter leads.
    Leads,
    /// The voter still hears a leader.
    HearsLeader,
    /// The voter has reached that term already, or a later one.
    OldTerm,
    /// The voter has given its vote already.
    HasVoted,
    /// The log of the candidate is behind that of the voter.
    OlderLog,
    /// The voter has lost its disk, and may have forgotten a vote.
    LostDisk,
    /// With `bully`, the voter has the higher id.
    HigherId,
    /// With `bully`, the candidate may lack data after a restart.
    LessData,
}

/// Why a node with a lower id must not lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PassReason {
    /// It did not answer in time.
    Silent,
    /// A node has restarted, so the logs decide, and its log is behind.
    OlderLog,
    /// A node has restarted, and the lower id has met no leader since.
    NotCaughtUp,
    /// It has lost its disk, and has not caught up.
    LostDisk,
    /// It is a program of the course chapter, which never leads.
    CannotLead,
}

/// A set of nodes in little memory, because each of a thousand nodes may ask all others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SomeNodes {
    /// The number of nodes.
    pub(crate) count: usize,
    /// Their ids in order; empty if there are more than three.
    pub(crate) ids: Vec<NodeId>,
}

impl SomeNodes {
    pub(crate) fn of(nodes: &[NodeId]) -> SomeNodes {
        let count = nodes.len();
        let mut ids = if count > 3 {
            Vec::new()
        } else {
            nodes.to_vec()
        };
        ids.sort();

        SomeNodes { count, ids }
    }
}
