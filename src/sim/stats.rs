//! Counts what happened in runs, and which rules of the protocol they exercised.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::event::Event;
use crate::base::types::{Election, Mode, Replication, Term};
use crate::model::plan::{FaultKind, NodeIndex};
use crate::replica::kv::SnapshotItem;
use crate::replica::protocol::message::{AppendOutcome, SnapshotProgress};
use crate::replica::protocol::{Body, Message, MessageKind, Reply};

macro_rules! coverage {
    ($($name:ident $text:literal $reach:expr;)*) => {
        /// Something that a run should exercise.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Coverage { $($name,)* }

        impl Coverage {
            pub const ALL: &'static [Coverage] = &[$(Coverage::$name,)*];

            pub fn text(self) -> &'static str {
                match self { $(Coverage::$name => $text,)* }
            }

            /// In which modes and with which faults it can happen.
            fn reach(self) -> Reach {
                match self { $(Coverage::$name => $reach,)* }
            }
        }
    };
}

#[derive(Debug, Clone, Copy)]
enum Reach {
    Always,
    /// In all modes, with one of these faults.
    With(&'static [FaultKind]),
    /// In linearizable modes, with one of these faults. If none is named, always.
    Raft(&'static [FaultKind]),
    /// In modes where votes depend on the log.
    Votes(&'static [FaultKind]),
    /// In modes where clients wait for a commit.
    Commits(&'static [FaultKind]),
    /// In modes where acknowledged writes can be lost.
    Lossy(&'static [FaultKind]),
    LowestId(&'static [FaultKind]),
    /// Too seldom to be expected.
    Rare,
}

use FaultKind::*;
use Reach::*;

const ANY_OUTAGE: &[FaultKind] = &[Crash, Partition, Pause, Drop];

coverage! {
    Killed "a node killed" With(&[Crash]);
    PowerCut "a power cut" With(&[Crash]);
    TornWrite "a write interrupted by a power cut" With(&[Crash]);
    DiskLost "a damaged disk replaced" With(&[Disk]);
    SyncFailed "a sync that failed" With(&[Disk]);
    DiskSlow "a slow disk" With(&[Disk]);
    Paused "a paused node" With(&[Pause]);
    Resumed "a node that noticed its pause" With(&[Pause]);
    Skewed "a clock at the wrong speed" With(&[Skew]);
    Jumped "a clock that jumped" With(&[Skew]);
    Partitioned "a partition" With(&[Partition]);
    Isolated "a node cut off" With(&[Partition]);
    CutOneWay "a node cut off one way" With(&[Partition]);
    Cut "a message lost to a cut" With(&[Partition]);
    Dropped "a message lost by chance" With(&[Drop]);
    Delayed "a message delayed" With(&[Delay, Reorder]);
    Duplicated "a duplicated message" With(&[Duplicate]);
    MemberAdded "a member added" Raft(&[Membership]);
    MemberRemoved "a member removed" Raft(&[Membership]);
    MemberRefused "a change of members refused" Raft(&[Membership]);
    Transferred "leadership handed over" Raft(&[Membership]);
    TransferRefused "a transfer that failed" Raft(&[Membership]);
    PortRefused "a message to a closed port" With(&[Crash]);
    Election "an election" With(ANY_OUTAGE);
    Leader "a leader" Always;
    SteppedDown "a leader that stepped down" With(&[Partition, Pause]);
    NoQuorum "a leader that heard no majority" Raft(&[Partition]);
    SplitVote "a split vote" Votes(ANY_OUTAGE);
    VoteGranted "a vote given" Votes(ANY_OUTAGE);
    VoteRefused "a vote refused" Votes(ANY_OUTAGE);
    PreVoteGranted "a pre-vote given" Votes(ANY_OUTAGE);
    PreVoteRefused "a pre-vote refused" Votes(ANY_OUTAGE);
    Waited "a node that waited for a better leader" LowestId(ANY_OUTAGE);
    StaleHeartbeat "a heartbeat of an outdated leader" With(&[Partition, Pause]);
    StaleAppend "an append of an outdated leader" With(&[Partition, Pause]);
    StaleSnapshot "a snapshot of an outdated leader" Rare;
    Mismatch "an append that did not match the log" With(ANY_OUTAGE);
    Truncated "truncated entries" Commits(&[Partition, Crash, Pause]);
    SnapshotSent "a snapshot sent" With(ANY_OUTAGE);
    SnapshotInPieces "a snapshot in several pieces" With(ANY_OUTAGE);
    SnapshotInstalled "a snapshot installed" With(ANY_OUTAGE);
    SnapshotOverDiverged "a snapshot over a log of another history" With(ANY_OUTAGE);
    Lost "acknowledged or applied writes lost, and reported" Lossy(ANY_OUTAGE);
    Restored "a node recovered from the loss of its disk" With(&[Disk]);
    StaleRead "a stale read" With(ANY_OUTAGE);
    NotLeader "a request refused by a node that does not lead" Always;
    OutcomeUnknown "a write with an unknown outcome" Commits(ANY_OUTAGE);
    Unavailable "a read refused" Raft(ANY_OUTAGE);
    Readable "a linearizable read" Raft(&[]);
    Unmet "a condition that did not hold" Always;
    NoSuchKey "a delete of what was not there" Always;
    NamedRepeat "a write retried with its idempotency key" With(ANY_OUTAGE);
    ClientTimeout "a client without an answer" With(&[Pause]);
}

impl Coverage {
    /// Whether enough runs of `mode` with these faults should cover it.
    pub fn is_expected(self, mode: Mode, faults: &[FaultKind]) -> bool {
        let any =
            |kinds: &[FaultKind]| kinds.is_empty() || kinds.iter().any(|k| faults.contains(k));
        let is_raft = mode.election == Election::Raft;
        let is_lossy = !mode.is_linearizable() && mode.replication != Replication::Sync;
        match self.reach() {
            Always => true,
            With(kinds) => any(kinds),
            Raft(kinds) => mode.is_linearizable() && any(kinds),
            Votes(kinds) => is_raft && any(kinds),
            Commits(kinds) => mode.waits_for_commit() && any(kinds),
            Lossy(kinds) => is_lossy && any(kinds),
            LowestId(kinds) => mode.election == Election::LowestId && any(kinds),
            Rare => false,
        }
    }
}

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
    #[serde(skip)]
    votes_asked: BTreeMap<Term, u32>,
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
            votes_asked: BTreeMap::new(),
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

    pub fn all_messages(&self) -> impl Iterator<Item = (MessageKind, u64)> {
        MessageKind::ALL
            .iter()
            .map(|kind| (*kind, self.messages(*kind)))
    }

    /// Whether all counts are present. In an edited or older file, some may be missing.
    pub(super) fn is_whole(&self) -> bool {
        self.coverage.len() == Coverage::ALL.len() && self.messages.len() == MessageKind::ALL.len()
    }

    /// How many kinds of faults took effect.
    pub fn kinds_of_faults(&self) -> usize {
        let kinds: [&[Coverage]; 9] = [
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
        let took_effect =
            |those: &&&[Coverage]| those.iter().any(|covered| self.count(*covered) > 0);
        kinds.iter().filter(took_effect).count()
    }

    pub fn add(&mut self, other: &Stats) {
        self.events += other.events;
        self.invoked += other.invoked;
        self.acknowledged += other.acknowledged;
        self.unknown += other.unknown;
        self.undecided += other.undecided;
        self.leader_changes += other.leader_changes;
        self.snapshots += other.snapshots;
        let add = |mine: &mut Vec<u64>, theirs: &Vec<u64>| {
            mine.iter_mut().zip(theirs).for_each(|(a, b)| *a += b);
        };
        add(&mut self.coverage, &other.coverage);
        add(&mut self.messages, &other.messages);
    }

    /// Counts what is only known at the end of a run: elections without a winner.
    pub(super) fn close(&mut self) {
        let is_split = |(term, candidates): (&Term, &u32)| {
            candidates.count_ones() > 1 && !self.led.contains_key(term)
        };
        let split = self
            .votes_asked
            .iter()
            .filter(|(t, c)| is_split((t, c)))
            .count();
        self.coverage[Coverage::SplitVote as usize] += split as u64;
    }

    pub(super) fn on_vote_request(&mut self, node_index: NodeIndex, term: Term) {
        *self.votes_asked.entry(term).or_default() |= 1 << node_index;
    }

    /// Counts a message that arrived at a running node.
    #[inline]
    pub(super) fn on_message(&mut self, message: &Message) {
        self.messages[message.kind() as usize] += 1;
        match &message.body {
            Body::HeartbeatAck { .. } if message.header.seq == 0 => {
                self.cover(Coverage::StaleHeartbeat)
            }
            Body::AppendAck(outcome) => match outcome {
                AppendOutcome::Stored(_) => {}
                AppendOutcome::Mismatch { .. } => self.cover(Coverage::Mismatch),
                AppendOutcome::Stale => self.cover(Coverage::StaleAppend),
            },
            Body::InstallSnapshot(chunk) => match (chunk.after, chunk.done) {
                (None, true) => self.cover(Coverage::SnapshotSent),
                (None, false) => {
                    self.cover(Coverage::SnapshotSent);
                    self.cover(Coverage::SnapshotInPieces);
                }
                _ => {}
            },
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
