//! A cluster for the tests of Rust programs.

mod error;
mod stepping;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::types::{Config, Mode, NodeId};
use crate::client::control::ControlClient;
use crate::front::control::{self, Access};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::boot::random_seed;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::tasks::Cluster;
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterStatus, NodeAddress};
use crate::model::wire::faults::{FaultRequest, HealRequest};
use crate::trials::harness::temporary_cluster::PresentHost;

use TestClusterErrorKind::{BootFailed, InvalidInput, Refused, UnknownNode};
pub use error::{TestClusterError, TestClusterErrorKind};
pub use stepping::{TestEntry, TestMessage};

const RECORDING_SIZE: usize = 8 << 20;
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_NODES: usize = 1000;
const AUTHOR: &str = "TestCluster";

/// A cluster of the built-in store on free ports of 127.0.0.1. Dropping it stops the nodes and frees their ports.
///
/// The nodes run on threads of their own, so a test may block its thread, for example in a synchronous HTTP client. A
/// *node* is a name such as `node-1`, or one of the roles `leader`, `follower` and `random`.
#[derive(Debug)]
pub struct TestCluster {
    control: ControlClient,
    addresses: Addresses,
    _nodes: NodeThread,
}

/// The options of a [`TestCluster`]. The defaults are those of `cluster up`: three nodes, `lowest-id` with `async`, and
/// data in memory.
#[derive(Debug, Clone)]
#[must_use = "only start() runs the cluster"]
pub struct TestClusterBuilder {
    nodes: usize,
    mode: Mode,
    data_dir: Option<PathBuf>,
    seed: Option<u64>,
    is_stopped: bool,
}

#[derive(Debug)]
struct Addresses {
    nodes: Vec<NodeAddress>,
    control: String,
    token: String,
}

#[derive(Debug)]
struct NodeThread {
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl TestClusterBuilder {
    /// Sets the number of nodes, from 1 to 1,000.
    pub fn nodes(self, nodes: usize) -> TestClusterBuilder {
        TestClusterBuilder { nodes, ..self }
    }

    /// Elects leaders by Raft, and acknowledges a write once a majority has it.
    pub fn raft(self) -> TestClusterBuilder {
        TestClusterBuilder {
            mode: Mode::RAFT,
            ..self
        }
    }

    /// Keeps the data in a directory, which outlives the cluster.
    pub fn data_dir(self, directory: impl Into<PathBuf>) -> TestClusterBuilder {
        TestClusterBuilder {
            data_dir: Some(directory.into()),
            ..self
        }
    }

    /// Sets the seed of the timeouts and faults. With [`time_stopped`](Self::time_stopped), the default is 0.
    ///
    /// A run on the data of an earlier cluster is always random, so [`start`](Self::start) refuses a seed for it.
    pub fn seed(mut self, seed: u64) -> TestClusterBuilder {
        self.seed = Some(seed);
        self
    }

    /// Stops the time before the first election. The same seed and the same calls then give the same run.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), cluster::TestClusterError> {
    /// let cluster = cluster::TestCluster::builder().raft().seed(7).time_stopped().start().await?;
    /// cluster.step_until("leader,equal").await?;
    /// cluster.put_no_wait("name", r#""Alice""#).await?;
    ///
    /// // One follower gets the entry, and the other does not.
    /// let mut appends = cluster.messages().await?;
    /// appends.retain(|message| message.kind == "append");
    /// cluster.deliver(appends[0].number).await?;
    /// cluster.drop_messages(&[appends[1].number]).await?;
    ///
    /// let lines = cluster.step().await?;
    /// assert!(lines.iter().any(|line| line.contains("acknowledges put name")));
    /// assert!(cluster.entries("leader").await?[1].is_committed);
    /// assert_eq!(cluster.entries(&appends[1].to).await?.len(), 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn time_stopped(mut self) -> TestClusterBuilder {
        self.is_stopped = true;
        self
    }

    /// Boots the cluster. Unless its time is stopped, returns once all nodes follow one leader.
    pub async fn start(self) -> Result<TestCluster, TestClusterError> {
        if !(1..=MAX_NODES).contains(&self.nodes) {
            return Err(InvalidInput.error(format!(
                "a cluster has 1 to {MAX_NODES} nodes, not {}",
                self.nodes
            )));
        }
        if self
            .data_dir
            .as_ref()
            .is_some_and(|path| path.as_os_str().is_empty())
        {
            return Err(InvalidInput.error("data_dir is empty; name a directory"));
        }

        let heartbeat = Config::default_heartbeat(self.nodes);

        // Without a recording, the lines of a step would not name the writes.
        let is_stopped = self.is_stopped;
        let words = Lang::En.recorded_words(self.mode, Default::default());
        let options = ClusterOptions {
            seed: self.seed.or(is_stopped.then_some(0)),
            is_stopped,
            recorder: is_stopped.then(|| Recorder::new(RECORDING_SIZE, words)),
            nodes: Some(self.nodes),
            mode: self.mode,
            data_dir: self.data_dir,
            heartbeat,
            election_timeout: Config::default_election_timeout(heartbeat),
            ..ClusterOptions::default()
        };
        if self.seed.is_some() {
            check_is_new(&options)?;
        }

        let (report, booted) = oneshot::channel();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let thread = std::thread::spawn(move || {
            match tokio::runtime::Builder::new_multi_thread()
                .worker_threads(2)
                .enable_all()
                .build()
            {
                Ok(runtime) => runtime.block_on(serve(options, report, stopped)),
                Err(error) => drop(report.send(Err(TestClusterError::of_system(error)))),
            }
        });
        let nodes = NodeThread {
            stop,
            thread: Some(thread),
        };
        let addresses = booted.await.map_err(TestClusterError::of_system)??;
        let cluster = TestCluster {
            control: ControlClient::new(&addresses.control, &addresses.token)
                .map_err(TestClusterError::of_system)?,
            addresses,
            _nodes: nodes,
        };
        if !is_stopped {
            cluster.wait("leader").await?;
        }
        Ok(cluster)
    }
}

/// Nodes that start on existing data take no seed, because they would repeat the ids of their earlier run.
fn check_is_new(options: &ClusterOptions) -> Result<(), TestClusterError> {
    let layout = ClusterLayout::from_options(options).map_err(|error| BootFailed.error(error))?;
    if layout.cluster.is_none() {
        return Ok(());
    }

    let why = "a seed has no effect on the data of an earlier cluster; leave out seed(), or use an empty data_dir";
    Err(InvalidInput.error(why))
}

async fn serve(
    options: ClusterOptions,
    report: oneshot::Sender<Result<Addresses, TestClusterError>>,
    stop: CancellationToken,
) {
    let boot = async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .await
            .map_err(TestClusterError::of_system)?;
        let control = format!(
            "http://{}",
            listener.local_addr().map_err(TestClusterError::of_system)?
        );
        let token = format!(
            "{:016x}",
            random_seed().map_err(TestClusterError::of_system)?
        );
        let host: Arc<dyn NodeHost> = Cluster::boot(options)
            .await
            .map_err(|error| BootFailed.error(error))?;
        let nodes = host.info().nodes;
        Ok((
            host,
            listener,
            Addresses {
                nodes,
                control,
                token,
            },
        ))
    };
    let (host, listener, addresses) = match boot.await {
        Ok(booted) => booted,
        Err(error) => return drop(report.send(Err(error))),
    };
    let access = Access {
        token: addresses.token.clone(),
        rules: Default::default(),
        members_changed: Box::new(|| ()),
    };
    // If the test has stopped waiting, `stop` is cancelled, too.
    let _ = report.send(Ok(addresses));
    let present = tokio::sync::watch::Sender::new(PresentHost::new(host.clone()));
    let _ = control::serve(present, None, listener, access, stop.clone(), stop).await;
    host.stop().await;
}

impl Drop for NodeThread {
    fn drop(&mut self) {
        self.stop.cancel();
        // The thread has already printed its panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl TestCluster {
    /// Returns the default options.
    pub fn builder() -> TestClusterBuilder {
        TestClusterBuilder {
            nodes: 3,
            mode: Mode::default(),
            data_dir: None,
            seed: None,
            is_stopped: false,
        }
    }

    /// Returns the base URLs of the nodes, such as `http://127.0.0.1:41234`, in the order of their names.
    pub fn urls(&self) -> Vec<String> {
        self.addresses
            .nodes
            .iter()
            .map(|node| node.url.clone())
            .collect()
    }

    /// Returns the base URL of the node with this name.
    pub fn url(&self, name: &str) -> Option<&str> {
        let node = self
            .addresses
            .nodes
            .iter()
            .find(|node| node.id.as_str() == name)?;
        Some(&node.url)
    }

    /// Returns the base URL of the control API, which has all other faults.
    pub fn control_url(&self) -> &str {
        &self.addresses.control
    }

    /// Returns the bearer token for changes through the control API.
    pub fn token(&self) -> &str {
        &self.addresses.token
    }

    /// Waits until all running nodes follow one leader, and returns its name.
    pub async fn leader(&self) -> Result<String, TestClusterError> {
        let leader = self.status_when("leader").await?.leader;
        Ok(leader
            .ok_or_else(|| Refused.error("there is no leader"))?
            .to_string())
    }

    /// Kills a node, and returns its name. Its port refuses connections, and it keeps its data.
    pub async fn kill(&self, node: &str) -> Result<String, TestClusterError> {
        let killed = self.control.kill(&self.id(node)?, DiskDamage::None).await;
        Ok(killed
            .map_err(TestClusterError::of_control)?
            .node
            .to_string())
    }

    /// Starts a killed node again, on the same port.
    pub async fn revive(&self, node: &str) -> Result<(), TestClusterError> {
        self.control
            .revive(&self.id(node)?, false)
            .await
            .map(drop)
            .map_err(TestClusterError::of_control)
    }

    /// Lets nodes hear only their own group. The nodes that no group names form one more. Clients still reach all nodes.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), cluster::TestClusterError> {
    /// let cluster = cluster::TestCluster::builder().raft().start().await?;
    /// let old = cluster.leader().await?;
    /// cluster.partition(&[&[&old]]).await?;
    /// cluster.wait(&format!("{old}=follower")).await?;
    /// cluster.heal().await?;
    /// cluster.wait("leader,equal").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn partition(&self, groups: &[&[&str]]) -> Result<(), TestClusterError> {
        let parse = |group: &&[&str]| group.iter().map(|name| self.target(name)).collect();
        let groups = groups.iter().map(parse).collect::<Result<_, _>>()?;
        let request = FaultRequest::new(
            Fault::Partition {
                groups,
                one_way: false,
            },
            AUTHOR,
        );
        self.control
            .inject(&request)
            .await
            .map(drop)
            .map_err(TestClusterError::of_control)
    }

    /// Ends all faults. Killed nodes stay dead.
    pub async fn heal(&self) -> Result<(), TestClusterError> {
        let request = HealRequest {
            by: AUTHOR.to_owned(),
            ..HealRequest::default()
        };
        self.control
            .heal(&request)
            .await
            .map(drop)
            .map_err(TestClusterError::of_control)
    }

    /// Waits for at most 30 s until all conditions hold, which commas separate.
    ///
    /// | condition | holds if |
    /// |---|---|
    /// | `leader` | all running nodes follow one leader |
    /// | `equal` | all running nodes have the same data |
    /// | `NODE=STATE` | the node is `leader`, `follower`, `candidate`, `up` or `killed` |
    pub async fn wait(&self, conditions: &str) -> Result<(), TestClusterError> {
        self.status_when(conditions).await.map(drop)
    }

    async fn status_when(&self, conditions: &str) -> Result<ClusterStatus, TestClusterError> {
        self.control
            .wait(conditions, WAIT_TIMEOUT)
            .await
            .map_err(TestClusterError::of_control)
    }

    /// The server resolves a role.
    fn id(&self, node: &str) -> Result<NodeId, TestClusterError> {
        let is_known = self.url(node).is_some() || Target::role(node).is_some();
        let id = NodeId::new(node).ok().filter(|_| is_known);

        id.ok_or_else(|| self.unknown_node(node))
    }

    fn target(&self, node: &str) -> Result<Target, TestClusterError> {
        node.parse().map_err(|_| self.unknown_node(node))
    }

    fn unknown_node(&self, node: &str) -> TestClusterError {
        let last = self.addresses.nodes.len();
        UnknownNode.error(format!(
            "unknown node {node:?} (nodes: node-1 to node-{last})"
        ))
    }
}
