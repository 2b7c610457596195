//! Messages between nodes. Their delivery is decided when they are sent: by the active faults, or as recorded in an
//! earlier run.

use std::time::Duration;

use crate::base::types::{NodeId, Time};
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

const LONGEST_WAIT: Nanos = 3_600 * 1_000_000_000;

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
        let nth = self.sent[from as usize][to as usize];
        self.sent[from as usize][to as usize] += 1;
        let delivery = self.delivery(from, to, nth, message.kind());
        let wait = match delivery {
            Delivery::Drop => 0,
            Delivery::Deliver { .. } => self.bandwidth_delay(from, to, &message),
        };
        let latency = self.latency(from, to, nth) + self.transmission(from, to, &message);
        let arrive = |delay: Duration| self.now + wait + latency + delay.as_nanos() as Nanos;
        let (first, second) = match delivery {
            Delivery::Drop => (None, None),
            Delivery::Deliver {
                delay,
                duplicate_after,
            } => {
                let duplicate_after = duplicate_after.map(|later| arrive(delay + later));
                (Some(arrive(delay)), duplicate_after)
            }
        };
        if self.is_traced() {
            let message = message.clone();
            self.trace(from, || TraceEventKind::Sent {
                to,
                nth,
                message: Box::new(message),
                arrival: Arrival {
                    arrives: first,
                    again: second,
                },
            });
        }
        let until = self.now + wait;
        let envelope = |message| {
            Box::new(Envelope {
                from,
                to,
                nth,
                message,
            })
        };
        if let Some(at) = second {
            self.wait_for_bandwidth(until, at - until, envelope(message.clone()));
        }
        if let Some(at) = first {
            self.wait_for_bandwidth(until, at - until, envelope(message));
        }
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
        let written = match message.is_answer() {
            true => peer::encode_response(sender, Some(message.clone())),
            false => peer::encode(sender, self.plan.mode, message, self.now / 1_000_000),
        };
        let meta = MessageMeta {
            traffic: MessageClass::of(message.kind()),
            bytes: written.len(),
            now: Time::after_nanos(self.now),
        };
        let wait = self.faults.bandwidth_delay(&from, &to, meta);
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
        let is_waiting = until > self.now
            && self
                .faults
                .has_bandwidth_limit(&envelope.from, &envelope.to);
        if !is_waiting {
            return self
                .queue
                .push(self.now + latency, SimEvent::Message(envelope));
        }
        let poll_at = until.min(self.now + POLL_INTERVAL);
        let waiting = SimEvent::BandwidthWait {
            until,
            latency,
            envelope,
        };
        self.queue.push(poll_at, waiting);
    }

    fn delivery(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        nth: u32,
        kind: MessageKind,
    ) -> Delivery {
        let delivery = match &self.planned_deliveries {
            Some(_) if self.faults.is_cut(&from, &to) => return self.dropped(Coverage::Cut),
            Some(deliveries) => deliveries
                .get(&(from, to, nth))
                .copied()
                .unwrap_or(Delivery::IMMEDIATE),
            None => {
                // The size does not matter here: `bandwidth_delay` takes care of it.
                let meta = MessageMeta {
                    traffic: MessageClass::of(kind),
                    bytes: 0,
                    now: Time::after_nanos(self.now),
                };
                let delivery = self.faults.delivery_of(&from, &to, Some(meta));
                self.delay_straggler(from, to, nth, delivery)
            }
        };
        if delivery == Delivery::IMMEDIATE {
            return delivery;
        }
        if self.planned_deliveries.is_none() && self.faults.is_cut(&from, &to) {
            return self.dropped(Coverage::Cut);
        }
        self.random_deliveries.push(MessageDelivery {
            from,
            to,
            nth,
            delivery,
        });
        match delivery {
            Delivery::Drop => return self.dropped(Coverage::Dropped),
            Delivery::Deliver {
                delay,
                duplicate_after,
            } => {
                if !delay.is_zero() {
                    self.stats.cover(Coverage::Delayed);
                }
                if duplicate_after.is_some() {
                    self.stats.cover(Coverage::Duplicated);
                }
            }
        }
        delivery
    }

    /// Delays a few messages by a long time, like those in a connection that breaks and is opened again.
    fn delay_straggler(
        &self,
        from: NodeIndex,
        to: NodeIndex,
        nth: u32,
        delivery: Delivery,
    ) -> Delivery {
        let scale = &self.plan.scale;
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = delivery
        else {
            return delivery;
        };
        if scale.stragglers == 0 || self.now >= self.plan.until * 1000 {
            return delivery;
        }
        let drawn = self.draw(
            from,
            0x57a6_0000_0000_0000 ^ (u64::from(to) << 40) ^ u64::from(nth),
        );
        if drawn % 1000 >= u64::from(scale.stragglers) {
            return delivery;
        }
        let late = (drawn >> 16) % (10 * scale.election_timeout);
        Delivery::Deliver {
            delay: delay + Duration::from_micros(late),
            duplicate_after,
        }
    }

    fn dropped(&mut self, met: Coverage) -> Delivery {
        self.stats.cover(met);
        Delivery::Drop
    }

    /// Returns how long a message takes without any fault.
    fn latency(&self, from: NodeIndex, to: NodeIndex, nth: u32) -> Nanos {
        let Scale {
            latency, jitter, ..
        } = self.plan.scale;
        if jitter == 0 {
            return latency * 1000;
        }
        let salt = (u64::from(to) << 40) ^ u64::from(nth);
        latency * 1000 + self.draw(from, salt ^ 0x1a7e_0000_0000_0000) % (jitter * 1000)
    }

    pub(super) fn deliver(&mut self, envelope: Box<Envelope>) {
        let (from, to, nth) = (envelope.from, envelope.to, envelope.nth);
        self.trace(to, || TraceEventKind::Arrived { from, nth });
        if let Some(node) = &self.replica(to).node {
            if node.believes(&envelope.message) {
                self.stats.on_message(&envelope.message);
            }
            self.deliver_input(to, NodeInput::Message(envelope));
            return;
        }
        let message = &envelope.message;
        let hears = !self.faults.is_cut(&to, &from);
        if !message.is_answer() && hears && !self.replica(to).is_removed {
            self.stats.cover(Coverage::PortRefused);
            let latency = self.plan.scale.latency * 1000;
            let refused = SimEvent::Refused {
                to: from,
                peer: to,
                message: message.kind(),
            };
            self.queue.push(self.now + latency, refused);
        }
    }
}

/// Returns roughly how many bytes a message takes on a link.
pub(super) fn bytes_of(message: &Message) -> u64 {
    const HEAD: u64 = 150;
    let content: usize = match &message.body {
        Body::Append { entries, .. } => entries.iter().map(|entry| entry.command.size()).sum(),
        Body::InstallSnapshot(chunk) => chunk.items.iter().map(SnapshotItem::size).sum(),
        _ => 0,
    };
    HEAD + content as u64
}
