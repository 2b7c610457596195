//! Counts what happened in runs, and which rules of the protocol they exercised.
//!
//! The world passes each message that arrives, each event and each reply to [`Stats`], which counts the [`Coverage`]
//! that it shows. A search adds up the counts of its runs, and `sim --resume` saves them as JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::event::Event;
use crate::base::types::Term;
use crate::model::plan::NodeIndex;
use crate::replica::kv::SnapshotItem;
use crate::replica::protocol::message::{AppendOutcome, SnapshotProgress};
use crate::replica::protocol::{Body, Message, MessageKind, Reply};
use crate::sim::exemptions::Exemptions;

pub use crate::sim::coverage::Coverage;

/// For each kind of fault that [`Stats::kinds_of_faults`] counts, what shows that it took effect.
const EFFECTS_OF_FAULTS: [&[Coverage]; 9] = [
    &[Coverage::Killed, Coverage::PowerCut],
    &[
        Coverage::Partitioned,
        Coverage::Isolated,
        Coverage::CutOneWay,
    ],
    &[Coverage::Delayed],
    &[Coverage::Dropped],
    &[Coverage::Duplicated],
    &[Coverage::Paused],
    &[Coverage::Skewed, Coverage::Jumped],
    &[Coverage::DiskLost, Coverage::SyncFailed, Coverage::DiskSlow],
    &[
        Coverage::MemberAdded,
        Coverage::MemberRemoved,
        Coverage::Transferred,
    ],
];

/// Counts of one run or of many.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Stats {
    pub events: u64,
    /// Operations that clients invoked.
    #[serde(rename = "asked")]
    pub invoked: u64,
    pub acknowledged: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// Histories that the checker could not decide.
    pub undecided: u64,
    /// How often a node became leader that was not the last one.
    pub leader_changes: u64,
    /// How many snapshots were installed.
    pub snapshots: u64,
    /// How often each [`Coverage`] happened.
    #[serde(rename = "met")]
    coverage: Vec<u64>,
    /// How many messages of each kind arrived.
    messages: Vec<u64>,
    #[serde(default)]
    pub(crate) exemptions: Exemptions,
    /// For each term, a bit for each node that asked for votes in it.
    #[serde(skip)]
    candidates: BTreeMap<Term, u32>,
    /// The leader of each term that had one.
    #[serde(skip)]
    led: BTreeMap<Term, NodeIndex>,
    #[serde(skip)]
    last_leader: Option<NodeIndex>,
}

impl Default for Stats {
    fn default() -> Stats {
        Stats {
            events: 0,
            invoked: 0,
            acknowledged: 0,
            unknown: 0,
            undecided: 0,
            leader_changes: 0,
            snapshots: 0,
            coverage: vec![0; Coverage::ALL.len()],
            messages: vec![0; MessageKind::ALL.len()],
            exemptions: Exemptions::default(),
            candidates: BTreeMap::new(),
            led: BTreeMap::new(),
            last_leader: None,
        }
    }
}

impl Stats {
    pub(super) fn cover(&mut self, covered: Coverage) {
        self.coverage[covered as usize] += 1;
    }

    #[inline]
    pub fn count(&self, covered: Coverage) -> u64 {
        self.coverage[covered as usize]
    }

    pub fn messages(&self, kind: MessageKind) -> u64 {
        self.messages[kind as usize]
    }

    pub(crate) fn all_messages(&self) -> impl Iterator<Item = (MessageKind, u64)> {
        MessageKind::ALL
            .iter()
            .map(|kind| (*kind, self.messages(*kind)))
    }

    /// Whether all counts are present. In an edited or older file, some may be missing.
    pub(super) fn is_whole(&self) -> bool {
        self.coverage.len() == Coverage::ALL.len() && self.messages.len() == MessageKind::ALL.len()
    }

    /// How many kinds of faults took effect.
    pub(crate) fn kinds_of_faults(&self) -> usize {
        let happened = |effect: &Coverage| self.count(*effect) > 0;
        let kinds = EFFECTS_OF_FAULTS.iter();

        kinds.filter(|effects| effects.iter().any(happened)).count()
    }

    pub fn add(&mut self, other: &Stats) {
        self.events += other.events;
        self.invoked += other.invoked;
        self.acknowledged += other.acknowledged;
        self.unknown += other.unknown;
        self.undecided += other.undecided;
        self.leader_changes += other.leader_changes;
        self.snapshots += other.snapshots;

        add_counts(&mut self.coverage, &other.coverage);
        add_counts(&mut self.messages, &other.messages);
        self.exemptions.add(&other.exemptions);
    }

    /// Counts what is only known at the end of a run: terms with several candidates and no winner.
    pub(super) fn close(&mut self) {
        for (term, candidates) in &self.candidates {
            if candidates.count_ones() > 1 && !self.led.contains_key(term) {
                self.coverage[Coverage::SplitVote as usize] += 1;
            }
        }
    }

    pub(super) fn on_vote_request(&mut self, node_index: NodeIndex, term: Term) {
        *self.candidates.entry(term).or_default() |= 1 << node_index;
    }

    /// Counts a message that arrived at a running node.
    #[inline]
    pub(super) fn on_message(&mut self, message: &Message) {
        self.messages[message.kind() as usize] += 1;

        match &message.body {
            // A follower returns no sequence number to a leader that it rejects.
            Body::HeartbeatAck { .. } if message.header.seq == 0 => {
                self.cover(Coverage::StaleHeartbeat)
            }
            Body::AppendAck(outcome) => match outcome {
                AppendOutcome::Stored(_) => {}
                AppendOutcome::Mismatch { .. } => self.cover(Coverage::Mismatch),
                AppendOutcome::Stale => self.cover(Coverage::StaleAppend),
            },
            // A snapshot counts at its first chunk.
            Body::InstallSnapshot(chunk) if chunk.after.is_none() => {
                self.cover(Coverage::SnapshotSent);
                if !chunk.done {
                    self.cover(Coverage::SnapshotInPieces);
                }
            }
            Body::SnapshotAck {
                progress: SnapshotProgress::Stale,
                ..
            } => self.cover(Coverage::StaleSnapshot),
            Body::VoteResponse { pre, granted, .. } => self.cover(match (pre, granted) {
                (true, true) => Coverage::PreVoteGranted,
                (true, false) => Coverage::PreVoteRefused,
                (false, true) => Coverage::VoteGranted,
                (false, false) => Coverage::VoteRefused,
            }),
            _ => {}
        }
    }

    pub(super) fn on_event(&mut self, node_index: NodeIndex, event: &Event) {
        match event {
            Event::ElectionStarted { .. } => self.cover(Coverage::Election),
            Event::Leader { term } => {
                self.cover(Coverage::Leader);
                self.led.insert(*term, node_index);
                let before = self.last_leader.replace(node_index);
                self.leader_changes += u64::from(before.is_some_and(|before| before != node_index));
            }
            Event::SteppedDown { .. } => self.cover(Coverage::SteppedDown),
            Event::NoQuorum { .. } => self.cover(Coverage::NoQuorum),
            Event::WaitingForLeader { .. } => self.cover(Coverage::Waited),
            Event::TailTruncated { .. } => self.cover(Coverage::Truncated),
            Event::Snapshot { .. } => {
                self.snapshots += 1;
                self.cover(Coverage::SnapshotInstalled);
            }
            Event::Lost(_) => self.cover(Coverage::Lost),
            Event::VotingRestored { .. } => self.cover(Coverage::Restored),
            _ => {}
        }
    }

    pub(super) fn on_reply(&mut self, reply: &Reply) {
        match reply {
            Reply::NotLeader { .. } => self.cover(Coverage::NotLeader),
            Reply::Unknown { .. } | Reply::TimedOut { .. } => self.cover(Coverage::OutcomeUnknown),
            Reply::Unavailable { .. } => self.cover(Coverage::Unavailable),
            Reply::ReadReady => self.cover(Coverage::Readable),
            Reply::PreconditionFailed { .. } => self.cover(Coverage::Unmet),
            Reply::NoSuchKey => self.cover(Coverage::NoSuchKey),
            _ => {}
        }
    }
}

fn add_counts(sums: &mut [u64], counts: &[u64]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count;
    }
}

/// All messages that nodes have sent, delivered or not.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct MessageStats {
    pub(super) messages: u64,
    /// Entries, counted each time they are sent.
    pub(super) entries: u64,
    /// Snapshots, counted each time one is begun.
    pub(super) snapshots: u64,
    /// The size of entries and snapshots, counted each time they are sent.
    pub(super) bytes: u64,
}

impl MessageStats {
    /// Counts a message. Returns how many entries or items it contains, and their size in bytes.
    pub(super) fn count(&mut self, message: &Message) -> (usize, usize) {
        self.messages += 1;
        let (count, bytes): (usize, usize) = match &message.body {
            Body::Append { entries, .. } => {
                self.entries += entries.len() as u64;
                let bytes = entries.iter().map(|entry| entry.command.size());
                (entries.len(), bytes.sum())
            }
            Body::InstallSnapshot(chunk) => {
                self.snapshots += u64::from(chunk.after.is_none());
                let bytes = chunk.items.iter().map(SnapshotItem::size);
                (chunk.items.len(), bytes.sum())
            }
            _ => (0, 0),
        };
        self.bytes += bytes as u64;
        (count, bytes)
    }

    pub(super) fn since(&self, before: MessageStats) -> MessageStats {
        MessageStats {
            messages: self.messages - before.messages,
            entries: self.entries - before.entries,
            snapshots: self.snapshots - before.snapshots,
            bytes: self.bytes - before.bytes,
        }
    }
}
