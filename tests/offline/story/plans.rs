//! Plans for these tests, and their traces.

use std::sync::{Arc, Mutex};

use cluster::internals::base::types::{Election, Mode, RaftOptions, Replication};
use cluster::internals::model::faults::{Delivery, Direction, DiskDamage, Fault};
use cluster::internals::model::plan::{
    AdminOperation, ClientCall, Finale, MessageDelivery, NodeIndex, Plan, PlanStep,
    ReadConsistency, Scale, TimedStep, node_id,
};
use cluster::internals::model::plan::{Expect, FaultKind};
use cluster::internals::sim::{Options, TraceEvent, generate_plan, run};

pub(crate) const LOWEST_ASYNC: Mode = Mode {
    election: Election::LowestId,
    replication: Replication::Async,
};

pub(crate) const BULLY_QUORUM: Mode = Mode {
    election: Election::Bully,
    replication: Replication::Quorum,
};

/// A cluster without faults, with two clients. Times are in milliseconds.
pub(crate) fn quiet(mode: Mode, nodes: usize, until: u64) -> Plan {
    Plan {
        seed: 7,
        nodes,
        mode,
        raft_options: RaftOptions::default(),
        scale: Scale {
            heartbeat: 50_000,
            election_timeout: 300_000,
            write_timeout: 500_000,
            append_pause: 0,
            latency: 1_000,
            jitter: 0,
            disk: 0,
            disk_jitter: 0,
            log_window: 1_000,
            snapshot_every: None,
            append_bytes: 1 << 20,
            keys: 2,
            ..Scale::default()
        },
        kinds: Vec::new(),
        clients: 2,
        expect: Expect::Promised,
        steps: Vec::new(),
        until: until * 1000,
        finale: None,
        deliveries: Some(Vec::new()),
    }
}

/// Heals all nodes at the end, at once.
pub(crate) const HEALED: Option<Finale> = Some(Finale {
    pick: 0,
    heal_quorum_first: false,
    tries_all: false,
    excluded_faults: Vec::new(),
    is_idle: false,
});

/// Adds steps to a plan, in order of time.
pub(crate) trait With: Sized {
    fn with(self, at: u64, step: PlanStep) -> Self;

    fn isolate(self, at: u64, number: u32, node_index: NodeIndex) -> Self {
        let (nodes, direction) = (vec![node_id(node_index).into()], Direction::Both);
        self.inject(at, number, Fault::Isolate { nodes, direction })
    }

    fn kill(self, at: u64, number: u32, node_index: NodeIndex) -> Self {
        let (nodes, disk) = (vec![node_id(node_index).into()], DiskDamage::None);
        self.inject(at, number, Fault::Kill { nodes, disk })
    }

    fn inject(self, at: u64, number: u32, fault: Fault) -> Self {
        let seed = 0;
        let step = PlanStep::Fault {
            number,
            fault,
            seed,
        };
        self.with(at, step)
    }

    fn heal(self, at: u64, number: u32) -> Self {
        self.with(at, PlanStep::Heal(number))
    }

    fn put(self, at: u64, client: u16, key: u16) -> Self {
        let call = ClientCall::Put {
            key,
            has_idempotency_key: false,
        };
        self.with(at, PlanStep::Invoke { client, call })
    }

    fn read(self, at: u64, client: u16, key: u16, consistency: ReadConsistency) -> Self {
        let call = ClientCall::Read { key, consistency };
        self.with(at, PlanStep::Invoke { client, call })
    }

    fn remove(self, at: u64, node_index: NodeIndex) -> Self {
        self.with(
            at,
            PlanStep::Operate {
                operation: AdminOperation::Remove,
                target: Some(node_id(node_index).into()),
                seed: 0,
            },
        )
    }
}

impl With for Plan {
    fn with(mut self, at: u64, step: PlanStep) -> Plan {
        let at = at * 1000;
        self.steps.push(TimedStep { at, step });
        self
    }
}

pub(crate) fn lost(from: NodeIndex, to: NodeIndex, nth: u32) -> MessageDelivery {
    MessageDelivery {
        from,
        to,
        nth,
        delivery: Delivery::Drop,
    }
}

/// Generates a plan with all faults that lasts `seconds`.
pub(crate) fn generated(mode: Mode, seed: u64, seconds: u64) -> Plan {
    let options = Options {
        nodes: Some(5),
        mode,
        raft_options: RaftOptions::default(),
        faults: FaultKind::ALL.to_vec(),
        time: seconds * 1_000_000,
        clients: None,
        rate: None,
        expect: Expect::Linearizable,
    };
    generate_plan(&options, seed)
}

/// Runs a plan and returns its trace.
pub(crate) fn trace(plan: &Plan) -> Vec<TraceEvent> {
    let events = Arc::new(Mutex::new(Vec::new()));
    let all = events.clone();
    let sink = move |event| all.lock().expect("no thread panics").push(event);
    run(&Arc::new(plan.clone()), Some(Box::new(sink)));
    let mut events = events.lock().expect("no thread panics");
    std::mem::take(&mut *events)
}
