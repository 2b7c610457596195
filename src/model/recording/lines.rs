//! The lines of JSON that a recording writes: a [`Header`], and then one record a line. The types of records borrow
//! what they write. `reader.rs` has the types that read them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::rules::MissingRules;
use crate::base::types::NodeId;
use crate::model::recording::fields::TimedFact;
use crate::model::recording::node_data::StoreChanges;
use crate::model::recording::node_view::Changes;
use crate::model::recording::site_messages::SiteView;
use crate::model::recording::{
    ClusterView, LateResponse, MessageView, OperationView, ProbedView, RecordedViolation, StepLine,
    TimedEvent, WaitingMessage, WriteCounts,
};
use crate::model::wire::control::ClusterInfo;
use crate::model::wire::lost::ExplainedLoss;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimeState;
use crate::replica::protocol::notes::Commit;

/// The version of the format. Fields may be added under the same version.
pub(super) const FORMAT: u32 = 1;

/// The first line of a recording.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Header {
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
    /// The time when this line was written.
    pub now: u64,
    /// The time from which the recording has the messages that are not idle.
    pub(crate) active_messages_from: Option<u64>,
    /// The rules of Raft that the nodes do not follow.
    #[serde(default, skip_serializing_if = "MissingRules::is_empty")]
    pub(crate) without: MissingRules,
    /// What follows from that, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) without_text: Option<String>,
    /// Absent for the built-in store with one leader.
    #[serde(skip_serializing_if = "StoreUnderTest::is_built_in", default)]
    pub(crate) store: StoreUnderTest,
}

impl Header {
    /// Reads the first line of a recording.
    pub(crate) fn of(recording: &str) -> Option<Header> {
        serde_json::from_str(recording.lines().next()?).ok()
    }
}

/// The fields of a record other than its time, which tell its kind. [`Record`](super::Record) reads it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum NewContent<'a> {
    /// The full state: the cluster, and a view of each node.
    State {
        cluster: &'a ClusterView,
        nodes: BTreeMap<&'a NodeId, NewView<'a>>,
    },
    /// The cluster's state has changed.
    Cluster(&'a ClusterView),
    /// The view of a node has changed.
    View {
        node: &'a NodeId,
        changes: NewView<'a>,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        facts: &'a [TimedFact],
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        commits: &'a [Commit],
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
        event: &'a TimedEvent,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        explained: &'a [ExplainedLoss],
        #[serde(rename = "faultKind", skip_serializing_if = "Option::is_none")]
        fault_kind: Option<serde_json::Value>,
        text: String,
    },
    /// How much there was besides what is recorded, since the last such record.
    LeftOut { messages: u64, operations: u64 },
}

/// A message or an operation.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum TrafficRecord {
    Message(MessageView),
    #[serde(rename = "message")]
    SiteMessage(SiteView),
    Operation(OperationView),
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum NewView<'a> {
    BuiltIn(Changes<'a>),
    Probed {
        #[serde(flatten)]
        view: &'a ProbedView,
        #[serde(flatten)]
        store: StoreChanges<'a>,
    },
}

/// In format 1, these are no kinds of records, but fields of a `leftOut` record that counts nothing.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Extra<'a> {
    Waiting(&'a [WaitingMessage]),
    Time(&'a TimeState),
    Step(&'a StepLine),
    Requests(&'a [OperationView]),
    LateResponse(LateResponse),
    Violations(&'a [RecordedViolation]),
}

#[derive(Serialize)]
pub(super) struct ExtraRecord<'a> {
    #[serde(flatten)]
    pub(super) left_out: NewContent<'a>,
    #[serde(flatten)]
    pub(super) extra: Extra<'a>,
}

/// A full state with the messages that wait, the time, and the violations so far.
#[derive(Serialize)]
pub(super) struct FullState<'a> {
    #[serde(flatten)]
    pub(super) content: NewContent<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) waiting: Option<&'a [WaitingMessage]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) time: Option<&'a TimeState>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(super) violations: &'a [RecordedViolation],
}

/// Returns a record with the time `t`, in microseconds since the start of the recording.
pub(super) fn line(t: u64, content: &impl Serialize) -> Vec<u8> {
    // `#[serde(flatten)]` would build a tree of the whole content first.
    let mut line = format!("{{\"t\":{t}").into_bytes();
    let brace = line.len();
    line.reserve(256);
    serde_json::to_writer(&mut line, content).expect("records are always JSON");
    line[brace] = b',';
    line
}
