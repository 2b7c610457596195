//! The last line of a terminal, which names the checks or the points that run.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::base::text::cut;
use crate::cli::shared::{GlobalArgs, out};

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// How often a log gets the summary.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct Progress {
    is_shown: bool,
    began: Instant,
    running: RefCell<Vec<String>>,
    summary: RefCell<String>,
    noted: Cell<Instant>,
}

impl Progress {
    pub(crate) fn new(global: &GlobalArgs) -> Progress {
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        Progress {
            is_shown: std::io::stderr().is_terminal()
                && !(is_dumb || global.quiet || global.verbose),
            began: Instant::now(),
            running: RefCell::default(),
            summary: RefCell::default(),
            noted: Cell::new(Instant::now()),
        }
    }

    /// Shows `summary` before the running work. Without a terminal, prints it as a note now and then.
    pub(crate) fn set_summary(&self, global: &GlobalArgs, summary: String) {
        if !self.is_shown && self.noted.get().elapsed() >= NOTE_INTERVAL {
            self.noted.set(Instant::now());
            out::note(global, &summary);
        }
        self.summary.replace(summary + "  ");
    }

    /// Lists `id` while `work` runs.
    pub(crate) async fn during<T>(&self, id: &str, work: impl Future<Output = T>) -> T {
        self.running.borrow_mut().push(id.to_owned());
        let result = work.await;
        self.running.borrow_mut().retain(|other| other != id);
        result
    }

    pub(crate) async fn redraw(&self) -> Infallible {
        loop {
            tokio::time::sleep(REDRAW_INTERVAL).await;
            let seconds = self.began.elapsed().as_secs();
            self.draw(&format!(
                "… {seconds} s  {}{}",
                self.summary.borrow(),
                self.running.borrow().join(", ")
            ));
        }
    }

    pub(crate) fn clear(&self) {
        self.draw("");
    }

    fn draw(&self, line: &str) {
        if self.is_shown {
            let width = match crossterm::terminal::size() {
                Ok((width @ 1.., _)) => width.into(),
                _ => 80,
            };
            // If stderr fails, there is no place left to report it.
            let _ = write!(std::io::stderr(), "\r\x1b[K{}", cut(line, width - 1));
        }
    }
}
