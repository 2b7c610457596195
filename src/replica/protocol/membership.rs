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
use std::time::Duration;

use crate::base::event::Event;
use crate::base::rules::Rule;
use crate::base::types::{Election, Index, Members, NodeId, Time};
use crate::replica::kv::Command;
use crate::replica::protocol::api::{MemberChange, Rejection, Reply, RequestId};
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::message::Body;
use crate::replica::protocol::node::{Node, RoleState};

/// How long a new node may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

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

// The members that are in force.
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
        if changed_at <= self.commit {
            return false;
        }

        let before = self.log.members_upto(changed_at - 1);
        let before = before.unwrap_or(&self.config.members);
        before.is_voter(&self.config.id) && !self.is_voter()
    }

    /// Puts the newest members in the log into force, committed or not (§4.1).
    pub(super) fn update_members(&mut self) {
        // In the other elections a node with an old log can lead, and would bring back the members of that time.
        let is_raft = self.config.mode.election == Election::Raft;
        let members = match self.log.members_upto(self.log.last_index()) {
            Some(members) if is_raft => Arc::new(members.clone()),
            _ => self.config.members.clone(),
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

    /// Appends `members` in a term of their own. This log is then the newest one, so the next leader has the entry.
    pub(super) fn force_members(&mut self, now: Time, members: Members) {
        self.adopt_higher_term(now, self.term + 1);
        self.vote_for(&self.config.id.clone());
        self.propose_members(members);
    }

    /// Appends an entry that names `members`, which puts them into force. Returns its index.
    fn propose_members(&mut self, members: Members) -> Index {
        let id = self.next_id();
        let index = id.index;
        let command = Command::Members(members);
        self.append_to_log(vec![Entry { id, command }]);
        index
    }
}

// A change, from the request to the reply.
impl Node {
    /// Handles a request to add or remove one node. [`Node::advance_membership_change`] takes the later steps.
    pub(super) fn change_members(&mut self, now: Time, request: RequestId, change: MemberChange) {
        if !self.config.mode.is_linearizable() {
            return self.reply(request, Reply::Unsupported);
        }
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };

        // Another node may hold a change of an earlier leader that this log lacks. Once an entry of this term is
        // committed, that change can never be committed.
        let has_committed_in_term = self.commit >= leader.first_index;
        if !has_committed_in_term {
            return self.reply(request, self.rejection_before_first_commit());
        }

        // After two changes at once, an old majority and a new one might share no node (§4.1).
        let is_changing = leader.membership_change.is_some() || leader.requested_change.is_some();
        let has_uncommitted_change = self.log.members_at() > self.commit;
        if is_changing || has_uncommitted_change {
            let reason = "another change of members is under way: try again when it is done";
            return self.reply(request, not_yet(reason.to_owned()));
        }

        if let Some(rejection) = self.rejection_of(now, &change) {
            return self.reply(request, rejection);
        }

        match &change {
            // No majority depends on a learner.
            MemberChange::Remove(id) if !self.members.is_voter(id) => {
                self.begin_change(now, request, change);
            }
            _ => self.check_remaining_voters(now, request, change),
        }
    }

    /// Without a no-op, waiting does not help: only a client's write can be the first commit of the term.
    fn rejection_before_first_commit(&self) -> Reply {
        let problem = "the leader has not committed anything in its term yet";

        if self.follows(Rule::NoOp) {
            not_yet(format!("{problem}: try again"))
        } else {
            denied(format!(
                "{problem}, and appends no no-op: write a key first"
            ))
        }
    }

    /// Returns the reply to a change that is done already, or that would leave no majority that responds.
    fn rejection_of(&self, now: Time, change: &MemberChange) -> Option<Reply> {
        let members = &self.members;
        match change {
            MemberChange::Add(id) if members.is_voter(id) => {
                return Some(already_done(format!("{id} is a member already")));
            }
            MemberChange::Remove(id) if !members.contains(id) => {
                return Some(already_done(format!("{id} is no member")));
            }
            MemberChange::Remove(id) if members.is_voter(id) && members.voters.len() == 1 => {
                return Some(denied(format!("{id} is the last voter")));
            }
            MemberChange::Add(_) | MemberChange::Remove(_) => {}
        }

        let answers = |id: &NodeId| self.is_answering(now, id);
        let obstacle = self.change_obstacle(change, answers)?;

        // A new leader has not heard from all voters yet.
        let is_new_leader = now - self.last_contact <= self.config.election_timeout;
        match change {
            MemberChange::Add(_) if is_new_leader => Some(not_yet(obstacle)),
            _ => Some(denied(obstacle)),
        }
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

        // The leader alone may be enough.
        self.begin_requested_change(now);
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

        if let RoleState::Leader(leader) = &mut self.state
            && let Some(requested) = leader.requested_change.take()
        {
            self.begin_change(now, requested.request, requested.change);
        }
    }

    /// Appends the first entry of a change. A removal needs no other, and a new node needs a second one to vote.
    fn begin_change(&mut self, now: Time, request: RequestId, change: MemberChange) {
        // A new node has an empty log. It starts as a learner, so that no commit waits for it (§4.2.1).
        let (members, learner) = match change {
            MemberChange::Add(id) => (self.members.with_learner(&id), Some(id)),
            MemberChange::Remove(id) => (self.members.without(&id), None),
        };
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

        // The entry is replicated and committed like a write, by a majority of the new members (§4.1).
        self.schedule_appends(now);
        self.advance_commit();
        self.advance_membership_change(now);
    }

    /// Continues the current change when its entry is committed: promotes the learner if it keeps up, or completes the
    /// change.
    pub(super) fn advance_membership_change(&mut self, now: Time) {
        self.begin_requested_change(now);

        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let Some(change) = &leader.membership_change else {
            // A removal of this node may have timed out, or an earlier leader began it.
            return self.step_down_if_removed(now);
        };

        // Each step waits until the entry of the step before it is committed (§4.1).
        if change.index > self.commit {
            return;
        }

        let Some(learner) = change.learner.clone() else {
            return self.complete_change(now);
        };

        // The learner first catches up. Then a roll call tests whether enough voters are alive.
        match change.roll_call.clone() {
            Some(roll_call) if now < roll_call.deadline => {
                self.promote_if_answered(now, &learner, &roll_call);
            }
            _ => self.call_roll_if_caught_up(now, &learner),
        }
    }

    /// Begins the roll call for the promotion of `learner`, once it keeps up with the leader.
    fn call_roll_if_caught_up(&mut self, now: Time, learner: &NodeId) {
        let Some(duration) = self.end_catch_up_round(now, learner) else {
            return;
        };

        // After a short round, the learner would not delay a majority for long (§4.2.1).
        if duration > self.config.election_timeout {
            return;
        }

        let roll_call = self.call_roll(now, &self.members.with_voter(learner));
        if let Some(change) = self.current_change_mut() {
            change.roll_call = Some(roll_call);
        }
    }

    /// Ends the learner's round if it has reached the goal, and begins the next one. Returns how long the round took.
    fn end_catch_up_round(&mut self, now: Time, learner: &NodeId) -> Option<Duration> {
        let RoleState::Leader(leader) = &mut self.state else {
            return None;
        };
        let match_index = leader.followers.get(learner)?.known_match_index()?;
        let round = &mut leader.membership_change.as_mut()?.round;

        if match_index < round.goal {
            return None;
        }

        let duration = now - round.began;
        *round = CatchUpRound {
            goal: self.commit,
            began: now,
        };
        Some(duration)
    }

    /// Appends the entry that makes `learner` a voter, if it and enough voters have responded to `roll_call`.
    fn promote_if_answered(&mut self, now: Time, learner: &NodeId, roll_call: &RollCall) {
        let answers = |id: &NodeId| self.answers_to(roll_call, id);
        if self.promotion_obstacle(learner, answers).is_some() {
            return;
        }

        // The change is complete when this second entry is committed.
        let index = self.propose_members(self.members.with_voter(learner));
        if let Some(change) = self.current_change_mut() {
            change.index = index;
            change.learner = None;
        }

        self.schedule_appends(now);
        self.advance_commit();
    }

    fn current_change_mut(&mut self) -> Option<&mut MembershipChange> {
        match &mut self.state {
            RoleState::Leader(leader) => leader.membership_change.as_mut(),
            _ => None,
        }
    }

    /// Replies to a change whose last entry is committed. The next change may begin from now on.
    fn complete_change(&mut self, now: Time) {
        let voters = self.members.voters.clone();
        self.report(Event::MembersChanged { voters });

        if let RoleState::Leader(leader) = &mut self.state
            && let Some(change) = leader.membership_change.take()
            && let Some(request) = change.request
        {
            self.reply(request, Reply::Completed);
        }

        self.step_down_if_removed(now);
    }

    /// Steps down if this leader was removed and the removal is committed (§4.2.2).
    fn step_down_if_removed(&mut self, now: Time) {
        let is_removed = !self.is_voter() && self.log.members_at() <= self.commit;
        if !is_removed {
            return;
        }

        // A last round of heartbeats tells the others that the removal is committed.
        self.confirm_leadership();
        self.step_down(now, self.term, None);
    }

    /// Ends the changes of members and the transfer of leadership that have taken too long.
    pub(super) fn time_out_changes(&mut self, now: Time) {
        self.time_out_requested_change(now);
        self.time_out_current_change(now);
        self.time_out_transfer(now);
    }

    /// Denies a change whose roll call is over. Nothing of it is in the log.
    fn time_out_requested_change(&mut self, now: Time) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let is_over = |requested: &mut RequestedChange| requested.roll_call.deadline <= now;
        let Some(requested) = leader.requested_change.take_if(is_over) else {
            return;
        };

        let answers = |id: &NodeId| self.answers_to(&requested.roll_call, id);
        let obstacle = self.change_obstacle(&requested.change, answers);
        let reason = obstacle.unwrap_or_else(|| "the voters answered too late".to_owned());
        self.reply(requested.request, denied(reason));
    }

    /// Stops waiting for a change that has begun. Its entries stay in the log.
    fn time_out_current_change(&mut self, now: Time) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let is_over = |change: &mut MembershipChange| change.deadline <= now;
        let Some(change) = leader.membership_change.take_if(is_over) else {
            return;
        };
        let Some(request) = change.request else {
            return;
        };

        let reason = match change.learner {
            Some(learner) => {
                let answers = |id: &NodeId| self.is_answering(now, id);
                let obstacle = self.promotion_obstacle(&learner, answers);
                let why = obstacle.unwrap_or_else(|| format!("{learner} did not catch up"));
                format!("after {CATCH_UP_TIMEOUT:?} {learner} stays a learner: {why}")
            }
            None => format!("not committed within {CATCH_UP_TIMEOUT:?}"),
        };
        self.reply(request, Reply::TimedOut { reason });
    }
}

// Whether a majority would respond after a change. `answers` tells which nodes count as alive.
impl Node {
    /// Sends heartbeats to the other voters of `next`.
    fn call_roll(&mut self, now: Time, next: &Members) -> RollCall {
        let seq = self.last_seq();

        let own = self.config.id.clone();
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

    /// Returns whether this leader has heard `id` within the election timeout.
    fn is_answering(&self, now: Time, id: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };

        let last_contact = leader.last_contact(id);
        let is_heard = last_contact.is_some_and(|at| now - at <= self.config.election_timeout);
        *id == self.config.id || is_heard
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
        let silent = missing_voters(&next, Some(learner), answers)?;

        let is_recovering = |id: &NodeId| {
            self.progress_of(id)
                .is_some_and(|progress| progress.recovery.is_some())
        };
        if let Some(id) = silent.iter().find(|id| is_recovering(id)) {
            return Some(format!(
                "{id} has lost its disk and does not vote yet, and nothing could be written without {learner}: \
                let {id} catch up first"
            ));
        }

        let silent = join_ids(&silent);
        Some(format!(
            "no answer from {silent}, and nothing could be written without {learner}: \
            revive, resume or reconnect {silent} first"
        ))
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
    /// The leader has sent `TimeoutNow`.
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

// A transfer of leadership.
impl Node {
    /// Handles a request to hand the leadership over to `to`, or by default to the best successor (§3.10).
    pub(super) fn transfer(&mut self, now: Time, request: RequestId, to: Option<NodeId>) {
        if self.config.mode.election != Election::Raft {
            return self.reply(request, Reply::Unsupported);
        }
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };

        if leader.leadership_transfer.is_some() {
            let reason = "the leadership is being handed over already";
            return self.reply(request, not_yet(reason.to_owned()));
        }
        if to.as_ref() == Some(&self.config.id) {
            return self.reply(request, Reply::Completed);
        }

        let successor = match self.successor(now, to) {
            Ok(successor) => successor,
            Err(reason) => return self.reply(request, denied(reason)),
        };

        // From now on the leader refuses writes, for at most one election timeout.
        if let RoleState::Leader(leader) = &mut self.state {
            leader.leadership_transfer = Some(LeadershipTransfer {
                request,
                to: successor.clone(),
                deadline: now + self.config.election_timeout,
                sent: false,
            });
        }

        // The successor may have the whole log already. Otherwise the leader checks again at each of its responses.
        self.send_timeout_now(now, &successor);
    }

    /// Returns `wanted`, if it is a voter that responds. By default, returns the responding voter with the most
    /// entries.
    pub(super) fn successor(&self, now: Time, wanted: Option<NodeId>) -> Result<NodeId, String> {
        let mut answering = self.answering_voters(now);

        let Some(wanted) = wanted else {
            let best = answering.max_by_key(|id| self.succession_rank(id)).cloned();
            return best.ok_or_else(|| "no other voter answers".to_owned());
        };

        if !self.members.is_voter(&wanted) {
            return Err(format!("{wanted} is no voter"));
        }
        if !answering.any(|id| *id == wanted) {
            return Err(format!("{wanted} does not answer its leader"));
        }
        Ok(wanted)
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

        // The ids after the leader's own come first, in ascending order. Then follow those before it.
        let is_before_leader = *id < self.config.id;
        (match_index, Reverse((is_before_leader, id)))
    }

    /// Tells the successor to start an election, once it has the whole log.
    pub(super) fn send_timeout_now(&mut self, now: Time, from: &NodeId) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        // With a shorter log, the successor might lose its election (§3.6.1).
        let has_whole_log = leader.match_index(from) >= self.log.last_index();

        let Some(transfer) = &mut leader.leadership_transfer else {
            return;
        };
        if transfer.to == *from && has_whole_log && !transfer.sent {
            transfer.sent = true;

            let handovers = self.handovers.recent(now, self.config.election_timeout);
            self.send(from.clone(), Body::TimeoutNow { handovers });
        }
    }

    /// Starts an election at once, without pre-vote, because the leader asked for it.
    pub(super) fn on_timeout_now(&mut self, now: Time, handovers: u32) {
        self.handovers.record(now, handovers);

        let can_vote = self.is_voter() && !self.recovering;
        if self.config.mode.election == Election::Raft && can_vote {
            // The request names the transfer, so that voters answer although they hear their leader (§4.2.3).
            let is_transfer = true;
            self.ask_for_votes(now, is_transfer);
        }
    }

    /// Ends a transfer whose successor has not taken over in time. The leader then accepts writes again (§3.10).
    pub(super) fn time_out_transfer(&mut self, now: Time) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let is_over = |transfer: &mut LeadershipTransfer| transfer.deadline <= now;
        let Some(transfer) = leader.leadership_transfer.take_if(is_over) else {
            return;
        };

        let timeout = self.config.election_timeout;
        let reason = format!("{} did not take over within {timeout:?}", transfer.to);
        self.reply(transfer.request, denied(reason));
    }
}

fn denied(reason: String) -> Reply {
    let rejection = Rejection::Denied;
    Reply::Rejected { rejection, reason }
}

fn not_yet(reason: String) -> Reply {
    let rejection = Rejection::NotYet;
    Reply::Rejected { rejection, reason }
}

fn already_done(reason: String) -> Reply {
    let rejection = Rejection::AlreadyDone;
    Reply::Rejected { rejection, reason }
}
