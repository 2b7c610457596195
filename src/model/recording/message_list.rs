//! Lists recorded messages by number, in the order in which their fates became known.

use serde::Serialize;

use crate::base::types::NodeId;
use crate::model::recording::http_messages::{HttpPart, HttpRecord};
use crate::model::recording::messages::AnyMessage;
use crate::model::recording::node_view::micros;
use crate::model::recording::site_messages::SiteRecord;
use crate::model::recording::{RecordedMessage, Recorder};
use crate::model::wire::messages::{DeliveryStatus, describe_excerpt, label};
use crate::replica::protocol::MessageKind;

/// The place in the recording at which a list begins with number 0: how many messages came before it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Origin {
    recorded: u64,
    left_out: u64,
}

#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MessageList {
    /// Up to 5,000 messages, starting with the number `from`; empty without that parameter.
    noted: Vec<ListedMessage>,
    /// How many of the oldest messages the recording has dropped.
    forgotten: u64,
    /// How many messages have no number, because the cluster was too busy to record them.
    left_out: u64,
}

/// A message from one node to another.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
struct ListedMessage {
    /// The position in the list, counted from 0. A message gets it once its fate is known.
    number: u64,
    /// The sender.
    from: NodeId,
    /// The receiver.
    to: NodeId,
    /// The kind of message, such as `heartbeat`, `append` or `vote`; `http` between your own nodes.
    #[cfg_attr(test, schemars(with = "String"))]
    kind: Kind,
    /// Whether the message answers another message.
    is_answer: bool,
    /// Whether the message is a duplicate that a fault has made.
    is_copy: bool,
    /// When the message was sent, in microseconds since 1970.
    sent: u64,
    /// When the message arrived, or would have arrived, in microseconds since 1970.
    arrives: u64,
    /// Whether the message arrived.
    fate: DeliveryStatus,
    /// The content in words.
    says: String,
    /// The content in a few words; null for routine messages such as heartbeats.
    label: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Http,
    #[serde(untagged)]
    BuiltIn(MessageKind),
}

impl Recorder {
    /// Returns the origin of a list that begins now.
    pub(crate) fn next_message(&self) -> Origin {
        self.collect();
        self.read(|recording| Origin {
            recorded: recording.messages.numbers().end,
            left_out: recording.left_out_messages,
        })
    }

    /// Returns at most `limit` messages with the number `from` or above.
    pub(crate) fn list_messages(&self, origin: Origin, from: u64, limit: usize) -> MessageList {
        self.collect();
        let (numbers, batches, left_out) = self.read(|recording| {
            let messages = &recording.messages;
            (
                messages.numbers(),
                messages.all(),
                recording.left_out_messages,
            )
        });
        let forgotten = numbers.start.saturating_sub(origin.recorded);
        let first = origin.recorded.saturating_add(from);
        let noted = numbers
            .zip(batches.iter().flat_map(|batch| &batch.items))
            .skip_while(|(number, _)| *number < first)
            .take(limit)
            .map(|(number, message)| match message {
                AnyMessage::BuiltIn(message) => self.listed(number - origin.recorded, message),
                AnyMessage::Http(message) => self.listed_http(number - origin.recorded, message),
                AnyMessage::Site(message) => self.listed_site(number - origin.recorded, message),
            });
        MessageList {
            noted: noted.collect(),
            forgotten,
            left_out: left_out - origin.left_out,
        }
    }

    fn listed_http(&self, number: u64, record: &HttpRecord) -> ListedMessage {
        let ((from, to), start) = (record.ends(), self.0.started_at * 1000);
        ListedMessage {
            number,
            from,
            to,
            kind: Kind::Http,
            is_answer: record.is_response(),
            is_copy: record.part == HttpPart::Duplicate,
            sent: start + micros(record.sent),
            arrives: start + micros(record.arrives),
            fate: record.fate,
            says: record.describe(),
            label: record.label(),
        }
    }

    fn listed_site(&self, number: u64, record: &SiteRecord) -> ListedMessage {
        let (message, start) = (&*record.message, self.0.started_at * 1000);
        ListedMessage {
            number,
            from: message.from.clone(),
            to: message.to.clone(),
            kind: Kind::BuiltIn(message.kind()),
            is_answer: message.kind() == MessageKind::AppendAck,
            is_copy: message.is_duplicate,
            sent: start + micros(message.sent),
            arrives: start + micros(record.arrives),
            fate: record.fate,
            says: message.describe(),
            label: message.label(),
        }
    }

    fn listed(&self, number: u64, recorded: &RecordedMessage) -> ListedMessage {
        let (sent, start) = (&*recorded.sent, self.0.started_at * 1000);
        ListedMessage {
            number,
            from: sent.from.clone(),
            to: sent.to.clone(),
            kind: Kind::BuiltIn(sent.message.kind()),
            is_answer: sent.message.is_answer(),
            is_copy: recorded.is_copy,
            sent: start + micros(sent.sent),
            arrives: start + micros(recorded.arrives.max(sent.sent)),
            fate: recorded.status,
            says: describe_excerpt(&sent.message, sent.omitted),
            label: label(&sent.message),
        }
    }
}
