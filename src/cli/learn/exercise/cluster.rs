//! The clusters of an exercise. They run in this process, one after another, under one name and behind one control port. So
//! other commands and an open page follow the exercise from part to part.

use std::cell::RefCell;
use std::io::{self, BufRead, BufReader};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;

use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::base::task::{self, LocalBoxFuture, boxed_local};
use crate::base::types::{Config, Mode, RaftOptions};
use crate::cli::shared::command_line::{CommandLine, format_duration};
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::serving::ControlPort;
use crate::cli::shared::temporary_cluster::{RECORDING_SIZE, reserve_control_port};
use crate::cli::shared::time_watch::IN_LESSON;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out, temporary_cluster};
use crate::client::control::ControlClient;
use crate::client::registry::{self, ClusterName, Purpose, StateFileLock};
use crate::external::launch::{Launch, Nodes};
use crate::front::lessons::catalog::Part;
use crate::front::lessons::desk::Desk;
use crate::front::lessons::rule::mode_name;
use crate::front::lessons::{LessonError, Stage, Staged};
use crate::model::recording::Recorder;
use crate::replica::multi_leader::{Conflicts, Topology};
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::Setup;

/// The name of the cluster, for commands in other terminals.
pub(super) const NAME: &str = "exercise";

pub(super) struct ExerciseCluster {
    /// `None` if other commands cannot find the cluster.
    name_lock: Option<Arc<StateFileLock>>,
    port: ControlPort,
    lang: Lang,
    /// Cancelled when `cluster down` stops the cluster from another terminal.
    down: CancellationToken,
    booted: RefCell<Option<TemporaryCluster>>,
    /// The disks, if the scenario damages them.
    directory: RefCell<Option<tempfile::TempDir>>,
}

impl ExerciseCluster {
    /// Reserves the name and the control port. No cluster is started yet.
    pub(super) fn new(
        lang: Lang,
        desk: Arc<Desk>,
        down: CancellationToken,
    ) -> Result<ExerciseCluster, CliError> {
        let name_lock = registry::claim_name(&name(), Purpose::Lesson).map_err(|error| {
            CliError::new(ErrorCode::NameTaken, error.to_string())
                .hint("another exercise is running; stop it with Ctrl-C in its terminal")
        })?;
        kept_data::take_name(name_lock.name(), None)?;

        Ok(ExerciseCluster {
            name_lock: Some(Arc::new(name_lock)),
            ..ExerciseCluster::unlisted(lang, desk, down)?
        })
    }

    /// Reserves no name, so the clusters can run beside those of another lesson.
    pub(super) fn unlisted(
        lang: Lang,
        desk: Arc<Desk>,
        down: CancellationToken,
    ) -> Result<ExerciseCluster, CliError> {
        Ok(ExerciseCluster {
            name_lock: None,
            port: ControlPort::open(reserve_control_port()?, Some(desk))?,
            lang,
            down,
            booted: RefCell::default(),
            directory: RefCell::default(),
        })
    }

    /// Boots the cluster that stands beside the menu.
    pub(super) async fn boot_default(&self) -> Result<(), LessonError> {
        let launch = temporary_cluster::launch(Nodes::BuiltIn, None, &named());
        self.boot(launch).await.map(drop)
    }

    async fn boot(&self, mut launch: Launch) -> Result<Staged, LessonError> {
        let options = &mut launch.options;
        let words = self.lang.recorded_words(options.mode, options.raft);
        options.recorder = Some(Recorder::new(RECORDING_SIZE, words).in_language(self.lang));

        let booted = match self.name_lock.clone() {
            Some(lock) => {
                TemporaryCluster::boot_named(launch, lock, &self.port, self.down.clone()).await
            }
            None => TemporaryCluster::boot(launch).await,
        };
        let booted = booted.map_err(|error| LessonError::Start(Box::new(error)))?;

        let staged = Staged {
            control: booted.control.clone(),
            host: booted.cluster.clone(),
            mode: String::new(),
            up: None,
        };
        self.booted.replace(Some(booted));
        Ok(staged)
    }

    pub(super) async fn down(&self) {
        if let Some(booted) = self.booted.take() {
            booted.stop().await;
        }
    }

    /// Returns the client of the control server and its address, once a cluster runs.
    pub(super) fn control(&self) -> Option<(ControlClient, String)> {
        let booted = self.booted.borrow();
        let booted = booted.as_ref()?;

        Some((booted.control.clone(), booted.state.control.clone()))
    }
}

impl Stage for ExerciseCluster {
    fn prepare<'a>(&'a self, part: &'a Part) -> LocalBoxFuture<'a, Result<Staged, LessonError>> {
        boxed_local(async move {
            self.down().await;

            let setup = &part.scenario.setup;
            let nodes = part.sites.map_or(Nodes::BuiltIn, Nodes::Sites);
            let mut launch = temporary_cluster::launch(nodes, Some(setup), &named());

            let directory = temporary_cluster::directory_for(&part.scenario);
            let directory = directory.map_err(|error| LessonError::Cluster(error.line()))?;
            launch.options.data_dir = directory
                .as_ref()
                .map(|directory| directory.path().to_owned());
            self.directory.replace(directory);

            Ok(Staged {
                mode: mode_name(part, self.lang),
                up: Some(up(setup, part.sites)),
                ..self.boot(launch).await?
            })
        })
    }

    fn warn(&self, flaw: &str) {
        out::warn(flaw);
    }
}

/// Returns the flags of `up` for this mode; none for the default.
fn mode_flags(mode: Mode, options: RaftOptions) -> Option<String> {
    let is_default = (mode, options) == (Mode::default(), RaftOptions::default());
    (!is_default).then(|| ModeFlags::command_line(mode, options))
}

pub(super) fn up(setup: &Setup, sites: Option<Topology>) -> CommandLine {
    let flags = mode_flags(setup.mode, setup.safeguards);
    let command = CommandLine::new("up")
        .arg("-d")
        .option("nodes", setup.nodes);
    let command = match (sites, flags) {
        (Some(sites), _) => command
            .option("leaders", sites.leaders)
            .option_unless_default("conflicts", sites.conflicts, Conflicts::default()),
        (None, Some(flags)) => command.args(&flags),
        (None, None) => command,
    };
    let heartbeat = Config::default_heartbeat(setup.nodes);
    let times = [
        ("heartbeat", setup.heartbeat, heartbeat),
        (
            "election-timeout",
            setup.election_timeout,
            Config::default_election_timeout(setup.heartbeat),
        ),
        ("write-timeout", setup.write_timeout, Config::WRITE_TIMEOUT),
    ];
    times
        .into_iter()
        .fold(command, |command, (name, time, default)| {
            command.option_unless_default(name, format_duration(time), format_duration(default))
        })
}

/// Runs a command of the lesson, and returns what it prints. The command names the cluster if that is necessary.
pub(super) async fn run_check(words: Vec<String>, width: usize) -> Result<String, CliError> {
    let running = task::run_blocking(move || {
        let mut command = command(&words, width)?;
        command.env_remove("CLUSTER_NAME").env(IN_LESSON, "1");

        let output = command.output()?;
        Ok([output.stdout, output.stderr].concat())
    });

    let printed = flatten(running.await)?;
    Ok(String::from_utf8_lossy(&printed).trim_end().to_owned())
}

/// Runs a command of the student. Each line is shown at once, because the command may say what it waits for.
pub(super) async fn run_typed(
    words: Vec<String>,
    width: usize,
    show: fn(&str) -> Result<(), CliError>,
) -> Result<ExitStatus, CliError> {
    let running = task::run_blocking(move || {
        let (reader, writer) = io::pipe()?;
        let mut child = command(&words, width)?
            .env("CLUSTER_NAME", NAME)
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()?;

        let shown = BufReader::new(reader)
            .split(b'\n')
            .map_while(Result::ok)
            .try_for_each(|line| show(&String::from_utf8_lossy(&line)));
        let status = child.wait()?;
        Ok(shown.map(|()| status))
    });

    flatten(running.await)?
}

/// Prepares a `cluster` command as in another terminal, which has `width` columns.
fn command(words: &[String], width: usize) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(words).stdin(Stdio::null());
    command.env(out::COLUMNS, width.to_string());

    Ok(command)
}

fn flatten<T>(ran: Result<io::Result<T>, JoinError>) -> Result<T, CliError> {
    let result = ran.map_err(io::Error::other).and_then(|result| result);

    result.map_err(|error| CliError::system("cannot run a command", &error))
}

fn name() -> ClusterName {
    NAME.parse().unwrap_or_default()
}

fn named() -> GlobalArgs {
    GlobalArgs {
        cluster: Some(name()),
        ..GlobalArgs::default()
    }
}
