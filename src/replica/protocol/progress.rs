//! What a leader knows of each follower, and how it brings the follower up to date.

use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{EntryId, Incarnation, Index, Time};
use crate::replica::protocol::durable_state::Snapshot;
use crate::replica::protocol::flow::{FlowControl, FlowLimits, InFlight};
use crate::replica::protocol::log::Log;
use crate::replica::protocol::message::Header;
use crate::replica::protocol::stall::Arrival;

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
    /// `raft` this is false after it lost its disk.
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
    LegacyMap(Option<Index>),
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

impl Progress {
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

    /// Returns whether a response comes from the follower's newest known incarnation. After a restart its disk may
    /// have lost entries, so all that the leader knew of it is void.
    ///
    /// Incarnations have no order, and messages can be late in both directions. Only a response to a message that left
    /// after the known incarnation was heard proves a newer one. The live one gives that proof at the next heartbeat.
    pub(super) fn accept_incarnation(&mut self, response: &Header, last_seq: u64) -> bool {
        if self.incarnation == Some(response.incarnation) {
            return true;
        }
        if self.incarnation.is_some() {
            if response.seq <= self.incarnation_seq {
                return false;
            }
            *self = Progress {
                send_at: self.send_at,
                confirmed: self.match_index.max(self.confirmed),
                match_index: self.match_index
                    * u64::from(is_active(Mutant::WipedFollowerStillMatched)),
                ..Progress::new()
            };
        }
        (self.incarnation, self.incarnation_seq) = (Some(response.incarnation), last_seq);
        true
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

    /// Records that the follower has the leader's log up to `index`. This stays true however late the response is.
    pub(super) fn raise_match(&mut self, now: Time, index: Index) {
        self.match_index = index.max(self.match_index);
        if let ReplicationState::Replicate { next_index } = &mut self.state {
            *next_index = (*next_index).max(self.match_index + 1);
            self.flow.arrived(now, self.match_index);
        }
    }

    /// Records that the follower has no more than `held`, as its response to message `seq` says: another leader
    /// truncated its log.
    pub(super) fn lower_match(&mut self, held: Index, seq: u64) {
        if held < self.match_index {
            (self.match_index, self.truncated_seq) = (held, seq);
            if let ReplicationState::Replicate { next_index } = &mut self.state
                && self.flow.is_idle()
            {
                *next_index = held + 1;
            }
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
        if place >= transfer.stored {
            transfer.stored = place;
            transfer.sent = transfer.sent.max(place);
            if let Some(place) = place {
                self.flow.arrived(now, place);
            }
        }
        // An earlier chunk was lost, so the follower could not use this one.
        if acked.is_some_and(|chunk| place.is_none_or(|place| place < chunk.upto)) {
            transfer.resume(place);
            self.flow.slow_down(limits);
        }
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
            ReplicationState::LegacyMap(sent) => *sent = None,
        }
    }

    /// Returns how many bytes the leader has not sent yet, at least.
    #[inline]
    pub(super) fn unsent_bytes(&self, log: &Log) -> usize {
        match &self.state {
            ReplicationState::Replicate { next_index } => log.bytes_after(next_index - 1),
            ReplicationState::Snapshot(transfer) if !transfer.is_sent => usize::MAX,
            ReplicationState::Probe
            | ReplicationState::Snapshot(_)
            | ReplicationState::LegacyMap(_) => 0,
        }
    }

    /// Returns the index that counts towards a majority.
    pub(super) fn quorum_index(&self) -> Index {
        match self.state {
            ReplicationState::Replicate { next_index } if is_active(Mutant::SentCountsAsStored) => {
                next_index - 1
            }
            _ => self.match_index,
        }
    }

    /// Returns `match_index` if the leader knows where the follower's log ends.
    pub(super) fn known_match_index(&self) -> Option<Index> {
        matches!(self.state, ReplicationState::Replicate { .. }).then_some(self.match_index)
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

    /// Continues after `place`, the last item that the follower has.
    fn resume(&mut self, place: Option<u64>) {
        (self.stored, self.sent, self.is_sent) = (place, place, false);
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
