//! `lowest-id`: the live node with the lowest id leads, as in the course chapter. There are no votes, and no majority
//! is needed.
//!
//! A candidate pings the nodes with lower ids, and its last leader. There are three outcomes:
//!
//! - A node responds that it has heard a leader lately: the candidate waits for that leader.
//! - A node with a lower id responds, but knows no leader: the candidate waits for that node to lead.
//! - No node with a lower id responds: the candidate leads.
//!
//! The candidate pings the nearest lower ids first, in batches of 1, 2, 4, … and stops at the first response. So if
//! many nodes are dead, only the live node just above them pings them all, and an election costs O(N) messages.
//!
//! A node that has restarted, or lost its disk, pings all nodes and lets each node with more data lead: see
//! [`rejoin`](crate::replica::protocol::rejoin).
//!
//! **What can go wrong, by design:** a node that cannot be reached counts as dead, so each side of a partition has a
//! leader. When a leader dies, the lowest id leads even if others have newer writes. Those are lost, and reported.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{NodeId, Term, Time};
use crate::replica::protocol::election::CandidateState;
use crate::replica::protocol::message::{Body, Header, MessageKind};
use crate::replica::protocol::node::{Node, RoleState};

/// A candidate's pings.
#[derive(Debug, Clone)]
pub(crate) struct Poll {
    /// Nodes that are not pinged yet. The next one is last.
    pub(crate) remaining: Vec<NodeId>,
    /// Nodes that were pinged and have not responded.
    pub(crate) unanswered: BTreeSet<NodeId>,
    /// How many nodes are pinged next.
    pub(crate) batch: usize,
    /// When pinged nodes count as dead.
    pub(crate) deadline: Time,
    /// The highest term in any response.
    pub(crate) highest_term: Term,
}

impl Poll {
    pub(in crate::replica::protocol) fn rename(&mut self, address: &NodeId, id: &NodeId) {
        if self.unanswered.remove(address) {
            self.unanswered.insert(id.clone());
        }
        self.remaining
            .iter_mut()
            .filter(|remaining| *remaining == address)
            .for_each(|w| *w = id.clone());
    }

    /// Returns the next batch, and doubles the size of the one after it.
    fn next(&mut self) -> Vec<NodeId> {
        let rest = self.remaining.len().saturating_sub(self.batch);
        self.batch *= 2;
        self.remaining.split_off(rest)
    }
}

impl Node {
    /// Becomes a candidate. The first batch also contains the last leader, and peers whose ids are not known yet.
    pub(super) fn start_poll(&mut self, now: Time) {
        let (last_leader, own) = (self.leader.take(), self.config.id.clone());
        let last_leader = last_leader.filter(|leader| *leader != own);
        let is_behind = !self.data().is_complete();
        let is_first =
            |id: &NodeId| is_behind || id.is_address() || Some(id) == last_leader.as_ref();
        let members = &self.config.members;
        let mut first: Vec<NodeId> = members
            .iter()
            .filter(|id| **id != own && is_first(id))
            .cloned()
            .collect();
        let mut remaining: Vec<NodeId> = members
            .iter()
            .filter(|id| **id < own && !is_first(id))
            .cloned()
            .collect();
        remaining.sort();
        let timeout = self.response_timeout();
        let mut poll = Poll {
            remaining,
            unanswered: BTreeSet::new(),
            batch: 1,
            deadline: now + timeout,
            highest_term: self.term,
        };
        first.extend(poll.next());
        self.state = RoleState::Candidate(CandidateState::Poll(poll));
        self.ping_batch(now, first);
    }

    fn ping_batch(&mut self, now: Time, batch: Vec<NodeId>) {
        let timeout = self.response_timeout();
        let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state else {
            return;
        };
        poll.deadline = now + timeout;
        poll.unanswered.extend(batch.iter().cloned());
        batch.into_iter().for_each(|peer| self.ping(peer));
        self.continue_poll(now);
    }

    /// Asks whether `peer` is alive.
    pub(in crate::replica::protocol) fn ping(&mut self, peer: NodeId) {
        self.send(peer, Body::Ping);
    }

    /// Pings the next batch once no response is outstanding. Leads if there is none left.
    fn continue_poll(&mut self, now: Time) {
        let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state else {
            return;
        };
        if !poll.unanswered.is_empty() {
            return;
        }
        let batch = poll.next();
        match batch.is_empty() || is_active(Mutant::LowestIdAsksNearestOnly) {
            true => {
                let term = poll.highest_term.max(self.term) + 1;
                self.become_leader(now, term);
            }
            false => self.ping_batch(now, batch),
        }
    }

    /// Counts all nodes that have not responded as dead.
    pub(in crate::replica::protocol) fn poll_timed_out(&mut self, now: Time) {
        if let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state {
            poll.unanswered.clear();
        }
        self.continue_poll(now);
    }

    /// A node whose port refuses a ping is down.
    pub(in crate::replica::protocol) fn ping_refused(
        &mut self,
        now: Time,
        peer: &NodeId,
        message: MessageKind,
    ) {
        if message == MessageKind::Ping
            && let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state
            && poll.unanswered.remove(peer)
        {
            self.continue_poll(now);
        }
    }

    pub(in crate::replica::protocol) fn on_ping(&mut self, now: Time, from: NodeId) {
        let (heard_ago, can_lead) = (self.heard_ago(now), true);
        self.send(
            from,
            Body::Pong {
                heard_ago,
                can_lead,
            },
        );
    }

    pub(in crate::replica::protocol) fn on_pong(
        &mut self,
        now: Time,
        from: NodeId,
        response: &Header,
        heard_ago: Option<Duration>,
        can_lead: bool,
    ) {
        if self.is_leader() {
            return self.on_pong_to_leader(now, from, response);
        }
        let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state else {
            return;
        };
        // The response is late and may be outdated.
        if !poll.unanswered.remove(&from) {
            return;
        }
        poll.highest_term = poll.highest_term.max(response.term);
        let heard_lately = heard_ago.is_some_and(|ago| ago < self.config.election_timeout);
        let is_led = heard_lately
            && (response.leader.as_ref()).is_some_and(|leader| *leader != self.config.id);
        if is_led {
            // If the leader can reach this node, its heartbeat comes soon. If not, this node asks again.
            self.await_leader(now);
        } else if can_lead && self.outranks(&from, response.data.unwrap_or_default()) {
            self.report(Event::WaitingForLeader { leader: from });
            self.await_leader(now);
        } else {
            self.continue_poll(now);
        }
    }
}
