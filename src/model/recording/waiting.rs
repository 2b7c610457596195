//! The messages that a fault delays or holds at this moment. The recording gets a message only when it ends.
//!
//! Whoever carries such a message keeps a [`Ticket`] with it. The message is listed until its ticket is dropped, so the
//! list is never longer than the queues of the links. Heartbeats, and messages that no fault delays, get no ticket.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use crate::model::recording::node_view::micros;
use crate::model::recording::site_messages::{Kind, SentView, SiteMessage};
use crate::model::recording::{Recorder, SentMessage, Topic};

/// The most messages that a reader gets.
const MAX_LISTED: usize = 50;

/// The waiting messages by the numbers of their tickets, so the oldest comes first.
#[derive(Default)]
pub(super) struct WaitingList {
    messages: BTreeMap<u64, AnySent>,
    next: u64,
}

#[derive(Clone)]
pub(super) enum AnySent {
    BuiltIn {
        sent: Arc<SentMessage>,
        is_copy: bool,
    },
    Site(Arc<SiteMessage>),
}

impl AnySent {
    fn view(&self) -> SentView {
        match self {
            AnySent::Site(message) => message.view(),
            AnySent::BuiltIn { sent, is_copy } => SentView {
                from: sent.from.clone(),
                to: sent.to.clone(),
                kind: Kind::Topic(Topic::of(sent.message.kind())),
                sent: micros(sent.sent),
                text: sent.text(*is_copy),
                label: sent.label(*is_copy),
                writes: None,
                fields: Some(sent.fields()),
            },
        }
    }
}

/// Keeps a message in the list. Drop it only after the message is in the inbox.
#[derive(Debug)]
pub(super) struct Ticket {
    recorder: Recorder,
    number: u64,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut waiting = self.recorder.0.waiting.lock();
        waiting.messages.remove(&self.number);
    }
}

/// A message that a fault delays or holds. It has the fields of a message in the recording.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct WaitingMessage {
    #[serde(flatten)]
    message: SentView,
    /// Always null, because the message has not arrived.
    arrives: Option<u64>,
    /// Always `waiting`.
    fate: &'static str,
}

/// The end of the recording at one moment.
pub(crate) struct Cutoff {
    /// The time of the last record.
    pub(crate) last: u64,
    /// The oldest messages that waited then.
    pub(crate) waiting: Vec<WaitingMessage>,
}

impl Recorder {
    pub(super) fn add_waiting(&self, message: AnySent) -> Ticket {
        let mut waiting = self.0.waiting.lock();
        let number = waiting.next;
        waiting.next += 1;
        waiting.messages.insert(number, message);

        Ticket {
            recorder: self.clone(),
            number,
        }
    }

    /// Collects the messages that have ended, and lists those that still wait. A message can be among both.
    pub(crate) fn cutoff(&self) -> Cutoff {
        // While the list is locked, no message leaves it. So none can end unseen between these steps.
        let list = self.0.waiting.lock();
        self.collect();
        let (_, last) = self.read(|recording| recording.reach());
        let oldest = Vec::from_iter(list.messages.values().take(MAX_LISTED).cloned());
        drop(list);

        let waiting = oldest.iter().map(|message| WaitingMessage {
            message: message.view(),
            arrives: None,
            fate: "waiting",
        });
        Cutoff {
            last,
            waiting: waiting.collect(),
        }
    }
}
