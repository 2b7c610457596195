//! Passes a write or a linearizable read to the node's task while the time stands still.
//!
//! A task of its own attends to the request. It returns the turn of the journal once the node is idle, and then waits
//! for the reply. A client with `--no-wait` gets 202 meanwhile. So such a request takes the same course as any other:
//! it counts as acknowledged, and enters the recording.

use std::future::pending;
use std::sync::Arc;

use axum::response::Response;
use http::StatusCode;
use serde_json::json;
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::base::server::ClientConnection;
use crate::base::task;
use crate::hosts::cluster::journal::Outcome;
use crate::hosts::cluster::time::WaitingRequest;
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::{Service, response};
use crate::hosts::tasks::task_input::TaskInput;
use crate::hosts::tasks::time::await_idle;
use crate::model::journal::Input;
use crate::model::wire::time::TimeRequest;
use crate::model::wire::waiting::{CallSummary, RequestSummary};
use crate::replica::protocol::Reply;

/// Turns the reply of the node's task into HTTP.
pub(super) type Respond = Box<dyn FnOnce(&Service, &mut Operation, Reply) -> Response + Send>;

pub(super) struct Submission {
    pub(super) shown: Arc<WaitingRequest>,
    pub(super) input: TaskInput,
    pub(super) reply: oneshot::Receiver<Reply>,
    pub(super) respond: Respond,
}

pub(super) async fn submit(
    service: &Service,
    submission: Box<Submission>,
    operation: &mut Operation<'_>,
    client: &ClientConnection,
) -> Response {
    let resume = operation.suspend();
    let service = service.clone();
    let (response_to, response) = oneshot::channel();
    task::spawn(async move { attend(&service, *submission, resume(&service), response_to).await });

    if let Ok(response) = response.await {
        return response;
    }

    // The node has died, or the user has dropped the request.
    client.reset();
    pending().await
}

async fn attend(
    service: &Service,
    submission: Submission,
    mut operation: Operation<'_>,
    response_to: oneshot::Sender<Response>,
) {
    let Submission {
        shown,
        input,
        mut reply,
        respond,
    } = submission;

    let last_entry = || service.view.read(|view| view.status.last.clone());
    let last_before = last_entry();
    if service.inbox.send(input).await.is_err() {
        return;
    }
    await_idle(&service.inbox).await;

    let mut client = Some(response_to);
    let mut detach = || {
        if let Some(client) = client.take() {
            let _ = client.send(accepted(&shown.summary));
        }
    };

    match reply.try_recv() {
        Ok(reply) => {
            let response = respond(service, &mut operation, reply);
            let is_detached = operation.is_detached && operation.is_write();

            // Even a refused request wakes the node, which then notices a timer that a clock jump has made due.
            let journal = service.context.net.journal();
            let has_changed = last_entry() != last_before || journal.has_turn_changed_state().await;
            let outcome = Outcome {
                has_changed,
                has_failed: !is_detached && !response.status().is_success(),
            };
            operation.note(outcome, is_detached);
            operation.answer(&response);

            if is_detached {
                detach();
            }
            send(client, response);
        }
        Err(TryRecvError::Empty) => {
            operation.note(Outcome::CHANGED, true);
            operation.end_turn();
            if operation.is_detached {
                detach();
            }

            if let Some(reply) = await_reply(service, &shown, reply, client.as_mut()).await {
                let response = respond(service, &mut operation, reply);
                operation.answer(&response);
                send(client, response);
            }
        }
        Err(TryRecvError::Closed) if operation.is_detached => detach(),
        Err(TryRecvError::Closed) => {}
    }
}

/// Returns `None` if the node dies, or if the request is abandoned.
async fn await_reply(
    service: &Service,
    shown: &Arc<WaitingRequest>,
    reply: oneshot::Receiver<Reply>,
    client: Option<&mut oneshot::Sender<Response>>,
) -> Option<Reply> {
    let net = &service.context.net;

    // A client leaves in real time. That decides whether its write is acknowledged, so it is an input like any other.
    let client_leaves = async {
        match client {
            Some(client) => client.closed().await,
            None => pending().await,
        }
        net.journal().take_turn(None).await
    };

    tokio::select! {
        biased;
        () = shown.abandoned.cancelled() => None,
        reply = reply => reply.ok(),
        _turn = client_leaves => {
            let request = net.time().selection_of(shown);
            if net.time().abandon_request(shown) {
                let abandon = Input::Time(TimeRequest::Abandon { request });
                net.journal().add(abandon, Outcome::of_success(false));
            }
            None
        }
    }
}

fn send(client: Option<oneshot::Sender<Response>>, response: Response) {
    // Sending fails only if the client has closed its connection.
    if let Some(client) = client {
        let _ = client.send(response);
    }
}

fn accepted(request: &RequestSummary) -> Response {
    let body = match &request.call {
        CallSummary::Write { key, .. } => {
            json!({"pending": true, "key": key, "leaderId": request.node})
        }
        CallSummary::Read { key } => json!({"pending": true, "key": key, "nodeId": request.node}),
    };
    response::json(StatusCode::ACCEPTED, &body)
}
