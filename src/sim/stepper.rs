//! A simulated cluster that a caller drives step by step: it lets time pass, injects faults and sends requests. With a
//! [`Plan`], all of that is fixed before the run. The invariants are the same, and the same calls give the same run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::base::rng::mix;
use crate::base::value::{Key, Value};
use crate::model::faults::Topic;
use crate::model::faults::{Delivery, DeliveryRules, DiskDamage, Fault, LinkFault};
use crate::model::plan::{AdminOperation, Micros, NodeIndex, Plan};
use crate::replica::kv::{Condition, Preconditions};
use crate::replica::protocol::{Node, WriteOp};
use crate::sim::clients::RequestKind;
use crate::sim::invariants::Violation;
use crate::sim::queue::Nanos;
use crate::sim::replica::NodeRequest;
use crate::sim::trace::Sink;
use crate::sim::world::World;

pub(crate) use crate::sim::manual_requests::ManualResponse;

/// Stands for all clients in the rules of link faults. No node has this index.
const CLIENTS: NodeIndex = NodeIndex::MAX;

/// Separates the random decisions about the links of clients from those about the links between nodes.
const CLIENTS_SALT: u64 = 0x4a4d;

const NANOS_PER_MICRO: Nanos = 1000;

/// How often a request looks for its response.
const POLL_INTERVAL: Micros = 1_000;

/// What a [`Stepper`] asks of a node.
#[derive(Debug, Clone)]
pub(crate) enum ManualRequest {
    /// Reads the node's store, whatever its role.
    Local,
    /// Reads the node's store if the node leads.
    AtLeader,
    Linearizable,
    Write(WriteOp, Option<Condition>),
}

/// A request of a [`Stepper`] whose response has not reached the client.
pub(crate) struct PendingRequest {
    node_index: NodeIndex,
    number: usize,
    /// When the client gives up.
    deadline: Nanos,
    /// `None` until the node has answered.
    outcome: Option<Arrival>,
}

/// What the client of a request gets, and when. A response that is lost or late makes it give up.
struct Arrival {
    at: Nanos,
    response: Option<ManualResponse>,
}

/// A simulated cluster in which time passes only when the caller says so.
pub(crate) struct Stepper {
    world: World,
    /// The highest number of a fault so far. It starts at 1, so the first fault gets 2. The seeds of
    /// `inject_for_clients` depend on the numbers, so another start would change the runs.
    last_fault: u32,
    /// All faults up to this number are healed.
    last_healed: u32,
    /// When faults end by themselves, and their numbers.
    ends: BTreeSet<(Nanos, u32)>,
    /// Faults on the links between clients and nodes.
    client_links: DeliveryRules<NodeIndex>,
}

impl Stepper {
    /// Starts the cluster of `plan`. `sink` receives every event.
    pub(crate) fn new(plan: &Arc<Plan>, sink: Option<Sink>) -> Stepper {
        Stepper::of(World::new(plan, sink))
    }

    /// Starts the cluster of `plan` for a recording: `sink` also receives the views of the nodes.
    pub(crate) fn recorded(plan: &Arc<Plan>, sink: Sink) -> Stepper {
        let mut world = World::new(plan, Some(sink));
        world.traces_views = true;
        Stepper::of(world)
    }

    fn of(mut world: World) -> Stepper {
        let seed = world.plan.seed;
        let new_cluster = true;
        for node_index in world.node_indices() {
            world.start(node_index, new_cluster);
        }
        Stepper {
            world,
            last_fault: 1,
            last_healed: 0,
            ends: BTreeSet::new(),
            client_links: DeliveryRules::seeded(seed ^ CLIENTS_SALT),
        }
    }

    pub(crate) fn now(&self) -> Micros {
        self.world.now / NANOS_PER_MICRO
    }

    /// Lets time pass. Faults that have a duration end in time, also while a request waits.
    pub(crate) fn advance(&mut self, by: Micros) {
        let end = self.world.now + by * NANOS_PER_MICRO;

        while let Some(&(at, number)) = self.ends.first()
            && at <= end
        {
            self.ends.pop_first();
            self.world.play_until(at);
            self.heal_fault(number);
        }
        self.world.play_until(end);
    }

    pub(crate) fn violation(&self) -> Option<&Violation> {
        self.world.violation.as_ref()
    }

    /// Lets the run go on whatever the nodes do.
    pub(crate) fn ignore_invariants(&mut self) {
        self.world.ignores_invariants = true;
    }

    /// Returns the nodes that have not been removed.
    pub(crate) fn present_nodes(&self) -> Vec<NodeIndex> {
        let is_there = |node_index: &NodeIndex| !self.world.replica(*node_index).is_removed;
        self.world.node_indices().filter(is_there).collect()
    }

    /// Returns `(node, is_paused, has_failed)`. `node` is `None` if it is dead, and `has_failed` refers to its disk.
    pub(crate) fn node(&self, node_index: NodeIndex) -> (Option<&Node>, bool, bool) {
        let replica = self.world.replica(node_index);
        (replica.node.as_ref(), replica.is_paused, replica.has_failed)
    }

    /// Returns the value of `key` at a node:
    ///
    /// - `None`: the node is dead or paused.
    /// - `Some(None)`: the node does not have the key.
    /// - `Some(Some(value))`: a reader sees this value.
    pub(crate) fn held(&self, node_index: NodeIndex, key: &Key) -> Option<Option<Value>> {
        let replica = self.world.replica(node_index);
        if !replica.is_up() || replica.is_paused {
            return None;
        }

        Some(replica.find(key).map(|found| found.value.clone()))
    }

    fn new_fault_number(&mut self) -> u32 {
        self.last_fault += 1;
        self.last_fault
    }

    /// Injects a fault with node names in place of roles, and returns its number.
    pub(crate) fn inject(&mut self, fault: &Fault) -> Result<u32, String> {
        let number = self.new_fault_number();

        // The seed only selects nodes for roles, and this fault has none.
        let unused_seed = 0;
        self.world.inject(number, fault, unused_seed)?;
        Ok(number)
    }

    /// Injects a fault on the links between clients and these nodes, in both directions.
    pub(crate) fn inject_for_clients(&mut self, nodes: &[NodeIndex], fault: LinkFault) -> u32 {
        let number = self.new_fault_number();

        // Requests and responses are decided independently of each other.
        let request_seed = mix(self.world.plan.seed ^ mix(u64::from(number)));
        let response_seed = mix(request_seed);

        let links = &mut self.client_links;
        links.inject_seeded(number, request_seed, &[CLIENTS], nodes, fault, &[]);
        links.inject_seeded(number, response_seed, nodes, &[CLIENTS], fault, &[]);
        number
    }

    /// Schedules the end of a fault.
    pub(crate) fn heal_fault_after(&mut self, number: u32, time: Micros) {
        self.ends
            .insert((self.world.now + time * NANOS_PER_MICRO, number));
    }

    pub(crate) fn heal_fault(&mut self, number: u32) {
        self.client_links.remove(number);
        self.world.faults.remove(number);
        self.world.heal(number);
    }

    /// Ends all faults. [`Stepper::kill`] injects none, so its nodes stay dead.
    pub(crate) fn heal(&mut self) {
        self.ends.clear();
        for number in self.last_healed + 1..=self.last_fault {
            self.heal_fault(number);
        }

        self.last_healed = self.last_fault;
        self.world.faulty_until = self.world.now;
    }

    pub(crate) fn kill(&mut self, node_index: NodeIndex, damage: DiskDamage) {
        let loses_power = matches!(damage, DiskDamage::LoseUnsynced | DiskDamage::TearTail);
        self.world.kill(node_index, loses_power);
        if damage == DiskDamage::Wipe {
            self.world.wipe_disk(node_index);
        }
    }

    /// Starts a node on the disk it has.
    pub(crate) fn revive(&mut self, node_index: NodeIndex) {
        let new_cluster = false;
        self.world.start(node_index, new_cluster);
    }

    /// Performs an operation of an operator at the leader. The result goes to the sink.
    pub(crate) fn operate(&mut self, operation: AdminOperation, target: Option<NodeIndex>) {
        self.world.operate(operation, target);
    }

    /// Sends a request to a node and waits for its answer; `None`: no answer came within `timeout`.
    #[cfg(test)]
    pub(crate) fn ask(
        &mut self,
        node_index: NodeIndex,
        key: &Key,
        request: ManualRequest,
        timeout: Micros,
    ) -> Option<ManualResponse> {
        let mut pending = self.send(node_index, key, request, timeout);

        loop {
            if let Poll::Ready(response) = self.wait(&mut pending, timeout.max(POLL_INTERVAL)) {
                return response;
            }
        }
    }

    /// Sends a request to a node. [`Stepper::wait`] gives its answer, or none after `timeout`.
    pub(crate) fn send(
        &mut self,
        node_index: NodeIndex,
        key: &Key,
        request: ManualRequest,
        timeout: Micros,
    ) -> PendingRequest {
        let deadline = self.world.now + timeout * NANOS_PER_MICRO;
        let number = self.world.open_manual_request(key.clone());

        if let Delivery::Deliver { delay, .. } =
            self.client_links
                .delivery(&CLIENTS, &node_index, Topic::of_class(None), None)
        {
            let kind = request_kind(key, request);
            self.world
                .dispatch_manual_request(node_index, number, kind, nanos(delay));
        }
        PendingRequest {
            node_index,
            number,
            deadline,
            outcome: None,
        }
    }

    /// Lets time pass until the client has the result of [`Stepper::ask`], or for about `limit`.
    pub(crate) fn wait(
        &mut self,
        pending: &mut PendingRequest,
        limit: Micros,
    ) -> Poll<Option<ManualResponse>> {
        let end = self.world.now + limit * NANOS_PER_MICRO;

        while pending.outcome.is_none() && self.is_waiting(pending) {
            if self.world.now >= end {
                return Poll::Pending;
            }
            self.advance(POLL_INTERVAL);
        }

        let arrival = match pending.outcome.take() {
            Some(arrival) => arrival,
            None => self.take_response(pending),
        };
        let left = arrival.at.saturating_sub(self.world.now) / NANOS_PER_MICRO;
        if left > 0 {
            self.advance(left.min(limit));
        }

        if left > limit && self.violation().is_none() {
            pending.outcome = Some(arrival);
            return Poll::Pending;
        }
        Poll::Ready(arrival.response)
    }

    fn is_waiting(&self, pending: &PendingRequest) -> bool {
        !self.world.has_answer(pending.number)
            && self.world.now < pending.deadline
            && self.world.violation.is_none()
    }

    /// Sends the response of a node, if there is one, on its way back.
    fn take_response(&mut self, pending: &PendingRequest) -> Arrival {
        let now = self.world.now;

        // A refused connection is no response of a node: faults on the way back do not apply.
        let response = self.world.take_answer(pending.number);
        if matches!(response, None | Some(ManualResponse::Unreachable)) {
            return Arrival { at: now, response };
        }

        let left = pending.deadline.saturating_sub(now);
        match self
            .client_links
            .delivery(&pending.node_index, &CLIENTS, Topic::of_class(None), None)
        {
            Delivery::Deliver { delay, .. } if nanos(delay) <= left => Arrival {
                at: now + nanos(delay),
                response,
            },
            Delivery::Deliver { .. } | Delivery::Drop => Arrival {
                at: pending.deadline,
                response: None,
            },
        }
    }
}

fn nanos(time: Duration) -> Nanos {
    time.as_nanos() as Nanos
}

fn request_kind(key: &Key, request: ManualRequest) -> RequestKind {
    match request {
        ManualRequest::Local => RequestKind::ReadLocal,
        ManualRequest::AtLeader => RequestKind::ReadAtLeader,
        ManualRequest::Linearizable => RequestKind::ReadLinearizable,
        ManualRequest::Write(change, condition) => RequestKind::Write(NodeRequest::Write {
            key: key.clone(),
            change,
            preconditions: condition.map(|condition| {
                Arc::new(Preconditions {
                    condition: Some(condition),
                    idempotency_key: None,
                })
            }),
        }),
    }
}
