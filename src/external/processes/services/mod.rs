//! Runs the services of a Compose file as Docker does: a service needs no port and no API, and may end.
//!
//! ```text
//! Created ─▶ Waiting ─▶ Starting ─▶ Running ─▶ Exited ─▶ Removed
//!                          ▲           │
//!                          └─ Restarting
//! ```
//!
//! Under `cluster compose`, a `runner` takes each service through these states. Otherwise only the services beside the
//! nodes have a runner, because a node must serve its clients before a judge begins.
//!
//! This file has the table of all states. `dependencies` and `boot` wait for changes in it, and `rows` shows it. `api`
//! finds out whether the nodes have roles, `replace` gives a service new files, and `exits` keeps each end.
//! `health` runs the healthchecks, with `probe`.

mod api;
mod boot;
mod dependencies;
mod exits;
mod health;
mod probe;
mod replace;
mod rows;
mod runner;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tracing::debug;

use crate::base::types::NodeId;
use crate::external::processes::node::Environment;
use crate::external::programs::{Condition, Program};
use crate::model::wire::services::{Health, ServiceState};

use exits::Exits;
pub(crate) use replace::Rereader;
pub(super) use runner::Runner;

/// A service that may never open a port gets this time to open one, or to fail.
const SHORT_START: Duration = Duration::from_secs(2);
/// A judge starts many clusters, so it gives a service beside the nodes only this time to open its port.
const JUDGED_START: Duration = Duration::from_secs(10);
/// After this many restarts, nothing waits for a service any longer.
const AWAITED_RESTARTS: u32 = 5;

/// First the nodes, and then the services beside them. The table is empty without a Compose file.
pub(super) struct Services {
    table: watch::Sender<Vec<TrackedService>>,
    pub(super) exits: Exits,
}

/// A service with its present state.
#[derive(Clone)]
pub(super) struct TrackedService {
    pub(super) description: Arc<Program>,
    /// Never `Paused`: a pause is a fault, and the registry of faults knows it.
    pub(super) state: ServiceState,
    since: SystemTime,
    exit_code: Option<i32>,
    /// How often `restart` has started it since the user did.
    restarts: u32,
    port: PortHistory,
    /// Present while it runs under `cluster compose` with a healthcheck.
    health: Option<Health>,
    problem: Option<Problem>,
    /// What a command that waits for the lock of the slot is going to do.
    wish: Option<Wish>,
}

/// A long wait that holds the lock of a slot gives way to these.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wish {
    /// This ends the wait for a port in a shared network.
    Stop,
    /// This also ends the wait after SIGTERM.
    Kill,
}

#[derive(Clone, Copy, PartialEq)]
enum PortHistory {
    Unknown,
    HasListened,
    /// It has run for all the time that we wait, and has opened no port.
    StayedClosed,
}

#[derive(Clone)]
struct Problem {
    kind: ProblemKind,
    /// One line that can follow the name of the service.
    summary: String,
    /// With the name, the last lines and the likely causes.
    explanation: String,
}

#[derive(Clone, Copy, PartialEq)]
enum ProblemKind {
    /// A service in its `depends_on` has failed.
    Blocked,
    Ended,
    /// It has ended with 0, and has never opened its published port. It may be a job.
    Finished,
    /// It runs, but nothing listens behind its published ports.
    Closed,
}

impl TrackedService {
    fn new(description: Program) -> TrackedService {
        let state = if description.starts_later {
            ServiceState::Created
        } else {
            ServiceState::Waiting
        };

        TrackedService {
            description: Arc::new(description),
            state,
            since: SystemTime::now(),
            exit_code: None,
            restarts: 0,
            port: PortHistory::Unknown,
            health: None,
            problem: None,
            wish: None,
        }
    }

    fn start(&mut self) {
        self.state = ServiceState::Starting;
        self.wish = None;
        self.since = SystemTime::now();
    }

    /// Returns its key in the Compose file.
    pub(super) fn name(&self) -> &str {
        let description = &self.description;
        description
            .alias
            .as_deref()
            .unwrap_or(description.id.as_str())
    }

    fn is_published(&self) -> bool {
        !self.description.settings.publications.is_empty()
    }

    fn has_problem(&self, kind: ProblemKind) -> bool {
        self.problem
            .as_ref()
            .is_some_and(|problem| problem.kind == kind)
    }

    fn is_port_closed(&self) -> bool {
        let is_starting = self.state == ServiceState::Starting && self.is_published();
        is_starting || self.has_problem(ProblemKind::Closed)
    }

    /// Whether a wait would show nothing more about its start.
    fn has_settled(&self) -> bool {
        use ServiceState::*;

        let is_unhealthy = matches!(self.health, Some(Health::Unhealthy { .. }));
        let is_hopeless = is_unhealthy || self.restarts >= AWAITED_RESTARTS;
        !matches!(self.state, Waiting | Starting | Restarting) || is_hopeless
    }
}

impl Services {
    pub(super) fn new(descriptions: Vec<Program>) -> Services {
        let services = descriptions.into_iter().map(TrackedService::new);
        Services {
            table: watch::Sender::new(services.collect()),
            exits: Exits::default(),
        }
    }

    pub(super) fn all(&self) -> Vec<TrackedService> {
        self.table.borrow().clone()
    }

    pub(super) fn get(&self, position: usize) -> Option<TrackedService> {
        self.table.borrow().get(position).cloned()
    }

    /// The cluster must come from a Compose file.
    pub(super) fn description(&self, position: usize) -> Arc<Program> {
        self.table.borrow()[position].description.clone()
    }

    fn change(&self, position: usize, change: impl FnOnce(&mut TrackedService)) {
        self.table.send_modify(|all| {
            let Some(service) = all.get_mut(position) else {
                return;
            };

            let before = service.state;
            change(service);
            if !service.state.has_process() {
                service.health = None;
            }
            if service.state != before {
                debug!(
                    service = service.name(),
                    ?before,
                    now = ?service.state,
                    "a service changes its state"
                );
            }

            let has_ended = service.state == ServiceState::Restarting || !service.state.is_active();
            if before.has_process() && has_ended {
                self.exits.add(service.name(), service.exit_code);
            } else if before == ServiceState::Waiting && has_ended {
                self.exits.add(service.name(), None);
            }
        });
    }

    /// Returns the table as soon as it meets `condition`.
    async fn until(&self, condition: impl Fn(&[TrackedService]) -> bool) -> Vec<TrackedService> {
        let mut changes = self.table.subscribe();
        let table = changes.wait_for(|all| condition(all)).await;
        table.expect("this value holds the sender").clone()
    }

    pub(super) fn note_start(&self, position: usize) {
        self.change(position, TrackedService::start);
    }

    pub(super) fn announce(&self, position: usize, wish: Wish) {
        self.change(position, |service| {
            service.wish = service.wish.max(Some(wish))
        });
    }

    /// Whether a service has yet to open its port.
    pub(super) fn is_starting(&self, id: &NodeId) -> bool {
        let is_starting = |service: &TrackedService| {
            service.description.id == *id && service.state == ServiceState::Starting
        };
        self.table.borrow().iter().any(is_starting)
    }

    pub(super) fn is_stop_wanted(&self, position: usize) -> bool {
        self.table.borrow()[position].wish.is_some()
    }

    pub(super) async fn until_kill_is_wanted(&self, position: usize) {
        let is_wanted = |service: &TrackedService| service.wish == Some(Wish::Kill);
        self.until(|all| all.get(position).is_some_and(is_wanted))
            .await;
    }

    pub(super) fn note_listening(&self, position: usize) {
        self.change(position, |service| {
            service.state = ServiceState::Running;
            service.port = PortHistory::HasListened;
            service.problem = None;
        });
    }

    /// Notes that a service has ended for good. This also cancels a start that is still to come.
    pub(super) fn note_stop(&self, position: usize, exit_code: Option<i32>) {
        self.change(position, |service| {
            if !service.state.is_active() {
                return;
            }

            service.state = match exit_code {
                Some(_) => ServiceState::Exited,
                None => ServiceState::Created,
            };
            service.since = SystemTime::now();
            service.exit_code = exit_code;
            service.problem = None;
        });
    }
}

impl Environment {
    /// Returns how long a start waits for the port of a service. Nothing ends the service after that time.
    pub(super) fn patience(&self, position: usize) -> Duration {
        if !self.expects_port(position) {
            SHORT_START
        } else if self.spec.only_runs() {
            self.spec.recipe.timers.start
        } else {
            JUDGED_START
        }
    }

    fn expects_port(&self, position: usize) -> bool {
        let all = self.services.all();
        let service = &all[position];
        if service.port != PortHistory::Unknown {
            return service.port == PortHistory::HasListened;
        }

        let description = &service.description;
        let isolation = description.isolation();
        let is_server = isolation.is_some_and(|isolation| isolation.is_installed);
        let needs_health = |other: &TrackedService| {
            let dependencies = &other.description.settings.dependencies;
            let dependency = dependencies.get(service.name());
            dependency.is_some_and(|dependency| dependency.condition == Condition::Healthy)
        };
        // The port stands in for the health until a check has passed.
        let is_awaited = all.iter().any(needs_health) && service.health != Some(Health::Healthy);
        let is_needed = is_awaited || self.is_node(position) && self.may_have_api();

        service.is_published() || is_server || description.settings.has_port && is_needed
    }
}
