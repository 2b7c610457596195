//! Draws a plan for each seed by swarm testing (Groce et al., 2012). Each plan has some kinds of faults and not others,
//! few or many of them, a fast network or a slow one, a long log or a short one. Rare combinations occur because most
//! plans leave most things out.

use std::time::Duration;

use crate::base::rng::{Rng, mix};
use crate::base::types::{Limits, Mode, RaftOptions};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass, Permille};
use crate::model::plan::client::MAX_WAITING;
use crate::model::plan::{
    AdminOperation, ClientCall, Expect, FaultKind, Finale, Intensity, Micros, NodeIndex, Plan,
    PlanStep, ReadConsistency, Scale, Schedule, TimedStep, node_id,
};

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

/// Draws a number whose logarithm is evenly distributed.
pub(super) fn log_uniform(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let doublings = 64 - (most / least.max(1)).leading_zeros();
    let low = least << rng.below(u64::from(doublings.max(1)));
    rng.between(low, (2 * low).min(most)).min(most)
}

pub fn generate_plan(options: &Options, seed: u64) -> Plan {
    let mut rng = Rng::new(mix(seed ^ 0x5137));
    let scale = scale(&mut rng);
    let kinds = kinds(options, &mut rng);
    let clients = options
        .clients
        .unwrap_or_else(|| rng.between(1, 8) as usize);
    let rate = options.rate.unwrap_or_else(|| log_uniform(&mut rng, 2, 60));
    let nodes = options.nodes.unwrap_or_else(|| {
        let usual = [1, 2, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7];
        usual[rng.below(usual.len() as u64) as usize]
    });
    let mut generator = PlanGenerator {
        options,
        nodes,
        scale,
        schedule: Schedule::default(),
        rng: Rng::new(0),
    };
    generator.faults(&kinds, seed);
    generator.rng = Rng::new(mix(seed ^ 0xa5c5));
    generator.client_operations(clients, rate);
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
        }),
        deliveries: None,
    };
    if rng.chance(500) {
        let needed = repeated_within(&plan);
        plan.scale.limits.idempotency_keys = needed + rng.below(needed as u64) as usize;
    }
    plan
}

/// How far the nodes are from each other, and how slow their disks are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Distance {
    /// A heartbeat and its response take less time than a node waits before it misses them.
    Near,
    /// A round trip takes up to half an election timeout.
    Far,
    /// Disk writes take up to a third of an election timeout.
    SlowDisks,
}

fn distance(rng: &mut Rng) -> Distance {
    match rng.below(8) {
        0 => Distance::Far,
        1 => Distance::SlowDisks,
        _ => Distance::Near,
    }
}

fn scale(rng: &mut Rng) -> Scale {
    let distance = distance(rng);
    let latency = log_uniform(rng, 30, 3_000);
    let jitter = match rng.below(4) {
        0 => 0,
        _ => rng.below(4 * latency) + 1,
    };
    let disk = match rng.below(4) {
        0 => 0,
        _ => log_uniform(rng, 20, 3_000),
    };
    let disk_jitter = if disk == 0 { 0 } else { rng.below(2 * disk) };
    let round_trip = 2 * (latency + jitter) + disk + disk_jitter;
    let heartbeat = log_uniform(rng, 20_000, 100_000).max(2 * round_trip);
    let snapshot_every = match rng.below(3) {
        0 => None,
        1 => Some(rng.between(1, 12) as usize),
        _ => Some(log_uniform(rng, 8, 400) as usize),
    };
    let near = Scale {
        heartbeat,
        election_timeout: heartbeat * rng.between(3, 8),
        write_timeout: log_uniform(rng, 200_000, 2_000_000),
        append_pause: rng.between(0, 4) * 1000,
        latency,
        jitter,
        disk,
        disk_jitter,
        log_window: log_uniform(rng, 8, 4_000) as usize,
        snapshot_every,
        append_bytes: match rng.below(3) {
            0 => log_uniform(rng, 70, 2_000) as usize,
            _ => 1 << 20,
        },
        keys: match rng.below(5) {
            0 => log_uniform(rng, 24, 400) as usize,
            _ => log_uniform(rng, 1, 24) as usize,
        },
        value_bytes: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 10, 4_000) as usize,
        },
        limits: Limits::default(),
        link_rate: 0,
        disk_rate: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 4_000_000, 400_000_000),
        },
        stragglers: match rng.below(4) {
            0 => rng.between(1, 5) as Permille,
            _ => 0,
        },
        has_files: rng.chance(750),
    };
    let near = Scale {
        limits: limits(rng, near.value_bytes),
        ..near
    };
    match distance {
        Distance::Near => near,
        Distance::Far => far(near, rng),
        Distance::SlowDisks => {
            let slowest = near.election_timeout / 3;
            let disk = rng.between(slowest / 8, slowest);
            Scale {
                disk,
                disk_jitter: rng.below(slowest - disk + 1),
                write_timeout: near.write_timeout.max(8 * slowest),
                ..near
            }
        }
    }
}

/// Moves the nodes to different continents, with links of low bandwidth.
fn far(near: Scale, rng: &mut Rng) -> Scale {
    let longest = near.election_timeout / 2;
    let round_trip = rng.between(longest / 4, longest);
    let latency = round_trip / 2 * rng.between(50, 100) / 100;
    Scale {
        latency,
        jitter: round_trip / 2 - latency,
        write_timeout: near.write_timeout.max(6 * round_trip),
        // A heartbeat occupies a link for at most a hundredth of its interval.
        link_rate: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 1_000_000, 100_000_000),
        },
        ..near
    }
}

/// Draws limits that are low enough for a run to reach them. The limit on idempotency keys is drawn later, when all
/// writes are known.
fn limits(rng: &mut Rng, value_bytes: usize) -> Limits {
    let usual = Limits::default();
    let mut or =
        |chance, least, most, usual: u64| match (rng.chance(chance), log_uniform(rng, least, most))
        {
            (true, drawn) => drawn,
            (false, _) => usual,
        };
    Limits {
        // There is room for several of the largest values.
        log_bytes: or(500, 500, 100_000, usual.log_bytes as u64) as usize + 5 * value_bytes,
        uncommitted_bytes: or(300, 500, 100_000, usual.uncommitted_bytes as u64) as usize,
        pending_requests: or(300, 1, 8, usual.pending_requests as u64) as usize,
        idempotency_keys: usual.idempotency_keys,
        term_jump: or(300, 4, 1_000, usual.term_jump),
        recovery_lag: or(500, 10, 100, usual.recovery_lag),
        recovery_lag_bytes: or(300, 5_000, 100_000, usual.recovery_lag_bytes as u64) as usize
            + 5 * value_bytes,
    }
}

/// Returns how many writes with an idempotency key may come between a write and its last retry. A store must remember
/// that many.
fn repeated_within(plan: &Plan) -> usize {
    let scale = &plan.scale;
    // A client retries a write for some time, and a paused node may perform it even later.
    let longest = 6 * scale.write_timeout + 30 * scale.election_timeout + 1_000_000;
    let is_repeated = |timed: &&TimedStep| matches!(timed.step, PlanStep::Invoke { call, .. } if call.has_idempotency_key());
    let times: Vec<Micros> = plan
        .steps
        .iter()
        .filter(is_repeated)
        .map(|timed| timed.at)
        .collect();
    let within = |(nth, at): (usize, &Micros)| {
        let first = times.partition_point(|other| other + longest < *at);
        nth + 1 - first
    };
    let most = times.iter().enumerate().map(within).max().unwrap_or(0);
    // Some writes wait until their client is free.
    most + (MAX_WAITING + 1) * (plan.clients + 1)
}

fn kinds(options: &Options, rng: &mut Rng) -> Vec<(FaultKind, Intensity)> {
    let mut kinds = Vec::new();
    for kind in FaultKind::ALL {
        // The numbers are drawn in any case, so that `--faults` without one kind does not change the others.
        let (is_drawn, intensity) = (rng.chance(600), log_uniform(rng, 60, 1000) as Intensity);
        if is_drawn && options.faults.contains(&kind) {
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
    pub(super) rng: Rng,
}

impl PlanGenerator<'_> {
    /// Adds all faults. A compound fault occurs only if all of its kinds were drawn.
    fn faults(&mut self, kinds: &[(FaultKind, Intensity)], seed: u64) {
        let has = |wanted| kinds.iter().any(|(kind, _)| *kind == wanted);
        self.rng = Rng::new(mix(seed ^ 0xd171));
        let can_divide = has(FaultKind::Drop) && has(FaultKind::Partition) && has(FaultKind::Pause);
        let from = if can_divide && self.rng.chance(500) {
            self.divided_start()
        } else {
            0
        };
        for (kind, intensity) in kinds {
            self.rng = Rng::new(mix(seed ^ ((*kind as u64 + 1) << 56)));
            self.fault_episodes(*kind, *intensity, from);
        }
        self.rng = Rng::new(mix(seed ^ 0x1a7e));
        if has(FaultKind::Crash) && has(FaultKind::Delay) && self.rng.chance(600) {
            self.restarts_with_late_messages(from, has(FaultKind::Disk));
        }
    }

    /// Adds faults of one kind, each with an end. They may overlap.
    fn fault_episodes(&mut self, kind: FaultKind, intensity: Intensity, from: Micros) {
        let mean = 1_200_000 * 1000 / u64::from(intensity.max(1));
        let mut at = from + self.rng.below(mean);
        while at < self.options.time {
            let duration = log_uniform(&mut self.rng, 20_000, 12 * self.scale.election_timeout);
            self.fault_episode(kind, at, duration);
            at += self.rng.below(2 * mean) + 1000;
        }
    }

    fn fault_episode(&mut self, kind: FaultKind, at: Micros, duration: Micros) {
        if kind == FaultKind::Disk && self.rng.chance(200) {
            return self.slow_disks(at, duration);
        }
        let (target, seed) = self.random_target();
        if kind == FaultKind::Membership {
            let request = match self.rng.below(5) {
                0 => (AdminOperation::Add, None),
                1 => (AdminOperation::Remove, Some(target)),
                2 => (AdminOperation::Transfer, None),
                _ => (AdminOperation::Transfer, Some(target)),
            };
            return self.schedule.operate(at, request, seed);
        }
        let fault = self.random_fault(kind, target);
        self.schedule.inject(fault, seed, at, at + duration);
    }

    /// Slows down all disks at once, as if the nodes shared one.
    fn slow_disks(&mut self, at: Micros, duration: Micros) {
        let by = self.random_time(1_000, self.scale.election_timeout);
        for node in 0..self.nodes as NodeIndex {
            let nodes = vec![node_id(node).into()];
            let fault = Fault::SlowDisk { nodes, by };
            self.schedule.inject(fault, 0, at, at + duration);
        }
    }

    fn random_time(&mut self, least: Micros, most: Micros) -> Duration {
        Duration::from_micros(log_uniform(&mut self.rng, least, most))
    }

    pub(super) fn random_node(&mut self) -> NodeIndex {
        self.rng.below(self.nodes as u64) as NodeIndex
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

    fn random_fault(&mut self, kind: FaultKind, target: Target) -> Fault {
        let timeout = self.scale.election_timeout;
        let nodes = vec![target];
        match kind {
            FaultKind::Crash => {
                let (power, writing) = (self.rng.chance(600), self.rng.chance(600));
                match power && writing && self.scale.disk > 0 {
                    true => Fault::CorruptTail { nodes },
                    false if power => Fault::Kill {
                        nodes,
                        disk: DiskDamage::LoseUnsynced,
                    },
                    false => Fault::Kill {
                        nodes,
                        disk: DiskDamage::None,
                    },
                }
            }
            FaultKind::Partition => self.random_partition(nodes),
            FaultKind::Skew => match self.rng.below(3) {
                0 => Fault::ClockJump {
                    nodes,
                    by: self.random_time(1_000, 4 * timeout),
                },
                _ => Fault::ClockSkew {
                    nodes,
                    rate_ppm: self.rng.between(700_000, 1_400_000) as u32,
                },
            },
            FaultKind::Disk => match self.rng.below(4) {
                0 => Fault::FailSync { nodes },
                1 => Fault::Kill {
                    nodes,
                    disk: DiskDamage::Wipe,
                },
                _ => Fault::SlowDisk {
                    nodes,
                    by: self.random_time(1_000, timeout),
                },
            },
            FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
                self.random_link_fault(kind)
            }
            FaultKind::Pause | FaultKind::Membership => Fault::Pause { nodes },
        }
    }

    fn random_partition(&mut self, nodes: Vec<Target>) -> Fault {
        if self.rng.chance(400) {
            let directions = [Direction::Both, Direction::Out, Direction::In];
            let direction = directions[self.rng.below(3) as usize];
            return Fault::Isolate { nodes, direction };
        }
        let count = self.rng.between(1, 2);
        let mut groups: Vec<Vec<Target>> = vec![Vec::new(); count as usize];
        for node in 0..self.nodes as NodeIndex {
            if let Some(group) = groups.get_mut(self.rng.below(count + 1) as usize) {
                group.push(node_id(node).into());
            }
        }
        groups.retain(|group| !group.is_empty());
        Fault::Partition {
            groups,
            one_way: false,
        }
    }

    fn random_link_fault(&mut self, kind: FaultKind) -> Fault {
        let all: Vec<Target> = (0..self.nodes as NodeIndex)
            .map(|node| node_id(node).into())
            .collect();
        let (one, other) = (self.random_node(), self.random_node());
        let (one, other) = (vec![node_id(one).into()], vec![node_id(other).into()]);
        let (from, to) = match self.rng.below(5) {
            0 => (one, other),
            1 => (one, all),
            2 => (all, one),
            _ => (all.clone(), all),
        };
        let timeout = self.scale.election_timeout;
        let (mut fault, mut only) = (LinkFault::default(), Vec::new());
        match kind {
            FaultKind::Delay => {
                fault.delay = self.random_time(500, timeout);
                fault.jitter = self.random_time(500, timeout);
            }
            FaultKind::Drop => {
                fault.loss = log_uniform(&mut self.rng, 5, 500) as u16;
                fault.burst = self.rng.below(950) as u16;
                // Sometimes no entry arrives, but all heartbeats do.
                if self.rng.chance(150) {
                    (fault.loss, only) = (1000, vec![MessageClass::Replicate]);
                }
            }
            FaultKind::Duplicate => fault.duplicate = log_uniform(&mut self.rng, 5, 500) as u16,
            _ => fault.reorder = log_uniform(&mut self.rng, 5, 700) as u16,
        }
        Fault::Links {
            from,
            to,
            fault,
            only,
            one_way: true,
        }
    }

    fn client_operations(&mut self, clients: usize, rate: u64) {
        let reads = self.rng.between(100, 700) as u16;
        let swaps = self.rng.below(400) as u16;
        let deletes = if self.rng.chance(500) {
            self.rng.below(200) as u16
        } else {
            0
        };
        let with_idempotency_key = if self.rng.chance(500) {
            self.rng.below(1000) as u16
        } else {
            0
        };
        let strong = self.rng.below(1000) as u16;
        if rate == 0 {
            return;
        }
        let mean = 1_000_000 / rate;
        let mut at = 50_000 + self.rng.below(mean);
        while at < self.options.time {
            let client = self.rng.below(clients as u64) as u16;
            let key = self.rng.below(self.scale.keys as u64) as u16;
            let node_index = self.random_node();
            let has_idempotency_key = self.rng.chance(with_idempotency_key);
            let call = if self.rng.chance(reads) {
                let consistency = self.random_consistency(strong, node_index);
                ClientCall::Read { key, consistency }
            } else if self.rng.chance(deletes) {
                ClientCall::Delete { key }
            } else if self.rng.chance(swaps) {
                ClientCall::Swap {
                    key,
                    has_idempotency_key,
                }
            } else {
                ClientCall::Put {
                    key,
                    has_idempotency_key,
                }
            };
            self.schedule.at(at, PlanStep::Invoke { client, call });
            at += self.rng.below(2 * mean) + 1;
        }
    }

    fn random_consistency(&mut self, strong: u16, node_index: NodeIndex) -> ReadConsistency {
        let is_strong = self.rng.chance(strong);
        match (is_strong, self.options.mode.is_linearizable()) {
            (true, true) => ReadConsistency::Linearizable(node_index),
            (true, false) => ReadConsistency::Leader,
            (false, _) if self.rng.chance(200) => ReadConsistency::Leader,
            (false, _) => ReadConsistency::Local(node_index),
        }
    }
}
