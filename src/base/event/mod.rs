//! Events of nodes and clusters. The protocol reports them; the cluster numbers, stores, prints and serves them.

pub(crate) mod event_text;
pub(crate) mod fact;
pub(crate) mod fact_text;
pub(crate) mod message_outcome;

use serde::{Deserialize, Serialize};

use crate::base::types::{EntryId, Incarnation, Index, NodeId, Term};
use crate::base::value::Key;

/// How many keys an event lists at most. Its count includes the others.
pub(crate) const KEYS_NAMED: usize = 100;

/// An event of one node or of the whole cluster. In JSON an object with `"event"` beside its fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "event",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub enum Event {
    /// The node's port accepts requests.
    Listening {
        /// The address of the node, such as `http://127.0.0.1:4001`.
        url: String,
    },
    /// The node heard no leader for an election timeout and starts an election.
    #[serde(rename = "election")]
    ElectionStarted {
        /// The term before the election.
        term: Term,
    },
    /// A node that has precedence as a leader is alive, so this node waits for it.
    #[serde(rename = "waiting")]
    WaitingForLeader {
        /// The node that it waits for.
        leader: NodeId,
    },
    /// The node became leader.
    Leader {
        /// The term in which it leads.
        term: Term,
    },
    /// The node follows a new leader.
    Following {
        /// The new leader.
        leader: NodeId,
        /// The term of the new leader.
        term: Term,
    },
    /// The leader saw a higher term, or a leader that precedes it in the same term, and stepped down.
    SteppedDown {
        /// The term that it saw.
        term: Term,
        /// The new leader; null if the node does not know it.
        leader: Option<NodeId>,
    },
    /// The leader heard no majority for an election timeout and stepped down.
    NoQuorum {
        /// The term that it led.
        term: Term,
        /// How many voters it heard, itself included.
        heard: usize,
        /// The number of voters.
        of: usize,
    },
    /// The leader hears a majority, but its entries do not reach one. So it asked another node to lead.
    HandingOver {
        /// The node that was asked to lead.
        to: NodeId,
    },
    /// The node truncated entries that it had not applied, because its leader's log differs.
    #[serde(rename = "discarded")]
    TailTruncated {
        /// The number of entries.
        entries: u64,
        /// The leader whose entries replaced them.
        to: NodeId,
        /// The truncated entries. If the cluster finds lost writes among them, it also reports an [`Event::Lost`]: see
        /// [`Loss`].
        #[serde(skip)]
        discarded: Box<Loss>,
    },
    /// The node had lost its disk and has recovered: it may vote and lead again.
    #[serde(rename = "restored")]
    VotingRestored {
        /// The leader that it caught up with, or the node itself if all members had lost their disks. None if a user
        /// forced the recovery (`revive --bootstrap`).
        by: Option<NodeId>,
    },
    /// A change of members is committed.
    MembersChanged {
        /// The members that may vote from now on.
        voters: Vec<NodeId>,
    },
    /// The disk failed. The node takes no part in the protocol until the disk works again.
    DiskFailed {
        /// The error of the operating system.
        why: String,
        /// Whether the node could not start at all. It does not retry, and `why` says what to do.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        cannot_start: bool,
    },
    /// The disk works again, and the node restarted from it.
    DiskRecovered,
    /// The node stored entries from its leader. Under load one event stands for many appends.
    Replicated {
        /// The number of entries.
        entries: u64,
        /// The leader that sent the entries.
        from: NodeId,
    },
    /// The node replaced its store by a snapshot from its leader.
    Snapshot {
        /// The leader that sent the snapshot.
        from: NodeId,
        /// The number of keys in the snapshot.
        keys: u64,
        /// The last index in the snapshot.
        index: Index,
    },
    /// The node received the whole map of a leader that runs the course chapter's program.
    Merged {
        /// The leader that sent the map.
        from: NodeId,
        /// The number of keys in the map.
        keys: u64,
    },
    /// Acknowledged writes are lost: no node holds them any more.
    Lost(Loss),
    /// The node received writes that counted as lost. They were in flight when the last disk that held them was lost.
    Found {
        /// The number of writes.
        count: u64,
        /// Those of the writes whose keys are known.
        writes: Vec<LostWrite>,
        /// The log entries of the writes.
        entries: Vec<EntryRange>,
    },
    /// A client's write, as the chapter's programs log it (only with `--course`).
    Set {
        /// The key that was written.
        key: Key,
        /// The value as JSON text.
        value: String,
    },
    /// A client's read (only with `--course`).
    Get {
        /// The key that was read.
        key: Key,
        /// The value as JSON text; null if the key does not exist.
        value: Option<String>,
    },
    /// A client's delete (only with `--course`).
    Delete {
        /// The key to delete.
        key: Key,
        /// Whether the key existed before the request.
        existed: bool,
    },
    /// The node rejected a peer in another mode or with the data of another cluster. Reported once for each peer.
    #[serde(rename = "refused")]
    PeerRejected {
        /// The node that was rejected.
        peer: NodeId,
        /// The reason as a sentence.
        why: String,
    },
    /// The node refused a foreign web page, or a foreign name in the header `Host`. Only the first is reported.
    OriginRefused {
        /// The value of `--allow-origin` that would admit the request.
        origin: String,
    },
    /// A follower restarted with fewer entries than it had confirmed to this leader, so its disk holds an old copy.
    OldDisk {
        /// The follower that restarted.
        peer: NodeId,
        /// The last entry of the follower's log.
        last: Index,
        /// The last entry that it had confirmed.
        confirmed: Index,
    },
    /// The node was killed on request; its port refuses connections.
    Killed,
    /// One of the node's tasks panicked, and the cluster stopped the node; its port refuses connections.
    Crashed {
        /// The message of the panic.
        why: String,
        /// A process did not end by itself, but took too long to start.
        #[serde(
            default,
            rename = "timedOut",
            skip_serializing_if = "std::ops::Not::not"
        )]
        timed_out: bool,
    },
    /// The node's disk was wiped on request, or its directory was deleted or moved.
    Wiped,
    /// The node's disk was last used in another mode.
    OtherMode {
        /// The mode in which the disk was last used.
        was: String,
        /// The mode in which the node runs now.
        is: String,
    },
    /// The node is no longer a member and was stopped.
    Removed,
    /// The node was started again on request.
    Revived,
    /// A fault was injected, or now affects other links.
    #[serde(rename = "fault-set")]
    FaultInjected {
        /// The name of the fault, such as `delay-1`.
        name: String,
        /// The effect in words.
        what: String,
        /// When the fault heals by itself (RFC 3339 in UTC); null if it has no duration.
        until: Option<String>,
        /// Who injected it, as free text.
        by: String,
    },
    /// A fault was healed.
    #[serde(rename = "fault-undone")]
    FaultHealed {
        /// The name of the fault, such as `delay-1`.
        name: String,
        /// The effect in words.
        what: String,
        /// Who healed it, as free text.
        by: String,
    },
    /// A client disconnected before the answer to its request for a change.
    ClientLeft {
        /// The requested change in words, such as `kill node-1`.
        request: String,
        /// Why it failed; none if it was carried out.
        error: Option<String>,
    },
    /// The whole cluster stops.
    Stopping,
}

impl Event {
    /// Whether a fault begins or ends.
    pub(crate) fn is_fault(&self) -> bool {
        matches!(
            self,
            Event::FaultInjected { .. }
                | Event::FaultHealed { .. }
                | Event::Killed
                | Event::Crashed { .. }
                | Event::Revived
                | Event::Wiped
        )
    }
}

/// Writes that a node discarded, or that the whole cluster lost.
///
/// A write is *lost* if it was acknowledged and no node holds it any more. The cluster finds lost writes in two steps:
///
/// 1. A node reports the writes that it discards, because its leader's log differs or its disk was wiped. It does not
///    know whether they were acknowledged, or whether other nodes hold them.
/// 2. The cluster knows both. It keeps only the lost writes of the report, and counts each of them once. Only these
///    appear in `status`, `watch` and `logs`.
///
/// A write is lost even if a later write had changed the key again. While a killed node still holds it, it is *missing*
/// and not lost, because this node may lead again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Loss {
    /// The number of writes: first all that the node discarded, then only the lost ones.
    pub count: u64,
    /// Those of the writes whose keys are known. The cluster serves only the first 100.
    pub writes: Vec<LostWrite>,
    /// The entries from the first to the last of the writes, with everything between them.
    #[serde(default)]
    pub entries: Vec<EntryRange>,
    /// The leader whose log replaced this node's; none if the disk was wiped.
    pub to: Option<NodeId>,
    /// The most frequent cause as a sentence, as far as the cluster knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
}

impl Loss {
    /// Returns the loss of entries on a wiped disk, whose keys are unknown.
    pub(crate) fn unnamed(entries: Vec<EntryRange>) -> Loss {
        Loss {
            entries,
            ..Loss::default()
        }
    }
}

/// A put or delete that a node discarded or the cluster lost.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostWrite {
    /// The key of the put or delete.
    pub key: Key,
    /// Its log entry; null for a delete whose entry was compacted.
    pub entry: Option<EntryId>,
}

/// Consecutive entries that one leader wrote in one term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EntryRange {
    /// The term in which the leader wrote the entries.
    pub term: Term,
    /// The leader that wrote the entries.
    pub leader: NodeId,
    /// A random number that the leader got when it started. Each start gives it a new one.
    #[serde(rename = "boot")]
    pub incarnation: Incarnation,
    /// The index of the first entry.
    pub first: Index,
    /// The index of the last entry, which belongs to the range.
    pub last: Index,
}

impl EntryRange {
    /// Returns the number of entries.
    pub fn count(&self) -> u64 {
        self.last + 1 - self.first
    }

    pub fn first_entry(&self) -> EntryId {
        EntryId {
            index: self.first,
            term: self.term,
            leader: self.leader.clone(),
            incarnation: self.incarnation,
        }
    }

    pub fn contains(&self, entry: &EntryId) -> bool {
        (self.term, &self.leader, self.incarnation)
            == (entry.term, &entry.leader, entry.incarnation)
            && (self.first..=self.last).contains(&entry.index)
    }
}
