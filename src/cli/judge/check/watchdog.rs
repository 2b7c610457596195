//! Ends a check at its deadline, whatever it is doing, and shows its progress in a terminal.
//!
//! The searches watch the deadline themselves. Parsing, sorting and drawing do not, so the work runs on a thread that
//! the command can leave behind.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::{GlobalArgs, slow_build};

/// Lets a search that stopped at the deadline report what it has found.
const GRACE: Duration = Duration::from_millis(750);
const LONG_CHECK: Duration = Duration::from_secs(3);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Progress<T>(Sender<(&'static str, T)>);

impl<T> Progress<T> {
    /// Announces the next phase, with the result that holds if the time ends within it.
    pub(super) fn begin(&self, phase: &'static str, result: T) {
        // After the deadline the command no longer listens.
        let _ = self.0.send((phase, result));
    }
}

/// Returns the result of `work`. If the time ends first, returns the last result that it announced, or else `result`.
pub(super) fn run<T: Send + 'static>(
    global: &GlobalArgs,
    deadline: Instant,
    mut result: T,
    work: impl FnOnce(&Progress<T>) -> T + Send + 'static,
) -> T {
    let (sender, receiver) = mpsc::channel();
    let worker = std::thread::spawn(move || work(&Progress(sender)));
    let line = ProgressLine::alone(global, None);
    let mut phase = "reading";
    loop {
        match receiver.recv_timeout(PROGRESS_INTERVAL) {
            Ok(next) => (phase, result) = next,
            Err(RecvTimeoutError::Disconnected) => {
                break worker
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            }
            Err(RecvTimeoutError::Timeout) if Instant::now() > deadline + GRACE => break result,
            Err(RecvTimeoutError::Timeout) => {
                if line.seconds() > LONG_CHECK.as_secs_f64() {
                    line.clear();
                    slow_build::note(global);
                }

                let left = deadline.saturating_duration_since(Instant::now());
                line.show(|| format!("{phase}; {} s of the budget are left", left.as_secs()));
            }
        }
    }
}
