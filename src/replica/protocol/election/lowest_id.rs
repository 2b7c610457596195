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
//! A node that has restarted, or lost its disk, pings all nodes before it leads, and lets each node with more data lead:
//! see [`rejoin`](crate::replica::protocol::rejoin). Its batches begin with 16 nodes.
//!
//! **What can go wrong, by design:** a node that cannot be reached counts as dead, so each side of a partition has a
//! leader. When a leader dies, the lowest id leads even if others have newer writes. Those are lost, and reported.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::fact::{Fact, PassReason, SomeNodes};
use crate::base::types::{NodeId, Term, Time};
use crate::replica::protocol::election::CandidateState;
use crate::replica::protocol::message::{Body, Data, Header, MessageKind};
use crate::replica::protocol::node::{Node, RoleState};

/// If a large cluster restarts and each node pings all others at once, the responses come too late, and many nodes lead.
const FIRST_BATCH_AFTER_RESTART: usize = 16;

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

        for peer in &mut self.remaining {
            if peer == address {
                *peer = id.clone();
            }
        }
    }

    /// Returns the next batch, and doubles the size of the one after it.
    fn next(&mut self) -> Vec<NodeId> {
        let rest = self.remaining.len().saturating_sub(self.batch);
        self.batch *= 2;
        self.remaining.split_off(rest)
    }
}

impl Node {
    /// Becomes a candidate, and pings the first batch.
    pub(super) fn start_poll(&mut self, now: Time) {
        let last_leader = self.leader.take();
        let is_behind = !self.data().is_complete();
        let own_id = &self.config.id;

        // The first batch also contains the last leader, and peers whose ids are not known yet. A node that is behind
        // pings the higher ids too, because any peer may have more data.
        let mut first_batch = Vec::new();
        let mut remaining = Vec::new();
        for peer in self.config.members.iter().filter(|id| *id != own_id) {
            if is_behind || peer.is_address() || Some(peer) == last_leader.as_ref() {
                first_batch.push(peer.clone());
            } else if peer < own_id {
                remaining.push(peer.clone());
            }
        }

        let mut batch = 1;
        if is_behind && first_batch.len() > FIRST_BATCH_AFTER_RESTART {
            remaining = std::mem::take(&mut first_batch);
            batch = FIRST_BATCH_AFTER_RESTART;
        }

        // Batches are taken from the end, so the nearest lower id comes first, and the higher ids come last.
        remaining.sort();
        let lower_ids = remaining.partition_point(|peer| peer < own_id);
        remaining.rotate_left(lower_ids);

        let mut poll = Poll {
            remaining,
            unanswered: BTreeSet::new(),
            batch,
            deadline: now + self.response_timeout(),
            highest_term: self.term,
        };
        first_batch.extend(poll.next());

        self.state = RoleState::Candidate(CandidateState::Poll(poll));
        self.ping_batch(now, first_batch);
    }

    fn ping_batch(&mut self, now: Time, batch: Vec<NodeId>) {
        let timeout = self.response_timeout();
        let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state else {
            return;
        };

        poll.deadline = now + timeout;
        poll.unanswered.extend(batch.iter().cloned());

        let nodes = SomeNodes::of(&batch);
        if nodes.count > 0 {
            self.note(Fact::Ping { nodes });
        }
        for peer in batch {
            self.ping(peer);
        }

        // An empty batch has no responses to wait for.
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
        if batch.is_empty() {
            // No node that ranks before this one is alive. It leads in a term above all that it has seen.
            let term = poll.highest_term.max(self.term) + 1;
            self.become_leader(now, term);
        } else {
            self.ping_batch(now, batch);
        }
    }

    /// Counts all nodes that have not responded as dead.
    pub(in crate::replica::protocol) fn poll_timed_out(&mut self, now: Time) {
        if let RoleState::Candidate(CandidateState::Poll(poll)) = &mut self.state {
            for peer in std::mem::take(&mut poll.unanswered) {
                self.pass_over(peer, PassReason::Silent);
            }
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
        let pong = Body::Pong {
            heard_ago: self.heard_ago(now),
            can_lead: true,
        };
        self.send(from, pong);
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

        // The peer hears a leader. If that leader can reach this node, its heartbeat comes soon. If not, this node asks
        // again.
        let is_other = |leader: &NodeId| *leader != self.config.id;
        let heard_lately = heard_ago.is_some_and(|ago| ago < self.config.election_timeout);
        if heard_lately && response.leader.as_ref().is_some_and(is_other) {
            return self.await_leader(now);
        }

        // The peer itself should lead.
        let data = response.data.unwrap_or_default();
        if can_lead && self.outranks(&from, data) {
            if from > self.config.id {
                let reason = pass_reason(self.data(), data);
                self.note(Fact::PassedOver {
                    lower: None,
                    reason,
                });
            }

            self.report(Event::WaitingForLeader { leader: from });
            return self.await_leader(now);
        }

        let reason = if can_lead {
            pass_reason(data, self.data())
        } else {
            PassReason::CannotLead
        };
        self.pass_over(from, reason);
        self.continue_poll(now);
    }

    /// Notes why this candidate does not wait for `peer`. A higher id needs no reason.
    fn pass_over(&mut self, peer: NodeId, reason: PassReason) {
        if peer < self.config.id {
            let lower = Some(peer);
            self.note(Fact::PassedOver { lower, reason });
        }
    }
}

/// Returns why a node that holds `less` ranks after one that holds `more`.
fn pass_reason(less: Data, more: Data) -> PassReason {
    if less.is_recovering() {
        PassReason::LostDisk
    } else if more.is_complete() {
        PassReason::NotCaughtUp
    } else {
        PassReason::OlderLog
    }
}
