//! What a multi-leader cluster offers and promises.

use std::time::Duration;

use crate::hosts::sites::node_id;
use crate::model::wire::store::{Capabilities, LinkControl, Promise, StoreInfo, Timers};
use crate::replica::multi_leader::{Conflicts, Topology};
use crate::stores::sites::capabilities;

/// `failover` is the time after which a silent node counts as dead.
pub(crate) fn store_info(topology: Topology, failover: Duration) -> StoreInfo {
    let failover_ms = failover.as_millis() as u64;
    let conflicts = match topology.conflicts {
        Conflicts::LastWriteWins => {
            "last-write-wins keeps the concurrent write with the latest timestamp, and the others are lost"
        }
        Conflicts::Siblings => {
            "concurrent writes to a key are kept as siblings until a write that has seen them replaces them"
        }
    };
    StoreInfo {
        engine: topology.to_string(),
        capabilities: Capabilities {
            client: Some(capabilities()),
            links: LinkControl::Messages,
            in_process: true,
            ..Capabilities::default()
        },
        promise: Promise {
            converges: true,
            siblings: topology.conflicts == Conflicts::Siblings,
            text: format!(
                "every site accepts writes, and all nodes converge; {conflicts}; a wiped disk loses its unreplicated writes"
            ),
            ..Promise::default()
        },
        timers: Timers {
            failover_ms,
            settle_ms: (10 * failover_ms).max(30_000),
        },
        sites: topology
            .sites()
            .map(|site| site.map(node_id).collect())
            .collect(),
        ..StoreInfo::default()
    }
}
