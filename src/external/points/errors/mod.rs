//! Finds the error that a failed command has stated in its output.
//!
//! `rules.toml` holds all knowledge of runners and libraries. A runner's report is cut into one section for each failed
//! test, and the rules find the errors in each section. What follows the report, or all output if there is no report,
//! is read as the output of a bare program. The gravest failure wins.
//!
//! A sweep may let `Cause::Connection` pass, so every doubt adds a failure that is `Unrecognized`: a section without a
//! known error, fewer sections than the runner has counted, an alarm, or unknown text at the end of the output.

mod rules;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::Deserialize;

use rules::{Runner, TABLE};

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

/// A line that is not empty.
#[derive(Clone, Copy)]
struct Line<'a> {
    text: &'a str,
    whole: &'a str,
}

/// An error, with the lines up to the errors before and after it.
struct Failure<'a> {
    cause: Cause,
    /// The line that names the test.
    header: Option<&'a str>,
    above: &'a [Line<'a>],
    line: Line<'a>,
    below: &'a [Line<'a>],
    /// Like `below`, but in a test up to the end of its section.
    rest: &'a [Line<'a>],
}

impl StatedError {
    /// Returns the gravest error in `output`, with an excerpt of at most `limit` lines.
    pub(crate) fn find(output: &[String], limit: usize) -> StatedError {
        let lines = output.iter().map(|line| Line::new(line));
        let lines: Vec<_> = lines.filter(|line| !line.text.is_empty()).collect();
        let (mut failures, mut rest) = (Vec::new(), 0);
        let mut doubt = !errors(&TABLE.alarms, None, &lines).is_empty();
        for runner in &TABLE.runner {
            let Some((count, summary)) = runner.count_failures(&lines) else {
                continue;
            };
            let (tests, end) = read_report(runner, &lines, &mut failures);
            // Without sections, one failure may still be a crash that reads like that of a bare program.
            doubt |= count > tests.max(1);
            if tests > 0 {
                rest = rest.max(end).max(summary + 1);
            }
        }
        let rest = &lines[rest..];
        let last = last_statement(rest);
        if let Some(last) = last {
            let found = errors(&TABLE.bare, None, rest);
            // A connection error with more text after it was only logged.
            let is_fatal = found
                .last()
                .is_some_and(|error| rest.len() - error.below.len() > last);
            failures
                .extend(gravest(found).filter(|error| is_fatal || error.cause < Cause::Connection));
            let line = rest[last];
            if !is_fatal && TABLE.is_connection_error(line.text, &[]) {
                failures.push(Failure::new(Cause::Connection, None, rest, last));
            } else {
                doubt |= !is_fatal;
            }
        }
        match failures.iter().min_by_key(|failure| failure.cause) {
            Some(failure) if failure.cause < Cause::Connection || !doubt => failure.state(limit),
            _ => {
                let line = lines.last().map_or("", |line| line.whole.trim());
                StatedError {
                    line: line.to_owned(),
                    key: TABLE.mask(last.map_or(Line::new(line), |last| rest[last]).text),
                    cause: Cause::Unrecognized,
                    excerpt: output[output.len().saturating_sub(limit)..].to_vec(),
                }
            }
        }
    }
}

impl Line<'_> {
    fn new(line: &str) -> Line<'_> {
        let whole = line.trim_end();
        let text = (0..=WIDTH)
            .rev()
            .find_map(|end| whole.get(..end.min(whole.len())));
        Line {
            text: text.unwrap_or(whole),
            whole,
        }
    }
}

/// Adds a failure for each section of a report. Returns the number of failed tests and the end of the last section.
fn read_report<'a>(
    runner: &Runner,
    lines: &'a [Line<'a>],
    failures: &mut Vec<Failure<'a>>,
) -> (usize, usize) {
    let sections = runner.sections(lines);
    let failed = || sections.iter().filter(|section| !section.is_log);
    let mut logs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for section in &sections {
        let own = &lines[section.lines.clone()];
        if section.is_log {
            logs.entry(section.name).or_default().push(own);
            continue;
        }
        let header = Some(own[0].text);
        let parts = logs
            .remove(&section.name)
            .into_iter()
            .flatten()
            .chain([own]);
        let found = parts.flat_map(|part| errors(&runner.rules, header, part));
        let is_parent = || {
            let mut names = failed().filter_map(|other| other.name?.strip_prefix(section.name?));
            names.any(|rest| rest.starts_with('/'))
                || own
                    .last()
                    .is_some_and(|line| runner.shared.matches(line.text))
        };
        if own.iter().any(|line| runner.parent.matches(line.text)) {
            continue;
        }
        let unknown = || {
            (!is_parent()).then(|| Failure::new(Cause::Unrecognized, header, own, own.len() - 1))
        };
        failures.extend(gravest(found.collect()).or_else(unknown));
    }
    let end = sections.last().map_or(0, |section| section.lines.end);
    (failed().count(), end)
}

/// Returns the errors that the named sets of rules find in `lines`.
fn errors<'a>(sets: &[String], header: Option<&'a str>, lines: &'a [Line<'a>]) -> Vec<Failure<'a>> {
    let rules: Vec<_> = sets.iter().flat_map(|set| &TABLE.rules[set]).collect();
    let found = (0..lines.len()).filter_map(|at| {
        let rule = rules.iter().find(|rule| rule.matches(lines, at))?;
        Some((at, rule.cause?, rule.uncaught))
    });
    let found: Vec<_> = found.collect();
    let mut errors = Vec::new();
    for (index, &(at, cause, uncaught)) in found.iter().enumerate() {
        let start = index.checked_sub(1).map_or(0, |before| found[before].0 + 1);
        let next = found.get(index + 1).map(|next| next.0);
        let mut error = Failure::new(
            cause,
            header,
            &lines[start..next.unwrap_or(lines.len())],
            at - start,
        );
        if uncaught && TABLE.is_connection_error(error.line.text, error.below) {
            error.cause = Cause::Connection;
        }
        // A later exception stands for one that it wraps. A clean-up that fails must not hide an earlier bug.
        let link = match error.cause {
            Cause::Connection => &TABLE.chain,
            _ => &TABLE.wrapping,
        };
        if cause == Cause::Other && error.below.iter().any(|line| link.matches(line.text)) {
            continue;
        }
        if header.is_some() {
            error.rest = &lines[at + 1..];
        }
        errors.push(error);
    }
    errors
}

/// Prefers the later of two errors of one test or program, because the earlier may be a log line.
fn gravest(errors: Vec<Failure<'_>>) -> Option<Failure<'_>> {
    errors.into_iter().rev().min_by_key(|error| error.cause)
}

/// Returns the position of the last line that is not a known trailer of an error or a report.
fn last_statement(mut lines: &[Line<'_>]) -> Option<usize> {
    loop {
        let (last, before) = lines.split_last()?;
        let mut blocks = TABLE.trailing_blocks.iter();
        let block = blocks.find(|(_, end)| last.text.starts_with(end));
        let start = block
            .and_then(|(start, _)| before.iter().rposition(|line| line.text.starts_with(start)));
        if start.is_none() && !TABLE.trailer.matches(last.text) {
            return Some(before.len());
        }
        lines = &before[..start.unwrap_or(before.len())];
    }
}

impl<'a> Failure<'a> {
    fn new(cause: Cause, header: Option<&'a str>, lines: &'a [Line<'a>], at: usize) -> Failure<'a> {
        Failure {
            cause,
            header,
            above: &lines[..at],
            line: lines[at],
            below: &lines[at + 1..],
            rest: &lines[at + 1..],
        }
    }

    fn state(&self, limit: usize) -> StatedError {
        StatedError {
            line: TABLE
                .margin
                .remove(self.line.whole.trim())
                .trim()
                .to_owned(),
            key: self.key(),
            cause: self.cause,
            excerpt: self.excerpt(limit),
        }
    }

    /// Knows an assertion by its test and its place, because its text may be generic or hold any values.
    fn key(&self) -> String {
        let text = TABLE.mask(TABLE.margin.remove(self.line.text.trim()));
        if matches!(self.cause, Cause::Other | Cause::Connection) {
            return text;
        }
        let below = [&self.line].into_iter().chain(self.below);
        let below = below.filter_map(|line| TABLE.place(&TABLE.frame_below, line.text));
        let above = self.above.iter().rev();
        let above = above.filter_map(|line| TABLE.place(&TABLE.frame_above, line.text));
        // The second frame tells the callers of a shared helper apart.
        let place = below.chain(above).take(2).collect::<Vec<_>>().join(" ");
        // Letters stand for the digits of a place: a key has no digits, but two lines of one test must differ.
        let letter = |c: char| {
            c.to_digit(10)
                .map_or(c, |digit| char::from(b'a' + digit as u8))
        };
        let place: String = place.chars().map(letter).collect();
        let header = self.header.filter(|header| *header != self.line.text);
        let test = TABLE.mask(header.unwrap_or_default());
        let is_placed = self.cause == Cause::Assertion && !place.is_empty();
        format!("{test} {}", if is_placed { place } else { text })
            .trim()
            .to_owned()
    }

    fn excerpt(&self, limit: usize) -> Vec<String> {
        let header = self
            .header
            .filter(|header| limit > 1 && *header != self.line.text);
        let is_frame = |at: usize| {
            TABLE
                .place(&TABLE.frame_above, self.above[at].text)
                .is_some()
        };
        let is_useful = |&at: &usize| {
            let text = self.above[at].text;
            let is_source = at > 0 && text.starts_with("    ") && is_frame(at - 1);
            Some(text) != header && (text.starts_with('>') || is_source || is_frame(at))
        };
        let above = (0..self.above.len()).rev().filter(is_useful);
        let above: Vec<_> = above
            .take(limit / 3)
            .map(|at| self.above[at].whole)
            .collect();
        let below = self
            .rest
            .iter()
            .take_while(|line| !TABLE.chain.matches(line.text));
        let below = below
            .filter(|line| !TABLE.library.matches(line.text) && !TABLE.clutter.matches(line.text));
        let lines = header
            .into_iter()
            .chain(above.into_iter().rev())
            .chain([self.line.whole]);
        lines
            .chain(below.map(|line| line.whole))
            .take(limit)
            .map(str::to_owned)
            .collect()
    }
}
