//! The interface to a cluster, live or in virtual time.

use crate::base::rules::MissingRules;
use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::check::history::Completion;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::plan::{AdminOperation, Micros};
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::harness::recorded_run::TimedEvent;
use crate::trials::harness::simulated::SimulatedDriver;

/// The version of a key, as opaque text. The built-in store uses the `ETag` of a log entry.
pub(crate) type Version = String;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Precondition {
    Absent,
    Version(Version),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum OperationKind {
    Read(Consistency),
    Put(Value, Option<Precondition>),
    Delete,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum OperationResult {
    Value(Option<(Value, Option<Version>)>),
    Applied(Option<Version>),
    NotFound,
    PreconditionFailed,
    /// The write was not applied. Contains the leader that the node named, if it named one.
    NotLeader(Option<NodeId>),
    Refused(String),
    /// Like `Refused`, but each retry would get the same answer, as for a value that is too large.
    Rejected(String),
    Unreachable,
    Unknown(String),
}

impl OperationResult {
    /// Returns whether this attempt took effect.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            OperationResult::Value(_) | OperationResult::Applied(_) => Outcome::Done,
            OperationResult::Unknown(_) => Outcome::Unknown,
            OperationResult::NotFound
            | OperationResult::PreconditionFailed
            | OperationResult::NotLeader(_)
            | OperationResult::Refused(_)
            | OperationResult::Rejected(_)
            | OperationResult::Unreachable => Outcome::NotDone,
        }
    }

    /// Returns how the operation ended in the history, or `None` if it had no effect and the client learned nothing.
    pub(crate) fn completion(&self, is_read: bool) -> Option<Completion> {
        match self {
            OperationResult::Value(None) | OperationResult::NotFound => {
                Some(Completion::Ok(Some("null".into())))
            }
            OperationResult::Value(Some((value, _))) => {
                Some(Completion::Ok(Some(value.as_str().into())))
            }
            OperationResult::Applied(_) => Some(Completion::Ok(None)),
            OperationResult::PreconditionFailed => Some(Completion::Fail),
            OperationResult::Unknown(_) if !is_read => Some(Completion::Unknown),
            OperationResult::Unknown(_)
            | OperationResult::NotLeader(_)
            | OperationResult::Refused(_)
            | OperationResult::Rejected(_)
            | OperationResult::Unreachable => None,
        }
    }

    /// Returns the log entry that was read or written, if the version names one.
    pub(crate) fn entry(&self) -> Option<EntryId> {
        match self {
            OperationResult::Value(Some((_, version))) | OperationResult::Applied(version) => {
                EntryId::from_etag(version.as_ref()?)
            }
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct FaultHandle {
    /// The driver's names of the fault, by which it can be healed. None if it happened once.
    pub(crate) names: Vec<String>,
    pub(crate) description: String,
}

/// All nodes are given by name: the caller has already resolved roles. Several clients can use a live driver at the
/// same time.
pub(crate) trait ClusterDriver {
    /// Returns what the store offered when the driver connected; `None` for the built-in store.
    fn store(&self) -> &StoreUnderTest {
        &StoreUnderTest::BuiltIn
    }

    fn subject(&self) -> Subject {
        self.store().subject()
    }

    /// Returns the driver if its nodes have ports and take concurrent clients.
    fn live(&self) -> Option<&LiveDriver> {
        None
    }

    fn simulated(&self) -> Option<&SimulatedDriver> {
        None
    }

    /// Returns the rules of Raft that the nodes are known to lack.
    async fn missing_rules(&self) -> MissingRules {
        MissingRules::default()
    }

    /// Returns the time since the cluster was ready.
    fn now(&self) -> Micros;

    async fn advance(&self, by: Micros);

    async fn observe(&self) -> Result<ClusterObservation, String>;

    /// Returns whether the cluster was taken down, so that it will never answer again.
    fn is_gone(&self) -> bool;

    /// Returns the value of a key on one node, or an error if the node does not respond.
    async fn read_local(&self, node: &NodeId, key: &Key) -> Result<Option<Value>, ()>;

    /// Returns the log of one node, or `None` if it does not respond or shows no log.
    async fn read_log(&self, _node: &NodeId) -> Option<NodeLog> {
        None
    }

    /// Injects a fault. `seed` decides its random effects. With `duration` the fault ends by
    /// itself, even while an operation is waiting.
    async fn inject(
        &self,
        fault: &Fault,
        seed: u64,
        duration: Option<Micros>,
    ) -> Result<FaultHandle, String>;

    /// Heals faults. Those that have ended by themselves are ignored.
    async fn heal(&self, names: &[String]) -> Result<(), String>;

    async fn heal_all(&self) -> Result<(), String>;

    /// Kills a node. Returns whether it was alive.
    async fn kill(&self, node: &NodeId, damage: DiskDamage) -> Result<bool, String>;

    /// Revives a node. With `force_voter` it may vote even if its disk was lost.
    async fn revive(&self, node: &NodeId, force_voter: bool) -> Result<(), String>;

    /// Changes the members or hands leadership over. Returns the node that this affected, if the driver knows it.
    async fn operate(
        &self,
        operation: AdminOperation,
        target: Option<&NodeId>,
    ) -> Result<Option<NodeId>, String>;

    /// Sends an operation to a node and waits for the response.
    async fn execute(&self, node: &NodeId, key: &Key, operation: &OperationKind)
    -> OperationResult;

    /// Returns the events so far. Once the cluster has settled, these are all events.
    async fn events(&self) -> Vec<TimedEvent>;

    /// Returns the name and description of a violated invariant. Only the simulator checks
    /// invariants.
    fn violation(&self) -> Option<(String, String)>;
}
