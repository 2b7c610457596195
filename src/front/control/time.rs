//! `/api/time`: shows the time of the built-in nodes, stops it, and steps through it.

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use http::StatusCode;

use crate::base::error_code::ErrorCode;
use crate::front::control::{
    Shared, engine_error, error_response, json, run_change, unknown_route,
};
use crate::front::views::log_lines::LogStyle;
use crate::front::views::time::step_lines;
use crate::model::engine::Engine;
use crate::model::wire::time::TimeRequest;

pub(super) async fn state<E: Engine>(State(shared): Shared<E>) -> Response {
    // An engine that a user of the library has brought keeps its own time.
    let Some(host) = &shared.host else {
        return unknown_route().await;
    };

    match host.time_state().await {
        Ok(state) => json(StatusCode::OK, &state),
        Err(error) => engine_error(&shared, &error),
    }
}

pub(super) async fn change<E: Engine>(State(shared): Shared<E>, body: Bytes) -> Response {
    let Some(host) = shared.host.clone() else {
        return unknown_route().await;
    };

    let request: TimeRequest = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => {
            let message = format!("the body is not a request such as {{\"do\":\"stop\"}}: {error}");
            return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
        }
    };

    run_change(&shared, "time".to_owned(), |_, caller| async move {
        let is_step = matches!(
            request,
            TimeRequest::Step { .. } | TimeRequest::Expire { .. }
        );
        let mut report = host.change_time(&caller, request).await?;

        if is_step {
            report.lines = step_lines(&report, LogStyle::of(&host.info(), true));
        }
        Ok(report)
    })
    .await
}
