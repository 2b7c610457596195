//! Lets a service wait for its `depends_on`. Where no healthcheck runs, an open port counts as healthy.

use std::time::Duration;

use tokio::time::timeout;

use super::{ProblemKind, TrackedService};
use crate::external::processes::node::Environment;
use crate::external::programs::Condition;
use crate::model::wire::services::{Health, ServiceState};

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
            Condition::Completed => {
                let settled = self.await_service(other, TrackedService::has_settled).await;
                check(&settled, "the health")
            }
            Condition::Healthy => self.await_health(other).await,
        }
    }

    async fn await_health(&self, other: usize) -> Result<(), String> {
        let has_result = |service: &TrackedService| match service.health {
            Some(Health::Starting) => false,
            Some(Health::Healthy | Health::Unhealthy { .. }) => true,
            Some(Health::Unchecked { .. }) | None => service.has_settled(),
        };
        let settled = self.await_service(other, has_result).await;
        let failed = |how: String| format!("it waits for the health of {}, {how}", settled.name());
        let unhealthy = |why: String| failed(format!("which is unhealthy: {why}"));

        match &settled.health {
            // It may have failed before its `restart` gave it another run.
            Some(Health::Healthy) => return Ok(()),
            Some(Health::Unhealthy { why }) => return Err(unhealthy(why.clone())),
            _ => check(&settled, "the health")?,
        }

        let has_check = settled.description.settings.healthcheck.is_some();
        match (settled.state, settled.exit_code) {
            (ServiceState::Exited | ServiceState::Restarting, Some(code)) if has_check => {
                Err(failed(format!("which has exited with {code}")))
            }
            (ServiceState::Exited, Some(0)) => Err(failed("which has exited with 0".to_owned())),
            (ServiceState::Running, _) if !self.spec.only_runs() => {
                self.probe_until_healthy(other).await.map_err(unhealthy)
            }
            _ => Ok(()),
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
