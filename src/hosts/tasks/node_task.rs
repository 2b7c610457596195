//! The task of a node. Its loop waits for inputs, steps the [`Node`] with a limited number of them, persists the
//! records of all these steps in one write, and only then sends messages and replies. [`driver`] has the exception.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::event::message_outcome::Reason;
use crate::base::event::{EntryRange, Event, Loss};
use crate::base::rng::Rng;
use crate::base::task;
use crate::base::types::{ClusterId, DiskId, Election, Index, Members, NodeId, Role, Time, sooner};
use crate::base::value::Key;
use crate::hosts::cluster::acknowledged::LogChange;
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::events::EventLog;
use crate::hosts::cluster::loss_causes::AcknowledgedWrite;
use crate::hosts::cluster::requests::WatchedRequest;
use crate::hosts::cluster::time::WaitingRequest;
use crate::hosts::tasks::crash::PanicGuard;
use crate::hosts::tasks::disk_writer::{DiskRetry, DiskWriter};
use crate::hosts::tasks::group_commit::WriteGroup;
use crate::hosts::tasks::http;
use crate::hosts::tasks::pause::NodePause;
use crate::hosts::tasks::pending::{Awaited, PendingRequests};
use crate::hosts::tasks::setup::{NodeContext, NodeSetup};
use crate::hosts::tasks::time::{NodeOutlook, Timers, await_idle};
use crate::hosts::tasks::transport::Transport;
use crate::hosts::tasks::view::{ReadView, SharedView};
use crate::model::engine::Caller;
use crate::model::recording::{NodeRecorder, OpenOperation, WriteCounters};
use crate::model::wire::triggers::Moment;
use crate::replica::disk::{Disk, DiskError};
use crate::replica::driver::{self, Host};
use crate::replica::kv::Preconditions;
use crate::replica::protocol::notes::Note;
use crate::replica::protocol::{
    Body, DurableState, Input, MemberChange, Message, MessageKind, Node, Output, Reply, RequestId,
    Snapshot, WalOp, WriteOp, find_lost_writes,
};

/// The most inputs that the task takes at once, so that a flood of requests does not delay heartbeats.
const MAX_BATCH: usize = 256;

/// While a leader waits for its disk, it repeats its heartbeats for this many election timeouts. After that, another
/// node may take over.
const MAX_DISK_WAIT: u32 = 4;

/// The most inputs that wait for the task.
const INBOX_CAPACITY: usize = 4096;

/// Starts the task and the HTTP server of a node whose disk holds `recovered`. The node answers at once, but takes part
/// in the cluster only after [`RunningNode::start`]. `seed` determines its random choices.
pub fn start(setup: NodeSetup, recovered: DurableState, seed: u64) -> RunningNode {
    start_reporting(setup, recovered, seed, None, Vec::new())
}

/// Like [`start`]. The node reports its facts to `log`, and `first_events` before it takes any input.
pub(super) fn start_reporting(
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
    let recorder = setup.context.recorder.clone();
    let recorder = recorder.map(|recorder| NodeRecorder::new(recorder, writes, &node));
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
        log,
        rejected_peers: BTreeSet::new(),
        acknowledged: Vec::new(),
        lost: Vec::new(),
        spare_output: Output::default(),
        recorder,
        waiting_steps: Vec::new(),
        last_reason: None,
    };

    // The disk may have been replaced while the node was dead.
    let log_change = task.record_log();
    for event in first_events {
        task.emit(event);
    }
    task.report_log_change(log_change);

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

/// A running node, as the [`Cluster`](crate::hosts::tasks::Cluster) holds it.
pub struct RunningNode {
    pub(super) inbox: mpsc::Sender<TaskInput>,
    pub(super) view: SharedView,
    pub(super) pause_control: NodePause,
    clock: Clock,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
    pub(super) task: JoinHandle<Option<Box<dyn Disk>>>,
    /// Receives the message of the first panic in one of the node's tasks.
    pub(super) panic_message: Option<oneshot::Receiver<String>>,
}

impl RunningNode {
    /// Lets the node take part in the cluster. `new_cluster`: as in [`Input::Start`].
    pub async fn start(&self, new_cluster: bool) {
        // Sending fails only if the node has stopped.
        let _ = self.inbox.send(TaskInput::Start { new_cluster }).await;
        self.settle().await;
    }

    /// While the time stands still, the next command must find the node done with this one.
    async fn settle(&self) {
        if self.clock.stands_still() {
            await_idle(&self.inbox).await;
        }
    }

    pub fn view(&self) -> &SharedView {
        &self.view
    }

    /// Waits for the end of the node. Returns the reason if it crashed. Only the first call gets an answer.
    pub fn crash(&mut self) -> impl Future<Output = Option<String>> + Send + use<> {
        let panic_message = self.panic_message.take();
        async move { panic_message?.await.ok() }
    }

    pub(super) fn has_crashed(&self) -> bool {
        self.stop.is_cancelled()
    }

    pub fn pause(&self) {
        self.pause_control.begin();
    }

    /// Resumes the node. It receives the messages that waited before its timers expire.
    pub async fn resume(&self) {
        self.pause_control.end().await;
        self.settle().await;
    }

    /// Makes a node vote whose disk was lost. Completes once the node's view shows this, and returns whether its disk
    /// has stored it. `members` are the latest that any node knows.
    pub fn force_voter(&self, members: Arc<Members>) -> impl Future<Output = bool> + use<> {
        self.force(Input::ForceVoter { members })
    }

    /// Replaces the members without a majority. Completes like [`RunningNode::force_voter`].
    pub fn force_members(&self, members: Members) -> impl Future<Output = bool> + use<> {
        self.force(Input::ForceMembers { members })
    }

    fn force(&self, input: Input) -> impl Future<Output = bool> + use<> {
        let inbox = self.inbox();
        async move {
            let (reply_to, done) = oneshot::channel();
            // Sending fails only if the node has stopped.
            let _ = inbox.send(TaskInput::Force { input, reply_to }).await;
            matches!(done.await, Ok(PeerReply::Success(_)))
        }
    }

    pub fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::ChangeMembership {
            caller,
            change,
            reply_to,
        })
    }

    /// Confirms that this node leads: a majority has to answer it first (§6.4 of the Raft dissertation).
    pub fn confirm_leadership(&self) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::Read {
            operation: None,
            shown: None,
            reply_to,
        })
    }

    /// Asks the leader to transfer its leadership.
    pub fn transfer(
        &self,
        caller: Caller,
        to: Option<NodeId>,
    ) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::Transfer {
            caller,
            to,
            reply_to,
        })
    }

    fn inbox(&self) -> mpsc::Sender<TaskInput> {
        self.inbox.clone()
    }

    /// Ends the node's tasks, closes its port and resets its connections. Returns its disk, or `None` if its task
    /// panicked.
    pub async fn kill(self) -> Option<Box<dyn Disk>> {
        // A paused task must run again to notice the stop.
        self.stop.cancel();
        self.pause_control.end_immediately();
        self.tasks.close();

        // The node's task returns the disk. The other tasks hold the port and the connections until they end.
        let disk = self.task.await.ok().flatten();
        self.tasks.wait().await;
        disk
    }
}

/// Sends a request to the node's task. The future does not borrow the node, which may be killed while it waits.
async fn ask(
    inbox: mpsc::Sender<TaskInput>,
    call: impl FnOnce(oneshot::Sender<Reply>) -> TaskInput,
) -> Reply {
    let (reply_to, response) = oneshot::channel();
    let sent = inbox.send(call(reply_to)).await;
    match (sent, response.await) {
        (Ok(()), Ok(reply)) => reply,
        _ => Reply::Unknown {
            reason: "the node stopped before it answered".to_owned(),
        },
    }
}

pub(super) enum TaskInput {
    Start {
        new_cluster: bool,
    },
    Write(ClientWrite),
    /// A client's linearizable read.
    Read {
        operation: Option<Arc<OpenOperation>>,
        shown: Option<Arc<WaitingRequest>>,
        reply_to: oneshot::Sender<Reply>,
    },
    ChangeMembership {
        caller: Caller,
        change: MemberChange,
        reply_to: oneshot::Sender<Reply>,
    },
    Transfer {
        caller: Caller,
        to: Option<NodeId>,
        reply_to: oneshot::Sender<Reply>,
    },
    /// An operator's decision after the loss of disks. The reply says that it is stored.
    Force {
        input: Input,
        reply_to: oneshot::Sender<PeerReply>,
    },
    /// A message that a peer posted.
    PeerRequest {
        from: NodeId,
        message: Message,
        reply_to: oneshot::Sender<PeerReply>,
    },
    /// A peer's response to a message of this node.
    PeerResponse {
        from: NodeId,
        message: Message,
    },
    /// The port of a peer refused the connection for this message.
    ConnectionRefused {
        peer: NodeId,
        message: MessageKind,
    },
    /// A peer that was configured by URL has reported its id.
    PeerIdLearned {
        address: NodeId,
        id: NodeId,
    },
    /// A node that runs in another mode sent a message.
    ModeMismatch {
        peer: NodeId,
        mode: String,
    },
    /// A node with the id of this node sent a message.
    DuplicateId,
    /// A step of the time asks what comes next. The reply waits until the node has handled all earlier inputs.
    Outlook {
        timers: Timers,
        reply_to: oneshot::Sender<NodeOutlook>,
    },
}

impl TaskInput {
    /// While the time stands still, only these inputs let due timers fire. So a look at a node changes nothing, and its
    /// first election belongs to a step.
    fn fires_timers(&self) -> bool {
        match self {
            TaskInput::Outlook { timers, .. } => *timers == Timers::Fire,
            TaskInput::Start { .. } => false,
            _ => true,
        }
    }
}

/// A client's PUT or DELETE.
pub(super) struct ClientWrite {
    pub(super) key: Key,
    pub(super) change: WriteOp,
    pub(super) preconditions: Option<Arc<Preconditions>>,
    /// Present if a trigger may inject a fault during this request.
    pub(super) watched: Option<Arc<WatchedRequest>>,
    pub(super) operation: Option<Arc<OpenOperation>>,
    /// Present while the time stands still.
    pub(super) shown: Option<Arc<WaitingRequest>>,
    pub(super) reply_to: oneshot::Sender<Reply>,
}

/// The response to a peer's message.
pub(super) enum PeerReply {
    /// The message was processed. Some messages are answered by another one.
    Success(Option<Message>),
    /// The message contradicts the protocol.
    Invalid,
    /// The sender has the data of another cluster.
    OtherCluster,
    /// The disk of this node failed.
    DiskFailed,
}

/// Answers a request to a node whose disk failed.
fn reject(input: TaskInput) {
    match input {
        TaskInput::Write(write) => drop(write.reply_to.send(Reply::NotLeader {
            role: Role::Follower,
            leader: None,
        })),
        TaskInput::Read { reply_to, .. }
        | TaskInput::ChangeMembership { reply_to, .. }
        | TaskInput::Transfer { reply_to, .. } => {
            let reason = "the disk of this node failed".to_owned();
            drop(reply_to.send(Reply::Unavailable { reason }));
        }
        TaskInput::PeerRequest { reply_to, .. } | TaskInput::Force { reply_to, .. } => {
            drop(reply_to.send(PeerReply::DiskFailed))
        }
        TaskInput::Start { .. }
        | TaskInput::PeerResponse { .. }
        | TaskInput::ConnectionRefused { .. }
        | TaskInput::PeerIdLearned { .. }
        | TaskInput::ModeMismatch { .. }
        | TaskInput::DuplicateId
        | TaskInput::Outlook { .. } => {}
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
    /// Takes the facts of this node.
    log: Option<Arc<EventLog>>,
    /// Where the disk of this node is, if it has files.
    directory: Option<PathBuf>,
    rejected_peers: BTreeSet<NodeId>,
    /// The writes of this batch that were acknowledged to clients.
    acknowledged: Vec<AcknowledgedWrite>,
    /// Reports of lost writes. They wait until the disk has discarded the writes and this batch is acknowledged: the
    /// cluster then knows what was acknowledged, and whether another node holds it. If the node crashes in between, the
    /// cluster still notices the loss, because it compares the logs before and after.
    lost: Vec<Event>,
    /// The emptied output of the last batch, whose lists the next one uses again.
    spare_output: Output,
    recorder: Option<NodeRecorder>,
    waiting_steps: Vec<oneshot::Sender<NodeOutlook>>,
    /// What the next outlook says of the last message.
    last_reason: Option<Reason>,
}

/// Returns all writes that `node` held up to `last`, to report them after its disk was lost.
fn all_writes(node: &Node, last: Index) -> Loss {
    let nothing = (&Snapshot::default(), None);
    find_lost_writes(node.log(), (node.store(), last), nothing, None)
}

/// The output of all steps of one batch.
#[derive(Default)]
struct Batch {
    output: Output,
    /// Responses to peers. They leave together with the messages of `output`.
    responses: Vec<(oneshot::Sender<PeerReply>, PeerReply)>,
    /// The watched writes that this batch adds to the log.
    logged: Vec<Arc<WatchedRequest>>,
    news: News,
}

/// What a batch has to report.
#[derive(Default)]
struct News {
    events: Vec<Event>,
    notes: Vec<Note>,
    /// Whether the batch acknowledges a write. A report of discarded entries must then wait for that.
    acknowledges: bool,
}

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

        if let Some(recorder) = &mut self.recorder {
            recorder.finish(&self.node);
        }
        self.transport.abort();
        self.pending
            .report_failure("the node went down", &self.node, self.context.net.time());
    }

    fn answer_step(&mut self) {
        for step in self.waiting_steps.drain(..) {
            let mut outlook = NodeOutlook::of(&self.node, self.pending.clients.len());
            outlook.reason = self.last_reason.take();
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

        let record = self.recorder.as_ref().and_then(NodeRecorder::due);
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
        let mut batch = self.step_batch(now, inputs);
        let (records, mut effects) = driver::begin(batch.output, self);

        // A `raft` leader sends new writes while it persists them. A watched write must wait: a trigger may kill the
        // node when the write is in its log and in no other.
        let has_watched_write = !batch.logged.is_empty();
        if !has_watched_write {
            for (to, append) in effects.take_appends(self.node.config().mode, &records) {
                self.report_news(&mut batch.news);
                self.send(to, append);
            }
        }

        // Persist the records. Everything else that leaves the node may rely on them.
        let is_commit = |record: &WalOp| matches!(record, WalOp::Commit { .. });
        let may_change_log = !records.iter().all(is_commit);
        if let Err(error) = self.persist(records).await {
            return self.handle_disk_failure(&error, batch.responses);
        }

        // A write must be in the cluster's log before a client can read it. Other events wait for the new state, because
        // their readers look at it.
        let is_copy = |event: &Event| matches!(event, Event::Replicated { .. });
        if batch.news.events.iter().all(is_copy) {
            self.report_news(&mut batch.news);
        }

        // Let the triggers of watched writes fire. The handler of the request deals with an interruption. After a kill,
        // nothing of this batch may leave.
        for write in batch.logged {
            stop.run_until_cancelled(write.reach(Moment::Logged)).await;
            if stop.is_cancelled() {
                // The disk has the batch, so the last view shows it.
                if let Some(recorder) = &mut self.recorder {
                    recorder.observe(&self.node, now);
                }
                return;
            }
        }

        // Publish the new state before the replies leave, so that a client can read its own write.
        self.view.publish(&self.node, now, self.disk.syncs());
        if let Some(recorder) = &mut self.recorder {
            recorder.observe(&self.node, now);
        }
        let log_change = if may_change_log {
            self.record_log()
        } else {
            LogChange::default()
        };

        // Other nodes react to what leaves this one, so it reports first.
        self.report_news(&mut batch.news);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_facts(&self.node, now);
        }

        // Send the messages, reply to the clients, and respond to the peers. A peer enqueues its response itself, so
        // only this order numbers and records the messages of a step without a race.
        self.spare_output = effects.release(self);
        self.report_batch(log_change);
        if self.context.clock.stands_still() {
            self.pending
                .list_waiting(&self.node.config().id, self.context.net.time());
        }
        for (peer, response) in batch.responses {
            // Sending fails only if the peer has closed its connection.
            let _ = peer.send(response);
        }
    }

    /// Steps the node with each input and with its timers. Nothing leaves the node yet.
    fn step_batch(&mut self, now: Time, inputs: &mut Vec<TaskInput>) -> Batch {
        let mut batch = Batch {
            output: std::mem::take(&mut self.spare_output),
            ..Batch::default()
        };

        if self.log.is_some() {
            self.node.begin_notes();
        }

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

        let mut replies = batch.output.replies.iter();
        batch.news = News {
            acknowledges: replies.any(|(_, reply)| matches!(reply, Reply::Applied { .. })),
            events: std::mem::take(&mut batch.output.events),
            notes: self.node.take_notes(),
        };
        if is_stepped {
            self.tell_debugger(&batch);
        }

        if let Some(recorder) = &mut self.recorder {
            let timeout = self.node.timeout();
            // While the time stands still, no instant is right. The record of the time then has the timeouts.
            let deadline = timeout.and_then(|time| self.context.clock.alarm(time));
            let deadline = deadline.map(|instant| instant.into_std());
            recorder.end_batch(&self.node, deadline);
            recorder.time_stands_still = self.context.clock.stands_still();
        }
        batch
    }

    /// Says what has become of the last message, and which heartbeats a read waits for.
    fn tell_debugger(&mut self, batch: &Batch) {
        let Output {
            replies, messages, ..
        } = &batch.output;
        let answers_client = replies.iter().any(|(_, reply)| *reply == Reply::ReadReady);
        let answers_follower = messages
            .iter()
            .any(|(_, message)| matches!(message.body, Body::ReadIndexResponse { .. }));
        if answers_client || answers_follower {
            self.last_reason = Some(Reason::ConfirmsRead);
        } else {
            for note in &batch.news.notes {
                if let Note::Declined(reason) = note {
                    self.last_reason = Some(reason.clone());
                }
            }
        }

        let last_seq = self.node.last_seq_before_reads();
        self.context
            .net
            .time()
            .set_last_seq_before_reads(&self.node.config().id, last_seq);
    }

    /// Reports events and facts in the order in which they happened, and leaves `news` empty.
    fn report_news(&mut self, news: &mut News) {
        let mut notes = news.notes.drain(..);

        for event in news.events.drain(..) {
            let earlier = notes
                .by_ref()
                .take_while(|note| !matches!(note, Note::Event));
            self.report_notes(earlier);

            match event {
                Event::TailTruncated { .. } if !news.acknowledges => self.emit(event),
                event => self.report(event),
            }
        }

        // Most batches are heartbeats, which should not take the lock of the log.
        if notes.len() > 0 {
            self.report_notes(notes);
        }
    }

    fn report_notes(&mut self, notes: impl Iterator<Item = Note>) {
        let Some(log) = &self.log else {
            return;
        };

        let facts = log.add_notes(&self.node.config().id, notes);
        if let Some(recorder) = &mut self.recorder {
            recorder.add_facts(facts);
        }
    }

    /// Tells the cluster which writes a batch has acknowledged or lost.
    fn report_batch(&mut self, log_change: LogChange) {
        // The cluster must know what was acknowledged before it hears of a loss.
        self.flush_acknowledged();
        for event in std::mem::take(&mut self.lost) {
            self.emit(event);
        }
        self.report_log_change(log_change);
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

        batch.logged.extend(write.watched);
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
            self.emit(Event::PeerRejected { peer, why });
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
        if let Some(recorder) = &mut self.recorder {
            recorder.add_input(now, &input);
        }

        let first_new = batch.output.messages.len();
        match &self.context.observer {
            None => self.node.step_into(now, input, &mut batch.output),
            Some(observer) => {
                let mut output = observer.step(&mut self.node, now, input);
                batch.output.append(&mut output);
            }
        }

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

    /// Records which entries the disk holds now.
    fn record_log(&self) -> LogChange {
        let (log, id) = (self.node.log(), &self.node.config().id);
        let acknowledged = &self.context.acknowledged;
        acknowledged.record_log(id, log.history(), log.last_index())
    }

    fn flush_acknowledged(&mut self) {
        if !self.acknowledged.is_empty() {
            self.context.acknowledged.add(self.acknowledged.drain(..));
        }
    }

    /// Reports discarded entries as lost, unless the protocol has already reported them with their keys. Reports
    /// entries as found that counted as lost.
    fn report_log_change(&self, change: LogChange) {
        let LogChange { discarded, found } = change;
        if !found.is_empty() {
            self.emit(Event::Found {
                count: found.iter().map(EntryRange::count).sum(),
                // The event log knows their keys.
                writes: Vec::new(),
                entries: found,
            });
        }
        if !discarded.is_empty() {
            self.emit(Event::Lost(Loss::unnamed(discarded)));
        }
    }

    fn end_operation(&mut self, request: RequestId) {
        if let Some(operation) = self.pending.operations.remove(&request)
            && let Some(recorder) = &self.context.recorder
        {
            operation.end(recorder);
        }
    }

    fn emit(&self, event: Event) {
        (self.context.events)(&self.node.config().id, event);
    }

    /// Drops all messages and replies of the batch, because they rely on records that are not on the disk. The node
    /// takes no part until the disk works again.
    fn handle_disk_failure(
        &mut self,
        error: &DiskError,
        responses: Vec<(oneshot::Sender<PeerReply>, PeerReply)>,
    ) {
        let why = error.to_string();
        self.view.set_disk_error(why.clone());
        let reason = format!("the disk of this node failed: {why}");
        let cannot_start = false;
        self.emit(Event::DiskFailed { why, cannot_start });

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

        self.lost.clear();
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
        if self.context.clock.now() < self.retry.due() {
            return false;
        }
        if !self.transport.has_ended() {
            self.retry.postpone(self.context.clock.now());
            return false;
        }
        let recovered = match self.disk.recover().await {
            Ok(recovered) => recovered,
            Err(error) => {
                self.retry.record_failure(self.context.clock.now());
                self.view.set_disk_error(error.to_string());
                return false;
            }
        };
        // Responses to messages that were sent before the disk failed do not concern the restarted node.
        while let Ok(input) = inputs.try_recv() {
            self.reject_unless_step(input);
        }
        let (config, seed) = (self.node.config().clone(), self.seeds.draw());
        let last = self
            .context
            .acknowledged
            .last_maybe_acknowledged(&self.node);
        let lost = (recovered.disk_id != self.disk_id).then(|| all_writes(&self.node, last));
        self.disk_id = recovered.disk_id;
        self.node = Node::new(config, recovered, seed);
        if let Some(recorder) = &self.recorder {
            recorder.restart(&self.node);
        }
        let log_change = self.record_log();
        self.transport.restart(stop.child_token());
        self.has_failed = false;
        let view = ReadView::of(&self.node, self.context.clock.now());
        self.view.replace(view);
        self.emit(Event::DiskRecovered);
        lost.into_iter()
            .for_each(|lost| self.emit(Event::Lost(lost)));
        self.report_log_change(log_change);
        batch.push(TaskInput::Start { new_cluster: false });
        true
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
        if client_waits {
            self.acknowledged.extend(applied);
        }
    }

    fn report(&mut self, event: Event) {
        match event {
            // Losses wait for the end of the batch: see `NodeTask::lost`.
            Event::Lost(_) | Event::TailTruncated { .. } => self.lost.push(event),
            event => self.emit(event),
        }
    }
}
