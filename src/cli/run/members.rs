//! `add`, `remove`, `transfer`: change the members of a raft cluster, and its leader.

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::cli::shared::target::resolve_node;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};

/// Add a node (raft)
///
/// The new node first replicates the existing data. The command returns once the node has caught up and can vote.
///
/// A refused `add` changes nothing. If the port of the next node is taken, a second `add` skips that node.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster add
  cluster add --json                   prints its name and URL")]
pub(crate) struct Add {}

/// Remove a node, which may be the leader (raft)
///
/// The node stops and no longer counts towards the quorum. With --data-dir, its directory is renamed and kept.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster remove node-3
  cluster remove leader && cluster wait leader")]
pub(crate) struct Remove {
    /// Node to remove: a name, leader, follower or random
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    node: String,
}

/// Transfer leadership to another node (raft, etcd)
///
/// No writes are lost. Writes are blocked only while the two nodes exchange a few messages.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster transfer
  cluster transfer node-3")]
pub(crate) struct Transfer {
    /// New leader: a node name, follower or random
    ///
    /// The default is the follower with the most up-to-date log. With etcd, it is the first follower.
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    node: Option<String>,
}

pub(crate) async fn add(_: &Add, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let added = running.ask(running.control.add()).await?;
    let text = format!("{} added at {}", added.id, added.url);
    out::print_result(global, &added, &text)
}

pub(crate) async fn remove(args: &Remove, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let node = resolve_node(&args.node, &running).await?;
    let removed = running.ask(running.control.remove(&node)).await?;
    let text = format!("{} removed", removed.node);
    out::print_result(global, &removed, &text)
}

pub(crate) async fn transfer(args: &Transfer, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let to = match &args.node {
        Some(name) => Some(resolve_node(name, &running).await?),
        None => None,
    };
    let transferred = running.ask(running.control.transfer(to.as_ref())).await?;
    let text = format!("{} leads", transferred.leader);
    out::print_result(global, &transferred, &text)
}
