//! The clients of a live run. Each performs the operations that the plan assigns to it, one at a
//! time, and records them in the shared history.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, of_nodes};
use crate::model::plan::client::{Attempts, MAX_WAITING, Session};
use crate::model::plan::{ClientCall, Micros, NodeIndex, PROCESS_STEP, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, OperationKind, OperationResult, Precondition, Version,
};
use crate::trials::harness::leader_search;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation};
use crate::trials::harness::recorder::SharedRecorder;

/// Time after which a client stops retrying an operation. A slow engine gets longer.
pub const OPERATION_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time during which a client sends its reads to other nodes after one did not respond.
const AVOID_TIME: Duration = Duration::from_secs(1);

/// A client whose write has an unknown outcome continues as a new process, whose number is this
/// much higher.
pub const PROCESS_STRIDE: usize = PROCESS_STEP;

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
        let mut active = faults.iter().filter(|fault| fault.until.is_none());
        active.any(
            |fault| matches!(&fault.action, RecordedAction::Fault(fault) if separates(fault, a, b)),
        )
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
    hint: usize,
    /// The index of the node that got the latest request.
    asked: usize,
    /// See [`Workload::first_home`].
    home: Option<NodeId>,
    /// The index of a node that did not respond to a read, and the time until which it is avoided.
    avoided_node: Option<(usize, Micros)>,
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
        hint: client,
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

    fn idempotency_key(&self, due: DueOperation) -> Option<String> {
        let prefix = &self.workload.prefix;
        due.call
            .has_idempotency_key()
            .then(|| format!("{prefix}chaos-{}", due.number))
    }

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

    /// Performs an operation. Follows hints to the leader, and retries as long as the write cannot
    /// be applied twice.
    async fn execute(&mut self, due: DueOperation) {
        let (call, version) = self.session.prepare(due.call, due.number);
        let (write, reading) = (write_of(due, version), due.call.reading());
        let idempotency_key = self.idempotency_key(due);
        let ((key, name), now) = (self.workload.key(due.call), self.driver.now());
        let number = self.workload.recorder.lock().invoke(RecordedOperation {
            due_at: due.at,
            ..RecordedOperation::new(self.session.process, key, call, reading, now)
        });
        let end = now + self.workload.operation_timeout().as_micros() as Micros;
        let mut attempts = Attempts::begin(due.call, u32::MAX, end);
        let mut last = loop {
            self.hint = self.on_own_side(self.hint);
            self.asked = self.hint;
            let result = match reading {
                Some(reading) => self.read(&name, reading, attempts.count as usize - 1).await,
                None => self.write(&name, &write, idempotency_key.clone()).await,
            };
            match &result {
                OperationResult::NotLeader(_)
                | OperationResult::Refused(_)
                | OperationResult::Rejected(_)
                | OperationResult::Unreachable => self.find_leader(&result).await,
                OperationResult::Unknown(_) => self.hint += 1,
                _ => break result,
            }
            // The history then has each attempt, so the judge can tell whether a verdict rests on `not-done`.
            let is_trusted = reading.is_none()
                && matches!(
                    result,
                    OperationResult::Refused(_) | OperationResult::Rejected(_)
                )
                && self
                    .driver
                    .store()
                    .is_some_and(|store| store.not_done().is_some());
            if is_trusted || !attempts.retry(result.outcome(), self.driver.now()) {
                break result;
            }
        };
        // Only an acknowledgement resolves an unknown outcome.
        if attempts.may_have_happened && last.outcome() != Outcome::Done {
            self.session.continue_as_new_process();
            last = unknown_outcome();
        }
        self.complete(number, due, &last);
    }

    /// Turns to the leader that a node named, or after a pause to the next node.
    async fn find_leader(&mut self, result: &OperationResult) {
        let observer = &self.driver.observer;
        let named = match result {
            OperationResult::NotLeader(Some(leader)) => observer.index_of(leader.as_str()),
            _ => None,
        };
        let asked = observer.node(self.hint);
        let asked = asked.and_then(|node| observer.index_of(node.id.as_str()));
        let named = named.filter(|leader| self.reaches(*leader));

        self.hint = leader_search::after_refusal(asked.unwrap_or(self.hint), named).await;
    }

    /// Returns the index of the node to read from: another one for each retry, and not the node
    /// that recently did not respond.
    fn choose_node(&self, index: u8, tries: usize) -> usize {
        let index = usize::from(index) + tries;
        let now = self.driver.now();
        let is_avoided = |(avoided, until): (usize, Micros)| avoided == index && now < until;
        self.on_own_side(index + usize::from(self.avoided_node.is_some_and(is_avoided)))
    }

    /// Reads a key. The first attempts have a short timeout, because a read can safely be sent to
    /// another node.
    async fn read(&mut self, key: &Key, reading: ReadConsistency, tries: usize) -> OperationResult {
        let (index, consistency) = match reading {
            ReadConsistency::Local(index) => (self.choose_node(index, tries), Consistency::Local),
            ReadConsistency::Leader => (self.hint, Consistency::Leader),
            ReadConsistency::Linearizable(index) => {
                (self.choose_node(index, tries), Consistency::Linearizable)
            }
        };
        self.asked = index;
        let Some(node) = self.driver.observer.node(index) else {
            return OperationResult::Unreachable;
        };
        let operation = OperationKind::Read(consistency);
        let read = self.driver.execute(&node.id, key, &operation);
        let response_timeout = self.workload.response_timeout / [4, 2, 1][tries.min(2)];
        match timeout(response_timeout, read).await {
            Ok(result) => result,
            Err(_) => {
                let until = self.driver.now() + AVOID_TIME.as_micros() as Micros;
                self.avoided_node = Some((index, until));
                unknown_outcome()
            }
        }
    }

    async fn write(
        &self,
        key: &Key,
        operation: &OperationKind,
        idempotency_key: Option<String>,
    ) -> OperationResult {
        let Some(node) = self.driver.observer.node(self.hint) else {
            return OperationResult::Unreachable;
        };
        self.driver
            .execute_idempotent(&node.id, key, operation, idempotency_key)
            .await
    }

    /// Records the result of an operation.
    fn complete(&mut self, number: usize, due: DueOperation, result: &OperationResult) {
        let key = due.call.key();
        match result {
            OperationResult::Value(Some((value, Some(version)))) => {
                let seen = (value.as_str().into(), version.clone());
                self.session.remember(key, Some(seen));
            }
            OperationResult::Applied(Some(version)) if due.call != (ClientCall::Delete { key }) => {
                let written = (due.number.to_string().into(), version.clone());
                self.session.remember(key, Some(written));
            }
            OperationResult::Value(_) | OperationResult::Applied(_) | OperationResult::NotFound => {
                self.session.remember(key, None)
            }
            _ => {}
        }
        let now = self.driver.now();
        let mut recorder = self.workload.recorder.lock();
        recorder.complete_with(number, result, now);
        if !self.driver.subject().shows_logs()
            && let Some(node) = self.driver.observer.node(self.asked)
        {
            recorder.run.operations[number].set_answered_by(node.id);
        }
    }
}

fn unknown_outcome() -> OperationResult {
    OperationResult::Unknown("no answer came in time".to_owned())
}

/// Returns the request of an operation, if it writes. No two operations write the same value.
fn write_of(due: DueOperation, version: Option<Version>) -> OperationKind {
    let value = Value::stored(&due.number.to_string()).expect("a number is JSON");
    let precondition = version.map_or(Precondition::Absent, Precondition::Version);
    match due.call {
        ClientCall::Delete { .. } => OperationKind::Delete,
        ClientCall::Swap { .. } => OperationKind::Put(value, Some(precondition)),
        _ => OperationKind::Put(value, None),
    }
}

/// An operation of the plan. `number` is unique in the plan.
#[derive(Debug, Clone, Copy)]
pub(super) struct DueOperation {
    pub(super) at: Micros,
    pub(super) number: usize,
    pub(super) call: ClientCall,
}

/// The operations that the plan assigns to one client. They become due whether or not the client is
/// free.
#[derive(Debug, Default)]
pub(super) struct ClientSchedule {
    upcoming: VecDeque<DueOperation>,
    waiting: VecDeque<DueOperation>,
    skipped: Vec<Micros>,
}

impl ClientSchedule {
    pub(super) fn new(upcoming: Vec<DueOperation>) -> ClientSchedule {
        ClientSchedule {
            upcoming: upcoming.into(),
            ..ClientSchedule::default()
        }
    }

    /// Returns the next operation that is due, if there is one.
    pub(super) fn next(&mut self, now: Micros) -> Option<DueOperation> {
        self.move_due(now);
        self.waiting.pop_front()
    }

    /// Returns when the next operation becomes due.
    pub(super) fn next_at(&self) -> Option<Micros> {
        self.upcoming.front().map(|due| due.at)
    }

    fn move_due(&mut self, now: Micros) {
        while self.next_at().is_some_and(|at| at <= now)
            && let Some(due) = self.upcoming.pop_front()
        {
            match self.waiting.len() < MAX_WAITING {
                true => self.waiting.push_back(due),
                false => self.skipped.push(due.at),
            }
        }
    }

    /// Returns the due times of the operations that were due by `now`, the end of the run, but
    /// never invoked.
    pub(super) fn into_skipped(mut self, now: Micros) -> Vec<Micros> {
        self.move_due(now);
        let mut skipped = self.skipped;
        skipped.extend(self.waiting.iter().map(|due| due.at));
        skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(count: u64) -> ClientSchedule {
        let due = |number: u64| DueOperation {
            at: number * 10,
            number: number as usize,
            call: ClientCall::Delete { key: 0 },
        };
        ClientSchedule::new((0..count).map(due).collect())
    }

    #[test]
    fn due_operations_are_returned_in_order_and_not_early() {
        let mut schedule = schedule(3);
        let mut next = |now| schedule.next(now).map(|due| due.number);
        assert_eq!(
            [next(0), next(5), next(20), next(20), next(30)],
            [Some(0), None, Some(1), Some(2), None]
        );
        assert_eq!(schedule.next_at(), None);
        assert!(schedule.into_skipped(1000).is_empty());
    }

    #[test]
    fn operations_that_wait_beyond_the_limit_or_at_the_end_are_skipped() {
        let mut schedule = schedule(20);
        assert!(schedule.next(0).is_some());
        // Operation 0 completes when 1 to 12 are due. Eight of them wait; the first of these is
        // invoked and never completes.
        assert!(schedule.next(120).is_some());
        let mut skipped = schedule.into_skipped(145);
        skipped.sort_unstable();
        let expected: Vec<u64> = (2..=14).map(|number| number * 10).collect();
        assert_eq!(skipped, expected);
    }
}
