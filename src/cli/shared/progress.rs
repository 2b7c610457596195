//! The last line of a terminal, which names the checks or the points that run.

use std::cell::{Cell, RefCell};
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::base::text::{clean_lines, cut};
use crate::cli::shared::{GlobalArgs, out};
use crate::trials::points::schedule::Progress;

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// How often a log gets the summary.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ProgressLine<'a> {
    global: &'a GlobalArgs,
    is_shown: bool,
    began: Instant,
    running: RefCell<Vec<String>>,
    summary: RefCell<String>,
    noted: Cell<Instant>,
}

impl Progress for ProgressLine<'_> {
    fn begin(&self, name: &str) {
        self.running.borrow_mut().push(name.to_owned());
    }

    fn end(&self, name: &str) {
        self.running.borrow_mut().retain(|other| other != name);
    }

    /// Shows `summary` before the running work.
    fn summarize(&self, summary: String) {
        self.summary.replace(summary + "  ");
    }

    fn tell(&self, text: &str) {
        self.clear();
        out::note(self.global, &clean_lines(text.trim_end()));
    }
}

impl ProgressLine<'_> {
    pub(crate) fn new(global: &GlobalArgs) -> ProgressLine<'_> {
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        ProgressLine {
            global,
            is_shown: std::io::stderr().is_terminal()
                && !(is_dumb || global.quiet || global.verbose),
            began: Instant::now(),
            running: RefCell::default(),
            summary: RefCell::default(),
            noted: Cell::new(Instant::now()),
        }
    }

    /// Draws the line again and again while `work` runs. Without a terminal, prints it as a note now and then, if it
    /// has a summary.
    pub(crate) async fn show_during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            if let Ok(result) = tokio::time::timeout(REDRAW_INTERVAL, &mut work).await {
                self.clear();
                return result;
            }
            let (seconds, running) = (
                self.began.elapsed().as_secs(),
                self.running.borrow().join(", "),
            );
            let summary = self.summary.borrow();
            let line = format!("… {seconds} s  {summary}{running}");
            self.draw(&line);
            if !self.is_shown && !summary.is_empty() && self.noted.get().elapsed() >= NOTE_INTERVAL
            {
                self.noted.set(Instant::now());
                out::note(self.global, line.trim_end());
            }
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
