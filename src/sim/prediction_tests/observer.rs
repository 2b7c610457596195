//! Injects one fault into a simulated cluster, and reports what a client sees.
//!
//! The client writes a new key to each node that leads, again and again, and reads it from all nodes soon afterwards.
//! Then the fault is healed, and the client looks for its acknowledged writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::base::types::Term;
use crate::base::value::{Key, Value};
use crate::model::faults::prediction::{Baseline, Effect};
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkFault};
use crate::model::plan::{Expect, Micros, NodeIndex, Plan, Scale, node_index};
use crate::replica::protocol::{Node, Reply, WriteOp};
use crate::sim::stepper::{ManualRequest, ManualResponse, Stepper};

/// The nodes have reacted to a fault after this many election timeouts.
const REACTION_TIMEOUTS: u64 = 6;

/// The smallest added latency and the smallest replication lag that count.
const NOTICEABLE: Micros = 10_000;

/// A run lasts for at least this many writes, however slow they are.
const MIN_ROUNDS: usize = 5;

struct AcknowledgedWrite {
    key: Key,
    term: Term,
    /// Since the start of the fault.
    began: Micros,
    latency: Micros,
}

struct Observer {
    cluster: Stepper,
    scale: Scale,
    first_term: Term,
    injected_at: Micros,
    writes: Vec<AcknowledgedWrite>,
    effects: BTreeSet<Effect>,
}

/// Returns the effects of `fault` in one run. With a `duration`, it heals by itself.
pub(super) fn observe(
    baseline: &Baseline,
    fault: &Fault,
    duration: Option<Duration>,
    seed: u64,
) -> BTreeSet<Effect> {
    let mut observer = Observer::start(baseline, seed);
    let number = observer.inject(fault);

    if let Some(duration) = duration {
        observer.cluster.heal_fault_after(number, micros(duration));

        // This write waits at a paused leader.
        observer.write(node_index(&baseline.leader).unwrap());
    }

    // Entries act as heartbeats, so a busy client and a person at a terminal see different effects.
    let timeout = observer.scale.election_timeout;
    let pauses = [timeout / 3, 5 * timeout / 2, timeout / 8];
    let pause = pauses[seed as usize % pauses.len()];

    let (length, min_rounds) = match duration {
        Some(duration) => (micros(duration), 0),
        None => (20 * timeout + 2 * observer.scale.write_timeout, MIN_ROUNDS),
    };

    let end = observer.injected_at + length;
    let mut rounds = 0;
    while observer.cluster.now() < end || rounds < min_rounds {
        observer.write_to_each_leader();
        observer.advance(pause);
        rounds += 1;
    }

    observer.judge_latency();
    if duration.is_none() {
        observer.judge_outage();
    }
    observer.heal_and_find_losses();

    if observer.effects.is_empty() {
        observer.effects.insert(Effect::Nothing);
    }
    observer.effects
}

fn micros(time: Duration) -> Micros {
    time.as_micros() as Micros
}

fn plan_of(baseline: &Baseline, seed: u64) -> Plan {
    Plan {
        seed,
        nodes: baseline.nodes.len(),
        mode: baseline.mode,
        raft_options: baseline.raft_options,
        scale: Scale {
            heartbeat: micros(baseline.heartbeat),
            election_timeout: micros(baseline.election_timeout),
            write_timeout: micros(baseline.write_timeout),
            ..Scale::default()
        },
        kinds: Vec::new(),
        clients: 0,
        expect: Expect::Promised,
        steps: Vec::new(),
        until: 0,
        finale: None,
        deliveries: None,
    }
}

impl Observer {
    fn start(baseline: &Baseline, seed: u64) -> Observer {
        let plan = Arc::new(plan_of(baseline, seed));
        let mut observer = Observer {
            cluster: Stepper::new(&plan, None),
            scale: plan.scale,
            first_term: 0,
            injected_at: 0,
            writes: Vec::new(),
            effects: BTreeSet::new(),
        };

        let leader = node_index(&baseline.leader).unwrap();
        observer.elect(leader);

        // Each seed injects the fault at another moment between two heartbeats.
        observer.advance(seed * 37 % 100 * plan.scale.heartbeat / 100);
        observer.first_term = observer.node(leader).unwrap().term();
        observer
    }

    /// Waits for the first leader. If that is not `leader`, replaces it by a failover.
    fn elect(&mut self, leader: NodeIndex) {
        let settling_time = 3 * self.scale.election_timeout;
        self.advance(settling_time);

        let first = self.leaders()[0];
        if first != leader {
            self.cluster.kill(first, DiskDamage::None);
            self.advance(settling_time);
            self.cluster.revive(first);
            self.advance(settling_time);
        }

        assert_eq!(self.leaders(), [leader]);
    }

    fn inject(&mut self, fault: &Fault) -> u32 {
        self.injected_at = self.cluster.now();

        if let Fault::Client { fault: link, .. } = fault {
            let nodes: Vec<NodeIndex> = fault.node_ids().iter().filter_map(node_index).collect();
            self.cluster.inject_for_clients(&nodes, *link)
        } else {
            self.cluster.inject(fault).unwrap()
        }
    }

    fn advance(&mut self, time: Micros) {
        self.cluster.advance(time);

        let violation = self.cluster.violation();
        assert!(violation.is_none(), "{violation:?}");
    }

    /// Returns the node if it answers clients.
    fn node(&self, index: NodeIndex) -> Option<&Node> {
        let (node, is_paused, has_failed) = self.cluster.node(index);
        if is_paused || has_failed { None } else { node }
    }

    fn leaders(&self) -> Vec<NodeIndex> {
        let mut nodes = self.cluster.present_nodes();
        nodes.retain(|index| self.node(*index).is_some_and(Node::is_leader));
        nodes
    }

    fn write_to_each_leader(&mut self) {
        let nodes = self.cluster.present_nodes();
        let mut running = nodes.iter().filter_map(|index| self.node(*index));
        if running.any(|node| node.term() > self.first_term) {
            self.effects.insert(Effect::Election);
        }

        let leaders = self.leaders();
        if leaders.len() > 1 {
            self.effects.insert(Effect::SplitBrain);
        }

        for leader in leaders {
            self.write(leader);
        }
    }

    fn write(&mut self, leader: NodeIndex) {
        let began = self.cluster.now();
        let key = Key::new(&format!("key-{began}"));
        let put = ManualRequest::Write(WriteOp::Put(Value::string("value")), None);

        let timeout = 10 * self.scale.election_timeout + 2 * self.scale.write_timeout;
        let response = self.cluster.ask(leader, &key, put, timeout);
        let Some(ManualResponse::Reply(Reply::Applied { version, .. })) = response else {
            return;
        };
        let latency = self.cluster.now() - began;

        self.advance(NOTICEABLE);
        if self.is_missing_somewhere(&key) {
            self.effects.insert(Effect::StaleReads);
        }

        self.writes.push(AcknowledgedWrite {
            key,
            term: version.term,
            began: began - self.injected_at,
            latency,
        });
    }

    fn is_missing_somewhere(&self, key: &Key) -> bool {
        let mut nodes = self.cluster.present_nodes().into_iter();
        nodes.any(|index| self.cluster.held(index, key) == Some(None))
    }

    fn judge_outage(&mut self) {
        let reaction_time = REACTION_TIMEOUTS * self.scale.election_timeout;
        if self.writes.iter().all(|write| write.began < reaction_time) {
            self.effects.insert(Effect::WritesStop);
            return;
        }

        if self.writes.iter().all(|write| write.term > self.first_term) {
            self.effects.insert(Effect::WritesStopUntilFailover);
        }
    }

    fn judge_latency(&mut self) {
        let total_latency: Micros = self.writes.iter().map(|write| write.latency).sum();
        if total_latency > NOTICEABLE * self.writes.len() as Micros {
            self.effects.insert(Effect::SlowWrites);
        }
    }

    fn heal_and_find_losses(&mut self) {
        self.cluster.heal();

        // A slow sync outlasts the heal. An empty fault tells the simulator's invariants that the cluster is not healthy yet.
        let all = || vec![Target::All];
        let empty = Fault::links(all(), all(), LinkFault::default(), false);
        self.cluster.inject(&empty).unwrap();
        self.advance(10 * self.scale.election_timeout + 4 * self.scale.write_timeout);

        let nodes = self.cluster.present_nodes();
        let is_lost = |write: &AcknowledgedWrite| {
            let lacks = |index: &NodeIndex| self.cluster.held(*index, &write.key) == Some(None);
            nodes.iter().all(lacks)
        };
        if self.writes.iter().any(is_lost) {
            self.effects.insert(Effect::LostWrites);
        }
    }
}
