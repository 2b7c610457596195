//! Notices that a worker has nothing more to do, for `--stop-when-idle`.
//!
//! Its requests do not show that, because an idle worker polls its queue and writes heartbeats. So we poll the compared
//! data, and the statements that the databases are working on. The worker is idle after several polls in a row without
//! a change and without work. [`until_idle`] polls, and the [`IdleDetector`] decides.
//!
//! A worker that waits for a lock shows no activity either, and our SIGTERM to the holder would release it. A standby
//! waits like that on purpose. So we stop both, and the [`IdleMoment`] tells afterwards whether work was left.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::sleep;

use super::comparison::{Digests, State};
use super::execution::CommandRunner;
use super::reading::{self, Reading};
use crate::external::stores::contents::Work;

/// The idle time consists of so many polls. We count them in place of seconds, so that a moment in which our own
/// process is busy does not use up the time of the worker.
const IDLE_POLLS: u32 = 8;

/// What we saw when we found a worker idle.
pub(super) struct IdleMoment {
    /// `None` if the command of `--state` has failed.
    state: Option<State>,
    pub(super) has_session_waiting_for_lock: bool,
}

impl IdleMoment {
    /// Whether the data has changed since this moment.
    pub(super) async fn precedes_change(&self, runner: CommandRunner<'_, '_>) -> bool {
        let reading = reading::poll(runner.pool, runner.servers).await;
        let (Some(then), Ok(Reading::Data(now))) = (&self.state, reading) else {
            return false;
        };

        let comparison = runner.comparison.borrow();
        comparison.activity(then) != comparison.activity(&now)
    }
}

/// Returns when the servers of `runner` have shown no activity for `idle_time`.
pub(super) async fn until_idle(runner: CommandRunner<'_, '_>, idle_time: Duration) -> IdleMoment {
    let mut detector = IdleDetector::default();

    loop {
        let (sample, state) = match reading::poll(runner.pool, runner.servers).await {
            Ok(Reading::Data(state)) => {
                let activity = runner.comparison.borrow().activity(&state);
                (Sample::Data(activity), Some(state))
            }
            Ok(Reading::StateFailed(_) | Reading::CheckFailed(_)) => (Sample::StateFailed, None),
            Err(_) => (Sample::ReadFailed, None),
        };

        let mut work = Vec::new();
        for database in runner.servers.databases() {
            work.extend(database.work().await.unwrap_or_default());
        }

        detector.observe(sample, work);
        if detector.is_idle() {
            let waiting = runner
                .servers
                .has_session_waiting_for_lock(Duration::ZERO)
                .await;
            return IdleMoment {
                state,
                has_session_waiting_for_lock: waiting.unwrap_or_default(),
            };
        }
        sleep(idle_time / IDLE_POLLS).await;
    }
}

/// What one poll has shown of the data.
#[derive(PartialEq)]
enum Sample {
    Data(Digests),
    /// The command of `--state` may fail until the end, so two such samples count as equal.
    StateFailed,
    /// Our own read fails if the command has just dropped a table, so this always counts as a change.
    ReadFailed,
}

#[derive(Default)]
struct IdleDetector {
    last: Option<Sample>,
    /// For each kind of statement, when the first one since the last change of the data began.
    first_of_kind: HashMap<String, String>,
    quiet_polls: u32,
}

impl IdleDetector {
    fn observe(&mut self, sample: Sample, work: Vec<Work>) {
        let has_changed = sample == Sample::ReadFailed || self.last.as_ref() != Some(&sample);
        self.last = Some(sample);
        if has_changed {
            self.first_of_kind.clear();
        }

        let mut is_working = false;
        for statement in work {
            is_working |= self.note_statement(statement);
        }

        if has_changed || is_working {
            self.quiet_polls = 0;
        } else {
            self.quiet_polls += 1;
        }
    }

    /// Returns whether a long statement is work. If its kind comes again although the data has not changed, it is only
    /// a wait for a job, such as `SELECT pg_sleep(1)` in a loop.
    fn note_statement(&mut self, statement: Work) -> bool {
        if let Some(first) = self.first_of_kind.get(&statement.kind) {
            return statement.is_running && statement.began == *first;
        }

        self.first_of_kind.insert(statement.kind, statement.began);
        true
    }

    fn is_idle(&self) -> bool {
        self.quiet_polls >= IDLE_POLLS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a poll: `.` sees the same data, `x` cannot read it, and `s` sees `--state` fail. A digit sees
    /// the same data, and a running statement that began at that time.
    fn quiet_polls_after(polls: &str) -> u32 {
        let mut detector = IdleDetector::default();
        for poll in polls.chars() {
            let sample = match poll {
                'x' => Sample::ReadFailed,
                's' => Sample::StateFailed,
                _ => Sample::Data(Digests::new()),
            };
            let statement = poll.to_digit(10).map(|began| Work {
                kind: "SELECT".to_owned(),
                began: began.to_string(),
                is_running: true,
            });
            detector.observe(sample, Vec::from_iter(statement));
        }
        detector.quiet_polls
    }

    #[test]
    fn poll_is_quiet_without_a_change_and_without_new_work() {
        for (polls, quiet) in [
            ("...", 2),
            ("..x.", 0),
            ("xxx", 0),
            ("sss", 2),
            (".111", 0),
            (".123", 2),
            (".12x.3", 0),
        ] {
            assert_eq!(quiet_polls_after(polls), quiet, "{polls}");
        }
    }
}
