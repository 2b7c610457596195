//! Chooses the address under which a node knows itself and each other node.
//!
//! | the settings name the node's own address | it knows itself by | it knows another node by |
//! |---|---|---|
//! | in no way, or in a list in which only the port tells which entry it is | its private port | their link |
//! | in a list | its shared front | their link |
//! | by itself (`SELF_URL`), in every service | its shared front | that node's shared front |
//!
//! In the last row all nodes use one address for a node, as in Docker, so they can pass it on and compare it. A shared
//! front needs a system that identifies senders. A program that binds its own address cannot have one: the first start
//! shows that, and the program starts again as in the first row.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::external::processes::EngineSpec;
use crate::external::processes::layout::{link_port, loopback};
use crate::external::processes::node::NodeProcesses;
use crate::external::programs::Rewritten;
use crate::external::proxy::Proxy;

impl EngineSpec {
    /// Whether the node needs a front for its own address. That front has the name of a link from the node to itself.
    pub(in crate::external::processes) fn has_shared_front(&self, position: usize) -> bool {
        let Some(node) = self.rewritten_nodes().get(position).copied() else {
            return false;
        };
        Proxy::identifies_senders()
            && (node.names_alone(position) || node.reaches(position) && !node.has_unique_port)
    }

    fn shares_addresses(&self) -> bool {
        let mut nodes = self.rewritten_nodes().into_iter().enumerate();
        nodes.all(|(position, node)| node.names_alone(position))
    }
}

impl NodeProcesses {
    /// This file exists if the program binds its own address. It outlives a wipe, as the program does.
    pub(super) fn binding_mark(&self) -> PathBuf {
        self.directory().with_extension("binds")
    }

    /// Returns the port of the shared front of the node at `position`, if this node may use it.
    pub(in crate::external::processes) fn shared_front(&self, position: usize) -> Option<u16> {
        let pair = self.environment.layout.nodes[position].get(&link_port(position))?;
        let is_wanted = position == self.position || self.environment.spec.shares_addresses();
        (is_wanted && !self.binding_mark().exists()).then_some(pair.front)
    }

    /// Whether an address of this node becomes one text in its `own` settings, and another one for its peers.
    pub(super) fn has_two_addresses(&self, own: &Rewritten) -> bool {
        let spec = &self.environment.spec;
        let mut nodes = spec.rewritten_nodes();
        nodes.retain(|node| node.reaches(self.position));

        let is_named_by_both = own.reaches(self.position) && nodes.len() > 1;
        let is_same = spec.shares_addresses() && self.shared_front(self.position).is_some();
        let binds = |port: &u16| self.further_mark(*port).exists();
        is_named_by_both && !is_same || own.further_ports.keys().any(binds)
    }

    /// `port` is the private port of this node.
    pub(super) fn address_of(&self, to: usize, port: u16) -> SocketAddr {
        loopback(match self.shared_front(to) {
            Some(front) => front,
            None if to == self.position => port,
            None => self.environment.layout.nodes[to][&link_port(self.position)].front,
        })
    }

    /// Tells the proxy the ports that only this node should use.
    pub(super) fn declare_ports(&self, private: u16) {
        let others = self.environment.layout.nodes.iter().enumerate();
        let links = others
            .filter(|(to, _)| *to != self.position)
            .map(|(_, ports)| ports[&link_port(self.position)].front);
        let spec = &self.environment.spec;
        let may_call_itself = !spec.has_shared_front(self.position)
            && spec
                .rewritten_nodes()
                .get(self.position)
                .is_some_and(|node| node.reaches(self.position));
        let leaks = &self.environment.proxy.leaks;
        leaks.declare(&self.id, private, may_call_itself, links);
    }
}
