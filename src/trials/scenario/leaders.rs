//! Remembers the leader of each term over all observations, for the key `one-leader-per-term`.
//!
//! Two leaders of one term need not lead at the same time, so a single observation cannot show them.

use std::collections::BTreeMap;

use crate::base::event::event_text::say;
use crate::base::types::{NodeId, Term};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::narration::Narration;

#[derive(Default)]
pub(super) struct TermLeaders {
    by_term: BTreeMap<Term, NodeId>,
    /// The nodes whose latest answer said that they lead.
    leading: BTreeMap<NodeId, Term>,
}

impl TermLeaders {
    /// Returns a mismatch if a term has a second leader.
    pub(super) fn add(&mut self, observed: &ClusterObservation) -> Option<Mismatch> {
        for node in observed.up() {
            if !node.is_leader {
                self.leading.remove(&node.id);
                continue;
            }

            // A leader that steps down while it answers may pair its old role with the new term, once.
            let term_before = self.leading.insert(node.id.clone(), node.term);
            if term_before.is_some_and(|before| before != node.term) {
                continue;
            }

            let first = self
                .by_term
                .entry(node.term)
                .or_insert_with(|| node.id.clone());
            if *first != node.id {
                return Some(two_leaders(first, &node.id, node.term));
            }
        }
        None
    }
}

fn two_leaders(first: &NodeId, second: &NodeId, term: Term) -> Mismatch {
    let expected = Narration::new(|lang| {
        say!(
            lang,
            "at most one leader in each term",
            "au plus un leader par terme"
        )
    });
    let seen = Narration::new(|lang| {
        say!(
            lang,
            "{first} and {second} both led term {term}",
            "{first} et {second} ont tous deux été leader du terme {term}"
        )
    });
    Mismatch::new(Concern::Roles, expected, seen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::cluster_observation::{Liveness, NodeObservation};

    /// Returns the first conflict among answers, each with a node and the term that it leads.
    fn conflict(answers: &[(usize, Term)]) -> Option<String> {
        let mut leaders = TermLeaders::default();
        answers.iter().find_map(|&(node, term)| {
            let nodes = vec![NodeObservation {
                id: NodeId::nth(node),
                state: Liveness::Up,
                is_leader: true,
                term,
                leader: None,
                log_end: None,
                is_recovering: false,
                has_failed: false,
            }];
            leaders
                .add(&ClusterObservation {
                    nodes,
                    ..Default::default()
                })
                .map(|mismatch| mismatch.seen.english)
        })
    }

    #[test]
    fn second_leader_of_a_term_is_found_later() {
        let found = conflict(&[(1, 1), (2, 2), (3, 1)]);
        assert_eq!(found.as_deref(), Some("node-1 and node-3 both led term 1"));
    }

    #[test]
    fn old_role_with_a_new_term_counts_only_if_it_lasts() {
        assert_eq!(conflict(&[(1, 1), (2, 2), (1, 2)]), None);
        assert!(conflict(&[(1, 1), (2, 2), (1, 2), (1, 2)]).is_some());
    }
}
