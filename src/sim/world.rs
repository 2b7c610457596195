//! The state of one run: nodes, links, clients, and the virtual time that they share. The world takes one event at a
//! time from the queue. The effects of an event are new events.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::rng::mix;
use crate::base::types::{Config, DiskId, NodeId, Time};
use crate::model::faults::{Delivery, DeliveryRules};
use crate::model::plan::{MAX_NODES, MessageDelivery, Micros, NodeIndex, Plan};
use crate::model::recording::NodeView;
use crate::replica::protocol::{Message, MessageKind, Output, Reply};
use crate::sim::clients::{ClientResponse, Clients, Request, Requester};
use crate::sim::disk::SimDisk;
use crate::sim::invariants::{InvariantChecker, Violation};
use crate::sim::nemesis::InjectedFault;
use crate::sim::queue::{Nanos, Queue};
use crate::sim::recording::{DataSlot, ViewData};
use crate::sim::replica::{NodeInput, Replica};
use crate::sim::safety::{BrokenInvariant, Check};
use crate::sim::stats::{MessageStats, Stats};
use crate::sim::stepper::PendingManualRequest;
use crate::sim::trace::{Sink, TraceEvent, TraceEventKind};

/// The most events at one moment. If there are more, nodes answer each other without end.
const MOST_AT_ONCE: u32 = 100_000;

#[derive(Debug)]
pub(super) enum SimEvent {
    Message(Box<Envelope>),
    /// A message waits until `until` at a link of limited bandwidth, and then takes `latency` to arrive.
    BandwidthWait {
        until: Nanos,
        latency: Nanos,
        envelope: Box<Envelope>,
    },
    /// `to` learns that the port of `peer` refused its message.
    Refused {
        to: NodeIndex,
        peer: NodeIndex,
        message: MessageKind,
    },
    Wake(NodeIndex),
    Written {
        node_index: NodeIndex,
        start_count: u32,
    },
    PowerCut {
        node_index: NodeIndex,
        start_count: u32,
    },
    Request {
        node_index: NodeIndex,
        request: Request,
    },
    Answer {
        requester: Requester,
        answer: ClientResponse,
    },
    ClientTimeout(u16),
}

/// A message on its way. It is boxed, since it is moved several times.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    /// How many messages `from` had sent to `to` before.
    pub(super) nth: u32,
    pub(super) message: Message,
}

pub(super) struct World {
    pub(super) plan: Arc<Plan>,
    pub(super) now: Nanos,
    pub(super) queue: Queue<SimEvent>,
    pub(super) replicas: Vec<Replica>,
    /// The ids of all possible nodes, by index.
    pub(super) ids: Vec<NodeId>,
    pub(super) faults: DeliveryRules<NodeIndex>,
    /// Deliveries that the plan prescribes, by sender, receiver and number; `None`: they are drawn at random.
    pub(super) planned_deliveries: Option<HashMap<(NodeIndex, NodeIndex, u32), Delivery>>,
    /// Messages that were dropped, delayed or duplicated, except on cut links.
    pub(super) random_deliveries: Vec<MessageDelivery>,
    /// When each link is free for small messages and for large ones, if the plan limits the rate of links.
    pub(super) free_at: [[[Nanos; 2]; MAX_NODES]; MAX_NODES],
    pub(super) message_stats: MessageStats,
    /// `acknowledged_at[leader][follower]`: when the follower last acknowledged the leader.
    pub(super) acknowledged_at: [[Nanos; MAX_NODES]; MAX_NODES],
    /// How many events happened at the present moment.
    at_once: u32,
    /// `sent[from][to]`: how many messages were sent.
    pub(super) sent: [[u32; MAX_NODES]; MAX_NODES],
    pub(super) clients: Clients,
    pub(super) checker: InvariantChecker,
    pub(super) stats: Stats,
    pub(super) violation: Option<Violation>,
    pub(super) active_faults: Vec<InjectedFault>,
    pub(super) manual_requests: Vec<PendingManualRequest>,
    /// The last reply to an operator.
    pub(super) operator_reply: Option<Reply>,
    /// When the last fault ended that was not a crash; `Nanos::MAX`: one is active.
    pub(super) faulty_until: Nanos,
    next_step: usize,
    sink: Option<Sink>,
    /// If it is present, the sink also receives the views of nodes, and this slot the data that belongs to each.
    pub(super) data_slot: Option<DataSlot>,
    /// Empty outputs, kept to use their allocations again.
    pub(super) outputs: Vec<Output>,
}

impl World {
    pub(super) fn new(plan: Arc<Plan>, sink: Option<Sink>) -> World {
        let ids: Vec<NodeId> = (1..=MAX_NODES).map(NodeId::nth).collect();
        let members = ids[..plan.nodes].to_vec();
        let deliveries = plan.deliveries.as_ref().map(|deliveries| {
            let key = |delivery: &MessageDelivery| (delivery.from, delivery.to, delivery.nth);
            deliveries
                .iter()
                .map(|delivery| (key(delivery), delivery.delivery))
                .collect()
        });
        let mut world = World {
            now: 0,
            queue: Queue::new(),
            replicas: Vec::new(),
            faults: DeliveryRules::seeded(plan.seed),
            planned_deliveries: deliveries,
            random_deliveries: Vec::new(),
            free_at: [[[0; 2]; MAX_NODES]; MAX_NODES],
            message_stats: MessageStats::default(),
            acknowledged_at: [[0; MAX_NODES]; MAX_NODES],
            at_once: 0,
            sent: [[0; MAX_NODES]; MAX_NODES],
            clients: Clients::new(&plan),
            checker: InvariantChecker::new(&plan),
            stats: Stats::default(),
            violation: None,
            active_faults: Vec::new(),
            manual_requests: Vec::new(),
            operator_reply: None,
            faulty_until: 0,
            next_step: 0,
            sink,
            data_slot: None,
            outputs: Vec::new(),
            ids,
            plan,
        };
        for node_index in 0..members.len() {
            world.add_replica(node_index as NodeIndex, members.clone());
        }
        world
    }

    /// Adds a node that knows `members`.
    pub(super) fn add_replica(&mut self, node_index: NodeIndex, members: Vec<NodeId>) {
        let config = config(&self.plan, self.ids[node_index as usize].clone(), members);
        let disk_id = DiskId(self.draw(node_index, 0xb007) >> 11);
        let disk = SimDisk::new(disk_id, self.plan.scale.has_files);
        self.replicas.push(Replica::new(config, disk, self.now));
        self.checker.add_node();
    }

    /// Returns a number that depends only on the seed, the node and `salt`, not on the course of the run.
    pub(super) fn draw(&self, node_index: NodeIndex, salt: u64) -> u64 {
        mix(self.plan.seed ^ mix((u64::from(node_index) << 48) ^ salt))
    }

    /// Lets time pass, until `end` or a violation.
    pub(super) fn play_until(&mut self, end: Nanos) {
        while self.violation.is_none() {
            let step = self.plan.steps.get(self.next_step);
            let step_at = step.map(|step| step.at * 1000).filter(|at| *at <= end);
            let event_at = self.queue.next_at().filter(|at| *at <= end);
            match (step_at, event_at) {
                (None, None) => break,
                (Some(step), event) if event.is_none_or(|event| step <= event) => {
                    self.now = self.now.max(step);
                    self.take_step();
                }
                _ => self.take_event(),
            }
        }
        self.now = self.now.max(end);
    }

    /// Lets time pass until `holds` returns true, but not beyond `end`. Returns whether it holds.
    pub(super) fn play_until_holds(&mut self, end: Nanos, holds: impl Fn(&World) -> bool) -> bool {
        // Each check costs time, and the exact moment does not matter.
        const POLL_INTERVAL: Nanos = 20_000_000;
        while self.now < end && self.violation.is_none() {
            if holds(self) {
                return true;
            }
            self.play_until((self.now + POLL_INTERVAL).min(end));
        }
        self.violation.is_none() && holds(self)
    }

    fn take_step(&mut self) {
        let plan = self.plan.clone();
        let step = &plan.steps[self.next_step].step;
        self.next_step += 1;
        self.stats.events += 1;
        self.perform_step(step);
        self.check_periodically();
    }

    fn take_event(&mut self) {
        let Some((at, event)) = self.queue.pop() else {
            return;
        };
        self.at_once = if at > self.now { 0 } else { self.at_once + 1 };
        if self.at_once > MOST_AT_ONCE {
            let what = format!("{MOST_AT_ONCE} events happen at one moment; the last is {event:?}");
            return self.fail("time must go on", what);
        }
        self.now = at;
        let counts = match event {
            SimEvent::Message(envelope) => {
                self.deliver(envelope);
                true
            }
            SimEvent::BandwidthWait {
                until,
                latency,
                envelope,
            } => {
                self.wait_for_bandwidth(until, latency, envelope);
                false
            }
            SimEvent::Refused { to, peer, message } => {
                if self.replica(to).is_up() {
                    self.deliver_input(to, NodeInput::ConnectionRefused { peer, message });
                }
                true
            }
            SimEvent::Wake(node_index) => self.wake(node_index),
            SimEvent::Written {
                node_index,
                start_count,
            } => {
                self.written(node_index, start_count);
                true
            }
            SimEvent::PowerCut {
                node_index,
                start_count,
            } => {
                let replica = self.replica(node_index);
                if replica.start_count == start_count && replica.crashes_in_next_write {
                    self.kill(node_index, true);
                }
                true
            }
            SimEvent::Request {
                node_index,
                request,
            } => {
                self.on_request(node_index, request);
                true
            }
            SimEvent::Answer { requester, answer } => {
                self.on_response(requester, answer);
                true
            }
            SimEvent::ClientTimeout(client) => self.client_timed_out(client),
        };
        if counts {
            self.stats.events += 1;
            self.check_periodically();
        }
    }

    pub(super) fn report(&mut self, node_index: NodeIndex, event: Event) {
        self.stats.on_event(node_index, &event);
        self.check_event(node_index, &event);
        self.trace(node_index, || TraceEventKind::Reported(event));
    }

    pub(super) fn is_traced(&self) -> bool {
        self.sink.is_some()
    }

    /// Returns what people see in a running node, with its deadline in true time.
    pub(super) fn view(&self, node_index: NodeIndex) -> Option<NodeView> {
        let replica = self.replica(node_index);
        let mut view = NodeView::of(replica.node.as_ref()?);
        let deadline = view.deadline.map(|time| replica.clock.when_shows(time));
        view.deadline = deadline.map(Time::after_nanos);
        Some(view)
    }

    /// Sends the view of a running node to the sink, if the run is recorded.
    #[inline]
    pub(super) fn trace_view(&mut self, node_index: NodeIndex) {
        if let Some(slot) = &self.data_slot
            && let Some(view) = self.view(node_index)
        {
            let node = self.replicas[node_index as usize].node.as_mut();
            *slot.lock() = node.map(ViewData::take_from);
            self.trace(node_index, || TraceEventKind::Viewed(Box::new(view)));
        }
    }

    /// Sends an event to the sink, if there is one.
    pub(super) fn trace(&mut self, node_index: NodeIndex, what: impl FnOnce() -> TraceEventKind) {
        if let Some(sink) = &mut self.sink {
            sink(TraceEvent {
                at: self.now,
                node: node_index,
                what: what(),
            });
        }
    }

    /// Ends the run if an invariant is violated.
    pub(super) fn require(&mut self, check: Check) {
        if let Err(BrokenInvariant { invariant, why }) = check {
            self.fail(invariant.name(), why);
        }
    }

    pub(super) fn fail(&mut self, invariant: &'static str, what: String) {
        if self.violation.is_none() {
            self.trace(0, || TraceEventKind::Violated {
                invariant,
                what: what.clone(),
            });
            let at = self.now / 1000;
            self.violation = Some(Violation {
                invariant,
                what,
                at,
            });
        }
    }
}

#[inline]
pub(super) fn node_index_of(id: &NodeId) -> Option<NodeIndex> {
    let number = id.number().filter(|number| *number <= MAX_NODES)?;
    Some(number as NodeIndex - 1)
}

fn config(plan: &Plan, id: NodeId, members: Vec<NodeId>) -> Config {
    let micros = |micros: Micros| Duration::from_micros(micros);
    let scale = &plan.scale;
    Config {
        mode: plan.mode,
        raft_options: plan.raft_options,
        heartbeat: micros(scale.heartbeat),
        election_timeout: micros(scale.election_timeout),
        write_timeout: micros(scale.write_timeout),
        append_pause: micros(scale.append_pause),
        log_window: scale.log_window,
        snapshot_every: scale.snapshot_every,
        append_bytes: scale.append_bytes,
        limits: scale.limits,
        ..Config::new(id, members)
    }
}
