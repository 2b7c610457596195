//! Plays one point: stops the command there, applies the fault, and runs the command again as a supervisor would.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{MaybeDone, maybe_done};
use tokio::time::{Instant, sleep, timeout};

use super::comparison::State;
use super::execution::{CommandRunner, Execution, Failure, Passages};
use super::listening::processes;
use super::occurrence::{Occurrence, Occurrences};
use super::reading::{self, Reading};
use super::trace::Trace;
use crate::external::points::run::RunError;
use crate::hosts::cluster::requests::Passage;
use crate::model::wire::triggers::Moment;

/// After this time without a request, the rest of a pipeline has left the gate.
const QUIET_TIME: Duration = Duration::from_millis(3);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// So much longer we wait for a second copy that neither ends nor shows that it waits. Some tools poll every 10 s.
const PATIENCE: Duration = Duration::from_secs(12);

/// What happens while the answer is held.
#[derive(Clone, Copy)]
pub(super) enum Action<'a> {
    Crash,
    /// Takes the run without faults, which shows how long a copy needs, and what it sends.
    Overlap(&'a Trace),
    /// The request itself is held, and then interrupted.
    Cancel,
    /// Only the time passes. That shows what a hold does without a second copy.
    Wait(Duration),
}

/// What the copies of the command did at a point.
#[derive(Default, Clone)]
pub(crate) struct Story {
    pub(crate) held: Duration,
    /// Whether the first copy exited while its answer was held.
    pub(crate) gave_up_waiting: bool,
    /// Whether the fault did not come about: the second copy neither ended nor waited, or the statement did not wait.
    pub(crate) has_missed: bool,
    /// Whether we end the command, because it never exits by itself.
    pub(crate) is_stopped_by_us: bool,
    /// The copies that failed before the last run, which is allowed.
    pub(crate) earlier_failures: Vec<Failure>,
    /// How often the command ran again after the fault.
    pub(crate) reruns: usize,
    /// How the last run failed, or which copy hung.
    pub(crate) failure: Option<Failure>,
}

pub(super) struct Played {
    pub(super) story: Story,
    /// `None` if the story ends with a failure.
    pub(super) reading: Option<Reading>,
}

impl Played {
    /// Returns the data at the end, if the command has recovered and the data could be read.
    pub(super) fn state(&self) -> Option<&State> {
        match &self.reading {
            Some(Reading::Data(state)) => Some(state),
            _ => None,
        }
    }
}

/// Returns the answer to `target`, and all other answers that arrive until the requests under way have passed. With
/// `is_early`, returns only the request.
async fn hold(
    mut passages: Passages,
    target: Occurrence,
    is_early: bool,
) -> (Vec<Passage>, Passages) {
    let (mut occurrences, mut held) = (Occurrences::default(), Vec::new());
    while held.is_empty() {
        let Some(passage) = passages.recv().await else {
            return std::future::pending().await;
        };
        let is_target = occurrences
            .identify(passage.position, &passage.logged.request)
            .matches(target);
        held.extend(
            (is_target && is_early == (passage.moment == Moment::Before)).then_some(passage),
        );
    }
    while !is_early && let Ok(Some(passage)) = timeout(QUIET_TIME, passages.recv()).await {
        held.extend((passage.moment != Moment::Before).then_some(passage));
    }
    (held, passages)
}

/// Returns `None` if the command ended before it sent that request.
pub(super) async fn play(
    runner: CommandRunner<'_, '_>,
    target: Occurrence,
    action: Action<'_>,
) -> Result<Option<Played>, RunError> {
    let (first, passages) = runner.start().await?;
    let (mut held, passages) = tokio::select! {
        held = hold(passages, target, matches!(action, Action::Cancel)) => held,
        ended = first.end() => return ended.map(|_| None),
    };
    // The requests of a worker that already shuts down come too late.
    if first.stopped_after.get().is_some() {
        first.kill().await;
        return Ok(None);
    }
    let setup = runner.pool.setup;
    let mut story = Story {
        is_stopped_by_us: setup.idle.is_some() || setup.stops_when_listening,
        ..Story::default()
    };
    if let Action::Crash = action {
        first.kill().await;
    } else if let Action::Cancel = action {
        cancel(runner, &first, held, passages, &mut story).await?;
    } else {
        // The other connections of the first copy go on, as they would behind one slow request.
        held.truncate(1);
        drop(passages);
        overlap(runner, &first, held, action, &mut story).await?;
    }
    runner.servers.end_sessions().await?;
    let is_unfinished = matches!(action, Action::Crash) || !story.earlier_failures.is_empty();
    finish(runner, story, is_unfinished).await.map(Some)
}

/// An open transaction of ours stops the statement after its first step, so the cancel needs no luck.
async fn cancel(
    runner: CommandRunner<'_, '_>,
    first: &Execution<'_, '_>,
    held: Vec<Passage>,
    mut passages: Passages,
    story: &mut Story,
) -> Result<(), RunError> {
    let (position, mut obstacles) = (held[0].position, Vec::new());
    for database in runner.servers.databases() {
        obstacles.push(database.obstruct().await?);
    }
    drop(held);
    let answered = async move {
        while passages
            .recv()
            .await
            .is_some_and(|it| it.position != position)
        {}
    };
    let cancelling = async {
        loop {
            for database in runner.servers.databases() {
                if database.cancel_obstructed().await? {
                    return Ok::<_, RunError>(());
                }
            }
            sleep(LOCK_POLL_INTERVAL).await;
        }
    };
    let mut cancelling = pin!(maybe_done(cancelling));
    let is_answered = tokio::select! {
        _ = timeout(runner.limit, answered) => true,
        () = &mut cancelling => false,
    };
    // The error of a cancelled statement may come before the answer to our cancel.
    if is_answered {
        let _ = timeout(Duration::from_secs(1), &mut cancelling).await;
    }
    story.has_missed = cancelling.take_output().transpose()?.is_none();
    drop(obstacles);
    story.earlier_failures.extend(first.end().await?);
    story.failure = story
        .earlier_failures
        .iter()
        .find(|it| it.has_hung())
        .cloned();
    Ok(())
}

async fn overlap(
    runner: CommandRunner<'_, '_>,
    first: &Execution<'_, '_>,
    held: Vec<Passage>,
    action: Action<'_>,
    story: &mut Story,
) -> Result<(), RunError> {
    let began = Instant::now();
    let second = match action {
        Action::Overlap(_) => Some(runner.start().await?.0),
        Action::Crash | Action::Cancel | Action::Wait(_) => None,
    };
    let mut second_end = pin!(
        second
            .as_ref()
            .map_or(MaybeDone::Done(Ok(None)), |it| maybe_done(it.end()))
    );
    match (action, &second) {
        (Action::Overlap(clean), Some(second)) => tokio::select! {
            () = &mut second_end => {}
            waits = until_waiting(runner, second, clean) => story.has_missed = !waits?,
        },
        (Action::Wait(time), _) => sleep(time).await,
        _ => {}
    }
    (story.held, story.gave_up_waiting) = (began.elapsed(), first.has_exited());
    drop(held);
    let (first_end, ()) = tokio::join!(first.end(), &mut second_end);
    let second_end = second_end.take_output().expect("it has ended");
    story
        .earlier_failures
        .extend(first_end?.into_iter().chain(second_end?));
    story.failure = story
        .earlier_failures
        .iter()
        .find(|it| it.has_hung())
        .cloned();
    Ok(())
}

/// Returns whether the second copy waits for the first. If it does not, returns only at a time limit.
async fn until_waiting(
    runner: CommandRunner<'_, '_>,
    second: &Execution<'_, '_>,
    clean: &Trace,
) -> Result<bool, RunError> {
    // A copy that polls for a lock may soon give up and go on, so it gets this time too.
    let (began, usual) = (Instant::now(), Duration::from_secs(1) + 2 * clean.took);
    while began.elapsed() < (usual + PATIENCE).min(runner.limit * 3 / 4) {
        for database in runner.servers.databases() {
            if database.has_session_waiting_for_lock().await? {
                return Ok(true);
            }
        }
        if began.elapsed() > usual {
            let log = second.gate.requests().log();
            // In SQL, a request without an answer may also be a slow one.
            let blocks = log
                .last()
                .is_some_and(|it| it.answered_at.is_none() && it.request.sql.is_none());
            if blocks || clean.shows_polling(&log) || waits_for_file_lock(second) {
                return Ok(true);
            }
        }
        sleep(LOCK_POLL_INTERVAL).await;
    }
    Ok(false)
}

/// Linux lists a process that waits as `1: -> FLOCK ADVISORY WRITE 812 …`.
fn waits_for_file_lock(copy: &Execution<'_, '_>) -> bool {
    let locks = std::fs::read_to_string("/proc/locks").unwrap_or_default();
    let waiter = |line: &str| {
        line.split_once("->")?
            .1
            .split_whitespace()
            .nth(3)?
            .parse()
            .ok()
    };
    locks
        .lines()
        .filter_map(waiter)
        .any(|id| processes(&copy.running).contains(&id))
}

async fn rerun(runner: CommandRunner<'_, '_>, story: &mut Story) -> Result<(), RunError> {
    story.earlier_failures.extend(story.failure.take());
    (story.reruns, story.failure) = (story.reruns + 1, runner.run().await?);
    Ok(())
}

async fn finish(
    runner: CommandRunner<'_, '_>,
    mut story: Story,
    is_unfinished: bool,
) -> Result<Played, RunError> {
    let (setup, has_hung) = (runner.pool.setup, story.failure.is_some());
    if is_unfinished && !has_hung {
        rerun(runner, &mut story).await?;
    }
    if let Some(time) = setup.settle.filter(|_| !has_hung) {
        sleep(time).await;
        rerun(runner, &mut story).await?;
    }
    let mut reading = read_unless_failed(runner, &story).await?;
    // On a busy machine, our SIGTERM may have come before the worker was done. A real one would still be running.
    let is_wrong = |reading: &Reading| match reading {
        Reading::Data(state) => {
            matches!(runner.comparison.borrow().differences(state), (found, None) if !found.is_empty())
        }
        Reading::StateFailed(_) => false,
        Reading::CheckFailed(_) => true,
    };
    if setup.idle.is_some() && reading.iter().any(is_wrong) {
        rerun(runner, &mut story).await?;
        reading = read_unless_failed(runner, &story).await?;
    }
    Ok(Played { story, reading })
}

async fn read_unless_failed(
    runner: CommandRunner<'_, '_>,
    story: &Story,
) -> Result<Option<Reading>, RunError> {
    match story.failure {
        Some(_) => Ok(None),
        None => reading::read(runner.pool, runner.servers).await.map(Some),
    }
}
