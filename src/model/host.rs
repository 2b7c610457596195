//! What a host of nodes takes and returns: the client that requests a change, its result or error, and the state that
//! users requested for each node. The trait itself is in `hosts/cluster/host.rs`.

use std::future::Future;

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::types::NodeId;
use crate::model::faults::target::TargetError;
use crate::model::wire::control::NodeState;

/// The client that requested a change.
///
/// A change may have to wait for another change, a slow disk or an election. If its client disconnects before it
/// begins, the change is dropped. A change that has begun is always completed. The default caller never disconnects.
#[derive(Debug, Clone, Default)]
pub struct Caller(CancellationToken);

impl Caller {
    /// Returns a guard; the caller counts as disconnected when it is dropped.
    pub(crate) fn stays_while_held(&self) -> DropGuard {
        self.0.clone().drop_guard()
    }

    pub(crate) fn has_left(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits until `turn` completes; fails if the caller disconnects first.
    pub(crate) async fn wait_for<T>(&self, turn: impl Future<Output = T>) -> Result<T, HostError> {
        tokio::select! {
            biased;
            () = self.0.cancelled() => Err(HostError::Abandoned),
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

impl DesiredState {
    /// Returns the state of the node as far as the host knows it without asking the node.
    pub(crate) fn state(&self) -> NodeState {
        if !self.alive {
            NodeState::Killed
        } else if self.crash.is_some() || self.cannot_start.is_some() {
            NodeState::Down
        } else if self.paused {
            NodeState::Paused
        } else {
            NodeState::Up
        }
    }

    pub(crate) fn is_dead(&self) -> bool {
        matches!(self.state(), NodeState::Killed | NodeState::Down)
    }
}

/// Why a host could not carry out a request.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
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
        source: Box<HostError>,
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

impl From<TargetError> for HostError {
    fn from(error: TargetError) -> HostError {
        match error {
            TargetError::Unknown(id) => HostError::UnknownNode(id.to_string()),
            TargetError::NoMatch(why) => HostError::Refused(why),
            TargetError::Invalid(why) => HostError::InvalidRequest(why),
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
