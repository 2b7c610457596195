//! Which flags each form of `sim` takes.
//!
//! A form lists the flags that it uses, and conflicts with all others. So a new flag is refused until a form takes it.
//!
//! Clap drops the demand of `requires` if another flag excludes what is required. So a flag that needs a form also
//! needs all conflicts of that form.

use clap::{Arg, Command};

/// Only a search over many seeds uses these.
pub(super) const SEARCH_ONLY: [&str; 4] = ["seeds", "jobs", "until_found", "resume"];

struct Form {
    /// The flag that chooses the form, and those that need it.
    own: &'static [&'static str],
    /// The flags that other forms use too.
    shared: &'static [&'static str],
}

/// The file has the whole plan, so only the output remains to be chosen.
const REPLAY: Form = Form {
    own: &["replay"],
    shared: &[
        "trace", "shrink", "explain", "html", "stats", "keep", "junit",
    ],
};

const EXHAUSTIVE: Form = Form {
    own: &[
        "exhaustive",
        "depth",
        "timeouts",
        "crashes",
        "writes",
        "heartbeats",
        "duplicates",
        "invariant",
        "most_states",
    ],
    shared: &[
        "nodes",
        "election",
        "replication",
        "raft",
        "fixed_timeout",
        "no_pre_vote",
        "no_check_quorum",
        "without",
        "keep",
        "junit",
    ],
};

/// A method, because the attributes of clap's derive can only call methods.
pub(super) trait SeparateForms {
    fn separate_forms(self) -> Command;
}

impl SeparateForms for Command {
    fn separate_forms(self) -> Command {
        [REPLAY, EXHAUSTIVE].iter().fold(self, exclude_unused_flags)
    }
}

fn exclude_unused_flags(command: Command, form: &Form) -> Command {
    let ids = command.get_arguments().map(Arg::get_id);
    let is_used = |id: &str| form.own.contains(&id) || form.shared.contains(&id);
    let unused = Vec::from_iter(ids.filter(|id| !is_used(id.as_str())).cloned());

    command.mut_args(|arg| {
        if form.own.contains(&arg.get_id().as_str()) {
            arg.conflicts_with_all(&unused)
        } else {
            arg
        }
    })
}
