//! Runs the services of a Compose file in private networks, with nothing rewritten.
//!
//! This module makes the networks. `container` prepares the files and the command of a service. `node` starts that, and
//! finds its port for clients. `ending` names the cause if it fails.

mod container;
mod ending;
mod node;

use std::net::SocketAddr;
use std::sync::Arc;

use super::EngineSpec;
use super::node::Environment;
use crate::external::programs::{Isolation, Program};
use crate::external::proxy::{Endpoint, Proxy, Switch};
use crate::hosts::cluster::{ClusterOptions, StartError};

pub(super) use node::PortSearch;

pub(super) const START_HINT: &str = "a node must keep running, and serve its clients over TCP (without HTTP: cluster up --compose . --contract none); \
    if it expects cluster to set PORT, NODE_ID or DATA_DIR, set them in the Compose file";

/// The private networks of a cluster.
#[derive(Clone)]
pub(super) struct Private {
    pub(super) switch: Arc<Switch>,
    /// A judge opens only one free port for each node, and not the ports that the file publishes.
    opens_all_ports: bool,
}

/// One service with its private network. A caller that has this value knows that the network is not shared.
pub(super) struct Isolated {
    networks: Private,
    program: Arc<Program>,
    isolation: Isolation,
}

impl Environment {
    /// Returns `None` unless the cluster has private networks.
    pub(super) fn isolated(&self, position: usize) -> Option<Isolated> {
        let networks = self.private.clone()?;
        let program = self.services.description(position);
        let isolation = program.isolation()?.clone();

        Some(Isolated {
            networks,
            program,
            isolation,
        })
    }
}

impl Private {
    /// Returns `None` unless `spec` asks for private networks.
    pub(super) async fn start(
        spec: &EngineSpec,
        options: &ClusterOptions,
        proxy: &Arc<Proxy>,
    ) -> Result<Option<Private>, StartError> {
        let programs = spec.services();
        let Some(first) = programs.first().and_then(Program::isolation) else {
            return Ok(None);
        };

        let node_count = programs.len() - spec.beside.len();
        let member = |(position, program): (usize, &Program)| {
            Some(Endpoint {
                id: program.id.clone(),
                is_node: position < node_count,
                addresses: program.isolation()?.addresses.clone(),
                publications: program.settings.publications.clone(),
            })
        };
        let members = programs.iter().enumerate().filter_map(member).collect();

        let switch = Switch::start(proxy.clone(), members, first.gateway).await;
        Ok(Some(Private {
            switch: switch.map_err(|error| StartError::no_namespaces(&error.to_string()))?,
            opens_all_ports: options.port != 0,
        }))
    }

    /// Returns where others can connect to a service, with the addresses that Docker would reach first.
    fn backends(&self, position: usize) -> Vec<SocketAddr> {
        let listeners = self.switch.listeners(position).into_iter();
        let backend_of = |listener: SocketAddr| self.switch.backend(position, listener.port());

        let mut backends = Vec::from_iter(listeners.filter_map(backend_of));
        backends.sort_by_key(|backend| (backend.ip().is_loopback(), backend.port()));
        backends
    }
}
