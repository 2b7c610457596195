//! Starts the services that have a runner, and decides whether their start has failed.
//!
//! A service that lives never fails the start, however slow or silent it is.

use std::sync::Arc;

use tokio::time::timeout;

use super::{PortHistory, Problem, ProblemKind, SHORT_START, TrackedService, api};
use crate::external::processes::host::ProcessHost;
use crate::external::processes::node::Environment;
use crate::model::wire::programs::ProjectStart;
use crate::model::wire::services::ServiceState;

impl ProcessHost {
    /// Starts the services of `cluster compose`, and returns at once, so that commands can reach them. The store then
    /// tells how the start goes on.
    pub(in crate::external::processes) fn run_project(self: &Arc<Self>) {
        self.start_runners();

        let environment = self.environment.clone();
        let host = Arc::downgrade(self);
        self.tasks.spawn(async move {
            match environment.await_first_starts().await {
                Ok(()) => api::find(host).await,
                Err(why) => {
                    if let Some(host) = host.upgrade() {
                        host.note_project_start(ProjectStart::Failed { why });
                    }
                }
            }
        });
    }

    /// Starts the services beside the nodes of a judge, and waits for those that should open a port.
    pub(in crate::external::processes) async fn start_beside(&self) -> Result<(), String> {
        let environment = &self.environment;
        let beside = environment.layout.nodes.len()..self.slots.len();
        let servers = Vec::from_iter(
            beside
                .clone()
                .filter(|position| environment.expects_port(*position)),
        );
        self.start_runners();

        let has_result = |all: &[TrackedService]| {
            let have_begun = beside
                .clone()
                .all(|position| all[position].state != ServiceState::Waiting);
            have_begun && servers.iter().all(|position| all[*position].has_settled())
        };
        let all = environment.services.until(has_result).await;

        let blocked = all
            .iter()
            .find(|service| service.has_problem(ProblemKind::Blocked));
        match blocked.and_then(|service| service.problem.as_ref()) {
            Some(problem) => Err(problem.explanation.clone()),
            None => Ok(()),
        }
    }

    fn start_runners(&self) {
        for runner in self.slots.iter().filter_map(|slot| self.runner(slot)) {
            runner.slot.set_desired(false, None);
            self.tasks.spawn(runner.start_in_turn());
        }
    }
}

impl Environment {
    /// A start that takes too long counts as a success, and goes on.
    async fn await_first_starts(&self) -> Result<(), String> {
        let has_result = |all: &[TrackedService]| {
            all.iter().all(TrackedService::has_settled) || self.early_failure(all).is_some()
        };
        let limit = self.spec.recipe.timers.start + SHORT_START;
        let _ = timeout(limit, self.services.until(has_result)).await;

        let all = self.services.all();
        match self.early_failure(&all).or(total_failure(&all)) {
            Some(problem) => Err(problem.explanation.clone()),
            None => Ok(()),
        }
    }

    /// Finds a service that can never start, or a node that has failed for good before it served its published port.
    fn early_failure<'a>(&self, all: &'a [TrackedService]) -> Option<&'a Problem> {
        let has_failed = |(position, service): &(usize, &TrackedService)| {
            let has_ended =
                service.state == ServiceState::Exited && service.has_problem(ProblemKind::Ended);
            let is_missed = service.is_published() && service.port != PortHistory::HasListened;
            service.has_problem(ProblemKind::Blocked)
                || self.is_node(*position) && has_ended && is_missed
        };

        let (_, service) = all.iter().enumerate().find(has_failed)?;
        service.problem.as_ref()
    }
}

/// Returns the first problem, if some services have failed and no other one lives.
fn total_failure(all: &[TrackedService]) -> Option<&Problem> {
    let has_failed = |service: &&TrackedService| {
        service.has_problem(ProblemKind::Ended) || service.has_problem(ProblemKind::Finished)
    };
    let lives = |service: &TrackedService| service.state.is_active() && !has_failed(&service);
    if all.iter().any(lives) {
        return None;
    }

    all.iter().find(has_failed)?.problem.as_ref()
}
