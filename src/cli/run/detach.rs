//! `up --detach`: starts the same command again in the background, and returns once the cluster has a leader.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;
use tracing::debug;

use crate::base::debug_log::{self, OrLog};
use crate::base::error_code::ErrorCode;
use crate::base::shell;
use crate::cli::run::owner;
use crate::cli::run::started::{Started, way_to_end};
use crate::cli::run::up::CLIENTS_REACH;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::{announce_servers, repeat_notices};
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::{DETACHED, ShutdownSignal};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, no_election, out, target};
use crate::client::registry::{self, NewLog};
use crate::external::launch::Launch;
use crate::external::processes::EngineSpec;
use crate::model::wire::control::{ClusterStatus, ErrorBody, NodeRow, NodeState};
use crate::model::wire::programs::ProjectStart;
use crate::trials::harness::temporary_cluster::{
    BOOT_TIMEOUT, is_ready, own_failover, poll_interval,
};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// After this time the user learns what the command waits for.
const NOTE_DELAY: Duration = Duration::from_secs(2);

/// How to start the background process.
pub(crate) struct Start {
    words: Vec<OsString>,
    awaited: Awaited,
    boot_limit: Duration,
    /// What the user's programs do during a long boot. Other nodes need no such note.
    boot_note: Option<&'static str>,
    /// Then no file of the start may remain, even if this process is killed.
    has_owner: bool,
}

/// When a start returns. Each of these includes those before it.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Awaited {
    ControlServer,
    /// This differs only under `cluster compose`, whose control server answers before the services have started.
    Services,
    Leader,
}

/// A background process that has yet to start its cluster.
struct Boot<'a> {
    start: &'a Start,
    global: &'a GlobalArgs,
    child: Child,
    log: NewLog,
    began: Instant,
    answers_since: Option<Instant>,
    has_noted: bool,
    /// How much of `log` we have searched for debug lines.
    shown_bytes: u64,
}

/// Why a boot has no cluster to show.
enum Failure {
    /// The background process has ended, and its log has nothing more to say.
    Ended(CliError),
    /// The log stays.
    Other(CliError),
}

/// Whether this is the background process, which has the same command line.
pub(crate) fn is_in_background() -> bool {
    std::env::var_os(DETACHED).is_some()
}

pub(crate) async fn run(up: &Up, global: &GlobalArgs) -> Result<(), CliError> {
    // This checks the options before anything starts.
    let owner = owner::find(up)?;
    let launch = owner::read_launch(owner.as_ref(), || up.launch(global))?;

    let mut words = Vec::from_iter(std::env::args_os().skip(1));
    words.extend(
        up.chosen_seed(&launch)
            .map(|seed| format!("--seed={seed}").into()),
    );

    let awaited = if launch.options.is_stopped {
        Awaited::ControlServer
    } else {
        Awaited::Leader
    };
    let how = Start {
        has_owner: owner.is_some(),
        ..Start::new(words, launch.engine(), awaited)
    };

    match (start(up, &launch, global, &how).await, &owner) {
        (Err(error), Some(owner)) => Err(owner::explain_failure(owner, error)),
        (started, _) => started,
    }
}

pub(super) async fn start(
    up: &Up,
    launch: &Launch,
    global: &GlobalArgs,
    how: &Start,
) -> Result<(), CliError> {
    announce_servers(launch, CLIENTS_REACH);

    let started = how.spawn(global).await?;
    let global = &up.for_hints(&started.running.state.name, global);

    started.print_cluster(up, launch.subject(), global)?;
    up.announce_stopped_time(launch, global)
}

impl Start {
    /// `words` are the arguments of the background process, and `spec` is what it runs in place of the built-in store.
    pub(crate) fn new(words: Vec<OsString>, spec: Option<&EngineSpec>, awaited: Awaited) -> Start {
        // The boot of an engine has limits of its own, and its error names what it waited for.
        let longest_boot = spec.map(|spec| spec.recipe.longest_boot());
        let boot_note = match spec {
            Some(spec) if spec.only_runs() => {
                Some("the services have their files and open their ports")
            }
            Some(spec) if spec.store().subject().is_users_program() => {
                Some("the nodes listen on PORT and answer")
            }
            _ => None,
        };

        Start {
            words,
            awaited,
            boot_limit: BOOT_TIMEOUT + longest_boot.unwrap_or_default(),
            boot_note,
            has_owner: false,
        }
    }

    /// Starts the background process, and waits until its cluster runs.
    pub(crate) async fn spawn(&self, global: &GlobalArgs) -> Result<Started, CliError> {
        let mut shutdown = ShutdownSignal::new()?;
        if shutdown.is_received() {
            return Err(CliError::silent(INTERRUPTED));
        }

        let mut boot = Boot::begin(self, global)?;
        let result = tokio::select! {
            result = boot.finish() => result,
            () = shutdown.wait() => {
                shutdown.exit_on_next_signal();
                stop(&mut boot.child).await;
                out::note(global, "interrupted: the cluster was stopped before it had a leader");
                Err(Failure::Ended(CliError::silent(INTERRUPTED)))
            }
        };

        result.map_err(|failure| match failure {
            Failure::Ended(error) => {
                // The process may have renamed a stopped cluster before it failed.
                if !global.json {
                    repeat_notices(&boot.log.text());
                }
                boot.log.discard();
                error
            }
            Failure::Other(error) => error,
        })
    }
}

impl<'a> Boot<'a> {
    fn begin(start: &'a Start, global: &'a GlobalArgs) -> Result<Boot<'a>, CliError> {
        let name = global.cluster.clone().unwrap_or_default();
        let log = if start.has_owner {
            NewLog::create_guarded(&name)?
        } else {
            NewLog::create(&name)?
        };

        let child = background_command(&log)
            .and_then(|mut command| command.args(&start.words).stdin(Stdio::null()).spawn())
            .map_err(|error| CliError::system("cannot start in the background", &error))?;

        debug!(process = child.id(), log = %log.path().display(), "the cluster starts in the background");

        Ok(Boot {
            start,
            global,
            child,
            log,
            began: Instant::now(),
            answers_since: None,
            has_noted: false,
            shown_bytes: 0,
        })
    }

    async fn finish(&mut self) -> Result<Started, Failure> {
        loop {
            if let Ok(Some(status)) = self.child.try_wait() {
                self.show_debug_lines();
                return Err(Failure::Ended(child_error(&self.log.text(), status.code())));
            }

            let observed = self.observe().await;
            self.show_debug_lines();
            match observed {
                Some(started) => {
                    if let Some(started) = self.examine(started).await? {
                        return Ok(started);
                    }
                }
                None => self.check_boot().map_err(Failure::Other)?,
            }

            self.note_long_wait();
            tokio::time::sleep(poll_interval(self.began)).await;
        }
    }

    /// The child writes its debug log into a file. A user who waits for a start that hangs needs it on the terminal.
    fn show_debug_lines(&mut self) {
        if !debug_log::is_on() {
            return;
        }

        let lines = self.log.whole_lines_from(self.shown_bytes);
        self.shown_bytes += lines.len() as u64;

        for line in String::from_utf8_lossy(&lines).lines() {
            if debug_log::is_debug_line(line) {
                debug_log::pass_on(line);
            }
        }
    }

    /// Returns `None` if the wait must go on.
    async fn examine(&mut self, started: Started) -> Result<Option<Started>, Failure> {
        if self.start.awaited == Awaited::ControlServer {
            return Ok(Some(started));
        }

        match started.store.project_start() {
            Some(ProjectStart::UnderWay) => return Ok(None),
            Some(ProjectStart::Failed { why }) => {
                stop(&mut self.child).await;
                return Err(Failure::Ended(failed_project(why)));
            }
            Some(ProjectStart::UnknownApi { .. }) => return Ok(Some(started)),
            Some(ProjectStart::KnownApi) | None => {}
        }

        if self.start.awaited == Awaited::Services || has_leader(&started) {
            return Ok(Some(started));
        }
        self.check_election(started).await.map_err(Failure::Other)?;
        Ok(None)
    }

    /// Returns `None` until the control server of our child answers.
    async fn observe(&self) -> Option<Started> {
        let mut running = registry::list_all().ok()?.into_iter();
        let state = running.find(|state| state.pid == self.child.id())?;

        Started::observe(target::connect(state).ok()?).await.ok()
    }

    /// Fails if the nodes have had enough time to elect a leader.
    async fn check_election(&mut self, started: Started) -> Result<(), CliError> {
        let Started {
            running,
            store,
            status,
        } = &started;
        let waited = self
            .answers_since
            .get_or_insert_with(Instant::now)
            .elapsed();

        match own_failover(store) {
            Some(failover) if waited > 2 * failover => {
                let why = no_election::explain(&running.control, status, store).await;
                Err(no_election_error(running, &why))
            }
            None if waited > leader_timeout(status) => Err(no_leader_error(running, status)),
            _ => Ok(()),
        }
    }

    /// Ends the process if it has had enough time to boot.
    fn check_boot(&mut self) -> Result<(), CliError> {
        let limit = self.start.boot_limit;
        if self.began.elapsed() <= limit {
            return Ok(());
        }

        // This fails only if the process has just ended.
        self.child.kill().or_log("kill the background process");
        let message = format!("the cluster did not start within {limit:?}");
        let hint = if self.start.has_owner {
            "to see its output, leave out --detach".to_owned()
        } else {
            format!("see its log: {}", self.log.path().display())
        };
        Err(CliError::new(ErrorCode::BootFailed, message).hint(hint))
    }

    fn note_long_wait(&mut self) {
        let Some(boot_note) = self.start.boot_note else {
            return;
        };
        if self.has_noted || self.began.elapsed() <= NOTE_DELAY {
            return;
        }

        let awaited = self
            .answers_since
            .map_or(boot_note, |_| "the nodes elect a leader");
        out::note(self.global, &format!("waiting until {awaited}"));
        self.has_noted = true;
    }
}

/// Ends the background process as `down` does, and waits for its end.
async fn stop(child: &mut Child) {
    // Both calls fail only if the process has already ended.
    kill_process(Pid::from_child(child), Signal::TERM).or_log("stop the background process");
    while let Ok(None) = child.try_wait() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Prepares a start of this program in the background, with its output in `log`.
pub(super) fn background_command(log: &NewLog) -> std::io::Result<Command> {
    // On macOS, this may be the link `docker`, and under that name the program would read other arguments.
    let program = std::env::current_exe()?.canonicalize()?;

    let mut command = Command::new(&program);
    command
        .arg0(program.with_file_name("cluster"))
        .env(DETACHED, log.name())
        .stdout(log.writer()?)
        .stderr(log.writer()?)
        // Its own process group does not receive the Ctrl-C of this terminal.
        .process_group(0);
    Ok(command)
}

pub(crate) fn failed_project(why: &str) -> CliError {
    CliError::new(ErrorCode::BootFailed, why)
        .hint("correct that, and repeat your `compose up` with --build")
}

/// Whether all nodes follow one leader.
fn has_leader(Started { status, store, .. }: &Started) -> bool {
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
    let (purpose, end) = way_to_end(is_worth_stopping(running));
    let command =
        |name| CommandLine::new(name).in_cluster(shell::unless_default(&running.state.name));

    no_leader(running, &format!(": {}", status.warnings.join("; ")))
        .suggest("see", command("status"))
        .suggest(purpose, command(end))
}

fn is_worth_stopping(running: &RunningCluster) -> bool {
    let options = registry::start_options(&running.state);
    let may_have_directory = options.is_none_or(|options| options.data_dir.is_some());

    may_have_directory && !running.state.purpose.has_owner()
}

/// `why` continues the sentence.
fn no_leader(running: &RunningCluster, why: &str) -> CliError {
    let (name, pid) = (&running.state.name, running.state.pid);
    let message =
        format!("cluster {name} runs in the background (pid {pid}), but has no leader{why}");
    CliError::new(ErrorCode::NoLeader, message)
}

/// The same for a user's own programs.
fn no_election_error(running: &RunningCluster, why: &str) -> CliError {
    let command =
        |name| CommandLine::new(name).in_cluster(shell::unless_default(&running.state.name));

    let (purpose, end) = way_to_end(is_worth_stopping(running));
    no_leader(running, why).hint(format!(
        "to see all output: {}; to draw the messages: {}; {purpose}: {}",
        command("logs"),
        command("save").operand("run.md"),
        command(end)
    ))
}

/// Turns the last lines of the background process's log into an error, and keeps its exit code.
pub(crate) fn child_error(log: &str, code: Option<i32>) -> CliError {
    let mut lines: Vec<&str> = log.trim().lines().collect();
    lines.retain(|line| !debug_log::is_debug_line(line));
    // An error may quote the last lines of a process.
    let start = lines.iter().rposition(|line| line.starts_with("cluster: "));
    let lines = &lines[start.unwrap_or(lines.len().saturating_sub(3))..];
    if let Some(error) = lines
        .last()
        .and_then(|line| serde_json::from_str(line).ok())
    {
        let ErrorBody { error } = error;
        let cli_error = CliError::new(ErrorCode::BootFailed, error.message);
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
    CliError::new(ErrorCode::BootFailed, message).with_exit(exit.unwrap_or(1))
}
