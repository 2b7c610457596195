//! `kill` and `revive`: stop nodes and start them again, chosen by name or by role.
//!
//! Both commands take the same steps, in `run`. They choose the nodes, ask the control server to change each one, and
//! print its answers. With `--wait`, they then poll the status until the cluster has settled.

use std::time::Duration;

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use serde::Serialize;
use tokio::time::timeout_at;

use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::base::types::{NodeId, Term};
use crate::cli::faults::catch_up;
use crate::cli::run::down::END_OF_PROCESSES;
use crate::cli::run::wait::{self, Deadline};
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::client::{cluster_status, takeover};
use crate::front::views::table;
use crate::model::faults::target::{Resolver, Target, parse_targets};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::wire::control::{ClusterStatus, NodeChanged, NodeRow, NodeState};
use crate::model::wire::services::start_order;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::condition;

/// That of `--timeout`.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const NO_MINORITY_LEADER: &str = "no node leads without a majority";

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
  cluster kill all --wipe              erases all disks, including those of dead nodes")]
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

impl Revive {
    pub(crate) fn names(&self) -> &[String] {
        &self.nodes.names
    }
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
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration)]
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
    fn kills(self) -> bool {
        matches!(self, NodeChange::Kill(_) | NodeChange::Stop(_))
    }

    /// Whether roles such as `random` may select a node in this state.
    fn is_possible(self, state: NodeState) -> bool {
        let is_up = matches!(state, NodeState::Up | NodeState::Silent);
        match self {
            NodeChange::Kill(_) | NodeChange::Stop(_) => is_up,
            // Also nodes that run, because they may have lost their disks, too.
            NodeChange::Revive { force_voter: true } => true,
            NodeChange::Revive { force_voter: false } => !is_up && state != NodeState::Paused,
        }
    }
}

pub(crate) async fn kill(args: &Kill, global: &GlobalArgs) -> Result<(), CliError> {
    let damage = match (args.wipe, args.lose_unsynced) {
        (true, _) => DiskDamage::Wipe,
        (false, true) => DiskDamage::LoseUnsynced,
        (false, false) => DiskDamage::None,
    };
    let change = match args.grace {
        Some(grace) => NodeChange::Stop(Some(grace)),
        None => NodeChange::Kill(damage),
    };
    run(&args.nodes, global, change).await?;

    if !args.wipe {
        explain_simulated_disk(global).await;
    }
    Ok(())
}

/// The course chapter says that a failed node loses what it has in memory, and `status` says "in memory".
async fn explain_simulated_disk(global: &GlobalArgs) {
    if global.quiet || global.json {
        return;
    }

    // The kill has already printed the notes of this search.
    let quiet = GlobalArgs {
        quiet: true,
        ..global.clone()
    };
    if let Ok(running) = target::find_running(&quiet)
        && running.control.take_wipe_tip().await
    {
        out::warn(
            "note: each node's disk is simulated in memory, so its data survives a kill; to lose it, use `cluster kill` with --wipe",
        );
    }
}

pub(crate) async fn revive(args: &Revive, global: &GlobalArgs) -> Result<(), CliError> {
    let force_voter = args.force_voter;
    run(&args.nodes, global, NodeChange::Revive { force_voter }).await
}

/// Does the work of `kill` or `revive` for the commands of Docker.
pub(crate) async fn change_nodes(
    names: Vec<String>,
    wait: bool,
    change: NodeChange,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let nodes = Nodes {
        names,
        wait,
        timeout: DEFAULT_TIMEOUT,
    };
    run(&nodes, global, change).await
}

async fn run(args: &Nodes, global: &GlobalArgs, change: NodeChange) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let chosen = choose(args, &running, change).await?;

    // The changes and the wait after them share one timeout.
    let limit = Deadline::new(args.timeout);
    let changer = NodeChanger::new(&running, global, change, args.wait.then_some(limit)).await?;

    let awaited = if target::runs_compose(&running.state) {
        awaited_of_services(change)
    } else {
        None
    };

    let known_warnings = warnings_of_start(&running, change).await;
    let mut done = Vec::new();
    for group in groups(&chosen, &running, change).await? {
        let _wait = awaited.map(|awaited| out::note_wait(global, awaited));
        done.extend(changer.change_group(&group).await?);
    }

    for warning in warnings_of_start(&running, change).await {
        if !known_warnings.contains(&warning) {
            out::note(global, &format!("warning: {warning}"));
        }
    }

    // Say what the line of each node leaves out.
    let wipes = change == NodeChange::Kill(DiskDamage::Wipe);
    if wipes && target::runs_compose(&running.state) {
        name_wiped_volumes(&done, &running).await?;
    }
    if !global.json {
        changer.print_notes(&done)?;
    }

    // Revived nodes must also catch up, so `revive` waits for equal data.
    let settled = if args.wait {
        let needs_equal_data = !change.kills();
        wait_until_settled(&running, global, limit, needs_equal_data).await
    } else {
        changer.await_revived(&done).await;
        Ok(None)
    };

    // The nodes have changed even if the wait failed, so the JSON comes before that error.
    if global.json {
        let leader = match &settled {
            Ok(leader) if args.wait => Some(leader),
            _ => None,
        };
        let results: Vec<_> = done
            .iter()
            .map(|changed| Settled { changed, leader })
            .collect();
        out::print_json(&results)?;
    }
    settled.map(drop)
}

/// Says why the services of a Compose file may take long. Docker's `start` does not wait for a port.
fn awaited_of_services(change: NodeChange) -> Option<&'static str> {
    match change {
        NodeChange::Revive { .. } => Some("the services to start and open their ports"),
        NodeChange::Stop(_) => Some(END_OF_PROCESSES),
        NodeChange::Kill(_) => None,
    }
}

/// The start of a service can add a warning, such as that about a file which the user has changed too.
async fn warnings_of_start(running: &RunningCluster, change: NodeChange) -> Vec<String> {
    if change.kills() || !target::runs_compose(&running.state) {
        return Vec::new();
    }

    let store = running.store().await.unwrap_or_default();
    let programs = store.and_then(|store| store.programs).unwrap_or_default();
    programs.start_warnings.unwrap_or(programs.warnings)
}

/// Returns `chosen` in the groups that change one after the other.
async fn groups(
    chosen: &[NodeId],
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<Vec<NodeId>>, CliError> {
    // The built-in nodes change one by one.
    let store = running.store().await?;
    if Subject::of(store.as_ref()).is_in_process() {
        return Ok(chosen.iter().map(|node| vec![node.clone()]).collect());
    }

    // Other nodes change together, because the processes of one node may wait for those of another.
    let only_runs = store.is_some_and(|store| store.only_runs());
    let keeps_start_order = only_runs && !matches!(change, NodeChange::Kill(_));
    if !keeps_start_order {
        return Ok(vec![chosen.to_vec()]);
    }

    // A service starts after the services that it depends on, and stops before them.
    let mut groups = start_order(chosen, &running.services().await?);
    if change.kills() {
        groups.reverse();
    }
    Ok(groups)
}

/// Asks the control server to kill or revive nodes, and prints its answers.
struct NodeChanger<'a> {
    running: &'a RunningCluster,
    global: &'a GlobalArgs,
    change: NodeChange,
    /// Only with `--wait`.
    limit: Option<Deadline>,
    /// Whether the nodes are processes, and not the built-in nodes.
    is_engine: bool,
    /// The paused nodes, which a user may take for dead. Empty for a kill.
    paused: Vec<NodeId>,
}

impl<'a> NodeChanger<'a> {
    async fn new(
        running: &'a RunningCluster,
        global: &'a GlobalArgs,
        change: NodeChange,
        limit: Option<Deadline>,
    ) -> Result<NodeChanger<'a>, CliError> {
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
            limit,
            is_engine,
            paused,
        })
    }

    /// Changes all `nodes` at the same time, and prints the answers in the order of `nodes`.
    async fn change_group(&self, nodes: &[NodeId]) -> Result<Vec<NodeChanged>, CliError> {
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

    /// Prints the line of one node. With `--json`, `run` prints all nodes at the end instead.
    fn print_change(&self, changed: &NodeChanged) -> Result<(), CliError> {
        if self.global.json {
            return Ok(());
        }

        let node = &changed.node;
        if self.paused.contains(node) {
            let resume = CommandLine::for_cluster(self.global, "resume").operand(node);
            return out::print(&format!("{node} is paused, not dead; type: {resume}"));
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
            let state = if self.change.kills() { "up" } else { "dead" };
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

async fn name_wiped_volumes(
    wiped: &[NodeChanged],
    running: &RunningCluster,
) -> Result<(), CliError> {
    let mut services = running.services().await?;
    services.retain(|row| wiped.iter().any(|changed| changed.node == row.id));

    for volume in services.iter().flat_map(|row| &row.wiped_volumes) {
        out::warn(&format!("removed: {volume}"));
    }
    Ok(())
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
        (NodeChange::Kill(DiskDamage::Wipe), _) => format!("{node} killed, and its disk destroyed"),
        (NodeChange::Kill(_), true) => format!("{node} killed"),
        (NodeChange::Kill(DiskDamage::LoseUnsynced), false) => {
            format!("{node} was dead already, and its disk lost what was not synced")
        }
        (NodeChange::Stop(_), true) => format!("{node} stopped"),
        (NodeChange::Kill(_) | NodeChange::Stop(_), false) => format!("{node} was dead already"),
        (NodeChange::Revive { .. }, true) => format!("{node} revived"),
        (NodeChange::Revive { .. }, false) => format!("{node} was up already"),
    };

    // The note of a kill is about the whole cluster, and `print_notes` prints it once.
    match changed.note.as_ref().filter(|_| !change.kills()) {
        Some(note) if is_engine => format!("{text}, but {note}"),
        Some(note) => format!("{text}, but it may not vote: {note}"),
        None => text,
    }
}

/// Returns the nodes that the targets select, each of them once. An unknown name fails here, before any node is
/// changed.
async fn choose(
    args: &Nodes,
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<NodeId>, CliError> {
    let targets = parse_targets(&args.names.join(","));
    let mut targets = targets.map_err(|error| CliError::usage(error.to_string()))?;
    check_targets(&targets, running, change).await?;

    // Only roles need the status of the cluster.
    let are_all_names = targets.iter().all(|target| target.node().is_some());
    if are_all_names {
        targets.sort();
        targets.dedup();
        return Ok(targets.iter().filter_map(Target::node).cloned().collect());
    }

    let status = running.status().await?;
    if targets.contains(&Target::Leader) {
        check_leader_exists(&status, running).await?;
    }
    if targets.contains(&Target::All) {
        return Ok(select_all(&status, change));
    }
    resolve_roles(&targets, &status, running, change).await
}

/// Fails on an unknown name, and on a role that `revive` cannot find among dead nodes.
async fn check_targets(
    targets: &[Target],
    running: &RunningCluster,
    change: NodeChange,
) -> Result<(), CliError> {
    let hint = if change.kills() {
        "or write leader, follower, random, minority, majority or all"
    } else {
        "or write random or all"
    };
    for id in targets.iter().filter_map(Target::node) {
        let found = running.find_member(id.as_str()).await;
        found.map_err(|error| error.hint(hint))?;
    }

    let is_role = |target: &&Target| matches!(target, Target::Leader | Target::Follower);
    if !change.kills()
        && let Some(role) = targets.iter().find(is_role)
    {
        let message = format!("dead nodes have no role, so none of them is the {role}");
        let revive_all = CommandLine::new("revive").arg("all");
        return Err(CliError::new(ErrorCode::NoSuchNode, message)
            .suggest("give the node's name, or", revive_all));
    }
    Ok(())
}

async fn check_leader_exists(
    status: &ClusterStatus,
    running: &RunningCluster,
) -> Result<(), CliError> {
    if status.leader.is_some() {
        return Ok(());
    }

    // If the nodes never show a role, waiting for a leader would not help.
    running.check_api().await?;
    let shows_roles = Visible::of(running.store().await?.as_ref()).roles;
    if !shows_roles {
        let nodes = join(status.nodes.iter().map(|row| &row.id), ", ");
        let hint = format!("name a node ({nodes}), or write random");
        return Err(CliError::new(ErrorCode::Unsupported, condition::NO_ROLES).hint(hint));
    }

    let wait = CommandLine::new("wait").arg("leader");
    Err(CliError::new(ErrorCode::NoLeader, "there is no leader").suggest("wait for one", wait))
}

/// Returns the nodes that the target `all` selects.
fn select_all(status: &ClusterStatus, change: NodeChange) -> Vec<NodeId> {
    match change {
        // This includes paused nodes and nodes that could not start.
        NodeChange::Kill(DiskDamage::None) | NodeChange::Stop(_) => {
            nodes_where(status, |state| state != NodeState::Killed)
        }
        // The disks of dead nodes are damaged, too.
        NodeChange::Kill(_) => nodes_where(status, |_| true),
        NodeChange::Revive { .. } => nodes_where(status, |state| change.is_possible(state)),
    }
}

/// Returns the nodes that `targets` select, with a random choice for roles such as `follower` and `minority`.
async fn resolve_roles(
    targets: &[Target],
    status: &ClusterStatus,
    running: &RunningCluster,
    change: NodeChange,
) -> Result<Vec<NodeId>, CliError> {
    let all = nodes_where(status, |_| true);
    let candidates = nodes_where(status, |state| change.is_possible(state));
    let seed = running.control.time_or_running().await.role_seed();
    let services = running.store().await?.map(|store| store.beside().to_vec());

    let mut resolver = Resolver::new(all, candidates, status.leader.clone(), seed)
        .with_services(services.unwrap_or_default());

    resolver.nodes(targets).map_err(|error| {
        let message = if change.kills() {
            error.to_string()
        } else {
            "no node is dead".to_owned()
        };
        CliError::new(ErrorCode::NoSuchNode, message)
    })
}

fn nodes_where(status: &ClusterStatus, fits: impl Fn(NodeState) -> bool) -> Vec<NodeId> {
    let rows = status.nodes.iter().filter(|row| fits(row.state));
    rows.map(|row| row.id.clone()).collect()
}

/// Waits until all running nodes follow one leader that stays; with `equal`, also until they have the same data. If the
/// running nodes are no majority and the mode needs one, waits until none of them leads. Returns the leader.
pub(crate) async fn wait_until_settled(
    running: &RunningCluster,
    global: &GlobalArgs,
    limit: Deadline,
    equal: bool,
) -> Result<Option<NodeId>, CliError> {
    let first = running.status().await?;
    let store = running.store().await?;
    let store = store.as_ref();

    let unmet = async |status: &ClusterStatus| {
        let unmet = match store {
            Some(store) => unmet_engine_condition(status, store, equal, global).await?,
            None => unmet_condition(status, equal),
        };
        Ok(unmet.map(str::to_owned))
    };
    let status = match wait::poll_until(first, global, &Peers::default(), limit, unmet).await {
        Err(error) if error.is_time_stopped() => {
            return Err(error.context("the change was made, but --wait has failed"));
        }
        polled => polled?,
    };

    let observed = ClusterObservation::of(&status, store);
    let leader = observed.settled_leader();

    if !global.json {
        if let Some(gone) = &status.lost.gone {
            let note = table::gone_entries_with(gone, &|command| global.format(command));
            out::note(global, &note);
        }

        let leader = leader.map(|leader| (&leader.id, leader.term));
        out::print(&describe_settled(&status, leader, Visible::of(store)))?;
    }
    Ok(leader.map(|leader| leader.id.clone()))
}

/// Says which node leads a settled cluster, or why none does.
fn describe_settled(
    status: &ClusterStatus,
    leader: Option<(&NodeId, Term)>,
    visible: Visible,
) -> String {
    let ClusterStatus { up, total, .. } = status;
    match leader {
        Some(_) if visible.sites => table::site_leaders(status),
        Some((leader, term)) => visible.leads(leader, term),
        None if *up == 0 => "no node is up".to_owned(),
        None if !visible.roles || status.leader.is_some() => {
            format!("{up} of {total} nodes are up")
        }
        None => format!("no leader: only {up} of {total} nodes are up, which is no majority"),
    }
}

/// Returns the first condition of a settled cluster that does not hold.
fn unmet_condition(status: &ClusterStatus, equal: bool) -> Option<&'static str> {
    if status.up == 0 {
        return None;
    }

    // A minority elects no leader, so it has settled once its old leader has stepped down.
    let has_majority = 2 * status.up > status.total;
    if cluster_status::needs_majority_to_lead(status) && !has_majority {
        return status.leader.is_some().then_some(NO_MINORITY_LEADER);
    }

    let observed = ClusterObservation::from(status);
    if observed.settled_leader().is_none() {
        Some(condition::ONE_LEADER)
    } else if takeover::successor(status).is_some() {
        Some(condition::HIGHEST_ID_LEADS)
    } else if equal && !observed.has_equal_logs() {
        Some(condition::EQUAL_DATA)
    } else if equal && cluster_status::is_any_catching_up(status) {
        Some("all nodes that lost their disks have caught up")
    } else {
        None
    }
}

/// The same for an engine, whose processes take a while to answer after their start.
async fn unmet_engine_condition(
    status: &ClusterStatus,
    store: &StoreInfo,
    equal: bool,
    global: &GlobalArgs,
) -> Result<Option<&'static str>, CliError> {
    let is_starting = |row: &NodeRow| {
        let has_ended = row.crash.is_some() || row.cannot_start.is_some();
        matches!(row.state, NodeState::Down | NodeState::Silent) && !has_ended
    };
    if status.nodes.iter().any(is_starting) {
        return Ok(Some("all running nodes answer"));
    }

    // Without a majority, do not wait for a new leader. In a linearizable store, wait until the old one steps down.
    let has_sites = store.subject().has_sites();
    let has_majority = 2 * status.up > status.total;
    if status.up == 0 || (!has_majority && !has_sites) {
        let steps_down = store.promise.linearizable && status.leader.is_some();
        return Ok(steps_down.then_some(NO_MINORITY_LEADER));
    }

    if !ClusterObservation::of(status, Some(store)).agrees_on_leader() {
        return Ok(Some(if has_sites {
            condition::SITE_LEADERS
        } else {
            condition::ONE_LEADER
        }));
    }

    // Comparing the data requires a client for the store.
    if !equal || store.client().is_none() {
        return Ok(None);
    }
    let is_equal = wait::has_equal_data(status, Some(store), global).await?;
    if is_equal.is_none() {
        out::note(global, &format!("note: {}", condition::NOT_COMPARED));
    }
    Ok((is_equal == Some(false)).then_some(condition::EQUAL_DATA))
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
