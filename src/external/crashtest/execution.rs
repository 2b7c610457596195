//! One copy of the command, behind a gate of its own.
//!
//! The command ends by itself, at its time limit, by our SIGTERM once it is idle, or by our SIGKILL once it listens.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};

use super::comparison::Comparison;
use super::listening::{Listening, says_port_is_taken};
use super::reading;
use super::server_set::ServerSet;
use super::servers::ServerPool;
use crate::external::points::command::Running;
use crate::external::points::errors::StatedError;
use crate::external::points::run::{Ending, RunError};
use crate::external::proxy::Gate;
use crate::hosts::cluster::requests::Passage;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long an idle worker may take to exit after SIGTERM.
const STOP_GRACE: Duration = Duration::from_secs(10);
/// The idle time consists of so many looks at the data. We count them in place of seconds, so that a moment in which
/// our own process is busy does not use up the time of the worker.
const IDLE_LOOKS: u32 = 8;

pub(super) type Passages = UnboundedReceiver<Passage>;

/// How a copy has failed.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) ending: Ending,
    pub(crate) error: StatedError,
}

impl Failure {
    pub(super) fn has_hung(&self) -> bool {
        matches!(self.ending, Ending::TimedOut(_))
    }

    pub(super) fn sentence(&self) -> String {
        self.ending.with_line(&self.error.line)
    }
}

/// The servers of a run, and what it needs to start copies on them.
#[derive(Clone, Copy)]
pub(super) struct CommandRunner<'a, 'b> {
    pub(super) pool: &'a ServerPool<'b>,
    pub(super) servers: &'a ServerSet,
    pub(super) comparison: &'a RefCell<Comparison<'b>>,
    pub(super) limit: Duration,
}

pub(super) struct Execution<'a, 'b> {
    runner: CommandRunner<'a, 'b>,
    pub(super) gate: Gate,
    pub(super) running: Arc<Running>,
    listening: Option<Listening>,
    pub(super) began: Instant,
    /// When we stopped it.
    pub(super) stopped_after: Cell<Option<Duration>>,
}

impl<'a, 'b> CommandRunner<'a, 'b> {
    /// Each request of the new copy waits in the [`Passages`], until those are dropped.
    pub(super) async fn start(self) -> Result<(Execution<'a, 'b>, Passages), RunError> {
        let setup = self.pool.setup;
        let nodes = Vec::from_iter(
            self.servers
                .nodes
                .iter()
                .map(|it| (it.address, setup.subjects[it.subject].protocol)),
        );
        let gate = Gate::open(&nodes)
            .await
            .map_err(|error| RunError::system("cannot open a port", &error))?;
        let mut passages = gate.requests().follow();
        let command = (setup.command)(&self.servers.seen_at(gate.addresses()));
        let running = Arc::new(Running::start(&self.pool.guardian, command, "the command")?);
        let mut listening = None;
        if setup.stops_when_listening {
            let watched = Listening::watch(running.clone(), passages);
            (listening, passages) = (Some(watched.0), watched.1);
        }
        Ok((
            Execution {
                runner: self,
                gate,
                running,
                listening,
                began: Instant::now(),
                stopped_after: Cell::default(),
            },
            passages,
        ))
    }

    /// Runs the command to its end without a fault, and waits until the servers have done all that it asked for.
    pub(super) async fn run(self) -> Result<Option<Failure>, RunError> {
        let execution = self.start().await?.0;
        let failure = execution.end().await?;
        self.servers.end_sessions().await?;
        Ok(failure)
    }
}

impl Execution<'_, '_> {
    /// Waits for the end of the command. Its clocks start with each call, so they stand still during a hold.
    pub(super) async fn end(&self) -> Result<Option<Failure>, RunError> {
        let ending = tokio::select! {
            ending = self.running.ending(self.runner.limit) => Some(ending?),
            () = self.idle() => {
                self.stopped_after.set(Some(self.began.elapsed()));
                self.running.process.stop(STOP_GRACE).await;
                None
            }
            () = self.listens() => {
                self.runner.pool.has_listened.set(true);
                None
            }
        };
        self.kill().await;
        let Some(ending) = ending.filter(|it| !it.is_success()) else {
            return Ok(None);
        };
        let setup = self.runner.pool.setup;
        let error = self
            .running
            .error(&|line| setup.mask(line), setup.point.is_some())
            .await;
        // It has come as far as its port, which another copy had at that moment.
        let has_met_copy = self.runner.pool.has_listened.get()
            && error.excerpt.iter().any(|it| says_port_is_taken(it));
        Ok((!has_met_copy).then_some(Failure { ending, error }))
    }

    async fn listens(&self) {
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

    async fn first_request(&self) {
        while self.gate.requests().contacts() == 0 {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn idle(&self) {
        let Some(time) = self.runner.pool.setup.idle else {
            return pending().await;
        };
        self.first_request().await;
        let (pool, servers) = (self.runner.pool, self.runner.servers);
        let (mut last, mut equal_looks, mut statements) = (None, 0, HashMap::new());
        loop {
            // A read fails if the command has just dropped a table, which is a change.
            let state = reading::poll(pool, servers).await.ok();
            let now = state.map(|state| {
                state
                    .into_state()
                    .ok()
                    .map(|it| self.runner.comparison.borrow().activity(&it))
            });
            let has_changed = now.is_none() || now != last;
            if has_changed {
                statements.clear();
            }
            let is_working = self.is_working(&mut statements).await;
            equal_looks = if has_changed || is_working {
                0
            } else {
                equal_looks + 1
            };
            if equal_looks == IDLE_LOOKS {
                return;
            }
            last = now;
            sleep(time / IDLE_LOOKS).await;
        }
    }

    /// A long statement is work. If it comes again and the data has not changed, it is a wait for a job. `seen` has the
    /// first statement of each kind since the last change.
    async fn is_working(&self, seen: &mut HashMap<String, String>) -> bool {
        let mut is_working = false;
        for database in self.runner.servers.databases() {
            for work in database.work().await.unwrap_or_default() {
                is_working |= seen
                    .get(&work.kind)
                    .is_none_or(|first| work.is_running && *first == work.began);
                seen.entry(work.kind).or_insert(work.began);
            }
        }
        is_working
    }
}
