//! The arguments that several commands share: the nodes, `--for` and `--wait`.

use std::time::Duration;

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::cli::faults::kill;
use crate::cli::shared::args::duration;
use crate::cli::shared::{CliError, candidates};
use crate::model::faults::target::{Target, parse_targets};

#[derive(Args)]
pub(super) struct NodeArgs {
    /// Node names, or one of: leader, follower, minority, majority, random, all
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(candidates::any_nodes))]
    pub(super) nodes: Vec<String>,
}

impl NodeArgs {
    pub(super) fn targets(&self) -> Result<Vec<Target>, CliError> {
        parse_names(&self.nodes.join(","))
    }
}

#[derive(Args)]
pub(super) struct DurationArgs {
    /// Heal the fault automatically after this duration [default: active until healed]
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration)]
    pub(super) time: Option<Duration>,
    #[command(flatten)]
    pub(super) waiting: WaitArgs,
}

#[derive(Args, Clone)]
pub(super) struct WaitArgs {
    /// Wait until the cluster has settled
    ///
    /// After a fault is injected, the command waits until no node has changed its leader for a while. After `heal` or
    /// `resume`, it waits until the running nodes agree on the leader and the data.
    #[arg(long)]
    pub(super) wait: bool,
    /// Timeout for --wait
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration, requires = "wait")]
    pub(super) timeout: Duration,
}

impl WaitArgs {
    pub(super) fn new(wait: bool) -> WaitArgs {
        let timeout = kill::DEFAULT_TIMEOUT;
        WaitArgs { wait, timeout }
    }
}

/// Parses one argument, such as `node-1,node-2`.
pub(crate) fn parse_names(text: &str) -> Result<Vec<Target>, CliError> {
    parse_targets(text).map_err(|error| CliError::usage(error.to_string()))
}
