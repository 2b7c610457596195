//! The commands `pause` and `resume`.

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::cli::faults::inject::args::{DurationArgs, NodeArgs, WaitArgs, parse_names};
use crate::cli::faults::inject::inject;
use crate::cli::faults::inject::request;
use crate::cli::faults::inject::wait::wait_after_heal;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views::results::resume_text;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::control::NodeState;
use crate::model::wire::services::ServiceState;

/// Pause nodes, like SIGSTOP or a long garbage collection pause
///
/// A paused node accepts connections but does not respond. When resumed, it processes the queued messages using its
/// stale state. For example, a paused leader still considers itself the leader.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster pause leader --wait               returns once there is a new leader
  cluster pause node-2 --for 3s
  cluster pause minority")]
pub(crate) struct Pause {
    #[command(flatten)]
    nodes: NodeArgs,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn pause(args: &Pause, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = args.nodes.targets()?;
    inject(
        request(Fault::Pause { nodes }, "pause"),
        None,
        &args.duration,
        global,
    )
    .await
}

/// Does the work of `pause` for the commands of Docker.
pub(crate) async fn pause_nodes(
    nodes: Vec<String>,
    wait: bool,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let duration = DurationArgs {
        time: None,
        waiting: WaitArgs::new(wait),
    };
    let nodes = NodeArgs { nodes };
    pause(&Pause { nodes, duration }, global).await
}

/// The same for `resume`.
pub(crate) async fn resume_nodes(
    nodes: Vec<String>,
    wait: bool,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let waiting = WaitArgs::new(wait);
    resume(&Resume { nodes, waiting }, global).await
}

/// Resume paused nodes
#[derive(Args)]
#[command(after_help = "Examples:
  cluster resume node-1
  cluster resume leader                     the node that `cluster pause leader` paused
  cluster resume all --wait                 returns once all nodes have the same leader and data")]
pub(crate) struct Resume {
    /// Node names, all, or the role that was used to pause them, such as leader
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(candidates::any_nodes))]
    nodes: Vec<String>,
    #[command(flatten)]
    waiting: WaitArgs,
}

/// Returns the nodes that were paused as `role`. A paused node has no role, so `resume leader` means the node that
/// `pause leader` paused.
async fn paused_by_role(role: &Target, running: &RunningCluster) -> Result<Vec<NodeId>, CliError> {
    let faults = running.ask(running.control.faults()).await?;
    let pauses = faults.into_iter().filter(|fault| fault.pauses_as(role));
    let paused: Vec<NodeId> = pauses.flat_map(|fault| fault.affected_nodes).collect();

    if paused.is_empty() {
        let message = format!("no node is paused that was paused as {role}");
        return Err(CliError::new(ErrorCode::NotPaused, message)
            .suggest("to see paused nodes", CommandLine::new("faults"))
            .suggest("to resume them", CommandLine::new("resume").arg("all")));
    }
    Ok(paused)
}

/// Returns the paused nodes, and then the paused services beside them.
async fn all_paused(running: &RunningCluster) -> Result<Vec<NodeId>, CliError> {
    let rows = running.status().await?.nodes.into_iter();
    let paused = rows.filter(|row| row.state == NodeState::Paused);
    let mut nodes: Vec<NodeId> = paused.map(|row| row.id).collect();

    let mut beside = running.services().await?;
    beside.retain(|row| !row.is_node && row.state == ServiceState::Paused);
    nodes.extend(beside.into_iter().map(|row| row.id));
    Ok(nodes)
}

pub(crate) async fn resume(args: &Resume, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;

    let mut nodes: Vec<NodeId> = Vec::new();
    for target in parse_names(&args.nodes.join(","))? {
        match target {
            Target::All => nodes.extend(all_paused(&running).await?),
            Target::Node(id) => nodes.push(running.find_member(id.as_str()).await?),
            role => nodes.extend(paused_by_role(&role, &running).await?),
        }
    }

    let mut all_resumed = Vec::new();
    for node in &nodes {
        let resumed = running.ask(running.control.resume(node)).await?;
        if !global.json {
            out::print(&resume_text(node, resumed.changed))?;
        }
        all_resumed.push(resumed);
    }

    if global.json {
        out::print_json(&all_resumed)?;
    } else if all_resumed.is_empty() {
        out::print("no node is paused")?;
    }
    wait_after_heal(&running, &args.waiting, global).await
}
