//! `/api/time/back` and `/api/script`: go back in a repeatable run, and save it.
//!
//! Nothing is rewound in place. A request to go back takes these steps:
//!
//! 1. [`back`] cuts the last actions off the journal, and replaces the cluster by a new one on the same ports.
//! 2. `serve_host` serves the new cluster on the same listener. The old server ends after its response.
//! 3. [`replay`] gives the remaining inputs to the new cluster. Other requests wait for its end.
//!
//! Before each input and at the end, the replay compares the state with that of the first run. At a difference it
//! stops.
//!
//! The log and the recording lose the part that was undone. Versions are used again, so the version of an undone write
//! can match a later write. A replay repeats each step, so it is slow after long steps.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::base::error_code::ErrorCode;
use crate::base::shell::CommandLine;
use crate::base::task;
use crate::base::text::{cut, format_count};
use crate::front::control::change::run_change;
use crate::front::control::response::{
    engine_error, error_response, json, panicked, unknown_route,
};
use crate::front::control::{ControlState, Shared, auth, time};
use crate::hosts::cluster::actions;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::REPLAY;
use crate::model::engine::{Caller, EngineError};
use crate::model::journal::script::{Script, UnwritableRequest, unwritable_request};
use crate::model::journal::{ClientRequest, Effect, Entry, Input};
use crate::model::wire::data::NO_WAIT_HEADER;
use crate::model::wire::replay::{ACTION_HEADER, BackRequest, SavedScript, WentBack};
use crate::model::wire::selection::from_object;

/// The longest command in an answer, in characters.
const MAX_COMMAND: usize = 200;

/// No request of a replay waits for a step.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A command that only looks at the cluster gives up after five seconds, and would take it for hung.
const MAX_WAIT_FOR_REPLAY: Duration = Duration::from_secs(3);

/// Unlike `DataClient`, it leaves a path such as `/key/..` as it is.
type HttpClient = Client<HttpConnector, Full<Bytes>>;

/// A cluster that has yet to repeat the beginning of a run.
pub(super) struct Replay {
    pub(super) host: Arc<dyn NodeHost>,
    entries: Vec<Entry>,
    /// How many entries the replay repeats. The later ones are undone.
    kept: usize,
    done: oneshot::Sender<WentBack>,
}

/// Keeps a request from seeing a replay. Returns its refusal if that takes too long.
pub(super) async fn await_end(
    shared: &ControlState,
    method: &Method,
    path: &str,
) -> Option<Response> {
    // The client that has asked to go back pings the first route meanwhile.
    if matches!(path, "/api/info" | "/api/down") {
        return None;
    }

    let end = shared.host.core().net.journal().await_end_of_replay();
    if method == Method::POST {
        end.await;
        return None;
    }

    timeout(MAX_WAIT_FOR_REPLAY, end).await.err()?;
    let why = "the cluster is going back in time, and still replays the earlier actions; try again in a moment";
    Some(error_response(
        StatusCode::CONFLICT,
        ErrorCode::Refused,
        why.to_owned(),
        None,
    ))
}

async fn read_journal(host: &dyn NodeHost) -> Result<(CommandLine, Vec<Entry>), EngineError> {
    if let Err(EngineError::Unsupported(_)) = host.time_state().await {
        let why = "only the built-in store with one leader has repeatable runs; \
                   start one with: cluster up --detach --time stopped";
        return Err(EngineError::Unsupported(why.to_owned()));
    }

    host.core().net.journal().read()
}

pub(super) async fn script(State(shared): Shared, request: axum::extract::Request) -> Response {
    if !shared.host.uses_core() {
        return unknown_route().await;
    }

    if !auth::may_see_past(&shared, &request) {
        return auth::missing_token("with --record 0, a request for the script");
    }

    let (up, entries) = match read_journal(&*shared.host).await {
        Ok(journal) => journal,
        Err(error) => return engine_error(&shared, &error),
    };
    if let Some(request) = unwritable_request(&entries) {
        return refuse_script(&*shared.host, &request);
    }

    // Quoting 16 MiB must not keep the nodes from running.
    let written = task::run_blocking(move || {
        let script = write_script(&up, &entries);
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

pub(super) async fn back(State(shared): Shared, body: Bytes) -> Response {
    if !shared.host.uses_core() {
        return unknown_route().await;
    }
    let host = shared.host.clone();

    let body = if body.is_empty() { b"{}" } else { &body[..] };
    let request = match parse_back_request(body) {
        Ok(request) => request,
        Err(error) => {
            let message = format!("the body is not a request such as {{\"actions\":1}}: {error}");
            return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
        }
    };

    run_change(&shared, "time back".to_owned(), |shared, _| async move {
        let (_, entries) = read_journal(&*host).await?;
        let kept = start_of_last_actions(&entries, request.actions.get())?;

        // A cluster without nodes is of no use, so it ends.
        let host = host
            .boot_again()
            .await
            .inspect_err(|_| shared.down.cancel())?;

        let (done, went_back) = oneshot::channel();
        let _ = shared.replays.send(Replay {
            host,
            entries,
            kept,
            done,
        });
        went_back.await.map_err(|_| EngineError::Stopping)
    })
    .await
}

fn parse_back_request(body: &[u8]) -> serde_json::Result<BackRequest> {
    // This comes first, because only its errors have a line and a column.
    serde_json::from_slice::<BackRequest>(body)?;

    from_object(&mut serde_json::Deserializer::from_slice(body))
}

/// Returns the index of the entry that begins the last `count` actions.
fn start_of_last_actions(entries: &[Entry], count: usize) -> Result<usize, EngineError> {
    let begins_action = |index: &usize| entries[*index].effect == Effect::BeginsAction;
    let starts = Vec::from_iter((0..entries.len()).filter(begins_action));

    match starts.len().checked_sub(count) {
        Some(first) => Ok(starts[first]),
        None if starts.is_empty() => Err(EngineError::Refused(
            "the run has no action yet, so there is nothing to undo".to_owned(),
        )),
        None => Err(EngineError::Refused(format!(
            "the run has only {}, so nothing was undone; choose {} or fewer",
            format_count(starts.len(), "action", "actions"),
            starts.len()
        ))),
    }
}

/// Calls `announce` before any other request reaches the cluster.
pub(super) async fn replay(shared: &ControlState, replay: Replay, announce: impl FnOnce()) {
    let Replay {
        host,
        mut entries,
        kept,
        done,
    } = replay;

    let diverged_at = first_difference(shared, &*host, &entries[..=kept]).await;
    let undone = entries.split_off(diverged_at.unwrap_or(kept));

    let divergence = diverged_at.map(|_| {
        format!(
            "the replay has diverged from the first run before `{}`, and has stopped there; \
             something that is no command and no request of a client may have reached a node",
            describe(&undone[0])
        )
    });
    let changes = undone
        .iter()
        .rev()
        .filter(|entry| entry.effect != Effect::None);
    let undone = changes.map(describe).collect();

    announce();
    host.core().net.journal().end_replay(entries);

    // Sending fails only if the old server has given up.
    let _ = done.send(WentBack { undone, divergence });
}

fn describe(entry: &Entry) -> String {
    cut(&entry.input.command(), MAX_COMMAND)
}

/// Returns the index of the first entry whose fingerprint differs, or whose input fails. The last entry is only
/// compared, and not performed.
async fn first_difference(
    shared: &ControlState,
    host: &dyn NodeHost,
    entries: &[Entry],
) -> Option<usize> {
    // A kill in the replay would break a pooled connection.
    let client = Client::builder(TokioExecutor::new())
        .pool_max_idle_per_host(0)
        .build_http();
    let core = host.core();

    for (index, entry) in entries.iter().enumerate() {
        if let Some(fingerprint) = entry.fingerprint
            && fingerprint != core.net.journal().fingerprint().await
        {
            return Some(index);
        }

        let is_last = index + 1 == entries.len();
        if !is_last
            && perform(shared, host, &client, entry.input.clone())
                .await
                .is_err()
        {
            return Some(index);
        }

        // Requests come faster than the recorder collects them by itself.
        if let Some(recorder) = &core.recorder {
            recorder.collect();
        }
    }
    None
}

async fn perform(
    shared: &ControlState,
    host: &dyn NodeHost,
    client: &HttpClient,
    input: Input,
) -> Result<(), EngineError> {
    let caller = &Caller::default();

    match input {
        Input::Time(request) => time::perform(shared, host, caller, request).await.map(drop),
        Input::Kill(node, damage) => actions::kill(host, caller, &node, damage).await.map(drop),
        Input::Revive { node, force_voter } => actions::revive(host, caller, &node, force_voter)
            .await
            .map(drop),
        Input::Inject(injection) => {
            let injecting = host.inject(caller, injection.request, injection.extras);
            injecting.await.map(drop)
        }
        Input::Heal { request, .. } => actions::heal(host, caller, request).await.map(drop),
        Input::LetPass(hold) => host.core().let_pass(&hold).await.map(drop),
        Input::Request(request) => send(host, client, &request).await,
    }
}

/// Sends a request to the port of its node, so that it takes the same way as the first time.
async fn send(
    host: &dyn NodeHost,
    client: &HttpClient,
    request: &ClientRequest,
) -> Result<(), EngineError> {
    let mut nodes = host.info().nodes.into_iter();
    let node = nodes.find(|node| node.id == request.node);
    let node = node.ok_or_else(|| EngineError::UnknownNode(request.node.to_string()))?;

    let exchange = async {
        let response = client.request(http_request(&node.url, request).ok()?).await;
        response.ok()?.into_body().collect().await.ok()
    };

    match timeout(REQUEST_TIMEOUT, exchange).await {
        Ok(Some(_)) => Ok(()),
        Ok(None) | Err(_) => Err(EngineError::OutcomeUnknown(format!(
            "{} does not respond",
            node.id
        ))),
    }
}

fn http_request(url: &str, request: &ClientRequest) -> http::Result<Request<Full<Bytes>>> {
    let call = &request.call;
    let mut head = Request::builder()
        .method(call.method())
        .uri(format!("{url}{}", call.path()))
        .header(ACTION_HEADER, REPLAY);

    if request.is_detached {
        head = head.header(NO_WAIT_HEADER, "yes");
    }
    for (name, value) in request.headers() {
        head = head.header(name, value);
    }

    head.body(Full::from(call.body().to_owned()))
}
