//! Waits until one of some nodes leads, whatever the others believe. The keys `elects` and `bind` need that.
//!
//! A schedule is stricter, because it waits for one particular election. A deposed leader that still claims to lead
//! does not count there, and the wait ends as soon as another node wins.

use crate::base::event::event_text::say;
use crate::base::text::join;
use crate::base::types::{NodeId, Term};
use crate::model::faults::target::Target;
use crate::model::plan::Micros;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError};

struct AwaitedElection {
    /// One of these must win.
    nodes: Vec<NodeId>,
    /// The highest term of any node when the wait began.
    first_term: Term,
    /// How many terms after `first_term` the election may use up.
    max_terms: Option<u64>,
    /// The latest term that had a leader when the wait began. `None` outside schedules, and if terms mean nothing.
    led_before: Option<Term>,
}

#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Open,
    Won,
    /// A node that is not awaited has won.
    Lost,
    TooManyTerms {
        max: u64,
    },
}

impl AwaitedElection {
    /// `led_term` is the latest term that has had a leader, up to and including `observed`.
    fn progress(&self, observed: &ClusterObservation, led_term: Term) -> Progress {
        let awaited = || {
            observed
                .nodes
                .iter()
                .filter(|node| self.nodes.contains(&node.id))
        };

        let is_deposed = |term: Term| self.led_before.is_some() && term < led_term;
        if awaited().any(|node| node.is_leader && !is_deposed(node.term)) {
            return Progress::Won;
        }

        let has_new_term = self.led_before.is_some_and(|before| led_term > before);
        if has_new_term
            && observed
                .leader()
                .is_some_and(|leader| leader.term == led_term)
        {
            return Progress::Lost;
        }

        let term = awaited().map(|node| node.term).max().unwrap_or(0);
        match self.max_terms {
            Some(max) if term.saturating_sub(self.first_term) > max => {
                Progress::TooManyTerms { max }
            }
            _ => Progress::Open,
        }
    }

    fn no_winner(&self, observed: &ClusterObservation) -> Mismatch {
        let names = join(&self.nodes, ", ");
        let expected =
            Narration::new(|lang| say!(lang, "a leader among {names}", "un leader parmi {names}"));
        Mismatch::roles(expected, observed)
    }

    fn too_many_terms(&self, max: u64, observed: &ClusterObservation) -> Mismatch {
        let first_term = self.first_term;
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a leader at most {max} terms after term {first_term}",
                "un leader au plus {max} termes après le terme {first_term}"
            )
        });

        // Late messages use up terms, as they use up time.
        Mismatch {
            is_timeout: true,
            ..Mismatch::roles(expected, observed)
        }
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns the first observation in which one of `targets` leads.
    pub(super) async fn wait_for_election(
        &mut self,
        targets: &[Target],
        max_terms: Option<u64>,
        within: Micros,
    ) -> Result<ClusterObservation, StepError> {
        let mut observed = self.observe().await?;
        let deadline = self.node_time() + within;

        // For a user's program without terms, the player numbers the leaders itself.
        let has_terms = Visible::of(self.driver.store()).terms || observed.lacks_terms;
        let is_strict = self.attempt.is_some() && has_terms;
        let election = AwaitedElection {
            nodes: self.selectors.resolve_all(targets, &observed)?,
            first_term: observed.term(),
            max_terms,
            led_before: is_strict.then_some(self.leadership.led_term),
        };

        let mismatch = loop {
            match election.progress(&observed, self.leadership.led_term) {
                Progress::Won => return Ok(observed),
                Progress::Lost => break election.no_winner(&observed),
                Progress::TooManyTerms { max } => break election.too_many_terms(max, &observed),
                Progress::Open if self.node_time() >= deadline => {
                    break election.no_winner(&observed).after_waiting(within);
                }
                Progress::Open => self.poll().await?,
            }
            observed = self.observe().await?;
        };
        Err(mismatch.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::cluster_observation::{Liveness, NodeObservation};

    /// Returns three nodes in `term`, of which those in `leaders` lead.
    fn cluster(term: Term, leaders: &[usize]) -> ClusterObservation {
        let node = |number| NodeObservation {
            id: NodeId::nth(number),
            state: Liveness::Up,
            is_leader: leaders.contains(&number),
            term,
            leader: None,
            log_end: None,
            is_recovering: false,
            has_failed: false,
        };
        ClusterObservation {
            nodes: (1..=3).map(node).collect(),
            ..ClusterObservation::default()
        }
    }

    #[test]
    fn only_a_schedule_ignores_a_deposed_leader_and_ends_at_another_winner() {
        for (led_before, observed, led_term, expected) in [
            (None, cluster(1, &[1]), 2, Progress::Won),
            (Some(2), cluster(1, &[1]), 2, Progress::Open),
            (Some(2), cluster(3, &[1]), 3, Progress::Won),
            (Some(2), cluster(2, &[2]), 2, Progress::Open),
            (Some(2), cluster(3, &[2]), 3, Progress::Lost),
            (None, cluster(3, &[2]), 3, Progress::Open),
            (None, cluster(4, &[]), 2, Progress::TooManyTerms { max: 1 }),
        ] {
            let election = AwaitedElection {
                nodes: vec![NodeId::nth(1)],
                first_term: 2,
                max_terms: Some(1),
                led_before,
            };
            let progress = election.progress(&observed, led_term);
            assert_eq!(
                progress,
                expected,
                "{led_before:?}: {}",
                observed.describe()
            );
        }
    }
}
