//! Finds the node that a route names, by its name or by a role.

use crate::base::types::NodeId;
use crate::front::control::ControlState;
use crate::front::control::status::{query_status, time_or_running};
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::target::Target;
use crate::model::host::HostError;
use crate::model::wire::roles::check_single;

/// Returns the node `name`, or the running node with this role.
pub(super) async fn running(shared: &ControlState, name: &str) -> Result<NodeId, HostError> {
    match parse(name)? {
        Target::Node(id) => Ok(id),
        role => Ok(query_status(shared)
            .await
            .resolve(&role, seed(shared).await)?),
    }
}

/// Returns the node `name`, or a dead node for `random`.
pub(super) async fn dead(shared: &ControlState, name: &str) -> Result<NodeId, HostError> {
    match parse(name)? {
        Target::Node(id) => Ok(id),
        role => Ok(query_status(shared)
            .await
            .resolve_dead(&role, seed(shared).await)?),
    }
}

/// Returns the node `name`, or the first node that was paused by this role.
pub(super) fn paused(host: &dyn NodeHost, name: &str) -> Result<NodeId, HostError> {
    let role = match parse(name)? {
        Target::Node(id) => return Ok(id),
        role => role,
    };
    check_single(&role)?;
    let pause = host
        .faults()
        .into_iter()
        .find(|fault| fault.pauses_as(&role));
    let node = pause.and_then(|fault| fault.affected_nodes.into_iter().next());
    node.ok_or_else(|| HostError::Refused(format!("no node is paused that was paused as {role}")))
}

fn parse(name: &str) -> Result<Target, HostError> {
    name.parse()
        .map_err(|_| HostError::UnknownNode(name.to_owned()))
}

async fn seed(shared: &ControlState) -> u64 {
    time_or_running(shared).await.role_seed()
}
