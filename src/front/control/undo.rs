//! `/api/time/back` and `/api/time/forward`: undo and redo the actions of a repeatable run.
//!
//! Nothing is rewound in place. A request to go back takes these steps:
//!
//! 1. [`back`] finds the last action that stays, and replaces the cluster by a new one on the same ports.
//! 2. `serve` serves the new cluster on the same listener. The old server ends after its response.
//! 3. [`finish`] replays the timeline up to that action. The rest of it is undone.
//!
//! The log and the recording lose the part that was undone. Versions are used again, so the version of an undone write
//! can match a later write.
//!
//! [`forward`] only lets that replay go on, in the same cluster.

use std::num::NonZeroUsize;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use tokio::sync::oneshot;

use crate::base::text::format_count;
use crate::front::control::change::{await_turn, try_change};
use crate::front::control::history::{journal_of, refuse};
use crate::front::control::input::Json;
use crate::front::control::replay::{Diverged, advance_to, describe, describe_changes};
use crate::front::control::response::bad_request;
use crate::front::control::{ControlState, Shared};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::Turn;
use crate::model::host::HostError;
use crate::model::journal::timeline::Timeline;
use crate::model::wire::replay::{
    BackRequest, ForwardRequest, ReplayDirection, WentBack, WentForward,
};

/// A cluster that has yet to repeat the beginning of a run.
pub(super) struct Replay {
    pub(super) host: Arc<dyn NodeHost>,
    timeline: Timeline,
    /// How many entries the replay repeats.
    kept: usize,
    done: oneshot::Sender<WentBack>,
}

pub(super) async fn back(State(shared): Shared, Json(request): Json<BackRequest>) -> Response {
    if request.actions.is_some() && request.to.is_some() {
        return bad_request("a request to go back takes actions or to, not both".to_owned());
    }

    let takes_turn = true;
    let change = |shared, _| go_back(shared, request);
    let result = try_change(&shared, "time back".to_owned(), takes_turn, change).await;
    result.unwrap_or_else(|error| refuse(&shared, &error))
}

async fn go_back(shared: Arc<ControlState>, request: BackRequest) -> Result<WentBack, HostError> {
    let journal = journal_of(&*shared.host).await?;

    // Only a user who names the moment discards what has happened while time ran.
    let run = match request.to {
        Some(_) => journal.read_repeatable_part()?,
        None => journal.read()?,
    };
    let timeline = run.timeline;
    let last_action = match request.to {
        Some(number) => check_is_done(&shared, &timeline, number)?,
        None => before_last_actions(&timeline, request.actions.map_or(1, NonZeroUsize::get))?,
    };
    if last_action == timeline.present() && !run.has_time_run {
        return Ok(WentBack::default());
    }

    // A cluster without nodes is of no use, so it ends.
    journal.begin_replay(ReplayDirection::Back)?;
    let booted = shared.host.boot_again().await;
    let host = booted.inspect_err(|_| shared.down.cancel())?;

    let (done, went_back) = oneshot::channel();
    let kept = timeline.end_of_action(last_action);
    let _ = shared.replays.send(Replay {
        host,
        kept: kept.min(timeline.done().len()),
        timeline,
        done,
    });
    went_back.await.map_err(|_| HostError::Stopping)
}

/// Returns the number of the action before the last `count` ones.
fn before_last_actions(timeline: &Timeline, count: usize) -> Result<usize, HostError> {
    let present = timeline.present();
    if let Some(number) = present.checked_sub(count) {
        return Ok(number);
    }

    Err(HostError::Refused(if present == 0 {
        "the run has no action yet, so there is nothing to undo".to_owned()
    } else {
        let actions = format_count(present, "action", "actions");
        format!("the run has only {actions}, so nothing was undone; choose {present} or fewer")
    }))
}

/// Returns `number` if the run has come that far.
fn check_is_done(
    shared: &ControlState,
    timeline: &Timeline,
    number: usize,
) -> Result<usize, HostError> {
    let present = timeline.present();
    if number <= present {
        return Ok(number);
    }

    let time = shared.host.core().command("time");
    let why = if number > present + timeline.undone_actions() {
        let history = time.arg("history");
        format!("the run has no action {number}; for their numbers: {history}")
    } else if shared.host.core().net.journal().is_kept() {
        let forward = time.arg("forward").arg(number - present);
        format!("action {number} is undone; to go there: {forward}")
    } else {
        format!("action {number} is undone; choose {present} or less")
    };
    Err(HostError::Refused(why))
}

/// Replays the actions that stay. Calls `announce` before any other request reaches the cluster.
pub(super) async fn finish(shared: &ControlState, replay: Replay, announce: impl FnOnce()) {
    let Replay {
        host,
        mut timeline,
        kept,
        done,
    } = replay;
    let done_before = timeline.done().len();

    timeline.rewind();
    let advanced = advance_to(shared, &mut timeline, kept, drop).await;

    let divergence = advanced.err().map(|Diverged| {
        format!(
            "the replay has diverged from the first run before `{}`, and has stopped there; \
             something that is no command and no request of a client may have reached a node",
            describe(&timeline.undone()[0])
        )
    });
    let mut undone = describe_changes(&timeline.entries()[timeline.done().len()..done_before]);
    undone.reverse();

    announce();
    host.core().net.journal().end_replay(timeline);

    // Sending fails only if the old server has given up.
    let _ = done.send(WentBack { undone, divergence });
}

pub(super) async fn forward(
    State(shared): Shared,
    Json(request): Json<ForwardRequest>,
) -> Response {
    // The requests of the replay need turns, so this change returns its own early.
    let takes_turn = false;
    let change = |shared: Arc<ControlState>, caller| {
        let turn = await_turn(shared.host.clone(), caller);
        async move { go_forward(&shared, request.actions.get(), turn.await?).await }
    };
    let result = try_change(&shared, "time forward".to_owned(), takes_turn, change).await;
    result.unwrap_or_else(|error| refuse(&shared, &error))
}

async fn go_forward(
    shared: &ControlState,
    count: usize,
    turn: Option<Turn>,
) -> Result<WentForward, HostError> {
    let journal = journal_of(&*shared.host).await?;
    let mut timeline = journal.read()?.timeline;
    check_are_undone(&timeline, count)?;

    journal.begin_replay(ReplayDirection::Forward)?;
    // An export must not join the pages from before and after the replay.
    shared.host.core().events.acknowledged().begin_run();
    drop(turn);

    let start = timeline.done().len();
    let end = timeline.end_of_action(timeline.present() + count);
    let mut results = Vec::new();
    let advanced = advance_to(shared, &mut timeline, end, |result| results.push(result)).await;

    let divergence = advanced.err().map(|Diverged| {
        format!(
            "the run has diverged from the first one before `{}`, and has stopped there; \
             something that is no action has reached a node since `time back`",
            describe(&timeline.undone()[0])
        )
    });
    let redone = describe_changes(&timeline.done()[start..]);
    journal.end_replay(timeline);

    Ok(WentForward {
        redone,
        results,
        divergence,
    })
}

fn check_are_undone(timeline: &Timeline, count: usize) -> Result<(), HostError> {
    let undone = timeline.undone_actions();
    if count <= undone {
        return Ok(());
    }

    Err(HostError::Refused(if undone == 0 {
        "the run has no undone action, so there is nothing to redo".to_owned()
    } else {
        let actions = format_count(undone, "undone action", "undone actions");
        format!("the run has only {actions}, so nothing was redone; choose {undone} or fewer")
    }))
}
