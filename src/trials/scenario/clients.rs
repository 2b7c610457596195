//! The step `clients`: clients that read and write at the same time, while the following steps run.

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
use crate::trials::scenario::format::{NodeNames, Span};
use crate::trials::scenario::script::Call;

pub(super) const MAX_CLIENTS: usize = 32;
pub(super) const MAX_READERS: usize = 8;
const MAX_OPERATIONS: usize = 10_000;
/// A later write hides the loss of an earlier one, so each client also writes keys that nothing overwrites.
const MAX_OWN_KEYS: usize = 12;

/// `clients = { count = 4 }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ClientsTable {
    pub(super) count: usize,
    /// Default: all nodes.
    pub(super) node: Option<NodeNames>,
    #[serde(default = "default_keys")]
    pub(super) keys: Vec<String>,
    /// The mean pause between two operations of a client.
    pub(super) every: Option<Span>,
    only: Option<Only>,
    /// Further clients for each node, which only read there.
    #[serde(default)]
    pub(super) readers: usize,
    /// Each client ends after so many operations, and the step waits for that.
    pub(super) operations: Option<usize>,
}

impl ClientsTable {
    /// Returns the table and the nodes of each client.
    pub(super) fn each_client(&self, nodes: &[NodeId]) -> Vec<(ClientsTable, Vec<NodeId>)> {
        let reader = ClientsTable {
            only: Some(Only::Get),
            ..self.clone()
        };
        let readers = nodes
            .iter()
            .flat_map(|node| vec![(reader.clone(), vec![node.clone()]); self.readers]);
        vec![(self.clone(), nodes.to_vec()); self.count]
            .into_iter()
            .chain(readers)
            .collect()
    }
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
    pub(super) driver: LiveDriver,
    pub(super) recorder: SharedRecorder,
    pub(super) processes: Processes,
    pub(super) table: ClientsTable,
    pub(super) nodes: Vec<NodeId>,
    pub(super) reads: Consistency,
    pub(super) pause: Micros,
    pub(super) rng: Rng,
}

impl Client {
    /// Stays with a node for as long as it serves, so that a deposed leader keeps its clients. Returns which
    /// kinds of operations succeeded.
    pub(super) async fn run(mut self, stop: CancellationToken) -> Kinds {
        let (mut process, mut node) = (self.processes.next(), self.any_node());
        let (name, mut own_keys, mut served) = (process, 0, Kinds::default());
        for count in 0..MAX_OPERATIONS.min(self.table.operations.unwrap_or(usize::MAX)) {
            let is_read = self
                .table
                .only
                .map_or(self.rng.chance(500), |only| only == Only::Get);
            let is_own = !is_read && own_keys < MAX_OWN_KEYS && self.rng.chance(200);
            let key = if is_own {
                format!("client-{name}-{own_keys}")
            } else {
                self.any_key()
            };
            let value =
                Value::stored(&format!("\"client-{process}-{count}\"")).filter(|_| !is_read);
            let call = value.map_or(Call::Read(self.reads), Call::Put);
            let through = (&self.driver, &self.recorder);
            let outcome = execute_until(&stop, through, process, &node, &key, call).await;
            served.reads |= is_read && outcome == Outcome::Done;
            served.writes |= !is_read && outcome == Outcome::Done;
            own_keys += usize::from(is_own && outcome != Outcome::NotDone);
            if outcome == Outcome::Unknown && !is_read {
                process = self.processes.next();
            }
            if outcome != Outcome::Done || self.rng.chance(50) {
                node = self.any_node();
            }
            let pause = self.driver.advance(self.rng.between(0, 2 * self.pause));
            if stop.run_until_cancelled(pause).await.is_none() {
                break;
            }
        }
        served
    }

    fn any_node(&mut self) -> NodeId {
        self.nodes[self.rng.below(self.nodes.len() as u64) as usize].clone()
    }

    fn any_key(&mut self) -> String {
        self.table.keys[self.rng.below(self.table.keys.len() as u64) as usize].clone()
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Kinds {
    pub(super) reads: bool,
    pub(super) writes: bool,
}

impl Kinds {
    pub(super) fn of(table: &ClientsTable) -> Kinds {
        Kinds {
            reads: table.only != Some(Only::Put),
            writes: table.only != Some(Only::Get),
        }
    }

    pub(super) fn add(&mut self, other: Kinds) {
        self.reads |= other.reads;
        self.writes |= other.writes;
    }
}

/// Performs and records a read or a plain write. After `stop`, its outcome is unknown.
pub(super) async fn execute_until(
    stop: &CancellationToken,
    (driver, recorder): (&LiveDriver, &SharedRecorder),
    process: usize,
    node: &NodeId,
    key: &str,
    call: Call,
) -> Outcome {
    let kind = match &call {
        Call::Read(consistency) => OperationKind::Read(*consistency),
        Call::Put(value) => OperationKind::Put(value.clone(), None),
        Call::Cas(..) | Call::Delete => {
            unreachable!("only reads and plain writes run concurrently")
        }
    };
    let number = invoke(recorder, process, node, key, &call, driver.now());
    let result = stop
        .run_until_cancelled(driver.execute(node, &Key::new(key), &kind))
        .await;
    let result =
        result.unwrap_or_else(|| OperationResult::Unknown("the client stopped".to_owned()));
    recorder.lock().complete_with(number, &result, driver.now());
    result.outcome()
}

/// Records an invocation and returns the number of the operation.
pub(super) fn invoke(
    recorder: &SharedRecorder,
    process: usize,
    node: &NodeId,
    key: &str,
    call: &Call,
    now: Micros,
) -> usize {
    let ((call, reading), mut recorder) = (call_and_reading(call, node), recorder.lock());
    let key = recorder.key_index(key);
    let number = recorder.invoke(RecordedOperation {
        asked_one_node: true,
        ..RecordedOperation::new(process, key, call, reading, now)
    });
    let invoked = recorder.run.operations[number].invoked;
    recorder.asked.insert(invoked, node.clone());
    number
}

fn call_and_reading(call: &Call, node: &NodeId) -> (history::Call, Option<ReadConsistency>) {
    let text = |value: &Value| JsonText::from(value.as_str());
    let index = node.number().map_or(0, |number| number - 1) as NodeIndex;
    match call {
        Call::Read(consistency) => {
            let reading = match consistency {
                Consistency::Local => ReadConsistency::Local(index),
                Consistency::Leader => ReadConsistency::Leader,
                Consistency::Linearizable => ReadConsistency::Linearizable(index),
            };
            (history::Call::Read, Some(reading))
        }
        Call::Put(value) => (history::Call::Write(text(value)), None),
        Call::Cas(from, to) => {
            let from = from.as_ref().map_or("null".into(), text);
            (history::Call::Cas(from, text(to)), None)
        }
        Call::Delete => (history::Call::Delete, None),
    }
}
