//! Streams the events of a cluster as server-sent events, from any event number on.
//!
//! The numbers begin at 1 again after `cluster start`. A client detects such a restart by the `nonce` in `/api/info`.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::{self, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, Stream};
use http::{HeaderMap, HeaderValue};
use serde::Deserialize;

use crate::base::event::Event;
use crate::front::control::input::Query;
use crate::front::control::response::bad_request;
use crate::front::control::{ControlState, Shared};
use crate::model::wire::control::{EventRecord, VERSION_HEADER};

/// The most events that are read from the log at once.
const PAGE: usize = 500;

/// The interval of keep-alive comments while there are no events.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

struct EventReader {
    shared: Arc<ControlState>,
    seq: u64,
    page: VecDeque<EventRecord>,
    follow: bool,
    has_ended: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EventsQuery {
    from: Option<u64>,
    follow: Option<bool>,
}

pub(super) async fn events(
    State(shared): Shared,
    Query(query): Query<EventsQuery>,
    headers: HeaderMap,
) -> Response {
    // A browser that reconnects sends the number of the last event it has received.
    let last_id = headers.get("last-event-id").filter(|id| !id.is_empty());
    let resumed: Option<u64> = last_id.and_then(|id| id.to_str().ok()?.parse().ok());
    if last_id.is_some() && resumed.is_none() {
        return bad_request("the header Last-Event-ID must be the number of an event".to_owned());
    }

    let seq = match resumed {
        // Each process counts from 1. An id that this one has never sent comes from an earlier one.
        Some(id) if id > shared.highest_sent_event.load(Ordering::Relaxed) => 0,
        Some(id) => id,
        None => query.from.unwrap_or(0),
    };

    let follow = query.follow.unwrap_or(true);
    let reader = EventReader {
        shared,
        seq,
        page: VecDeque::new(),
        follow,
        has_ended: false,
    };
    let mut response = Sse::new(records(reader))
        .keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL))
        .into_response();
    let version = HeaderValue::from_static(env!("CARGO_PKG_VERSION"));
    response.headers_mut().insert(VERSION_HEADER, version);
    response
}

fn records(reader: EventReader) -> impl Stream<Item = Result<sse::Event, Infallible>> + use<> {
    stream::unfold(reader, |mut reader| async move {
        let record = reader.next().await?;
        let json = serde_json::to_string(&record).expect("events are always JSON");
        let event = sse::Event::default().id(record.seq.to_string()).data(json);
        Some((Ok(event), reader))
    })
}

impl EventReader {
    async fn next(&mut self) -> Option<EventRecord> {
        while self.page.is_empty() {
            if self.has_ended {
                return None;
            }
            self.page = self.shared.host.core().events.after(self.seq, PAGE).into();
            if self.page.is_empty() {
                if !self.follow {
                    return None;
                }
                tokio::select! {
                    // A cluster may stop at once after its last event.
                    biased;
                    () = self.shared.host.core().events.wait_after(self.seq) => {}
                    () = self.shared.stop.cancelled() => return None,
                }
            }
        }
        let record = self.page.pop_front()?;
        self.seq = record.seq;
        let highest_sent = &self.shared.highest_sent_event;
        highest_sent.fetch_max(record.seq, Ordering::Relaxed);

        // `Stopping` is always the last event.
        self.has_ended = record.event == Event::Stopping;
        Some(record)
    }
}
