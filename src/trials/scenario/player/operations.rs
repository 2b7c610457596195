//! The steps that send requests to nodes.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::say;
use crate::base::rng::{Rng, mix};
use crate::base::task;
use crate::base::text::{MAX_ERROR_LINE, abridge_lines, format_count};
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::faults::target::Target;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::stores::Badness;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, OperationKind, OperationResult, Precondition,
};
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::scenario::clients::{Client, ClientsTable, Kinds, execute_until, invoke};
use crate::trials::scenario::conditions::{has_linearizable_reads_only, reads_only_at_leader};
use crate::trials::scenario::failure::{Concern, Mismatch, describe_expected, describe_result};
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::http::HttpTable;
use crate::trials::scenario::player::stepper::Reply;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::{Call, ExpectedOperation, Narration};

/// How often a request without a definite answer is repeated.
const MAX_REPEATS: usize = 4;
/// Each unknown write makes the history harder to judge, so such writes are repeated slowly.
const UNKNOWN_PAUSE: Micros = 200_000;

impl<D: ClusterDriver> Player<'_, D> {
    /// Performs an operation and compares the result with the expected ones. An operation for the
    /// leader is retried while the leader changes, as long as it certainly had no effect.
    pub(super) async fn run_operation(
        &mut self,
        operation: &ExpectedOperation,
        within: Micros,
    ) -> Result<String, StepError> {
        let end = self.now() + within;
        let (mut repeats, mut turns, mut suspect_since) = (0, 0.., None);
        let is_read = matches!(operation.call, Call::Read(_));
        let client = self.driver.store().and_then(|it| it.client());
        let takes_turns = operation.node == Target::Leader && client.is_some_and(|it| !it.leaders);
        loop {
            let observed = self.observe().await?;
            let node = match turns.next().filter(|_| takes_turns) {
                Some(turn) => {
                    let up = Vec::from_iter(observed.up().map(|node| node.id.clone()));
                    up.get(turn % up.len().max(1))
                        .cloned()
                        .ok_or_else(String::new)
                }
                None => self.selectors.resolve_one(&operation.node, &observed),
            };
            let is_late = self.now() >= end;
            let (node, result) = match node {
                Ok(node) => {
                    self.take_bad_answers();
                    let result = self.run_operation_on(&node, operation).await;
                    (node.to_string(), result)
                }
                Err(why) if operation.node != Target::Leader => return Err(why.into()),
                Err(_) if is_late => {
                    let why = format!("no leader within {} s", within as f64 / 1e6);
                    ("the leader".to_owned(), OperationResult::Refused(why))
                }
                Err(_) => {
                    suspect_since = None;
                    self.poll(Micros::MAX).await?;
                    continue;
                }
            };
            let mut call = describe_call(&operation.key, &operation.call);
            if matches!(result, OperationResult::Rejected(_)) {
                call = abridge_lines(&call, MAX_ERROR_LINE);
            }
            let description = format!("{call} at {node}: {}", describe_result(&result).english);
            let is_expected = operation.expect.is_empty()
                || operation
                    .expect
                    .iter()
                    .any(|expected| matches_expected(expected, &result));
            self.reply = Some(Reply {
                node: node.clone(),
                result: result.clone(),
            });
            if is_expected {
                return Ok(description);
            }
            let expected = describe_expected(&operation.expect);
            let bad = self.take_bad_answer(&node, operation.key.as_str());
            let badness = bad.as_ref().map(|it| it.badness);
            if let Some(bad) =
                bad.filter(|it| self.is_definite(it, &mut suspect_since, &observed, is_read))
            {
                return Err(StepError::of_wrong_answer(&call, expected, bad));
            }
            let had_no_effect = matches!(
                result,
                OperationResult::NotLeader(_)
                    | OperationResult::Unreachable
                    | OperationResult::Refused(_)
            );
            // Without roles, the followers refuse a write between two answers of the leader.
            if badness != Some(Badness::Suspect) && !(takes_turns && had_no_effect && !is_read) {
                suspect_since = None;
            }
            // A correct leader that is deposed during a write cannot tell its outcome.
            let is_unknown = matches!(result, OperationResult::Unknown(_));
            repeats += usize::from(is_unknown && badness.is_none());
            let may_repeat =
                had_no_effect || (self.is_check && is_unknown && repeats <= MAX_REPEATS);
            if operation.node != Target::Leader || !may_repeat || is_late {
                let what = format!("{description}; expected {}", expected.english);
                let seen = [
                    Narration::new(|lang| say!(lang, "{call} at {node}:", "{call} sur {node} :")),
                    describe_result(&result),
                ];
                let mut mismatch =
                    Mismatch::new(Concern::Answer, expected, Narration::join(&seen, " "))
                        .worded(what);
                mismatch.is_timeout = is_unknown || had_no_effect;
                return Err(mismatch.into());
            }
            if is_unknown && badness.is_some() {
                self.wait_until(self.now() + UNKNOWN_PAUSE).await?;
            }
            self.poll(Micros::MAX).await?;
        }
    }

    /// Sends an operation, and does not wait for its answer.
    pub(super) async fn start_operation(
        &mut self,
        operation: &ExpectedOperation,
    ) -> Result<String, StepError> {
        let node = self.resolve_one(&operation.node).await?;
        let driver = self.live()?.clone();
        let call = match operation.call {
            Call::Read(_) if has_linearizable_reads_only(&driver) => {
                Call::Read(Consistency::Linearizable)
            }
            ref call => call.clone(),
        };
        let description = format!(
            "{} at {node}, in the background",
            describe_call(&operation.key, &call)
        );
        let (recorder, process, key) = (
            self.recorder.clone(),
            self.processes.next(),
            operation.key.clone(),
        );
        let stop = CancellationToken::new();
        self.background.push((
            stop.clone().drop_guard(),
            task::spawn(async move {
                execute_until(
                    &stop,
                    (&driver, &recorder),
                    process,
                    &node,
                    key.as_str(),
                    call,
                )
                .await
            }),
        ));
        Ok(description)
    }

    pub(super) async fn stop_background(&mut self) {
        for (stop, operation) in std::mem::take(&mut self.background) {
            drop(stop);
            operation.await.expect("an operation does not panic");
        }
    }

    pub(super) async fn run_http(
        &mut self,
        http: &HttpTable,
        within: Micros,
    ) -> Result<String, StepError> {
        let observed = self.observe().await?;
        for node in self.selectors.resolve_all(&[http.node()], &observed)? {
            self.run_http_on(&node, http, within).await?;
        }
        Ok(format!("{}: {}", http.describe(), http.status))
    }

    /// Repeats a request that a new leader refuses because it is not ready, or whose connection broke.
    async fn run_http_on(
        &mut self,
        node: &NodeId,
        http: &HttpTable,
        within: Micros,
    ) -> Result<(), StepError> {
        let nodes = self.live()?.observer.nodes();
        let address = nodes.into_iter().find(|it| it.id == *node);
        let url = address.ok_or_else(|| format!("{node} has no address"))?.url;
        let (end, mut repeats) = (self.now() + within, 0);
        loop {
            let answer = http.send(&url, has_linearizable_reads_only(&self.driver));
            let answer = self.await_answer(answer, self.awaits_copies()).await;
            let observed = self.observe().await?;
            let leader = observed.leader().map(|leader| &leader.id);
            let Some(mismatch) = http.find_unmet(&answer, node, leader) else {
                return Ok(());
            };
            repeats += usize::from(answer.is_err());
            let may_repeat = match answer {
                Ok((status, _)) => status == 503 && http.status != 503 && leader == Some(node),
                // A server that answers without reading the body may reset the connection.
                Err(_) => repeats <= MAX_REPEATS && http.request.method == "PUT",
            };
            if !may_repeat || self.now() >= end {
                return Err(mismatch.into());
            }
            self.poll(Micros::MAX).await?;
        }
    }

    /// Replaces the running clients.
    pub(super) async fn start_clients(
        &mut self,
        table: &ClientsTable,
        is_scaled: bool,
        within: Micros,
    ) -> Result<String, StepError> {
        self.stop_clients().await;
        let observed = self.observe().await?;
        let targets = table
            .node
            .as_ref()
            .map_or(&[Target::All][..], |names| &names.0);
        let nodes = self.selectors.resolve_all(targets, &observed)?;
        if nodes.is_empty() {
            return Err("the clients have no node".to_owned().into());
        }
        let driver = self.live()?.clone();
        if table.node.is_none() && table.count > 0 {
            self.asked.add(Kinds::of(table));
        }
        let pause = table.every.map_or(50_000, |every| every.micros());
        // A client that waits for an isolated node must come back in time for the next leader.
        let timeout = Duration::from_micros(2 * self.failover()).max(Duration::from_secs(1));
        let clients = table.each_client(&nodes);
        let count = clients.len();
        for (number, (table, nodes)) in clients.into_iter().enumerate() {
            let client = Client {
                driver: driver
                    .for_another_client(timeout)
                    .map_err(|error| error.to_string())?,
                recorder: self.recorder.clone(),
                processes: self.processes.clone(),
                table,
                nodes,
                reads: strongest_read(self.driver.store(), self.setup.mode),
                pause: if is_scaled { self.scale(pause) } else { pause },
                rng: Rng::new(mix(self.seed ^ mix(number as u64))),
            };
            let stop = CancellationToken::new();
            self.clients
                .push((stop.clone().drop_guard(), task::spawn(client.run(stop))));
        }
        let count = format_count(count, "concurrent client", "concurrent clients");
        let Some(operations) = table.operations else {
            return Ok(format!("{count} from now on"));
        };
        let end = self.now() + within;
        while self.now() < end && !self.clients.iter().all(|(_, it)| it.is_finished()) {
            self.poll(Micros::MAX).await?;
        }
        self.stop_clients().await;
        Ok(format!("{count} sent up to {operations} operations each"))
    }

    pub(super) async fn stop_clients(&mut self) {
        for (stop, client) in std::mem::take(&mut self.clients) {
            drop(stop);
            self.served
                .add(client.await.expect("a client does not panic"));
        }
    }

    /// Returns what the concurrent clients asked for and never got. A check needs both kinds of operations.
    pub(super) fn unserved(&self) -> Option<&'static str> {
        let (asked, served, none) = (self.asked, self.served, Kinds::default());
        [
            ("operation", asked != none && served == none),
            ("read", self.is_check && asked.reads && !served.reads),
            ("write", self.is_check && asked.writes && !served.writes),
        ]
        .into_iter()
        .find_map(|(kind, lacks)| lacks.then_some(kind))
    }

    /// Performs an operation once on one node, and records it.
    async fn run_operation_on(
        &mut self,
        node: &NodeId,
        operation: &ExpectedOperation,
    ) -> OperationResult {
        let kind = match &operation.call {
            // A correct follower may lag, and the contract promises it no other reads.
            Call::Read(_) if has_linearizable_reads_only(&self.driver) => {
                OperationKind::Read(Consistency::Linearizable)
            }
            Call::Read(Consistency::Local) if reads_only_at_leader(&self.driver) => {
                OperationKind::Read(Consistency::Leader)
            }
            Call::Read(consistency) => OperationKind::Read(*consistency),
            Call::Put(value) => OperationKind::Put(value.clone(), None),
            Call::Delete => OperationKind::Delete,
            Call::Cas(None, value) => OperationKind::Put(value.clone(), Some(Precondition::Absent)),
            Call::Cas(Some(from), value) => {
                // A write can only depend on a version, so look up the version that holds the
                // expected value.
                let read = OperationKind::Read(self.version_read());
                match self.driver.execute(node, &operation.key, &read).await {
                    OperationResult::Value(Some((current, Some(version)))) if current == *from => {
                        OperationKind::Put(value.clone(), Some(Precondition::Version(version)))
                    }
                    OperationResult::Value(_) => {
                        let number = self.invoke(operation, node);
                        let result = OperationResult::PreconditionFailed;
                        // No write was sent, so the history must not contain it.
                        self.recorder
                            .lock()
                            .complete(number, None, self.driver.now());
                        return result;
                    }
                    other => return other,
                }
            }
        };
        let number = self.invoke(operation, node);
        let answer = self.driver.execute(node, &operation.key, &kind);
        let result = self.await_answer(answer, self.needs_messages(&kind)).await;
        self.recorder
            .lock()
            .complete_with(number, &result, self.driver.now());
        let is_read = matches!(operation.call, Call::Read(_));
        if matches!(result, OperationResult::Unknown(_)) && !is_read {
            self.process = self.processes.next();
        }
        result
    }

    /// Returns the read that looks up a version. A follower of an engine may accept the write although its copy is stale.
    fn version_read(&self) -> Consistency {
        match self.driver.store().map(|store| store.offered_reads()) {
            Some([.., Consistency::Linearizable]) => Consistency::Linearizable,
            Some([weakest, ..]) => *weakest,
            _ => Consistency::Local,
        }
    }

    /// Records an invocation and returns the number of the operation.
    fn invoke(&mut self, operation: &ExpectedOperation, node: &NodeId) -> usize {
        let (key, now) = (operation.key.as_str(), self.driver.now());
        invoke(
            &self.recorder,
            self.process,
            node,
            key,
            &operation.call,
            now,
        )
    }
}

fn describe_call(key: &Key, call: &Call) -> String {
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

pub(super) fn matches_expected(expected: &ExpectedReply, result: &OperationResult) -> bool {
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
