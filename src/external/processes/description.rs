//! Describes a cluster of processes for the control API.

use crate::base::types::Mode;
use crate::external::processes::layout::loopback;
use crate::external::processes::node::Environment;
use crate::external::processes::recipe::CLIENT_PORT;
use crate::hosts::cluster::{ClusterOptions, boot};
use crate::model::wire::control::{ClusterInfo, ModeInfo, NodeAddress};
use crate::model::wire::store::{Promise, StoreInfo};

fn url(environment: &Environment, position: usize, port: &str) -> String {
    let front = environment.layout.nodes[position][port].front;
    let url = environment
        .spec
        .recipe
        .url(port, &loopback(front).to_string());
    url.expect("loading the recipe has checked its templates")
}

pub(super) fn cluster_info(
    environment: &Environment,
    options: &ClusterOptions,
    nonce: u64,
) -> ClusterInfo {
    let (recipe, layout) = (&environment.spec.recipe, &environment.layout);
    let promise = recipe.promise();
    // Readers of `/api/info` require a mode.
    let nearest = if promise.linearizable {
        Mode::RAFT
    } else {
        Mode::default()
    };
    let address = |position| NodeAddress {
        id: environment.spec.id(position),
        url: url(environment, position, CLIENT_PORT),
    };
    ClusterInfo {
        mode: ModeInfo {
            promise: promise.text,
            ..ModeInfo::of(nearest)
        },
        storage: layout.root.display().to_string(),
        election_timeout_ms: recipe.timers().failover_ms,
        nodes: (0..layout.nodes.len()).map(address).collect(),
        ..boot::info(options, nonce)
    }
}

pub(super) fn store_info(environment: &Environment, has_client: bool) -> StoreInfo {
    let recipe = &environment.spec.recipe;
    let addresses = |position| {
        let shown = recipe
            .show_ports
            .iter()
            .map(|port| (port.clone(), url(environment, position, port)));
        (environment.spec.id(position), shown.collect())
    };
    let positions = 0..environment.layout.nodes.len();
    let mut store = StoreInfo {
        addresses: positions.map(addresses).collect(),
        ..environment.spec.store()
    };
    // The programs have turned out to lack the chapter's status.
    if !has_client && store.capabilities.client.take().is_some() {
        store.promise = Promise {
            text: "its routes are unknown".to_owned(),
            ..Promise::default()
        };
    }
    store
}
