//! Messages between nodes. Their delivery is decided when they are sent: by the active faults, or as recorded in an
//! earlier run.
//!
//! A message that is not dropped arrives after the sum of these times:
//!
//! | time | comes from |
//! |---|---|
//! | bandwidth delay | a fault that limits the bandwidth; the wait ends early if the fault is healed |
//! | latency and jitter | the plan |
//! | transmission | the plan, if it limits the rate of links |
//! | delay | a fault, or chance if the message is a *straggler* |

use std::time::Duration;

use crate::base::types::{NodeId, Time};
use crate::model::faults::Topic;
use crate::model::faults::{Delivery, MessageClass, MessageMeta};
use crate::model::plan::{MessageDelivery, NodeIndex, Scale};
use crate::model::wire::peer;
use crate::replica::kv::SnapshotItem;
use crate::replica::protocol::{Body, Message, MessageKind};
use crate::sim::queue::Nanos;
use crate::sim::replica::NodeInput;
use crate::sim::stats::Coverage;
use crate::sim::trace::{Arrival, TraceEventKind};
use crate::sim::world::{Envelope, SimEvent, World, node_index_of};

/// How often a message that waits for bandwidth checks whether the limit still exists.
const POLL_INTERVAL: Nanos = 50_000_000;

/// The longest wait for bandwidth: an hour.
const LONGEST_WAIT: Nanos = 3_600 * 1_000_000_000;

/// A straggler is late by up to this many election timeouts.
pub(super) const STRAGGLER_TIMEOUTS: u64 = 10;

// The salts of `World::draw`. Their values are arbitrary, but other ones would change the run of every seed.
const STRAGGLER_SALT: u64 = 0x57a6_0000_0000_0000;
const JITTER_SALT: u64 = 0x1a7e_0000_0000_0000;

/// Identifies a message: the `nth` that `from` has sent to `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageId {
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    pub(super) nth: u32,
}

impl MessageId {
    fn envelope(self, message: Message) -> Box<Envelope> {
        let MessageId { from, to, nth } = self;
        Box::new(Envelope {
            from,
            to,
            nth,
            message,
        })
    }
}

impl World {
    /// Sends a message. Decides now whether and when it arrives.
    pub(super) fn send(&mut self, from: NodeIndex, to: &NodeId, message: Message) {
        let Some(to) = node_index_of(to).filter(|to| usize::from(*to) < self.replicas.len()) else {
            return;
        };

        self.check_promise(from, to, &message);
        self.check_identity(from, message.header.cluster);
        self.check_restoring(from, to, &message);
        self.check_size(from, &message);
        self.record_acknowledgement(from, to, &message);

        let id = self.next_message_id(from, to);
        let delivery = self.delivery(id, message.kind());

        // A dropped message uses no bandwidth of a fault, but it does occupy a link of limited rate.
        let leaves = match delivery {
            Delivery::Drop => self.now,
            Delivery::Deliver { .. } => self.now + self.bandwidth_delay(from, to, &message),
        };
        let latency = self.latency(id) + self.transmission(from, to, &message);
        let arrival = arrival_of(delivery, leaves + latency);

        self.trace(from, || TraceEventKind::Sent {
            to,
            nth: id.nth,
            message: Box::new(message.clone()),
            arrival,
        });

        if let Some(at) = arrival.again {
            self.wait_for_bandwidth(leaves, at - leaves, id.envelope(message.clone()));
        }
        if let Some(at) = arrival.arrives {
            self.wait_for_bandwidth(leaves, at - leaves, id.envelope(message));
        }
    }

    fn next_message_id(&mut self, from: NodeIndex, to: NodeIndex) -> MessageId {
        let sent = &mut self.sent[from as usize][to as usize];
        let nth = *sent;
        *sent += 1;

        MessageId { from, to, nth }
    }

    /// Returns how long a message takes on a link of limited rate. It waits for earlier ones, but small messages do not
    /// wait for large ones, as if they used another connection.
    fn transmission(&mut self, from: NodeIndex, to: NodeIndex, message: &Message) -> Nanos {
        let rate = self.plan.scale.link_rate;
        if rate == 0 {
            return 0;
        }

        let is_bulk = matches!(
            MessageClass::of(message.kind()),
            MessageClass::Replicate | MessageClass::Snapshots
        );
        let free_at = &mut self.free_at[from as usize][to as usize][usize::from(is_bulk)];
        *free_at = self.now.max(*free_at) + bytes_of(message) * 1_000_000_000 / rate;
        *free_at - self.now
    }

    /// Returns how long a message waits for the bandwidth limit of a fault.
    fn bandwidth_delay(&self, from: NodeIndex, to: NodeIndex, message: &Message) -> Nanos {
        if self.planned_deliveries.is_some() || !self.faults.has_bandwidth_limit(&from, &to) {
            return 0;
        }

        let sender = &self.ids[from as usize];
        let written = if message.is_answer() {
            peer::encode_response(sender, Some(message.clone()))
        } else {
            peer::encode(sender, self.plan.mode, message, self.now / 1_000_000)
        };

        let meta = MessageMeta {
            traffic: MessageClass::of(message.kind()),
            bytes: written.len(),
            now: Time::after_nanos(self.now),
        };
        let topic = Topic::of_class(Some(meta.traffic));
        let wait = self.faults.bandwidth_delay(&from, &to, topic, meta);
        wait.as_nanos().min(LONGEST_WAIT.into()) as Nanos
    }

    /// Lets a message wait until `until` for a link of limited bandwidth, or until the limit ends. Then the message
    /// takes `latency` to arrive.
    pub(super) fn wait_for_bandwidth(
        &mut self,
        until: Nanos,
        latency: Nanos,
        envelope: Box<Envelope>,
    ) {
        let Envelope { from, to, .. } = *envelope;

        if until > self.now && self.faults.has_bandwidth_limit(&from, &to) {
            let poll_at = until.min(self.now + POLL_INTERVAL);
            let waiting = SimEvent::BandwidthWait {
                until,
                latency,
                envelope,
            };
            self.queue.push(poll_at, waiting);
        } else {
            self.queue
                .push(self.now + latency, SimEvent::Message(envelope));
        }
    }

    /// Decides whether a message is dropped, delayed or duplicated, and records that for shrinking.
    fn delivery(&mut self, id: MessageId, kind: MessageKind) -> Delivery {
        let MessageId { from, to, nth } = id;
        let delivery = match &self.planned_deliveries {
            Some(_) if self.faults.is_cut(&from, &to) => Delivery::Drop,
            Some(planned) => *planned
                .get(&(from, to, nth))
                .unwrap_or(&Delivery::IMMEDIATE),
            None => self.draw_delivery(id, kind),
        };
        if delivery == Delivery::IMMEDIATE {
            return delivery;
        }

        // A cut is a step of the plan, so the messages that it drops need no record.
        if self.faults.is_cut(&from, &to) {
            self.stats.cover(Coverage::Cut);
            return Delivery::Drop;
        }

        // A shrunk plan may keep a drop without the fault that caused it. The network is not calm then.
        if self.planned_deliveries.is_some() && delivery == Delivery::Drop {
            self.faulty_until = self.faulty_until.max(self.now);
        }

        self.random_deliveries.push(MessageDelivery {
            from,
            to,
            nth,
            delivery,
        });
        self.cover_delivery(delivery);
        delivery
    }

    fn draw_delivery(&mut self, id: MessageId, kind: MessageKind) -> Delivery {
        let topic = Topic::of_class(Some(MessageClass::of(kind)));
        let now = Time::after_nanos(self.now);
        let mut delivery = self.faults.delivery(&id.from, &id.to, topic, Some(now));

        if let Delivery::Deliver { delay, .. } = &mut delivery
            && let Some(late) = self.straggler_delay(id)
        {
            *delay += late;
        }
        delivery
    }

    /// Returns how late a message is, if it is one of the few stragglers. They are like the messages in a connection
    /// that breaks and is opened again. They end with the faults of the plan.
    fn straggler_delay(&self, id: MessageId) -> Option<Duration> {
        let scale = &self.plan.scale;
        let per_thousand = u64::from(scale.stragglers);
        if per_thousand == 0 || self.now >= self.plan.until * 1000 {
            return None;
        }

        let drawn = self.draw_for_message(id, STRAGGLER_SALT);
        if drawn % 1000 >= per_thousand {
            return None;
        }

        let late = (drawn >> 16) % (STRAGGLER_TIMEOUTS * scale.election_timeout);
        Some(Duration::from_micros(late))
    }

    fn cover_delivery(&mut self, delivery: Delivery) {
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = delivery
        else {
            return self.stats.cover(Coverage::Dropped);
        };

        if !delay.is_zero() {
            self.stats.cover(Coverage::Delayed);
        }
        if duplicate_after.is_some() {
            self.stats.cover(Coverage::Duplicated);
        }
    }

    /// Returns how long a message takes without any fault.
    fn latency(&self, id: MessageId) -> Nanos {
        let Scale {
            latency, jitter, ..
        } = self.plan.scale;
        if jitter == 0 {
            return latency * 1000;
        }

        latency * 1000 + self.draw_for_message(id, JITTER_SALT) % (jitter * 1000)
    }

    /// Returns a number that depends only on the seed, the message and `salt`.
    fn draw_for_message(&self, id: MessageId, salt: u64) -> u64 {
        self.draw(id.from, salt ^ (u64::from(id.to) << 40) ^ u64::from(id.nth))
    }

    /// Passes a message that has arrived to its receiver.
    pub(super) fn deliver(&mut self, envelope: Box<Envelope>) {
        let Envelope { from, to, nth, .. } = *envelope;
        self.trace(to, || TraceEventKind::Arrived { from, nth });

        let Some(node) = &self.replica(to).node else {
            return self.refuse_connection(&envelope);
        };
        if node.believes(&envelope.message) {
            self.stats.on_message(&envelope.message);
        }
        self.deliver_input(to, NodeInput::Message(envelope));
    }

    /// Tells the sender of a message that the port of its dead receiver is closed.
    fn refuse_connection(&mut self, envelope: &Envelope) {
        let Envelope { from, to, .. } = *envelope;

        // A response opens no connection, a cut link carries no refusal back, and a removed node has no machine.
        let is_response = envelope.message.is_answer();
        if is_response || self.faults.is_cut(&to, &from) || self.replica(to).is_removed {
            return;
        }

        let refused = SimEvent::Refused {
            to: from,
            peer: to,
            message: envelope.message.kind(),
        };
        self.stats.cover(Coverage::PortRefused);
        self.queue
            .push(self.now + self.plan.scale.latency * 1000, refused);
    }
}

/// Returns when a message arrives, and when its duplicate does. Without any delay, it would arrive at `earliest`.
fn arrival_of(delivery: Delivery, earliest: Nanos) -> Arrival {
    let after = |delay: Duration| earliest + delay.as_nanos() as Nanos;

    match delivery {
        Delivery::Drop => Arrival {
            arrives: None,
            again: None,
        },
        Delivery::Deliver {
            delay,
            duplicate_after,
        } => Arrival {
            arrives: Some(after(delay)),
            again: duplicate_after.map(|later| after(delay + later)),
        },
    }
}

/// Returns roughly how many bytes a message takes on a link.
fn bytes_of(message: &Message) -> u64 {
    const HEAD: u64 = 150;
    let content: usize = match &message.body {
        Body::Append { entries, .. } => entries.iter().map(|entry| entry.command.size()).sum(),
        Body::InstallSnapshot(chunk) => chunk.items.iter().map(SnapshotItem::size).sum(),
        _ => 0,
    };
    HEAD + content as u64
}
