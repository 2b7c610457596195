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
    /// Stays with a node for as long as it serves, so that a deposed leader keeps its clients. Returns whether any
    /// operation succeeded.
    pub(super) async fn run(mut self, stop: CancellationToken) -> bool {
        let (mut process, mut node) = (self.processes.next(), self.any_node());
        let (name, mut own_keys, mut was_served) = (process, 0, false);
        for count in 0..MAX_OPERATIONS {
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
            let value = Value::stored(&format!("\"client-{name}-{count}\"")).filter(|_| !is_read);
            let outcome = self.execute(process, &node, &key, value, &stop).await;
            was_served |= outcome == Outcome::Done;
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
        was_served
    }

    /// Writes `value`, or reads if there is none.
    async fn execute(
        &self,
        process: usize,
        node: &NodeId,
        key: &str,
        value: Option<Value>,
        stop: &CancellationToken,
    ) -> Outcome {
        let (call, kind) = match value {
            Some(value) => (Call::Put(value.clone()), OperationKind::Put(value, None)),
            None => (Call::Read(self.reads), OperationKind::Read(self.reads)),
        };
        let (call, reading) = call_and_reading(&call, node);
        let index = self.recorder.lock().key_index(key);
        let number = self.recorder.lock().invoke(RecordedOperation {
            asked_one_node: true,
            ..RecordedOperation::new(process, index, call, reading, self.driver.now())
        });
        let result = stop
            .run_until_cancelled(self.driver.execute(node, &Key::new(key), &kind))
            .await;
        let result =
            result.unwrap_or_else(|| OperationResult::Unknown("the client stopped".to_owned()));
        self.recorder
            .lock()
            .complete_with(number, &result, self.driver.now());
        result.outcome()
    }

    fn any_node(&mut self) -> NodeId {
        self.nodes[self.rng.below(self.nodes.len() as u64) as usize].clone()
    }

    fn any_key(&mut self) -> String {
        self.table.keys[self.rng.below(self.table.keys.len() as u64) as usize].clone()
    }
}

pub(super) fn call_and_reading(
    call: &Call,
    node: &NodeId,
) -> (history::Call, Option<ReadConsistency>) {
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
