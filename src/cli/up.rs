//! `up`: runs a cluster in this process, with a control server and a state file, and prints its events.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::base::event::Event;
use crate::base::shell::quote_path;
use crate::base::task;
use crate::base::types::Mode;
use crate::cli::args::{GlobalArgs, Timing, bytes, recording_size};
use crate::cli::command_line::CommandLine;
use crate::cli::error::CliError;
use crate::cli::launch::{Launch, start_error};
use crate::cli::mode_args::ProtocolArgs;
use crate::cli::out;
use crate::cli::own_program::OwnProgram;
use crate::cli::server_args::ServerArgs;
use crate::cli::shutdown_signal::ShutdownSignal;
use crate::cli::site_args::SiteArgs;
use crate::front::control;
use crate::front::views::lines::{EventFormatter, event_line};
use crate::front::views::table::describe_sites;
use crate::hosts::cluster::boot::{self, random_seed};
use crate::hosts::cluster::descriptors::{self, ClientLimit};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::{BootError, ClusterOptions};
use crate::hosts::engines::{EngineSpec, Servers};
use crate::hosts::registry::{self, RegistryError, StateFile, StateFileLock, UnsafeReason};
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::recording::Recorder;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::store::StoreInfo;
use crate::replica::disk::DiskError;

/// Environment variable that `up --detach` sets for the background process: the name of its log file.
pub(super) const DETACHED: &str = "CLUSTER_DETACHED";

pub(super) const CLIENTS_REACH: &str = "clients of the proxy reach this server";

pub(super) const USE_PROXY: &str = "put the host and the port of the proxy into your own URL";

const DEFAULT_PORT: u16 = 4001;

/// The options that have no effect on other programs.
const BUILT_IN_ONLY: [&str; 14] = [
    "record_inputs",
    "host",
    "election",
    "replication",
    "raft",
    "fixed_timeout",
    "no_pre_vote",
    "no_check_quorum",
    "write_timeout",
    "snapshot_every",
    "heartbeat",
    "election_timeout",
    "course",
    "max_value",
];

/// Start a cluster of N nodes in this process
///
/// Each node listens on its own port. The command prints the addresses and what to type next. Ctrl-C stops the cluster.
/// Without --data-dir, the data is in memory and is lost then.
///
/// With a COMMAND after --, the cluster runs on free ports under a unique name, and ends with that command. The command
/// gets CLUSTER_URLS, CLUSTER_NAME, CLUSTER_CONTROL_URL and CLUSTER_TOKEN, and its exit code is passed on. Its
/// descendants end with it if it fails or gets a signal.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster up --nodes 3
  cluster up --raft --nodes 5          linearizable: raft elections, writes on a majority
  cluster up --nodes 5 --port 4201 --control-port 4200 --cluster second
  cluster up --raft --data-dir data    data on disk: the same command continues with it
  cluster up --nodes 4 --leaders 2     two sites, each with a leader that accepts writes
  cluster up --course --lang fr        the course chapter's timing and log lines
  cluster up --engine etcd             real etcd processes, from PATH
  cluster up --exec 'python3 node.py'  your own program as each node
  cluster up --compose compose.yml     the services of a Compose file, without Docker
  cluster up --env DATABASE_URL        a proxy in front of your server, for faults by hand
  cluster up --raft -- pytest tests/   for the length of a command, on free ports
  cluster up --detach                  in the background; stop it with: cluster down")]
#[command(mut_arg("exec", |arg| arg.conflicts_with_all(BUILT_IN_ONLY)))]
#[command(mut_arg("compose", |arg| arg.conflicts_with_all(BUILT_IN_ONLY).conflicts_with("nodes")))]
#[command(mut_arg("urls", |arg| arg.conflicts_with_all(BUILT_IN_ONLY).conflicts_with_all(["engine", "exec", "compose"])))]
#[command(mut_arg("variables", |arg| arg.conflicts_with_all(BUILT_IN_ONLY)))]
pub(super) struct Up {
    /// Number of nodes, 1 to 1000 [default: the nodes found in --data-dir, or 3]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(super) nodes: Option<u16>,
    /// Store the data in this directory [default: in memory]
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    pub(super) data_dir: Option<PathBuf>,
    /// Port of the first node; the other nodes take the next ports (0: any free ports) [default: 4001]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Port of the control server, which the other commands use (0: any free port)
    #[arg(long, value_name = "PORT", default_value_t = 4000)]
    control_port: u16,
    /// Address that the nodes listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1", value_parser = host)]
    host: IpAddr,
    /// Address that the control server listens on [default: --host if that is a loopback address, otherwise 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", value_parser = host)]
    control_host: Option<IpAddr>,
    /// Run another store as processes: etcd, redis, valkey, postgres, patroni, or a recipe FILE.toml (see: cluster engines)
    #[arg(long, value_name = "NAME|FILE", conflicts_with_all = BUILT_IN_ONLY)]
    pub(super) engine: Option<String>,
    #[command(flatten)]
    pub(super) program: OwnProgram,
    #[command(flatten)]
    servers: ServerArgs,
    /// Pass a setting to the engine; PROCESS.NAME=VALUE goes to another process than its first
    #[arg(long = "set", value_name = "NAME=VALUE", requires = "engine")]
    pub(super) settings: Vec<String>,
    #[command(flatten)]
    rules: ProtocolArgs,
    #[command(flatten)]
    sites: SiteArgs,
    #[command(flatten)]
    timing: Timing,
    /// Largest value that a client may write
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = bytes)]
    max_value: usize,
    /// How much of the recent past to keep (0: nothing); `cluster status` says how far back it reaches
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = recording_size)]
    record: usize,
    /// Also keep every input of every node in the recording, which makes writes slower (built-in store, one leader)
    #[arg(long)]
    record_inputs: bool,
    /// Run the cluster in the background, and return once it has a leader
    #[arg(long)]
    pub(super) detach: bool,
    /// When the command ends, write the page of the cluster to this file
    #[arg(long, value_name = "FILE", requires = "command", value_hint = clap::ValueHint::FilePath)]
    pub(super) html: Option<PathBuf>,
    /// Run this command with its arguments, and end the cluster with it
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["detach", "control_port", "control_host"])]
    pub(super) command: Vec<OsString>,
}

/// Parses an IP address, or `localhost`.
pub(super) fn host(text: &str) -> Result<IpAddr, String> {
    match text {
        "localhost" => Ok(IpAddr::from([127, 0, 0, 1])),
        _ => text
            .parse()
            .map_err(|_| "write an IP address, such as 127.0.0.1".to_owned()),
    }
}

impl Up {
    fn port(&self) -> u16 {
        self.port.unwrap_or(if self.command.is_empty() {
            DEFAULT_PORT
        } else {
            0
        })
    }

    /// Returns the number of nodes, and the mode in which their disks were last used.
    fn nodes_and_last_mode(&self) -> (usize, Option<Mode>) {
        let found = self.data_dir.as_deref().map(ClusterLayout::from_disk);
        // An unreadable directory is reported when the nodes open it.
        let found = found.and_then(|found| found.ok().flatten());
        let mode = found.as_ref().and_then(|found| found.mode);
        let count = match (self.nodes, &found) {
            (Some(nodes), _) => nodes.into(),
            (None, Some(found)) => found.nodes.len(),
            (None, None) => 3,
        };
        (count, mode)
    }

    pub(super) fn launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let engine = self
            .engine
            .as_ref()
            .map(|engine| EngineSpec::load(engine, &self.settings));
        let engine = engine.transpose().map_err(start_error)?;
        let engine = engine.or(self.program.spec(self.port() == DEFAULT_PORT, global)?);
        let servers = self.servers(engine.is_some())?;
        let sites = match engine.is_some() || servers.is_some() {
            true => None,
            false => self
                .sites
                .topology(self.nodes, self.data_dir.as_deref(), &self.rules)?,
        };
        if self.record_inputs && (sites.is_some() || self.record == 0) {
            let what = "--record-inputs needs a cluster with one leader, and a --record above 0";
            return Err(CliError::usage(what).hint("leave out --record-inputs"));
        }
        Ok(Launch {
            options: self.options(global, sites.map(|sites| sites.nodes))?,
            engine,
            sites,
            servers,
            variables: self.servers.variables.clone(),
        })
    }

    fn servers(&self, has_engine: bool) -> Result<Option<Servers>, CliError> {
        let ServerArgs {
            urls,
            variables,
            remote,
        } = &self.servers;
        self.servers.check_variables()?;
        if has_engine || (urls.is_empty() && variables.is_empty()) {
            return match remote {
                true => Err(
                    CliError::usage("--remote is for a server that already runs")
                        .hint("leave it out, or give --server URL or --env NAME without an engine"),
                ),
                false => Ok(None),
            };
        }
        if self.nodes.is_some() || self.data_dir.is_some() {
            let message = "each server is one node, and keeps its own data";
            return Err(CliError::usage(message).hint("leave out --nodes and --data-dir"));
        }
        Servers::new(urls, variables, *remote)
            .map(Some)
            .map_err(start_error)
    }

    fn options(
        &self,
        global: &GlobalArgs,
        site_nodes: Option<usize>,
    ) -> Result<ClusterOptions, CliError> {
        let (count, last_mode) =
            site_nodes.map_or_else(|| self.nodes_and_last_mode(), |nodes| (nodes, None));
        let mode = self.rules.mode(last_mode);
        let (heartbeat, election_timeout) = self.timing.resolve(count)?;
        let nodes = count as u32;
        let last = u32::from(self.port()) + nodes - 1;
        if self.port() != 0 && last > 65535 {
            return Err(CliError::usage(format!(
                "{} nodes from port {} on need ports up to {last}, but the highest port is 65535",
                nodes,
                self.port()
            ))
            .hint(format!(
                "choose --port {} or lower, or --port 0 for any free ports",
                65536 - nodes
            )));
        }
        let control = u32::from(self.control_port);
        if self.command.is_empty()
            && self.port() != 0
            && control != 0
            && (self.port().into()..=last).contains(&control)
        {
            return Err(CliError::usage(format!(
                "port {control} is needed by a node, so the control server cannot use it"
            ))
            .hint("choose another --control-port"));
        }
        Ok(ClusterOptions {
            name: global
                .cluster
                .clone()
                .unwrap_or_default()
                .as_str()
                .to_owned(),
            nodes: self.nodes.map(usize::from),
            data_dir: self.data_dir.clone(),
            mode,
            raft: self.rules.raft_options(mode)?,
            write_timeout: self.rules.write_timeout,
            snapshot_every: self.rules.snapshot_every(),
            host: self.host,
            port: self.port(),
            heartbeat,
            election_timeout,
            max_value: self.max_value,
            log_requests: self.timing.course,
            lang: self.timing.lang_name(),
            observer: None,
            recorder: None,
        })
    }

    /// Like [`Up::launch`], with the recording that `--record` asks for.
    pub(super) fn recorded_launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let (mut launch, lang) = (self.launch(global)?, self.timing.lang);
        if let Some(engine) = &mut launch.engine {
            engine.may_lack_status = !self.program.names_contract();
        }
        let words = move |event: &Event| event_line(lang, event);
        launch.options.recorder = (self.record > 0).then(|| match self.record_inputs {
            true => Recorder::with_inputs(self.record, words),
            false => Recorder::new(self.record, words),
        });
        Ok(launch)
    }

    /// The control server can kill nodes and destroy disks, so it listens on a network only if `--control-host` says
    /// so.
    fn control_host(&self) -> IpAddr {
        let loopback = match self.host.is_loopback() {
            true => self.host,
            false => Ipv4Addr::LOCALHOST.into(),
        };
        self.control_host.unwrap_or(loopback)
    }

    /// Warns if other machines can reach the nodes or the control server, or if clients get few connections.
    pub(super) fn warn(&self, global: &GlobalArgs) {
        let (nodes, _) = self.nodes_and_last_mode();
        // If the limit is too low for any clients, the boot fails and says so.
        if let Ok(limit) = descriptors::reserve(nodes, self.data_dir.is_some()) {
            warn_about_descriptors(global, limit);
        }
        warn_about_network(global, self.host);
        if !self.control_host().is_loopback() {
            let text = format!(
                "warning: the control server listens on {}: other machines can read its state. With \
                the token from the state file, which is sent unencrypted, they can also change it",
                listening_on(self.control_host())
            );
            out::note(global, &text);
        }
    }

    /// Replaces the default ports by any free ones.
    pub(super) fn on_free_ports(self) -> Up {
        Up {
            port: self.port.or(Some(0)),
            control_port: 0,
            ..self
        }
    }
}

/// Says that clients get fewer connections because the process may open few files.
pub(super) fn warn_about_descriptors(global: &GlobalArgs, limit: ClientLimit) {
    if let Some(allowed) = limit.reduced_by {
        let text = format!(
            "note: this process may open only {allowed} files, so clients get {} connections; for more: ulimit -n 4096",
            limit.connections
        );
        out::note(global, &text);
    }
}

/// Returns `host` in words. If it stands for all addresses, names the one that other machines probably reach.
fn listening_on(host: IpAddr) -> String {
    match network_address(host) {
        Some(address) => format!("{host}, which other machines reach as {address}"),
        None => host.to_string(),
    }
}

/// Returns this machine's address in the network if `host` stands for all addresses.
fn network_address(host: IpAddr) -> Option<IpAddr> {
    // An address for documentation (RFC 5737 and 3849). Nothing is sent to it: to connect a UDP socket only chooses the
    // route.
    let elsewhere: IpAddr = match host {
        IpAddr::V4(_) => Ipv4Addr::new(192, 0, 2, 1).into(),
        IpAddr::V6(_) => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
    };
    let socket = UdpSocket::bind((host, 0)).ok()?;
    socket.connect((elsewhere, 9)).ok()?;
    let address = socket.local_addr().ok()?.ip();
    host.is_unspecified().then_some(address)
}

/// Warns if other machines can reach nodes that listen on `host`.
pub(super) fn warn_about_network(global: &GlobalArgs, host: IpAddr) {
    if !host.is_loopback() {
        let text = format!(
            "warning: the nodes listen on {}: every machine that reaches their ports can read and write \
            all keys, and can replace all data through /internal. Do this only in a network that you trust",
            listening_on(host)
        );
        out::note(global, &text);
    }
}

pub(super) async fn run(up: &Up, global: &GlobalArgs) -> Result<(), CliError> {
    let shutdown = ShutdownSignal::new()?;
    up.warn(global);
    let launch = up.recorded_launch(global)?;
    launch.announce_servers(CLIENTS_REACH);
    let address = SocketAddr::new(up.control_host(), up.control_port);
    let lines = EventFormatter::new(up.timing.lang, up.timing.course);
    serve(global, address, lines, shutdown, Box::pin(launch.boot())).await
}

/// Boots a host, and serves it at `address` under the cluster's name until it is to stop.
pub(super) async fn serve(
    global: &GlobalArgs,
    address: SocketAddr,
    mut lines: EventFormatter,
    mut shutdown: ShutdownSignal,
    host: LocalBoxFuture<'_, Result<Arc<dyn NodeHost>, CliError>>,
) -> Result<(), CliError> {
    if shutdown.is_received() {
        return Ok(());
    }
    let name_lock = registry::claim_name(&global.cluster.clone().unwrap_or_default())
        .map_err(registry_error)?;
    let boot = async {
        // All ports are bound before a node starts, so that a taken port leaves nothing behind.
        let control = boot::reserve_port(address, "the control server").map_err(boot_error)?;
        let cluster = host.await?;
        let listener = control.listen().and_then(tokio::net::TcpListener::from_std);
        let listener = listener.map_err(|error| CliError::system("cannot serve", &error))?;
        Ok::<_, CliError>((cluster, listener))
    };
    let (cluster, listener) = tokio::select! {
        booted = boot => booted?,
        () = shutdown.wait() => return Ok(()),
    };
    let (down, stop) = (CancellationToken::new(), CancellationToken::new());
    let log = std::env::var(DETACHED)
        .ok()
        .map(|log| name_lock.adopt_log(&log));
    let state = StateFile {
        log: log.transpose().map_err(registry_error)?,
        ..state_file(&*cluster, &listener)?
    };
    let name_lock = Arc::new(name_lock);
    let engine = cluster.store().map(|store| store.engine);
    name_lock
        .publish_with(&state, engine)
        .map_err(registry_error)?;
    let access = control::Access {
        token: state.token.clone(),
        members_changed: republish(&cluster, &name_lock, &state),
    };
    let server = control::serve_host(
        cluster.clone(),
        listener,
        access,
        down.clone(),
        stop.clone(),
    );
    let server = task::spawn(server);
    let shown = print_events(&mut lines, global, &cluster, &state, &down, &mut shutdown).await;
    shutdown.exit_on_next_signal();
    cluster.stop().await;
    let last = match &shown {
        Ok(seq) => print_from(*seq, &mut lines, global, &*cluster, &state).map(drop),
        Err(_) => Ok(()),
    };
    stop.cancel();
    // The server ends by itself after the cancellation. How it ended does not matter.
    let _ = server.await;
    drop(name_lock);
    shown.and(last)
}

pub(super) fn state_file(
    cluster: &dyn NodeHost,
    listener: &tokio::net::TcpListener,
) -> Result<StateFile, CliError> {
    let address = listener
        .local_addr()
        .map_err(|error| CliError::system("cannot serve", &error))?;
    let draw = || random_seed().map_err(boot_error);
    let info = cluster.info();
    Ok(StateFile {
        name: info.name.clone(),
        pid: info.pid,
        version: info.program.clone(),
        control: format!("http://{}", reachable(address)),
        token: format!("{:016x}{:016x}", draw()?, draw()?),
        nonce: info.nonce.clone(),
        started_at: info.started_at.clone(),
        nodes: info.nodes.clone(),
        log: None,
    })
}

/// Returns the address at which a client on this machine reaches a server that listens on `address`.
fn reachable(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns a function that rewrites the state file with the current nodes.
pub(super) fn republish(
    cluster: &Arc<dyn NodeHost>,
    name_lock: &Arc<StateFileLock>,
    state: &StateFile,
) -> Box<dyn Fn() + Send + Sync> {
    // A weak reference: once the lock is released, the state file must not come back.
    let (cluster, name_lock, state) = (cluster.clone(), Arc::downgrade(name_lock), state.clone());
    Box::new(move || {
        let nodes = cluster.info().nodes;
        let Some(name_lock) = name_lock.upgrade() else {
            return;
        };
        let state = StateFile {
            nodes,
            ..state.clone()
        };
        if let Err(error) =
            name_lock.publish_with(&state, cluster.store().map(|store| store.engine))
        {
            eprintln!("cluster: cannot write the new list of nodes to the state file: {error}");
        }
    })
}

/// Prints the banner, then events until the cluster is to stop. Returns the sequence number of the last printed event.
async fn print_events(
    lines: &mut EventFormatter,
    global: &GlobalArgs,
    cluster: &Arc<dyn NodeHost>,
    state: &StateFile,
    down: &CancellationToken,
    shutdown: &mut ShutdownSignal,
) -> Result<u64, CliError> {
    if !global.json {
        out::print(&banner(global, &**cluster, state))?;
    }
    let mut seq = 0;
    let mut warnings = std::pin::pin!(print_warnings(global, &**cluster));
    loop {
        seq = print_from(seq, lines, global, &**cluster, state)?;
        tokio::select! {
            () = cluster.core().events.wait_after(seq) => {}
            never = &mut warnings => match never {},
            () = down.cancelled() => return Ok(seq),
            () = shutdown.wait() => return Ok(seq),
            // Without events nothing is written, so a closed stdout would not be noticed.
            () = out::stdout_closed(), if !global.json => return Ok(seq),
        }
    }
}

/// An object of `up --json`, with what a program needs to control and to stop the cluster.
#[derive(Serialize)]
pub(super) struct WithControl<'a, T> {
    #[serde(flatten)]
    object: T,
    control: &'a str,
    pid: u32,
}

impl<'a, T> WithControl<'a, T> {
    pub(super) fn new(object: T, state: &'a StateFile) -> WithControl<'a, T> {
        WithControl {
            object,
            control: &state.control,
            pid: state.pid,
        }
    }
}

/// Prints each warning about a user's own programs when it first appears.
async fn print_warnings(global: &GlobalArgs, cluster: &dyn NodeHost) -> Infallible {
    let mut shown = BTreeSet::new();
    while let Some(programs) = cluster.store().and_then(|store| store.programs) {
        let former = std::mem::take(&mut shown);
        for warning in programs.warnings {
            // The details after the first clause change all the time.
            let topic = warning.split([':', ';']).next().map(str::to_owned);
            if !former.contains(&topic) {
                out::note(global, &format!("warning: {warning}"));
            }
            shown.insert(topic);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    std::future::pending().await
}

fn print_from(
    mut seq: u64,
    lines: &mut EventFormatter,
    global: &GlobalArgs,
    cluster: &dyn NodeHost,
    state: &StateFile,
) -> Result<u64, CliError> {
    const PAGE: usize = 1000;
    loop {
        let page = cluster.core().events.after(seq, PAGE);
        let Some(last) = page.last() else {
            return Ok(seq);
        };
        seq = last.seq;
        for record in &page {
            if global.json {
                // A program may read only the addresses, close the pipe, and go on using the cluster.
                CliError::ignore_broken_pipe(out::print_json(&WithControl::new(record, state)))?;
                continue;
            }
            if let Some(line) = lines.format(record) {
                out::print(&line)?;
            }
        }
    }
}

fn banner(global: &GlobalArgs, cluster: &dyn NodeHost, state: &StateFile) -> String {
    let info = cluster.info();
    let store = cluster.store();
    let mode = store.as_ref().map_or_else(
        || info.mode.mode().to_string(),
        |store| store.engine.clone(),
    );
    let nodes = if info.nodes.len() == 1 {
        "1 node".to_owned()
    } else {
        format!("{} nodes", info.nodes.len())
    };
    let has_servers = store
        .as_ref()
        .is_some_and(|store| store.capabilities.servers);
    let data = match info.storage.as_str() {
        _ if has_servers => USE_PROXY.to_owned(),
        "memory" => "data in memory, gone when this ends".to_owned(),
        directory => format!("data in {directory}"),
    };
    let mut head = format!("cluster {}: {nodes}, {mode}; {data}\n", info.name);
    for node in &info.nodes {
        head.push_str(&format!("\n  {}", addresses(node, store.as_ref())));
    }
    if let Some(store) = store.as_ref().filter(|store| store.has_sites()) {
        head.push_str(&format!("\n  {}", describe_sites(store)));
    }
    let command = |name| CommandLine::for_cluster(global, name);
    if has_servers {
        return format!(
            "{head}\n  {}\n\nnext, in another terminal:\n  {} reset\n  {} node-1 --outage --for 2s\n  {}\n",
            control_address(state),
            command("trigger"),
            command("client"),
            command("heal")
        );
    }
    head.push_str(&format!(
        "\n  {}\n\npromised: {}\nnext, in another terminal:\n  {} name Alice\n  {}\n  {} leader\n",
        control_address(state),
        info.mode.promise,
        command("put"),
        command("status"),
        command("kill")
    ));
    head
}

/// Returns the addresses at which clients reach `node`.
pub(super) fn addresses(node: &NodeAddress, store: Option<&StoreInfo>) -> String {
    let further = store
        .and_then(|store| store.addresses.get(&node.id))
        .into_iter()
        .flatten();
    further.fold(node.url.clone(), |line, (name, url)| {
        format!("{line}  {name}: {url}")
    })
}

/// Returns the line with the address of the control server. In a terminal, the address opens the live page with the
/// right to change the cluster. A log must not contain this secret.
pub(super) fn control_address(state: &StateFile) -> String {
    match std::io::stdout().is_terminal() {
        true => format!("{}/#token={}  (live page)", state.control, state.token),
        false => format!("{}  (control)", state.control),
    }
}

pub(super) fn registry_error(error: RegistryError) -> CliError {
    let message = error.to_string();
    match error {
        RegistryError::Running { name, .. } => {
            let down = CommandLine::new("down").operand(name);
            CliError::new("name-taken", message).hint(format!(
                "stop that one: {down}; or give this one another name and free ports: \
                --cluster NAME --port 0 --control-port 0"
            ))
        }
        RegistryError::Untrusted {
            path,
            why: UnsafeReason::Mode(_),
        } => CliError::new("no-state-directory", message)
            .hint(format!("if only you use this directory: chmod 700 {}", quote_path(&path))),
        RegistryError::Untrusted { .. }
        | RegistryError::Directory { .. }
        | RegistryError::Write { .. } => CliError::new("no-state-directory", message).hint(
            "use your own directory, in every terminal: mkdir -p ~/.cluster; export XDG_RUNTIME_DIR=~/.cluster",
        ),
    }
}

pub(super) fn boot_error(error: BootError) -> CliError {
    let message = error.to_string();
    match error {
        BootError::PortTaken { node, .. } if node == "the control server" => {
            CliError::new("port-taken", message)
                .hint("choose another port: --control-port 4200, or 0 for any free port")
        }
        BootError::PortTaken { .. } => CliError::new("port-taken", message)
            .hint("choose other ports: --port 4201, or 0 for any free ports"),
        BootError::Listen { .. } => {
            CliError::new("cannot-listen", message).hint("choose another --host or --port")
        }
        BootError::Descriptors(few) => CliError::new("too-few-descriptors", message)
            .hint(format!("raise the limit: ulimit -n {}", few.needed)),
        BootError::MemberMismatch { .. } => CliError::new("other-members", message)
            .hint("leave --nodes out to start the existing nodes, or choose another --data-dir"),
        BootError::ModeChange { .. } => CliError::new("damaged", message).hint(
            "start the cluster without mode options, and repair that node as the status says; then change the mode",
        ),
        BootError::Disk(error) => disk_failure(&error),
        BootError::Random(_) => CliError::new("system", message),
    }
}

/// Explains why a disk cannot be used. The disk was not changed.
pub(super) fn disk_failure(error: &DiskError) -> CliError {
    let message = error.to_string();
    match error {
        DiskError::InUse { .. } => CliError::new("in-use", message)
            .hint("stop the other cluster (see: cluster ls), or choose another --data-dir"),
        DiskError::TooNew { .. } => CliError::new("too-new", message)
            .hint("nothing was changed; use the version of cluster that wrote it"),
        DiskError::WrongNode { path, found, .. } => {
            let (place, right) = (quote_path(path), path.with_file_name(found));
            // `mv` would put one directory into the other.
            let command = match (right.exists(), quote_path(&right)) {
                (false, right) => format!("mv {place} {right}"),
                (true, right) => format!(
                    "stop both nodes, and exchange the two: mv {place} {place}.moved; mv {right} {place}; mv {place}.moved {right}"
                ),
            };
            CliError::new("foreign-disk", message).hint(format!(
                "nothing was changed; each directory in --data-dir must have the name of its node: {command}"
            ))
        }
        DiskError::OldCopy { .. } => CliError::new("old-copy", message)
            .hint("nothing was changed; put the newer directory back; or, to give up what was written since, move this one alone into a new --data-dir"),
        DiskError::WrongCluster { .. } => CliError::new("foreign-disk", message)
            .hint("put the directory that this node had in its place"),
        DiskError::Damaged { path, .. } if path.ends_with("nodes.json") => {
            CliError::new("damaged", message).hint(
                "nothing was changed; move this file away, and start \
                again: it is rebuilt from the directories of the nodes",
            )
        }
        DiskError::Damaged { .. } => CliError::new("damaged", message).hint(
            "nothing was changed, and no node was started; restore the \
            directory from a backup, or data that only this node has is lost",
        ),
        DiskError::Io { .. } => CliError::new("disk", message)
            .hint("check that you may write to the directory, and that the disk has free space"),
    }
}
