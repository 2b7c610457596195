//! Remembers the leader of each term over all observations.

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
    /// Fails if a term has a second leader.
    pub(super) fn add(&mut self, observed: &ClusterObservation) -> Option<Mismatch> {
        for node in observed.up() {
            let (id, term) = (&node.id, node.term);
            if !node.is_leader {
                self.leading.remove(id);
                continue;
            }
            // A leader that steps down while it answers may pair its old role with the new term, once.
            if self
                .leading
                .insert(id.clone(), term)
                .is_some_and(|before| before != term)
            {
                continue;
            }
            let other = self.by_term.entry(term).or_insert_with(|| id.clone());
            if other != id {
                return Some(Mismatch::new(
                    Concern::Roles,
                    Narration::new(|lang| {
                        say!(
                            lang,
                            "at most one leader in each term",
                            "au plus un leader par terme"
                        )
                    }),
                    Narration::new(|lang| {
                        say!(
                            lang,
                            "{other} and {id} both led term {term}",
                            "{other} et {id} ont tous deux été leader du terme {term}"
                        )
                    }),
                ));
            }
        }
        None
    }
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
                .map(|it| it.seen.english)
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
