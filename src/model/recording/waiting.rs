//! The messages that a fault delays or holds at this moment. A collection records their list if it has changed.
//!
//! Whoever carries such a message keeps a [`Ticket`] with it. The message is listed until its ticket is dropped, so the
//! list is never longer than the queues of the links. Heartbeats, and messages that no fault delays, get no ticket.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::types::Time;
use crate::model::recording::node_view::micros;
use crate::model::recording::site_messages::{SentView, SiteMessage};
use crate::model::recording::{Recorder, SentMessage, Topic};

/// The most messages that a reader gets.
const MAX_LISTED: usize = 50;

/// After a longer list than this, the next one waits [`PAUSE`] for each further message. So a load cannot fill the tape.
const SHORT_LIST: usize = 10;
const PAUSE: Duration = Duration::from_millis(25);

/// The waiting messages by the numbers of their tickets, so the oldest comes first.
#[derive(Default)]
pub(super) struct WaitingList {
    messages: BTreeMap<u64, AnySent>,
    next: u64,
    /// The tickets in the last recorded list.
    recorded: Vec<u64>,
    paused_until: Option<Time>,
}

impl WaitingList {
    fn oldest(&self, lang: Lang) -> Vec<WaitingMessage> {
        let oldest = self.messages.values().take(MAX_LISTED);

        Vec::from_iter(oldest.map(|message| WaitingMessage {
            message: message.view(lang),
            arrives: None,
            fate: "waiting",
        }))
    }

    /// Returns the list if it is to be recorded now. In steps, real time must not decide that.
    pub(super) fn take_change(&mut self, recorder: &Recorder) -> Option<Vec<WaitingMessage>> {
        let now = recorder.now();
        let may_pause = recorder.virtual_time().is_none();

        let tickets = Vec::from_iter(self.messages.keys().take(MAX_LISTED).copied());
        let excess = tickets.len().saturating_sub(SHORT_LIST);
        let is_early = may_pause && excess > 0 && self.paused_until.is_some_and(|end| now < end);
        if is_early || tickets == self.recorded {
            return None;
        }

        self.recorded = tickets;
        self.paused_until = Some(now + PAUSE * excess as u32);
        Some(self.oldest(recorder.lang()))
    }
}

pub(super) enum AnySent {
    BuiltIn {
        sent: Arc<SentMessage>,
        is_copy: bool,
    },
    Site(Arc<SiteMessage>),
}

impl AnySent {
    fn view(&self, lang: Lang) -> SentView {
        match self {
            AnySent::Site(message) => message.view(lang),
            AnySent::BuiltIn { sent, is_copy } => SentView {
                from: sent.from.clone(),
                to: sent.to.clone(),
                kind: Topic::of(sent.message.kind()),
                sent: micros(sent.sent),
                text: sent.text(*is_copy),
                label: sent.label(*is_copy),
                writes: None,
                site_type: None,
                fields: Some(sent.fields()),
                arrow: sent.arrow(lang),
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
        let mut list = self.0.waiting.lock();
        self.collect_locked(&mut list);
        let (_, last) = self.read(|recording| recording.reach());

        Cutoff {
            last,
            waiting: list.oldest(self.lang()),
        }
    }
}
