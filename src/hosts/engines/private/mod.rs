//! Runs the services of a Compose file in private networks, with nothing rewritten.
//!
//! This module makes the networks. `container` prepares the files and the command of a service. `node` starts that, and
//! finds its port for clients. `ending` names the cause if it fails.

mod container;
mod ending;
mod node;

use std::net::SocketAddr;
use std::sync::Arc;

use super::{EngineSpec, StartError};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::proxy::{Proxy, Service, Switch};
use crate::hosts::student::{Isolation, Part, StudentNode, Text};

pub(super) use node::PortSearch;

pub(super) const START_HINT: &str = "a node must keep running, and serve its clients over TCP (without HTTP: cluster up --compose . --contract none); \
    if it expects cluster to set PORT, NODE_ID or DATA_DIR, set them in the Compose file";

pub(super) struct Private {
    pub(super) switch: Arc<Switch>,
    /// A judge opens only a free port for each node.
    opens_all_ports: bool,
}

fn isolation(service: &StudentNode) -> &Isolation {
    (service.isolation.as_ref()).expect("all services of a project have one kind of network")
}

fn text(parts: &Text) -> &str {
    match parts.as_slice() {
        [Part::Literal(text)] => text,
        _ => unreachable!("a private network rewrites nothing"),
    }
}

impl Private {
    /// Returns `None` unless `spec` asks for private networks.
    pub(super) async fn start(
        spec: &EngineSpec,
        options: &ClusterOptions,
        proxy: &Arc<Proxy>,
    ) -> Result<Option<Private>, StartError> {
        if !spec.is_private() {
            return Ok(None);
        }

        let services = spec.services();
        let nodes = services.len() - spec.beside.len();
        let member = |(position, service): (usize, &StudentNode)| Service {
            id: service.id.clone(),
            is_node: position < nodes,
            addresses: isolation(service).addresses.clone(),
            publications: service.settings.publications.clone(),
        };
        let members = services.iter().enumerate().map(member).collect();

        let switch = Switch::start(proxy.clone(), members, isolation(&services[0]).gateway).await;
        Ok(Some(Private {
            switch: switch.map_err(|error| StartError::no_namespaces(&error.to_string()))?,
            opens_all_ports: options.port != 0,
        }))
    }

    /// Returns where others can connect to a service, with the addresses that Docker would reach first.
    fn backends(&self, position: usize) -> Vec<SocketAddr> {
        let listeners = self.switch.listeners(position).into_iter();
        let mut all =
            Vec::from_iter(listeners.filter_map(|it| self.switch.backend(position, it.port())));
        all.sort_by_key(|it| (it.ip().is_loopback(), it.port()));
        all
    }
}
