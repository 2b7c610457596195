//! `compose`: the commands of Docker Compose, for the project in the current folder.
//!
//! This file reads the command line, and `project` finds the cluster of the project. That cluster always runs in the
//! background, as Docker's containers do.
//!
//! `up`, `start` and `removal` each get a plan from [`crate::external::compose::plan`]. `apply` lets a running cluster follow it,
//! and `boot` starts a new one.
//!
//! # Differences from Docker
//!
//! `manual/compose.md` has the common differences, and the help of `up`, `start` and `down` has some more. These are
//! the remaining ones. An *orphan* is a container whose service is no longer in the Compose file.
//!
//! - If the set of services, ports or mounts changes, `up` restarts all running services, which keep their files. It
//!   does the same if another list of Compose files changes a service. Orphans and services with an inactive profile then stop.
//!   `up SERVICE` fails in that case if the settings of another running service have changed too.
//! - A change of `dockerfile`, `target` or `external` recreates a container. A change of an ignored setting does not. A
//!   new key for a volume does not either, if the volume keeps its full name. A changed healthcheck restarts its
//!   service, which keeps its files.
//! - A new container gets the latest image with the same `build`. An image that Docker would pull, although another
//!   service builds it, is built.
//! - A Dockerfile without a `RUN` has no stored image, so a new container gets the present files of the context. So
//!   does an existing container that starts again after Ctrl-C. Changes of `ENV`, `WORKDIR` and `VOLUME` need no build.
//! - `start` fails if the project is stopped and has only orphans. Without names, `cluster compose start` also starts
//!   the nodes that `up SERVICE` has left out, and after `down` it starts all services.
//! - `stop` without names also stops orphans and services with an inactive profile. `rm SERVICE` removes either kind.
//! - `stop` sends SIGTERM to the main process and to its children, whatever `stop_signal` says.
//! - A volume is created with the first container that mounts it. An external volume starts empty, even if the project
//!   has a volume of that name.
//! - `down -v` also removes the anonymous volumes that the earlier containers of its services have left.
//! - While its container or a successor exists, an anonymous mount that the user removes and restores gets its data
//!   back. A new anonymous volume never takes over the data of a named volume or a bind mount that had the same target.
//! - `up -d` waits up to 30 s for the published port of each service to open. With `--wait`, a closed one is a failure.
//! - A healthcheck cannot see the processes of its service. A pause leaves the health as it is.
//! - On a running project, a start does not wait for a `service_healthy` with `required: false`.
//! - The log of a service merges standard error into standard output, and ends with `down` or Ctrl-C.
//!   It keeps the last 256 KiB of output.
//! - In `ps --format json`, `ExitCode` is a string.

mod abort;
mod apply;
mod boot;
mod foreground;
mod project;
mod removal;
mod start;
mod up;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand};

use super::exec::Exec;
use super::{Grace, KillSignal, Nodes, Stop, logs, ps, refusals, shell};
use crate::base::shell::CommandLine;
use crate::cli::run::watch;
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::ClusterName;
use crate::model::wire::programs::Networking;
use project::Project;
pub(super) use start::{build_deferred, prepare_stopped, without_container};
use up::Up;

/// Run the project in this directory with Docker Compose commands
///
/// The services run as local processes with your user's permissions and are not sandboxed. The project is a cluster
/// named after its directory, so status, partition, watch and open also work on it.
#[derive(Args)]
#[command(
    override_usage = "cluster compose [-f FILE] [-p NAME] [--network KIND] up [-d] [--build] [--wait] [SERVICE…]
       cluster compose stop | start | restart | kill | pause | unpause | rm [SERVICE…]
       cluster compose ps [-a] [-q] | logs [-f] [--tail N] [SERVICE…] | exec SERVICE COMMAND…
       cluster compose build [--no-cache] | down [-v] [-t SECONDS] | env | version"
)]
#[command(after_help = "Examples:
  eval \"$(cluster compose env)\"  redirects docker and docker-compose to cluster in this shell
  docker compose up --build      builds and starts the project, and shows its output
  cluster compose stop node1     in a second terminal
  cluster compose down -v        also removes the volumes")]
pub(in crate::cli) struct Compose {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    words: Vec<OsString>,
}

impl Compose {
    /// Parses the words after `compose`, and runs nothing.
    pub(in crate::cli) fn check(&self) -> Result<(), clap::Error> {
        Line::try_parse_from(&self.words).map(drop)
    }
}

/// The name under which the user has called us. In two cases `cluster compose` differs from Docker, and programs may
/// rely on that: `up SERVICE` starts no other node, and a command fails if the project does not run.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Dialect {
    Cluster,
    Docker,
}

#[derive(Parser)]
#[command(name = "cluster compose", bin_name = "cluster compose", no_binary_name = true, about = None)]
struct Line {
    /// Compose file; repeat to merge several [default: found in the current directory or the nearest parent, with its
    /// override file]
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// Project name [default: the name of the project directory]
    #[arg(short, long, value_name = "NAME")]
    project_name: Option<ClusterName>,
    /// Network mode of the services [default: private, if the system supports it]
    #[arg(long, value_name = "KIND", global = true, env = shell::NETWORK)]
    network: Option<Networking>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    OfProject(ProjectCommand),
    /// Print a shell command that redirects `docker` and `docker-compose` to this program
    ///
    /// Run eval "$(cluster compose env)" to apply it. This changes only the PATH of the current shell. With --network,
    /// it also sets the default network mode for that shell.
    Env,
    /// Show version information
    #[command(long_flag = "version", short_flag = 'v')]
    Version {
        /// Print only the version number
        #[arg(long)]
        short: bool,
    },
}

#[derive(Subcommand)]
enum ProjectCommand {
    /// Start the services
    ///
    /// `cluster manual compose` lists the main differences from Docker. These are the rarer ones:
    ///
    /// `docker compose up SERVICE` also starts the services in its depends_on, but `cluster compose up SERVICE` starts
    /// no other node. Naming a service does not activate its profile; set COMPOSE_PROFILES instead.
    ///
    /// If a node fails before it opens its port, `up` stops the whole project. Ctrl-C also stops the whole project,
    /// unless you ran `up SERVICE` while the project was already running.
    ///
    /// `up --build` restarts a service if a file in one of its bind mounts has changed.
    ///
    /// A service does not run as PID 1, so a signal that it does not handle terminates it.
    Up(Up),
    /// Run the build steps of the Dockerfiles without starting the services
    Build(Build),
    /// Show the state of each service
    Ps(ps::OfProject),
    /// Show the output of the services
    Logs(Logs),
    /// Stop services with SIGTERM, then SIGKILL, and keep their data
    Stop(Stop),
    /// Start stopped services
    ///
    /// Unlike in Docker, `start SERVICE` creates the container of that service if it has none. `cluster compose start`
    /// ignores depends_on, but `docker compose start` follows it.
    ///
    /// After Ctrl-C has stopped the project, `start` keeps the files of each container but uses the current Compose
    /// file and the latest build. It warns if the settings have changed.
    Start(Nodes),
    /// Restart services
    Restart(Stop),
    /// Kill services with SIGKILL, or send another signal
    Kill(Kill),
    /// Pause services with SIGSTOP
    Pause(Nodes),
    /// Resume paused services
    Unpause(Nodes),
    /// Run a command in the network and file system of a service
    Exec(Exec),
    /// Remove the files of stopped services, except volumes
    Rm(Rm),
    /// Stop the project and remove its files, except volumes
    ///
    /// Unlike in Docker, `down` also stops the services that are no longer in the Compose file, and those whose profile
    /// is inactive.
    Down(Down),
}

#[derive(Args)]
struct Build {
    /// Run all build steps, even if their inputs have not changed
    #[arg(long)]
    no_cache: bool,
    /// These have no effect without images.
    #[arg(long, short = 'q', aliases = ["pull", "parallel", "force-rm"], hide = true, action = clap::ArgAction::Count)]
    quiet: u8,
    /// Build only these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

#[derive(Args)]
#[group(skip)]
struct Logs {
    #[command(flatten)]
    lines: watch::Logs,
    /// Only a terminal gets colours in any case.
    #[arg(long, hide = true)]
    no_color: bool,
    #[arg(long, hide = true)]
    no_log_prefix: bool,
}

impl Logs {
    /// Returns these options for the output in Docker's form.
    fn selection(&self) -> logs::Selection {
        logs::Selection {
            follow: self.lines.follow,
            tail: self.lines.tail,
            since: self.lines.since.map(logs::time_before),
            timestamps: self.lines.timestamps,
            has_prefix: !self.no_log_prefix,
        }
    }
}

#[derive(Args)]
struct Kill {
    #[command(flatten)]
    signal: KillSignal,
    #[command(flatten)]
    nodes: Nodes,
}

#[derive(Args)]
struct Rm {
    /// Stop the services first
    #[arg(short, long)]
    stop: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    force: bool,
    /// Also remove the anonymous volumes that these services have now
    #[arg(short, long)]
    volumes: bool,
    /// Remove only these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

#[derive(Args)]
struct Down {
    /// Also remove the volumes mounted by the Compose file, except external volumes
    ///
    /// A volume stays if another container still uses it. It also stays if it has driver_opts, another driver or an
    /// unknown setting, because such a setting may be meant to protect its data. Unlike in Docker, the anonymous volumes
    /// that an earlier `down` or `rm` has left are removed too.
    #[arg(short, long)]
    volumes: bool,
    /// Also remove the build output, so that the next `up` rebuilds it
    #[arg(long, value_name = "WHICH", value_parser = ["all", "local"])]
    rmi: Option<String>,
    #[command(flatten)]
    grace: Grace,
    /// Remove the files of services that are no longer defined in the Compose file
    #[arg(long)]
    remove_orphans: bool,
}

pub(in crate::cli) fn run(args: &Compose, global: &GlobalArgs) -> Result<(), CliError> {
    run_line(&args.words, Dialect::Cluster, global)
}

pub(super) fn run_line(
    words: &[OsString],
    dialect: Dialect,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let line = match Line::try_parse_from(words) {
        Ok(line) => line,
        Err(error) if is_help(&error) => {
            return out::print_unwrapped(error.render().to_string().trim_end());
        }
        Err(error) => return Err(refusals::explain(&error, words, start_of_refused(words))),
    };
    let command = match line.command {
        Command::Env => return shell::print_line(line.network),
        Command::Version { short: true } => return out::print(env!("CARGO_PKG_VERSION")),
        Command::Version { short: false } => return shell::print_version(),
        Command::OfProject(command) => command,
    };

    let name = line
        .project_name
        .or_else(|| project_of_flag(&line.file, global));
    let is_name_given = name.is_some();
    let located = project::clean_up_and_locate(&line.file, name, &project::running_files())?;
    let global = GlobalArgs {
        cluster: Some(located.name.clone()),
        ..global.clone()
    };
    let project = Project {
        located,
        given_files: line.file,
        is_name_given,
        network: line.network,
        dialect,
        global,
        printed_notes: Default::default(),
    };

    let result = block_on(Box::pin(project.run(&command)));
    result.map_err(|error| error.for_target(&project.global, &[]))
}

/// Returns the project that `cluster --cluster NAME compose` names, if it exists. So `down` does not reach another one.
fn project_of_flag(files: &[PathBuf], global: &GlobalArgs) -> Option<ClusterName> {
    let name = global.typed_cluster()?.clone();

    let located = project::clean_up_and_locate(files, Some(name.clone()), &[]).ok()?;
    if located.volumes.has_data() {
        return Some(name);
    }

    out::note(
        global,
        &format!(
            "warning: --cluster has no effect, because there is no project {}; -p names a new one",
            name.as_str()
        ),
    );
    None
}

/// Begins a command for the project that a refused line names before its mistake.
fn start_of_refused(words: &[OsString]) -> CommandLine {
    let parsed = Line::command()
        .ignore_errors(true)
        .try_get_matches_from(words);
    let matches = parsed.unwrap_or_default();

    let files = matches.try_get_many::<PathBuf>("file").ok().flatten();
    let name = matches
        .try_get_one::<ClusterName>("project_name")
        .ok()
        .flatten();
    command_line(files.into_iter().flatten(), name)
}

/// Repeats `-f` and `-p`, because another project may have other volumes.
fn command_line<'a>(
    files: impl Iterator<Item = &'a PathBuf>,
    name: Option<&ClusterName>,
) -> CommandLine {
    let mut line = CommandLine::new("compose");
    for file in files {
        line = line.arg("-f").path(file);
    }

    if let Some(name) = name {
        line = line.arg("-p").arg(name.as_str());
    }
    line
}

pub(super) fn is_help(error: &clap::Error) -> bool {
    error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand || !error.use_stderr()
}
