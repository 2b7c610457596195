//! Starts one service, watches its port and its end, and obeys its `restart`.
//!
//! The lock of the slot is held only for each step, so a `stop` or a `kill` need not wait for a slow start. Each task
//! knows how often the service had died when it began, and ends once that number has changed.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::{PortHistory, Problem, ProblemKind, TrackedService};
use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::external::processes::failure::NodeFailure;
use crate::external::processes::node::{Environment, NodeProcesses};
use crate::external::processes::private::PortSearch;
use crate::external::processes::slot::Slot;
use crate::external::processes::tasks::Tasks;
use crate::hosts::cluster::core::ClusterCore;
use crate::model::wire::services::{Health, ServiceState};

/// How often we look for the port of a service: during its start, and afterwards.
const START_INTERVAL: Duration = Duration::from_millis(5);
const LATE_INTERVAL: Duration = Duration::from_millis(50);
/// Docker has the same three times. The delay doubles with each end, unless the service has run long enough.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const LONGEST_DELAY: Duration = Duration::from_secs(60);
const LONG_RUN: Duration = Duration::from_secs(10);
/// The exit code of shells for a program that cannot start.
const CANNOT_START: i32 = 127;
const SHARED_NETWORK: &str = "the shared network is a possible cause: there, a program must take its PORT, its peers \
    and its paths from variables or arguments";

#[derive(Clone)]
pub(in crate::external::processes) struct Runner {
    pub(super) slot: Arc<Slot>,
    pub(super) core: Arc<ClusterCore>,
    pub(super) environment: Arc<Environment>,
    pub(super) tasks: Tasks,
    /// The pause before its next restart.
    delay: Duration,
}

impl Runner {
    pub(in crate::external::processes) fn new(
        slot: Arc<Slot>,
        core: Arc<ClusterCore>,
        environment: Arc<Environment>,
        tasks: Tasks,
    ) -> Runner {
        Runner {
            slot,
            core,
            environment,
            tasks,
            delay: FIRST_DELAY,
        }
    }

    pub(super) fn service(&self) -> TrackedService {
        let service = self.environment.services.get(self.slot.position);
        service.expect("only a service has a runner")
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut TrackedService)) {
        self.environment.services.change(self.slot.position, change);
    }

    /// Starts the service once its dependencies allow that, unless the user has started or stopped it by then.
    pub(super) async fn start_in_turn(self) {
        let awaited = self
            .environment
            .await_dependencies(self.slot.position)
            .await;

        let mut processes = self.slot.processes.lock().await;
        if self.service().state != ServiceState::Waiting {
            return;
        }

        match awaited {
            Ok(()) => self.start(&mut processes).await,
            Err(why) => self.change(|service| {
                service.state = ServiceState::Created;
                service.problem = Some(Problem {
                    kind: ProblemKind::Blocked,
                    summary: "did not start, because a service in its `depends_on` has failed"
                        .to_owned(),
                    explanation: format!("{} did not start: {why}", service.name()),
                });
            }),
        }
    }

    /// Starts the service at the user's wish, whatever its dependencies do.
    pub(in crate::external::processes) async fn start_now(&self, processes: &mut NodeProcesses) {
        self.change(|service| {
            service.restarts = 0;
            service.problem = None;
        });

        self.slot.report(&self.core, Event::Revived);
        self.start(processes).await;
    }

    /// Waits for the result of a start. The error says how the service has failed.
    pub(in crate::external::processes) async fn await_start(&self) -> Result<(), String> {
        let position = self.slot.position;
        let has_result = |all: &[TrackedService]| all[position].state != ServiceState::Starting;
        let service = self
            .environment
            .services
            .until(has_result)
            .await
            .swap_remove(position);

        let has_failed =
            service.state == ServiceState::Exited && service.has_problem(ProblemKind::Ended);
        match service.problem {
            Some(problem) if has_failed => Err(problem.summary),
            _ => Ok(()),
        }
    }

    async fn start(&self, processes: &mut NodeProcesses) {
        let began = Instant::now();
        let runs_check = self.healthcheck().is_some();
        self.change(|service| {
            service.start();
            service.health = runs_check.then_some(Health::Starting);
        });
        self.slot.set_desired(true, None);

        match processes.start_service().await {
            Ok(()) => {
                self.watch_health(processes).await;
                let watching = self.clone().watch(processes.deaths, began);
                self.tasks.spawn(watching);
            }
            Err(failure) => self.handle_end(processes, failure, began).await,
        }
    }

    fn watch(self, deaths: u64, began: Instant) -> BoxFuture<'static, ()> {
        async move {
            let mut search = Some(PortSearch::default());

            loop {
                let mut processes = self.slot.processes.lock().await;
                if processes.deaths != deaths {
                    return;
                }
                if processes.exit().is_some() {
                    let failure = processes.explain_end().await;
                    return self.handle_end(&mut processes, failure, began).await;
                }

                if let Some(ongoing) = &mut search
                    && self.look_for_port(&mut processes, ongoing, began).await
                {
                    search = None;
                }

                let exit = processes.running[0].exited();
                drop(processes);
                let interval = match (&search, self.service().state) {
                    (None, _) => Duration::MAX,
                    (Some(_), ServiceState::Starting) => START_INTERVAL,
                    (Some(_), _) => LATE_INTERVAL,
                };
                let _ = timeout(interval, exit).await;
            }
        }
        .boxed()
    }

    /// Returns whether the service listens.
    async fn look_for_port(
        &self,
        processes: &mut NodeProcesses,
        search: &mut PortSearch,
        began: Instant,
    ) -> bool {
        if processes.open_if_listening(search).await {
            self.slot.report_listening(&self.core);
            self.environment.services.note_listening(self.slot.position);
            return true;
        }
        if self.service().state != ServiceState::Starting {
            return false;
        }

        let has_other_port = search.has_other_published_port();
        if has_other_port || began.elapsed() >= self.environment.patience(self.slot.position) {
            let is_missed = self.service().is_published() && !has_other_port;
            let problem = if is_missed {
                let failure = processes.explain_closed_port(began.elapsed()).await;
                Some(self.problem(ProblemKind::Closed, failure))
            } else {
                None
            };

            self.change(|service| {
                service.state = ServiceState::Running;
                service.port = PortHistory::StayedClosed;
                service.problem = problem;
            });
        }
        false
    }

    async fn handle_end(
        &self,
        processes: &mut NodeProcesses,
        failure: NodeFailure,
        began: Instant,
    ) {
        let has_run = !processes.running.is_empty() && !failure.is_before_start();
        self.core.end_pause_of_killed(&self.slot.id);
        processes.kill().await;
        let exit_code = match processes.exit_code {
            Some(code) if has_run => code,
            _ => CANNOT_START,
        };

        let why = failure.without_node(self.environment.spec.lang);
        self.slot.set_desired(true, Some(why.clone()));
        if exit_code == 0 {
            self.slot.note("exited with code 0");
        } else {
            let timed_out = failure.is_timeout();
            self.slot
                .report(&self.core, Event::Crashed { why, timed_out });
        }

        let service = self.service();
        let policy = service.description.settings.restart;
        let may_restart = has_run && self.environment.spec.only_runs() && service.wish.is_none();
        let restarts = may_restart && policy.applies(exit_code, service.restarts);

        // A job may end with success, but a service with a published port is meant to serve.
        let has_served = !service.is_published() || service.port == PortHistory::HasListened;
        let problem = match exit_code {
            0 if has_served || !self.slot.is_node() => None,
            0 => Some(self.problem(ProblemKind::Finished, failure)),
            _ => Some(self.problem(ProblemKind::Ended, failure)),
        };

        self.change(|service| {
            service.state = if restarts {
                ServiceState::Restarting
            } else {
                ServiceState::Exited
            };
            service.since = SystemTime::now();
            service.exit_code = Some(exit_code);
            service.problem = problem;
        });
        if restarts {
            let restart = self
                .clone()
                .restart_later(processes.deaths, began.elapsed());
            self.tasks.spawn(restart);
        }
    }

    fn restart_later(mut self, deaths: u64, last_run: Duration) -> BoxFuture<'static, ()> {
        async move {
            if last_run >= LONG_RUN {
                self.delay = FIRST_DELAY;
            }
            sleep(self.delay).await;
            self.delay = LONGEST_DELAY.min(2 * self.delay);

            // A service that the user has stopped or killed meanwhile stays down.
            let mut processes = self.slot.processes.lock().await;
            if processes.deaths != deaths || self.service().state != ServiceState::Restarting {
                return;
            }

            self.change(|service| service.restarts += 1);
            self.slot.report(&self.core, Event::Revived);
            self.start(&mut processes).await;
        }
        .boxed()
    }

    fn problem(&self, kind: ProblemKind, failure: NodeFailure) -> Problem {
        let spec = &self.environment.spec;
        let mut failure = failure.with_advice(&self.environment);
        // The name of the service stands in place of its id.
        failure.node = None;

        let name = spec.name_for_user(self.slot.position);
        let mut explanation = format!("{name}: {}", failure.describe(Lang::En));
        let mut summary = failure.in_one_line(&self.environment.quote(&self.slot.id));

        // Each library has its own words for a taken port, so the output cannot rule that out.
        let service = self.service();
        let is_start =
            service.state == ServiceState::Starting || service.port != PortHistory::HasListened;
        if is_start && !spec.is_private() {
            explanation += &format!("\n  {SHARED_NETWORK}");
            summary += &format!("; {SHARED_NETWORK}");
        }

        // A stack trace must not lead the user to edit our copy of a file.
        let copy = format!("{}/", self.environment.root(self.slot.position).display());
        Problem {
            kind,
            summary: summary.replace(&copy, "/"),
            explanation: explanation.replace(&copy, "/"),
        }
    }
}
