//! Tries points side by side, until the budget ends.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};

use crate::external::launch::{Launch, Nodes};

/// Runs on the built-in store, or on one node of PostgreSQL, mostly wait for timeouts.
pub(crate) const JOBS_PER_CORE: usize = 4;
pub(crate) const DEFAULT_BUDGET: Duration = Duration::from_secs(8 * 60);
const MAX_DEFAULT_JOBS: usize = 64;
/// The shortest default timeout of a run.
pub(crate) const MIN_LIMIT: Duration = Duration::from_secs(30);
/// The longest default timeout of a run whose usual time is not yet known.
const MAX_FIRST_LIMIT: Duration = Duration::from_secs(600);

/// Shows how far a trial has come.
pub(crate) trait Progress {
    fn begin(&self, name: &str);
    fn end(&self, name: &str);
    fn summarize(&self, summary: String);
    /// Prints a finding at once, since the report may be minutes away.
    fn tell(&self, text: &str);
}

/// No run starts after this time, which includes the runs without faults.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    pub(crate) limit: Option<Duration>,
    began: Instant,
}

impl Budget {
    pub(crate) fn begin(limit: Option<Duration>) -> Budget {
        let began = Instant::now();
        Budget { limit, began }
    }

    /// Limits a command whose usual time is not yet known. One that outlasts the budget would leave no time for a point.
    pub(crate) fn first_limit(self) -> Duration {
        self.limit
            .unwrap_or(MAX_FIRST_LIMIT)
            .clamp(MIN_LIMIT, MAX_FIRST_LIMIT)
    }

    pub(crate) fn is_spent(self) -> bool {
        self.limit
            .is_some_and(|limit| self.began.elapsed() >= limit)
    }
}

pub(crate) struct Schedule {
    pub(crate) jobs: usize,
    pub(crate) budget: Budget,
}

pub(crate) fn default_jobs(launch: &Launch) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    match &launch.nodes {
        Nodes::Servers(_) => 1,
        Nodes::Processes(spec) if spec.recipe.nodes != Some(1) => cores,
        Nodes::BuiltIn | Nodes::Sites(_) | Nodes::Processes(_) => {
            (JOBS_PER_CORE * cores).min(MAX_DEFAULT_JOBS)
        }
    }
}

impl Schedule {
    /// `try_point` returns a summary of all points so far. After a `Break`, only the points that already run go on.
    pub(crate) async fn play<P: Copy + ToString>(
        &self,
        points: &[P],
        progress: &dyn Progress,
        try_point: impl AsyncFn(P) -> ControlFlow<(), String>,
    ) {
        let is_over = Cell::new(false);
        let points = points
            .iter()
            .take_while(|_| !is_over.get() && !self.budget.is_spent());

        let trying = stream::iter(points).for_each_concurrent(self.jobs, async |point| {
            progress.begin(&point.to_string());
            match try_point(*point).await {
                ControlFlow::Continue(summary) => progress.summarize(summary),
                ControlFlow::Break(()) => is_over.set(true),
            }
            progress.end(&point.to_string());
        });
        trying.await;
    }
}
