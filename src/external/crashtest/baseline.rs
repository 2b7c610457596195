//! Runs the command without faults, to learn its requests and the data that it should leave.
//!
//! The first run goes alone, because it stops the crash test if the command does not use our servers. Then the command
//! runs again on the same data, and beside that from the start, with gaps in all sequences. A counter of Redis gets a gap
//! in a run of its own, which shows whether it numbers other keys.

use std::cell::RefCell;
use std::future::ready;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Setup;
use super::comparison::{Comparison, Start, State};
use super::execution::{CommandRunner, Failure};
use super::listening::says_port_is_taken;
use super::reading;
use super::selection::PointList;
use super::server_set::ServerSet;
use super::servers::ServerPool;
use super::trace::{Counter, Trace};
use super::tracer::traced_run;
use crate::base::error_code::ErrorCode;
use crate::base::text::format_duration;
use crate::external::points::run::{RunError, indented};
use crate::external::points::schedule::{MIN_LIMIT, Progress};
use crate::external::points::urls::UrlForms;

/// After this time, a command may be a worker that never exits.
const LONG_RUN: Duration = Duration::from_secs(15);
const IDLE_HINT: &str = "if it is a worker that never exits, add --stop-when-idle 2s; if it is a server, add --stop-when-listening";
/// A time in whole seconds may be rounded up.
const NEXT_SECOND: Duration = Duration::from_millis(1500);
const MAX_COUNTERS: usize = 4;

pub(crate) struct Baseline<'a> {
    pub(crate) trace: Trace,
    pub(crate) plan: PointList,
    pub(crate) comparison: RefCell<Comparison<'a>>,
    /// The time limit of each run.
    pub(crate) limit: Duration,
    /// How a second run on the same data has failed.
    pub(super) second_failure: Option<Failure>,
    /// Whether the command of `--check` also succeeds before the first run.
    pub(super) passes_at_start: bool,
    /// How long it takes to read the data.
    read_time: Duration,
}

impl Baseline<'_> {
    /// Returns about how long all points take. Each has two runs, one restore, and one read of the data.
    pub(crate) fn estimate(&self, setup: &Setup) -> Duration {
        let settling = setup
            .settle
            .map(|it| it + self.trace.took)
            .unwrap_or_default();
        let one = 2 * (self.trace.took + self.read_time) + settling;
        one * self.plan.points.len().div_ceil(setup.jobs) as u32
    }
}

/// Where a run without faults finds a gap in the ids.
#[derive(Clone, Copy)]
enum Gaps<'a> {
    None,
    InSequences,
    InCounter(&'a Counter),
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
            Gaps::InCounter(counter) => {
                if let Some(database) = servers.database(counter.subject) {
                    database.advance_counter(&counter.key).await?;
                }
            }
        }
        Ok(())
    }
}

/// The requests of a run without faults, and the data that it has left.
struct CleanRun {
    trace: Trace,
    state: State,
}

fn failed_without_faults(failure: &Failure, pool: &ServerPool) -> RunError {
    let hint = match (failure.has_hung(), pool.setup.idle) {
        (true, None) if pool.setup.stops_when_listening => "it has not opened a port; raise --timeout, or use --stop-when-idle 2s".to_owned(),
        (true, None) => format!("{IDLE_HINT}; otherwise raise --timeout"),
        (true, Some(_)) => "the data kept changing, or no request came; choose what counts with --only or --ignore, or raise --timeout".to_owned(),
        (false, _) if failure.error.excerpt.iter().any(|it| says_port_is_taken(it)) => "stop the program that has this port, or give the command another one".to_owned(),
        (false, _) => "it starts on an empty server, whose address is in the variables of --env; --before creates the tables and the data that it needs".to_owned(),
    };
    let message = format!(
        "without any fault, {}{}",
        failure.ending,
        indented(&failure.error.excerpt)
    );
    RunError::failed(ErrorCode::FailsWithoutFaults, message, hint)
}

fn check_requests(trace: &Trace, pool: &ServerPool) -> Result<(), RunError> {
    let mut subjects = pool.setup.subjects.iter().enumerate();
    let Some((_, unused)) = subjects.find(|(at, _)| trace.steps.iter().all(|it| it.subject != *at))
    else {
        return Ok(());
    };
    let place = match &*unused.launch.variables {
        [] => {
            "name the variable from which the command takes the address, such as --env DATABASE_URL"
                .to_owned()
        }
        names => format!(
            "let the command take the address from {}",
            names.join(" and ")
        ),
    };
    let hint = format!(
        "{place}. If it has another address, for example from a file, it has just run against that server"
    );
    Err(RunError::failed(
        ErrorCode::NoRequests,
        format!("the command sent no request to {}", unused.name()),
        hint,
    ))
}

pub(super) fn no_change() -> RunError {
    let message = "the command changes nothing that is compared, so no fault could show".to_owned();
    RunError::failed(
        ErrorCode::NoChange,
        message,
        "let --before leave work for it to do, and check --only and --ignore; keys that expire soon, and values that differ between runs without faults, show no change",
    )
}

async fn read_clean(runner: CommandRunner<'_, '_>) -> Result<State, RunError> {
    reading::read(runner.pool, runner.servers)
        .await?
        .into_state()
}

async fn clean_run(runner: CommandRunner<'_, '_>) -> Result<CleanRun, RunError> {
    let (trace, failure) = traced_run(runner).await?;
    failure.map_or(Ok(()), |it| Err(failed_without_faults(&it, runner.pool)))?;

    let state = read_clean(runner).await?;
    Ok(CleanRun { trace, state })
}

async fn first_run(
    runner: CommandRunner<'_, '_>,
    progress: &dyn Progress,
) -> Result<Trace, RunError> {
    let hinting = async {
        sleep(LONG_RUN).await;
        if runner.pool.setup.idle.is_none() && !runner.pool.setup.stops_when_listening {
            progress.tell(&format!(
                "the command has run for {}; {IDLE_HINT}",
                format_duration(LONG_RUN)
            ));
        }
        std::future::pending().await
    };
    let (trace, failure) =
        tokio::select! { traced = traced_run(runner) => traced?, never = hinting => never };
    failure.map_or(Ok(()), |it| Err(failed_without_faults(&it, runner.pool)))?;
    check_requests(&trace, runner.pool)?;
    let state = read_clean(runner).await?;
    runner.comparison.borrow_mut().accept(state);
    let sees_a_change =
        runner.pool.setup.check.is_some() || runner.comparison.borrow().sees_a_change();
    sees_a_change.then_some(trace).ok_or_else(no_change)
}

/// After a fault, the command can run up to three times. This shows what those runs do without a fault.
async fn further_runs(runner: CommandRunner<'_, '_>) -> Result<Option<Failure>, RunError> {
    for pause in [None, runner.pool.setup.settle]
        .into_iter()
        .filter(|_| runner.pool.setup.check.is_none())
    {
        sleep(pause.unwrap_or_default()).await;
        if let Some(failure) = runner.run().await? {
            return Ok(Some(failure));
        }
        let state = read_clean(runner).await?;
        if !runner.comparison.borrow_mut().accept(state) && runner.pool.setup.settle.is_none() {
            break;
        }
    }
    Ok(None)
}

/// Runs the command from the start without faults, and returns the state that it leaves. The servers start
/// while `limit` is not yet known.
async fn clean_start<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    limit: impl Future<Output = Result<Duration, RunError>>,
    gaps: Gaps<'_>,
) -> Result<CleanRun, RunError> {
    pool.with(async |servers: &ServerSet| {
        gaps.make(servers).await?;
        clean_run(CommandRunner {
            pool,
            servers,
            comparison,
            limit: limit.await?,
        })
        .await
    })
    .await
}

/// Runs the command without faults once more, so that the comparison learns what differs by chance.
pub(super) async fn learn_more<'b>(
    pool: &ServerPool<'b>,
    baseline: &Baseline<'b>,
) -> Result<(), RunError> {
    let (comparison, limit) = (&baseline.comparison, baseline.limit);
    pool.with(async |servers: &ServerSet| {
        let runner = CommandRunner {
            pool,
            servers,
            comparison,
            limit,
        };
        let run = clean_run(runner).await?;
        comparison.borrow_mut().learn(&run.state);
        let is_idempotent = comparison.borrow().is_idempotent();
        if !is_idempotent && runner.run().await?.is_none() {
            let state = read_clean(runner).await?;
            comparison.borrow_mut().learn_from_second_run(&state);
        }
        Ok(())
    })
    .await
}

/// Runs the command without faults, and changes `urls` until that succeeds.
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
    learner.learn_counters(&in_a_row.trace).await;

    // The change that the first run has shown may have been nothing but noise.
    if pool.setup.check.is_none() && !comparison.borrow().sees_a_change() {
        return Err(no_change());
    }

    let plan = PointList::new(pool.setup.scope, &in_a_row.trace, &other_trace)?;
    Ok(Baseline {
        trace: in_a_row.trace,
        plan,
        comparison,
        limit: in_a_row.limit,
        second_failure: in_a_row.second_failure,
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

/// Reads the data that `--before` has left. It returns only when a run can no longer write one of its times again.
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
    Ok((in_a_row?, with_gaps.ok()))
}

async fn run_in_a_row<'b>(
    pool: &ServerPool<'b>,
    comparison: &RefCell<Comparison<'b>>,
    progress: &dyn Progress,
    limit_sender: oneshot::Sender<Duration>,
) -> Result<RunsInARow, RunError> {
    let setup = pool.setup;
    pool.with(async |servers: &ServerSet| {
        let runner = CommandRunner {
            pool,
            servers,
            comparison,
            limit: setup.timeout.unwrap_or(setup.budget.first_limit()),
        };
        let trace = first_run(runner, progress).await?;

        let usual_limit = Duration::from_secs((MIN_LIMIT + 10 * trace.took).as_secs());
        let limit = setup.timeout.unwrap_or(usual_limit);
        // Nobody waits for the limit if the run with gaps has already failed.
        let _ = limit_sender.send(limit);

        let second_failure = further_runs(CommandRunner { limit, ..runner }).await?;
        Ok(RunsInARow {
            trace,
            limit,
            second_failure,
        })
    })
    .await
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

/// Shows the comparison further runs from the start, so that it learns what differs without a fault.
struct Learner<'a, 'b> {
    pool: &'a ServerPool<'b>,
    comparison: &'a RefCell<Comparison<'b>>,
    limit: Duration,
}

impl Learner<'_, '_> {
    /// Learns from the run with gaps, from a new run without gaps, or from both. Returns the trace of the run from which it
    /// has learned last.
    async fn learn_noise(
        &self,
        first: &Trace,
        with_gaps: Option<CleanRun>,
    ) -> Result<Trace, RunError> {
        // A command that relies on its ids fails with the gaps, or does less. What it leaves then is no noise.
        let mut with_gaps = with_gaps.filter(|run| first.writes().is_subset(&run.trace.writes()));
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

    /// Gives counters of Redis a gap, one in each run, to learn which keys they number.
    async fn learn_counters(&self, first: &Trace) {
        let setup = self.pool.setup;
        if setup.check.is_some() || setup.state.is_some() {
            return;
        }

        for counter in first.counters().into_iter().take(MAX_COUNTERS) {
            let Ok(run) = self.run(Gaps::InCounter(&counter)).await else {
                continue;
            };

            let numbers_keys = self.comparison.borrow().has_renumbered_keys(&run.state);
            if numbers_keys {
                self.learn(run);
            }
        }
    }

    async fn run(&self, gaps: Gaps<'_>) -> Result<CleanRun, RunError> {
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
