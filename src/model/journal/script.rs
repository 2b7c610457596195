//! Writes a run as a POSIX shell script of ordinary commands, one on each line.

use crate::base::shell::{CommandLine, NEWLINE, NEWLINE_DEFINITION};
use crate::model::journal::{Call, Entry, Input};
use crate::model::wire::time::{MAX_STEP, TimeRequest};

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
            let mut line = entry.input.command();
            if entry.has_failed {
                line += " || true";
            }
            if matches!(&entry.input, Input::Request(request) if matches!(request.call, Call::List))
            {
                line += "  # in place of a list of keys";
            }

            self.0.push(line);
        }
    }

    /// `about` are the first lines of the comment.
    pub(crate) fn text(&self, up: &CommandLine, about: &[String]) -> String {
        let version = env!("CARGO_PKG_VERSION");

        let mut lines = vec!["#!/bin/sh".to_owned()];
        lines.extend(about.iter().map(|line| format!("# {line}")));
        lines.extend([
            format!("# Written by cluster {version}. It repeats a run, and leaves the cluster running with stopped time."),
            "# It stops at the first line that no longer fits. Set CLUSTER_NAME to run it beside another cluster.".to_owned(),
            "set -e".to_owned(),
            "export CLUSTER_NAME=\"${CLUSTER_NAME:-default}\"".to_owned(),
        ]);
        if self.0.iter().any(|line| line.contains(NEWLINE)) {
            lines.push(NEWLINE_DEFINITION.to_owned());
        }

        lines.push(String::new());
        lines.push(up.clone().flag("port-fallback", true).to_string());
        lines.extend_from_slice(&self.0);
        lines.join("\n") + "\n"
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
