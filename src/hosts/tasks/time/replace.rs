//! Replaces a cluster by a new one with the same options, for a replay.
//!
//! The new cluster gets the ports and the nonce, so the state file stays true. The old one reports no `Stopping`,
//! because that would end `watch` and `logs -f`.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::base::types::NodeId;
use crate::hosts::cluster::boot::ClusterOptions;
use crate::hosts::cluster::sockets::{ReservedPort, port_taken};
use crate::hosts::tasks::Cluster;
use crate::hosts::tasks::slot::{Slot, SlotState};
use crate::model::host::HostError;
use crate::model::recording::Recorder;

/// What a cluster inherits from the one that it replaces.
pub(in crate::hosts::tasks) struct Predecessor {
    pub(in crate::hosts::tasks) nonce: String,
    pub(in crate::hosts::tasks) ports: BTreeMap<NodeId, (ReservedPort, SocketAddr)>,
}

impl Cluster {
    /// After an error, no node runs any more.
    pub(in crate::hosts::tasks) async fn replace(&self) -> Result<Arc<Cluster>, HostError> {
        // Going back stops a time that runs. A judge such as `chaos` learns that from the count, and gives no verdict.
        let has_time_run = !self.core.net.journal().is_kept();
        let own_stops = if has_time_run { self.time().stops() } else { 0 };

        let mut ports = BTreeMap::new();
        for (id, slot) in self.slots() {
            let _fast_disk = self.suspend_slow_disk(&id);
            let port = vacate(&id, &slot).await?;
            ports.insert(id, (port, slot.address));
        }
        self.time().clear();
        self.core.net.journal().retire();

        let predecessor = Predecessor {
            nonce: self.info.nonce.clone(),
            ports,
        };
        let options = ClusterOptions {
            recorder: self.core.recorder.as_ref().map(Recorder::start_another),
            replays: self.options().replays + 1,
            earlier_stops: self.options().earlier_stops + own_stops,
            ..self.options().clone()
        };

        let booted = Cluster::boot_after(Some(predecessor), options).await;
        booted.map_err(|error| cannot_start(&NodeId::nth(1), io::Error::other(error)))
    }
}

/// Ends the node, and returns its port.
async fn vacate(id: &NodeId, slot: &Slot) -> Result<ReservedPort, HostError> {
    let state = std::mem::replace(&mut *slot.state.lock().await, SlotState::Gone);

    match state {
        SlotState::Running(node) => drop(node.kill().await),
        SlotState::Killed(_, Some(port)) => return Ok(port),
        SlotState::Killed(_, None) => {}
        SlotState::Gone => return Err(HostError::Stopping),
    }

    let port = ReservedPort::rebind(slot.address).await;
    port.map_err(|error| cannot_start(id, port_taken(slot.address.port(), error)))
}

fn cannot_start(node: &NodeId, source: io::Error) -> HostError {
    HostError::System {
        node: node.clone(),
        what: "cannot start again",
        source,
    }
}
