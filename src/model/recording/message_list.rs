//! Lists recorded messages by number, in the order in which their fates became known.

use serde::Serialize;

use crate::base::types::NodeId;
use crate::model::recording::http_messages::{HttpPart, HttpRecord};
use crate::model::recording::node_view::micros;
use crate::model::recording::traffic::AnyMessage;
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
    noted: Vec<ListedMessage>,
    /// How many of the oldest messages the recording has dropped.
    forgotten: u64,
    /// How many messages have no number, because the cluster was too busy to record them.
    left_out: u64,
}

/// Times are in microseconds since 1970.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
struct ListedMessage {
    number: u64,
    from: NodeId,
    to: NodeId,
    #[cfg_attr(test, schemars(with = "String"))]
    kind: Kind,
    is_answer: bool,
    is_copy: bool,
    sent: u64,
    arrives: u64,
    fate: DeliveryStatus,
    says: String,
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
