//! A simulated node with its disk, clock and inbox. It does what the task of a live node does
//! (`hosts/tasks/node_task.rs`), in *turns*:
//!
//! ```text
//! waiting inputs ─▶ expired timers ─▶ one disk write ─▶ messages, replies and events
//! ```
//!
//! Stepping the node takes no virtual time, but the disk write may. The effects of the turn then wait for
//! [`SimEvent::Written`], except as [`driver`] says. Inputs that arrive during a write or a pause wait in the inbox.
//! `lifecycle.rs` starts, kills and resumes the node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::base::event::Event;
use crate::base::types::{Config, Index, NodeId, Time};
use crate::base::value::Key;
use crate::model::faults::clock::Clock;
use crate::model::plan::NodeIndex;
use crate::replica::disk::Disk;
use crate::replica::driver::{self, Effects, Host};
use crate::replica::kv::{Preconditions, ReadView, VersionedValue};
use crate::replica::protocol::{
    Body, Input, MemberChange, Message, MessageKind, Node, Output, Reply, RequestId, WalOp, WriteOp,
};
use crate::sim::clients::Requester;
use crate::sim::disk::{SimDisk, bytes_of};
use crate::sim::node_invariants::{VoteCheck, judge_sends};
use crate::sim::queue::Nanos;
use crate::sim::rejoin_invariants::{Cause, RejoinCheck};
use crate::sim::stats::Coverage;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::{Envelope, SimEvent, World};

/// The most inputs in one batch, as in a live node.
const BATCH: usize = 256;

/// The most inputs that may wait during a write or a pause. Further ones are lost.
const INBOX: usize = 512;

/// The salt of [`World::draw`] for the jitter of a disk write.
const DISK_JITTER_SALT: u64 = 0x0d15_c000;

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) disk: SimDisk,
    /// `None`: the node is dead.
    pub(super) node: Option<Node>,
    /// How often the node has started. An event that was scheduled before the last start is outdated.
    pub(super) start_count: u32,
    pub(super) started_at: Nanos,
    pub(super) clock: Clock,
    /// The leader that it followed before its present turn, or its own id if it led.
    pub(super) leader_before: Option<NodeId>,
    /// It is no member any more and never starts again.
    pub(super) is_removed: bool,
    pub(super) is_paused: bool,
    /// It loses power during its next write, unless the fault is healed before.
    pub(super) crashes_in_next_write: bool,
    /// Its disk failed. It does nothing until it is restarted.
    pub(super) has_failed: bool,
    /// How much longer its disk writes take, because of a fault.
    pub(super) extra_disk_delay: Nanos,
    pub(super) writing: Option<PendingDiskWrite>,
    /// It sent entries of its last disk write to followers before they were on its own disk.
    pub(super) has_sent_early: bool,
    /// Its disk write is complete, but it is paused and has not noticed.
    pub(super) is_written: bool,
    /// What readers see during a disk write: the store before it.
    pub(super) visible_view: Option<ReadView>,
    /// The store before the last turn that changed it, with its epoch and applied index.
    pub(super) previous_view: Option<((u64, Index), ReadView)>,
    pub(super) inbox: VecDeque<NodeInput>,
    /// The next wake-up; `Nanos::MAX`: none.
    pub(super) wake_at: Nanos,
    pub(super) pending: BTreeMap<RequestId, PendingRequest>,
    next_request: u64,
    /// How many of its disk writes have taken time.
    pub(super) writes: u64,
    pub(super) rejoin_check: RejoinCheck,
}

#[derive(Debug)]
pub(super) struct PendingRequest {
    pub(super) requester: Requester,
    /// When the node received it.
    pub(super) since: Nanos,
    /// How many entries were committed then, as far as any node knew.
    pub(super) committed: Index,
}

/// A disk write in progress, and the effects that wait for it.
#[derive(Debug)]
pub(super) struct PendingDiskWrite {
    pub(super) records: Vec<WalOp>,
    pub(super) effects: Effects,
}

impl Replica {
    pub(super) fn new(config: Config, disk: SimDisk, now: Nanos) -> Replica {
        Replica {
            id: config.id.clone(),
            disk,
            config,
            node: None,
            start_count: 0,
            started_at: now,
            clock: Clock::true_from(now),
            leader_before: None,
            is_removed: false,
            is_paused: false,
            crashes_in_next_write: false,
            has_failed: false,
            extra_disk_delay: 0,
            writing: None,
            has_sent_early: false,
            is_written: false,
            visible_view: None,
            previous_view: None,
            inbox: VecDeque::new(),
            wake_at: Nanos::MAX,
            pending: BTreeMap::new(),
            next_request: 0,
            writes: 0,
            rejoin_check: RejoinCheck::default(),
        }
    }

    /// Whether its port answers.
    pub(super) fn is_up(&self) -> bool {
        self.node.is_some()
    }

    /// Whether it runs, is not paused, and its disk works.
    pub(super) fn is_healthy(&self) -> bool {
        self.node.is_some() && !self.is_paused && !self.has_failed
    }

    /// Whether it can take a turn now.
    fn is_ready(&self) -> bool {
        self.is_healthy() && self.writing.is_none()
    }

    /// Returns what a reader sees.
    pub(super) fn find(&self, key: &Key) -> Option<&VersionedValue> {
        match &self.visible_view {
            Some(shown) => shown.find(key),
            None => self.node.as_ref()?.store().find(key),
        }
    }

    /// Saves what readers see, unless it is still the same.
    fn remember_view(&mut self) {
        let Some(node) = &self.node else {
            return;
        };
        let version = (node.store_epoch(), node.applied_index());
        let is_saved = matches!(&self.previous_view, Some((saved, _)) if *saved == version);
        if !is_saved {
            self.previous_view = Some((version, node.store().read_view()));
        }
    }

    /// Gives a request its id.
    fn add_pending(&mut self, pending: PendingRequest) -> RequestId {
        self.next_request += 1;
        let request = RequestId(self.next_request);
        self.pending.insert(request, pending);
        request
    }
}

/// What the steps of one turn have produced so far.
struct Turn {
    /// The time on the node's clock.
    time: Time,
    output: Output,
    /// A bit for each node from which a response has arrived.
    responders: u16,
    /// The first invariant that a step has violated, and how.
    violation: Option<(&'static str, &'static str)>,
}

impl Turn {
    /// Steps the node of `replica`, and checks what it sends.
    #[inline]
    fn step(&mut self, replica: &mut Replica, input: Input) {
        let Some(node) = &mut replica.node else {
            return;
        };

        // These checks compare the node before and after the step.
        let vote_check = VoteCheck::of(node, self.time, &input);
        let cause = Cause::of(node, &input);

        let earlier = self.output.messages.len();
        node.step_into(self.time, input, &mut self.output);
        let sent = &self.output.messages[earlier..];

        let of_vote = vote_check.and_then(|check| check.judge(node, sent));
        let of_rejoin = replica
            .rejoin_check
            .judge(node, self.time, &cause, sent)
            .err();
        let violation = of_vote.or_else(|| judge_sends(node, sent)).or(of_rejoin);
        self.violation = self.violation.or(violation);
    }
}

impl World {
    pub(super) fn replica(&self, node_index: NodeIndex) -> &Replica {
        &self.replicas[node_index as usize]
    }

    pub(super) fn replica_mut(&mut self, node_index: NodeIndex) -> &mut Replica {
        &mut self.replicas[node_index as usize]
    }

    /// Delivers an input to a running node.
    pub(super) fn deliver_input(&mut self, node_index: NodeIndex, input: NodeInput) {
        let replica = self.replica_mut(node_index);
        let must_wait = replica.is_paused || replica.writing.is_some();

        if replica.has_failed || (must_wait && replica.inbox.len() >= INBOX) {
            self.refuse(input);
        } else if must_wait {
            replica.inbox.push_back(input);
        } else {
            self.run_turn(node_index, Some(input));
        }
    }

    /// Drops an input. A client learns that its connection broke.
    pub(super) fn refuse(&mut self, input: NodeInput) {
        if let NodeInput::Request(requester, _) = input {
            self.connection_broken(requester);
        }
    }

    /// Runs one turn, which is what a live node does with one batch. `first` comes before the inputs in the inbox.
    pub(super) fn run_turn(&mut self, node_index: NodeIndex, first: Option<NodeInput>) {
        self.check_waiting(node_index);
        if !self.replica(node_index).is_ready() {
            return;
        }

        let mut turn = self.begin_turn(node_index);
        self.step_inputs(node_index, first, &mut turn);
        self.step_timers(node_index, &mut turn);

        if let Some((invariant, what)) = turn.violation {
            let id = &self.ids[node_index as usize];
            self.fail(invariant, format!("{id} {what}"));
        }
        self.check_copies(node_index, turn.responders);

        self.persist_then_perform(node_index, turn.output);
        self.schedule_wake(node_index);
        self.trace_view(node_index);
    }

    #[inline]
    fn begin_turn(&mut self, node_index: NodeIndex) -> Turn {
        // Until the write of this turn is complete, readers must see the store from before it.
        if self.disk_takes_time(node_index) {
            self.replica_mut(node_index).remember_view();
        }

        let replica = &mut self.replicas[node_index as usize];
        replica.leader_before = replica.node.as_ref().and_then(Node::leader).cloned();

        // Only a recording reads the notes of a node.
        if self.traces_views
            && let Some(node) = &mut replica.node
        {
            node.begin_notes();
        }

        Turn {
            time: replica.clock.time(self.now),
            output: self.outputs.pop().unwrap_or_default(),
            responders: 0,
            violation: None,
        }
    }

    #[inline]
    fn step_inputs(
        &mut self,
        node_index: NodeIndex,
        mut first: Option<NodeInput>,
        turn: &mut Turn,
    ) {
        let committed = self.checker.history.committed.len() as Index;
        let replica = &mut self.replicas[node_index as usize];

        for _ in 0..BATCH {
            let Some(input) = first.take().or_else(|| replica.inbox.pop_front()) else {
                break;
            };
            if let NodeInput::Message(envelope) = &input
                && envelope.message.is_answer()
            {
                turn.responders |= 1 << envelope.from;
            }

            let input = input_of(replica, &self.ids, input, self.now, committed);
            turn.step(replica, input);
        }
    }

    #[inline]
    fn step_timers(&mut self, node_index: NodeIndex, turn: &mut Turn) {
        let replica = &mut self.replicas[node_index as usize];
        let Some(node) = &replica.node else {
            return;
        };

        for input in node.due(turn.time) {
            if matches!(input, Input::Suspended) {
                self.stats.cover(Coverage::Resumed);
            }
            turn.step(replica, input);
        }
    }

    fn disk_takes_time(&self, node_index: NodeIndex) -> bool {
        self.plan.scale.disk > 0 || self.replica(node_index).extra_disk_delay > 0
    }

    /// Writes what the output requires to the disk, and then performs its effects.
    fn persist_then_perform(&mut self, node_index: NodeIndex, output: Output) {
        for record in &output.persist {
            self.check_wal_op(node_index, record);
        }
        for event in &output.events {
            if let Event::TailTruncated { discarded, .. } = event {
                self.record_loss(discarded);
            }
        }

        let (records, mut effects) = driver::begin(output, &mut self.host(node_index));
        self.check_progress(node_index);
        if records.is_empty() {
            return self.release(node_index, effects);
        }

        let appends = effects.take_appends(self.plan.mode, &records);
        self.send_early(node_index, appends);

        if self.disk_takes_time(node_index) && self.replica(node_index).disk.blocks(&records) {
            self.begin_write(node_index, PendingDiskWrite { records, effects });
        } else {
            self.write_and_release(node_index, &records, effects);
        }
    }

    /// Sends the appends that a leader may send in parallel with its own disk write.
    #[inline]
    fn send_early(&mut self, node_index: NodeIndex, appends: Vec<(NodeId, Message)>) {
        let replica = self.replica_mut(node_index);
        let synced = replica.disk.synced().last_index();
        replica.has_sent_early = appends
            .iter()
            .any(|(_, append)| has_entry_after(append, synced));

        for (to, append) in appends {
            self.send(node_index, &to, append);
        }
    }

    /// Schedules the end of a write that takes time, and a power cut in its middle if a fault has asked for one.
    fn begin_write(&mut self, node_index: NodeIndex, write: PendingDiskWrite) {
        self.replica_mut(node_index).writes += 1;
        let takes = self.write_duration(node_index, &write.records);

        let replica = &mut self.replicas[node_index as usize];
        replica.visible_view = replica.previous_view.as_ref().map(|(_, view)| view.clone());
        replica.writing = Some(write);

        let start_count = replica.start_count;
        let written = SimEvent::Written {
            node_index,
            start_count,
        };
        self.queue.push(self.now + takes, written);

        if replica.crashes_in_next_write {
            let power_cut = SimEvent::PowerCut {
                node_index,
                start_count,
            };
            self.queue.push(self.now + takes / 2, power_cut);
        }
    }

    fn write_duration(&self, node_index: NodeIndex, records: &[WalOp]) -> Nanos {
        let scale = &self.plan.scale;
        let replica = self.replica(node_index);

        let drawn = self.draw(node_index, DISK_JITTER_SALT + replica.writes);
        let jitter = drawn % (scale.disk_jitter * 1000 + 1);

        // A rate of 0 means no limit.
        let transfer = match scale.disk_rate {
            0 => 0,
            bytes_per_second => bytes_of(records) * 1_000_000_000 / bytes_per_second,
        };

        scale.disk * 1000 + jitter + transfer + replica.extra_disk_delay
    }

    /// Continues after a disk write.
    pub(super) fn written(&mut self, node_index: NodeIndex, start_count: u32) {
        let replica = self.replica_mut(node_index);
        if replica.start_count != start_count {
            return;
        }
        if replica.is_paused {
            replica.is_written = true;
            return;
        }

        let Some(PendingDiskWrite { records, effects }) = replica.writing.take() else {
            return;
        };
        replica.visible_view = None;
        self.write_and_release(node_index, &records, effects);
        self.run_turn(node_index, None);
    }

    /// Puts `records` on the disk, and performs `effects` if that succeeds.
    pub(super) fn write_and_release(
        &mut self,
        node_index: NodeIndex,
        records: &[WalOp],
        effects: Effects,
    ) {
        let replica = self.replica_mut(node_index);
        match replica.disk.write(records) {
            Ok(()) => {
                self.record_written(node_index, records);
                self.check_disk(node_index);
                self.trace(node_index, || TraceEventKind::Persisted(records.to_vec()));
                self.release(node_index, effects);
            }
            Err(_) => self.stop_after_disk_error(node_index, records),
        }
    }

    /// Stops a node whose write failed. Its messages and replies never leave, because the records may not be on disk.
    fn stop_after_disk_error(&mut self, node_index: NodeIndex, records: &[WalOp]) {
        self.replica_mut(node_index).has_failed = true;
        self.record_torn_write(node_index, records);
        self.stats.cover(Coverage::SyncFailed);
        self.trace(node_index, || TraceEventKind::DiskFailed);
        self.disconnect_clients(node_index);
    }

    fn release(&mut self, node_index: NodeIndex, effects: Effects) {
        let emptied = effects.release(&mut self.host(node_index));
        self.outputs.push(emptied);
    }

    fn host(&mut self, node_index: NodeIndex) -> ReplicaHost<'_> {
        ReplicaHost {
            world: self,
            node_index,
        }
    }

    /// Returns when the node's next timer expires.
    pub(super) fn deadline(&self, node_index: NodeIndex) -> Option<Nanos> {
        let replica = self.replica(node_index);
        let due = replica.node.as_ref()?.next_deadline()?;
        Some(replica.clock.when_shows(due))
    }

    /// Schedules a wake-up for the node's next timer.
    fn schedule_wake(&mut self, node_index: NodeIndex) {
        if !self.replica(node_index).is_ready() {
            return;
        }
        let Some(deadline) = self.deadline(node_index) else {
            return;
        };

        // An earlier wake-up stays in the queue, and schedules the next one itself.
        let at = deadline.max(self.now);
        let replica = self.replica_mut(node_index);
        if at < replica.wake_at {
            replica.wake_at = at;
            self.queue.push(at, SimEvent::Wake(node_index));
        }
    }

    /// Computes the next wake-up again, after a change of the node's clock.
    pub(super) fn reschedule_wake(&mut self, node_index: NodeIndex) {
        self.replica_mut(node_index).wake_at = Nanos::MAX;
        self.schedule_wake(node_index);
        // The true time of its election timeout has changed, too.
        self.trace_view(node_index);
    }

    /// Handles a wake-up. Returns false if it is outdated.
    pub(super) fn wake(&mut self, node_index: NodeIndex) -> bool {
        let now = self.now;
        let replica = self.replica_mut(node_index);
        if replica.wake_at != now {
            return false;
        }
        replica.wake_at = Nanos::MAX;

        let deadline = replica.node.as_ref().and_then(Node::next_deadline);
        if deadline.is_some_and(|deadline| deadline <= replica.clock.time(now)) {
            self.run_turn(node_index, None);
        } else {
            self.schedule_wake(node_index);
        }
        true
    }
}

fn has_entry_after(message: &Message, index: Index) -> bool {
    let Body::Append { entries, .. } = &message.body else {
        return false;
    };

    entries.last().is_some_and(|entry| entry.id.index > index)
}

/// Performs the effects of one node's output.
struct ReplicaHost<'a> {
    world: &'a mut World,
    node_index: NodeIndex,
}

impl Host for ReplicaHost<'_> {
    fn send(&mut self, to: NodeId, message: Message) {
        self.world.send(self.node_index, &to, message);
    }

    fn reply(&mut self, request: RequestId, reply: Reply) {
        let node_index = self.node_index;
        if let Some(pending) = self.world.replica_mut(node_index).pending.remove(&request) {
            self.world.check_reply(node_index, &pending, &reply);
            self.world.on_reply(node_index, pending.requester, reply);
        }
    }

    fn report(&mut self, event: Event) {
        self.world.report(self.node_index, event);
    }
}

/// An [`Input`] of the protocol, as it waits in an inbox.
#[derive(Debug)]
pub(super) enum NodeInput {
    Start {
        new_cluster: bool,
    },
    Message(Box<Envelope>),
    ConnectionRefused {
        peer: NodeIndex,
        message: MessageKind,
    },
    Request(Requester, NodeRequest),
}

/// A request that has no id yet.
#[derive(Debug, Clone)]
pub(super) enum NodeRequest {
    Write {
        key: Key,
        change: WriteOp,
        preconditions: Option<Arc<Preconditions>>,
    },
    Read,
    ChangeMembership(MemberChange),
    TransferLeadership(Option<NodeId>),
}

impl NodeRequest {
    fn input(self, request: RequestId) -> Input {
        match self {
            NodeRequest::Write {
                key,
                change,
                preconditions,
            } => Input::Write {
                request,
                key,
                change,
                preconditions,
            },
            NodeRequest::Read => Input::Read { request },
            NodeRequest::ChangeMembership(change) => Input::ChangeMembership { request, change },
            NodeRequest::TransferLeadership(to) => Input::TransferLeadership { request, to },
        }
    }
}

/// Converts an input for the node. A request gets its id, and becomes a [`PendingRequest`] with `since` and
/// `committed`.
#[inline]
fn input_of(
    replica: &mut Replica,
    ids: &[NodeId],
    input: NodeInput,
    since: Nanos,
    committed: Index,
) -> Input {
    match input {
        NodeInput::Start { new_cluster } => Input::Start { new_cluster },
        NodeInput::Message(envelope) => Input::Message {
            from: ids[envelope.from as usize].clone(),
            message: envelope.message,
        },
        NodeInput::ConnectionRefused { peer, message } => Input::ConnectionRefused {
            peer: ids[peer as usize].clone(),
            message,
        },
        NodeInput::Request(requester, request) => {
            let id = replica.add_pending(PendingRequest {
                requester,
                since,
                committed,
            });
            request.input(id)
        }
    }
}
