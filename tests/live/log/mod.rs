//! The log that `up`, `logs` and `watch` print, and the facts behind it.

mod elections;
mod fields;
mod seeded;
mod words;
mod writes;

use crate::support::{Up, await_that};

/// Returns the lines of the nodes, without their times.
fn node_lines(log: &str) -> Vec<&str> {
    let lines = log
        .lines()
        .filter_map(|line| Some(line.split_once("Z ")?.1));
    lines.filter(|line| line.starts_with("[node-")).collect()
}

/// Waits until the log has `text`, and returns the log.
fn log_with(up: &Up, text: &str) -> String {
    await_that(format_args!("{text:?} in the log"), || {
        up.says(&["logs"]).contains(text)
    });
    up.says(&["logs"])
}

fn assert_in_order(log: &str, parts: &[&str]) {
    let mut rest = log;

    for part in parts {
        let found = rest.split_once(part);
        (_, rest) = found.unwrap_or_else(|| panic!("{part:?} is missing or too early in:\n{log}"));
    }
}
