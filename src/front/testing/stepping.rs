//! `cluster time`, `--no-wait` and `status --entries` for a [`TestCluster`]. Each step returns the lines that the command
//! would print.

use std::time::Duration;

use super::TestClusterErrorKind::{InvalidInput, OutcomeUnknown, Refused, System, Timeout};
use super::{TestCluster, TestClusterError, WAIT_TIMEOUT};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{DataClient, RequestError, Submitted, WriteOptions, WriteOutcome};
use crate::model::faults::target::Target;
use crate::model::wire::selection::MessageChoice;
use crate::model::wire::time::{StepDetail, TimePace, TimeReport, TimeRequest};

/// A message between two nodes that is in flight or held.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestMessage {
    /// For [`TestCluster::deliver`] and [`TestCluster::drop_messages`].
    pub number: u64,
    pub from: String,
    pub to: String,
    /// Its `type` in `cluster time --json`, such as `append` or `heartbeat`.
    pub kind: String,
    /// Its content in a few words.
    pub text: String,
    pub is_held: bool,
}

/// An entry in the log of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestEntry {
    pub index: u64,
    pub term: u64,
    /// The command in a few words, such as `name = "Alice"`.
    pub command: String,
    /// Whether this node knows that the entry is committed.
    pub is_committed: bool,
}

/// Stopped time. [`TestClusterBuilder::time_stopped`](super::TestClusterBuilder::time_stopped) has an example.
impl TestCluster {
    /// Stops the timers of the nodes and the messages between them. The nodes still answer clients.
    pub async fn stop_time(&self) -> Result<(), TestClusterError> {
        self.change_time(TimeRequest::Stop).await.map(drop)
    }

    /// Lets the time run. From then on, the run is no longer deterministic.
    pub async fn run_time(&self) -> Result<(), TestClusterError> {
        self.change_time(TimeRequest::Run).await.map(drop)
    }

    /// Moves the time to the next change, and returns the lines of `cluster time step`.
    pub async fn step(&self) -> Result<Vec<String>, TestClusterError> {
        self.take_step(None, Vec::new()).await
    }

    /// Moves the time by at most 10 minutes.
    pub async fn step_for(&self, span: Duration) -> Result<Vec<String>, TestClusterError> {
        let micros = span.as_micros().try_into().unwrap_or(u64::MAX);
        self.take_step(Some(micros), Vec::new()).await
    }

    /// Moves the time until conditions of [`wait`](Self::wait) hold. Fails after 100 election timeouts.
    pub async fn step_until(&self, conditions: &str) -> Result<Vec<String>, TestClusterError> {
        let conditions = conditions.split(',').map(str::to_owned);
        self.take_step(None, conditions.collect()).await
    }

    /// Moves the clock of a node to the end of its election timeout.
    pub async fn expire(&self, node: &str) -> Result<Vec<String>, TestClusterError> {
        let node = self.resolve(node).await?;
        Ok(self.change_time(TimeRequest::expire(node)).await?.lines)
    }

    /// Returns up to 200 messages in flight, in the order of their delivery, and then up to 200 held ones.
    pub async fn messages(&self) -> Result<Vec<TestMessage>, TestClusterError> {
        let state = self
            .control
            .time()
            .await
            .map_err(TestClusterError::of_control)?;

        let messages = state.messages.into_iter().chain(state.held);
        let messages = messages.map(|message| TestMessage {
            number: message.number,
            from: message.from.to_string(),
            to: message.to.to_string(),
            kind: message.fields["type"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            text: message.text,
            is_held: message.hold.is_some(),
        });
        Ok(messages.collect())
    }

    /// Delivers a message now, even a held one.
    pub async fn deliver(&self, message: u64) -> Result<Vec<String>, TestClusterError> {
        let message = MessageChoice::Number(message);
        let detail = StepDetail::Usual;
        let report = self
            .change_time(TimeRequest::Deliver { message, detail })
            .await?;
        Ok(report.lines)
    }

    /// Loses all of these messages, or none if a number is unknown.
    pub async fn drop_messages(&self, numbers: &[u64]) -> Result<(), TestClusterError> {
        match TimeRequest::drop_all(numbers) {
            Some(request) => self.change_time(request).await.map(drop),
            None => Ok(()),
        }
    }

    /// Hands a write to the leader while the time is stopped. The lines of a later step have the answer.
    pub async fn put_no_wait(&self, key: &str, json: &str) -> Result<(), TestClusterError> {
        let value = Value::parse(json.as_bytes());
        let value =
            value.map_err(|why| InvalidInput.error(format!("the value must be JSON: {why}")))?;

        self.submit(key, Some(&value)).await
    }

    /// Like [`put_no_wait`](Self::put_no_wait), for a delete.
    pub async fn delete_no_wait(&self, key: &str) -> Result<(), TestClusterError> {
        self.submit(key, None).await
    }

    /// Returns the last 20 log entries of a node, even of a dead one.
    pub async fn entries(&self, node: &str) -> Result<Vec<TestEntry>, TestClusterError> {
        let node = self.resolve(node).await?;
        let logs = self
            .control
            .log_tails()
            .await
            .map_err(TestClusterError::of_control)?
            .logs;
        let log = logs.into_iter().find(|log| log.node == node);
        let log = log.ok_or_else(|| System.error(format!("the disk of {node} cannot be read")))?;

        let entries = log.entries.into_iter().map(|entry| TestEntry {
            index: entry.index,
            term: entry.term,
            command: entry.command,
            is_committed: entry.is_committed,
        });
        Ok(entries.collect())
    }

    async fn take_step(
        &self,
        for_us: Option<u64>,
        until: Vec<String>,
    ) -> Result<Vec<String>, TestClusterError> {
        let detail = StepDetail::Usual;
        let report = self
            .change_time(TimeRequest::Step {
                for_us,
                until,
                stops_at_entries: false,
                detail,
            })
            .await?;

        match report.why_unmet() {
            Some(why) if report.has_given_up => Err(Timeout.error(why)),
            Some(why) => Err(OutcomeUnknown.error(why)),
            None => Ok(report.lines),
        }
    }

    async fn change_time(&self, request: TimeRequest) -> Result<TimeReport, TestClusterError> {
        let report = self
            .control
            .change_time(&request)
            .await
            .map_err(TestClusterError::of_control)?;
        if report.is_unfinished {
            return Err(OutcomeUnknown.error(report.lines.join("\n")));
        }
        Ok(report)
    }

    async fn submit(&self, key: &str, value: Option<&Value>) -> Result<(), TestClusterError> {
        if self
            .control
            .time()
            .await
            .map_err(TestClusterError::of_control)?
            .pace
            != TimePace::Stopped
        {
            return Err(Refused.error("the time is not stopped; first call stop_time()"));
        }
        let leader = self.resolve("leader").await?;
        let url = self.url(leader.as_str());
        let url = url.ok_or_else(|| {
            Refused.error(format!("the leader, {leader}, was added after the start"))
        })?;

        let client = DataClient::new(WAIT_TIMEOUT).map_err(TestClusterError::of_system)?;
        let (key, options) = (Key::new(key), WriteOptions::default());
        match client.submit(url, &key, value, &options).await {
            Ok(Submitted::Pending { .. } | Submitted::Answered(WriteOutcome::Applied { .. })) => {
                Ok(())
            }
            Ok(Submitted::Answered(WriteOutcome::Rejected(_, why))) => Err(InvalidInput.error(why)),
            Ok(Submitted::Answered(answer)) => {
                Err(Refused.error(format!("{leader} answered at once: {answer:?}")))
            }
            Err(error @ (RequestError::ConnectionRefused | RequestError::Unavailable(_))) => {
                Err(Refused.error(format!("{leader} did not take the write: {error:?}")))
            }
            Err(error) => Err(OutcomeUnknown.error(format!("{leader} did not answer: {error:?}"))),
        }
    }

    async fn resolve(&self, node: &str) -> Result<NodeId, TestClusterError> {
        let Some(role) = Target::role(node) else {
            return self.id(node);
        };

        let seed = self
            .control
            .time()
            .await
            .map_err(TestClusterError::of_control)?
            .role_seed();
        let status = self
            .control
            .status()
            .await
            .map_err(TestClusterError::of_control)?;
        status
            .resolve(&role, seed)
            .map_err(TestClusterError::of_target)
    }
}
