//! The node host of a cluster that someone else runs. It only watches, and passes operations on.

use std::sync::{Arc, OnceLock, Weak};

use crate::base::event::Event;
use crate::base::rng::Rng;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{Mode, NodeId};
use crate::external::monitor::Monitor;
use crate::external::processes::recipe::Recipe;
use crate::hosts::cluster::boot::random_seed;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::{BootError, ClusterOptions, boot};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::host::{Caller, DesiredState, HostError, Revived};
use crate::model::wire::control::{ClusterInfo, ModeInfo, NodeAddress};
use crate::model::wire::lost::UncheckedWrites;
use crate::model::wire::store::{Capabilities, LinkControl, StoreInfo, Timers};
use crate::model::wire::subject::StoreUnderTest;
use crate::stores::{StoreClient, StoreClients};

/// A recipe shortens the timers of its engine. Other people's clusters usually keep the defaults.
const TIMERS: Timers = Timers {
    failover_ms: 2000,
    settle_ms: 30_000,
};

pub(crate) struct AttachedHost {
    core: Arc<ClusterCore>,
    info: ClusterInfo,
    store: StoreInfo,
    monitor: OnceLock<Arc<Monitor>>,
}

impl AttachedHost {
    /// Takes the promise from `recipe`, and the name and the recorder from `options`.
    pub(crate) fn start(
        recipe: &Recipe,
        nodes: Vec<NodeAddress>,
        client: Arc<dyn StoreClient>,
        options: &ClusterOptions,
    ) -> Result<Arc<dyn NodeHost>, BootError> {
        let mut seeds = Rng::new(random_seed()?);
        let info = ClusterInfo {
            mode: ModeInfo {
                promise: recipe.promise().text,
                ..ModeInfo::of(Mode::RAFT)
            },
            storage: "the members' own directories".to_owned(),
            election_timeout_ms: TIMERS.failover_ms,
            nodes,
            ..boot::info(options, seeds.draw())
        };
        let host = Arc::new_cyclic(|host: &Weak<AttachedHost>| AttachedHost {
            core: ClusterCore::new(&options.name, host.clone(), options.recorder.clone(), seeds),
            info,
            store: store_info(recipe, &*client),
            monitor: OnceLock::new(),
        });
        let clients = StoreClients {
            observer: client.clone(),
            client,
        };
        host.monitor
            .get_or_init(|| Monitor::start(host.core.clone(), clients));
        Ok(host)
    }
}

fn store_info(recipe: &Recipe, client: &dyn StoreClient) -> StoreInfo {
    StoreInfo {
        engine: recipe.name.clone(),
        capabilities: Capabilities {
            client: Some(client.capabilities()),
            attached: true,
            links: LinkControl::None,
            ..Capabilities::default()
        },
        promise: recipe.promise(),
        timers: TIMERS,
        ..StoreInfo::default()
    }
}

/// Returns the states of nodes that someone else runs.
pub(crate) fn always_running(info: &ClusterInfo) -> Vec<DesiredState> {
    let running = |node: &NodeAddress| DesiredState {
        id: node.id.clone(),
        url: node.url.clone(),
        alive: true,
        paused: false,
        since: info.started_at.clone(),
        crash: None,
        cannot_start: None,
    };
    info.nodes.iter().map(running).collect()
}

fn not_ours<T>() -> Result<T, HostError> {
    let why = "someone else runs the nodes of an attached cluster, so cluster neither stops nor starts them";
    Err(HostError::Unsupported(why.to_owned()))
}

impl NodeHost for AttachedHost {
    fn core(&self) -> &Arc<ClusterCore> {
        &self.core
    }

    fn info(&self) -> ClusterInfo {
        self.info.clone()
    }

    fn desired_states(&self) -> Vec<DesiredState> {
        always_running(&self.info)
    }

    fn find_leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        boxed(async move { self.monitor.get()?.find_leader().await })
    }

    fn kill<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a NodeId,
        _: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, HostError>> {
        boxed(async move { not_ours() })
    }

    fn revive<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a NodeId,
        _: bool,
    ) -> BoxFuture<'a, Result<Revived, HostError>> {
        boxed(async move { not_ours() })
    }

    fn check_fault<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move { not_ours() })
    }

    fn inject_on_node<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move { not_ours() })
    }

    fn heal_on_node<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move { not_ours() })
    }

    fn transfer<'a>(
        &'a self,
        _: &'a Caller,
        to: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, HostError>> {
        boxed(async move {
            let monitor = self.monitor.get().ok_or(HostError::Stopping)?;
            monitor.transfer(to).await
        })
    }

    fn unchecked_writes(&self) -> Option<UncheckedWrites> {
        Some(self.monitor.get()?.unchecked_writes())
    }

    fn store(&self) -> StoreUnderTest {
        self.store.clone().into()
    }

    fn store_clients(&self) -> Option<StoreClients> {
        Some(self.monitor.get()?.clients())
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        boxed(async move {
            self.core.report(None, Event::Stopping);
        })
    }
}
