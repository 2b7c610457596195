//! The step `clients`: clients that read and write at the same time, while the following steps run.
//!
//! Each client is a task with a seeded generator of its own. It chooses an operation, sends it, records it in the
//! history of the run, and pauses. Every value that it writes is unique, so the checker can tell which write a read has
//! seen.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use crate::base::rng::Rng;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::check::history::{self, JsonText};
use crate::model::plan::{Micros, NodeIndex, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedOperation;
use crate::trials::harness::recorder::SharedRecorder;
use crate::trials::scenario::Call;
use crate::trials::scenario::format::{NodeNames, Span};

const MAX_CLIENTS: usize = 32;
const MAX_READERS: usize = 8;
const MAX_OPERATIONS: usize = 10_000;
/// A later write hides the loss of an earlier one, so each client also writes keys that nothing overwrites.
const MAX_OWN_KEYS: usize = 12;
const DEFAULT_PAUSE: Micros = 50_000;

const READ_PERMILLE: u16 = 500;
/// The share of a client's writes that go to its own keys.
const OWN_KEY_PERMILLE: u16 = 200;
/// How often a client leaves a node that serves it.
const SWITCH_PERMILLE: u16 = 50;

/// `clients = { count = 4 }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct ClientsTable {
    pub(super) count: usize,
    /// Default: all nodes.
    pub(super) node: Option<NodeNames>,
    #[serde(default = "default_keys")]
    pub(super) keys: Vec<String>,
    /// The mean pause between two operations of a client.
    every: Option<Span>,
    only: Option<Only>,
    /// Further clients for each node, which only read there.
    #[serde(default)]
    pub(super) readers: usize,
    /// Each client ends after so many operations, and the step waits for that.
    pub(super) operations: Option<usize>,
}

impl ClientsTable {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.count > MAX_CLIENTS {
            return Err(format!("expected a count from 0 to {MAX_CLIENTS}"));
        }
        if self.readers > MAX_READERS {
            return Err(format!("expected 0 to {MAX_READERS} readers"));
        }
        if self.operations > Some(MAX_OPERATIONS) {
            return Err(format!("expected at most {MAX_OPERATIONS} operations"));
        }
        if self.keys.is_empty() || self.keys.iter().any(String::is_empty) {
            return Err("expected at least one key, and no empty one".to_owned());
        }

        if self.count == 0 && self.only == Some(Only::Put) {
            return Err("only = \"put\" needs a count, because readers only read".to_owned());
        }
        let describes_clients = self.node.is_some()
            || self.keys != default_keys()
            || self.every.is_some()
            || self.only.is_some()
            || self.operations.is_some();
        if self.count + self.readers == 0 && describes_clients {
            return Err(
                "count = 0 only stops the clients: remove node, keys, every, only and operations"
                    .to_owned(),
            );
        }
        Ok(())
    }

    pub(super) fn pause(&self) -> Micros {
        self.every.map_or(DEFAULT_PAUSE, Span::micros)
    }

    /// Returns one assignment for each client: first those that use all `nodes`, and then the readers of each node.
    pub(super) fn assignments(&self, nodes: &[NodeId]) -> Vec<Assignment> {
        let roaming = Assignment {
            nodes: nodes.to_vec(),
            keys: self.keys.clone(),
            only: self.only,
            operations: self.operations.unwrap_or(MAX_OPERATIONS),
        };
        let mut assignments = vec![roaming.clone(); self.count];

        for node in nodes {
            let reader = Assignment {
                nodes: vec![node.clone()],
                only: Some(Only::Get),
                ..roaming.clone()
            };
            assignments.extend(vec![reader; self.readers]);
        }
        assignments
    }
}

/// What one client sends, and to which nodes.
#[derive(Clone)]
pub(super) struct Assignment {
    nodes: Vec<NodeId>,
    keys: Vec<String>,
    only: Option<Only>,
    operations: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Only {
    Get,
    Put,
}

fn default_keys() -> Vec<String> {
    vec!["x".to_owned(), "y".to_owned()]
}

/// Gives out the numbers of processes in the history. The player's own client begins as 0.
#[derive(Clone, Default)]
pub(super) struct Processes(Arc<AtomicUsize>);

impl Processes {
    pub(super) fn latest(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn next(&self) -> usize {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

pub(super) struct Client {
    pub(super) session: Session,
    pub(super) processes: Processes,
    pub(super) assignment: Assignment,
    pub(super) reads: Consistency,
    /// The mean time between two operations.
    pub(super) pause: Micros,
    pub(super) rng: Rng,
}

/// The kind of a client's next operation.
#[derive(Clone, Copy, PartialEq)]
enum Choice {
    Read,
    WriteSharedKey,
    WriteOwnKey,
}

impl Client {
    /// Returns which kinds of operations succeeded.
    pub(super) async fn run(mut self) -> Kinds {
        // `id` names the client's own keys. It stays the same when the client continues as another process.
        let id = self.processes.next();
        let mut process = id;
        let mut node = self.any_node();
        let mut own_keys = 0;
        let mut served = Kinds::default();

        for count in 0..self.assignment.operations {
            let choice = self.choose(own_keys);
            let key = match choice {
                Choice::WriteOwnKey => Key::new(&format!("client-{id}-{own_keys}")),
                Choice::Read | Choice::WriteSharedKey => self.any_key(),
            };
            let request = Request {
                process,
                node: node.clone(),
                key,
                call: self.call_for(choice, process, count),
            };
            let outcome = self.session.execute(&request).await;

            match (outcome, choice) {
                (Outcome::Done, Choice::Read) => served.reads = true,
                (Outcome::Done, _) => served.writes = true,
                // The write may still take effect, and a process has only one operation at a time.
                (Outcome::Unknown, Choice::WriteOwnKey | Choice::WriteSharedKey) => {
                    process = self.processes.next();
                }
                _ => {}
            }

            // An own key is written again only if its write certainly had no effect.
            if choice == Choice::WriteOwnKey && outcome != Outcome::NotDone {
                own_keys += 1;
            }

            // A client mostly stays with a node that serves it, so that a deposed leader keeps its clients.
            if outcome != Outcome::Done || self.rng.chance(SWITCH_PERMILLE) {
                node = self.any_node();
            }

            if self.wait_between_operations().await.is_break() {
                break;
            }
        }
        served
    }

    fn call_for(&self, choice: Choice, process: usize, count: usize) -> Call {
        match choice {
            Choice::Read => Call::Read(self.reads),
            Choice::WriteOwnKey | Choice::WriteSharedKey => Call::Put(unique_value(process, count)),
        }
    }

    /// Waits for a random time whose mean is `pause`. Returns `Break` if the session stops first.
    async fn wait_between_operations(&mut self) -> ControlFlow<()> {
        let time = self.rng.between(0, 2 * self.pause);
        let pause = self.session.driver.advance(time);

        if self.session.stop.run_until_cancelled(pause).await.is_none() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    fn choose(&mut self, own_keys: usize) -> Choice {
        // This number is drawn even with `only`. Otherwise a seed would give other operations.
        let would_read = self.rng.chance(READ_PERMILLE);
        let is_read = self
            .assignment
            .only
            .map_or(would_read, |only| only == Only::Get);

        if is_read {
            Choice::Read
        } else if own_keys < MAX_OWN_KEYS && self.rng.chance(OWN_KEY_PERMILLE) {
            Choice::WriteOwnKey
        } else {
            Choice::WriteSharedKey
        }
    }

    fn any_node(&mut self) -> NodeId {
        let nodes = &self.assignment.nodes;
        nodes[self.rng.below(nodes.len() as u64) as usize].clone()
    }

    fn any_key(&mut self) -> Key {
        let keys = &self.assignment.keys;
        Key::new(&keys[self.rng.below(keys.len() as u64) as usize])
    }
}

fn unique_value(process: usize, count: usize) -> Value {
    Value::stored(&format!("\"client-{process}-{count}\"")).expect("a JSON string")
}

/// A set of kinds of operations.
#[derive(Clone, Copy, Default)]
pub(super) struct Kinds {
    pub(super) reads: bool,
    pub(super) writes: bool,
}

impl Kinds {
    /// Returns the kinds that `only` allows. This ignores `readers`, which read in any case.
    pub(super) fn of(table: &ClientsTable) -> Kinds {
        Kinds {
            reads: table.only != Some(Only::Put),
            writes: table.only != Some(Only::Get),
        }
    }

    pub(super) fn any(self) -> bool {
        self.reads || self.writes
    }

    pub(super) fn add(&mut self, other: Kinds) {
        self.reads |= other.reads;
        self.writes |= other.writes;
    }
}

/// Sends the requests of one concurrent client, and records them in the history.
pub(super) struct Session {
    pub(super) driver: LiveDriver,
    pub(super) recorder: SharedRecorder,
    pub(super) stop: CancellationToken,
}

/// A read or a plain write.
pub(super) struct Request {
    pub(super) process: usize,
    pub(super) node: NodeId,
    pub(super) key: Key,
    pub(super) call: Call,
}

impl Session {
    /// Performs and records a request. If the session stops first, the outcome is unknown.
    pub(super) async fn execute(&self, request: &Request) -> Outcome {
        let Request {
            process,
            node,
            key,
            call,
        } = request;
        let kind = match call {
            Call::Read(consistency) => OperationKind::Read(*consistency),
            Call::Put(value) => OperationKind::Put(value.clone(), None),
            Call::Cas(..) | Call::Delete => {
                unreachable!("only reads and plain writes run concurrently")
            }
        };

        let number =
            record_invocation(&self.recorder, *process, node, key, call, self.driver.now());
        let answer = self.driver.execute(node, key, &kind);
        let result = match self.stop.run_until_cancelled(answer).await {
            Some(result) => result,
            None => OperationResult::Unknown("the client stopped".to_owned()),
        };

        self.recorder
            .lock()
            .complete_with(number, &result, self.driver.now());
        result.outcome()
    }
}

/// Returns the number of the operation.
pub(super) fn record_invocation(
    recorder: &SharedRecorder,
    process: usize,
    node: &NodeId,
    key: &Key,
    call: &Call,
    now: Micros,
) -> usize {
    let reading = reading_at(node, call);
    let call = history_call(call);

    let mut recorder = recorder.lock();
    let key = recorder.key_index(key.as_str());
    recorder.invoke(RecordedOperation {
        asked_one_node: true,
        asked: Some(node.clone()),
        ..RecordedOperation::new(process, key, call, reading, now)
    })
}

fn reading_at(node: &NodeId, call: &Call) -> Option<ReadConsistency> {
    let Call::Read(consistency) = call else {
        return None;
    };

    let index = node.number().map_or(0, |number| number - 1) as NodeIndex;
    Some(match consistency {
        Consistency::Local => ReadConsistency::Local(index),
        Consistency::Leader => ReadConsistency::Leader,
        Consistency::Linearizable => ReadConsistency::Linearizable(index),
    })
}

/// Returns a call as the history has it.
pub(super) fn history_call(call: &Call) -> history::Call {
    let text = |value: &Value| JsonText::from(value.as_str());
    match call {
        Call::Read(_) => history::Call::Read,
        Call::Put(value) => history::Call::Write(text(value)),
        Call::Cas(from, to) => {
            let from = from.as_ref().map_or("null".into(), text);
            history::Call::Cas(from, text(to))
        }
        Call::Delete => history::Call::Delete,
    }
}
