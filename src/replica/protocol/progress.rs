//! What a leader knows of each follower, and how it brings the follower up to date.
//!
//! Raft keeps two numbers for each follower (figure 3.1). They divide the leader's log into three parts:
//!
//! ```text
//!    stored      in flight    not sent
//! | 1  2  3  4 | 5  6  7   | 8  9     |
//!            ^               ^
//!       match_index      next_index
//! ```
//!
//! `next_index` is a guess: it advances when the leader sends entries, and goes back if they are lost or rejected.
//! `match_index` is a fact: it advances only when the follower responds. So only `match_index` counts for a commit.
//!
//! The other fields of [`Progress`] serve snapshots, flow control, restarts and the other modes.

use std::sync::Arc;

use crate::base::types::{EntryId, Incarnation, Index, NodeId, Time};
use crate::replica::kv::SnapshotItem;
use crate::replica::protocol::durable_state::Snapshot;
use crate::replica::protocol::flow::{FlowControl, FlowLimits, InFlight};
use crate::replica::protocol::log::Log;
use crate::replica::protocol::message::{Body, Header, LogHistory, SnapshotChunk};
use crate::replica::protocol::stall::Arrival;
use crate::replica::protocol::timers::{Timer, Timers};

/// What the leader knows of one follower.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    pub(crate) incarnation: Option<Incarnation>,
    /// The last message that the leader had sent when it first heard `incarnation`.
    pub(crate) incarnation_seq: u64,
    pub(crate) state: ReplicationState,
    /// The follower has all entries up to this one on disk (Raft's `matchIndex`).
    pub(crate) match_index: Index,
    /// The last entry of the follower's log, as it said in its last response to a heartbeat.
    pub(crate) last: Option<EntryId>,
    /// What the follower had on disk before it restarted. It must still have that, unless it lost its disk.
    pub(crate) confirmed: Index,
    pub(crate) flow: FlowControl,
    /// When the `Timer::Send` of this follower is due, if one is set.
    pub(crate) send_at: Option<Time>,
    /// Responses to messages up to this one may describe the log before a snapshot replaced it.
    pub(crate) installed_seq: u64,
    /// Another leader truncated the follower's log. Acknowledgements of messages up to this one are void.
    pub(crate) truncated_seq: u64,
    /// The follower knows that entries up to this one are committed.
    pub(crate) sent_commit: Index,
    /// When to send a newer commit index, if no append carries it earlier.
    pub(crate) send_commit_at: Option<Time>,
    /// The newest message that the follower responded to.
    pub(crate) last_acked_seq: u64,
    pub(crate) last_contact: Option<Time>,
    /// The leader was suspended and counts the follower as heard, though it was silent. That happens once: then the
    /// follower must respond.
    pub(crate) is_silence_excused: bool,
    /// The follower remembers all of its votes and entries, so its acknowledgements count towards a majority. In
    /// `raft` this is false until a response to a heartbeat shows that the follower has not lost its disk.
    pub(crate) counts_for_quorum: bool,
    /// Set while the follower recovers from the loss of its disk.
    pub(crate) recovery: Option<Recovery>,
    /// How many snapshots were needed since the follower was last sent all entries, because those after the previous
    /// one were compacted before they could be sent.
    pub(crate) snapshots: u32,
    /// Whether entries still arrive at the follower.
    pub(crate) arrival: Arrival,
}

/// How far a follower has recovered from the loss of its disk: see [`rejoin`](crate::replica::protocol::rejoin).
#[derive(Debug, Clone, Default)]
pub(crate) struct Recovery {
    /// What the follower must have to be caught up: the leader's commit index (`raft`) or last index (other modes)
    /// when it first heard of the loss.
    pub(crate) goal: Option<Index>,
    /// Set once the follower has caught up. In `raft`, a majority must then respond to a message after this one.
    pub(crate) caught_up: Option<u64>,
}

/// How the leader brings a follower up to date.
#[derive(Debug, Clone)]
pub(crate) enum ReplicationState {
    /// The leader does not know where the follower's log ends. It waits for the response to a heartbeat.
    Probe,
    /// The leader sends entries.
    Replicate {
        /// The next entry to send (Raft's `nextIndex`).
        next_index: Index,
    },
    /// The leader sends a snapshot.
    Snapshot(Box<SnapshotTransfer>),
    /// The follower is a program of the course chapter. The leader sends its whole map whenever the log has grown
    /// beyond this index.
    ChapterMap(Option<Index>),
}

/// A snapshot that is being sent. Items are identified by their places in the store.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotTransfer {
    pub(crate) snapshot: Snapshot,
    /// The last item that the follower has.
    pub(crate) stored: Option<u64>,
    /// The last item sent.
    pub(crate) sent: Option<u64>,
    /// Whether all items were sent.
    pub(crate) is_sent: bool,
}

/// A message that carries data to a follower, and what flow control must know of it.
pub(super) struct Outgoing {
    pub(super) body: Body,
    pub(super) bytes: usize,
    /// What the follower has once it accepts the message: an index of the log, or an item of a snapshot.
    pub(super) upto: u64,
}

impl Outgoing {
    pub(super) fn empty(body: Body, upto: u64) -> Outgoing {
        Outgoing {
            body,
            bytes: 0,
            upto,
        }
    }
}

/// Replication (§3.5).
impl Progress {
    /// Starts in the state *probe*: the leader knows nothing about this follower yet.
    pub(super) fn new() -> Progress {
        Progress {
            incarnation: None,
            incarnation_seq: 0,
            state: ReplicationState::Probe,
            match_index: 0,
            last: None,
            confirmed: 0,
            flow: FlowControl::default(),
            send_at: None,
            installed_seq: 0,
            truncated_seq: 0,
            sent_commit: 0,
            send_commit_at: None,
            last_acked_seq: 0,
            last_contact: None,
            is_silence_excused: false,
            counts_for_quorum: false,
            recovery: None,
            snapshots: 0,
            arrival: Arrival::default(),
        }
    }

    pub(super) fn is_replicating(&self) -> bool {
        matches!(self.state, ReplicationState::Replicate { .. })
    }

    /// Changes how the follower is brought up to date, and no longer waits for what is in flight.
    pub(super) fn become_state(&mut self, state: ReplicationState) {
        self.flow.give_up();
        self.state = state;
    }

    /// Sends the entries after `index`, except those that the follower has acknowledged since.
    pub(super) fn replicate_after(&mut self, index: Index) {
        let next_index = index.max(self.match_index) + 1;
        self.become_state(ReplicationState::Replicate { next_index });
    }

    /// Records that the leader sends the entries up to `upto`, together with its commit index.
    pub(super) fn record_append(&mut self, upto: Index, commit: Index) {
        self.state = ReplicationState::Replicate {
            next_index: upto + 1,
        };

        // The follower can commit only entries that it has.
        self.sent_commit = self.sent_commit.max(commit.min(upto));
        self.send_commit_at = None;
    }

    /// Records that the follower has the leader's log up to `index`. This stays true however late the response is.
    pub(super) fn raise_match(&mut self, now: Time, index: Index) {
        self.match_index = index.max(self.match_index);

        // The leader neither sends these entries again, nor waits for the appends that carried them.
        if let ReplicationState::Replicate { next_index } = &mut self.state {
            *next_index = (*next_index).max(self.match_index + 1);
            self.flow.arrived(now, self.match_index);
        }
    }

    /// Returns `match_index` if the leader knows where the follower's log ends.
    pub(super) fn known_match_index(&self) -> Option<Index> {
        self.is_replicating().then_some(self.match_index)
    }

    /// Returns whether the leader's own messages may have changed the follower's log since its response to message
    /// `seq`, or are about to change it.
    pub(super) fn may_have_changed_since(&self, seq: u64) -> bool {
        // The follower responded before it installed a snapshot.
        if seq <= self.installed_seq {
            return true;
        }

        match self.state {
            // The snapshot replaces the follower's log, whatever it holds now.
            ReplicationState::Snapshot(_) => true,
            // The response to an append in flight will tell more.
            ReplicationState::Replicate { .. } => !self.flow.is_idle(),
            ReplicationState::Probe | ReplicationState::ChapterMap(_) => false,
        }
    }

    /// Records that the follower responded, for check quorum (§6.2).
    pub(super) fn record_contact(&mut self, now: Time) {
        self.last_contact = Some(now);
        self.is_silence_excused = false;
    }
}

/// Not part of Raft: followers that lose entries which they have acknowledged.
impl Progress {
    /// Returns whether a response comes from the follower's newest known incarnation. `last_seq` is the last message
    /// that the leader has sent.
    pub(super) fn accept_incarnation(&mut self, response: &Header, last_seq: u64) -> bool {
        if self.incarnation == Some(response.incarnation) {
            return true;
        }

        if self.incarnation.is_some() {
            // Incarnations have no order, and messages can be late in both directions. Only a response to a message
            // that left after the known incarnation was heard proves a newer one. The live one gives that proof at the
            // next heartbeat.
            let is_newer = response.seq > self.incarnation_seq;
            if !is_newer {
                return false;
            }
            self.forget_after_restart();
        }

        self.incarnation = Some(response.incarnation);
        self.incarnation_seq = last_seq;
        true
    }

    /// After a restart the follower's disk may have lost entries, so all that the leader knew of it is void.
    fn forget_after_restart(&mut self) {
        *self = Progress {
            send_at: self.send_at,
            confirmed: self.match_index.max(self.confirmed),
            ..Progress::new()
        };
    }

    /// Records that the follower has no more than `held`, as its response to message `seq` says: another leader
    /// truncated its log.
    pub(super) fn lower_match(&mut self, held: Index, seq: u64) {
        if held >= self.match_index {
            return;
        }

        self.match_index = held;
        self.truncated_seq = seq;

        // If an append is in flight, its response tells where to continue.
        if let ReplicationState::Replicate { next_index } = &mut self.state
            && self.flow.is_idle()
        {
            *next_index = held + 1;
        }
    }
}

/// Flow control, and lost messages.
impl Progress {
    /// Sets the timer of the follower `id` to `due`, unless an earlier time is planned.
    pub(super) fn schedule_send(&mut self, timers: &mut Timers, id: &NodeId, due: Time) {
        match self.send_at {
            Some(planned) if planned <= due => return,
            Some(planned) => timers.remove(&(planned, Timer::Send, id.clone())),
            None => {}
        }

        self.send_at = Some(due);
        timers.insert((due, Timer::Send, id.clone()));
    }

    /// Returns whether the leader must send its commit index now, even without entries.
    pub(super) fn is_commit_due(&self, now: Time, commit: Index) -> bool {
        self.sent_commit < commit && self.send_commit_at.is_some_and(|due| due <= now)
    }

    /// Returns how many bytes the leader has not sent yet, at least.
    #[inline]
    pub(super) fn unsent_bytes(&self, log: &Log) -> usize {
        match &self.state {
            ReplicationState::Replicate { next_index } => log.bytes_after(next_index - 1),
            ReplicationState::Snapshot(transfer) if !transfer.is_sent => usize::MAX,
            ReplicationState::Probe
            | ReplicationState::Snapshot(_)
            | ReplicationState::ChapterMap(_) => 0,
        }
    }

    /// Handles an overdue response to an append or a chunk: the message is lost, or the link is slow. Returns whether
    /// the leader must ask the follower what has arrived.
    #[must_use]
    pub(super) fn check_for_loss(&mut self, now: Time, limits: &FlowLimits) -> bool {
        if !self.flow.is_overdue(now, limits) {
            return false;
        }
        self.flow.timed_out(now);

        // A few bytes are cheap to send again. Many would make a slow link even slower.
        if self.flow.is_nearly_idle(limits) {
            self.send_again();
            return false;
        }

        true
    }

    /// Sends everything again that was not acknowledged.
    pub(super) fn send_again(&mut self) {
        self.flow.give_up();

        match &mut self.state {
            ReplicationState::Probe => {}
            ReplicationState::Replicate { next_index } => {
                *next_index = (*next_index).min(self.match_index + 1)
            }
            ReplicationState::Snapshot(transfer) => transfer.resume(transfer.stored),
            ReplicationState::ChapterMap(sent) => *sent = None,
        }
    }
}

/// Snapshots (§5.1).
impl Progress {
    /// Records that the follower needs a snapshot, because its next entry was compacted before it could be sent.
    pub(super) fn count_snapshot(&mut self) {
        self.snapshots = self.snapshots.saturating_add(1);
    }

    /// Returns whether the leader is sending the snapshot that ends with the entry `last`.
    pub(super) fn is_sending_snapshot(&self, last: Option<&EntryId>) -> bool {
        match &self.state {
            ReplicationState::Snapshot(transfer) => transfer.snapshot.last.as_ref() == last,
            _ => false,
        }
    }

    /// Records that the follower has all items of the snapshot up to `place`. `acked` is the chunk that it responds
    /// to, if the leader still waited for it.
    pub(super) fn update_snapshot(
        &mut self,
        now: Time,
        place: Option<u64>,
        acked: Option<InFlight>,
        limits: &FlowLimits,
    ) {
        let ReplicationState::Snapshot(transfer) = &mut self.state else {
            return;
        };

        // A late response may name fewer items than the leader knows of.
        if place >= transfer.stored {
            transfer.stored = place;
            transfer.sent = transfer.sent.max(place);
            if let Some(place) = place {
                self.flow.arrived(now, place);
            }
        }

        // An earlier chunk was lost, so the follower could not use this one.
        let was_rejected = acked.is_some_and(|chunk| place < Some(chunk.upto));
        if was_rejected {
            transfer.resume(place);
            self.flow.slow_down(limits);
        }
    }

    /// Records that the follower has installed the snapshot up to `index`, and continues with the entries after it.
    /// `last_seq` is the last message that the leader has sent.
    pub(super) fn finish_snapshot(&mut self, index: Index, last_seq: u64) {
        self.installed_seq = last_seq;
        self.match_index = index.max(self.match_index);
        self.replicate_after(index);
    }
}

impl SnapshotTransfer {
    pub(super) fn of(snapshot: Snapshot) -> Box<SnapshotTransfer> {
        Box::new(SnapshotTransfer {
            snapshot,
            stored: None,
            sent: None,
            is_sent: false,
        })
    }

    /// Returns the next chunk, and counts it as sent. It has up to `budget` bytes, but at least one item.
    pub(super) fn next_chunk(&mut self, budget: usize, log: Option<Box<LogHistory>>) -> Outgoing {
        let mut chunk = self.chunk_without_items();

        // Only the first chunk describes the snapshot.
        if chunk.after.is_none() {
            chunk.history = self.snapshot.history.clone();
            chunk.members = self.snapshot.members.clone().map(Box::new);
            chunk.log = log;
        }

        // This is the last chunk, unless an item does not fit.
        chunk.done = true;
        let mut bytes = 0;
        for item in self.snapshot.store.snapshot_items_after(chunk.after) {
            if bytes + item.size() > budget && !chunk.items.is_empty() {
                chunk.done = false;
                break;
            }
            bytes += item.size();
            chunk.items.push(item);
        }

        self.sent = chunk.items.last().map(SnapshotItem::place).or(chunk.after);
        self.is_sent = chunk.done;

        Outgoing {
            body: Body::InstallSnapshot(chunk),
            bytes,
            upto: self.sent.unwrap_or(0),
        }
    }

    /// Returns a chunk that only asks whether the items sent so far have arrived. `None`: no item was sent.
    pub(super) fn empty_chunk(&self) -> Option<Outgoing> {
        let upto = self.sent?;
        let body = Body::InstallSnapshot(self.chunk_without_items());
        Some(Outgoing::empty(body, upto))
    }

    fn chunk_without_items(&self) -> SnapshotChunk {
        SnapshotChunk {
            last: self.snapshot.last.clone(),
            history: Arc::default(),
            members: None,
            log: None,
            after: self.sent,
            items: Vec::new(),
            done: false,
        }
    }

    /// Continues after `place`, the last item that the follower has.
    fn resume(&mut self, place: Option<u64>) {
        self.stored = place;
        self.sent = place;
        self.is_sent = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_response_does_not_repeat_acknowledged_entries() {
        let mut progress = Progress::new();
        progress.replicate_after(0);
        progress.raise_match(Time::ZERO, 5);
        progress.replicate_after(3);
        assert!(matches!(
            progress.state,
            ReplicationState::Replicate { next_index: 6 }
        ));
    }
}
