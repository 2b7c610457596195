//! The messages between the nodes of a cluster with several leaders.
//!
//! A link gets a [`SiteFlight`] for each message that it sends, and carries it along with the message. The flight is
//! recorded when it is dropped. So a message is also recorded if a full queue drops it, or if its sender is killed.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::memory::{arc_block, block, list_block};
use crate::base::text::{clean, cut, join};
use crate::base::types::{NodeId, Time};
use crate::model::recording::caption::Caption;
use crate::model::recording::fields::{MessageArrow, MessageFields};
use crate::model::recording::messages::{AnyMessage, MAX_ENTRIES, message_text};
use crate::model::recording::node_data::StampView;
use crate::model::recording::node_view::micros;
use crate::model::recording::waiting::{AnySent, Ticket};
use crate::model::recording::{Recorder, Topic, shorten};
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::multi_leader::Envelope;
use crate::replica::protocol::MessageKind;

const MAX_LABEL_CHARS: usize = 18;

/// The fields of a message that are known when it is sent.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct SentView {
    /// The id of the node that sends it.
    pub(super) from: NodeId,
    /// The id of the node that it goes to.
    pub(super) to: NodeId,
    /// What the message is for, such as `entries` or `elections`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(super) kind: Topic,
    /// When the message was sent, in microseconds since the start of the recording.
    pub(super) sent: u64,
    /// The content in words.
    pub(super) text: String,
    /// The content in one or two words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) label: Option<String>,
    /// With several leaders: the first three writes of a copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) writes: Option<Vec<CopiedWrite>>,
    /// With several leaders: the message of one leader that has the same job.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub(super) site_type: Option<MessageKind>,
    /// With one leader: the fields that the schema of a recording describes.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub(super) fields: Option<MessageFields>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub(super) arrow: MessageArrow,
}

/// One write in a copy. A key or a value is cut after 40 characters.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct CopiedWrite {
    /// The key that the client wrote.
    key: String,
    /// The value as JSON text; absent for a delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[cfg_attr(test, schemars(skip))]
    stamp: StampView,
}

impl CopiedWrite {
    fn size(&self) -> usize {
        let value = self.value.as_ref().map_or(0, String::capacity);
        block(self.key.capacity()) + block(value)
    }

    fn caption(&self) -> String {
        match &self.value {
            Some(value) => format!("{} = {value}", self.key),
            None => format!("delete {}", self.key),
        }
    }

    fn label(&self) -> String {
        match &self.value {
            Some(value) => format!("{}={value}", self.key),
            None => format!("−{}", self.key),
        }
    }
}

impl fmt::Display for CopiedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{:?}={value}", self.key),
            None => write!(f, "delete {:?}", self.key),
        }
    }
}

#[derive(Debug)]
enum Content {
    Heartbeat,
    Writes {
        first: Vec<CopiedWrite>,
        omitted: usize,
    },
    /// The sender has a copy on its disk.
    Stored,
}

impl Content {
    fn of(envelope: &Envelope) -> Content {
        if envelope.is_receipt() {
            return Content::Stored;
        }

        let mut writes = envelope.writes();
        let first = writes.by_ref().take(MAX_ENTRIES);
        let first = Vec::from_iter(first.map(|(key, version)| CopiedWrite {
            key: shorten(key.as_str()),
            value: version.value.as_ref().map(|value| shorten(value.as_str())),
            stamp: StampView::of(version),
        }));
        if first.is_empty() {
            return Content::Heartbeat;
        }

        let omitted = writes.count();
        Content::Writes { first, omitted }
    }
}

#[derive(Debug)]
pub(super) struct SiteMessage {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) sent: Time,
    pub(super) is_duplicate: bool,
    content: Content,
}

impl SiteMessage {
    /// Returns the kind of the built-in store's message that has the same job.
    pub(super) fn kind(&self) -> MessageKind {
        match self.content {
            Content::Heartbeat => MessageKind::Heartbeat,
            Content::Writes { .. } => MessageKind::Append,
            Content::Stored => MessageKind::AppendAck,
        }
    }

    pub(super) fn describe(&self) -> String {
        match &self.content {
            Content::Heartbeat => "heartbeat".to_owned(),
            Content::Stored => "copy stored".to_owned(),
            Content::Writes { first, omitted } => {
                let list = join(first.iter().map(CopiedWrite::to_string), " ");
                match omitted {
                    0 => format!("copy of {list}"),
                    _ => format!("copy of {list} and {omitted} more"),
                }
            }
        }
    }

    pub(super) fn label(&self) -> Option<String> {
        let labels = self.writes()?.iter().map(CopiedWrite::label);
        Some(cut(&join(labels, " "), MAX_LABEL_CHARS))
    }

    fn writes(&self) -> Option<&Vec<CopiedWrite>> {
        match &self.content {
            Content::Writes { first, .. } => Some(first),
            Content::Heartbeat | Content::Stored => None,
        }
    }

    fn arrow(&self, lang: Lang) -> MessageArrow {
        let name = match &self.content {
            Content::Heartbeat => Caption::BareHeartbeat,
            Content::Stored => Caption::BareConfirmation,
            Content::Writes { first, omitted } => {
                let ellipsis = (*omitted > 0).then(|| "…".to_owned());
                let writes = first.iter().map(CopiedWrite::caption).chain(ellipsis);
                let content = clean(&join(writes, ", "));
                Caption::Writes { content }
            }
        };

        MessageArrow {
            caption: name.text(lang),
            name: Some(name),
            is_idle: matches!(self.content, Content::Heartbeat),
            is_response: matches!(self.content, Content::Stored),
            ..MessageArrow::default()
        }
    }

    pub(super) fn view(&self, lang: Lang) -> SentView {
        let kind = match self.content {
            Content::Heartbeat => Topic::Heartbeats,
            Content::Writes { .. } => Topic::Entries,
            Content::Stored => Topic::Others,
        };

        SentView {
            from: self.from.clone(),
            to: self.to.clone(),
            kind,
            sent: micros(self.sent),
            text: message_text([&self.from, &self.to], &self.describe(), self.is_duplicate),
            label: self.label().filter(|_| !self.is_duplicate),
            writes: self.writes().cloned(),
            site_type: Some(self.kind()),
            fields: None,
            arrow: self.arrow(lang),
        }
    }
}

/// What became of a message.
#[derive(Debug)]
pub(super) struct SiteRecord {
    pub(super) message: Arc<SiteMessage>,
    pub(super) arrives: Time,
    pub(super) fate: DeliveryStatus,
}

#[derive(Serialize)]
pub(super) struct SiteView {
    #[serde(flatten)]
    message: SentView,
    arrives: u64,
    fate: DeliveryStatus,
}

impl SiteRecord {
    pub(super) fn size(&self) -> usize {
        let writes = self.message.writes().map_or(0, |writes| {
            list_block(writes) + writes.iter().map(CopiedWrite::size).sum::<usize>()
        });
        arc_block(size_of::<SiteMessage>()) + writes
    }

    pub(super) fn view(&self, lang: Lang) -> SiteView {
        SiteView {
            message: self.message.view(lang),
            arrives: micros(self.arrives),
            fate: self.fate,
        }
    }
}

/// A message on its way. It counts as lost until it reaches the port of its receiver.
pub(crate) struct SiteFlight {
    recorder: Recorder,
    message: Arc<SiteMessage>,
    arrives: Option<Time>,
    fate: DeliveryStatus,
    ticket: Option<Ticket>,
}

impl SiteFlight {
    /// Says that a fault delays the message.
    pub(crate) fn wait(&mut self) {
        if !matches!(self.message.content, Content::Heartbeat) {
            let message = AnySent::Site(self.message.clone());
            self.ticket = Some(self.recorder.add_waiting(message));
        }
    }

    /// Says that the message reaches the port of its receiver now. It counts as unanswered until it ends.
    pub(crate) fn arrive(&mut self) {
        self.arrives = Some(self.recorder.now());
        self.fate = DeliveryStatus::Unanswered;
    }

    pub(crate) fn end(mut self, fate: DeliveryStatus) {
        self.fate = fate;
    }
}

/// Rust drops the ticket after this, so the message is in the inbox before it stops waiting.
impl Drop for SiteFlight {
    fn drop(&mut self) {
        let record = SiteRecord {
            message: self.message.clone(),
            arrives: self.arrives.unwrap_or_else(|| self.recorder.now()),
            fate: self.fate,
        };
        self.recorder.0.messages.push(AnyMessage::Site(record));
    }
}

/// What a link does with a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Passage {
    Sent,
    Duplicated,
    Dropped,
}

impl Recorder {
    /// Takes a message that a node sends now, unless there are too many.
    pub(crate) fn begin_site_message(
        &self,
        [from, to]: [&NodeId; 2],
        envelope: &Envelope,
        passage: Passage,
    ) -> Option<SiteFlight> {
        let is_routine = envelope.is_heartbeat() || passage != Passage::Dropped;
        if !self.0.messages.has_room(is_routine) {
            return None;
        }

        let message = SiteMessage {
            from: from.clone(),
            to: to.clone(),
            sent: self.now(),
            is_duplicate: passage == Passage::Duplicated,
            content: Content::of(envelope),
        };
        Some(SiteFlight {
            recorder: self.clone(),
            message: Arc::new(message),
            arrives: None,
            fate: DeliveryStatus::Dropped,
            ticket: None,
        })
    }
}
