//! Finds the ways to a user's server that avoid the proxy. A request that takes one meets no fault.
//!
//! A variable only shows that such a way exists. On Linux, the table of sockets also shows whether a program has taken
//! one over TCP, even from an address in its code. The table lists a closed connection for a minute, but not its
//! process.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::address::Address;
use super::ways::Way;
use super::written::{Form, Written};
use super::{Environment, Names, Servers, names};
use crate::base::own_connections;
use crate::os::sockets::{self, LISTENING};

impl Servers {
    /// Returns the variables besides those `named` by `--env` that lead to one of the servers.
    pub(crate) fn bypassing_variables(
        &self,
        named: &[String],
        environment: &Environment,
    ) -> Vec<Names> {
        // A URL that a file builds from a named variable follows it to the proxy. With 0 there, it matches no server.
        let replaced = Vec::from_iter(named.iter().map(|name| (name.clone(), "0".to_owned())));
        let mut environment = environment.clone();
        environment.added = environment.added_with(&replaced);

        let mut found = Vec::new();
        for way in Way::all(&environment) {
            let way = with_default_port(way, &environment);
            let names = way.names();
            let is_named = named.iter().any(|name| names.contains(name));

            if !is_named && self.is_behind(&way) && !found.contains(&names) {
                found.push(names);
            }
        }
        found
    }

    fn is_behind(&self, way: &Way) -> bool {
        let mut servers = self.all.iter();
        servers.any(|server| {
            let mut addresses = way.addresses().iter();
            addresses.any(|written| may_lead_to(written, &server.address))
        })
    }
}

/// Pairs a host such as `REDIS_HOST` with the variable for its port, even if that is not set.
fn with_default_port(way: Way, environment: &Environment) -> Way {
    if let Names::Whole(host) = way.names()
        && way.is_without_port()
        && let Some(port) = names::partner(&host)
    {
        return Way::of(Names::pair(&host, &port), environment);
    }
    way
}

fn may_lead_to(written: &Written, server: &Address) -> bool {
    // The path of a Unix socket does not tell its server, so any local one of that protocol may be behind it.
    if written.form == Form::Socket {
        return server.is_loopback() && written.protocol == server.protocol();
    }

    let own = Written::bare(&server.host, Some(server.port), server.protocol()).servers();
    written.servers().iter().any(|other| own.contains(other))
}

/// Counts the connections that reach the servers during a run, and are not those of the proxy.
pub(crate) struct DirectConnections {
    /// The address of each server, with the ports of the clients that it had before the run.
    earlier: Vec<(SocketAddr, BTreeSet<u16>)>,
}

impl DirectConnections {
    pub(crate) fn watch(servers: &Servers) -> DirectConnections {
        let mut earlier = Vec::new();
        for server in servers
            .all
            .iter()
            .filter_map(|server| server.known_backend())
        {
            own_connections::watch(server.port());
            earlier.push((server, ports_of_clients(server)));
        }
        DirectConnections { earlier }
    }

    pub(crate) fn count(self) -> usize {
        let mut count = 0;
        for (server, earlier) in self.earlier {
            let new = &ports_of_clients(server) - &earlier;
            count += own_connections::strangers(server.port(), Vec::from_iter(new)).len();
        }
        count
    }
}

/// Returns no port on a system that does not list its sockets.
fn ports_of_clients(server: SocketAddr) -> BTreeSet<u16> {
    // `localhost` may be 127.0.0.1 to one client, and ::1 to another.
    let is_server = |end: SocketAddr| {
        let are_local = end.ip().is_loopback() && server.ip().is_loopback();
        end.port() == server.port() && (are_local || end.ip() == server.ip())
    };

    // Of a closed connection, only the end that closed first remains.
    let mut ports = BTreeSet::new();
    for socket in sockets::in_any_state().unwrap_or_default() {
        if is_server(socket.remote) {
            ports.insert(socket.local.port());
        } else if is_server(socket.local) && socket.state != LISTENING {
            ports.insert(socket.remote.port());
        }
    }
    ports
}
