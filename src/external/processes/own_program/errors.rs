//! Pairs the failed requests between nodes with what their receivers printed on standard error.
//!
//! Only times tie a line to a request, so this works for any language. An error outside a handler, as in the thread of a
//! timer, fails no request. So the last lines of each node follow.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use crate::base::types::NodeId;
use crate::external::processes::node::Environment;
use crate::model::wire::program_errors::{ErrorLines, ProgramErrors};
use crate::os::process::ErrorLine;

const MAX_REQUESTS: usize = 4;
const MAX_QUOTES: usize = 2;

/// Some languages print the error above its stack, and others below it.
const FIRST_LINES: usize = 4;
const LAST_LINES: usize = 8;

/// A program may print an error after its response, and we read the pipe later still.
const PRINT_DELAY: Duration = Duration::from_millis(300);
/// Lines that are this close belong together.
const BURST: Duration = Duration::from_secs(1);

impl Environment {
    pub(in crate::external::processes) fn program_errors(&self) -> ProgramErrors {
        let printed = self.error_lines();
        let now = SystemTime::now();
        let mut errors = ProgramErrors::default();

        for (requests, latest) in self.proxy.failures.list(MAX_REQUESTS) {
            let period = latest.period.start..now.min(latest.period.end + PRINT_DELAY);
            errors.requests.push(requests);
            add_quote(&mut errors, &printed, &latest.receiver, period);
        }

        for last in last_of_each_node(&printed) {
            let period = last.time - BURST..now;
            add_quote(&mut errors, &printed, &last.node, period);
        }
        errors
    }

    /// Whether nothing at all hints at a cause: no node has sent anything to a peer, or printed an error.
    pub(in crate::external::processes) fn are_nodes_silent(&self) -> bool {
        self.layout.nodes.len() > 1
            && !self.proxy.has_peer_traffic()
            && self.error_lines().is_empty()
    }

    fn error_lines(&self) -> Vec<ErrorLine> {
        let nodes = (0..self.layout.nodes.len()).map(|position| self.spec.id(position));
        let mut lines = Vec::from_iter(nodes.flat_map(|node| self.output.error_lines(&node)));

        lines.retain(|line| is_worth_quoting(&line.text));
        for line in &mut lines {
            self.mask_password(&mut line.text);
        }
        lines
    }
}

/// Leaves out rulers, and the access log that our own requests for the status fill.
pub(crate) fn is_worth_quoting(line: &str) -> bool {
    line.contains(char::is_alphanumeric) && !line.contains(" HTTP/1.")
}

/// The newest comes first.
fn last_of_each_node(printed: &[ErrorLine]) -> Vec<&ErrorLine> {
    let of_nodes = printed.chunk_by(|line, next| line.node == next.node);
    let mut last_lines = Vec::from_iter(of_nodes.filter_map(<[ErrorLine]>::last));

    last_lines.sort_by_key(|line| Reverse(line.time));
    last_lines
}

/// All nodes run one program, so they print the same error. A quote that ends like an earlier one is left out.
fn add_quote(
    errors: &mut ProgramErrors,
    printed: &[ErrorLine],
    node: &NodeId,
    period: Range<SystemTime>,
) {
    let is_wanted = |line: &&ErrorLine| line.node == *node && period.contains(&line.time);
    let wanted = Vec::from_iter(printed.iter().filter(is_wanted));

    let finished = without_unfinished_repeat(&wanted, period.end);
    let lines = abridged(once_each(finished.iter().map(|line| &*line.text)));

    let is_new = lines.last().is_some_and(|last| !errors.quotes(last));
    if is_new && errors.stderr.len() < MAX_QUOTES {
        let node = node.clone();
        errors.stderr.push(ErrorLines { node, lines });
    }
}

/// A program that repeats an error may be printing it again when the period ends. The quote would then end within the
/// stack, and could lose the error's own line. So after the last new line, it ends at the longest pause.
fn without_unfinished_repeat<'a>(
    lines: &'a [&'a ErrorLine],
    end: SystemTime,
) -> &'a [&'a ErrorLine] {
    // A repeat may have another time or port.
    let mut seen = BTreeSet::new();
    let is_new = |index: &usize| seen.insert(lines[*index].text.replace(char::is_numeric, ""));
    let last_new = (0..lines.len()).filter(is_new).max().unwrap_or(0);

    let pause_after = |index: &usize| {
        let next = lines.get(index + 1).map_or(end, |next| next.time);
        next.duration_since(lines[*index].time).unwrap_or_default()
    };
    let last = (last_new..lines.len()).max_by_key(pause_after);

    last.map_or(lines, |last| &lines[..=last])
}

/// Keeps the last occurrence of each line, so that the latest of several equal errors stays whole.
fn once_each<'a>(lines: impl DoubleEndedIterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let unique = lines.rev().filter(|line| seen.insert(*line));

    let mut unique = Vec::from_iter(unique.map(str::to_owned));
    unique.reverse();
    unique
}

fn abridged(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > FIRST_LINES + 1 + LAST_LINES {
        let middle = FIRST_LINES..lines.len() - LAST_LINES;
        lines.splice(middle, ["…".to_owned()]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const ERROR: &str = "KeyError: 'leaderId'";

    fn at(milliseconds: usize) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds as u64)
    }

    /// Three tracebacks of 16 lines, 100 ms apart. Their first lines differ in a port.
    fn tracebacks(node: &NodeId) -> Vec<ErrorLine> {
        let mut lines = Vec::new();

        for round in 0..3 {
            let mut texts = vec![format!("Exception in a request from port 4660{round}")];
            texts.extend(('a'..='n').map(|function| format!("  in {function}")));
            texts.push(ERROR.to_owned());

            for (text, milliseconds) in texts.into_iter().zip(100 * round..) {
                lines.push(ErrorLine {
                    node: node.clone(),
                    time: at(milliseconds),
                    text,
                });
            }
        }
        lines
    }

    #[test]
    fn repeated_error_is_quoted_once_wherever_the_period_cuts_it() {
        let nodes = [NodeId::nth(2), NodeId::nth(3)];
        let printed = Vec::from_iter(nodes.iter().flat_map(tracebacks));

        let periods = (0..20).flat_map(|start| (200..220).map(move |end| (start, end)));

        for (start, end) in periods {
            let mut errors = ProgramErrors::default();
            for node in &nodes {
                add_quote(&mut errors, &printed, node, at(start)..at(end));
            }

            assert_eq!(errors.stderr.len(), 1, "{start}..{end}: {errors:?}");
            assert_eq!(errors.stderr[0].lines.last().unwrap(), ERROR);
        }
    }

    #[test]
    fn new_line_is_quoted_however_late_it_comes() {
        let node = NodeId::nth(2);
        let mut printed = tracebacks(&node);
        printed.last_mut().unwrap().text = "ValueError: another".to_owned();

        let mut errors = ProgramErrors::default();
        add_quote(&mut errors, &printed, &node, at(0)..at(216));

        assert!(errors.quotes("ValueError: another"), "{errors:?}");
    }
}
