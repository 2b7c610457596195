//! Keeps the health of a service in a private network, from the results of its healthcheck.
//!
//! Under `cluster compose`, the check runs on Docker's schedule while the service does. One probe that passes makes the
//! service healthy, and `retries` failures in a row make it unhealthy. As in Docker, that restarts nothing.
//!
//! A judge starts many clusters, and probes would disturb its nodes. So there a check runs only while another service
//! waits for it, and without its intervals.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep, timeout};

use super::probe::Probe;
use super::runner::Runner;
use crate::external::processes::node::{Environment, NodeProcesses};
use crate::external::programs::Healthcheck;
use crate::hosts::cluster::warnings::Warning;
use crate::model::wire::services::Health;

const JUDGED_INTERVAL: Duration = Duration::from_millis(100);

/// Counts the probes of one run of a service.
struct Tally<'a> {
    check: &'a Healthcheck,
    health: Health,
    failures: u32,
}

impl Tally<'_> {
    /// The start period ends early with the first probe that passes. `age` is the time since the start of the service.
    fn is_in_start_period(&self, age: Duration) -> bool {
        self.health == Health::Starting && age < self.check.start_period
    }

    fn interval(&self, age: Duration) -> Duration {
        if self.is_in_start_period(age) {
            self.check.start_interval.min(self.check.start_period - age)
        } else {
            self.check.interval
        }
    }

    /// `age` is that at the beginning of the probe.
    fn add(&mut self, probe: Probe, age: Duration) {
        match probe {
            Probe::Passed => {
                self.failures = 0;
                self.health = Health::Healthy;
            }
            Probe::Failed(_) if self.is_in_start_period(age) => {}
            Probe::Failed(why) => {
                self.failures = self.failures.saturating_add(1);
                if self.failures >= self.check.retries {
                    self.health = Health::Unhealthy { why };
                }
            }
            Probe::CannotRun(why) => self.health = Health::Unchecked { why },
        }
    }
}

impl Runner {
    /// Returns the check that runs as long as the service does.
    pub(super) fn healthcheck(&self) -> Option<Healthcheck> {
        let check = self.service().description.settings.healthcheck.clone();
        check.filter(|_| self.environment.spec.only_runs())
    }

    /// Call this directly after the start. If the check cannot run, the table says so before the start has a result.
    pub(super) async fn watch_health(&self, processes: &NodeProcesses) {
        let Some(check) = self.healthcheck() else {
            return;
        };
        let start = self.service().since;

        let obstacle = self.environment.obstacle_to(&check, self.slot.position);
        if let Some(why) = obstacle.await {
            return self.note_health(Health::Unchecked { why }, start);
        }

        let exit = processes.running[0].exited();
        let runner = self.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                biased;
                _ = exit => {}
                () = runner.keep_probing(&check, start) => {}
            }
        });
    }

    async fn keep_probing(&self, check: &Healthcheck, start: SystemTime) {
        let began = Instant::now();
        let mut tally = Tally {
            check,
            health: Health::Starting,
            failures: 0,
        };

        while !matches!(tally.health, Health::Unchecked { .. }) {
            sleep(tally.interval(began.elapsed())).await;
            if self.core.is_paused(&self.slot.id) {
                continue;
            }

            let age = began.elapsed();
            let probe = self.environment.probe(check, self.slot.position).await;

            // Docker cancels the probe of a container that is paused.
            if !self.core.is_paused(&self.slot.id) {
                tally.add(probe, age);
                self.note_health(tally.health.clone(), start);
            }
        }
    }

    /// `start` tells which run of the service has this health.
    fn note_health(&self, health: Health, start: SystemTime) {
        let service = self.service();
        let was_unhealthy = matches!(service.health, Some(Health::Unhealthy { .. }));

        match &health {
            Health::Healthy if was_unhealthy => self.slot.note("healthy again"),
            Health::Unhealthy { why } if !was_unhealthy => {
                self.slot.note(&format!("unhealthy: {why}"));
            }
            Health::Unchecked { why } => self.slot.note(why),
            _ => {}
        }

        self.change(|service| {
            if service.since == start {
                service.health = Some(health);
            }
        });
    }
}

impl Environment {
    /// Probes a service of a judge until it is healthy. The error says how its last probe has failed.
    pub(super) async fn probe_until_healthy(&self, position: usize) -> Result<(), String> {
        let description = self.services.description(position);
        let Some(check) = &description.settings.healthcheck else {
            return Ok(());
        };

        let limit = self.spec.recipe.timers.start;
        let mut last_failure = "its healthcheck has not ended".to_owned();
        let probing = async {
            if let Some(why) = self.obstacle_to(check, position).await {
                return Some(why);
            }

            loop {
                match self.probe(check, position).await {
                    Probe::Passed => return None,
                    Probe::CannotRun(why) => return Some(why),
                    Probe::Failed(why) => last_failure = why,
                }
                sleep(JUDGED_INTERVAL).await;
            }
        };

        let Ok(obstacle) = timeout(limit, probing).await else {
            return Err(format!("after {limit:?}, {last_failure}"));
        };
        if let Some(problem) = obstacle {
            self.warn(Warning::ServiceFails {
                service: description.id.clone(),
                name: self.spec.name_for_user(position),
                problem,
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHECK: Healthcheck = Healthcheck {
        command: Vec::new(),
        interval: Duration::from_secs(30),
        timeout: Duration::from_secs(30),
        start_period: Duration::from_secs(10),
        start_interval: Duration::from_secs(1),
        retries: 2,
    };

    /// Each probe has its second, and whether it passes. Returns the status and the next interval after each.
    fn play(probes: &[(u64, bool)]) -> Vec<(&'static str, u64)> {
        let check = CHECK;
        let mut tally = Tally {
            check: &check,
            health: Health::Starting,
            failures: 0,
        };

        let step = |&(second, passes): &(u64, bool)| {
            let age = Duration::from_secs(second);
            let failure = Probe::Failed(String::new());
            tally.add(if passes { Probe::Passed } else { failure }, age);

            let status = tally.health.status().unwrap();
            (status, tally.interval(age).as_secs())
        };
        probes.iter().map(step).collect()
    }

    #[test]
    fn failures_count_only_after_the_start_period() {
        let probes = [(1, false), (9, false), (10, false), (40, false), (70, true)];
        let expected = [
            ("starting", 1),
            ("starting", 1),
            ("starting", 30),
            ("unhealthy", 30),
            ("healthy", 30),
        ];
        assert_eq!(play(&probes), expected);
    }

    #[test]
    fn start_interval_ends_with_the_start_period() {
        let check = CHECK;
        let tally = Tally {
            check: &check,
            health: Health::Starting,
            failures: 0,
        };

        let age = Duration::from_millis(9_800);
        assert_eq!(tally.interval(age), Duration::from_millis(200));
    }

    #[test]
    fn passed_probe_ends_the_start_period_and_the_row_of_failures() {
        let probes = [(1, true), (2, false), (3, true), (4, false), (5, false)];
        let statuses = Vec::from_iter(play(&probes).into_iter().map(|(status, _)| status));
        assert_eq!(
            statuses,
            ["healthy", "healthy", "healthy", "healthy", "unhealthy"]
        );
    }
}
