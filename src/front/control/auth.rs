//! Checks the token of each request before the routes.
//!
//! `cluster open` does not put the token into the browser's URL. It uses a ticket that works once, and expires after two
//! minutes.

use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt, Limited};

use crate::base::encoding::without_byte_order_mark;
use crate::base::error_code::ErrorCode;
use crate::base::server::{ClientConnection, READ_TIMEOUT};
use crate::base::sync::Mutex;
use crate::front::control::change::ACTION_ID;
use crate::front::control::response::{bad_request, error_response, json};
use crate::front::control::{ControlState, Shared, replay};
use crate::hosts::cluster::access::{Refusal, has_token, is_equal_in_constant_time};
use crate::model::wire::control::{Session, Ticket};
use crate::model::wire::replay::{ACTION_HEADER, action_id};

/// The longest body of a request that changes the cluster, in bytes.
const MAX_BODY: usize = 1 << 20;

/// The route where a page exchanges a ticket for the token.
pub(super) const SESSION: &str = "/api/session";

/// The route where `cluster open` gets a ticket.
pub(super) const TICKETS: &str = "/api/tickets";

/// How long a ticket is valid.
const TICKET_TIME: Duration = Duration::from_secs(120);

/// Tickets for the live page. `cluster open` passes one on the command line of a browser, which other users can read.
/// So a ticket is valid for a short time, and only once.
#[derive(Default)]
pub(super) struct Tickets(Mutex<Vec<(String, Instant)>>);

impl Tickets {
    fn create(&self) -> Result<String, getrandom::Error> {
        let ticket = format!("{:016x}{:016x}", getrandom::u64()?, getrandom::u64()?);
        let mut valid = self.valid();
        valid.push((ticket.clone(), Instant::now() + TICKET_TIME));
        Ok(ticket)
    }

    /// Returns whether the ticket was valid. It no longer is.
    fn redeem(&self, ticket: &str) -> bool {
        let mut valid = self.valid();
        let is_given = |(known, _): &(String, _)| {
            is_equal_in_constant_time(known.as_bytes(), ticket.as_bytes())
        };
        let position = valid.iter().position(is_given);
        position.map(|position| valid.remove(position)).is_some()
    }

    fn valid(&self) -> MutexGuard<'_, Vec<(String, Instant)>> {
        let mut tickets = self.0.lock();
        let now = Instant::now();
        tickets.retain(|(_, until)| now < *until);
        tickets
    }
}

pub(super) async fn create_ticket(State(shared): Shared) -> Response {
    match shared.tickets.create() {
        Ok(ticket) => json(StatusCode::OK, &Ticket { ticket }),
        Err(error) => {
            let message = format!("the system gives no random numbers: {error}");
            error_response(
                StatusCode::INTERNAL_SERVER_ERROR,
                ErrorCode::System,
                message,
                None,
            )
        }
    }
}

pub(super) async fn redeem_ticket(State(shared): Shared, ticket: String) -> Response {
    if shared.tickets.redeem(&ticket) {
        let token = shared.access.token.clone();
        return json(StatusCode::OK, &Session { token });
    }
    let message = "this ticket was used already, or is too old".to_owned();
    let open = shared.host.core().command("open");
    unauthorized(message, &format!("open the page again: {open}"))
}

/// Returns a 401, which must name a scheme (RFC 9110, §15.5.2).
fn unauthorized(message: String, hint: &str) -> Response {
    let hint = Some(hint.to_owned());
    let mut response = error_response(
        StatusCode::UNAUTHORIZED,
        ErrorCode::Unauthorized,
        message,
        hint,
    );
    let challenge = HeaderValue::from_static("Bearer realm=\"cluster\"");
    response
        .headers_mut()
        .insert(header::WWW_AUTHENTICATE, challenge);
    response
}

/// Returns the 403 for a visitor that the server does not serve.
pub(super) fn forbidden(refusal: &Refusal) -> Response {
    let (code, message) = match refusal {
        Refusal::OtherUser => (ErrorCode::OtherUser, "this cluster belongs to another user"),
        Refusal::ForeignHost(_) | Refusal::ForeignOrigin(_) => (
            ErrorCode::ForeignHost,
            "this server does not accept this Host header",
        ),
    };

    let hint = Some(refusal.hint());
    error_response(StatusCode::FORBIDDEN, code, message.to_owned(), hint)
}

pub(super) async fn authorize(State(shared): Shared, request: Request, next: Next) -> Response {
    // A ticket is a credential of its own.
    let changes = request.method() == Method::POST && request.uri().path() != SESSION;
    if changes && !has_token(request.headers(), &shared.access.token) {
        return missing_token("a request that changes the cluster");
    }

    if changes {
        replay::guard(&shared, request, |request| run_change(request, next)).await
    } else {
        replay::guard(&shared, request, |request| next.run(request)).await
    }
}

async fn run_change(request: Request, next: Next) -> Response {
    let client = request.extensions().get::<ClientConnection>().cloned();
    let (head, body) = request.into_parts();
    let body = Limited::new(body, MAX_BODY).collect();
    let Ok(Ok(body)) = tokio::time::timeout(READ_TIMEOUT, body).await else {
        let message = format!(
            "the body of the request is longer than {MAX_BODY} bytes, or did not come in time"
        );
        return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
    };
    if let Some(client) = &client {
        client.set_busy(true);
    }
    // The client may have given up while this process was suspended.
    if client.is_some_and(|client| client.has_left()) {
        let message = "the client closed its connection before the request was executed".to_owned();
        return error_response(
            StatusCode::REQUEST_TIMEOUT,
            ErrorCode::ClientLeft,
            message,
            None,
        );
    }

    let body = body.to_bytes();
    let text = body.slice_ref(without_byte_order_mark(&body));
    let action = action_id(&head.headers);
    if action.is_none() && head.headers.contains_key(ACTION_HEADER) {
        return bad_request("the header X-Cluster-Action must be a number".to_owned());
    }

    let response = next.run(Request::from_parts(head, Body::from(text)));
    ACTION_ID.scope(action, response).await
}

pub(super) fn missing_token(request: &str) -> Response {
    let hint = "send `Authorization: Bearer TOKEN`, with the token in the state file";
    unauthorized(format!("{request} needs its token"), hint)
}

/// `--record 0` keeps past keys and values from those who lack the token.
pub(super) fn may_see_past(shared: &ControlState, headers: &HeaderMap) -> bool {
    shared.host.recorder().is_some() || has_token(headers, &shared.access.token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticket_is_valid_once() {
        let tickets = Tickets::default();
        let [first, second] = [(); 2].map(|()| tickets.create().expect("random numbers"));
        assert!(!tickets.redeem("") && !tickets.redeem(&first[1..]));
        assert!(tickets.redeem(&first) && !tickets.redeem(&first));
        assert!(tickets.redeem(&second));
    }
}
