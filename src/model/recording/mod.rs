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
//! - `safety.rs` adds the missing rules of Raft, and the violations of safety properties.
//! - Beside its sentence, each message and operation has typed fields (`fields.rs`). A view carries the facts of its node.
//! - `front/page` shows a recording in a browser, and `front/sequence` as a sequence diagram.
//!   In Rust, [`Record`] reads a line and [`State`] adds the lines up.
//!
//! This file defines [`Recording`] and [`Recorder`]. Their methods are in the file of each job: `views.rs`,
//! `events.rs`, `collection.rs` and `inputs.rs` write, and `records.rs` reads. `lines.rs` has the format, and
//! `masking.rs` keeps secrets out of it.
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
//!
//! # Limits
//!
//! A view has the first 12 keys of its node, and the values of the 32 keys that were used last. Under load, a view can
//! be 20 ms old. For engines and a user's own nodes, the page cannot replay a write, and the replay of an election
//! shows only its cause and its winner. A sequence diagram of such a store shows only requests, faults and leaders.

pub(crate) mod caption;
mod cluster_view;
mod collection;
mod events;
mod fault_kinds;
pub(crate) mod fields;
mod french;
pub(crate) mod http_messages;
mod inputs;
mod lines;
mod masking;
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
mod records;
mod responses;
mod run;
mod safety;
mod site_messages;
mod step_lines;
mod tape;
mod time;
mod timestamps;
mod traffic;
mod used_keys;
mod views;
mod waiting;
mod writes;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::rules::MissingRules;
use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Time};
use crate::model::wire::time::TimeState;
use crate::replica::kv::Store;

pub use cluster_view::{ClusterView, NodeEntry};
pub(crate) use french::French;
pub use inputs::{Batch, Replay, Segment, Step};
pub use lines::Header;
pub(crate) use lines::LaterHeaderFields;
pub use message_in_flight::MessageInFlight;
pub(crate) use node_details::NodeSample;
pub use node_recorder::NodeRecorder;
pub(crate) use node_view::shorten;
pub use node_view::{EntryView, LogTail, NodeView, Operation};
pub(crate) use open_operations::OpenOperation;
pub(crate) use probed_view::ProbedView;
pub use reader::{Content, Record, State, ViewChanges};
pub use records::Records;
pub(crate) use responses::{LateResponse, ResponseInFlight};
pub use run::{
    FaultView, MarkView, MessageView, OperationView, RunRecord, SentenceView, Topic, VerdictView,
    append, started_at,
};
pub(crate) use run::{TypedRecord, append_lines, is_of_built_in_store};
pub(crate) use safety::{RecordedViolation, missing_rules_warning};
pub(crate) use site_messages::{Passage, SiteFlight};
pub(crate) use step_lines::{MessageLine, StepLine};
pub(crate) use timestamps::{EventTiming, Timestamp};
pub(crate) use traffic::ClientWrite;
pub use traffic::{COLLECTION_INTERVAL, EndedOperation, RecordedMessage, SentMessage};
pub(crate) use waiting::{Cutoff, WaitingMessage};
pub use writes::{WriteCounters, WriteCounts};

use fault_kinds::FaultKinds;
use fields::Typed;
use inputs::Inputs;
use lines::{Extra, NewContent, line};
use node_details::NodeDetails;
use node_view::micros;
use open_operations::OpenOperations;
use tape::Tape;
use timestamps::Clocks;
use traffic::{AnyMessage, Inbox, Layer, PortOperation};
use used_keys::{KeyGate, UsedKeys};
use waiting::WaitingList;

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
    missing_rules: MissingRules,
    violations: Vec<RecordedViolation>,
    /// The language of operations, faults and the causes of losses.
    lang: Lang,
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
            missing_rules: MissingRules::default(),
            violations: Vec::new(),
            lang: Lang::En,
        }
    }

    pub fn size(&self) -> usize {
        self.limit - self.room_for_inputs() + self.inputs.size()
    }

    fn room_for_inputs(&self) -> usize {
        let messages = self.messages.size() + self.old_messages.size();
        let others = self.tape.size() + messages + self.operations.size();
        self.limit.saturating_sub(others)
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

    /// Calls `read` with the recording, which is locked meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Recording) -> T) -> T {
        read(&self.0.recording.lock())
    }
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorder")
    }
}

#[cfg(test)]
pub(crate) mod tests;
