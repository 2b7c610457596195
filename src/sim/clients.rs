//! Clients. Each has one open operation at a time and follows hints to the leader. It retries a request only if that
//! surely had no effect, or has an idempotency key. Their operations are the history that the checker judges.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::rng::mix;
use crate::base::types::{EntryId, Index, index_of};
use crate::base::value::{Key, Value};
use crate::check::history::{self, Completion, JsonText};
use crate::model::plan::client::{Attempts, MAX_WAITING, Session};
use crate::model::plan::{
    AdminOperation, ClientCall, NodeIndex, PROCESS_STEP, Plan, ReadConsistency,
};
use crate::model::wire::outcome::Outcome;
use crate::replica::kv::{Condition, IdempotencyKey, Preconditions};
use crate::replica::protocol::{Reply, WriteOp};
use crate::sim::queue::Nanos;
use crate::sim::replica::{NodeInput, NodeRequest};
use crate::sim::stats::Coverage;
use crate::sim::stepper::ManualResponse;
use crate::sim::trace::TraceEventKind;
use crate::sim::words;
use crate::sim::world::{SimEvent, World, node_index_of};

/// Who waits for the reply to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requester {
    Client {
        client: u16,
        operation: usize,
        tries: u32,
    },
    Operator {
        operation: AdminOperation,
        node_index: Option<NodeIndex>,
    },
    /// The caller of a [`Stepper`](crate::sim::stepper::Stepper), or a liveness check; with the number of the request.
    Manual(usize),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ClientResponse {
    Value(Option<(Value, EntryId)>),
    Done(EntryId),
    PreconditionFailed,
    NoSuchKey,
    IdempotencyKeyReused,
    /// It surely had no effect. Names the leader, if the node knew one.
    NotExecuted(Option<NodeIndex>),
    /// It may have had an effect, or may have one later.
    Unknown,
}

/// A request on its way to a node.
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

/// An operation as its client sees it.
#[derive(Debug, Clone)]
pub(super) struct ClientOperation {
    pub(super) process: usize,
    pub(super) key: u16,
    pub(super) call: history::Call,
    pub(super) reading: Option<ReadConsistency>,
    pub(super) end: Completion,
    /// It surely changed nothing and returned nothing.
    pub(super) had_no_effect: bool,
    pub(super) invoked: usize,
    pub(super) returned: Option<usize>,
    pub(super) invoked_at: Nanos,
    pub(super) returned_at: Nanos,
    /// The entry that performed it, if it was acknowledged.
    pub(super) entry: Option<EntryId>,
    /// The highest index of an acknowledged write to this key, when the operation was invoked.
    pub(super) least_index: Index,
}

#[derive(Debug)]
pub(super) struct ClientState {
    pub(super) session: Session<EntryId>,
    pub(super) open: Option<OpenOperation>,
    pub(super) waiting: VecDeque<ClientCall>,
    /// The node that it takes for the leader.
    pub(super) hint: NodeIndex,
    pub(super) timeout_at: Nanos,
}

#[derive(Debug)]
pub(super) struct OpenOperation {
    pub(super) operation: usize,
    pub(super) attempts: Attempts,
    pub(super) timeout_at: Nanos,
    /// The request for the leader.
    pub(super) request: NodeRequest,
    /// The entry that performed it, once a node has replied. The response may still be on its way.
    pub(super) promised: Option<EntryId>,
}

pub(super) struct Clients {
    pub(super) all: Vec<ClientState>,
    pub(super) operations: Vec<ClientOperation>,
    pub(super) keys: Vec<Key>,
    /// The highest index of an acknowledged write to each key.
    pub(super) latest: Vec<Index>,
    /// Counts invocations and completions.
    pub(super) order: usize,
}

impl Clients {
    /// Creates the clients of the plan, and one more for the checks after the faults.
    pub(super) fn new(plan: &Plan) -> Clients {
        let keys = plan.scale.keys;
        let client = |process| ClientState {
            session: Session::new(process, keys),
            open: None,
            waiting: VecDeque::new(),
            hint: 0,
            timeout_at: Nanos::MAX,
        };
        Clients {
            all: (0..=plan.clients).map(client).collect(),
            operations: Vec::new(),
            keys: (0..keys).map(|k| Key::new(&format!("k{k}"))).collect(),
            latest: vec![0; keys],
            order: 0,
        }
    }

    /// Returns the client for the checks after the faults.
    pub(super) fn last(&self) -> u16 {
        self.all.len() as u16 - 1
    }

    pub(super) fn key(&self, key: u16) -> &Key {
        &self.keys[key as usize]
    }

    pub(super) fn keys(&self) -> &[Key] {
        &self.keys
    }

    pub(super) fn is_idle(&self) -> bool {
        self.all.iter().all(|client| client.open.is_none())
    }

    pub(super) fn is_free(&self, client: u16) -> bool {
        self.all[client as usize].open.is_none()
    }

    /// Returns the operations of `client`, from operation `number` on.
    fn operations_of(&self, client: u16, number: usize) -> impl Iterator<Item = &ClientOperation> {
        let operations = self.operations.iter().skip(number);
        operations.filter(move |op| op.process % PROCESS_STEP == usize::from(client))
    }

    /// Whether one of the client's operations from operation `number` on has ended.
    pub(super) fn is_done(&self, client: u16, number: usize) -> bool {
        self.operations_of(client, number)
            .any(|op| op.returned_at > 0)
    }

    /// Whether one of the client's writes from operation `number` on was acknowledged.
    pub(super) fn has_written(&self, client: u16, number: usize) -> bool {
        self.operations_of(client, number)
            .any(|op| op.entry.is_some())
    }

    pub(super) fn tick(&mut self) -> usize {
        self.order += 1;
        self.order
    }

    /// Adds a read that no client invoked.
    pub(super) fn read_by(&mut self, process: usize, key: u16, seen: JsonText, at: Nanos) {
        let (invoked, returned) = (self.tick(), self.tick());
        self.operations.push(ClientOperation {
            process,
            key,
            call: history::Call::Read,
            reading: Some(ReadConsistency::Linearizable(0)),
            end: Completion::Ok(Some(seen)),
            had_no_effect: false,
            invoked,
            returned: Some(returned),
            invoked_at: at,
            returned_at: at,
            entry: None,
            least_index: 0,
        });
    }
}

impl World {
    /// Invokes an operation, now or as soon as the client is free.
    pub(super) fn invoke(&mut self, client: u16, call: ClientCall) {
        let state = &mut self.clients.all[client as usize];
        match state.open {
            None => self.begin(client, call),
            Some(_) if state.waiting.len() < MAX_WAITING => state.waiting.push_back(call),
            Some(_) => self.trace(0, || TraceEventKind::Skipped { client }),
        }
    }

    pub(super) fn begin(&mut self, client: u16, call: ClientCall) {
        let operation = self.clients.operations.len();
        let key = call.key();
        let state = &self.clients.all[client as usize];
        let (asks, version) = state.session.prepare(call, operation);
        let condition = matches!(call, ClientCall::Swap { .. })
            .then(|| version.map_or(Condition::Absent, |seen| Condition::VersionIn(vec![seen])));
        let idempotency_key = call
            .has_idempotency_key()
            .then(|| IdempotencyKey::new(&format!("t{operation}")))
            .flatten();
        let has_terms = condition.is_some() || idempotency_key.is_some();
        let preconditions = has_terms.then(|| {
            Arc::new(Preconditions {
                condition,
                idempotency_key,
            })
        });
        let request = match change_of(call, operation, self.plan.scale.value_bytes) {
            None => NodeRequest::Read,
            Some(change) => NodeRequest::Write {
                key: self.clients.key(key).clone(),
                change,
                preconditions,
            },
        };
        let (process, reading) = (state.session.process, call.reading());
        let invoked = self.clients.tick();
        let least = self.clients.latest[key as usize];
        self.clients.operations.push(ClientOperation {
            process,
            key,
            call: asks,
            reading,
            end: Completion::Unknown,
            had_no_effect: false,
            invoked,
            returned: None,
            invoked_at: self.now,
            returned_at: 0,
            entry: None,
            least_index: least,
        });
        self.stats.invoked += 1;
        let until = self.now + 4 * self.plan.scale.write_timeout * 1000;
        self.clients.all[client as usize].open = Some(OpenOperation {
            operation,
            attempts: Attempts::begin(call, TRIES, until),
            timeout_at: 0,
            request,
            promised: None,
        });
        if self.is_traced() {
            let what = self.describe_operation(operation);
            let op = self.clients.operations[operation].clone();
            let key = self.clients.key(op.key).clone();
            self.trace(0, || TraceEventKind::Invoked {
                operation,
                client,
                key,
                call: op.call,
                reading: op.reading,
                what,
            });
        }
        self.dispatch(client, 0);
    }

    /// Sends the open operation, after `pause`, to the node that seems right.
    fn dispatch(&mut self, client: u16, pause: Nanos) {
        let timeout_at = self.now + pause + self.plan.scale.write_timeout * 1250 + 50_000_000;
        let replicas = self.replicas.len() as u32;
        let state = &mut self.clients.all[client as usize];
        let Some(open) = &mut state.open else {
            return;
        };
        open.timeout_at = timeout_at;
        let (node_index, kind) = match open.attempts.call {
            ClientCall::Read { consistency, .. } => match consistency {
                ReadConsistency::Local(node_index) => (node_index, RequestKind::ReadLocal),
                ReadConsistency::Leader => (state.hint, RequestKind::ReadAtLeader),
                ReadConsistency::Linearizable(node_index) => {
                    let next = (u32::from(node_index) + open.attempts.count - 1) % replicas;
                    (next as NodeIndex, RequestKind::ReadLinearizable)
                }
            },
            ClientCall::Put { .. } | ClientCall::Swap { .. } | ClientCall::Delete { .. } => {
                (state.hint, RequestKind::Write(open.request.clone()))
            }
        };
        let requester = Requester::Client {
            client,
            operation: open.operation,
            tries: open.attempts.count,
        };
        if timeout_at < state.timeout_at {
            state.timeout_at = timeout_at;
            self.queue.push(timeout_at, SimEvent::ClientTimeout(client));
        }
        let at = self.now + pause + self.client_latency(requester);
        let request = Request { requester, kind };
        self.queue.push(
            at,
            SimEvent::Request {
                node_index,
                request,
            },
        );
    }

    pub(super) fn client_latency(&self, requester: Requester) -> Nanos {
        let scale = self.plan.scale;
        let Requester::Client {
            operation, tries, ..
        } = requester
        else {
            return scale.latency * 1000;
        };
        let salt = 0xc11e_0000_0000_0000 ^ ((operation as u64) << 8) ^ u64::from(tries);
        scale.latency * 1000 + self.draw(0, salt) % (scale.jitter * 1000 + 1)
    }

    pub(super) fn on_request(&mut self, node_index: NodeIndex, request: Request) {
        let Request { requester, kind } = request;
        if let Requester::Client { operation, .. } = requester {
            self.trace(node_index, || TraceEventKind::Requested { operation });
        }
        let Some(replica) = self
            .replicas
            .get(node_index as usize)
            .filter(|replica| replica.is_up())
        else {
            return self.reject(requester, ManualResponse::Unreachable, None);
        };
        match kind {
            RequestKind::Write(request) => {
                self.deliver_input(node_index, NodeInput::Request(requester, request))
            }
            RequestKind::ReadLinearizable => {
                self.deliver_input(node_index, NodeInput::Request(requester, NodeRequest::Read))
            }
            // A paused node does not answer: the requester waits until its timeout.
            RequestKind::ReadLocal | RequestKind::ReadAtLeader if replica.is_paused => {}
            RequestKind::ReadLocal | RequestKind::ReadAtLeader if replica.has_failed => {
                self.connection_broken(requester)
            }
            RequestKind::ReadLocal => self.read_store(node_index, requester),
            RequestKind::ReadAtLeader => {
                let node = replica.node.as_ref();
                let leader = node.and_then(|node| node.leader()).and_then(node_index_of);
                match node.is_some_and(|node| node.is_leader()) {
                    true => self.read_store(node_index, requester),
                    false => self.reject(requester, ManualResponse::NotLeader, leader),
                }
            }
        }
    }

    /// Tells a requester that its request had no effect, and a client which node leads.
    fn reject(&mut self, requester: Requester, why: ManualResponse, leader: Option<NodeIndex>) {
        match requester {
            Requester::Manual(number) => self.complete_manual_request(number, why),
            _ => self.answer(requester, ClientResponse::NotExecuted(leader)),
        }
    }

    /// Answers a read from the node's store.
    fn read_store(&mut self, node_index: NodeIndex, requester: Requester) {
        let operation = match requester {
            Requester::Client { operation, .. } => operation,
            Requester::Manual(number) => return self.read_for_manual_request(node_index, number),
            Requester::Operator { .. } => return,
        };
        let key = self.clients.key(self.clients.operations[operation].key);
        let slot = self.replica(node_index).find(key);
        let found = slot.map(|slot| (slot.value.clone(), slot.version.as_ref().clone()));
        if self.is_traced() {
            let what = self
                .history_value(found.as_ref().map(|(value, _)| value))
                .to_string();
            let entry = found.as_ref().map(|(_, version)| version.clone());
            self.trace(node_index, || TraceEventKind::Replied {
                operation,
                entry,
                what,
            });
        }
        self.answer(requester, ClientResponse::Value(found));
    }

    /// Converts a value to what the history contains: the number of the operation that wrote it. Other values stay as
    /// they are.
    pub(super) fn history_value(&self, value: Option<&Value>) -> JsonText {
        let text = value.map_or("null", Value::as_str);
        let number = text.trim_matches('"').split('-').next();
        let operation = number.and_then(|number| number.parse::<usize>().ok());
        match operation {
            Some(operation) if is_written(text, operation, self.plan.scale.value_bytes) => {
                operation.to_string().into()
            }
            _ => text.into(),
        }
    }

    pub(super) fn answer(&mut self, requester: Requester, answer: ClientResponse) {
        let at = self.now + self.client_latency(requester);
        self.queue.push(at, SimEvent::Answer { requester, answer });
    }

    /// Tells a requester that its connection broke before a reply came.
    pub(super) fn connection_broken(&mut self, requester: Requester) {
        match requester {
            Requester::Client { .. } => self.answer(requester, ClientResponse::Unknown),
            Requester::Operator {
                operation,
                node_index,
            } => self.on_operator_reply(operation, node_index, None),
            Requester::Manual(number) => {
                self.complete_manual_request(number, ManualResponse::Broken)
            }
        }
    }

    fn describe_operation(&self, operation: usize) -> String {
        let op = &self.clients.operations[operation];
        let key = self.clients.key(op.key).as_str();
        let what = match &op.call {
            history::Call::Read => match op.reading {
                Some(ReadConsistency::Local(node_index)) => {
                    format!("read {key} at {}", self.ids[node_index as usize])
                }
                Some(ReadConsistency::Leader) => format!("read {key} at the leader"),
                Some(ReadConsistency::Linearizable(_)) => format!("read {key}, linearizable"),
                None => format!("delete {key}"),
            },
            history::Call::Write(value) => format!("put {key}={value}"),
            history::Call::Cas(old, new) => format!("put {key}={new} if it is {old}"),
            history::Call::Delete => format!("delete {key}"),
            history::Call::Append(_) | history::Call::Add(_) => String::new(),
        };
        match &op.end {
            _ if op.had_no_effect => format!("{what}: not done"),
            Completion::Ok(Some(seen)) if op.reading.is_none() => {
                format!("{what}: it is {seen}")
            }
            Completion::Ok(Some(seen)) => format!("{what} → {seen}"),
            Completion::Ok(None) => format!("{what}: done"),
            Completion::Fail => format!("{what}: it is something else"),
            Completion::Unknown if op.returned_at > 0 => format!("{what}: outcome unknown"),
            Completion::Unknown => what,
        }
    }
}

/// The value that an operation writes: its number, followed by at most `most` bytes of padding.
pub(crate) fn written(operation: usize, most: usize) -> String {
    match padding(operation, most) {
        0 => operation.to_string(),
        length => format!("\"{operation}-{}\"", "x".repeat(length)),
    }
}

/// Whether `text` is exactly what `operation` writes. Like [`written`], but without an allocation.
fn is_written(text: &str, operation: usize, most: usize) -> bool {
    let quoted = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'));
    match (quoted, padding(operation, most)) {
        (None, 0) => text == operation.to_string(),
        (Some(quoted), length) if length > 0 => {
            let padding = quoted.split_once('-').map(|(_, padding)| padding);
            padding.is_some_and(|text| text.len() == length && text.bytes().all(|b| b == b'x'))
        }
        _ => false,
    }
}

/// The length of the padding in an operation's value.
fn padding(operation: usize, most: usize) -> usize {
    let drawn = mix(operation as u64) as usize;
    // Most values are much shorter than the longest one.
    (drawn >> 8).checked_rem(most >> (drawn % 8)).unwrap_or(0)
}

/// The change that an operation makes, if it writes. No two operations write the same value.
fn change_of(call: ClientCall, operation: usize, most: usize) -> Option<WriteOp> {
    match call {
        ClientCall::Read { .. } => None,
        ClientCall::Delete { .. } => Some(WriteOp::Delete),
        ClientCall::Put { .. } | ClientCall::Swap { .. } => {
            let value = Value::stored(&written(operation, most))
                .expect("a number and a quoted text are JSON");
            Some(WriteOp::Put(value))
        }
    }
}

/// The most tries of one operation.
const TRIES: u32 = 24;

impl World {
    pub(super) fn on_reply(&mut self, node_index: NodeIndex, requester: Requester, reply: Reply) {
        self.stats.on_reply(&reply);
        let operation = match requester {
            Requester::Client { operation, .. } => operation,
            Requester::Manual(number) => return self.on_manual_reply(node_index, number, reply),
            Requester::Operator {
                operation,
                node_index,
            } => {
                return self.on_operator_reply(operation, node_index, Some(reply));
            }
        };
        if reply != Reply::ReadReady {
            self.trace(node_index, || TraceEventKind::Replied {
                operation,
                entry: match &reply {
                    Reply::Applied { version, .. } => Some(version.clone()),
                    _ => None,
                },
                what: words::answer(&reply),
            });
        }
        if let (Reply::Applied { version, .. }, Requester::Client { client, .. }) =
            (&reply, requester)
            && let Some(open) = &mut self.clients.all[client as usize].open
            && open.operation == operation
        {
            open.promised = Some(version.clone());
        }
        let answer = match reply {
            Reply::ReadReady => return self.read_store(node_index, requester),
            Reply::Applied { version, .. } => ClientResponse::Done(version),
            Reply::NoSuchKey => ClientResponse::NoSuchKey,
            Reply::PreconditionFailed { .. } => ClientResponse::PreconditionFailed,
            Reply::IdempotencyKeyReused => ClientResponse::IdempotencyKeyReused,
            Reply::NotLeader { leader, .. } => ClientResponse::NotExecuted(
                leader
                    .as_ref()
                    .and_then(node_index_of)
                    .filter(|l| *l != node_index),
            ),
            Reply::Unavailable { .. } => ClientResponse::NotExecuted(None),
            Reply::Unknown { .. } | Reply::TimedOut { .. } => ClientResponse::Unknown,
            Reply::InvalidValue
            | Reply::Unsupported
            | Reply::Completed
            | Reply::Rejected { .. } => ClientResponse::NotExecuted(None),
        };
        self.answer(requester, answer);
    }

    pub(super) fn on_response(&mut self, requester: Requester, answer: ClientResponse) {
        let Requester::Client {
            client,
            operation,
            tries,
        } = requester
        else {
            return;
        };
        let is_sure = self.plan.mode.is_linearizable();
        let other = self.another(client, tries);
        let state = &mut self.clients.all[client as usize];
        let Some(open) = state
            .open
            .as_mut()
            .filter(|open| open.operation == operation)
        else {
            return;
        };
        match answer {
            // The response to an earlier try matters only if it confirms the write.
            ClientResponse::Done(entry)
                if open.attempts.count != tries && open.attempts.call.has_idempotency_key() =>
            {
                self.complete_write(client, operation, entry);
            }
            _ if open.attempts.count != tries => {}
            ClientResponse::Value(found) => self.complete_read(client, operation, found),
            ClientResponse::Done(entry) => {
                if open.attempts.may_have_happened {
                    self.stats.cover(Coverage::NamedRepeat);
                }
                self.complete_write(client, operation, entry);
            }
            // An earlier try may have succeeded. Where committed writes can be lost, the client cannot know.
            ClientResponse::PreconditionFailed if open.attempts.may_have_happened && !is_sure => {
                self.complete(client, operation, Completion::Unknown)
            }
            ClientResponse::PreconditionFailed => {
                self.complete(client, operation, Completion::Fail)
            }
            ClientResponse::NoSuchKey => {
                self.clients.operations[operation].call = history::Call::Read;
                state.session.remember(open.attempts.call.key(), None);
                self.complete(client, operation, Completion::Ok(Some("null".into())));
            }
            ClientResponse::IdempotencyKeyReused => {
                let what = format!(
                    "the idempotency key of operation {operation} is said to belong to another write"
                );
                self.fail("session safety", what);
            }
            ClientResponse::NotExecuted(hint) => {
                state.hint = hint.unwrap_or(other);
                let pause = if hint.is_some() { 0 } else { 25_000_000 };
                self.try_again(client, Outcome::NotDone, pause);
            }
            ClientResponse::Unknown => {
                state.hint = other;
                self.try_again(client, Outcome::Unknown, 10_000_000);
            }
        }
    }

    /// Handles a client's timeout. Returns false if it is outdated.
    pub(super) fn client_timed_out(&mut self, client: u16) -> bool {
        let now = self.now;
        let open = self.clients.all[client as usize].open.as_ref();
        let other = self.another(client, open.map_or(0, |open| open.attempts.count));
        let state = &mut self.clients.all[client as usize];
        if state.timeout_at != now {
            return false;
        }
        state.timeout_at = Nanos::MAX;
        let Some(open) = &mut state.open else {
            return false;
        };
        if open.timeout_at > now {
            state.timeout_at = open.timeout_at;
            let at = open.timeout_at;
            self.queue.push(at, SimEvent::ClientTimeout(client));
            return false;
        }
        state.hint = other;
        self.stats.cover(Coverage::ClientTimeout);
        self.try_again(client, Outcome::Unknown, 0);
        true
    }

    /// Returns a random node. With a fixed order, a client could alternate for ever between a node and the leader that
    /// this node names.
    fn another(&self, client: u16, tries: u32) -> NodeIndex {
        let salt =
            0xa07e_0000_0000 ^ (self.clients.operations.len() as u64) << 8 ^ u64::from(tries);
        let drawn = self.draw(0, salt ^ (u64::from(client) << 56));
        (drawn % self.replicas.len() as u64) as NodeIndex
    }

    /// Retries the open operation if that is safe, or ends it.
    fn try_again(&mut self, client: u16, failed: Outcome, pause: Nanos) {
        let state = &mut self.clients.all[client as usize];
        let Some(open) = &mut state.open else {
            return;
        };
        let operation = open.operation;
        if open.attempts.retry(failed, self.now) {
            return self.dispatch(client, pause);
        }
        if !open.attempts.may_have_happened {
            self.clients.operations[operation].had_no_effect = true;
            return self.complete(client, operation, Completion::Fail);
        }
        self.stats.unknown += 1;
        state.session.continue_as_new_process();
        self.complete(client, operation, Completion::Unknown);
    }

    fn complete_read(&mut self, client: u16, operation: usize, found: Option<(Value, EntryId)>) {
        let op = &self.clients.operations[operation];
        let (key, least) = (op.key, op.least_index);
        let version = found.as_ref().map(|(_, version)| version.clone());
        let text = self.history_value(found.as_ref().map(|(value, _)| value));
        if index_of(version.as_ref()) < least {
            self.stats.cover(Coverage::StaleRead);
        }
        let seen = version.map(|version| (text.clone(), version));
        self.clients.all[client as usize]
            .session
            .remember(key, seen);
        self.complete(client, operation, Completion::Ok(Some(text)));
    }

    fn complete_write(&mut self, client: u16, operation: usize, entry: EntryId) {
        let op = &mut self.clients.operations[operation];
        let key = op.key as usize;
        op.entry = Some(entry.clone());
        self.clients.latest[key] = self.clients.latest[key].max(entry.index);
        let is_delete = op.call == history::Call::Delete;
        let seen = (!is_delete).then(|| (operation.to_string().into(), entry));
        self.clients.all[client as usize]
            .session
            .remember(op.key, seen);
        self.stats.acknowledged += 1;
        self.complete(client, operation, Completion::Ok(None));
    }

    fn complete(&mut self, client: u16, operation: usize, end: Completion) {
        let returned = self.clients.tick();
        let op = &mut self.clients.operations[operation];
        op.returned = (end != Completion::Unknown).then_some(returned);
        op.returned_at = self.now;
        op.end = end;
        if self.is_traced() {
            let what = self.describe_operation(operation);
            let op = &self.clients.operations[operation];
            let end = (!op.had_no_effect).then(|| op.end.clone());
            self.trace(0, || TraceEventKind::Completed {
                operation,
                client,
                end,
                what,
            });
        }
        let state = &mut self.clients.all[client as usize];
        state.open = None;
        if let Some(call) = state.waiting.pop_front() {
            self.begin(client, call);
        }
    }
}
