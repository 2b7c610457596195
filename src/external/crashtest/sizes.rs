//! Decides a point whose data is right, except perhaps for the size of a random value.
//!
//! A token that was encrypted twice is too long after each such fault, and never without one. A random slug is too long
//! only by chance. So we repeat the fault and the run without faults in turn, and the first exception ends the suspicion.
//!
//! The point fails only if the size is wrong in all seven attempts.

use std::collections::BTreeSet;

use super::comparison::shapes::Measure;
use super::exemptions::Exemption;
use super::faults::{Action, Played};
use super::finding::Finding;
use super::outcome::Outcome;
use super::point::{CommandFault, Point};
use super::suspicion::Suspicion;
use super::trial::Trial;
use crate::external::points::run::RunError;

/// A false alarm needs 7 faults with another size, and 7 further runs without faults with the size of the first. If a run
/// has another size with the chance p, that chance is p^7 * (1 - p)^7. This is at most 1 in 16,384, whatever p is.
///
/// The first fault, and the run from which the baseline learns its noise, are the first of the 7. Each round adds
/// one of each.
const ROUNDS: usize = 6;

impl Trial<'_, '_> {
    /// Takes a run in which the comparison has found no other difference.
    pub(super) async fn judge_sizes(
        &self,
        point: Point,
        action: Action,
        played: Played,
    ) -> Result<Outcome, RunError> {
        let suspects = self.resized(&played);

        // Another point may already have done the further runs for one of these measures.
        let known = &suspects & &*self.confirmed_sizes.borrow();
        if !known.is_empty() {
            return Ok(self.outcome_of_sizes(point.fault, played, &known));
        }

        let Some(suspects) = self
            .narrow_suspects(point, action, &played, suspects)
            .await?
        else {
            return Ok(Outcome::size_not_confirmed());
        };
        if suspects.is_empty() {
            return Ok(self.without_finding(point.fault, played));
        }

        // The delay alone may have changed the size, without a second copy.
        if point.fault == CommandFault::Overlap {
            let alone = self.reach(point, Action::Wait(played.story.held)).await?;
            if alone.is_some_and(|run| !self.resized(&run).is_disjoint(&suspects)) {
                return Ok(Outcome::caused_by_hold());
            }
        }

        let outcome = self.outcome_of_sizes(point.fault, played, &suspects);
        self.confirmed_sizes.borrow_mut().extend(suspects);
        Ok(outcome)
    }

    /// Returns the `suspects` that each further fault changes, and no further run without faults does. Returns `None`
    /// if we cannot repeat the fault and read its data.
    async fn narrow_suspects(
        &self,
        point: Point,
        action: Action,
        played: &Played,
        mut suspects: BTreeSet<Measure>,
    ) -> Result<Option<BTreeSet<Measure>>, RunError> {
        for _ in 0..ROUNDS {
            if suspects.is_empty() {
                break;
            }

            // A measure that varies in this run without faults no longer counts, so we measure the same fault again.
            self.baseline.learner(self.pool).learn_more().await?;
            suspects = &suspects & &self.resized(played);
            if suspects.is_empty() {
                break;
            }

            let Some(again) = self.reach(point, action).await?.filter(has_data) else {
                return Ok(None);
            };
            suspects = &suspects & &self.resized(&again);
            if suspects.is_empty() {
                self.pool.exemptions.add(Exemption::UnrepeatedSize);
            }
        }
        Ok(Some(suspects))
    }

    /// Returns the measures that differ from those without faults, unless `--allow-repeats` accepts that.
    fn resized(&self, played: &Played) -> BTreeSet<Measure> {
        let Some(state) = played.state() else {
            return BTreeSet::new();
        };

        let comparison = self.baseline.comparison.borrow();
        if self.pool.setup.policy.allows_repeats && comparison.has_sizes_of_whole_runs(state) {
            return BTreeSet::new();
        }
        comparison.resized(state)
    }

    fn outcome_of_sizes(
        &self,
        fault: CommandFault,
        played: Played,
        wrong: &BTreeSet<Measure>,
    ) -> Outcome {
        let Some(state) = played.state() else {
            return self.without_finding(fault, played);
        };

        let comparison = self.baseline.comparison.borrow();
        let (differences, repeat) = comparison.differences_in_size(state, wrong);
        if differences.is_empty() {
            return self.without_finding(fault, played);
        }

        let finding = Finding::WrongData(differences);
        let suspicion = Suspicion { finding, repeat };
        Outcome::confirmed(suspicion, fault, played.story, self.pool.setup)
    }
}

fn has_data(played: &Played) -> bool {
    played.state().is_some() && played.story.failure.is_none() && !played.story.has_missed
}
