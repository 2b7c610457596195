//! A simulated node with its disk, clock and inbox. It does what the task of a live node does
//! (`hosts/tasks/node_task.rs`): it steps the node with all waiting inputs, persists the results in one write, and
//! sends messages and replies only when that write is complete, except as [`driver`] says. Inputs
//! that arrive during a write or a pause wait.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::base::event::Event;
use crate::base::types::{Config, DiskId, Index, NodeId, Time};
use crate::base::value::Key;
use crate::model::faults::clock::Clock;
use crate::model::plan::NodeIndex;
use crate::replica::disk::Disk;
use crate::replica::driver::{self, Effects, Host};
use crate::replica::kv::{Preconditions, ReadView, VersionedValue};
use crate::replica::protocol::{
    Body, DurableState, Input, MemberChange, Message, MessageKind, Node, Output, Reply, RequestId,
    WalOp, WriteOp,
};
use crate::sim::clients::Requester;
use crate::sim::disk::{SimDisk, Tear, bytes_of, count_frames};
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

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) disk: SimDisk,
    /// `None`: the node is dead.
    pub(super) node: Option<Node>,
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
    /// Entries of its last disk write left before that began.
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
        if self
            .previous_view
            .as_ref()
            .is_none_or(|(then, _)| *then != version)
        {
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
        if replica.has_failed {
            return self.refuse(input);
        }
        if replica.is_paused || replica.writing.is_some() {
            match replica.inbox.len() < INBOX {
                true => replica.inbox.push_back(input),
                false => self.refuse(input),
            }
            return;
        }
        self.run_turn(node_index, Some(input));
    }

    /// Drops an input. A client learns that its connection broke.
    pub(super) fn refuse(&mut self, input: NodeInput) {
        if let NodeInput::Request(requester, _) = input {
            self.connection_broken(requester);
        }
    }

    /// Runs one turn, which is what a live node does with one batch: first the waiting inputs, then expired timers,
    /// then the disk write.
    fn run_turn(&mut self, node_index: NodeIndex, first: Option<NodeInput>) {
        let now = self.now;
        self.check_waiting(node_index);
        let keeps_view = self.disk_takes_time(node_index);
        let committed = self.checker.history.committed.len() as Index;
        let replica = &mut self.replicas[node_index as usize];
        if replica.node.is_none()
            || replica.has_failed
            || replica.is_paused
            || replica.writing.is_some()
        {
            return;
        }
        if keeps_view {
            replica.remember_view();
        }
        if self.data_slot.is_some()
            && let Some(node) = &mut replica.node
        {
            node.begin_notes();
        }
        replica.leader_before = replica.node.as_ref().and_then(Node::leader).cloned();
        let time = replica.clock.time(now);
        let mut output = self.outputs.pop().unwrap_or_default();
        let (mut next, mut broken, mut heard) = (first, None, 0);
        for _ in 0..BATCH {
            let Some(input) = next.take().or_else(|| replica.inbox.pop_front()) else {
                break;
            };
            if let NodeInput::Message(envelope) = &input
                && envelope.message.is_answer()
            {
                heard |= 1 << envelope.from;
            }
            let input = input_of(replica, &self.ids, input, (now, committed));
            broken = broken.or(step(replica, time, input, &mut output));
        }
        if let Some(due) = replica.node.as_ref().map(|node| node.due(time)) {
            for input in due {
                if matches!(input, Input::Suspended) {
                    self.stats.cover(Coverage::Resumed);
                }
                broken = broken.or(step(replica, time, input, &mut output));
            }
        }
        if let Some((invariant, what)) = broken {
            self.fail(
                invariant,
                format!("{} {what}", self.ids[node_index as usize]),
            );
        }
        self.check_copies(node_index, heard);
        self.persist_then_perform(node_index, output, keeps_view);
        self.schedule_wake(node_index);
        self.trace_view(node_index);
    }

    fn disk_takes_time(&self, node_index: NodeIndex) -> bool {
        self.plan.scale.disk > 0 || self.replica(node_index).extra_disk_delay > 0
    }

    /// Writes what the output requires to the disk, and then performs its effects.
    fn persist_then_perform(&mut self, node_index: NodeIndex, output: Output, takes_time: bool) {
        for record in &output.persist {
            self.check_wal_op(node_index, record);
        }
        for event in &output.events {
            if let Event::TailTruncated { discarded, .. } = event {
                self.record_loss(discarded);
            }
        }
        let (records, mut effects) = driver::begin(
            output,
            &mut ReplicaHost {
                world: self,
                node_index,
            },
        );
        self.check_progress(node_index);
        if records.is_empty() {
            return self.release(node_index, effects);
        }
        let appends = effects.take_appends(self.plan.mode, &records);
        let replica = self.replica_mut(node_index);
        let synced = replica.disk.synced().last_index();
        replica.has_sent_early = appends.iter().any(|(_, append)| {
            matches!(&append.body, Body::Append { entries, .. }
                if entries.last().is_some_and(|entry| entry.id.index > synced))
        });
        for (to, append) in appends {
            self.send(node_index, &to, append);
        }
        let scale = self.plan.scale;
        let replica = self.replica_mut(node_index);
        if !takes_time || !replica.disk.blocks(&records) {
            return self.write_and_release(node_index, &records, effects);
        }
        replica.visible_view = replica.previous_view.as_ref().map(|(_, view)| view.clone());
        replica.writes += 1;
        let bytes = match scale.disk_rate {
            0 => 0,
            rate => bytes_of(&records) * 1_000_000_000 / rate,
        };
        replica.writing = Some(PendingDiskWrite { records, effects });
        let (nth, start_count, slow) = (
            replica.writes,
            replica.start_count,
            replica.extra_disk_delay,
        );
        let drawn = self.draw(node_index, 0x0d15_c000 + nth) % (scale.disk_jitter * 1000 + 1);
        let takes = scale.disk * 1000 + drawn + slow + bytes;
        self.queue.push(
            self.now + takes,
            SimEvent::Written {
                node_index,
                start_count,
            },
        );
        if self.replica(node_index).crashes_in_next_write {
            self.queue.push(
                self.now + takes / 2,
                SimEvent::PowerCut {
                    node_index,
                    start_count,
                },
            );
        }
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

    fn write_and_release(&mut self, node_index: NodeIndex, records: &[WalOp], effects: Effects) {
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
        let emptied = effects.release(&mut ReplicaHost {
            world: self,
            node_index,
        });
        self.outputs.push(emptied);
    }

    /// Returns when the node's next timer expires.
    pub(super) fn deadline(&self, node_index: NodeIndex) -> Option<Nanos> {
        let replica = self.replica(node_index);
        let due = replica.node.as_ref()?.next_deadline()?;
        Some(replica.clock.when_shows(due))
    }

    /// Schedules a wake-up for the node's next timer.
    fn schedule_wake(&mut self, node_index: NodeIndex) {
        let now = self.now;
        let replica = &mut self.replicas[node_index as usize];
        if replica.is_paused || replica.has_failed || replica.writing.is_some() {
            return;
        }
        let Some(due) = replica.node.as_ref().and_then(Node::next_deadline) else {
            return;
        };
        let at = replica.clock.when_shows(due).max(now);
        if at < replica.wake_at {
            replica.wake_at = at;
            self.queue.push(at, SimEvent::Wake(node_index));
        }
    }

    /// Handles a wake-up. Returns false if it is outdated.
    pub(super) fn wake(&mut self, node_index: NodeIndex) -> bool {
        let now = self.now;
        let replica = self.replica_mut(node_index);
        if replica.wake_at != now {
            return false;
        }
        replica.wake_at = Nanos::MAX;
        let time = replica.clock.time(now);
        let is_due = |node: &Node| node.next_deadline().is_some_and(|due| due <= time);
        match replica.node.as_ref().is_some_and(is_due) {
            true => self.run_turn(node_index, None),
            false => self.schedule_wake(node_index),
        }
        true
    }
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

/// Steps a node. Returns the invariant that it violates, if any, and how.
#[inline]
fn step(
    replica: &mut Replica,
    time: Time,
    input: Input,
    output: &mut Output,
) -> Option<(&'static str, &'static str)> {
    let node = replica.node.as_mut()?;
    let vote_check = VoteCheck::of(node, time, &input);
    let cause = Cause::of(node, &input);
    let earlier = output.messages.len();
    node.step_into(time, input, output);
    let sent = &output.messages[earlier..];
    let broken = vote_check.and_then(|check| check.judge(node, sent));
    let rejoin = replica.rejoin_check.judge(node, time, &cause, sent);
    broken.or_else(|| judge_sends(node, sent)).or(rejoin.err())
}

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

/// Converts an input for the node. A request gets its id.
#[inline]
fn input_of(
    replica: &mut Replica,
    ids: &[NodeId],
    input: NodeInput,
    (since, committed): (Nanos, Index),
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

impl World {
    /// Starts a node on its disk. A damaged disk is replaced by an empty one.
    pub(super) fn start(&mut self, node_index: NodeIndex, new_cluster: bool) {
        if self.replica(node_index).is_up() || self.replica(node_index).is_removed {
            return;
        }
        let recovered = match self.replica_mut(node_index).disk.recover() {
            Ok(recovered) => recovered,
            Err(_) if self.replica(node_index).disk.is_damaged => self.replace_disk(node_index),
            Err(error) => {
                let what = format!(
                    "{} cannot read its disk: {error}",
                    self.ids[node_index as usize]
                );
                return self.fail("what was written must be readable", what);
            }
        };
        self.begin_rejoin_check(node_index, recovered.recovering);
        let now = self.now;
        let replica = self.replica_mut(node_index);
        (replica.start_count, replica.started_at) = (replica.start_count + 1, now);
        let salt = 0x5eed_0000 + u64::from(replica.start_count);
        let seed = self.draw(node_index, salt);
        let replica = self.replica_mut(node_index);
        (replica.has_failed, replica.is_paused, replica.wake_at) = (false, false, Nanos::MAX);
        replica.node = Some(Node::new(replica.config.clone(), recovered, seed));
        replica.previous_view = None;
        self.record_start(node_index);
        self.trace(node_index, || TraceEventKind::Started);
        self.run_turn(node_index, Some(NodeInput::Start { new_cluster }));
    }

    fn replace_disk(&mut self, node_index: NodeIndex) -> DurableState {
        let disk_id = self.lose_disk(node_index);
        // A cluster that began with one node may have grown.
        let recovering = self.replicas.len() > 1;
        let disk = &mut self.replica_mut(node_index).disk;
        // Wiping and reading a simulated disk cannot fail.
        let emptied = disk.wipe(disk_id, recovering).and_then(|()| disk.recover());
        emptied.unwrap_or_default()
    }

    /// Gives a dead node a disk that tells neither of an earlier one nor of a cluster.
    pub(super) fn replace_disk_unmarked(&mut self, node_index: NodeIndex) {
        let disk = SimDisk::new(self.lose_disk(node_index), self.plan.scale.has_files);
        self.replica_mut(node_index).disk = disk;
    }

    /// Records the loss of a node's disk, and returns the id of its next one.
    fn lose_disk(&mut self, node_index: NodeIndex) -> DiskId {
        self.record_wipe(node_index);
        self.stats.cover(Coverage::DiskLost);
        self.trace(node_index, || TraceEventKind::DiskLost);
        let start_count = u64::from(self.replica(node_index).start_count);
        DiskId(self.draw(node_index, 0xb007 + start_count) >> 11)
    }

    /// Kills a node: its port refuses connections from now on. With `power` it loses power, which tears an unfinished
    /// write and loses unsynced data.
    pub(super) fn kill(&mut self, node_index: NodeIndex, power: bool) {
        let salt = 0x7ea5 + self.replica(node_index).writes;
        let drawn = self.draw(node_index, salt);
        let replica = self.replica_mut(node_index);
        if replica.node.is_none() {
            return;
        }
        if let Some(PendingDiskWrite { records, effects }) = replica.writing.take() {
            replica.visible_view = None;
            if power {
                // Any part of the write may be on the disk. No promise relies on it yet.
                let frames = count_frames(&records) as u64;
                let whole = (drawn % (frames + 1)) as usize;
                let tear = Tear {
                    bytes: drawn >> 32,
                    has_grown: drawn & (1 << 31) != 0,
                };
                let kept = replica.disk.tear(&records, whole, tear);
                self.stats.cover(Coverage::TornWrite);
                self.trace(node_index, || {
                    TraceEventKind::Persisted(records[..kept].to_vec())
                });
                self.record_written(node_index, &records[..kept]);
                self.record_torn_write(node_index, &records);
            } else {
                // The node dies right after its write.
                self.write_and_release(node_index, &records, effects);
            }
        }
        let replica = self.replica_mut(node_index);
        replica.node = None;
        replica.wake_at = Nanos::MAX;
        (replica.is_paused, replica.has_failed, replica.is_written) = (false, false, false);
        replica.crashes_in_next_write = false;
        if power {
            replica.disk.lose_unsynced();
        }
        self.disconnect_clients(node_index);
        self.stats.cover(if power {
            Coverage::PowerCut
        } else {
            Coverage::Killed
        });
        self.trace(node_index, || TraceEventKind::Died { power });
    }

    /// Breaks the connections of all clients that wait for the node.
    fn disconnect_clients(&mut self, node_index: NodeIndex) {
        let replica = self.replica_mut(node_index);
        let pending = std::mem::take(&mut replica.pending).into_values();
        let requesters: Vec<Requester> = pending.map(|pending| pending.requester).collect();
        let inbox = std::mem::take(&mut replica.inbox);
        for requester in requesters {
            self.connection_broken(requester);
        }
        for input in inbox {
            self.refuse(input);
        }
    }

    /// Ends a pause. Inputs that arrived meanwhile are processed first.
    pub(super) fn resume(&mut self, node_index: NodeIndex) {
        let replica = self.replica_mut(node_index);
        if !std::mem::take(&mut replica.is_paused) {
            return;
        }
        let start_count = replica.start_count;
        let is_written = std::mem::take(&mut replica.is_written);
        self.trace(node_index, || TraceEventKind::Resumed);
        match is_written {
            true => self.written(node_index, start_count),
            false => self.run_turn(node_index, None),
        }
    }

    /// Computes the next wake-up again, after a change of the node's clock.
    pub(super) fn reschedule_wake(&mut self, node_index: NodeIndex) {
        self.replica_mut(node_index).wake_at = Nanos::MAX;
        self.schedule_wake(node_index);
        // The true time of its election timeout has changed, too.
        self.trace_view(node_index);
    }
}
