//! Simulated clients. Each has one open operation at a time and follows hints to the leader. It retries a request only
//! if that surely had no effect, or has an idempotency key. Their operations are the history that the checker judges.
//!
//! ```text
//!            `sending`                  `serving`                  `responses`
//! invoke ──▶ send_attempt ── Request ──▶ node ── ClientResponse ──▶ decide ──▶ complete
//!                 ▲                                                   │
//!                 └────────────── retry, also after a timeout ────────┘
//! ```
//!
//! `operations` records the history, and `values` makes the values that clients write.

mod operations;
mod responses;
mod sending;
mod serving;
mod values;

use std::collections::VecDeque;

use crate::base::types::{EntryId, Index};
use crate::base::value::{Key, Value};
use crate::model::plan::client::{Attempts, Session};
use crate::model::plan::{AdminOperation, ClientCall, NodeIndex, Plan};
use crate::sim::queue::Nanos;
use crate::sim::replica::NodeRequest;

pub(super) use operations::ClientOperation;
pub(super) use sending::write_request;
pub(crate) use values::written;

/// Who waits for the reply to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requester {
    Client {
        client: u16,
        operation: usize,
        /// Which attempt of the operation this is, from 1.
        tries: u32,
    },
    Operator {
        operation: AdminOperation,
        /// The node that the request is about.
        node_index: Option<NodeIndex>,
    },
    /// The caller of a [`Stepper`](crate::sim::stepper::Stepper), or a liveness check; with the number of the request.
    Manual(usize),
}

/// A request in flight to a node.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) requester: Requester,
    pub(super) kind: RequestKind,
}

#[derive(Debug, Clone)]
pub(super) enum RequestKind {
    ReadLocal,
    ReadAtLeader,
    ReadLinearizable,
    Write(NodeRequest),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ClientResponse {
    /// The value that was read, and its version; `None`: there is no such key.
    Value(Option<(Value, EntryId)>),
    /// This entry performed the write.
    Done(EntryId),
    PreconditionFailed,
    /// The key to delete does not exist.
    NoSuchKey,
    IdempotencyKeyReused,
    /// It surely had no effect. Names the leader, if the node knew one.
    NotExecuted(Option<NodeIndex>),
    /// It may have had an effect, or may have one later.
    Unknown,
}

/// All clients, and what they have done.
pub(super) struct Clients {
    all: Vec<Client>,
    /// In the order of their invocation. The position of an operation is its number.
    pub(super) operations: Vec<ClientOperation>,
    keys: Vec<Key>,
    /// For each key, the highest index of an acknowledged write.
    acknowledged_index: Vec<Index>,
    /// Counts invocations and completions. It orders even those that happen at the same virtual time.
    pub(super) logical_time: usize,
}

#[derive(Debug)]
struct Client {
    session: Session<EntryId>,
    open: Option<OpenOperation>,
    waiting: VecDeque<ClientCall>,
    /// The node that it takes for the leader.
    leader_hint: NodeIndex,
    /// When its timeout event is due. Most attempts end long before, so later attempts use the same event.
    timer: Option<Nanos>,
}

#[derive(Debug)]
struct OpenOperation {
    number: usize,
    attempts: Attempts,
    /// When the present attempt times out.
    deadline: Nanos,
    /// What each attempt sends; `None`: the operation is a read.
    write: Option<NodeRequest>,
    /// The entry that performed it, once a node has replied. The response may still be in flight.
    applied_as: Option<EntryId>,
}

impl Clients {
    /// Creates the clients of the plan, and one more for the checks after the faults.
    pub(super) fn new(plan: &Plan) -> Clients {
        let keys = plan.scale.keys;
        let new_client = |process| Client {
            session: Session::new(process, keys),
            open: None,
            waiting: VecDeque::new(),
            leader_hint: 0,
            timer: None,
        };
        let new_key = |number| Key::new(&format!("k{number}"));

        Clients {
            all: (0..=plan.clients).map(new_client).collect(),
            operations: Vec::new(),
            keys: (0..keys).map(new_key).collect(),
            acknowledged_index: vec![0; keys],
            logical_time: 0,
        }
    }

    /// Returns the client for the checks after the faults.
    pub(super) fn checking_client(&self) -> u16 {
        self.all.len() as u16 - 1
    }

    pub(super) fn key(&self, key: u16) -> &Key {
        &self.keys[usize::from(key)]
    }

    pub(super) fn keys(&self) -> &[Key] {
        &self.keys
    }

    pub(super) fn are_idle(&self) -> bool {
        self.all.iter().all(|client| client.open.is_none())
    }

    pub(super) fn is_free(&self, client: u16) -> bool {
        self.all[usize::from(client)].open.is_none()
    }

    /// Returns the number and the entry of each write that a node has acknowledged, even if the response is in flight.
    pub(super) fn acknowledged_writes(&self) -> impl Iterator<Item = (usize, &EntryId)> {
        let numbered = self.operations.iter().enumerate();
        let completed =
            numbered.filter_map(|(number, operation)| Some((number, operation.entry.as_ref()?)));

        let open = self.all.iter().filter_map(|client| client.open.as_ref());
        let in_flight = open.filter_map(|open| Some((open.number, open.applied_as.as_ref()?)));

        completed.chain(in_flight)
    }

    fn client_mut(&mut self, client: u16) -> &mut Client {
        &mut self.all[usize::from(client)]
    }

    /// Returns `None` if the client has completed this operation.
    fn open_operation(&mut self, client: u16, number: usize) -> Option<&mut OpenOperation> {
        let open = self.client_mut(client).open.as_mut()?;
        (open.number == number).then_some(open)
    }
}
