//! `compose up` without `-d`: shows the output of the services, and stops them at Ctrl-C.
//!
//! `up SERVICE` shows and stops only the named services, unless it has started the project itself. Without names, the
//! command neither shows nor watches a service with `attach: false`.

use tokio::time::sleep;
use tracing::debug;

use super::abort::Abort;
use super::project::Project;
use super::up::{POLL_INTERVAL, Up};
use crate::base::types::NodeId;
use crate::cli::run::started::{Place, Started};
use crate::cli::run::{detach, down, watch};
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, out, target};
use crate::model::wire::programs::ProjectStart;
use crate::model::wire::services::{ServiceRow, ServiceState};

impl Project {
    /// Returns at Ctrl-C, after a failed start, or once each service has ended by itself. With `is_new`, this command has
    /// started the project. The result is the exit code.
    pub(super) async fn follow(
        &self,
        cluster: &RunningCluster,
        args: &Up,
        is_new: bool,
        abort: Option<Abort<'_>>,
    ) -> Result<u8, CliError> {
        let mut shutdown = ShutdownSignal::new()?;
        let rows = cluster.services().await?;
        let ids_of = |services: &[String]| {
            let chosen = rows.iter().filter(|row| services.contains(&row.service));
            Vec::from_iter(chosen.map(|row| row.id.clone()))
        };
        let named = ids_of(&args.services);

        let mut watched = args.services.clone();
        let mut shown = self.attached_among(&rows);
        if watched.is_empty() {
            watched.clone_from(&shown);
        } else {
            shown.retain(|service| watched.contains(service));
        }
        if shown.is_empty() {
            shown.clone_from(&watched);
        }

        let logs = watch::Logs::following()
            .of_nodes(ids_of(&shown).iter().map(NodeId::to_string).collect());
        let watch_services = async {
            if let Some(abort) = &abort {
                return self.run_until_exit(abort, &watched, is_new).await;
            }

            if is_new {
                self.report_start(cluster).await?;
            }
            all_have_ended(cluster, &ids_of(&watched)).await;

            let rows = cluster.services().await.unwrap_or_default();
            if args.services.is_empty() && rows.iter().any(|row| row.state.is_active()) {
                out::print("the attached services have ended, and the others run on")?;
            } else {
                out::print("the services have ended")?;
            }
            Ok(0)
        };

        // A test that was cut short must not count as passed.
        let early_code = if abort.is_some() { INTERRUPTED } else { 0 };

        let mut following = std::pin::pin!(watch::logs(&logs, &self.global));
        if !shutdown.is_received() {
            tokio::select! {
                followed = &mut following => return followed.map(|()| early_code),
                watched = watch_services => {
                    // Docker keeps the containers that have ended, with their output.
                    if watched.is_err() {
                        down::end(cluster, args.grace.duration(), &self.global).await?;
                    }
                    return watched;
                }
                () = shutdown.wait() => {}
            }
        }

        shutdown.exit_on_next_signal();
        if is_new || named.is_empty() {
            // The log goes on, so that the user sees what the services print while they stop.
            let ending = down::end(cluster, args.grace.duration(), &self.global);
            let mut ending = std::pin::pin!(ending);
            let ended = tokio::select! {
                biased;
                _ = following => ending.await,
                ended = &mut ending => ended,
            };
            return ended.map(|()| early_code);
        }
        down::stop_services(cluster, &named, args.grace.duration()).await?;
        Ok(early_code)
    }

    async fn run_until_exit(
        &self,
        abort: &Abort<'_>,
        watched: &[String],
        is_new: bool,
    ) -> Result<u8, CliError> {
        let report = async {
            // A failed start is an exit too, and `abort` reports it.
            if is_new && let Err(error) = self.report_start(abort.cluster).await {
                debug!(?error, "the start has failed");
            }
            std::future::pending().await
        };
        let first = tokio::select! {
            first = abort.first_exit(watched) => first,
            never = report => never,
        };

        let first = match first {
            Ok(first) => first,
            // The reader of the log reports a cluster that is gone.
            Err(_) if !self.is_running() => std::future::pending().await,
            Err(error) => return Err(error),
        };

        self.note(&format!("{first} has ended, so the services stop"));
        abort.finish(&first).await
    }

    /// Waits for the result of the start, and prints it.
    async fn report_start(&self, cluster: &RunningCluster) -> Result<(), CliError> {
        // Another command may end the project meanwhile, and the reader of the log reports that.
        let Ok(store) = cluster.started_store().await else {
            return Ok(());
        };
        if let Some(ProjectStart::Failed { why }) = store.project_start() {
            return Err(detach::failed_project(why).context(&self.file_name()));
        }

        let report = async {
            let started = Started::observe(target::find_running(&self.global)?).await?;
            started
                .print_project(Place::Foreground, self.command_line(), &self.global)
                .await
        };
        report.await.or(Ok(()))
    }
}

/// Waits for the `named` services, or for all. One that the user has stopped does not count, because the user may start
/// it again.
async fn all_have_ended(cluster: &RunningCluster, named: &[NodeId]) {
    loop {
        sleep(POLL_INTERVAL).await;

        let mut services = cluster.services().await.unwrap_or_default();
        services.retain(|row| named.is_empty() || named.contains(&row.id));
        let has_ended = services.iter().any(|row| row.has_ended_by_itself);
        let is_over =
            |row: &ServiceRow| row.has_ended_by_itself || row.state == ServiceState::Created;

        if has_ended && services.iter().all(is_over) {
            // The reader of the log needs a moment for the last lines.
            return sleep(2 * POLL_INTERVAL).await;
        }
    }
}
