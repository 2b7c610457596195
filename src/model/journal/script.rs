//! Writes a run as a POSIX shell script of ordinary commands, one on each line.

use crate::base::shell::{CommandLine, NEWLINE, NEWLINE_DEFINITION};
use crate::model::journal::{Call, Entry, Input};
use crate::model::wire::time::{MAX_STEP, TimeRequest};

/// Follows a write or a step that has failed. If it succeeds instead, the run differs.
const MUST_FAIL: &str = " && stop_if_it_succeeds";
const MUST_FAIL_DEFINITION: &str = "stop_if_it_succeeds() { echo \"$0: the last command failed in the saved run, but not in this one\" >&2; exit 1; }";

/// The lines after `up`.
#[derive(Default)]
pub(crate) struct Script(Vec<String>);

impl Script {
    pub(crate) fn add_comment(&mut self, text: &str) {
        self.0.extend([String::new(), format!("# {text}")]);
    }

    pub(crate) fn add_command(&mut self, command: &CommandLine) {
        self.0.push(command.to_string());
    }

    pub(crate) fn add_entries(&mut self, entries: &[Entry]) {
        for entry in with_merged_steps(entries) {
            self.0.push(entry.input.command() + ending(&entry));
        }
    }

    /// `about` are the first lines of the comment.
    pub(crate) fn text(&self, up: &CommandLine, about: &[String]) -> String {
        let version = env!("CARGO_PKG_VERSION");

        let mut lines = vec!["#!/bin/sh".to_owned()];
        lines.extend(about.iter().map(|line| format!("# {line}")));
        lines.extend([
            format!(
                "# Written by cluster {version}. It repeats a run, \
                and leaves the cluster running with stopped time."
            ),
            "# It stops at the first line that no longer fits. \
            Set CLUSTER_NAME to run it beside another cluster."
                .to_owned(),
            "set -e".to_owned(),
            "export CLUSTER_NAME=\"${CLUSTER_NAME:-default}\"".to_owned(),
        ]);
        if self.0.iter().any(|line| line.contains(NEWLINE)) {
            lines.push(NEWLINE_DEFINITION.to_owned());
        }

        if self.0.iter().any(|line| line.ends_with(MUST_FAIL)) {
            lines.push(MUST_FAIL_DEFINITION.to_owned());
        }

        lines.push(String::new());
        lines.push(up.clone().flag("port-fallback", true).to_string());
        lines.extend_from_slice(&self.0);

        // A script exits with the code of its last line.
        if lines.last().is_some_and(|line| line.ends_with(MUST_FAIL)) {
            lines.push("true".to_owned());
        }
        lines.join("\n") + "\n"
    }
}

/// Returns what lets the script go on after a command that is to fail. A read changes nothing either way.
fn ending(entry: &Entry) -> &'static str {
    let call = match &entry.input {
        Input::Request(request) => Some(&request.call),
        _ => None,
    };

    match call {
        Some(Call::List) => " || true  # in place of a list of keys",
        _ if !entry.has_failed => "",
        Some(Call::Get(..)) => " || true",
        _ => MUST_FAIL,
    }
}

/// Returns a key that no command can name: an argument cannot contain NUL, and a URL takes dots for a directory.
pub(crate) fn unwritable_key(entries: &[Entry]) -> Option<&str> {
    let mut keys = entries.iter().filter_map(|entry| match &entry.input {
        Input::Request(request) => request.call.key(),
        _ => None,
    });

    let key = keys.find(|key| key.as_str().contains('\0') || matches!(key.as_str(), "." | ".."))?;
    Some(key.as_str())
}

/// Makes one step of consecutive steps that have durations.
fn with_merged_steps(entries: &[Entry]) -> Vec<Entry> {
    let mut merged: Vec<Entry> = Vec::new();

    for entry in entries {
        if let Some(Input::Time(earlier)) = merged.last_mut().map(|last| &mut last.input)
            && let Input::Time(later) = &entry.input
            && let Some(both) = merge_steps(earlier, later)
        {
            *earlier = both;
        } else {
            merged.push(entry.clone());
        }
    }
    merged
}

fn merge_steps(earlier: &TimeRequest, later: &TimeRequest) -> Option<TimeRequest> {
    let span = earlier.span_us()? + later.span_us()?;
    let detail = later
        .detail()
        .filter(|detail| earlier.detail() == Some(*detail))?;

    (u128::from(span) <= MAX_STEP.as_micros()).then(|| TimeRequest::step_for(span, detail))
}
