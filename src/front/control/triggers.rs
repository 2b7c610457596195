//! Routes that arm and list triggers.

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;

use crate::front::control::Shared;
use crate::front::control::input::Json;
use crate::front::control::response::{host_error, json};
use crate::model::wire::triggers::{Trigger, TriggerList};

pub(super) async fn list(State(shared): Shared) -> Response {
    let triggers = shared.host.core().net.requests().triggers();
    json(StatusCode::OK, &TriggerList { triggers })
}

pub(super) async fn arm(State(shared): Shared, Json(trigger): Json<Trigger>) -> Response {
    match shared.host.core().arm(trigger).await {
        Ok(armed) => json(StatusCode::OK, &armed),
        Err(error) => host_error(&shared, &error),
    }
}
