//! Routes that inject, list and heal faults.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use http::StatusCode;

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::front::control::{
    ControlState, Shared, change_node, error_response, json, roles, run_change,
};
use crate::model::engine::{Caller, Engine, EngineError};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, LinkExtras};
use crate::model::wire::control::{NodeChanged, NodeState};
use crate::model::wire::faults::{
    FaultList, FaultRequest, HealRequest, HoldList, InjectedFaults, NO_PATHS,
};

pub(super) async fn list<E: Engine>(State(shared): Shared<E>) -> Response {
    let faults = shared.engine.faults();
    json(StatusCode::OK, &FaultList { faults })
}

pub(super) async fn inject<E: Engine>(State(shared): Shared<E>, body: Bytes) -> Response {
    let (request, extras) = match FaultRequest::parse_with_extras(&body) {
        Ok(parsed) => parsed,
        Err(error) => return invalid_json(&error),
    };
    run_change(&shared, "a fault".to_owned(), |shared, caller| async move {
        let injected = match &shared.host {
            _ if extras == LinkExtras::default() => shared.engine.inject(&caller, request).await?,
            Some(host) => host.core().inject_faults(&caller, request, extras).await?,
            None if !extras.paths.is_empty() => {
                return Err(EngineError::InvalidRequest(NO_PATHS.to_owned()));
            }
            None => return Err(no_holds()),
        };
        Ok(InjectedFaults { set: injected })
    })
    .await
}

fn no_holds() -> EngineError {
    EngineError::Unsupported("this cluster has no holds and no growing delays".to_owned())
}

pub(super) async fn holds<E: Engine>(State(shared): Shared<E>) -> Response {
    let holds = shared
        .host
        .iter()
        .flat_map(|host| host.core().holds())
        .collect();
    json(StatusCode::OK, &HoldList { holds })
}

pub(super) async fn let_pass<E: Engine>(
    State(shared): Shared<E>,
    Path(name): Path<String>,
) -> Response {
    run_change(&shared, "pass".to_owned(), |shared, _| async move {
        shared
            .host
            .as_ref()
            .ok_or_else(no_holds)?
            .core()
            .let_pass(&name)
            .await
    })
    .await
}

pub(super) async fn heal<E: Engine>(State(shared): Shared<E>, body: Bytes) -> Response {
    // No body means the same as an empty object: heal everything.
    let body = if body.is_empty() { b"{}" } else { &body[..] };
    let request: HealRequest = match serde_json::from_slice(body) {
        Ok(request) => request,
        Err(error) => return invalid_json(&error),
    };
    run_change(&shared, "heal".to_owned(), |shared, caller| async move {
        shared.engine.heal(&caller, request).await
    })
    .await
}

pub(super) fn invalid_json(error: &serde_json::Error) -> Response {
    let message = format!("invalid request body: {error}");
    let hint = "for each kind and its fields: cluster manual --schema control-api".to_owned();
    error_response(
        StatusCode::BAD_REQUEST,
        ErrorCode::Usage,
        message,
        Some(hint),
    )
}

pub(super) async fn pause<E: Engine>(
    State(shared): Shared<E>,
    Path(name): Path<String>,
) -> Response {
    if let Some(role) = Target::role(&name).filter(|role| !role.is_group()) {
        return pause_role(&shared, role).await;
    }
    let pause = |engine: Arc<E>, caller, id: NodeId| async move {
        if pause_of(&*engine, &id).is_some() {
            return Ok((false, None));
        }
        let nodes = vec![id.into()];
        let request = FaultRequest::new(Fault::Pause { nodes }, "");
        engine.inject(&caller, request).await?;
        Ok((true, None))
    };
    let node = roles::running(&shared, &name).await;
    change_node(&shared, "pause", node, NodeState::Paused, pause).await
}

/// Leaves the role to the engine. The fault then records it, and `resume` finds the node by it.
async fn pause_role<E: Engine>(shared: &Arc<ControlState<E>>, role: Target) -> Response {
    run_change(
        shared,
        format!("pause {role}"),
        |shared, caller| async move {
            let request = FaultRequest::new(Fault::Pause { nodes: vec![role] }, "");
            let faults = shared.engine.inject(&caller, request).await?;
            let node = faults
                .into_iter()
                .flat_map(|fault| fault.affected_nodes)
                .next();
            Ok(NodeChanged {
                node: node.ok_or_else(|| EngineError::Refused("no node was paused".to_owned()))?,
                changed: true,
                state: NodeState::Paused,
                note: None,
            })
        },
    )
    .await
}

pub(super) async fn resume<E: Engine>(
    State(shared): Shared<E>,
    Path(name): Path<String>,
) -> Response {
    let services = shared.services();
    let resume = |engine: Arc<E>, caller, id: NodeId| async move {
        let is_node = engine.desired_states().iter().any(|node| node.id == id);
        if !is_node && services.iter().all(|service| service.id != id) {
            return Err(EngineError::UnknownNode(id.to_string()));
        }
        Ok((end_pause(&*engine, &caller, &id).await?, None))
    };
    let node = roles::paused(&*shared.engine, &name);
    let state = match &node {
        Ok(id) => state_without_pause(&*shared.engine, id),
        Err(_) => NodeState::Up,
    };

    change_node(&shared, "resume", node, state, resume).await
}

/// Returns whether `id` was paused.
pub(super) async fn end_pause<E: Engine>(
    engine: &E,
    caller: &Caller,
    id: &NodeId,
) -> Result<bool, EngineError> {
    let Some(fault) = pause_of(engine, id) else {
        return Ok(false);
    };

    let request = HealRequest {
        names: Some(vec![fault]),
        ..HealRequest::default()
    };
    engine.heal(caller, request).await?;
    Ok(true)
}

/// Returns the state of `id` once no fault pauses it. A node that does not run stays as it is.
fn state_without_pause<E: Engine>(engine: &E, id: &NodeId) -> NodeState {
    let nodes = engine.desired_states();

    match nodes.iter().find(|node| node.id == *id) {
        Some(node) if !node.alive => NodeState::Killed,
        Some(node) if node.crash.is_some() || node.cannot_start.is_some() => NodeState::Down,
        _ => NodeState::Up,
    }
}

/// Returns the name of the fault that pauses `id`, if there is one.
fn pause_of<E: Engine>(engine: &E, id: &NodeId) -> Option<String> {
    let mut faults = engine.faults().into_iter();
    let pauses = faults.find(|fault| {
        matches!(fault.fault, Fault::Pause { .. }) && fault.affected_nodes.contains(id)
    });
    pauses.map(|fault| fault.name)
}
