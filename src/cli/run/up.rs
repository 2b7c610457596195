//! `up`: runs a cluster in this process, with a control server and a state file, and prints its events.

use std::convert::Infallible;
use std::io::IsTerminal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::event::event_text::Lang;
use crate::base::notes;
use crate::base::secrets::{password_of, with_password};
use crate::cli::run::up_log::UpLog;
use crate::cli::run::{background_log, owner, stop};
use crate::cli::shared::boot_errors::CONTROL_SERVER;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::{announce_servers, notify};
use crate::cli::shared::serving::{ControlPort, publish};
use crate::cli::shared::shutdown_signal::{DETACHED, ShutdownSignal};
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out};
use crate::hosts::cluster::warnings::Warning;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

use crate::client::registry::stopped::{self, StartOptions};
use crate::client::registry::{self, Purpose, StateFile, StateFileLock};
use crate::external::launch::Launch;
use crate::front::views::lines::EventFormatter;
use crate::front::views::table::describe_sites;
use crate::hosts::cluster::access::AccessRules;
use crate::hosts::cluster::boot::{self};
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::control::NodeAddress;
use crate::os::inherited;
use crate::os::process::Owner;

pub(crate) const CLIENTS_REACH: &str = "clients of the proxy reach this server";

pub(crate) const USE_PROXY: &str = "put the host and the port of the proxy into your own URL";

const WENT_BACK: &str =
    "the cluster has gone back in time; `cluster logs` shows what remains of the past";

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(up: &Up, global: &GlobalArgs) -> Result<(), CliError> {
    let shutdown = ShutdownSignal::new()?;
    let owner = owner::find(up)?;
    up.warn(global);
    let mut launch = owner::read_launch(owner.as_ref(), || up.recorded_launch(global))?;

    let name_lock = match &owner {
        Some(owner) => owner::claim_name(owner, global)?,
        None => claim_ordinary_name(global)?,
    };
    let global = &up.for_hints(name_lock.name(), global);
    name_lock.name().clone_into(&mut launch.options.name);

    announce_servers(&launch, CLIENTS_REACH);
    if super::detach::is_in_background() {
        inherited::close_descriptors(&named_descriptors(up, &launch));
    } else {
        up.announce_stopped_time(&launch, global)?;
    }
    let (address, preferred_port) = up.control_address();
    let lines = EventFormatter::new(up.timing.lang, up.timing.course);

    let record = up.of_record.then(|| stopped::find(&launch.options.name));
    let earlier_ports = record.flatten().map(|record| record.ports);
    let earlier_ports = earlier_ports.unwrap_or_default();
    launch.options.earlier_ports.extend(earlier_ports.nodes);

    let origin = Origin {
        earlier_control_port: earlier_ports.control.or(preferred_port),
        options: stop::start_options(up, &launch),
        is_of_record: up.of_record,
        name_lock,
        owner,
    };
    let rules = launch.options.access.clone();
    let host = Box::pin(launch.boot(notify).err_into());
    serve(global, address, rules, lines, shutdown, origin, host).await
}

fn claim_ordinary_name(global: &GlobalArgs) -> Result<StateFileLock, CliError> {
    let name = global.cluster.clone().unwrap_or_default();

    Ok(registry::claim_name(&name, Purpose::Ordinary)?)
}

fn named_descriptors(up: &Up, launch: &Launch) -> inherited::Named {
    let mut named = inherited::Named::by_caller();

    if let Some(command) = up.subject.exec_command() {
        named.add_from_command(command);
    }
    if let Some(spec) = launch.engine() {
        named.add_from_script(&spec.text);
    }
    named
}

/// Where a cluster comes from.
pub(crate) struct Origin {
    name_lock: StateFileLock,
    owner: Option<Owner>,
    /// With these, `cluster start` can bring it back after `cluster stop`.
    options: Option<StartOptions>,
    /// Whether it continues a stopped cluster. Otherwise the one with its name gets another.
    is_of_record: bool,
    earlier_control_port: Option<u16>,
}

impl Origin {
    /// Reserves the name of a cluster that `start` cannot bring back.
    pub(crate) fn without_options(global: &GlobalArgs) -> Result<Origin, CliError> {
        Ok(Origin {
            name_lock: claim_ordinary_name(global)?,
            owner: None,
            options: None,
            is_of_record: false,
            earlier_control_port: None,
        })
    }
}

/// Boots a host, and serves it at `address` under the cluster's name until it is to stop.
pub(crate) async fn serve(
    global: &GlobalArgs,
    address: SocketAddr,
    rules: AccessRules,
    lines: EventFormatter,
    mut shutdown: ShutdownSignal,
    origin: Origin,
    host: LocalBoxFuture<'_, Result<Arc<dyn NodeHost>, CliError>>,
) -> Result<(), CliError> {
    if shutdown.is_received() {
        return Ok(());
    }
    let (mut name_lock, owner) = (origin.name_lock, origin.owner.as_ref());

    // All ports are bound before a node starts, so that a taken port leaves nothing behind.
    let port = boot::reserve_preferring(address, origin.earlier_control_port, CONTROL_SERVER)?;
    let cluster = tokio::select! {
        booted = host => booted?,
        () = shutdown.wait() => return Ok(()),
        owner = owner::ended(owner) => return Err(owner::ended_early(owner)),
    };

    if !origin.is_of_record {
        // The record of a stopped cluster would outlive the owner, so its cluster continues none.
        let options = origin.options.as_ref().filter(|_| owner.is_none());
        kept_data::take_name(name_lock.name(), options)?;
    }
    name_lock.set_options(origin.options);

    let log = std::env::var(DETACHED).ok();
    let log = log.map(|log| name_lock.adopt_log(&log)).transpose()?;
    let (name_lock, down) = (Arc::new(name_lock), CancellationToken::new());
    let mut served = TemporaryCluster::serve(
        cluster,
        &ControlPort::open(port, None)?,
        rules,
        Some(name_lock.clone()),
        log,
        down.clone(),
    )?;
    let state = served.state.clone();
    notes::release();
    publish(&name_lock, &state, served.host())?;

    let mut printer = UpLog::new(served.host(), &state, lines, global);
    let (shown, is_orphan) = tokio::select! {
        shown = print_runs(&mut printer, global, &mut served, &down, &mut shutdown) => (shown, false),
        _ = owner::ended(owner) => (Ok(()), true),
        never = maintain_files(&name_lock, &state) => match never {},
    };

    if is_orphan {
        // The signal that has ended the owner may reach us too, and must not interrupt the clean-up.
        served.host().discard_within(owner::GRACE).await;
    } else {
        shutdown.exit_on_next_signal();
        served.host().stop().await;
    }
    let last = shown.and_then(|()| printer.print_news());
    served.stop_server().await;
    last
}

/// Prints the banner, and then the log until the cluster is to stop. After `time back`, it is the log of the new host.
async fn print_runs(
    printer: &mut UpLog<'_>,
    global: &GlobalArgs,
    served: &mut TemporaryCluster,
    down: &CancellationToken,
    shutdown: &mut ShutdownSignal,
) -> Result<(), CliError> {
    if !global.json {
        out::print(&banner(global, served.host(), &served.state))?;
    }

    loop {
        tokio::select! {
            biased;
            Ok(()) = served.present.changed() => {}
            shown = print_events(printer, global, &*served.cluster, down, shutdown) => return shown,
        }

        printer.print_news()?;
        let replayed = served.follow_replay();
        printer.go_on_with(served.host(), replayed);
        if !global.json {
            out::print(WENT_BACK)?;
        }
    }
}

/// Keeps the state file in its place, and the log of a background process within its bound.
async fn maintain_files(name_lock: &StateFileLock, state: &StateFile) -> Infallible {
    loop {
        tokio::time::sleep(MAINTENANCE_INTERVAL).await;

        // The cluster can run without these files, and the next round tries again.
        name_lock
            .restore()
            .or_log("restore the entry of the cluster");
        if state.log.is_some() {
            background_log::shorten().or_log("shorten the log");
        }
    }
}

async fn print_events(
    printer: &mut UpLog<'_>,
    global: &GlobalArgs,
    cluster: &dyn NodeHost,
    down: &CancellationToken,
    shutdown: &mut ShutdownSignal,
) -> Result<(), CliError> {
    let mut warnings = std::pin::pin!(print_warnings(global, cluster));
    loop {
        printer.print_news()?;
        tokio::select! {
            () = printer.wait() => {}
            never = &mut warnings => match never {},
            () = down.cancelled() => return Ok(()),
            () = shutdown.wait() => return Ok(()),
            // With `--json`, a program may read only the addresses, close the pipe, and go on using the cluster.
            () = out::stdout_closed(), if !global.json => return Ok(()),
        }
    }
}

/// An object of `up --json`, with what a program needs to control and to stop the cluster.
#[derive(Serialize)]
pub(crate) struct WithControl<'a, T> {
    #[serde(flatten)]
    object: T,
    /// The name of the cluster.
    cluster: &'a str,
    control: &'a str,
    pid: u32,
}

impl<'a, T> WithControl<'a, T> {
    pub(crate) fn new(object: T, state: &'a StateFile) -> WithControl<'a, T> {
        WithControl {
            object,
            cluster: &state.name,
            control: &state.control,
            pid: state.pid,
        }
    }
}

/// Prints each warning about a user's own programs when it first appears.
async fn print_warnings(global: &GlobalArgs, cluster: &dyn NodeHost) -> Infallible {
    let mut shown = Vec::new();
    while cluster.subject().is_users_program()
        && let Some(processes) = cluster.process_control()
    {
        let warnings = processes.warnings();
        for warning in warnings.iter().filter(|it| !shown.contains(&it.topic())) {
            out::note(global, &format!("warning: {}", warning.describe(Lang::En)));
        }
        shown = warnings.iter().map(Warning::topic).collect();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    std::future::pending().await
}

fn banner(global: &GlobalArgs, cluster: &dyn NodeHost, state: &StateFile) -> String {
    let info = cluster.info();
    let store = cluster.store();
    let mode = store
        .engine()
        .map_or_else(|| info.mode.mode().to_string(), str::to_owned);
    let nodes = if info.nodes.len() == 1 {
        "1 node".to_owned()
    } else {
        format!("{} nodes", info.nodes.len())
    };
    let has_servers = cluster.subject().faults_only_connections();
    let data = match info.storage.as_str() {
        _ if has_servers => USE_PROXY.to_owned(),
        "memory" => "data in memory, gone when this ends".to_owned(),
        directory => format!("data in {directory}"),
    };
    let mut head = format!("cluster {}: {nodes}, {mode}; {data}\n", info.name);
    for node in &state.nodes {
        head.push_str(&format!("\n  {}", addresses(node, &store)));
    }
    if let StoreUnderTest::Other(store) = &store
        && store.subject().has_sites()
    {
        head.push_str(&format!("\n  {}", describe_sites(store)));
    }
    if let Some(line) = store.describe_network(Lang::En) {
        head.push_str(&format!("\n  {line}"));
    }
    let command = |name| CommandLine::for_cluster(global, name);
    if has_servers {
        return format!(
            "{head}\n  {}\n\n\
            next, in another terminal:\n  {} reset\n  {} node-1 --outage --for 2s\n  {}\n",
            control_address(state),
            command("trigger"),
            command("client"),
            command("heal")
        );
    }
    head.push_str(&format!(
        "\n  {}\n\nwhat to expect: {}\n\
        next, in another terminal:\n  {} name Alice\n  {}\n  {} leader\n\
        to see it live: {}; or in a browser: {}\n",
        control_address(state),
        info.mode.promise,
        command("put"),
        command("status"),
        command("kill"),
        command("watch"),
        command("open")
    ));
    head
}

/// Returns the addresses at which clients reach `node`.
pub(crate) fn addresses(node: &NodeAddress, store: &StoreUnderTest) -> String {
    let further = store.addresses_of(&node.id).into_iter().flatten();
    further.fold(node.url.clone(), |line, (name, url)| {
        let url = with_password(url, password_of(&node.url));
        format!("{line}  {name}: {url}")
    })
}

/// Returns the line with the address of the control server. In a terminal, the address opens the live page with the
/// right to change the cluster. A log must not contain this secret.
pub(crate) fn control_address(state: &StateFile) -> String {
    match std::io::stdout().is_terminal() {
        true => format!("{}/#token={}  (live page)", state.control, state.token),
        false => format!("{}  (control)", state.control),
    }
}
