//! Writes of clients: PUT and DELETE of a key.

use std::sync::{Arc, PoisonError};

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use crate::base::encoding::without_byte_order_mark;
use crate::base::event::Event;
use crate::base::server::ClientConnection;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::hosts::cluster::requests::WatchedRequest;
use crate::hosts::tasks::http::key::{self, InvalidKey};
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::preconditions::preconditions_or_response;
use crate::hosts::tasks::http::{Service, body, no_wait, response};
use crate::hosts::tasks::node_task::{ClientWrite, TaskInput};
use crate::model::wire::data::{NotLeaderResponse, Redirection, WriteResponse};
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
    operation.condition = preconditions
        .as_deref()
        .and_then(Preconditions::condition_kind);
    let watched = request.extensions().get().cloned();

    // As in the course chapter, a follower refuses the request whatever the body contains. The node's task checks this
    // again.
    let limit = service.context.max_value;
    if let Some(response) = reject_unless_leader(service) {
        if let Ok(body) = body::read(request, limit, client).await {
            operation.value = Value::parse(without_byte_order_mark(&body)).ok();
        }
        return response;
    }

    let body = match body::read(request, limit, client).await {
        Ok(body) => body,
        Err(response) => return response,
    };
    let value = Value::parse(without_byte_order_mark(&body)).ok();
    operation.value.clone_from(&value);

    // Invalid JSON goes to the task, too, because only a node that still leads may answer 400.
    let change = match &value {
        Some(value) => WriteOp::Put(value.clone()),
        None => WriteOp::Invalid,
    };
    let reply = service
        .write(
            key.clone(),
            change,
            preconditions,
            watched,
            client,
            operation,
        )
        .await;
    let reply = match reply {
        Written::Replied(reply) => reply,
        Written::Detached(response) => return *response,
    };

    let is_applied = matches!(reply, Reply::Applied { .. });
    if service.context.log_requests
        && is_applied
        && let Some(value) = &value
    {
        service.report(Event::Set {
            key: key.clone(),
            value: value.as_str().to_owned(),
        });
    }

    write_response(service, &key, value.as_ref(), &body, reply)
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
    operation.condition = preconditions
        .as_deref()
        .and_then(Preconditions::condition_kind);
    let watched = request.extensions().get().cloned();
    body::discard(request, service.context.max_value, client).await;
    let change = WriteOp::Delete;
    let reply = service
        .write(
            key.clone(),
            change,
            preconditions,
            watched,
            client,
            operation,
        )
        .await;
    let reply = match reply {
        Written::Replied(reply) => reply,
        Written::Detached(response) => return *response,
    };

    let existed = matches!(reply, Reply::Applied { .. });
    if service.context.log_requests && (existed || reply == Reply::NoSuchKey) {
        service.report(Event::Delete {
            key: key.clone(),
            existed,
        });
    }
    write_response(service, &key, None, &[], reply)
}

enum Written {
    Replied(Reply),
    /// The response to a client that does not wait for the reply.
    Detached(Box<Response>),
}

impl Service {
    /// Passes a write to the node's task, and waits for its reply.
    async fn write(
        &self,
        key: Key,
        change: WriteOp,
        preconditions: Option<Arc<Preconditions>>,
        watched: Option<Arc<WatchedRequest>>,
        client: &ClientConnection,
        operation: &mut Operation<'_>,
    ) -> Written {
        // The client may have given up while this process was suspended.
        if client.has_left() {
            let reason = "the client closed its connection before the request was executed";
            return Written::Replied(Reply::Unavailable {
                reason: reason.to_owned(),
            });
        }

        let open = operation.open(preconditions.is_some());
        let is_detached = operation.is_detached && !matches!(change, WriteOp::Invalid);
        let write = |reply_to| ClientWrite {
            key,
            change,
            preconditions,
            watched,
            operation: open,
            is_detached,
            reply_to,
        };

        if is_detached {
            // Boxed, so that the future of an ordinary write stays small.
            let response = Box::pin(no_wait::submit(self, write, operation)).await;
            return Written::Detached(Box::new(response));
        }
        Written::Replied(self.ask(|reply_to| TaskInput::Write(write(reply_to))).await)
    }

    pub(super) fn report(&self, event: Event) {
        (self.context.events)(&self.id, event);
    }
}

/// Turns the task's reply into HTTP. `value` is absent after a DELETE. `sent` is the body of the request.
pub(super) fn write_response(
    service: &Service,
    key: &Key,
    value: Option<&Value>,
    sent: &[u8],
    reply: Reply,
) -> Response {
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
