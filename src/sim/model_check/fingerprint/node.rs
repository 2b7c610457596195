//! The fingerprint of a node: all that determines what it will do next.
//!
//! Times do not enter as such, but only what the node would conclude from them: whether it heard its leader lately,
//! whether a response is overdue, whether a timer is due. So two nodes that differ only in how long they have waited
//! are the same state. The model checker must therefore let each deadline pass at any moment, and advance a leader's
//! clock by at least one heartbeat interval at a time.
//!
//! Sequence numbers count a leader's messages to all followers. They enter as counts of the messages to one follower.
//! The state of the random generator does not enter, because it only decides how long a node waits.
//!
//! Each struct is taken apart field by field, so that the compiler asks about a new one. The first number of an enum
//! tells its variants apart.
//!
//! Reads, changes of members and transfers enter as debug output, with times and without new names. So different
//! states are never taken for one, but some equal ones are not recognised.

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

/// Returns how many messages up to this sequence number a leader sent to one follower.
pub type Count<'a> = &'a dyn Fn(&NodeId, u64) -> u64;

impl Node {
    /// Adds all that determines what this node will do from `now` on, except its configuration.
    pub fn sketch(&self, now: Time, count: Count<'_>, sketch: &mut Sketch<'_>) {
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
            // Only hosts use these two.
            snapshot_at: _,
            store_epoch: _,
            members,
            leader,
            // It enters as `hears_leader` and `is_cut_off_from`.
            last_contact: _,
            // It only makes timeouts longer.
            backoff: _,
            deference,
            // Only for handovers, as `LeaderState::stall`.
            handovers: _,
            state,
            partial_snapshot,
            forwarded_reads,
            // Only hosts use these three.
            out: _,
            notes: _,
            without_effect: _,
        } = self;

        sketch.id(&config.id);
        sketch.number(*incarnation);
        sketch.number(*term);
        sketch.maybe(vote.as_ref(), Sketch::id);
        sketch.flag(*recovering);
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
            RoleState::NotStarted => sketch.number(0),
            RoleState::Follower {
                deadline: _,
                new_cluster,
                has_voted,
            } => {
                sketch.number(1);
                sketch.flag(*new_cluster);
                sketch.flag(*has_voted);
            }
            RoleState::Candidate(candidate) => sketch_candidate(candidate, sketch),
            RoleState::Leader(leader) => self.sketch_leader(leader, now, count, sketch),
        }
    }

    /// Returns whether this node is a `raft` candidate that collects votes for its current term.
    pub fn collects_votes(&self) -> bool {
        let RoleState::Candidate(CandidateState::Campaign(campaign)) = &self.state else {
            return false;
        };

        campaign.stage == Stage::Vote
    }

    fn sketch_leader(
        &self,
        leader: &LeaderState,
        now: Time,
        count: Count<'_>,
        sketch: &mut Sketch<'_>,
    ) {
        let LeaderState {
            // `bully` asks whether the node led for many election timeouts. Heartbeat intervals never add up to one.
            began: _,
            last_seq: seq,
            first_index,
            followers,
            timers,
            pending_writes,
            reads,
            sync_acks,
            membership_change,
            requested_change,
            leadership_transfer,
            // A leader hands over only if it hears a majority when its election timeout ends, and here it never does.
            stall: _,
        } = leader;

        sketch.number(4);
        sketch.number(*first_index);

        // A read or a change of members waits for responses to messages that left after it. Only then do the sequence
        // numbers themselves matter.
        let has_roll_call = membership_change
            .as_ref()
            .is_some_and(|change| change.roll_call.is_some());
        let awaits_responses = !reads.is_idle() || requested_change.is_some() || has_roll_call;
        sketch.maybe(awaits_responses.then_some(*seq), Sketch::number);

        let has_requests =
            awaits_responses || membership_change.is_some() || leadership_transfer.is_some();
        sketch.flag(has_requests);
        if has_requests {
            sketch.text(&format!(
                "{reads:?} {membership_change:?} {requested_change:?} {leadership_transfer:?}"
            ));
        }

        // Timers and followers are sorted by the new names of the nodes.
        let mut timers: Vec<(u64, u64, bool)> = timers
            .iter()
            .map(|(due, timer, to)| (sketch.name(to), *timer as u64, *due <= now))
            .collect();
        timers.sort_unstable();
        sketch.number(timers.len() as u64);
        for (to, timer, is_due) in timers {
            sketch.number(to);
            sketch.number(timer << 1 | u64::from(is_due));
        }

        let mut followers: Vec<(u64, &NodeId, &Progress)> = followers
            .iter()
            .map(|(id, progress)| (sketch.name(id), id, progress))
            .collect();
        followers.sort_unstable_by_key(|(name, _, _)| *name);
        sketch.number(followers.len() as u64);
        for (name, id, progress) in followers {
            sketch.number(name);
            sketch.flag(self.is_cut_off_from(now, id));
            self.sketch_progress(
                progress,
                now,
                &|seq| count(id, seq),
                awaits_responses,
                sketch,
            );
        }

        let ids = leader.followers.iter().map(|(id, _)| id);
        sketch_sync_acks(sync_acks, ids, count, sketch);

        sketch.number(pending_writes.len() as u64);
        for write in pending_writes {
            sketch_write(write, sketch);
        }
    }

    fn sketch_progress(
        &self,
        progress: &Progress,
        now: Time,
        count: &dyn Fn(u64) -> u64,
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
            // It enters as `is_cut_off_from`. In raft, a leader's timeout makes all followers silent at once.
            last_contact: _,
            // It is set only when a leader notices a pause, which is no step here.
            is_silence_excused: _,
            counts_for_quorum,
            recovery,
            // Only for handovers, as `LeaderState::stall`.
            last: _,
            // Only for users.
            snapshots: _,
            arrival: _,
        } = progress;

        sketch.maybe(*incarnation, Sketch::number);
        sketch.number(count(*incarnation_seq));
        sketch_state(state, sketch);
        sketch.number(*match_index);
        self.sketch_flow(flow, now, count, sketch);

        let is_due = |at: Time| u64::from(at <= now);
        sketch.maybe(send_at.map(is_due), Sketch::number);
        sketch.number(count(*installed_seq));
        sketch.number(count(*truncated_seq));
        sketch.number(*sent_commit);
        sketch.maybe(send_commit_at.map(is_due), Sketch::number);

        // Only reads, recoveries and, in modes without votes by log, doubts about a follower's log depend on the last
        // response.
        let is_awaited = awaits_responses || recovery.is_some();
        sketch.maybe(is_awaited.then_some(*last_acked_seq), Sketch::number);
        let is_doubted = self.config.mode.election != Election::Raft;
        sketch.maybe(is_doubted.then(|| count(*last_acked_seq)), Sketch::number);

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
        count: &dyn Fn(u64) -> u64,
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

        for message in in_flight {
            add_time(now - message.sent);
        }

        sketch.number(*steps as u64);
        sketch.number(count(*resized));
        sketch.number(u64::from(*timeouts));

        sketch.number(in_flight.len() as u64);
        for message in in_flight {
            let InFlight {
                seq,
                sent: _,
                bytes,
                upto,
                is_given_up,
            } = message;
            sketch.number(count(*seq));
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
            sketch.number(2);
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
            sketch.number(3);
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
    count: Count<'_>,
    sketch: &mut Sketch<'_>,
) {
    let SyncAcks {
        confirmed,
        confirming,
    } = sync_acks;
    sketch.number(*confirmed);
    sketch.maybe(confirming.as_ref(), |sketch, (index, seq)| {
        sketch.number(*index);
        let below = followers.map(|id| (sketch.name(id), count(id, *seq)));
        let mut below: Vec<(u64, u64)> = below.collect();
        below.sort_unstable();
        for (name, count) in below {
            sketch.number(name);
            sketch.number(count);
        }
    });
}

fn sketch_state(state: &ReplicationState, sketch: &mut Sketch<'_>) {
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
        ReplicationState::LegacyMap(sent) => {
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
