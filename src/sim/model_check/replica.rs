//! A node with its disk and its own clock, and what it does after each event.
//!
//! An event gives a new [`Replica`], and leaves the old one to the tables. The clock moves only as far as the event
//! needs.
//!
//! A leader numbers its messages across all followers. Two states that differ only in the order in which it served them
//! would then differ on the wire. So a message on the wire carries its count among those to the same follower, and a
//! response gets the leader's own number back. If the leader sent 1 and 3 to node-2, that node sees 1 and 2.

use std::time::Duration;

use crate::base::event::Event;
use crate::base::rules::{MissingRules, Rule};
use crate::base::types::{Config, DiskId, Election, EntryId, NodeId, Term, Time};
use crate::base::value::{Key, Value};
use crate::replica::disk::Disk;
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::driver::{self, Host};
use crate::replica::protocol::{
    Body, Input, Message, MessageKind, Node, Reply, RequestId, WalOp, WriteOp,
};
use crate::sim::model_check::bounds::{Bounds, InjectedBug};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::fingerprint::Sketch;
use crate::sim::model_check::interner::Fingerprinted;

/// The election timeout of all nodes. It is so long that heartbeat intervals never add up to it.
const TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone)]
pub(super) struct Replica {
    /// Which node it is, from 0.
    at: usize,
    /// `None`: it is down.
    node: Option<Node>,
    disk: MemoryDisk,
    now: Time,
    /// The sequence numbers of the messages that a leader sent to each node, in order.
    sent_seqs: Vec<Vec<u64>>,
}

/// A node after an event, and everything that the node did.
#[derive(Debug)]
pub(super) struct StepResult {
    pub(super) replica: Replica,
    pub(super) sent: Vec<Envelope>,
    pub(super) events: Vec<Event>,
    /// The writes that it acknowledged.
    pub(super) done: Vec<EntryId>,
    /// The records that were written to the disk.
    pub(super) records: Vec<WalOp>,
}

impl Replica {
    /// Creates a node on an empty disk, started together with all others.
    pub(super) fn new(at: usize, node_configs: &NodeConfigs) -> Replica {
        let replica = Replica {
            at,
            node: None,
            // All disks have the same id, and all nodes the same seed. So all nodes have the same incarnation,
            // also after a restart.
            disk: MemoryDisk::new(DiskId(1)),
            now: Time::ZERO,
            sent_seqs: vec![Vec::new(); node_configs.configs.len()],
        };
        replica.start(node_configs, true).replica
    }

    /// Returns the result of an event.
    pub(super) fn result_of(&self, event: NodeEvent<'_>, node_configs: &NodeConfigs) -> StepResult {
        self.clone().apply(event, node_configs)
    }

    /// Like [`Replica::result_of`], without a copy.
    pub(super) fn apply(self, event: NodeEvent<'_>, node_configs: &NodeConfigs) -> StepResult {
        let mut replica = self;
        match event {
            NodeEvent::Crash => {
                replica.crash(node_configs);
                StepResult::of(replica)
            }
            NodeEvent::Start => replica.start(node_configs, false),
            NodeEvent::Timeout | NodeEvent::Heartbeat => {
                replica.now = replica.time_of(event);
                replica.step_node(Input::Tick)
            }
            NodeEvent::Arrival { envelope, late } => replica.receive(envelope, late, node_configs),
            NodeEvent::Tear {
                envelope,
                late,
                kept,
            } => {
                let written = replica
                    .clone()
                    .receive(envelope, late, node_configs)
                    .records;
                replica.disk.persist(&written[..kept.min(written.len())]);
                replica.crash(node_configs);
                replica.start(node_configs, false)
            }
            NodeEvent::Refusal(peer, message) => {
                let peer = node_configs.id(peer);
                replica.step_node(Input::ConnectionRefused { peer, message })
            }
            NodeEvent::Write(n) => replica.step_node(write(n)),
            NodeEvent::InterruptedWrite(n) => replica.interrupt_write(n, node_configs),
        }
    }

    /// Lets the leader send what may leave before the write is on its disk, and then crash and start again. If nothing
    /// may leave, nothing happens: a plain crash covers that case.
    fn interrupt_write(self, n: u32, node_configs: &NodeConfigs) -> StepResult {
        let now = self.now;
        let mut node = self.running_node(node_configs);
        let mut output = node.step(now, write(n));
        for input in node.due(now) {
            node.step_into(now, input, &mut output);
        }

        let mut interrupted = StepResult::of(self);
        let (records, mut effects) = driver::begin(output, &mut interrupted);
        for (to, append) in effects.take_appends(node.config().mode, &records) {
            interrupted.send(to, append);
        }
        if interrupted.sent.is_empty() {
            return StepResult::of(interrupted.replica);
        }

        interrupted.replica.crash(node_configs);
        let mut started = interrupted.replica.start(node_configs, false);
        started.sent.append(&mut interrupted.sent);
        started
    }

    /// Receives a message. The clock stands still, so that each message decides anew whether a leader was heard
    /// recently.
    fn receive(
        mut self,
        envelope: &Envelope,
        late: bool,
        node_configs: &NodeConfigs,
    ) -> StepResult {
        let now = self.now;
        if late {
            self.now = now + TIMEOUT;
        }

        let from = node_configs.id(envelope.from);
        let message = self.with_own_seq(envelope);
        let mut result = self.step_node(Input::Message { from, message });
        result.replica.now = now;
        result
    }

    /// Returns the time at which a timeout or a heartbeat happens.
    fn time_of(&self, event: NodeEvent<'_>) -> Time {
        if !self.leads() {
            let deadline = self.node.as_ref().and_then(Node::next_deadline);
            return deadline.map_or(self.now, |deadline| deadline.max(self.now));
        }

        match event {
            NodeEvent::Heartbeat => self.now + Config::default_heartbeat(self.sent_seqs.len()),
            // The leader sent heartbeats all the time, and all were lost.
            _ => self.now + TIMEOUT + Duration::from_nanos(1),
        }
    }

    fn crash(&mut self, node_configs: &NodeConfigs) {
        self.node = None;
        self.now = Time::ZERO;
        self.forget_sent_seqs();
        self.disk.lose_unsynced();

        let found = self.disk.durable_state();
        self.disk
            .persist(&found.records_to_forget(node_configs.missing_rules()));

        match node_configs.injected_bug {
            Some(InjectedBug::ForgetsVote) => {
                let missing = MissingRules::from_iter([Rule::PersistentVote]);
                self.disk.persist(&found.records_to_forget(missing));
            }
            Some(InjectedBug::ForgetsEntry) => {
                let mut entries = found.entries;
                entries.pop();
                self.disk = MemoryDisk::new(found.disk_id);
                self.disk
                    .persist(&[WalOp::HardState(found.hard_state), WalOp::Append(entries)]);
            }
            None => {}
        }
    }

    fn start(mut self, node_configs: &NodeConfigs, new_cluster: bool) -> StepResult {
        self.node = Some(self.node_from_disk(node_configs));
        self.step_node(Input::Start { new_cluster })
    }

    fn node_from_disk(&self, node_configs: &NodeConfigs) -> Node {
        let config = node_configs.configs[self.at].clone();
        Node::new(config, self.disk.durable_state(), 1)
    }

    /// Steps the node. A leader also does at once what is due, like its driver at the end of a turn.
    fn step_node(self, input: Input) -> StepResult {
        let mut result = StepResult::of(self);
        result.step(input);
        while result.replica.leads() && result.replica.is_due() {
            result.step(Input::Tick);
        }
        if !result.replica.leads() {
            result.replica.forget_sent_seqs();
        }
        result
    }

    fn is_due(&self) -> bool {
        let deadline = self.node.as_ref().and_then(Node::next_deadline);
        deadline.is_some_and(|deadline| deadline <= self.now)
    }

    fn forget_sent_seqs(&mut self) {
        self.sent_seqs.iter_mut().for_each(Vec::clear);
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn node(&self) -> Option<&Node> {
        self.node.as_ref()
    }

    pub(super) fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    /// Returns the node; if it is down, as it would start on its disk.
    pub(super) fn running_node(&self, node_configs: &NodeConfigs) -> Node {
        let start = || self.node_from_disk(node_configs);
        self.node.clone().unwrap_or_else(start)
    }

    pub(super) fn leads(&self) -> bool {
        self.node.as_ref().is_some_and(Node::is_leader)
    }

    /// Returns the term that it leads.
    pub(super) fn led(&self) -> Option<Term> {
        self.node
            .as_ref()
            .filter(|node| node.is_leader())
            .map(Node::term)
    }

    /// Whether a timeout of this node can end.
    pub(super) fn can_time_out(&self) -> bool {
        let Some(node) = &self.node else {
            return false;
        };
        if !node.is_leader() {
            return node.next_deadline().is_some();
        }

        // The only timeout of a leader is that of check quorum.
        let config = node.config();
        config.mode.election == Election::Raft
            && config.raft_options.check_quorum
            && config.members.voters.len() > 1
    }

    /// Whether it follows a leader, so that it matters when it last heard that one.
    pub(super) fn follows_leader(&self) -> bool {
        let follows = |node: &Node| !node.is_leader() && node.leader().is_some();
        self.node.as_ref().is_some_and(follows)
    }

    /// Converts a sequence number to the one that the receiver sees, which counts only the messages to that receiver.
    fn receivers_seq(&self, to: usize, seq: u64) -> u64 {
        self.sent_seqs[to].partition_point(|sent| *sent <= seq) as u64
    }

    /// Returns a response with the sequence number that this node gave to its message.
    fn with_own_seq(&self, envelope: &Envelope) -> Message {
        let mut message = envelope.message.clone();
        let answers_leader = matches!(
            message.body,
            Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. }
        );

        // A rejection has the number 0. A count that this leader has not reached becomes a number that it never gave.
        let count = message.header.seq as usize;
        if answers_leader && count > 0 {
            let sent = self.sent_seqs[envelope.from].get(count - 1);
            message.header.seq = sent.copied().unwrap_or(u64::MAX);
        }
        message
    }

    /// Returns a message with the sequence number that the receiver sees. A time since a leader was heard is reduced to
    /// whether it is an election timeout.
    fn with_receivers_seq(&mut self, to: usize, mut message: Message) -> Message {
        match &mut message.body {
            Body::Heartbeat { .. } | Body::Append { .. } | Body::InstallSnapshot(_) => {
                self.sent_seqs[to].push(message.header.seq);
                message.header.seq = self.sent_seqs[to].len() as u64;
            }
            Body::Pong { heard_ago, .. } | Body::VoteResponse { heard_ago, .. } => {
                if let Some(ago) = heard_ago {
                    *ago = if *ago >= TIMEOUT {
                        TIMEOUT
                    } else {
                        Duration::ZERO
                    };
                }
            }
            _ => {}
        }
        message
    }
}

fn write(n: u32) -> Input {
    Input::Write {
        request: RequestId(u64::from(n)),
        key: Key::new("x"),
        change: WriteOp::Put(Value::string(&n.to_string())),
        preconditions: None,
    }
}

impl StepResult {
    fn of(replica: Replica) -> StepResult {
        StepResult {
            replica,
            sent: Vec::new(),
            events: Vec::new(),
            done: Vec::new(),
            records: Vec::new(),
        }
    }

    fn step(&mut self, input: Input) {
        let Some(node) = self.replica.node.as_mut() else {
            return;
        };
        let led = node.is_leader().then(|| node.term());
        let output = node.step(self.replica.now, input);
        if node.is_leader() && led != Some(node.term()) {
            self.replica.forget_sent_seqs();
        }

        let (records, effects) = driver::begin(output, self);
        self.replica.disk.persist(&records);
        self.records.extend(records);
        effects.release(self);
    }
}

impl Host for StepResult {
    fn send(&mut self, to: NodeId, mut message: Message) {
        // Fingerprints leave out what a node knows of its cluster, so that must have no effect on other nodes.
        message.header.cluster = None;
        message.header.expects_data = false;

        let known = to.number().filter(|to| *to <= self.replica.sent_seqs.len());
        if let Some(to) = known.map(|number| number - 1) {
            self.sent.push(Envelope {
                from: self.replica.at,
                to,
                message: self.replica.with_receivers_seq(to, message),
            });
        }
    }

    fn reply(&mut self, _: RequestId, reply: Reply) {
        if let Reply::Applied { version, .. } = reply {
            self.done.push(version);
        }
    }

    fn report(&mut self, event: Event) {
        self.events.push(event);
    }
}

impl Fingerprinted for Replica {
    fn sketch(&self, sketch: &mut Sketch<'_>) {
        sketch.nth(self.at);
        sketch.disk(&self.disk.durable_state());
        sketch.number(self.disk.durable_commit());

        let count = |to: &NodeId, seq: u64| {
            to.number()
                .map_or(0, |number| self.receivers_seq(number - 1, seq))
        };
        sketch.maybe(self.node.as_ref(), |sketch, node| {
            node.sketch(self.now, &count, sketch);

            // The next sequence number at each receiver.
            if node.is_leader() {
                let lengths = self.sent_seqs.iter().map(Vec::len);
                let mut by_new_name = Vec::from_iter(sketch.names().iter().copied().zip(lengths));
                by_new_name.sort_unstable();

                for (_, sent) in by_new_name {
                    sketch.number(sent as u64);
                }
            }
        });
    }
}

/// The configuration of each node, and the deliberate bug of their disks.
#[derive(Debug)]
pub(super) struct NodeConfigs {
    pub(super) configs: Vec<Config>,
    pub(super) injected_bug: Option<InjectedBug>,
}

impl NodeConfigs {
    pub(super) fn new(bounds: &Bounds) -> NodeConfigs {
        let ids: Vec<NodeId> = (1..=bounds.nodes).map(NodeId::nth).collect();
        let config = |id: &NodeId| Config {
            mode: bounds.mode,
            raft_options: bounds.raft_options,
            election_timeout: TIMEOUT,
            write_timeout: TIMEOUT * 1000,
            snapshot_every: bounds.snapshot_every,
            ..Config::new(id.clone(), ids.clone())
        };
        NodeConfigs {
            configs: ids.iter().map(config).collect(),
            injected_bug: bounds.injected_bug,
        }
    }

    pub(super) fn id(&self, at: usize) -> NodeId {
        self.configs[at].id.clone()
    }

    pub(super) fn nodes(&self) -> usize {
        self.configs.len()
    }

    pub(super) fn missing_rules(&self) -> MissingRules {
        self.configs[0].raft_options.missing_rules
    }

    pub(super) fn election(&self) -> Election {
        self.configs[0].mode.election
    }
}

/// Something that happens to one node.
#[derive(Debug, Clone, Copy)]
pub(super) enum NodeEvent<'a> {
    /// A message arrives. `late`: the node has heard no leader for an election timeout, and has not started an election
    /// yet.
    Arrival {
        envelope: &'a Envelope,
        late: bool,
    },
    /// A message arrives, and the node crashes during the resulting disk write. It starts again with the first `kept`
    /// records.
    Tear {
        envelope: &'a Envelope,
        late: bool,
        kept: usize,
    },
    /// The port of a peer refused a message of this kind.
    Refusal(usize, MessageKind),
    /// Its timeout ends: it starts an election, or repeats it. A leader that heard no majority steps down.
    Timeout,
    /// A heartbeat interval passes. Only for a leader.
    Heartbeat,
    /// A client writes this value.
    Write(u32),
    /// A leader sends the entry of a write, crashes before its disk has it, and starts again.
    InterruptedWrite(u32),
    /// It stops, and loses what is not on its disk.
    Crash,
    Start,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Mode;

    /// Elects the first of two nodes, and delivers all messages.
    fn elected(node_configs: &NodeConfigs) -> Replica {
        let mut replicas = [0, 1].map(|at| Replica::new(at, node_configs));
        let timed_out = replicas[0].result_of(NodeEvent::Timeout, node_configs);
        replicas[0] = timed_out.replica;
        let mut wire = std::collections::VecDeque::from(timed_out.sent);
        while let Some(envelope) = &wire.pop_front() {
            let arrival = NodeEvent::Arrival {
                envelope,
                late: false,
            };
            let result = replicas[envelope.to].result_of(arrival, node_configs);
            replicas[envelope.to] = result.replica;
            wire.extend(result.sent);
        }
        assert!(replicas[0].leads());
        replicas[0].clone()
    }

    #[test]
    fn interrupted_write_is_on_the_wire_and_not_on_the_disk_of_the_leader() {
        for mode in [Mode::RAFT, Mode::default()] {
            let bounds = Bounds {
                nodes: 2,
                ..Bounds::of(mode)
            };
            let node_configs = NodeConfigs::new(&bounds);
            let leader = elected(&node_configs);
            let result = leader.result_of(NodeEvent::InterruptedWrite(1), &node_configs);
            let has_entry = |envelope: &Envelope| match &envelope.message.body {
                Body::Append { entries, .. } => entries.len() == 1,
                _ => false,
            };
            assert_eq!(result.sent.iter().any(has_entry), mode == Mode::RAFT);
            assert_eq!(result.replica.leads(), mode != Mode::RAFT);
            assert_eq!(result.replica.disk.last_index(), leader.disk.last_index());
        }
    }
}
