//! Routes for the services of a Compose project.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::Response;
use http::StatusCode;
use rustix::process::Signal;
use serde::Deserialize;
use tokio::time::timeout;

use crate::base::types::NodeId;
use crate::front::control::Shared;
use crate::front::control::change::run_change;
use crate::front::control::faults::end_pause;
use crate::front::control::input::{Json, Query};
use crate::front::control::response::json;
use crate::model::host::HostError;
use crate::model::wire::services::{ExitList, Replacement, ServiceList, SignalRequest};

pub(super) async fn list(State(shared): Shared) -> Response {
    let services = shared.services();
    json(StatusCode::OK, &ServiceList { services })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ExitsQuery {
    from: Option<u64>,
    timeout_ms: Option<u64>,
}

pub(super) async fn exits(State(shared): Shared, Query(query): Query<ExitsQuery>) -> Response {
    let seq = query.from.unwrap_or(0);
    let wait = query.timeout_ms.unwrap_or(0);

    let mut exits = Vec::new();
    if let Some(control) = shared.service_control() {
        let awaited = timeout(Duration::from_millis(wait), control.exits_after(seq));
        exits = awaited.await.unwrap_or_default();
    }
    json(StatusCode::OK, &ExitList { exits })
}

pub(super) async fn replace(State(shared): Shared, Json(request): Json<Replacement>) -> Response {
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
        let id = NodeId::new(&name).map_err(|_| HostError::UnknownNode(name))?;
        let control = shared.service_control().ok_or_else(no_services)?;
        control.entrance(&id)
    })
    .await
}

pub(super) async fn signal(
    State(shared): Shared,
    Path(name): Path<String>,
    Json(SignalRequest { signal }): Json<SignalRequest>,
) -> Response {
    run_change(&shared, "signal".to_owned(), |shared, caller| async move {
        if Signal::from_named_raw(signal).is_none() {
            return Err(HostError::InvalidRequest(format!(
                "no such signal: {signal}"
            )));
        }

        let id = NodeId::new(&name).map_err(|_| HostError::UnknownNode(name))?;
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

fn no_services() -> HostError {
    HostError::Refused("this cluster runs no Compose project".to_owned())
}
