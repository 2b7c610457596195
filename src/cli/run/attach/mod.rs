//! `attach`: makes a cluster that someone else runs available to the other commands, through a background process.

mod access;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use self::access::Access;
use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::{Lang, with_sign};
use crate::base::text::clean;
use crate::cli::run::detach;
use crate::cli::run::up::{self, control_address};
use crate::cli::shared::args::recording_size;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::{self, ClusterName, NewLog, StateFile};
use crate::external::processes::EngineSpec;
use crate::external::processes::attached::AttachedHost;
use crate::front::views::lines::EventFormatter;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::access::AccessRules;
use crate::hosts::cluster::host::NodeHost;
use crate::model::recording::Recorder;
use crate::model::wire::control::NodeAddress;
use crate::os::inherited;
use crate::trials::harness::temporary_cluster::BOOT_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Begins the lines of the background process's log that the command repeats.
const WARNING: &str = "warning: ";

/// Attach to an existing etcd cluster, local or remote
///
/// The command verifies the connection and returns. You can then use status, put, get, delete, keys, watch, open and
/// chaos with that cluster. Faults cannot be injected into it, and `cluster down` only detaches. The flags and
/// environment variables are the same as for etcdctl.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster attach --engine etcd --endpoints db1:2379,db2:2379,db3:2379
  cluster attach --engine etcd --endpoints db1:2379 --cacert ca.pem --cert me.pem --key me.key
  cluster attach --engine etcd --endpoints https://db1:2379 --user alice --cluster staging")]
pub(crate) struct Attach {
    /// Type of store
    #[arg(long, value_name = "NAME", value_parser = ["etcd"], default_value = "etcd")]
    engine: String,
    #[command(flatten)]
    access: Access,
    /// Port of the control server that other commands connect to (0: any free port)
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    control_port: u16,
    /// Also let the other users of this machine see the cluster
    #[arg(long)]
    allow_other_users: bool,
    /// Memory limit for recording recent events (0: disable recording)
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = recording_size)]
    record: usize,
    /// Be the background process, and read the endpoints and secrets from standard input
    #[arg(long, hide = true)]
    background: bool,
    /// Takes what the parser would quote in its error, such as the password in `--user alice secret`
    #[arg(hide = true)]
    stray: Vec<String>,
}

pub(crate) async fn run(args: &Attach, global: &GlobalArgs) -> Result<(), CliError> {
    if args.background {
        let access: Access = serde_json::from_reader(io::stdin())
            .map_err(|_| CliError::usage("--background is only for attach itself"))?;

        let mut named = inherited::Named::by_caller();
        for file in access.files() {
            named.add_from_script(&file.to_string_lossy());
        }
        inherited::close_descriptors(&named);

        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.control_port));
        let rules = AccessRules {
            allows_other_users: args.allow_other_users,
            ..AccessRules::default()
        };
        let lines = EventFormatter::new(Lang::En, false);
        return up::serve(
            global,
            address,
            rules,
            lines,
            ShutdownSignal::new()?,
            up::Origin::without_options(global)?,
            Box::pin(boot(args, access, global)),
        )
        .await;
    }
    if !args.stray.is_empty() {
        return Err(CliError::usage("attach takes only options")
            .hint("write --endpoints URL,URL and --user NAME:PASSWORD without spaces"));
    }
    let state = start(args, &args.access.clone().completed()?, global).await?;
    report(args, &state, global)
}

async fn boot(
    args: &Attach,
    access: Access,
    global: &GlobalArgs,
) -> Result<Arc<dyn NodeHost>, CliError> {
    let spec = EngineSpec::load(&args.engine, &[])?;
    let remote = access.connect().await?;
    for warning in &remote.warnings {
        out::warn(&format!("{WARNING}{}", clean(warning)));
    }
    let options = ClusterOptions {
        name: global.new_cluster_name(),
        recorder: (args.record > 0).then(|| {
            Recorder::new(args.record, |event| {
                with_sign(event, &Lang::En.recorded_sentence(event))
            })
        }),
        ..ClusterOptions::default()
    };
    let nodes = remote
        .urls
        .into_iter()
        .map(|(id, url)| NodeAddress { id, url });
    AttachedHost::start(&spec.recipe, nodes.collect(), remote.client, &options)
        .map_err(CliError::from)
}

/// Starts the background process. It waits for no leader, because a cluster without one is worth a look too.
async fn start(args: &Attach, access: &Access, global: &GlobalArgs) -> Result<StateFile, CliError> {
    let mut shutdown = ShutdownSignal::new()?;
    let name = global.cluster.clone().unwrap_or_default();
    if let Ok(running) = registry::find(Some(&name)) {
        let message = format!(
            "a cluster called {} is running already (pid {})",
            running.name, running.pid
        );
        return Err(CliError::new(ErrorCode::NameTaken, message)
            .hint("give this one another name: --cluster NAME"));
    }
    let log = NewLog::create(&name)?;
    let mut child = spawn(args, access, &name, &log)
        .map_err(|error| CliError::system("cannot start in the background", &error))?;
    let state = tokio::select! {
        state = published_state(&name, &mut child, &log) => state,
        () = shutdown.wait() => Err(CliError::silent(INTERRUPTED)),
        () = tokio::time::sleep(BOOT_TIMEOUT) => Err(CliError::new(ErrorCode::BootFailed, format!("cannot attach within {BOOT_TIMEOUT:?}"))),
    };
    if state.is_err() {
        // Both calls fail only if the process has already ended.
        child
            .kill()
            .and_then(|()| child.wait())
            .or_log("kill the background process");
        log.discard();
    }
    state
}

/// Passes `access` through a pipe: the command line and the environment of a process stay readable while it runs.
fn spawn(args: &Attach, access: &Access, name: &ClusterName, log: &NewLog) -> io::Result<Child> {
    let mut command = detach::background_command(log)?;
    for (variable, _) in std::env::vars_os() {
        if variable.as_encoded_bytes().starts_with(b"ETCDCTL_") {
            command.env_remove(variable);
        }
    }
    let mut child = command
        .args(["attach", "--background", "--engine", &args.engine])
        .arg(format!("--cluster={}", name.as_str()))
        .arg(format!("--control-port={}", args.control_port))
        .arg(format!("--record={}", args.record))
        .args(args.allow_other_users.then_some("--allow-other-users"))
        .arg("--color=never")
        .stdin(Stdio::piped())
        .spawn()?;
    match serde_json::to_writer(child.stdin.take().expect("stdin is piped"), access) {
        Err(error) if !error.is_io() => Err(error.into()),
        // If the pipe broke, the process has ended, and its log says why.
        _ => Ok(child),
    }
}

async fn published_state(
    name: &ClusterName,
    child: &mut Child,
    log: &NewLog,
) -> Result<StateFile, CliError> {
    loop {
        if let Ok(Some(status)) = child.try_wait() {
            return Err(detach::child_error(&log.text(), status.code()));
        }
        match registry::find(Some(name)) {
            Ok(state) if state.pid == child.id() => return Ok(state),
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

fn report(args: &Attach, state: &StateFile, global: &GlobalArgs) -> Result<(), CliError> {
    let log = state
        .log
        .as_ref()
        .and_then(|log| std::fs::read_to_string(log).ok())
        .unwrap_or_default();
    log.lines()
        .filter(|line| line.starts_with(WARNING))
        .for_each(out::warn);
    if global.json {
        return out::print_json(&state.nodes);
    }
    if global.quiet {
        return Ok(());
    }
    out::print(&format!(
        "cluster {} is attached to {}, in the background (pid {})",
        state.name, args.engine, state.pid
    ))?;
    for node in &state.nodes {
        out::print(&format!("  {}  {}", node.url, node.id))?;
    }
    out::print(&format!("  {}", control_address(state)))?;
    let command = |name| CommandLine::for_cluster(global, name);
    out::print(&format!(
        "to see its members: {}; to detach: {}",
        command("status"),
        command("down")
    ))
}
