//! `/api/history` and `/api/script`: list the actions of a repeatable run, and save them.

use axum::extract::State;
use axum::response::Response;
use http::{HeaderMap, StatusCode};
use serde::Serialize;

use crate::base::error_code::ErrorCode;
use crate::base::shell::CommandLine;
use crate::base::task;
use crate::front::control::replay::describe_changes;
use crate::front::control::response::{error_response, host_error_with_hint, json, panicked};
use crate::front::control::{ControlState, Shared, auth};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::{Journal, Run};
use crate::hosts::cluster::unrepeatable::{NotRepeatable, Unrepeatable};
use crate::model::host::HostError;
use crate::model::journal::Entry;
use crate::model::journal::script::{Script, UnwritableRequest, unwritable_request};
use crate::model::wire::control::ErrorDetail;
use crate::model::wire::replay::{ActionHistory, ListedAction, SavedScript};

/// Why the cluster cannot go back to any action.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct NoHistory {
    /// What went wrong.
    error: ErrorDetail,
    /// The cause, for programs.
    reason: Unrepeatable,
    /// The command that starts a repeatable run.
    up: String,
}

/// Fails for a store whose time cannot stop.
pub(super) async fn journal_of(host: &dyn NodeHost) -> Result<&Journal, HostError> {
    if let Err(HostError::Unsupported(_)) = host.time_state().await {
        let why = "only the built-in store with one leader has repeatable runs; \
                   start one with: cluster up --detach --time stopped";
        return Err(HostError::Unsupported(why.to_owned()));
    }

    Ok(host.core().net.journal())
}

/// Returns the response for `error`. If time has run, it names the way back to that moment.
pub(super) fn refuse(shared: &ControlState, error: &HostError) -> Response {
    let core = shared.host.core();
    let run = core.net.journal().read_repeatable_part().ok();

    let hint = run.filter(|run| run.has_time_run).map(|run| {
        let back = core.command("time").arg("back");
        let back = back.option("to", run.timeline.present());
        format!("to return to the moment before time ran, which discards all later writes: {back}")
    });
    host_error_with_hint(shared, error, hint)
}

pub(super) async fn history(State(shared): Shared, headers: HeaderMap) -> Response {
    if !auth::may_see_past(&shared, &headers) {
        return auth::missing_token("with --record 0, a request for the history");
    }

    let run = match journal_of(&*shared.host).await {
        Ok(journal) => journal.read_repeatable_part(),
        Err(_) => Err(NotRepeatable::plain(Unrepeatable::OtherStore)),
    };
    let run = match run {
        Ok(run) => run,
        Err(refusal) => return refuse_history(&refusal),
    };

    // Quoting 16 MiB must not keep the nodes from running.
    let listed = task::run_blocking(move || json(StatusCode::OK, &list_actions(&run)));
    listed.await.unwrap_or_else(|_| panicked("time history"))
}

fn list_actions(run: &Run) -> ActionHistory {
    let present = run.timeline.present();
    let list = |(number, entries): (usize, &[Entry])| ListedAction {
        number,
        commands: describe_changes(entries),
        at: entries[0].at.filter(|_| number <= present),
    };

    ActionHistory {
        actions: (1..).zip(run.timeline.actions()).map(list).collect(),
        present,
        has_time_run: run.has_time_run,
    }
}

fn refuse_history(refusal: &NotRepeatable) -> Response {
    let error = ErrorDetail {
        code: ErrorCode::Refused.to_string(),
        message: refusal.to_string(),
        hint: None,
    };
    let body = NoHistory {
        error,
        reason: refusal.reason,
        up: refusal.up.to_string(),
    };

    json(StatusCode::CONFLICT, &body)
}

pub(super) async fn script(State(shared): Shared, headers: HeaderMap) -> Response {
    if !auth::may_see_past(&shared, &headers) {
        return auth::missing_token("with --record 0, a request for the script");
    }

    let journal = journal_of(&*shared.host).await;
    let run = match journal.and_then(|journal| Ok(journal.read()?)) {
        Ok(run) => run,
        Err(error) => return refuse(&shared, &error),
    };
    if let Some(request) = unwritable_request(run.timeline.done()) {
        return refuse_script(&*shared.host, &request);
    }

    // Quoting 16 MiB must not keep the nodes from running.
    let written = task::run_blocking(move || {
        let script = write_script(&run.up, run.timeline.done());
        json(StatusCode::OK, &SavedScript { script })
    });
    written.await.unwrap_or_else(|_| panicked("save"))
}

fn write_script(up: &CommandLine, entries: &[Entry]) -> String {
    let mut script = Script::default();
    script.add_entries(entries);
    script.text(up, &[])
}

fn refuse_script(host: &dyn NodeHost, request: &UnwritableRequest) -> Response {
    let obstacle = &request.obstacle;
    let message = format!(
        "no command can name {obstacle}, which a request has used; go back to before that request"
    );

    let back = host.core().command("time").arg("back").arg(request.actions);
    let hint = format!("to undo it and all later actions: {back}");
    error_response(
        StatusCode::CONFLICT,
        ErrorCode::Refused,
        message,
        Some(hint),
    )
}
