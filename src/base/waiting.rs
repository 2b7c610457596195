//! Tells the user what a command waits for, once the wait has become long.
//!
//! The work may block its own thread. So a second thread watches the clock, and prints one line if the work still runs.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use crate::base::notes;
use crate::base::text::clean;

const NOTE_DELAY: Duration = Duration::from_secs(2);

/// Lasts until it is dropped. After two seconds, it prints "waiting for" and what is awaited on standard error.
#[must_use]
pub(crate) struct Wait {
    /// Its end wakes the thread.
    _running: Sender<()>,
}

impl Wait {
    pub(crate) fn begin(awaited: &str) -> Wait {
        let line = format!("waiting for {}", clean(awaited));
        let (running, ended) = mpsc::channel();

        thread::spawn(move || {
            if ended.recv_timeout(NOTE_DELAY) == Err(RecvTimeoutError::Timeout) {
                notes::print(&line);
            }
        });
        Wait { _running: running }
    }
}

pub(crate) fn explain_wait<T>(awaited: &str, work: impl FnOnce() -> T) -> T {
    let _wait = Wait::begin(awaited);
    work()
}
