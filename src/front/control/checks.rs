//! Checks the data of an engine, whose logs no probe shows.

use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use serde::Deserialize;
use tokio::time::timeout;

use crate::base::error_code::ErrorCode;
use crate::client::cluster_status::why_unobserved;
use crate::front::control::input::Query;
use crate::front::control::response::{bad_request, error_response, json};
use crate::front::control::{Shared, gateway};
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::control::MAX_TIMEOUT_MS;
use crate::stores::digest::are_equal;
use crate::trials::harness::condition::default_timeout;

/// The last comparison of a wait begins just before its deadline, and should still tell whether the data differs.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

const TOO_SLOW: &str = "the time ended before all keys were read, so allow a longer timeout";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct EqualQuery {
    timeout_ms: Option<u64>,
}

/// Checks the parameter `timeoutMs`.
pub(super) fn parse_timeout(milliseconds: Option<u64>) -> Result<Option<Duration>, String> {
    if milliseconds.is_some_and(|time| time > MAX_TIMEOUT_MS) {
        return Err(format!("timeoutMs is a number up to {MAX_TIMEOUT_MS}"));
    }

    Ok(milliseconds.map(Duration::from_millis))
}

pub(super) async fn unchecked(State(shared): Shared) -> Response {
    json(
        StatusCode::OK,
        &shared.other_store().and_then(NodeHost::unchecked_writes),
    )
}

pub(super) async fn equal(State(shared): Shared, Query(query): Query<EqualQuery>) -> Response {
    let limit = match parse_timeout(query.timeout_ms) {
        Ok(limit) => limit.unwrap_or_else(|| default_timeout(&shared.host.store())),
        Err(why) => return bad_request(why),
    };

    let is_equal = async { has_equal_data(shared.other_store()?, limit).await };
    match is_equal.await.transpose() {
        Ok(is_equal) => json(StatusCode::OK, &is_equal),
        Err(why) => error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::NotObserved,
            why,
            None,
        ),
    }
}

/// Returns `None` if the data cannot be compared, and an error if a node cannot be read at present, or not within
/// `limit`.
pub(super) async fn has_equal_data(
    host: &dyn NodeHost,
    limit: Duration,
) -> Option<Result<bool, String>> {
    if let Some(is_equal) = host.has_equal_data() {
        return Some(Ok(is_equal));
    }
    let client = host.store_clients()?.observer;
    if !client.capabilities().scan {
        return None;
    }
    let rows = gateway::rows(host).await;
    if let Some(why) = why_unobserved(rows.iter(), &host.store()) {
        return Some(Err(why));
    }

    let running = rows.into_iter().filter(|row| row.answer.is_some());
    let nodes = Vec::from_iter(running.map(|row| row.id));

    let compared = timeout(limit.max(MIN_TIMEOUT), are_equal(&*client, &nodes)).await;
    Some(compared.unwrap_or_else(|_| Err(TOO_SLOW.to_owned())))
}
