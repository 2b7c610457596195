//! `up --abort-on-container-exit` and `--exit-code-from`: waits for the first exit, and stops the other services.
//!
//! The process of the cluster stays, so `logs` and `ps -a` still answer, as in Docker.

use tokio::time::sleep;

use super::project::RunningProject;
use super::up::{POLL_INTERVAL, Up};
use crate::cli::run::down;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, out};
use crate::model::wire::services::{ServiceRow, ServiceState};

pub(super) struct Abort<'a> {
    pub(super) cluster: &'a RunningCluster,
    pub(super) args: &'a Up,
    /// Those that the command runs, with their dependencies.
    pub(super) services: &'a [String],
    /// The project before the command.
    pub(super) before: Option<&'a RunningProject>,
}

impl Abort<'_> {
    /// A service that could not start counts too, because nothing else might end the wait.
    pub(super) async fn first_exit(&self) -> ServiceRow {
        loop {
            // The reader of the log reports a cluster that is gone.
            let mut rows = self.rows().await.unwrap_or_default();
            rows.retain(|row| self.is_watched(row));
            rows.retain(|row| !row.state.is_active() || row.state == ServiceState::Restarting);

            let order = |row: &ServiceRow| (self.exit_code(row).is_none(), row.since.clone());
            if let Some(first) = rows.into_iter().min_by_key(order) {
                return first;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops the services, and returns the exit code of the command.
    pub(super) async fn finish(&self, first: &ServiceRow) -> Result<u8, CliError> {
        let ids = Vec::from_iter(self.rows().await?.into_iter().map(|row| row.id));
        down::stop_services(self.cluster, &ids, self.args.grace.duration()).await?;
        let rows = self.rows().await?;

        // The reader of the log needs a moment for the last lines.
        sleep(2 * POLL_INTERVAL).await;
        for problem in rows.iter().filter_map(|row| row.problem.as_ref()) {
            out::warn(problem);
        }

        let chosen = rows.iter().find(|row| self.is_chosen(row)).unwrap_or(first);
        let Some(code) = self.exit_code(chosen) else {
            out::warn(&format!("{} has not run", chosen.service));
            return Ok(1);
        };
        Ok(code)
    }

    async fn rows(&self) -> Result<Vec<ServiceRow>, CliError> {
        let mut rows = self.cluster.services().await?;
        rows.retain(|row| self.services.contains(&row.service));
        Ok(rows)
    }

    /// `up SERVICE` does not watch the dependencies, which may be jobs.
    fn is_watched(&self, row: &ServiceRow) -> bool {
        let named = &self.args.services;
        named.is_empty() || named.contains(&row.service) || self.is_chosen(row)
    }

    fn is_chosen(&self, row: &ServiceRow) -> bool {
        self.args.exit_code_from.as_ref() == Some(&row.service)
    }

    /// The code of an earlier run must not count as the result of this one.
    fn exit_code(&self, row: &ServiceRow) -> Option<u8> {
        let earlier = self.before.and_then(|project| project.row(&row.service));
        let is_old = earlier.is_some_and(|earlier| earlier.since == row.since);
        if is_old || row.state == ServiceState::Removed {
            return None;
        }
        u8::try_from(row.exit_code?).ok()
    }
}
