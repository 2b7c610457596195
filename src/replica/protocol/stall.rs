//! What a leader does that hears a majority but commits nothing.
//!
//! Heartbeats are small. They can arrive although log entries do not: the network loses only large messages, or an
//! entry takes longer than clients wait. Check-quorum (§6.2) sees nothing wrong with such a leader, and it would block
//! all writes for ever. So the leader also watches whether entries arrive. If fewer than a majority of the voters have
//! got any that they lacked for a while ([`Handovers::patience`]), another node should lead:
//!
//! - The leader tells another voter to start an election at once, as in a transfer of leadership (§3.10). But it cannot
//!   wait until its successor has the whole log, since that is just what fails.
//! - It asks only voters that can win, as far as it knows their logs. Another election would only interrupt it. If a
//!   successor does not take over, perhaps because messages to it are lost too, the leader asks the others first.
//! - The successor lacks the leader's last entries, so the leader would deny it its vote. Without other live nodes that
//!   vote would decide. So the leader votes for it all the same, if it lacks only entries that this leader wrote itself
//!   and has not committed ([`Node::last_entry_that_binds`]). This is safe: only the leader of a term commits entries
//!   of this term by counting copies, and by its vote it stops leading. Their clients learn that the outcome is
//!   unknown.
//! - If all links are slow, the next leader has the same problem. A large value must get through in the end, so the
//!   patience doubles with each handover. The successor learns how many there were.
//!
//! In `lowest-id` and `bully` the ids decide who leads, and with `async` the leader acknowledges writes all the same.
//! There [`Status::blocked_for`](crate::replica::protocol::Status) is all that tells of the problem.

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::types::{EntryId, Index, NodeId, Replication, Term, Time};
use crate::replica::protocol::election::raft::is_up_to_date;
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::message::Body;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::{Progress, ReplicationState};

/// After how many election timeouts without progress a leader hands over for the first time.
const PATIENCE: u32 = 4;

/// How often the patience doubles at most: with the default timeouts, to 77 seconds.
const MOST_DOUBLINGS: u32 = 6;

/// Whether a leader still acknowledges writes, and the successor to which it hands over if not.
#[derive(Debug, Clone)]
pub(crate) struct StallWatch {
    /// The last entry that clients could rely on at the last check.
    acknowledged: Index,
    /// When that entry last changed, or nothing waited after it.
    since: Time,
    /// The voters that this leader has asked to lead, in the order in which it last asked them. The last one gets its
    /// vote without its last entries.
    successors: Vec<NodeId>,
}

impl StallWatch {
    pub(super) fn new(now: Time) -> StallWatch {
        StallWatch {
            acknowledged: 0,
            since: now,
            successors: Vec::new(),
        }
    }
}

impl LeaderState {
    /// Returns whether this leader, whose log ends at `last`, waits for copies of entries after `acknowledged`. Entries
    /// of earlier terms alone wait for a write instead, if there is no no-op.
    fn waits_for_entries(&self, acknowledged: Index, last: Index) -> bool {
        acknowledged < last && last >= self.first_index
    }
}

/// How much had arrived at a follower at the last check.
#[derive(Debug, Clone, Default)]
pub(crate) struct Arrival {
    /// The last entry, and the last item of a snapshot.
    upto: (Index, Option<u64>),
    /// When that last changed, or nothing was missing. `None` before the first check.
    since: Option<Time>,
}

impl Progress {
    pub(super) fn update_arrival(&mut self, now: Time, last: Index) {
        let stored = match &self.state {
            ReplicationState::Snapshot(transfer) => transfer.stored,
            _ => None,
        };
        let upto = (self.match_index, stored);

        let is_first_check = self.arrival.since.is_none();
        let has_advanced = upto != self.arrival.upto;
        let lacks_nothing = self.match_index >= last;
        if is_first_check || has_advanced || lacks_nothing {
            self.arrival = Arrival {
                upto,
                since: Some(now),
            };
        }
    }

    /// Returns whether the follower has got anything within `patience`, or within twice the time that a message usually
    /// takes on its link.
    fn advances(&self, now: Time, patience: Duration) -> bool {
        let usual = self.flow.round_trip + self.flow.deviation * 4;
        let since = self.arrival.since;
        since.is_some_and(|since| now - since < patience.max(usual * 2))
    }
}

/// Counts handovers in a row that did not help.
#[derive(Debug, Clone, Default)]
pub(crate) struct Handovers {
    count: u32,
    last: Time,
}

impl Handovers {
    /// Returns how many handovers there were lately. After a long time without one, the count starts again.
    pub(super) fn recent(&self, now: Time, timeout: Duration) -> u32 {
        let is_recent = now - self.last <= Handovers::patience(self.count, timeout) * 4;
        if is_recent { self.count } else { 0 }
    }

    /// Returns how long a leader waits for progress after `count` handovers.
    fn patience(count: u32, timeout: Duration) -> Duration {
        timeout * (PATIENCE << count.min(MOST_DOUBLINGS))
    }

    pub(super) fn record(&mut self, now: Time, count: u32) {
        *self = Handovers { count, last: now };
    }
}

impl Node {
    /// Records whether anything was acknowledged since the last check. In `raft`, hands over to another node if the
    /// entries of this leader do not reach a majority.
    pub(super) fn check_for_stall(&mut self, now: Time) {
        let acknowledged = self.acknowledged_index();
        let last = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        let writes_wait = leader.waits_for_entries(acknowledged, last);
        let stall = &mut leader.stall;
        if acknowledged > stall.acknowledged || !writes_wait {
            stall.acknowledged = acknowledged;
            stall.since = now;
        }

        for (_, progress) in leader.followers.iter_mut() {
            progress.update_arrival(now, last);
        }

        let has_uncommitted = self.commit < last;
        if self.checks_quorum() && has_uncommitted && !self.reaches_majority(now) {
            self.hand_over(now);
        }
    }

    /// Returns the last entry that clients can rely on.
    fn acknowledged_index(&self) -> Index {
        match self.config.mode.replication {
            Replication::Sync => self.commit.min(self.lowest_match_index()),
            Replication::Async | Replication::Quorum => self.commit,
        }
    }

    /// Returns since how long this leader has acknowledged nothing although writes wait, if that is unusual. With
    /// `async`, returns since how long no follower has got anything that it lacks.
    pub(super) fn blocked_for(&self, now: Time) -> Option<Duration> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };

        let blocked_for = match self.config.mode.replication {
            Replication::Async => {
                let waited = |progress: &Progress| {
                    let since = progress.arrival.since;
                    since.map_or(Duration::ZERO, |since| now - since)
                };
                let answering = self.answering_voters(now);
                let followers = answering.filter_map(|id| leader.followers.get(id));
                followers.map(waited).min()?
            }
            Replication::Quorum | Replication::Sync => {
                let acknowledged = self.acknowledged_index();
                let writes_wait = leader.waits_for_entries(acknowledged, self.log.last_index());
                let has_advanced = acknowledged > leader.stall.acknowledged;
                if !writes_wait || has_advanced {
                    return None;
                }
                now - leader.stall.since
            }
        };

        let is_unusual = blocked_for >= self.config.election_timeout * PATIENCE;
        is_unusual.then_some(blocked_for)
    }

    /// Returns whether a majority of the voters, this leader included, has all entries or still gets more of them.
    fn reaches_majority(&self, now: Time) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return true;
        };

        let timeout = self.config.election_timeout;
        let patience = Handovers::patience(self.handovers.recent(now, timeout), timeout);

        let advances = |id: &&NodeId| {
            let progress = leader.counted(id);
            **id == self.config.id
                || progress.is_some_and(|progress| progress.advances(now, patience))
        };
        self.members.voters.iter().filter(advances).count() >= self.members.majority()
    }

    /// Tells another voter to start an election, although it lacks this leader's last entries.
    fn hand_over(&mut self, now: Time) {
        // Two successors would compete for the votes of one term.
        if matches!(&self.state, RoleState::Leader(leader) if leader.leadership_transfer.is_some())
        {
            return;
        }

        let Some(successor) = self.next_successor(now) else {
            return;
        };

        let count = self.handovers.recent(now, self.config.election_timeout) + 1;
        self.handovers.record(now, count);
        if let RoleState::Leader(leader) = &mut self.state {
            let successors = &mut leader.stall.successors;
            successors.retain(|id| *id != successor);
            successors.push(successor.clone());
        }

        self.report(Event::HandingOver {
            to: successor.clone(),
        });
        self.send(successor, Body::TimeoutNow { handovers: count });
    }

    /// Returns the voter to hand over to. Voters that this leader has not asked yet come first, then those that it
    /// asked longest ago.
    fn next_successor(&self, now: Time) -> Option<NodeId> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };

        let successors = &leader.stall.successors;
        let asked = |id: &NodeId| successors.iter().position(|asked| asked == id);

        let candidates = self.answering_voters(now);
        let candidates = candidates.filter(|id| self.can_succeed(now, id));
        candidates
            .max_by_key(|id| (Reverse(asked(id)), self.succession_rank(id)))
            .cloned()
    }

    /// Returns whether `candidate` knows that it is a voter, and a majority would vote for it.
    fn can_succeed(&self, now: Time, candidate: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };

        // If it lacks committed entries, it cannot win anyway.
        let known = leader.match_index(candidate).max(self.commit);
        let members = self.log.members_upto(known);
        let members = members.unwrap_or(&self.config.members);

        // A voter grants its vote if the candidate's log is at least as up to date as its own (§3.6.1).
        let last_of = |id: &NodeId| leader.followers.get(id)?.last.clone();
        let offered = last_of(candidate);
        let grants = |id: &NodeId, own: Option<EntryId>| {
            members.is_voter(id) && is_up_to_date(offered.as_ref(), own.as_ref())
        };

        let others = self.answering_voters(now);
        let mut votes = others.filter(|id| grants(id, last_of(id))).count();
        if grants(&self.config.id, self.last_kept_entry(leader)) {
            votes += 1;
        }

        members.is_voter(candidate) && votes >= members.majority()
    }

    /// Returns the last entry that this leader does not give up when it hands over.
    fn last_kept_entry(&self, leader: &LeaderState) -> Option<EntryId> {
        self.log.id_at(self.commit.max(leader.first_index - 1))
    }

    /// Returns the last entry that `candidate` must have to get this node's vote in `term`. That is the last entry of
    /// the log. But a leader that hands over to `candidate` gives up the entries that it wrote and did not commit.
    pub(crate) fn last_entry_that_binds(&self, candidate: &NodeId, term: Term) -> Option<EntryId> {
        match &self.state {
            RoleState::Leader(leader)
                if leader.stall.successors.last() == Some(candidate) && term == self.term + 1 =>
            {
                self.last_kept_entry(leader)
            }
            _ => self.log.last(),
        }
    }
}
