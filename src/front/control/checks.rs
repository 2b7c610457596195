//! Checks the data of an engine, whose logs no probe shows.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use tokio::time::timeout;

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::client::cluster_status::why_unobserved;
use crate::front::control::response::{error_response, json};
use crate::front::control::{Shared, gateway};
use crate::hosts::cluster::host::NodeHost;
use crate::stores::digest::are_equal;

/// The answer must arrive before the timeout of a command's request.
const SCAN_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn unchecked(State(shared): Shared) -> Response {
    json(
        StatusCode::OK,
        &shared.other_store().and_then(NodeHost::unchecked_writes),
    )
}

pub(super) async fn equal(State(shared): Shared) -> Response {
    let is_equal = async { has_equal_data(shared.other_store()?).await };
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

/// Returns `None` if the data cannot be compared, and an error if a node cannot be read at present.
pub(super) async fn has_equal_data(host: &dyn NodeHost) -> Option<Result<bool, String>> {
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
    let (nodes, counts): (Vec<NodeId>, BTreeSet<_>) = running
        .map(|row| (row.id, row.answer.map(|answer| answer.total_keys)))
        .unzip();
    // Keys that expire can explain other counts, so these prove no difference.
    let too_slow = format!(
        "the nodes report different numbers of keys, and reading all takes more than {SCAN_TIMEOUT:?}"
    );
    let compared = timeout(SCAN_TIMEOUT, are_equal(&*client, &nodes)).await;
    compared
        .ok()
        .or((counts.len() > 1).then_some(Err(too_slow)))
}
