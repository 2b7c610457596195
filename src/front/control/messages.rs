//! Routes that count the messages between nodes, and list those of the recording by number.

use std::time::{Duration, Instant};

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::base::sync::Mutex;
use crate::base::task;
use crate::front::control::input::Query;
use crate::front::control::recording::no_recording;
use crate::front::control::response::{bad_request, json, panicked};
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    from: Option<u64>,
}

pub(super) async fn list(State(shared): Shared, Query(query): Query<ListQuery>) -> Response {
    // Nodes run on the same threads, and must not wait until all messages are in words.
    let response = task::run_blocking(move || json(StatusCode::OK, &read(&shared, query.from)));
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RestartQuery {
    seconds: Option<u64>,
}

pub(super) async fn restart(State(shared): Shared, Query(query): Query<RestartQuery>) -> Response {
    let Some(seconds @ ..=MAX_SECONDS) = query.seconds else {
        return bad_request(format!(
            "seconds must be a number from 0 to {MAX_SECONDS}; add ?seconds=60, or ?seconds=0 to end the list"
        ));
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
