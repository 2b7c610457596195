//! Connects services that each have a private network. Nothing passes between them in any other way.
//!
//! The switch reads each SYN that a service sends, before any socket answers it:
//!
//! ```text
//! SYN ─▶ is the link cut? ── yes ──▶ drop the SYN, and look again when the faults change
//!          └── no ──▶ does the receiver listen on that port now? ── no ──▶ send a reset to the sender
//!                       └── yes ──▶ open a front for that port ─▶ send the SYN again, as admitted
//! ```
//!
//! So a port is reachable from the moment that it opens, and refuses from the moment that it closes. The front then
//! carries the connection as any link does. Datagrams need no front: the switch passes each on, under the faults of its
//! link.

mod packet;
mod waiting;

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, Once, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use socket2::Socket;
use tokio::net::UdpSocket;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

use super::front::Dialer;
use super::sender::Sender;
use super::{Front, Postgres, Proxy, Senders};
use crate::base::task;
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::faults::{Cargo, Delivery, Topic};
use crate::model::wire::services::PublishedPort;
use crate::os::namespaces::{Kind, PrivateNetwork};
use crate::os::sockets::Table;
use packet::{ICMP, Packet, TCP, UDP};
use waiting::WaitingSyns;

/// Some programs open a new port for each transfer. A front that has had no connection for this time is removed.
const IDLE_TIME: Duration = Duration::from_secs(60);
/// The most bytes of datagrams that wait for their delay. Further ones are lost.
const DELAYED_BYTES: usize = 64 << 20;

pub(crate) struct Service {
    pub(crate) id: NodeId,
    /// The traffic of any other service is no replication.
    pub(crate) is_node: bool,
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// In Docker, a service reaches these through the gateway.
    pub(crate) publications: Vec<PublishedPort>,
}

struct Member {
    service: Service,
    network: Arc<PrivateNetwork>,
    inward: Socket,
    outward: Socket,
    table: Table,
    reception: Mutex<Reception>,
    first_datagram: Once,
}

#[derive(Default)]
struct Reception {
    is_open: bool,
    /// By the sender and the address that it has dialled, each with the time of its last SYN.
    fronts: HashMap<(usize, SocketAddrV4), (Front, Instant)>,
}

/// Dropping it ends all traffic between the services.
pub(crate) struct Switch {
    proxy: Arc<Proxy>,
    members: Vec<Member>,
    /// The address from which clients come.
    gateway: Ipv4Addr,
    room: Arc<Semaphore>,
    gone: CancellationToken,
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.gone.cancel();
    }
}

impl Switch {
    /// Each service refuses connections until it is opened.
    pub(crate) async fn start(
        proxy: Arc<Proxy>,
        services: Vec<Service>,
        gateway: Ipv4Addr,
    ) -> io::Result<Arc<Switch>> {
        let beside = services.iter().filter(|service| !service.is_node);
        proxy.set_beside(beside.map(|service| service.id.clone()).collect());

        let addresses = Vec::from_iter(services.iter().map(|it| it.addresses.clone()));
        let networks = tokio::task::spawn_blocking(move || PrivateNetwork::create(&addresses));
        let networks = networks.await?.map_err(io::Error::other)?;
        let (mut members, mut sources) = (Vec::new(), Vec::new());
        for (service, network) in services.into_iter().zip(networks) {
            // This type reads any socket of datagrams.
            sources.push(UdpSocket::from_std(
                network.socket(Kind::Packets).await?.into(),
            )?);
            members.push(Member {
                service,
                inward: network.socket(Kind::Inward).await?,
                outward: network.socket(Kind::Outward).await?,
                table: Table::new(network.socket(Kind::Table).await?),
                network,
                reception: Mutex::default(),
                first_datagram: Once::new(),
            });
        }
        let switch = Arc::new(Switch {
            proxy,
            members,
            gateway,
            room: Arc::new(Semaphore::new(DELAYED_BYTES)),
            gone: CancellationToken::new(),
        });
        for (from, packets) in sources.into_iter().enumerate() {
            let net = switch.proxy.net.clone();
            let reading = read_packets(Arc::downgrade(&switch), net, from, packets);
            task::spawn(switch.gone.clone().run_until_cancelled_owned(reading));
        }
        Ok(switch)
    }

    pub(crate) fn network(&self, of: usize) -> &PrivateNetwork {
        &self.members[of].network
    }

    /// Returns where a service listens for TCP, also on its loopback address.
    pub(crate) fn listeners(&self, of: usize) -> Vec<SocketAddr> {
        let sockets = self.members[of].table.listening().unwrap_or_default();
        sockets.iter().map(|socket| socket.local).collect()
    }

    /// Returns the address at which a service takes connections to `port`.
    pub(crate) fn backend(&self, of: usize, port: u16) -> Option<SocketAddr> {
        self.members[of].backend(self.address(of, port))
    }

    fn address(&self, of: usize, port: u16) -> SocketAddr {
        (self.members[of].service.addresses[0], port).into()
    }

    pub(crate) async fn open(&self, to: usize) {
        self.members[to].reception.lock().await.is_open = true;
    }

    /// Resets the connections to a service, and refuses new ones.
    pub(crate) async fn close(&self, to: usize) {
        let mut reception = self.members[to].reception.lock().await;
        reception.is_open = false;
        join_all(reception.fronts.values().map(|(front, _)| front.close())).await;
    }

    /// Puts a port of the machine in front of the port `inner` of a service. The faults of clients apply.
    pub(crate) fn publish(&self, to: usize, outer: ReservedPort, inner: u16) -> io::Result<Front> {
        self.front(
            Sender::Client,
            self.gateway,
            to,
            outer,
            self.address(to, inner),
        )
    }

    /// Like [`publish`](Switch::publish), but no fault applies. The caller leads the front to its port.
    pub(crate) fn observe(&self, to: usize, outer: ReservedPort) -> io::Result<Front> {
        // No link leads from a node to itself.
        let itself = Sender::Node(self.members[to].service.id.clone());
        self.front(itself, self.gateway, to, outer, self.address(to, 0))
    }

    fn front(
        &self,
        sender: Sender,
        source: Ipv4Addr,
        to: usize,
        port: ReservedPort,
        backend: SocketAddr,
    ) -> io::Result<Front> {
        let Member {
            service, network, ..
        } = &self.members[to];
        let dialer = Dialer {
            network: network.clone(),
            source,
        };
        let front = self.proxy.front(
            Senders::One(sender),
            &service.id,
            port,
            backend,
            Postgres::Unread,
        )?;
        Ok(front.through(dialer))
    }

    /// Returns the service and its port that a connection to `dialled` is meant for.
    fn receiver(&self, dialled: SocketAddrV4) -> Option<(usize, SocketAddr)> {
        let mut services = self.members.iter().map(|it| &it.service).enumerate();
        services.find_map(|(to, service)| {
            if *dialled.ip() != self.gateway {
                return service
                    .addresses
                    .contains(dialled.ip())
                    .then_some((to, dialled.into()));
            }
            let mut publications = service.publications.iter();
            let published = publications.find(|port| port.outer == dialled.port())?;
            Some((to, self.address(to, published.inner)))
        })
    }

    /// Whether a cut keeps this SYN from its receiver, or the answer from its sender.
    fn is_cut(&self, from: usize, syn: &Packet) -> bool {
        let Some((to, _)) = self.receiver(syn.destination()) else {
            return false;
        };
        let sender = &self.members[from].service;
        let receiver = &self.members[to].service;
        if from == to {
            return false;
        }

        let net = &self.proxy.net;
        // The checks of `grade` cut one direction to lose the answers to requests that arrive.
        let stops_answer =
            net.is_cut(&receiver.id, &sender.id) && !self.proxy.carries_only_messages();
        net.is_cut(&sender.id, &receiver.id) || stops_answer
    }

    fn are_nodes(&self, from: usize, to: usize) -> bool {
        self.members[from].service.is_node && self.members[to].service.is_node
    }

    async fn take_syn(&self, from: usize, syn: Packet, waiting: &mut WaitingSyns) {
        if self.is_cut(from, &syn) {
            let receiver = self.receiver(syn.destination());
            if receiver.is_some_and(|(to, _)| self.are_nodes(from, to)) {
                self.proxy.net.count_dropped_syn();
            }
            return waiting.keep(syn);
        }

        let _ = self.answer(from, syn).await;
    }

    /// After an error the SYN is lost, and its sender repeats it.
    async fn answer(&self, from: usize, syn: Packet) -> io::Result<()> {
        let (sender, dialled) = (&self.members[from], syn.destination());
        let Some((to, address)) = self.receiver(dialled) else {
            return sender.deliver(&syn.refusal());
        };
        let mut reception = self.members[to].reception.lock().await;
        let Some(backend) = self.members[to]
            .backend(address)
            .filter(|_| reception.is_open)
        else {
            return sender.deliver(&syn.refusal());
        };
        if sender.service.is_node != self.members[to].service.is_node {
            self.proxy.net.carried().note_service();
        }
        let (key, fronts) = ((from, dialled), &mut reception.fronts);
        let port =
            async || ReservedPort::of(sender.network.socket(Kind::Listener).await?, dialled.into());
        match fronts.get_mut(&key) {
            Some((front, used)) => {
                *used = Instant::now();
                front.lead_to(backend);
                front.open_on(port()).await?;
            }
            None => {
                fronts.retain(|_, (front, used)| used.elapsed() < IDLE_TIME || front.is_in_use());
                let Service { id, addresses, .. } = &sender.service;
                let node = Sender::Node(id.clone());
                let source = if *dialled.ip() == self.gateway {
                    self.gateway
                } else {
                    addresses[0]
                };
                let front = self.front(node, source, to, port().await?, backend)?;
                front.open().await?;
                fronts.insert(key, (front, Instant::now()));
            }
        }
        sender
            .outward
            .send_to(&syn.admitted().bytes, &dialled.into())
            .map(drop)
    }

    fn forward(self: &Arc<Self>, from: usize, packet: Packet) {
        let address = *packet.destination().ip();
        let has_address = |to: &usize| self.members[*to].service.addresses.contains(&address);
        let receiver = (0..self.members.len()).find(has_address);
        let is_broadcast =
            receiver.is_none() && address.octets()[3] == 255 && !address.is_multicast();
        if receiver.is_none()
            && (packet.protocol() != UDP || !(is_broadcast || address.is_multicast()))
        {
            return;
        }
        let packet = packet.forwarded(is_broadcast);
        for to in
            (0..self.members.len()).filter(|to| *to != from && receiver.is_none_or(|it| it == *to))
        {
            self.carry(from, to, &packet);
        }
    }

    fn carry(self: &Arc<Self>, from: usize, to: usize, packet: &Packet) {
        let (sender, receiver, net) = (&self.members[from], &self.members[to], &self.proxy.net);
        if self.are_nodes(from, to) && packet.protocol() == UDP {
            // Like a stream, datagrams show that the nodes use a protocol that we do not read.
            sender.first_datagram.call_once(|| net.count_stream());
            net.count(false);
            net.carried()
                .note(Some(&receiver.service.id), &packet.bytes);
        }
        if sender.service.is_node != receiver.service.is_node && packet.protocol() == UDP {
            net.carried().note_service();
        }
        let (ends, topic) = (
            [&sender.service.id, &receiver.service.id],
            Topic::of_class(None),
        );
        if net.is_clear(ends[0], ends[1]) {
            return drop(receiver.deliver(packet));
        }
        let transmission = net.transmit(ends[0], ends[1], topic, packet.bytes.len());
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = transmission.delivery
        else {
            return;
        };
        let cost = (packet.bytes.len() + 1024) as u32;
        let (Ok(room), Ok(held)) = (
            self.room.clone().try_acquire_many_owned(cost),
            net.catch(ends, topic, Cargo::Bytes),
        ) else {
            return;
        };
        let (switch, packet) = (Arc::downgrade(self), packet.clone());
        let deliver = move || {
            switch
                .upgrade()
                .is_some_and(|it| it.members[to].deliver(&packet).is_ok())
        };
        task::spawn(self.gone.clone().run_until_cancelled_owned(async move {
            let _room = room;
            tokio::time::sleep(transmission.queue_time + delay).await;
            if let Some(held) = &held {
                held.released().await;
            }
            let is_heard = deliver();
            held.into_iter().for_each(|held| held.arrive(is_heard));
            if let Some(later) = duplicate_after {
                tokio::time::sleep(later).await;
                deliver();
            }
        }));
    }
}

impl Member {
    /// Docker would not reach a program that listens only on 127.0.0.1, but programs for a shared network do that.
    fn backend(&self, address: SocketAddr) -> Option<SocketAddr> {
        let local = (Ipv4Addr::LOCALHOST, address.port()).into();
        [address, local]
            .into_iter()
            .find(|it| self.table.has_listener(*it))
    }

    /// The address only chooses the route. The packet keeps its own.
    fn deliver(&self, packet: &Packet) -> io::Result<()> {
        let route = SocketAddrV4::new(self.service.addresses[0], 0);
        self.inward.send_to(&packet.bytes, &route.into()).map(drop)
    }
}

async fn read_packets(
    switch: Weak<Switch>,
    net: Network,
    from: usize,
    packets: UdpSocket,
) -> Option<()> {
    let mut buffer = vec![0; 1 << 16];
    let mut waiting = WaitingSyns::default();
    let mut known_faults = net.fault_version();

    loop {
        tokio::select! {
            biased;
            () = net.until(|| net.fault_version() != known_faults), if !waiting.is_empty() => {
                known_faults = net.fault_version();
                let switch = switch.upgrade()?;
                for syn in waiting.take_all() {
                    switch.take_syn(from, syn, &mut waiting).await;
                }
            }
            length = packets.recv(&mut buffer) => {
                let switch = switch.upgrade()?;
                match Packet::read(&buffer[..length.ok()?]) {
                    Some(syn) if syn.protocol() == TCP => {
                        switch.take_syn(from, syn, &mut waiting).await;
                    }
                    Some(datagram) if [UDP, ICMP].contains(&datagram.protocol()) => {
                        switch.forward(from, datagram);
                    }
                    _ => {}
                }
            }
        }
    }
}
