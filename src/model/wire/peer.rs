//! Messages between nodes: a [`Message`] travels as JSON in the body of a POST, and the response carries the answer.
//!
//! Heartbeats and whole maps use the course chapter's routes and fields, in both spellings. Our own messages add the
//! sender, the mode and the message itself, and all other kinds have routes of their own. A program of the chapter
//! answers those with 404, and a heartbeat with only `{"success":true}`.

use std::collections::HashMap;
use std::fmt;

use bytes::Bytes;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::types::{EntryId, LeaderTerm, Mode, NodeId, TERM_LIMIT, Term, index_of};
use crate::base::value::{Key, Value};
use crate::replica::protocol::log::is_history_of;
use crate::replica::protocol::message::{AppendOutcome, SnapshotChunk};
use crate::replica::protocol::{Body, Entry, Header, Message, MessageKind};

/// The version of the messages. Nodes with different versions reject each other's messages.
pub(crate) const PROTOCOL: u32 = 4;

/// The largest accepted message body, in bytes.
pub(crate) const MAX_BODY: usize = 64 << 20;

pub fn route(kind: MessageKind) -> &'static str {
    match kind {
        MessageKind::Heartbeat | MessageKind::ChapterHeartbeat => "/internal/heartbeat",
        MessageKind::ChapterMap => "/internal/replicate",
        MessageKind::Append => "/internal/append",
        MessageKind::InstallSnapshot => "/internal/snapshot",
        MessageKind::Ping => "/internal/probe",
        MessageKind::PreVote | MessageKind::RequestVote | MessageKind::TimeoutNow => {
            "/internal/vote"
        }
        MessageKind::ReadIndex | MessageKind::ReadIndexResponse => "/internal/read",
        MessageKind::VotingRestored => "/internal/restored",
        // Answers travel in responses.
        MessageKind::HeartbeatAck
        | MessageKind::AppendAck
        | MessageKind::SnapshotAck
        | MessageKind::Pong
        | MessageKind::VoteResponse
        | MessageKind::ChapterAck => "/internal/answer",
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Received {
    pub from: NodeId,
    pub message: Message,
}

/// Why a message was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvalidMessage {
    /// It is not a message, or [`is_valid`] rejects it.
    Malformed,
    /// The sender uses another mode or another version of the messages.
    ModeMismatch { from: NodeId, mode: String },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RequestBody<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    r#type: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_id: Option<&'a NodeId>,
    #[serde(rename = "leader_id", skip_serializing_if = "Option::is_none")]
    leader_id_python: Option<&'a NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<Term>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "as_object")]
    data: Option<&'a [(Key, Value)]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    protocol: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<&'a NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mode: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a Message>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReceivedBody {
    r#type: Option<String>,
    leader_id: Option<NodeId>,
    #[serde(rename = "leader_id")]
    leader_id_python: Option<NodeId>,
    term: Option<Term>,
    data: Option<OrderedMap>,
    protocol: Option<u32>,
    from: Option<NodeId>,
    mode: Option<String>,
    message: Option<Message>,
}

/// What a body of any version says about its sender.
#[derive(Deserialize)]
struct Sender {
    protocol: Option<u32>,
    from: Option<NodeId>,
    mode: Option<String>,
}

impl Sender {
    /// Returns the sender's id if it has this version and `mode`.
    fn check(self, mode: Mode) -> Result<NodeId, InvalidMessage> {
        let (Some(from), Some(protocol)) = (self.from, self.protocol) else {
            return Err(InvalidMessage::Malformed);
        };
        let sender_mode = self.mode.unwrap_or_default();
        if protocol != PROTOCOL || sender_mode != mode.name() {
            let mode = format!("{sender_mode}, protocol {protocol}");
            return Err(InvalidMessage::ModeMismatch { from, mode });
        }
        Ok(from)
    }
}

#[derive(Serialize, Deserialize)]
struct ResponseBody {
    success: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    message: Option<Message>,
}

/// Encodes the body of a request. `timestamp` is Unix time in milliseconds, for the chapter's programs.
pub fn encode(from: &NodeId, mode: Mode, message: &Message, timestamp: u64) -> Bytes {
    let (kind, data) = match &message.body {
        Body::Heartbeat { .. } | Body::ChapterHeartbeat => (Some("heartbeat"), None),
        Body::ChapterMap { data } => (Some("replicate"), Some(&data[..])),
        _ => (None, None),
    };
    // The chapter's programs get only the fields they know.
    let is_ours = !matches!(
        message.body,
        Body::ChapterHeartbeat | Body::ChapterMap { .. }
    );
    let leader_id = message.header.leader.as_ref().filter(|_| kind.is_some());
    let body = RequestBody {
        r#type: kind,
        leader_id,
        leader_id_python: leader_id,
        term: kind.map(|_| message.header.term),
        timestamp: kind.map(|_| timestamp),
        data,
        protocol: is_ours.then_some(PROTOCOL),
        from: is_ours.then_some(from),
        mode: is_ours.then(|| mode.name()),
        message: is_ours.then_some(message),
    };
    to_json(&body, message.size())
}

/// Encodes a message whose entries take about `content` bytes. The buffer seldom has to grow.
fn to_json(body: &impl Serialize, content: usize) -> Bytes {
    let mut json = Vec::with_capacity(512 + content);
    serde_json::to_writer(&mut json, body).expect("messages are always JSON");
    json.into()
}

/// Decodes the body of a POST to `path`.
pub fn decode(path: &str, mode: Mode, body: &[u8]) -> Result<Received, InvalidMessage> {
    // One check of the whole text is faster than one for each string.
    let text = str::from_utf8(body).map_err(|_| InvalidMessage::Malformed)?;
    let Ok(body) = serde_json::from_str::<ReceivedBody>(text) else {
        // The messages of another version may have any shape.
        let sender: Sender = serde_json::from_str(text).map_err(|_| InvalidMessage::Malformed)?;
        return sender.check(mode).and(Err(InvalidMessage::Malformed));
    };
    let received = match body.message {
        None => decode_chapter_message(path, body)?,
        Some(message) => {
            let sender = Sender {
                protocol: body.protocol,
                from: body.from,
                mode: body.mode,
            };
            let from = sender.check(mode)?;
            Received { from, message }
        }
    };
    let is_accepted = route(received.message.kind()) == path && is_valid(&received.message);
    is_accepted
        .then_some(received)
        .ok_or(InvalidMessage::Malformed)
}

fn decode_chapter_message(path: &str, body: ReceivedBody) -> Result<Received, InvalidMessage> {
    let leader = body
        .leader_id
        .or(body.leader_id_python)
        .ok_or(InvalidMessage::Malformed)?;
    let term = body.term.ok_or(InvalidMessage::Malformed)?;
    let leader_term = LeaderTerm {
        term,
        leader: leader.clone(),
    };
    let header = leader_term.into();
    let is_type = |name| body.r#type.as_deref().is_none_or(|kind| kind == name);
    let body = match (path, body.data) {
        ("/internal/heartbeat", _) if is_type("heartbeat") => Body::ChapterHeartbeat,
        ("/internal/replicate", Some(map)) if is_type("replicate") => {
            Body::ChapterMap { data: map.0.into() }
        }
        _ => return Err(InvalidMessage::Malformed),
    };
    Ok(Received {
        from: leader,
        message: Message { header, body },
    })
}

/// Encodes a response. Without a message it is a bare success, as the chapter's programs answer.
pub fn encode_response(from: &NodeId, message: Option<Message>) -> Bytes {
    let body = ResponseBody {
        success: true,
        from: message.is_some().then(|| from.clone()),
        message,
    };
    to_json(&body, 0)
}

/// Decodes the response to a message of the kind `to`: the sender, if it is named, and the answer.
pub fn decode_response(to: MessageKind, body: &[u8]) -> Option<(Option<NodeId>, Message)> {
    let body: ResponseBody = serde_json::from_str(str::from_utf8(body).ok()?).ok()?;
    let bare = || Message {
        header: Header::default(),
        body: Body::ChapterAck { to },
    };
    let message = body.message.unwrap_or_else(bare);
    let is_accepted = body.success && message.is_answer() && is_valid(&message);
    is_accepted.then_some((body.from, message))
}

fn as_object<S: serde::Serializer>(
    data: &Option<&[(Key, Value)]>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let pairs = data.unwrap_or_default();
    serializer.collect_map(pairs.iter().map(|(key, value)| (key, value)))
}

/// A JSON object that keeps the order of its keys. As in JavaScript, a repeated key keeps its place and takes the last
/// value.
struct OrderedMap(Vec<(Key, Value)>);

impl<'de> Deserialize<'de> for OrderedMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<OrderedMap, D::Error> {
        deserializer.deserialize_map(OrderedMapVisitor)
    }
}

struct OrderedMapVisitor;

impl<'de> Visitor<'de> for OrderedMapVisitor {
    type Value = OrderedMap;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of keys and values")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<OrderedMap, A::Error> {
        let mut pairs: Vec<(Key, Value)> = Vec::new();
        let mut positions: HashMap<Key, usize> = HashMap::new();
        while let Some((key, value)) = map.next_entry::<Key, Value>()? {
            match positions.get(&key) {
                Some(position) => pairs[*position].1 = value,
                None => {
                    positions.insert(key.clone(), pairs.len());
                    pairs.push((key, value));
                }
            }
        }
        Ok(OrderedMap(pairs))
    }
}

/// Whether a correct node could have sent this message, judging by the message alone. Messages that fail this check
/// never reach a [`Node`](crate::replica::protocol::Node).
pub fn is_valid(message: &Message) -> bool {
    let are_ids_valid = match &message.body {
        Body::Append {
            prev,
            entries,
            commit,
        } => {
            // `prev` is checked first, because the indexes of the entries are counted from it.
            are_valid([prev, commit])
                && entries.iter().all(|entry| entry.id.is_valid())
                && are_consecutive(prev.as_ref(), entries)
        }
        Body::InstallSnapshot(SnapshotChunk {
            last,
            history,
            log,
            after,
            items,
            ..
        }) => {
            let versions = items.iter().all(|item| item.version().is_valid());
            let history = after.is_some() || is_history_of(history, last.as_ref());
            let log = log.as_ref();
            let log = log.is_none_or(|log| is_history_of(&log.history, Some(&log.last)));
            are_valid([last]) && versions && history && log
        }
        Body::HeartbeatAck { last, applied }
        | Body::AppendAck(AppendOutcome::Mismatch { last, applied }) => are_valid([last, applied]),
        Body::SnapshotAck { last, .. }
        | Body::PreVote { last }
        | Body::RequestVote { last, .. } => are_valid([last]),
        Body::Heartbeat { commit }
        | Body::ReadIndexResponse { commit }
        | Body::VotingRestored { commit, .. } => are_valid([commit]),
        Body::AppendAck(_)
        | Body::Ping
        | Body::Pong { .. }
        | Body::VoteResponse { .. }
        | Body::TimeoutNow { .. }
        | Body::ReadIndex
        | Body::ChapterHeartbeat
        | Body::ChapterMap { .. }
        | Body::ChapterAck { .. } => true,
    };
    let names_leader = message.header.leader.is_some() || !message.is_from_leader();
    are_ids_valid && names_leader && message.header.term < TERM_LIMIT
}

fn are_consecutive(prev: Option<&EntryId>, entries: &[Entry]) -> bool {
    let mut expected = entries.iter().zip(index_of(prev) + 1..);
    expected.all(|(entry, index)| entry.id.index == index)
}

fn are_valid<const N: usize>(ids: [&Option<EntryId>; N]) -> bool {
    ids.into_iter().flatten().all(EntryId::is_valid)
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::base::types::{EntryId, Index};
    use crate::replica::kv::Command;
    use crate::replica::protocol::Entry;
    use crate::replica::protocol::message::Data;

    fn entry(index: Index) -> Entry {
        let id = EntryId {
            index,
            term: 2,
            leader: NodeId::nth(1),
            incarnation: 7,
        };
        let value = Value::parse(b"123456789012345678901234567890").expect("JSON");
        Entry {
            id,
            command: Command::put(Key::new("k"), value),
        }
    }

    fn append(prev: Index, first: Index) -> Message {
        let leader_term = LeaderTerm {
            term: 2,
            leader: NodeId::nth(1),
        };
        Message {
            header: leader_term.into(),
            body: Body::Append {
                prev: Some(entry(prev).id),
                entries: vec![entry(first), entry(first + 1)],
                commit: None,
            },
        }
    }

    fn round_trip(message: &Message) -> Result<Received, InvalidMessage> {
        let body = encode(&NodeId::nth(1), Mode::default(), message, 1);
        decode(route(message.kind()), Mode::default(), &body)
    }

    #[test]
    fn messages_survive_a_round_trip_with_numbers_of_thirty_digits() {
        let header = Header {
            term: 2,
            leader: Some(NodeId::nth(1)),
            incarnation: 7,
            seq: 3,
            data: Some(Data::Restarted { term: 4, index: 9 }),
            cluster: Some(5),
            expects_data: true,
        };
        let last = Some(entry(4).id);
        let ours = [
            append(4, 5).body,
            Body::Heartbeat {
                commit: last.clone(),
            },
            Body::RequestVote {
                last,
                transfer: true,
            },
            Body::Ping,
        ];
        for body in ours {
            let header = header.clone();
            let message = Message { header, body };
            assert_eq!(round_trip(&message).map(|r| r.message), Ok(message));
        }
        let pairs = vec![(Key::new("a"), Value::string("b"))];
        for body in [
            Body::ChapterHeartbeat,
            Body::ChapterMap { data: pairs.into() },
        ] {
            let header = header.leader_term().expect("a leader").into();
            let message = Message { header, body };
            assert_eq!(round_trip(&message).map(|r| r.message), Ok(message));
        }
    }

    #[test]
    fn message_of_another_version_is_rejected_by_its_version_and_not_by_its_shape() {
        let body = br#"{"protocol":2,"from":"node-1","mode":"lowest-id + async","message":{"probe":{"term":1}}}"#;
        let (from, mode) = (NodeId::nth(1), "lowest-id + async, protocol 2".to_owned());
        let received = decode("/internal/probe", Mode::default(), body);
        assert_eq!(received, Err(InvalidMessage::ModeMismatch { from, mode }));
    }

    #[test]
    fn append_with_a_gap_between_entries_is_rejected() {
        assert_eq!(round_trip(&append(4, 6)), Err(InvalidMessage::Malformed));
    }

    #[test]
    fn heartbeat_of_the_chapter_is_read_in_both_spellings() {
        let leader_term = LeaderTerm {
            term: 3,
            leader: NodeId::nth(1),
        };
        for body in [
            r#"{"type":"heartbeat","leaderId":"node-1","term":3,"timestamp":1}"#,
            r#"{"type":"heartbeat","leader_id":"node-1","term":3,"timestamp":1.5}"#,
        ] {
            let received = decode("/internal/heartbeat", Mode::default(), body.as_bytes());
            let message = Message {
                header: leader_term.clone().into(),
                body: Body::ChapterHeartbeat,
            };
            assert_eq!(
                received,
                Ok(Received {
                    from: NodeId::nth(1),
                    message
                }),
                "{body}"
            );
        }
    }

    #[test]
    fn term_that_is_no_integer_below_2_to_the_53_is_rejected() {
        for term in [
            "-1",
            "1.5",
            "1e3",
            "\"1\"",
            "null",
            "9007199254740992",
            "99999999999999999999",
        ] {
            let body = format!(r#"{{"leaderId":"node-1","term":{term}}}"#);
            let received = decode("/internal/heartbeat", Mode::default(), body.as_bytes());
            assert_eq!(received, Err(InvalidMessage::Malformed), "{term}");
        }
    }

    #[test]
    fn repeated_key_of_a_map_takes_the_last_value() {
        let body = br#"{"leaderId":"n","term":1,"data":{"a":1,"b":2,"a":3}}"#;
        let received = decode("/internal/replicate", Mode::default(), body).expect("a map");
        let Body::ChapterMap { data } = received.message.body else {
            panic!("not a map")
        };
        let pairs: Vec<String> = data.iter().map(|(k, v)| format!("{k:?}={v:?}")).collect();
        assert_eq!(pairs, ["a=3", "b=2"]);
    }

    #[test]
    fn append_beyond_the_highest_index_is_invalid() {
        assert!(is_valid(&append(4, 5)));
        assert!(!is_valid(&append(u64::MAX, 5)));
        assert!(!is_valid(&append(u64::MAX - 2, u64::MAX - 1)));
        assert!(!is_valid(&append(TERM_LIMIT - 2, TERM_LIMIT - 1)));
        assert!(is_valid(&append(TERM_LIMIT - 4, TERM_LIMIT - 3)));
    }
}
