//! `exec`: runs a command with the network, the files and the variables of a service.
//!
//! The cluster says how to enter the service, and this process then becomes the command. So the command has our
//! terminal, and its exit code is ours.
//!
//! `pause` of the service does not affect the command. A process that the command leaves in the background keeps our
//! output open, unless the command redirects it.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::CliError;
use crate::cli::shared::target::RunningCluster;
use crate::model::wire::services::{ServiceRow, ServiceState};

#[derive(Args)]
pub(super) struct Exec {
    /// Pass stdin to the command; `compose exec` always does
    #[arg(short, long)]
    interactive: bool,
    /// The command has our terminal, if we have one.
    #[arg(short, long, short_alias = 'T', aliases = ["no-TTY", "no-tty", "privileged"], hide = true, action = clap::ArgAction::Count)]
    tty: u8,
    /// Only one user exists.
    #[arg(short, long, hide = true)]
    user: Option<String>,
    /// Set an environment variable
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Working directory of the command inside the service
    #[arg(short, long, value_name = "DIR")]
    workdir: Option<String>,
    #[arg(value_name = "SERVICE")]
    pub(super) target: String,
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

impl Exec {
    pub(super) async fn run(
        &self,
        cluster: &RunningCluster,
        service: &ServiceRow,
    ) -> Result<(), CliError> {
        let input = if self.interactive {
            Stdio::inherit()
        } else {
            Stdio::null()
        };
        self.become_command(cluster, service, input).await
    }

    pub(super) async fn run_with_input(
        &self,
        cluster: &RunningCluster,
        service: &ServiceRow,
    ) -> Result<(), CliError> {
        self.become_command(cluster, service, Stdio::inherit())
            .await
    }

    /// Returns only if that fails.
    async fn become_command(
        &self,
        cluster: &RunningCluster,
        service: &ServiceRow,
        input: Stdio,
    ) -> Result<(), CliError> {
        if service.state == ServiceState::Paused {
            return Err(CliError::new(
                ErrorCode::Refused,
                format!("{} is paused", service.container),
            ));
        }
        let entrance = cluster.ask(cluster.control.entrance(&service.id)).await?;
        let cannot_start = |error| CliError::system("cannot start the command", &error);

        let mut command = Command::new(std::env::current_exe().map_err(cannot_start)?);
        command.args(&entrance.arguments);
        command.arg(self.workdir.as_ref().unwrap_or(&entrance.directory));
        command.args(&self.command);

        command.env_clear().envs(&entrance.variables);
        for setting in &self.env {
            match setting.split_once('=') {
                Some((name, value)) => command.env(name, value),
                None => command.envs(std::env::var_os(setting).map(|value| (setting, value))),
            };
        }

        Err(cannot_start(command.stdin(input).exec()))
    }
}
