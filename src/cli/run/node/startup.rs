//! Turns the flags of `node` into the tasks of one node. It finds the peers, takes the port, and then opens the disk.

use std::net::SocketAddr;
use std::sync::{Arc, RwLock};

use tokio::net::TcpListener;

use super::peer_list::PeerList;
use super::{Node, unreadable};
use crate::base::event::Event;
use crate::base::rng::Rng;
use crate::base::server::Connections;
use crate::base::types::{Config, DiskId, Election, Members, Mode, NodeId};
use crate::cli::shared::up_args::{warn_about_descriptors, warn_about_network};
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out};
use crate::hosts::cluster::access::{AccessControl, AccessRules};
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::events::EventLog;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::{BootError, boot, descriptors};
use crate::hosts::tasks::pause::NodePause;
use crate::hosts::tasks::{NodeContext, NodeSetup, RunningNode, node_task};
use crate::replica::disk::Disk;
use crate::replica::protocol::{DurableState, WalOp};

/// A node that listens, and waits for [`RunningNode::start`].
pub(super) struct Started {
    pub(super) running: RunningNode,
    pub(super) events: Arc<EventLog>,
    pub(super) address: SocketAddr,
    pub(super) members: Arc<Members>,
    pub(super) is_recovering: bool,
    /// Nothing shows that the node ever had a disk, even if it is recovering.
    pub(super) may_be_new: bool,
}

pub(super) async fn start(node: &Node, global: &GlobalArgs) -> Result<Started, CliError> {
    check_name(&node.id)?;
    let named_peers = node.named_peers()?;
    if let Some(typed) = &node.data_dir {
        kept_data::hand_over(typed)?;
    }
    warn_about_network(global, node.host);

    let wanted_address = SocketAddr::new(node.host, node.port);
    let peer_list = PeerList::resolve(node.id.clone(), wanted_address, &named_peers).await?;
    let peers = peer_list.others()?;
    if let Some(warning) = peer_list.host_warning() {
        out::note(global, &warning);
    }

    let config = timed_config(node, peers.keys().cloned())?;
    let connections = reserve_connections(node, global, peers.len() + 1)?;
    let reserved = boot::reserve_port(wanted_address, node.id.as_str())?;
    let address = reserved.address().map_err(cannot_listen)?;

    let mut rng = Rng::new(boot::random_seed()?);
    let events = Arc::new(EventLog::default());
    let last_mode = node.last_mode()?;
    let config = node.rules.apply(config, last_mode)?;
    report_mode(node, global, &config, last_mode, &events);

    let mut disk = node.disk(&config, &peer_list, DiskId(rng.id()))?;
    let mut recovered = disk.recover().map_err(unreadable)?;
    if node.lost_disk && !recovered.recovering && !peers.is_empty() {
        mark_as_lost(disk.as_mut(), &mut recovered)?;
        events.add(Some(node.id.clone()), Event::Wiped);
    }

    let members = config.members.clone();
    let is_recovering = recovered.recovering;
    let may_be_new = config.mode.election != Election::Raft && !node.lost_disk;

    let listener = reserved.listen().and_then(TcpListener::from_std);
    let setup = NodeSetup {
        config,
        peers: Arc::new(RwLock::new(peers)),
        listener: listener.map_err(cannot_listen)?,
        disk,
        context: context(node, &peer_list, events.clone(), connections),
    };
    Ok(Started {
        running: node_task::start(setup, recovered, rng.draw(), None, Vec::new()),
        events,
        address,
        members,
        is_recovering,
        may_be_new,
    })
}

fn check_name(id: &NodeId) -> Result<(), CliError> {
    let name = id.as_str();
    if name.contains('/') || name.starts_with('.') {
        let message =
            format!("a node cannot be called {name:?}: its name is also the name of a directory");
        return Err(CliError::usage(message).hint("choose a name such as node-1"));
    }
    Ok(())
}

/// Returns a configuration with the members and the timers. The mode comes later, because it may depend on the disk.
fn timed_config(node: &Node, peers: impl Iterator<Item = NodeId>) -> Result<Config, CliError> {
    let members: Vec<NodeId> = peers.chain([node.id.clone()]).collect();
    let (heartbeat, election_timeout) = node.timing.resolve(members.len())?;

    Ok(Config {
        heartbeat,
        election_timeout,
        ..Config::new(node.id.clone(), members)
    })
}

fn reserve_connections(
    node: &Node,
    global: &GlobalArgs,
    member_count: usize,
) -> Result<Connections, CliError> {
    let client_limit = descriptors::reserve(member_count, node.data_dir.is_some());
    let client_limit = client_limit.map_err(BootError::from)?;

    warn_about_descriptors(global, client_limit);
    Ok(Connections::new(client_limit.connections))
}

fn cannot_listen(error: std::io::Error) -> CliError {
    CliError::system("cannot listen", &error)
}

/// Tells the log of events the mode. Warns if the mode has changed, or if the node cannot keep its guarantees.
fn report_mode(
    node: &Node,
    global: &GlobalArgs,
    config: &Config,
    last_mode: Option<Mode>,
    events: &EventLog,
) {
    let member_count = config.members.iter().count();
    let acknowledged = events.acknowledged();
    acknowledged.set_mode(config.mode, last_mode, member_count);

    if let Some(was) = last_mode.filter(|was| *was != config.mode) {
        let event = Event::OtherMode {
            was: was.to_string(),
            is: config.mode.to_string(),
        };
        events.add(Some(node.id.clone()), event);
    }

    if node.data_dir.is_none() && config.mode.is_linearizable() {
        let note = "note: without --data-dir this node forgets its votes when it stops; if you start it again, raft's guarantees may not hold";
        out::note(global, note);
    }
}

/// An old copy has forgotten votes and entries, as an empty disk has. The mark must outlast this process.
fn mark_as_lost(disk: &mut dyn Disk, recovered: &mut DurableState) -> Result<(), CliError> {
    disk.write(&[WalOp::Recovering(true)]).map_err(unreadable)?;
    recovered.recovering = true;
    Ok(())
}

fn context(
    node: &Node,
    peers: &PeerList,
    events: Arc<EventLog>,
    connections: Connections,
) -> NodeContext {
    // In a container, this is the name of its service.
    let mut own_names = peers.hosts();
    own_names.extend(std::env::var("HOSTNAME"));

    let rules = AccessRules {
        own_names,
        ..node.access.rules()
    };

    NodeContext {
        access: Arc::new(AccessControl::new(rules, node.host)),
        clock: Clock::start(),
        acknowledged: events.acknowledged(),
        events: Arc::new(move |id, event| events.add(Some(id.clone()), event)),
        pause: NodePause::default(),
        net: Network::default(),
        connections,
        max_value: node.max_value,
        log_requests: node.timing.course,
        observer: None,
        recorder: None,
    }
}
