//! `/api/lesson`: the lesson that the live page shows, and the student's clicks.

use std::future::pending;
use std::net::SocketAddr;

use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;

use crate::base::error_code::ErrorCode;
use crate::base::server::reachable;
use crate::client::control::ControlClient;
use crate::front::control::response::{error_response, json};
use crate::front::control::{ControlState, Shared, auth};
use crate::front::lessons::tours;

pub(super) async fn state(State(shared): Shared, request: Request) -> Response {
    if !auth::has_token(&request, &shared.access.token) {
        return auth::missing_token("a request for the lesson");
    }

    json(StatusCode::OK, &shared.desk.state())
}

pub(super) async fn request(State(shared): Shared, body: Bytes) -> Response {
    let request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => {
            let message = format!("the body is no request for a lesson: {error}");
            return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
        }
    };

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
