//! Runs the command without faults, to learn its requests and the data that it should leave.
//!
//! 1. The first run goes alone, because it stops the crash test if the command does not use our servers.
//! 2. The command runs again on the data of the first run. That shows whether it is idempotent.
//! 3. Beside that, it runs from the start, with *gaps* in all sequences, as a rolled-back transaction leaves them. All
//!    that differs from the first run is noise, such as ids and times.
//!
//! This module puts the runs in order. `clean_runs` does the single runs, and `mistakes` has the errors with which they
//! can end the crash test.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Setup;
use super::clean_runs::{CleanRun, Gaps, Learner, clean_start, read_clean, successful_run};
use super::comparison::{Comparison, Start, State};
use super::execution::CommandRunner;
use super::exemptions::Exemption;
use super::mistakes::{IDLE_HINT, check_change, check_requests, no_change};
use super::reading;
use super::selection::PointList;
use super::server_set::{Counters, ServerSet};
use super::servers::ServerPool;
use super::trace::Trace;
use crate::base::text::format_duration;
use crate::external::points::run::{Failure, RunError};
use crate::external::points::schedule::{MIN_LIMIT, Progress};
use crate::external::points::urls::UrlForms;

/// After this time, a command may be a worker that never exits.
const LONG_RUN: Duration = Duration::from_secs(15);
/// After this wait, the clock shows a later second than any time in the initial data, even one that was rounded up.
const NEXT_SECOND: Duration = Duration::from_millis(1500);
/// A run may take so many times as long as the first one, besides [`MIN_LIMIT`].
const SLOWDOWN: u32 = 10;

pub(crate) struct Baseline<'a> {
    pub(crate) trace: Trace,
    pub(crate) plan: PointList,
    pub(crate) comparison: RefCell<Comparison<'a>>,
    /// The time limit of each run.
    pub(crate) limit: Duration,
    /// How a second run on the same data has failed.
    pub(super) second_failure: Option<Failure>,
    /// The counters after the first run.
    pub(super) counters: Counters,
    /// Whether the command of `--check` also succeeds before the first run.
    pub(super) passes_at_start: bool,
    /// How long it takes to read the data.
    read_time: Duration,
}

impl<'b> Baseline<'b> {
    pub(super) fn learner<'a>(&'a self, pool: &'a ServerPool<'b>) -> Learner<'a, 'b> {
        Learner {
            pool,
            comparison: &self.comparison,
            limit: self.limit,
        }
    }

    /// Returns about how long all points take. Each has two runs, one restore, and one read of the data.
    pub(crate) fn estimate(&self, setup: &Setup) -> Duration {
        let mut one_point = 2 * (self.trace.took + self.read_time);
        if let Some(wait) = setup.settle {
            one_point += wait + self.trace.took;
        }

        let rounds = self.plan.points.len().div_ceil(setup.jobs);
        one_point * rounds as u32
    }
}

/// Runs the command without faults. If that fails, the form of PostgreSQL's URL may be the cause, so this tries the
/// other forms in `urls`.
pub(crate) async fn baseline<'b>(
    pool: &mut ServerPool<'b>,
    urls: &UrlForms,
    progress: &dyn Progress,
) -> Result<Baseline<'b>, RunError> {
    loop {
        match try_baseline(pool, progress).await {
            Ok(baseline) => return Ok(baseline),
            Err(error) => urls.change_after(error, pool.setup.budget, progress)?,
        }
        pool.clear().await;
    }
}

async fn try_baseline<'b>(
    pool: &mut ServerPool<'b>,
    progress: &dyn Progress,
) -> Result<Baseline<'b>, RunError> {
    // After an interruption, the next use of the pool returns the error.
    let interrupted = pool.interrupted.clone();
    let prepared = interrupted.run_until_cancelled(pool.prepare()).await;
    prepared.transpose()?;

    let pool = &*pool;
    let start = read_start(pool).await?;
    let comparison = RefCell::new(new_comparison(pool, start.state));

    let (in_a_row, with_gaps) = first_runs(pool, &comparison, progress).await?;
    let learner = Learner {
        pool,
        comparison: &comparison,
        limit: in_a_row.limit,
    };
    let other_trace = learner.learn_noise(&in_a_row.trace, with_gaps).await?;

    // The change that the first run has shown may have been nothing but noise.
    check_change(&comparison.borrow(), pool.setup)?;

    let plan = PointList::new(pool.setup.scope, &in_a_row.trace, &other_trace)?;
    Ok(Baseline {
        trace: in_a_row.trace,
        plan,
        comparison,
        limit: in_a_row.limit,
        second_failure: in_a_row.second_failure,
        counters: in_a_row.counters,
        passes_at_start: start.has_succeeded,
        read_time: start.took,
    })
}

/// The result of reading the data before the first run.
struct StartReading {
    state: State,
    /// Whether the command of `--state` or `--check` has succeeded, or there is none.
    has_succeeded: bool,
    took: Duration,
}

/// Reads the data that `--before` has left.
async fn read_start(pool: &ServerPool<'_>) -> Result<StartReading, RunError> {
    let prepared = Instant::now();
    let reading = pool.with(async |servers: &ServerSet| {
        let began = Instant::now();
        let state = reading::read(pool, servers).await?.into_state();
        Ok(StartReading {
            has_succeeded: state.is_ok(),
            // Before the first run, the tables that `--state` reads may not exist yet.
            state: state.unwrap_or_else(|_| servers.state(Vec::new())),
            took: began.elapsed(),
        })
    });
    let start = reading.await?;

    // A first run in the same second would write the same time again, and that change would not show.
    if pool.restores() && start.state.has_coarse_time() {
        sleep(NEXT_SECOND.saturating_sub(prepared.elapsed())).await;
    }
    Ok(start)
}

fn new_comparison<'b>(pool: &ServerPool<'b>, state: State) -> Comparison<'b> {
    let start = if pool.restores() {
        Start::Copied(state)
    } else {
        Start::MadeAnew(state)
    };

    let setup = pool.setup;
    // The longest that a point waits besides its runs: for `--settle`, and until each of up to four runs is idle.
    let waits = setup.settle.unwrap_or_default() + 4 * setup.idle.unwrap_or_default();
    Comparison::new(&setup.filter, start, waits)
}

/// What the first run, and the further runs on its data, have shown.
struct RunsInARow {
    /// The requests of the first run.
    trace: Trace,
    /// The time limit of each later run.
    limit: Duration,
    second_failure: Option<Failure>,
    counters: Counters,
}

/// Does the runs in a row and the run with gaps, side by side if `--jobs` allows it. The run with gaps may fail.
async fn first_runs<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    progress: &dyn Progress,
) -> Result<(RunsInARow, Option<CleanRun>), RunError> {
    // The run with gaps waits for its time limit, which is known when the first run has succeeded.
    let (limit_sender, limit_receiver) = oneshot::channel();
    let in_a_row = run_in_a_row(pool, comparison, progress, limit_sender);
    let with_gaps = run_with_gaps(pool, comparison, limit_receiver);

    let (in_a_row, with_gaps) = if pool.setup.jobs > 1 {
        tokio::join!(in_a_row, with_gaps)
    } else {
        (in_a_row.await, with_gaps.await)
    };
    let in_a_row = in_a_row?;

    if let Err(error) = &with_gaps {
        pool.exemptions
            .add(Exemption::FailureWithGaps(error.to_string()));
    }
    Ok((in_a_row, with_gaps.ok()))
}

async fn run_in_a_row<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    progress: &dyn Progress,
    limit_sender: oneshot::Sender<Duration>,
) -> Result<RunsInARow, RunError> {
    let setup = pool.setup;
    pool.with(async |servers: &ServerSet| {
        let first_limit = setup.timeout.unwrap_or(setup.budget.first_limit());
        let runner = CommandRunner::new(pool, servers, comparison, first_limit);
        let trace = first_run(runner, progress).await?;

        let usual_limit = Duration::from_secs((MIN_LIMIT + SLOWDOWN * trace.took).as_secs());
        let limit = setup.timeout.unwrap_or(usual_limit);

        // This fails only if the run with gaps has already ended, and then it needs no limit.
        let _ = limit_sender.send(limit);

        let counters = match setup.check {
            None => servers.counters().await?,
            Some(_) => Counters::new(),
        };

        let second_failure = second_and_third_run(CommandRunner { limit, ..runner }).await?;
        Ok(RunsInARow {
            trace,
            limit,
            second_failure,
            counters,
        })
    })
    .await
}

/// Does the run whose data we expect after each fault, and checks that there is something to test.
async fn first_run(
    runner: CommandRunner<'_, '_>,
    progress: &dyn Progress,
) -> Result<Trace, RunError> {
    let setup = runner.pool.setup;
    let trace = tokio::select! {
        trace = successful_run(runner) => trace?,
        never = hint_after_long_run(setup, progress) => match never {},
    };
    check_requests(&trace, setup)?;

    let state = read_clean(runner).await?;
    runner.comparison.borrow_mut().accept(state);
    check_change(&runner.comparison.borrow(), setup)?;
    Ok(trace)
}

async fn hint_after_long_run(setup: &Setup<'_>, progress: &dyn Progress) -> Infallible {
    sleep(LONG_RUN).await;

    if setup.idle.is_none() && !setup.stops_when_listening {
        let time = format_duration(LONG_RUN);
        progress.tell(&format!("the command has run for {time}; {IDLE_HINT}"));
    }
    std::future::pending().await
}

/// After a fault, the command runs again on its own data. This shows what such runs do without a fault.
async fn second_and_third_run(runner: CommandRunner<'_, '_>) -> Result<Option<Failure>, RunError> {
    let setup = runner.pool.setup;
    if setup.check.is_some() {
        return Ok(None);
    }

    for pause in [Duration::ZERO, setup.settle.unwrap_or_default()] {
        sleep(pause).await;
        if let Some(failure) = runner.run().await? {
            return Ok(Some(failure));
        }

        // If the second run changes nothing, a third one can do so only after the pause of `--settle`.
        let state = read_clean(runner).await?;
        let has_changed = runner.comparison.borrow_mut().accept(state);
        if !has_changed && setup.settle.is_none() {
            break;
        }
    }
    Ok(None)
}

async fn run_with_gaps<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    limit_receiver: oneshot::Receiver<Duration>,
) -> Result<CleanRun, RunError> {
    // If the first run fails, its own error is the one that counts.
    let limit = async { limit_receiver.await.map_err(|_| no_change()) };
    let gaps = if pool.setup.check.is_some() {
        Gaps::None
    } else {
        Gaps::InSequences
    };
    clean_start(pool, comparison, limit, gaps).await
}
