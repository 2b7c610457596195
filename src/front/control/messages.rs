//! Routes that count the messages between nodes, and list those of the recording by number.

use std::time::{Duration, Instant};

use axum::extract::{RawQuery, State};
use axum::response::Response;
use http::StatusCode;
use serde::Serialize;

use crate::base::error_code::ErrorCode;
use crate::base::query;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::front::control::recording::no_recording;
use crate::front::control::response::{error_response, json, panicked};
use crate::front::control::{ControlState, Shared};
use crate::model::recording::message_list::{MessageList, Origin};
use crate::model::wire::messages::{MessageCounts, Traffic};

/// The most messages in one response.
const MAX_LISTED: usize = 5_000;

const MAX_SECONDS: u64 = 24 * 3600;

/// The part of the recording that is listed: all of it, until a client restarts the list.
#[derive(Default)]
pub(super) struct Listing(Mutex<Window>);

#[derive(Clone, Copy, Default)]
struct Window {
    origin: Origin,
    until: Option<Instant>,
}

/// The answer to `GET /api/messages`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Messages {
    #[serde(flatten)]
    counts: MessageCounts,
    /// The same numbers as `heartbeats` and `others`, as one object. Programs read them in both places.
    counted: MessageCounts,
    /// The connections and requests of nodes and of clients.
    traffic: Traffic,
    #[serde(flatten)]
    list: MessageList,
}

pub(super) async fn list(State(shared): Shared, RawQuery(query): RawQuery) -> Response {
    let from = query::number(query.as_deref(), "from");
    // Nodes run on the same threads, and must not wait until all messages are in words.
    let response = task::run_blocking(move || json(StatusCode::OK, &read(&shared, from)));
    response
        .await
        .unwrap_or_else(|_| panicked("the list of messages"))
}

fn read(shared: &ControlState, from: Option<u64>) -> Messages {
    let Window { origin, until } = *shared.listing.0.lock();
    let is_open = until.is_none_or(|until| Instant::now() < until);
    let (from, limit) = from.map_or((0, 0), |from| (from, MAX_LISTED));
    let list = match shared.host.recorder() {
        Some(recorder) if is_open => recorder.list_messages(origin, from, limit),
        _ => MessageList::default(),
    };
    let net = &shared.host.core().net;
    let counts = net.message_counts();
    Messages {
        counts,
        counted: counts,
        traffic: net.traffic(),
        list,
    }
}

pub(super) async fn http(State(shared): Shared) -> Response {
    let Some(recorder) = shared.host.recorder().cloned() else {
        return no_recording();
    };
    let list = move || json(StatusCode::OK, &recorder.http_messages(MAX_LISTED));
    task::run_blocking(list)
        .await
        .unwrap_or_else(|_| panicked("the list of messages"))
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct ListRestarted {
    /// For how many seconds the list can be read.
    seconds: u64,
}

pub(super) async fn restart(State(shared): Shared, RawQuery(query): RawQuery) -> Response {
    let Some(seconds @ ..=MAX_SECONDS) = query::number(query.as_deref(), "seconds") else {
        let message = format!("seconds must be a number from 0 to {MAX_SECONDS}");
        let hint = Some("add ?seconds=60, or ?seconds=0 to end the list".to_owned());
        return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, hint);
    };
    let Some(recorder) = shared.host.recorder() else {
        return no_recording();
    };
    *shared.listing.0.lock() = Window {
        origin: recorder.next_message(),
        until: Some(Instant::now() + Duration::from_secs(seconds)),
    };
    json(StatusCode::OK, &ListRestarted { seconds })
}
