//! Finds out whether a counter of Redis only gives out ids, once a fault has left another value in it.
//!
//! ```text
//! without faults      next-order = 1      order:1
//! after a crash       next-order = 2      order:2       a skipped id, or work that was done twice?
//! with a gap          next-order = 1001   order:1001    the same keys under other numbers, so an id
//! ```
//!
//! The comparison learns from such a run that the numbers may differ. Each run has a gap in only one counter, so that
//! an amount beside it is still compared exactly.

use std::collections::BTreeSet;

use tokio::sync::Mutex;

use super::baseline::Baseline;
use super::clean_runs::Gaps;
use super::exemptions::Exemption;
use super::server_set::Counters;
use super::servers::ServerPool;
use crate::external::points::further_runs::FurtherRuns;
use crate::external::stores::contents::Counter;

#[derive(Default)]
pub(super) struct CounterTrial {
    /// A point waits for this lock, and so for what another point is learning.
    tried: Mutex<BTreeSet<(usize, Counter)>>,
    runs: FurtherRuns,
}

impl CounterTrial {
    /// Tries each counter that has another value in `found` than after a run without faults.
    pub(super) async fn learn<'b>(
        &self,
        pool: &ServerPool<'b>,
        baseline: &Baseline<'b>,
        found: &Counters,
    ) {
        let mut tried = self.tried.lock().await;

        for (place, value) in found {
            let differs = baseline
                .counters
                .get(place)
                .is_some_and(|clean| clean != value);
            if !differs || tried.contains(place) {
                continue;
            }

            let (subject, counter) = place;
            if !tried.is_empty() && !self.runs.has_time(pool.setup.budget) {
                return pool
                    .exemptions
                    .add(Exemption::UntriedCounter(counter.to_string()));
            }

            self.runs
                .measure(try_gap(pool, baseline, *subject, counter))
                .await;
            tried.insert(place.clone());
        }
    }
}

async fn try_gap<'b>(
    pool: &ServerPool<'b>,
    baseline: &Baseline<'b>,
    subject: usize,
    counter: &Counter,
) {
    // A command that fails with the gap needs the exact value.
    let gaps = Gaps::InCounter { subject, counter };
    let Ok(run) = baseline.learner(pool).run(gaps).await else {
        return;
    };

    let mut comparison = baseline.comparison.borrow_mut();
    if comparison.has_renumbered_keys(&run.state) {
        comparison.learn(&run.state);
        return;
    }

    // The counter itself usually accounts for one difference.
    let (differences, _) = comparison.differences(&run.state);
    if differences.len() > 1 {
        pool.exemptions
            .add(Exemption::CounterInValues(counter.to_string()));
    }
}
