//! Writes a run as a POSIX shell script of ordinary commands, one on each line.
//!
//! The script repeats the same actions, so they get the same numbers. An action with several inputs, such as `kill 1 2`,
//! has several lines, which a variable joins:
//!
//! ```sh
//! export CLUSTER_ACTION=4
//! cluster kill node-1
//! cluster kill node-2
//! unset CLUSTER_ACTION
//! ```

use crate::base::shell::{CommandLine, NEWLINE, NEWLINE_DEFINITION};
use crate::model::journal::timeline::{begins_action, split_into_actions};
use crate::model::journal::{Effect, Entry, Input};
use crate::model::wire::replay::ACTION_VARIABLE;

/// Follows a write or a step that has failed. If it succeeds instead, the run differs.
const MUST_FAIL: &str = " && stop_if_it_succeeds";
const MUST_FAIL_DEFINITION: &str = "stop_if_it_succeeds() { echo \"$0: the last command failed in the saved run, but not in this one\" >&2; exit 1; }";

/// The lines after `up`. They can have 64 MiB, so they are one text that is copied once.
#[derive(Default)]
pub(crate) struct Script {
    body: String,
    actions: usize,
    has_failure: bool,
    ends_with_failure: bool,
}

impl Script {
    pub(crate) fn add_comment(&mut self, text: &str) {
        self.body += &format!("\n# {text}\n");
    }

    pub(crate) fn add_command(&mut self, command: &CommandLine) {
        self.add_line(&command.to_string(), "");
    }

    /// The caller has made sure that there is no [`unwritable_request`].
    pub(crate) fn add_entries(&mut self, entries: &[Entry]) {
        for action in split_into_actions(entries) {
            self.add_action(action);
        }
    }

    fn add_action(&mut self, entries: &[Entry]) {
        self.actions += usize::from(begins_action(&entries[0]));

        let continues = |entry: &Entry| entry.effect == Effect::ContinuesAction;
        let Some(last_change) = entries.iter().rposition(continues) else {
            return self.add_inputs(entries);
        };
        let (joined, later_reads) = entries.split_at(last_change + 1);

        self.add_line(&format!("export {ACTION_VARIABLE}={}", self.actions), "");
        self.add_inputs(joined);
        self.add_line(&format!("unset {ACTION_VARIABLE}"), "");
        self.add_inputs(later_reads);
    }

    fn add_inputs(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.add_line(&entry.input.command(), ending(entry));
        }
    }

    fn add_line(&mut self, command: &str, ending: &str) {
        self.body.extend([command, ending, "\n"]);

        self.ends_with_failure = ending == MUST_FAIL;
        self.has_failure |= self.ends_with_failure;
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
        if self.body.contains(NEWLINE) {
            lines.push(NEWLINE_DEFINITION.to_owned());
        }

        if self.has_failure {
            lines.push(MUST_FAIL_DEFINITION.to_owned());
        }

        lines.push(String::new());
        lines.push(up.clone().flag("port-fallback", true).to_string());
        let head = lines.join("\n");

        // A script exits with the code of its last line.
        let last_line = if self.ends_with_failure { "true\n" } else { "" };
        [&head, "\n", &self.body, last_line].concat()
    }
}

/// Returns what lets the script go on after a command that is to fail. A read changes nothing either way.
fn ending(entry: &Entry) -> &'static str {
    match &entry.input {
        _ if !entry.has_failed => "",
        Input::Request(request) if request.call.method().is_safe() => " || true",
        _ => MUST_FAIL,
    }
}

/// A request that has changed the cluster, and that no command can send.
pub(crate) struct UnwritableRequest {
    /// What no command can name.
    pub(crate) obstacle: String,
    /// `time back` with this number undoes it.
    pub(crate) actions: usize,
}

/// Returns the first request that keeps a run from being saved.
pub(crate) fn unwritable_request(entries: &[Entry]) -> Option<UnwritableRequest> {
    let mut changes = entries.iter().filter(|entry| entry.effect != Effect::None);
    let obstacle = changes.find_map(obstacle_of)?;

    let later = changes.filter(|entry| entry.effect == Effect::BeginsAction);
    let actions = 1 + later.count();
    Some(UnwritableRequest { obstacle, actions })
}

fn obstacle_of(entry: &Entry) -> Option<String> {
    let Input::Inject(injection) = &entry.input else {
        return None;
    };

    injection.resolved.field_beyond_command().map(str::to_owned)
}
