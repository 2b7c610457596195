//! `bully`: the live node with the highest id leads, if a majority of the voters votes for it.
//!
//! A candidate asks all voters for their votes, in a term above all that it has seen. Nodes with lower ids grant them,
//! once for each term. Nodes with higher ids refuse and become candidates themselves. The candidate leads once it has
//! a majority, and each node with a higher id has voted, refused or is silent.
//!
//! - The candidate adopts its term only when it wins. So a node that cannot win does not increase the terms of others.
//! - A node with a higher id that returns follows the leader for one election timeout, copies its data, and then takes
//!   over.
//! - A silent node counts as dead after two thirds of an election timeout, even if elections have failed before. If
//!   the candidate waited longer, its voters could start elections of their own meanwhile.
//! - A voter gives its candidate an election timeout to lead. Meanwhile it does not vote for a lower id: such a late
//!   candidate cannot win, and would only take voters into a term that the winner does not know.
//! - A node that has restarted ranks by its last entry until it meets a leader, and a node that lost its disk ranks
//!   below all others until it has recovered: see [`rejoin`](crate::replica::protocol::rejoin).
//! - A leader may run although the others do not hear it. They elect another one, and the highest id would take over
//!   again at once, for ever. So a node that was replaced soon, twice in a row, lets the others lead first, each time
//!   for longer ([`Deference`]). It does not defer to nodes with less data, since these wait for it.
//!
//! **What can go wrong, by design:** voters do not compare logs when a leader dies. The highest id leads even if others
//! have newer writes. Those are truncated, and reported as lost.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::fact::Refusal;
use crate::base::types::{Election, EntryId, NodeId, TERM_LIMIT, Term, Time};
use crate::replica::protocol::election::{Campaign, CandidateState, Stage, VoteDecision};
use crate::replica::protocol::message::{Body, Data, Header};
use crate::replica::protocol::node::{Node, RoleState};

/// A leader that is replaced within so many election timeouts may not have been heard. Its followers wait up to eight
/// times as long as usual for it.
const SHORT_REIGN: u32 = 16;

/// How often the time of a [`Deference`] doubles at most. It then lasts 32 election timeouts.
const MOST_DOUBLINGS: u32 = 5;

/// Until when a node that was replaced while it ran lets nodes with lower ids lead.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deference {
    /// How often in a row this node led for a short time only.
    pub(crate) short_reigns: u32,
    until: Time,
}

impl Node {
    /// Records that this node, which has led since `began`, does not lead any more.
    pub(in crate::replica::protocol) fn record_reign(&mut self, now: Time, began: Time) {
        if self.config.mode.election != Election::Bully {
            return;
        }

        // The others heard a leader that lasted long.
        let timeout = self.config.election_timeout;
        if now - began > timeout * SHORT_REIGN {
            self.deference = Deference::default();
            return;
        }

        // The first time, the others may have elected another leader during a partition that is over.
        let short_reigns = self.deference.short_reigns + 1;
        let wait = match short_reigns {
            1 => Duration::ZERO,
            _ => timeout * (1 << short_reigns.min(MOST_DOUBLINGS)),
        };
        self.deference = Deference {
            short_reigns,
            until: now + wait,
        };
    }

    /// Returns whether this node lets nodes with lower ids lead.
    pub(crate) fn defers(&self, now: Time) -> bool {
        now < self.deference.until
    }

    /// Becomes a candidate, and waits for each node that ranks before this one.
    pub(super) fn start_bully_campaign(&mut self, now: Time) {
        // Any node may have more data than one that has restarted or lost its disk.
        let is_behind = !self.data().is_complete();
        let ranks_first = |id: &&NodeId| is_behind || **id > self.config.id;
        let higher = self.other_voters().filter(ranks_first).cloned().collect();

        self.request_bully_votes(now, higher);
    }

    /// Asks all voters for their votes. Waits for the nodes in `higher` to object.
    fn request_bully_votes(&mut self, now: Time, higher: BTreeSet<NodeId>) {
        // No node believes a term at the limit, so such an election cannot be won.
        let term = self.term + 1;
        if term >= TERM_LIMIT {
            return self.await_leader(now);
        }
        self.forget_leader();

        // Silent nodes count as dead after a fixed time. Votes may take longer, because disks may be slow.
        let objections_until = now + self.config.election_timeout * 2 / 3;
        let votes_until = now + self.response_timeout();
        let deadline = if higher.is_empty() {
            votes_until
        } else {
            objections_until
        };

        let campaign = Campaign {
            stage: Stage::Bully,
            term,
            granted: BTreeSet::from([self.config.id.clone()]),
            higher,
            is_term_taken: false,
            deadline,
            votes_until,
        };
        self.state = RoleState::Candidate(CandidateState::Campaign(campaign));

        let request = self.bully_vote_request();
        self.ask_voters(term, &request);

        // The only voter of a cluster is a majority by itself.
        self.lead_if_highest(now);
    }

    fn bully_vote_request(&self) -> Body {
        Body::RequestVote {
            last: self.log.last(),
            transfer: false,
        }
    }

    /// Returns the term for which this node is a candidate, if it is one.
    pub(in crate::replica::protocol) fn bully_campaign_term(&self) -> Option<Term> {
        let campaign = self.campaign()?;
        (campaign.stage == Stage::Bully).then_some(campaign.term)
    }

    /// Leads if a majority has voted for this candidate, and no node that ranks before it can still object.
    fn lead_if_highest(&mut self, now: Time) {
        let Some(campaign) = self.campaign() else {
            return;
        };
        if campaign.stage != Stage::Bully || !campaign.higher.is_empty() {
            return;
        }

        // No node ranks before this one, so it tries again at once in a later term. Only this node may do so: others
        // would depose the leader that was just elected.
        if campaign.is_term_taken {
            return self.request_bully_votes(now, BTreeSet::new());
        }

        // The candidate adopts its term only when it wins.
        if self.is_elected() {
            let term = campaign.term;
            let own_id = self.config.id.clone();
            self.raise_term(term);
            self.vote_for(&own_id);
            self.win_election(now, term);
        }
    }

    /// Counts silent nodes with higher ids as dead. If there is no majority by the end, gives up for now.
    pub(super) fn bully_campaign_timed_out(&mut self, now: Time) {
        if let Some(campaign) = self.campaign_mut() {
            campaign.higher.clear();
            campaign.deadline = campaign.votes_until;
        }
        self.lead_if_highest(now);

        if let Some(campaign) = self.campaign()
            && campaign.deadline <= now
        {
            self.backoff.failed += 1;
            self.await_leader(now);
        }
    }

    /// Stops waiting for `peer`, which is down.
    pub(super) fn rule_out_higher_id(&mut self, now: Time, peer: &NodeId) {
        if let Some(campaign) = self.campaign_mut()
            && campaign.higher.remove(peer)
        {
            self.lead_if_highest(now);
        }
    }

    /// Votes for `candidate`, which holds `data`, if it ranks before this node. Otherwise becomes a candidate itself,
    /// unless there is a leader.
    pub(super) fn on_bully_vote_request(
        &mut self,
        now: Time,
        candidate: NodeId,
        term: Term,
        data: Data,
    ) {
        // A node that defers lets any candidate lead that has as much data.
        let defers_to_it = self.defers(now) && data >= self.data();
        let ranks_first = self.outranks(&candidate, data) || defers_to_it;

        let hears_better = self.hears_better_than(now, &candidate, data);
        let awaits_better = self.awaits_better_than(&candidate, data);
        let has_vote = self.has_vote_for(&candidate, term);
        let granted = ranks_first && !hears_better && !awaits_better && has_vote;

        let decision = VoteDecision::vote(term, granted);
        let has_voted_in_term = term == self.term && self.vote.is_some();
        let objections = [
            (data < self.data(), Refusal::LessData),
            (!ranks_first, Refusal::HigherId),
            (hears_better, self.leader_refusal()),
            (
                awaits_better || (!has_vote && has_voted_in_term),
                Refusal::HasVoted,
            ),
            (!has_vote, Refusal::OldTerm),
        ];
        self.note_vote(&candidate, decision, &objections);

        if granted {
            self.grant_bully_vote(now, &candidate, term);
        }
        self.send_vote_response(now, candidate.clone(), decision);

        if !ranks_first {
            self.compete_with(now, candidate);
        }
    }

    /// Returns whether this node hears a leader that ranks before `candidate`.
    fn hears_better_than(&self, now: Time, candidate: &NodeId, data: Data) -> bool {
        self.hears_leader(now) && ranks_before(self.leader.as_ref(), candidate, data)
    }

    /// Returns whether this node waits for a candidate that ranks before `candidate`.
    fn awaits_better_than(&self, candidate: &NodeId, data: Data) -> bool {
        // A node with complete data votes only for nodes with complete data, so the candidate that it voted for has
        // them too.
        let awaits_complete = self.awaits_candidate() && self.data().is_complete();
        awaits_complete && ranks_before(self.vote.as_ref(), candidate, data)
    }

    /// Returns whether this node can still give its vote in `term` to `candidate`.
    fn has_vote_for(&self, candidate: &NodeId, term: Term) -> bool {
        // An earlier term is over, and in a later one this node has not voted yet.
        if term != self.term {
            return term > self.term;
        }

        // Each node has one vote in a term, so a term has at most one winner.
        let vote_is_free = self.vote.as_ref().is_none_or(|vote| vote == candidate);

        // No node leads a term twice. A candidate that has led this one must have lost its disk since, or it would not
        // ask again.
        let is_its_entry = |entry: EntryId| entry.term == term && entry.leader == *candidate;
        let wrote_last_entry = self.log.last().is_some_and(is_its_entry);
        let has_led_term = self.leader.as_ref() == Some(candidate) || wrote_last_entry;

        vote_is_free && !has_led_term && !self.is_leader()
    }

    /// Votes for `candidate` in `term`, and waits for it to lead.
    fn grant_bully_vote(&mut self, now: Time, candidate: &NodeId, term: Term) {
        self.raise_term(term);
        self.vote_for(candidate);

        if self.is_leader() {
            let leader = Some(candidate.clone());
            self.report(Event::SteppedDown { term, leader });
        }

        self.give_candidate_time(now);
        if let RoleState::Follower { has_voted, .. } = &mut self.state {
            *has_voted = true;
        }
    }

    /// Tries to lead in place of `candidate`, which ranks after this node.
    fn compete_with(&mut self, now: Time, candidate: NodeId) {
        // The lower candidate has not received this node's request, or heard a leader at that time. It gets the request
        // again.
        if let Some(campaign) = self.campaign()
            && campaign.stage == Stage::Bully
            && !campaign.granted.contains(&candidate)
        {
            let request = self.bully_vote_request();
            self.ask_voter(candidate, campaign.term, request);
        }

        // A new election would depose the leader, or the candidate that this node just voted for.
        let is_follower = matches!(self.state, RoleState::Follower { .. });
        if !is_follower || self.awaits_candidate() || self.hears_leader(now) {
            return;
        }

        // A candidate with less data waits for this node, so this node must not wait for the candidate.
        self.deference.until = now;

        let new_cluster = false;
        self.start_election(now, new_cluster);
    }

    /// Returns whether this node has voted and still gives its candidate time to lead.
    fn awaits_candidate(&self) -> bool {
        let has_voted = matches!(self.state, RoleState::Follower { has_voted, .. } if has_voted);
        has_voted && self.vote.is_some()
    }

    /// Counts the response of `voter` to this candidate's request.
    pub(super) fn on_bully_vote_response(
        &mut self,
        now: Time,
        voter: NodeId,
        response: &Header,
        granted: bool,
        heard_ago: Option<Duration>,
    ) {
        if !granted {
            return self.on_bully_refusal(now, voter, response, heard_ago);
        }

        if let Some(campaign) = self.campaign_mut() {
            campaign.higher.remove(&voter);
            campaign.granted.insert(voter);
        }
        self.lead_if_highest(now);
    }

    /// Gives up if `voter` or its leader should lead rather than this node. Otherwise the campaign goes on.
    fn on_bully_refusal(
        &mut self,
        now: Time,
        voter: NodeId,
        response: &Header,
        heard_ago: Option<Duration>,
    ) {
        // The next candidacy must be in a greater term than the voter's.
        self.raise_term(response.term);

        // The voter hears a better leader. If that leader can reach this node, its heartbeat comes soon. If not, this
        // node starts another election.
        let own_id = &self.config.id;
        let is_behind = !self.data().is_complete();
        let is_better = |leader: &NodeId| leader > own_id || (is_behind && leader != own_id);
        let heard_lately = heard_ago.is_some_and(|ago| ago < self.config.election_timeout);
        if heard_lately && response.leader.as_ref().is_some_and(is_better) {
            return self.await_leader(now);
        }

        // The voter itself should lead.
        if self.outranks(&voter, response.data.unwrap_or_default()) {
            self.report(Event::WaitingForLeader { leader: voter });
            return self.await_leader(now);
        }

        // The voter has already voted for another candidate in this term.
        if let Some(campaign) = self.campaign_mut() {
            campaign.is_term_taken |= response.term >= campaign.term;
            campaign.higher.remove(&voter);
            self.lead_if_highest(now);
        }
    }
}

/// Returns whether `other`, a node with complete data, should lead rather than `candidate`, which holds `data`.
fn ranks_before(other: Option<&NodeId>, candidate: &NodeId, data: Data) -> bool {
    other.is_some_and(|other| other > candidate || !data.is_complete())
}
