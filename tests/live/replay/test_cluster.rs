//! A live cluster in this process, with real ports, recorded nodes, and clients that send requests without a break.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use cluster::internals::base::rng::Rng;
use cluster::internals::base::types::{Mode, NodeId, Role};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::client::data::{DataClient, WriteOptions, WriteOutcome};
use cluster::internals::hosts::cluster::{ClusterOptions, NodeHost};
use cluster::internals::hosts::tasks::Cluster;
use cluster::internals::model::faults::DiskDamage;
use cluster::internals::model::host::{Caller, HostError};
use cluster::internals::model::wire::data::{Consistency, NodeStatus};
use tokio::task::JoinHandle;

use super::recording::Recorder;

pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);

const CLIENTS: u64 = 3;

pub struct TestCluster {
    pub host: Arc<Cluster>,
    pub recorder: Recorder,
    client: DataClient,
    acknowledged: Arc<AtomicUsize>,
    is_stopped: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl TestCluster {
    /// Boots three nodes that take a snapshot every few entries, and starts the clients. The nodes keep their data in
    /// `directory`, or in memory.
    pub async fn boot(mode: Mode, directory: Option<&Path>, recorder: &Recorder) -> TestCluster {
        let options = ClusterOptions {
            name: "replay".to_owned(),
            nodes: Some(3),
            data_dir: directory.map(Path::to_owned),
            mode,
            write_timeout: 2 * ELECTION_TIMEOUT,
            snapshot_every: Some(8),
            heartbeat: ELECTION_TIMEOUT / 6,
            election_timeout: ELECTION_TIMEOUT,
            observer: Some(recorder.observer()),
            recorder: Some(recorder.recording.clone()),
            ..ClusterOptions::default()
        };
        let host = Cluster::boot(options).await.expect("a cluster");
        let mut test_cluster = TestCluster {
            host,
            recorder: recorder.clone(),
            client: DataClient::new(Duration::from_secs(5)).expect("a client"),
            acknowledged: Arc::default(),
            is_stopped: Arc::default(),
            clients: Vec::new(),
        };
        for number in 0..CLIENTS {
            let client = RandomClient {
                number,
                rng: Rng::new(number),
                host: test_cluster.host.clone(),
                recorder: recorder.clone(),
                client: test_cluster.client.clone(),
                acknowledged: test_cluster.acknowledged.clone(),
                version: None,
            };
            let is_stopped = test_cluster.is_stopped.clone();
            test_cluster
                .clients
                .push(tokio::spawn(client.run(is_stopped)));
        }
        test_cluster
    }

    /// Returns all nodes, including dead ones.
    pub fn ids(&self) -> Vec<NodeId> {
        let nodes = self.host.info().nodes.into_iter();
        nodes.map(|node| node.id).collect()
    }

    /// Returns all nodes except these.
    pub fn others(&self, than: &[&NodeId]) -> Vec<NodeId> {
        let mut ids = self.ids();
        ids.retain(|id| !than.contains(&id));
        ids
    }

    async fn statuses(&self, of: &[NodeId]) -> Option<Vec<NodeStatus>> {
        let mut statuses = Vec::new();
        for node in self.host.info().nodes {
            if of.contains(&node.id) {
                statuses.push(self.client.status(&node.url, false).await.ok()?);
            }
        }
        Some(statuses)
    }

    /// Returns the leader if it is one of `nodes` and all of them follow it.
    async fn leader_now(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let statuses = self.statuses(nodes).await?;
        let leader = statuses.iter().find(|status| status.role == Role::Leader)?;
        let agreed = statuses.iter().all(|status| {
            status.term == leader.term && status.leader_id.as_ref() == Some(&leader.node_id)
        });
        agreed.then(|| leader.node_id.clone())
    }

    /// Waits until one of `nodes` leads and all of them follow it.
    pub async fn leader_of(&self, nodes: &[NodeId]) -> NodeId {
        let mut leader = None;
        let is_led = async || {
            leader = self.leader_now(nodes).await;
            leader.is_some()
        };
        self.recorder
            .await_that("a leader that all nodes follow", is_led)
            .await;
        leader.expect("it was awaited")
    }

    pub async fn leader(&self) -> NodeId {
        self.leader_of(&self.ids()).await
    }

    pub async fn follower(&self) -> NodeId {
        let leader = self.leader().await;
        self.others(&[&leader]).swap_remove(0)
    }

    /// Waits until `more` further writes are acknowledged.
    pub async fn acknowledge(&self, more: usize) {
        let target = self.acknowledged.load(Ordering::Relaxed) + more;
        let enough = async || self.acknowledged.load(Ordering::Relaxed) >= target;
        self.recorder.await_that("enough writes", enough).await;
    }

    /// Waits until this kind of input or output is recorded once more.
    pub async fn wait_for_next(&self, kind: &str) {
        let before = self.recorder.seen(kind);
        let is_seen = async || self.recorder.seen(kind) > before;
        self.recorder.await_that(kind, is_seen).await;
    }

    pub async fn kill(&self, id: &NodeId, damage: DiskDamage) {
        self.host
            .kill(&Caller::default(), id, damage)
            .await
            .expect("to kill");
    }

    pub async fn revive(&self, id: &NodeId) {
        self.host
            .revive(&Caller::default(), id, false)
            .await
            .expect("to revive");
    }

    /// Cuts all links between `id` and the other nodes.
    pub fn isolate(&self, id: &NodeId) {
        let others = self.others(&[id]);
        self.host.change_faults(|faults| {
            for other in &others {
                faults.cut(id, other);
                faults.cut(other, id);
            }
        });
    }

    pub fn heal(&self) {
        self.host.change_faults(|faults| faults.heal());
    }

    /// Repeats a request until it succeeds, because an election may prevent it.
    pub async fn retry<T>(
        &self,
        what: &str,
        mut ask: impl AsyncFnMut() -> Result<T, HostError>,
    ) -> T {
        let mut result = None;
        let succeeds = async || {
            result = ask().await.ok();
            result.is_some()
        };
        self.recorder.await_that(what, succeeds).await;
        result.expect("it was awaited")
    }

    /// Stops the clients, and waits until all nodes have the same data.
    pub async fn converge(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.await.expect("a client does not fail");
        }
        let are_equal = async || {
            let statuses = self.statuses(&self.ids()).await;
            let details = statuses.into_iter().flatten().map(|status| {
                let more = status.detail.expect("our own nodes say more");
                (more.last_entry, more.applied_index)
            });
            let details: Vec<_> = details.collect();
            let first = details.first();
            first.is_some_and(|(last, applied)| {
                last.as_ref().map(|last| last.index) == Some(*applied)
            }) && details.iter().all(|one| Some(one) == first)
        };
        self.recorder
            .await_that("all nodes have the same data", are_equal)
            .await;
    }

    pub async fn stop(mut self) {
        self.converge().await;
        self.host.stop().await;
    }
}

/// A client that writes, reads and deletes a few keys at random nodes.
struct RandomClient {
    number: u64,
    rng: Rng,
    host: Arc<Cluster>,
    recorder: Recorder,
    client: DataClient,
    acknowledged: Arc<AtomicUsize>,
    /// The version of the last read, for conditional writes.
    version: Option<String>,
}

impl RandomClient {
    async fn run(mut self, is_stopped: Arc<AtomicBool>) {
        let mut count = 0;
        while !is_stopped.load(Ordering::Relaxed) {
            count += 1;
            self.send_request(count).await;
            // Limits the rate of requests to dead nodes, which fail at once.
            self.recorder.next_step().await;
        }
    }

    async fn send_request(&mut self, count: u64) {
        let nodes = self.host.info().nodes;
        let url = &nodes[self.rng.below(nodes.len() as u64) as usize].url;
        let key = Key::new(&format!("k{}", self.rng.below(8)));
        let value = Value::string(&format!("{} of {}", count, self.number));
        let (client, options) = (&self.client, WriteOptions::default());
        let written = match self.rng.below(12) {
            0 | 1 => client.delete(url, &key, &options).await,
            2 => return self.read(url, &key, Consistency::Local).await,
            3 => return self.read(url, &key, Consistency::Leader).await,
            4 | 5 => return self.read(url, &key, Consistency::Linearizable).await,
            6 => {
                let if_absent = true;
                let options = WriteOptions {
                    if_absent,
                    ..options
                };
                client.put(url, &key, &value, &options).await
            }
            7 | 8 => {
                let if_version = self.version.clone();
                let options = WriteOptions {
                    if_version,
                    ..options
                };
                client.put(url, &key, &value, &options).await
            }
            // Four consecutive counts share an idempotency key, so some writes repeat an earlier one.
            9 => {
                let idempotency_key = Some(format!("{} of {}", count / 4, self.number));
                let options = WriteOptions {
                    idempotency_key,
                    ..options
                };
                client.put(url, &key, &value, &options).await
            }
            _ => client.put(url, &key, &value, &options).await,
        };
        // Other results are expected: the node may be dead, may not lead, or may not know the outcome.
        if let Ok(WriteOutcome::Applied { .. }) = written {
            self.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
    }

    async fn read(&mut self, url: &str, key: &Key, consistency: Consistency) {
        if let Ok(Some((_, version))) = self.client.get(url, key, consistency).await {
            self.version = version;
        }
    }
}
