//! A message in the queue.

use std::sync::Arc;
use std::time::Duration;

use crate::base::event::event_text::{Lang, say};
use crate::base::event::message_outcome::Reason;
use crate::base::types::{NodeId, Time};
use crate::hosts::cluster::time::as_micros;
use crate::model::faults::DeliveryRules;
use crate::model::recording::MessageInFlight;
use crate::model::recording::fields::MessageFields;
use crate::model::recording::message_text::{as_raft_rpc, in_words};
use crate::model::wire::messages::{DeliveryStatus, is_idle};
use crate::model::wire::time::TravellingMessage;
use crate::replica::protocol::{Body, Message};

#[derive(Debug, Clone)]
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
    /// The leader has sent these entries to this follower before.
    pub(crate) is_resent: bool,
    /// It is a heartbeat, or the response to one, for which a read waited when it was sent.
    pub(super) is_for_read: bool,
    pub(super) record: Option<MessageInFlight>,
}

#[derive(Debug, Clone)]
pub(crate) struct QueuedMessage {
    pub(crate) envelope: Arc<Envelope>,
    pub(crate) number: u64,
    pub(crate) latency: Duration,
    pub(crate) deliver_at: Time,
    pub(crate) blocker: Option<Blocker>,
}

/// A fault that keeps a message back only as long as it lasts.
#[derive(Debug, Clone)]
pub(crate) enum Blocker {
    Hold {
        rule: u32,
        name: String,
        is_duplicate: bool,
    },
    /// A bandwidth limit. Without it, the message has this delay.
    Bandwidth { delay: Duration },
}

impl Envelope {
    pub(crate) fn new(
        [from, to]: [&NodeId; 2],
        message: &Message,
        record: Option<&MessageInFlight>,
    ) -> Envelope {
        Envelope {
            from: from.clone(),
            to: to.clone(),
            message: message.clone(),
            is_resent: false,
            is_for_read: false,
            record: record.cloned(),
        }
    }

    pub(super) fn record_end(&self, status: DeliveryStatus) {
        if let Some(record) = &self.record {
            record.finish(status);
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        is_idle([&self.from, &self.to], &self.message) && !self.is_for_read
    }
}

impl QueuedMessage {
    pub(crate) fn describe(&self, now: Time, lang: Lang) -> TravellingMessage {
        let envelope = &self.envelope;
        let left = match self.hold() {
            Some(_) => Duration::ZERO,
            None => self.deliver_at - now,
        };
        let fields = serde_json::to_value(MessageFields::of(&envelope.message));

        let mut text = in_words(&envelope.message, lang);
        if envelope.is_for_read {
            text = say!(lang, "{text} for a read", "{text} pour une lecture");
        }

        TravellingMessage {
            number: self.number,
            from: envelope.from.clone(),
            to: envelope.to.clone(),
            text,
            is_idle: envelope.is_idle(),
            takes_us: as_micros(self.latency),
            left_us: as_micros(left),
            hold: self.hold().map(str::to_owned),
            rpc: as_raft_rpc(&envelope.from, &envelope.message, 0),
            fields: fields.expect("fields are always JSON"),
        }
    }

    /// Returns the name of the hold that keeps it.
    pub(crate) fn hold(&self) -> Option<&str> {
        match &self.blocker {
            Some(Blocker::Hold { name, .. }) => Some(name),
            Some(Blocker::Bandwidth { .. }) | None => None,
        }
    }

    /// Whether it is a heartbeat whose outcome needs no line.
    pub(crate) fn is_idle(&self, reason: &Reason) -> bool {
        self.envelope.is_idle() && !reason.is_never_idle()
    }

    /// Whether it is scheduled, and more than a heartbeat.
    pub(crate) fn is_news(&self) -> bool {
        self.hold().is_none() && !self.envelope.is_idle()
    }

    /// Whether it is scheduled, and has entries or a part of a snapshot.
    pub(crate) fn brings_entries(&self) -> bool {
        let has_entries = match &self.envelope.message.body {
            Body::Append { entries, .. } => !entries.is_empty(),
            Body::InstallSnapshot(_) => true,
            _ => false,
        };

        has_entries && self.hold().is_none()
    }

    /// Returns its remaining delay, if its blocker has been healed.
    pub(super) fn delay_if_unblocked(&self, rules: &DeliveryRules) -> Option<Duration> {
        let Envelope { from, to, .. } = &*self.envelope;

        match self.blocker.as_ref()? {
            Blocker::Hold { rule, .. } => {
                (!rules.is_active_on(*rule, from, to)).then_some(Duration::ZERO)
            }
            Blocker::Bandwidth { delay } => {
                (!rules.has_bandwidth_limit(from, to)).then_some(*delay)
            }
        }
    }
}
