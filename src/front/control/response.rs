//! Builds the responses of the control server. Each names the version of the program, and each error has a code.

use axum::body::Body;
use axum::response::Response;
use http::{Method, StatusCode, header};
use serde::Serialize;

use crate::base::error_code::ErrorCode;
use crate::base::text::{MAX_ERROR_LINE, abridge_lines};
use crate::front::control::ControlState;
use crate::model::host::HostError;
use crate::model::wire::control::{ErrorBody, ErrorDetail, VERSION_HEADER};

/// Returns the response for an error of the host.
pub(super) fn host_error(shared: &ControlState, error: &HostError) -> Response {
    host_error_with_hint(shared, error, None)
}

/// `hint` applies unless the error has one of its own.
pub(super) fn host_error_with_hint(
    shared: &ControlState,
    error: &HostError,
    hint: Option<String>,
) -> Response {
    let (status, code) = match error {
        HostError::UnknownNode(name) => return unknown_node(shared, name),
        HostError::UnknownFaults { .. } => (StatusCode::NOT_FOUND, ErrorCode::UnknownFault),
        HostError::InvalidRequest(_) => (StatusCode::BAD_REQUEST, ErrorCode::Usage),
        HostError::System { .. } | HostError::PartlyHealed { .. } => {
            (StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::System)
        }
        HostError::Stopping => (StatusCode::CONFLICT, ErrorCode::Stopping),
        HostError::Abandoned => (StatusCode::REQUEST_TIMEOUT, ErrorCode::ClientLeft),
        HostError::Refused(_) => (StatusCode::CONFLICT, ErrorCode::Refused),
        HostError::OutcomeUnknown(_) => (StatusCode::GATEWAY_TIMEOUT, ErrorCode::OutcomeUnknown),
        HostError::Unsupported(_) => (StatusCode::NOT_IMPLEMENTED, ErrorCode::Unsupported),
    };
    let hint = match error {
        HostError::Unsupported(_) if shared.host.store().is_built_in() => {
            Some("use a cluster that was started with `cluster up --raft`".to_owned())
        }
        HostError::UnknownFaults { .. } => {
            Some("list the active faults: cluster faults".to_owned())
        }
        _ => hint,
    };
    error_response(status, code, error.to_string(), hint)
}

pub(super) fn bad_request(message: String) -> Response {
    let hint = "for the input of each route: cluster manual --schema control-api".to_owned();
    error_response(
        StatusCode::BAD_REQUEST,
        ErrorCode::Usage,
        message,
        Some(hint),
    )
}

pub(super) fn panicked(what: &str) -> Response {
    let message = format!("{what} failed because of a bug: see the log of the program");
    error_response(
        StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::Internal,
        message,
        None,
    )
}

/// The router adds the `Allow` header.
pub(super) async fn wrong_method(method: Method) -> Response {
    let message = format!("this route does not take {method}");
    let hint = Some("use a method that the Allow header lists".to_owned());
    error_response(
        StatusCode::METHOD_NOT_ALLOWED,
        ErrorCode::WrongMethod,
        message,
        hint,
    )
}

pub(super) fn unknown_route() -> Response {
    let message = "unknown route".to_owned();
    let hint = "for the routes: cluster manual --schema control-api".to_owned();
    error_response(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        message,
        Some(hint),
    )
}

pub(super) fn unknown_node(shared: &ControlState, name: &str) -> Response {
    let ids: Vec<String> = shared
        .host
        .desired_states()
        .into_iter()
        .map(|w| w.id.to_string())
        .collect();
    let ids = match ids.as_slice() {
        [first, .., last] if ids.len() > 12 => format!("{first} to {last}"),
        few => few.join(", "),
    };
    let name: String = name.chars().take(80).collect();
    let message = format!("unknown node {name:?} (nodes: {ids})");
    error_response(StatusCode::NOT_FOUND, ErrorCode::UnknownNode, message, None)
}

pub(super) fn error_response(
    status: StatusCode,
    code: ErrorCode,
    message: String,
    hint: Option<String>,
) -> Response {
    json(
        status,
        &ErrorBody {
            error: ErrorDetail {
                code: code.to_string(),
                message: abridge_lines(&message, MAX_ERROR_LINE),
                hint,
            },
        },
    )
}

pub(super) fn json(status: StatusCode, body: &impl Serialize) -> Response {
    let body = serde_json::to_vec(body).expect("answers are always JSON");
    respond(status, "application/json", body)
}

pub(super) fn respond(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Body>,
) -> Response {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        .header(VERSION_HEADER, env!("CARGO_PKG_VERSION"))
        .body(body.into())
        .expect("constant headers are valid")
}
