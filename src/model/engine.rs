//! A cluster as users of the library see it, and the types of its changes. Our own code uses the trait `NodeHost`, and
//! `hosts/engine.rs` adapts each trait to the other.

use std::future::Future;

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::model::faults::DiskDamage;
use crate::model::faults::target::TargetError;
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, EventRecord, LostTotals, NodeAddress};
use crate::model::wire::faults::{ActiveFault, FaultRequest, HealRequest, Healed};
use crate::model::wire::lost::LostWrites;
use crate::model::wire::messages::MessageCounts;

/// The client that requested a change.
///
/// A change may have to wait for another change, a slow disk or an election. If its client disconnects before it
/// begins, the change is dropped. A change that has begun is always completed. The default caller never disconnects.
#[derive(Debug, Clone, Default)]
pub struct Caller(CancellationToken);

impl Caller {
    /// Returns a guard; the caller counts as disconnected when it is dropped.
    pub fn stays_while_held(&self) -> DropGuard {
        self.0.clone().drop_guard()
    }

    pub fn has_left(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits until `turn` completes; fails if the caller disconnects first.
    pub async fn wait_for<T>(&self, turn: impl Future<Output = T>) -> Result<T, EngineError> {
        tokio::select! {
            biased;
            () = self.0.cancelled() => Err(EngineError::Abandoned),
            turn = turn => Ok(turn),
        }
    }
}

/// The result of reviving a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revived {
    /// False if the node was running already.
    pub changed: bool,
    /// Why the node may not vote yet, although the caller requested `force_voter`.
    pub untrusted: Option<String>,
}

/// A cluster under the control server. Changes name the [`Caller`] that requested them.
pub trait Engine: Send + Sync + 'static {
    /// Returns the fixed properties of the cluster, and its present nodes.
    fn info(&self) -> ClusterInfo;

    /// Returns what users requested for each node, in order of their ids. Only the node itself knows its actual state.
    fn desired_states(&self) -> Vec<DesiredState>;

    /// Kills a node: its task ends, its port refuses connections, open connections are reset, and its disk is damaged
    /// as requested. Returns false if the node was dead already.
    fn kill(
        &self,
        caller: &Caller,
        node: &NodeId,
        damage: DiskDamage,
    ) -> impl Future<Output = Result<bool, EngineError>> + Send;

    /// Starts a killed node with its old disk. Returns once the node listens. With `force_voter` the node votes even if
    /// its disk was lost, unless the nodes that still have their data form a majority.
    fn revive(
        &self,
        caller: &Caller,
        node: &NodeId,
        force_voter: bool,
    ) -> impl Future<Output = Result<Revived, EngineError>> + Send;

    /// Adds a node. Returns once it is a voter. After [`EngineError::OutcomeUnknown`] the node keeps running and can be
    /// removed.
    fn add(&self, caller: &Caller)
    -> impl Future<Output = Result<NodeAddress, EngineError>> + Send;

    /// Removes a node from the members and stops it.
    fn remove(
        &self,
        caller: &Caller,
        node: &NodeId,
    ) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// Transfers the leadership, to `to` if given. Returns the new leader.
    fn transfer(
        &self,
        caller: &Caller,
        to: Option<NodeId>,
    ) -> impl Future<Output = Result<NodeId, EngineError>> + Send;

    /// Returns the active faults, oldest first.
    fn faults(&self) -> Vec<ActiveFault>;

    /// Injects a fault. Returns once it is active. If it fails, no fault is active, but nodes that were killed for it
    /// stay dead.
    fn inject(
        &self,
        caller: &Caller,
        request: FaultRequest,
    ) -> impl Future<Output = Result<Vec<ActiveFault>, EngineError>> + Send;

    /// Heals faults. Returns once they are gone. Does not revive killed nodes.
    fn heal(
        &self,
        caller: &Caller,
        request: HealRequest,
    ) -> impl Future<Output = Result<Healed, EngineError>> + Send;

    /// Returns at most `limit` stored events with a number above `seq`, oldest first.
    fn events_after(&self, seq: u64, limit: usize) -> Vec<EventRecord>;

    /// Waits until there is an event with a number above `seq`.
    fn wait_for_event(&self, seq: u64) -> impl Future<Output = ()> + Send;

    /// Returns the number of the last event.
    fn last_event(&self) -> u64;

    /// Returns the acknowledged writes that no node holds any more.
    fn lost_writes(&self) -> LostTotals;

    /// Returns these writes with their causes, of one key if `key` is given.
    fn explain_losses(&self, key: Option<&str>) -> LostWrites;

    /// Returns how many messages the nodes have sent.
    fn message_counts(&self) -> MessageCounts;

    /// Adds an event that no node reports itself.
    fn report(&self, node: Option<NodeId>, event: Event);

    /// Returns the recorder of the cluster, unless it runs without one.
    fn recorder(&self) -> Option<&Recorder>;
}

/// What users requested for a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredState {
    pub id: NodeId,
    pub url: String,
    /// False if the node was killed.
    pub alive: bool,
    pub paused: bool,
    /// When this was requested, RFC 3339 in UTC.
    pub since: String,
    /// Why the node crashed, if it was not started again.
    pub crash: Option<String>,
    /// Why the node cannot start, and what to do.
    pub cannot_start: Option<String>,
}

/// Why an engine could not carry out a request.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error("no node is called {0}")]
    UnknownNode(String),
    /// No active fault has one of these names.
    #[error("{}", unknown_faults(.names, .active))]
    UnknownFaults {
        names: Vec<String>,
        /// The names of all active faults.
        active: Vec<String>,
    },
    /// Some faults could not be healed; the others were.
    #[error("{source}; {}", healed_faults(.undone))]
    PartlyHealed {
        /// The names of the healed faults.
        undone: Vec<String>,
        source: Box<EngineError>,
    },
    /// The request can never succeed.
    #[error("{0}")]
    InvalidRequest(String),
    /// The operating system returned an error.
    #[error("{node}: {what}: {source}")]
    System {
        node: NodeId,
        /// The operation that failed.
        what: &'static str,
        source: std::io::Error,
    },
    /// The leader refused the change.
    #[error("{0}")]
    Refused(String),
    /// The change may or may not have happened, and may still happen.
    #[error("outcome unknown: {0}")]
    OutcomeUnknown(String),
    /// The mode does not support the request.
    #[error("{0}")]
    Unsupported(String),
    /// The caller disconnected before the change began.
    #[error("not done: the client disconnected before the change began")]
    Abandoned,
    /// The cluster is stopping.
    #[error("the cluster is stopping")]
    Stopping,
}

impl From<TargetError> for EngineError {
    fn from(error: TargetError) -> EngineError {
        match error {
            TargetError::Unknown(id) => EngineError::UnknownNode(id.to_string()),
            TargetError::NoMatch(why) => EngineError::Refused(why),
            TargetError::Invalid(why) => EngineError::InvalidRequest(why),
        }
    }
}

fn healed_faults(names: &[String]) -> String {
    match names {
        [] => "nothing was undone".to_owned(),
        [one] => format!("{one} is undone"),
        some => format!("{} are undone", some.join(", ")),
    }
}

fn unknown_faults(names: &[String], active: &[String]) -> String {
    let active = match active {
        [] => "no fault is active".to_owned(),
        names => format!("active faults: {}", names.join(", ")),
    };
    let names = names.join(", ");
    format!("no active fault is called {names}, so nothing was healed; {active}")
}
