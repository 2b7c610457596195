//! Lets a service wait for its `depends_on`. No healthcheck runs, so an open port counts as health.

use std::time::Duration;

use tokio::time::timeout;

use super::{ProblemKind, TrackedService};
use crate::external::processes::node::Environment;
use crate::external::programs::Condition;
use crate::model::wire::services::ServiceState;

/// Docker takes a while to start the next container, and many projects rely on that. So a service waits until its
/// dependency listens, but not for longer than this: the dependency may in turn wait for the service.
const HEAD_START: Duration = Duration::from_secs(2);

impl Environment {
    /// The error says which dependency has failed, and how.
    pub(in crate::external::processes) async fn await_dependencies(
        &self,
        position: usize,
    ) -> Result<(), String> {
        self.await_each(position, |_| true).await
    }

    /// Like [`await_dependencies`](Self::await_dependencies), but only for those that must complete. A later start
    /// needs no others.
    pub(in crate::external::processes) async fn await_jobs(
        &self,
        position: usize,
    ) -> Result<(), String> {
        self.await_each(position, |condition| condition == Condition::Completed)
            .await
    }

    async fn await_each(
        &self,
        position: usize,
        counts: fn(Condition) -> bool,
    ) -> Result<(), String> {
        let description = self.services.description(position);
        let all = self.services.all();

        for (name, dependency) in &description.settings.dependencies {
            // A note has told the user which services are left out.
            let other = all.iter().position(|service| service.name() == name);
            if let Some(other) = other
                && counts(dependency.condition)
                && let Err(why) = self.await_dependency(other, dependency.condition).await
                && dependency.is_required
            {
                return Err(why);
            }
        }
        Ok(())
    }

    async fn await_dependency(&self, other: usize, condition: Condition) -> Result<(), String> {
        let has_begun = |service: &TrackedService| service.state != ServiceState::Waiting;
        let begun = self.await_service(other, has_begun).await;
        if begun.has_problem(ProblemKind::Blocked) {
            return check(&begun, "the start");
        }

        match condition {
            Condition::Started => {
                let _ = timeout(
                    HEAD_START,
                    self.await_service(other, TrackedService::has_settled),
                )
                .await;
                Ok(())
            }
            Condition::Completed if self.has_runner(other) => self.await_success(other).await,
            // A node of a judge never completes.
            Condition::Healthy | Condition::Completed => {
                let settled = self.await_service(other, TrackedService::has_settled).await;
                let has_finished =
                    settled.state == ServiceState::Exited && settled.exit_code == Some(0);
                if condition == Condition::Healthy && has_finished {
                    let name = settled.name();
                    return Err(format!(
                        "it waits for the health of {name}, which has exited with 0"
                    ));
                }

                check(&settled, "the health")
            }
        }
    }

    async fn await_success(&self, other: usize) -> Result<(), String> {
        let ending = self.await_service(other, |service| !service.state.is_active());
        if self.spec.only_runs() {
            return check(&ending.await, "the success");
        }

        let limit = self.spec.recipe.timers.start;
        let Ok(ended) = timeout(limit, ending).await else {
            let id = self.spec.id(other);
            return Err(format!(
                "it waits for the end of {id}, which still runs after {limit:?}"
            ));
        };
        check(&ended, "the success")
    }

    async fn await_service(
        &self,
        position: usize,
        condition: fn(&TrackedService) -> bool,
    ) -> TrackedService {
        let mut all = self.services.until(|all| condition(&all[position])).await;
        all.swap_remove(position)
    }
}

fn check(dependency: &TrackedService, awaited: &str) -> Result<(), String> {
    match &dependency.problem {
        Some(problem) if matches!(problem.kind, ProblemKind::Blocked | ProblemKind::Ended) => {
            Err(format!(
                "it waits for {awaited} of {}, which has failed:\n  {}",
                dependency.name(),
                problem.explanation
            ))
        }
        _ => Ok(()),
    }
}
