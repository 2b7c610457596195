//! Passes each packet of UDP or ICMP to its receivers, under the faults of each link.
//!
//! On a link without faults, a packet arrives at once. On any other link, the faults decide whether it is lost, and a
//! task keeps it until its delay has passed.

use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};

use tokio::time::sleep;
use tracing::debug;

use super::Switch;
use super::packet::{Packet, UDP};
use crate::base::debug_log::OrLog;
use crate::base::task;
use crate::model::faults::{Cargo, Delivery, Topic};

/// What the task of a delayed packet takes in memory, besides the packet.
const TASK_BYTES: usize = 1024;

/// Who gets a packet.
#[derive(Clone, Copy, PartialEq)]
enum Audience {
    One(usize),
    Broadcast,
    /// All services get it, and the kernel of each one knows whether a program has joined the group.
    Multicast,
}

impl Switch {
    pub(super) fn forward(self: &Arc<Self>, from: usize, packet: Packet) {
        let address = *packet.destination().ip();
        let Some(audience) = self.audience(address, packet.protocol()) else {
            debug!(from = %self.members[from].service.id, %address, "no service has the address of a datagram");
            return;
        };

        let packet = packet.forwarded(audience == Audience::Broadcast);
        let receivers = match audience {
            Audience::One(to) => to..to + 1,
            Audience::Broadcast | Audience::Multicast => 0..self.members.len(),
        };
        for to in receivers.filter(|to| *to != from) {
            self.carry(from, to, &packet);
        }
    }

    fn audience(&self, address: Ipv4Addr, protocol: u8) -> Option<Audience> {
        let mut services = self.members.iter().map(|member| &member.service);
        if let Some(to) = services.position(|service| service.addresses.contains(&address)) {
            return Some(Audience::One(to));
        }

        if protocol != UDP {
            None
        } else if address.is_multicast() {
            Some(Audience::Multicast)
        } else if address.octets()[3] == 255 {
            Some(Audience::Broadcast)
        } else {
            None
        }
    }

    fn carry(self: &Arc<Self>, from: usize, to: usize, packet: &Packet) {
        if packet.protocol() == UDP {
            self.count_datagram(from, to, packet);
        }

        let sender = &self.members[from].service.id;
        let receiver = &self.members[to].service.id;
        if self.proxy.net.is_clear(sender, receiver) {
            self.members[to]
                .deliver(packet)
                .or_log("deliver a datagram");
        } else {
            self.carry_under_faults(from, to, packet);
        }
    }

    /// Tells the judges that the services talk.
    fn count_datagram(&self, from: usize, to: usize, packet: &Packet) {
        let sender = &self.members[from];
        let receiver = &self.members[to].service;
        let net = &self.proxy.net;

        if self.are_nodes(from, to) {
            // Like a stream, datagrams show that the nodes use a protocol that we do not read.
            sender.first_datagram.call_once(|| net.count_stream());
            net.count(false);
            net.carried().note(Some(&receiver.id), &packet.bytes);
        } else if sender.service.is_node != receiver.is_node {
            net.carried().note_service();
        }
    }

    fn carry_under_faults(self: &Arc<Self>, from: usize, to: usize, packet: &Packet) {
        let sender = &self.members[from].service.id;
        let receiver = &self.members[to].service.id;
        let topic = Topic::of_class(None);
        let net = &self.proxy.net;

        let transmission = net.transmit(sender, receiver, topic, packet.bytes.len());
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = transmission.delivery
        else {
            return;
        };

        // A fault may hold the packet until the user releases it.
        let cost = (packet.bytes.len() + TASK_BYTES) as u32;
        let room = self.room.clone().try_acquire_many_owned(cost);
        let caught = net.catch([sender, receiver], topic, Cargo::Bytes);
        let (Ok(room), Ok(held)) = (room, caught) else {
            debug!(%sender, %receiver, "a datagram cannot wait, and is lost");
            return;
        };

        let switch = Arc::downgrade(self);
        let packet = packet.clone();
        let waiting = async move {
            let _room = room;
            sleep(transmission.queue_time + delay).await;
            if let Some(held) = &held {
                held.released().await;
            }

            let has_arrived = deliver(&switch, to, &packet);
            if let Some(held) = held {
                held.arrive(has_arrived);
            }

            if let Some(pause) = duplicate_after {
                sleep(pause).await;
                deliver(&switch, to, &packet);
            }
        };
        task::spawn(self.gone.clone().run_until_cancelled_owned(waiting));
    }
}

/// Returns whether the packet has reached the network of the service.
fn deliver(switch: &Weak<Switch>, to: usize, packet: &Packet) -> bool {
    let Some(switch) = switch.upgrade() else {
        return false;
    };

    let delivered = switch.members[to].deliver(packet);
    let has_arrived = delivered.is_ok();
    delivered.or_log("deliver a datagram");
    has_arrived
}
