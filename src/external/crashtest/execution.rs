//! One copy of the command, behind a gate of its own.
//!
//! The gate is a proxy in front of all servers. It can hold each request and each answer, as a [`Passage`].
//!
//! The command ends by itself, at its time limit, by our SIGTERM once it is idle, or by our SIGKILL once it listens.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};

use super::comparison::Comparison;
use super::exemptions::Exemption;
use super::idle::{IdleMoment, until_idle};
use super::listening::{Listening, says_port_is_taken};
use super::server_set::{Node, ServerSet};
use super::servers::ServerPool;
use crate::external::points::command::Running;
use crate::external::points::run::{Ending, Failure, RunError};
use crate::external::proxy::Gate;
use crate::hosts::cluster::requests::Passage;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long an idle worker may take to exit after SIGTERM.
const STOP_GRACE: Duration = Duration::from_secs(10);

pub(super) type Passages = UnboundedReceiver<Passage>;

impl Failure {
    pub(super) fn is_port_conflict(&self) -> bool {
        let mut lines = self.error.excerpt.iter();
        lines.any(|line| says_port_is_taken(line))
    }
}

/// The servers of a run, and what it needs to start copies on them.
#[derive(Clone, Copy)]
pub(super) struct CommandRunner<'a, 'b> {
    pub(super) pool: &'a ServerPool<'b>,
    pub(super) servers: &'a ServerSet,
    pub(super) comparison: &'a RefCell<Comparison<'b>>,
    /// The time limit of each copy.
    pub(super) limit: Duration,
    /// We stop a copy that has been idle for this time.
    pub(super) idle: Option<Duration>,
}

pub(super) struct Execution<'a, 'b> {
    pub(super) runner: CommandRunner<'a, 'b>,
    pub(super) gate: Gate,
    pub(super) running: Arc<Running>,
    /// Only with `--stop-when-listening`.
    listening: Option<Listening>,
    pub(super) began: Instant,
    /// How long it had run when we found it idle, and began to stop it.
    pub(super) stopped_after: Cell<Option<Duration>>,
    /// What we saw then.
    pub(super) idle_moment: Cell<Option<IdleMoment>>,
}

impl<'a, 'b> CommandRunner<'a, 'b> {
    pub(super) fn new(
        pool: &'a ServerPool<'b>,
        servers: &'a ServerSet,
        comparison: &'a RefCell<Comparison<'b>>,
        limit: Duration,
    ) -> CommandRunner<'a, 'b> {
        CommandRunner {
            pool,
            servers,
            comparison,
            limit,
            idle: pool.setup.idle,
        }
    }

    /// Starts a copy. Each of its requests and answers waits in the [`Passages`], until those are dropped.
    pub(super) async fn start(self) -> Result<(Execution<'a, 'b>, Passages), RunError> {
        let setup = self.pool.setup;
        let gate = self.open_gate().await?;
        let passages = gate.requests().follow();

        let command = (setup.command)(&self.servers.seen_at(gate.addresses()));
        let running = Arc::new(Running::start(&self.pool.guardian, command, "the command")?);

        let (listening, passages) = if setup.stops_when_listening {
            let (listening, checked) = Listening::watch(running.clone(), passages);
            (Some(listening), checked)
        } else {
            (None, passages)
        };

        let execution = Execution {
            runner: self,
            gate,
            running,
            listening,
            began: Instant::now(),
            stopped_after: Cell::default(),
            idle_moment: Cell::default(),
        };
        Ok((execution, passages))
    }

    async fn open_gate(self) -> Result<Gate, RunError> {
        let subjects = self.pool.setup.subjects;
        let server = |node: &Node| (node.address, subjects[node.subject].protocol);
        let servers = Vec::from_iter(self.servers.nodes.iter().map(server));

        let opened = Gate::open(&servers).await;
        opened.map_err(|error| RunError::system("cannot open a port", &error))
    }

    /// Starts a copy whose gate holds nothing.
    pub(super) async fn start_unhindered(self) -> Result<Execution<'a, 'b>, RunError> {
        let (execution, passages) = self.start().await?;
        drop(passages);
        Ok(execution)
    }

    /// Runs the command to its end without a fault, and waits until the servers have done all that it asked for.
    pub(super) async fn run(self) -> Result<Option<Failure>, RunError> {
        let execution = self.start_unhindered().await?;
        let failure = execution.end().await?;
        self.servers.end_sessions().await?;
        Ok(failure)
    }
}

impl Execution<'_, '_> {
    /// Waits for the end of the command, and returns how it has failed. A command that we stop has not failed.
    ///
    /// The time limit and the idle time begin anew with each call, so a hold between two calls does not count.
    pub(super) async fn end(&self) -> Result<Option<Failure>, RunError> {
        let own_ending = tokio::select! {
            ending = self.running.ending(self.runner.limit) => Some(ending?),
            moment = self.becomes_idle() => {
                self.idle_moment.set(Some(moment));
                self.stopped_after.set(Some(self.began.elapsed()));
                self.running.process.stop(STOP_GRACE).await;
                None
            }
            () = self.begins_to_listen() => {
                self.runner.pool.has_listened.set(true);
                None
            }
        };
        self.kill().await;

        match own_ending {
            Some(ending) if !ending.is_success() => Ok(self.failure(ending).await),
            _ => Ok(None),
        }
    }

    async fn failure(&self, ending: Ending) -> Option<Failure> {
        let pool = self.runner.pool;
        let mask = |line: &str| pool.setup.mask(line);
        let is_one_point = pool.setup.scope.point.is_some();
        let error = self.running.error(&mask, is_one_point).await;
        let failure = Failure { ending, error };

        // The copy has come as far as its port, which another copy had at that moment. That counts as listening.
        if pool.has_listened.get() && failure.is_port_conflict() {
            pool.exemptions.add(Exemption::PortConflict);
            return None;
        }
        Some(failure)
    }

    /// Never returns without `--stop-when-idle`.
    async fn becomes_idle(&self) -> IdleMoment {
        let Some(idle_time) = self.runner.idle else {
            return pending().await;
        };

        // A worker that is still starting is not idle.
        while self.gate.requests().contacts() == 0 {
            sleep(POLL_INTERVAL).await;
        }
        let moment = until_idle(self.runner, idle_time).await;

        self.runner
            .pool
            .exemptions
            .add(Exemption::IdleStop(idle_time));
        moment
    }

    /// Never returns without `--stop-when-listening`.
    async fn begins_to_listen(&self) {
        match &self.listening {
            Some(listening) => listening.has_begun.cancelled().await,
            None => pending().await,
        }
    }

    /// Kills the command with all its descendants, and closes their connections.
    pub(super) async fn kill(&self) {
        self.running.process.kill().await;
        self.gate.close().await;
    }

    pub(super) fn has_exited(&self) -> bool {
        self.running.process.exit_status().is_some()
    }
}
