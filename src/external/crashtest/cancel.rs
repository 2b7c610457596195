//! Interrupts a statement that is not atomic, such as `CREATE INDEX CONCURRENTLY`, after its first step.
//!
//! Such a statement commits once, and then waits for all older transactions. So the cancel needs no luck:
//!
//! 1. While the gate holds the request, we open a transaction as an obstacle.
//! 2. The request passes, commits its first step, and waits for the obstacle.
//! 3. We cancel it, and remove the obstacle. The command gets an error, as after a statement timeout.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::maybe_done;
use tokio::time::{sleep, timeout};

use super::execution::{CommandRunner, Execution, Passages};
use super::faults::Story;
use super::server_set::ServerSet;
use crate::external::points::run::RunError;
use crate::hosts::cluster::requests::Passage;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the server may take to confirm our cancel, after the statement has ended.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Cancels the held `request` of `copy` halfway, and waits for the end of that copy. `later` has its further passages.
pub(super) async fn inject(
    runner: CommandRunner<'_, '_>,
    copy: &Execution<'_, '_>,
    request: Passage,
    later: Passages,
) -> Result<Story, RunError> {
    let mut obstacles = Vec::new();
    for database in runner.servers.databases() {
        obstacles.push(database.obstruct().await?);
    }

    let position = request.position;
    drop(request);

    let is_cancelled = cancel_before_answer(runner, later, position).await?;
    drop(obstacles);

    let mut story = Story {
        has_missed: !is_cancelled,
        ..Story::default()
    };
    story.note_failures(copy.end().await?);
    Ok(story)
}

/// Returns whether we have cancelled the request at `position`. It may also end without waiting for the obstacle.
async fn cancel_before_answer(
    runner: CommandRunner<'_, '_>,
    passages: Passages,
    position: usize,
) -> Result<bool, RunError> {
    let mut cancelling = pin!(maybe_done(cancel_once_obstructed(runner.servers)));

    let has_ended_first = tokio::select! {
        _ = timeout(runner.limit, await_answer(passages, position)) => true,
        () = &mut cancelling => false,
    };

    // The error of a cancelled statement may come before the answer to our cancel.
    if has_ended_first {
        let _ = timeout(CONFIRMATION_TIMEOUT, &mut cancelling).await;
    }

    match cancelling.take_output() {
        Some(result) => result.map(|()| true),
        None => Ok(false),
    }
}

/// Lets everything pass, until the request at `position` has its answer.
async fn await_answer(mut passages: Passages, position: usize) {
    while let Some(passage) = passages.recv().await {
        if passage.position == position {
            return;
        }
    }
}

/// Polls until a statement waits for an obstacle, and cancels it.
async fn cancel_once_obstructed(servers: &ServerSet) -> Result<(), RunError> {
    loop {
        for database in servers.databases() {
            if database.cancel_obstructed().await? {
                return Ok(());
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
