//! The ports and directories of an engine's nodes. Engines store each other's addresses, so a data directory keeps its
//! ports.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::base::text::format_count;
use crate::external::processes::own_program::further_port;
use crate::external::processes::programs::{check_reach, temporary_directory};
use crate::external::processes::recipe::CLIENT_PORT;
use crate::external::processes::template::{NodePorts, PortPair};
use crate::external::processes::{EngineSpec, password, stored_range};
use crate::hosts::cluster::boot::{random_seed, reserve_port};
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::cluster::{BootError, ClusterOptions, StartError};
use crate::model::wire::programs::Networking;
use crate::os::desktop_files;
use crate::os::process::{Guardian, User};

/// Marks a data directory as made by this program for an engine.
const MANIFEST: &str = "engine.json";
/// Below the ports of outgoing connections, one of which could otherwise take the port of a dead process.
const PORTS: RangeInclusive<u16> = 20_000..=31_999;
const OTHER_DIRECTORY: &str = "nothing was changed; choose another --data-dir";
const OTHER_SIZE: &str = "nothing was changed; leave --nodes out, or choose another --data-dir; to move the keys, use `cluster export FILE`, and `cluster import FILE` in a new cluster";

/// In a shared network, each pair of nodes takes ports of the machine.
pub(crate) fn most_nodes(is_private: bool) -> usize {
    if is_private { 100 } else { 25 }
}

#[derive(Serialize, Deserialize)]
struct Manifest {
    engine: String,
    nodes: Vec<NodePorts>,
    #[serde(default)]
    network: Networking,
}

pub(super) struct Layout {
    pub(super) root: PathBuf,
    pub(super) nodes: Vec<NodePorts>,
    pub(super) password: Option<String>,
    /// A process must bind its private port itself. Other clusters skip a port whose UDP twin is taken.
    claims: Vec<UdpSocket>,
    /// The range that the user has named for the ports of a new data directory.
    preferred_ports: Option<RangeInclusive<u16>>,
    /// Stands for the services that do not run.
    pub(super) closed_port: u16,
    _closed: Option<ReservedPort>,
    _lock: File,
}

/// The front ports of one node by their names.
pub(super) type ReservedFronts = BTreeMap<String, ReservedPort>;

pub(crate) fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Returns the name of the port through which the node at `from` reaches a user's program.
pub(super) fn link_port(from: usize) -> String {
    format!("from-{}", from + 1)
}

/// Whether a program can bind `port` even without `SO_REUSEADDR`.
pub(super) fn is_unused(port: u16) -> bool {
    tokio::net::TcpSocket::new_v4().is_ok_and(|socket| socket.bind(loopback(port)).is_ok())
}

/// Returns an unused port, and the UDP socket that keeps other clusters away from it.
pub(crate) fn claim_port() -> Result<(u16, ReservedPort, UdpSocket), StartError> {
    claim_port_in(&PORTS)
}

fn claim_port_in(
    ports: &RangeInclusive<u16>,
) -> Result<(u16, ReservedPort, UdpSocket), StartError> {
    let start = random_seed()? as usize % ports.len();
    for port in ports.clone().cycle().skip(start).take(ports.len()) {
        if let Ok(claim) = UdpSocket::bind(loopback(port))
            && is_unused(port)
            && let Ok(reserved) = ReservedPort::new(loopback(port))
        {
            return Ok((port, reserved, claim));
        }
    }
    let message = format!(
        "no port from {} to {} can be opened",
        ports.start(),
        ports.end()
    );
    Err(StartError::failed(
        ErrorCode::PortTaken,
        message,
        "stop other clusters (cluster ls), or raise ulimit -n",
    ))
}

/// Returns the port for the clients of a node; `None` for any free one.
fn client_port(spec: &EngineSpec, first_port: u16, position: usize) -> Option<u16> {
    match spec.listed_nodes() {
        _ if first_port == 0 => None,
        Some(nodes)
            if nodes
                .iter()
                .chain(&spec.beside)
                .any(|node| node.published_port.is_some()) =>
        {
            nodes[position].published_port
        }
        // No client expects such a service at a fixed port, and another project may need that port.
        Some(nodes)
            if spec.only_runs()
                && !nodes[position].settings.may_have_status
                && !spec.has_routes() =>
        {
            None
        }
        _ => first_port.checked_add(position as u16),
    }
}

/// Keeps [`claim_port_in`] from choosing a port that the clients of a later node need.
fn claim_client_ports(spec: &EngineSpec, first_port: u16, count: usize) -> Vec<UdpSocket> {
    let ports = (0..count).filter_map(|position| client_port(spec, first_port, position));
    let claims = ports.filter_map(|port| UdpSocket::bind(loopback(port)).ok());
    claims.collect()
}

fn is_published(spec: &EngineSpec, position: usize) -> bool {
    let nodes = spec.listed_nodes();
    nodes.is_some_and(|nodes| nodes[position].published_port.is_some())
}

/// Whether the user has asked for no port for this node. Under Docker, no other project could keep it from starting.
fn may_move(spec: &EngineSpec, position: usize) -> bool {
    spec.only_runs() && !is_published(spec, position)
}

fn reserve_client_port(
    spec: &EngineSpec,
    position: usize,
    port: u16,
) -> Result<ReservedPort, StartError> {
    let reserved = reserve_port(loopback(port), &spec.name_for_user(position));

    // `cluster compose` has no flag that chooses other ports.
    let is_fixed = spec.only_runs() && is_published(spec, position);
    reserved.map_err(|error| match error {
        BootError::PortTaken { .. } if is_fixed => StartError::failed(
            ErrorCode::PortTaken,
            error.to_string(),
            explain_published_port(port),
        ),
        BootError::Listen { .. } if is_fixed => StartError::failed(
            ErrorCode::CannotListen,
            error.to_string(),
            explain_published_port(port),
        ),
        error => error.into(),
    })
}

/// Fails if a node could not get its published port, even after `freed` have become free.
pub(crate) fn check_published_ports(spec: &EngineSpec, freed: &[u16]) -> Result<(), StartError> {
    for (position, node) in spec.listed_nodes().unwrap_or_default().iter().enumerate() {
        if let Some(port) = node.published_port.filter(|port| !freed.contains(port)) {
            reserve_client_port(spec, position, port)?;
        }
    }
    Ok(())
}

/// Says what to do if we cannot listen on a port that a Compose file publishes.
pub(super) fn explain_published_port(port: u16) -> String {
    let is_forbidden = ReservedPort::new(loopback(port))
        .is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied);

    if is_forbidden {
        let other = 8000 + u32::from(port);
        return format!(
            "only root may open a port below 1024, and Docker runs as root; in `ports`, write {other} in place of {port} before the colon"
        );
    }
    "stop the program that has that port (see: cluster ls); or in `ports`, write another number before the colon".to_owned()
}

/// Returns the engine whose data is in `directory`, and the number of its nodes.
pub(crate) fn stored_engine(directory: &Path) -> Option<(String, usize)> {
    let manifest = read_manifest(directory).ok()?;
    Some((manifest.engine, manifest.nodes.len()))
}

pub(crate) fn stored_network(directory: &Path) -> Option<Networking> {
    Some(read_manifest(directory).ok()?.network)
}

/// Lets the next cluster in `directory` have any number of nodes.
pub(crate) fn forget_ports(directory: &Path) -> io::Result<()> {
    let manifest = Manifest {
        nodes: Vec::new(),
        ..read_manifest(directory)?
    };
    fs::write(directory.join(MANIFEST), serde_json::to_vec(&manifest)?)
}

/// Makes `directory` a data directory of `spec`, whose first start chooses the ports.
pub(crate) fn mark_as_own(directory: &Path, spec: &EngineSpec) -> io::Result<()> {
    let manifest = Manifest {
        engine: spec.recipe.name.clone(),
        nodes: Vec::new(),
        network: spec.network().unwrap_or_default(),
    };
    fs::write(directory.join(MANIFEST), serde_json::to_vec(&manifest)?)
}

fn read_manifest(directory: &Path) -> io::Result<Manifest> {
    Ok(serde_json::from_slice(&fs::read(
        directory.join(MANIFEST),
    )?)?)
}

impl Layout {
    pub(super) fn create(
        spec: &EngineSpec,
        options: &ClusterOptions,
        guardian: &Guardian,
        user: Option<User>,
    ) -> Result<(Layout, Vec<ReservedFronts>), StartError> {
        let wanted = spec.listed_nodes().map(<[_]>::len).or(options.nodes);
        let most = most_nodes(spec.is_private());
        if wanted.is_some_and(|nodes| nodes > most) {
            let message = format!("a cluster of processes has at most {most} nodes");
            return Err(StartError::invalid(message, "choose fewer --nodes"));
        }
        if let Some(nodes) = spec
            .recipe
            .nodes
            .filter(|nodes| wanted.is_some_and(|wanted| wanted != *nodes))
        {
            let message = format!(
                "{} has exactly {}",
                spec.recipe.name,
                format_count(nodes, "node", "nodes")
            );
            return Err(StartError::invalid(
                message,
                "leave out --nodes, or choose another engine: cluster engines",
            ));
        }
        let root = match &options.data_dir {
            Some(path) => fs::create_dir_all(path)
                .and_then(|()| path.canonicalize())
                .map_err(unusable(path))?,
            None => temporary_directory(guardian, user).map_err(unusable(&std::env::temp_dir()))?,
        };
        check_reach(&root, user)?;
        let mut layout = Layout {
            _lock: lock(&root)?,
            nodes: stored_ports(&root, spec, wanted)?,
            password: None,
            claims: Vec::new(),
            preferred_ports: None,
            closed_port: 0,
            _closed: None,
            root,
        };
        if !layout.nodes.is_empty() {
            // Only clients use a published port, and the Compose file may have changed it.
            for (ports, node) in layout
                .nodes
                .iter_mut()
                .zip(spec.listed_nodes().unwrap_or_default())
            {
                if let (Some(pair), Some(port)) = (ports.get_mut(CLIENT_PORT), node.published_port)
                {
                    pair.front = port;
                }
            }
            let mut fronts = layout.reserve_stored(spec, options.port)?;
            layout.add_ports_of_containers(spec, &mut fronts)?;
            layout.add_password(spec)?;
            return Ok((layout, fronts));
        }

        if options.data_dir.is_some() {
            layout.preferred_ports = stored_range::read()?;
        }

        let count = wanted.unwrap_or(spec.default_nodes());
        let _client_claims = claim_client_ports(spec, options.port, count);
        let fronts = (0..count).map(|_| layout.add_node(spec, options.port, count));
        let mut fronts: Vec<_> = fronts.collect::<Result<_, _>>()?;
        layout.add_ports_of_containers(spec, &mut fronts)?;
        let manifest = Manifest {
            engine: spec.recipe.name.clone(),
            nodes: layout.nodes.clone(),
            network: spec.network().unwrap_or_default(),
        };
        let manifest = serde_json::to_vec_pretty(&manifest).expect("names and numbers are JSON");
        fs::write(layout.root.join(MANIFEST), manifest).map_err(unusable(&layout.root))?;
        layout.add_password(spec)?;
        Ok((layout, fronts))
    }

    /// This must follow the manifest, without which a directory with files counts as someone else's.
    fn add_password(&mut self, spec: &EngineSpec) -> Result<(), StartError> {
        if spec.own_programs.is_none() {
            let password = password::of_directory(&self.root, spec.uses_password());
            self.password = password.map_err(unusable(&self.root))?;
        }
        Ok(())
    }

    fn add_node(
        &mut self,
        spec: &EngineSpec,
        first_port: u16,
        count: usize,
    ) -> Result<ReservedFronts, StartError> {
        let position = self.nodes.len();
        let (mut ports, mut fronts) = (NodePorts::new(), ReservedFronts::new());
        for name in spec.recipe.ports() {
            let (front, reserved) = if name == CLIENT_PORT
                && let Some(port) = client_port(spec, first_port, position)
            {
                self.open_client_port(spec, position, port)?
            } else {
                self.claim_port()?
            };
            let (private, _) = self.claim_port()?;
            ports.insert(name.clone(), PortPair { private, front });
            fronts.insert(name.clone(), reserved);
        }
        let has_front = |from| from != position || spec.has_shared_front(position);
        let has_links = spec.own_programs.is_some() && !spec.is_private();
        for from in (0..count).filter(|from| has_links && has_front(*from)) {
            let (front, reserved) = self.claim_port()?;
            ports.insert(
                link_port(from),
                PortPair {
                    front,
                    ..ports[CLIENT_PORT]
                },
            );
            fronts.insert(link_port(from), reserved);
        }
        self.nodes.push(ports);
        Ok(fronts)
    }

    /// Returns `wanted`, or any free port if the node can do without that one and it is taken.
    fn open_client_port(
        &mut self,
        spec: &EngineSpec,
        position: usize,
        wanted: u16,
    ) -> Result<(u16, ReservedPort), StartError> {
        match reserve_client_port(spec, position, wanted) {
            Err(_) if may_move(spec, position) => self.claim_port(),
            reserved => Ok((wanted, reserved?)),
        }
    }

    /// Adds the closed port, and the further ports that a stored layout lacks.
    fn add_ports_of_containers(
        &mut self,
        spec: &EngineSpec,
        fronts: &mut [ReservedFronts],
    ) -> Result<(), StartError> {
        if spec.listed_nodes().is_none() {
            return Ok(());
        }
        let nodes = spec.rewritten_nodes();
        let (port, reserved) = self.claim_port()?;
        (self.closed_port, self._closed) = (port, reserved.keep_if_refusing());
        for (position, node) in nodes.iter().enumerate() {
            for &port in node.further_ports.keys() {
                let name = |from| further_port(&nodes, from, position, port);
                let private = match self.nodes[position].get(&name(position)) {
                    Some(stored) => stored.private,
                    None => self.claim_port()?.0,
                };
                for name in (0..nodes.len()).map(name) {
                    if !self.nodes[position].contains_key(&name) {
                        let (front, reserved) = self.claim_port()?;
                        self.nodes[position].insert(name.clone(), PortPair { private, front });
                        fronts[position].insert(name, reserved);
                    }
                }
            }
        }
        Ok(())
    }

    fn claim_port(&mut self) -> Result<(u16, ReservedPort), StartError> {
        let (port, reserved, claim) = match &self.preferred_ports {
            Some(ports) => claim_port_in(ports).or_else(|_| claim_port())?,
            None => claim_port()?,
        };
        self.claims.push(claim);
        Ok((port, reserved))
    }

    fn reserve_stored(
        &mut self,
        spec: &EngineSpec,
        first_port: u16,
    ) -> Result<Vec<ReservedFronts>, StartError> {
        let mut all = Vec::new();
        for (position, ports) in self.nodes.clone().iter().enumerate() {
            let reserve = |port| {
                reserve_port(loopback(port), spec.id(position).as_str()).map_err(|error| {
                    let hint = "the nodes in this --data-dir know each other by their ports: \
                        free that port";
                    StartError::failed(ErrorCode::PortTaken, error.to_string(), hint)
                })
            };
            let mut fronts = ReservedFronts::new();
            for (name, pair) in ports {
                let mut pair = *pair;
                let trial = reserve(pair.private).map(drop);
                let claim = UdpSocket::bind(loopback(pair.private));
                let is_taken = trial.is_err() || claim.is_err();

                // In private networks, no node knows a port of the machine.
                if is_taken && spec.is_private() {
                    pair.private = self.claim_port()?.0;
                } else {
                    trial?;
                    self.claims.extend(claim);
                }

                let front = if name == CLIENT_PORT && is_published(spec, position) {
                    reserve_client_port(spec, position, pair.front)?
                } else if name == CLIENT_PORT && may_move(spec, position) {
                    let wanted = client_port(spec, first_port, position).unwrap_or(pair.front);
                    let (front, reserved) = self.open_client_port(spec, position, wanted)?;
                    pair.front = front;
                    reserved
                } else {
                    reserve(pair.front)?
                };

                self.nodes[position].insert(name.clone(), pair);
                fronts.insert(name.clone(), front);
            }
            all.push(fronts);
        }
        Ok(all)
    }
}

fn unusable(path: &Path) -> impl Fn(io::Error) -> StartError {
    move |error| {
        let message = format!("cannot use {}: {error}", quote_path(path));
        StartError::failed(
            ErrorCode::Disk,
            message,
            "check that you may write there, and that the disk has free space",
        )
    }
}

fn lock(root: &Path) -> Result<File, StartError> {
    let file = File::open(root).map_err(unusable(root))?;
    let in_use = |_| {
        StartError::failed(
            ErrorCode::InUse,
            format!("another cluster uses {}", quote_path(root)),
            OTHER_DIRECTORY,
        )
    };
    file.try_lock().map_err(in_use)?;
    Ok(file)
}

/// Returns no ports for an empty directory. Refuses one that holds other files, which `--wipe` could remove.
fn stored_ports(
    root: &Path,
    spec: &EngineSpec,
    wanted: Option<usize>,
) -> Result<Vec<NodePorts>, StartError> {
    let refuse = |code, why: String| {
        StartError::failed(code, format!("{} {why}", quote_path(root)), OTHER_DIRECTORY)
    };
    let names = desktop_files::other_names(root).map_err(unusable(root))?;
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let Manifest {
        engine,
        nodes,
        network,
    } = read_manifest(root).map_err(|error| {
        refuse(
            ErrorCode::ForeignDisk,
            format!(
                "is not empty, and cluster did not make it for an engine ({MANIFEST}: {error})"
            ),
        )
    })?;
    let recipe = &spec.recipe;
    let has_ports = |ports: &NodePorts| recipe.ports().all(|name| ports.contains_key(name));
    if engine != recipe.name || !nodes.iter().all(has_ports) {
        return Err(refuse(
            ErrorCode::ForeignDisk,
            format!("holds the data of another recipe, called {engine}"),
        ));
    }
    // The nodes may have stored each other's addresses.
    if network != spec.network().unwrap_or_default() {
        let why = format!(
            "holds the data of nodes that need --network {}",
            network.name()
        );
        return Err(refuse(ErrorCode::OtherNetwork, why));
    }
    match wanted {
        Some(wanted) if wanted != nodes.len() && !nodes.is_empty() => {
            let stored = format_count(nodes.len(), "node", "nodes");
            let message = format!(
                "{} holds the data of {stored}, not of {wanted}",
                quote_path(root)
            );
            Err(StartError::failed(
                ErrorCode::OtherMembers,
                message,
                OTHER_SIZE,
            ))
        }
        _ => Ok(nodes),
    }
}
