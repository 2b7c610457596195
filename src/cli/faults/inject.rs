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
use crate::cli::faults::kill;
use crate::cli::faults::settle::wait_until_settled;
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
/// Separate groups with a slash, and nodes within a group with commas. Unlisted nodes, including any added later, form
/// an additional group. Without a slash, the listed nodes are therefore partitioned from all others. You can use roles
/// instead of names: leader, follower, minority, majority, random. Clients can still reach all nodes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster partition node-1,node-2 / node-3,node-4,node-5
  cluster partition minority --for 10s      the other nodes form the second group
  cluster partition --isolate-leader --wait
  cluster partition --bridge node-3         two halves, connected only by node-3
  cluster partition leader / follower --one-way")]
pub(crate) struct Partition {
    /// Groups of nodes, written as A,B / C,D
    #[arg(value_name = "GROUP", add = ArgValueCandidates::new(candidates::any_nodes))]
    #[arg(required_unless_present_any = ["random", "isolate_leader", "bridge", "ring"])]
    groups: Vec<String>,
    /// Drop only messages from each group to the groups listed after it
    #[arg(long, conflicts_with_all = ["bridge", "ring"])]
    one_way: bool,
    /// Split the nodes into two random halves
    #[arg(long, group = "shape", conflicts_with = "groups")]
    random: bool,
    /// Isolate the leader from all other nodes
    #[arg(long, group = "shape", conflicts_with = "groups")]
    isolate_leader: bool,
    /// Split the nodes into two halves that are connected only through this node
    #[arg(long, value_name = "NODE", group = "shape", conflicts_with = "groups")]
    bridge: Option<Target>,
    /// Partition the network so that each node reaches a different majority of the nodes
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
        request(fault, "partition"),
        &LinkExtras::default(),
        note,
        &args.duration,
        global,
    )
    .await
}

/// Isolate nodes from all other nodes
///
/// The nodes are also isolated from each other. Clients can still reach them.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster isolate leader --wait
  cluster isolate node-1 node-2 --for 5s
  cluster isolate leader --deaf             the leader can send messages, but receives none")]
pub(crate) struct Isolate {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Drop only outgoing messages
    #[arg(long, conflicts_with = "deaf")]
    mute: bool,
    /// Drop only incoming messages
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
/// If A and B are comma-separated lists, every node in A is disconnected from every node in B.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster cut node-1 node-2
  cluster cut leader node-3 --one-way       drops messages from the leader to node-3
  cluster cut node-1 node-2,node-3 --for 5s")]
pub(crate) struct Cut {
    /// A node, a comma-separated list of nodes, or a role
    #[arg(value_name = "A", add = ArgValueCandidates::new(candidates::any_nodes))]
    from: String,
    /// The other end of the link, in the same format as A
    #[arg(value_name = "B", add = ArgValueCandidates::new(candidates::any_nodes))]
    to: String,
    /// Drop only messages from A to B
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

/// Add latency, packet loss or a bandwidth limit between nodes
///
/// A link fault can also duplicate, reorder or hold messages. LINK is `A B`, `all`, `from A` or `to A`, where A and B
/// are nodes. With `A B`, the fault applies in both directions, so --delay affects both a request and its response.
/// With `from` or `to`, it applies in one direction.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster link from leader --only replicate --delay 100ms     exercise 2 of the course chapter
  cluster link node-1 node-2 --loss 10% --burst 75%
  cluster link all --delay 20ms --jitter 10ms --for 30s
  cluster link to node-3 --bandwidth 1MiB/s
  cluster link to leader --delay 2s --grow 4s                 no node detects a failure
  cluster link to leader --hold answers                       holds responses until healed")]
pub(crate) struct Link {
    /// Links to affect: two nodes, all, from NODE, or to NODE
    #[arg(required = true, num_args = 1..=2, value_name = "LINK", add = ArgValueCandidates::new(candidates::any_nodes))]
    link: Vec<String>,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Drop all of these messages
    #[arg(long)]
    cut: bool,
    /// Percentage of messages to deliver twice
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    duplicate: Option<Permille>,
    /// Percentage of messages to deliver out of order
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    reorder: Option<Permille>,
    /// Bandwidth limit for each link, such as 1MiB/s
    #[arg(long, value_name = "RATE", value_parser = parse_bandwidth)]
    bandwidth: Option<u64>,
    /// Increase the delay linearly from zero over this duration
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "delay")]
    grow: Option<Duration>,
    /// Hold these messages, and deliver them when the fault is healed
    #[arg(long, value_name = "MESSAGES", num_args = 0..=1, default_missing_value = "all")]
    hold: Option<Hold>,
    /// Apply the fault only to messages from A to B
    #[arg(long)]
    one_way: bool,
    /// Apply the fault only to these message types
    ///
    /// The types are replicate (replication messages), heartbeats, votes, snapshots and reads. If the nodes run your
    /// own program, you can also specify an HTTP request path.
    #[arg(long, value_name = "KIND", value_delimiter = ',', add = ArgValueCandidates::new(class_candidates))]
    only: Vec<MessageSelector>,
    /// Seed for the random choices of this fault [default: follows from the seed of the cluster]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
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
        cut: args.cut,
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
    let request = FaultRequest {
        seed: args.seed,
        ..request(fault, "link")
    };
    inject_with(request, &extras, None, &args.duration, global).await
}

/// Add latency or packet loss between clients and nodes
///
/// Traffic between nodes and the `status` command are not affected. If a request is dropped, the client times out. If
/// the response to a write is dropped, the outcome of the write is unknown to the client.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster client leader --delay 200ms
  cluster client node-2 --loss 20% --for 30s
  cluster client leader --cut               it stays leader, but clients cannot reach it")]
pub(crate) struct Client {
    #[command(flatten)]
    nodes: NodeArgs,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Drop all requests and responses
    #[arg(long)]
    cut: bool,
    /// Reset all connections and refuse new ones (for `up --server`)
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
        request(Fault::Client { nodes, fault }, "client"),
        &LinkExtras {
            outage: args.outage,
            ..LinkExtras::default()
        },
        None,
        &args.duration,
        global,
    )
    .await
}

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

/// Inject clock skew: make clocks run fast or slow, or jump ahead
///
/// Node clocks are monotonic, so a jump cannot be undone.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster skew node-2 --rate 1.2
  cluster skew follower --rate 3 --for 10s
  cluster skew leader --jump 3s")]
pub(crate) struct Skew {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Clock rate: 1.2 runs 20% fast, and 0.5 runs at half speed
    #[arg(long, value_name = "TIMES", value_parser = clock_rate, required_unless_present = "jump")]
    rate: Option<u32>,
    /// Move the clocks forward once by this duration
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with_all = ["rate", "time"])]
    jump: Option<Duration>,
    #[command(flatten)]
    duration: DurationArgs,
}

/// Parses the speed of a clock. The result is in millionths of the right speed.
fn clock_rate(text: &str) -> Result<u32, String> {
    match text.parse::<f64>() {
        Ok(1.0) => Err(
            "1 is the right speed; to restore it, heal that fault by its name; see: cluster faults"
                .to_owned(),
        ),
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

/// Simulate slow, full or failing disks
///
/// When a disk fails, the node does not acknowledge the write and stops participating in the cluster until the disk
/// recovers. It retries after one second, then at increasing intervals, and immediately when the fault is healed.
///
/// --corrupt-tail kills the node during a write. `revive` then truncates the corrupt tail of its write-ahead log.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster disk leader --slow 50ms
  cluster disk node-2 --full --for 10s
  cluster disk follower --fail-fsync
  cluster disk node-3 --corrupt-tail && cluster revive node-3 --wait")]
pub(crate) struct Disk {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Latency to add to each synced write
    #[arg(long, value_name = "DURATION", value_parser = duration, group = "disk_fault")]
    slow: Option<Duration>,
    /// Fail writes as if the disk were full
    #[arg(long, group = "disk_fault")]
    full: bool,
    /// Fail the next fsync only
    #[arg(long, group = "disk_fault")]
    fail_fsync: bool,
    /// Kill the nodes while they append to the write-ahead log (requires `up --data-dir`)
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

/// List active faults and the commands that heal them
///
/// One-time faults, such as a clock jump, a corrupt log tail or a killed node, are not listed. Use `cluster status` to
/// see dead nodes, and `cluster logs` to see past events.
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
    let time = running.control.time_or_running().await;
    match faults.is_empty() {
        true => out::print("no fault is active")?,
        false => out::print(&views::faults::table_at(&faults, &time, out::width()))?,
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

/// Heal all faults, the specified ones, or those between two nodes
///
/// Killed nodes are not restarted; use `cluster revive` for that. If any name is unknown, no fault is healed.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster heal --wait                       returns once all nodes have the same leader and data
  cluster heal delay-1 pause-2              heals these faults
  cluster heal node-1 node-2                heals all faults between these nodes
  cluster heal hold-1 --keep-held           stops holding; held messages wait for the next heal")]
pub(crate) struct Heal {
    /// Fault names, or two nodes [default: all active faults]
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(candidates::any_nodes))]
    names: Vec<String>,
    /// Stop holding new messages, but do not deliver those already held
    ///
    /// This applies to faults injected with `link --hold`. The next `heal` delivers the held messages.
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
    /// Node names, or one of: leader, follower, minority, majority, random, all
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
    /// Heal the fault automatically after this duration [default: active until healed]
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    #[command(flatten)]
    waiting: WaitArgs,
}

#[derive(Args, Clone)]
struct WaitArgs {
    /// Wait until the cluster has settled
    ///
    /// After a fault is injected, the command waits until no node has changed its leader for a while. After `heal` or
    /// `resume`, it waits until the running nodes agree on the leader and the data.
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait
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
    /// Latency to add to each message
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    delay: Option<Duration>,
    /// Maximum random latency to add to each message
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    jitter: Option<Duration>,
    /// Percentage of messages to drop (packet loss)
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    loss: Option<Permille>,
    /// Probability that the message after a dropped one is also dropped, to simulate burst loss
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
        request(fault, command),
        &LinkExtras::default(),
        None,
        duration,
        global,
    )
    .await
}

fn request(fault: Fault, command: &str) -> FaultRequest {
    FaultRequest::new(fault, &format!("cluster {command}"))
}

/// Injects a fault, prints which nodes it affects and what to expect, and waits if `--wait` was given.
async fn inject_with(
    mut request: FaultRequest,
    extras: &LinkExtras,
    note: Option<String>,
    duration: &DurationArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    if request
        .fault
        .targets_mut()
        .iter()
        .any(|target| **target == Target::Leader)
    {
        running.check_api().await?;
    }

    let request = request.with_duration(duration.time);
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
    if !fault.expect.is_empty() {
        out::print(&format!("  expect: {}", fault.expect))?;
    }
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
