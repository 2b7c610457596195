//! `kill` and `revive`: stop nodes and start them again, chosen by name or by role.
//!
//! Both commands take the same steps, in [`run`]. They choose the nodes, ask the control server to change each one, and
//! print its answers. With `--wait`, they then poll the status until the cluster has settled.

use std::time::Duration;

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use serde::Serialize;
use tokio::time::timeout_at;

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::cli::faults::settle::wait_until_settled;
use crate::cli::faults::{catch_up, node_choice};
use crate::cli::run::wait::Deadline;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views::results::{kill_text, revive_text};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::wire::control::{NodeChanged, NodeState};

/// That of `--timeout`.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Kill nodes, closing their ports and resetting their connections
///
/// A killed node keeps its disk, which is simulated in an in-memory cluster. Use `revive` to restart it.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster kill node-1
  cluster kill leader --wait           returns once the other nodes have a leader
  cluster kill follower
  cluster kill all
  cluster kill node-2 --wipe           also erases its disk
  cluster kill all --wipe              erases all disks, including those of killed nodes")]
pub(crate) struct Kill {
    #[command(flatten)]
    nodes: Nodes,
    /// Also discard data that has not been synced to disk, as in a power failure
    #[arg(long, conflicts_with = "wipe")]
    lose_unsynced: bool,
    /// Also erase the disks; writes that were stored only on them are reported as lost
    #[arg(long)]
    wipe: bool,
    /// Send SIGTERM to the node's processes first, and kill them after this grace period
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with_all = ["wipe", "lose_unsynced"])]
    grace: Option<Duration>,
}

/// Restart killed nodes with their existing data
///
/// The command waits up to 500ms for a built-in node to catch up, unless a fault is active or there is no leader.
#[derive(Args)]
#[command(mut_arg("names", |names| names.help("Node names, random or all").add(ArgValueCandidates::new(candidates::nodes_to_revive))))]
#[command(after_help = "Examples:
  cluster revive node-1
  cluster revive all --wait            returns once all nodes have the same leader and data")]
pub(crate) struct Revive {
    #[command(flatten)]
    nodes: Nodes,
    /// If disk loss prevents a quorum, allow these nodes to vote without their data; writes stored only on them are
    /// lost
    #[arg(long = "bootstrap")]
    force_voter: bool,
}

#[derive(Args)]
struct Nodes {
    /// Node names, or one of: leader, follower, minority, majority, random, all
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(candidates::any_nodes))]
    names: Vec<String>,
    /// Wait until the running nodes agree on a leader
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration, requires = "wait")]
    timeout: Duration,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum NodeChange {
    Kill(DiskDamage),
    /// A kill that begins with SIGTERM. Without a time, each node gets its usual one.
    Stop(Option<Duration>),
    Revive {
        force_voter: bool,
    },
}

impl NodeChange {
    pub(crate) fn kills(self) -> bool {
        matches!(self, NodeChange::Kill(_) | NodeChange::Stop(_))
    }

    /// Whether roles such as `random` may select a node in this state.
    pub(super) fn is_possible(self, state: NodeState) -> bool {
        let is_up = matches!(state, NodeState::Up | NodeState::Silent);
        match self {
            NodeChange::Kill(_) | NodeChange::Stop(_) => is_up,
            // Also nodes that run, because they may have lost their disks, too.
            NodeChange::Revive { force_voter: true } => true,
            NodeChange::Revive { force_voter: false } => !is_up && state != NodeState::Paused,
        }
    }
}

/// What a command wants done, and to which nodes.
pub(crate) struct ChangeRequest {
    /// As the user typed them, such as `node-1` or `leader`.
    pub(crate) names: Vec<String>,
    pub(crate) change: NodeChange,
    /// The timeout, if the command waits until the cluster has settled.
    pub(crate) wait: Option<Duration>,
}

impl Nodes {
    fn request(&self, change: NodeChange) -> ChangeRequest {
        ChangeRequest {
            names: self.names.clone(),
            change,
            wait: self.wait.then_some(self.timeout),
        }
    }
}

impl Kill {
    pub(crate) fn request(&self) -> ChangeRequest {
        let change = if let Some(grace) = self.grace {
            NodeChange::Stop(Some(grace))
        } else if self.wipe {
            NodeChange::Kill(DiskDamage::Wipe)
        } else if self.lose_unsynced {
            NodeChange::Kill(DiskDamage::LoseUnsynced)
        } else {
            NodeChange::Kill(DiskDamage::None)
        };

        self.nodes.request(change)
    }
}

impl Revive {
    pub(crate) fn request(&self) -> ChangeRequest {
        let force_voter = self.force_voter;
        self.nodes.request(NodeChange::Revive { force_voter })
    }
}

pub(crate) async fn run(request: &ChangeRequest, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let changer = NodeChanger::choose(request, &running, global).await?;

    let mut done = Vec::new();
    for group in changer.groups() {
        done.extend(changer.change_group(&group).await?);
    }
    changer.finish(&done).await?;

    let keeps_data = request.change != NodeChange::Kill(DiskDamage::Wipe);
    if request.change.kills()
        && keeps_data
        && let Some(first) = done.first()
    {
        explain_simulated_disk(&first.node, &running, global).await;
    }
    Ok(())
}

/// The course chapter says that a failed node loses what it has in memory, and `status` says "in memory".
async fn explain_simulated_disk(node: &NodeId, running: &RunningCluster, global: &GlobalArgs) {
    if global.quiet || global.json {
        return;
    }

    if running.control.take_wipe_tip().await {
        let wipe = CommandLine::for_cluster(global, "kill").operand(node);
        out::warn(&format!(
            "note: each node's disk is simulated in memory, so its data survives a kill; to lose it: {}",
            wipe.flag("wipe", true)
        ));
    }
}

/// Asks the control server to kill or revive nodes, and prints its answers.
pub(crate) struct NodeChanger<'a> {
    running: &'a RunningCluster,
    global: &'a GlobalArgs,
    change: NodeChange,
    pub(crate) chosen: Vec<NodeId>,
    /// Only with `--wait`. The changes and the wait after them share it.
    limit: Option<Deadline>,
    /// Whether the nodes are processes, and not the built-in nodes.
    is_engine: bool,
    /// The paused nodes, which a user may take for dead. Empty for a kill.
    paused: Vec<NodeId>,
}

impl<'a> NodeChanger<'a> {
    pub(crate) async fn choose(
        request: &ChangeRequest,
        running: &'a RunningCluster,
        global: &'a GlobalArgs,
    ) -> Result<NodeChanger<'a>, CliError> {
        let change = request.change;
        let chosen = node_choice::choose(&request.names, running, change).await?;
        let limit = request.wait.map(Deadline::new);

        let is_engine = !running.subject().await?.is_in_process();
        let paused = if change.kills() {
            Vec::new()
        } else {
            paused_nodes(running).await?
        };

        Ok(NodeChanger {
            running,
            global,
            change,
            chosen,
            limit,
            is_engine,
            paused,
        })
    }

    /// Returns the chosen nodes in the groups that change one after the other. The built-in nodes change one by one.
    /// Others change together, because the processes of one node may wait for those of another.
    pub(crate) fn groups(&self) -> Vec<Vec<NodeId>> {
        if self.is_engine {
            return vec![self.chosen.clone()];
        }

        self.chosen.iter().map(|node| vec![node.clone()]).collect()
    }

    /// Changes all `nodes` at the same time, and prints the answers in the order of `nodes`.
    pub(crate) async fn change_group(
        &self,
        nodes: &[NodeId],
    ) -> Result<Vec<NodeChanged>, CliError> {
        let mut answers = FuturesOrdered::new();
        for node in nodes {
            answers.push_back(self.change_node(node));
        }

        // The other nodes still change after one has failed, so the error waits for their answers.
        let mut done = Vec::new();
        let mut first_error = None;
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(changed) => {
                    self.print_change(&changed)?;
                    done.push(changed);
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        match first_error {
            Some(error) => Err(error),
            None => Ok(done),
        }
    }

    /// Asks the control server to change one node.
    async fn change_node(&self, node: &NodeId) -> Result<NodeChanged, CliError> {
        let control = &self.running.control;
        let answer = self.running.ask(async {
            match self.change {
                NodeChange::Kill(damage) => control.kill(node, damage).await,
                NodeChange::Stop(grace) => control.stop(node, grace).await,
                NodeChange::Revive { force_voter } => control.revive(node, force_voter).await,
            }
        });

        let Some(limit) = self.limit else {
            return answer.await;
        };
        match timeout_at(limit.deadline, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(self.timeout_error(node, limit)),
        }
    }

    /// Says what the line of each node leaves out, and waits if the command asks for that.
    pub(crate) async fn finish(&self, done: &[NodeChanged]) -> Result<(), CliError> {
        if !self.global.json {
            self.print_notes(done)?;
        }

        let Some(limit) = self.limit else {
            self.await_revived(done).await;
            return self.print_json(done, None);
        };

        // Revived nodes must also catch up, so `revive` waits for equal data.
        let needs_equal_data = !self.change.kills();
        let settled = wait_until_settled(self.running, self.global, limit, needs_equal_data).await;

        // The nodes have changed even if the wait failed, so the JSON comes before that error.
        self.print_json(done, settled.as_ref().ok())?;
        settled.map(drop)
    }

    fn print_json(
        &self,
        done: &[NodeChanged],
        leader: Option<&Option<NodeId>>,
    ) -> Result<(), CliError> {
        if !self.global.json {
            return Ok(());
        }

        let results = Vec::from_iter(done.iter().map(|changed| Settled { changed, leader }));
        out::print_json(&results)
    }

    /// Gives the built-in nodes that were revived a moment to catch up.
    async fn await_revived(&self, done: &[NodeChanged]) {
        let changed = done.iter().filter(|answer| answer.changed);
        let nodes = Vec::from_iter(changed.map(|answer| answer.node.clone()));

        if !self.change.kills() && !self.is_engine && !nodes.is_empty() {
            catch_up::await_nodes(&nodes, self.running, self.global).await;
        }
    }

    fn timeout_error(&self, node: &NodeId, limit: Deadline) -> CliError {
        let what = if self.change.kills() {
            "killed"
        } else {
            "revived"
        };
        let message = format!("{node} was not {what} within {limit}; this may still happen");

        CliError::new(ErrorCode::Timeout, message)
            .see_status()
            .suggest("a fault may slow its disk, see", CommandLine::new("faults"))
    }

    /// Prints the line of one node. With `--json`, `finish` prints all nodes at the end instead.
    fn print_change(&self, changed: &NodeChanged) -> Result<(), CliError> {
        if self.global.json {
            return Ok(());
        }

        let node = &changed.node;
        if self.paused.contains(node) {
            let resume = CommandLine::for_cluster(self.global, "resume").operand(node);
            return out::print(&format!("{node} is paused, not killed; type: {resume}"));
        }

        out::print(&describe(changed, self.change, self.is_engine))
    }

    /// Prints what the kills mean for the cluster, or why no node has changed.
    fn print_notes(&self, done: &[NodeChanged]) -> Result<(), CliError> {
        // Each note of a kill covers all nodes that were dead by then, so the longest one says everything.
        if self.change.kills() {
            let notes = done.iter().filter_map(|changed| changed.note.as_ref());
            if let Some(note) = notes.max_by_key(|note| note.len()) {
                out::note(self.global, &format!("note: {note}"));
            }
        }

        if done.is_empty() {
            let state = if self.change.kills() { "up" } else { "killed" };
            out::print(&format!("no node is {state}"))?;

            if !self.paused.is_empty() {
                let resume = CommandLine::for_cluster(self.global, "resume").arg("all");
                out::note(
                    self.global,
                    &format!("note: a node is paused; type: {resume}"),
                );
            }
        }
        Ok(())
    }
}

async fn paused_nodes(running: &RunningCluster) -> Result<Vec<NodeId>, CliError> {
    let faults = running.ask(running.control.faults()).await?;

    let paused = faults
        .into_iter()
        .filter(|active| matches!(active.fault, Fault::Pause { .. }))
        .flat_map(|pause| pause.affected_nodes);
    Ok(paused.collect())
}

#[derive(Serialize)]
struct Settled<'a> {
    #[serde(flatten)]
    changed: &'a NodeChanged,
    /// Only after `--wait`; null if no node leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<&'a Option<NodeId>>,
}

fn describe(changed: &NodeChanged, change: NodeChange, is_engine: bool) -> String {
    let node = &changed.node;
    let text = match (change, changed.changed) {
        (NodeChange::Kill(damage), has_changed) => kill_text(node, damage, has_changed),
        (NodeChange::Stop(_), true) => format!("{node} stopped"),
        (NodeChange::Stop(_), false) => kill_text(node, DiskDamage::None, false),
        (NodeChange::Revive { .. }, has_changed) => revive_text(node, has_changed),
    };

    // The note of a kill is about the whole cluster, and `print_notes` prints it once.
    match changed.note.as_ref().filter(|_| !change.kills()) {
        Some(note) if is_engine => format!("{text}, but {note}"),
        Some(note) => format!("{text}, but it may not vote: {note}"),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use crate::cli::Cli;

    #[test]
    fn help_of_revive_offers_no_roles_of_living_nodes() {
        let mut cli = Cli::command();
        let mut help = |command: &str| {
            let command = cli.find_subcommand_mut(command).expect("a command");
            command.render_help().to_string()
        };
        assert!(help("kill").contains("leader, follower, minority"));
        let help = help("revive");
        assert!(help.contains("Node names, random or all"), "{help}");
        assert!(!help.contains("follower,"), "{help}");
    }
}
