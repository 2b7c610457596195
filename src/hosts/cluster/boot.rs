//! Options of a cluster, reasons why it cannot boot, and the reservation of its ports.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::base::shell::CommandLine;
use crate::base::text::format_count;
use crate::base::types::{Config, Mode, NodeId, RaftOptions};
use crate::hosts::cluster::access::AccessRules;
use crate::hosts::cluster::clock::timestamp;
use crate::hosts::cluster::descriptors::TooFewDescriptors;
use crate::hosts::cluster::observer::StepObserver;
use crate::hosts::cluster::sockets::{self, ReservedPort};
use crate::model::given_logs::GivenLogs;
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, ModeInfo};
use crate::replica::disk::DiskError;

#[derive(Debug, Clone)]
pub struct ClusterOptions {
    pub name: String,
    /// `None`: the nodes found in `data_dir`, or three.
    pub nodes: Option<usize>,
    /// `None`: the nodes keep their data in memory.
    pub data_dir: Option<PathBuf>,
    pub host: IpAddr,
    pub access: AccessRules,
    /// The port of `node-1`; the others follow. 0: any free ports.
    pub port: u16,
    pub mode: Mode,
    pub raft: RaftOptions,
    /// How long a write waits for its acknowledgements before its outcome is unknown.
    pub write_timeout: Duration,
    /// The number of log entries between two snapshots.
    pub snapshot_every: Option<usize>,
    /// The interval between two heartbeats of the leader.
    pub heartbeat: Duration,
    /// How long a follower waits for a heartbeat before it starts an election.
    pub election_timeout: Duration,
    /// The largest value a client may write, in bytes.
    pub max_value: usize,
    /// Whether the nodes report client requests as events.
    pub log_requests: bool,
    /// The language of the log lines: `en` or `fr`.
    pub lang: String,
    /// Gets every input and output of every node.
    pub observer: Option<StepObserver>,
    /// Records what happens to the nodes, for the live page.
    pub recorder: Option<Recorder>,
    /// The ports that the nodes had before `stop`, or those that they should get if they are free.
    pub earlier_ports: BTreeMap<NodeId, u16>,
    /// Determines the timeouts of the nodes, the losses of links, and the nodes that roles select.
    pub seed: Option<u64>,
    /// The time is stopped before any node starts.
    pub is_stopped: bool,
    /// `up` with those of its flags that shape a run; `None` if something else starts the cluster.
    pub up: Option<CommandLine>,
    /// How often the run has gone back in time. If it has, the cluster begins with a replay.
    pub replays: u64,
    /// How often the time has stopped in the clusters that this one replaces after their time has run.
    pub earlier_stops: u64,
    /// The logs with which the nodes begin, one for each.
    pub given_logs: Option<GivenLogs>,
}

/// One node in memory, on a free port.
impl Default for ClusterOptions {
    fn default() -> ClusterOptions {
        ClusterOptions {
            name: "cluster".to_owned(),
            nodes: Some(1),
            data_dir: None,
            host: [127, 0, 0, 1].into(),
            access: AccessRules::default(),
            port: 0,
            mode: Mode::default(),
            raft: RaftOptions::default(),
            write_timeout: Config::WRITE_TIMEOUT,
            snapshot_every: None,
            heartbeat: Duration::from_millis(50),
            election_timeout: Duration::from_millis(300),
            max_value: 1 << 20,
            log_requests: false,
            lang: "en".to_owned(),
            observer: None,
            recorder: None,
            earlier_ports: BTreeMap::new(),
            seed: None,
            is_stopped: false,
            up: None,
            replays: 0,
            earlier_stops: 0,
            given_logs: None,
        }
    }
}

impl ClusterOptions {
    /// Returns the command that starts such a cluster with stopped time.
    pub(crate) fn up_command(&self) -> Option<CommandLine> {
        let up = self.up.clone()?.option("time", "stopped");

        Some(match self.seed {
            Some(seed) => up.option("seed", seed),
            None => up,
        })
    }
}

/// Why a cluster did not boot. No node is left running.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    #[error("port {port}, for {node}, is taken{}", .by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default())]
    PortTaken {
        port: u16,
        node: String,
        /// The process that holds the port, if the system reveals it.
        by: Option<String>,
    },
    #[error("cannot listen on {address}, for {node}: {source}")]
    Listen {
        address: SocketAddr,
        node: String,
        source: io::Error,
    },
    #[error(transparent)]
    Descriptors(#[from] TooFewDescriptors),
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The data directory belongs to another set of nodes.
    #[error("{} holds the data of {found}, not of {}", .directory.display(), format_count(*.wanted, "node", "nodes"))]
    MemberMismatch {
        directory: PathBuf,
        /// The nodes whose data it holds.
        found: String,
        wanted: usize,
    },
    #[error("cannot change the mode from {was} while the disk of {node} cannot be read: {source}")]
    ModeChange {
        was: Mode,
        node: NodeId,
        source: DiskError,
    },
    #[error("the system gives no random numbers: {0}")]
    Random(String),
}

/// Reserves `address`. `what` names its purpose in errors.
pub(crate) fn reserve_port(address: SocketAddr, what: &str) -> Result<ReservedPort, BootError> {
    ReservedPort::new(address).map_err(|source| match source.kind() {
        io::ErrorKind::AddrInUse => BootError::PortTaken {
            port: address.port(),
            node: what.to_owned(),
            by: sockets::owner(address.port()),
        },
        _ => BootError::Listen {
            address,
            node: what.to_owned(),
            source,
        },
    })
}

/// Like [`reserve_port`]. If any port will do, it tries the `earlier` one first, which clients may still use.
pub(crate) fn reserve_preferring(
    address: SocketAddr,
    earlier: Option<u16>,
    what: &str,
) -> Result<ReservedPort, BootError> {
    if address.port() == 0
        && let Some(port) = earlier
        && let Ok(reserved) = ReservedPort::new(SocketAddr::new(address.ip(), port))
    {
        return Ok(reserved);
    }
    reserve_port(address, what)
}

pub(crate) fn random_seed() -> Result<u64, BootError> {
    getrandom::u64().map_err(|error| BootError::Random(error.to_string()))
}

/// Reserves the port of `id`. The port follows from the number in the node's name, so it stays the same when other
/// nodes are added or removed. A node whose name has no number gets the port of its `position`, counted from 0.
pub(crate) fn reserve_node_port(
    options: &ClusterOptions,
    id: &NodeId,
    position: usize,
) -> Result<(ReservedPort, SocketAddr), BootError> {
    let offset = node_number(id).map_or(position, |number| number.saturating_sub(1));
    let port = match options.port {
        0 => Some(0),
        first => u16::try_from(usize::from(first) + offset).ok(),
    };
    let address = SocketAddr::new(options.host, port.unwrap_or(0));
    let earlier = options.earlier_ports.get(id).copied();
    let reserved = reserve_preferring(address, earlier, id.as_str())?;
    let address = reserved.address().map_err(|source| BootError::Listen {
        address,
        node: id.to_string(),
        source,
    })?;
    Ok((reserved, address))
}

/// Returns 3 for `node-3`.
pub(crate) fn node_number(id: &NodeId) -> Option<usize> {
    id.as_str().strip_prefix("node-")?.parse().ok()
}

pub(crate) fn info(options: &ClusterOptions, nonce: u64) -> ClusterInfo {
    let mode = options.mode;
    let directory = options.data_dir.as_ref();
    ClusterInfo {
        program: env!("CARGO_PKG_VERSION").to_owned(),
        name: options.name.clone(),
        pid: std::process::id(),
        nonce: format!("{nonce:016x}"),
        started_at: timestamp(),
        mode: ModeInfo::of(mode),
        storage: directory.map_or("memory".to_owned(), |path| path.display().to_string()),
        heartbeat_ms: options.heartbeat.as_millis() as u64,
        election_timeout_ms: options.election_timeout.as_millis() as u64,
        course: options.log_requests,
        lang: options.lang.clone(),
        nodes: Vec::new(),
        options: None,
        replays: None,
        replaying: None,
    }
}
