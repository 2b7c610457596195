//! Plays one point: holds the command at its request, injects the fault, and runs the command again as a supervisor
//! would.
//!
//! ```text
//! start ─▶ hold ─▶ kill, overlap or cancel ─▶ rerun, if a copy was killed or has failed ─▶ read the data
//! ```
//!
//! A crash is only a kill. The other two faults have modules of their own, `overlap` and `cancel`. `--settle` and
//! `--stop-when-idle` can each add a rerun, and only the last run counts. This module gives no verdict: it returns the
//! [`Story`] of the copies, and the data that they have left.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::comparison::State;
use super::execution::{CommandRunner, Passages};
use super::occurrence::{Occurrence, Occurrences};
use super::reading::{self, Reading};
use super::trace::Trace;
use super::{cancel, overlap};
use crate::external::points::run::{Failure, RunError};
use crate::hosts::cluster::requests::Passage;
use crate::model::wire::triggers::Moment;

/// If nothing reaches the gate for this long, we assume that all pipelined requests have passed it.
const QUIET_TIME: Duration = Duration::from_millis(3);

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
    /// How long the answer was held for an overlap.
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
    /// The failure that counts against the command. Until the first rerun, only a copy that hung during the fault sets
    /// it. Each rerun replaces it with its own result.
    pub(crate) failure: Option<Failure>,
}

impl Story {
    /// Takes the copies that have failed during the fault. A supervisor restarts one that exits, but not one that
    /// hangs.
    pub(super) fn note_failures(&mut self, failures: impl IntoIterator<Item = Failure>) {
        self.earlier_failures.extend(failures);

        let mut copies = self.earlier_failures.iter();
        self.failure = copies.find(|failure| failure.has_hung()).cloned();
    }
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

/// Returns `None` if the command ended before it sent the request of `target`.
pub(super) async fn play(
    runner: CommandRunner<'_, '_>,
    target: Occurrence,
    action: Action<'_>,
) -> Result<Option<Played>, RunError> {
    let (first, passages) = runner.start().await?;
    let hold = tokio::select! {
        hold = Hold::at(target, action, passages) => hold,
        ended = first.end() => return ended.map(|_| None),
    };

    // The requests of a worker that already shuts down come too late.
    if first.stopped_after.get().is_some() {
        first.kill().await;
        return Ok(None);
    }

    let mut story = match action {
        Action::Crash => {
            // `hold` is still alive, so the command dies without receiving the held answers.
            first.kill().await;
            Story::default()
        }
        Action::Cancel => cancel::inject(runner, &first, hold.target, hold.later).await?,
        Action::Overlap(clean) => {
            overlap::inject(runner, &first, hold.release_others(), clean).await?
        }
        Action::Wait(time) => overlap::only_hold(&first, hold.release_others(), time).await?,
    };
    runner.servers.end_sessions().await?;

    let setup = runner.pool.setup;
    story.is_stopped_by_us = setup.idle.is_some() || setup.stops_when_listening;

    let reading = recover(runner, action, &mut story).await?;
    Ok(Some(Played { story, reading }))
}

/// The requests and answers of the first copy that wait in its gate. Each goes on when it is dropped.
struct Hold {
    /// The answer of the point, or its request for a cancel.
    target: Passage,
    /// The other answers that have arrived meanwhile.
    others: Vec<Passage>,
    /// All that reaches the gate from now on.
    later: Passages,
}

impl Hold {
    /// Lets everything pass until the command reaches `target`. Never returns if it does not.
    async fn at(target: Occurrence, action: Action<'_>, mut passages: Passages) -> Hold {
        let holds_request = matches!(action, Action::Cancel);

        let mut occurrences = Occurrences::default();
        let held = loop {
            // The target can no longer arrive. `play` then returns when the command ends.
            let Some(passage) = passages.recv().await else {
                return std::future::pending().await;
            };

            // Both a request and its answer pass the gate. A cancel holds the request, all other actions the answer.
            let identity = occurrences.identify(passage.position, &passage.logged.request);
            if identity.matches(target) && is_request(&passage) == holds_request {
                break passage;
            }
        };

        // The requests that the client has already sent must reach the server, as they would in a real crash.
        let mut others = Vec::new();
        if !holds_request {
            others = answers_until_quiet(&mut passages).await;
        }

        Hold {
            target: held,
            others,
            later: passages,
        }
    }

    /// Keeps only the target. The other connections of the copy go on, as they would beside one slow request.
    fn release_others(self) -> Passage {
        drop(self.others);
        drop(self.later);
        self.target
    }
}

fn is_request(passage: &Passage) -> bool {
    passage.moment == Moment::Before
}

/// Lets requests pass, and collects answers, until nothing arrives for a moment.
async fn answers_until_quiet(passages: &mut Passages) -> Vec<Passage> {
    let mut answers = Vec::new();
    while let Ok(Some(passage)) = timeout(QUIET_TIME, passages.recv()).await {
        if !is_request(&passage) {
            answers.push(passage);
        }
    }
    answers
}

/// Runs the command again so that it can finish its work, and then reads the data. Returns `None` if a copy has hung
/// during the fault, or if the last run has failed.
async fn recover(
    runner: CommandRunner<'_, '_>,
    action: Action<'_>,
    story: &mut Story,
) -> Result<Option<Reading>, RunError> {
    let setup = runner.pool.setup;

    let has_hung = story.failure.is_some();
    if has_hung {
        return Ok(None);
    }

    // A supervisor restarts a copy that was killed or has failed.
    if matches!(action, Action::Crash) || !story.earlier_failures.is_empty() {
        rerun(runner, story).await?;
    }

    // `--settle` lets the leases and the locks of a dead copy expire. So this rerun also excuses one that has just
    // failed or hung.
    if let Some(time) = setup.settle {
        sleep(time).await;
        rerun(runner, story).await?;
    }

    let reading = read_unless_failed(runner, story).await?;

    // On a busy machine, our SIGTERM may have come before the worker was done. A real one would still be running.
    // We can only start it anew, so work that it resumes only at its start counts as done too.
    if setup.idle.is_some()
        && let Some(reading) = &reading
        && is_wrong(runner, reading)
    {
        rerun(runner, story).await?;
        return read_unless_failed(runner, story).await;
    }
    Ok(reading)
}

/// Runs the command once more. The failure of the run before it no longer counts as that of the story.
async fn rerun(runner: CommandRunner<'_, '_>, story: &mut Story) -> Result<(), RunError> {
    story.earlier_failures.extend(story.failure.take());
    story.failure = runner.run().await?;
    story.reruns += 1;
    Ok(())
}

async fn read_unless_failed(
    runner: CommandRunner<'_, '_>,
    story: &Story,
) -> Result<Option<Reading>, RunError> {
    if story.failure.is_some() {
        return Ok(None);
    }
    Ok(Some(reading::read(runner.pool, runner.servers).await?))
}

/// Whether the data is wrong in a way that a second run without faults does not explain.
fn is_wrong(runner: CommandRunner<'_, '_>, reading: &Reading) -> bool {
    match reading {
        Reading::Data(state) => {
            let (differences, repeat) = runner.comparison.borrow().differences(state);
            !differences.is_empty() && repeat.is_none()
        }
        Reading::CheckFailed(_) => true,
        // This shows nothing about the data.
        Reading::StateFailed(_) => false,
    }
}
