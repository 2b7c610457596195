//! A message in the queue.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::base::types::{NodeId, Time};
use crate::model::faults::DeliveryRules;
use crate::model::recording::MessageInFlight;
use crate::model::wire::messages::{DeliveryStatus, is_heartbeat};
use crate::replica::protocol::{Body, Message};

#[derive(Debug, Clone)]
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
    /// The leader has sent these entries to this follower before.
    pub(crate) is_resent: bool,
    record: Option<MessageInFlight>,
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
            record: record.cloned(),
        }
    }

    pub(super) fn record_end(&self, status: DeliveryStatus) {
        if let Some(record) = &self.record {
            record.end(Instant::now(), status);
        }
    }

    /// A leader sends pings in place of heartbeats to a node that it does not hear.
    pub(crate) fn is_idle(&self) -> bool {
        let leader = self.message.header.leader.as_ref();

        match self.message.body {
            Body::Ping => leader == Some(&self.from),
            Body::Pong { .. } => leader == Some(&self.to),
            _ => is_heartbeat(self.message.kind()),
        }
    }
}

impl QueuedMessage {
    /// Returns the name of the hold that keeps it.
    pub(crate) fn hold(&self) -> Option<&str> {
        match &self.blocker {
            Some(Blocker::Hold { name, .. }) => Some(name),
            Some(Blocker::Bandwidth { .. }) | None => None,
        }
    }

    /// Whether it is scheduled, and more than a heartbeat.
    pub(crate) fn is_news(&self) -> bool {
        self.hold().is_none() && !self.envelope.is_idle()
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
