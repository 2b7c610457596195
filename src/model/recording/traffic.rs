//! The messages between nodes and the operations of clients, one by one.
//!
//! Nodes hand them over through an [`Inbox`]: no node waits for another one, and nothing is put into words. That happens
//! when a page or a command reads the recording. Under load, the inbox is full most of the time, and the rest is only
//! counted.
//!
//! So at most 5,000 messages and 5,000 operations are recorded in each second.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use http::{HeaderMap, Method, StatusCode, header};
use serde::Serialize;

use crate::base::event::event_text::{Lang, say};
use crate::base::event::fact::ConditionKind;
use crate::base::memory::{arc_block, block, list_block};
use crate::base::sync::Mutex;
use crate::base::text::{clean, name_of};
use crate::base::types::{EntryId, NodeId, Time};
use crate::base::value::{Key, Value};
use crate::model::recording::caption::Caption;
use crate::model::recording::fields::{
    CallKind, MessageArrow, MessageFields, OperationArrows, OperationFields, PortFacts,
    SentEntries, Typed,
};
use crate::model::recording::http_messages::{HttpRecord, HttpView};
use crate::model::recording::message_text::as_raft_rpc;
use crate::model::recording::node_data::MAX_SIBLINGS;
use crate::model::recording::node_view::micros;
use crate::model::recording::outcome_text::response_text;
use crate::model::recording::site_messages::{SiteRecord, SiteView};
use crate::model::recording::{MessageView, OperationView, Timestamp, Topic, shorten};
use crate::model::wire::data::{Consistency, ENTRY_HEADER};
use crate::model::wire::messages::{DeliveryStatus, describe_excerpt, is_idle, label};
use crate::model::wire::outcome::Outcome;
use crate::replica::kv::Command;
use crate::replica::protocol::message::SnapshotChunk;
use crate::replica::protocol::{Body, Entry, Message, MessageKind};

/// The interval between two collections of what waits in the inboxes.
pub const COLLECTION_INTERVAL: Duration = Duration::from_millis(100);

/// The most items that wait in an inbox. With [`COLLECTION_INTERVAL`], this limits how many are recorded in a second.
const MAX_WAITING: usize = 500;

/// The most entries or writes of a message that are recorded.
pub(super) const MAX_ENTRIES: usize = 3;

/// The longest recorded part of a key or value, in characters.
const MAX_TEXT: usize = 40;

/// Items that nodes hand over to the recording. Its only lock is for the reader.
#[derive(Debug)]
pub(super) struct Inbox<T> {
    sender: mpsc::Sender<T>,
    receiver: Mutex<mpsc::Receiver<T>>,
    waiting: AtomicUsize,
    left_out: AtomicU64,
}

impl<T> Default for Inbox<T> {
    fn default() -> Inbox<T> {
        let (sender, receiver) = mpsc::channel();
        Inbox {
            sender,
            receiver: Mutex::new(receiver),
            waiting: AtomicUsize::new(0),
            left_out: AtomicU64::new(0),
        }
    }
}

impl<T> Inbox<T> {
    /// Half of the room is kept for items that are not routine.
    pub(super) fn is_full(&self, is_routine: bool) -> bool {
        let room = if is_routine {
            MAX_WAITING / 2
        } else {
            MAX_WAITING
        };
        self.waiting.load(Ordering::Relaxed) >= room
    }

    /// Returns whether there is room for another item, and counts it as left out if there is none.
    pub(super) fn has_room(&self, is_routine: bool) -> bool {
        let has_room = !self.is_full(is_routine);
        if !has_room {
            self.left_out.fetch_add(1, Ordering::Relaxed);
        }
        has_room
    }

    pub(super) fn push(&self, item: T) {
        // Items can take long from `has_room` to here, so many may come at once.
        if self.has_room(false) {
            self.push_even_if_full(item);
        }
    }

    pub(super) fn push_even_if_full(&self, item: T) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        // Sending cannot fail, because the receiver lives as long as the sender.
        let _ = self.sender.send(item);
    }

    /// Takes all items, and the number of those that were left out since the last call.
    pub(super) fn take(&self) -> (Vec<T>, u64) {
        let receiver = self.receiver.lock();
        // The recording keeps this list, so it must have no spare capacity.
        let waiting = self.waiting.load(Ordering::Relaxed);
        let mut items = Vec::with_capacity(waiting);
        items.extend(receiver.try_iter().take(waiting));

        self.waiting.fetch_sub(items.len(), Ordering::Relaxed);
        (items, self.left_out.swap(0, Ordering::Relaxed))
    }
}

pub(super) trait Item {
    /// Returns the bytes of all blocks that the item keeps alive, also if it shares them with a log or a store.
    fn size(&self) -> usize;

    fn to_record(&self, lang: Lang) -> TrafficRecord;
}

pub(super) type OperationRecord = Typed<Typed<OperationView, OperationFields>, OperationArrows>;

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum TrafficRecord {
    BuiltIn {
        message: Typed<Typed<MessageView, MessageFields>, MessageArrow>,
    },
    Http {
        message: HttpView,
    },
    Site {
        message: SiteView,
    },
    Operation {
        operation: OperationRecord,
    },
}

#[derive(Debug)]
pub(super) enum AnyMessage {
    BuiltIn(RecordedMessage),
    Http(Box<HttpRecord>),
    Site(SiteRecord),
}

impl AnyMessage {
    /// Returns a copy, unless the message is idle or from another program.
    pub(super) fn unless_idle(&self) -> Option<AnyMessage> {
        match self {
            AnyMessage::BuiltIn(message) if !message.sent.is_idle() => {
                let sent = message.sent.clone();
                Some(AnyMessage::BuiltIn(RecordedMessage { sent, ..*message }))
            }
            AnyMessage::Site(record) if record.message.kind() != MessageKind::Heartbeat => {
                let message = record.message.clone();
                Some(AnyMessage::Site(SiteRecord { message, ..*record }))
            }
            _ => None,
        }
    }
}

impl Item for AnyMessage {
    fn size(&self) -> usize {
        match self {
            AnyMessage::BuiltIn(message) => message.size(),
            AnyMessage::Http(message) => message.size(),
            AnyMessage::Site(message) => message.size(),
        }
    }

    fn to_record(&self, lang: Lang) -> TrafficRecord {
        match self {
            AnyMessage::BuiltIn(message) => TrafficRecord::BuiltIn {
                message: Typed {
                    view: Typed {
                        view: message.view(),
                        fields: message.sent.fields(),
                    },
                    fields: message.sent.arrow(lang),
                },
            },
            AnyMessage::Site(message) => TrafficRecord::Site {
                message: message.view(lang),
            },
            AnyMessage::Http(message) => TrafficRecord::Http {
                message: message.view(),
            },
        }
    }
}

/// The latest items of one kind, in a bounded number of bytes.
#[derive(Debug)]
pub(super) struct Layer<T> {
    batches: VecDeque<Arc<Batch<T>>>,
    size: usize,
    /// Nothing that was recorded after this time was dropped.
    first: u64,
    /// The numbers of the items that are kept. The first item ever added has the number 0.
    numbers: Range<u64>,
}

/// Batches that a reader shares with the recording.
pub(super) type Batches<T> = Vec<Arc<Batch<T>>>;

#[derive(Debug)]
pub(super) struct Batch<T> {
    /// When the items were collected.
    pub(super) at: u64,
    pub(super) items: Vec<T>,
    size: usize,
}

impl<T: Item> Batch<T> {
    /// Returns the records of all items, with their time.
    pub(super) fn records(&self, lang: Lang) -> impl Iterator<Item = (u64, TrafficRecord)> {
        self.items
            .iter()
            .map(move |item| (self.at, item.to_record(lang)))
    }
}

impl<T> Default for Layer<T> {
    fn default() -> Layer<T> {
        Layer {
            batches: VecDeque::new(),
            size: 0,
            first: 0,
            numbers: 0..0,
        }
    }
}

impl<T: Item> Layer<T> {
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn first(&self) -> u64 {
        self.first
    }

    pub(super) fn numbers(&self) -> Range<u64> {
        self.numbers.clone()
    }

    pub(super) fn all(&self) -> Batches<T> {
        self.batches.iter().cloned().collect()
    }

    /// Adds items that were collected at `at`, and drops the oldest ones so that all take at most `limit` bytes.
    /// Returns what it has dropped.
    pub(super) fn add(&mut self, at: u64, items: Vec<T>, limit: usize) -> Batches<T> {
        let mut dropped = Vec::new();
        if items.is_empty() {
            return dropped;
        }

        let own = size_of::<Arc<Batch<T>>>() + arc_block(size_of::<Batch<T>>());
        let size = own + list_block(&items) + items.iter().map(Item::size).sum::<usize>();
        self.size += size;
        self.numbers.end += items.len() as u64;
        self.batches.push_back(Arc::new(Batch { at, items, size }));
        while self.size > limit
            && let Some(oldest) = self.batches.pop_front()
        {
            self.size -= oldest.size;
            self.first = oldest.at;
            self.numbers.start += oldest.items.len() as u64;
            dropped.push(oldest);
        }
        dropped
    }

    /// Returns the items that were collected after `at`.
    pub(super) fn after(&self, at: u64) -> Batches<T> {
        let known = self.batches.partition_point(|batch| batch.at <= at);
        self.batches.iter().skip(known).cloned().collect()
    }
}

/// A message between nodes, with the beginning of its entries. Times are those of the recording.
#[derive(Debug)]
pub struct SentMessage {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) message: Message,
    /// How many entries or items `message` lacks.
    pub(super) omitted: usize,
    entries: SentEntries,
    pub(super) sent: Time,
    /// The virtual time at `sent`, unless time ran.
    pub(super) sent_us: Option<u64>,
    /// Its number in the queue of the cluster's time.
    pub(super) number: OnceLock<u64>,
    /// When it arrived, or was lost.
    pub(super) arrival: OnceLock<Timestamp>,
    /// Whether a step has a line for it.
    pub(super) is_reported: AtomicBool,
}

/// What became of a message, or of a duplicate of it.
#[derive(Debug)]
pub struct RecordedMessage {
    pub sent: Arc<SentMessage>,
    pub is_copy: bool,
    /// When the message arrived, or would have.
    pub arrives: Time,
    pub status: DeliveryStatus,
}

impl SentMessage {
    pub fn new([from, to]: [&NodeId; 2], message: &Message, sent: Time) -> SentMessage {
        let (body, omitted) = match &message.body {
            Body::Append {
                prev,
                entries,
                commit,
            } => {
                let first = entries.iter().take(MAX_ENTRIES);
                let body = Body::Append {
                    prev: prev.clone(),
                    entries: first.map(excerpt_of_entry).collect(),
                    commit: commit.clone(),
                };
                (body, entries.len().saturating_sub(MAX_ENTRIES))
            }
            Body::InstallSnapshot(chunk) => {
                let body = Body::InstallSnapshot(SnapshotChunk {
                    last: chunk.last.clone(),
                    history: Arc::default(),
                    members: None,
                    log: None,
                    after: None,
                    items: Vec::new(),
                    done: chunk.done,
                });
                (body, chunk.items.len())
            }
            Body::LegacyMap { data } => {
                let body = Body::LegacyMap {
                    data: Arc::default(),
                };
                (body, data.len())
            }
            small => (small.clone(), 0),
        };
        SentMessage {
            from: from.clone(),
            to: to.clone(),
            message: Message {
                header: message.header.clone(),
                body,
            },
            omitted,
            entries: SentEntries::of(message),
            sent,
            sent_us: None,
            number: OnceLock::new(),
            arrival: OnceLock::new(),
            is_reported: AtomicBool::new(false),
        }
    }

    pub(super) fn sent_at(ends: [&NodeId; 2], message: &Message, sent: Timestamp) -> SentMessage {
        SentMessage {
            sent_us: sent.now_us,
            ..SentMessage::new(ends, message, sent.time())
        }
    }

    /// A duplicate gets a number and an arrival of its own.
    pub(super) fn duplicate(&self) -> SentMessage {
        SentMessage {
            omitted: self.omitted,
            entries: self.entries.clone(),
            sent_us: self.sent_us,
            ..SentMessage::new([&self.from, &self.to], &self.message, self.sent)
        }
    }

    fn is_idle(&self) -> bool {
        is_idle([&self.from, &self.to], &self.message) && !self.is_reported.load(Ordering::Relaxed)
    }

    pub(super) fn arrow(&self, lang: Lang) -> MessageArrow {
        let name = Caption::of(&self.message, self.omitted, lang);

        MessageArrow {
            caption: name.text(lang),
            name: Some(name),
            rpc: as_raft_rpc(&self.from, &self.message, self.omitted),
            number: self.number.get().copied(),
            is_idle: is_idle([&self.from, &self.to], &self.message),
            is_response: self.message.is_answer(),
            sent_us: self.sent_us,
            arrives_us: self.arrival.get().and_then(|arrival| arrival.now_us),
        }
    }

    pub(super) fn fields(&self) -> MessageFields {
        MessageFields::of_excerpt(&self.message, self.entries.clone(), self.omitted)
    }

    pub(super) fn text(&self, is_copy: bool) -> String {
        let content = describe_excerpt(&self.message, self.omitted);
        message_text([&self.from, &self.to], &content, is_copy)
    }

    pub(super) fn label(&self, is_copy: bool) -> Option<String> {
        label(&self.message).filter(|_| !is_copy)
    }
}

pub(super) fn message_text([from, to]: [&NodeId; 2], content: &str, is_duplicate: bool) -> String {
    let note = if is_duplicate { " (a duplicate)" } else { "" };
    format!("{from} → {to}: {content}{note}")
}

impl RecordedMessage {
    fn size(&self) -> usize {
        arc_block(size_of::<SentMessage>())
            + block(self.sent.message.size())
            + self.sent.entries.size()
    }

    fn view(&self) -> MessageView {
        let sent = &*self.sent;
        MessageView {
            from: sent.from.to_string(),
            to: sent.to.to_string(),
            kind: Topic::of(sent.message.kind()),
            sent: micros(sent.sent),
            arrives: micros(self.arrives.max(sent.sent)),
            fate: self.status,
            text: sent.text(self.is_copy),
            label: sent.label(self.is_copy),
        }
    }
}

/// An operation of a client, as the port of a node saw it. Times are those of the recording.
#[derive(Debug)]
pub struct PortOperation {
    pub(super) node: NodeId,
    /// GET, HEAD, PUT or DELETE.
    method: Method,
    key: Key,
    /// The value that was written or read.
    value: Option<Value>,
    /// The same for the typed field, which is cut in another way.
    short_value: Option<Box<str>>,
    condition: Option<ConditionKind>,
    level: Option<Consistency>,
    is_load: bool,
    entry: Option<EntryId>,
    /// Empty unless a read has returned several values.
    siblings: Vec<String>,
    /// The entry that wrote or deleted the key, as an ETag.
    version: Option<Box<str>>,
    /// `None`: there was no answer.
    status: Option<StatusCode>,
    invoked: Timestamp,
    pub(super) ended: Timestamp,
}

/// A write of a client. A long key or value is cut.
pub(crate) struct ClientWrite {
    pub(crate) key: Key,
    /// `None` for a delete.
    pub(crate) value: Option<Value>,
}

impl ClientWrite {
    pub(crate) fn has_key(&self, key: &Key) -> bool {
        self.key == excerpt_of_key(key)
    }
}

/// What a port knows of an operation when it ends.
pub struct EndedOperation<'a> {
    pub node: &'a NodeId,
    pub method: &'a Method,
    pub key: &'a Key,
    pub value: Option<&'a Value>,
    /// `None`: the client left before the answer, or the node ended.
    pub answer: Option<(StatusCode, &'a HeaderMap)>,
}

impl PortOperation {
    pub(super) fn new(
        facts: PortFacts,
        ended: &EndedOperation,
        times: [Timestamp; 2],
    ) -> PortOperation {
        let headers = ended.answer.map(|(_, headers)| headers);
        let version = headers.and_then(|all| all.get(header::ETAG).or(all.get(ENTRY_HEADER)));
        let shown_value = ended.value.filter(|_| facts.is_built_in);
        let siblings = match facts.siblings {
            [_] => &[],
            all => &all[..all.len().min(MAX_SIBLINGS)],
        };

        PortOperation {
            node: ended.node.clone(),
            method: ended.method.clone(),
            key: excerpt_of_key(ended.key),
            value: ended.value.map(excerpt_of_value),
            short_value: shown_value.map(|value| shorten(value.as_str()).into()),
            condition: facts.condition,
            level: facts.level,
            is_load: facts.is_load,
            entry: facts.entry.cloned(),
            siblings: siblings
                .iter()
                .map(|value| shorten(value.as_str()))
                .collect(),
            version: version.and_then(|tag| tag.to_str().ok()).map(Box::from),
            status: ended.answer.map(|(status, _)| status),
            invoked: times[0],
            ended: times[1],
        }
    }

    /// Returns the write, if this is one that the node has acknowledged.
    pub(super) fn acknowledged_write(&self) -> Option<ClientWrite> {
        let is_write = matches!(self.method, Method::PUT | Method::DELETE);
        let is_done = self.status.map(Outcome::of_status) == Some(Outcome::Done);

        (is_write && is_done).then(|| ClientWrite {
            key: self.key.clone(),
            value: self.value.clone(),
        })
    }

    fn version(&self) -> Option<EntryId> {
        EntryId::from_etag(self.version.as_deref()?.trim_matches('"'))
    }

    /// Under heavy traffic, only the answer names the entry of a write without preconditions.
    fn entry(&self) -> Option<EntryId> {
        let answered = || self.acknowledged_write().and(self.version());
        self.entry.clone().or_else(answered)
    }

    fn fields(&self) -> OperationFields {
        let call = match self.method {
            Method::PUT => CallKind::Put,
            Method::DELETE => CallKind::Delete,
            _ => CallKind::Get,
        };

        OperationFields {
            call,
            key: shorten(self.key.as_str()),
            value: self.short_value.as_deref().map(str::to_owned),
            condition: self.condition,
            status: self.status.map(|status| status.as_u16()),
            version: self.version(),
            entry: self.entry(),
            values: self.siblings.clone(),
            level: self.level,
            is_load: self.is_load,
            asked_node: None,
        }
    }

    fn record(&self, lang: Lang) -> OperationRecord {
        let (outcome, result) = self.result(lang);
        let view = OperationView {
            client: None,
            node: Some(self.node.clone()),
            text: format!("{} {result}", self.request_text(lang)),
            invoked: self.invoked.at,
            ended: Some(self.ended.at),
            outcome,
            is_marked: false,
        };

        let fields = self.fields();
        Typed {
            view: Typed { view, fields },
            fields: OperationArrows {
                request: self.request_caption(),
                response: Some(self.response_caption(lang)),
                invoked_us: self.invoked.now_us,
                ended_us: self.ended.now_us,
            },
        }
    }

    /// Returns the record of an operation that has not ended.
    pub(super) fn open_record(&self, lang: Lang) -> OperationRecord {
        let mut record = self.record(lang);

        record.view.view.text = self.request_text(lang);
        record.view.view.ended = None;
        record.fields.response = None;
        record.fields.ended_us = None;
        record
    }

    fn request_text(&self, lang: Lang) -> String {
        let key = self.key.as_str();

        match (&self.method, &self.value) {
            (&Method::PUT, Some(value)) => format!("put {key}={}", value.as_str()),
            (&Method::PUT, None) => format!("put {key}"),
            (&Method::DELETE, _) => format!("delete {key}"),
            _ => say!(lang, "read {key}", "get {key}"),
        }
    }

    /// Returns the key, with the value that was written or read.
    fn content(&self) -> String {
        let key = shorten(self.key.as_str());
        let value = if self.siblings.is_empty() {
            self.value.as_ref().map(|value| shorten(value.as_str()))
        } else {
            Some(self.siblings.join(" | "))
        };

        clean(&value.map_or(key.clone(), |value| format!("{key} = {value}")))
    }

    fn request_caption(&self) -> String {
        let method = &self.method;
        if self.method == Method::PUT {
            return format!("{method} {}", self.content());
        }

        let key = clean(&shorten(self.key.as_str()));
        match self.level.filter(|level| *level != Consistency::Local) {
            Some(level) => format!("{method} {key} ({})", name_of(level)),
            None => format!("{method} {key}"),
        }
    }

    /// It repeats the key, because several requests may wait at one node.
    fn response_caption(&self, lang: Lang) -> String {
        let content = match self.method {
            Method::DELETE => self.request_caption(),
            _ => self.content(),
        };

        response_text(self.status, &content, lang)
    }

    /// Returns the outcome, and the answer in words.
    fn result(&self, lang: Lang) -> (&'static str, String) {
        let version = self.version();
        let version = version.map_or(String::new(), |version| format!(", version {version:?}"));
        let is_read = !matches!(self.method, Method::PUT | Method::DELETE);
        let Some(status) = self.status else {
            return ("unknown", say!(lang, "? no answer", "? pas de réponse"));
        };
        let is_absent = status == StatusCode::NOT_FOUND;
        match (Outcome::of_status(status), &self.value) {
            (Outcome::Unknown, _) => ("unknown", say!(lang, "? unknown", "? résultat inconnu")),
            (Outcome::Done, Some(value)) if is_read => {
                ("done", format!("→ {}{version}", value.as_str()))
            }
            (Outcome::Done, _) => ("done", format!("✓{version}")),
            (Outcome::NotDone, _) if is_absent && is_read => {
                ("done", say!(lang, "→ nothing", "→ rien"))
            }
            (Outcome::NotDone, _) if is_absent => {
                ("refused", say!(lang, "✗ no such key", "✗ clé absente"))
            }
            (Outcome::NotDone, _) => {
                let code = status.as_u16();
                (
                    "refused",
                    say!(lang, "✗ refused ({code})", "✗ refusé ({code})"),
                )
            }
        }
    }
}

impl Item for PortOperation {
    fn size(&self) -> usize {
        let value = self
            .value
            .as_ref()
            .map_or(0, |value| arc_block(value.as_str().len()));
        let version = self.version.as_ref().map_or(0, |tag| block(tag.len()));
        let short_value = self
            .short_value
            .as_ref()
            .map_or(0, |text| block(text.len()));
        let texts = self.siblings.iter().map(|text| block(text.capacity()));
        let siblings = list_block(&self.siblings) + texts.sum::<usize>();

        arc_block(self.key.as_str().len()) + value + short_value + version + siblings
    }

    fn to_record(&self, lang: Lang) -> TrafficRecord {
        let operation = self.record(lang);
        TrafficRecord::Operation { operation }
    }
}

/// Returns the beginning of a long text with the length of all of it; `None` if the text is short.
fn excerpt(text: &str) -> Option<String> {
    if text.len() <= MAX_TEXT {
        return None;
    }
    let (end, _) = text.char_indices().nth(MAX_TEXT)?;
    Some(format!("{}… ({} bytes)", &text[..end], text.len()))
}

fn excerpt_of_key(key: &Key) -> Key {
    excerpt(key.as_str()).map_or_else(|| key.clone(), |text| Key::new(&text))
}

/// Returns a short value unchanged, and the beginning of any other as a string.
fn excerpt_of_value(value: &Value) -> Value {
    let beginning = excerpt(value.as_str());
    beginning.map_or_else(
        || value.clone(),
        |text| Value::string(text.trim_start_matches('"')),
    )
}

fn excerpt_of_entry(entry: &Entry) -> Entry {
    let command = match &entry.command {
        Command::Put { key, value, .. } => Command::Put {
            key: excerpt_of_key(key),
            value: excerpt_of_value(value),
            preconditions: None,
        },
        Command::Delete { key, .. } => Command::Delete {
            key: excerpt_of_key(key),
            preconditions: None,
        },
        other => other.clone(),
    };
    Entry {
        id: entry.id.clone(),
        command,
    }
}
