//! Drives a live cluster: faults go through its control API, and operations to the nodes' ports, or for an engine to
//! the gateway.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::error_code::ErrorCode;
use crate::base::rules::MissingRules;
use crate::base::task;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::control::{ControlClient, ControlError};
use crate::client::data::{DataClient, FailedRead, RequestError, WriteOptions, WriteOutcome};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::plan::{AdminOperation, Micros};
use crate::model::wire::data::Consistency;
use crate::model::wire::faults::{FaultRequest, HealRequest};
use crate::model::wire::siblings;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, FaultHandle, OperationKind, OperationResult, Precondition,
};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::harness::observer::{ClusterObserver, describe_error};
use crate::trials::harness::recorded_run::TimedEvent;

#[derive(Debug, thiserror::Error)]
pub(crate) enum LiveError {
    /// The control server did not respond, or sent an unexpected response.
    #[error("the cluster's control server does not answer")]
    Control(ControlError),
    #[error("cannot start a client: {0}")]
    Client(#[from] reqwest::Error),
}

/// A client of a live cluster. Clones share its connections.
#[derive(Clone)]
pub(crate) struct LiveDriver {
    pub(crate) observer: Arc<ClusterObserver>,
    store: Arc<StoreUnderTest>,
    /// The author of the faults, as the cluster shows it.
    issuer: &'static str,
    client: DataClient,
    /// Only observes, so its requests are not affected by client faults.
    observer_client: DataClient,
    /// Ends the observer when the last clone is dropped.
    _follower: Arc<DropGuard>,
}

impl LiveDriver {
    pub(crate) async fn connect(
        control: ControlClient,
        issuer: &'static str,
        response_timeout: Duration,
    ) -> Result<LiveDriver, LiveError> {
        let store = control.store().await.map_err(LiveError::Control)?;
        let observer = ClusterObserver::connect(control).await;
        let observer = Arc::new(observer.map_err(LiveError::Control)?);
        let stop = CancellationToken::new();
        let driver = LiveDriver {
            observer: observer.clone(),
            store: Arc::new(store),
            issuer,
            client: DataClient::new(response_timeout)?,
            observer_client: DataClient::observer(Duration::from_secs(2))?,
            _follower: Arc::new(stop.clone().drop_guard()),
        };
        task::spawn(async move { observer.follow(stop).await });
        Ok(driver)
    }

    /// Returns a driver for another client, which has connections of its own.
    pub(crate) fn for_another_client(
        &self,
        response_timeout: Duration,
    ) -> Result<LiveDriver, LiveError> {
        Ok(LiveDriver {
            client: DataClient::new(response_timeout)?,
            ..self.clone()
        })
    }

    /// Returns a driver that makes no local reads, for nodes that may refuse them.
    pub(crate) fn with_linearizable_reads_only(mut self) -> LiveDriver {
        if let StoreUnderTest::Other(store) = Arc::make_mut(&mut self.store)
            && let Some(client) = &mut store.capabilities.client
            && client.reads.contains(&Consistency::Linearizable)
        {
            client.reads = vec![Consistency::Linearizable];
        }
        self
    }

    fn url(&self, node: &NodeId) -> Option<String> {
        let nodes = self.observer.nodes();
        let node = nodes.into_iter().find(|other| other.id == *node)?;
        Some(match *self.store {
            StoreUnderTest::Other(_) => self.observer.control.gateway_url(&node.id),
            StoreUnderTest::BuiltIn => node.url,
        })
    }

    /// Heals faults by name, or all faults.
    async fn request_healing(&self, names: Option<Vec<String>>) -> Result<(), ControlError> {
        let request = HealRequest {
            names,
            by: self.issuer.to_owned(),
            ..HealRequest::default()
        };
        self.observer.control.heal(&request).await.map(drop)
    }

    /// Sends an operation to a node. The cluster applies writes with the same idempotency key once.
    pub(crate) async fn execute_idempotent(
        &self,
        node: &NodeId,
        key: &Key,
        operation: &OperationKind,
        idempotency_key: Option<String>,
    ) -> OperationResult {
        let Some(url) = self.url(node) else {
            return OperationResult::Unreachable;
        };
        let result = send(&self.client, &url, key, operation, idempotency_key).await;

        match result {
            // A user's node may send any status while its new leader is not ready.
            OperationResult::Rejected(why) if self.subject().is_users_program() => {
                OperationResult::Refused(why)
            }
            result => result,
        }
    }
}

/// Sends an operation once to the node at `url`.
pub(crate) async fn send(
    client: &DataClient,
    url: &str,
    key: &Key,
    operation: &OperationKind,
    idempotency_key: Option<String>,
) -> OperationResult {
    let result = match operation {
        OperationKind::Read(consistency) => {
            let found = read(client, url, key, *consistency).await;
            return found.map_or_else(failed_read, OperationResult::Value);
        }
        OperationKind::Put(value, condition) => {
            let options = WriteOptions {
                idempotency_key,
                ..write_options(condition.as_ref())
            };
            client.put(url, key, value, &options).await
        }
        OperationKind::Delete => {
            let options = WriteOptions {
                idempotency_key,
                ..WriteOptions::default()
            };
            client.delete(url, key, &options).await
        }
    };
    written(result)
}

fn written(result: Result<WriteOutcome, RequestError>) -> OperationResult {
    match result {
        Ok(WriteOutcome::Applied { version, .. }) => OperationResult::Applied(version),
        Ok(WriteOutcome::NoSuchKey) => OperationResult::NotFound,
        Ok(WriteOutcome::PreconditionFailed(_)) => OperationResult::PreconditionFailed,
        Ok(WriteOutcome::NotLeader { leader, .. }) => {
            OperationResult::NotLeader(leader.and_then(|leader| NodeId::new(&leader).ok()))
        }
        Ok(WriteOutcome::Rejected(status, why)) if is_permanent(status) => {
            OperationResult::Rejected(format!("{status}: {why}"))
        }
        Ok(WriteOutcome::Rejected(status, why)) => {
            OperationResult::Refused(format!("{status}: {why}"))
        }
        Err(error) => failed(error),
    }
}

/// Whether a status means that the request is invalid, exceeds a limit, or asks for what the store lacks.
fn is_permanent(status: u16) -> bool {
    matches!(status, 400 | 413 | 414 | 422 | 431 | 501)
}

/// Returns siblings as one value, so that histories and conditions see all of them.
async fn read(
    client: &DataClient,
    url: &str,
    key: &Key,
    consistency: Consistency,
) -> Result<Option<(Value, Option<String>)>, FailedRead> {
    let (values, version) = client.read(url, key, consistency).await?;
    Ok(siblings::as_one_value(&values).map(|value| (value, version)))
}

fn failed_read(FailedRead { error, status, .. }: FailedRead) -> OperationResult {
    let is_permanent = status.is_some_and(|status| is_permanent(status.as_u16()));

    match failed(error) {
        OperationResult::Refused(why) | OperationResult::Unknown(why) if is_permanent => {
            OperationResult::Rejected(why)
        }
        result => result,
    }
}

fn failed(error: RequestError) -> OperationResult {
    match error {
        RequestError::Unavailable(why) => OperationResult::Refused(why),
        RequestError::ConnectionRefused => OperationResult::Unreachable,
        RequestError::OutcomeUnknown(why) | RequestError::UnexpectedResponse(why) => {
            OperationResult::Unknown(why)
        }
    }
}

impl ClusterDriver for LiveDriver {
    fn store(&self) -> &StoreUnderTest {
        &self.store
    }

    fn live(&self) -> Option<&LiveDriver> {
        Some(self)
    }

    async fn missing_rules(&self) -> MissingRules {
        let info = self.observer.control.info().await;
        info.map(|info| info.missing_rules()).unwrap_or_default()
    }

    fn now(&self) -> Micros {
        self.observer.clock.now()
    }

    async fn advance(&self, by: Micros) {
        tokio::time::sleep(Duration::from_micros(by)).await;
    }

    async fn observe(&self) -> Result<ClusterObservation, String> {
        let status = self.observer.control.status().await;
        Ok(ClusterObservation::of(
            &status.map_err(describe_error)?,
            self.store(),
        ))
    }

    fn is_gone(&self) -> bool {
        self.observer.gone.is_cancelled()
    }

    async fn read_local(&self, node: &NodeId, key: &Key) -> Result<Option<Value>, ()> {
        let url = self.url(node).ok_or(())?;
        let value = read(&self.observer_client, &url, key, Consistency::Local).await;
        value
            .map(|value| value.map(|(value, _)| value))
            .map_err(drop)
    }

    async fn read_log(&self, node: &NodeId) -> Option<NodeLog> {
        NodeLog::of_live_node(&self.observer.control, node).await
    }

    async fn inject(
        &self,
        fault: &Fault,
        seed: u64,
        duration: Option<Micros>,
    ) -> Result<FaultHandle, String> {
        let request = FaultRequest::new(fault.clone(), self.issuer);
        let request = FaultRequest {
            // JSON readers represent this number exactly.
            seed: Some(seed >> 11),
            ..request.with_duration(duration.map(Duration::from_micros))
        };
        let injected = self.observer.control.inject(&request).await;
        let injected = injected.map_err(describe_error)?;
        let descriptions = injected.iter().map(|fault| fault.description.clone());
        let description = descriptions.collect::<Vec<String>>().join("; ");
        let lasting = injected.into_iter().filter(|fault| fault.lasts);
        Ok(FaultHandle {
            names: lasting.map(|fault| fault.name).collect(),
            description,
        })
    }

    async fn heal(&self, names: &[String]) -> Result<(), String> {
        let mut result = Ok(());
        // The cluster heals none of several faults if one of them has ended.
        for name in names {
            let healed = self.request_healing(Some(vec![name.clone()])).await;
            result = result.and(match healed {
                Err(ControlError::Rejected(detail)) if detail.has(ErrorCode::UnknownFault) => {
                    Ok(())
                }
                healed => healed.map_err(describe_error),
            });
        }
        result
    }

    async fn heal_all(&self) -> Result<(), String> {
        self.request_healing(None).await.map_err(describe_error)
    }

    async fn kill(&self, node: &NodeId, damage: DiskDamage) -> Result<bool, String> {
        let killed = self.observer.control.kill(node, damage).await;
        killed.map(|killed| killed.changed).map_err(describe_error)
    }

    async fn revive(&self, node: &NodeId, force_voter: bool) -> Result<(), String> {
        let revived = self.observer.control.revive(node, force_voter).await;
        revived.map(drop).map_err(describe_error)
    }

    async fn operate(
        &self,
        operation: AdminOperation,
        target: Option<&NodeId>,
    ) -> Result<Option<NodeId>, String> {
        let control = &self.observer.control;
        let affected = match (operation, target) {
            (AdminOperation::Add, _) => control.add().await.map(|added| {
                self.observer.add_node(added.clone());
                Some(added.id)
            }),
            (AdminOperation::Remove, None) => return Err("no node to remove is named".to_owned()),
            (AdminOperation::Remove, Some(node)) => {
                let removed = control.remove(node).await;
                removed.map(|_| Some(node.clone()))
            }
            (AdminOperation::Transfer, to) => {
                let transferred = control.transfer(to).await;
                transferred.map(|transfer| Some(transfer.leader))
            }
        };
        affected.map_err(describe_error)
    }

    async fn execute(
        &self,
        node: &NodeId,
        key: &Key,
        operation: &OperationKind,
    ) -> OperationResult {
        self.execute_idempotent(node, key, operation, None).await
    }

    async fn events(&self) -> Vec<TimedEvent> {
        let status = self.observer.control.status().await;
        let last_event = status.map_or(0, |status| status.last_event);
        let caught_up = async {
            while self.observer.last_event() < last_event {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let _ = timeout(Duration::from_secs(10), caught_up).await;
        self.observer.events()
    }

    fn violation(&self) -> Option<(String, String)> {
        None
    }
}

fn write_options(condition: Option<&Precondition>) -> WriteOptions {
    let mut options = WriteOptions::default();
    match condition {
        Some(Precondition::Absent) => options.if_absent = true,
        Some(Precondition::Version(version)) => options.if_version = Some(version.clone()),
        None => {}
    }
    options
}
