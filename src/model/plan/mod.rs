//! Plans. A plan fixes everything that happens to a cluster, and when. Simulating a plan twice gives the same trace.

pub(crate) mod client;
pub(crate) mod history_check;
mod old_steps;

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::types::{Limits, Mode, NodeId, RaftOptions};
use crate::model::faults::target::Target;
use crate::model::faults::{Delivery, Fault, LinkFault, Permille};
use crate::model::wire::faults::FaultRequest;

/// The most nodes in a simulated run, including those that join.
pub(crate) const MAX_NODES: usize = 12;

/// The distance between two process numbers of one client. It gets a new number after an unknown outcome.
pub(crate) const PROCESS_STEP: usize = 1000;

/// A time or a duration, in microseconds.
pub(crate) type Micros = u64;

/// A node: index 0 is `node-1`.
pub type NodeIndex = u8;

pub fn node_id(index: NodeIndex) -> NodeId {
    NodeId::nth(usize::from(index) + 1)
}

/// Returns the index of a node in virtual time.
pub(crate) fn node_index(node: &NodeId) -> Option<NodeIndex> {
    NodeIndex::try_from(node.number()?.checked_sub(1)?).ok()
}

/// Returns the indexes of resolved targets.
pub(crate) fn node_indexes(targets: &[Target]) -> Vec<NodeIndex> {
    let nodes = targets.iter().filter_map(Target::node);
    nodes.filter_map(node_index).collect()
}

/// Everything that decides a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Plan {
    /// The seed it was drawn from. It also decides the random choices of nodes and links.
    pub seed: u64,
    /// The number of nodes at the start.
    pub nodes: usize,
    pub mode: Mode,
    #[serde(rename = "safeguards")]
    pub raft_options: RaftOptions,
    pub scale: Scale,
    /// The kinds of faults that were drawn, and how many of each.
    pub kinds: Vec<(FaultKind, Intensity)>,
    pub clients: usize,
    pub expect: Expect,
    /// In order of time.
    pub steps: Vec<TimedStep>,
    /// When the faults end.
    pub until: Micros,
    /// The checks after the faults; `None`: the run ends with the faults.
    pub finale: Option<Finale>,
    /// What happens to single messages, instead of random decisions. All others arrive at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "fates")]
    pub deliveries: Option<Vec<MessageDelivery>>,
}

/// The checks after the faults: the nodes are healed, and must serve clients and converge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Finale {
    /// Decides which majority is healed first, and what happens to the other nodes.
    pub pick: u64,
    /// Heals a majority first, which must serve clients alone.
    #[serde(rename = "partFirst")]
    pub heal_quorum_first: bool,
    /// Checks every kind of request that the mode offers, not only a write. Plans that were saved before this field
    /// existed have only a write.
    #[serde(default)]
    pub tries_all: bool,
    /// Some checks inject faults of their own. Those that need one of these kinds are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded_faults: Vec<FaultKind>,
    /// No client sends a request, so the nodes must only elect a leader and converge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_idle: bool,
}

/// Sizes and speeds of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Scale {
    /// See [`Config`](crate::base::types::Config).
    pub heartbeat: Micros,
    /// See [`Config`](crate::base::types::Config).
    pub election_timeout: Micros,
    /// See [`Config`](crate::base::types::Config).
    pub write_timeout: Micros,
    /// See [`Config`](crate::base::types::Config).
    pub append_pause: Micros,
    /// The shortest delay of a message.
    pub latency: Micros,
    /// The largest addition to `latency`.
    pub jitter: Micros,
    /// The shortest time of a synced write; 0: writes take no time.
    pub disk: Micros,
    /// The largest addition to `disk`.
    pub disk_jitter: Micros,
    /// See [`Config`](crate::base::types::Config).
    pub log_window: usize,
    /// See [`Config`](crate::base::types::Config).
    pub snapshot_every: Option<usize>,
    /// See [`Config`](crate::base::types::Config).
    pub append_bytes: usize,
    /// How many keys clients use.
    pub keys: usize,
    /// The longest value that clients write, in bytes; 0: they write numbers.
    #[serde(default)]
    pub value_bytes: usize,
    /// See [`Config`](crate::base::types::Config).
    #[serde(default)]
    pub limits: Limits,
    /// How many bytes a second a link carries in each direction; 0: no limit.
    #[serde(default)]
    pub link_rate: u64,
    /// How many bytes a second a disk writes; 0: no limit.
    #[serde(default)]
    pub disk_rate: u64,
    /// How many messages in 1,000 are delayed by up to ten election timeouts, until the faults end.
    #[serde(default)]
    pub stragglers: Permille,
    /// Restarts read simulated log files, instead of what was in memory.
    #[serde(default)]
    pub has_files: bool,
}

/// A cluster on one machine. Plans that omit fields have these values.
impl Default for Scale {
    fn default() -> Scale {
        Scale {
            heartbeat: 50_000,
            election_timeout: 300_000,
            write_timeout: 2_000_000,
            append_pause: 2_000,
            latency: 100,
            jitter: 200,
            disk: 0,
            disk_jitter: 0,
            log_window: 10_000,
            snapshot_every: None,
            append_bytes: 1 << 20,
            keys: 1,
            value_bytes: 0,
            limits: Limits::default(),
            link_rate: 0,
            disk_rate: 0,
            stragglers: 0,
            has_files: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TimedStep {
    pub at: Micros,
    #[serde(deserialize_with = "old_steps::read")]
    pub step: PlanStep,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum PlanStep {
    Fault {
        /// [`PlanStep::Heal`] refers to it.
        number: u32,
        #[serde(deserialize_with = "read_fault")]
        fault: Fault,
        /// Decides which nodes roles select.
        #[serde(default)]
        seed: u64,
    },
    /// Ends the fault of that number, if it is active.
    #[serde(rename = "lift")]
    Heal(u32),
    /// An operator's request to the leader.
    Operate {
        operation: AdminOperation,
        /// The node that is removed or is to lead. Without it, the leader hands over to the node with the most entries.
        #[serde(default)]
        target: Option<Target>,
        /// Decides which node a role selects.
        #[serde(default)]
        seed: u64,
    },
    #[serde(rename = "ask")]
    Invoke { client: u16, call: ClientCall },
}

/// Reads a fault as the control API does, so an unknown field is an error.
fn read_fault<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Fault, D::Error> {
    let json = serde_json::Value::deserialize(deserializer)?;
    let request = FaultRequest::parse(json.to_string().as_bytes()).map_err(D::Error::custom)?;

    if request.for_ms.is_some() || request.seed.is_some() || !request.by.is_empty() {
        let message = "the fault of a plan has no forMs, seed or by";
        return Err(D::Error::custom(message));
    }
    Ok(request.fault)
}

/// An operator's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdminOperation {
    /// Adds a new node.
    Add,
    Remove,
    /// Makes another node the leader.
    Transfer,
}

impl AdminOperation {
    /// Describes the operation on `node`, if it has one.
    pub fn describe(self, node: Option<&str>) -> String {
        match (self, node) {
            (AdminOperation::Add, _) => "a node is added".to_owned(),
            (AdminOperation::Remove, node) => {
                format!("{} is removed", node.unwrap_or("a node"))
            }
            (AdminOperation::Transfer, None) => "leadership is handed over".to_owned(),
            (AdminOperation::Transfer, Some(node)) => {
                format!("leadership is handed over to {node}")
            }
        }
    }
}

/// A client's operation. Keys are numbered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientCall {
    Read {
        key: u16,
        consistency: ReadConsistency,
    },
    Put {
        key: u16,
        /// Whether the write has an idempotency key, so that the client can retry it safely.
        #[serde(rename = "named")]
        has_idempotency_key: bool,
    },
    /// A write on the condition that the key still has the value that this client saw last, or still does not exist.
    Swap {
        key: u16,
        /// See [`ClientCall::Put`].
        #[serde(rename = "named")]
        has_idempotency_key: bool,
    },
    Delete {
        key: u16,
    },
}

impl ClientCall {
    pub fn key(self) -> u16 {
        match self {
            ClientCall::Read { key, .. }
            | ClientCall::Put { key, .. }
            | ClientCall::Swap { key, .. }
            | ClientCall::Delete { key } => key,
        }
    }

    pub(crate) fn reading(self) -> Option<ReadConsistency> {
        match self {
            ClientCall::Read { consistency, .. } => Some(consistency),
            _ => None,
        }
    }

    pub(crate) fn has_idempotency_key(self) -> bool {
        match self {
            ClientCall::Put {
                has_idempotency_key,
                ..
            }
            | ClientCall::Swap {
                has_idempotency_key,
                ..
            } => has_idempotency_key,
            ClientCall::Read { .. } | ClientCall::Delete { .. } => false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadConsistency {
    /// Reads the store of this node.
    Local(NodeIndex),
    /// Reads the leader's store.
    Leader,
    /// Reads at this node, and sees everything that was committed before.
    Linearizable(NodeIndex),
}

impl ReadConsistency {
    /// Whether the mode offers no stronger read.
    pub(crate) fn is_strongest(self, is_linearizable: bool) -> bool {
        match self {
            ReadConsistency::Linearizable(_) => true,
            ReadConsistency::Leader => !is_linearizable,
            ReadConsistency::Local(_) => false,
        }
    }
}

/// What happens to one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MessageDelivery {
    pub from: NodeIndex,
    pub to: NodeIndex,
    /// How many messages `from` had sent to `to` before.
    pub nth: u32,
    #[serde(rename = "verdict")]
    pub delivery: Delivery,
}

/// A kind of fault, for `--faults`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// Nodes are killed or lose power, and start again
    #[value(alias = "kill")]
    Crash,
    /// The network splits, or isolates a node, in both directions or in one
    Partition,
    /// Messages are delayed
    Delay,
    /// Messages are lost, one by one or in bursts
    Drop,
    /// Messages arrive twice
    Duplicate,
    /// Messages overtake each other
    Reorder,
    /// Nodes are paused
    Pause,
    /// Clocks run fast or slow, or jump ahead
    Skew,
    /// Disks are slow, fail to sync, or are damaged
    Disk,
    /// Members join and leave, and leadership is transferred (raft)
    #[value(alias = "member")]
    Membership,
}

impl FaultKind {
    pub const ALL: [FaultKind; 10] = [
        FaultKind::Crash,
        FaultKind::Partition,
        FaultKind::Delay,
        FaultKind::Drop,
        FaultKind::Duplicate,
        FaultKind::Reorder,
        FaultKind::Pause,
        FaultKind::Skew,
        FaultKind::Disk,
        FaultKind::Membership,
    ];
}

/// How much of a kind of fault a run has, in 1,000: 0 none, 1,000 as much as possible.
pub(crate) type Intensity = Permille;

/// What a run must satisfy, besides the invariants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expect {
    /// The guarantees of the mode
    #[default]
    Promised,
    /// Writes and the strongest reads that the mode offers are linearizable
    Linearizable,
    /// The same operations are sequentially consistent: only each client's order must be preserved
    Sequential,
    /// A client that wrote a key never reads an older value
    ReadYourWrites,
    /// A client that read a key never reads an older value
    MonotonicReads,
    /// After the last write, all replicas converge to the same values
    Eventual,
    /// No acknowledged write is missing at the end, even if its loss was reported
    NoLostAcks,
    /// There is at most one leader at a time, except briefly after a change
    OneLeader,
    /// Writes succeed while a majority of the nodes is alive and connected
    Available,
}

/// A change of members or a transfer, and the node that it is about.
type Request = (AdminOperation, Option<Target>);

/// Collects the steps of a plan in any order.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    steps: Vec<TimedStep>,
    faults: u32,
}

impl Schedule {
    pub(crate) fn at(&mut self, at: Micros, step: PlanStep) {
        self.steps.push(TimedStep { at, step });
    }

    /// `seed` decides which node a role selects.
    pub(crate) fn operate(&mut self, at: Micros, (operation, target): Request, seed: u64) {
        let step = PlanStep::Operate {
            operation,
            target,
            seed,
        };
        self.at(at, step);
    }

    /// Injects a fault for a while. Faults are numbered from 1. `seed` decides which nodes roles select.
    pub(crate) fn inject(&mut self, fault: Fault, seed: u64, from: Micros, until: Micros) {
        self.faults += 1;
        let number = self.faults;
        let step = PlanStep::Fault {
            number,
            fault,
            seed,
        };
        self.at(from, step);
        self.at(until, PlanStep::Heal(number));
    }

    /// Returns all steps and `more`, sorted by time. Steps at the same time keep the order in which they were added.
    pub(crate) fn in_order(mut self, more: Vec<TimedStep>) -> Vec<TimedStep> {
        self.steps.extend(more);
        self.steps.sort_by_key(|step| step.at);
        self.steps
    }
}

/// The longest time of a run, or of anything in it, in microseconds: four days. So a fault that begins at the end of
/// the longest run that `--time` allows, which is a day, still ends in time.
const LONGEST: Micros = 4 * 24 * 3600 * 1_000_000;

/// The longest time of a message or a disk write without faults, in microseconds: a minute. The checks at the end of a
/// run take a multiple of it.
const SLOWEST: Micros = 60 * 1_000_000;

/// The shortest heartbeat and the shortest timeouts, in microseconds. With 0, a node would repeat itself without end.
const SHORTEST: Micros = 1_000;

/// The lowest rate of a link or a disk, in bytes a second.
const SLOWEST_RATE: u64 = 1_000;

const MOST_KEYS: usize = 10_000;

/// The speeds of a clock, in millionths of the true one.
const RATES: std::ops::RangeInclusive<u32> = 10_000..=100_000_000;

/// An error says what is wrong, and which values are allowed.
type Validation = Result<(), String>;

impl Plan {
    /// Names the mode with the rules that it lacks.
    pub(crate) fn describe_mode(&self) -> String {
        self.raft_options.missing_rules.describe_mode(self.mode)
    }

    /// Whether `timed` is a kill that ends at once.
    pub(crate) fn is_quick_restart(&self, timed: &TimedStep) -> bool {
        let PlanStep::Fault { number, fault, .. } = &timed.step else {
            return false;
        };

        let earlier = self.steps.partition_point(|other| other.at < timed.at);
        let later = self.steps[earlier..].iter();
        let mut simultaneous = later.take_while(|other| other.at == timed.at);
        fault.kills() && simultaneous.any(|other| other.step == PlanStep::Heal(*number))
    }

    /// Returns an error if the plan cannot be run: it names something that does not exist, or a value is out of range.
    pub(crate) fn validate(&self) -> Result<(), String> {
        let missing = self.raft_options.missing_rules;
        if !missing.is_empty() && !self.mode.is_linearizable() {
            return Err(format!("{} cannot run without {missing}", self.mode));
        }

        within("nodes", self.nodes, 1, MAX_NODES)?;
        within("clients", self.clients, 0, PROCESS_STEP - 1)?;
        self.validate_scale()?;
        validate_time("until", self.until)?;
        if !self.steps.is_sorted_by_key(|step| step.at) {
            return Err("its steps are not in the order of their times".to_owned());
        }
        for step in &self.steps {
            validate_time("at", step.at)?;
            self.validate_step(&step.step)?;
        }
        let mut deliveries = self
            .deliveries
            .iter()
            .flatten()
            .map(|delivery| delivery.delivery);
        deliveries.try_for_each(validate_delivery)
    }

    fn validate_scale(&self) -> Validation {
        let scale = &self.scale;
        for (name, micros) in [
            ("heartbeat", scale.heartbeat),
            ("electionTimeout", scale.election_timeout),
            ("writeTimeout", scale.write_timeout),
        ] {
            validate_time_between(name, micros, SHORTEST, LONGEST)?;
        }
        for (name, micros) in [
            ("appendPause", scale.append_pause),
            ("latency", scale.latency),
            ("jitter", scale.jitter),
            ("disk", scale.disk),
            ("diskJitter", scale.disk_jitter),
        ] {
            validate_time_between(name, micros, 0, SLOWEST)?;
        }
        for (name, rate) in [("linkRate", scale.link_rate), ("diskRate", scale.disk_rate)] {
            if rate > 0 && rate < SLOWEST_RATE {
                return Err(format!(
                    "{name} is {rate} bytes a second; it can be 0, for any number, or {SLOWEST_RATE} and more"
                ));
            }
        }
        within("stragglers", scale.stragglers.into(), 0, 1000)?;
        within("valueBytes", scale.value_bytes, 0, 1 << 20)?;
        within(
            "pendingRequests",
            scale.limits.pending_requests,
            1,
            usize::MAX,
        )?;
        within(
            "idempotencyKeys",
            scale.limits.idempotency_keys,
            1,
            usize::MAX,
        )?;
        within("keys", scale.keys, 1, MOST_KEYS)?;
        within("appendBytes", scale.append_bytes, 1, 1 << 30)?;
        within("logWindow", scale.log_window, 0, 1 << 30)?;
        within(
            "snapshotEvery",
            scale.snapshot_every.unwrap_or(1),
            1,
            1 << 30,
        )
    }

    fn validate_step(&self, step: &PlanStep) -> Validation {
        match step {
            PlanStep::Fault { fault, .. } => validate_fault(fault),
            PlanStep::Heal(_) | PlanStep::Operate { .. } => Ok(()),
            PlanStep::Invoke { client, call } => {
                let key = usize::from(call.key());
                validate_number("client", usize::from(*client), self.clients)?;
                validate_number("key", key, self.scale.keys)?;
                match call {
                    ClientCall::Read {
                        consistency:
                            ReadConsistency::Local(node_index)
                            | ReadConsistency::Linearizable(node_index),
                        ..
                    } => validate_node(node_index),
                    _ => Ok(()),
                }
            }
        }
    }
}

fn validate_fault(fault: &Fault) -> Validation {
    match fault {
        Fault::ClockSkew { rate_ppm, .. } if !RATES.contains(rate_ppm) => Err(format!(
            "a clock runs at {rate_ppm} millionths of the true speed; it can run at {} to {}",
            RATES.start(),
            RATES.end()
        )),
        Fault::ClockJump { by, .. } => validate_duration("jump", *by),
        Fault::SlowDisk { by, .. } => validate_duration("slow-disk", *by),
        Fault::Links { .. } if fault.selects_paths() => {
            Err("a plan selects no messages by their path".to_owned())
        }
        Fault::Links { fault, .. } => validate_link_fault(fault),
        Fault::Client { .. } => Err("a plan has no faults of clients".to_owned()),
        // If no node matches the targets, the fault has no effect.
        Fault::Partition { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | Fault::Isolate { .. }
        | Fault::Pause { .. }
        | Fault::ClockSkew { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::Kill { .. }
        | Fault::CorruptTail { .. } => Ok(()),
    }
}

fn validate_link_fault(fault: &LinkFault) -> Validation {
    if fault.grow.is_some() || fault.hold.is_some() || fault.spares_leader || fault.outage {
        return Err("a plan has no growMs, hold, spareLeader or outage".to_owned());
    }

    validate_duration("delay", fault.delay)?;
    validate_duration("jitter", fault.jitter)
}

fn validate_delivery(delivery: Delivery) -> Validation {
    match delivery {
        Delivery::Drop => Ok(()),
        Delivery::Deliver {
            delay,
            duplicate_after,
        } => {
            validate_duration("after", delay)?;
            duplicate_after.map_or(Ok(()), |duplicate_after| {
                validate_duration("copy", duplicate_after)
            })
        }
    }
}

fn validate_node(node_index: &NodeIndex) -> Validation {
    validate_number("node", usize::from(*node_index), MAX_NODES)
}

fn validate_number(name: &str, number: usize, count: usize) -> Validation {
    match number < count {
        true => Ok(()),
        false => Err(format!(
            "there is no {name} {number}: there are {count}, numbered from 0"
        )),
    }
}

fn within(name: &str, number: usize, least: usize, most: usize) -> Validation {
    match (least..=most).contains(&number) {
        true => Ok(()),
        false => Err(format!(
            "{name} is {number}; there can be {least} to {most}"
        )),
    }
}

fn validate_time(name: &str, micros: Micros) -> Validation {
    validate_time_between(name, micros, 0, LONGEST)
}

fn validate_time_between(name: &str, micros: Micros, least: Micros, most: Micros) -> Validation {
    match (least..=most).contains(&micros) {
        true => Ok(()),
        false => Err(format!(
            "{name} is {micros} microseconds; there can be {least} to {most}"
        )),
    }
}

fn validate_duration(name: &str, time: Duration) -> Validation {
    validate_time(name, time.as_micros().min(u64::MAX.into()) as Micros)
}
