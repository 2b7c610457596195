//! The state of one run: nodes, links, clients, and the virtual time that they share. The world takes one event at a
//! time from the queue. The effects of an event are new events.
//!
//! This file has the state and the main loop. The other files of `sim` add methods to [`World`], each for one subject:
//! `network.rs` sends messages, `replica.rs` steps nodes, `nemesis` performs the steps of the plan, and so on.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::rng::mix;
use crate::base::types::{Config, NodeId, Time};
use crate::model::faults::{Delivery, DeliveryRules};
use crate::model::plan::{MAX_NODES, MessageDelivery, Micros, NodeIndex, Plan};
use crate::model::recording::NodeView;
use crate::model::safety::{Check, EntryKey};
use crate::replica::protocol::{Message, MessageKind, Output, Reply};
use crate::sim::clients::{ClientResponse, Clients, Request, Requester};
use crate::sim::disk::SimDisk;
use crate::sim::invariants::{InvariantChecker, Violation};
use crate::sim::manual_requests::PendingManualRequest;
use crate::sim::missing_rules::restates_missing_rule;
use crate::sim::nemesis::InjectedFault;
use crate::sim::queue::{Nanos, Queue};
use crate::sim::recording::take_sample;
use crate::sim::replica::{NodeInput, Replica};
use crate::sim::stats::{MessageStats, Stats};
use crate::sim::trace::{Sink, TraceEvent, TraceEventKind};

/// The most events at one moment. If there are more, nodes answer each other without end.
const MOST_AT_ONCE: u32 = 100_000;

/// Something that is scheduled for a moment of virtual time.
#[derive(Debug)]
pub(super) enum SimEvent {
    /// A message arrives.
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
    /// A timer of the node may have expired.
    Wake(NodeIndex),
    /// A disk write is complete. If the node has started again since, `start_count` differs from its own.
    Written {
        node_index: NodeIndex,
        start_count: u32,
    },
    /// The node loses power in the middle of a disk write.
    PowerCut {
        node_index: NodeIndex,
        start_count: u32,
    },
    /// The request of a client reaches a node.
    Request {
        node_index: NodeIndex,
        request: Request,
    },
    /// The response reaches the client.
    Answer {
        requester: Requester,
        answer: ClientResponse,
    },
    /// The timeout of this client may have expired.
    ClientTimeout(u16),
}

/// A message in flight. It is boxed, since it is moved several times.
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
    /// The first violation of an invariant that only restates a missing rule. It does not end the run.
    pub(super) broken_rule: Option<Violation>,
    /// A violation does not end the run, and is not recorded.
    pub(super) ignores_invariants: bool,
    pub(super) active_faults: Vec<InjectedFault>,
    pub(super) manual_requests: Vec<PendingManualRequest>,
    /// The last reply to an operator.
    pub(super) operator_reply: Option<Reply>,
    /// When the last fault ended that was not a crash; `Nanos::MAX`: one is active.
    pub(super) faulty_until: Nanos,
    /// The position of the next step in the plan.
    next_step: usize,
    sink: Option<Sink>,
    /// Whether the sink also receives the views of nodes.
    pub(super) traces_views: bool,
    /// Empty outputs, kept to use their allocations again.
    pub(super) outputs: Vec<Output>,
}

impl World {
    pub(super) fn new(plan: &Arc<Plan>, sink: Option<Sink>) -> World {
        let plan = plan.clone();
        let ids: Vec<NodeId> = (1..=MAX_NODES).map(NodeId::nth).collect();
        let members = ids[..plan.nodes].to_vec();

        let mut world = World {
            now: 0,
            queue: Queue::new(),
            replicas: Vec::new(),
            faults: DeliveryRules::seeded(plan.seed),
            planned_deliveries: plan.deliveries.as_deref().map(by_message),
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
            broken_rule: None,
            ignores_invariants: false,
            active_faults: Vec::new(),
            manual_requests: Vec::new(),
            operator_reply: None,
            faulty_until: 0,
            next_step: 0,
            sink,
            traces_views: false,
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
        let disk_id = self.draw_disk_id(node_index, 0);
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

            // At the same moment, a step of the plan comes before an event.
            match (step_at, event_at) {
                (Some(step_at), Some(event_at)) if event_at < step_at => self.take_event(),
                (Some(step_at), _) => self.take_step(step_at),
                (None, Some(_)) => self.take_event(),
                (None, None) => break,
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

    fn take_step(&mut self, at: Nanos) {
        self.now = self.now.max(at);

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
        if self.handle(event) {
            self.stats.events += 1;
            self.check_periodically();
        }
    }

    /// Performs an event. Returns whether it counts as an event of the run, which a poll or an outdated timer does not.
    #[inline]
    fn handle(&mut self, event: SimEvent) -> bool {
        match event {
            SimEvent::Wake(node_index) => return self.wake(node_index),
            SimEvent::ClientTimeout(client) => return self.client_timed_out(client),
            SimEvent::BandwidthWait {
                until,
                latency,
                envelope,
            } => {
                self.wait_for_bandwidth(until, latency, envelope);
                return false;
            }

            SimEvent::Message(envelope) => self.deliver(envelope),
            SimEvent::Refused { to, peer, message } => {
                if self.replica(to).is_up() {
                    self.deliver_input(to, NodeInput::ConnectionRefused { peer, message });
                }
            }
            SimEvent::Written {
                node_index,
                start_count,
            } => self.written(node_index, start_count),
            SimEvent::PowerCut {
                node_index,
                start_count,
            } => {
                let replica = self.replica(node_index);
                if replica.start_count == start_count && replica.crashes_in_next_write {
                    let power = true;
                    self.kill(node_index, power);
                }
            }
            SimEvent::Request {
                node_index,
                request,
            } => self.on_request(node_index, request),
            SimEvent::Answer { requester, answer } => self.on_response(requester, answer),
        }
        true
    }

    /// Counts, checks and traces an event that a node reports.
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
        if self.traces_views
            && let Some(view) = self.view(node_index)
            && let Some(node) = &mut self.replicas[node_index as usize].node
        {
            let sample = take_sample(node, view, Time::after_nanos(self.now));
            self.trace(node_index, || TraceEventKind::Viewed(Box::new(sample)));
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
        if let Err(broken) = check {
            self.fail_about(broken.invariant.name(), broken.why, &broken.entries);
        }
    }

    /// Like [`World::fail`], and says what the `entries` do that `what` names.
    pub(super) fn fail_about(
        &mut self,
        invariant: &'static str,
        what: String,
        entries: &[EntryKey],
    ) {
        let log = &self.checker.reference_log;
        let effects = Vec::from_iter(entries.iter().filter_map(|key| log.describe_effect(key)));

        let what = match &effects[..] {
            [only] if entries.len() == 1 => format!("{what}; it is {only}"),
            [first, second] => format!("{what}; they are {first} and {second}"),
            _ => what,
        };
        self.fail(invariant, what);
    }

    /// Ends the run with a violation. Only the first one is kept.
    pub(super) fn fail(&mut self, invariant: &'static str, what: String) {
        if self.violation.is_some() || self.ignores_invariants {
            return;
        }

        let violation = Violation {
            invariant,
            what,
            at: self.now / 1000,
        };
        if restates_missing_rule(invariant, self.plan.raft_options.missing_rules) {
            self.broken_rule.get_or_insert(violation);
        } else {
            self.end_with(violation);
        }
    }

    pub(super) fn end_with(&mut self, violation: Violation) {
        self.trace(0, || TraceEventKind::Violated {
            invariant: violation.invariant,
            what: violation.what.clone(),
        });
        self.violation = Some(violation);
    }
}

fn by_message(deliveries: &[MessageDelivery]) -> HashMap<(NodeIndex, NodeIndex, u32), Delivery> {
    let entry = |one: &MessageDelivery| ((one.from, one.to, one.nth), one.delivery);
    deliveries.iter().map(entry).collect()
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
