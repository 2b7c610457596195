//! Checks the history of a run again, to find the few operations that show a violation.

use std::time::{Duration, Instant};

use crate::check::history::Call;
use crate::check::witness::Witness;
use crate::check::{Budget, Decision, Property, check_property, linearizable, sequential};
use crate::front::views::story::Narrator;
use crate::sim::verdict::STEPS_TO_EXPLAIN;

/// The budget for finding an order. It is larger than in the run itself.
const STEPS: u64 = 10_000_000;

impl Narrator<'_> {
    /// Returns the numbers in the trace of the operations that violate `property`.
    pub(super) fn culprits(&self, property: Property) -> Vec<usize> {
        let is_linearizable = self.plan.mode.is_linearizable();
        let (history, numbers) = self.operations.history(|record| match property {
            Property::Linearizable | Property::Sequential => record.is_strongest(is_linearizable),
            // It is about the reads after all faults are healed.
            Property::Eventual => record.call != Call::Read,
            _ => true,
        });

        let decision = match property {
            Property::Linearizable => linearizable(&history, Budget::steps(STEPS)),
            Property::Sequential => sequential(&history, Budget::steps(STEPS)),
            _ => check_property(&history, property, never()),
        };
        let Decision::Violated(found) = decision else {
            return Vec::new();
        };

        let witness = Witness::of(found, &history, Budget::steps(STEPS_TO_EXPLAIN), &|_| None);
        let numbered = history.operations.iter().zip(numbers);
        numbered
            .filter(|(operation, _)| witness.events.contains(&operation.invoked))
            .filter_map(|(_, number)| number)
            .collect()
    }
}

/// Returns a deadline that is never reached: the story must not depend on the speed of the machine.
fn never() -> Instant {
    Instant::now() + Duration::from_secs(24 * 3600)
}
