//! The responses of a node, with the course chapter's fields in the chapter's order, and its CORS headers on each
//! response to a client.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, HeaderName, StatusCode};
use serde::Serialize;

use crate::base::encoding::{foreign_encoding, without_byte_order_mark};
use crate::base::types::EntryId;
use crate::base::value::{InvalidValue, Key, MAX_DEPTH, MAX_KEY, Value};
use crate::model::wire::data::{ENTRY_HEADER, FailedResponse};

static HEADERS: [(HeaderName, HeaderValue); 4] = [
    (
        header::ACCESS_CONTROL_ALLOW_ORIGIN,
        HeaderValue::from_static("*"),
    ),
    (
        header::ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static("GET, POST, PUT, DELETE, OPTIONS"),
    ),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("Content-Type, If-Match, If-None-Match, Idempotency-Key"),
    ),
    (
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("ETag"),
    ),
];

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Error<'a> {
    /// What is wrong, such as `Invalid JSON`.
    error: &'a str,
    /// What to do about a 403, or about a body that is not UTF-8 or is nested too deep.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
}

impl Error<'_> {
    pub(crate) fn invalid_json(body: &[u8]) -> Error<'static> {
        Error {
            error: "Invalid JSON",
            hint: explain_invalid(body),
        }
    }
}

/// A plain syntax error gets the chapter's answer, which has no hint.
fn explain_invalid(body: &[u8]) -> Option<String> {
    if let Some(encoding) = foreign_encoding(body) {
        return Some(format!(
            "the body seems to be in {encoding}; send it in UTF-8"
        ));
    }

    match Value::parse(without_byte_order_mark(body)).err()? {
        InvalidValue::Syntax(_) | InvalidValue::LoneSurrogate => None,
        InvalidValue::TooDeep => Some(format!(
            "a value has at most {MAX_DEPTH} levels of arrays and objects; flatten it, or send it as a string"
        )),
    }
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct KeyError<'a> {
    /// What is wrong, such as `Key not found`.
    error: &'a str,
    /// The key of the request.
    key: &'a Key,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct VersionError<'a> {
    /// Always `Precondition failed`.
    error: &'a str,
    /// The key of the request.
    key: &'a Key,
    /// The current version of the key; null if the key does not exist.
    version: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LimitError<'a> {
    /// What is too large, such as `Value too large`.
    error: &'a str,
    /// The largest allowed size: in bytes for a key or a value.
    limit: usize,
}

/// Returns a response with a body that is JSON already.
pub(crate) fn bytes(status: StatusCode, body: Bytes) -> Response {
    let mut response = with_headers(body, &HEADERS);
    *response.status_mut() = status;
    response
}

/// Answers a message that only our own nodes send. It has only the first CORS header, because the others
/// are longer than the answer.
pub(super) fn to_peer(body: Bytes) -> Response {
    with_headers(body, &HEADERS[..1])
}

fn with_headers(json: Bytes, cors: &[(HeaderName, HeaderValue)]) -> Response {
    // An ETag may follow.
    let mut headers = HeaderMap::with_capacity(cors.len() + 2);
    let content_type = const { HeaderValue::from_static("application/json") };
    headers.insert(header::CONTENT_TYPE, content_type);
    for (name, value) in cors {
        headers.insert(name, value.clone());
    }
    let mut response = Response::new(Body::from(json));
    *response.headers_mut() = headers;
    response
}

pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Response {
    bytes(
        status,
        serde_json::to_vec(body)
            .expect("answers are always JSON")
            .into(),
    )
}

pub(crate) fn error(status: StatusCode, error: &str) -> Response {
    json(status, &Error { error, hint: None })
}

/// Has no CORS headers, so that a foreign page learns nothing.
pub(super) fn forbidden(error: &str, hint: String) -> Response {
    let hint = Some(hint);
    let mut response = json(StatusCode::FORBIDDEN, &Error { error, hint });

    for (name, _) in &HEADERS {
        response.headers_mut().remove(name);
    }
    response
}

pub(crate) fn invalid_json(body: &[u8]) -> Response {
    json(StatusCode::BAD_REQUEST, &Error::invalid_json(body))
}

pub(crate) fn preflight() -> Response {
    let mut response = Response::new(Body::empty());
    let headers = response.headers_mut();
    headers.extend(HEADERS.clone());

    // A page may send any header, such as `Cache-Control`. For a browser, the star does not include `Authorization`.
    let allowed = HeaderValue::from_static(
        "Content-Type, If-Match, If-None-Match, Idempotency-Key, Cache-Control, Authorization, *",
    );
    headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed);
    response
}

pub(crate) fn openapi() -> Response {
    bytes(
        StatusCode::OK,
        Bytes::from_static(include_bytes!("openapi.json")),
    )
}

pub(crate) fn not_found() -> Response {
    error(StatusCode::NOT_FOUND, "Not found")
}

pub(crate) fn no_such_key(key: &Key) -> Response {
    json(
        StatusCode::NOT_FOUND,
        &KeyError {
            error: "Key not found",
            key,
        },
    )
}

pub(super) fn invalid_key() -> Response {
    error(StatusCode::BAD_REQUEST, "Invalid key")
}

pub(super) fn key_too_long() -> Response {
    json(
        StatusCode::URI_TOO_LONG,
        &LimitError {
            error: "Key too long",
            limit: MAX_KEY,
        },
    )
}

pub(super) fn too_large(limit: usize) -> Response {
    json(
        StatusCode::PAYLOAD_TOO_LARGE,
        &LimitError {
            error: "Value too large",
            limit,
        },
    )
}

pub(crate) fn header_too_large(error: &str, limit: usize) -> Response {
    let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
    json(status, &LimitError { error, limit })
}

pub(super) fn request_timeout() -> Response {
    error(StatusCode::REQUEST_TIMEOUT, "The body did not come in time")
}

/// Adds the version of the key as its ETag.
pub(crate) fn with_version(mut response: Response, version: &EntryId) -> Response {
    if let Ok(tag) = HeaderValue::try_from(version.etag_between("\"")) {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

/// Adds the id of the log entry that a deletion has written.
pub(super) fn with_entry(mut response: Response, entry: &EntryId) -> Response {
    if let Ok(tag) = HeaderValue::try_from(entry.etag()) {
        response.headers_mut().insert(ENTRY_HEADER, tag);
    }
    response
}

/// The precondition did not hold, and nothing was written.
pub(super) fn precondition_failed(key: &Key, version: Option<&EntryId>) -> Response {
    let body = VersionError {
        error: "Precondition failed",
        key,
        version: version.map(EntryId::etag),
    };
    let response = json(StatusCode::PRECONDITION_FAILED, &body);
    match version {
        Some(version) => with_version(response, version),
        None => response,
    }
}

/// Another write has used this idempotency key, and nothing was written.
pub(super) fn idempotency_key_reused(key: &Key) -> Response {
    let error = "Idempotency-Key was used for another write";
    json(StatusCode::UNPROCESSABLE_ENTITY, &KeyError { error, key })
}

/// The write may have happened, or may still happen.
pub(crate) fn outcome_unknown(key: &Key, reason: &str) -> Response {
    failed(StatusCode::GATEWAY_TIMEOUT, "Outcome unknown", key, reason)
}

/// The request had no effect. The client may try again.
pub(crate) fn unavailable(key: &Key, reason: &str) -> Response {
    failed(StatusCode::SERVICE_UNAVAILABLE, "Unavailable", key, reason)
}

/// This mode does not support the requested consistency.
pub(super) fn consistency_unsupported(key: &Key, reason: &str) -> Response {
    failed(StatusCode::NOT_IMPLEMENTED, "Not promised", key, reason)
}

pub(crate) fn failed(status: StatusCode, error: &str, key: &Key, reason: &str) -> Response {
    let body = FailedResponse {
        error: error.to_owned(),
        key: key.clone(),
        reason: reason.to_owned(),
    };
    json(status, &body)
}
