//! The seam between a cluster and whatever runs its nodes: tasks, processes, or someone else.

use std::sync::Arc;
use std::time::Duration;

use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Term};
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::process_control::{ProcessControl, ServiceControl};
use crate::model::faults::prediction::Baseline;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::host::{Caller, DesiredState, HostError, Revived};
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, KeptData, LostTotals, NodeAddress, NodeOptions};
use crate::model::wire::entries::LogTails;
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::{LostWrites, UncheckedWrites};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::model::wire::time::{TimeReport, TimeRequest, TimeState};
use crate::model::wire::triggers::Protocol;
use crate::os::process::STOP_GRACE;
use crate::stores::StoreClients;

/// What ends `time step --until`.
pub(crate) trait StepCondition: Sync {
    /// Names what does not hold yet.
    fn unmet(&self) -> BoxFuture<'_, Option<String>>;
}

/// Starts, kills, pauses and wipes nodes. Faults of links, the registry of faults, the events and the recorder belong
/// to the [`ClusterCore`]. Each change names the [`Caller`] that requested it.
///
/// A host that starts processes also offers [`ProcessControl`] and [`ServiceControl`].
#[allow(
    private_interfaces,
    reason = "tests outside the crate only list and change nodes"
)]
pub trait NodeHost: Send + Sync + 'static {
    fn core(&self) -> &Arc<ClusterCore>;

    /// Returns the fixed properties of the cluster, and its present nodes.
    fn info(&self) -> ClusterInfo;

    /// Only the built-in store with one leader has these.
    fn node_options(&self) -> Option<NodeOptions> {
        None
    }

    /// Returns the guard of the nodes' ports, if the nodes are ours.
    fn node_access(&self) -> Option<&AccessControl> {
        None
    }

    /// Returns what users requested for each node, in order of their ids. Only the node itself knows its actual state.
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

    /// Kills a node: its port refuses connections, open connections are reset, and its disk is damaged as requested.
    /// Returns false if the node was dead already.
    fn kill<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        damage: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, HostError>>;

    /// Starts a killed node with its old disk. Returns once the node listens. With `force_voter` the node votes even if
    /// its disk was lost, unless the nodes that still have their data form a majority.
    fn revive<'a>(
        &'a self,
        caller: &'a Caller,
        node: &'a NodeId,
        force_voter: bool,
    ) -> BoxFuture<'a, Result<Revived, HostError>>;

    /// Checks that `fault`, a fault of single nodes, is possible on this node now.
    fn check_fault<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>>;

    /// Carries out a fault of one node, such as a pause. Kills and faults of clients do not come here.
    fn inject_on_node<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>>;

    fn heal_on_node<'a>(
        &'a self,
        node: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>>;

    /// Adds a node. Returns once it is a voter. After [`HostError::OutcomeUnknown`] the node keeps running and can be
    /// removed.
    fn add<'a>(&'a self, _caller: &'a Caller) -> BoxFuture<'a, Result<NodeAddress, HostError>> {
        boxed(async move { Err(fixed_members()) })
    }

    /// Removes a node from the members and stops it.
    fn remove<'a>(
        &'a self,
        _caller: &'a Caller,
        _node: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move { Err(fixed_members()) })
    }

    /// Transfers the leadership, to `to` if given. Returns the new leader.
    fn transfer<'a>(
        &'a self,
        caller: &'a Caller,
        to: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, HostError>>;

    fn time_state(&self) -> BoxFuture<'_, Result<TimeState, HostError>> {
        boxed(async move { Err(only_real_time()) })
    }

    /// While time does not run, lets the recording have the present as a moment.
    fn record_moment(&self) -> BoxFuture<'_, ()> {
        boxed(async {})
    }

    fn change_time<'a>(
        &'a self,
        _caller: &'a Caller,
        _request: TimeRequest,
        _condition: Option<&'a dyn StepCondition>,
    ) -> BoxFuture<'a, Result<TimeReport, HostError>> {
        boxed(async move { Err(only_real_time()) })
    }

    /// Ends the nodes without a trace, and boots the same cluster on their ports, for a replay.
    fn boot_again(&self) -> BoxFuture<'_, Result<Arc<dyn NodeHost>, HostError>> {
        boxed(async move { Err(only_real_time()) })
    }

    fn log_tails(&self) -> BoxFuture<'_, Result<LogTails, HostError>> {
        boxed(async move {
            let why = "only the built-in store with one leader shows its log entries; start one with: cluster up";
            Err(HostError::Unsupported(why.to_owned()))
        })
    }

    /// Returns the acknowledged writes that no node holds any more. A host that shares its data with other clients finds
    /// none, because a changed value proves no loss.
    fn lost_writes(&self) -> LostTotals {
        LostTotals::default()
    }

    /// Returns the lost writes with their causes, of one key if `key` is given.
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
    fn store(&self) -> StoreUnderTest {
        StoreUnderTest::BuiltIn
    }

    /// Returns the password that we have given to the store. The URLs of this host lack it, because they enter
    /// recordings, and routes that need no token.
    fn password(&self) -> Option<&str> {
        None
    }

    fn subject(&self) -> Subject {
        self.store().subject()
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
    fn keep_data<'a>(&'a self, _caller: &'a Caller) -> BoxFuture<'a, Result<KeptData, HostError>> {
        boxed(async move { Ok(KeptData::default()) })
    }

    /// Reports that the cluster stops, ends all nodes and frees their ports.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

impl dyn NodeHost {
    /// Returns the active faults, oldest first.
    pub(crate) fn faults(&self) -> Vec<ActiveFault> {
        self.core().faults()
    }

    /// Returns the recorder of the cluster, unless it runs without one.
    pub(crate) fn recorder(&self) -> Option<&Recorder> {
        self.core().recorder.as_ref()
    }

    /// Checks that a fault of links would reach all traffic between the nodes. Only a process can bypass the links.
    pub(crate) async fn check_links(&self) -> Result<(), HostError> {
        match self.process_control() {
            Some(processes) => processes.check_bypasses().await,
            None => Ok(()),
        }
    }

    /// Stops a cluster that is no longer needed, as quickly as its host can.
    pub(crate) async fn discard(&self) {
        self.discard_within(STOP_GRACE).await;
    }

    /// Like [`discard`](Self::discard). Processes whose data stays get the time `grace` to save it.
    pub(crate) async fn discard_within(&self, grace: Duration) {
        match self.process_control() {
            Some(processes) => processes.stop_quickly(grace).await,
            None => self.stop().await,
        }
    }
}

fn fixed_members() -> HostError {
    HostError::Unsupported("cluster does not change the members of this store".to_owned())
}

fn only_real_time() -> HostError {
    let why =
        "only the built-in store with one leader can stop its time; start one with: cluster up";
    HostError::Unsupported(why.to_owned())
}
