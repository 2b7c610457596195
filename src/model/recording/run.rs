//! Messages and operations of clients, and what a finished run adds to its recording: the story and the verdict.

use serde::Serialize;

use crate::base::types::NodeId;
use crate::model::recording::Header;
use crate::model::recording::fields::{MessageFields, OperationFields, Typed};
use crate::model::recording::masking::mask;
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::protocol::MessageKind;

/// A message or an operation, or a record about a run that was recorded to its end. All times are in microseconds since
/// the start of the recording.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RunRecord {
    /// A message between nodes, or between a client and a node.
    Message(MessageView),
    /// Heartbeats and their answers that are recorded only as numbers, because nothing else happened then.
    Heartbeats {
        /// When each one was sent.
        sent: Vec<u64>,
        /// When those were sent that did not arrive.
        lost: Vec<u64>,
    },
    Operation(OperationView),
    /// Something that happened on a node: a write reached its disk, or it was killed.
    Mark(MarkView),
    Sentence(SentenceView),
    Verdict(VerdictView),
}

/// A [`RunRecord`] with its typed fields.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TypedRecord {
    /// The messages of clients have no fields, because their operations have them.
    Message(Typed<MessageView, Option<MessageFields>>),
    Operation(Typed<OperationView, OperationFields>),
    #[serde(untagged)]
    Other(RunRecord),
}

impl TypedRecord {
    pub(crate) fn without_fields(self) -> RunRecord {
        match self {
            TypedRecord::Message(message) => RunRecord::Message(message.view),
            TypedRecord::Operation(operation) => RunRecord::Operation(operation.view),
            TypedRecord::Other(record) => record,
        }
    }
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MessageView {
    /// `node-1` or `client 5`.
    pub from: String,
    pub to: String,
    pub kind: Topic,
    pub sent: u64,
    /// When the message arrived, or would have.
    pub arrives: u64,
    pub fate: DeliveryStatus,
    pub text: String,
    /// One or two words for the diagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// The subject of a message, by which the page filters messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Topic {
    Heartbeats,
    Entries,
    Elections,
    Snapshots,
    Reads,
    /// Requests of clients, and the answers.
    Clients,
}

impl Topic {
    pub fn of(kind: MessageKind) -> Topic {
        match kind {
            MessageKind::Heartbeat
            | MessageKind::HeartbeatAck
            | MessageKind::LegacyHeartbeat
            | MessageKind::LegacyAck => Topic::Heartbeats,
            MessageKind::Append | MessageKind::AppendAck | MessageKind::LegacyMap => Topic::Entries,
            MessageKind::Ping
            | MessageKind::Pong
            | MessageKind::PreVote
            | MessageKind::RequestVote
            | MessageKind::VoteResponse
            | MessageKind::TimeoutNow => Topic::Elections,
            MessageKind::InstallSnapshot
            | MessageKind::SnapshotAck
            | MessageKind::VotingRestored => Topic::Snapshots,
            MessageKind::ReadIndex | MessageKind::ReadIndexResponse => Topic::Reads,
        }
    }
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OperationView {
    /// The client that recorded the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The node whose port recorded the operation, if no client did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The request and its result.
    pub text: String,
    pub invoked: u64,
    /// Null if the client got no answer before the end.
    pub ended: Option<u64>,
    /// `done`, `refused` or `unknown`.
    pub outcome: &'static str,
    /// The verdict is about this operation.
    pub is_marked: bool,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MarkView {
    pub node: String,
    pub at: u64,
    /// `start`, `death`, `fault`, `mend`, `leads`, `stored`, `snapshot` or `lost`.
    pub kind: &'static str,
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// A sentence of the story that explains the run.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SentenceView {
    pub at: u64,
    /// `setting`, `fault`, `mend`, `lead`, `client`, `loss` or `broken`.
    pub about: &'static str,
    pub text: String,
}

/// The result of the run.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VerdictView {
    /// What was tested: `raft + quorum, seed 7`.
    pub title: String,
    /// `good`, `bad` or `unknown`.
    pub tone: &'static str,
    pub text: String,
    /// When the promise was broken, if it was.
    pub at: Option<u64>,
    /// The name of the broken promise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken: Option<String>,
    pub facts: Vec<String>,
    /// Paragraphs that explain the verdict.
    pub why: Vec<String>,
    /// The operations that contradict each other, drawn as text.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub drawing: String,
    /// Measurements, as text of several lines.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub measured: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultView>,
    /// The command that repeats the run.
    pub command: String,
    /// When the run began. The page counts time from there.
    pub began: u64,
}

/// A planned fault, and what it did.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultView {
    pub at: u64,
    pub ended: Option<u64>,
    pub planned: String,
    pub effect: String,
}

/// Adds records about the whole run to the text of a recording.
pub fn append(recording: &mut String, records: &[RunRecord]) {
    append_lines(recording, records);
}

pub(crate) fn append_lines(recording: &mut String, records: &[impl Serialize]) {
    let mut lines = Vec::new();
    for record in records {
        serde_json::to_writer(&mut lines, record).expect("records are always JSON");
        lines.push(b'\n');
    }

    recording.push_str(&String::from_utf8_lossy(&mask(lines)));
}

/// Returns the time 0 of a recording, in milliseconds since 1970. 0: its time is virtual.
pub fn started_at(recording: &str) -> u64 {
    let header = recording.lines().next().unwrap_or_default();
    serde_json::from_str(header).map_or(0, |header: Header| header.started_at)
}

/// Returns whether a recording shows our own nodes, with one leader or with several.
pub(crate) fn is_of_built_in_store(recording: &str) -> bool {
    let header = recording.lines().next().unwrap_or_default();
    let header: serde_json::Value = serde_json::from_str(header).unwrap_or_default();

    let store = &header["store"];
    store.is_null() || store["sites"].get(0).is_some()
}
