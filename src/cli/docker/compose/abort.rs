//! `up --abort-on-container-exit` and `--exit-code-from`: waits for the first exit, and stops the other services.
//!
//! The cluster lists every exit, so the result is the first one even if `restart` has started the service again. The
//! process of the cluster stays, so `logs` and `ps -a` still answer, as in Docker.

use std::time::Duration;

use tokio::time::sleep;

use super::project::RunningProject;
use super::up::{POLL_INTERVAL, Up};
use crate::base::error_code::ErrorCode;
use crate::cli::run::down;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, out};
use crate::client::control::ControlError;
use crate::model::wire::services::{ServiceExit, ServiceRow};

/// How long one request waits for an exit.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Abort<'a> {
    pub(super) cluster: &'a RunningCluster,
    pub(super) args: &'a Up,
    /// Those that the command runs, with their dependencies.
    pub(super) services: &'a [String],
    /// The number of the last exit before the command.
    pub(super) last_exit: u64,
}

/// Returns `None` for the cluster of an earlier version, which lists no exits.
pub(super) async fn last_exit(running: &RunningProject) -> Result<Option<u64>, CliError> {
    match running.cluster.control.exits(0, Duration::ZERO).await {
        Ok(exits) => Ok(Some(exits.last().map_or(0, |exit| exit.seq))),
        Err(ControlError::Rejected(detail)) if detail.has(ErrorCode::UnknownRoute) => Ok(None),
        Err(error) => Err(running.cluster.to_error(error)),
    }
}

impl Abort<'_> {
    /// Returns the first of the `watched` services that exits; none stand for all. Any service that cannot start counts
    /// too, because nothing else might end the wait.
    pub(super) async fn first_exit(&self, watched: &[String]) -> Result<String, CliError> {
        let is_watched = |exit: &ServiceExit| {
            let is_chosen = self.args.exit_code_from.as_ref() == Some(&exit.service);
            is_chosen || watched.is_empty() || watched.contains(&exit.service)
        };
        let counts = |exit: &&ServiceExit| {
            self.services.contains(&exit.service) && (is_watched(exit) || exit.exit_code.is_none())
        };

        // In this order, a service that has ended by now is among the exits.
        let rows = self.rows().await?;
        let mut exits = self.exits(self.last_exit, Duration::ZERO).await?;
        let has_run = |row: &ServiceRow| {
            row.state.is_active() || exits.iter().any(|exit| exit.service == row.service)
        };
        let not_started = rows
            .into_iter()
            .find(|row| !has_run(row))
            .map(|row| row.service);

        let mut seq = self.last_exit;
        loop {
            let exited = exits.iter().find(counts).map(|exit| exit.service.clone());
            if let Some(first) = exited.or(not_started.clone()) {
                return Ok(first);
            }

            seq = exits.last().map_or(seq, |exit| exit.seq);
            exits = self.exits(seq, PATIENCE).await?;
        }
    }

    /// Stops the services, and returns the exit code of the command.
    pub(super) async fn finish(&self, first: &str) -> Result<u8, CliError> {
        // A stop clears the problem of a service that is restarting.
        let rows = self.rows().await?;
        let ids = Vec::from_iter(rows.iter().map(|row| row.id.clone()));
        down::stop_services(self.cluster, &ids, self.args.grace.duration()).await?;
        let exits = self.exits(self.last_exit, Duration::ZERO).await?;

        // The reader of the log needs a moment for the last lines.
        sleep(2 * POLL_INTERVAL).await;
        for problem in rows.iter().filter_map(|row| row.problem.as_ref()) {
            out::warn(problem);
        }

        let chosen = self.args.exit_code_from.as_deref().unwrap_or(first);
        let exit = exits.iter().find(|exit| exit.service == chosen);
        let Some(code) = exit.and_then(|exit| u8::try_from(exit.exit_code?).ok()) else {
            out::warn(&format!("{chosen} has not run"));
            return Ok(1);
        };
        Ok(code)
    }

    async fn rows(&self) -> Result<Vec<ServiceRow>, CliError> {
        let mut rows = self.cluster.services().await?;
        rows.retain(|row| self.services.contains(&row.service));
        Ok(rows)
    }

    async fn exits(&self, seq: u64, patience: Duration) -> Result<Vec<ServiceExit>, CliError> {
        self.cluster
            .ask(self.cluster.control.exits(seq, patience))
            .await
    }
}
