//! `/api/time/back` and `/api/script`: go back in a repeatable run, and save it.
//!
//! Nothing is rewound in place. A request to go back takes these steps:
//!
//! 1. [`back`] cuts the last actions off the journal, and replaces the cluster by a new one on the same ports.
//! 2. `serve_host` serves the new cluster on the same listener. The old server ends after its response.
//! 3. [`replay`] gives the remaining inputs to the new cluster. Other requests wait for its end.
//!
//! Before each input and at the end, the replay compares the state with that of the first run. At a difference it stops.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use http::{Method, StatusCode};
use tokio::sync::oneshot;

use crate::base::error_code::ErrorCode;
use crate::base::text::{cut, format_count};
use crate::client::data::{DataClient, encode_key};
use crate::front::control::{
    ControlState, Shared, engine_error, error_response, json, run_change, time, unknown_route,
};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::REPLAY;
use crate::model::engine::{Caller, Engine, EngineError};
use crate::model::journal::script::{Script, unwritable_key};
use crate::model::journal::{Call, ClientRequest, Effect, Entry, Input};
use crate::model::wire::data::NO_WAIT_HEADER;
use crate::model::wire::replay::{ACTION_HEADER, BackRequest, SavedScript, WentBack};

/// The longest command in an answer, in characters.
const MAX_COMMAND: usize = 200;

/// No request of a replay waits for a step.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster that has yet to repeat the beginning of a run.
pub(super) struct Replay {
    pub(super) host: Arc<dyn NodeHost>,
    /// The whole run.
    entries: Vec<Entry>,
    /// How many of them remain.
    kept: usize,
    done: oneshot::Sender<WentBack>,
}

pub(super) async fn script<E: Engine>(State(shared): Shared<E>) -> Response {
    let Some(host) = &shared.host else {
        return unknown_route().await;
    };

    match write_script(&**host).await {
        Ok(script) => json(StatusCode::OK, &SavedScript { script }),
        Err(error) => engine_error(&shared, &error),
    }
}

async fn write_script(host: &dyn NodeHost) -> Result<String, EngineError> {
    // Another store has no time that could stop, and its error says so.
    host.time_state().await?;

    let (up, entries) = host.core().net.journal().read()?;
    if let Some(key) = unwritable_key(&entries) {
        let why = format!(
            "no command can name the key {key:?}, which a request has used; go back to before that request"
        );
        return Err(EngineError::Refused(why));
    }

    let mut script = Script::default();
    script.add_entries(&entries);
    Ok(script.text(&up, &[]))
}

pub(super) async fn back<E: Engine>(State(shared): Shared<E>, body: Bytes) -> Response {
    let Some(host) = shared.host.clone() else {
        return unknown_route().await;
    };

    let body = if body.is_empty() { b"{}" } else { &body[..] };
    let request: BackRequest = match serde_json::from_slice(body) {
        Ok(request) => request,
        Err(error) => {
            let message = format!("the body is not a request such as {{\"actions\":1}}: {error}");
            return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
        }
    };

    run_change(&shared, "time back".to_owned(), |shared, _| async move {
        host.time_state().await?;
        let (_, entries) = host.core().net.journal().read()?;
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
pub(super) async fn replay<E: Engine>(
    shared: &ControlState<E>,
    replay: Replay,
    announce: impl FnOnce(),
) {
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

/// Performs all entries but the last, of which it only checks the fingerprint. Returns the index of the first that does
/// not fit.
async fn first_difference<E: Engine>(
    shared: &ControlState<E>,
    host: &dyn NodeHost,
    entries: &[Entry],
) -> Option<usize> {
    let Ok(client) = DataClient::new(REQUEST_TIMEOUT) else {
        return Some(0);
    };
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

async fn perform<E: Engine>(
    shared: &ControlState<E>,
    host: &dyn NodeHost,
    client: &DataClient,
    input: Input,
) -> Result<(), EngineError> {
    let engine = &shared.engine;
    let caller = &Caller::default();

    match input {
        Input::Time(request) => time::perform(shared, host, caller, request).await.map(drop),
        Input::Kill(node, damage) => engine.kill(caller, &node, damage).await.map(drop),
        Input::Revive { node, force_voter } => {
            engine.revive(caller, &node, force_voter).await.map(drop)
        }
        Input::Inject(injection) => {
            let injecting = host
                .core()
                .inject_faults(caller, injection.request, injection.extras);
            injecting.await.map(drop)
        }
        Input::Heal { request, .. } => engine.heal(caller, request).await.map(drop),
        Input::LetPass(hold) => host.core().let_pass(&hold).await.map(drop),
        Input::Request(request) => send(host, client, &request).await,
    }
}

/// Sends a request to the port of its node, so that it takes the same way as the first time.
async fn send(
    host: &dyn NodeHost,
    client: &DataClient,
    request: &ClientRequest,
) -> Result<(), EngineError> {
    let mut nodes = host.info().nodes.into_iter();
    let node = nodes.find(|node| node.id == request.node);
    let url = node
        .ok_or_else(|| EngineError::UnknownNode(request.node.to_string()))?
        .url;

    let path = request.call.key().map_or("/keys".to_owned(), |key| {
        format!("/key/{}", encode_key(key))
    });
    let read = |consistency: &str| {
        client.request(
            Method::GET,
            &url,
            &format!("{path}?consistency={consistency}"),
        )
    };
    let mut sending = match &request.call {
        Call::Put(_, value) => client
            .request(Method::PUT, &url, &path)
            .body(value.as_str().to_owned()),
        Call::Delete(_) => client.request(Method::DELETE, &url, &path),
        Call::Get(_, consistency) => read(consistency.as_str()),
        Call::List => read("linearizable"),
    };

    sending = sending.header(ACTION_HEADER, REPLAY);
    if request.is_detached {
        sending = sending.header(NO_WAIT_HEADER, "yes");
    }
    if let Some((name, value)) = request.condition_header() {
        sending = sending.header(name, value);
    }
    if let Some(key) = request.idempotency_key() {
        sending = sending.header("idempotency-key", key);
    }

    let sent = async { sending.send().await?.bytes().await };
    sent.await
        .map(drop)
        .map_err(|error| EngineError::OutcomeUnknown(error.to_string()))
}
