//! What every cluster has, whatever runs its nodes: faults, events, links and the recorder.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

use tokio::time::sleep;

use crate::base::event::Event;
use crate::base::rng::Rng;
use crate::base::shell::{self, CommandLine};
use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::hosts::cluster::events::EventLog;
use crate::hosts::cluster::faults::FaultRegistry;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::net::Network;
use crate::model::host::HostError;
use crate::model::recording::{Recorder, Timestamp};

pub(crate) struct ClusterCore {
    name: String,
    /// The host owns this value. Tasks that outlive a call, such as the end of a fault, must keep neither alive.
    pub(super) host: Weak<dyn NodeHost>,
    pub(crate) events: Arc<EventLog>,
    pub(crate) net: Network,
    pub(crate) recorder: Option<Recorder>,
    pub(in crate::hosts) fault_registry: FaultRegistry,
    seeds: Mutex<Rng>,
    /// How many kills were injected as faults.
    pub(super) injected_kills: AtomicU64,
}

impl ClusterCore {
    pub(crate) fn new(
        name: &str,
        host: Weak<dyn NodeHost>,
        recorder: Option<Recorder>,
        seeds: Rng,
    ) -> Arc<ClusterCore> {
        ClusterCore::on_network(Network::default(), name, host, recorder, seeds)
    }

    /// For a host whose proxy already uses `net`.
    pub(crate) fn on_network(
        net: Network,
        name: &str,
        host: Weak<dyn NodeHost>,
        recorder: Option<Recorder>,
        seeds: Rng,
    ) -> Arc<ClusterCore> {
        net.time().record_into(recorder.clone());

        let events = EventLog::new(recorder.clone());
        events.acknowledged().begin_run();

        Arc::new(ClusterCore {
            name: name.to_owned(),
            host,
            events: Arc::new(events),
            net,
            recorder,
            fault_registry: FaultRegistry::default(),
            seeds: Mutex::new(seeds),
            injected_kills: AtomicU64::new(0),
        })
    }

    pub(crate) fn host(&self) -> Result<Arc<dyn NodeHost>, HostError> {
        self.host.upgrade().ok_or(HostError::Stopping)
    }

    /// Returns all node ids in order.
    pub(crate) fn ids(&self) -> Vec<NodeId> {
        let nodes = self
            .host()
            .map(|host| host.info().nodes)
            .unwrap_or_default();
        nodes.into_iter().map(|node| node.id).collect()
    }

    pub(crate) fn report(&self, node: Option<NodeId>, event: Event) {
        self.events.add(node, event);
    }

    pub(crate) fn timestamp(&self) -> Option<Timestamp> {
        self.recorder.as_ref().map(Recorder::timestamp)
    }

    /// Waits until the ports have recorded the operations that have ended by now. The port of a paused node cannot.
    pub(crate) async fn await_responses(&self) {
        let Some(recorder) = &self.recorder else {
            return;
        };

        let now = recorder.timestamp();
        while recorder
            .ports_behind(now)
            .iter()
            .any(|node| !self.is_paused(node))
        {
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Begins a command that reaches this cluster.
    pub(crate) fn command(&self, name: &str) -> CommandLine {
        CommandLine::new(name).in_cluster(shell::unless_default(&self.name))
    }

    pub(crate) fn node_is_dead(&self, id: &NodeId) -> HostError {
        let revive = self.command("revive").operand(id);
        HostError::Refused(format!("{id} is not running; first type: {revive}"))
    }

    pub(crate) fn seeds(&self) -> MutexGuard<'_, Rng> {
        self.seeds.lock()
    }
}
