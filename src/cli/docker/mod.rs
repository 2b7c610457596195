//! The words of Docker Compose, as other names for our commands.
//!
//! `cluster stop node1` and `cluster compose stop node1` do no work of their own. They write the command line that does
//! the same, here `kill --grace 10s node1`, and run it. `compose` also finds the project, whose name is the name of the
//! cluster.

mod compose;
mod refusals;

use std::ffi::OsString;

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;

use crate::cli::shared::{CliError, GlobalArgs, target};
use crate::client::registry;
use crate::model::faults::target::Target;

pub(super) use compose::{Compose, run as compose};
pub(super) use refusals::explain_command;

/// Parses and runs a command line of this program.
pub(super) type Dispatch = fn(&GlobalArgs, Vec<OsString>) -> Result<(), CliError>;

#[derive(Subcommand)]
pub(super) enum Word {
    /// Stop nodes: SIGTERM first, then SIGKILL
    #[command(hide = true)]
    Stop(Stop),
    /// Start stopped nodes again
    #[command(hide = true)]
    Start(Nodes),
    /// Stop nodes, and start them again
    #[command(hide = true)]
    Restart(Stop),
    /// Resume paused nodes
    #[command(hide = true)]
    Unpause(Nodes),
}

#[derive(Args)]
pub(super) struct Nodes {
    /// Nodes by name [default: all]
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    names: Vec<String>,
    /// Return once the running nodes have settled on a leader
    #[arg(long)]
    wait: bool,
}

#[derive(Args)]
pub(super) struct Stop {
    #[command(flatten)]
    nodes: Nodes,
    /// Seconds between SIGTERM and SIGKILL
    #[arg(short, long, value_name = "SECONDS", default_value_t = 10)]
    timeout: u16,
}

fn words<T: Into<OsString>>(words: impl IntoIterator<Item = T>) -> Vec<OsString> {
    Vec::from_iter(words.into_iter().map(Into::into))
}

impl Nodes {
    /// Returns `command` for these nodes.
    fn line(&self, command: &str) -> Vec<OsString> {
        let mut line = words(command.split(' '));
        line.extend(self.wait.then(|| "--wait".into()));
        line.push("--".into());
        line.extend(self.names.is_empty().then(|| "all".into()));
        [line, words(&self.names)].concat()
    }
}

impl Stop {
    fn line(&self) -> Vec<OsString> {
        match self.timeout {
            0 => self.nodes.line("kill"),
            seconds => self.nodes.line(&format!("kill --grace {seconds}s")),
        }
    }

    /// `stop` alone, or with the name of a cluster, is `down`. A name that is no node gets the error of `down`.
    fn means_cluster(&self, global: &GlobalArgs) -> bool {
        let [name] = self.nodes.names.as_slice() else {
            return self.nodes.names.is_empty();
        };
        let Ok(cluster) = name.parse() else {
            return false;
        };
        let is_node = |state: registry::StateFile| {
            Target::role(name).is_some() || state.nodes.iter().any(|it| it.id.as_str() == name)
        };
        registry::find(Some(&cluster)).is_ok()
            || !registry::find(global.cluster.as_ref()).is_ok_and(is_node)
    }

    fn restart(&self, global: &GlobalArgs, dispatch: Dispatch) -> Result<(), CliError> {
        // A stopped node has no role, so the nodes are chosen once.
        let names = target::named_nodes(global, &self.nodes.names)?;
        let nodes = |wait| Nodes {
            names: names.clone(),
            wait,
        };
        let stop = Stop {
            nodes: nodes(false),
            ..*self
        };
        dispatch(global, stop.line())?;
        dispatch(global, nodes(self.nodes.wait).line("revive"))
    }
}

pub(super) fn run(word: &Word, global: &GlobalArgs, dispatch: Dispatch) -> Result<(), CliError> {
    let line = match word {
        Word::Stop(stop) if stop.means_cluster(global) => {
            [words(["down", "--"]), words(&stop.nodes.names)].concat()
        }
        Word::Stop(stop) => stop.line(),
        Word::Start(nodes) => nodes.line("revive"),
        Word::Restart(stop) => return stop.restart(global, dispatch),
        Word::Unpause(nodes) => nodes.line("resume"),
    };
    dispatch(global, line)
}
