//! Writes of clients: PUT and DELETE of a key.

use std::sync::{Arc, PoisonError};

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;
use tokio::sync::oneshot;

use crate::base::encoding::without_byte_order_mark;
use crate::base::event::Event;
use crate::base::server::ClientConnection;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::hosts::cluster::loss_causes::AcknowledgedWrite;
use crate::hosts::cluster::requests::WatchedRequest;
use crate::hosts::cluster::time::WaitingRequest;
use crate::hosts::tasks::http::key::{self, InvalidKey};
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::preconditions::preconditions_or_response;
use crate::hosts::tasks::http::waiting::{self, Submission};
use crate::hosts::tasks::http::{Service, body, response};
use crate::hosts::tasks::task_input::{ClientWrite, TaskInput};
use crate::model::wire::data::{NotLeaderResponse, Redirection, WriteResponse};
use crate::model::wire::waiting::{CallSummary, RequestSummary};
use crate::replica::kv::Preconditions;
use crate::replica::protocol::{Reply, WriteOp};

/// Passes the write to the node's task, and responds when the task replies. The task replies when the write is
/// acknowledged, refused, or its outcome is unknown.
pub(super) async fn put(
    service: &Service,
    request: Request,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    let (key, preconditions) = match parse_head(service, &request) {
        Ok(head) => head,
        Err(response) => return *response,
    };
    operation.set_key(&key);
    operation.preconditions = preconditions;
    let watched = request.extensions().get().cloned();

    let body = body::read(request, service.context.max_value, client).await;
    if let Ok(body) = &body {
        operation.value = Value::parse(without_byte_order_mark(body)).ok();
    }
    operation.take_turn().await;

    // As in the course chapter, a follower refuses the request whatever the body contains. The node's task checks this
    // again.
    if let Some(response) = reject_unless_leader(service) {
        return response;
    }
    let body = match body {
        Ok(body) => body,
        Err(response) => return response,
    };

    // Invalid JSON goes to the task, too, because only a node that still leads may answer 400. In a turn, it still
    // does.
    let change = match &operation.value {
        Some(value) => WriteOp::Put(value.clone()),
        None if operation.has_turn() => return response::invalid_json(&body),
        None => WriteOp::Invalid,
    };
    service
        .write(key, change, &body, watched, client, operation)
        .await
}

pub(super) async fn delete(
    service: &Service,
    request: Request,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    let (key, preconditions) = match parse_head(service, &request) {
        Ok(head) => head,
        Err(response) => return *response,
    };
    operation.set_key(&key);
    operation.preconditions = preconditions;
    let watched = request.extensions().get().cloned();

    body::discard(request, service.context.max_value, client).await;
    operation.take_turn().await;

    // Any input lets the timers of a node fire that are due, and a refused request must change nothing.
    if service.context.clock.stands_still()
        && let Some(response) = reject_unless_leader(service)
    {
        return response;
    }
    service
        .write(key, WriteOp::Delete, &[], watched, client, operation)
        .await
}

impl Service {
    /// Passes a write to the node's task, and waits for its reply. `sent` is the body of the request.
    async fn write(
        &self,
        key: Key,
        change: WriteOp,
        sent: &[u8],
        watched: Option<Arc<WatchedRequest>>,
        client: &ClientConnection,
        operation: &mut Operation<'_>,
    ) -> Response {
        // The client may have given up while this process was suspended.
        if client.has_left() {
            operation.forget();
            let reason = "the client closed its connection before the request was executed";
            return response::unavailable(&key, reason);
        }

        // A trigger must be able to interrupt the request, so a client that waits keeps it.
        let may_be_attended = operation.is_detached || watched.is_none();
        let is_attended = self.context.clock.stands_still()
            && may_be_attended
            && !matches!(change, WriteOp::Invalid);

        let preconditions = operation.preconditions.clone();
        let open = operation.open(preconditions.is_some());
        let write = |reply_to| ClientWrite {
            key: key.clone(),
            change,
            preconditions,
            watched,
            operation: open,
            shown: None,
            reply_to,
        };

        if is_attended {
            // Boxed, so that the future of an ordinary write stays small.
            let submission = self.submission(write, operation);
            return Box::pin(waiting::submit(self, submission, operation, client)).await;
        }
        let reply = self.ask(|reply_to| TaskInput::Write(write(reply_to))).await;
        write_response(self, &key, operation.value.as_ref(), sent, reply)
    }

    fn submission(
        &self,
        write: impl FnOnce(oneshot::Sender<Reply>) -> ClientWrite,
        operation: &Operation,
    ) -> Box<Submission> {
        let (reply_to, reply) = oneshot::channel();
        let mut write = write(reply_to);
        let key = write.key.clone();

        let call = CallSummary::Write {
            key: key.clone(),
            value: operation
                .value
                .as_ref()
                .map(|value| AcknowledgedWrite::preview(value).into()),
        };
        let node = self.id.clone();
        let shown = WaitingRequest::new(
            RequestSummary { node, call },
            write.operation.clone(),
            operation.is_detached,
        );
        write.shown = Some(shown.clone());

        Box::new(Submission {
            shown,
            input: TaskInput::Write(write),
            reply,
            respond: Box::new(move |service, operation, reply| {
                write_response(service, &key, operation.value.as_ref(), &[], reply)
            }),
        })
    }

    /// Logs a write as the course chapter's programs do.
    fn log_write(&self, key: &Key, value: Option<&Value>, reply: &Reply) {
        let key = key.clone();

        self.report(match (value, reply) {
            (Some(value), Reply::Applied { .. }) => Event::Set {
                key,
                value: value.as_str().to_owned(),
            },
            (None, Reply::Applied { .. }) => Event::Delete { key, existed: true },
            (None, Reply::NoSuchKey) => Event::Delete {
                key,
                existed: false,
            },
            _ => return,
        });
    }

    pub(super) fn report(&self, event: Event) {
        (self.context.events)(&self.id, event);
    }
}

/// Turns the task's reply into HTTP. `value` is absent after a DELETE. `sent` is the body of the request.
fn write_response(
    service: &Service,
    key: &Key,
    value: Option<&Value>,
    sent: &[u8],
    reply: Reply,
) -> Response {
    if service.context.log_requests {
        service.log_write(key, value, &reply);
    }

    match reply {
        Reply::Applied { leader, version } => {
            let body = WriteResponse {
                success: true,
                key,
                value,
                leader_id: &leader,
            };
            let response = response::json(StatusCode::OK, &body);
            match value {
                Some(_) => response::with_version(response, &version),
                // A deleted key has no version, but the entry that deleted it can be lost.
                None => response::with_entry(response, &version),
            }
        }

        // The write had no effect.
        Reply::NotLeader { role, leader } => not_the_leader(service, role, leader.as_ref()),
        Reply::InvalidValue => response::invalid_json(sent),
        Reply::NoSuchKey => response::no_such_key(key),
        Reply::PreconditionFailed { version } => {
            response::precondition_failed(key, version.as_ref())
        }
        Reply::IdempotencyKeyReused => response::idempotency_key_reused(key),
        Reply::Unavailable { reason } => response::unavailable(key, &reason),

        // The write may have taken effect, or may still do so.
        Reply::Unknown { reason } => response::outcome_unknown(key, &reason),

        // These replies belong to other requests, so they prove nothing about a write.
        Reply::Unsupported
        | Reply::ReadReady
        | Reply::Completed
        | Reply::Rejected { .. }
        | Reply::TimedOut { .. } => {
            response::outcome_unknown(key, "the node sent an unexpected reply")
        }
    }
}

pub(super) fn reject_unless_leader(service: &Service) -> Option<Response> {
    let (role, leader) = service
        .view
        .read(|view| (view.status.role, view.status.leader.clone()));
    (role != Role::Leader).then(|| not_the_leader(service, role, leader.as_ref()))
}

/// Refuses a request, and names the leader if this node knows it, so that the client can go there.
fn not_the_leader(service: &Service, role: Role, leader: Option<&NodeId>) -> Response {
    let urls = service.peers.read().unwrap_or_else(PoisonError::into_inner);
    let body = Redirection {
        refusal: NotLeaderResponse {
            error: "Not the leader".to_owned(),
            current_role: role.to_string(),
            leader_id: leader.map_or("Unknown", NodeId::as_str).to_owned(),
        },
        leader_url: leader.and_then(|leader| urls.get(leader).cloned()),
    };
    response::json(StatusCode::SERVICE_UNAVAILABLE, &body)
}

/// Returns the key and the preconditions of a write, or the response to an invalid request.
fn parse_head(
    service: &Service,
    request: &Request,
) -> Result<(Key, Option<Arc<Preconditions>>), Box<Response>> {
    let key = key::decode(request.uri().path());
    let key = key.map_err(|invalid| Box::new(invalid_key_response(invalid)))?;

    let entry_at = |index| service.view.read(|view| view.entry_at(index));
    let preconditions = preconditions_or_response(request.headers(), &entry_at)?;
    Ok((key, preconditions))
}

pub(crate) fn invalid_key_response(invalid: InvalidKey) -> Response {
    match invalid {
        InvalidKey::Encoding => response::invalid_key(),
        InvalidKey::TooLong => response::key_too_long(),
    }
}
