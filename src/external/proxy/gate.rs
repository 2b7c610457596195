//! Fronts for one run of a command, which let a trial stop each request and each answer on its way.
//!
//! Each copy of a command gets a gate of its own, in front of the same servers. So its requests are known as its own,
//! and closing the gate cuts off only that copy.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::{Front, Postgres, Proxy, Senders};
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::requests::RequestWatch;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::wire::triggers::Protocol;

pub(crate) struct Gate {
    net: Network,
    fronts: Vec<Front>,
}

impl Gate {
    /// Takes each server with its protocol. The first one is `node-1` in the requests.
    pub(crate) async fn open(servers: &[(SocketAddr, Protocol)]) -> io::Result<Gate> {
        let net = Network::default();
        let (proxy, mut fronts) = (Proxy::new(net.clone()), Vec::new());
        for (&(server, protocol), number) in servers.iter().zip(1..) {
            let port = ReservedPort::new((Ipv4Addr::LOCALHOST, 0).into())?;
            let postgres = Postgres::of(protocol);
            let front = proxy.front(
                Senders::Clients,
                &NodeId::nth(number),
                port,
                server,
                postgres,
            )?;
            front.open().await?;
            fronts.push(front);
        }
        Ok(Gate { net, fronts })
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.fronts.iter().map(Front::address).collect()
    }

    pub(crate) fn requests(&self) -> &RequestWatch {
        self.net.requests()
    }

    /// Resets all connections. Nothing that waits in the gate arrives.
    pub(crate) async fn close(&self) {
        join_few(self.fronts.iter().map(Front::close)).await;
    }
}
