//! Writes of clients: PUT and DELETE of a key.
//!
//! A handler parses the request, submits the write to the node's task, and responds when the task replies. The task
//! replies when the write is acknowledged, refused, or its outcome is unknown.

use std::sync::{Arc, PoisonError};

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::{Method, StatusCode};
use tokio::sync::oneshot;

use crate::base::encoding::without_byte_order_mark;
use crate::base::event::Event;
use crate::base::server::ClientConnection;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::hosts::cluster::requests::WatchedRequest;
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::preconditions::preconditions_or_response;
use crate::hosts::tasks::http::{Service, body, response, stopped_time};
use crate::hosts::tasks::task_input::{ClientWrite, TaskInput};
use crate::model::wire::data::{NotLeaderResponse, Redirection, WriteResponse};
use crate::model::wire::key::{self, InvalidKey};
use crate::replica::protocol::{Reply, WriteOp};

pub(super) async fn put(
    service: &Service,
    request: Request,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    let mut write = match Write::parse_head(service, &request, operation) {
        Ok(write) => write,
        Err(response) => return *response,
    };
    let body = body::read(request, service.context.max_value, client).await;
    write.parse_body(body, operation);

    if service.context.clock.stands_still() {
        return Box::pin(stopped_time::write(service, write, client, operation)).await;
    }

    // As in the course chapter, a follower refuses the request whatever the body contains. The node's task checks this
    // again.
    if let Some(refusal) = reject_unless_leader(service).or_else(|| write.refusal(client)) {
        return refusal;
    }

    let reply = write.submit(service, operation).await;
    write.respond(service, operation, reply)
}

pub(super) async fn delete(
    service: &Service,
    request: Request,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    let mut write = match Write::parse_head(service, &request, operation) {
        Ok(write) => write,
        Err(response) => return *response,
    };
    body::discard(request, service.context.max_value, client).await;

    if service.context.clock.stands_still() {
        return Box::pin(stopped_time::write(service, write, client, operation)).await;
    }

    if let Some(refusal) = write.refusal(client) {
        return refusal;
    }

    let reply = write.submit(service, operation).await;
    write.respond(service, operation, reply)
}

/// A PUT or a DELETE. Its value and its preconditions are in its [`Operation`], because the recording needs them too.
pub(super) struct Write {
    pub(super) key: Key,
    /// Present if a trigger may inject a fault during this request.
    pub(super) watched: Option<Arc<WatchedRequest>>,
    body: Bytes,
    /// The response to a body that is too large, or has not arrived.
    pub(super) body_error: Option<Box<Response>>,
}

impl Write {
    /// Reads the key and the preconditions, or returns the response to invalid ones.
    fn parse_head(
        service: &Service,
        request: &Request,
        operation: &mut Operation,
    ) -> Result<Write, Box<Response>> {
        let key = key::decode(request.uri().path());
        let key = key.map_err(|invalid| Box::new(invalid_key_response(invalid)))?;

        let entry_at = |index| service.view.read(|view| view.entry_at(index));
        operation.preconditions = preconditions_or_response(request.headers(), &entry_at)?;
        operation.set_key(&key);

        Ok(Write {
            key,
            watched: request.extensions().get().cloned(),
            body: Bytes::new(),
            body_error: None,
        })
    }

    fn parse_body(&mut self, body: Result<Bytes, Response>, operation: &mut Operation) {
        match body {
            Ok(body) => {
                operation.value = Value::parse(without_byte_order_mark(&body)).ok();
                self.body = body;
            }
            Err(response) => self.body_error = Some(Box::new(response)),
        }
    }

    /// Returns the response to a write that must not reach the node's task.
    pub(super) fn refusal(&mut self, client: &ClientConnection) -> Option<Response> {
        if let Some(response) = self.body_error.take() {
            return Some(*response);
        }

        // The client may have given up while this process was suspended.
        let reason = "the client closed its connection before the request was executed";
        client
            .has_left()
            .then(|| response::unavailable(&self.key, reason))
    }

    /// Passes the write to the node's task, and waits for its reply.
    pub(super) async fn submit(
        &mut self,
        service: &Service,
        operation: &mut Operation<'_>,
    ) -> Reply {
        let input = |reply_to| TaskInput::Write(self.for_task(operation, reply_to));
        service.ask(input).await
    }

    pub(super) fn for_task(
        &mut self,
        operation: &mut Operation,
        reply_to: oneshot::Sender<Reply>,
    ) -> ClientWrite {
        let change = match &operation.value {
            Some(value) => WriteOp::Put(value.clone()),
            None if operation.method == Method::DELETE => WriteOp::Delete,
            // Invalid JSON goes to the task, too, because only a node that still leads may answer 400.
            None => WriteOp::Invalid,
        };

        ClientWrite {
            key: self.key.clone(),
            change,
            preconditions: operation.preconditions.clone(),
            watched: self.watched.take(),
            operation: operation.open(),
            shown: None,
            reply_to,
        }
    }

    /// Turns the task's reply into HTTP.
    pub(super) fn respond(
        &self,
        service: &Service,
        operation: &Operation,
        reply: Reply,
    ) -> Response {
        let key = &self.key;
        let value = operation.value.as_ref();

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
            Reply::InvalidValue => response::invalid_json(&self.body),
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
}

impl Service {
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

pub(crate) fn invalid_key_response(invalid: InvalidKey) -> Response {
    match invalid {
        InvalidKey::Encoding => response::invalid_key(),
        InvalidKey::TooLong => response::key_too_long(),
    }
}
