//! `/api/lesson`: the lesson that the live page shows, and the student's clicks.

use std::future::pending;
use std::net::SocketAddr;

use axum::extract::State;
use axum::response::Response;
use http::{HeaderMap, StatusCode};

use crate::base::error_code::ErrorCode;
use crate::base::server::reachable;
use crate::client::control::ControlClient;
use crate::front::control::input::Json;
use crate::front::control::response::{error_response, json};
use crate::front::control::{ControlState, Shared, auth};
use crate::front::lessons::desk::LessonRequest;
use crate::front::lessons::tours;
use crate::hosts::cluster::access::has_token;

pub(super) async fn state(State(shared): Shared, headers: HeaderMap) -> Response {
    if !has_token(&headers, &shared.access.token) {
        return auth::missing_token("a request for the lesson");
    }

    json(StatusCode::OK, &shared.desk.state())
}

pub(super) async fn request(State(shared): Shared, Json(request): Json<LessonRequest>) -> Response {
    match shared.desk.request(request) {
        Ok(()) => json(StatusCode::OK, &shared.desk.state()),
        Err(why) => error_response(
            StatusCode::CONFLICT,
            ErrorCode::Refused,
            why.to_owned(),
            None,
        ),
    }
}

/// Starts the player of the tours once the page begins the first one. Most clusters never need it.
pub(super) async fn offer_tours(shared: &ControlState, address: SocketAddr) {
    shared.desk.await_first_lesson().await;

    let url = format!("http://{}", reachable(address));
    if let Ok(control) = ControlClient::new(&url, &shared.access.token) {
        // Without a thread, the page offers only to leave the lesson.
        let _ = tours::serve_in_thread(
            shared.desk.clone(),
            shared.host.clone(),
            control,
            shared.stop.clone(),
        );
    }
    pending().await
}
