//! `/api/time`: shows the time of the built-in nodes, stops it, and steps through it. `/api/entries` shows their logs.

use axum::extract::State;
use axum::response::Response;
use http::{HeaderMap, StatusCode};

use crate::base::task::{BoxFuture, boxed};
use crate::front::control::change::spawn_change;
use crate::front::control::input::Json;
use crate::front::control::response::{host_error, json};
use crate::front::control::status::query_status;
use crate::front::control::{ControlState, Shared, auth, wait};
use crate::front::views::log_lines::LogStyle;
use crate::front::views::step::{step_lines, step_sentences};
use crate::hosts::cluster::host::StepCondition;
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::NodeState;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::{TimeReport, TimeRequest};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::condition::{Condition, POLL_INTERVAL};

pub(super) async fn state(State(shared): Shared) -> Response {
    let host = &shared.host;

    match host.time_state().await {
        Ok(mut state) => {
            state.violations = host.core().events.violations();
            json(StatusCode::OK, &state)
        }
        Err(error) => host_error(&shared, &error),
    }
}

pub(super) async fn entries(State(shared): Shared, headers: HeaderMap) -> Response {
    let host = &shared.host;

    let may_see_past = auth::may_see_past(&shared, &headers);

    match host.log_tails().await {
        Ok(logs) if may_see_past => json(StatusCode::OK, &logs),
        Ok(logs) => json(StatusCode::OK, &logs.without_commands()),
        Err(error) => host_error(&shared, &error),
    }
}

pub(super) async fn change(State(shared): Shared, Json(request): Json<TimeRequest>) -> Response {
    // A new pace ends the step that has the turn.
    let takes_turn = !request.sets_pace();

    spawn_change(
        &shared,
        "time".to_owned(),
        takes_turn,
        |shared, caller| async move { perform(&shared, &caller, request).await },
    )
    .await
}

pub(super) async fn perform(
    shared: &ControlState,
    caller: &Caller,
    request: TimeRequest,
) -> Result<TimeReport, HostError> {
    let until = Until::of(&request, shared).await?;
    let condition = until.as_ref().map(|until| until as &dyn StepCondition);
    let detail = request.detail();

    let mut report = shared.host.change_time(caller, request, condition).await?;

    if let Some(detail) = detail {
        let style = LogStyle::of(&shared.host.info(), true);
        report.sentences = step_sentences(&report, style, detail);
        report.lines = step_lines(&report.sentences, style.lang());
    }
    Ok(report)
}

struct Until<'a> {
    shared: &'a ControlState,
    conditions: Vec<Condition>,
}

impl<'a> Until<'a> {
    async fn of(
        request: &TimeRequest,
        shared: &'a ControlState,
    ) -> Result<Option<Self>, HostError> {
        let TimeRequest::Step { for_us, until, .. } = request else {
            return Ok(None);
        };
        if until.is_empty() {
            return Ok(None);
        }
        if for_us.is_some() {
            let why = "a step takes forUs or until, not both";
            return Err(HostError::InvalidRequest(why.to_owned()));
        }

        let parsed: Result<Vec<_>, _> = until
            .iter()
            .map(|text| wait::parse_condition(text))
            .collect();
        let mut conditions = parsed.map_err(HostError::InvalidRequest)?;
        wait::resolve_nodes(shared, &mut conditions).await?;
        Ok(Some(Until { shared, conditions }))
    }
}

impl StepCondition for Until<'_> {
    fn unmet(&self) -> BoxFuture<'_, Option<String>> {
        boxed(async move {
            // Only a busy machine makes a node silent. That must not let the step go further than it would on an idle one.
            let mut status = query_status(self.shared).await;
            while status
                .nodes
                .iter()
                .any(|row| row.state == NodeState::Silent)
            {
                tokio::time::sleep(POLL_INTERVAL).await;
                status = query_status(self.shared).await;
            }

            let has_equal_data = ClusterObservation::from(&status).has_equal_logs();
            Condition::unmet(
                &self.conditions,
                &status,
                &StoreUnderTest::BuiltIn,
                has_equal_data,
            )
        })
    }
}
