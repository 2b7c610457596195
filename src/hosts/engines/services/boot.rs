//! Starts the services that have a runner, and decides whether their start has failed.
//!
//! A service that lives never fails the start, however slow or silent it is.

use std::sync::Arc;

use tokio::time::timeout;

use super::{PortHistory, Problem, ProblemKind, Service};
use crate::hosts::engines::StartError;
use crate::hosts::engines::host::ProcessHost;
use crate::hosts::engines::node::Environment;
use crate::model::wire::services::ServiceState;

impl ProcessHost {
    /// Boots under `cluster compose`. A start that takes too long goes on in the background.
    pub(in crate::hosts::engines) async fn run_project(self: &Arc<Self>) -> Result<(), StartError> {
        let environment = &self.environment;
        self.start_runners();

        let has_result = |all: &[Service]| {
            all.iter().all(Service::has_settled) || environment.early_failure(all).is_some()
        };
        let limit = environment.spec.recipe.timers.start + super::SHORT_START;
        let _ = timeout(limit, environment.services.until(has_result)).await;

        let all = environment.services.all();
        if let Some(problem) = environment.early_failure(&all).or(total_failure(&all)) {
            let hint = "correct that, and then type: cluster compose up --build";
            return Err(StartError::failed(
                "boot-failed",
                problem.explanation.clone(),
                hint,
            ));
        }

        self.find_api().await;
        Ok(())
    }

    /// Starts the services beside the nodes of a judge, and waits for those that should open a port.
    pub(in crate::hosts::engines) async fn start_beside(&self) -> Result<(), String> {
        let environment = &self.environment;
        let beside = environment.layout.nodes.len()..self.slots.len();
        let servers = Vec::from_iter(
            beside
                .clone()
                .filter(|position| environment.expects_port(*position)),
        );
        self.start_runners();

        let has_result = |all: &[Service]| {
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
    /// Finds a service that can never start, or a node that has ended for good before it served its published port.
    fn early_failure<'a>(&self, all: &'a [Service]) -> Option<&'a Problem> {
        let has_failed = |(position, service): &(usize, &Service)| {
            let has_ended = service.state == ServiceState::Exited && service.problem.is_some();
            let is_missed = service.is_published() && service.port != PortHistory::HasListened;
            service.has_problem(ProblemKind::Blocked)
                || self.is_node(*position) && has_ended && is_missed
        };

        let (_, service) = all.iter().enumerate().find(has_failed)?;
        service.problem.as_ref()
    }
}

/// Returns the first problem, if some services have failed and no other one lives.
fn total_failure(all: &[Service]) -> Option<&Problem> {
    let has_failed = |service: &&Service| service.has_problem(ProblemKind::Ended);
    let lives = |service: &Service| service.state.is_active() && !has_failed(&service);
    if all.iter().any(lives) {
        return None;
    }

    all.iter().find(has_failed)?.problem.as_ref()
}
