//! Derives changes of roles from probes, and remembers which node led when.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Instant, SystemTime};

use super::PROBE_INTERVAL;
use crate::base::event::Event;
use crate::base::types::{NodeId, Role, Term};
use crate::model::wire::data::NodeStatus;

const MAX_PERIODS: usize = 1_000;

#[derive(Default)]
pub(super) struct Roles {
    nodes: BTreeMap<NodeId, KnownNode>,
    /// Oldest first.
    pub(super) periods: VecDeque<LeaderPeriod>,
    /// Grows whenever a node stops or changes its leader.
    pub(super) changes: u64,
}

#[derive(Default)]
struct KnownNode {
    /// The node that it follows, or itself, and the term.
    leader: Option<(NodeId, Term)>,
    /// The term that it claims to lead, and since when, until a later probe confirms that.
    doubted: Option<(Term, SystemTime)>,
    answers: bool,
    /// When its disk was wiped, unless it has had a leader since.
    wiped: Option<SystemTime>,
    /// Probes that began earlier are outdated.
    known_at: Option<Instant>,
}

/// A time during which a node believed that it leads.
#[derive(Debug, PartialEq)]
pub(super) struct LeaderPeriod {
    pub(super) node: NodeId,
    pub(super) term: Term,
    pub(super) since: SystemTime,
    pub(super) until: Option<SystemTime>,
    /// When its disk was wiped, if it began to lead without data.
    pub(super) wiped: Option<SystemTime>,
}

impl Roles {
    /// Returns whether a probe that `began` then is the latest news of the node.
    pub(super) fn accept_probe(&mut self, node: &NodeId, began: Instant) -> bool {
        let known = self.nodes.entry(node.clone()).or_default();
        known.known_at = known.known_at.max(Some(began));
        known.known_at == Some(began)
    }

    /// Returns the events that the answer implies. Their term is 0 unless the store `has_terms`.
    pub(super) fn apply_probe(
        &mut self,
        node: &NodeId,
        answer: Option<&NodeStatus>,
        has_terms: bool,
        now: SystemTime,
    ) -> Vec<Event> {
        self.nodes.entry(node.clone()).or_default().answers = answer.is_some();
        let Some(answer) = answer else {
            return Vec::new();
        };
        if has_terms && self.doubts(node, answer, now) {
            return Vec::new();
        }
        let leader = match answer.role {
            Role::Leader => Some(node.clone()),
            _ => answer.leader_id.clone().filter(|leader| leader != node),
        };
        self.set_leader(node, leader, if has_terms { answer.term } else { 0 }, now)
    }

    /// A node that changes its role while it answers may pair the role of one term with another term, which would
    /// look like a second leader. So a claim that could be such a pair counts only if it lasts for an interval.
    fn doubts(&mut self, node: &NodeId, answer: &NodeStatus, now: SystemTime) -> bool {
        let is_odd = |period: &LeaderPeriod| {
            if period.node == *node {
                period.until.is_none() && period.term != answer.term
            } else {
                period.term >= answer.term
            }
        };
        let known = self.nodes.entry(node.clone()).or_default();
        let is_new = known.leader != Some((node.clone(), answer.term));
        let earlier = known.doubted.take();
        if answer.role != Role::Leader || !is_new || !self.periods.iter().any(is_odd) {
            return false;
        }
        let earlier = earlier.filter(|(term, _)| *term == answer.term);
        let (_, since) = *known.doubted.insert(earlier.unwrap_or((answer.term, now)));
        now < since + PROBE_INTERVAL
    }

    fn set_leader(
        &mut self,
        node: &NodeId,
        leader: Option<NodeId>,
        term: Term,
        now: SystemTime,
    ) -> Vec<Event> {
        let known = self.nodes.entry(node.clone()).or_default();
        let present = leader.clone().map(|leader| (leader, term));
        let mut events = Vec::new();
        if known.leader == present {
            return events;
        }
        known.leader = present;
        let wiped = known.wiped.take_if(|_| leader.is_some());
        self.changes += 1;
        if self.end_period(node, now) && leader.as_ref() != Some(node) {
            events.push(Event::SteppedDown {
                term,
                leader: leader.clone(),
            });
        }
        match leader {
            Some(leader) if leader == *node => {
                if self.periods.len() == MAX_PERIODS {
                    self.periods.pop_front();
                }
                self.periods.push_back(LeaderPeriod {
                    node: leader,
                    term,
                    since: now,
                    until: None,
                    wiped,
                });
                events.push(Event::Leader { term });
            }
            Some(leader) => events.push(Event::Following { leader, term }),
            None => {}
        }
        events
    }

    /// Returns whether the node led.
    fn end_period(&mut self, node: &NodeId, at: SystemTime) -> bool {
        let mut periods = self.periods.iter_mut();
        let open = periods.rfind(|period| period.node == *node && period.until.is_none());
        open.map(|period| period.until = Some(at)).is_some()
    }

    pub(super) fn apply_event(&mut self, node: &NodeId, event: &Event, at: SystemTime) {
        let known = self.nodes.entry(node.clone()).or_default();
        match event {
            Event::Killed | Event::Crashed { .. } => {
                (known.leader, known.answers) = (None, false);
                known.known_at = Some(Instant::now());
                self.end_period(node, at);
                self.changes += 1;
            }
            Event::Wiped => known.wiped = Some(at),
            _ => {}
        }
    }

    /// Returns the leader if it is one of `nodes`, and all of them answer and agree on it.
    pub(super) fn agreed_leader(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let leader_of = |node| {
            let known = self.nodes.get(node).filter(|known| known.answers)?;
            known.leader.as_ref().map(|(leader, _)| leader)
        };
        let leader = leader_of(nodes.first()?)?;
        let all_agree = nodes.iter().all(|node| leader_of(node) == Some(leader));
        (all_agree && nodes.contains(leader)).then(|| leader.clone())
    }

    /// Returns the period in which `node` led at the time `at`.
    pub(super) fn period_at(&self, node: &NodeId, at: SystemTime) -> Option<&LeaderPeriod> {
        let mut periods = self.periods.iter();
        let period = periods.rfind(|period| period.node == *node && period.since <= at);
        period.filter(|period| period.until.is_none_or(|until| at <= until))
    }

    /// Returns the time before which writes may have gone to another leader than the latest one.
    pub(super) fn last_leader_change(&self) -> Option<SystemTime> {
        let open = self.periods.iter().filter(|period| period.until.is_none());
        if open.count() > 1 {
            return Some(SystemTime::now());
        }
        let ends = self.periods.iter().filter_map(|period| period.until);
        ends.max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies an answer of node-1.
    fn probe(roles: &mut Roles, leader: Option<usize>, term: Term, has_terms: bool) -> Vec<Event> {
        let answer = answer(leader, term);
        roles.apply_probe(&answer.node_id, Some(&answer), has_terms, SystemTime::now())
    }

    fn answer(leader: Option<usize>, term: Term) -> NodeStatus {
        NodeStatus {
            node_id: NodeId::nth(1),
            role: if leader == Some(1) {
                Role::Leader
            } else {
                Role::Follower
            },
            term,
            leader_id: leader.map(NodeId::nth),
            total_keys: 0,
            keys: None,
            detail: None,
        }
    }

    #[test]
    fn role_with_the_term_of_another_leader_counts_only_if_it_lasts() {
        let mut roles = Roles::default();
        let mut leads = |node, term, intervals| {
            let now = SystemTime::UNIX_EPOCH + PROBE_INTERVAL * intervals;
            let events =
                roles.apply_probe(&NodeId::nth(node), Some(&answer(Some(1), term)), true, now);
            events == [Event::Leader { term }]
        };
        assert!(leads(1, 1, 0));
        // The old role with a new term, and a new role with the old term.
        assert!(!leads(1, 2, 1) && !leads(2, 1, 1));
        assert!(leads(2, 2, 2));
        assert!(!leads(3, 2, 3) && !leads(3, 2, 3));
        assert!(leads(3, 2, 4));
    }

    #[test]
    fn each_change_of_a_role_is_reported_once() {
        let roles = &mut Roles::default();
        assert_eq!(probe(roles, Some(1), 2, true), [Event::Leader { term: 2 }]);
        assert_eq!(probe(roles, Some(1), 2, true), []);
        assert_eq!(
            probe(roles, None, 2, true),
            [Event::SteppedDown {
                term: 2,
                leader: None
            }]
        );
        assert_eq!(
            probe(roles, Some(2), 3, true),
            [Event::Following {
                leader: NodeId::nth(2),
                term: 3
            }]
        );
    }

    #[test]
    fn leader_that_restarts_between_two_probes_is_reported_again() {
        let (roles, node) = (&mut Roles::default(), NodeId::nth(1));
        assert_eq!(probe(roles, Some(1), 7, false), [Event::Leader { term: 0 }]);
        assert_eq!(probe(roles, Some(1), 8, false), []);
        roles.apply_event(&node, &Event::Killed, SystemTime::now());
        assert_eq!(roles.agreed_leader(&[node]), None);
        assert_eq!(probe(roles, Some(1), 8, false), [Event::Leader { term: 0 }]);
    }
}
