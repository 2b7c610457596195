//! Routes that arm and list triggers.

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use http::StatusCode;

use crate::front::control::faults::invalid_json;
use crate::front::control::{Shared, engine_error, json};
use crate::model::engine::{Engine, EngineError};
use crate::model::wire::triggers::TriggerList;

pub(super) async fn list<E: Engine>(State(shared): Shared<E>) -> Response {
    let triggers = shared
        .host
        .as_ref()
        .map(|host| host.core().net.requests().triggers());
    json(
        StatusCode::OK,
        &TriggerList {
            triggers: triggers.unwrap_or_default(),
        },
    )
}

pub(super) async fn arm<E: Engine>(State(shared): Shared<E>, body: Bytes) -> Response {
    let trigger = match serde_json::from_slice(&body) {
        Ok(trigger) => trigger,
        Err(error) => return invalid_json(&error),
    };
    let armed = match &shared.host {
        Some(host) => host.core().arm(trigger).await,
        None => Err(EngineError::Refused(
            "this cluster does not show the requests of its clients".to_owned(),
        )),
    };
    match armed {
        Ok(armed) => json(StatusCode::OK, &armed),
        Err(error) => engine_error(&shared, &error),
    }
}
