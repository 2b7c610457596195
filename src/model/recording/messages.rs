//! The messages between nodes, as the recording keeps them.
//!
//! A [`SentMessage`] is an excerpt that the sender makes. Together with its fate, it is a [`RecordedMessage`]. It becomes
//! a [`MessageView`] only when someone reads the recording. [`AnyMessage`] also covers the messages of
//! `site_messages.rs` and `http_messages.rs`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use crate::base::event::event_text::Lang;
use crate::base::memory::{arc_block, block};
use crate::base::types::{NodeId, Time};
use crate::model::recording::caption::Caption;
use crate::model::recording::excerpt::excerpt_of_entry;
use crate::model::recording::fields::{MessageArrow, MessageFields, SentEntries};
use crate::model::recording::http_messages::HttpRecord;
use crate::model::recording::layer::Item;
use crate::model::recording::lines::TrafficRecord;
use crate::model::recording::message_text::as_raft_rpc;
use crate::model::recording::node_view::micros;
use crate::model::recording::site_messages::SiteRecord;
use crate::model::recording::{MessageView, Timestamp, Topic};
use crate::model::wire::messages::{DeliveryStatus, describe_excerpt, is_idle, label};
use crate::replica::protocol::message::SnapshotChunk;
use crate::replica::protocol::{Body, Message, MessageKind};

/// The most entries or writes of a message that are recorded.
pub(super) const MAX_ENTRIES: usize = 3;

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
            AnyMessage::BuiltIn(message) => TrafficRecord::Message(message.view(lang)),
            AnyMessage::Http(message) => TrafficRecord::Message(message.view()),
            AnyMessage::Site(message) => TrafficRecord::SiteMessage(message.view(lang)),
        }
    }
}

/// A message between nodes, with the beginning of its entries. Times are those of the recording.
#[derive(Debug)]
pub(crate) struct SentMessage {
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
pub(crate) struct RecordedMessage {
    pub sent: Arc<SentMessage>,
    pub is_copy: bool,
    /// When the message arrived, or would have.
    pub arrives: Time,
    pub status: DeliveryStatus,
}

impl SentMessage {
    pub(crate) fn new([from, to]: [&NodeId; 2], message: &Message, sent: Time) -> SentMessage {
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
            Body::ChapterMap { data } => {
                let body = Body::ChapterMap {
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

    fn view(&self, lang: Lang) -> MessageView {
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
            fields: Some(sent.fields()),
            arrow: Some(sent.arrow(lang)),
        }
    }
}
