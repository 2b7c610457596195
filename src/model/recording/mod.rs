//! What happened to the nodes of a cluster, as people look at it. What a verdict needs (operations, faults and events)
//! is in `trials/harness/recorded_run.rs`.
//!
//! # How a recording comes about
//!
//! - A live node's task passes each input to a [`NodeRecorder`], and after each batch its state. The [`NodeRecorder`]
//!   decides whether to record a [`NodeView`], with the node's first keys and the keys in use (`node_details.rs`,
//!   `used_keys.rs`). The control server records the [`ClusterView`] and the events.
//! - Both write to the [`Recorder`] of the cluster. It holds a [`Recording`], which writes only what has changed, as
//!   lines of JSON on a `Tape` of limited size. The simulator fills a [`Recording`] itself. At the end of a run,
//!   [`append`] adds what the clients saw and the verdict (`run.rs`).
//! - The senders of messages and the ports of nodes hand over each message and operation (`traffic.rs`). A
//!   message is recorded when it ends. Until then, `waiting.rs` lists it if a fault delays it.
//! - Each of these, and each event and fact, has a timestamp, which gives the causal order and the virtual time
//!   (`timestamps.rs`). A request that waits is recorded before its end (`open_operations.rs`). While time is stopped,
//!   the recording also has what a step says about messages and timers (`step_lines.rs`).
//! - Beside its sentence, each message and operation has typed fields (`fields.rs`). A view carries the facts of its node.
//! - `front/page` shows a recording in a browser, and `front/sequence` as a sequence diagram.
//!   In Rust, [`Record`] reads a line and [`State`] adds the lines up.
//!
//! # Space
//!
//! Five layers share the limit of a recording, and each drops its oldest parts. The tape takes up to a half, messages
//! up to a quarter, and operations up to an eighth. Heartbeats alone fill that quarter in minutes, so older messages
//! that are not idle keep a sixteenth.
//!
//! Inputs take what these leave. They are off by default, because they
//! slow writes down, and no command or page needs them. [`Recording::restore`] rebuilds a node from them.
//!
//! Each layer counts the blocks that it keeps alive, with their unused capacity, and not the lengths of its texts.
//!
//! `manual/schemas/recording.json` describes the lines that a reader gets. Inputs are not among them.

mod cluster_view;
mod fault_kinds;
pub(crate) mod fields;
mod french;
pub(crate) mod http_messages;
mod inputs;
mod message_in_flight;
pub(crate) mod message_list;
pub(crate) mod message_text;
mod node_data;
mod node_details;
mod node_recorder;
mod node_view;
mod open_operations;
pub(crate) mod outcome_text;
mod probed_view;
mod reader;
mod responses;
mod run;
mod site_messages;
mod step_lines;
mod tape;
mod time;
mod timestamps;
mod traffic;
mod used_keys;
mod waiting;
mod writes;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::order::{CollectMap, Sort};
use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Time};
use crate::model::wire::control::{ClusterInfo, EventRecord, RecordingReach};
use crate::model::wire::lost::ExplainedLoss;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::time::TimeState;
use crate::model::wire::visible::WithStore;
use crate::replica::kv::Store;
use crate::replica::multi_leader::Replica;
use crate::replica::protocol::Node;

pub use cluster_view::{ClusterView, NodeEntry};
pub(crate) use french::French;
pub use inputs::{Batch, Replay, Segment, Step};
pub use message_in_flight::MessageInFlight;
pub(crate) use node_details::NodeSample;
pub use node_recorder::NodeRecorder;
pub(crate) use node_view::shorten;
pub use node_view::{EntryView, LogTail, NodeView, Operation};
pub(crate) use open_operations::OpenOperation;
pub(crate) use probed_view::ProbedView;
pub use reader::{Content, Record, State, ViewChanges};
pub(crate) use responses::{LateResponse, ResponseInFlight};
pub use run::{
    FaultView, MarkView, MessageView, OperationView, RunRecord, SentenceView, Topic, VerdictView,
    append, started_at,
};
pub(crate) use run::{TypedRecord, append_lines, is_of_built_in_store};
pub(crate) use site_messages::{Passage, SiteFlight};
pub(crate) use step_lines::{MessageLine, StepLine};
pub(crate) use timestamps::{EventTiming, Timestamp};
pub(crate) use traffic::ClientWrite;
pub use traffic::{COLLECTION_INTERVAL, EndedOperation, RecordedMessage, SentMessage};
pub(crate) use waiting::{Cutoff, WaitingMessage};
pub use writes::{WriteCounters, WriteCounts};

use fault_kinds::{ClusterRecord, FaultKinds};
use fields::{PortFacts, TimedFact, Typed};
use inputs::Inputs;
use node_data::NodeData;
use node_details::NodeDetails;
use node_view::{Changes, micros};
use open_operations::OpenOperations;
use tape::{Excerpt, Tape};
use timestamps::Clocks;
use traffic::{AnyMessage, Batches, Inbox, Layer, OperationRecord, PortOperation, TrafficRecord};
use used_keys::{KeyGate, UsedKeys};
use waiting::WaitingList;

/// The version of the format. Fields may be added under the same version.
const FORMAT: u32 = 1;

/// A recording in a bounded number of bytes. Times are arguments, so simulated nodes can be recorded as well.
#[derive(Debug)]
pub struct Recording {
    /// The most bytes of all layers together.
    limit: usize,
    tape: Tape,
    messages: Layer<AnyMessage>,
    /// What `messages` has dropped, without the idle ones.
    old_messages: Layer<AnyMessage>,
    left_out_messages: u64,
    operations: Layer<PortOperation>,
    /// They take what the others leave, and are dropped first.
    inputs: Inputs,
    /// The last recorded view of each node.
    nodes: BTreeMap<NodeId, NodeView>,
    /// The same for the nodes of an engine.
    probed: BTreeMap<NodeId, ProbedView>,
    /// The last recorded details of each node. The nodes of an engine have none.
    details: BTreeMap<NodeId, NodeDetails>,
    /// The store of each node at its last view. With several leaders, only a wiped node has one.
    stores: BTreeMap<NodeId, Store>,
    used: UsedKeys,
    fault_kinds: FaultKinds,
    /// The last recorded list of the messages that wait.
    waiting: Vec<WaitingMessage>,
    /// The last recorded state of a time that does not run.
    time: Option<TimeState>,
    /// Where the tape ended after the last record of the time.
    time_recorded_at: u64,
    cluster: ClusterView,
    /// The language of operations, faults and the causes of losses.
    lang: Lang,
}

#[derive(Serialize)]
struct NewView<'a> {
    #[serde(flatten)]
    fields: ViewFields<'a>,
    #[serde(flatten)]
    details: Option<&'a NodeDetails>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ViewFields<'a> {
    BuiltIn(Changes<'a>),
    Probed(&'a ProbedView),
}

/// The fields of a record other than its time, which tell its kind. [`Record`] reads it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum NewContent<'a> {
    /// The full state: the cluster, and a view of each node.
    State {
        cluster: ClusterRecord<'a>,
        nodes: BTreeMap<&'a NodeId, NewView<'a>>,
    },
    /// The cluster's state has changed.
    Cluster(ClusterRecord<'a>),
    /// The view of a node has changed.
    View {
        node: &'a NodeId,
        changes: NewView<'a>,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        facts: &'a [TimedFact],
    },
    /// How a node answered the writes of clients since its last such record.
    Writes {
        node: &'a NodeId,
        #[serde(flatten)]
        counts: WriteCounts,
    },
    /// An event, with its sentence.
    Event {
        #[serde(flatten)]
        record: &'a EventRecord,
        #[serde(flatten)]
        timing: EventTiming,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        explained: &'a [ExplainedLoss],
        #[serde(rename = "faultKind", skip_serializing_if = "Option::is_none")]
        fault_kind: Option<&'a serde_json::Value>,
        text: String,
    },
    /// How much there was besides what is recorded, since the last such record.
    LeftOut { messages: u64, operations: u64 },
    /// A message or an operation.
    #[serde(untagged)]
    Traffic(&'a TrafficRecord),
}

/// Released readers would refuse a new kind of record. So each of these comes with a `leftOut` record that counts
/// nothing.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Extra<'a> {
    Waiting(&'a [WaitingMessage]),
    Time(&'a TimeState),
    Step(&'a StepLine),
    Requests(&'a [OperationRecord]),
    LateResponse(LateResponse),
}

/// A full state with the messages that wait, and the time.
#[derive(Serialize)]
struct WithWaiting<'a> {
    #[serde(flatten)]
    content: NewContent<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting: Option<&'a [WaitingMessage]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<&'a TimeState>,
}

impl Recording {
    /// Returns an empty recording that drops its oldest parts when it takes more than `limit` bytes. What people look at
    /// takes up to half of them, and messages, operations and inputs take the rest.
    pub fn new(limit: usize) -> Recording {
        Recording {
            limit,
            tape: Tape::new(limit / 2),
            messages: Layer::default(),
            old_messages: Layer::default(),
            left_out_messages: 0,
            operations: Layer::default(),
            inputs: Inputs::default(),
            nodes: BTreeMap::new(),
            probed: BTreeMap::new(),
            details: BTreeMap::new(),
            stores: BTreeMap::new(),
            used: UsedKeys::default(),
            fault_kinds: FaultKinds::default(),
            waiting: Vec::new(),
            time: None,
            time_recorded_at: 0,
            cluster: ClusterView::default(),
            lang: Lang::En,
        }
    }

    pub fn add_view(&mut self, at: Time, node: &NodeId, view: NodeView) {
        self.add_view_with_facts(at, node, view, None, &[]);
    }

    /// Returns the store of the view before, so that the caller can free it later.
    pub(crate) fn add_sampled_view(
        &mut self,
        at: Time,
        node: &NodeId,
        view: NodeView,
        sample: NodeSample,
        facts: &[TimedFact],
    ) -> Option<Store> {
        let NodeSample {
            store,
            is_busy,
            mut details,
        } = sample;
        details.look_up(&store, &self.used);

        self.add_view_with_facts(at, node, view, Some(details), facts);
        if is_busy {
            self.stores.remove(node)
        } else {
            self.stores.insert(node.clone(), store)
        }
    }

    /// Without `details`, the node keeps those that it has.
    fn add_view_with_facts(
        &mut self,
        at: Time,
        node: &NodeId,
        view: NodeView,
        details: Option<NodeDetails>,
        facts: &[TimedFact],
    ) {
        let details = self.set_details(node, details);
        let fields = view.changes(self.nodes.get(node));
        if fields.is_empty() && details.is_none() && facts.is_empty() {
            return;
        }

        let changes = NewView {
            fields: ViewFields::BuiltIn(fields),
            details: details.as_ref(),
        };
        let at = self.tape.time(micros(at));
        let content = NewContent::View {
            node,
            changes,
            facts,
        };
        push(&mut self.tape, at, &content);
        self.nodes.insert(node.clone(), view);
        self.add_state_if_due(at);
    }

    fn add_probed_view(
        &mut self,
        at: Time,
        node: &NodeId,
        view: ProbedView,
        details: Option<NodeDetails>,
    ) {
        let details = self.set_details(node, details);
        if self.probed.get(node) == Some(&view) && details.is_none() {
            return;
        }

        let changes = NewView {
            fields: ViewFields::Probed(&view),
            details: details.as_ref(),
        };
        let at = self.tape.time(micros(at));
        let content = NewContent::View {
            node,
            changes,
            facts: &[],
        };
        push(&mut self.tape, at, &content);
        self.probed.insert(node.clone(), view);
        self.add_state_if_due(at);
    }

    /// Returns the details that have changed.
    fn set_details(&mut self, node: &NodeId, details: Option<NodeDetails>) -> Option<NodeDetails> {
        let new = details?;
        self.details.entry(node.clone()).or_default().update(new)
    }

    /// Records new details with the last view of a node.
    fn add_details(&mut self, at: Time, node: &NodeId, details: NodeDetails) {
        if let Some(view) = self.nodes.get(node).cloned() {
            self.add_view_with_facts(at, node, view, Some(details), &[]);
        } else if let Some(view) = self.probed.get(node).cloned() {
            self.add_probed_view(at, node, view, Some(details));
        }
    }

    /// Records that the disk of a node is empty. The node is dead, so it cannot record that itself.
    pub(crate) fn clear_data(&mut self, at: Time, node: &NodeId) {
        let Some(details) = self.details.get(node) else {
            return;
        };
        let wiped = details.wiped(&self.used);
        self.stores.insert(node.clone(), Store::default());

        match self.nodes.get(node).map(NodeView::without_log) {
            Some(view) => self.add_view_with_facts(at, node, view, Some(wiped), &[]),
            None => self.add_details(at, node, wiped),
        }
    }

    pub fn set_cluster(&mut self, at: Time, cluster: ClusterView) {
        if self.cluster != cluster {
            self.nodes.retain(|id, _| cluster.contains(id));
            self.details.retain(|id, _| cluster.contains(id));
            self.stores.retain(|id, _| cluster.contains(id));
            self.cluster = cluster;
            self.add_cluster(at);
        }
    }

    fn add_cluster(&mut self, at: Time) {
        let at = self.tape.time(micros(at));
        let cluster = self.fault_kinds.record_of(&self.cluster);

        push(&mut self.tape, at, &NewContent::Cluster(cluster));
        self.add_state_if_due(at);
    }

    fn set_waiting(&mut self, at: Time, waiting: Vec<WaitingMessage>) {
        self.waiting = waiting.clone();
        self.add_extra(at, Extra::Waiting(&waiting));
    }

    fn add_extra(&mut self, at: Time, extra: Extra) {
        let at = self.tape.time(micros(at));
        let record = Typed {
            view: NewContent::LeftOut {
                messages: 0,
                operations: 0,
            },
            fields: extra,
        };

        self.tape.push(at, &line(at, &record));
        self.add_state_if_due(at);
    }

    pub fn add_event(&mut self, at: Time, record: &EventRecord, text: String) {
        self.add_explained_event(at, record, EventTiming::default(), text, &[]);
    }

    fn add_explained_event(
        &mut self,
        at: Time,
        record: &EventRecord,
        timing: EventTiming,
        text: String,
        explained: &[ExplainedLoss],
    ) {
        if let (Event::Wiped, Some(node)) = (&record.event, &record.node) {
            self.clear_data(at, node);
        }

        let at = self.tape.time(micros(at));
        push(
            &mut self.tape,
            at,
            &NewContent::Event {
                record,
                timing,
                explained,
                fault_kind: self.fault_kinds.of_event(&record.event),
                text,
            },
        );
        self.add_state_if_due(at);
    }

    pub fn add_writes(&mut self, at: Time, node: &NodeId, counts: WriteCounts) {
        let at = self.tape.time(micros(at));
        push(&mut self.tape, at, &NewContent::Writes { node, counts });
        self.add_state_if_due(at);
    }

    /// Returns the header and all records. `started_at` is in milliseconds since 1970, or 0 if the time is virtual.
    pub fn text(&self, cluster: &ClusterInfo, started_at: u64, now: Time) -> String {
        let mut text = self.header(cluster, None, started_at, now);
        text.extend(self.from(0).into_lines());
        String::from_utf8(text).expect("JSON is UTF-8")
    }

    /// Returns the first line of the recording.
    fn header(
        &self,
        cluster: &ClusterInfo,
        store: Option<&StoreInfo>,
        started_at: u64,
        now: Time,
    ) -> Vec<u8> {
        let header = Header {
            format: FORMAT,
            cluster: cluster.clone(),
            started_at,
            first: self.reach().0,
            messages_from: self.messages.first(),
            operations_from: self.operations.first(),
            inputs_from: self.inputs_from(),
            now: micros(now),
        };
        let active_messages_from = self.old_messages.first();
        let header = WithStore {
            object: &Typed {
                view: header,
                fields: LaterHeaderFields {
                    active_messages_from: Some(active_messages_from),
                },
            },
            store,
        };
        let mut line = serde_json::to_vec(&header).expect("headers are always JSON");
        line.push(b'\n');
        line
    }

    /// Records steps of a node after they happened. `deadline` is the one in the node's view, in the recording's time.
    /// Returns segments that no longer fit, so that the caller can free them later.
    pub fn add_steps(
        &mut self,
        at: Time,
        node: &NodeId,
        steps: Vec<Step>,
        deadline: Option<Time>,
    ) -> Vec<Segment> {
        let at = self.tape.time(micros(at));
        self.inputs.add(
            node,
            Batch {
                at,
                steps,
                deadline,
            },
        );
        self.inputs.shrink_to(self.room_for_inputs())
    }

    /// Returns whether [`add_node`](Recording::add_node) is due for a running node.
    pub fn needs_copy(&self, node: &Node) -> bool {
        self.inputs.needs_copy(node, self.room_for_inputs())
    }

    /// Records a copy of a node, from which it can be replayed. `is_start`: the node has taken no step yet.
    pub fn add_node(&mut self, at: Time, node: Node, deadline: Option<Time>, is_start: bool) {
        if !self.inputs.fits(&node, self.room_for_inputs()) {
            return self.inputs.clear(&node.config().id);
        }
        let at = self.tape.time(micros(at));
        self.inputs.push(Segment::new(at, node, deadline, is_start));
        self.inputs.shrink_to(self.room_for_inputs());
    }

    /// Adds a message of a simulated run, which is read only at its end.
    pub fn add_message(&mut self, message: RecordedMessage) {
        let at = self.tape.last();
        self.messages
            .add(at, vec![AnyMessage::BuiltIn(message)], self.limit / 4);
    }

    /// Adds what was collected from the inboxes, and how many messages and operations were left out.
    fn add_traffic(
        &mut self,
        at: Time,
        (messages, omitted_messages): (Vec<AnyMessage>, u64),
        (operations, omitted_operations): (Vec<PortOperation>, u64),
    ) {
        self.left_out_messages += omitted_messages;
        if omitted_messages + omitted_operations > 0 {
            let left_out = NewContent::LeftOut {
                messages: omitted_messages,
                operations: omitted_operations,
            };
            let at = self.tape.time(micros(at));
            push(&mut self.tape, at, &left_out);
        }
        if messages.len() + operations.len() > 0 {
            let at = self.tape.advance(micros(at));
            for dropped in self.messages.add(at, messages, self.limit / 4) {
                let mut kept =
                    Vec::from_iter(dropped.items.iter().filter_map(AnyMessage::unless_idle));
                kept.shrink_to_fit();
                self.old_messages.add(dropped.at, kept, self.limit / 16);
            }
            self.operations.add(at, operations, self.limit / 8);
        }
        self.inputs.shrink_to(self.room_for_inputs());
    }

    fn room_for_inputs(&self) -> usize {
        let messages = self.messages.size() + self.old_messages.size();
        let others = self.tape.size() + messages + self.operations.size();
        self.limit.saturating_sub(others)
    }

    /// Returns the recorded steps of a node, in order.
    pub fn segments<'a>(
        &'a self,
        node: &NodeId,
    ) -> impl DoubleEndedIterator<Item = &'a Segment> + use<'a> {
        self.inputs.segments(node)
    }

    /// Returns a node as it was after the record at `at`; `None` if it did not run yet, or if its inputs are dropped.
    pub fn restore(&self, node: &NodeId, at: u64) -> Option<Replay> {
        let segment = self.segments(node).rfind(|segment| segment.at <= at)?;
        let mut replay = segment.clone().replay();
        while replay.step(at).is_some() {}
        Some(replay)
    }

    /// Returns the time from which the nodes can be replayed exactly; `None` if they cannot.
    pub fn inputs_from(&self) -> Option<u64> {
        self.inputs.first()
    }

    fn add_state_if_due(&mut self, at: u64) {
        self.inputs.shrink_to(self.room_for_inputs());
        if !self.tape.needs_full_state(at) {
            return;
        }
        let (nodes, probed) = (self.nodes.iter(), self.probed.iter());
        let nodes = nodes.map(|(id, view)| (id, ViewFields::BuiltIn(view.changes(None))));
        let probed = probed.map(|(id, view)| (id, ViewFields::Probed(view)));
        let views = nodes.chain(probed).map(|(id, fields)| {
            let details = self.details.get(id);
            (id, NewView { fields, details })
        });
        let content = NewContent::State {
            cluster: self.fault_kinds.record_of(&self.cluster),
            nodes: views.collect_map(),
        };
        let at = self.tape.time(at);
        let waiting = (!self.waiting.is_empty()).then_some(&self.waiting[..]);
        let time = self.time.as_ref();
        let line = line(
            at,
            &WithWaiting {
                content,
                waiting,
                time,
            },
        );
        self.tape.push_full_state(at, &line);
        self.inputs.shrink_to(self.room_for_inputs());
    }

    /// Returns the records from the last full state before `at` on.
    pub fn from(&self, at: u64) -> Records {
        self.with_traffic(self.tape.from(at), at)
    }

    /// Like [`Recording::from`], and also returns the earlier operations.
    pub(crate) fn with_all_operations(&self, at: u64) -> Records {
        Records {
            operations: self.operations.all(),
            ..self.from(at)
        }
    }

    /// Returns the records after the one at `at`. If some of them were dropped, the first one is a full state.
    pub fn after(&self, at: u64) -> Records {
        self.with_traffic(self.tape.after(at), at)
    }

    /// Returns the acknowledged writes among the records after the one at `at`.
    pub(crate) fn writes_after(&self, at: u64) -> Vec<ClientWrite> {
        let batches = self.operations.after(at);
        let operations = batches.iter().flat_map(|batch| &batch.items);

        operations
            .filter_map(PortOperation::acknowledged_write)
            .collect()
    }

    fn with_traffic(&self, lines: Excerpt, at: u64) -> Records {
        Records {
            lines,
            messages: [self.old_messages.after(at), self.messages.after(at)].concat(),
            operations: self.operations.after(at),
            lang: self.lang,
        }
    }

    /// Returns the times of the oldest and the latest record.
    pub fn reach(&self) -> (u64, u64) {
        (self.tape.first(), self.tape.last())
    }

    pub fn size(&self) -> usize {
        self.limit - self.room_for_inputs() + self.inputs.size()
    }
}

/// Records that were read. It takes time to put messages into words, so this happens when the recording is not locked any
/// more.
#[derive(Debug)]
pub struct Records {
    lines: Excerpt,
    messages: Batches<AnyMessage>,
    operations: Batches<PortOperation>,
    lang: Lang,
}

impl Records {
    pub(crate) fn without_traffic(self) -> Records {
        Records {
            messages: Vec::new(),
            operations: Vec::new(),
            ..self
        }
    }

    /// Returns the records as lines of JSON.
    pub fn into_lines(self) -> Vec<u8> {
        let mut lines = self.lines.to_vec();
        let operations = self
            .operations
            .iter()
            .flat_map(|batch| batch.records(self.lang));
        let messages = self
            .messages
            .iter()
            .flat_map(|batch| batch.records(self.lang));
        for (at, record) in operations.chain(messages) {
            lines.extend(line(at, &NewContent::Traffic(&record)));
            lines.push(b'\n');
        }
        lines
    }
}

fn push(tape: &mut Tape, at: u64, content: &NewContent) {
    tape.push(at, &line(at, content));
}

/// Returns a record with the time `t`, in microseconds since the start of the recording.
fn line(t: u64, content: &impl Serialize) -> Vec<u8> {
    // `#[serde(flatten)]` would build a tree of the whole content first.
    let mut line = format!("{{\"t\":{t}").into_bytes();
    let brace = line.len();
    line.reserve(256);
    serde_json::to_writer(&mut line, content).expect("records are always JSON");
    line[brace] = b',';
    line
}

/// Puts an event into words.
type Words = dyn Fn(&Event) -> String + Send + Sync;

/// The recording of a running cluster. Clones record into the same one.
#[derive(Clone)]
pub struct Recorder(Arc<Shared>);

struct Shared {
    start: Instant,
    /// In milliseconds since 1970.
    started_at: u64,
    words: Arc<Words>,
    keeps_inputs: bool,
    /// Messages and operations that are not in `recording` yet.
    messages: Inbox<AnyMessage>,
    operations: Inbox<PortOperation>,
    /// Our own load has another inbox, so that it leaves room for the operations of people.
    load_operations: Inbox<PortOperation>,
    key_gate: KeyGate,
    clocks: Clocks,
    open_operations: Mutex<OpenOperations>,
    /// Whoever needs both locks takes this one first.
    waiting: Mutex<WaitingList>,
    recording: Mutex<Recording>,
}

/// The first line of a recording.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    pub format: u32,
    pub cluster: ClusterInfo,
    /// The time 0 of the recording, in milliseconds since 1970. 0: the time is virtual.
    pub started_at: u64,
    /// The time of the oldest record.
    pub first: u64,
    /// The times from which the recording has messages and operations.
    #[serde(default)]
    pub messages_from: u64,
    #[serde(default)]
    pub operations_from: u64,
    /// The time from which the cluster can replay its nodes exactly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs_from: Option<u64>,
    /// The time when this line was written.
    pub now: u64,
}

/// What the released [`Header`] lacks.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LaterHeaderFields {
    /// The time from which the recording has the messages that are not idle.
    pub(crate) active_messages_from: Option<u64>,
}

impl Recorder {
    /// Starts a recording of at most `limit` bytes. `words` puts events into words.
    pub fn new(limit: usize, words: impl Fn(&Event) -> String + Send + Sync + 'static) -> Recorder {
        Recorder::start(limit, false, Arc::new(words))
    }

    /// The same, but also records the inputs of all nodes.
    pub fn with_inputs(
        limit: usize,
        words: impl Fn(&Event) -> String + Send + Sync + 'static,
    ) -> Recorder {
        Recorder::start(limit, true, Arc::new(words))
    }

    /// Sets the language of faults, causes of losses and operations.
    pub(crate) fn in_language(self, lang: Lang) -> Recorder {
        self.0.recording.lock().lang = lang;
        self
    }

    pub(crate) fn lang(&self) -> Lang {
        self.read(|recording| recording.lang)
    }

    /// Starts another recording with the same settings.
    pub(crate) fn start_another(&self) -> Recorder {
        let limit = self.read(|recording| recording.limit);

        Recorder::start(limit, self.0.keeps_inputs, self.0.words.clone()).in_language(self.lang())
    }

    fn start(limit: usize, keeps_inputs: bool, words: Arc<Words>) -> Recorder {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        Recorder(Arc::new(Shared {
            start: Instant::now(),
            started_at: since.map_or(0, |since| since.as_millis() as u64),
            words,
            keeps_inputs,
            messages: Inbox::default(),
            operations: Inbox::default(),
            load_operations: Inbox::default(),
            key_gate: KeyGate::default(),
            clocks: Clocks::default(),
            open_operations: Mutex::default(),
            waiting: Mutex::default(),
            recording: Mutex::new(Recording::new(limit)),
        }))
    }

    pub fn now(&self) -> Time {
        Time::after(self.0.start.elapsed())
    }

    /// Returns an instant on the clock of the recording.
    pub(crate) fn time(&self, instant: Instant) -> Time {
        Time::after(instant.saturating_duration_since(self.0.start))
    }

    fn keeps_inputs(&self) -> bool {
        self.0.keeps_inputs
    }

    fn add_started_node(&self, node: &Node) {
        if self.keeps_inputs() {
            self.add_node(node, None, true);
        }
    }

    /// Records steps of `node` after they happened, and a copy of it if that is due.
    fn add_steps(&self, node: &Node, steps: Vec<Step>, deadline: Option<Time>) {
        let mut recording = self.0.recording.lock();
        let id = &node.config().id;
        let dropped = recording.add_steps(self.now(), id, steps, deadline);
        let needs_copy = recording.needs_copy(node);
        drop(recording);
        // Other nodes need not wait while old segments are freed and this node is copied.
        drop(dropped);
        if needs_copy {
            self.add_node(node, deadline, false);
        }
    }

    fn add_node(&self, node: &Node, deadline: Option<Time>, is_start: bool) {
        let copy = node.clone();
        self.0
            .recording
            .lock()
            .add_node(self.now(), copy, deadline, is_start);
    }

    pub fn add_view(&self, node: &NodeId, view: NodeView) {
        self.0.recording.lock().add_view(self.now(), node, view);
    }

    fn add_sampled_view(
        &self,
        node: &NodeId,
        view: NodeView,
        sample: NodeSample,
        facts: &[TimedFact],
    ) {
        let mut recording = self.0.recording.lock();
        let former_store = recording.add_sampled_view(self.now(), node, view, sample, facts);

        // Other nodes need not wait while old values are freed.
        drop(recording);
        drop(former_store);
    }

    pub(crate) fn add_probed_view(&self, node: &NodeId, view: ProbedView) {
        let mut recording = self.0.recording.lock();
        recording.add_probed_view(self.now(), node, view, None);
    }

    /// Records a node of a cluster with several leaders. Without a `view`, it keeps its last one.
    pub(crate) fn add_site_view(&self, node: &NodeId, view: Option<ProbedView>, replica: &Replica) {
        let data = NodeData::of_replica(replica);

        let mut recording = self.0.recording.lock();
        let details = NodeDetails::of_site(data, replica.saved(), &recording.used);
        recording.stores.remove(node);

        match view {
            Some(view) => recording.add_probed_view(self.now(), node, view, Some(details)),
            None => recording.add_details(self.now(), node, details),
        }
    }

    pub fn add_writes(&self, node: &NodeId, counts: WriteCounts) {
        self.0.recording.lock().add_writes(self.now(), node, counts);
    }

    /// Records an operation that ends now, unless there are too many.
    pub fn add_operation(&self, began: Instant, ended: &EndedOperation) {
        self.add_operation_with(PortFacts::default(), began, ended);
    }

    pub(crate) fn add_operation_with(
        &self,
        facts: PortFacts,
        began: Instant,
        ended: &EndedOperation,
    ) {
        let began = self.timestamp_of(began, None);
        self.add_timed_operation(facts, began, || self.timestamp(), ended);
    }

    /// Calls `end` only if the operation is recorded.
    pub(crate) fn add_timed_operation(
        &self,
        facts: PortFacts,
        began: Timestamp,
        end: impl FnOnce() -> Timestamp,
        ended: &EndedOperation,
    ) {
        let status = ended.answer.map(|(status, _)| status);
        let is_routine = status == Some(StatusCode::OK);

        let inbox = self.operation_inbox(facts.is_load);
        if inbox.has_room(is_routine) {
            inbox.push(PortOperation::new(facts, ended, [began, end()]));
        }
    }

    /// Returns whether operations that succeed are only counted at the moment.
    pub(crate) fn is_busy(&self, is_load: bool) -> bool {
        self.operation_inbox(is_load).is_full(true)
    }

    fn operation_inbox(&self, is_load: bool) -> &Inbox<PortOperation> {
        if is_load {
            &self.0.load_operations
        } else {
            &self.0.operations
        }
    }

    /// Adds the messages and operations to the recording that ended since the last call.
    pub fn collect(&self) {
        self.collect_with(&mut self.0.waiting.lock());
    }

    fn collect_with(&self, list: &mut WaitingList) {
        let waiting = list.take_change(self);
        let requests = self.take_open_requests();

        // The lock comes first. Otherwise this call could return while another one still carries earlier messages.
        let mut recording = self.0.recording.lock();
        let messages = self.0.messages.take();
        let operations = self.take_operations();
        recording.add_traffic(self.now(), messages, operations);

        if let Some(waiting) = waiting {
            recording.set_waiting(self.now(), waiting);
        }
        if !requests.is_empty() {
            recording.add_extra(self.now(), Extra::Requests(&requests));
        }
    }

    /// Empties both inboxes of operations. Also returns how many were left out.
    fn take_operations(&self) -> (Vec<PortOperation>, u64) {
        let (mut operations, left_out) = self.0.operations.take();
        let (of_load, left_out_of_load) = self.0.load_operations.take();

        operations.reserve_exact(of_load.len());
        operations.extend(of_load);
        operations.order_by_key(|operation| operation.ended.at);
        (operations, left_out + left_out_of_load)
    }

    pub fn set_cluster(&self, cluster: ClusterView) {
        self.0.recording.lock().set_cluster(self.now(), cluster);
    }

    pub fn add_event(&self, record: &EventRecord) {
        self.add_explained_event(record, EventTiming::default(), &[]);
    }

    /// Adds an event with the stories of the lost writes that it names.
    pub(crate) fn add_explained_event(
        &self,
        record: &EventRecord,
        timing: EventTiming,
        explained: &[ExplainedLoss],
    ) {
        let lang = self.lang();
        let mut text = lang.with_virtual_duration(&record.event, timing.for_us, &*self.0.words);
        if let Some(description) =
            self.read(|recording| recording.fault_kinds.french(&record.event))
        {
            text = format!("{text} ({description})");
        }

        self.0
            .recording
            .lock()
            .add_explained_event(self.now(), record, timing, text, explained);
    }

    /// Returns how far back the recording reaches.
    pub fn reach(&self) -> RecordingReach {
        let now = micros(self.now());
        let millis = |from: u64| now.saturating_sub(from) / 1000;
        self.read(|recording| RecordingReach {
            views_ms: millis(recording.reach().0),
            operations_ms: millis(recording.operations.first()),
            messages_ms: millis(recording.messages.first()),
            inputs_ms: recording.inputs_from().map(millis),
        })
    }

    /// Calls `read` with the recording, which is locked meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Recording) -> T) -> T {
        read(&self.0.recording.lock())
    }

    /// Returns the first line of the recording.
    pub fn header(&self, cluster: &ClusterInfo) -> Vec<u8> {
        self.header_with(cluster, None)
    }

    pub(crate) fn header_with(&self, cluster: &ClusterInfo, store: Option<&StoreInfo>) -> Vec<u8> {
        let now = self.now();
        self.read(|recording| recording.header(cluster, store, self.0.started_at, now))
    }
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorder")
    }
}

#[cfg(test)]
pub(crate) mod tests;
