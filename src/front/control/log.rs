//! `/api/log`: streams the events and facts of a cluster, one page in each line.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use futures_util::stream;
use http::header;
use serde::Deserialize;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::front::control::Shared;
use crate::front::control::input::Query;
use crate::hosts::cluster::events::EventLog;
use crate::model::wire::control::VERSION_HEADER;
use crate::model::wire::log::{LogPage, LogPosition, gathering_time};

/// While nothing happens, an empty page in each interval keeps the connection open.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

struct LogReader {
    log: Arc<EventLog>,
    position: LogPosition,
    follows: bool,
    gathering_time: Duration,
    stop: CancellationToken,
    is_at_end: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LogQuery {
    events: Option<u64>,
    facts: Option<u64>,
    follow: Option<bool>,
}

pub(super) async fn pages(State(shared): Shared, Query(query): Query<LogQuery>) -> Response {
    let host = &shared.host;
    let reader = LogReader {
        log: host.core().events.clone(),
        position: LogPosition {
            events: query.events.unwrap_or(0),
            facts: query.facts.unwrap_or(0),
        },
        follows: query.follow.unwrap_or(true),
        gathering_time: gathering_time(host.info().nodes.len()),
        stop: shared.stop.clone(),
        is_at_end: false,
    };
    if !reader.follows {
        reader.log.close_sums();
    }

    let lines = stream::unfold(reader, |mut reader| async move {
        let page = reader.next().await?;
        let json = serde_json::to_string(&page).expect("the log is always JSON");
        Some((Ok::<_, Infallible>(json + "\n"), reader))
    });
    Response::builder()
        .header(header::CONTENT_TYPE, "application/x-ndjson")
        .header(VERSION_HEADER, env!("CARGO_PKG_VERSION"))
        .body(Body::from_stream(lines))
        .expect("constant headers are valid")
}

impl LogReader {
    async fn next(&mut self) -> Option<LogPage> {
        if self.is_at_end && !(self.follows && self.wait().await) {
            return None;
        }

        let page = self.log.page(self.position);
        self.position = page.next;
        self.is_at_end = !page.is_full();
        self.follows &= !page.is_last();
        Some(page)
    }

    /// Waits until the next page is due. Returns false if the server stops first.
    async fn wait(&self) -> bool {
        tokio::select! {
            // A cluster may stop at once after its last event.
            biased;
            () = self.log.wait_beyond(self.position) => sleep(self.gathering_time).await,
            () = self.stop.cancelled() => return false,
            () = sleep(KEEP_ALIVE_INTERVAL) => {}
        }
        true
    }
}
