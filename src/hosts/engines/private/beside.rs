//! Runs the services that are no nodes, such as a gateway or a cache. They start once, and no fault reaches them.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tokio::time::{Instant, sleep};

use super::{Phase, Private, isolation};
use crate::base::sync::Mutex;
use crate::hosts::cluster::warnings::Warning;
use crate::hosts::engines::failure::NodeFailure;
use crate::hosts::engines::node::Environment;
use crate::hosts::proxy::Front;
use crate::hosts::student::Condition;
use crate::os::namespaces::EntryFailure;
use crate::os::process::{Process, describe_exit};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Such a service need not listen at all, so the boot goes on after this time.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Each started service by its position, with its published ports.
#[derive(Default)]
pub(super) struct Running(Mutex<Vec<(usize, Process, Vec<Front>)>>);

impl Environment {
    pub(in crate::hosts::engines) async fn start_beside(&self) -> Result<(), NodeFailure> {
        let Some(private) = &self.private else {
            return Ok(());
        };
        let start = async |position: usize| {
            let started = self.start_service(private, position).await;
            started.map_err(|why| {
                NodeFailure::from(format!("{}: {why}", private.services[position].id))
            })
        };
        try_join_all((self.layout.nodes.len()..private.services.len()).map(start))
            .await
            .map(drop)
    }

    async fn start_service(&self, private: &Private, position: usize) -> Result<(), String> {
        private.await_dependencies(position).await;
        let (service, fronts) = (
            &private.services[position],
            self.publish(private, position, None),
        );
        let started = async {
            let command = self.container(private, position, true).await?;
            private.switch.open(position).await;
            try_join_all(fronts.iter().map(Front::open)).await?;
            self.guardian.spawn_server(command, None)
        };
        let mut process = started
            .await
            .map_err(|error| format!("cannot start: {error}"))?;
        process.stdin = None;
        self.output.capture(
            &service.id,
            &self.spec.recipe.processes[0].name,
            &mut process,
        );
        let exited = process.exited();
        private.beside.0.lock().push((position, process, fronts));
        private.reach(position, Phase::Started);

        let all = private
            .services
            .iter()
            .flat_map(|it| &isolation(it).dependencies);
        let conditions = Vec::from_iter(all.filter(|it| it.0 == position).map(|it| it.1));
        let own = isolation(service);
        if conditions.contains(&Condition::Completed) {
            let limit = self.spec.recipe.timers.start;
            match tokio::time::timeout(limit, exited).await {
                Ok(status) if status.success() => private.reach(position, Phase::Ended),
                Ok(status) => {
                    self.output
                        .last_lines(&service.id, &self.spec.recipe.processes[0].name, 0)
                        .await;
                    let end = self.end_of(private, position, status);
                    return Err(format!("other services wait for its success, but it {end}"));
                }
                Err(_) => {
                    return Err(format!(
                        "other services wait for its end, but it still runs after {limit:?}"
                    ));
                }
            }
        } else if own.is_installed || !own.publications.is_empty() || !conditions.is_empty() {
            let began = Instant::now();
            let listening = async {
                while private.backends(position).is_empty() && began.elapsed() < LISTEN_TIMEOUT {
                    sleep(POLL_INTERVAL).await;
                }
            };
            tokio::select! { () = listening => {}, _ = exited => {} }
            private.reach(position, Phase::Listening);
        }
        Ok(())
    }

    fn end_of(
        &self,
        private: &Private,
        position: usize,
        status: std::process::ExitStatus,
    ) -> String {
        match EntryFailure::read(&self.plan_file(position)) {
            Some(EntryFailure::Program(code)) => {
                format!("cannot start: {}", std::io::Error::from_raw_os_error(code))
            }
            Some(EntryFailure::Namespaces(why)) => why,
            None => match self.quote(&private.services[position].id) {
                lines if lines.is_empty() => describe_exit(status),
                lines => format!("{}; its last lines: {lines}", describe_exit(status)),
            },
        }
    }

    pub(in crate::hosts::engines) fn failed_services(&self) -> Vec<Warning> {
        let Some(private) = &self.private else {
            return Vec::new();
        };
        let failure = |(position, process, _): &(usize, Process, _)| {
            let status = process.exit_status().filter(|it| !it.success())?;
            Some(Warning::ServiceEnded {
                service: private.services[*position].id.clone(),
                end: self.end_of(private, *position, status),
            })
        };
        private.beside.0.lock().iter().filter_map(failure).collect()
    }

    pub(in crate::hosts::engines) async fn stop_beside(&self, grace: Duration) {
        let running = self
            .private
            .as_ref()
            .map(|it| std::mem::take(&mut *it.beside.0.lock()));
        join_all(
            running
                .iter()
                .flatten()
                .map(|(_, process, _)| process.stop(grace)),
        )
        .await;
    }
}
