//! Shows on stderr how far a command has come. A terminal has one line that changes, and a log gets a line now and then.

use std::cell::{Cell, RefCell};
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::base::text::{clean_lines, cut};
use crate::cli::shared::{GlobalArgs, out};
use crate::external::points::schedule::Progress;

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// How often a log gets the summary.
pub(crate) const NOTE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ProgressLine<'a> {
    global: &'a GlobalArgs,
    is_shown: bool,
    began: Instant,
    running: RefCell<Vec<String>>,
    summary: RefCell<String>,
    shown: Cell<Instant>,
    note_interval: Option<Duration>,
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

impl Drop for ProgressLine<'_> {
    fn drop(&mut self) {
        self.clear();
    }
}

fn is_terminal() -> bool {
    std::io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

impl ProgressLine<'_> {
    pub(crate) fn new(global: &GlobalArgs) -> ProgressLine<'_> {
        ProgressLine {
            global,
            is_shown: is_terminal() && !global.quiet && !global.verbose,
            began: Instant::now(),
            running: RefCell::default(),
            summary: RefCell::default(),
            shown: Cell::new(Instant::now()),
            note_interval: Some(NOTE_INTERVAL),
        }
    }

    /// For a command that prints nothing else meanwhile, so that `-v` needs no room. A log gets a line at each `interval`.
    pub(crate) fn alone(global: &GlobalArgs, interval: Option<Duration>) -> ProgressLine<'_> {
        let mut line = ProgressLine::new(global);
        (line.is_shown, line.note_interval) = (is_terminal() && !global.quiet, interval);
        line
    }

    pub(crate) fn unless(mut self, is_hidden: bool) -> Self {
        self.is_shown &= !is_hidden;
        self.note_interval.take_if(|_| is_hidden);
        self
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64().max(1e-3)
    }

    /// Shows the line if enough time has passed.
    pub(crate) fn show(&self, line: impl FnOnce() -> String) {
        let interval = self
            .is_shown
            .then_some(REDRAW_INTERVAL)
            .or(self.note_interval);
        if interval.is_some_and(|it| self.shown.get().elapsed() >= it) {
            self.shown.set(Instant::now());
            match self.is_shown {
                true => self.draw(&line()),
                false => out::note(self.global, line().trim_end()),
            }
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
            if self.is_shown || !summary.is_empty() {
                self.show(|| format!("… {seconds} s  {summary}{running}"));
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
