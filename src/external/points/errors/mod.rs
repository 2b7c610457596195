//! Finds the error that a failed command has stated in its output.
//!
//! `rules.toml` holds all knowledge of runners and libraries. A test runner's [`report`] is cut into one section for
//! each failed test, and the rules find the [`failure`] in each. What follows the report, or all output if there is no
//! report, is read as the output of a bare program. The gravest failure wins.
//!
//! A sweep may let `Cause::Connection` pass, so every doubt makes the cause `Unrecognized` instead: a section without a
//! known error, fewer sections than the runner has counted, an alarm, or unknown text at the end of the output.
//!
//! The output cannot prove that a connection error was the only failure. So a sweep also asks the proxy's log whether
//! the command went on, and its result says what a connection error can hide.

mod connection;
mod failure;
mod report;
mod rules;
#[cfg(test)]
mod tests;

use serde::Deserialize;

use connection::is_connection_error;
use failure::{Failure, find_errors, gravest};
use rules::TABLE;

/// Patterns see only so many bytes of a line, which bounds their time.
const WIDTH: usize = 600;

/// The error that a failed command has stated in its output.
#[derive(Clone, Debug)]
pub(crate) struct StatedError {
    /// The line that states the error, trimmed; the last line that is not empty if no rule matched; empty without output.
    pub(crate) line: String,
    /// Equal for errors with one cause. It has no digits, ids, addresses, ports, temporary paths or times.
    pub(crate) key: String,
    pub(crate) cause: Cause,
    /// Whether a test runner has named the failed test for each error in the output.
    pub(crate) is_in_tests: bool,
    /// That line with its useful surroundings. With no rule matched: the last lines.
    pub(crate) excerpt: Vec<String>,
}

/// The gravest cause comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Cause {
    Assertion,
    /// An error that a rule recognizes and that is no connection error.
    Other,
    Unrecognized,
    /// Every failure only shows the injected fault.
    Connection,
}

impl StatedError {
    /// Returns the gravest error in `output`, with an excerpt of at most `limit` lines.
    pub(crate) fn find(output: &[String], limit: usize) -> StatedError {
        let lines: Vec<Line> = output
            .iter()
            .map(|line| Line::new(line))
            .filter(|line| !line.text.is_empty())
            .collect();

        let mut findings = Findings {
            failures: Vec::new(),
            has_doubt: !find_errors(&TABLE.alarms, None, &lines).is_empty(),
        };
        let reports_end = findings.read_reports(&lines);

        let rest = &lines[reports_end..];
        let last = last_statement(rest);
        if let Some(last) = last {
            findings.read_bare_output(rest, last);
        }

        if let Some(failure) = findings.gravest() {
            let is_in_tests = findings.failures.iter().all(Failure::is_in_test);
            return failure.to_stated_error(is_in_tests, limit);
        }

        // A trailer is the same for all errors, so the key comes from the statement before it.
        let last_line = lines.last().map_or("", |line| line.whole.trim());
        let statement = last.map_or(Line::new(last_line), |last| rest[last]);
        StatedError {
            line: last_line.to_owned(),
            key: TABLE.mask(statement.text),
            cause: Cause::Unrecognized,
            is_in_tests: false,
            excerpt: output[output.len().saturating_sub(limit)..].to_vec(),
        }
    }
}

/// A line of the output that is not empty.
#[derive(Clone, Copy)]
struct Line<'a> {
    /// What the patterns see: the whole characters in the first [`WIDTH`] bytes.
    text: &'a str,
    whole: &'a str,
}

impl Line<'_> {
    fn new(line: &str) -> Line<'_> {
        let whole = line.trim_end();
        let mut end = whole.len().min(WIDTH);
        while !whole.is_char_boundary(end) {
            end -= 1;
        }

        let text = &whole[..end];
        Line { text, whole }
    }
}

/// What the parts of the output have shown so far.
struct Findings<'a> {
    failures: Vec<Failure<'a>>,
    /// Whether the output suggests a failure that is not among `failures`.
    has_doubt: bool,
}

impl<'a> Findings<'a> {
    /// Reads the report of each test runner that has run. Returns the position after the last report with a section.
    fn read_reports(&mut self, lines: &'a [Line<'a>]) -> usize {
        let mut end = 0;

        for report in TABLE
            .runner
            .iter()
            .filter_map(|runner| runner.read_report(lines))
        {
            // One failure without a section may be a crash that reads like that of a bare program. So a report without
            // sections does not move `end`, and `read_bare_output` must find that failure.
            let is_lone_crash = report.counted_failures == 1 && report.shown_failures == 0;
            self.has_doubt |= report.counted_failures > report.shown_failures && !is_lone_crash;
            if report.shown_failures > 0 {
                end = end.max(report.end);
            }
            self.failures.extend(report.failures);
        }
        end
    }

    /// Reads output that belongs to no report. Only trailers follow the line at `last`.
    fn read_bare_output(&mut self, lines: &'a [Line<'a>], last: usize) {
        let errors = find_errors(&TABLE.bare, None, lines);
        let trailers = lines.len() - last - 1;
        let ends_with_error = errors
            .last()
            .is_some_and(|error| error.below.len() <= trailers);

        // A connection error with more text after it was only logged.
        if let Some(error) = gravest(errors)
            && (ends_with_error || error.cause != Cause::Connection)
        {
            self.failures.push(error);
        }
        if ends_with_error {
            return;
        }

        // A program may also print the message of a connection error by itself, and then exit.
        if is_connection_error(lines[last].text, &[]) {
            self.failures
                .push(Failure::new(Cause::Connection, None, lines, last));
        } else {
            self.has_doubt = true;
        }
    }

    /// Returns the first of the gravest failures. A connection error counts only without a doubt.
    fn gravest(&self) -> Option<&Failure<'a>> {
        let failure = self.failures.iter().min_by_key(|failure| failure.cause)?;
        if failure.cause == Cause::Connection && self.has_doubt {
            return None;
        }
        Some(failure)
    }
}

/// Returns the position of the last line that is no *trailer*: a line that is known to follow an error or a report.
fn last_statement(mut lines: &[Line<'_>]) -> Option<usize> {
    loop {
        let (last, before) = lines.split_last()?;

        if let Some(start) = start_of_trailing_block(before, last) {
            lines = &before[..start];
        } else if TABLE.trailer.matches(last.text) {
            lines = before;
        } else {
            return Some(before.len());
        }
    }
}

/// If `last` ends a trailer of several lines, returns where that begins in the lines `before` it.
fn start_of_trailing_block(before: &[Line<'_>], last: &Line<'_>) -> Option<usize> {
    let mut blocks = TABLE.trailing_blocks.iter();
    let (start, _) = blocks.find(|(_, end)| last.text.starts_with(end))?;

    before.iter().rposition(|line| line.text.starts_with(start))
}
