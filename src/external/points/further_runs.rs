//! Limits the further runs without faults that precede a finding.
//!
//! A command may fail, or leave other data, by chance. So a failure counts only if further runs without faults do not
//! show it too.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::base::text::format_count;
use crate::external::points::schedule::Budget;

/// The toss of a coin is equal in so many further runs only once in 512 tests.
pub(crate) const FURTHER_RUNS: u32 = 9;
/// No further run starts after the earlier ones have taken this time.
const TIME_FOR_FURTHER_RUNS: Duration = Duration::from_secs(20);

/// Counts further runs and their time. Several may go on at once.
#[derive(Default)]
pub(crate) struct FurtherRuns {
    count: Cell<u32>,
    spent: Cell<Duration>,
}

impl FurtherRuns {
    pub(crate) async fn measure<T>(&self, run: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let outcome = run.await;

        self.count.update(|count| count + 1);
        self.spent.update(|spent| spent + began.elapsed());
        outcome
    }

    pub(crate) fn count(&self) -> u32 {
        self.count.get()
    }

    pub(crate) fn has_time(&self, budget: Budget) -> bool {
        self.spent.get() < TIME_FOR_FURTHER_RUNS && !budget.is_spent()
    }
}

/// Says that a failure rests on only so many further `runs`.
pub(crate) fn describe_too_few(runs: u32) -> String {
    format!(
        "there was time for {} without faults, so we may have taken chance for a failure; \
         repeat its point, or give the command less work",
        format_count(runs, "further run", "further runs")
    )
}
