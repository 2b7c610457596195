//! Finds the lines that state errors, and turns one of them into a [`StatedError`] with its key and its excerpt.

use super::connection::is_connection_error;
use super::rules::{Rule, TABLE};
use super::{Cause, Line, StatedError};

/// A key has so many stack frames. The second one tells the callers of a shared helper apart.
const KEY_FRAMES: usize = 2;

/// A line that states an error, with its context: the lines up to the errors before and after it.
pub(super) struct Failure<'a> {
    pub(super) cause: Cause,
    /// The line that names the test.
    header: Option<&'a str>,
    above: &'a [Line<'a>],
    line: Line<'a>,
    pub(super) below: &'a [Line<'a>],
    /// Like `below`, but in a test up to the end of its section.
    rest: &'a [Line<'a>],
}

/// A line that states an error according to a rule.
struct Match {
    at: usize,
    cause: Cause,
    /// Whether the line may show a library's error as it is, such as an uncaught exception. Only such a line can be a
    /// connection error.
    is_uncaught: bool,
}

/// Returns the failures that the named `sets` of rules find in `lines`. Those of a test have its `header`.
pub(super) fn find_errors<'a>(
    sets: &[String],
    header: Option<&'a str>,
    lines: &'a [Line<'a>],
) -> Vec<Failure<'a>> {
    let matches = find_matches(sets, lines);
    let mut failures = Vec::new();

    for (index, found) in matches.iter().enumerate() {
        let mut failure = with_context(&matches, index, header, lines);

        // No rule has this cause, because only the text tells a connection error from another one.
        if found.is_uncaught && is_connection_error(failure.line.text, failure.below) {
            failure.cause = Cause::Connection;
        }

        // This is the rule's cause, so it includes the exceptions that are connection errors. An assertion counts even
        // if another exception wraps it.
        let is_ordinary_exception = found.cause == Cause::Other;
        if is_ordinary_exception && failure.is_replaced_by_next() {
            continue;
        }

        failures.push(failure);
    }
    failures
}

/// Returns the match at `index` with its context. Two neighbours share the lines between them.
fn with_context<'a>(
    matches: &[Match],
    index: usize,
    header: Option<&'a str>,
    lines: &'a [Line<'a>],
) -> Failure<'a> {
    let found = &matches[index];
    let start = matches[..index].last().map_or(0, |before| before.at + 1);
    let end = matches.get(index + 1).map_or(lines.len(), |next| next.at);

    let is_in_test = header.is_some();
    let end_of_rest = if is_in_test { lines.len() } else { end };

    Failure {
        cause: found.cause,
        header,
        above: &lines[start..found.at],
        line: lines[found.at],
        below: &lines[found.at + 1..end],
        rest: &lines[found.at + 1..end_of_rest],
    }
}

/// The first rule that matches a line decides. One without a cause says that the line states no error.
fn find_matches(sets: &[String], lines: &[Line<'_>]) -> Vec<Match> {
    let rules: Vec<&Rule> = sets.iter().flat_map(|set| &TABLE.rules[set]).collect();

    let match_at = |at: usize| {
        let rule = rules.iter().find(|rule| rule.matches(lines, at))?;
        Some(Match {
            at,
            cause: rule.cause?,
            is_uncaught: rule.uncaught,
        })
    };
    (0..lines.len()).filter_map(match_at).collect()
}

/// Returns the failure with the gravest cause. Of two equally grave ones, it takes the later, because the earlier may
/// be a log line.
pub(super) fn gravest(failures: Vec<Failure<'_>>) -> Option<Failure<'_>> {
    let latest_first = failures.into_iter().rev();
    latest_first.min_by_key(|failure| failure.cause)
}

impl<'a> Failure<'a> {
    /// The line at `at` states the error, and all other `lines` surround it.
    pub(super) fn new(
        cause: Cause,
        header: Option<&'a str>,
        lines: &'a [Line<'a>],
        at: usize,
    ) -> Failure<'a> {
        Failure {
            cause,
            header,
            above: &lines[..at],
            line: lines[at],
            below: &lines[at + 1..],
            rest: &lines[at + 1..],
        }
    }

    /// Whether the next exception of a Python chain stands for this one.
    ///
    /// After a connection error, any does. After another error, only one that wraps it on purpose (`raise … from`)
    /// does, because a clean-up that fails must not hide an earlier bug.
    fn is_replaced_by_next(&self) -> bool {
        let link = match self.cause {
            Cause::Connection => &TABLE.chain,
            _ => &TABLE.wrapping,
        };
        self.below.iter().any(|line| link.matches(line.text))
    }

    pub(super) fn is_in_test(&self) -> bool {
        self.header.is_some()
    }

    /// The excerpt has at most `limit` lines.
    pub(super) fn to_stated_error(&self, is_in_tests: bool, limit: usize) -> StatedError {
        let line = TABLE.margin.remove(self.line.whole.trim());

        StatedError {
            line: line.trim().to_owned(),
            key: self.key(),
            cause: self.cause,
            is_in_tests,
            excerpt: self.excerpt(limit),
        }
    }

    /// Returns the header, unless that line also states the error.
    fn separate_header(&self) -> Option<&'a str> {
        self.header.filter(|header| *header != self.line.text)
    }

    /// An exception is known by its text, and an unrecognized failure by its test and its text. An assertion is known by
    /// its test and its place, if it has one, because its text may be generic or hold any values.
    fn key(&self) -> String {
        let text = TABLE.mask(TABLE.margin.remove(self.line.text.trim()));
        if matches!(self.cause, Cause::Other | Cause::Connection) {
            return text;
        }

        let test = TABLE.mask(self.separate_header().unwrap_or_default());
        let place = self.place();
        let key = if self.cause == Cause::Assertion && !place.is_empty() {
            format!("{test} {place}")
        } else {
            format!("{test} {text}")
        };
        key.trim().to_owned()
    }

    /// Returns the nearest stack frames in the user's code. Some languages print them below the error, and some above.
    fn place(&self) -> String {
        let below = [&self.line].into_iter().chain(self.below);
        let below = below.filter_map(|line| TABLE.place(&TABLE.frame_below, line.text));
        let above = self.above.iter().rev();
        let above = above.filter_map(|line| TABLE.place(&TABLE.frame_above, line.text));

        let frames: Vec<&str> = below.chain(above).take(KEY_FRAMES).collect();
        frames.join(" ").chars().map(digit_to_letter).collect()
    }

    /// Returns the header, the code that leads to the error, the error, and its details.
    fn excerpt(&self, limit: usize) -> Vec<String> {
        // The error itself must fit. So the header needs a second line, and the code gets at most a third.
        let mut lines = Vec::new();
        if limit > 1 {
            lines.extend(self.separate_header());
        }
        lines.extend(self.code_above(limit / 3));
        lines.push(self.line.whole);

        let details = self
            .rest
            .iter()
            .take_while(|line| !TABLE.chain.matches(line.text))
            .filter(|line| !TABLE.library.matches(line.text) && !TABLE.clutter.matches(line.text));
        let all = lines.into_iter().chain(details.map(|line| line.whole));
        all.take(limit).map(str::to_owned).collect()
    }

    /// Returns the last `count` lines above the error that show the user's code.
    fn code_above(&self, count: usize) -> Vec<&'a str> {
        let is_frame = |at: usize| {
            TABLE
                .place(&TABLE.frame_above, self.above[at].text)
                .is_some()
        };
        let shows_code = |&at: &usize| {
            let text = self.above[at].text;
            // pytest marks the failing line with `>`. A traceback indents the source below its frame.
            let is_source =
                text.starts_with('>') || (at > 0 && text.starts_with("    ") && is_frame(at - 1));
            Some(text) != self.separate_header() && (is_source || is_frame(at))
        };

        let nearest = (0..self.above.len()).rev().filter(shows_code).take(count);
        let mut lines: Vec<&str> = nearest.map(|at| self.above[at].whole).collect();
        lines.reverse();
        lines
    }
}

/// A key has no digits, but two lines of one test must differ. So `shop.py:17` becomes `shop.py:bh`.
fn digit_to_letter(c: char) -> char {
    match c.to_digit(10) {
        Some(digit) => char::from(b'a' + digit as u8),
        None => c,
    }
}
