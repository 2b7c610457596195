//! `up --detach`: starts the same command again in the background, and returns once the cluster has a leader.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use crate::base::event::event_text::Lang;
use crate::base::shell;
use crate::base::text::clean;
use crate::cli::run::up::{CLIENTS_REACH, USE_PROXY, WithControl, addresses, control_address};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::{announce_servers, repeat_notices};
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::{DETACHED, ShutdownSignal};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::registry::NewLog;
use crate::front::views::table::site_leaders;
use crate::hosts::cluster::warnings::ELECTION_HINT;
use crate::hosts::launch::Launch;
use crate::model::wire::control::{ClusterStatus, ErrorBody, NodeRow, NodeState};
use crate::model::wire::store::StoreInfo;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::temporary_cluster::{
    BOOT_TIMEOUT, is_ready, own_failover, poll_interval,
};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// After this time the user learns what the command waits for.
const NOTE_DELAY: Duration = Duration::from_secs(3);

/// How to start the background process.
pub(crate) struct Start {
    pub(crate) words: Vec<OsString>,
    pub(crate) awaits_leader: bool,
    /// Whether the user has typed `cluster compose`, which has its own words for the next steps.
    pub(crate) is_compose: bool,
}

/// Whether this is the background process, which has the same command line.
pub(crate) fn is_in_background() -> bool {
    std::env::var_os(DETACHED).is_some()
}

pub(crate) async fn run(up: &Up, global: &GlobalArgs) -> Result<(), CliError> {
    let how = Start {
        words: std::env::args_os().skip(1).collect(),
        awaits_leader: true,
        is_compose: false,
    };
    // This checks the options before anything starts.
    start(up, &up.launch(global)?, global, how).await
}

pub(crate) async fn start(
    up: &Up,
    launch: &Launch,
    global: &GlobalArgs,
    how: Start,
) -> Result<(), CliError> {
    announce_servers(launch, CLIENTS_REACH);
    let subject = launch.subject();
    // The boot of an engine has limits of its own, and its error names what it waited for.
    let longest_boot = launch.engine().map(|spec| spec.recipe.longest_boot());
    let boot_limit = BOOT_TIMEOUT + longest_boot.unwrap_or_default();
    let mut shutdown = ShutdownSignal::new()?;
    if shutdown.is_received() {
        return Err(CliError::silent(INTERRUPTED));
    }
    let name = global.cluster.clone().unwrap_or_default();
    let log = NewLog::create(&name)?;
    let mut child = background_command(&log)
        .and_then(|mut command| command.args(&how.words).stdin(Stdio::null()).spawn())
        .map_err(|error| CliError::system("cannot start in the background", &error))?;
    let named = GlobalArgs {
        cluster: Some(name),
        quiet: true,
        ..GlobalArgs::default()
    };
    let began = Instant::now();
    let (mut answering_since, mut has_noted) = (None, false);
    let (running, store, status) = loop {
        if let Ok(Some(status)) = child.try_wait() {
            let error = child_error(&log.text(), status.code());
            log.discard();
            return Err(error);
        }
        let observed = tokio::select! {
            observed = observe(&named, child.id()) => observed,
            () = shutdown.wait() => {
                shutdown.exit_on_next_signal();
                stop(&mut child).await;
                log.discard();
                out::note(global, "interrupted: the cluster was stopped before it had a leader");
                return Err(CliError::silent(INTERRUPTED));
            }
        };
        match observed {
            Some((running, store, status))
                if !how.awaits_leader || has_started(&status, store.as_ref()) =>
            {
                break (running, store, status);
            }
            Some((running, store, status)) => {
                let waited = answering_since.get_or_insert_with(Instant::now).elapsed();
                match own_failover(store.as_ref()) {
                    Some(failover) if waited > 2 * failover => {
                        return Err(no_election_error(&running, store.as_ref(), status));
                    }
                    None if waited > leader_timeout(&status) => {
                        return Err(no_leader_error(&running, &status));
                    }
                    _ => {}
                }
            }
            None if began.elapsed() > boot_limit => {
                let _ = child.kill();
                let message = format!("the cluster did not start within {boot_limit:?}");
                return Err(CliError::new("boot-failed", message)
                    .hint(format!("see its log: {}", log.path().display())));
            }
            None => {}
        }
        if subject.is_users_program()
            && began.elapsed() > NOTE_DELAY
            && !std::mem::replace(&mut has_noted, true)
        {
            let what = answering_since.map_or("listen on PORT and answer", |_| "elect a leader");
            out::note(global, &format!("waiting until the nodes {what}"));
        }
        tokio::time::sleep(poll_interval(began)).await;
    };
    for warning in store.iter().flat_map(|store| store.program_warnings()) {
        out::note(global, &format!("warning: {warning}"));
    }
    let own_log = running.state.log.as_ref().map(std::fs::read_to_string);
    repeat_notices(&own_log.and_then(Result::ok).unwrap_or_default());
    // The background process warns only in its log.
    up.warn(global);
    let state = &running.state;
    if global.json {
        let nodes = state.nodes.iter().map(|node| WithControl::new(node, state));
        return out::print_json(&nodes.collect::<Vec<_>>());
    }
    let is_incomplete = status.up < status.total;
    if global.quiet {
        // `-q` must not hide that a node is missing.
        let warnings = status.warnings.iter().filter(|_| is_incomplete);
        warnings.for_each(|warning| out::warn(&format!("! {}", clean(warning))));
        return Ok(());
    }
    let leader = match &status.leader {
        Some(_) if subject.has_sites() => {
            format!("; {}", site_leaders(&status))
        }
        Some(leader) => format!("; {leader} leads"),
        None => String::new(),
    };
    out::print(&format!(
        "cluster {} runs in the background (pid {}){leader}",
        state.name, state.pid
    ))?;
    if is_incomplete {
        for warning in &status.warnings {
            out::print(&format!("! {}", clean(warning)))?;
        }
    }
    for node in &state.nodes {
        let name = Some(format!("  ({})", node.id))
            .filter(|_| how.is_compose || store.as_ref().is_some_and(|it| it.network().is_some()));
        out::print(&format!(
            "  {}{}",
            addresses(node, store.as_ref()),
            name.unwrap_or_default()
        ))?;
    }
    out::print(&format!("  {}", control_address(state)))?;
    if let Some(line) = store.as_ref().and_then(|it| it.describe_network(Lang::En)) {
        out::print(&line)?;
    }
    if how.is_compose {
        return out::print(
            "to see its output: cluster compose logs -f; to stop it: cluster compose down",
        );
    }
    let data = match &up.data_dir {
        Some(directory) => format!("its data is in {}", directory.display()),
        None if subject.faults_only_connections() => USE_PROXY.to_owned(),
        None if subject.is_behind_gateway() => "its data is in a temporary directory".to_owned(),
        None => "its data is in memory".to_owned(),
    };
    if let Some(store) = &store {
        out::print(&clean(&format!("{}: {}", store.engine, store.promise.text)))?;
    }
    if let Some(mode) = &status.info.mode {
        out::print(&format!("{}: {}", mode.mode(), mode.promise))?;
    }
    out::print(&format!(
        "{data}; to see its events: {}; to stop it: {}",
        CommandLine::for_cluster(global, "logs").arg("-f"),
        CommandLine::for_cluster(global, "down")
    ))
}

/// Ends the background process as `down` does, and waits for its end.
async fn stop(child: &mut Child) {
    // Both calls fail only if the process has already ended.
    let _ = kill_process(Pid::from_child(child), Signal::TERM);
    while let Ok(None) = child.try_wait() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Prepares a start of this program in the background, with its output in `log`.
pub(super) fn background_command(log: &NewLog) -> std::io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .env(DETACHED, log.name())
        .stdout(log.writer()?)
        .stderr(log.writer()?)
        // Its own process group does not receive the Ctrl-C of this terminal.
        .process_group(0);
    Ok(command)
}

/// Returns `None` until the control server of the process `pid` answers.
async fn observe(
    named: &GlobalArgs,
    pid: u32,
) -> Option<(RunningCluster, Option<StoreInfo>, ClusterStatus)> {
    let running = target::find_running(named).ok();
    let running = running.filter(|running| running.state.pid == pid)?;
    let status = running.control.status().await.ok()?;
    let store = running.store().await.ok()?;
    Some((running, store, status))
}

/// Whether all nodes follow one leader.
fn has_started(status: &ClusterStatus, store: Option<&StoreInfo>) -> bool {
    // A silent node may still be starting.
    let is_silent = |row: &NodeRow| row.state == NodeState::Silent;
    is_ready(status, store) && !status.nodes.iter().any(is_silent)
}

/// Returns how long to wait for a leader. The wait is short if nodes cannot vote, because they lost their disks or did
/// not start: then there may never be a leader.
fn leader_timeout(status: &ClusterStatus) -> Duration {
    let recovering = |row: &NodeRow| row.detail().is_some_and(|detail| detail.recovering);
    let is_missing = |row: &NodeRow| row.state != NodeState::Up;
    if status.nodes.iter().any(recovering) {
        Duration::from_secs(5)
    } else if status.nodes.iter().any(is_missing) {
        Duration::from_secs(10)
    } else {
        BOOT_TIMEOUT
    }
}

/// The cluster keeps running, because the user may be able to repair it.
fn no_leader_error(running: &RunningCluster, status: &ClusterStatus) -> CliError {
    no_leader(running, status)
        .see_status()
        .suggest("to stop it", CommandLine::new("down"))
}

fn no_leader(running: &RunningCluster, status: &ClusterStatus) -> CliError {
    let (name, pid) = (&running.state.name, running.state.pid);
    let why = status.warnings.join("; ");
    let message =
        format!("cluster {name} runs in the background (pid {pid}), but has no leader: {why}");
    CliError::new("no-leader", message)
}

/// Says what each of a user's own programs believes, and names the usual cause.
fn no_election_error(
    running: &RunningCluster,
    store: Option<&StoreInfo>,
    mut status: ClusterStatus,
) -> CliError {
    status
        .warnings
        .retain(|warning| !warning.contains(ELECTION_HINT));
    let beliefs = ClusterObservation::of(&status, store).describe();
    status.warnings.insert(0, beliefs);
    let command =
        |name| CommandLine::new(name).in_cluster(shell::unless_default(&running.state.name));
    no_leader(running, &status).hint(format!(
        "{ELECTION_HINT}; to see the output: {}; to stop the cluster: {}",
        command("logs"),
        command("down")
    ))
}

/// Turns the last lines of the background process's log into an error, and keeps its exit code.
pub(crate) fn child_error(log: &str, code: Option<i32>) -> CliError {
    let lines: Vec<&str> = log.trim().lines().collect();
    // An error may quote the last lines of a process.
    let start = lines.iter().rposition(|line| line.starts_with("cluster: "));
    let lines = &lines[start.unwrap_or(lines.len().saturating_sub(3))..];
    if let Some(error) = lines
        .last()
        .and_then(|line| serde_json::from_str(line).ok())
    {
        let ErrorBody { error } = error;
        let cli_error = CliError::new("boot-failed", error.message);
        return match error.hint {
            Some(hint) => cli_error.hint(hint),
            None => cli_error,
        };
    }
    let message = lines.join("\n");
    let message = message
        .strip_prefix("cluster: ")
        .unwrap_or(&message)
        .to_owned();
    let exit = code
        .and_then(|code| u8::try_from(code).ok())
        .filter(|code| *code != 0);
    CliError::new("boot-failed", message).with_exit(exit.unwrap_or(1))
}
