//! Generates the plan of a chaos run before it starts. Faults are milder than in the simulator's
//! plans, and mostly one at a time, so that the effect of each is visible.
//!
//! A long kill always lets another node take over, and a single kill always leaves a majority that remembers everything.
//! Both can hide what a node forgets in a restart. So the crashes of an external store take two forms in turn: a quick
//! restart before a long kill, and a staggered restart of all nodes. A form that does not fit into the remaining time
//! gives way to the long kill alone.

use std::ops::Range;
use std::time::Duration;

use crate::base::rng::{Rng, mix};
use crate::base::types::{Mode, RaftOptions};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault};
use crate::model::plan::{
    AdminOperation, ClientCall, Expect, FaultKind, Finale, Micros, NodeIndex, Plan, PlanStep,
    ReadConsistency, Scale, Schedule, TimedStep,
};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, StoreInfo};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::duplicates::Duplicates;
use crate::trials::chaos::store_plan::{self, PlanRefusal, StoreOptions, StorePlan};

/// About so many keys at most are written once in a run. Each costs a final read and a delete.
const MAX_ONCE_KEYS: u64 = 2_000;

#[derive(Debug, Clone, PartialEq)]
pub struct ChaosOptions {
    pub nodes: usize,
    pub mode: Mode,
    pub safeguards: RaftOptions,
    pub heartbeat: Duration,
    pub election_timeout: Duration,
    pub write_timeout: Duration,
    /// Number of log entries between two snapshots.
    pub snapshot_every: Option<usize>,
    pub faults: Vec<FaultKind>,
    /// The targets of the faults.
    pub targets: Vec<Target>,
    /// Length of the schedule.
    pub time: Micros,
    pub clients: usize,
    /// Operations per second of all clients together.
    pub rate: u64,
    pub keys: usize,
    pub expect: Expect,
}

pub fn generate(options: &ChaosOptions, seed: u64) -> Plan {
    generate_for(options, seed, StoreOptions::default())
}

/// Generates a plan that asks only for what the store offers.
///
/// The plan for an engine cannot be simulated. In it the key with the number `scale.keys` stands for a new key each
/// time, and each node has one more client, which only reads.
pub(crate) fn for_store(
    options: &ChaosOptions,
    seed: u64,
    store: StoreOptions,
) -> Result<StorePlan, PlanRefusal> {
    store.check_workload(options)?;
    let mut left_out = store.left_out(options)?;
    let mut options = options.clone();
    options
        .faults
        .retain(|kind| left_out.iter().all(|(other, _)| other != kind));
    let mut notes = store
        .store
        .map_or_else(Vec::new, |store| store_plan::adapt(&mut options, store));
    if let Some(why) = store.remove_absent_roles(&mut options) {
        left_out.extend(options.faults.drain(..).map(|kind| (kind, why.clone())));
    }
    let plan = generate_for(&options, seed, store);
    if restarts_processes(Subject::of(store.store))
        && options.faults.contains(&FaultKind::Crash)
        && !plan.steps.iter().any(|it| plan.is_quick_restart(it))
    {
        notes.push(
            "this run has no time to restart a node at once after a kill; to try that, give a longer --for"
                .to_owned(),
        );
    }
    Ok(StorePlan {
        plan,
        left_out,
        notes,
    })
}

fn restarts_processes(subject: Subject) -> bool {
    !subject.is_in_process() && !subject.faults_only_connections()
}

fn generate_for(options: &ChaosOptions, seed: u64, store: StoreOptions) -> Plan {
    let subject = Subject::of(store.store);
    let is_engine = subject.is_behind_gateway();
    let mut generator = ChaosPlanGenerator {
        options,
        is_engine,
        subject,
        duplicates: store.duplicates(),
        schedule: Schedule::default(),
        crashes: 0,
        rng: Rng::new(mix(seed ^ 0xc4a0)),
    };
    generator.schedule_faults();
    let operations = generate_workload(options, seed, store);
    Plan {
        seed,
        nodes: options.nodes,
        mode: options.mode,
        raft_options: options.safeguards,
        scale: scale(options),
        kinds: options.faults.iter().map(|kind| (*kind, 1000)).collect(),
        clients: options.clients + if is_engine { options.nodes } else { 0 },
        expect: options.expect,
        steps: generator.schedule.in_order(operations),
        until: options.time,
        finale: Some(Finale {
            pick: 0,
            heal_quorum_first: false,
            tries_all: false,
        }),
        deliveries: None,
    }
}

/// Assumes the network and disks of one machine: short latency, and no time for disk writes.
fn scale(options: &ChaosOptions) -> Scale {
    let micros = |duration: Duration| duration.as_micros() as Micros;
    Scale {
        heartbeat: micros(options.heartbeat),
        election_timeout: micros(options.election_timeout),
        write_timeout: micros(options.write_timeout),
        snapshot_every: options.snapshot_every,
        keys: options.keys,
        ..Scale::default()
    }
}

struct ChaosPlanGenerator<'a> {
    options: &'a ChaosOptions,
    /// The election timeout of an engine is the time of a whole failover.
    is_engine: bool,
    subject: Subject,
    duplicates: Duplicates,
    schedule: Schedule,
    /// How many crashes of an external store are scheduled.
    crashes: usize,
    rng: Rng,
}

impl ChaosPlanGenerator<'_> {
    /// Returns a random time in whole milliseconds, because they are easier to read.
    fn millis(&mut self, least: Micros, most: Micros) -> Duration {
        Duration::from_millis(self.rng.between(least / 1000, most / 1000))
    }

    fn timeout(&self) -> Micros {
        let timeout = self.options.election_timeout.as_micros() as Micros;
        // With the chapter's timers, one fault of the usual length would fill most of a run.
        if self.subject.is_users_program() {
            timeout / 2
        } else {
            timeout
        }
    }

    /// Schedules faults one after the other, sometimes overlapping, with a quiet period at the
    /// start and at the end. Every kind of fault occurs once before any is repeated.
    fn schedule_faults(&mut self) {
        let quiet = (self.options.time / 8).min(3_000_000);
        let end = self.options.time - quiet;
        let mut remaining: Vec<FaultKind> = Vec::new();
        let mut at = quiet;
        if self.opens_with_isolated_leader() {
            remaining = self.shuffled();
            remaining.retain(|kind| *kind != FaultKind::Partition);
            at = self.isolate_leader(at, end) + self.pause();
        }
        // From this time on, the store has recovered from all scheduled faults.
        let mut recovered = at;
        while at < end && !self.options.faults.is_empty() {
            if remaining.is_empty() {
                remaining = self.shuffled();
            }
            let Some(kind) = remaining.pop() else { return };
            if kind == FaultKind::Crash && restarts_processes(self.subject) {
                let free = recovered.max(at)..end;
                self.crashes += 1;
                if let Some(until) = self.staggered_restart(&free) {
                    at = until + self.pause();
                    continue;
                }
                at = self.quick_restart(&free).unwrap_or(at);
            }
            let duration = self.duration();
            self.episode(kind, at, (at + duration).min(end));
            let pause = self.pause();
            recovered = recovered.max(at + duration + pause);
            at += match self.rng.chance(200) {
                true => duration / 2,
                false => duration + pause,
            };
        }
    }

    /// Kills nodes, and starts them again before the others can notice. Returns when the store has recovered, or `None`
    /// if `free` would have no room for a long kill after that.
    fn quick_restart(&mut self, free: &Range<Micros>) -> Option<Micros> {
        let recovery = 2 * self.timeout();
        if free.start + 2 * recovery > free.end {
            return None;
        }
        // A leader that returns before a failover can pass on what it has forgotten.
        let target = match self.crashes == 1 && self.options.targets.contains(&Target::Leader) {
            true => Target::Leader,
            false => self.choose_target(),
        };
        self.kill(target, free.start..free.start);
        Some(free.start + recovery)
    }

    /// Kills all nodes, and lets a majority return and write. The others return only after the new leader is killed,
    /// so that nodes from before and after the restart must elect a leader together. Returns when all run again, or
    /// `None` if this crash takes the other form.
    fn staggered_restart(&mut self, free: &Range<Micros>) -> Option<Micros> {
        let (options, timeout) = (self.options, self.timeout());
        // Only `random` allows a fault on any node. A user's command alone may count on a majority.
        let is_allowed =
            options.nodes >= 3 && options.clients > 0 && options.targets.contains(&Target::Random);
        let (gap, phase) = (timeout / 4, 3 * timeout);
        let restart = free.start + gap;
        let (change, until) = (restart + phase, restart + 2 * phase);
        if self.crashes % 2 == 1 || !is_allowed || until > free.end {
            return None;
        }
        let last = match options.targets.contains(&Target::Leader) {
            true => Target::Leader,
            false => Target::Random,
        };
        self.kill(Target::Minority, free.start..change + gap);
        self.kill(Target::Majority, restart..restart + gap);
        self.kill(last, change..until);
        Some(until)
    }

    fn kill(&mut self, target: Target, time: Range<Micros>) {
        let (nodes, disk) = (vec![target], DiskDamage::None);
        let seed = self.rng.draw() >> 11;
        self.schedule
            .inject(Fault::Kill { nodes, disk }, seed, time.start, time.end);
    }

    /// A slow engine has time for few faults, so the one that shows the most comes first.
    fn opens_with_isolated_leader(&self) -> bool {
        self.is_engine
            && self.options.faults.contains(&FaultKind::Partition)
            && self.options.targets.contains(&Target::Leader)
    }

    /// Isolates the leader for as long as any fault of an engine lasts. Returns when that ends.
    fn isolate_leader(&mut self, at: Micros, end: Micros) -> Micros {
        let until = (at + 4 * self.timeout()).min(end);
        let (nodes, direction) = (vec![Target::Leader], Direction::Both);
        self.schedule
            .inject(Fault::Isolate { nodes, direction }, 0, at, until);
        until
    }

    fn duration(&mut self) -> Micros {
        let longest = if self.is_engine {
            4 * self.timeout()
        } else {
            (10 * self.timeout()).min(self.options.time / 6)
        };
        self.rng.between(longest.min(2 * self.timeout()), longest)
    }

    fn pause(&mut self) -> Micros {
        let timeouts = if self.is_engine { 2 } else { 4 };
        self.rng.between(self.timeout(), timeouts * self.timeout())
    }

    fn shuffled(&mut self) -> Vec<FaultKind> {
        let mut kinds = self.options.faults.clone();
        self.rng.shuffle(&mut kinds);
        kinds
    }

    fn episode(&mut self, kind: FaultKind, at: Micros, until: Micros) {
        let (target, seed) = (self.choose_target(), self.rng.draw() >> 11);
        if self.subject.faults_only_connections() {
            return self.episode_on_server(kind, target, seed, at..until);
        }
        if kind == FaultKind::Membership {
            let request = match self.rng.below(4) {
                _ if self.is_engine => (AdminOperation::Transfer, None),
                0 => (AdminOperation::Add, None),
                // Members leave one at a time.
                1 if target.is_group() => (AdminOperation::Remove, Some(Target::Random)),
                1 => (AdminOperation::Remove, Some(target)),
                _ => (AdminOperation::Transfer, None),
            };
            return self.schedule.operate(at, request, seed);
        }
        let fault = self.fault_of_kind(kind, target);
        self.schedule.inject(fault, seed, at, until);
    }

    /// A crash is an outage. A drop is a delay that ends in a brief outage, which loses what is on its way.
    fn episode_on_server(
        &mut self,
        kind: FaultKind,
        target: Target,
        seed: u64,
        time: Range<Micros>,
    ) {
        let (timeout, mut outage) = (self.timeout(), time.clone());
        let on_clients = |fault| Fault::Client {
            nodes: vec![target.clone()],
            fault,
        };
        if kind != FaultKind::Crash {
            let delay = self.millis(timeout / 10, timeout / 2);
            self.schedule.inject(
                on_clients(LinkFault {
                    delay,
                    ..LinkFault::default()
                }),
                seed,
                time.start,
                time.end,
            );
            outage.start = time.end - (time.end - time.start) / 10;
        }
        if kind != FaultKind::Delay {
            self.schedule.inject(
                on_clients(LinkFault {
                    cut: true,
                    ..LinkFault::default()
                }),
                seed,
                outage.start,
                outage.end,
            );
        }
    }

    fn choose_target(&mut self) -> Target {
        let targets = &self.options.targets;
        let position = self.rng.below(targets.len().max(1) as u64) as usize;
        targets.get(position).cloned().unwrap_or(Target::Random)
    }

    fn fault_of_kind(&mut self, kind: FaultKind, target: Target) -> Fault {
        let timeout = self.timeout();
        let nodes = vec![target];
        match kind {
            FaultKind::Partition => self.partition(nodes),
            FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
                self.link_fault(kind, nodes)
            }
            FaultKind::Pause => Fault::Pause { nodes },
            FaultKind::Skew => match self.rng.below(3) {
                0 => Fault::ClockJump {
                    nodes,
                    by: self.millis(timeout / 4, 2 * timeout),
                },
                1 => Fault::ClockSkew {
                    nodes,
                    rate_ppm: 10_000 * self.rng.between(110, 140) as u32,
                },
                _ => Fault::ClockSkew {
                    nodes,
                    rate_ppm: 10_000 * self.rng.between(70, 90) as u32,
                },
            },
            FaultKind::Disk => match self.rng.below(5) {
                0 => Fault::FailSync { nodes },
                1 => Fault::CorruptTail { nodes },
                2 => Fault::Kill {
                    nodes,
                    disk: DiskDamage::Wipe,
                },
                _ => Fault::SlowDisk {
                    nodes,
                    by: self.millis(2_000, timeout / 4),
                },
            },
            FaultKind::Crash | FaultKind::Membership => Fault::Kill {
                nodes,
                disk: match self.rng.chance(500) && !self.is_engine {
                    true => DiskDamage::LoseUnsynced,
                    false => DiskDamage::None,
                },
            },
        }
    }

    fn partition(&mut self, nodes: Vec<Target>) -> Fault {
        let direction = match self.rng.below(6) {
            0 => Direction::In,
            1 => Direction::Out,
            _ => Direction::Both,
        };
        match nodes.as_slice() {
            [Target::Minority | Target::Majority] => Fault::Partition {
                groups: vec![nodes],
                one_way: false,
            },
            _ => Fault::Isolate { nodes, direction },
        }
    }

    fn link_fault(&mut self, kind: FaultKind, nodes: Vec<Target>) -> Fault {
        let (all, timeout) = (vec![Target::All], self.timeout());
        let (from, to) = match self.rng.chance(500) {
            // On the links of other senders, the fault would do nothing.
            _ if kind == FaultKind::Duplicate && self.duplicates == Duplicates::FromLeader => {
                (vec![Target::Leader], all)
            }
            true => (nodes, all),
            false => (all, nodes),
        };
        let mut fault = LinkFault::default();
        match kind {
            FaultKind::Delay => {
                fault.delay = self.millis(5_000, timeout / 4);
                fault.jitter = self.millis(1_000, timeout / 4);
            }
            FaultKind::Drop => {
                fault.loss = 10 * self.rng.between(2, 20) as u16;
                fault.burst = 10 * self.rng.below(80) as u16;
            }
            FaultKind::Duplicate => fault.duplicate = 10 * self.rng.between(5, 40) as u16,
            _ => fault.reorder = 10 * self.rng.between(5, 40) as u16,
        }
        Fault::links(from, to, fault, true)
    }
}

/// Generates the operations of all clients. They depend on the seed only, not on the faults.
fn generate_workload(options: &ChaosOptions, seed: u64, store: StoreOptions) -> Vec<TimedStep> {
    let offered = store.store.and_then(StoreInfo::client);
    let mut rng = Rng::new(mix(seed ^ 0xa5c4));
    let mean = 1_000_000 / options.rate.max(1);
    let mut steps = Vec::new();
    let mut at = rng.below(mean.max(1));
    while at < options.time && options.clients > 0 {
        let client = rng.below(options.clients as u64) as u16;
        let call = call(options, &mut rng, store);
        let (client, call) = match offered {
            Some(offered) => for_engine(options, offered, &mut rng, client, call),
            None => (client, call),
        };
        let step = PlanStep::Invoke { client, call };
        steps.push(TimedStep { at, step });
        at += rng.below(2 * mean) + 1;
    }
    steps
}

/// Adapts an operation to an engine. Returns it with its client.
fn for_engine(
    options: &ChaosOptions,
    offered: &ClientCapabilities,
    rng: &mut Rng,
    client: u16,
    call: ClientCall,
) -> (u16, ClientCall) {
    let has_idempotency_key = call.has_idempotency_key() && offered.idempotency;
    // About half of the operations write.
    let writes = options.rate * (options.time / 1_000_000) / 2;
    let is_once = rng.below(writes.max(3 * MAX_ONCE_KEYS)) < MAX_ONCE_KEYS;
    let put = |key| ClientCall::Put {
        key,
        has_idempotency_key,
    };
    let call = match call {
        // Writes block the other clients of an isolated node, just when its reads matter most.
        ClientCall::Read { .. } if rng.chance(400) => {
            let reader = options.clients as u64 + rng.below(options.nodes as u64);
            return (reader as u16, call);
        }
        ClientCall::Delete { key } if offered.no_delete => put(key),
        ClientCall::Read { .. } | ClientCall::Delete { .. } => call,
        // No later write hides the loss of this one.
        _ if is_once => put(options.keys as u16),
        ClientCall::Swap { key, .. } if offered.compare_and_set => ClientCall::Swap {
            key,
            has_idempotency_key,
        },
        ClientCall::Swap { key, .. } | ClientCall::Put { key, .. } => put(key),
    };
    (client, call)
}

fn call(options: &ChaosOptions, rng: &mut Rng, store: StoreOptions) -> ClientCall {
    let key = rng.below(options.keys as u64) as u16;
    let node = rng.below(options.nodes as u64) as NodeIndex;
    let has_idempotency_key = rng.chance(300);
    match rng.below(100) {
        0..50 => ClientCall::Read {
            key,
            consistency: reading(options, rng, node, store),
        },
        50..54 => ClientCall::Delete { key },
        54..66 => ClientCall::Swap {
            key,
            has_idempotency_key,
        },
        _ => ClientCall::Put {
            key,
            has_idempotency_key,
        },
    }
}

/// Returns the chosen consistency, or else the strongest of the store. If the expectation covers weaker reads, half of
/// the reads are the weakest.
fn reading(
    options: &ChaosOptions,
    rng: &mut Rng,
    node: NodeIndex,
    store: StoreOptions,
) -> ReadConsistency {
    let (is_weak, offered) = (rng.chance(500), store.reads(options));
    let usual = match options.expect {
        Expect::ReadYourWrites | Expect::MonotonicReads | Expect::Eventual if is_weak => {
            offered.first()
        }
        _ => offered.last(),
    };
    match store.consistency.or(usual.copied()).unwrap_or_default() {
        Consistency::Local => ReadConsistency::Local(node),
        Consistency::Leader => ReadConsistency::Leader,
        Consistency::Linearizable => ReadConsistency::Linearizable(node),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::Config;

    pub(in crate::trials::chaos) fn options(
        faults: &[FaultKind],
        targets: &[Target],
    ) -> ChaosOptions {
        ChaosOptions {
            nodes: 5,
            mode: Mode::RAFT,
            safeguards: RaftOptions::default(),
            heartbeat: Duration::from_millis(50),
            election_timeout: Duration::from_millis(300),
            write_timeout: Config::WRITE_TIMEOUT,
            snapshot_every: None,
            faults: faults.to_vec(),
            targets: targets.to_vec(),
            time: 30_000_000,
            clients: 5,
            rate: 200,
            keys: 5,
            expect: Expect::Promised,
        }
    }

    pub(in crate::trials::chaos) fn faults(plan: &Plan) -> Vec<&Fault> {
        let fault = |timed| match timed {
            &TimedStep {
                step: PlanStep::Fault { ref fault, .. },
                ..
            } => Some(fault),
            _ => None,
        };
        plan.steps.iter().filter_map(fault).collect()
    }

    #[test]
    fn same_seed_generates_the_same_plan() {
        let options = options(&FaultKind::ALL, &[Target::Leader, Target::Random]);
        assert_eq!(generate(&options, 7), generate(&options, 7));
        assert_ne!(generate(&options, 7).steps, generate(&options, 8).steps);
    }

    #[test]
    fn plan_uses_the_write_timeout_and_snapshot_interval_of_the_cluster() {
        let options = ChaosOptions {
            write_timeout: Duration::from_millis(1234),
            snapshot_every: Some(17),
            ..options(&[], &[])
        };
        let scale = generate(&options, 1).scale;
        assert_eq!(
            (scale.write_timeout, scale.snapshot_every),
            (1_234_000, Some(17))
        );
    }

    #[test]
    fn operations_do_not_depend_on_the_faults() {
        let operations = |faults: &[FaultKind]| {
            let plan = generate(&options(faults, &[Target::Random]), 3);
            let is_operation = |timed: &TimedStep| matches!(timed.step, PlanStep::Invoke { .. });
            plan.steps
                .into_iter()
                .filter(is_operation)
                .collect::<Vec<_>>()
        };
        assert_eq!(operations(&[FaultKind::Crash]), operations(&FaultKind::ALL));
        let count = operations(&[]).len();
        assert!((5_000..7_000).contains(&count), "{count} operations");
    }

    #[test]
    fn every_fault_is_healed_and_start_and_end_are_quiet() {
        let plan = generate(&options(&FaultKind::ALL, &[Target::Random]), 5);
        let mut open = std::collections::BTreeSet::new();
        for timed in &plan.steps {
            match timed.step {
                PlanStep::Fault { number, .. } => {
                    assert!(timed.at >= 3_000_000, "{}", timed.at);
                    open.insert(number);
                }
                PlanStep::Heal(number) => {
                    assert!(timed.at <= 27_000_000, "{}", timed.at);
                    assert!(open.remove(&number));
                }
                _ => {}
            }
        }
        assert!(open.is_empty() && faults(&plan).len() > 8);
    }

    #[test]
    fn faults_are_aimed_at_the_chosen_target() {
        for target in [[Target::Leader], [Target::Minority], [Target::All]] {
            let plan = generate(&options(&[FaultKind::Crash], &target), 1);
            let faults = faults(&plan);
            let is_aimed = |fault: &&Fault| fault.nodes() == Some(&target[..]);
            assert!(
                !faults.is_empty() && faults.iter().all(is_aimed),
                "{target:?}"
            );
        }
    }
}
