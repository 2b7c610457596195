//! Routes that inject, list and heal faults.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;

use crate::base::types::NodeId;
use crate::front::control::change::run_change;
use crate::front::control::input::Json;
use crate::front::control::nodes::change_node;
use crate::front::control::response::{bad_request, json};
use crate::front::control::{ControlState, Shared, roles};
use crate::hosts::cluster::actions;
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::{NodeChanged, NodeState};
use crate::model::wire::faults::{FaultList, FaultRequest, HealRequest, HoldList, InjectedFaults};

pub(super) async fn list(State(shared): Shared) -> Response {
    let faults = shared.host.faults();
    json(StatusCode::OK, &FaultList { faults })
}

/// A [`FaultRequest`] that has only the fields of its kind. Serde cannot refuse the others beside `flatten`.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct StrictRequest(FaultRequest);

impl TryFrom<Value> for StrictRequest {
    type Error = serde_json::Error;

    fn try_from(json: Value) -> Result<StrictRequest, serde_json::Error> {
        FaultRequest::parse(json.to_string().as_bytes()).map(StrictRequest)
    }
}

pub(super) async fn inject(
    State(shared): Shared,
    Json(StrictRequest(request)): Json<StrictRequest>,
) -> Response {
    run_change(&shared, "a fault".to_owned(), |shared, caller| async move {
        let injected = shared.host.core().inject_faults(&caller, request).await?;
        Ok(InjectedFaults { set: injected })
    })
    .await
}

pub(super) async fn holds(State(shared): Shared) -> Response {
    let holds = shared.host.core().holds();
    json(StatusCode::OK, &HoldList { holds })
}

pub(super) async fn let_pass(State(shared): Shared, Path(name): Path<String>) -> Response {
    run_change(&shared, "pass".to_owned(), |shared, _| async move {
        shared.host.core().let_pass(&name).await
    })
    .await
}

pub(super) async fn heal(State(shared): Shared, Json(request): Json<HealRequest>) -> Response {
    if request.names.is_some() && request.between.is_some() {
        return bad_request("a request to heal takes names or between, not both".to_owned());
    }

    run_change(&shared, "heal".to_owned(), |shared, caller| async move {
        actions::heal(&*shared.host, &caller, request).await
    })
    .await
}

pub(super) async fn pause(State(shared): Shared, Path(name): Path<String>) -> Response {
    if let Some(role) = Target::role(&name).filter(|role| !role.is_group()) {
        return pause_role(&shared, role).await;
    }
    let pause = |host: Arc<dyn NodeHost>, caller, id: NodeId| async move {
        if pause_of(&*host, &id).is_some() {
            return Ok((false, None));
        }
        let nodes = vec![id.into()];
        let request = FaultRequest::new(Fault::Pause { nodes }, "");
        host.core().inject_faults(&caller, request).await?;
        Ok((true, None))
    };
    let node = roles::running(&shared, &name).await;
    change_node(&shared, "pause", node, NodeState::Paused, pause).await
}

/// Leaves the role to the host. The fault then records it, and `resume` finds the node by it.
async fn pause_role(shared: &Arc<ControlState>, role: Target) -> Response {
    run_change(
        shared,
        format!("pause {role}"),
        |shared, caller| async move {
            let request = FaultRequest::new(Fault::Pause { nodes: vec![role] }, "");
            let faults = shared.host.core().inject_faults(&caller, request).await?;
            let node = faults
                .into_iter()
                .flat_map(|fault| fault.affected_nodes)
                .next();
            Ok(NodeChanged {
                node: node.ok_or_else(|| HostError::Refused("no node was paused".to_owned()))?,
                changed: true,
                state: NodeState::Paused,
                note: None,
            })
        },
    )
    .await
}

pub(super) async fn resume(State(shared): Shared, Path(name): Path<String>) -> Response {
    let services = shared.services();
    let resume = |host: Arc<dyn NodeHost>, caller, id: NodeId| async move {
        let is_node = host.desired_states().iter().any(|node| node.id == id);
        if !is_node && services.iter().all(|service| service.id != id) {
            return Err(HostError::UnknownNode(id.to_string()));
        }
        Ok((end_pause(&*host, &caller, &id).await?, None))
    };
    let node = roles::paused(&*shared.host, &name);
    let state = match &node {
        Ok(id) => state_without_pause(&*shared.host, id),
        Err(_) => NodeState::Up,
    };

    change_node(&shared, "resume", node, state, resume).await
}

/// Returns whether `id` was paused.
pub(super) async fn end_pause(
    host: &dyn NodeHost,
    caller: &Caller,
    id: &NodeId,
) -> Result<bool, HostError> {
    let Some(fault) = pause_of(host, id) else {
        return Ok(false);
    };

    let request = HealRequest {
        names: Some(vec![fault]),
        ..HealRequest::default()
    };
    actions::heal(host, caller, request).await?;
    Ok(true)
}

/// Returns the state of `id` once no fault pauses it. A node that does not run stays as it is.
fn state_without_pause(host: &dyn NodeHost, id: &NodeId) -> NodeState {
    let nodes = host.desired_states();

    match nodes.iter().find(|node| node.id == *id) {
        Some(node) if node.is_dead() => node.state(),
        _ => NodeState::Up,
    }
}

/// Returns the name of the fault that pauses `id`, if there is one.
fn pause_of(host: &dyn NodeHost, id: &NodeId) -> Option<String> {
    let mut faults = host.faults().into_iter();
    let pauses = faults.find(|fault| {
        matches!(fault.fault, Fault::Pause { .. }) && fault.affected_nodes.contains(id)
    });
    pauses.map(|fault| fault.name)
}
