//! The fingerprint of a node: all that determines what it will do next.
//!
//! Times do not enter as such, but only what the node would conclude from them: whether it heard its leader lately,
//! whether a response is overdue, whether a timer is due. So two nodes that differ only in how long they have waited
//! are the same state. The model checker must therefore let each deadline pass at any moment, and advance a leader's
//! clock by at least one heartbeat interval at a time.
//!
//! Sequence numbers count a leader's messages to all followers, so they depend on the order in which it served them.
//! That order must not tell states apart, so `messages_up_to` converts a sequence number to a count of the messages to
//! one follower. If the leader sent 1 and 3 to node-2, then for that follower 1 and 2 enter as 1, and 3 enters as 2.
//!
//! The state of the random generator does not enter, because it only decides how long a node waits.
//!
//! The fields for handovers (`replica/protocol/stall.rs`) do not enter either. A leader hands over only if it still
//! hears a majority when it checks its quorum. In a search, that check comes only after the leader's clock has jumped
//! by more than an election timeout, so the leader hears no follower then.
//!
//! Each struct is taken apart field by field, so that the compiler asks about a new one. The first number of an enum
//! tells its variants apart.
//!
//! Reads, changes of members and transfers enter as debug output, with times and without new names. That hides no
//! difference between states, but some equal ones are not recognised.

use std::time::Duration;

use crate::base::types::{Election, NodeId, Time};
use crate::replica::kv::Applied;
use crate::replica::protocol::election::{Campaign, CandidateState, Poll, Stage};
use crate::replica::protocol::flow::{FlowControl, InFlight};
use crate::replica::protocol::follower::PartialSnapshot;
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::{Progress, Recovery, ReplicationState, SnapshotTransfer};
use crate::replica::protocol::sync_acks::SyncAcks;
use crate::replica::protocol::writes::PendingWrite;
use crate::sim::model_check::fingerprint::Sketch;

// The first number of each role. The two kinds of candidate count as two roles.
const TAG_NOT_STARTED: u64 = 0;
const TAG_FOLLOWER: u64 = 1;
const TAG_POLL: u64 = 2;
const TAG_CAMPAIGN: u64 = 3;
const TAG_LEADER: u64 = 4;

/// Returns how many messages up to this sequence number a leader sent to one follower.
pub(super) type Count<'a> = &'a dyn Fn(&NodeId, u64) -> u64;

impl Node {
    /// Adds all that determines what this node will do from `now` on, except its configuration.
    pub(crate) fn sketch(&self, now: Time, messages_up_to: Count<'_>, sketch: &mut Sketch<'_>) {
        let Node {
            config,
            incarnation,
            // No message carries the identity of the cluster here.
            cluster: _,
            has_all_voters: _,
            must_copy_data,
            rng: _,
            term,
            vote,
            recovering,
            ranks_by_log,
            is_new_cluster,
            log,
            store,
            commit,
            applied,
            // Only the code that runs the node uses these two.
            snapshot_at: _,
            store_epoch: _,
            members,
            leader,
            // It enters as `hears_leader` and `is_cut_off_from`.
            last_contact: _,
            // It only makes timeouts longer.
            backoff: _,
            deference,
            // A search has no handovers.
            handovers: _,
            state,
            partial_snapshot,
            forwarded_reads,
            // Only the code that runs the node uses these three.
            out: _,
            notes: _,
            without_effect: _,
        } = self;

        sketch.id(&config.id);
        sketch.number(*incarnation);
        sketch.number(*term);
        sketch.maybe(vote.as_ref(), Sketch::id);
        sketch.flag(*recovering);
        // As in `Node::lacks_data`, the flag has an effect only while the log is empty.
        sketch.flag(*must_copy_data && log.last().is_none());
        sketch.flag(*ranks_by_log);
        sketch.flag(*is_new_cluster);

        sketch.log(log);
        sketch.store(store);
        sketch.number(*commit);
        sketch.number(*applied);
        sketch.members(members);

        sketch.maybe(leader.as_ref(), Sketch::id);
        sketch.flag(self.hears_leader(now));
        sketch.number(u64::from(deference.short_reigns));
        sketch.flag(self.defers(now));

        sketch.maybe(partial_snapshot.as_ref(), sketch_partial_snapshot);
        let reads = (!forwarded_reads.is_idle()).then_some(forwarded_reads);
        sketch.maybe(reads, |sketch, reads| sketch.text(&format!("{reads:?}")));

        match state {
            RoleState::NotStarted => sketch.number(TAG_NOT_STARTED),
            RoleState::Follower {
                deadline: _,
                new_cluster,
                has_voted,
            } => {
                sketch.number(TAG_FOLLOWER);
                sketch.flag(*new_cluster);
                sketch.flag(*has_voted);
            }
            RoleState::Candidate(candidate) => sketch_candidate(candidate, sketch),
            RoleState::Leader(leader) => self.sketch_leader(leader, now, messages_up_to, sketch),
        }
    }

    /// Returns whether this node is a `raft` candidate that collects votes for its current term. The model checker
    /// derives the node's epoch from this.
    pub(crate) fn collects_votes(&self) -> bool {
        let RoleState::Candidate(CandidateState::Campaign(campaign)) = &self.state else {
            return false;
        };

        campaign.stage == Stage::Vote
    }

    /// Adds a leader's open requests, its timers, the progress of its followers, and its pending writes.
    fn sketch_leader(
        &self,
        leader: &LeaderState,
        now: Time,
        messages_up_to: Count<'_>,
        sketch: &mut Sketch<'_>,
    ) {
        let LeaderState {
            // `bully` asks whether the node led for many election timeouts. In a search, the election timeout is so
            // long that heartbeat intervals never add up to it.
            began: _,
            last_seq,
            first_index,
            followers,
            timers,
            pending_writes,
            reads,
            sync_acks,
            membership_change,
            requested_change,
            leadership_transfer,
            // A search has no handovers.
            stall: _,
        } = leader;

        sketch.number(TAG_LEADER);
        sketch.number(*first_index);

        // A read or a change of members waits for responses to messages that left after it. Only then do the sequence
        // numbers themselves matter.
        let has_roll_call = membership_change
            .as_ref()
            .is_some_and(|change| change.roll_call.is_some());
        let awaits_responses = !reads.is_idle() || requested_change.is_some() || has_roll_call;
        sketch.maybe(awaits_responses.then_some(*last_seq), Sketch::number);

        let has_requests =
            awaits_responses || membership_change.is_some() || leadership_transfer.is_some();
        sketch.flag(has_requests);
        if has_requests {
            sketch.text(&format!(
                "{reads:?} {membership_change:?} {requested_change:?} {leadership_transfer:?}"
            ));
        }

        // A timer enters as the new name of its node, its kind, and whether it is due. The leader keeps its timers in
        // order of time, which must not enter, so they are sorted by these three values.
        let mut sorted_timers: Vec<(u64, u64, bool)> = timers
            .iter()
            .map(|(due, timer, to)| (sketch.name(to), *timer as u64, *due <= now))
            .collect();
        sorted_timers.sort_unstable();
        sketch.number(sorted_timers.len() as u64);
        for (name, kind, is_due) in sorted_timers {
            let kind_and_is_due = kind << 1 | u64::from(is_due);
            sketch.number(name);
            sketch.number(kind_and_is_due);
        }

        // Followers enter in the order of their new names, so that the old names leave no trace.
        let mut sorted_followers: Vec<(u64, &NodeId, &Progress)> = followers
            .iter()
            .map(|(id, progress)| (sketch.name(id), id, progress))
            .collect();
        sorted_followers.sort_unstable_by_key(|(name, _, _)| *name);
        sketch.number(sorted_followers.len() as u64);
        for (name, id, progress) in sorted_followers {
            sketch.number(name);
            sketch.flag(self.is_cut_off_from(now, id));
            self.sketch_progress(
                progress,
                now,
                &|seq| messages_up_to(id, seq),
                awaits_responses,
                sketch,
            );
        }

        let ids = followers.iter().map(|(id, _)| id);
        sketch_sync_acks(sync_acks, ids, messages_up_to, sketch);

        sketch.number(pending_writes.len() as u64);
        for write in pending_writes {
            sketch_write(write, sketch);
        }
    }

    /// Adds what a leader knows of one follower. `awaits_responses`: a read or a change of members waits for responses.
    fn sketch_progress(
        &self,
        progress: &Progress,
        now: Time,
        messages_up_to: &dyn Fn(u64) -> u64,
        awaits_responses: bool,
        sketch: &mut Sketch<'_>,
    ) {
        let Progress {
            incarnation,
            incarnation_seq,
            // It only causes a report.
            confirmed: _,
            state,
            match_index,
            flow,
            send_at,
            installed_seq,
            truncated_seq,
            sent_commit,
            send_commit_at,
            last_acked_seq,
            // It enters as `is_cut_off_from`. In `raft` it decides the check of the quorum, and at that check in a
            // search, every last contact is too old.
            last_contact: _,
            // It is set only when a leader notices a pause, which is no step here.
            is_silence_excused: _,
            counts_for_quorum,
            recovery,
            // A search has no handovers.
            last: _,
            // Apart from handovers, only the status of the node uses these two.
            snapshots: _,
            arrival: _,
        } = progress;

        sketch.maybe(*incarnation, Sketch::number);
        sketch.number(messages_up_to(*incarnation_seq));
        sketch_replication_state(state, sketch);
        sketch.number(*match_index);
        self.sketch_flow(flow, now, messages_up_to, sketch);

        let is_due = |at: Time| u64::from(at <= now);
        sketch.maybe(send_at.map(is_due), Sketch::number);
        sketch.number(messages_up_to(*installed_seq));
        sketch.number(messages_up_to(*truncated_seq));
        sketch.number(*sent_commit);
        sketch.maybe(send_commit_at.map(is_due), Sketch::number);

        // Reads, changes of members and recoveries compare the last response with sequence numbers that enter
        // unconverted. While one of them waits, this number enters unconverted too.
        let is_awaited = awaits_responses || recovery.is_some();
        sketch.maybe(is_awaited.then_some(*last_acked_seq), Sketch::number);

        // Outside `raft`, another leader may truncate the follower's log. So `notice_truncation` and `SyncAcks` ask how
        // new the last response is, for which its position among the messages to this follower is enough.
        let may_be_truncated = self.config.mode.election != Election::Raft;
        sketch.maybe(
            may_be_truncated.then(|| messages_up_to(*last_acked_seq)),
            Sketch::number,
        );

        sketch.flag(*counts_for_quorum);
        sketch.maybe(recovery.as_ref(), |sketch, Recovery { goal, caught_up }| {
            sketch.maybe(*goal, Sketch::number);
            sketch.maybe(*caught_up, Sketch::number);
        });
    }

    /// Adds the measurements of the link as they are. They stay zero where messages take no time.
    fn sketch_flow(
        &self,
        flow: &FlowControl,
        now: Time,
        messages_up_to: &dyn Fn(u64) -> u64,
        sketch: &mut Sketch<'_>,
    ) {
        let FlowControl {
            in_flight,
            round_trip,
            deviation,
            shortest,
            steps,
            resized,
            last_sent,
            waits_since,
            timeouts,
            // Only full messages are paced, and the few writes of a search fill none.
            paced: _,
        } = flow;

        let mut add_time = |time: Duration| sketch.number(time.as_nanos() as u64);
        add_time(*round_trip);
        add_time(*deviation);
        add_time(*shortest);

        // A time beyond the spacing or the timeout makes no further difference.
        let limits = self.flow_limits();
        let since_sent = last_sent.map_or(Duration::MAX, |sent| now - sent);
        let waited = if flow.is_idle() {
            Duration::ZERO
        } else {
            now - *waits_since
        };
        add_time(since_sent.min(flow.spacing(&limits)));
        add_time(waited.min(flow.timeout(&limits)));

        // The age of each message in flight enters here, and its other fields below.
        for message in in_flight {
            add_time(now - message.sent);
        }

        sketch.number(*steps as u64);
        sketch.number(messages_up_to(*resized));
        sketch.number(u64::from(*timeouts));

        sketch.number(in_flight.len() as u64);
        for message in in_flight {
            let InFlight {
                seq,
                // It has entered as the age of the message.
                sent: _,
                bytes,
                upto,
                is_given_up,
            } = message;
            sketch.number(messages_up_to(*seq));
            sketch.number(*bytes as u64);
            sketch.number(*upto);
            sketch.flag(*is_given_up);
        }
    }
}

fn sketch_partial_snapshot(sketch: &mut Sketch<'_>, partial: &PartialSnapshot) {
    let PartialSnapshot {
        snapshot,
        source: (leader_term, incarnation),
        log,
        upto,
    } = partial;

    sketch.snapshot(snapshot);
    sketch.leader_term(leader_term);
    sketch.number(*incarnation);
    sketch.maybe(log.as_deref(), |sketch, log| {
        sketch.position(Some(&log.last));
        sketch.history(&log.history);
    });
    sketch.maybe(*upto, Sketch::number);
}

fn sketch_candidate(candidate: &CandidateState, sketch: &mut Sketch<'_>) {
    match candidate {
        CandidateState::Poll(Poll {
            remaining,
            unanswered,
            batch,
            deadline: _,
            highest_term,
        }) => {
            sketch.number(TAG_POLL);
            sketch.number(remaining.len() as u64);
            remaining.iter().for_each(|id| sketch.id(id));
            sketch.set(unanswered.iter());
            sketch.number(*batch as u64);
            sketch.number(*highest_term);
        }
        CandidateState::Campaign(Campaign {
            stage,
            term,
            granted,
            higher,
            is_term_taken,
            deadline: _,
            votes_until: _,
        }) => {
            sketch.number(TAG_CAMPAIGN);
            sketch.number(*stage as u64);
            sketch.number(*term);
            sketch.set(granted.iter());
            sketch.set(higher.iter());
            sketch.flag(*is_term_taken);
        }
    }
}

/// The leader only asks whether each follower responded to a message after this one, so its position among the
/// messages to each follower is enough.
fn sketch_sync_acks<'a>(
    sync_acks: &SyncAcks,
    followers: impl Iterator<Item = &'a NodeId>,
    messages_up_to: Count<'_>,
    sketch: &mut Sketch<'_>,
) {
    let SyncAcks {
        confirmed,
        confirming,
    } = sync_acks;
    sketch.number(*confirmed);
    sketch.maybe(confirming.as_ref(), |sketch, (index, seq)| {
        sketch.number(*index);
        let positions = followers.map(|id| (sketch.name(id), messages_up_to(id, *seq)));
        let mut positions: Vec<(u64, u64)> = positions.collect();
        positions.sort_unstable();
        for (name, position) in positions {
            sketch.number(name);
            sketch.number(position);
        }
    });
}

fn sketch_replication_state(state: &ReplicationState, sketch: &mut Sketch<'_>) {
    match state {
        ReplicationState::Probe => sketch.number(0),
        ReplicationState::Replicate { next_index } => {
            sketch.number(1);
            sketch.number(*next_index);
        }
        ReplicationState::Snapshot(transfer) => {
            let SnapshotTransfer {
                snapshot,
                stored,
                sent,
                is_sent,
            } = transfer.as_ref();
            sketch.number(2);
            sketch.snapshot(snapshot);
            sketch.maybe(*stored, Sketch::number);
            sketch.maybe(*sent, Sketch::number);
            sketch.flag(*is_sent);
        }
        ReplicationState::ChapterMap(sent) => {
            sketch.number(3);
            sketch.maybe(*sent, Sketch::number);
        }
    }
}

fn sketch_write(write: &PendingWrite, sketch: &mut Sketch<'_>) {
    let PendingWrite {
        index,
        request,
        deadline: _,
        applied,
    } = write;
    sketch.number(*index);
    sketch.number(request.0);
    sketch.maybe(applied.as_ref(), |sketch, Applied { outcome, by }| {
        sketch.text(&format!("{outcome:?}"));
        sketch.entry_id(by);
    });
}
