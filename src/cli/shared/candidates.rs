//! What the Tab key offers as the value of an argument. The names of nodes come from the state file, so a cluster that
//! does not answer cannot block the shell.

use std::ffi::OsStr;

use clap_complete::engine::{CompletionCandidate, PathCompleter, ValueCompleter};

use crate::cli::shared::args::flag_value;
use crate::client::registry;
use crate::external::stores::known::BUILT_IN;
use crate::model::faults::target::Target;

pub(crate) fn one_node() -> Vec<CompletionCandidate> {
    nodes_and(&[Target::Leader, Target::Follower, Target::Random])
}

pub(crate) fn one_node_or_all() -> Vec<CompletionCandidate> {
    nodes_and(&[
        Target::Leader,
        Target::Follower,
        Target::Random,
        Target::All,
    ])
}

pub(crate) fn any_nodes() -> Vec<CompletionCandidate> {
    nodes_and(&Target::ROLES)
}

/// A dead node is neither leader nor follower.
pub(crate) fn nodes_to_revive() -> Vec<CompletionCandidate> {
    nodes_and(&[Target::Random, Target::All])
}

pub(crate) fn conditions() -> Vec<CompletionCandidate> {
    let mut conditions = vec!["leader".to_owned(), "equal".to_owned()];
    for node in node_names() {
        let states = ["leader", "follower", "candidate", "up", "killed"];
        conditions.extend(states.map(|state| format!("{node}={state}")));
    }

    conditions
        .into_iter()
        .map(CompletionCandidate::new)
        .collect()
}

/// Offers the built-in engines. If `typed` begins none of their names, it offers the files of recipes.
pub(crate) fn engines(typed: &OsStr) -> Vec<CompletionCandidate> {
    let start = typed.to_string_lossy();
    let mut names = BUILT_IN.to_vec();
    names.retain(|name| name.starts_with(&*start));

    if names.is_empty() {
        return PathCompleter::file().complete(typed);
    }
    names.into_iter().map(CompletionCandidate::new).collect()
}

fn nodes_and(roles: &[Target]) -> Vec<CompletionCandidate> {
    let mut names = node_names();
    names.extend(roles.iter().map(Target::to_string));

    names.into_iter().map(CompletionCandidate::new).collect()
}

fn node_names() -> Vec<String> {
    // The shell runs `cluster -- WORDS`.
    let words = Vec::from_iter(std::env::args_os().skip(2));
    let variable = std::env::var("CLUSTER_NAME").unwrap_or_default();
    let cluster = flag_value(&words, "--cluster").unwrap_or(&variable);

    let Ok(state) = registry::find(cluster.parse().ok().as_ref()) else {
        return Vec::new();
    };
    state.nodes.iter().map(|node| node.id.to_string()).collect()
}
