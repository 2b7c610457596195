//! Follows a message between built-in nodes from its sender to its end, and then hands it over to the recording.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::base::types::{NodeId, Time};
use crate::model::recording::messages::AnyMessage;
use crate::model::recording::waiting::{AnySent, Ticket};
use crate::model::recording::{RecordedMessage, Recorder, SentMessage, Timestamp, Topic};
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::protocol::Message;

impl Recorder {
    /// Takes a message that a node sends now, unless there are too many. `is_lost`: it will not arrive.
    pub(crate) fn begin_message(
        &self,
        from: &NodeId,
        to: &NodeId,
        message: &Message,
        is_lost: bool,
    ) -> Option<MessageInFlight> {
        let is_routine = matches!(
            Topic::of(message.kind()),
            Topic::Heartbeats | Topic::Entries
        );
        let is_stepped = self.virtual_time().is_some();
        let has_room = is_stepped || self.0.messages.has_room(is_routine && !is_lost);

        has_room.then(|| MessageInFlight {
            recorder: self.clone(),
            sent: Arc::new(SentMessage::sent_at([from, to], message, self.timestamp())),
            is_copy: false,
            ticket: None,
        })
    }
}

/// A message that was sent and will be recorded once it is known what became of it.
#[derive(Debug, Clone)]
pub(crate) struct MessageInFlight {
    recorder: Recorder,
    sent: Arc<SentMessage>,
    is_copy: bool,
    /// Present if a fault delays or holds the message.
    ticket: Option<Arc<Ticket>>,
}

impl MessageInFlight {
    /// Returns a duplicate that the network makes.
    pub(crate) fn duplicate(&self) -> MessageInFlight {
        MessageInFlight {
            recorder: self.recorder.clone(),
            sent: Arc::new(self.sent.duplicate()),
            is_copy: true,
            ticket: None,
        }
    }

    /// Lists the message as waiting, until this value and its clones are dropped.
    pub(crate) fn waiting(mut self) -> MessageInFlight {
        let is_heartbeat = Topic::of(self.sent.message.kind()) == Topic::Heartbeats;
        if is_heartbeat || self.ticket.is_some() {
            return self;
        }

        let message = AnySent::BuiltIn {
            sent: self.sent.clone(),
            is_copy: self.is_copy,
        };
        self.ticket = Some(Arc::new(self.recorder.add_waiting(message)));
        self
    }

    pub(crate) fn set_number(&self, number: u64) {
        self.sent.number.get_or_init(|| number);
    }

    /// Keeps a heartbeat for as long as the messages that are not idle.
    pub(crate) fn mark_reported(&self) {
        self.sent.is_reported.store(true, Ordering::Relaxed);
    }

    /// Call it before the receiver can react. Only the first call sets the moment of the arrival.
    pub(crate) fn arrive(&self) -> Timestamp {
        *self.sent.arrival.get_or_init(|| self.recorder.timestamp())
    }

    /// Records what became of the message at its arrival, or now.
    pub(crate) fn finish(&self, status: DeliveryStatus) {
        self.hand_over(self.arrive().time(), status);
    }

    fn hand_over(&self, arrives: Time, status: DeliveryStatus) {
        let message = AnyMessage::BuiltIn(RecordedMessage {
            sent: self.sent.clone(),
            is_copy: self.is_copy,
            arrives,
            status,
        });

        // In steps, real time must not decide what is left out. The queue of the time limits the messages then.
        let inbox = &self.recorder.0.messages;
        if self.recorder.virtual_time().is_some() {
            inbox.push_even_if_full(message);
        } else {
            inbox.push(message);
        }
    }
}
