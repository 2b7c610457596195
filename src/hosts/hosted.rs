//! Any node host as an [`Engine`], for the control server. The changes of a repeatable run enter its journal here.

use std::sync::Arc;

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::{Outcome, Unrepeatable};
use crate::hosts::tasks::cluster::Cluster;
use crate::model::engine::{Caller, DesiredState, Engine, EngineError, Revived};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::journal::Input;
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, EventRecord, LostTotals, NodeAddress};
use crate::model::wire::faults::{ActiveFault, FaultRequest, HealRequest, Healed};
use crate::model::wire::lost::LostWrites;
use crate::model::wire::messages::MessageCounts;

/// A cluster on any host. The program serves only this type, so the compiler builds the control server once.
pub(crate) struct HostedCluster(pub(crate) Arc<dyn NodeHost>);

impl HostedCluster {
    fn host(&self) -> &dyn NodeHost {
        &*self.0
    }
}

impl Cluster {
    fn host(&self) -> &dyn NodeHost {
        self
    }
}

async fn kill(
    host: &dyn NodeHost,
    caller: &Caller,
    id: &NodeId,
    disk: DiskDamage,
) -> Result<bool, EngineError> {
    let nodes = vec![id.clone().into()];
    let fault = Fault::Kill { nodes, disk };
    host.core().check_supported(&fault)?;

    let has_changed = host.kill(caller, id, disk).await?;

    let journal = host.core().net.journal();
    if let Some(why) = Unrepeatable::of_fault(&fault) {
        journal.end(why);
    } else if has_changed || disk != DiskDamage::None {
        // The disk of a dead node can still lose its unsynced data.
        journal.add(Input::Kill(id.clone(), disk), Outcome::CHANGED);
    }
    Ok(has_changed)
}

async fn revive(
    host: &dyn NodeHost,
    caller: &Caller,
    id: &NodeId,
    force_voter: bool,
) -> Result<Revived, EngineError> {
    let revived = host.revive(caller, id, force_voter).await?;

    if revived.changed {
        let node = id.clone();
        host.core()
            .net
            .journal()
            .add(Input::Revive { node, force_voter }, Outcome::CHANGED);
    }
    Ok(revived)
}

async fn heal(
    host: &dyn NodeHost,
    caller: &Caller,
    request: HealRequest,
) -> Result<Healed, EngineError> {
    let healed = host.core().heal_faults(caller, request.clone()).await?;

    let resumed = match healed.healed.as_slice() {
        [only] if request.names.is_some() && matches!(only.fault, Fault::Pause { .. }) => {
            only.affected_nodes.first().cloned()
        }
        _ => None,
    };
    if !healed.healed.is_empty() || !healed.reduced.is_empty() {
        host.core()
            .net
            .journal()
            .add(Input::Heal { request, resumed }, Outcome::CHANGED);
    }
    Ok(healed)
}

/// Implements [`Engine`] for a type with a method `host`. A blanket implementation would need a public trait.
macro_rules! engine_of_host {
    ($cluster:ty) => {
        impl Engine for $cluster {
            fn info(&self) -> ClusterInfo {
                self.host().info()
            }

            fn desired_states(&self) -> Vec<DesiredState> {
                self.host().desired_states()
            }

            async fn kill(
                &self,
                caller: &Caller,
                id: &NodeId,
                disk: DiskDamage,
            ) -> Result<bool, EngineError> {
                kill(self.host(), caller, id, disk).await
            }

            async fn revive(
                &self,
                caller: &Caller,
                id: &NodeId,
                force_voter: bool,
            ) -> Result<Revived, EngineError> {
                revive(self.host(), caller, id, force_voter).await
            }

            async fn add(&self, caller: &Caller) -> Result<NodeAddress, EngineError> {
                self.host().add(caller).await
            }

            async fn remove(&self, caller: &Caller, id: &NodeId) -> Result<(), EngineError> {
                self.host().remove(caller, id).await
            }

            async fn transfer(
                &self,
                caller: &Caller,
                to: Option<NodeId>,
            ) -> Result<NodeId, EngineError> {
                self.host().transfer(caller, to).await
            }

            fn faults(&self) -> Vec<ActiveFault> {
                self.host().core().faults()
            }

            async fn inject(
                &self,
                caller: &Caller,
                request: FaultRequest,
            ) -> Result<Vec<ActiveFault>, EngineError> {
                let core = self.host().core();
                core.inject_faults(caller, request, Default::default())
                    .await
            }

            async fn heal(
                &self,
                caller: &Caller,
                request: HealRequest,
            ) -> Result<Healed, EngineError> {
                heal(self.host(), caller, request).await
            }

            fn events_after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
                self.host().core().events.after(seq, limit)
            }

            async fn wait_for_event(&self, seq: u64) {
                self.host().core().events.wait_after(seq).await;
            }

            fn last_event(&self) -> u64 {
                self.host().core().events.last()
            }

            fn lost_writes(&self) -> LostTotals {
                self.host().lost_writes()
            }

            fn explain_losses(&self, key: Option<&str>) -> LostWrites {
                self.host().explain_losses(key)
            }

            fn message_counts(&self) -> MessageCounts {
                self.host().core().net.message_counts()
            }

            fn report(&self, node: Option<NodeId>, event: Event) {
                self.host().core().report(node, event);
            }

            fn recorder(&self) -> Option<&Recorder> {
                self.host().core().recorder.as_ref()
            }
        }
    };
}

engine_of_host!(HostedCluster);
engine_of_host!(Cluster);
