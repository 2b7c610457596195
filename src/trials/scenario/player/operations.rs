//! The steps `put`, `get`, `delete` and `cas`.
//!
//! Each attempt chooses a node, sends the request, and records it in the history. After an unexpected answer,
//! `bad_answers` decides whether it breaks the node's contract, and `retry` whether another attempt follows.

use crate::base::event::event_text::say;
use crate::base::text::{MAX_ERROR_LINE, abridge_lines};
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::faults::target::Target;
use crate::model::plan::{Expect, Micros};
use crate::model::wire::data::Consistency;
use crate::stores::Badness;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::recorded_run::RecordedOperation;
use crate::trials::scenario::clients::{history_call, record_invocation};
use crate::trials::scenario::conditions::{has_linearizable_reads_only, reads_only_at_leader};
use crate::trials::scenario::failure::{Concern, Mismatch, describe_expected, describe_result};
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::bad_answers::Suspicion;
use crate::trials::scenario::player::compare_and_set::write_of;
use crate::trials::scenario::player::retry::{self, Attempt, Cause, Policy, Retry, Routing};
use crate::trials::scenario::player::{Player, StepError, seconds};
use crate::trials::scenario::{Call, ExpectedOperation};

/// The pause of [`Retry::AfterBackoff`].
const BACKOFF: Micros = 200_000;

/// The answer to an operation.
#[derive(Debug, Clone)]
pub(crate) struct Reply {
    /// The node that answered, for messages.
    pub(crate) node: String,
    pub(crate) result: OperationResult,
}

impl Reply {
    /// Takes the place of an answer if no node could be asked. A step may expect that, as `refused`.
    fn no_leader(within: Micros) -> Reply {
        let why = format!("no leader within {} s", seconds(within));
        Reply {
            node: "the leader".to_owned(),
            result: OperationResult::Refused(why),
        }
    }

    pub(super) fn is_one_of(&self, expected: &[ExpectedReply]) -> bool {
        expected
            .iter()
            .any(|reply| matches_expected(reply, &self.result))
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Performs an operation until it gets an expected answer, and describes it.
    pub(super) async fn run_operation(
        &mut self,
        operation: &ExpectedOperation,
        within: Micros,
    ) -> Result<String, StepError> {
        let deadline = self.node_time() + within;
        let policy = self.retry_policy(operation);
        let mut suspicion = Suspicion::of(&operation.call);
        let mut unanswered_before = 0;
        let mut may_have_taken_effect = false;
        let mut turn = 0;
        let mut leaderless_since = None;

        loop {
            let observed = self.observe().await?;
            let node = self.choose_node(&operation.node, policy.routing, turn, &observed)?;
            let is_late = self.node_time() >= deadline;
            turn += 1;

            if (node.is_some() || is_late)
                && let Some(since) = leaderless_since.take()
            {
                self.record_wait_for_leader(operation, since);
            }

            let reply = match node {
                Some(node) => self.ask(&node, operation).await,
                None if is_late => Reply::no_leader(within),
                None => {
                    leaderless_since.get_or_insert(self.driver.now());
                    suspicion.clear();
                    self.poll().await?;
                    continue;
                }
            };
            self.reply = Some(reply.clone());
            if operation.expected().is_empty() || reply.is_one_of(operation.expected()) {
                return Ok(describe_reply(operation, &reply));
            }
            if may_have_taken_effect && confirms_delete(operation, &reply) {
                return Ok(describe_reply(operation, &reply));
            }
            may_have_taken_effect |= matches!(reply.result, OperationResult::Unknown(_));

            let cause = self.diagnose(operation, &reply, &observed, &mut suspicion)?;
            let attempt = Attempt {
                cause,
                unanswered_before,
                is_late,
            };
            match retry::next(attempt, policy) {
                Retry::GiveUp => return Err(unexpected_reply(operation, &reply, cause).into()),
                Retry::AfterBackoff => self.wait_until(self.node_time() + BACKOFF).await?,
                Retry::AtNextPoll => {}
            }

            if cause == Cause::NoAnswer {
                unanswered_before += 1;
            }
            self.poll().await?;
        }
    }

    fn retry_policy(&self, operation: &ExpectedOperation) -> Policy {
        Policy {
            routing: self.routing(&operation.node),
            retries_unknown: self.is_check,
        }
    }

    fn routing(&self, target: &Target) -> Routing {
        if *target != Target::Leader {
            return Routing::Fixed;
        }

        match self.driver.store().client() {
            Some(client) if !client.leaders => Routing::RoundRobin,
            _ => Routing::Leader,
        }
    }

    /// Returns `None` if the step is for the leader, and no node can be asked now.
    fn choose_node(
        &self,
        target: &Target,
        routing: Routing,
        turn: usize,
        observed: &ClusterObservation,
    ) -> Result<Option<NodeId>, StepError> {
        Ok(match routing {
            Routing::Fixed => Some(self.selectors.resolve_one(target, observed)?),
            Routing::Leader => self.selectors.resolve_one(target, observed).ok(),
            Routing::RoundRobin => {
                let running = Vec::from_iter(observed.up());
                let index = turn.checked_rem(running.len());
                index.map(|index| running[index].id.clone())
            }
        })
    }

    /// Returns the cause of an unexpected answer. Fails if the answer breaks the node's contract.
    fn diagnose(
        &self,
        operation: &ExpectedOperation,
        reply: &Reply,
        observed: &ClusterObservation,
        suspicion: &mut Suspicion,
    ) -> Result<Cause, StepError> {
        let bad_answer = self.take_bad_answer(&reply.node, operation.key.as_str());
        let badness = bad_answer.as_ref().map(|answer| answer.badness);
        let cause = Cause::of(&reply.result, badness);

        if let Some(answer) = bad_answer
            && self.is_definite(&answer, suspicion, observed)
        {
            let request = describe_request(operation, reply);
            let expected = describe_expected(operation.expected());
            return Err(StepError::of_wrong_answer(&request, expected, answer));
        }

        // In a round robin, the followers refuse a write between two answers of the leader. That does not clear it.
        let is_from_follower = self.routing(&operation.node) == Routing::RoundRobin
            && cause == Cause::Refused
            && !operation.call.is_read();
        if badness != Some(Badness::Suspect) && !is_from_follower {
            suspicion.clear();
        }
        Ok(cause)
    }

    /// Performs an operation once on one node.
    async fn ask(&mut self, node: &NodeId, operation: &ExpectedOperation) -> Reply {
        self.forget_bad_answers();

        let result = match &operation.call {
            Call::Read(level) => {
                let request = OperationKind::Read(self.read_level(*level));
                self.send(node, operation, &request).await
            }
            Call::Put(value) => {
                let request = OperationKind::Put(value.clone(), None);
                self.send(node, operation, &request).await
            }
            Call::Delete => self.send(node, operation, &OperationKind::Delete).await,
            Call::Cas(from, value) => {
                self.compare_and_set(node, operation, from.as_ref(), value)
                    .await
            }
        };
        Reply {
            node: node.to_string(),
            result,
        }
    }

    /// Replaces a level that the contract of a user's program does not offer, because a correct follower may lag.
    fn read_level(&self, written: Consistency) -> Consistency {
        if has_linearizable_reads_only(&self.driver) {
            Consistency::Linearizable
        } else if written == Consistency::Local && reads_only_at_leader(&self.driver) {
            Consistency::Leader
        } else {
            written
        }
    }

    /// Sends a request, and records the operation.
    pub(super) async fn send(
        &mut self,
        node: &NodeId,
        operation: &ExpectedOperation,
        request: &OperationKind,
    ) -> OperationResult {
        let number = self.record_invocation(node, operation);
        let result = self.execute(node, &operation.key, request).await;
        self.record_result(number, operation, &result);
        result
    }

    pub(super) fn record_result(
        &mut self,
        number: usize,
        operation: &ExpectedOperation,
        result: &OperationResult,
    ) {
        self.recorder
            .lock()
            .complete_with(number, result, self.driver.now());

        match (&operation.call, result) {
            (Call::Put(value) | Call::Cas(_, value), OperationResult::Applied(Some(version))) => {
                let write = write_of(&operation.key, value);
                self.versions.insert(write, version.clone());
            }
            (call, OperationResult::Unknown(_)) if !call.is_read() => self.leave_behind(number),
            _ => {}
        }
    }

    /// Leaves the write `number`, whose outcome is unknown, in a process of its own, because it may take effect at any
    /// time. The other operations of the steps stay together, so that the session guarantees span the whole file.
    fn leave_behind(&mut self, number: usize) {
        let next = self.processes.next();

        for earlier in &mut self.recorder.lock().run.operations[..number] {
            if earlier.process == self.process {
                earlier.process = next;
            }
        }
        self.process = next;
    }

    /// Records that a write has found no leader since `since`. No request was sent, but writes were unavailable.
    fn record_wait_for_leader(&self, operation: &ExpectedOperation, since: Micros) {
        if self.promise != Expect::Available || operation.call.is_read() {
            return;
        }

        let mut recorder = self.recorder.lock();
        let key = recorder.key_index(operation.key.as_str());
        let call = history_call(&operation.call);
        let number = recorder.invoke(RecordedOperation::new(self.process, key, call, None, since));
        recorder.complete(number, None, self.driver.now());
    }

    /// Returns the number of the operation.
    pub(super) fn record_invocation(&self, node: &NodeId, operation: &ExpectedOperation) -> usize {
        let ExpectedOperation { key, call, .. } = operation;
        record_invocation(
            &self.recorder,
            self.process,
            node,
            key,
            call,
            self.driver.now(),
        )
    }
}

/// Whether a delete that is to succeed finds no key, as it does if an earlier attempt has taken effect.
fn confirms_delete(operation: &ExpectedOperation, reply: &Reply) -> bool {
    operation.call == Call::Delete
        && operation.expected().contains(&ExpectedReply::Applied)
        && matches!(reply.result, OperationResult::NotFound)
}

fn matches_expected(expected: &ExpectedReply, result: &OperationResult) -> bool {
    match (expected, result) {
        (ExpectedReply::Applied, OperationResult::Applied(_))
        | (ExpectedReply::NotFound, OperationResult::NotFound | OperationResult::Value(None))
        | (ExpectedReply::PreconditionFailed, OperationResult::PreconditionFailed)
        | (ExpectedReply::NotLeader, OperationResult::NotLeader(_))
        | (ExpectedReply::Refused, OperationResult::Refused(_) | OperationResult::Rejected(_))
        | (ExpectedReply::Unreachable, OperationResult::Unreachable)
        | (ExpectedReply::Unknown, OperationResult::Unknown(_)) => true,
        (ExpectedReply::Value(expected_value), OperationResult::Value(Some((value, _)))) => {
            let expected_value = expected_value.to_string();
            expected_value == value.as_str()
        }
        _ => false,
    }
}

fn unexpected_reply(operation: &ExpectedOperation, reply: &Reply, cause: Cause) -> Mismatch {
    let expected = describe_expected(operation.expected());
    let what = format!(
        "{}; expected {}",
        describe_reply(operation, reply),
        expected.english
    );

    let request = describe_request(operation, reply);
    let node = &reply.node;
    let asked = Narration::new(|lang| say!(lang, "{request} at {node}:", "{request} sur {node} :"));
    let seen = Narration::join(&[asked, describe_result(&reply.result)], " ");

    let mismatch = Mismatch::new(Concern::Answer, expected, seen).worded(what);
    Mismatch {
        is_timeout: cause != Cause::Definite,
        ..mismatch.of_request(node, &operation.key)
    }
}

/// Returns a line such as `put a = 1 at node-2: done`.
fn describe_reply(operation: &ExpectedOperation, reply: &Reply) -> String {
    let request = describe_request(operation, reply);
    let result = describe_result(&reply.result).english;
    format!("{request} at {}: {result}", reply.node)
}

/// Abridges a rejected request, because its value may have been too large.
fn describe_request(operation: &ExpectedOperation, reply: &Reply) -> String {
    let call = describe_call(&operation.key, &operation.call);
    match reply.result {
        OperationResult::Rejected(_) => abridge_lines(&call, MAX_ERROR_LINE),
        _ => call,
    }
}

pub(super) fn describe_call(key: &Key, call: &Call) -> String {
    let key = key.as_str();
    match call {
        Call::Read(Consistency::Local) => format!("get {key}"),
        Call::Read(consistency) => format!("get {key}, {}", consistency.as_str()),
        Call::Put(value) => format!("put {key} = {}", value.as_str()),
        Call::Cas(Some(from), to) => {
            format!("put {key} = {} if it is {}", to.as_str(), from.as_str())
        }
        Call::Cas(None, to) => format!("put {key} = {} if it is not there", to.as_str()),
        Call::Delete => format!("delete {key}"),
    }
}
