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
use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{Election, EntryId, NodeId, TERM_LIMIT, Term, Time};
use crate::replica::protocol::election::{Campaign, CandidateState, Stage};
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
        let timeout = self.config.election_timeout;
        if self.config.mode.election != Election::Bully {
            return;
        }
        if now - began > timeout * SHORT_REIGN {
            self.deference = Deference::default();
            return;
        }
        let short_reigns = self.deference.short_reigns + 1;
        // The first time, the others may have elected another leader during a partition that is over.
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
        let term = self.term + 1;
        if term >= TERM_LIMIT {
            return self.await_leader(now);
        }
        self.leader = None;
        self.fail_forwarded_reads("no leader is known");
        let timeout = match is_active(Mutant::BullyWaitsForTheDead) {
            true => self.config.write_timeout,
            false => self.config.election_timeout * 2 / 3,
        };
        // On slow disks, votes take longer.
        let votes_until = now + self.response_timeout().max(timeout);
        self.state = RoleState::Candidate(CandidateState::Campaign(Campaign {
            stage: Stage::Bully,
            term,
            granted: BTreeSet::from([self.config.id.clone()]),
            deadline: match higher.is_empty() {
                true => votes_until,
                false => now + timeout,
            },
            higher,
            is_term_taken: false,
            votes_until,
        }));
        let request = self.bully_vote_request();
        self.ask_voters(term, &request);
        self.lead_if_highest(now);
    }

    fn bully_vote_request(&self) -> Body {
        let (last, transfer) = (self.log.last(), false);
        Body::RequestVote { last, transfer }
    }

    /// Returns the term for which this node is a candidate, if it is one.
    pub(in crate::replica::protocol) fn bully_campaign_term(&self) -> Option<Term> {
        let campaign = self
            .campaign()
            .filter(|campaign| campaign.stage == Stage::Bully);
        campaign.map(|campaign| campaign.term)
    }

    fn lead_if_highest(&mut self, now: Time) {
        let Some(campaign) = self.campaign() else {
            return;
        };
        if campaign.stage != Stage::Bully || !campaign.higher.is_empty() {
            return;
        }
        let (term, is_taken) = (campaign.term, campaign.is_term_taken);
        let is_elected = self.is_elected() || is_active(Mutant::BullyLeadsWithoutMajority);
        if is_taken {
            // No node ranks before this one, so it tries again at once in a later term. Only this node may do so:
            // others would depose the leader that was just elected.
            self.request_bully_votes(now, BTreeSet::new());
        } else if is_elected {
            let own = self.config.id.clone();
            self.raise_term(term);
            self.vote_for(&own);
            self.become_leader(now, term);
        }
    }

    /// Counts silent nodes with higher ids as dead. If there is no majority by the end, gives up for now.
    pub(super) fn bully_campaign_timed_out(&mut self, now: Time) {
        if let Some(campaign) = self.campaign_mut() {
            campaign.higher.clear();
            campaign.deadline = campaign.votes_until;
        }
        self.lead_if_highest(now);
        if self
            .campaign()
            .is_some_and(|campaign| campaign.deadline <= now)
        {
            self.backoff.failed += 1;
            self.await_leader(now);
        }
    }

    /// Stops waiting for `peer`, which is down.
    pub(super) fn rule_out_higher_id(&mut self, now: Time, peer: &NodeId) {
        if self
            .campaign_mut()
            .is_some_and(|campaign| campaign.higher.remove(peer))
        {
            self.lead_if_highest(now);
        }
    }

    /// Votes for `from` if it ranks before this node. Otherwise becomes a candidate itself, unless there is a leader.
    pub(super) fn on_bully_vote_request(
        &mut self,
        now: Time,
        from: NodeId,
        term: Term,
        data: Data,
    ) {
        let ranks_first = self.outranks(&from, data) || (self.defers(now) && data >= self.data());
        let is_better = |leader: &NodeId| *leader > from || !data.is_complete();
        let hears_better = self.hears_leader(now) && self.leader.as_ref().is_some_and(is_better);
        // A node with complete data votes only for nodes with complete data, so the candidate that it voted for has
        // them too.
        let awaits_better = self.awaits_candidate()
            && self.data().is_complete()
            && self.vote.as_ref().is_some_and(is_better);
        let can_vote = term > self.term
            || (term == self.term && self.vote.as_ref().is_none_or(|vote| *vote == from))
            || (term == self.term && is_active(Mutant::TwoVotesInATerm));
        let leads_it = term == self.term && self.is_leader();
        // `from` has led this term already. It must have lost its disk since, or it would not ask again. No node leads
        // a term twice.
        let of_it = |id: EntryId| (id.term, id.leader) == (term, from.clone());
        let has_led_it = term == self.term
            && (self.leader.as_ref() == Some(&from) || self.log.last().is_some_and(of_it));
        let can_vote = can_vote && !has_led_it;
        let granted = ranks_first && !hears_better && !awaits_better && can_vote && !leads_it;
        if granted {
            self.raise_term(term);
            self.vote_for(&from);
            if self.is_leader() {
                let leader = Some(from.clone());
                self.report(Event::SteppedDown { term, leader });
            }
            if !matches!(self.state, RoleState::NotStarted) {
                self.await_leader(now);
            }
            if let RoleState::Follower { has_voted, .. } = &mut self.state {
                *has_voted = true;
            }
        }
        self.send_vote_response(now, from.clone(), term, false, granted);
        if !ranks_first
            && let Some(campaign_term) = self.bully_campaign_term()
            && self
                .campaign()
                .is_some_and(|campaign| !campaign.granted.contains(&from))
        {
            // The lower candidate has not received this node's request, or heard a leader at that time. It gets the
            // request again.
            let request = self.bully_vote_request();
            self.ask_voter(from.clone(), campaign_term, request);
        }
        // A new election would depose the candidate that this node just voted for.
        let is_idle = matches!(self.state, RoleState::Follower { .. }) && !self.awaits_candidate();
        if !ranks_first && is_idle && !self.hears_leader(now) {
            // A candidate with less data waits for this node, so this node must not wait for the candidate.
            self.deference.until = now;
            self.start_election(now, false);
        }
    }

    /// Returns whether this node has voted and still gives its candidate time to lead.
    fn awaits_candidate(&self) -> bool {
        let has_voted = matches!(self.state, RoleState::Follower { has_voted, .. } if has_voted);
        has_voted && self.vote.is_some()
    }

    pub(super) fn on_bully_vote_response(
        &mut self,
        now: Time,
        from: NodeId,
        response: &Header,
        granted: bool,
        heard_ago: Option<Duration>,
    ) {
        let timeout = self.config.election_timeout;
        let heard_lately = heard_ago.is_some_and(|ago| ago < timeout);
        let own = self.config.id.clone();
        let campaign_term = self.campaign().map_or(0, |campaign| campaign.term);
        if granted {
            if let Some(campaign) = self.campaign_mut() {
                campaign.higher.remove(&from);
                campaign.granted.insert(from);
            }
            return self.lead_if_highest(now);
        }
        let is_behind = !self.data().is_complete();
        let is_better = |leader: &NodeId| *leader > own || (is_behind && *leader != own);
        let is_led = heard_lately && response.leader.as_ref().is_some_and(is_better);
        // The next candidacy must be in a greater term than the voter's.
        self.raise_term(response.term);
        if is_led {
            // If the leader can reach this node, its heartbeat comes soon. If not, this node starts another election.
            self.await_leader(now);
        } else if self.outranks(&from, response.data.unwrap_or_default()) {
            self.report(Event::WaitingForLeader { leader: from });
            self.await_leader(now);
        } else if let Some(campaign) = self.campaign_mut() {
            // The voter has already voted for another candidate in this term.
            campaign.is_term_taken |= response.term >= campaign_term;
            campaign.higher.remove(&from);
            self.lead_if_highest(now);
        }
    }
}
