//! The messages between nodes. Each of Raft's RPCs (figure 3.1) is a message and its response.
//!
//! Every message starts with a [`Header`], in which its sender tells its term, its leader, and how much data it holds.
//! So a receiver finds the term in the same place, whatever the message is about.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::{
    ClusterId, EntryId, Incarnation, Index, LeaderTerm, Members, NodeId, Term,
};
use crate::base::value::{Key, Value};
use crate::replica::kv::SnapshotItem;
use crate::replica::protocol::log::{Entry, LeaderEpoch};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Message {
    pub header: Header,
    pub body: Body,
}

/// What the sender reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Header {
    /// The sender's term. A candidate that asks for votes names the term in which it wants to lead.
    pub term: Term,
    /// The leader of `term`, if the sender knows it. [`Message::is_from_leader`] tells whether it is the sender itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// The sender's incarnation. If it has changed, the sender has restarted, perhaps without its disk, and what its
    /// leader knew of it is void.
    #[serde(default)]
    pub incarnation: Incarnation,
    /// Numbers the requests of a sender. The response repeats the number, so late responses are recognised. 0: the
    /// message has no number, or it rejects a request.
    #[serde(default)]
    pub seq: u64,
    /// How much data the sender holds. In `lowest-id` and `bully`, a node does not follow a leader that holds less than
    /// itself. `None`: the sender is a program of the course chapter, which does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// The cluster that the sender's data belongs to, if it knows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterId>,
    /// `raft`: the receiver has stored data of this cluster before. If it has none, it has lost its disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expects_data: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Body {
    /// Shows that the leader is alive (Raft: an empty AppendEntries).
    Heartbeat {
        /// The last committed entry. A log that contains it is committed up to there. Missing with `async`.
        commit: Option<EntryId>,
    },
    /// Responds to a heartbeat.
    HeartbeatAck {
        /// The last entry of the follower's log.
        last: Option<EntryId>,
        /// The last applied entry. The follower cannot truncate its log before it. Missing with `async`, where all
        /// entries are applied.
        applied: Option<EntryId>,
    },
    /// Replicates log entries (Raft: AppendEntries).
    Append {
        /// The entry before the first of `entries`. The receiver must have it.
        prev: Option<EntryId>,
        /// At most [`append_bytes`](crate::base::types::Config::append_bytes) in total, but at least one entry if there are
        /// any to send.
        entries: Vec<Entry>,
        /// The last committed entry, as in a heartbeat.
        commit: Option<EntryId>,
    },
    /// Responds to an append.
    AppendAck(AppendOutcome),
    /// Sends a chunk of a snapshot, to a follower that needs entries which are compacted or conflict with its own.
    InstallSnapshot(SnapshotChunk),
    /// Responds to a chunk of a snapshot.
    SnapshotAck {
        /// Identifies the snapshot, as in the request.
        last: Option<EntryId>,
        progress: SnapshotProgress,
    },
    /// `lowest-id` and `bully`: asks whether a node is alive, and whether it knows a leader. The sender's term binds no
    /// node, even if the sender leads in it.
    Ping,
    /// Responds to a ping.
    Pong {
        /// How long ago the responder heard its leader. Zero if it leads itself, `None` if it knows no leader.
        heard_ago: Option<Duration>,
        /// Whether the responder can become leader. Programs of the course chapter cannot, so a candidate does not wait
        /// for them.
        can_lead: bool,
    },
    /// `raft`: asks whether the receiver would vote for the sender (§9.6).
    PreVote {
        /// The last entry of the sender's log.
        last: Option<EntryId>,
    },
    /// `raft` and `bully`: asks for a vote.
    RequestVote {
        /// The last entry of the sender's log.
        last: Option<EntryId>,
        /// The leader itself asked for this election, so voters that hear it vote too (§3.10).
        transfer: bool,
    },
    /// Responds to a pre-vote or a request for a vote.
    VoteResponse {
        /// The term in the request.
        term: Term,
        /// Whether the request was a pre-vote.
        pre: bool,
        granted: bool,
        /// How long ago the responder heard its leader. Zero if it leads itself.
        heard_ago: Option<Duration>,
    },
    /// Tells the receiver to start an election at once, because the leader transfers its leadership (§3.10).
    TimeoutNow {
        /// How many leaders in a row handed over because they could not replicate their entries.
        handovers: u32,
    },
    /// A follower whose clients want linearizable reads asks its leader for the commit index (§6.4).
    ReadIndex,
    /// Responds to [`Body::ReadIndex`], after a majority has confirmed the leader.
    ReadIndexResponse {
        /// The follower may answer the reads once it has applied this entry.
        commit: Option<EntryId>,
    },
    /// Tells a node that lost its disk that it has caught up. In `raft` it may vote again.
    VotingRestored {
        /// The receiver's incarnation. If the receiver has restarted since, the message is void.
        incarnation: Incarnation,
        /// The receiver must have this entry.
        commit: Option<EntryId>,
    },
    /// The chapter's heartbeat. It says nothing about the sender's log.
    #[serde(rename = "legacyHeartbeat")]
    ChapterHeartbeat,
    /// The chapter's replication: the leader's whole map. The receiver keeps keys that are missing in it.
    #[serde(rename = "legacyMap")]
    ChapterMap {
        /// All keys and values, sorted by key.
        data: Arc<Vec<(Key, Value)>>,
    },
    /// A response that is only `{"success":true}`: the peer is a program of the chapter.
    #[serde(rename = "legacyAck")]
    ChapterAck {
        /// The kind of the request.
        to: MessageKind,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The last entry applied to the snapshot, which identifies it.
    pub last: Option<EntryId>,
    /// The history up to `last`. Only in the first chunk.
    pub history: Arc<Vec<LeaderEpoch>>,
    /// The members at `last`. Only in the first chunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<Box<Members>>,
    /// Which entries follow `last` in the leader's log. The follower needs this to tell which of its own entries are
    /// lost. Only in the first chunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Box<LogHistory>>,
    /// The last item of the chunk before this one. `None`: this is the first chunk.
    pub after: Option<u64>,
    /// At most [`append_bytes`](crate::base::types::Config::append_bytes) in total, but at least one item.
    pub items: Vec<SnapshotItem>,
    /// This is the last chunk.
    pub done: bool,
}

/// Which entries a log contains, without their commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHistory {
    pub last: EntryId,
    pub history: Arc<Vec<LeaderEpoch>>,
}

/// How much of the cluster's data a node holds. In `lowest-id` and `bully`, nodes with more data lead first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Data {
    /// The node lost its disk and has an empty log.
    Empty,
    /// The node lost its disk and has not caught up since.
    Partial,
    /// `lowest-id` and `bully`: the node has restarted and met no leader since, or has met such a node while it knew no
    /// leader. Its log ends with this entry, or is empty (0).
    Restarted { term: Term, index: Index },
    /// Any other node, such as one that leads or follows a leader.
    #[default]
    Complete,
}

impl Data {
    pub(crate) fn is_complete(&self) -> bool {
        *self == Data::Complete
    }

    /// Returns whether the node lost its disk and has not caught up since.
    pub fn is_recovering(&self) -> bool {
        matches!(self, Data::Empty | Data::Partial)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AppendOutcome {
    /// The entries are on disk. The follower's log equals the leader's up to this index.
    Stored(Index),
    /// The follower's log does not contain `prev`, or applied entries conflict.
    Mismatch {
        /// The last entry of the follower's log.
        last: Option<EntryId>,
        /// The last applied entry, as in the response to a heartbeat.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        applied: Option<EntryId>,
    },
    /// The sender is not the leader any more. The follower ignored the entries.
    Stale,
}

/// How much of a snapshot a follower has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SnapshotProgress {
    /// All items up to this one. `None`: none.
    Upto(Option<u64>),
    /// All of it. The follower has installed it.
    Installed,
    /// The sender is not the leader any more. The follower ignored the chunk.
    Stale,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MessageKind {
    Heartbeat,
    HeartbeatAck,
    Append,
    AppendAck,
    InstallSnapshot,
    SnapshotAck,
    #[serde(rename = "probe")]
    Ping,
    #[serde(rename = "probe-ack")]
    Pong,
    PreVote,
    #[serde(rename = "vote")]
    RequestVote,
    #[serde(rename = "vote-ack")]
    VoteResponse,
    TimeoutNow,
    ReadIndex,
    #[serde(rename = "read-at")]
    ReadIndexResponse,
    #[serde(rename = "restored")]
    VotingRestored,
    #[serde(rename = "bare-heartbeat")]
    ChapterHeartbeat,
    #[serde(rename = "whole-map")]
    ChapterMap,
    #[serde(rename = "bare-ack")]
    ChapterAck,
}

impl MessageKind {
    pub const ALL: [MessageKind; 18] = [
        MessageKind::Heartbeat,
        MessageKind::HeartbeatAck,
        MessageKind::Append,
        MessageKind::AppendAck,
        MessageKind::InstallSnapshot,
        MessageKind::SnapshotAck,
        MessageKind::Ping,
        MessageKind::Pong,
        MessageKind::PreVote,
        MessageKind::RequestVote,
        MessageKind::VoteResponse,
        MessageKind::TimeoutNow,
        MessageKind::ReadIndex,
        MessageKind::ReadIndexResponse,
        MessageKind::VotingRestored,
        MessageKind::ChapterHeartbeat,
        MessageKind::ChapterMap,
        MessageKind::ChapterAck,
    ];
}

impl Header {
    /// Returns the leader of the sender's term, if the sender knows it.
    pub fn leader_term(&self) -> Option<LeaderTerm> {
        Some(LeaderTerm {
            term: self.term,
            leader: self.leader.clone()?,
        })
    }
}

impl From<LeaderTerm> for Header {
    /// Returns the header of a leader without further information.
    fn from(LeaderTerm { term, leader }: LeaderTerm) -> Header {
        Header {
            term,
            leader: Some(leader),
            ..Header::default()
        }
    }
}

impl Message {
    pub fn kind(&self) -> MessageKind {
        match &self.body {
            Body::Heartbeat { .. } => MessageKind::Heartbeat,
            Body::HeartbeatAck { .. } => MessageKind::HeartbeatAck,
            Body::Append { .. } => MessageKind::Append,
            Body::AppendAck(_) => MessageKind::AppendAck,
            Body::InstallSnapshot(_) => MessageKind::InstallSnapshot,
            Body::SnapshotAck { .. } => MessageKind::SnapshotAck,
            Body::Ping => MessageKind::Ping,
            Body::Pong { .. } => MessageKind::Pong,
            Body::PreVote { .. } => MessageKind::PreVote,
            Body::RequestVote { .. } => MessageKind::RequestVote,
            Body::VoteResponse { .. } => MessageKind::VoteResponse,
            Body::TimeoutNow { .. } => MessageKind::TimeoutNow,
            Body::ReadIndex => MessageKind::ReadIndex,
            Body::ReadIndexResponse { .. } => MessageKind::ReadIndexResponse,
            Body::VotingRestored { .. } => MessageKind::VotingRestored,
            Body::ChapterHeartbeat => MessageKind::ChapterHeartbeat,
            Body::ChapterMap { .. } => MessageKind::ChapterMap,
            Body::ChapterAck { .. } => MessageKind::ChapterAck,
        }
    }

    /// Returns the approximate size of the content in memory, in bytes. It counts everything that can be long.
    pub(crate) fn size(&self) -> usize {
        match &self.body {
            Body::Append { entries, .. } => {
                let commands = entries.iter().map(|entry| entry.command.size());
                size_of_val(&entries[..]) + commands.sum::<usize>()
            }
            Body::InstallSnapshot(chunk) => {
                let items = chunk.items.iter().map(SnapshotItem::size);
                let log = chunk.log.as_ref().map_or(0, |log| log.history.len());
                let epochs = (chunk.history.len() + log) * size_of::<LeaderEpoch>();
                size_of_val(&chunk.items[..]) + items.sum::<usize>() + epochs
            }
            Body::ChapterMap { data } => {
                let items = data.iter();
                let text = items.map(|(key, value)| key.as_str().len() + value.as_str().len());
                size_of_val(&data[..]) + text.sum::<usize>()
            }
            _ => 0,
        }
    }

    /// Returns whether this is a response, which can travel back on the connection of its request.
    pub fn is_answer(&self) -> bool {
        matches!(
            self.body,
            Body::HeartbeatAck { .. }
                | Body::AppendAck(_)
                | Body::SnapshotAck { .. }
                | Body::Pong { .. }
                | Body::VoteResponse { .. }
                | Body::ChapterAck { .. }
        )
    }

    /// Returns whether only leaders send such messages, so the sender leads the term in the header.
    pub fn is_from_leader(&self) -> bool {
        let seeks_leader = matches!(
            self.body,
            Body::Ping | Body::PreVote { .. } | Body::RequestVote { .. } | Body::ReadIndex
        );
        !seeks_leader && !self.is_answer()
    }
}
