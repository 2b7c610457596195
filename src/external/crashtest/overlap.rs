//! Runs a second copy of the command while the first one waits for an answer.
//!
//! If the command takes no lock, the second copy runs to its end. If it does, the second copy waits for the first, and
//! we must release the answer to avoid a deadlock. These are the signs that it waits:
//!
//! - a database reports a session that waits for a lock of the first copy, whose sessions are the older ones;
//! - its last request has no answer, as with `BLPOP`;
//! - it repeats a request more often than a run without faults does;
//! - one of its processes waits for a file lock.
//!
//! Without any sign, we release the answer at a time limit, and the story says that the overlap may have been missed.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::maybe_done;
use tokio::time::{Instant, sleep};

use super::execution::{CommandRunner, Execution};
use super::faults::Story;
use super::listening::processes;
use super::trace::Trace;
use crate::external::points::run::RunError;
use crate::hosts::cluster::requests::{LoggedRequest, Passage};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// So much longer than usual we wait for a second copy that neither ends nor shows a sign. Some tools poll every 10 s.
const SIGN_TIMEOUT: Duration = Duration::from_secs(12);

/// Holds the `answer` of the `first` copy until a second copy ends or waits, and then lets both run to their end.
/// `clean` is the run without faults.
pub(super) async fn inject(
    runner: CommandRunner<'_, '_>,
    first: &Execution<'_, '_>,
    answer: Passage,
    clean: &Trace,
) -> Result<Story, RunError> {
    let began = Instant::now();
    let second = runner.start_unhindered().await?;

    let mut second_end = pin!(maybe_done(second.end()));
    let has_overlapped = tokio::select! {
        () = &mut second_end => true,
        waits = shows_waiting(runner, &second, clean) => waits?,
    };

    let mut story = release(first, answer, began);
    story.has_missed = !has_overlapped;

    // If the second copy was idle during the hold, the first one still has the right to go on.
    second.idle_moment.take();

    let (first_end, ()) = tokio::join!(first.end(), &mut second_end);
    let second_end = second_end.take_output().expect("it has ended");
    story.note_failures(first_end?.into_iter().chain(second_end?));
    story.note_stop(&second, clean).await;
    Ok(story)
}

/// Holds the `answer` for `time` without a second copy. That shows whether the delay alone does harm.
pub(super) async fn only_hold(
    first: &Execution<'_, '_>,
    answer: Passage,
    time: Duration,
) -> Result<Story, RunError> {
    let began = Instant::now();
    sleep(time).await;

    let mut story = release(first, answer, began);
    story.note_failures(first.end().await?);
    Ok(story)
}

fn release(first: &Execution<'_, '_>, answer: Passage, held_since: Instant) -> Story {
    let story = Story {
        held: held_since.elapsed(),
        gave_up_waiting: first.has_exited(),
        ..Story::default()
    };
    drop(answer);
    story
}

/// Polls for a sign that the second copy waits for the first. Returns false at the time limit.
async fn shows_waiting(
    runner: CommandRunner<'_, '_>,
    second: &Execution<'_, '_>,
    clean: &Trace,
) -> Result<bool, RunError> {
    let began = Instant::now();
    // A copy that does not wait ends within this time.
    let usual = Duration::from_secs(1) + 2 * clean.took;
    // The second copy needs the rest of its own time limit to finish after the release.
    let limit = (usual + SIGN_TIMEOUT).min(runner.limit * 3 / 4);

    while began.elapsed() < limit {
        if runner
            .servers
            .has_session_waiting_for_lock(second.began.elapsed())
            .await?
        {
            return Ok(true);
        }

        // A copy that polls for a lock may soon give up and go on, so the other signs count only after the usual time.
        if began.elapsed() > usual {
            let log = second.gate.requests().log();
            if is_blocked(&log) || clean.shows_polling(&log) || waits_for_file_lock(second) {
                return Ok(true);
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(false)
}

/// Whether the last request has no answer. In SQL, that may also be a slow statement, so it does not count.
fn is_blocked(log: &[LoggedRequest]) -> bool {
    log.last()
        .is_some_and(|last| last.answered_at.is_none() && last.request.sql.is_none())
}

/// Always false on a system without `/proc/locks`.
fn waits_for_file_lock(copy: &Execution<'_, '_>) -> bool {
    let locks = std::fs::read_to_string("/proc/locks").unwrap_or_default();

    let mut waiting = locks.lines().filter_map(waiting_process);
    waiting.any(|id| processes(&copy.running).contains(&id))
}

/// Returns the id of the waiting process in a line of `/proc/locks`: 812 in `1: -> FLOCK ADVISORY WRITE 812 …`.
fn waiting_process(line: &str) -> Option<u32> {
    let (_, lock) = line.split_once("->")?;
    let id = lock.split_whitespace().nth(3)?;
    id.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_with_an_arrow_names_a_waiting_process() {
        let holder = "1: FLOCK  ADVISORY  WRITE 811 08:01:5 0 EOF";
        let waiter = "1: -> FLOCK  ADVISORY  WRITE 812 08:01:5 0 EOF";

        assert_eq!(waiting_process(holder), None);
        assert_eq!(waiting_process(waiter), Some(812));
    }
}
