//! `up --abort-on-container-exit` and `--exit-code-from`: waits for the first exit, and stops the other services.
//!
//! The cluster lists every exit, so the result is the first one even if `restart` has started the service again. The
//! process of the cluster stays, so `logs` and `ps -a` still answer, as in Docker.

use std::time::Duration;

use tokio::time::sleep;

use super::up::{POLL_INTERVAL, Up};
use crate::cli::run::down;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, out};
use crate::model::wire::services::{ServiceExit, ServiceRow};

/// How long one request waits for an exit.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Abort<'a> {
    pub(super) cluster: &'a RunningCluster,
    pub(super) args: &'a Up,
    /// Those that the command runs, with their dependencies.
    pub(super) services: &'a [String],
    /// The number of the last exit before this command.
    pub(super) last_exit: u64,
}

/// Returns the number of the last exit so far, or 0.
pub(super) async fn last_exit(cluster: &RunningCluster) -> Result<u64, CliError> {
    let exits = cluster
        .ask(cluster.control.exits(0, Duration::ZERO))
        .await?;
    Ok(exits.last().map_or(0, |exit| exit.seq))
}

impl Abort<'_> {
    /// Returns the first of the `watched` services that exits; none stand for all. Any service that cannot start counts
    /// too, because nothing else might end the wait.
    pub(super) async fn first_exit(&self, watched: &[String]) -> Result<String, CliError> {
        let watches_all = !watched.iter().any(|name| self.services.contains(name));
        let counts = |exit: &&ServiceExit| {
            let is_chosen = self.args.exit_code_from.as_ref() == Some(&exit.service);
            let is_watched = watches_all || is_chosen || watched.contains(&exit.service);
            self.services.contains(&exit.service) && (is_watched || exit.exit_code.is_none())
        };

        // In this order, a service that has ended by now is among the exits.
        let mut rows = self.rows().await?;
        let mut exits = self.exits(0, Duration::ZERO).await?;
        rows.retain(|row| {
            !row.state.is_active() && exits.iter().all(|exit| exit.service != row.service)
        });

        // The success of another service must not hide a failed start.
        let first_code = exits.iter().find(counts).and_then(|exit| exit.exit_code);
        if let Some(not_started) = rows.first()
            && first_code.unwrap_or(0) == 0
        {
            return Ok(not_started.service.clone());
        }

        let mut seq = 0;
        loop {
            if let Some(first) = exits.iter().find(counts) {
                return Ok(first.service.clone());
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
        let exits = self.exits(0, Duration::ZERO).await?;

        // The reader of the log needs a moment for the last lines.
        sleep(2 * POLL_INTERVAL).await;
        for problem in rows.iter().filter_map(|row| row.problem.as_ref()) {
            out::warn(problem);
        }

        let code_of = |service: &str| {
            let exit = exits.iter().find(|exit| exit.service == service)?;
            u8::try_from(exit.exit_code?).ok()
        };
        let chosen = self.args.exit_code_from.as_deref().unwrap_or(first);
        let absent = match (code_of(chosen), code_of(first)) {
            (None, _) => chosen,
            (Some(0), None) => first,
            (Some(code), _) => return Ok(code),
        };

        out::warn(&format!("{absent} has not run"));
        Ok(1)
    }

    async fn rows(&self) -> Result<Vec<ServiceRow>, CliError> {
        let mut rows = self.cluster.services().await?;
        rows.retain(|row| self.services.contains(&row.service));
        Ok(rows)
    }

    /// Returns the exits of this command after number `seq`, and waits up to `patience` for one.
    async fn exits(&self, seq: u64, patience: Duration) -> Result<Vec<ServiceExit>, CliError> {
        let exits = self
            .cluster
            .control
            .exits(seq.max(self.last_exit), patience);
        self.cluster.ask(exits).await
    }
}
