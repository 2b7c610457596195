//! The clients of a live run. Each performs the operations that the plan assigns to it, one at a
//! time, and records them in the shared history.
//!
//! A client follows the hints of nodes to the leader, and retries until its timeout. It never repeats a write that may
//! have happened, unless the write has an idempotency key (`Attempts`). The history gets one operation for all
//! attempts.
//!
//! Each client of external nodes stays on one side of a partition, so that an isolated leader still gets requests. With
//! `--expect available`, all clients reach all nodes, or those with the minority would make the store look unavailable.
//!
//! Clients address nodes by an index that wraps around, so adding 1 means "the next node".

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, of_nodes};
use crate::model::plan::client::{Attempts, Session};
use crate::model::plan::{ClientCall, Micros, NodeIndex, PROCESS_STEP, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome;
use crate::trials::chaos::client_schedule::{ClientSchedule, DueOperation};
use crate::trials::harness::cluster_driver::{
    ClusterDriver, OperationKind, OperationResult, Precondition, Version,
};
use crate::trials::harness::leader_search;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation};
use crate::trials::harness::recorder::SharedRecorder;

/// Time after which a client stops retrying an operation. A slow engine gets longer.
pub(crate) const OPERATION_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time during which a client sends its reads to other nodes after one did not respond.
const AVOID_TIME: Duration = Duration::from_secs(1);

/// A client whose write has an unknown outcome continues as a new process, whose number is this
/// much higher.
pub(crate) const PROCESS_STRIDE: usize = PROCESS_STEP;

/// What all clients of a run share.
pub(super) struct Workload {
    pub(super) recorder: SharedRecorder,
    /// The number of keys that clients overwrite. In a call, this number stands for a new key.
    pub(super) keys: usize,
    /// Prefix of the keys and idempotency keys of this run.
    pub(super) prefix: String,
    pub(super) response_timeout: Duration,
    /// The node beside which the first client runs; the other clients follow in turn. A partition keeps each on the
    /// side of its node. `None`: all clients reach all nodes.
    pub(super) first_home: Option<usize>,
}

impl Workload {
    pub(super) fn operation_timeout(&self) -> Duration {
        OPERATION_TIMEOUT.max(3 * self.response_timeout)
    }

    /// Returns the index and the name of the key that `call` uses.
    fn key(&self, call: ClientCall) -> (usize, Key) {
        let keys = &mut self.recorder.lock().run.keys;
        let mut index = usize::from(call.key());
        if index == self.keys {
            index = keys.len();
            keys.push(format!("{}once-{}", self.prefix, index - self.keys));
        }
        (index, Key::new(&keys[index]))
    }

    fn are_separated(&self, a: &NodeId, b: &NodeId) -> bool {
        let faults = &self.recorder.lock().run.faults;
        let mut active = faults.iter().filter(|recorded| recorded.until.is_none());
        active.any(|recorded| match &recorded.action {
            RecordedAction::Fault(fault) => separates(fault, a, b),
            RecordedAction::Operation(_) => false,
        })
    }
}

/// Whether a resolved fault of a chaos plan puts two different nodes on different sides.
fn separates(fault: &Fault, a: &NodeId, b: &NodeId) -> bool {
    let has = |group: &[Target], id| group.iter().any(|target| target.node() == Some(id));
    match fault {
        Fault::Isolate { nodes, .. } => has(nodes, a) || has(nodes, b),
        Fault::Partition { groups, .. } => {
            groups.iter().any(|group| has(group, a) != has(group, b))
        }
        Fault::Links { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | of_nodes!() => false,
    }
}

struct Client {
    workload: Arc<Workload>,
    /// Clients do not share connections.
    driver: LiveDriver,
    session: Session<Version>,
    /// The index of the node that this client takes for the leader.
    leader_hint: usize,
    /// The index of the node that got the latest request.
    asked: usize,
    /// See [`Workload::first_home`].
    home: Option<NodeId>,
    avoided_node: Option<AvoidedNode>,
}

/// A node that did not respond to a read.
struct AvoidedNode {
    index: usize,
    until: Micros,
}

/// What a client sends in each attempt of an operation.
enum Request {
    Read(ReadConsistency),
    Write {
        operation: OperationKind,
        idempotency_key: Option<String>,
    },
}

/// Performs one client's operations, until `stop`.
pub(super) async fn play(
    workload: Arc<Workload>,
    driver: LiveDriver,
    client: usize,
    mut schedule: ClientSchedule,
    stop: CancellationToken,
) {
    let home = workload
        .first_home
        .and_then(|first| driver.observer.node(first + client));
    let mut client = Client {
        session: Session::new(client, workload.keys + 1),
        leader_hint: client,
        asked: client,
        home: home.map(|node| node.id),
        avoided_node: None,
        workload: workload.clone(),
        driver,
    };

    tokio::select! {
        () = client.run(&mut schedule) => {}
        // The operation in progress stays open: its outcome is unknown.
        () = stop.cancelled() => {}
    }

    let skipped = schedule.into_skipped(client.driver.now());
    workload.recorder.lock().run.skipped.extend(skipped);
}

impl Client {
    async fn run(&mut self, schedule: &mut ClientSchedule) {
        loop {
            match (schedule.next(self.driver.now()), schedule.next_at()) {
                (Some(due), _) => self.execute(due).await,
                (None, Some(at)) => self.driver.observer.clock.until(at).await,
                (None, None) => return,
            }
        }
    }

    /// Whether no partition separates this client from the node at `index`.
    fn reaches(&self, index: usize) -> bool {
        let Some(home) = &self.home else { return true };
        let node = self.driver.observer.node(index);
        node.is_none_or(|node| node.id == *home || !self.workload.are_separated(home, &node.id))
    }

    /// Returns the first node from `index` on that is on this client's side.
    fn on_own_side(&self, index: usize) -> usize {
        let mut indexes = index..=index + usize::from(NodeIndex::MAX);
        indexes.find(|index| self.reaches(*index)).unwrap_or(index)
    }

    /// Performs an operation, and records it.
    async fn execute(&mut self, due: DueOperation) {
        let (call, version) = self.session.prepare(due.call, due.number);
        let request = self.request(due, version);
        let (key_index, key) = self.workload.key(due.call);

        let now = self.driver.now();
        let invocation = RecordedOperation {
            due_at: due.at,
            ..RecordedOperation::new(
                self.session.process,
                key_index,
                call,
                due.call.reading(),
                now,
            )
        };
        let number = self.workload.recorder.lock().invoke(invocation);

        let end = now + self.workload.operation_timeout().as_micros() as Micros;
        let mut attempts = Attempts::begin(due.call, u32::MAX, end);
        let mut result = self.send_with_retries(&key, &request, &mut attempts).await;

        // Only an acknowledgement resolves an unknown outcome.
        if attempts.may_have_happened && result.outcome() != Outcome::Done {
            self.session.continue_as_new_process();
            result = unknown_outcome();
        }
        self.remember(due, &result);
        self.record_completion(number, &result);
    }

    /// `version` is the one on which a swap depends.
    fn request(&self, due: DueOperation, version: Option<Version>) -> Request {
        // No two operations write the same value.
        let value = Value::stored(&due.number.to_string()).expect("a number is JSON");
        let operation = match due.call {
            ClientCall::Read { consistency, .. } => return Request::Read(consistency),
            ClientCall::Delete { .. } => OperationKind::Delete,
            ClientCall::Put { .. } => OperationKind::Put(value, None),
            ClientCall::Swap { .. } => {
                let precondition = version.map_or(Precondition::Absent, Precondition::Version);
                OperationKind::Put(value, Some(precondition))
            }
        };

        let mut idempotency_key = None;
        if due.call.has_idempotency_key() {
            idempotency_key = Some(format!("{}chaos-{}", self.workload.prefix, due.number));
        }
        Request::Write {
            operation,
            idempotency_key,
        }
    }

    /// Returns the first answer, or the failure of the last attempt.
    async fn send_with_retries(
        &mut self,
        key: &Key,
        request: &Request,
        attempts: &mut Attempts,
    ) -> OperationResult {
        loop {
            let retries = attempts.count as usize - 1;
            let result = self.send(key, request, retries).await;

            match result {
                OperationResult::Value(_)
                | OperationResult::Applied(_)
                | OperationResult::NotFound
                | OperationResult::PreconditionFailed => return result,
                OperationResult::NotLeader(_)
                | OperationResult::Refused(_)
                | OperationResult::Rejected(_)
                | OperationResult::Unreachable => self.find_leader(&result).await,
                OperationResult::Unknown(_) => self.leader_hint += 1,
            }

            if self.rests_on_not_done(request, &result)
                || !attempts.retry(result.outcome(), self.driver.now())
            {
                return result;
            }
        }
    }

    /// Whether only the user's list `not-done` says that this write had no effect. Such a write is not retried: it must
    /// be in the history by itself, so that the judge can tell whether a verdict rests on that list.
    fn rests_on_not_done(&self, request: &Request, result: &OperationResult) -> bool {
        let is_write = matches!(request, Request::Write { .. });
        let is_refused = matches!(
            result,
            OperationResult::Refused(_) | OperationResult::Rejected(_)
        );
        let has_list = self.driver.store().not_done().is_some();

        is_write && is_refused && has_list
    }

    /// Makes one attempt.
    async fn send(&mut self, key: &Key, request: &Request, retries: usize) -> OperationResult {
        self.leader_hint = self.on_own_side(self.leader_hint);
        self.asked = match *request {
            Request::Read(ReadConsistency::Local(node) | ReadConsistency::Linearizable(node)) => {
                self.node_for_read(node, retries)
            }
            Request::Read(ReadConsistency::Leader) | Request::Write { .. } => self.leader_hint,
        };
        let Some(node) = self.driver.observer.node(self.asked) else {
            return OperationResult::Unreachable;
        };

        match request {
            Request::Read(reading) => self.read(&node.id, key, *reading, retries).await,
            Request::Write {
                operation,
                idempotency_key,
            } => {
                self.driver
                    .execute_idempotent(&node.id, key, operation, idempotency_key.clone())
                    .await
            }
        }
    }

    /// Turns to the leader that a node named, or after a pause to the next node.
    async fn find_leader(&mut self, result: &OperationResult) {
        let observer = &self.driver.observer;
        let named = match result {
            OperationResult::NotLeader(Some(leader)) => observer.index_of(leader.as_str()),
            _ => None,
        };
        let named = named.filter(|leader| self.reaches(*leader));

        // The hint may lie beyond the last node. The search compares indexes, so it needs the node's own.
        let asked = observer.node(self.leader_hint);
        let asked = asked.and_then(|node| observer.index_of(node.id.as_str()));
        self.leader_hint =
            leader_search::after_refusal(asked.unwrap_or(self.leader_hint), named).await;
    }

    /// Returns the index of the node to read from: another one for each retry, and not the node
    /// that recently did not respond.
    fn node_for_read(&self, planned: NodeIndex, retries: usize) -> usize {
        let mut index = usize::from(planned) + retries;
        if let Some(avoided) = &self.avoided_node
            && avoided.index == index
            && self.driver.now() < avoided.until
        {
            index += 1;
        }
        self.on_own_side(index)
    }

    async fn read(
        &mut self,
        node: &NodeId,
        key: &Key,
        reading: ReadConsistency,
        retries: usize,
    ) -> OperationResult {
        let operation = OperationKind::Read(match reading {
            ReadConsistency::Local(_) => Consistency::Local,
            ReadConsistency::Leader => Consistency::Leader,
            ReadConsistency::Linearizable(_) => Consistency::Linearizable,
        });

        // The first attempts give up early, because a read can safely be sent to another node.
        let limit = match retries {
            0 => self.workload.response_timeout / 4,
            1 => self.workload.response_timeout / 2,
            _ => self.workload.response_timeout,
        };
        if let Ok(result) = timeout(limit, self.driver.execute(node, key, &operation)).await {
            return result;
        }

        self.avoided_node = Some(AvoidedNode {
            index: self.asked,
            until: self.driver.now() + AVOID_TIME.as_micros() as Micros,
        });
        unknown_outcome()
    }

    /// Notes the value and the version of the key, on which this client's next swap depends.
    fn remember(&mut self, due: DueOperation, result: &OperationResult) {
        let is_delete = matches!(due.call, ClientCall::Delete { .. });
        let seen = match result {
            OperationResult::Value(Some((value, Some(version)))) => {
                Some((value.as_str().into(), version.clone()))
            }
            OperationResult::Applied(Some(version)) if !is_delete => {
                Some((due.number.to_string().into(), version.clone()))
            }
            OperationResult::Value(_) | OperationResult::Applied(_) | OperationResult::NotFound => {
                None
            }
            // The client has learned nothing.
            _ => return,
        };
        self.session.remember(due.call.key(), seen);
    }

    fn record_completion(&self, number: usize, result: &OperationResult) {
        let now = self.driver.now();
        let mut recorder = self.workload.recorder.lock();
        recorder.complete_with(number, result, now);

        let Some(node) = self.driver.observer.node(self.asked) else {
            return;
        };
        let operation = &mut recorder.run.operations[number];
        operation.asked = Some(node.id.clone());

        // Only the responses of the built-in store name a node themselves.
        if !self.driver.subject().shows_logs() {
            operation.set_answered_by(node.id);
        }
    }
}

fn unknown_outcome() -> OperationResult {
    OperationResult::Unknown("no answer came in time".to_owned())
}
