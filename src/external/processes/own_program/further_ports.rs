//! The ports of a node besides the one for clients, such as that of its Raft.
//!
//! If a setting has the node's own address there, the node may pass it on, so all nodes share one front. A program may
//! bind the address that it advertises. So the front stays free during the first start, and if the program takes it,
//! the program starts again and knows itself by its private port.
//!
//! Any other port has a link from each node. Its sender is then known even if a connection ends with its only message.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::external::processes::failure::{Cause, NodeFailure};
use crate::external::processes::layout::{link_port, loopback};
use crate::external::processes::node::NodeProcesses;
use crate::external::processes::template::PortPair;
use crate::external::programs::{Part, PortUse, Rewritten};

const PREFIX: &str = "port-";
/// How long after the port for clients a port for nodes may begin to listen.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the name in the layout of the front through which the node at `from` reaches `port` of the node at `to`.
pub(in crate::external::processes) fn further_port(
    nodes: &[&Rewritten],
    from: usize,
    to: usize,
    port: u16,
) -> String {
    let is_shared = nodes[to]
        .parts()
        .any(|part| *part == Part::FurtherPortOf(to, port));
    format!(
        "{PREFIX}{port}-{}",
        link_port(if is_shared { to } else { from })
    )
}

pub(in crate::external::processes) fn is_further_port(name: &str) -> bool {
    name.starts_with(PREFIX)
}

impl NodeProcesses {
    /// This file exists if the program binds the address that it advertises.
    pub(super) fn further_mark(&self, port: u16) -> PathBuf {
        self.directory().with_extension(format!("binds-{port}"))
    }

    pub(super) fn further_pair(&self, to: usize, port: u16) -> PortPair {
        let nodes = self.environment.spec.rewritten_nodes();
        self.environment.layout.nodes[to][&further_port(&nodes, self.position, to, port)]
    }

    /// Returns the port by which this node knows a further port of the node at `to`.
    pub(super) fn further_port_of(&self, to: usize, port: u16) -> u16 {
        let pair = self.further_pair(to, port);
        if to == self.position && self.further_mark(port).exists() {
            pair.private
        } else {
            pair.front
        }
    }

    /// Returns the further ports of this node's container.
    pub(super) fn further_ports(&self) -> Vec<u16> {
        let nodes = self.environment.spec.rewritten_nodes();
        let own = nodes.get(self.position).into_iter();
        own.flat_map(|node| node.further_ports.keys().copied())
            .collect()
    }

    /// Explains a program that listens on `others`, and not on `port`. Only a port that it was not given shows that it
    /// ignores `PORT`.
    pub(super) fn cause_of_other_ports(
        &self,
        port: u16,
        others: &[SocketAddr],
        waited: Duration,
    ) -> Cause {
        let further_at = |address: &SocketAddr| {
            self.further_ports().into_iter().find(|further| {
                let pair = self.further_pair(self.position, *further);
                [pair.private, pair.front].contains(&address.port())
            })
        };
        let foreign = others.iter().find(|address| further_at(address).is_none());
        let address = foreign.unwrap_or(&others[0]);
        match further_at(address) {
            Some(further) => Cause::OnlyFurtherPort {
                port,
                further,
                waited,
            },
            None => Cause::ListensElsewhere(port, *address),
        }
    }

    pub(super) fn free_further_fronts(&mut self) {
        self.fronts.retain(|name, _| !is_further_port(name));
    }

    /// Waits for the ports to which nodes connect. Returns a further port whose front the program has bound.
    pub(super) async fn find_bound_front(
        &self,
        node: &Rewritten,
    ) -> Result<Option<u16>, NodeFailure> {
        let began = Instant::now();
        for (&port, &port_use) in &node.further_ports {
            let pair = self.further_pair(self.position, port);
            loop {
                let listeners = self.environment.proxy.listeners(&self.id).await;
                let has = |wanted| listeners.iter().any(|it| it.port() == wanted);
                if has(pair.front) {
                    return Ok(Some(port));
                } else if has(pair.private) || port_use == PortUse::Unknown {
                    break;
                }
                self.check_running(Some(pair.private)).await?;
                if began.elapsed() > LISTEN_TIMEOUT {
                    let (address, others) = (loopback(pair.private), listeners);
                    let cause = Cause::IgnoresFurtherPort {
                        port,
                        address,
                        others,
                    };
                    return Err(self.program_failure(cause).await);
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(None)
    }
}
