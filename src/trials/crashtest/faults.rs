//! Plays one point: stops the command there, applies the fault, and runs the command again as a supervisor would.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{MaybeDone, maybe_done};
use tokio::time::{Instant, sleep, timeout};

use super::comparison::State;
use super::execution::{CommandRunner, Execution, Failure, Passages};
use super::trace::{Occurrence, Occurrences};
use crate::hosts::cluster::requests::Passage;
use crate::model::wire::triggers::Moment;
use crate::trials::points::run::RunError;

/// After this time without a request, the rest of a pipeline has left the gate.
const QUIET_TIME: Duration = Duration::from_millis(3);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What happens while the answer is held.
#[derive(Clone, Copy)]
pub(super) enum Action {
    Crash,
    /// A second copy runs, for at most this time after its first request.
    Overlap(Duration),
    /// Only the time passes. That shows what a hold does without a second copy.
    Wait(Duration),
}

/// What the copies of the command did at a point.
#[derive(Default, Clone)]
pub(crate) struct Story {
    pub(crate) held: Duration,
    /// Whether the first copy exited while its answer was held.
    pub(crate) gave_up_waiting: bool,
    /// The copies that failed before the last run, which is allowed.
    pub(crate) earlier_failures: Vec<Failure>,
    /// How often the command ran again after the fault.
    pub(crate) reruns: usize,
    /// How the last run failed, or which copy hung.
    pub(crate) failure: Option<Failure>,
}

pub(super) struct Played {
    pub(super) story: Story,
    /// `None` after a failure. The error is that of `--state`.
    pub(super) state: Option<Result<State, RunError>>,
}

/// Returns the answer to `target`, and all other answers that arrive until the requests under way have passed.
async fn hold(mut passages: Passages, target: Occurrence) -> (Vec<Passage>, Passages) {
    let (mut occurrences, mut held) = (Occurrences::default(), Vec::new());
    while held.is_empty() {
        let Some(passage) = passages.recv().await else {
            return std::future::pending().await;
        };
        let is_target = occurrences
            .of(passage.position, &passage.logged.request)
            .contains(&target);
        held.extend((is_target && passage.moment != Moment::Before).then_some(passage));
    }
    while let Ok(Some(passage)) = timeout(QUIET_TIME, passages.recv()).await {
        held.extend((passage.moment != Moment::Before).then_some(passage));
    }
    (held, passages)
}

/// Returns `None` if the command ended before it sent that request.
pub(super) async fn play(
    runner: CommandRunner<'_, '_>,
    target: Occurrence,
    action: Action,
) -> Result<Option<Played>, RunError> {
    let (first, passages) = runner.start().await?;
    let (mut held, passages) = tokio::select! {
        held = hold(passages, target) => held,
        ended = first.end() => return ended.map(|_| None),
    };
    // The requests of a worker that already shuts down come too late.
    if first.stopped_after.get().is_some() {
        first.kill().await;
        return Ok(None);
    }
    let mut story = Story::default();
    if let Action::Crash = action {
        first.kill().await;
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

async fn overlap(
    runner: CommandRunner<'_, '_>,
    first: &Execution<'_, '_>,
    held: Vec<Passage>,
    action: Action,
    story: &mut Story,
) -> Result<(), RunError> {
    let began = Instant::now();
    let second = match action {
        Action::Overlap(_) => Some(runner.start().await?.0),
        Action::Crash | Action::Wait(_) => None,
    };
    let mut second_end = pin!(
        second
            .as_ref()
            .map_or(MaybeDone::Done(Ok(None)), |it| maybe_done(it.end()))
    );
    match (action, &second) {
        (Action::Overlap(longest), Some(second)) => tokio::select! {
            () = &mut second_end => {}
            waits = until_waiting(runner, second, longest) => waits?,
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

/// Returns when the second copy waits for a lock. We cannot see that it polls for one, so the wait also has a limit.
async fn until_waiting(
    runner: CommandRunner<'_, '_>,
    second: &Execution<'_, '_>,
    longest: Duration,
) -> Result<(), RunError> {
    second.first_request().await;
    let began = Instant::now();
    while began.elapsed() < longest {
        for database in runner.servers.each_database() {
            if database.has_session_waiting_for_lock().await? {
                return Ok(());
            }
        }
        sleep(LOCK_POLL_INTERVAL).await;
    }
    Ok(())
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
    let mut state = read_unless_failed(runner, &story).await?;
    // On a busy machine, our SIGTERM may have come before the worker was done. A real one would still be running.
    let is_wrong = |state: &State| !runner.comparison.borrow().differences(state).is_empty();
    if setup.idle.is_some() && state.iter().flatten().any(is_wrong) {
        rerun(runner, &mut story).await?;
        state = read_unless_failed(runner, &story).await?;
    }
    Ok(Played { story, state })
}

async fn read_unless_failed(
    runner: CommandRunner<'_, '_>,
    story: &Story,
) -> Result<Option<Result<State, RunError>>, RunError> {
    match story.failure {
        Some(_) => Ok(None),
        None => runner.pool.read(runner.servers).await.map(Some),
    }
}
