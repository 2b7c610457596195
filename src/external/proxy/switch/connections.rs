//! Answers each SYN that a service sends, before any socket sees it:
//!
//! ```text
//! SYN ─▶ is the link cut? ── yes ──▶ keep the SYN, and look again when the faults change
//!          └── no ──▶ does the receiver listen on that port now? ── no ──▶ send a reset to the sender
//!                       └── yes ──▶ open a front for that port ─▶ send the SYN again, as admitted
//! ```
//!
//! The front is a listener of ours beside the *sender*, on the address that the sender has dialled. It ignores each SYN
//! without our mark, and it carries each connection to the receiver under the faults of their link. So a port is
//! reachable from the moment that it opens, and refuses from the moment that it closes.

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::time::{Duration, Instant};

use tracing::debug;

use super::packet::Packet;
use super::waiting::WaitingSyns;
use super::{Member, Switch};
use crate::base::debug_log::OrLog;
use crate::base::task::join_few;
use crate::external::namespaces::Kind;
use crate::external::proxy::Front;
use crate::external::proxy::sender::Sender;
use crate::hosts::cluster::sockets::ReservedPort;

/// Some programs open a new port for each transfer. A front that has had no connection for this time is removed.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// The fronts that lead to one service.
#[derive(Default)]
pub(super) struct Reception {
    is_open: bool,
    fronts: HashMap<Call, UsedFront>,
}

/// Who has dialled which address.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Call {
    from: usize,
    dialled: SocketAddrV4,
}

struct UsedFront {
    front: Front,
    last_syn: Instant,
}

/// The service that a SYN is meant for.
struct Receiver {
    position: usize,
    /// This differs from the dialled address if the sender has dialled a published port of the gateway.
    address: SocketAddr,
}

impl Reception {
    pub(super) fn open(&mut self) {
        self.is_open = true;
    }

    pub(super) async fn close(&mut self) {
        self.is_open = false;
        join_few(self.fronts.values().map(|used| used.front.close())).await;
    }

    fn remove_idle_fronts(&mut self) {
        self.fronts
            .retain(|_, used| used.last_syn.elapsed() < IDLE_TIME || used.front.is_in_use());
    }
}

impl Switch {
    pub(super) async fn take_syn(&self, from: usize, syn: Packet, waiting: &mut WaitingSyns) {
        let dialled = syn.destination();
        let receiver = self.receiver(dialled);

        if let Some(receiver) = &receiver
            && self.is_cut(from, receiver.position)
        {
            debug!(from = %self.members[from].service.id, %dialled, "a cut drops a SYN");
            if self.are_nodes(from, receiver.position) {
                self.proxy.net.count_dropped_syn();
            }
            return waiting.keep(syn);
        }

        // After an error the SYN is lost, and its sender repeats it.
        let answered = match receiver {
            Some(receiver) => self.answer(from, receiver, syn).await,
            None => self.members[from].refuse(&syn, "no service has that address"),
        };
        answered.or_log("answer a SYN");
    }

    fn receiver(&self, dialled: SocketAddrV4) -> Option<Receiver> {
        let services = self.members.iter().map(|member| &member.service);

        for (position, service) in services.enumerate() {
            if *dialled.ip() == self.gateway {
                let mut publications = service.publications.iter();
                if let Some(published) = publications.find(|port| port.outer == dialled.port()) {
                    let address = self.address(position, published.inner);
                    return Some(Receiver { position, address });
                }
            } else if service.addresses.contains(dialled.ip()) {
                let address = dialled.into();
                return Some(Receiver { position, address });
            }
        }
        None
    }

    /// Whether a cut keeps a SYN from its receiver, or the answer from its sender.
    fn is_cut(&self, from: usize, to: usize) -> bool {
        if from == to {
            return false;
        }
        let sender = &self.members[from].service.id;
        let receiver = &self.members[to].service.id;

        // A real cut of the way back also stops the handshake. But if the nodes exchange only HTTP, a connection may
        // open: the checks of `grade` cut one direction to lose the answers to requests that arrive.
        let net = &self.proxy.net;
        let stops_answer = net.is_cut(receiver, sender) && !self.proxy.carries_only_messages();
        net.is_cut(sender, receiver) || stops_answer
    }

    async fn answer(&self, from: usize, receiver: Receiver, syn: Packet) -> io::Result<()> {
        let sender = &self.members[from];
        let member = &self.members[receiver.position];

        let mut reception = member.reception.lock().await;
        if !reception.is_open {
            return sender.refuse(&syn, "that service does not run");
        }
        let Some(backend) = member.backend(receiver.address) else {
            return sender.refuse(&syn, "nothing listens on that port");
        };

        // Nodes may replicate through a service such as Redis. A judge must then not expect them to talk to each other.
        if sender.service.is_node != member.service.is_node {
            self.proxy.net.carried().note_service();
        }

        let dialled = syn.destination();
        let call = Call { from, dialled };
        if let Some(used) = reception.fronts.get_mut(&call) {
            used.last_syn = Instant::now();
            used.front.lead_to(backend);
            // Only a closed front asks for a new listener. It is closed if the receiver has stopped since the last SYN.
            used.front.open_on(sender.listener_on(dialled)).await?;
        } else {
            reception.remove_idle_fronts();
            let front = self.open_front(call, receiver.position, backend).await?;
            let last_syn = Instant::now();
            reception.fronts.insert(call, UsedFront { front, last_syn });
        }

        // The marked SYN leaves the sender's network once more, and now the listener of the front accepts it.
        let admitted = syn.admitted();
        sender.outward.send_to(&admitted.bytes, &dialled.into())?;
        Ok(())
    }

    async fn open_front(&self, call: Call, to: usize, backend: SocketAddr) -> io::Result<Front> {
        let sender = &self.members[call.from];
        // As in Docker, a connection to a published port seems to come from the gateway.
        let source = if *call.dialled.ip() == self.gateway {
            self.gateway
        } else {
            sender.service.addresses[0]
        };

        let listener = sender.listener_on(call.dialled).await?;
        let node = Sender::Node(sender.service.id.clone());
        let front = self.front(node, source, to, listener, backend)?;
        front.open().await?;
        Ok(front)
    }
}

impl Member {
    /// Returns a socket beside this service that can take its connections to `dialled`.
    async fn listener_on(&self, dialled: SocketAddrV4) -> io::Result<ReservedPort> {
        let socket = self.network.socket(Kind::Listener).await?;
        ReservedPort::of(socket, dialled.into())
    }

    /// Answers a SYN of this service with a reset.
    fn refuse(&self, syn: &Packet, why: &str) -> io::Result<()> {
        debug!(from = %self.service.id, dialled = %syn.destination(), "a connection is refused: {why}");
        self.deliver(&syn.refusal())
    }
}
