//! Routes for the services of a Compose project.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::response::Response;
use http::StatusCode;
use rustix::process::Signal;
use tokio::time::timeout;

use crate::base::query;
use crate::base::types::NodeId;
use crate::front::control::Shared;
use crate::front::control::change::run_change;
use crate::front::control::faults::{end_pause, invalid_json};
use crate::front::control::response::json;
use crate::model::engine::EngineError;
use crate::model::wire::services::{ExitList, Replacement, ServiceList, SignalRequest};

pub(super) async fn list(State(shared): Shared) -> Response {
    let services = shared.services();
    json(StatusCode::OK, &ServiceList { services })
}

pub(super) async fn exits(State(shared): Shared, RawQuery(query): RawQuery) -> Response {
    let seq = query::number(query.as_deref(), "from").unwrap_or(0);
    let wait = query::number(query.as_deref(), "timeoutMs").unwrap_or(0);

    let mut exits = Vec::new();
    if let Some(control) = shared.service_control() {
        let awaited = timeout(Duration::from_millis(wait), control.exits_after(seq));
        exits = awaited.await.unwrap_or_default();
    }
    json(StatusCode::OK, &ExitList { exits })
}

pub(super) async fn replace(State(shared): Shared, body: Bytes) -> Response {
    let request: Replacement = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return invalid_json(&error),
    };

    run_change(
        &shared,
        "replace services".to_owned(),
        |shared, caller| async move {
            let control = shared.service_control().ok_or_else(no_services)?;
            control.replace_services(&caller, request).await
        },
    )
    .await
}

/// This is a POST, and so needs the token, because the variables may hold secrets.
pub(super) async fn entrance(State(shared): Shared, Path(name): Path<String>) -> Response {
    run_change(&shared, "exec".to_owned(), |shared, _| async move {
        let id = NodeId::new(&name).map_err(|_| EngineError::UnknownNode(name))?;
        let control = shared.service_control().ok_or_else(no_services)?;
        control.entrance(&id)
    })
    .await
}

pub(super) async fn signal(
    State(shared): Shared,
    Path(name): Path<String>,
    body: Bytes,
) -> Response {
    let SignalRequest { signal } = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return invalid_json(&error),
    };

    run_change(&shared, "signal".to_owned(), |shared, caller| async move {
        if Signal::from_named_raw(signal).is_none() {
            return Err(EngineError::InvalidRequest(format!(
                "no such signal: {signal}"
            )));
        }

        let id = NodeId::new(&name).map_err(|_| EngineError::UnknownNode(name))?;
        let services = shared.services();
        if services.is_empty() {
            return Err(no_services());
        }

        let control = shared.service_control().ok_or_else(no_services)?;
        let is_stop = control.signal(&caller, &id, signal).await?;

        // As in Docker, a paused service wakes up to handle such a signal.
        if is_stop {
            end_pause(&*shared.host, &caller, &id).await?;
        }
        Ok(ServiceList { services })
    })
    .await
}

fn no_services() -> EngineError {
    EngineError::Refused("this cluster runs no Compose project".to_owned())
}
