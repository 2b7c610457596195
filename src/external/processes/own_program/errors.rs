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
        let mut errors = ProgramErrors::default();

        for (requests, latest) in self.proxy.failures.list(MAX_REQUESTS) {
            let period = latest.period.start..latest.period.end + PRINT_DELAY;
            errors.requests.push(requests);
            add_quote(&mut errors, &printed, &latest.receiver, period);
        }

        for last in last_of_each_node(&printed) {
            let period = last.time - BURST..last.time + BURST;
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
    let texts = printed.iter().filter(is_wanted).map(|line| &*line.text);
    let lines = abridged(once_each(texts));

    let is_new = lines.last().is_some_and(|last| !errors.quotes(last));
    if is_new && errors.stderr.len() < MAX_QUOTES {
        let node = node.clone();
        errors.stderr.push(ErrorLines { node, lines });
    }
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
