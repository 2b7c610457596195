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
use crate::base::value::{Key, Value};
use crate::hosts::tasks::http::listing::{self, Listing};
use crate::hosts::tasks::http::operation::Operation;
use crate::hosts::tasks::http::writes::{invalid_key_response, reject_unless_leader};
use crate::hosts::tasks::http::{Service, response, stopped_time};
use crate::hosts::tasks::task_input::TaskInput;
use crate::model::wire::data::{
    Consistency, MAX_LISTED_EPOCHS, MAX_LISTED_MEMBERS, MemberState, NodeDetail, NodeStatus,
    OBSERVER_HEADER, ReadResponse,
};
use crate::model::wire::key::{self, InvalidKey};
use crate::replica::protocol::{Reply, Status};

pub(crate) const INVALID_CONSISTENCY: &str =
    "Invalid consistency: it is local, leader or linearizable";

/// Returns the read level that a request names, which may be invalid.
pub(crate) fn consistency(request: &Request) -> Cow<'_, str> {
    query::word(request.uri().query(), "consistency").unwrap_or("local".into())
}

pub(super) fn is_linearizable(service: &Service, request: &Request) -> bool {
    let level = Consistency::of_query(&consistency(request), service.strongest_read());

    matches!(level, Ok(Consistency::Linearizable))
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
    let older_epochs = view.leader_epochs.len().saturating_sub(MAX_LISTED_EPOCHS);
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
            epochs: view.leader_epochs[older_epochs..].to_vec(),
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
    let read = match Read::parse(service, &request) {
        Ok(read) => read,
        Err(invalid) => return invalid_key_response(invalid),
    };

    // An observer, such as `cluster lost`, is no client. The log, the recording and the journal omit its read, unless
    // that sends messages.
    if request.headers().contains_key(OBSERVER_HEADER) && !read.is_linearizable() {
        let refusal = read.refusal(service);
        return refusal.unwrap_or_else(|| look_up(service, &read.key).0);
    }

    execute(service, read, client, operation).await
}

pub(super) async fn execute(
    service: &Service,
    read: Read,
    client: &ClientConnection,
    operation: &mut Operation<'_>,
) -> Response {
    if service.context.clock.stands_still() {
        return Box::pin(stopped_time::read(service, read, client, operation)).await;
    }

    read.describe_in(operation);
    if let Some(refusal) = read.refusal(service) {
        return refusal;
    }

    let reply = read.submit(service, operation).await;
    read.respond(service, operation, reply)
}

/// A GET or a HEAD of a key, or of a page of keys.
pub(super) struct Read {
    /// For a page, the prefix of its keys.
    pub(super) key: Key,
    pub(super) page: Option<Listing>,
    /// `None` if the request names a level that does not exist.
    pub(super) level: Option<Consistency>,
    /// The request calls its level `strong`, as the course chapter does.
    is_called_strong: bool,
}

impl Read {
    fn parse(service: &Service, request: &Request) -> Result<Read, InvalidKey> {
        let level = consistency(request);

        Ok(Read {
            key: key::decode(request.uri().path())?,
            page: None,
            level: Consistency::of_query(&level, service.strongest_read()).ok(),
            is_called_strong: level == "strong",
        })
    }

    pub(super) fn linearizable_page(listing: Listing) -> Read {
        Read {
            key: listing.prefix.clone(),
            page: Some(listing),
            level: Some(Consistency::Linearizable),
            is_called_strong: false,
        }
    }

    pub(super) fn is_linearizable(&self) -> bool {
        self.level == Some(Consistency::Linearizable)
    }

    /// A page has no key, so the recording omits it.
    pub(super) fn describe_in(&self, operation: &mut Operation) {
        if self.page.is_none() {
            operation.set_key(&self.key);
            operation.level = self.level;
        }
    }

    /// Returns the response to a read whose level this node cannot offer.
    pub(super) fn refusal(&self, service: &Service) -> Option<Response> {
        let mode = service.mode;

        let why = match self.level {
            None => {
                return Some(response::error(
                    StatusCode::BAD_REQUEST,
                    INVALID_CONSISTENCY,
                ));
            }
            Some(Consistency::Local) => return None,
            Some(Consistency::Leader) => return reject_unless_leader(service),
            Some(Consistency::Linearizable) if mode.is_linearizable() => return None,
            Some(Consistency::Linearizable) if self.is_called_strong => format!(
                "strong means linearizable, which {mode} cannot promise; for such reads: cluster up --raft"
            ),
            Some(Consistency::Linearizable) => format!("{mode} cannot promise linearizable reads"),
        };
        Some(response::consistency_unsupported(&self.key, &why))
    }

    /// Waits until the node may answer from its store. Only a linearizable read has to ask the node's task.
    pub(super) async fn submit(&self, service: &Service, operation: &mut Operation<'_>) -> Reply {
        if !self.is_linearizable() {
            return Reply::ReadReady;
        }

        operation.open();
        service.confirm_read().await
    }

    /// Turns the task's reply into HTTP.
    pub(super) fn respond(
        &self,
        service: &Service,
        operation: &mut Operation,
        reply: Reply,
    ) -> Response {
        match (reply, &self.page) {
            (Reply::ReadReady, None) => respond_with_value(service, &self.key, operation),
            (Reply::ReadReady, Some(listing)) => listing::page(service, listing),
            (Reply::Unavailable { reason }, _) => response::unavailable(&self.key, &reason),
            _ => response::unavailable(
                &self.key,
                "this node does not take part in the cluster at the moment",
            ),
        }
    }
}

fn respond_with_value(service: &Service, key: &Key, operation: &mut Operation) -> Response {
    let (response, value) = look_up(service, key);

    if service.context.log_requests {
        service.report(Event::Get {
            key: key.clone(),
            value: value.as_ref().map(|value| value.as_str().to_owned()),
        });
    }
    operation.value = value;
    response
}

/// Returns the response from the node's store, and the value in it.
fn look_up(service: &Service, key: &Key) -> (Response, Option<Value>) {
    let (found, node_role) = service.view.read(|view| {
        let slot = view.store.find(key);
        let found = slot.map(|slot| (slot.value.clone(), slot.version.clone()));
        (found, view.status.role)
    });
    let Some((value, version)) = found else {
        return (response::no_such_key(key), None);
    };

    let body = ReadResponse {
        key: key.clone(),
        value,
        node_role: node_role.to_string(),
    };
    let response = response::json(StatusCode::OK, &body);
    (response::with_version(response, &version), Some(body.value))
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
