//! A small cluster without sockets or a clock: a test decides when messages arrive and when time passes. Disks are in
//! memory, and all that happens is recorded in a trace.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{Config, DiskId, NodeId, Time};
use cluster::internals::base::value::Key;
use cluster::internals::model::faults::{Delivery, DeliveryRules, MessageClass, Topic};
use cluster::internals::replica::disk::Disk;
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::driver::{self, Host};
use cluster::internals::replica::protocol::{
    Input, Message, MessageKind, Node, Reply, RequestId, WriteOp,
};

use cluster::internals::sim::words as trace;

/// A message in flight.
#[derive(Clone)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Message,
}

pub struct Member {
    config: Config,
    pub disk: MemoryDisk,
    pub node: Option<Node>,
    paused: bool,
    incarnations: u64,
    /// A restart with another seed gets a new incarnation.
    pub seed: u64,
}

pub struct World {
    pub now: Time,
    pub members: BTreeMap<NodeId, Member>,
    pub wire: VecDeque<Envelope>,
    pub faults: DeliveryRules,
    /// Messages are delivered only when a test names them.
    pub holding: bool,
    pub trace: Vec<String>,
    pub events: Vec<(NodeId, Event)>,
    pub replies: Vec<(RequestId, Reply)>,
    pub sent: BTreeMap<MessageKind, usize>,
    next_request: u64,
}

impl World {
    /// Creates `n` nodes that are not started. `adjust` changes the configuration of each.
    pub fn new(n: usize, adjust: impl Fn(&mut Config)) -> World {
        let ids: Vec<NodeId> = (1..=n).map(NodeId::nth).collect();
        let member = |(at, id): (usize, &NodeId)| {
            let mut config = Config::new(id.clone(), ids.clone());
            adjust(&mut config);
            let seed = at as u64 + 1;
            (
                id.clone(),
                Member {
                    config,
                    disk: MemoryDisk::new(DiskId(seed)),
                    node: None,
                    paused: false,
                    incarnations: seed,
                    seed,
                },
            )
        };
        World {
            now: Time::ZERO,
            members: ids.iter().enumerate().map(member).collect(),
            wire: VecDeque::new(),
            faults: DeliveryRules::default(),
            holding: false,
            trace: Vec::new(),
            events: Vec::new(),
            replies: Vec::new(),
            sent: BTreeMap::new(),
            next_request: 0,
        }
    }

    /// Starts all nodes together, as `up` does.
    pub fn start_all(&mut self) {
        let ids: Vec<NodeId> = self.members.keys().cloned().collect();
        for id in &ids {
            self.start(id, true);
        }
        self.settle();
    }

    /// Starts a node from its disk.
    pub fn start(&mut self, id: &NodeId, new_cluster: bool) {
        let member = self.members.get_mut(id).expect("a node of this world");
        if member.node.is_none() {
            let recovered = member.disk.durable_state();
            member.node = Some(Node::new(member.config.clone(), recovered, member.seed));
            self.step(id, Input::Start { new_cluster });
        }
    }

    pub fn kill(&mut self, id: &NodeId) {
        let member = self.members.get_mut(id).expect("a node of this world");
        member.node = None;
        member.paused = false;
        // Its messages in flight still arrive. Messages to it find a closed port.
    }

    /// Suspends a node: it receives nothing and does nothing, but its port stays open.
    pub fn pause(&mut self, id: &NodeId) {
        self.members
            .get_mut(id)
            .expect("a node of this world")
            .paused = true;
    }

    /// Resumes a node. The messages that waited for it arrive first.
    pub fn resume(&mut self, id: &NodeId) {
        self.members
            .get_mut(id)
            .expect("a node of this world")
            .paused = false;
        self.settle();
        self.step(id, Input::Suspended);
        self.settle();
    }

    pub fn write(&mut self, id: &NodeId, key: &str, change: WriteOp) -> RequestId {
        self.next_request += 1;
        let request = RequestId(self.next_request);
        self.step(
            id,
            Input::Write {
                request,
                key: Key::new(key),
                change,
                preconditions: None,
            },
        );
        self.settle();
        request
    }

    /// Returns the id of the next request.
    pub fn next_request(&self) -> RequestId {
        RequestId(self.next_request + 1)
    }

    /// Steps a request of any kind.
    pub fn ask(&mut self, id: &NodeId, input: impl FnOnce(RequestId) -> Input) -> RequestId {
        self.next_request += 1;
        let request = RequestId(self.next_request);
        self.step(id, input(request));
        self.settle();
        request
    }

    /// Kills the node and replaces its disk by an empty one.
    pub fn wipe(&mut self, id: &NodeId) {
        self.kill(id);
        let member = self.members.get_mut(id).expect("a node of this world");
        member.incarnations += 100;
        let disk_id = DiskId(member.incarnations);
        // A node that runs by itself forgets its cluster, too.
        member.disk = MemoryDisk::new(disk_id);
        member.disk.wipe(disk_id, true).expect("memory never fails");
    }

    /// Adds a node that knows only the addresses of the others, and starts it.
    pub fn join(&mut self, id: &NodeId) {
        let first = self.members.values().next().expect("a node to join");
        let seed = self.members.len() as u64 + 1;
        let config = Config {
            id: id.clone(),
            ..first.config.clone()
        };
        let member = Member {
            config,
            disk: MemoryDisk::new(DiskId(seed)),
            node: None,
            paused: false,
            incarnations: seed,
            seed,
        };
        self.members.insert(id.clone(), member);
        self.start(id, false);
        self.settle();
    }

    pub fn alive(&self) -> impl Iterator<Item = (&NodeId, &Node)> {
        self.members
            .iter()
            .filter_map(|(id, member)| Some((id, member.node.as_ref()?)))
    }

    pub fn step(&mut self, id: &NodeId, input: Input) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        let Some(node) = member.node.as_mut() else {
            return;
        };
        let output = node.step(self.now, input);
        let id = id.clone();
        let (records, effects) = driver::begin(
            output,
            &mut NodeHost {
                world: self,
                id: &id,
            },
        );
        self.members
            .get_mut(&id)
            .expect("it was stepped")
            .disk
            .persist(&records);
        effects.release(&mut NodeHost {
            world: self,
            id: &id,
        });
    }

    /// Delivers one message. The port of a dead node refuses it, and the sender learns that.
    pub fn deliver(&mut self, envelope: Envelope) {
        let Envelope { from, to, message } = envelope;
        let is_dead = self
            .members
            .get(&to)
            .is_none_or(|member| member.node.is_none());
        if !is_dead {
            self.step(&to, Input::Message { from, message });
        } else if !message.is_answer() {
            self.step(
                &from,
                Input::ConnectionRefused {
                    peer: to,
                    message: message.kind(),
                },
            );
        }
    }

    /// Delivers all messages, and those that follow from them, except messages to suspended nodes.
    pub fn settle(&mut self) {
        self.tick_due();
        while let Some(at) = self.next_deliverable() {
            if let Some(envelope) = self.wire.remove(at) {
                self.deliver(envelope);
            }
            if self.next_deliverable().is_none() {
                self.tick_due();
            }
        }
    }

    /// Steps [`Input::Tick`] for each node with a deadline that has passed. A host does so when no other input waits.
    pub fn tick_due(&mut self) {
        let now = self.now;
        let is_due = |member: &Member| {
            let due = member.node.as_ref().and_then(Node::next_deadline);
            !member.paused && due.is_some_and(|due| due <= now)
        };
        while let Some(id) = {
            let mut due = self.members.iter().filter(|(_, member)| is_due(member));
            due.next().map(|(id, _)| id.clone())
        } {
            self.step(&id, Input::Tick);
        }
    }

    fn next_deliverable(&self) -> Option<usize> {
        let paused = |id: &NodeId| self.members.get(id).is_some_and(|member| member.paused);
        self.wire
            .iter()
            .position(|envelope| !self.holding && !paused(&envelope.to))
    }

    /// Lets time pass. Deadlines fire in order, and messages take no time.
    pub fn advance(&mut self, by: Duration) {
        let end = self.now + by;
        self.settle();
        while let Some(due) = self.next_deadline().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.settle();
        }
        self.now = end;
    }

    pub fn next_deadline(&self) -> Option<Time> {
        let awake = self.members.values().filter(|member| !member.paused);
        awake
            .filter_map(|member| member.node.as_ref()?.next_deadline())
            .min()
    }
}

/// Carries out the output of the node `id`.
struct NodeHost<'a> {
    world: &'a mut World,
    id: &'a NodeId,
}

impl Host for NodeHost<'_> {
    fn send(&mut self, to: NodeId, message: Message) {
        let (world, id) = (&mut *self.world, self.id);
        *world.sent.entry(message.kind()).or_default() += 1;
        let topic = Topic::of_class(Some(MessageClass::of(message.kind())));
        let lost = world.faults.delivery(id, &to, topic, Some(world.now)) == Delivery::Drop;
        world.trace.push(trace::sent(id, &to, &message, lost));
        if !lost {
            let from = id.clone();
            world.wire.push_back(Envelope { from, to, message });
        }
    }

    fn reply(&mut self, request: RequestId, reply: Reply) {
        self.world.trace.push(trace::replied(self.id, &reply));
        self.world.replies.push((request, reply));
    }

    fn report(&mut self, event: Event) {
        self.world.trace.push(trace::node_event(self.id, &event));
        self.world.events.push((self.id.clone(), event));
    }
}
