//! Shows on stderr how far a long export or import has come.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::cli::shared::GlobalArgs;

/// A terminal shows one line that changes. A log gets a new line each time.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_LINE: &str = "\r\x1b[K";

pub(super) struct Progress {
    is_wanted: bool,
    is_terminal: bool,
    is_shown: bool,
    last: Instant,
}

impl Progress {
    pub(super) fn new(global: &GlobalArgs) -> Progress {
        Progress {
            is_wanted: !global.quiet && !global.json,
            is_terminal: io::stderr().is_terminal(),
            is_shown: false,
            last: Instant::now(),
        }
    }

    pub(super) fn show(&mut self, text: impl FnOnce() -> String) {
        let (interval, before, after) = if self.is_terminal {
            (TERMINAL_INTERVAL, CLEAR_LINE, "")
        } else {
            (LOG_INTERVAL, "", "\n")
        };
        if self.is_wanted && self.last.elapsed() >= interval {
            let _ = write!(io::stderr(), "{before}{}{after}", text());
            (self.last, self.is_shown) = (Instant::now(), true);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal && self.is_shown {
            let _ = write!(io::stderr(), "{CLEAR_LINE}");
        }
    }
}
