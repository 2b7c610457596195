//! The seam between a cluster and whatever runs its nodes: tasks, processes, or someone else.

use std::sync::Arc;

use crate::base::event::Event;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Term};
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::process_control::{ProcessControl, ServiceControl};
use crate::model::engine::{Caller, DesiredState, EngineError, Revived};
use crate::model::faults::prediction::Baseline;
use crate::model::faults::{DiskDamage, Fault, LinkExtras};
use crate::model::recording::Recorder;
use crate::model::wire::control::{
    ClusterInfo, EventRecord, KeptData, LostTotals, NodeAddress, NodeOptions,
};
use crate::model::wire::entries::LogTails;
use crate::model::wire::faults::{ActiveFault, FaultRequest, HealRequest, Healed};
use crate::model::wire::lost::{LostWrites, UncheckedWrites};
use crate::model::wire::messages::MessageCounts;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::model::wire::time::{TimeReport, TimeRequest, TimeState};
use crate::model::wire::triggers::Protocol;
use crate::stores::StoreClients;

/// What ends `time step --until`.
pub(crate) trait StepCondition: Sync {
    /// Names what does not hold yet.
    fn unmet(&self) -> BoxFuture<'_, Option<String>>;
}

/// Starts, kills, pauses and wipes nodes. Faults of links, the registry of faults, the events and the recorder belong
/// to the [`ClusterCore`]. Methods with the names of [`Engine`](crate::model::engine::Engine) keep its contracts.
///
/// A host that starts processes also offers [`ProcessControl`] and [`ServiceControl`].
pub(crate) trait NodeHost: Send + Sync + 'static {
    fn core(&self) -> &Arc<ClusterCore>;

    fn info(&self) -> ClusterInfo;

    /// Only the built-in store with one leader has these.
    fn node_options(&self) -> Option<NodeOptions> {
        None
    }

    /// Returns the guard of the nodes' ports, if the nodes are ours.
    fn node_access(&self) -> Option<&AccessControl> {
        None
    }

    fn desired_states(&self) -> Vec<DesiredState>;

    /// Returns the running node that leads the highest term.
    fn find_leader(&self) -> BoxFuture<'_, Option<NodeId>>;

    /// Returns what predictions of faults start from. Only a healthy cluster of the built-in store has that.
    fn baseline(&self) -> BoxFuture<'_, Option<Baseline>> {
        boxed(async move { None })
    }

    /// Asks a running node for its term.
    fn term_of<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Option<Term>> {
        boxed(async move { None })
    }

    fn kill<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        damage: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, EngineError>>;

    fn revive<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        force_voter: bool,
    ) -> BoxFuture<'a, Result<Revived, EngineError>>;

    /// Checks that `fault`, a fault of single nodes, is possible on this node now.
    fn check_fault<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>>;

    /// Carries out a fault of one node, such as a pause. Kills and faults of clients do not come here.
    fn inject_on_node<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>>;

    fn heal_on_node<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), EngineError>>;

    fn add<'a>(&'a self, _caller: &'a Caller) -> BoxFuture<'a, Result<NodeAddress, EngineError>> {
        boxed(async move { Err(fixed_members()) })
    }

    fn remove<'a>(
        &'a self,
        _caller: &'a Caller,
        _node: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        boxed(async move { Err(fixed_members()) })
    }

    fn transfer<'a>(
        &'a self,
        caller: &'a Caller,
        to: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, EngineError>>;

    fn time_state(&self) -> BoxFuture<'_, Result<TimeState, EngineError>> {
        boxed(async move { Err(only_real_time()) })
    }

    fn change_time<'a>(
        &'a self,
        _caller: &'a Caller,
        _request: TimeRequest,
        _condition: Option<&'a dyn StepCondition>,
    ) -> BoxFuture<'a, Result<TimeReport, EngineError>> {
        boxed(async move { Err(only_real_time()) })
    }

    /// Ends the nodes without a trace, and boots the same cluster on their ports, for a replay.
    fn boot_again(&self) -> BoxFuture<'_, Result<Arc<dyn NodeHost>, EngineError>> {
        boxed(async move { Err(only_real_time()) })
    }

    fn log_tails(&self) -> BoxFuture<'_, Result<LogTails, EngineError>> {
        boxed(async move {
            let why = "only the built-in store with one leader shows its log entries; start one with: cluster up";
            Err(EngineError::Unsupported(why.to_owned()))
        })
    }

    /// A host that shares its data with other clients finds none, because a changed value proves no loss.
    fn lost_writes(&self) -> LostTotals {
        LostTotals::default()
    }

    fn explain_losses(&self, _key: Option<&str>) -> LostWrites {
        LostWrites::default()
    }

    /// Returns what the monitor of an engine could not decide.
    fn unchecked_writes(&self) -> Option<UncheckedWrites> {
        None
    }

    /// Returns whether the running nodes hold the same data, if the host sees that without a store client.
    fn has_equal_data(&self) -> Option<bool> {
        None
    }

    /// Describes the store, unless it is the built-in one.
    fn store(&self) -> Option<StoreInfo> {
        None
    }

    /// Returns the password that we have given to the store. The URLs of this host lack it, because they enter
    /// recordings, and routes that need no token.
    fn password(&self) -> Option<&str> {
        None
    }

    fn subject(&self) -> Subject {
        Subject::of(self.store().as_ref())
    }

    /// Returns the protocol that the proxy expects of clients, besides those that it recognizes anywhere.
    fn protocol(&self) -> Protocol {
        Protocol::Tcp
    }

    /// Returns the clients behind the gateway. The built-in nodes need none.
    fn store_clients(&self) -> Option<StoreClients> {
        None
    }

    fn process_control(&self) -> Option<&dyn ProcessControl> {
        None
    }

    fn service_control(&self) -> Option<&dyn ServiceControl> {
        None
    }

    /// Prepares a stop after which the cluster can start again. If the data would end with this process, the host puts it
    /// into a directory that `--data-dir` can open, and returns that directory. It may kill the nodes for that.
    fn keep_data<'a>(
        &'a self,
        _caller: &'a Caller,
    ) -> BoxFuture<'a, Result<KeptData, EngineError>> {
        boxed(async move { Ok(KeptData::default()) })
    }

    /// Reports that the cluster stops, ends all nodes and frees their ports.
    fn stop(&self) -> BoxFuture<'_, ()>;

    // The core answers the rest. Only the adapter of a user's `Engine` overrides these methods.

    /// Whether the core has the faults, the log, the time and the traffic of this cluster.
    fn uses_core(&self) -> bool {
        true
    }

    fn faults(&self) -> Vec<ActiveFault> {
        self.core().faults()
    }

    fn inject<'a>(
        &'a self,
        caller: &'a Caller,
        request: FaultRequest,
        extras: LinkExtras,
    ) -> BoxFuture<'a, Result<Vec<ActiveFault>, EngineError>> {
        boxed(self.core().inject_faults(caller, request, extras))
    }

    fn heal<'a>(
        &'a self,
        caller: &'a Caller,
        request: HealRequest,
    ) -> BoxFuture<'a, Result<Healed, EngineError>> {
        boxed(self.core().heal_faults(caller, request))
    }

    fn events_after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
        self.core().events.after(seq, limit)
    }

    fn wait_for_event(&self, seq: u64) -> BoxFuture<'_, ()> {
        boxed(self.core().events.wait_after(seq))
    }

    fn last_event(&self) -> u64 {
        self.core().events.last()
    }

    fn message_counts(&self) -> MessageCounts {
        self.core().net.message_counts()
    }

    fn report(&self, node: Option<NodeId>, event: Event) {
        self.core().report(node, event);
    }

    fn recorder(&self) -> Option<&Recorder> {
        self.core().recorder.as_ref()
    }
}

impl dyn NodeHost {
    /// Checks that a fault of links would reach all traffic between the nodes. Only a process can bypass the links.
    pub(crate) async fn check_links(&self) -> Result<(), EngineError> {
        match self.process_control() {
            Some(processes) => processes.check_bypasses().await,
            None => Ok(()),
        }
    }

    /// Stops a cluster that is no longer needed, as quickly as its host can.
    pub(crate) async fn discard(&self) {
        match self.process_control() {
            Some(processes) => processes.stop_quickly().await,
            None => self.stop().await,
        }
    }
}

pub(crate) fn no_holds() -> EngineError {
    EngineError::Unsupported("this cluster has no holds and no growing delays".to_owned())
}

fn fixed_members() -> EngineError {
    EngineError::Unsupported("cluster does not change the members of this store".to_owned())
}

fn only_real_time() -> EngineError {
    let why =
        "only the built-in store with one leader can stop its time; start one with: cluster up";
    EngineError::Unsupported(why.to_owned())
}
