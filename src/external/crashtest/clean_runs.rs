//! Single runs without faults, and what the comparison learns from them.
//!
//! Two correct runs leave different ids, tokens and times. But two runs from the same start often get equal ids,
//! whereas a fault leaves a *gap* in a sequence, because it rolls a transaction back. So the [`Learner`] also uses runs
//! that begin with such gaps, and the comparison learns which values depend on the ids.

use std::cell::RefCell;
use std::future::ready;
use std::time::Duration;

use super::comparison::{Comparison, State};
use super::execution::CommandRunner;
use super::mistakes::failed_without_faults;
use super::reading;
use super::server_set::ServerSet;
use super::servers::ServerPool;
use super::trace::Trace;
use super::tracer::traced_run;
use crate::external::points::login;
use crate::external::points::run::RunError;
use crate::external::stores::contents::Counter;

/// Where a run without faults finds a gap in the ids.
#[derive(Clone, Copy)]
pub(super) enum Gaps<'a> {
    None,
    InSequences,
    InCounter {
        subject: usize,
        counter: &'a Counter,
    },
}

impl Gaps<'_> {
    async fn make(self, servers: &ServerSet) -> Result<(), RunError> {
        match self {
            Gaps::None => {}
            Gaps::InSequences => {
                for database in servers.databases() {
                    database.advance_sequences().await?;
                }
            }
            Gaps::InCounter { subject, counter } => {
                if let Some(database) = servers.database(subject) {
                    database.advance_counter(counter).await?;
                }
            }
        }
        Ok(())
    }
}

/// The requests of a run without faults, and the data that it has left.
pub(super) struct CleanRun {
    trace: Trace,
    pub(super) state: State,
}

/// Reads the data after a run without faults. A failure of `--state` or `--check` is an error.
pub(super) async fn read_clean(runner: CommandRunner<'_, '_>) -> Result<State, RunError> {
    let reading = reading::read(runner.pool, runner.servers).await?;
    reading.into_state()
}

/// Runs the command without a fault. Its failure is an error.
pub(super) async fn successful_run(runner: CommandRunner<'_, '_>) -> Result<Trace, RunError> {
    let (trace, failure) = traced_run(runner).await?;

    let requests = trace.steps.iter().map(|step| &step.logged);

    if let Some(failure) = failure {
        let error = failed_without_faults(&failure, runner.pool.setup);
        return Err(login::explain(error, requests));
    }

    login::check(requests)?;
    Ok(trace)
}

async fn clean_run(runner: CommandRunner<'_, '_>) -> Result<CleanRun, RunError> {
    let trace = successful_run(runner).await?;
    let state = read_clean(runner).await?;
    Ok(CleanRun { trace, state })
}

/// Like [`clean_run`], after the points have begun. It keeps a failure, because a finding may look the same.
async fn further_run(runner: CommandRunner<'_, '_>) -> Result<State, RunError> {
    let pool = runner.pool;

    if let (_, Some(failure)) = traced_run(runner).await? {
        pool.clean_failures.add(&failure);
        return Err(failed_without_faults(&failure, pool.setup));
    }

    let reading = reading::read(pool, runner.servers).await?;
    reading
        .into_state()
        .inspect_err(|_| pool.clean_failures.has_helper_failed.set(true))
}

/// Runs the command without faults on the initial data with `gaps`. The time `limit` is a future, so that the servers
/// can boot while the first run still measures it.
pub(super) async fn clean_start<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    limit: impl Future<Output = Result<Duration, RunError>>,
    gaps: Gaps<'_>,
) -> Result<CleanRun, RunError> {
    pool.with(async |servers: &ServerSet| {
        gaps.make(servers).await?;

        clean_run(CommandRunner::new(pool, servers, comparison, limit.await?)).await
    })
    .await
}

/// Shows the comparison further runs from the start, so that it learns what differs without a fault.
pub(super) struct Learner<'a, 'b> {
    pub(super) pool: &'a ServerPool<'b>,
    pub(super) comparison: &'a RefCell<Comparison<'b>>,
    /// The time limit of each run.
    pub(super) limit: Duration,
}

impl Learner<'_, '_> {
    /// Learns from the run with gaps, from a new run without gaps, or from both. Returns the trace of the run from
    /// which it has learned last.
    pub(super) async fn learn_noise(
        &self,
        first: &Trace,
        with_gaps: Option<CleanRun>,
    ) -> Result<Trace, RunError> {
        // A command that relies on its ids fails with the gaps, or does less. What it leaves then is no noise.
        let mut with_gaps = with_gaps.filter(|run| first.writes().is_subset(&run.trace.writes()));

        // If the numbers of rows differ, the gaps may be the cause, and only a run without them can tell.
        if let Some(run) = with_gaps.take_if(|run| self.has_same_counts(run)) {
            return Ok(self.learn(run));
        }

        let without_gaps = self.run(Gaps::None).await?;
        let trace = self.learn(without_gaps);

        // The table whose number of rows differed may now be left out.
        match with_gaps {
            Some(run) if self.has_same_counts(&run) => Ok(self.learn(run)),
            _ => Ok(trace),
        }
    }

    /// Learns from one more run without gaps. Returns whether its data differed from that of the first.
    pub(super) async fn learn_more(&self) -> Result<bool, RunError> {
        let comparison = self.comparison;

        let learning = self.pool.with(async |servers: &ServerSet| {
            let runner = CommandRunner::new(self.pool, servers, comparison, self.limit);
            let state = further_run(runner).await?;
            let has_differed = comparison.borrow_mut().learn(&state);

            // What a second run adds may have noise of its own.
            let is_idempotent = comparison.borrow().is_idempotent();
            if !is_idempotent && runner.run().await?.is_none() {
                let state = read_clean(runner).await?;
                comparison.borrow_mut().learn_from_second_run(&state);
            }
            Ok(has_differed)
        });
        learning.await
    }

    pub(super) async fn run(&self, gaps: Gaps<'_>) -> Result<CleanRun, RunError> {
        clean_start(self.pool, self.comparison, ready(Ok(self.limit)), gaps).await
    }

    fn has_same_counts(&self, run: &CleanRun) -> bool {
        self.comparison.borrow().has_same_counts(&run.state)
    }

    fn learn(&self, run: CleanRun) -> Trace {
        self.comparison.borrow_mut().learn(&run.state);
        run.trace
    }
}
