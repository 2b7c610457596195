//! The commands of Docker and Docker Compose, translated into ours.
//!
//! | you type | module |
//! |---|---|
//! | `cluster stop node1`, and `start`, `restart`, `unpause` | this one |
//! | `cluster compose …` | `compose` finds the project, whose name is the name of its cluster |
//! | `docker …`, after `cluster compose env` | `shell` makes that name lead to us, and `program` reads the line |
//!
//! `containers` gives the services their names in Docker. `ps`, `network`, `logs` and `exec` are the commands that
//! `cluster` has under no other name, and `listing` prints their tables. `refusals` answers all other commands,
//! with `build_advice` for `docker build`. `signal` is `kill -s`, and `services` stops and starts services.

mod build_advice;
mod compose;
mod containers;
mod exec;
mod listing;
mod logs;
mod network;
mod program;
mod ps;
mod readiness;
mod refusals;
pub(super) mod services;
mod shell;
mod signal;

use std::time::Duration;

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;
use signal_hook::consts::SIGKILL;

use crate::cli::faults::inject;
use crate::cli::faults::kill::{self, ChangeRequest, NodeChange};
use crate::cli::run::down::Down;
use crate::cli::run::{restart, start, stop};
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::{CliError, GlobalArgs, candidates, target};
use crate::client::registry;
use crate::client::registry::stopped::StoppedCluster;
use crate::model::faults::DiskDamage;
use crate::model::faults::target::Target;

pub(super) use compose::{Compose, run as compose};
pub(super) use program::run_if_named_docker;
pub(super) use refusals::explain_command;

const REVIVE: NodeChange = NodeChange::Revive { force_voter: false };

#[derive(Subcommand)]
pub(super) enum Word {
    /// Stop nodes or the whole cluster, and keep their data
    ///
    /// Nodes receive SIGTERM, then SIGKILL. If no node is specified, the cluster process also exits, and
    /// `cluster start` restarts it with the same options and data.
    ///
    /// Ctrl-C does not interrupt `stop` or `down`. If `stop` is killed, it may leave a copy of the data, which the next
    /// `stop` replaces.
    #[command(after_help = "Examples:
  cluster stop node-1
  cluster stop                  the whole cluster
  cluster stop second           the cluster named second")]
    Stop(Stop),
    /// Start stopped nodes or a stopped cluster
    ///
    /// A cluster created with --port 0 reuses its previous ports if they are free, and prints any new ones.
    #[command(after_help = "Examples:
  cluster start node-1
  cluster start                 all killed nodes, or the cluster that was stopped
  cluster start second          the stopped cluster named second")]
    Start(Nodes),
    /// Restart nodes
    #[command(after_help = "Examples:
  cluster restart node-1
  cluster restart leader --wait")]
    Restart(Stop),
    /// Resume paused nodes (Docker's name for `resume`)
    #[command(after_help = "Examples:
  cluster unpause node-1")]
    Unpause(Nodes),
}

#[derive(Args, Clone)]
pub(super) struct Nodes {
    /// Node names [default: all]
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node_or_all))]
    names: Vec<String>,
    /// Wait until the running nodes agree on a leader
    #[arg(long)]
    wait: bool,
}

#[derive(Args)]
pub(super) struct Stop {
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    grace: Grace,
}

#[derive(Args, Clone, Copy, Default)]
struct Grace {
    /// Seconds between SIGTERM and SIGKILL [default: the stop_grace_period of a service, or 10]
    #[arg(short, long, alias = "time", value_name = "SECONDS")]
    timeout: Option<u16>,
}

#[derive(Args)]
struct KillSignal {
    /// Signal to send to the main process, by name or by its number on Linux
    #[arg(short, long, default_value = "KILL", value_parser = signal::parse)]
    signal: i32,
}

impl KillSignal {
    fn change(&self) -> Change {
        match self.signal {
            SIGKILL => Change::Kill,
            other => Change::Signal(other),
        }
    }
}

/// What Docker can do to a container.
#[derive(Clone, Copy)]
enum Change {
    Stop(Grace),
    Start,
    Restart(Grace),
    Kill,
    /// Any but SIGKILL.
    Signal(i32),
    Pause,
    Unpause,
}

impl Grace {
    fn duration(self) -> Option<Duration> {
        self.timeout
            .map(|seconds| Duration::from_secs(seconds.into()))
    }

    fn change(self) -> NodeChange {
        match self.timeout {
            Some(0) => NodeChange::Kill(DiskDamage::None),
            _ => NodeChange::Stop(self.duration()),
        }
    }
}

/// Returns whether `name` selects nodes or a service of the running cluster.
async fn is_member(name: &str, global: &GlobalArgs) -> bool {
    let Ok(running) = target::find_running(global) else {
        return false;
    };

    Target::role(name).is_some() || running.find_member(name).await.is_ok()
}

impl Nodes {
    fn names_or_all(&self) -> Vec<String> {
        if self.names.is_empty() {
            return vec![Target::All.to_string()];
        }
        self.names.clone()
    }

    async fn apply(&self, change: Change, global: &GlobalArgs) -> Result<(), CliError> {
        match change {
            Change::Stop(grace) => self.change(grace.change(), global).await,
            Change::Start => self.change(REVIVE, global).await,
            Change::Restart(grace) => self.restart(grace, global).await,
            Change::Kill => {
                self.change(NodeChange::Kill(DiskDamage::None), global)
                    .await
            }
            Change::Signal(number) => signal::send_to_all(self, number, global).await,
            Change::Pause => inject::pause_nodes(self.names_or_all(), self.wait, global).await,
            Change::Unpause => inject::resume_nodes(self.names_or_all(), self.wait, global).await,
        }
    }

    async fn change(&self, change: NodeChange, global: &GlobalArgs) -> Result<(), CliError> {
        services::change(&self.request(change), global).await
    }

    fn request(&self, change: NodeChange) -> ChangeRequest {
        ChangeRequest {
            names: self.names_or_all(),
            change,
            wait: self.wait.then_some(kill::DEFAULT_TIMEOUT),
        }
    }

    async fn restart(&self, grace: Grace, global: &GlobalArgs) -> Result<(), CliError> {
        // A stopped node has no role, so the nodes are chosen once.
        let names = target::named_nodes(global, &self.names).await?;
        restart::let_time_run(&names, global).await?;
        let risk = restart::Risk::find(&names, global).await;

        let mut nodes = Nodes { names, wait: false };
        nodes.change(grace.change(), global).await?;
        if let Some(risk) = risk {
            risk.save_and_warn().await;
        }

        nodes.wait = self.wait;
        nodes.change(REVIVE, global).await
    }

    /// Revives nodes of a running cluster. The name of that cluster stands for all of them.
    async fn start(&self, global: &GlobalArgs) -> Result<(), CliError> {
        let mut global = global.clone();
        let mut nodes = self.clone();
        if let [name] = self.names.as_slice()
            && !is_member(name, &global).await
            && let Ok(name) = name.parse()
            && registry::find(Some(&name)).is_ok()
        {
            global.cluster = Some(name);
            nodes.names.clear();
        }

        nodes.apply(Change::Start, &global).await?;
        if nodes.names.is_empty() {
            start::mention_other_data(&global);
        }
        Ok(())
    }

    /// Returns the stopped cluster that the command means: without names, or with the name of that cluster.
    async fn stopped_cluster(&self, global: &GlobalArgs) -> Option<StoppedCluster> {
        let cluster = match self.names.as_slice() {
            [] => global.cluster.clone(),
            [name] if name == "all" => global.cluster.clone(),
            [name] if !is_member(name, global).await => Some(name.parse().ok()?),
            _ => return None,
        };

        target::find_stopped(&GlobalArgs {
            cluster,
            ..global.clone()
        })
    }

    /// `stop` alone, or with the name of a cluster, ends the cluster. A name that is no node gets the error of `down`.
    async fn mean_cluster(&self, global: &GlobalArgs) -> bool {
        let [name] = self.names.as_slice() else {
            return self.names.is_empty();
        };
        let Ok(cluster) = name.parse() else {
            return false;
        };
        registry::find(Some(&cluster)).is_ok() || !is_member(name, global).await
    }
}

pub(super) fn run(word: &Word, global: &GlobalArgs) -> Result<(), CliError> {
    block_on(Box::pin(run_word(word, global)))
}

async fn run_word(word: &Word, global: &GlobalArgs) -> Result<(), CliError> {
    if let Word::Start(nodes) | Word::Restart(Stop { nodes, .. }) = word
        && let Some(stopped) = nodes.stopped_cluster(global).await
    {
        return start::run(&stopped.name, nodes.wait, compose::prepare_stopped, global).await;
    }

    match word {
        Word::Stop(Stop { nodes, grace }) if nodes.mean_cluster(global).await => {
            if nodes.wait {
                let message = "--wait waits for a leader, but the whole cluster would stop";
                return Err(CliError::usage(message).hint("leave out --wait, or name some nodes"));
            }

            let name = nodes.names.first().and_then(|name| name.parse().ok());
            stop::run(&Down { name }, grace.duration(), global).await
        }
        Word::Stop(Stop { nodes, grace }) => nodes.apply(Change::Stop(*grace), global).await,
        Word::Start(nodes) => nodes.start(global).await,
        Word::Restart(Stop { nodes, grace }) => nodes.apply(Change::Restart(*grace), global).await,
        Word::Unpause(nodes) => nodes.apply(Change::Unpause, global).await,
    }
}
