//! The input of a request is honoured, or refused with 400 and its name.
//!
//! A handler declares what it reads by the types of its arguments. [`on`] makes a route of it, and that route refuses
//! each part of a request that no argument reads:
//!
//! | part | argument | without that argument |
//! |---|---|---|
//! | the query | [`Query`] | any parameter is refused |
//! | the body | [`Json`], or a raw `Body` or `String` | any body but `{}` is refused |
//! | conditional headers | [`Conditions`] | refused, except those that caches add to a read |
//!
//! The type in a [`Query`] or a [`Json`] has `deny_unknown_fields`. `tests/live/control_input.rs` checks that for each
//! route in `openapi.json`.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest, FromRequestParts, Path, Request, State};
use axum::handler::Handler;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{self, MethodFilter, MethodRouter};
use http::HeaderMap;
use http::request::Parts;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tokio::time::timeout;

use crate::base::encoding::without_byte_order_mark;
use crate::base::query;
use crate::base::server::READ_TIMEOUT;
use crate::front::control::ControlState;
use crate::front::control::json_body::parse_object;
use crate::front::control::parameters::from_query;
use crate::front::control::response::bad_request;
use crate::hosts::tasks::http::conditions::{self, Honoured};

/// How much of an unexpected body is read to name its fields, in bytes.
const MAX_UNREAD_BODY: usize = 64 << 10;

/// The parameters of a request.
pub(super) struct Query<T>(pub(super) T);

/// A body that is a JSON object. An empty body means `{}`.
pub(super) struct Json<T>(pub(super) T);

/// The headers of a write of a key, whose handler honours or refuses its conditions.
pub(super) struct Conditions(pub(super) HeaderMap);

/// Says what is wrong with a request.
pub(super) struct InvalidInput(String);

impl IntoResponse for InvalidInput {
    fn into_response(self) -> Response {
        bad_request(self.0)
    }
}

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Query<T> {
    type Rejection = InvalidInput;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, InvalidInput> {
        let parsed = from_query(head.uri.query().unwrap_or_default());

        parsed
            .map(Query)
            .map_err(|why| InvalidInput(format!("invalid query: {why}")))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = InvalidInput;

    async fn from_request(request: Request, state: &S) -> Result<Self, InvalidInput> {
        let invalid = |why: String| InvalidInput(format!("invalid request body: {why}"));

        let body = Bytes::from_request(request, state).await;
        let body = body.map_err(|error| invalid(error.body_text()))?;

        parse_object(&body).map(Json).map_err(invalid)
    }
}

impl<S: Sync> FromRequestParts<S> for Conditions {
    type Rejection = Infallible;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Conditions(head.headers.clone()))
    }
}

/// A part of a request that a route refuses unless its handler reads it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    Query,
    Body,
    Conditions,
}

/// A type that a handler may take. `RawQuery` and `Bytes` are none, because they could ignore input.
pub(super) trait Argument {
    const READS: Option<Part> = None;
}

impl<T> Argument for State<T> {}
impl<T> Argument for Path<T> {}
impl Argument for HeaderMap {}

impl<T> Argument for Query<T> {
    const READS: Option<Part> = Some(Part::Query);
}

impl<T> Argument for Json<T> {
    const READS: Option<Part> = Some(Part::Body);
}

impl Argument for Body {
    const READS: Option<Part> = Some(Part::Body);
}

impl Argument for String {
    const READS: Option<Part> = Some(Part::Body);
}

impl Argument for Conditions {
    const READS: Option<Part> = Some(Part::Conditions);
}

/// The arguments of a handler as axum lists them: a marker, and then their types.
pub(super) trait Arguments: 'static {
    fn reads(part: Part) -> bool;
}

macro_rules! impl_arguments {
    ($($argument:ident),*) => {
        impl<Marker: 'static, $($argument: Argument + 'static),*> Arguments for (Marker, $($argument,)*) {
            fn reads(part: Part) -> bool {
                [$($argument::READS),*].contains(&Some(part))
            }
        }
    };
}

impl_arguments!();
impl_arguments!(A);
impl_arguments!(A, B);
impl_arguments!(A, B, C);

/// Routes `method` to `handler`, and refuses the input that the handler does not read.
pub(super) fn on<A: Arguments>(
    method: MethodFilter,
    handler: impl Handler<A, Arc<ControlState>>,
) -> MethodRouter<Arc<ControlState>> {
    let reads: fn(Part) -> bool = A::reads;

    routing::on(method, handler).route_layer(middleware::from_fn_with_state(reads, refuse_unread))
}

async fn refuse_unread(
    State(reads): State<fn(Part) -> bool>,
    request: Request,
    next: Next,
) -> Result<Response, InvalidInput> {
    let (head, mut body) = request.into_parts();

    if !reads(Part::Query) {
        check_no_parameter(head.uri.query().unwrap_or_default())?;
    }

    let honoured = if reads(Part::Conditions) {
        Honoured::OfWrite
    } else {
        Honoured::None
    };
    conditions::check(&head.method, &head.headers, honoured).map_err(InvalidInput)?;

    if !reads(Part::Body) {
        check_no_body(std::mem::take(&mut body)).await?;
    }

    Ok(next.run(Request::from_parts(head, body)).await)
}

fn check_no_parameter(query: &str) -> Result<(), InvalidInput> {
    let Some(parameter) = query::parameters(query).next() else {
        return Ok(());
    };

    let name = parameter.name;
    Err(InvalidInput(format!(
        "invalid query: `{name}`: this route takes no parameters"
    )))
}

async fn check_no_body(body: Body) -> Result<(), InvalidInput> {
    const NO_BODY: &str = "this route takes no body";
    let invalid = || InvalidInput(format!("invalid request body: {NO_BODY}"));

    let Ok(Ok(body)) = timeout(READ_TIMEOUT, to_bytes(body, MAX_UNREAD_BODY)).await else {
        return Err(invalid());
    };
    let fields: Map<String, Value> =
        parse_object(without_byte_order_mark(&body)).map_err(|_| invalid())?;

    match fields.keys().next() {
        Some(name) => Err(InvalidInput(format!(
            "invalid request body: `{name}`: {NO_BODY}"
        ))),
        None => Ok(()),
    }
}
