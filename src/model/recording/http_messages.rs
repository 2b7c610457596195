//! The HTTP messages between the nodes of a user's own program, as the proxy saw them.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use crate::base::memory::{arc_block, block, list_block};
use crate::base::secrets;
use crate::base::text::cut;
use crate::base::types::{NodeId, Time};
use crate::model::faults::MessageClass;
use crate::model::recording::caption::Caption;
use crate::model::recording::fields::MessageArrow;
use crate::model::recording::http_caption::HttpCaption;
use crate::model::recording::messages::{AnyMessage, message_text};
use crate::model::recording::node_view::micros;
use crate::model::recording::{MessageView, Recorder, Topic};
use crate::model::wire::messages::DeliveryStatus;
use crate::model::wire::store::HttpMessage;

const MAX_BODY_BYTES: usize = 2048;
const MAX_TARGET_CHARS: usize = 256;
const MAX_LABEL_CHARS: usize = 18;

/// All that has passed between the nodes, in numbers. It needs no recording.
pub(crate) struct PeerTraffic {
    /// How many requests got each status. `None`: no answer.
    pub(crate) answers: BTreeMap<Option<u16>, u64>,
    /// The connections with another protocol.
    pub(crate) streams: u64,
}

/// The beginning of a body, without the framing of chunks.
#[derive(Debug, Clone, Default)]
pub(crate) struct BodyExcerpt {
    beginning: Vec<u8>,
    length: usize,
}

impl BodyExcerpt {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let room = MAX_BODY_BYTES - self.beginning.len();
        self.beginning.extend(&bytes[..bytes.len().min(room)]);
        self.length += bytes.len();
    }

    pub(crate) fn masked(&self) -> String {
        masked(&self.to_string())
    }
}

impl fmt::Display for BodyExcerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = String::from_utf8_lossy(&self.beginning);
        if self.length == self.beginning.len() {
            return f.write_str(&text);
        }
        let whole_characters = text.trim_end_matches(char::REPLACEMENT_CHARACTER);
        write!(f, "{whole_characters}… ({} bytes)", self.length)
    }
}

/// What a request and its response share. `from` sent the request.
#[derive(Debug)]
pub(crate) struct HttpExchange {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) class: Option<MessageClass>,
    method: String,
    target: String,
}

impl HttpExchange {
    pub(crate) fn new(
        [from, to]: [&NodeId; 2],
        method: &str,
        target: &str,
        class: Option<MessageClass>,
    ) -> Arc<HttpExchange> {
        Arc::new(HttpExchange {
            from: from.clone(),
            to: to.clone(),
            class,
            method: cut(method, MAX_LABEL_CHARS),
            target: cut(target, MAX_TARGET_CHARS),
        })
    }

    /// Returns the method and the path, without the query.
    pub(crate) fn route(&self) -> String {
        let target = masked(&self.target);
        let path = target.split_once('?').map_or(&*target, |(path, _)| path);

        format!("{} {path}", self.method)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HttpPart {
    Request,
    Duplicate,
    /// With its status, unless the node did not answer in HTTP.
    Response(Option<u16>),
}

#[derive(Debug)]
pub(crate) struct HttpRecord {
    pub(crate) exchange: Arc<HttpExchange>,
    pub(crate) part: HttpPart,
    pub(crate) body: BodyExcerpt,
    pub(crate) sent: Time,
    pub(crate) arrives: Time,
    pub(crate) fate: DeliveryStatus,
}

impl HttpRecord {
    pub(super) fn size(&self) -> usize {
        let HttpExchange { method, target, .. } = &*self.exchange;
        let texts = block(method.capacity()) + block(target.capacity());
        let exchange = arc_block(size_of::<HttpExchange>()) + texts;
        block(size_of::<HttpRecord>()) + exchange + list_block(&self.body.beginning)
    }

    pub(super) fn is_response(&self) -> bool {
        matches!(self.part, HttpPart::Response(_))
    }

    pub(super) fn ends(&self) -> (NodeId, NodeId) {
        let (from, to) = (self.exchange.from.clone(), self.exchange.to.clone());
        if self.is_response() {
            (to, from)
        } else {
            (from, to)
        }
    }

    pub(super) fn describe(&self) -> String {
        let HttpExchange { method, target, .. } = &*self.exchange;
        let prefix = match self.part {
            HttpPart::Request | HttpPart::Duplicate => String::new(),
            HttpPart::Response(Some(status)) => format!("{status} for "),
            HttpPart::Response(None) => "no valid HTTP response for ".to_owned(),
        };
        format!("{prefix}{method} {target} {}", self.body)
            .trim_end()
            .to_owned()
    }

    /// Heartbeats and successes are too many for a label.
    pub(super) fn label(&self) -> Option<String> {
        match self.part {
            HttpPart::Request if self.exchange.class != Some(MessageClass::Heartbeats) => {
                // A secret may have several segments.
                let target = masked(&self.exchange.target);
                let path = target.split('?').next()?;
                let name = path.rsplit('/').find(|segment| !segment.is_empty())?;
                Some(cut(name, MAX_LABEL_CHARS))
            }
            HttpPart::Response(Some(status @ 300..)) => Some(status.to_string()),
            _ => None,
        }
    }

    pub(super) fn view(&self) -> MessageView {
        let (from, to) = self.ends();
        let is_duplicate = self.part == HttpPart::Duplicate;
        MessageView {
            text: message_text([&from, &to], &self.describe(), is_duplicate),
            from: from.to_string(),
            to: to.to_string(),
            kind: match self.exchange.class {
                Some(MessageClass::Replicate) => Topic::Entries,
                Some(MessageClass::Heartbeats) => Topic::Heartbeats,
                Some(MessageClass::Votes) => Topic::Elections,
                Some(MessageClass::Snapshots) => Topic::Snapshots,
                Some(MessageClass::Reads) => Topic::Reads,
                None => Topic::Others,
            },
            sent: micros(self.sent),
            arrives: micros(self.arrives),
            fate: self.fate,
            label: self.label(),
            fields: None,
            arrow: Some(MessageArrow {
                name: Some(Caption::Http(self.caption())),
                is_response: self.is_response(),
                ..MessageArrow::default()
            }),
        }
    }

    fn caption(&self) -> HttpCaption {
        let target = masked(&self.exchange.target);
        let body = self.body.masked();

        match self.part {
            HttpPart::Request | HttpPart::Duplicate => HttpCaption::of_request(&target, &body),
            HttpPart::Response(status) => HttpCaption::of_response(&target, status, &body),
        }
    }
}

fn masked(text: &str) -> String {
    let secrets = secrets::hidden();

    if secrets.may_be_in(text) {
        secrets.mask_known("", text)
    } else {
        text.to_owned()
    }
}

impl Recorder {
    /// Records a message whose delivery has ended, unless there are too many.
    pub(crate) fn add_http(&self, record: HttpRecord) {
        let is_routine = record.fate == DeliveryStatus::Delivered
            && record.exchange.class != Some(MessageClass::Votes);
        if self.0.messages.has_room(is_routine) {
            self.0.messages.push(AnyMessage::Http(Box::new(record)));
        }
    }

    /// Returns the latest `limit` requests with their responses, in the order in which they were sent.
    pub(crate) fn http_messages(&self, limit: usize) -> Vec<HttpMessage> {
        self.collect();
        let batches = self.read(|recording| recording.messages.all());
        let (mut requests, mut responses) = (Vec::new(), HashMap::new());
        for message in batches.iter().flat_map(|batch| &batch.items).rev() {
            let AnyMessage::Http(record) = message else {
                continue;
            };
            if requests.len() == limit {
                break;
            } else if record.is_response() {
                responses.insert(Arc::as_ptr(&record.exchange), &**record);
            } else if record.part == HttpPart::Request {
                requests.push((record, responses.remove(&Arc::as_ptr(&record.exchange))));
            }
        }
        requests.sort_by_key(|(request, _)| request.sent);
        requests
            .into_iter()
            .map(|(request, response)| self.paired(request, response))
            .collect()
    }

    fn paired(&self, request: &HttpRecord, response: Option<&HttpRecord>) -> HttpMessage {
        let since = Duration::from_micros(self.0.started_at * 1000 + micros(request.sent));
        let (from, to) = request.ends();
        HttpMessage {
            time: humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string(),
            from,
            to,
            method: request.exchange.method.clone(),
            path: masked(&request.exchange.target),
            body: request.body.masked(),
            status: response.and_then(|response| match response.part {
                HttpPart::Response(status) => status,
                _ => None,
            }),
            response: response
                .map(|response| response.body.masked())
                .unwrap_or_default(),
            was_dropped: request.fate == DeliveryStatus::Dropped,
        }
    }
}
