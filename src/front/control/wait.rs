//! The route that waits until conditions hold.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::base::error_code::ErrorCode;
use crate::base::shell::unless_default;
use crate::front::control::input::Query;
use crate::front::control::response::{error_response, host_error, json};
use crate::front::control::status::{query_status, time_or_running};
use crate::front::control::{ControlState, Shared, checks, roles};
use crate::front::views::pace::pace_notice;
use crate::model::host::HostError;
use crate::model::wire::time::TimePace;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::condition::{
    Comparisons, Condition, NO_ROLES, NOT_COMPARED, POLL_INTERVAL, default_timeout, with_cause,
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct WaitQuery {
    /// Each has conditions that commas separate.
    #[serde(default, rename = "for")]
    lists: Vec<String>,
    timeout_ms: Option<u64>,
}

pub(super) async fn wait(State(shared): Shared, Query(query): Query<WaitQuery>) -> Response {
    match poll(&shared, &query).await {
        Ok(response) => response,
        Err(error) => host_error(&shared, &error),
    }
}

pub(super) fn parse_condition(text: &str) -> Result<Condition, String> {
    text.parse()
        .map_err(|why| format!("unknown condition {text:?}: {why}"))
}

/// Checks the names of the nodes, and replaces each role by the node that has it now.
pub(super) async fn resolve_nodes(
    shared: &ControlState,
    conditions: &mut [Condition],
) -> Result<(), HostError> {
    for condition in conditions {
        let Condition::Node(name, _) = condition else {
            continue;
        };

        let node = roles::running(shared, name).await?;
        let known = shared.host.desired_states();
        if known.iter().all(|known| known.id != node) {
            return Err(HostError::UnknownNode(node.to_string()));
        }
        *name = node.to_string();
    }
    Ok(())
}

impl WaitQuery {
    fn conditions(&self) -> Result<Vec<Condition>, String> {
        if self.lists.is_empty() {
            return Ok(vec![Condition::Leader]);
        }

        let texts = self.lists.iter().flat_map(|list| list.split(','));
        texts.map(parse_condition).collect()
    }
}

/// Answers with the status in which all conditions hold, or with a sentence that names the unmet ones.
async fn poll(shared: &Arc<ControlState>, query: &WaitQuery) -> Result<Response, HostError> {
    let mut conditions = query.conditions().map_err(HostError::InvalidRequest)?;
    let limit = checks::parse_timeout(query.timeout_ms).map_err(HostError::InvalidRequest)?;

    let store = shared.host.store();
    if !Visible::of(&store).roles && conditions.iter().any(Condition::needs_roles) {
        return Err(HostError::Unsupported(NO_ROLES.to_owned()));
    }
    resolve_nodes(shared, &mut conditions).await?;
    let (began, limit) = (Instant::now(), limit.unwrap_or(default_timeout(&store)));
    let comparisons = Comparisons::default();
    loop {
        let pace = time_or_running(shared).await.pace;
        let status = query_status(shared).await;
        let has_equal_data = match shared.other_store() {
            _ if !conditions.contains(&Condition::Equal) => Ok(false),
            Some(host) => checks::has_equal_data(host, limit.saturating_sub(began.elapsed()))
                .await
                .ok_or_else(|| HostError::Unsupported(NOT_COMPARED.to_owned()))?,
            None => Ok(ClusterObservation::from(&status).has_equal_logs()),
        };
        let is_late = began.elapsed() >= limit;
        let has_equal_data = comparisons.add(has_equal_data, is_late);
        let is_equal = has_equal_data == Ok(true);
        let Some(unmet) = Condition::unmet(&conditions, &status, &store, is_equal) else {
            return Ok(json(StatusCode::OK, &status));
        };

        let notice = pace_notice(pace, unless_default(&status.info.name));
        if pace == TimePace::Stopped {
            let message = format!("the condition does not hold: {unmet}");
            return Ok(error_response(
                StatusCode::CONFLICT,
                ErrorCode::TimeStopped,
                message,
                notice,
            ));
        }
        if is_late {
            let unmet = with_cause(unmet, has_equal_data.as_ref().err());
            let (limit, now) = (
                humantime::format_duration(limit),
                ClusterObservation::of(&status, &store).describe(),
            );
            let message = format!("the condition did not hold within {limit}: {unmet}; now: {now}");
            return Ok(error_response(
                StatusCode::GATEWAY_TIMEOUT,
                ErrorCode::Timeout,
                message,
                notice,
            ));
        }
        shared
            .stop
            .run_until_cancelled(sleep(POLL_INTERVAL))
            .await
            .ok_or(HostError::Stopping)?;
    }
}
