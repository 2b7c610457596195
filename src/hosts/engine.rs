//! The adapters between the public trait [`Engine`] and our [`NodeHost`]. Only users of the library need them.
//!
//! ```text
//! a user's code  ── Engine ──▶  Cluster
//! control server ── NodeHost ─▶ EngineHost ── Engine ──▶ a user's type
//! ```

use std::sync::{Arc, Weak};

use crate::base::event::Event;
use crate::base::rng::Rng;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::NodeId;
use crate::hosts::cluster::actions;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::host::{NodeHost, no_holds};
use crate::hosts::tasks::cluster::Cluster;
use crate::model::engine::{Caller, DesiredState, Engine, EngineError, Revived};
use crate::model::faults::{DiskDamage, Fault, LinkExtras};
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, EventRecord, LostTotals, NodeAddress};
use crate::model::wire::faults::{ActiveFault, FaultRequest, HealRequest, Healed, NO_PATHS};
use crate::model::wire::lost::LostWrites;
use crate::model::wire::messages::MessageCounts;

impl Engine for Cluster {
    fn info(&self) -> ClusterInfo {
        NodeHost::info(self)
    }

    fn desired_states(&self) -> Vec<DesiredState> {
        NodeHost::desired_states(self)
    }

    async fn kill(
        &self,
        caller: &Caller,
        id: &NodeId,
        disk: DiskDamage,
    ) -> Result<bool, EngineError> {
        actions::kill(self, caller, id, disk).await
    }

    async fn revive(
        &self,
        caller: &Caller,
        id: &NodeId,
        force_voter: bool,
    ) -> Result<Revived, EngineError> {
        actions::revive(self, caller, id, force_voter).await
    }

    async fn add(&self, caller: &Caller) -> Result<NodeAddress, EngineError> {
        NodeHost::add(self, caller).await
    }

    async fn remove(&self, caller: &Caller, id: &NodeId) -> Result<(), EngineError> {
        NodeHost::remove(self, caller, id).await
    }

    async fn transfer(&self, caller: &Caller, to: Option<NodeId>) -> Result<NodeId, EngineError> {
        NodeHost::transfer(self, caller, to).await
    }

    fn faults(&self) -> Vec<ActiveFault> {
        NodeHost::faults(self)
    }

    async fn inject(
        &self,
        caller: &Caller,
        request: FaultRequest,
    ) -> Result<Vec<ActiveFault>, EngineError> {
        NodeHost::inject(self, caller, request, LinkExtras::default()).await
    }

    async fn heal(&self, caller: &Caller, request: HealRequest) -> Result<Healed, EngineError> {
        actions::heal(self, caller, request).await
    }

    fn events_after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
        NodeHost::events_after(self, seq, limit)
    }

    async fn wait_for_event(&self, seq: u64) {
        NodeHost::wait_for_event(self, seq).await;
    }

    fn last_event(&self) -> u64 {
        NodeHost::last_event(self)
    }

    fn lost_writes(&self) -> LostTotals {
        NodeHost::lost_writes(self)
    }

    fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        NodeHost::explain_losses(self, key)
    }

    fn message_counts(&self) -> MessageCounts {
        NodeHost::message_counts(self)
    }

    fn report(&self, node: Option<NodeId>, event: Event) {
        NodeHost::report(self, node, event);
    }

    fn recorder(&self) -> Option<&Recorder> {
        NodeHost::recorder(self)
    }
}

/// A user's engine as a host. The engine keeps its own faults, events and time, so `core` stays empty.
pub(crate) struct EngineHost<E> {
    engine: Arc<E>,
    core: Arc<ClusterCore>,
}

impl<E: Engine> EngineHost<E> {
    pub(crate) fn new(engine: Arc<E>) -> Arc<EngineHost<E>> {
        Arc::new_cyclic(|host: &Weak<EngineHost<E>>| {
            // Nothing shows the name or draws a seed of an empty core.
            let core = ClusterCore::new("", host.clone(), None, Rng::new(0));
            EngineHost { engine, core }
        })
    }
}

impl<E: Engine> NodeHost for EngineHost<E> {
    fn core(&self) -> &Arc<ClusterCore> {
        &self.core
    }

    fn uses_core(&self) -> bool {
        false
    }

    fn info(&self) -> ClusterInfo {
        self.engine.info()
    }

    fn desired_states(&self) -> Vec<DesiredState> {
        self.engine.desired_states()
    }

    fn kill<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        damage: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, EngineError>> {
        boxed(self.engine.kill(caller, node, damage))
    }

    fn revive<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        force_voter: bool,
    ) -> BoxFuture<'a, Result<Revived, EngineError>> {
        boxed(self.engine.revive(caller, node, force_voter))
    }

    fn add<'a>(&'a self, caller: &'a Caller) -> BoxFuture<'a, Result<NodeAddress, EngineError>> {
        boxed(self.engine.add(caller))
    }

    fn remove<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        boxed(self.engine.remove(caller, node))
    }

    fn transfer<'a>(
        &'a self,
        caller: &'a Caller,
        to: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, EngineError>> {
        boxed(self.engine.transfer(caller, to))
    }

    fn faults(&self) -> Vec<ActiveFault> {
        self.engine.faults()
    }

    fn inject<'a>(
        &'a self,
        caller: &'a Caller,
        request: FaultRequest,
        extras: LinkExtras,
    ) -> BoxFuture<'a, Result<Vec<ActiveFault>, EngineError>> {
        boxed(async move {
            if !extras.paths.is_empty() {
                return Err(EngineError::InvalidRequest(NO_PATHS.to_owned()));
            }
            if extras != LinkExtras::default() {
                return Err(no_holds());
            }

            self.engine.inject(caller, request).await
        })
    }

    fn heal<'a>(
        &'a self,
        caller: &'a Caller,
        request: HealRequest,
    ) -> BoxFuture<'a, Result<Healed, EngineError>> {
        boxed(self.engine.heal(caller, request))
    }

    fn events_after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
        self.engine.events_after(seq, limit)
    }

    fn wait_for_event(&self, seq: u64) -> BoxFuture<'_, ()> {
        boxed(self.engine.wait_for_event(seq))
    }

    fn last_event(&self) -> u64 {
        self.engine.last_event()
    }

    fn lost_writes(&self) -> LostTotals {
        self.engine.lost_writes()
    }

    fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        self.engine.explain_losses(key)
    }

    fn message_counts(&self) -> MessageCounts {
        self.engine.message_counts()
    }

    fn report(&self, node: Option<NodeId>, event: Event) {
        self.engine.report(node, event);
    }

    fn recorder(&self) -> Option<&Recorder> {
        self.engine.recorder()
    }

    // Only a core that carries out faults calls the next four.

    fn find_leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        boxed(async move { None })
    }

    fn check_fault<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        boxed(async move { Err(has_own_faults()) })
    }

    fn inject_on_node<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        boxed(async move { Err(has_own_faults()) })
    }

    fn heal_on_node<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        boxed(async move { Err(has_own_faults()) })
    }

    /// The owner of the engine stops it.
    fn stop(&self) -> BoxFuture<'_, ()> {
        boxed(async move {})
    }
}

fn has_own_faults() -> EngineError {
    EngineError::Unsupported("this engine injects its faults itself".to_owned())
}
