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
//! leader before its first heartbeat. So elections can fail on slow disks. After each failed election a node doubles
//! its timeouts, up to eight times T ([`Backoff`]). If a sync takes T, one or two elections fail before a leader is
//! elected. If it takes longer than two or three times T, the cluster needs a longer T.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{Election, EntryId, NodeId, Term, Time};
use crate::replica::protocol::follower::NO_SEQ;
use crate::replica::protocol::message::{Body, Data, Header, Message, MessageKind};
use crate::replica::protocol::node::{Node, RoleState};

mod bully;
mod lowest_id;
mod raft;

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
        for those in [&mut self.granted, &mut self.higher] {
            if those.remove(address) {
                those.insert(id.clone());
            }
        }
    }
}

/// Counts elections in a row that brought no leader, to make timeouts longer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backoff {
    failed: u32,
    /// The last term that was counted, or that has a leader.
    counted: Term,
    /// The last term with a leader, and since when it has been heard without a long pause.
    led: (Term, Time),
    /// When a leader was last heard.
    heard: Time,
}

impl Backoff {
    /// Starts with the term on disk. It does not count as failed, since its outcome is not known.
    pub(super) fn new(term: Term) -> Backoff {
        Backoff {
            failed: 0,
            counted: term,
            led: (0, Time::ZERO),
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

impl Node {
    /// Returns how long to wait for a leader. In `raft` the time is random, so that candidates rarely compete (§3.4).
    pub(super) fn draw_election_timeout(&mut self) -> Duration {
        let timeout = self.backed_off_timeout();
        let is_random = self.config.raft_options.random_timeout;
        match self.config.mode.election {
            Election::Raft if is_random => {
                let range = match is_active(Mutant::JitterInMillis) {
                    true => timeout.as_millis(),
                    false => timeout.as_nanos(),
                };
                let extra = self.rng.below(range.min(u64::MAX.into()) as u64);
                timeout + Duration::from_nanos(extra)
            }
            Election::Raft | Election::LowestId | Election::Bully => timeout,
        }
    }

    /// Returns the election timeout, made longer by failed elections.
    pub(super) fn backed_off_timeout(&self) -> Duration {
        self.config.election_timeout * (1 << self.backoff.failed.min(MOST_DOUBLINGS))
    }

    /// Returns how long a `lowest-id` or `bully` candidate waits for responses.
    fn response_timeout(&self) -> Duration {
        self.backed_off_timeout() * 2 / 3
    }

    /// Returns the first election timeout in a new cluster. It grows with the node's rank, so the node that should
    /// lead is the only candidate at first.
    pub(super) fn first_election_wait(&self) -> Duration {
        let others = self
            .config
            .members
            .iter()
            .filter(|id| **id != self.config.id);
        let rank = others.filter(|id| self.outranks(id, self.data())).count();
        FIRST_ELECTION_STEP * rank as u32
    }

    /// Records that the leader of `term` was heard; a leader records a response from a follower.
    ///
    /// Timeouts return to normal once one leader has lasted for 2T without long pauses. A shorter time is not enough:
    /// on slow disks, the first leaders are soon replaced by candidates that waited too briefly.
    pub(super) fn record_leader_contact(&mut self, now: Time, term: Term) {
        let timeout = self.config.election_timeout;
        let backoff = &mut self.backoff;
        backoff.counted = backoff.counted.max(term);
        let paused = now - backoff.heard > timeout * 2 / 3;
        backoff.heard = now;
        match backoff.led {
            (led, since) if led == term && !paused => {
                if now - since >= timeout * 2 {
                    backoff.failed = 0;
                }
            }
            _ => backoff.led = (term, now),
        }
    }

    /// Returns whether `other`, which holds `data`, should lead rather than this node. More data comes first, then the
    /// id. In `raft` only the order of the first election depends on this.
    pub(super) fn outranks(&self, other: &NodeId, data: Data) -> bool {
        let by_id = match self.config.mode.election {
            Election::LowestId | Election::Raft => *other < self.config.id,
            Election::Bully => *other > self.config.id,
        };
        let own = self.data();
        data > own || (data == own && by_id)
    }

    /// Becomes a candidate, because no leader was heard. In a new cluster (`new_cluster`) that is expected and not
    /// reported.
    pub(super) fn start_election(&mut self, now: Time, new_cluster: bool) {
        let is_raft = self.config.mode.election == Election::Raft;
        let is_candidate = self.is_voter() || self.is_being_removed();
        let cannot_lead = is_raft && (self.recovering || self.lacks_data() || !is_candidate);
        if cannot_lead || self.defers(now) {
            return self.keep_waiting(now);
        }
        // This node voted in the current term, and no leader came of it.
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
            Election::Raft => self.ask_for_votes(now, false),
        }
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
        match &self.state {
            RoleState::Candidate(CandidateState::Poll(_)) => self.poll_timed_out(now),
            RoleState::Candidate(CandidateState::Campaign(_))
                if self.config.mode.election == Election::Bully =>
            {
                self.bully_campaign_timed_out(now);
            }
            // Votes were split or lost, so the candidate tries again (figure 3.1).
            RoleState::Candidate(CandidateState::Campaign(_)) => self.start_election(now, false),
            RoleState::NotStarted | RoleState::Follower { .. } | RoleState::Leader(_) => {}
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

    /// Returns whether a majority of the voters granted their vote.
    pub(super) fn is_elected(&self) -> bool {
        self.campaign().is_some_and(|campaign| {
            let counts = |id: &&NodeId| self.members.is_voter(id);
            campaign.granted.iter().filter(counts).count() >= self.members.majority()
        })
    }

    pub(in crate::replica::protocol) fn on_request_vote(
        &mut self,
        now: Time,
        from: NodeId,
        &Header { term, data, .. }: &Header,
        last: Option<EntryId>,
        transfer: bool,
    ) {
        match self.config.mode.election {
            Election::Raft => self.on_raft_vote_request(now, from, term, last.as_ref(), transfer),
            Election::Bully => {
                self.on_bully_vote_request(now, from, term, data.unwrap_or_default())
            }
            // This election has no votes.
            Election::LowestId => {}
        }
    }

    pub(super) fn send_vote_response(
        &mut self,
        now: Time,
        to: NodeId,
        term: Term,
        pre: bool,
        granted: bool,
    ) {
        let heard_ago = self.heard_ago(now);
        self.send(
            to,
            Body::VoteResponse {
                term,
                pre,
                granted,
                heard_ago,
            },
        );
    }

    pub(in crate::replica::protocol) fn on_vote_response(
        &mut self,
        now: Time,
        from: NodeId,
        response: &Header,
        (term, pre, granted): (Term, bool, bool),
        heard_ago: Option<Duration>,
    ) {
        let Some(campaign) = self.campaign() else {
            return;
        };
        // The response belongs to an earlier request.
        let is_earlier = campaign.term != term && !is_active(Mutant::StaleVoteCounts);
        let is_pre_vote = campaign.stage == Stage::PreVote;
        let is_other = is_pre_vote != pre && !is_active(Mutant::PreVoteCountsAsVote);
        if is_earlier || is_other {
            return;
        }
        match campaign.stage {
            Stage::PreVote | Stage::Vote => self.count_vote(now, from, response.term, granted),
            Stage::Bully => self.on_bully_vote_response(now, from, response, granted, heard_ago),
        }
    }
}
