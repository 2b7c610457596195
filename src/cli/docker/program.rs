//! Reads the command line if this program was called as `docker` or `docker-compose`.
//!
//! A command on containers prints each name when it is done, and goes on after an error, as Docker does.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use super::compose::{self, Dialect};
use super::containers::{self, Container};
use super::exec::Exec;
use super::logs::Logs;
use super::network::Network;
use super::shell::{self, DOCKER, DOCKER_COMPOSE};
use super::{Change, Grace, KillSignal, ps, refusals, signal};
use crate::base::error_code::ErrorCode;
use crate::base::task::join_few;
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::faults::DiskDamage;
use crate::model::wire::services::ServiceState;

/// cluster implements these Docker commands for projects started with `docker compose up`
#[derive(Parser)]
#[command(name = "docker", bin_name = "docker", no_binary_name = true)]
#[command(after_help = "For the differences from Docker, see: cluster manual compose")]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the Compose project in the current directory
    #[command(disable_help_flag = true)]
    Compose {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<OsString>,
    },
    #[command(flatten)]
    OfContainers(ContainerCommand),
    #[command(subcommand, hide = true)]
    Container(ContainerCommand),
    /// List networks, or disconnect and reconnect a service
    #[command(subcommand)]
    Network(Network),
    /// Show version information
    #[command(long_flag = "version", short_flag = 'v')]
    Version,
}

#[derive(Subcommand)]
enum ContainerCommand {
    /// List the services of the running projects
    #[command(alias = "ls")]
    Ps(ps::Ps),
    /// Show the output of a service
    Logs(Logs),
    /// Run a command in the network and file system of a service
    Exec(Exec),
    /// Stop services with SIGTERM, then SIGKILL
    Stop(Stop),
    /// Start stopped services
    Start(Names),
    /// Restart services
    Restart(Stop),
    /// Kill services with SIGKILL, or send another signal
    Kill(Kill),
    /// Pause services with SIGSTOP
    Pause(Names),
    /// Resume paused services
    Unpause(Names),
}

#[derive(Args)]
struct Names {
    #[arg(required = true, value_name = "CONTAINER")]
    names: Vec<String>,
}

#[derive(Args)]
struct Stop {
    #[command(flatten)]
    grace: Grace,
    #[command(flatten)]
    names: Names,
}

#[derive(Args)]
struct Kill {
    #[command(flatten)]
    signal: KillSignal,
    #[command(flatten)]
    names: Names,
}

/// Returns `None` if this program was called by another name.
pub(in crate::cli) fn run_if_named_docker() -> Option<ExitCode> {
    let mut words = std::env::args_os();
    let program = words.next()?;
    let words = Vec::from_iter(words);

    let result = match Path::new(&program).file_name()?.to_str()? {
        DOCKER => run(&words),
        DOCKER_COMPOSE => run_compose(&words),
        _ => return None,
    };
    Some(match result.and_then(|()| out::deferred_error()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.report(false),
    })
}

fn run_compose(words: &[OsString]) -> Result<(), CliError> {
    out::defer_errors();
    compose::run_line(words, Dialect::Docker, &GlobalArgs::default())
}

fn run(words: &[OsString]) -> Result<(), CliError> {
    let line = match Line::try_parse_from(words) {
        Ok(line) => line,
        Err(error) if compose::is_help(&error) => {
            return out::print_unwrapped(error.render().to_string().trim_end());
        }
        Err(error) => return Err(refusals::explain_docker(&error, words)),
    };

    match &line.command {
        Command::Compose { words } => run_compose(words),
        Command::Version => shell::print_version(),
        Command::Network(network) => block_on(Box::pin(network.run())),
        Command::OfContainers(command) | Command::Container(command) => {
            block_on(Box::pin(command.run()))
        }
    }
}

impl ContainerCommand {
    async fn run(&self) -> Result<(), CliError> {
        match self {
            ContainerCommand::Ps(args) => ps::print_all(args).await,
            ContainerCommand::Logs(logs) => {
                let all = containers::all().await?;
                let container = containers::find(&all, &logs.container)?;
                logs.selection
                    .print(&container.cluster, &[&container.row])
                    .await
            }
            ContainerCommand::Exec(exec) => {
                let all = containers::all().await?;
                let container = containers::find(&all, &exec.target)?;
                exec.run(&container.cluster, &container.row).await
            }
            ContainerCommand::Stop(stop) => stop.names.change(Change::Stop(stop.grace)).await,
            ContainerCommand::Start(names) => names.change(Change::Start).await,
            ContainerCommand::Restart(stop) => stop.names.change(Change::Restart(stop.grace)).await,
            ContainerCommand::Kill(kill) => kill.names.change(kill.signal.change()).await,
            ContainerCommand::Pause(names) => names.change(Change::Pause).await,
            ContainerCommand::Unpause(names) => names.change(Change::Unpause).await,
        }
    }
}

impl Names {
    async fn change(&self, change: Change) -> Result<(), CliError> {
        out::defer_errors();
        let all = containers::all().await?;

        // A project takes one build at a time.
        let mut ready = Vec::new();
        for name in &self.names {
            ready.push(change.prepare(&all, name).await);
        }

        let apply = async |found: Result<&Container, CliError>| change.apply(found?).await;
        let results = join_few(ready.into_iter().map(apply)).await;

        let mut result = Ok(());
        for (name, changed) in self.names.iter().zip(results) {
            match changed {
                Ok(()) => out::print(name)?,
                Err(error) => {
                    error.print(false);
                    result = Err(CliError::silent(1));
                }
            }
        }
        result
    }
}

impl Change {
    /// Says why Docker would refuse this change in `state`.
    fn refusal(self, state: ServiceState) -> Option<&'static str> {
        let is_paused = state == ServiceState::Paused;

        match self {
            Change::Start if is_paused => Some("is paused; unpause it instead"),
            Change::Pause if is_paused => Some("is already paused"),
            Change::Unpause if !is_paused => Some("is not paused"),
            Change::Pause if !state.has_process() => Some("is not running"),
            Change::Signal(_) if !state.takes_signals() => Some("is not running"),
            Change::Kill if !state.is_active() => Some("is not running"),
            _ => None,
        }
    }

    /// Finds a container, and builds its image if this is its first start.
    async fn prepare<'a>(
        self,
        all: &'a [Container],
        name: &str,
    ) -> Result<&'a Container, CliError> {
        let container = containers::find(all, name)?;

        if matches!(self, Change::Start | Change::Restart(_)) {
            let global = GlobalArgs {
                cluster: container.cluster.state.name.parse().ok(),
                ..GlobalArgs::default()
            };
            let services = std::slice::from_ref(&container.row.service);
            Box::pin(compose::build_deferred(services, &global)).await?;
        }
        Ok(container)
    }

    async fn apply(self, container: &Container) -> Result<(), CliError> {
        let Container { cluster, row } = container;
        if let Some(why) = self.refusal(row.state) {
            return Err(CliError::new(
                ErrorCode::Refused,
                format!("container {} {why}", row.container),
            ));
        }

        let control = &cluster.control;
        let id = &row.id;
        let changed = match self {
            Change::Stop(grace) => control.stop(id, grace.duration()).await,
            Change::Start => control.revive(id, false).await,
            Change::Restart(grace) => {
                cluster.ask(control.stop(id, grace.duration())).await?;
                control.revive(id, false).await
            }
            Change::Kill => control.kill(id, DiskDamage::None).await,
            Change::Signal(number) => return signal::send(cluster, id, number).await,
            Change::Pause => control.pause(id).await,
            Change::Unpause => control.resume(id).await,
        };
        changed.map(drop).map_err(|error| cluster.to_error(error))
    }
}
