//! `raft`: a majority of the voters elects the leader (§3.4).
//!
//! - **One vote for each term.** The first suitable candidate that asks gets it. So a term has at most one winner.
//! - **Election restriction (§3.6.1).** A candidate gets votes only from nodes whose logs are no newer than its
//!   own. A committed entry is on a majority of the disks, so every winner has it.
//! - **Pre-vote (§9.6).** A candidate first asks whether it could win, and increments its term only then. So a node
//!   that was isolated does not depose a healthy leader when it returns.
//! - **Disruptive servers (§4.2.3).** A voter that hears a leader ignores requests for votes, unless the leader itself
//!   asked for this election (§3.10).
//!
//! A node that lost its disk may have forgotten a vote, so it does not vote until it has recovered: see
//! [`rejoin`](crate::replica::protocol::rejoin).

use std::collections::BTreeSet;

use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{EntryId, NodeId, TERM_LIMIT, Term, Time};
use crate::replica::protocol::election::{Campaign, CandidateState, Stage};
use crate::replica::protocol::message::Body;
use crate::replica::protocol::node::{Node, RoleState};

impl Node {
    /// Asks whether this node could win an election, without a new term (§9.6).
    pub(super) fn ask_for_pre_votes(&mut self, now: Time) {
        let term = self.term + 1;
        self.leader = None;
        self.start_campaign(now, Stage::PreVote, term);
        let last = self.log.last();
        self.ask_voters(term, &Body::PreVote { last });
        self.advance_if_elected(now);
    }

    /// Responds to a pre-vote. A granted pre-vote changes nothing: in particular it does not restart this node's
    /// election timeout.
    pub(in crate::replica::protocol) fn on_pre_vote(
        &mut self,
        now: Time,
        from: NodeId,
        term: Term,
        last: Option<EntryId>,
    ) {
        let granted = !self.recovering
            && term > self.term
            && (!self.hears_leader(now) || is_active(Mutant::PreVoteIgnoresLeader))
            && (self.is_up_to_date(last.as_ref(), self.log.last())
                || is_active(Mutant::PreVoteIgnoresLog));
        if granted && is_active(Mutant::GrantedPreVoteResetsTimer) {
            self.await_leader(now);
        }
        if term > self.term && is_active(Mutant::PreVoteChangesTerm) {
            self.adopt_higher_term(now, term);
        }
        self.send_vote_response(now, from, term, true, granted);
    }

    /// Starts an election in the next term, with this node's own vote and a new timeout (figure 3.1).
    pub(in crate::replica::protocol) fn ask_for_votes(&mut self, now: Time, transfer: bool) {
        let term = self.term + 1;
        if term >= TERM_LIMIT {
            return self.await_leader(now);
        }
        self.leader = None;
        let own = self.config.id.clone();
        (self.term, self.vote) = (term, None);
        self.vote_for(&own);
        self.start_campaign(now, Stage::Vote, term);
        let last = self.log.last();
        self.ask_voters(term, &Body::RequestVote { last, transfer });
        self.advance_if_elected(now);
    }

    fn start_campaign(&mut self, now: Time, stage: Stage, term: Term) {
        self.fail_forwarded_reads("no leader is known");
        let deadline = now + self.draw_election_timeout();
        self.state = RoleState::Candidate(CandidateState::Campaign(Campaign {
            stage,
            term,
            granted: BTreeSet::from([self.config.id.clone()]),
            higher: BTreeSet::new(),
            is_term_taken: false,
            deadline,
            votes_until: deadline,
        }));
    }

    /// Responds to a request for a vote. `transfer`: the leader itself asked for this election.
    pub(super) fn on_raft_vote_request(
        &mut self,
        now: Time,
        from: NodeId,
        term: Term,
        last: Option<&EntryId>,
        transfer: bool,
    ) {
        let is_guarded = self.config.raft_options.check_quorum && self.hears_leader(now);
        if is_guarded && !transfer {
            return self.send_vote_response(now, from, term, false, false);
        }
        let binding = self.last_entry_that_binds(&from, term);
        if term > self.term {
            self.adopt_higher_term(now, term);
        }
        let is_free = |vote: &NodeId| {
            *vote == from || (*vote == self.config.id && is_active(Mutant::SteppingDownClearsVote))
        };
        let can_vote = self.vote.as_ref().is_none_or(is_free) || is_active(Mutant::TwoVotesInATerm);
        let can_vote = can_vote || (transfer && is_active(Mutant::TransferredVoteUnchecked));
        let is_fresh = self.is_up_to_date(last, binding)
            || (transfer && is_active(Mutant::TransferWithoutCatchUp));
        let granted =
            term == self.term && can_vote && !self.is_leader() && !self.recovering && is_fresh;
        if granted {
            self.vote_for(&from);
            // The candidate gets an election timeout to lead.
            if !matches!(self.state, RoleState::NotStarted) {
                self.await_leader(now);
            }
        }
        self.send_vote_response(now, from, term, false, granted);
    }

    /// Returns whether a log that ends at `last` is at least as up-to-date as one that ends at `own`. The terms of these
    /// entries decide, and their indexes break a tie (§3.6.1).
    pub(in crate::replica::protocol) fn is_up_to_date(
        &self,
        last: Option<&EntryId>,
        own: Option<EntryId>,
    ) -> bool {
        let is_compacted = self.log.is_empty();
        let own = own.filter(|_| !(is_compacted && is_active(Mutant::SnapshotForgottenInVote)));
        let freshness = |id: Option<&EntryId>| match id {
            None => (0, 0),
            Some(id) if is_active(Mutant::VoteComparesLength) => (0, id.index),
            Some(id) if is_active(Mutant::VotesForShorterLog) => (id.term, 0),
            Some(id) => (id.term, id.index),
        };
        freshness(last) >= freshness(own.as_ref())
    }

    pub(super) fn count_vote(&mut self, now: Time, from: NodeId, term: Term, granted: bool) {
        if term > self.term && !granted {
            // Others are in a later term, so this election cannot be won.
            if !is_active(Mutant::RefusedCandidateKeepsTerm) {
                self.raise_term(term);
            }
            return self.await_leader(now);
        }
        if granted && let RoleState::Candidate(CandidateState::Campaign(campaign)) = &mut self.state
        {
            if !campaign.granted.insert(from) && is_active(Mutant::RepeatedVoteCounts) {
                let other = |id: &&NodeId| !campaign.granted.contains(*id);
                let other = self.members.voters.iter().find(other).cloned();
                campaign.granted.extend(other);
            }
            self.advance_if_elected(now);
        }
    }

    fn advance_if_elected(&mut self, now: Time) {
        if !self.is_elected() {
            return;
        }
        match self
            .campaign()
            .map(|campaign| (campaign.stage, campaign.term))
        {
            Some((Stage::PreVote, _)) => self.ask_for_votes(now, false),
            Some((Stage::Vote, term)) => self.become_leader(now, term),
            Some((Stage::Bully, _)) | None => {}
        }
    }
}
