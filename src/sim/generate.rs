//! Draws a plan for each seed by swarm testing (Groce et al., 2012). Each plan has some kinds of faults and not others,
//! few or many of them, a fast network or a slow one, a long log or a short one. Rare combinations occur because most
//! plans leave most things out.
//!
//! This module draws the independent faults. `random_scale` draws the speeds and limits, `compound_faults` the faults
//! that are timed to meet, and `workload` the operations of clients.
//!
//! Each part of a plan has a random stream of its own, so `--faults` without one kind leaves the other parts as they
//! are. Within a stream, the order of the draws decides which plan a seed gives. `--clients`, `--rate` and `--nodes`
//! each replace a draw, so they shift the later settings. That must stay, because users keep commands with their seeds.
//!
//! Times are in microseconds, and `chance(600)` is true in 600 of 1,000 cases.

use std::time::Duration;

use crate::base::rng::{Rng, mix};
use crate::base::rules::Rule;
use crate::base::types::{Mode, RaftOptions};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass, Permille};
use crate::model::plan::{
    AdminOperation, Expect, FaultKind, Finale, Intensity, Micros, NodeIndex, Plan, Scale, Schedule,
    node_id,
};
use crate::sim::distributions::{log_uniform, pick};
use crate::sim::random_scale::{idempotency_keys_needed, random_scale};

/// The sizes of clusters. A size that is listed more often is more likely.
const CLUSTER_SIZES: [usize; 12] = [1, 2, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7];

/// The mean time between two faults of one kind at the highest intensity.
const SHORTEST_MEAN_INTERVAL: Micros = 1_200_000;

/// The options of a search. `None`: each seed draws its own value.
#[derive(Debug, Clone, PartialEq)]
pub struct Options {
    pub nodes: Option<usize>,
    pub mode: Mode,
    pub raft_options: RaftOptions,
    pub faults: Vec<FaultKind>,
    /// When the faults end, in virtual time.
    pub time: Micros,
    pub clients: Option<usize>,
    /// How many operations all clients together invoke in a second.
    pub rate: Option<u64>,
    pub expect: Expect,
}

/// A part of a plan that has its own random numbers.
#[derive(Debug, Clone, Copy)]
enum Stream {
    /// Everything but the steps.
    Settings,
    DividedStart,
    Faults(FaultKind),
    LateMessages,
    MissingRules,
    Workload,
}

impl Stream {
    fn rng(self, seed: u64) -> Rng {
        // The salts are arbitrary, but differ from each other.
        let salt = match self {
            Stream::Settings => 0x5137,
            Stream::DividedStart => 0xd171,
            Stream::Faults(kind) => (kind as u64 + 1) << 56,
            Stream::LateMessages => 0x1a7e,
            Stream::MissingRules => 0x2a1e,
            Stream::Workload => 0xa5c5,
        };
        Rng::new(mix(seed ^ salt))
    }
}

/// Draws a plan. Equal options and seeds give equal plans.
pub fn generate_plan(options: &Options, seed: u64) -> Plan {
    let mut rng = Stream::Settings.rng(seed);
    let mut scale = random_scale(&mut rng);
    if !options.faults.contains(&FaultKind::Delay) {
        scale.stragglers = 0;
    }

    let kinds = random_kinds(&options.faults, &mut rng);
    let clients = options
        .clients
        .unwrap_or_else(|| rng.between(1, 8) as usize);
    let rate = options.rate.unwrap_or_else(|| log_uniform(&mut rng, 2, 60));
    let nodes = options
        .nodes
        .unwrap_or_else(|| pick(&mut rng, &CLUSTER_SIZES));

    let mut generator = PlanGenerator {
        options,
        nodes,
        scale,
        schedule: Schedule::default(),
        rng: Rng::new(seed),
    };
    generator.add_faults(&kinds, seed);
    generator.rng = Stream::Workload.rng(seed);
    generator.add_workload(clients, rate);

    let mut plan = Plan {
        seed,
        nodes,
        mode: options.mode,
        raft_options: options.raft_options,
        scale,
        kinds,
        clients,
        expect: options.expect,
        steps: generator.schedule.in_order(Vec::new()),
        until: options.time,
        finale: Some(Finale {
            pick: rng.draw(),
            heal_quorum_first: true,
            tries_all: true,
            excluded_faults: excluded_kinds(&options.faults),
            is_idle: rate == 0,
        }),
        deliveries: None,
    };

    // In half of the plans, the stores remember hardly more idempotency keys than they must.
    if rng.chance(500) {
        let needed = idempotency_keys_needed(&plan);
        plan.scale.limits.idempotency_keys = needed + rng.below(needed as u64) as usize;
    }
    plan
}

fn excluded_kinds(allowed: &[FaultKind]) -> Vec<FaultKind> {
    let kinds = FaultKind::ALL.into_iter();
    kinds.filter(|kind| !allowed.contains(kind)).collect()
}

/// Draws which of the `allowed` kinds of faults occur, and how often.
fn random_kinds(allowed: &[FaultKind], rng: &mut Rng) -> Vec<(FaultKind, Intensity)> {
    let mut kinds = Vec::new();

    for kind in FaultKind::ALL {
        // The numbers are drawn in any case, so that `--faults` without one kind does not change the others.
        let is_drawn = rng.chance(600);
        let intensity = log_uniform(rng, 60, 1000) as Intensity;

        if is_drawn && allowed.contains(&kind) {
            kinds.push((kind, intensity));
        }
    }
    kinds
}

/// Draws the steps of one plan.
pub(super) struct PlanGenerator<'a> {
    pub(super) options: &'a Options,
    pub(super) nodes: usize,
    pub(super) scale: Scale,
    pub(super) schedule: Schedule,
    /// The numbers of the [`Stream`] that is being drawn.
    pub(super) rng: Rng,
}

impl PlanGenerator<'_> {
    /// Adds all faults. A compound fault occurs only if all of its kinds were drawn.
    fn add_faults(&mut self, kinds: &[(FaultKind, Intensity)], seed: u64) {
        let has = |wanted| kinds.iter().any(|(kind, _)| *kind == wanted);

        // The other faults wait until a divided start is over.
        self.rng = Stream::DividedStart.rng(seed);
        let can_divide = has(FaultKind::Drop) && has(FaultKind::Partition) && has(FaultKind::Pause);
        let from = if can_divide && self.rng.chance(500) {
            self.add_divided_start().unwrap_or(0)
        } else {
            0
        };

        for &(kind, intensity) in kinds {
            self.rng = Stream::Faults(kind).rng(seed);
            self.add_episodes(kind, intensity, from);
        }

        self.rng = Stream::LateMessages.rng(seed);
        if has(FaultKind::Crash) && has(FaultKind::Delay) && self.rng.chance(600) {
            let may_lose_disks = has(FaultKind::Disk);
            self.add_restarts_with_late_messages(from, may_lose_disks);
        }

        self.rng = Stream::MissingRules.rng(seed);
        let missing = self.options.raft_options.missing_rules;
        let can_aim = has(FaultKind::Crash) && has(FaultKind::Drop) && self.nodes >= 3;
        if can_aim && has(FaultKind::Delay) && missing.contains(Rule::PersistentVote) {
            self.repeat_episode(from, PlanGenerator::add_contested_election);
        }
        if can_aim && missing.contains(Rule::CommitRestriction) {
            self.repeat_episode(from, PlanGenerator::add_unreplicated_terms);
        }
    }

    /// Adds faults of one kind, each with an end. They may overlap.
    fn add_episodes(&mut self, kind: FaultKind, intensity: Intensity, from: Micros) {
        let mean_interval = SHORTEST_MEAN_INTERVAL * 1000 / u64::from(intensity.max(1));

        let mut at = from + self.rng.below(mean_interval);
        while at < self.options.time {
            let duration = log_uniform(&mut self.rng, 20_000, 12 * self.scale.election_timeout);
            self.add_episode(kind, at, at + duration);

            at += self.rng.below(2 * mean_interval) + 1000;
        }
    }

    fn add_episode(&mut self, kind: FaultKind, from: Micros, until: Micros) {
        if kind == FaultKind::Disk && self.rng.chance(200) {
            return self.add_slow_disks(from, until);
        }

        let (target, seed) = self.random_target();
        let fault = match kind {
            FaultKind::Membership => return self.add_admin_operation(from, target, seed),
            FaultKind::Crash => self.random_crash(vec![target]),
            FaultKind::Partition => self.random_partition(vec![target]),
            FaultKind::Skew => self.random_clock_fault(vec![target]),
            FaultKind::Disk => self.random_disk_fault(vec![target]),
            FaultKind::Pause => Fault::Pause {
                nodes: vec![target],
            },
            FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
                self.random_link_fault(kind)
            }
        };
        self.schedule.inject(fault, seed, from, until);
    }

    /// Slows down all disks at once, as if the nodes shared one.
    fn add_slow_disks(&mut self, from: Micros, until: Micros) {
        let by = self.random_duration(1_000, self.scale.election_timeout);

        for node in self.all_nodes() {
            let nodes = vec![node];
            self.schedule
                .inject(Fault::SlowDisk { nodes, by }, 0, from, until);
        }
    }

    fn add_admin_operation(&mut self, at: Micros, target: Target, seed: u64) {
        let request = match self.rng.below(5) {
            0 => (AdminOperation::Add, None),
            1 => (AdminOperation::Remove, Some(target)),
            2 => (AdminOperation::Transfer, None),
            _ => (AdminOperation::Transfer, Some(target)),
        };
        self.schedule.operate(at, request, seed);
    }

    fn random_crash(&mut self, nodes: Vec<Target>) -> Fault {
        let loses_power = self.rng.chance(600);
        let is_during_write = self.rng.chance(600);

        // A write that takes no time cannot be torn.
        if loses_power && is_during_write && self.scale.disk > 0 {
            return Fault::CorruptTail { nodes };
        }

        let disk = if loses_power {
            DiskDamage::LoseUnsynced
        } else {
            DiskDamage::None
        };
        Fault::Kill { nodes, disk }
    }

    /// Isolates `nodes`, or splits the cluster at random.
    fn random_partition(&mut self, nodes: Vec<Target>) -> Fault {
        if self.rng.chance(400) {
            let directions = [Direction::Both, Direction::Out, Direction::In];
            let direction = pick(&mut self.rng, &directions);
            return Fault::Isolate { nodes, direction };
        }

        // The fault names one or two groups. The nodes that it does not name are one more.
        let named_groups = self.rng.between(1, 2);
        let mut groups: Vec<Vec<Target>> = vec![Vec::new(); named_groups as usize];
        for node in self.all_nodes() {
            let number = self.rng.below(named_groups + 1);
            if number < named_groups {
                groups[number as usize].push(node);
            }
        }

        groups.retain(|group| !group.is_empty());
        Fault::Partition {
            groups,
            one_way: false,
        }
    }

    fn random_clock_fault(&mut self, nodes: Vec<Target>) -> Fault {
        match self.rng.below(3) {
            0 => Fault::ClockJump {
                nodes,
                by: self.random_duration(1_000, 4 * self.scale.election_timeout),
            },
            _ => Fault::ClockSkew {
                nodes,
                rate_ppm: self.rng.between(700_000, 1_400_000) as u32,
            },
        }
    }

    fn random_disk_fault(&mut self, nodes: Vec<Target>) -> Fault {
        match self.rng.below(4) {
            0 => Fault::FailSync { nodes },
            1 => Fault::Kill {
                nodes,
                disk: DiskDamage::Wipe,
            },
            _ => Fault::SlowDisk {
                nodes,
                by: self.random_duration(1_000, self.scale.election_timeout),
            },
        }
    }

    /// Draws a fault of one link, of the links from or to one node, or of all links.
    fn random_link_fault(&mut self, kind: FaultKind) -> Fault {
        let one = vec![node_id(self.random_node()).into()];
        let other = vec![node_id(self.random_node()).into()];
        let (from, to) = match self.rng.below(5) {
            0 => (one, other),
            1 => (one, self.all_nodes()),
            2 => (self.all_nodes(), one),
            _ => (self.all_nodes(), self.all_nodes()),
        };

        let mut fault = LinkFault::default();
        let mut only = Vec::new();
        match kind {
            FaultKind::Delay => {
                fault.delay = self.random_duration(500, self.scale.election_timeout);
                fault.jitter = self.random_duration(500, self.scale.election_timeout);
            }
            FaultKind::Drop => {
                fault.loss = self.random_share(500);
                fault.burst = self.rng.below(950) as Permille;

                // Sometimes no entry arrives, but all heartbeats do.
                if self.rng.chance(150) {
                    fault.loss = 1000;
                    only.push(MessageClass::Replicate.into());
                }
            }
            FaultKind::Duplicate => fault.duplicate = self.random_share(500),
            FaultKind::Reorder => fault.reorder = self.random_share(700),
            other => unreachable!("{other:?} is no fault of links"),
        }

        Fault::Links {
            from,
            to,
            fault,
            only,
            one_way: true,
        }
    }

    /// Returns a target, and the seed that decides which follower it selects.
    fn random_target(&mut self) -> (Target, u64) {
        let node = self.random_node();
        match self.rng.below(4) {
            0 => (Target::Leader, 0),
            1 => (Target::Follower, node.into()),
            _ => (node_id(node).into(), 0),
        }
    }

    pub(super) fn random_node(&mut self) -> NodeIndex {
        self.rng.below(self.nodes as u64) as NodeIndex
    }

    fn random_duration(&mut self, least: Micros, most: Micros) -> Duration {
        Duration::from_micros(log_uniform(&mut self.rng, least, most))
    }

    /// Draws the share of messages that a fault affects.
    fn random_share(&mut self, most: Permille) -> Permille {
        log_uniform(&mut self.rng, 5, most.into()) as Permille
    }

    /// Returns the nodes at the start of the run, by their names.
    pub(super) fn all_nodes(&self) -> Vec<Target> {
        let indices = 0..self.nodes as NodeIndex;
        indices.map(|node| node_id(node).into()).collect()
    }
}
