//! The task of a node. Its loop waits for inputs, steps the [`Node`] with a limited number of them, persists the
//! records of all these steps in one write, and only then sends messages and replies. [`driver`] has the exception.
//!
//! The event log, the recording and the triggers are behind `Observers`. The first two only watch. A trigger can kill
//! the node after the write to disk, which aborts the batch.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::event::{Event, Loss};
use crate::base::rng::Rng;
use crate::base::task;
use crate::base::types::{ClusterId, DiskId, Election, Index, NodeId, Time, sooner};
use crate::hosts::cluster::events::EventLog;
use crate::hosts::tasks::crash::PanicGuard;
use crate::hosts::tasks::disk_writer::{DiskRetry, DiskWriter};
use crate::hosts::tasks::group_commit::WriteGroup;
use crate::hosts::tasks::http;
use crate::hosts::tasks::observers::Observers;
use crate::hosts::tasks::pending::{Awaited, PendingRequests};
use crate::hosts::tasks::setup::{NodeContext, NodeSetup};
use crate::hosts::tasks::task_input::{ClientWrite, PeerReply, TaskInput, reject};
use crate::hosts::tasks::time::NodeOutlook;
use crate::hosts::tasks::transport::Transport;
use crate::hosts::tasks::view::{ReadView, SharedView};
use crate::model::losses::recent::AcknowledgedWrite;
use crate::model::recording::WriteCounters;
use crate::replica::disk::DiskError;
use crate::replica::driver::{self, Effects, Host};
use crate::replica::protocol::{
    DurableState, Input, Message, Node, Output, Reply, RequestId, Snapshot, WalOp, WriteOp,
    find_lost_writes,
};

pub use crate::hosts::tasks::running_node::RunningNode;

/// The most inputs that the task takes at once, so that a flood of requests does not delay heartbeats.
const MAX_BATCH: usize = 256;

/// While a leader waits for its disk, it repeats its heartbeats for this many election timeouts. After that, another
/// node may take over.
const MAX_DISK_WAIT: u32 = 4;

/// The most inputs that wait for the task.
const INBOX_CAPACITY: usize = 4096;

/// Starts the task and the HTTP server of a node whose disk holds `recovered`. The node answers at once, but takes part
/// in the cluster only after [`RunningNode::start`]. `seed` determines its random choices.
/// The node reports its facts to `log`, and `first_events` before it takes any input.
pub fn start(
    setup: NodeSetup,
    recovered: DurableState,
    seed: u64,
    log: Option<Arc<EventLog>>,
    first_events: Vec<Event>,
) -> RunningNode {
    let (inbox, inputs) = mpsc::channel(INBOX_CAPACITY);
    let stop = CancellationToken::new();
    let tasks = TaskTracker::new();
    let disk_id = recovered.disk_id;
    let node = Node::new(setup.config, recovered, seed);
    let pause = setup.context.pause.clone();
    let clock = setup.context.clock.clone();
    let view = SharedView::new(ReadView::of(&node, setup.context.clock.now()));
    let (panic_guard, panic_message) = PanicGuard::new(stop.clone());
    let writes = Arc::new(WriteCounters::default());
    let service = http::Service::new(
        node.config(),
        &setup.context,
        setup.peers.clone(),
        writes.clone(),
        view.clone(),
        inbox.clone(),
        panic_guard.clone(),
    );
    let server = http::serve(setup.listener, service, stop.clone(), tasks.clone());
    task::spawn_in(&tasks, panic_guard.clone().run(server));
    let transport = Transport::new(
        node.config(),
        setup.peers,
        &setup.context,
        inbox.clone(),
        stop.child_token(),
    );
    let mut observers = Observers::new(&node, setup.context.clone(), log, writes);

    // The disk may have been replaced while the node was dead.
    observers.record_log(&node);
    observers.report_start(first_events);

    let mut task = NodeTask {
        node,
        disk_id,
        seeds: Rng::new(seed),
        directory: setup.disk.directory().map(Path::to_owned),
        disk: DiskWriter::new(setup.disk),
        has_failed: false,
        retry: DiskRetry::default(),
        context: setup.context,
        view: view.clone(),
        transport,
        pending: PendingRequests::default(),
        observers,
        rejected_peers: BTreeSet::new(),
        spare_output: Output::default(),
        waiting_steps: Vec::new(),
    };

    let pause_gate = pause.task.clone();
    let stop_task = stop.clone();
    let task = task::spawn(async move {
        panic_guard
            .run(pause_gate.run(task.run(inputs, stop_task)))
            .await;
        task.disk.into_disk()
    });
    RunningNode {
        pause_control: pause,
        clock,
        inbox,
        view,
        stop,
        tasks,
        task,
        panic_message: Some(panic_message),
    }
}

struct NodeTask {
    node: Node,
    disk_id: DiskId,
    /// Seeds for the node after a restart.
    seeds: Rng,
    disk: DiskWriter,
    /// Whether the disk failed. The node then takes no part until the disk works again.
    has_failed: bool,
    retry: DiskRetry,
    context: NodeContext,
    view: SharedView,
    transport: Transport,
    pending: PendingRequests,
    observers: Observers,
    /// Where the disk of this node is, if it has files.
    directory: Option<PathBuf>,
    rejected_peers: BTreeSet<NodeId>,
    /// The emptied output of the last batch, whose lists the next one uses again.
    spare_output: Output,
    /// The steps of the time that wait for an outlook.
    waiting_steps: Vec<oneshot::Sender<NodeOutlook>>,
}

/// Returns all writes that `node` held up to `last`, to report them after its disk was lost.
fn all_writes(node: &Node, last: Index) -> Loss {
    let nothing = (&Snapshot::default(), None);
    find_lost_writes(node.log(), (node.store(), last), nothing, None)
}

/// The output of all steps of one batch.
struct Batch {
    output: Output,
    /// They leave together with the messages of `output`.
    responses: PeerResponses,
}

type PeerResponses = Vec<(oneshot::Sender<PeerReply>, PeerReply)>;

impl Batch {
    /// Removes the first answer among the messages from position `first` on, so that the transport does not post it.
    fn take_answer(&mut self, first: usize) -> Option<Message> {
        let messages = &mut self.output.messages;
        let offset = messages[first..]
            .iter()
            .position(|(_, message)| message.is_answer())?;

        let (_, answer) = messages.remove(first + offset);
        Some(answer)
    }
}

impl NodeTask {
    /// Processes one batch after another, until `stop`.
    async fn run(&mut self, mut inbox: mpsc::Receiver<TaskInput>, stop: CancellationToken) {
        let clock = self.context.clock.clone();
        let mut inputs = Vec::new();
        let mut group = WriteGroup::new(self.node.config().append_pause, MAX_BATCH);

        // These outlive a batch, because each new one takes a lock twice.
        let mut stopped = pin!(stop.cancelled());
        let mut timer = pin!(sleep_until(clock.instant(Time::ZERO)));
        let mut clock_changed = pin!(clock.changed());

        loop {
            self.answer_step();

            // Set a new timer for each new deadline. A timer that is only moved to a later time still wakes the process
            // at the earlier one.
            let deadline = self.next_deadline();
            let wake_at = sooner(deadline, group.due()).and_then(|time| clock.alarm(time));
            if let Some(wake_at) = wake_at
                && wake_at != timer.deadline()
            {
                timer.set(sleep_until(wake_at));
            }

            // Wait for work. Inputs come before timers: after a pause, the node processes waiting heartbeats before it
            // starts an election.
            tokio::select! {
                biased;
                () = &mut stopped => break,
                _ = inbox.recv_many(&mut inputs, MAX_BATCH) => {}
                () = &mut timer, if wake_at.is_some() => {}
                () = &mut clock_changed => clock_changed.set(clock.changed()),
            }
            let now = clock.now();

            // A node whose disk failed rejects all requests, including the writes that wait in the group.
            if self.has_failed {
                group.release(now, false, &mut inputs);
                let has_restarted = self.try_restart(&mut inputs, &mut inbox, &stop).await;
                if !has_restarted {
                    continue;
                }
            }

            // Set the writes aside, so that several of them share one sync.
            let groups_writes =
                self.directory.is_some() && self.node.config().mode.waits_for_commit();
            if groups_writes {
                let is_write = |input: &mut TaskInput| matches!(input, TaskInput::Write(_));
                group.add(now, inputs.extract_if(.., is_write));
            }

            // Process the other inputs first. Responses of followers may commit earlier writes, whose replies should
            // not wait for the sync of the group.
            let deadline_has_passed = deadline.is_some_and(|deadline| deadline <= now);
            let only_writes_wait =
                inputs.is_empty() && !deadline_has_passed && group.due().is_some();
            if !only_writes_wait {
                self.process_batch(&mut inputs, &stop).await;
            }

            // Process the group, unless it waits for the commit of earlier writes.
            if group.due().is_some() && !self.has_failed && !stop.is_cancelled() {
                group.release(now, self.awaits_commit(), &mut inputs);
            }
            if !inputs.is_empty() {
                self.process_batch(&mut inputs, &stop).await;
            }
        }

        self.observers.after_stop(&self.node);
        self.transport.abort();
        self.pending
            .report_failure("the node was killed", &self.node, self.context.net.time());
    }

    fn answer_step(&mut self) {
        for step in self.waiting_steps.drain(..) {
            let mut outlook = NodeOutlook::of(&self.node, self.pending.clients.len());
            outlook.reason = self.observers.take_last_reason();
            if self.has_failed {
                outlook.deadline = Some(self.retry.due());
            }

            // Sending fails only if the step has given up.
            let _ = step.send(outlook);
        }
    }

    /// A node whose disk failed still tells a step when it tries that disk again.
    fn reject_unless_step(&mut self, input: TaskInput) {
        match input {
            TaskInput::Outlook { reply_to, .. } => self.waiting_steps.push(reply_to),
            input => reject(input),
        }
    }

    /// While the time stands still, a write that waited for earlier ones would be in no log.
    fn awaits_commit(&self) -> bool {
        let has_open_entries = self.node.commit_index() < self.node.log().last_index();

        self.node.is_leader() && has_open_entries && !self.context.clock.stands_still()
    }

    /// Returns when the task has work to do even if no input arrives.
    fn next_deadline(&self) -> Option<Time> {
        if self.has_failed {
            return Some(self.retry.due());
        }

        let record = self.observers.due();
        let timer = self
            .node
            .next_deadline()
            .filter(|_| !self.context.clock.stands_still());
        sooner(timer, record)
    }

    /// Steps the node with each input, persists the records of all steps, and then sends what the steps produced. No
    /// state changes while the disk writes. Inputs that arrive meanwhile form the next batch, so a slow disk gets few
    /// large writes.
    async fn process_batch(&mut self, inputs: &mut Vec<TaskInput>, stop: &CancellationToken) {
        let now = self.context.clock.now();
        let Batch { output, responses } = self.step_batch(now, inputs);
        let (records, mut effects) = driver::begin(output, self);

        // Persist. Everything that leaves the node may rely on the records, except the appends of a `raft` leader.
        self.send_early_appends(&mut effects, &records);
        if let Err(error) = self.persist(records).await {
            return self.handle_disk_failure(&error, responses);
        }

        // A trigger may kill the node here. Nothing of this batch may leave it then.
        let triggers = self.observers.after_persist(&self.node, now, stop).await;
        if triggers.is_break() {
            return;
        }

        // Publish the new state before the replies leave, so that a client can read its own write.
        self.view.publish(&self.node, now, self.disk.syncs());
        self.observers.after_publish(&self.node, now);

        // Send the messages, reply to the clients, and respond to the peers.
        self.send_batch(effects, responses);
    }

    /// Steps the node with each input and with its timers. Nothing leaves the node yet.
    fn step_batch(&mut self, now: Time, inputs: &mut Vec<TaskInput>) -> Batch {
        let mut batch = Batch {
            output: std::mem::take(&mut self.spare_output),
            responses: Vec::new(),
        };
        self.observers.before_steps(&mut self.node);

        let is_stepped = self.context.clock.stands_still();
        let fires_timers = !is_stepped || inputs.iter().any(TaskInput::fires_timers);
        for input in inputs.drain(..) {
            self.handle_input(now, input, &mut batch);
        }

        // The tick comes last, so that a leader sends all new entries of the batch together.
        if fires_timers {
            for input in self.node.due(now) {
                self.step(now, input, None, &mut batch);
            }
        }

        self.observers
            .after_steps(&mut self.node, &mut batch.output, is_stepped);
        batch
    }

    /// Lets a `raft` leader send new writes while it persists them.
    fn send_early_appends(&mut self, effects: &mut Effects, records: &[WalOp]) {
        // A trigger may kill the node when a watched write is in its log and in no other.
        if self.observers.watches_write() {
            return;
        }

        for (to, append) in effects.take_appends(self.node.config().mode, records) {
            self.observers.before_send();
            self.send(to, append);
        }
    }

    fn send_batch(&mut self, effects: Effects, responses: PeerResponses) {
        self.spare_output = effects.release(self);
        self.observers.after_send();

        if self.context.clock.stands_still() {
            self.pending
                .list_waiting(&self.node.config().id, self.context.net.time());
        }

        // The responses come last. A peer enqueues its response itself, so only this order numbers and records the
        // messages of a step without a race.
        for (peer, response) in responses {
            // Sending fails only if the peer has closed its connection.
            let _ = peer.send(response);
        }
    }

    /// Turns an input of the task into an input of the protocol, and adds the output of that step to `batch`.
    fn handle_input(&mut self, now: Time, input: TaskInput, batch: &mut Batch) {
        match input {
            // Requests of clients.
            TaskInput::Write(write) => self.handle_write(now, write, batch),
            TaskInput::Read {
                operation,
                shown,
                reply_to,
            } => {
                let request = self.pending.register(reply_to, Awaited::Read);
                self.pending.share(request, operation, shown);
                self.step(now, Input::Read { request }, None, batch);
            }

            // Requests of the cluster and its operator.
            TaskInput::Start { new_cluster } => {
                self.step(now, Input::Start { new_cluster }, None, batch);
            }
            TaskInput::ChangeMembership {
                caller,
                change,
                reply_to,
            } => {
                if let Some(request) = self.pending.register_unless_abandoned(&caller, reply_to) {
                    self.step(
                        now,
                        Input::ChangeMembership { request, change },
                        None,
                        batch,
                    );
                }
            }
            TaskInput::Transfer {
                caller,
                to,
                reply_to,
            } => {
                if let Some(request) = self.pending.register_unless_abandoned(&caller, reply_to) {
                    self.step(now, Input::TransferLeadership { request, to }, None, batch);
                }
            }
            TaskInput::Outlook { reply_to, .. } => self.waiting_steps.push(reply_to),
            TaskInput::Force { input, reply_to } => self.step(now, input, Some(reply_to), batch),

            // Messages of peers, and what the transport finds out about them.
            TaskInput::PeerRequest {
                from,
                message,
                reply_to,
            } => {
                self.handle_peer_request(now, from, message, reply_to, batch);
            }
            TaskInput::PeerResponse { from, message } => {
                self.step(now, Input::Message { from, message }, None, batch);
            }
            TaskInput::ConnectionRefused { peer, message } => {
                self.step(now, Input::ConnectionRefused { peer, message }, None, batch);
            }
            TaskInput::PeerIdLearned { address, id } => {
                self.transport.set_peer_id(&address, &id);
                self.step(now, Input::PeerIdLearned { address, id }, None, batch);
            }

            // Peers that were started with wrong options. The protocol never sees their messages.
            TaskInput::ModeMismatch { peer, mode } => {
                let own = self.node.config().mode;
                let why = format!("it runs in mode {mode}; this cluster runs in {own}");
                self.reject_peer(peer, why);
            }
            TaskInput::DuplicateId => {
                let id = self.node.config().id.clone();
                let why = "duplicate id: another node has the id of this node; start each node with its own NODE_ID";
                self.reject_peer(id, why.to_owned());
            }
        }
    }

    /// Passes a client's write to the protocol. The reply may come in a later batch, when followers have answered.
    fn handle_write(&mut self, now: Time, write: ClientWrite, batch: &mut Batch) {
        // The client may have closed its connection while this node was paused or waited for its disk.
        if write.reply_to.is_closed() {
            return;
        }

        // Remember the client. The preview lets the cluster name the write if it is acknowledged and then lost.
        let value = match &write.change {
            WriteOp::Put(value) => Some(AcknowledgedWrite::preview(value)),
            WriteOp::Delete | WriteOp::Invalid => None,
        };
        let awaited = Awaited::Write(write.key.clone(), value);
        let request = self.pending.register(write.reply_to, awaited);
        self.pending
            .share(request, write.operation.clone(), write.shown);

        let last_before = self.node.log().last_index();
        let input = Input::Write {
            request,
            key: write.key,
            change: write.change,
            preconditions: write.preconditions,
        };
        self.step(now, input, None, batch);

        // A refused write adds no entry, so it never reaches `Moment::Logged`.
        if self.node.log().last_index() <= last_before {
            return;
        }

        if let Some(watched) = write.watched {
            self.observers.add_watched_write(watched);
        }
        if let Some(operation) = write.operation
            && let Some(entry) = self.node.log().last()
        {
            operation.entry.get_or_init(|| entry);
        }
    }

    /// Passes a message that a peer posted to the protocol. The peer gets its response at the end of the batch.
    fn handle_peer_request(
        &mut self,
        now: Time,
        from: NodeId,
        message: Message,
        reply_to: oneshot::Sender<PeerReply>,
        batch: &mut Batch,
    ) {
        // The logs of two clusters must never mix.
        let is_from_other_cluster = self.node.foreign_cluster(&message).is_some();
        if is_from_other_cluster {
            batch.responses.push((reply_to, PeerReply::OtherCluster));
            let why = self.explain_other_cluster(message.header.cluster);
            return self.reject_peer(from, why);
        }

        // A term far beyond this node's own may be forged, so the peer gets an error. The protocol still sees the
        // message, because it approaches such a term in limited steps.
        if !self.node.believes(&message) {
            batch.responses.push((reply_to, PeerReply::Invalid));
            return self.step(now, Input::Message { from, message }, None, batch);
        }

        self.transport.identify(&from);
        self.step(now, Input::Message { from, message }, Some(reply_to), batch);
    }

    /// Reports that this node rejects the messages of `peer`, once for each peer.
    fn reject_peer(&mut self, peer: NodeId, why: String) {
        if self.rejected_peers.len() < MAX_BATCH && self.rejected_peers.insert(peer.clone()) {
            self.observers.emit(Event::PeerRejected { peer, why });
        }
    }

    fn explain_other_cluster(&self, theirs: Option<ClusterId>) -> String {
        let id = |cluster: Option<ClusterId>| cluster.unwrap_or_default();
        let place = self.directory.as_ref();
        let place = place.map_or_else(String::new, |path| format!(", in {}", path.display()));
        let flag = match self.node.config().mode.election {
            Election::Raft => " with --lost-disk",
            Election::LowestId | Election::Bully => "",
        };
        format!(
            "it has the data of another cluster ({}; this node: {}{place}); start each \
            node with the directory that it had; or move the directory of the wrong \
            node away and start it{flag}, so that it copies the data of the others",
            id(theirs),
            id(self.node.cluster()),
        )
    }

    /// Steps the node. If a peer sent the input, `reply_to` carries the node's response back on the peer's connection.
    fn step(
        &mut self,
        now: Time,
        input: Input,
        reply_to: Option<oneshot::Sender<PeerReply>>,
        batch: &mut Batch,
    ) {
        let first_new = batch.output.messages.len();
        self.observers
            .step(&mut self.node, now, input, &mut batch.output);

        if let Some(reply_to) = reply_to {
            let answer = batch.take_answer(first_new);
            batch.responses.push((reply_to, PeerReply::Success(answer)));
        }
    }

    /// Writes `records`, and completes when the disk has them.
    async fn persist(&mut self, records: Vec<WalOp>) -> Result<(), DiskError> {
        if records.is_empty() {
            return Ok(());
        }

        // A leader's heartbeats rely only on its term, which is on the disk unless `records` change it.
        let is_term = |record: &WalOp| matches!(record, WalOp::HardState(_));
        let may_repeat_heartbeats = self.node.is_leader() && !records.iter().any(is_term);
        let term = self.node.term();
        let interval = self.node.config().heartbeat;

        let began = self.context.clock.now();
        let give_up_at = began + self.node.config().election_timeout * MAX_DISK_WAIT;
        let mut next_heartbeat = began + interval;
        let mut write = pin!(self.disk.write(records));

        // While the disk writes, a leader repeats its last heartbeats, so that a slow write causes no election.
        while may_repeat_heartbeats && next_heartbeat < give_up_at {
            tokio::select! {
                biased;
                written = &mut write => return written,
                () = sleep_until(self.context.clock.instant(next_heartbeat)) => {}
            }
            if self.context.clock.now() < next_heartbeat {
                continue;
            }

            self.transport.repeat_heartbeats(term);
            next_heartbeat = next_heartbeat + interval;
        }

        // Without heartbeats, the others may elect another leader. So the view must no longer say that this node leads.
        self.view.stop_leading();
        write.await
    }

    fn end_operation(&mut self, request: RequestId) {
        if let Some(operation) = self.pending.operations.remove(&request)
            && let Some(recorder) = &self.context.recorder
        {
            operation.end(recorder);
        }
    }

    /// Drops all messages and replies of the batch, because they rely on records that are not on the disk. The node
    /// takes no part until the disk works again.
    fn handle_disk_failure(&mut self, error: &DiskError, responses: PeerResponses) {
        let why = error.to_string();
        self.view.set_disk_error(why.clone());
        let reason = format!("the disk of this node failed: {why}");
        let cannot_start = false;
        self.observers.emit(Event::DiskFailed { why, cannot_start });

        self.pending
            .report_failure(&reason, &self.node, self.context.net.time());
        let unknown = Reply::Unknown { reason };
        for (peer, _) in responses {
            let _ = peer.send(PeerReply::DiskFailed);
        }
        for (request, (client, _)) in std::mem::take(&mut self.pending.clients) {
            self.end_operation(request);
            // Sending fails only if the client has closed its connection.
            let _ = client.send(unknown.clone());
        }

        self.observers.discard_batch();
        self.transport.abort();
        self.has_failed = true;
        self.retry.record_failure(self.context.clock.now());
    }

    /// Rejects the requests to a node whose disk failed, and tries the disk again when that is due. If the disk works,
    /// the node restarts from its content, as after a crash. Returns whether it has restarted.
    async fn try_restart(
        &mut self,
        batch: &mut Vec<TaskInput>,
        inputs: &mut mpsc::Receiver<TaskInput>,
        stop: &CancellationToken,
    ) -> bool {
        for input in batch.drain(..) {
            self.reject_unless_step(input);
        }

        let Some(recovered) = self.retry_disk().await else {
            return false;
        };

        // Responses to messages that were sent before the disk failed do not concern the restarted node.
        while let Ok(input) = inputs.try_recv() {
            self.reject_unless_step(input);
        }

        self.restart(recovered, stop);
        batch.push(TaskInput::Start { new_cluster: false });
        true
    }

    /// Returns the content of the disk, if another attempt is due and succeeds.
    async fn retry_disk(&mut self) -> Option<DurableState> {
        if self.context.clock.now() < self.retry.due() {
            return None;
        }
        if !self.transport.has_ended() {
            self.retry.postpone(self.context.clock.now());
            return None;
        }

        let missing_rules = self.node.config().raft_options.missing_rules;
        match self.disk.recover(missing_rules).await {
            Ok(recovered) => Some(recovered),
            Err(error) => {
                self.retry.record_failure(self.context.clock.now());
                self.view.set_disk_error(error.to_string());
                None
            }
        }
    }

    fn restart(&mut self, recovered: DurableState, stop: &CancellationToken) {
        // A disk with another id has replaced the failed one, so the node has lost all its writes.
        let last = self
            .context
            .acknowledged
            .last_maybe_acknowledged(&self.node);
        let mut events = vec![Event::DiskRecovered];
        if recovered.disk_id != self.disk_id {
            events.push(Event::Lost(all_writes(&self.node, last)));
        }

        self.disk_id = recovered.disk_id;
        let config = self.node.config().clone();
        self.node = Node::new(config, recovered, self.seeds.draw());
        self.observers.record_restart(&self.node);

        self.transport.restart(stop.child_token());
        self.has_failed = false;
        let view = ReadView::of(&self.node, self.context.clock.now());
        self.view.replace(view);

        self.observers.report_start(events);
    }
}

impl Host for NodeTask {
    fn send(&mut self, to: NodeId, message: Message) {
        self.transport.send(&to, message);
    }

    fn reply(&mut self, request: RequestId, reply: Reply) {
        let Some((client, awaited)) = self.pending.clients.remove(&request) else {
            return;
        };

        self.end_operation(request);
        let time = self.context.net.time();
        let is_abandoned = self.pending.report_reply(request, &reply, &self.node, time);

        let applied = match (&reply, awaited) {
            (Reply::Applied { version, .. }, Awaited::Write(key, value)) => {
                Some(AcknowledgedWrite {
                    entry: version.clone(),
                    key,
                    value,
                })
            }
            _ => None,
        };

        // A write counts as acknowledged only if its client still waits for the reply.
        let client_waits = !is_abandoned && client.send(reply).is_ok();
        if client_waits && let Some(write) = applied {
            self.observers.add_acknowledged(write);
        }
    }

    fn report(&mut self, event: Event) {
        self.observers.report(event);
    }
}
