//! How a client begins an operation, and sends each attempt of it to a node.

use std::sync::Arc;

use crate::base::types::EntryId;
use crate::base::value::{Key, Value};
use crate::model::plan::client::{Attempts, MAX_WAITING};
use crate::model::plan::{ClientCall, NodeIndex, ReadConsistency};
use crate::replica::kv::{Condition, IdempotencyKey, Preconditions};
use crate::replica::protocol::WriteOp;
use crate::sim::clients::{OpenOperation, Request, RequestKind, Requester, written};
use crate::sim::queue::Nanos;
use crate::sim::replica::NodeRequest;
use crate::sim::time_limits::{MILLISECOND, to_nanos};
use crate::sim::trace::TraceEventKind;
use crate::sim::world::{SimEvent, World};

const MOST_ATTEMPTS: u32 = 24;

/// An operation is retried for at most so many write timeouts.
const RETRY_TIMEOUTS: u64 = 4;

/// Keeps the latencies of clients independent of the other draws of a run.
const LATENCY_SALT: u64 = 0xc11e_0000_0000_0000;

pub(in crate::sim) fn write_request(
    key: Key,
    change: WriteOp,
    preconditions: Preconditions,
) -> NodeRequest {
    let has_preconditions = preconditions != Preconditions::default();
    NodeRequest::Write {
        key,
        change,
        preconditions: has_preconditions.then(|| Arc::new(preconditions)),
    }
}

impl World {
    /// Invokes an operation, now or as soon as the client is free. Skips it if too many others wait.
    pub(in crate::sim) fn invoke(&mut self, client: u16, call: ClientCall) {
        let state = self.clients.client_mut(client);

        if state.open.is_none() {
            self.begin_operation(client, call);
        } else if state.waiting.len() < MAX_WAITING {
            state.waiting.push_back(call);
        } else {
            self.trace(0, || TraceEventKind::Skipped { client });
        }
    }

    pub(super) fn begin_operation(&mut self, client: u16, call: ClientCall) {
        let number = self.clients.next_operation();
        let session = &self.clients.client_mut(client).session;
        let process = session.process;
        let (history_call, seen_version) = session.prepare(call, number);

        self.clients
            .record_invocation(process, call.key(), history_call, call.reading(), self.now);
        self.stats.invoked += 1;
        self.trace_invocation(client, number);

        let retry_until = self.now + RETRY_TIMEOUTS * self.write_timeout();
        let open = OpenOperation {
            number,
            attempts: Attempts::begin(call, MOST_ATTEMPTS, retry_until),
            deadline: self.now + self.attempt_timeout(),
            write: self.write_of(call, number, seen_version),
            applied_as: None,
        };
        self.clients.client_mut(client).open = Some(open);
        self.send_attempt(client, 0);
    }

    /// Returns the request of operation `number`, or `None` for a read. A swap requires that the key still has
    /// `seen_version`, or is still absent.
    fn write_of(
        &self,
        call: ClientCall,
        number: usize,
        seen_version: Option<EntryId>,
    ) -> Option<NodeRequest> {
        let change = match call {
            ClientCall::Read { .. } => return None,
            ClientCall::Delete { .. } => WriteOp::Delete,
            ClientCall::Put { .. } | ClientCall::Swap { .. } => {
                let text = written(number, self.plan.scale.value_bytes);
                WriteOp::Put(Value::stored(&text).expect("a number and a quoted text are JSON"))
            }
        };

        let mut preconditions = Preconditions::default();
        if let ClientCall::Swap { .. } = call {
            preconditions.condition = Some(match seen_version {
                Some(version) => Condition::VersionIn(vec![version]),
                None => Condition::Absent,
            });
        }
        if call.has_idempotency_key() {
            preconditions.idempotency_key = IdempotencyKey::new(&format!("t{number}"));
        }

        let key = self.clients.key(call.key()).clone();
        Some(write_request(key, change, preconditions))
    }

    fn trace_invocation(&mut self, client: u16, number: usize) {
        if !self.is_traced() {
            return;
        }
        let operation = &self.clients.operations[number];
        let key = self.clients.key(operation.key);

        let event = TraceEventKind::Invoked {
            operation: number,
            client,
            key: key.clone(),
            call: operation.call.clone(),
            reading: operation.reading,
            what: operation.describe(key.as_str()),
        };
        self.trace(0, || event);
    }

    /// Sends the present attempt of the client's open operation, after `pause`.
    pub(super) fn send_attempt(&mut self, client: u16, pause: Nanos) {
        let sent_at = self.now + pause;
        let deadline = sent_at + self.attempt_timeout();
        let nodes = self.replicas.len() as u32;

        let state = self.clients.client_mut(client);
        let Some(open) = &mut state.open else {
            return;
        };
        open.deadline = deadline;
        let (node_index, kind) = route(open, state.leader_hint, nodes);
        let requester = Requester::Client {
            client,
            operation: open.number,
            tries: open.attempts.count,
        };

        if state.timer.is_none_or(|due| deadline < due) {
            self.set_client_timer(client, deadline);
        }

        let arrival = sent_at + self.client_latency(requester);
        let event = SimEvent::Request {
            node_index,
            request: Request { requester, kind },
        };
        self.queue.push(arrival, event);
    }

    /// A client waits a little longer than a node does, so that it gets the node's own report of a timeout.
    fn attempt_timeout(&self) -> Nanos {
        self.write_timeout() * 5 / 4 + 50 * MILLISECOND
    }

    pub(super) fn set_client_timer(&mut self, client: u16, due: Nanos) {
        self.clients.client_mut(client).timer = Some(due);
        self.queue.push(due, SimEvent::ClientTimeout(client));
    }

    /// Returns how long a request or its response is in flight. Only clients have jitter.
    pub(in crate::sim) fn client_latency(&self, requester: Requester) -> Nanos {
        let latency = to_nanos(self.plan.scale.latency);
        let Requester::Client {
            operation, tries, ..
        } = requester
        else {
            return latency;
        };

        let salt = LATENCY_SALT ^ ((operation as u64) << 8) ^ u64::from(tries);
        let most_jitter = to_nanos(self.plan.scale.jitter);
        latency + self.draw(0, salt) % (most_jitter + 1)
    }
}

/// Returns the node that gets the present attempt, and what it is asked.
fn route(open: &OpenOperation, leader_hint: NodeIndex, nodes: u32) -> (NodeIndex, RequestKind) {
    if let Some(write) = &open.write {
        return (leader_hint, RequestKind::Write(write.clone()));
    }

    match open.attempts.call.reading() {
        Some(ReadConsistency::Local(node)) => (node, RequestKind::ReadLocal),
        // Any node can answer it, so each retry goes to the next one.
        Some(ReadConsistency::Linearizable(first)) => {
            let retries = open.attempts.count - 1;
            let node = (u32::from(first) + retries) % nodes;
            (node as NodeIndex, RequestKind::ReadLinearizable)
        }
        Some(ReadConsistency::Leader) => (leader_hint, RequestKind::ReadAtLeader),
        None => unreachable!("an operation writes or reads"),
    }
}
