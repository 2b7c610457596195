//! Commands that inject faults by hand, list them, and heal them. The server resolves roles such as `leader` when it
//! injects the fault.

use std::time::Duration;

use clap::Args;
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use tokio::time::{Instant, sleep};

use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::text::{clean, format_count};
use crate::base::types::{NodeId, Role};
use crate::cli::faults::kill::{self, wait_until_settled};
use crate::cli::faults::trigger;
use crate::cli::run::wait::Deadline;
use crate::cli::shared::args::{duration, percent};
use crate::cli::shared::command_line::{CommandLine, add_cluster_name};
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::client::control::ControlError;
use crate::front::views;
use crate::model::faults::fault_text::parse_bandwidth;
use crate::model::faults::target::{Target, parse_targets};
use crate::model::faults::{
    Direction, Fault, Hold, LinkExtras, LinkFault, MessageClass, MessageSelector, Permille,
};
use crate::model::wire::control::{ClusterStatus, NodeState};
use crate::model::wire::faults::{
    ActiveFault, FaultList, FaultRequest, HealRequest, Healed, HoldList, HoldState, InjectedFaults,
};
use crate::model::wire::services::ServiceState;
use crate::model::wire::visible::Visible;
use crate::trials::harness::condition::{NO_ROLES, POLL_INTERVAL, pause_after_poll};

/// Partition the nodes into groups that cannot reach each other
///
/// Separate groups by a slash, and the nodes of a group by commas. All other nodes form one more group, also nodes that
/// are added later. Without a slash, the named nodes are one group, and all others the second. You can also write
/// roles: leader, follower, minority, majority, random. Clients still reach all nodes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster partition node-1,node-2 / node-3,node-4,node-5
  cluster partition minority --for 10s      the other nodes form the second group
  cluster partition --isolate-leader --wait
  cluster partition --bridge node-3         two halves, connected only by node-3
  cluster partition leader / follower --one-way")]
pub(crate) struct Partition {
    /// The groups, written as A,B / C,D
    #[arg(value_name = "GROUP", add = ArgValueCandidates::new(candidates::any_nodes))]
    #[arg(required_unless_present_any = ["random", "isolate_leader", "bridge", "ring"])]
    groups: Vec<String>,
    /// Lose only the messages from each group to the groups after it
    #[arg(long, conflicts_with_all = ["bridge", "ring"])]
    one_way: bool,
    /// Form two random halves
    #[arg(long, group = "shape", conflicts_with = "groups")]
    random: bool,
    /// Separate the leader from all other nodes
    #[arg(long, group = "shape", conflicts_with = "groups")]
    isolate_leader: bool,
    /// Form two halves that are connected only by this node
    #[arg(long, value_name = "NODE", group = "shape", conflicts_with = "groups")]
    bridge: Option<Target>,
    /// Let each node reach only a majority of the nodes, and each node a different majority
    #[arg(long, group = "shape", conflicts_with = "groups")]
    ring: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

impl Partition {
    fn fault(&self) -> Result<Fault, CliError> {
        let one_way = self.one_way;
        if self.random {
            return Ok(Fault::Split { one_way });
        }
        if self.isolate_leader {
            let nodes = vec![Target::Leader];
            let direction = match one_way {
                true => Direction::Out,
                false => Direction::Both,
            };
            return Ok(Fault::Isolate { nodes, direction });
        }
        if self.ring {
            return Ok(Fault::Ring);
        }
        if let Some(node) = self.bridge.clone() {
            return Ok(Fault::Bridge { node: Some(node) });
        }
        let text = self.groups.join(",");
        let groups: Vec<Vec<Target>> = text
            .split('/')
            .map(parse_names)
            .collect::<Result<_, CliError>>()?;
        match groups.iter().any(Vec::is_empty) {
            true => Err(CliError::usage("a group is empty").suggest(
                "write groups as in",
                CommandLine::new("partition").args("node-1,node-2 / node-3"),
            )),
            false => Ok(Fault::Partition { groups, one_way }),
        }
    }

    /// Several names without a slash form one group. The user may have wanted to separate them, so a note says how.
    fn note(&self, global: &GlobalArgs) -> Option<String> {
        let text = self.groups.join(",");
        let names: Vec<&str> = text.split(',').map(str::trim).collect();
        let is_one_group = names.len() > 1 && !text.contains('/');
        is_one_group.then(|| {
            let words = names.iter().flat_map(|name| ["/", name]).skip(1);
            format!(
                "{} are one group, against the rest; to separate them from each other: {}",
                names.join(" and "),
                CommandLine::for_cluster(global, "partition").operands(words)
            )
        })
    }
}

pub(crate) async fn partition(args: &Partition, global: &GlobalArgs) -> Result<(), CliError> {
    let (fault, note) = (args.fault()?, args.note(global));
    inject_with(
        fault,
        &LinkExtras::default(),
        "partition",
        note,
        &args.duration,
        global,
    )
    .await
}

/// Isolate nodes from all other nodes
///
/// The isolated nodes cannot reach each other, either. Clients still reach them.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster isolate leader --wait
  cluster isolate node-1 node-2 --for 5s
  cluster isolate leader --deaf             the leader can send messages, but receives none")]
pub(crate) struct Isolate {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Lose only the messages that these nodes send
    #[arg(long, conflicts_with = "deaf")]
    mute: bool,
    /// Lose only the messages that these nodes should receive
    #[arg(long)]
    deaf: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn isolate(args: &Isolate, global: &GlobalArgs) -> Result<(), CliError> {
    let direction = match (args.mute, args.deaf) {
        (true, _) => Direction::Out,
        (false, true) => Direction::In,
        (false, false) => Direction::Both,
    };
    let nodes = args.nodes.targets()?;
    let fault = Fault::Isolate { nodes, direction };
    inject(fault, "isolate", &args.duration, global).await
}

/// Cut the link between two nodes
///
/// If you name several nodes, separated by commas, each node of A is cut off from each node of B.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster cut node-1 node-2
  cluster cut leader node-3 --one-way       messages from the leader to node-3 are lost
  cluster cut node-1 node-2,node-3 --for 5s")]
pub(crate) struct Cut {
    /// A node, several nodes with commas, or a role
    #[arg(value_name = "A", add = ArgValueCandidates::new(candidates::any_nodes))]
    from: String,
    /// The other end of the link, written like A
    #[arg(value_name = "B", add = ArgValueCandidates::new(candidates::any_nodes))]
    to: String,
    /// Lose only the messages from A to B
    #[arg(long)]
    one_way: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn cut(args: &Cut, global: &GlobalArgs) -> Result<(), CliError> {
    let (from, to) = (parse_names(&args.from)?, parse_names(&args.to)?);
    let fault = Fault::links(from, to, LinkFault::CUT, args.one_way);
    inject(fault, "cut", &args.duration, global).await
}

/// Make links between nodes slow, lossy or narrow, or hold messages
///
/// A link carries the messages between two nodes. LINK is `A B`, `all`, `from A` or `to A`, where A and B are nodes.
/// With `A B`, the fault applies in both directions. For example, --delay then delays a request and also its answer.
/// With `from` and `to`, the fault applies in one direction.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster link from leader --only replicate --delay 100ms     exercise 2 of the course chapter
  cluster link node-1 node-2 --loss 10% --burst 75%
  cluster link all --delay 20ms --jitter 10ms --for 30s
  cluster link to node-3 --bandwidth 1MiB/s
  cluster link to leader --delay 2s --grow 4s                 no node notices a failure
  cluster link to leader --hold answers                       they arrive when you heal it")]
pub(crate) struct Link {
    /// Two nodes, or all, from NODE, to NODE
    #[arg(required = true, num_args = 1..=2, value_name = "LINK", add = ArgValueCandidates::new(candidates::any_nodes))]
    link: Vec<String>,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Deliver this share of the messages twice
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    duplicate: Option<Permille>,
    /// Deliver this share of the messages after later ones
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    reorder: Option<Permille>,
    /// Limit each link to this rate, such as 1MiB/s
    #[arg(long, value_name = "RATE", value_parser = parse_bandwidth)]
    bandwidth: Option<u64>,
    /// Let the delay grow evenly from zero during this time
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "delay")]
    grow: Option<Duration>,
    /// Keep these messages back, and deliver them when the fault is healed
    #[arg(long, value_name = "MESSAGES", num_args = 0..=1, default_missing_value = "all")]
    hold: Option<Hold>,
    /// Apply the fault only to messages from A to B
    #[arg(long)]
    one_way: bool,
    /// Apply the fault only to these kinds of messages
    ///
    /// The kinds are replicate (copies of writes), heartbeats, votes, snapshots and reads. With nodes that you wrote,
    /// you can also give the path of an HTTP request.
    #[arg(long, value_name = "KIND", value_delimiter = ',', add = ArgValueCandidates::new(class_candidates))]
    only: Vec<MessageSelector>,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) fn class_candidates() -> Vec<CompletionCandidate> {
    MessageClass::ALL
        .map(|class| CompletionCandidate::new(class.as_str()))
        .into()
}

impl Link {
    /// Returns the senders, the receivers, and whether the fault applies in this direction only.
    fn endpoints(&self) -> Result<(Vec<Target>, Vec<Target>, bool), CliError> {
        let all = || vec![Target::All];
        let words: Vec<&str> = self.link.iter().map(String::as_str).collect();
        match words.as_slice() {
            ["all"] => Ok((all(), all(), true)),
            ["from", node] => Ok((parse_names(node)?, all(), true)),
            ["to", node] => Ok((all(), parse_names(node)?, true)),
            [a, b] => Ok((parse_names(a)?, parse_names(b)?, self.one_way)),
            _ => Err(CliError::usage("a link has two ends")
                .hint("name two nodes, or write: all, from NODE, to NODE")),
        }
    }
}

pub(crate) async fn link(args: &Link, global: &GlobalArgs) -> Result<(), CliError> {
    let (from, to, one_way) = args.endpoints()?;
    let fault = LinkFault {
        duplicate: args.duplicate.unwrap_or_default(),
        reorder: args.reorder.unwrap_or_default(),
        bandwidth: args.bandwidth.unwrap_or_default(),
        ..args.link_fault.fault()
    };
    if fault == LinkFault::default() && args.hold.is_none() {
        return Err(CliError::usage("no fault given")
            .hint("use --delay, --jitter, --loss, --duplicate, --reorder, --bandwidth or --hold"));
    }
    let (only, paths) = MessageSelector::split(&args.only);
    let fault = Fault::Links {
        from,
        to,
        fault,
        only,
        one_way,
    };
    let extras = LinkExtras {
        paths,
        grow: args.grow,
        hold: args.hold,
        ..LinkExtras::default()
    };
    inject_with(fault, &extras, "link", None, &args.duration, global).await
}

/// Make connections between clients and nodes slow or lossy
///
/// The nodes still reach each other, and `status` still sees them. If a request is lost, the client gets no answer and
/// times out. If the answer to a write is lost, the client does not know whether the write took effect.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster client leader --delay 200ms
  cluster client node-2 --loss 20% --for 30s
  cluster client leader --cut               it remains leader, but no client reaches it")]
pub(crate) struct Client {
    #[command(flatten)]
    nodes: NodeArgs,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Lose all requests and answers
    #[arg(long)]
    cut: bool,
    /// Reset all connections, and refuse new ones (a server of `up --server`)
    #[arg(long)]
    outage: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn client(args: &Client, global: &GlobalArgs) -> Result<(), CliError> {
    let fault = LinkFault {
        cut: args.cut || args.outage,
        ..args.link_fault.fault()
    };
    if fault == LinkFault::default() {
        return Err(
            CliError::usage("no fault given").hint("use --delay, --jitter, --loss or --cut")
        );
    }
    let nodes = args.nodes.targets()?;
    inject_with(
        Fault::Client { nodes, fault },
        &LinkExtras {
            outage: args.outage,
            ..LinkExtras::default()
        },
        "client",
        None,
        &args.duration,
        global,
    )
    .await
}

/// Pause nodes, as SIGSTOP or a long garbage collection does
///
/// A paused node accepts connections, but answers nothing. When it is resumed, it handles the messages that have
/// arrived, and acts on its old state: a paused leader still believes that it leads.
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
    inject(Fault::Pause { nodes }, "pause", &args.duration, global).await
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
    /// Nodes by name, or all, or a role that was used to pause them, such as leader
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
    match paused.is_empty() {
        false => Ok(paused),
        true => {
            let message = format!("no node is paused that was paused as {role}");
            Err(CliError::new(ErrorCode::NotPaused, message)
                .suggest("to see paused nodes", CommandLine::new("faults"))
                .suggest("to resume them", CommandLine::new("resume").arg("all")))
        }
    }
}

pub(crate) async fn resume(args: &Resume, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let mut nodes: Vec<NodeId> = Vec::new();
    for target in parse_names(&args.nodes.join(","))? {
        match target {
            Target::All => {
                let rows = running.status().await?.nodes.into_iter();
                let paused = rows.filter(|row| row.state == NodeState::Paused);
                nodes.extend(paused.map(|row| row.id));

                let mut beside = running.services().await?;
                beside.retain(|row| !row.is_node && row.state == ServiceState::Paused);
                nodes.extend(beside.into_iter().map(|row| row.id));
            }
            Target::Node(id) => nodes.push(running.find_member(id.as_str()).await?),
            role => nodes.extend(paused_by_role(&role, &running).await?),
        }
    }
    let mut all_resumed = Vec::new();
    for node in &nodes {
        let resumed = running.ask(running.control.resume(node)).await?;
        if !global.json {
            out::print(&match resumed.changed {
                true => format!("{node} resumed"),
                false => format!("{node} was not paused"),
            })?;
        }
        all_resumed.push(resumed);
    }
    match (global.json, all_resumed.is_empty()) {
        (true, _) => out::print_json(&all_resumed)?,
        (false, true) => out::print("no node is paused")?,
        (false, false) => {}
    }
    wait_after_heal(&running, &args.waiting, global).await
}

/// Make the clocks of nodes run fast or slow, or jump ahead
///
/// The clocks that nodes use never go back, so a jump cannot be undone.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster skew node-2 --rate 1.2
  cluster skew follower --rate 3 --for 10s
  cluster skew leader --jump 3s")]
pub(crate) struct Skew {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Speed of the clocks: 1.2 is 20% too fast, 0.5 is half the right speed
    #[arg(long, value_name = "TIMES", value_parser = clock_rate, required_unless_present = "jump")]
    rate: Option<u32>,
    /// Move the clocks ahead by this time, once
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with_all = ["rate", "time"])]
    jump: Option<Duration>,
    #[command(flatten)]
    duration: DurationArgs,
}

/// Parses the speed of a clock. The result is in millionths of the right speed.
fn clock_rate(text: &str) -> Result<u32, String> {
    match text.parse::<f64>() {
        Ok(1.0) => Err("1 is the right speed; to restore it: cluster heal".to_owned()),
        Ok(rate) if (0.001..=1000.0).contains(&rate) => Ok((rate * 1e6).round() as u32),
        Ok(_) => Err("it must be between 0.001 and 1000".to_owned()),
        Err(_) => Err("write it as 1.2 or 0.5".to_owned()),
    }
}

pub(crate) async fn skew(args: &Skew, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = args.nodes.targets()?;
    let fault = match (args.rate, args.jump) {
        (Some(rate_ppm), _) => Fault::ClockSkew { nodes, rate_ppm },
        (None, by) => Fault::ClockJump {
            nodes,
            by: by.unwrap_or_default(),
        },
    };
    inject(fault, "skew", &args.duration, global).await
}

/// Make disks slow or full, or let them fail
///
/// If a disk fails, its node does not acknowledge the write, and takes no part in the cluster until the disk works
/// again. The node tries again after a second, then less and less often, and at once when the fault is healed.
/// --corrupt-tail kills the node in the middle of a write. `revive` then removes the damaged end of its log.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster disk leader --slow 50ms
  cluster disk node-2 --full --for 10s
  cluster disk follower --fail-fsync
  cluster disk node-3 --corrupt-tail && cluster revive node-3 --wait")]
pub(crate) struct Disk {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Delay each synced write by this time
    #[arg(long, value_name = "DURATION", value_parser = duration, group = "disk_fault")]
    slow: Option<Duration>,
    /// Let writes fail because no space is left
    #[arg(long, group = "disk_fault")]
    full: bool,
    /// Let the next sync fail, once
    #[arg(long, group = "disk_fault")]
    fail_fsync: bool,
    /// Kill the nodes in the middle of a write to the log (only with `up --data-dir`)
    #[arg(long, group = "disk_fault", conflicts_with = "time")]
    corrupt_tail: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn disk(args: &Disk, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = args.nodes.targets()?;
    let fault = match (args.slow, args.full, args.fail_fsync, args.corrupt_tail) {
        (Some(by), ..) => Fault::SlowDisk { nodes, by },
        (None, true, ..) => Fault::FullDisk { nodes },
        (None, false, true, _) => Fault::FailSync { nodes },
        (None, false, false, true) => Fault::CorruptTail { nodes },
        (None, false, false, false) => {
            return Err(CliError::usage("no fault given")
                .hint("use --slow 50ms, --full, --fail-fsync or --corrupt-tail"));
        }
    };
    inject(fault, "disk", &args.duration, global).await
}

/// List the active faults, and the commands that heal them
///
/// Faults that are already over are not listed: a clock that jumped, a log with a damaged end, a killed node. `cluster
/// status` shows dead nodes, and `cluster logs` shows past events.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster faults
  cluster faults --json | jq -r '.faults[].name'")]
pub(crate) struct Faults {}

pub(crate) async fn list(_: &Faults, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let mut faults = running.ask(running.control.faults()).await?;
    if global.json {
        return out::print_json(&FaultList { faults });
    }
    add_cluster_name(&mut faults, global);
    match faults.is_empty() {
        true => out::print("no fault is active")?,
        false => out::print(&views::faults::table(&faults, out::width()))?,
    }
    if faults.iter().any(|fault| fault.name.starts_with("hold-")) {
        let holds = running.ask(running.control.holds()).await?;
        for hold in holds
            .iter()
            .filter(|hold| faults.iter().any(|fault| fault.name == hold.name))
        {
            print_hold(hold)?;
        }
    }
    let triggers = trigger::waiting(&running).await?;
    triggers
        .iter()
        .try_for_each(|trigger| out::print(&clean(&trigger.to_string())))
}

fn print_hold(hold: &HoldState) -> Result<(), CliError> {
    let (name, count) = (
        &hold.name,
        format_count(hold.waiting, "message", "messages"),
    );
    let later = if hold.lets_pass {
        ", and lets later ones pass"
    } else {
        ""
    };
    out::print(&format!("{name} keeps {count}{later}"))
}

/// Heal faults: all, by name, or between two nodes
///
/// Dead nodes stay dead; `cluster revive` starts them again. If a name is unknown, no fault is healed.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster heal --wait                       returns once all nodes have the same leader and data
  cluster heal delay-1 pause-2              heals these faults
  cluster heal node-1 node-2                heals all faults between these nodes
  cluster heal hold-1 --keep-held           new messages pass; the held ones wait for the next heal")]
pub(crate) struct Heal {
    /// Names of faults, or two nodes [default: all active faults]
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(candidates::any_nodes))]
    names: Vec<String>,
    /// Stop holding new messages, but keep the messages that are already held
    ///
    /// This applies to faults of `link --hold`. The next `heal` delivers the held messages.
    #[arg(long, requires = "names", conflicts_with = "wait")]
    keep_held: bool,
    #[command(flatten)]
    waiting: WaitArgs,
}

/// Returns whether a name means a node and not a fault.
fn is_node(name: &str) -> bool {
    name.starts_with("node-") || Target::role(name).is_some()
}

impl Heal {
    fn request(&self, active: &[ActiveFault]) -> HealRequest {
        // The nodes of a Compose file have any names.
        let is_node = |name: &String| {
            let mut affected = active.iter().flat_map(|fault| &fault.affected_nodes);
            is_node(name) || affected.any(|id| id.as_str() == name)
        };
        let is_fault = |name: &String| active.iter().any(|fault| fault.name == *name);
        let is_link =
            |a: &String, b: &String| !is_fault(a) && !is_fault(b) && (is_node(a) || is_node(b));
        let between = match self.names.as_slice() {
            [a, b] if is_link(a, b) => a.parse().ok().zip(b.parse().ok()),
            _ => None,
        };
        let names_faults = between.is_none() && !self.names.is_empty();
        HealRequest {
            names: names_faults.then(|| self.names.clone()),
            between,
            by: "cluster heal".to_owned(),
        }
    }
}

pub(crate) async fn heal(args: &Heal, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let mut args = args.clone();
    if args.names == ["all"] && !args.keep_held {
        args.names.clear();
    }
    let args = &args;
    if args.keep_held {
        let mut holds = Vec::new();
        for name in &args.names {
            let hold = running.control.let_pass(name).await;
            holds.push(hold.map_err(|error| request_error(&running, error))?);
        }
        return match global.json {
            true => out::print_json(&HoldList { holds }),
            false => holds.iter().try_for_each(print_hold),
        };
    }
    let active = running.ask(running.control.faults()).await?;
    let triggers = trigger::waiting(&running).await?;
    let healed = running.control.heal(&args.request(&active)).await;
    let healed = healed.map_err(|error| request_error(&running, error))?;
    match global.json {
        true => out::print_json(&healed)?,
        false => print_healed(&healed, args)?,
    }
    for trigger in triggers
        .iter()
        .filter(|_| args.names.is_empty() && !global.json)
    {
        out::print(&clean(&format!(
            "{} is removed: {}",
            trigger.name, trigger.what
        )))?;
    }
    wait_after_heal(&running, &args.waiting, global).await
}

fn print_healed(healed: &Healed, args: &Heal) -> Result<(), CliError> {
    for fault in &healed.healed {
        out::print(&format!("{} is undone: {}", fault.name, fault.description))?;
    }
    for fault in &healed.reduced {
        out::print(&format!("{} is eased: {}", fault.name, fault.description))?;
    }
    match (
        healed.healed.len() + healed.reduced.len(),
        args.names.as_slice(),
    ) {
        (0, [a, b]) => out::print(&format!("there is no fault between {a} and {b}")),
        (0, _) => out::print("no fault was active"),
        _ => Ok(()),
    }
}

#[derive(Args)]
struct NodeArgs {
    /// Nodes by name, or leader, follower, minority, majority, random, all
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(candidates::any_nodes))]
    nodes: Vec<String>,
}

impl NodeArgs {
    fn targets(&self) -> Result<Vec<Target>, CliError> {
        parse_names(&self.nodes.join(","))
    }
}

#[derive(Args)]
struct DurationArgs {
    /// Heal the fault automatically after this time [default: it lasts until it is healed]
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    #[command(flatten)]
    waiting: WaitArgs,
}

#[derive(Args, Clone)]
struct WaitArgs {
    /// Return once the cluster has settled
    ///
    /// After a new fault, this means that no node has changed its leader for a while. After `heal` or `resume`, it
    /// means that the running nodes agree on the leader and the data.
    #[arg(long)]
    wait: bool,
    /// How long --wait may take before the command fails
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration)]
    timeout: Duration,
}

impl WaitArgs {
    fn new(wait: bool) -> WaitArgs {
        let timeout = kill::DEFAULT_TIMEOUT;
        WaitArgs { wait, timeout }
    }
}

#[derive(Args)]
struct LinkFaultArgs {
    /// Delay each message by this time
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    delay: Option<Duration>,
    /// Add a random delay of up to this time to each message
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    jitter: Option<Duration>,
    /// Lose this share of the messages
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    loss: Option<Permille>,
    /// Chance that the message after a lost one is lost, too: real links lose several messages in a row
    #[arg(long, value_name = "PERCENT", value_parser = chance, requires = "loss")]
    burst: Option<Permille>,
}

impl LinkFaultArgs {
    fn fault(&self) -> LinkFault {
        LinkFault {
            delay: self.delay.unwrap_or_default(),
            jitter: self.jitter.unwrap_or_default(),
            loss: self.loss.unwrap_or_default(),
            burst: self.burst.unwrap_or_default(),
            ..LinkFault::default()
        }
    }
}

/// Parses a percentage of at least 0.1%, such as `10%` or `0.5%`.
fn chance(text: &str) -> Result<Permille, String> {
    match percent(text)? {
        percent if percent < 0.1 => Err("it must be at least 0.1%".to_owned()),
        percent => Ok((percent * 10.0).round() as Permille),
    }
}

/// Parses one argument, such as `node-1,node-2`.
pub(crate) fn parse_names(text: &str) -> Result<Vec<Target>, CliError> {
    parse_targets(text).map_err(|error| CliError::usage(error.to_string()))
}

async fn inject(
    fault: Fault,
    command: &str,
    duration: &DurationArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    inject_with(
        fault,
        &LinkExtras::default(),
        command,
        None,
        duration,
        global,
    )
    .await
}

/// Injects a fault, prints which nodes it affects and what to expect, and waits if `--wait` was given.
async fn inject_with(
    mut fault: Fault,
    extras: &LinkExtras,
    command: &str,
    note: Option<String>,
    duration: &DurationArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    if fault
        .targets_mut()
        .iter()
        .any(|target| **target == Target::Leader)
    {
        running.check_api().await?;
    }

    let request =
        FaultRequest::new(fault, &format!("cluster {command}")).with_duration(duration.time);
    let injected = running.control.inject_with(&request, extras).await;
    let mut injected = injected.map_err(|error| request_error(&running, error))?;
    let earlier_messages = super::time::earlier_messages_note(&running, &injected, global).await;
    match global.json {
        true => out::print_json(&InjectedFaults { set: injected })?,
        false => {
            add_cluster_name(&mut injected, global);
            injected
                .iter()
                .try_for_each(|fault| print_injected(fault, duration.time))?;
        }
    }
    if let Some(note) = note.filter(|_| !global.json) {
        out::print(&format!("  note:   {note}"))?;
    }
    if let Some(note) = earlier_messages.filter(|_| !global.json) {
        out::print(&format!("  note:   {note}"))?;
    }
    wait_after_fault(&running, &duration.waiting, global).await
}

/// Explains why the server refused a request about faults.
pub(crate) fn request_error(running: &RunningCluster, error: ControlError) -> CliError {
    match error {
        ControlError::Rejected(detail) if detail.has(ErrorCode::Usage) => {
            CliError::usage(detail.message)
        }
        ControlError::Rejected(detail) if detail.has(ErrorCode::UnknownFault) => {
            CliError::new(ErrorCode::UnknownFault, detail.message)
                .suggest("to see all faults", CommandLine::new("faults"))
        }
        error => running.to_error(error),
    }
}

fn print_injected(fault: &ActiveFault, time: Option<Duration>) -> Result<(), CliError> {
    out::print(&format!("{}: {}", fault.name, fault.description))?;
    for resolved in &fault.roles {
        let nodes: Vec<&str> = resolved.nodes.iter().map(|id| id.as_str()).collect();
        if resolved.role != Target::All {
            out::print(&format!("  {} means {}", resolved.role, nodes.join(", ")))?;
        }
    }
    out::print(&format!("  expect: {}", fault.expect))?;
    match (fault.undo.as_str(), time.filter(|_| fault.lasts)) {
        ("", _) => out::print("  it cannot be undone"),
        (undo, None) => out::print(&format!("  undo:   {undo}")),
        (undo, Some(time)) => {
            let time = humantime::format_duration(time);
            out::print(&format!("  undo:   {undo}; by itself in {time}"))
        }
    }
}

/// After a fault, the cluster has settled if no node has changed its leader for this many election timeouts. A random
/// election timeout can last twice as long as the configured one.
const QUIET_TIMEOUTS: u32 = 3;

/// The same for an engine, in its usual times for a failover.
const QUIET_FAILOVERS: u32 = 2;

/// Returns whether an event shows that a node changed its leader. Failed elections do not count: an isolated node may
/// hold them for ever.
fn is_leadership_change(event: &Event) -> bool {
    matches!(
        event,
        Event::Leader { .. }
            | Event::Following { .. }
            | Event::SteppedDown { .. }
            | Event::NoQuorum { .. }
            | Event::DiskFailed { .. }
    )
}

/// Lists all nodes that believe they lead, with their terms.
fn describe_leaders(status: &ClusterStatus, visible: Visible) -> String {
    let answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
    let leaders = answers.filter(|answer| answer.role == Role::Leader);
    let leaders: Vec<String> = leaders
        .map(|answer| visible.leads(&answer.node_id, answer.term))
        .collect();
    match leaders.is_empty() {
        true if !visible.roles => NO_ROLES.to_owned(),
        true => "no node leads".to_owned(),
        false => leaders.join(", "),
    }
}

/// With `--wait`, waits until no node changes its leader any more. The nodes may disagree, as during a partition.
async fn wait_after_fault(
    running: &RunningCluster,
    waiting: &WaitArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    if !waiting.wait {
        return Ok(());
    }
    let info = running.ask(running.control.info()).await?;
    let store = running.store().await?;
    let visible = Visible::of(store.as_ref());
    let quiet_time = match store {
        Some(store) => QUIET_FAILOVERS * store.failover(),
        None => QUIET_TIMEOUTS * Duration::from_millis(info.election_timeout_ms),
    };
    let mut seq = running.status().await?.last_event;
    let deadline = Instant::now() + waiting.timeout;

    // Slow time must pass on the clock of the cluster, too.
    let time = TimeWatch::new(global, &Peers::default());
    let mut last_change = Instant::now();
    let mut last_change_us = time.state().await.now_us;
    let mut pause = POLL_INTERVAL;

    loop {
        sleep(pause).await;

        let asked = Instant::now();
        let events = running.ask(running.control.events(seq, false)).await?;
        let records = events.collect().await;
        let now = time
            .check("the fault was injected, but the cluster has not settled")
            .await?;
        pause = pause_after_poll(asked.elapsed());

        for record in records {
            seq = record.seq;
            if is_leadership_change(&record.event) {
                last_change = Instant::now();
                last_change_us = now.now_us;
            }
        }

        let passed = Duration::from_micros(now.now_us.saturating_sub(last_change_us));
        if last_change.elapsed() >= quiet_time && (now.stops == 0 || passed >= quiet_time) {
            break;
        }

        if Instant::now() > deadline {
            let waited = humantime::format_duration(waiting.timeout);
            let quiet_time = humantime::format_duration(quiet_time);
            let message = format!(
                "the fault was injected, but the cluster has not settled within {waited}: \
                --wait needs {quiet_time} in which no node changes its leader"
            );
            return Err(CliError::new(ErrorCode::Timeout, message)
                .suggest("see", CommandLine::new("watch")));
        }
    }
    match global.json {
        true => Ok(()),
        false => out::print(&describe_leaders(&running.status().await?, visible)),
    }
}

/// With `--wait`, waits until all running nodes follow one leader and have the same data.
async fn wait_after_heal(
    running: &RunningCluster,
    waiting: &WaitArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    match waiting.wait {
        true => wait_until_settled(running, global, Deadline::new(waiting.timeout), true)
            .await
            .map(drop),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_is_a_percentage() {
        assert_eq!(chance("10%"), Ok(100));
        assert_eq!(chance("0.5 %"), Ok(5));
        for wrong in ["101%", "-1%", "0%", "much", "NaN%", "101"] {
            assert!(chance(wrong).is_err(), "{wrong}");
        }
    }
}
