//! Plays one point: holds the command at its request, injects the fault, and runs the command again as a supervisor
//! would.
//!
//! ```text
//! start ─▶ hold ─▶ kill, overlap or cancel ─▶ rerun, if a copy was killed or has failed ─▶ read the data
//! ```
//!
//! A crash is only a kill. The other two faults have modules of their own, `overlap` and `cancel`. `--settle` adds a
//! rerun. If an idle worker leaves wrong data, it gets one more start, and both results are kept. This module gives no
//! verdict: it returns the [`Story`] of the copies, and the data that they have left.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::comparison::State;
use super::execution::{CommandRunner, Execution, Passages};
use super::exemptions::Exemption;
use super::occurrence::{Occurrence, Occurrences};
use super::reading::{self, Reading};
use super::server_set::Counters;
use super::trace::Trace;
use super::{cancel, overlap};
use crate::external::points::run::{Failure, RunError};
use crate::hosts::cluster::requests::Passage;
use crate::model::wire::triggers::{Moment, Protocol};

/// If nothing reaches the gate for this long, we assume that all pipelined requests have passed it.
const QUIET_TIME: Duration = Duration::from_millis(3);

/// What happens while the answer is held.
#[derive(Clone, Copy)]
pub(super) enum Action {
    Crash,
    Overlap,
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
    /// Whether a session still waited for a lock when we found a copy idle.
    pub(super) has_waited_for_lock: bool,
    /// Whether the data changed after we had begun to stop an idle copy.
    pub(super) has_worked_after_stop: bool,
    /// Whether we started the worker once more, because it was idle with wrong data.
    pub(crate) has_extra_start: bool,
    /// The longer idle time of this run, if it repeats one that was right only with our help.
    pub(super) longer_idle_time: Option<Duration>,
    /// The copies that failed before the last run, which is allowed.
    pub(crate) earlier_failures: Vec<Failure>,
    /// How often the command ran again after the fault.
    pub(crate) reruns: usize,
    /// The failure that counts against the command. Until the first rerun, only a copy that hung during the fault sets
    /// it. Each rerun replaces it with its own result.
    pub(crate) failure: Option<Failure>,
}

impl Story {
    /// Whether our own stop or start has moved the work on. A real worker gets neither.
    pub(super) fn had_our_help(&self) -> bool {
        self.has_worked_after_stop || self.has_extra_start
    }

    /// Takes a copy that has ended. If we have stopped it, our signal may have made it finish its work, or released a
    /// lock for another copy.
    pub(super) async fn note_stop(&mut self, copy: &Execution<'_, '_>, clean: &Trace) {
        let Some(moment) = copy.idle_moment.take() else {
            return;
        };
        self.has_waited_for_lock |= moment.has_session_waiting_for_lock;

        // If the worker also writes when it shuts down without faults, a change shows nothing without another sign.
        if moment.has_session_waiting_for_lock || !clean.writes_when_stopped {
            self.has_worked_after_stop |= moment.precedes_change(copy.runner).await;
        }
    }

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
    /// `None` only if the story ends with a failure.
    pub(super) reading: Option<Reading>,
    /// Empty unless the data differs from that without faults.
    pub(super) counters: Counters,
    /// The same run after one more start, if an idle worker has left wrong data.
    pub(super) restarted: Option<Box<Played>>,
}

impl Played {
    /// Returns the data at the end, if it could be read.
    pub(super) fn state(&self) -> Option<&State> {
        match &self.reading {
            Some(Reading::Data(state)) => Some(state),
            _ => None,
        }
    }

    /// Returns the run after its extra start, if it had one.
    pub(super) fn last(&self) -> &Played {
        self.restarted.as_deref().unwrap_or(self)
    }
}

/// Returns `None` if the command ended before it sent the request of `target`. `clean` is the run without faults.
pub(super) async fn play(
    runner: CommandRunner<'_, '_>,
    clean: &Trace,
    target: Occurrence,
    action: Action,
) -> Result<Option<Played>, RunError> {
    let (first, passages) = runner.start().await?;
    let hold = tokio::select! {
        hold = Hold::at(target, action, passages) => hold,
        ended = first.end() => {
            if let Some(failure) = ended? {
                runner.pool.clean_failures.add(&failure);
                runner.pool.exemptions.add(Exemption::EarlyFailure(failure));
            }
            return Ok(None);
        }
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
        Action::Overlap => overlap::inject(runner, &first, hold.release_others(), clean).await?,
        Action::Wait(time) => overlap::only_hold(&first, hold.release_others(), time).await?,
    };
    story.note_stop(&first, clean).await;
    runner.servers.end_sessions().await?;

    let setup = runner.pool.setup;
    story.is_stopped_by_us = setup.idle.is_some() || setup.stops_when_listening;

    recover(runner, clean, action, &mut story).await?;
    let mut played = read(runner, story).await?;

    // Our SIGTERM may have come before the worker was done. If one more start does not help either, it did not.
    if runner.idle.is_some() && is_wrong(runner, &played) {
        let mut story = played.story.clone();
        story.has_extra_start = true;
        rerun(runner, clean, &mut story).await?;
        played.restarted = Some(Box::new(read(runner, story).await?));
    }
    Ok(Some(played))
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
    async fn at(target: Occurrence, action: Action, mut passages: Passages) -> Hold {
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

/// Runs the command again so that it can finish its work, unless a copy has hung during the fault.
async fn recover(
    runner: CommandRunner<'_, '_>,
    clean: &Trace,
    action: Action,
    story: &mut Story,
) -> Result<(), RunError> {
    let has_hung = story.failure.is_some();
    if has_hung {
        return Ok(());
    }

    // A supervisor restarts a copy that was killed or has failed.
    if matches!(action, Action::Crash) || !story.earlier_failures.is_empty() {
        rerun(runner, clean, story).await?;
    }

    // `--settle` lets the leases and the locks of a dead copy expire. So the rerun before it may fail, and gets a note.
    if let Some(time) = runner.pool.setup.settle {
        runner.pool.exemptions.add(Exemption::SettleRun);
        sleep(time).await;
        rerun(runner, clean, story).await?;
    }
    Ok(())
}

/// Runs the command once more. The failure of the run before it no longer counts as that of the story.
async fn rerun(
    runner: CommandRunner<'_, '_>,
    clean: &Trace,
    story: &mut Story,
) -> Result<(), RunError> {
    story.earlier_failures.extend(story.failure.take());
    story.reruns += 1;

    let copy = runner.start_unhindered().await?;
    story.failure = copy.end().await?;
    story.note_stop(&copy, clean).await;

    runner.servers.end_sessions().await
}

async fn read(runner: CommandRunner<'_, '_>, story: Story) -> Result<Played, RunError> {
    let reading = match reading::read(runner.pool, runner.servers).await {
        Ok(reading) => Some(reading),
        // The failure is a finding without the data.
        Err(_) if story.failure.is_some() => None,
        Err(error) => return Err(error),
    };

    let mut played = Played {
        story,
        reading,
        counters: Counters::new(),
        restarted: None,
    };

    let mut subjects = runner.pool.setup.subjects.iter();
    let has_counters = subjects.any(|subject| subject.protocol == Protocol::Redis);
    let differs = |state| !runner.comparison.borrow().is_expected(state);
    if has_counters && played.state().is_some_and(differs) {
        played.counters = runner.servers.counters().await?;
    }
    Ok(played)
}

/// Whether the last run has succeeded, and left data that a second run without faults does not explain.
fn is_wrong(runner: CommandRunner<'_, '_>, played: &Played) -> bool {
    match &played.reading {
        _ if played.story.failure.is_some() => false,
        Some(Reading::Data(state)) => {
            let (differences, repeat) = runner.comparison.borrow().differences(state);
            !differences.is_empty() && repeat.is_none()
        }
        Some(Reading::CheckFailed(_)) => true,
        // This shows nothing about the data.
        Some(Reading::StateFailed(_)) | None => false,
    }
}
