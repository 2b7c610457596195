//! Changes of members (§4), and transfers of leadership (§3.10). Only `raft` can do both safely.
//!
//! # One node at a time (§4.1)
//!
//! Each change adds or removes one node, so any majority of the old members and any majority of the new ones share a
//! node. An entry in the log names the members. They are in force as soon as the entry is in a node's log, committed
//! or not. If the entry is truncated, the members before it are in force again.
//!
//! A leader refuses changes until it has committed an entry of its own term. Without this rule, two leaders could each
//! commit a change that the other does not know, with majorities that share no node (Ongaro on the raft-dev list,
//! 2015).
//!
//! # Adding a node (§4.2.1)
//!
//! A new node starts as a *learner*: it gets all entries, but does not count towards majorities. It catches up in
//! rounds: in each it copies what was committed when the round began. It becomes a voter after a round that took no
//! longer than an election timeout, and once the other voters that respond are a majority without it. So a slow or
//! dead new node cannot block writes. With one old voter that is impossible: there it is enough that all respond.
//!
//! The number of entries that a learner lacks would be no good measure. Under load some are always on their way, and a
//! leader can take writes much faster than any follower copies them.
//!
//! # Removing a node (§4.2.2)
//!
//! A leader that removes itself leads until the change is committed, and does not count itself in majorities. Then it
//! steps down.
//!
//! Before a voter is added or removed, the leader sends heartbeats to the voters that would remain ([`RollCall`]). A
//! voter that was heard a moment ago may be dead by now, and the change could leave no live majority.
//!
//! # Leadership transfer (§3.10)
//!
//! The leader stops accepting writes, waits until its successor has its whole log, and sends it `TimeoutNow`. The
//! successor starts an election at once. If it does not lead within an election timeout, the old leader accepts writes
//! again.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::base::event::Event;
use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{Election, Index, Members, NodeId, Time};
use crate::replica::kv::Command;
use crate::replica::protocol::api::{MemberChange, Rejection, Reply, RequestId};
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::message::Body;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::Progress;

/// How long a new node may take to catch up.
const CATCH_UP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

/// A change that is under way.
#[derive(Debug, Clone)]
pub(crate) struct MembershipChange {
    pub(super) request: Option<RequestId>,
    /// The entry with the new members. The next step waits until it is committed.
    index: Index,
    /// The learner to promote to voter.
    learner: Option<NodeId>,
    round: CatchUpRound,
    /// The latest roll call for the promotion.
    pub(crate) roll_call: Option<RollCall>,
    pub(super) deadline: Time,
}

/// A round in which a learner catches up.
#[derive(Debug, Clone)]
struct CatchUpRound {
    /// The last entry that was committed when the round began.
    goal: Index,
    began: Time,
}

/// A change that begins once enough voters have responded.
#[derive(Debug, Clone)]
pub(crate) struct RequestedChange {
    pub(super) request: RequestId,
    change: MemberChange,
    pub(crate) roll_call: RollCall,
}

/// Heartbeats that test whether voters are alive.
#[derive(Debug, Clone)]
pub(crate) struct RollCall {
    /// Responses to later messages count.
    seq: u64,
    /// After this time they do not count any more: a voter may have died since.
    pub(super) deadline: Time,
}

impl Node {
    pub(super) fn is_voter(&self) -> bool {
        self.members.is_voter(&self.config.id)
    }

    /// Returns whether this node leads, and begins a change as soon as enough voters have responded.
    pub(crate) fn has_requested_change(&self) -> bool {
        matches!(&self.state, RoleState::Leader(leader) if leader.requested_change.is_some())
    }

    /// Returns all voters except this node.
    pub(super) fn other_voters(&self) -> impl Iterator<Item = &NodeId> {
        self.members
            .voters
            .iter()
            .filter(|id| **id != self.config.id)
    }

    /// Returns whether an uncommitted entry removes this node as a voter. Such a node still starts elections: it may
    /// be the only one with that entry, and then no other node can win (§4.2.2).
    pub(super) fn is_being_removed(&self) -> bool {
        let changed_at = self.log.members_at();
        let before = changed_at
            .checked_sub(1)
            .filter(|_| changed_at > self.commit);
        before.is_some_and(|before| {
            let before = self.log.members_upto(before);
            before
                .unwrap_or(&self.config.members)
                .is_voter(&self.config.id)
        }) && !self.is_voter()
    }

    /// Puts the newest members in the log into force, committed or not (§4.1).
    pub(super) fn update_members(&mut self) {
        let named = self.log.members_upto(self.log.last_index());
        // In the other elections a node with an old log can lead, and would bring back the members of that time.
        let members = match named.filter(|_| self.config.mode.election == Election::Raft) {
            Some(members) => Arc::new(members.clone()),
            None => self.config.members.clone(),
        };
        if members != self.members {
            self.members = members;
            self.update_followers();
        }
    }

    pub(super) fn update_followers(&mut self) {
        if let RoleState::Leader(leader) = &mut self.state {
            // The first heartbeats to new members are due at once.
            leader.set_followers(Time::ZERO, &self.members, &self.config.id);
        }
    }

    pub(super) fn change_members(&mut self, now: Time, request: RequestId, change: MemberChange) {
        if !self.config.mode.is_linearizable() {
            return self.reply(request, Reply::Unsupported);
        }
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };
        let is_pending = leader.membership_change.is_some()
            || leader.requested_change.is_some()
            || self.log.members_at() > self.commit
            || (self.log.members_at() == self.commit
                && is_active(Mutant::ChangePendingUntilNextWrite));
        let is_pending = is_pending && !is_active(Mutant::TwoChangesAtOnce);
        let is_early =
            self.commit < leader.first_index && !is_active(Mutant::MembersBeforeOwnCommit);
        let rejection = if is_early {
            let reason = "the leader has not committed anything in its term yet: try again";
            Some((Rejection::NotYet, reason.to_owned()))
        } else if is_pending {
            let reason = "another change of members is under way: try again when it is done";
            Some((Rejection::NotYet, reason.to_owned()))
        } else {
            self.check_change(now, &change)
        };
        if let Some((rejection, reason)) = rejection {
            return self.reply(request, Reply::Rejected { rejection, reason });
        }
        match change {
            // No majority depends on a learner.
            MemberChange::Remove(id) if !self.members.is_voter(&id) => {
                self.begin_change(now, request, self.members.without(&id), None);
            }
            change => self.check_remaining_voters(now, request, change),
        }
    }

    fn check_change(&self, now: Time, change: &MemberChange) -> Option<(Rejection, String)> {
        let members = &self.members;
        match change {
            MemberChange::Add(id) if members.is_voter(id) => {
                Some((Rejection::AlreadyDone, format!("{id} is a member already")))
            }
            MemberChange::Remove(id) if !members.contains(id) => {
                Some((Rejection::AlreadyDone, format!("{id} is no member")))
            }
            MemberChange::Remove(id) if members.is_voter(id) && members.voters.len() == 1 => {
                Some((Rejection::Denied, format!("{id} is the last voter")))
            }
            MemberChange::Add(_) | MemberChange::Remove(_) => {
                // A new leader has not heard from all voters yet.
                let is_new = now - self.last_contact <= self.config.election_timeout;
                let rejection = match change {
                    MemberChange::Add(_) if is_new => Rejection::NotYet,
                    _ => Rejection::Denied,
                };
                let answers = |id: &NodeId| self.is_answering(now, id);
                Some((rejection, self.change_obstacle(change, answers)?))
            }
        }
    }

    /// Returns why no majority would respond after `change`.
    fn change_obstacle(
        &self,
        change: &MemberChange,
        answers: impl Fn(&NodeId) -> bool,
    ) -> Option<String> {
        match change {
            MemberChange::Add(id) => self.quorum_obstacle(id, answers),
            MemberChange::Remove(id) => {
                let silent = missing_voters(&self.members.without(id), None, answers)?;
                Some(removal_obstacle(id, &silent))
            }
        }
    }

    fn begin_change(
        &mut self,
        now: Time,
        request: RequestId,
        members: Members,
        learner: Option<NodeId>,
    ) {
        let index = self.propose_members(members);
        if let RoleState::Leader(leader) = &mut self.state {
            leader.membership_change = Some(MembershipChange {
                request: Some(request),
                index,
                learner,
                round: CatchUpRound {
                    goal: index,
                    began: now,
                },
                roll_call: None,
                deadline: now + CATCH_UP_TIMEOUT,
            });
        }
        self.schedule_appends(now);
        self.advance_commit();
        self.advance_membership_change(now);
    }

    /// Appends `members` in a term of their own. This log is then the newest one, so the next leader has the entry.
    pub(super) fn force_members(&mut self, now: Time, members: Members) {
        self.adopt_higher_term(now, self.term + 1);
        self.vote_for(&self.config.id.clone());
        self.propose_members(members);
    }

    fn propose_members(&mut self, members: Members) -> Index {
        let id = self.next_id();
        let index = id.index;
        let command = Command::Members(members);
        self.append_to_log(vec![Entry { id, command }]);
        index
    }

    /// Continues the current change when its entry is committed: promotes the learner if it keeps up, or completes the
    /// change.
    pub(super) fn advance_membership_change(&mut self, now: Time) {
        self.begin_requested_change(now);
        let commit = self.commit;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        if leader.membership_change.is_none() {
            return self.step_down_if_removed(now);
        }
        let Some(change) = leader
            .membership_change
            .as_mut()
            .filter(|change| change.index <= commit)
        else {
            return;
        };
        let Some(learner) = change.learner.clone() else {
            return self.complete_change(now);
        };
        let roll_call = change.roll_call.clone();
        let next = self.members.with_voter(&learner);
        let Some(roll_call) = roll_call.filter(|call| now < call.deadline) else {
            if self.ends_short_round(now, &learner) {
                let roll_call = self.call_roll(now, &next);
                if let RoleState::Leader(leader) = &mut self.state
                    && let Some(change) = &mut leader.membership_change
                {
                    change.roll_call = Some(roll_call);
                }
            }
            return;
        };
        let answers = |id: &NodeId| self.answers_to(&roll_call, id);
        if self.promotion_obstacle(&learner, answers).is_none() {
            let index = self.propose_members(next);
            if let RoleState::Leader(leader) = &mut self.state
                && let Some(change) = &mut leader.membership_change
            {
                (change.index, change.learner) = (index, None);
            }
            self.schedule_appends(now);
            self.advance_commit();
        }
    }

    /// Ends the learner's round if it has reached the goal, and begins the next one. Returns whether the round was so
    /// short that the learner would not delay a majority for long (§4.2.1).
    fn ends_short_round(&mut self, now: Time, learner: &NodeId) -> bool {
        let (commit, last) = (self.commit, self.log.last_index());
        let RoleState::Leader(leader) = &mut self.state else {
            return false;
        };
        let progress = leader.followers.get(learner);
        let matched = progress.and_then(Progress::known_match_index);
        let Some(change) = &mut leader.membership_change else {
            return false;
        };
        let goal = match is_active(Mutant::LearnerMustHaveAll) {
            true => last,
            false => change.round.goal,
        };
        if matched.is_none_or(|matched| matched < goal) {
            return false;
        }
        let next = CatchUpRound {
            goal: commit,
            began: now,
        };
        let ended = std::mem::replace(&mut change.round, next);
        now - ended.began <= self.config.election_timeout
    }

    fn complete_change(&mut self, now: Time) {
        let members = self.members.clone();
        self.report(Event::MembersChanged {
            voters: members.voters.clone(),
        });
        if let RoleState::Leader(leader) = &mut self.state
            && let Some(request) = leader
                .membership_change
                .take()
                .and_then(|change| change.request)
        {
            self.reply(request, Reply::Completed);
        }
        self.step_down_if_removed(now);
    }

    /// Steps down if this leader was removed and the removal is committed (§4.2.2). Sends a last round of heartbeats
    /// first, which tell the others that it is committed.
    fn step_down_if_removed(&mut self, now: Time) {
        if self.is_voter()
            || self.log.members_at() > self.commit
            || is_active(Mutant::RemovedLeaderLeadsOn)
        {
            return;
        }
        self.confirm_leadership();
        self.step_down(now, self.term, None);
    }

    pub(super) fn time_out_changes(&mut self, now: Time) {
        self.time_out_requested_change(now);
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let due = leader
            .membership_change
            .as_ref()
            .filter(|change| change.deadline <= now);
        let learner = due.and_then(|change| change.learner.clone());
        let answers = |id: &NodeId| self.is_answering(now, id);
        let obstacle = learner.and_then(|learner| self.promotion_obstacle(&learner, answers));
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        if let Some(change) = leader
            .membership_change
            .take_if(|change| change.deadline <= now)
            && let Some(request) = change.request
        {
            let reason = match change.learner {
                Some(id) => {
                    let why = obstacle.unwrap_or_else(|| format!("{id} did not catch up"));
                    format!("after {CATCH_UP_TIMEOUT:?} {id} stays a learner: {why}")
                }
                None => format!("not committed within {CATCH_UP_TIMEOUT:?}"),
            };
            self.reply(request, Reply::TimedOut { reason });
        }
        self.time_out_transfer(now);
    }

    /// Returns why `learner` cannot become a voter, although it keeps up.
    fn promotion_obstacle(
        &self,
        learner: &NodeId,
        answers: impl Fn(&NodeId) -> bool,
    ) -> Option<String> {
        if !answers(learner) {
            return Some(format!("{learner} does not answer"));
        }
        self.quorum_obstacle(learner, answers)
    }

    /// Returns an error if writes would depend on `learner` once it is a voter, because other voters do not respond.
    fn quorum_obstacle(
        &self,
        learner: &NodeId,
        answers: impl Fn(&NodeId) -> bool,
    ) -> Option<String> {
        let next = self.members.with_voter(learner);
        let silent = join_ids(&missing_voters(&next, Some(learner), answers)?);
        Some(format!(
            "no answer from {silent}, and nothing could be written without {learner}: \
            revive, resume or reconnect {silent} first"
        ))
    }

    /// Returns whether this leader has heard `id` within the election timeout.
    fn is_answering(&self, now: Time, id: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };
        let timeout = self.config.election_timeout;
        let is_heard = leader
            .last_contact(id)
            .is_some_and(|at| now - at <= timeout);
        *id == self.config.id || is_heard
    }

    /// Asks the voters that the change does not concern to respond, and begins it when enough of them have.
    fn check_remaining_voters(&mut self, now: Time, request: RequestId, change: MemberChange) {
        let (MemberChange::Add(id) | MemberChange::Remove(id)) = &change;
        let roll_call = self.call_roll(now, &self.members.without(id));
        if let RoleState::Leader(leader) = &mut self.state {
            leader.requested_change = Some(RequestedChange {
                request,
                change,
                roll_call,
            });
        }
        self.begin_requested_change(now);
    }

    /// Sends heartbeats to the other voters of `next`.
    fn call_roll(&mut self, now: Time, next: &Members) -> RollCall {
        let (seq, own) = (self.last_seq(), self.config.id.clone());
        let others = next.voters.iter().filter(|id| **id != own);
        self.send_heartbeats(others.cloned());
        // Voters with slow disks or links need more than one election timeout.
        let deadline = now + self.config.election_timeout * 4;
        RollCall { seq, deadline }
    }

    /// Returns whether `id` has responded to `roll_call`.
    fn answers_to(&self, roll_call: &RollCall, id: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };
        *id == self.config.id || leader.has_responded_since(id, roll_call.seq)
    }

    /// Begins the requested change if enough voters have responded.
    fn begin_requested_change(&mut self, now: Time) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let Some(requested) = &leader.requested_change else {
            return;
        };
        let answers = |id: &NodeId| self.answers_to(&requested.roll_call, id);
        if self.change_obstacle(&requested.change, answers).is_some() {
            return;
        }
        let (request, change) = (requested.request, requested.change.clone());
        if let RoleState::Leader(leader) = &mut self.state {
            leader.requested_change = None;
        }
        let (members, learner) = match change {
            MemberChange::Add(id) => (self.members.with_learner(&id), Some(id)),
            MemberChange::Remove(id) => (self.members.without(&id), None),
        };
        self.begin_change(now, request, members, learner);
    }

    fn time_out_requested_change(&mut self, now: Time) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let is_over = |requested: &mut RequestedChange| requested.roll_call.deadline <= now;
        if let Some(requested) = leader.requested_change.take_if(is_over) {
            let answers = |id: &NodeId| self.answers_to(&requested.roll_call, id);
            let obstacle = self.change_obstacle(&requested.change, answers);
            let reason = obstacle.unwrap_or_else(|| "the voters answered too late".to_owned());
            self.reply(requested.request, denied(reason));
        }
    }
}

/// Returns the voters of `next` that do not respond, if the others are no majority. `learner`, the next voter, does
/// not count: writes must not depend on it, unless all others respond.
fn missing_voters(
    next: &Members,
    learner: Option<&NodeId>,
    answers: impl Fn(&NodeId) -> bool,
) -> Option<Vec<NodeId>> {
    let others = next.voters.iter().filter(|id| Some(*id) != learner);
    let (answering, silent): (Vec<&NodeId>, Vec<&NodeId>) = others.partition(|id| answers(id));
    let is_blocked = !silent.is_empty() && answering.len() < next.majority();
    is_blocked.then(|| silent.into_iter().cloned().collect())
}

/// Returns the error for a removal that must wait for `silent`.
fn removal_obstacle(id: &NodeId, silent: &[NodeId]) -> String {
    let silent = join_ids(silent);
    format!(
        "without {id} the nodes that answer would be no majority, and nothing could be written: \
        revive, resume or reconnect {silent} first"
    )
}

fn join_ids(ids: &[NodeId]) -> String {
    let names: Vec<&str> = ids.iter().map(NodeId::as_str).collect();
    names.join(", ")
}

/// A transfer of leadership that is under way.
#[derive(Debug, Clone)]
pub(crate) struct LeadershipTransfer {
    pub(super) request: RequestId,
    to: NodeId,
    pub(super) deadline: Time,
    sent: bool,
}

impl LeaderState {
    /// Returns the node that is to lead next.
    pub(super) fn transfer_target(&self) -> Option<&NodeId> {
        self.leadership_transfer
            .as_ref()
            .map(|transfer| &transfer.to)
    }
}

impl Node {
    pub(super) fn transfer(&mut self, now: Time, request: RequestId, to: Option<NodeId>) {
        if self.config.mode.election != Election::Raft {
            return self.reply(request, Reply::Unsupported);
        }
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };
        if leader.leadership_transfer.is_some() {
            let rejection = Rejection::NotYet;
            let reason = "the leadership is being handed over already".to_owned();
            return self.reply(request, Reply::Rejected { rejection, reason });
        }
        if to.as_ref() == Some(&self.config.id) {
            return self.reply(request, Reply::Completed);
        }
        let to = match self.successor(now, to) {
            Ok(to) => to,
            Err(reason) => return self.reply(request, denied(reason)),
        };
        let deadline = now + self.config.election_timeout;
        if let RoleState::Leader(leader) = &mut self.state {
            leader.leadership_transfer = Some(LeadershipTransfer {
                request,
                to: to.clone(),
                deadline,
                sent: false,
            });
        }
        self.send_timeout_now(now, &to);
    }

    /// Returns `wanted`, if it is a voter that responds. By default, returns the responding voter with the most
    /// entries.
    pub(super) fn successor(&self, now: Time, wanted: Option<NodeId>) -> Result<NodeId, String> {
        let mut answering = self.answering_voters(now);
        match wanted {
            Some(id) if !self.members.is_voter(&id) => Err(format!("{id} is no voter")),
            Some(id) if !answering.any(|other| *other == id) => {
                Err(format!("{id} does not answer its leader"))
            }
            Some(id) => Ok(id),
            None => {
                let best = answering.max_by_key(|id| self.succession_rank(id));
                let best = best.cloned();
                best.ok_or_else(|| "no other voter answers".to_owned())
            }
        }
    }

    /// Returns the other voters that this leader has heard within the election timeout.
    pub(super) fn answering_voters(&self, now: Time) -> impl Iterator<Item = &NodeId> {
        let timeout = self.config.election_timeout;
        self.other_voters().filter(move |id| match &self.state {
            RoleState::Leader(leader) => {
                leader.last_contact(id).is_some_and(|at| now - at < timeout)
            }
            _ => false,
        })
    }

    /// Ranks the possible successors of this leader: by their entries, and among equals the next id comes first. So
    /// each node leads once if several hand over in a row.
    pub(super) fn succession_rank<'a>(&self, id: &'a NodeId) -> impl Ord + use<'a> {
        let match_index = match &self.state {
            RoleState::Leader(leader) => leader.match_index(id),
            _ => 0,
        };
        (match_index, Reverse((*id < self.config.id, id)))
    }

    /// Tells the successor to start an election, once it has the whole log.
    pub(super) fn send_timeout_now(&mut self, now: Time, from: &NodeId) {
        let handovers = self.handovers.recent(now, self.config.election_timeout);
        let last = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let has_all = leader.match_index(from) >= last;
        if let Some(transfer) = &mut leader.leadership_transfer
            && transfer.to == *from
            && !transfer.sent
            && (has_all || is_active(Mutant::TransferWithoutCatchUp))
        {
            transfer.sent = true;
            self.send(from.clone(), Body::TimeoutNow { handovers });
        }
    }

    pub(super) fn time_out_transfer(&mut self, now: Time) {
        let timeout = self.config.election_timeout;
        if let RoleState::Leader(leader) = &mut self.state
            && let Some(transfer) = leader
                .leadership_transfer
                .take_if(|transfer| transfer.deadline <= now)
        {
            let reason = format!("{} did not take over within {timeout:?}", transfer.to);
            self.reply(transfer.request, denied(reason));
        }
    }

    /// Starts an election at once, without pre-vote, because the leader asked for it.
    pub(super) fn on_timeout_now(&mut self, now: Time, handovers: u32) {
        self.handovers.record(now, handovers);
        let can_vote = self.members.is_voter(&self.config.id) && !self.recovering;
        if self.config.mode.election == Election::Raft && can_vote {
            self.ask_for_votes(now, true);
        }
    }
}

fn denied(reason: String) -> Reply {
    let rejection = Rejection::Denied;
    Reply::Rejected { rejection, reason }
}
