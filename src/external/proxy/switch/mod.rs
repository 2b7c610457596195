//! Connects services that each have a private network. Nothing passes between them in any other way.
//!
//! The switch reads the packets that each service sends. `connections` answers each SYN, and then a front carries that
//! connection as any link does. `datagrams` passes on UDP and ICMP, which need no front.
//!
//! A service is known here by its position in the list of all services. `from` and `to` are such positions.

mod connections;
mod datagrams;
mod packet;
mod waiting;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, Once, Weak};

use socket2::Socket;
use tokio::net::UdpSocket;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::front::Dialer;
use super::sender::Sender;
use super::{Front, Postgres, Proxy, Senders};
use crate::base::task;
use crate::base::types::NodeId;
use crate::external::namespaces::{Kind, PrivateNetwork};
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::wire::services::PublishedPort;
use crate::os::sockets::Table;
use connections::Reception;
use packet::{ICMP, Packet, TCP, UDP};
use waiting::WaitingSyns;

/// The most bytes of datagrams that wait for their delay. Further ones are lost.
const DELAYED_BYTES: usize = 64 << 20;
const LARGEST_PACKET: usize = 1 << 16;

/// A service as the switch sees it: its name, its addresses and its published ports.
pub(crate) struct Endpoint {
    pub(crate) id: NodeId,
    /// The traffic of any other service is no replication.
    pub(crate) is_node: bool,
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// In Docker, a service reaches these through the gateway.
    pub(crate) publications: Vec<PublishedPort>,
}

/// A service with its network, and our sockets in that.
struct Member {
    service: Endpoint,
    network: Arc<PrivateNetwork>,
    /// Sends packets to the service.
    inward: Socket,
    /// Sends packets as if the service had.
    outward: Socket,
    table: Table,
    reception: Mutex<Reception>,
    first_datagram: Once,
}

/// Dropping it ends all traffic between the services.
pub(crate) struct Switch {
    proxy: Arc<Proxy>,
    members: Vec<Member>,
    /// The address from which clients come.
    gateway: Ipv4Addr,
    /// Has a permit for each byte that delayed datagrams may take.
    room: Arc<Semaphore>,
    /// Ends the tasks of the switch.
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
        services: Vec<Endpoint>,
        gateway: Ipv4Addr,
    ) -> io::Result<Arc<Switch>> {
        let beside = services.iter().filter(|service| !service.is_node);
        proxy.set_beside(beside.map(|service| service.id.clone()).collect());

        let addresses = Vec::from_iter(services.iter().map(|service| service.addresses.clone()));
        let creating = task::run_blocking(move || PrivateNetwork::create(&addresses));
        let networks = creating
            .await?
            .map_err(|why| io::Error::other(format!("{why:#}")))?;

        let mut members = Vec::new();
        let mut sources = Vec::new();
        for (service, network) in services.into_iter().zip(networks) {
            // This socket reads IP packets, but `UdpSocket` can read any socket of datagrams.
            let packets = network.socket(Kind::Packets).await?;
            sources.push(UdpSocket::from_std(packets.into())?);
            members.push(Member::new(service, network).await?);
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
        self.members[to].reception.lock().await.open();
    }

    /// Resets the connections to a service, and refuses new ones.
    pub(crate) async fn close(&self, to: usize) {
        self.members[to].reception.lock().await.close().await;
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

    fn are_nodes(&self, from: usize, to: usize) -> bool {
        self.members[from].service.is_node && self.members[to].service.is_node
    }
}

impl Member {
    async fn new(service: Endpoint, network: Arc<PrivateNetwork>) -> io::Result<Member> {
        debug!(service = %service.id, addresses = ?service.addresses, "a service has its network");

        Ok(Member {
            service,
            inward: network.socket(Kind::Inward).await?,
            outward: network.socket(Kind::Outward).await?,
            table: Table::new(network.socket(Kind::Table).await?),
            network,
            reception: Mutex::default(),
            first_datagram: Once::new(),
        })
    }

    /// Returns where the service listens for connections to `address`. Docker would not reach a program that listens
    /// only on 127.0.0.1, but programs for a shared network do that.
    fn backend(&self, address: SocketAddr) -> Option<SocketAddr> {
        let local = (Ipv4Addr::LOCALHOST, address.port()).into();
        let mut candidates = [address, local].into_iter();
        candidates.find(|candidate| self.table.has_listener(*candidate))
    }

    /// The address only chooses the route. The packet keeps its own.
    fn deliver(&self, packet: &Packet) -> io::Result<()> {
        let route = SocketAddrV4::new(self.service.addresses[0], 0);
        self.inward.send_to(&packet.bytes, &route.into())?;
        Ok(())
    }
}

/// Handles all packets of the service `from`. The result is `None` once the switch or the network is gone.
async fn read_packets(
    switch: Weak<Switch>,
    net: Network,
    from: usize,
    packets: UdpSocket,
) -> Option<()> {
    let mut buffer = vec![0; LARGEST_PACKET];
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
                let length = length.inspect_err(|error| debug!(from, "cannot read packets: {error}")).ok()?;

                match Packet::read(&buffer[..length]) {
                    Some(syn) if syn.protocol() == TCP => {
                        switch.take_syn(from, syn, &mut waiting).await;
                    }
                    Some(datagram) if [UDP, ICMP].contains(&datagram.protocol()) => {
                        switch.forward(from, datagram);
                    }
                    _ => debug!(from, "a fragment, or a packet of another protocol, is dropped"),
                }
            }
        }
    }
}
