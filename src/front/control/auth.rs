//! Checks the Host header and the token of each request.
//!
//! Through a forwarded port, the Host header must be `localhost` or a loopback address. `cluster open` does not put the
//! token into the browser's URL. It uses a ticket that works once, and expires after two minutes.

use std::net::{IpAddr, SocketAddr};
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::{HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt, Limited};

use crate::base::encoding::without_byte_order_mark;
use crate::base::error_code::ErrorCode;
use crate::base::server::{ClientConnection, READ_TIMEOUT};
use crate::base::sync::Mutex;
use crate::front::control::change::ACTION_ID;
use crate::front::control::response::{error_response, json};
use crate::front::control::{ControlState, Shared, replay};
use crate::model::wire::control::{Session, Ticket};
use crate::model::wire::replay::action_id;

/// The longest body of a request that changes the cluster, in bytes.
const MAX_BODY: usize = 1 << 20;

/// The route where a page exchanges a ticket for the token.
pub(super) const SESSION: &str = "/api/session";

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
    unauthorized(message, "open the page again: cluster open")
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

/// The Host headers that the server at this address accepts.
pub(super) struct AllowedHosts(SocketAddr);

impl AllowedHosts {
    pub(super) fn of(address: SocketAddr) -> AllowedHosts {
        AllowedHosts(address)
    }

    /// Whether a request to `host` is allowed. A web page can make its own domain name resolve to this server (DNS
    /// rebinding), but the browser then sends this name. So only `localhost` and IP addresses are accepted.
    ///
    /// A forwarded port (`ssh -L 8000:localhost:4000`) has another number, so a loopback name may have any port.
    fn contains(&self, host: &str) -> bool {
        let (name, port) = match host.rsplit_once(':') {
            Some((name, port)) if !host.ends_with(']') => (name, port),
            _ => (host, "80"),
        };
        let Ok(port) = port.parse::<u16>() else {
            return false;
        };

        let name = name.trim_start_matches('[').trim_end_matches(']');
        match name.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => true,
            Ok(ip) => port == self.0.port() && (ip == self.0.ip() || self.0.ip().is_unspecified()),
            Err(_) => name.eq_ignore_ascii_case("localhost"),
        }
    }
}

pub(super) async fn authorize(State(shared): Shared, request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    if !host.is_some_and(|host| shared.hosts.contains(host)) {
        let message = "this server does not accept this Host header".to_owned();
        let hint = Some(format!(
            "use http://127.0.0.1:{}, or localhost with the port that you forward to it",
            shared.hosts.0.port()
        ));
        return error_response(StatusCode::FORBIDDEN, ErrorCode::ForeignHost, message, hint);
    }
    // A ticket is a credential of its own.
    let changes = request.method() == Method::POST && request.uri().path() != SESSION;
    if changes && !has_token(&request, &shared.access.token) {
        return missing_token("a request that changes the cluster");
    }
    if let Some(refusal) = replay::await_end(&shared, request.method(), request.uri().path()).await
    {
        return refusal;
    }
    if !changes {
        return next.run(request).await;
    }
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
    let response = next.run(Request::from_parts(head, Body::from(text)));
    ACTION_ID.scope(action, response).await
}

pub(super) fn missing_token(request: &str) -> Response {
    let hint = "send `Authorization: Bearer TOKEN`, with the token in the state file";
    unauthorized(format!("{request} needs its token"), hint)
}

/// `--record 0` keeps past keys and values from those who lack the token.
pub(super) fn may_see_past(shared: &ControlState, request: &Request) -> bool {
    shared.host.recorder().is_some() || has_token(request, &shared.access.token)
}

pub(super) fn has_token(request: &Request, token: &str) -> bool {
    let given = request
        .headers()
        .get(header::AUTHORIZATION)
        .and_then(|given| given.to_str().ok()?.split_once(' '));
    // The case of a scheme does not matter (RFC 9110, §11.1).
    given.is_some_and(|(scheme, given)| {
        scheme.eq_ignore_ascii_case("Bearer")
            && is_equal_in_constant_time(given.trim_start().as_bytes(), token.as_bytes())
    })
}

/// Compares in constant time, so that the duration reveals nothing about the token.
fn is_equal_in_constant_time(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |all, (x, y)| all | (x ^ y)) == 0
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

    #[test]
    fn only_addresses_and_localhost_name_the_server() {
        let hosts = |address: &str| AllowedHosts::of(address.parse().expect("an address"));
        let (own, open) = (hosts("127.0.0.1:4000"), hosts("0.0.0.0:4000"));
        for host in ["127.0.0.1:4000", "LOCALHOST:4000", "[::1]:4000"] {
            assert!(own.contains(host) && open.contains(host), "{host}");
        }
        for host in [
            "evil.example:4000",
            "127.0.0.1.evil.example:4000",
            "localhost.evil.example:4000",
            "localhost:evil.example",
            "192.168.1.5:4001",
            "",
        ] {
            assert!(!own.contains(host) && !open.contains(host), "{host}");
        }
        assert!(open.contains("192.168.1.5:4000") && !own.contains("192.168.1.5:4000"));
    }
}
