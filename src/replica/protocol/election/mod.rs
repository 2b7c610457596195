//! Elections: how a node finds out whether it should lead.
//!
//! A follower that hears no leader for an election timeout becomes a candidate (§3.4). What a candidate does depends on
//! the kind of election:
//!
//! | election | the candidate leads if |
//! |---|---|
//! | [`lowest_id`] | no node with a lower id responds |
//! | [`bully`] | a majority votes for it, and no node with a higher id responds |
//! | [`raft`] | a majority votes for it. Nodes vote only for candidates whose log is as up-to-date as their own |
//!
//! This file holds what they share: timeouts, and counting votes.
//!
//! # Timeouts
//!
//! All of them derive from the election timeout T, so a longer T serves slower links and disks.
//!
//! | who waits | how long |
//! |---|---|
//! | a follower, for its leader | T; in `raft` a random time between T and 2T |
//! | a `raft` candidate, for votes | the same |
//! | a `lowest-id` or `bully` candidate, for responses | two thirds of T |
//! | a follower, for its leader's response to a read | until the write timeout; it asks again after each T |
//!
//! In `raft` each node draws its timeout at random, so that one candidate usually asks before the others do (§3.4).
//!
//! A round trip may take half of T. A vote also needs three syncs: at the candidate, at each voter, and at the new
//! leader before its first heartbeat. So elections can fail on slow disks. After each failed election in which it voted,
//! a node doubles its timeouts, up to eight times T ([`Backoff`]). A failed pre-vote does not count. If a sync takes T,
//! one or two elections fail before a leader is elected. If it takes longer than two or three times T, the cluster
//! needs a longer T.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::fact::{Fact, Refusal};
use crate::base::event::message_outcome::Reason;
use crate::base::types::{Election, EntryId, NodeId, Term, Time};
use crate::replica::protocol::follower::NO_SEQ;
use crate::replica::protocol::message::{Body, Data, Header, Message, MessageKind};
use crate::replica::protocol::node::{Node, RoleState};

mod bully;
mod lowest_id;
pub(super) mod raft;

pub(crate) use bully::Deference;
pub(crate) use lowest_id::Poll;

/// The delay between the first candidacies of the nodes of a new cluster.
const FIRST_ELECTION_STEP: Duration = Duration::from_millis(10);

/// How often a node doubles its timeouts at most.
const MOST_DOUBLINGS: u32 = 3;

/// What a candidate is doing.
#[derive(Debug, Clone)]
pub(crate) enum CandidateState {
    /// `lowest-id`: it asks which nodes are alive.
    Poll(Poll),
    /// `raft` and `bully`: it asks for votes.
    Campaign(Campaign),
}

impl CandidateState {
    /// Returns when the candidate stops waiting for responses.
    pub(super) fn deadline(&self) -> Time {
        match self {
            CandidateState::Poll(poll) => poll.deadline,
            CandidateState::Campaign(campaign) => campaign.deadline,
        }
    }

    pub(super) fn rename(&mut self, address: &NodeId, id: &NodeId) {
        match self {
            CandidateState::Poll(poll) => poll.rename(address, id),
            CandidateState::Campaign(campaign) => campaign.rename(address, id),
        }
    }
}

/// A candidate's request for votes, and the responses so far.
#[derive(Debug, Clone)]
pub(crate) struct Campaign {
    pub(crate) stage: Stage,
    /// The term in which the candidate would lead.
    pub(crate) term: Term,
    /// Voters that granted their vote, including the candidate. In a set, repeated responses count once.
    pub(crate) granted: BTreeSet<NodeId>,
    /// `bully`: nodes that rank before the candidate and may still be alive.
    pub(crate) higher: BTreeSet<NodeId>,
    /// `bully`: a voter has voted for another candidate in this term, so the candidate must try a later one.
    pub(crate) is_term_taken: bool,
    pub(crate) deadline: Time,
    /// `bully`: votes count until then. Silent nodes with higher ids count as dead earlier.
    pub(crate) votes_until: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// `raft`: would the voters vote for this node? (§9.6)
    PreVote,
    /// `raft`: the voters are asked to vote.
    Vote,
    /// `bully`: the voters are asked to vote, and nodes with higher ids to object.
    Bully,
}

impl Campaign {
    pub(super) fn rename(&mut self, address: &NodeId, id: &NodeId) {
        for nodes in [&mut self.granted, &mut self.higher] {
            if nodes.remove(address) {
                nodes.insert(id.clone());
            }
        }
    }
}

/// What a voter decided about one request.
#[derive(Debug, Clone, Copy)]
pub(super) struct VoteDecision {
    /// The term in the request. The voter's own term may differ.
    pub(super) term: Term,
    /// Whether the request was a pre-vote.
    pub(super) pre: bool,
    pub(super) granted: bool,
}

impl VoteDecision {
    fn pre_vote(term: Term, granted: bool) -> VoteDecision {
        VoteDecision {
            term,
            pre: true,
            granted,
        }
    }

    fn vote(term: Term, granted: bool) -> VoteDecision {
        VoteDecision {
            term,
            pre: false,
            granted,
        }
    }

    fn refusal(term: Term) -> VoteDecision {
        VoteDecision {
            term,
            pre: false,
            granted: false,
        }
    }
}

/// Counts elections in a row that brought no leader, to make timeouts longer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backoff {
    failed: u32,
    /// The last term that was counted, or that has a leader.
    counted: Term,
    /// The last term with a leader.
    led_term: Term,
    /// Since when the leader of `led_term` has been heard without a long pause.
    led_since: Time,
    /// When a leader was last heard.
    heard: Time,
}

impl Backoff {
    /// Starts with the term on disk. It does not count as failed, since its outcome is not known.
    pub(super) fn new(term: Term) -> Backoff {
        Backoff {
            failed: 0,
            counted: term,
            led_term: 0,
            led_since: Time::ZERO,
            heard: Time::ZERO,
        }
    }

    /// Records that the election of `term` brought no leader.
    fn fail(&mut self, term: Term) {
        if term > self.counted {
            self.failed += 1;
            self.counted = term;
        }
    }
}

// From a follower to a candidate.
impl Node {
    /// Becomes a candidate, because no leader was heard (§3.4). In a new cluster (`new_cluster`) that is expected and
    /// not reported.
    pub(super) fn start_election(&mut self, now: Time, new_cluster: bool) {
        if !self.may_become_candidate(now) {
            return self.keep_waiting(now);
        }

        // This node voted in the current term, and no leader came of it. So the next election gets more time.
        if self.vote.is_some() && self.leader.is_none() {
            self.backoff.fail(self.term);
        }

        self.is_new_cluster = new_cluster;
        if !new_cluster {
            self.report(Event::ElectionStarted { term: self.term });
        }

        match self.config.mode.election {
            Election::LowestId => self.start_poll(now),
            Election::Bully => self.start_bully_campaign(now),
            Election::Raft if self.config.raft_options.pre_vote => self.ask_for_pre_votes(now),
            Election::Raft => {
                let transfer = false;
                self.ask_for_votes(now, transfer);
            }
        }
    }

    fn may_become_candidate(&self, now: Time) -> bool {
        if self.defers(now) {
            return false;
        }
        if self.config.mode.election != Election::Raft {
            return true;
        }

        // A learner never leads. A voter that is being removed may be needed to commit its own removal (§4.2.2).
        let is_eligible = self.is_voter() || self.is_being_removed();

        // A node without the data of its cluster must copy it first.
        let has_data = !self.recovering && !self.lacks_data();

        is_eligible && has_data
    }

    /// Waits another election timeout as a follower, because this node must not become a candidate.
    fn keep_waiting(&mut self, now: Time) {
        let deadline = now + self.draw_election_timeout();
        self.state = RoleState::Follower {
            deadline,
            new_cluster: false,
            has_voted: false,
        };
    }

    /// Ends the wait for responses.
    pub(super) fn campaign_timed_out(&mut self, now: Time) {
        let RoleState::Candidate(candidate) = &self.state else {
            return;
        };
        let is_bully = self.config.mode.election == Election::Bully;

        match candidate {
            CandidateState::Poll(_) => self.poll_timed_out(now),
            CandidateState::Campaign(_) if is_bully => self.bully_campaign_timed_out(now),

            // Votes were split or lost, so the candidate tries again (figure 3.1).
            CandidateState::Campaign(_) => {
                let new_cluster = false;
                self.start_election(now, new_cluster);
            }
        }
    }

    /// Treats a refused connection as a response: the peer is down.
    pub(super) fn candidate_connection_refused(
        &mut self,
        now: Time,
        peer: &NodeId,
        message: MessageKind,
    ) {
        self.ping_refused(now, peer, message);

        if message == MessageKind::RequestVote && self.config.mode.election == Election::Bully {
            self.rule_out_higher_id(now, peer);
        }
    }

    /// Returns whether `other`, which holds `data`, should lead rather than this node. In `raft` only the order of the
    /// first election depends on this.
    pub(super) fn outranks(&self, other: &NodeId, data: Data) -> bool {
        // More data comes first.
        let own_data = self.data();
        if data != own_data {
            return data > own_data;
        }

        // With equal data, the id decides.
        match self.config.mode.election {
            Election::LowestId | Election::Raft => *other < self.config.id,
            Election::Bully => *other > self.config.id,
        }
    }
}

// Votes, in `raft` and `bully`.
impl Node {
    pub(super) fn campaign(&self) -> Option<&Campaign> {
        match &self.state {
            RoleState::Candidate(CandidateState::Campaign(campaign)) => Some(campaign),
            _ => None,
        }
    }

    pub(super) fn campaign_mut(&mut self) -> Option<&mut Campaign> {
        match &mut self.state {
            RoleState::Candidate(CandidateState::Campaign(campaign)) => Some(campaign),
            _ => None,
        }
    }

    /// Asks all other voters for their votes in `term`.
    fn ask_voters(&mut self, term: Term, request: &Body) {
        let pre = matches!(request, Body::PreVote { .. });
        self.note(Fact::Request { term, pre });

        let voters: Vec<NodeId> = self.other_voters().cloned().collect();
        for voter in voters {
            self.ask_voter(voter, term, request.clone());
        }
    }

    fn ask_voter(&mut self, voter: NodeId, term: Term, body: Body) {
        // A candidate for a pre-vote or in `bully` does not adopt the term before it wins.
        let header = Header {
            term,
            ..self.header(&voter, NO_SEQ)
        };
        self.out.messages.push((voter, Message { header, body }));
    }

    /// Passes a request for a vote to the cluster's kind of election.
    pub(super) fn on_request_vote(
        &mut self,
        now: Time,
        candidate: NodeId,
        request: &Header,
        last: Option<EntryId>,
        transfer: bool,
    ) {
        let term = request.term;

        match self.config.mode.election {
            Election::Raft => {
                self.on_raft_vote_request(now, candidate, term, last.as_ref(), transfer)
            }
            Election::Bully => {
                let data = request.data.unwrap_or_default();
                self.on_bully_vote_request(now, candidate, term, data);
            }
            // This election has no votes.
            Election::LowestId => {}
        }
    }

    /// Restarts the election timeout after a vote, so that the candidate has this long to lead (figure 3.1).
    fn give_candidate_time(&mut self, now: Time) {
        // A node that has not started has no timeout.
        if !matches!(self.state, RoleState::NotStarted) {
            self.await_leader(now);
        }
    }

    /// Notes this node's answer to `candidate`. `objections` are all reasons to refuse, each with whether it applies. The
    /// note names the first that does.
    fn note_vote(
        &mut self,
        candidate: &NodeId,
        decision: VoteDecision,
        objections: &[(bool, Refusal)],
    ) {
        let refusal = objections
            .iter()
            .find_map(|(applies, reason)| applies.then_some(*reason));

        self.note(Fact::Vote {
            candidate: candidate.clone(),
            term: decision.term,
            pre: decision.pre,
            refusal,
        });
    }

    /// Returns why this node, which hears a leader, refuses its vote.
    fn leader_refusal(&self) -> Refusal {
        if self.is_leader() {
            Refusal::Leads
        } else {
            Refusal::HearsLeader
        }
    }

    /// Leads `term`, in which a majority has voted for this node.
    fn win_election(&mut self, now: Time, term: Term) {
        self.note(Fact::Majority {
            votes: self.counted_votes(),
            of: self.members.voters.len(),
        });
        self.become_leader(now, term);
    }

    fn send_vote_response(&mut self, now: Time, candidate: NodeId, decision: VoteDecision) {
        let response = Body::VoteResponse {
            term: decision.term,
            pre: decision.pre,
            granted: decision.granted,
            heard_ago: self.heard_ago(now),
        };
        self.send(candidate, response);
    }

    /// Passes a voter's decision to the present campaign, if it belongs to that.
    pub(super) fn on_vote_response(
        &mut self,
        now: Time,
        voter: NodeId,
        response: &Header,
        decision: VoteDecision,
        heard_ago: Option<Duration>,
    ) {
        // The election is over: this node has won it or given up.
        let Some(campaign) = self.campaign() else {
            return self.note_ignored_response(decision.term, Reason::NotCandidate);
        };

        // A vote is valid in one term only (§3.4), so a response to an earlier request does not count.
        if decision.term != campaign.term {
            return self.note_ignored_response(decision.term, Reason::NotAwaited);
        }

        // A pre-vote and the vote after it name the same term, but a pre-vote promises nothing (§9.6).
        let awaits_pre_votes = campaign.stage == Stage::PreVote;
        if decision.pre != awaits_pre_votes {
            return self.note_declined(Reason::NotAwaited);
        }

        let stage = campaign.stage;
        let granted = decision.granted;
        if granted && campaign.granted.contains(&voter) {
            self.note_declined(Reason::RepeatedVote);
        }

        match stage {
            Stage::PreVote | Stage::Vote => self.count_vote(now, voter, response.term, granted),
            Stage::Bully => self.on_bully_vote_response(now, voter, response, granted, heard_ago),
        }
    }

    /// Returns whether a majority of the voters granted their vote (§3.4).
    pub(super) fn is_elected(&self) -> bool {
        self.counted_votes() >= self.members.majority()
    }

    fn counted_votes(&self) -> usize {
        let Some(campaign) = self.campaign() else {
            return 0;
        };

        // Only voters count. A candidate that is being removed does not count its own vote (§4.2.2).
        let is_voter = |id: &&NodeId| self.members.is_voter(id);
        campaign.granted.iter().filter(is_voter).count()
    }
}

// Timeouts.
impl Node {
    /// Returns how long to wait for a leader.
    pub(super) fn draw_election_timeout(&mut self) -> Duration {
        let timeout = self.backed_off_timeout();

        let is_raft = self.config.mode.election == Election::Raft;
        let is_random = is_raft && self.config.raft_options.random_timeout;
        if !is_random {
            return timeout;
        }

        // Each node waits between one and two timeouts, so that candidates rarely compete (§3.4).
        let range = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        let extra = Duration::from_nanos(self.rng.below(range));
        timeout + extra
    }

    /// Returns the election timeout, made longer by failed elections.
    pub(super) fn backed_off_timeout(&self) -> Duration {
        let doublings = self.backoff.failed.min(MOST_DOUBLINGS);
        self.config.election_timeout * (1 << doublings)
    }

    /// Returns how long a `lowest-id` or `bully` candidate waits for responses.
    fn response_timeout(&self) -> Duration {
        self.backed_off_timeout() * 2 / 3
    }

    /// Returns the first election timeout in a new cluster. It grows with the node's rank, so the node that should
    /// lead is the only candidate at first.
    pub(super) fn first_election_wait(&self) -> Duration {
        let ranks_first = |id: &&NodeId| **id != self.config.id && self.outranks(id, self.data());
        let rank = self.config.members.iter().filter(ranks_first).count();

        FIRST_ELECTION_STEP * rank as u32
    }

    /// Records that the leader of `term` was heard; a leader records a response from a follower.
    pub(super) fn record_leader_contact(&mut self, now: Time, term: Term) {
        let timeout = self.config.election_timeout;
        let backoff = &mut self.backoff;

        // This term has a leader, so its election did not fail.
        backoff.counted = backoff.counted.max(term);

        // With a new leader, or after a long pause, the time that the leader has lasted begins again.
        let was_paused = now - backoff.heard > timeout * 2 / 3;
        backoff.heard = now;
        if term != backoff.led_term || was_paused {
            backoff.led_term = term;
            backoff.led_since = now;
            return;
        }

        // Timeouts return to normal once one leader has lasted for 2T. A shorter time is not enough: on slow disks, the
        // first leaders are soon replaced by candidates that waited too briefly.
        if now - backoff.led_since >= timeout * 2 {
            backoff.failed = 0;
        }
    }
}
