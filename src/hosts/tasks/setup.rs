//! What a node needs to run, and the part of it that all nodes of a process share.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};

use tokio::net::TcpListener;

use crate::base::event::Event;
use crate::base::server::Connections;
use crate::base::types::{Config, NodeId};
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::observer::StepObserver;
use crate::hosts::tasks::pause::NodePause;
use crate::model::losses::acknowledged::AcknowledgedEntries;
use crate::model::recording::Recorder;
use crate::replica::disk::Disk;

/// Receives events; must not block.
pub(crate) type EventSink = Arc<dyn Fn(&NodeId, Event) + Send + Sync>;

/// The base URL of each node, such as `http://127.0.0.1:4002`. Shared, because each of a thousand nodes would otherwise
/// hold a thousand URLs, and because members are added and removed.
pub(crate) type PeerUrls = Arc<RwLock<BTreeMap<NodeId, String>>>;

/// The environment of a node. All nodes of a process share it, except `clock` and `pause`. Cheap to clone.
#[derive(Clone)]
pub struct NodeContext {
    /// The node's own clock.
    pub clock: Clock,
    /// Pauses this node only.
    pub pause: NodePause,
    pub events: EventSink,
    /// The entries that were acknowledged to clients, to detect lost writes.
    pub acknowledged: Arc<AcknowledgedEntries>,
    /// The network between nodes, and between clients and nodes, with its faults.
    pub net: Network,
    /// Limits the connections that all ports of this process accept together.
    pub connections: Connections,
    /// Decides who may use the ports.
    pub access: Arc<AccessControl>,
    /// The largest value a client may write, in bytes.
    pub max_value: usize,
    /// Whether the nodes report client requests as events, as the course chapter's programs log them.
    pub log_requests: bool,
    /// Sees every input and output of the nodes.
    pub observer: Option<StepObserver>,
    /// Records views of the nodes.
    pub recorder: Option<Recorder>,
}

pub struct NodeSetup {
    pub config: Config,
    pub peers: PeerUrls,
    /// Listening and non-blocking.
    pub listener: TcpListener,
    pub disk: Box<dyn Disk>,
    pub context: NodeContext,
}
