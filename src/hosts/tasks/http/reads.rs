//! Reads of clients: the status of the node, and keys with the requested consistency.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;
use tokio::sync::oneshot;

use crate::base::event::Event;
use crate::base::query;
use crate::base::server::ClientConnection;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::{Members, NodeId, Role, index_of};
use crate::base::value::Key;
use crate::hosts::cluster::time::WaitingRequest;
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::waiting::{self, Respond, Submission};
use crate::hosts::tasks::http::writes::{invalid_key_response, reject_unless_leader};
use crate::hosts::tasks::http::{Service, key, response};
use crate::hosts::tasks::task_input::TaskInput;
use crate::model::recording::OpenOperation;
use crate::model::wire::data::{
    Consistency, MAX_LISTED_MEMBERS, MemberState, NodeDetail, NodeStatus, ReadResponse,
};
use crate::model::wire::waiting::{CallSummary, RequestSummary};
use crate::replica::protocol::{Reply, Status};

pub(super) const INVALID_CONSISTENCY: &str =
    "Invalid consistency: it is local, leader or linearizable";

/// Returns the read level that a request names, which may be invalid.
pub(crate) fn consistency(request: &Request) -> Cow<'_, str> {
    query::word(request.uri().query(), "consistency").unwrap_or("local".into())
}

pub(super) fn status(service: &Service, request: &Request) -> Response {
    let with_keys = !query::says_no(request.uri().query(), "keys");
    let view = service.view.read(Clone::clone);
    let since = service.context.clock.now() - view.at;
    let status = view.status;
    let leads = status.role == Role::Leader;
    let heard_ago = status
        .heard_ago
        .map(|ago| if leads { ago } else { ago + since });
    let keys = with_keys.then(|| view.store.keys().cloned().collect());
    let blocked_for = status.blocked_for;
    let members = members(&status);
    let body = NodeStatus {
        node_id: status.id,
        role: status.role,
        term: status.term,
        leader_id: status.leader,
        total_keys: status.keys as u64,
        keys,
        detail: Some(NodeDetail {
            mode: status.mode.to_string(),
            last_index: index_of(status.last.as_ref()),
            last_entry: status.last,
            commit_index: status.commit,
            applied_index: status.applied,
            compacted_index: status.compacted,
            snapshot_index: status.snapshot,
            voted_for: status.vote,
            recovering: status.recovering,
            cluster: status.cluster,
            disk: view.disk_error,
            syncs: view.syncs,
            received: service.received.load(Ordering::Relaxed),
            members,
            heard_ago_ms: heard_ago.map(|ago| ago.as_millis() as u64),
            blocked_ms: blocked_for.map(|blocked| (blocked + since).as_millis() as u64),
            program: env!("CARGO_PKG_VERSION").to_owned(),
        }),
    };
    response::json(StatusCode::OK, &body)
}

/// Returns the members that the node knows, with the leader's view of their progress.
fn members(status: &Status) -> Vec<MemberState> {
    let Members { voters, learners } = &*status.members;
    let progress = |id: &NodeId| status.followers.iter().find(|f| f.id == *id);
    let state = |(id, voter): (&NodeId, bool)| {
        let progress = progress(id);
        MemberState {
            id: id.clone(),
            voter,
            match_index: progress.and_then(|progress| progress.match_index),
            missing: progress.and_then(|progress| progress.missing),
            snapshot: progress.is_some_and(|progress| progress.snapshot),
            falls_behind: progress.is_some_and(|progress| progress.falls_behind),
        }
    };
    let voters = voters.iter().map(|id| (id, true));
    let all = voters.chain(learners.iter().map(|id| (id, false)));
    all.take(MAX_LISTED_MEMBERS).map(state).collect()
}

pub(super) async fn get(
    service: &Service,
    request: Request,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    let key = match key::decode(request.uri().path()) {
        Ok(key) => key,
        Err(invalid) => return invalid_key_response(invalid),
    };
    let name = consistency(&request);
    let strongest = service.strongest_read();
    let level = Consistency::of_query(&name, strongest);

    if level == Ok(Consistency::Linearizable) {
        operation.take_turn().await;
    } else {
        operation.take_turn_if_soon().await;
    }
    operation.set_key(&key);
    operation.level = level.ok();

    let refusal = match level {
        Ok(Consistency::Linearizable) if name == "strong" && strongest == Consistency::Leader => {
            let why = format!(
                "strong means linearizable, which {} cannot promise; for such reads: cluster up --raft",
                service.mode
            );
            Some(response::consistency_unsupported(&key, &why))
        }
        Ok(Consistency::Local) => None,
        Ok(Consistency::Leader) => reject_unless_leader(service),
        Ok(Consistency::Linearizable) => {
            let own_key = key.clone();
            let read = move |service: &Service, operation: &mut Operation| {
                read_response(service, &own_key, operation)
            };
            return read_linearizably(service, &key, read, operation, client).await;
        }
        Err(()) => Some(response::error(
            StatusCode::BAD_REQUEST,
            INVALID_CONSISTENCY,
        )),
    };
    refusal.unwrap_or_else(|| read_response(service, &key, operation))
}

/// Calls `read` once the node may answer a linearizable read from its store. A refusal names `key`.
pub(super) async fn read_linearizably(
    service: &Service,
    key: &Key,
    read: impl FnOnce(&Service, &mut Operation) -> Response + Send + 'static,
    operation: &mut Operation<'_>,
    client: &ClientConnection,
) -> Response {
    // The answer depends only on the mode, so the node's task is not asked.
    if !service.mode.is_linearizable() {
        let promise = format!("{} cannot promise linearizable reads", service.mode);
        return response::consistency_unsupported(key, &promise);
    }

    let key = key.clone();
    let respond = move |service: &Service, operation: &mut Operation, reply| match reply {
        Reply::ReadReady => read(service, operation),
        Reply::Unavailable { reason } => response::unavailable(&key, &reason),
        _ => response::unavailable(
            &key,
            "this node does not take part in the cluster at the moment",
        ),
    };

    let open = operation.open(false);
    if !service.context.clock.stands_still() {
        let reply = service.confirm_read().await;
        return respond(service, operation, reply);
    }

    // In a batch, real time would decide when the read reaches the node, and when it ends.
    let submission = service.read_submission(operation.key().cloned(), open, Box::new(respond));
    Box::pin(waiting::submit(service, submission, operation, client)).await
}

fn read_response(service: &Service, key: &Key, operation: &mut Operation<'_>) -> Response {
    let (found, node_role) = service.view.read(|view| {
        let slot = view.store.find(key);
        let found = slot.map(|slot| (slot.value.clone(), slot.version.clone()));
        (found, view.status.role)
    });
    if service.context.log_requests {
        let value = found.as_ref().map(|(value, _)| value.as_str().to_owned());
        let key = key.clone();
        service.report(Event::Get { key, value });
    }
    let Some((value, version)) = found else {
        return response::no_such_key(key);
    };
    let body = ReadResponse {
        key: key.clone(),
        value,
        node_role: node_role.to_string(),
    };
    let response = response::json(StatusCode::OK, &body);
    operation.value = Some(body.value);
    response::with_version(response, &version)
}

/// Batches linearizable reads, so that many clients cost the node's task one request each round. Reads that arrive
/// while a request is in flight wait for the next one and share its reply.
#[derive(Clone, Default)]
pub(super) struct ReadIndexBatcher(Arc<Mutex<WaitingReads>>);

#[derive(Default)]
struct WaitingReads {
    is_request_in_flight: bool,
    waiting: Vec<oneshot::Sender<Reply>>,
}

impl ReadIndexBatcher {
    /// Takes the reads for the next request. Returns `None`, and stops, if there are none.
    fn take_waiting(&self) -> Option<Vec<oneshot::Sender<Reply>>> {
        let mut queue = self.0.lock();
        let waiting = std::mem::take(&mut queue.waiting);
        queue.is_request_in_flight = !waiting.is_empty();
        queue.is_request_in_flight.then_some(waiting)
    }

    /// Adds a read. Returns where its reply arrives, and whether the caller has to start the requests.
    fn join(&self) -> (oneshot::Receiver<Reply>, bool) {
        let (reply_to, response) = oneshot::channel();
        let mut queue = self.0.lock();
        queue.waiting.push(reply_to);
        (
            response,
            !std::mem::replace(&mut queue.is_request_in_flight, true),
        )
    }
}

impl Service {
    pub(super) fn strongest_read(&self) -> Consistency {
        if self.mode.is_linearizable() {
            Consistency::Linearizable
        } else {
            Consistency::Leader
        }
    }

    fn read_submission(
        &self,
        key: Option<Key>,
        operation: Option<Arc<OpenOperation>>,
        respond: Respond,
    ) -> Box<Submission> {
        let summary = RequestSummary {
            node: self.id.clone(),
            call: CallSummary::Read { key },
        };
        let shown = WaitingRequest::new(summary, operation.clone(), false);

        let (reply_to, reply) = oneshot::channel();
        let input = TaskInput::Read {
            operation,
            shown: Some(shown.clone()),
            reply_to,
        };
        Box::new(Submission {
            shown,
            input,
            reply,
            respond,
        })
    }

    /// Waits until this node has confirmed, after this call, that its state is recent enough for a linearizable read.
    async fn confirm_read(&self) -> Reply {
        let (response, is_first) = self.read_batcher.join();
        if is_first {
            task::spawn(self.panic_guard.clone().run(confirm_batches(self.clone())));
        }
        match response.await {
            Ok(reply) => reply,
            // The node has stopped, and this connection is about to be reset.
            Err(_) => std::future::pending().await,
        }
    }
}

async fn confirm_batches(service: Service) {
    while let Some(waiting) = service.read_batcher.take_waiting() {
        let Some(reply) = service
            .try_ask(|reply_to| TaskInput::Read {
                operation: None,
                shown: None,
                reply_to,
            })
            .await
        else {
            return;
        };
        for reply_to in waiting {
            // Sending fails only if the client has closed its connection.
            let _ = reply_to.send(reply.clone());
        }
    }
}
