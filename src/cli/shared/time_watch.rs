//! Keeps a command from waiting in silence for nodes whose time does not run.
//!
//! A command that polls calls [`TimeWatch::check`] whenever it cannot go on. A request that a node has taken goes
//! through [`TimeWatch::explain`], because a step in another terminal can still complete it. A quick answer causes no
//! further request.

use std::future::pending;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::base::error_code::ErrorCode;
use crate::base::types::{NodeId, Replication};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::control::ControlClient;
use crate::client::registry;
use crate::front::views::pace::{pace_advice, pace_notice};
use crate::front::views::time::pace_text;
use crate::model::faults::target::Target;
use crate::model::wire::time::{TimePace, TimeState};

/// A person needs this long to type some steps in another terminal.
pub(crate) const STEP_PATIENCE: Duration = Duration::from_secs(60);

/// A lesson sets this variable for its own commands. They then omit what the lesson says or does itself.
pub(crate) const IN_LESSON: &str = "CLUSTER_IN_LESSON";

/// A control server that does not answer must not delay a request to the nodes for long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

const LOOK_INTERVAL: Duration = Duration::from_millis(150);

pub(crate) struct TimeWatch<'a> {
    global: &'a GlobalArgs,
    /// Holds `None` for nodes that have only real time.
    control: OnceLock<Option<ControlClient>>,
    is_delayed: AtomicBool,
}

impl<'a> TimeWatch<'a> {
    pub(crate) fn new(global: &'a GlobalArgs, peers: &Peers) -> TimeWatch<'a> {
        let control = if peers.peers.is_empty() {
            OnceLock::new()
        } else {
            OnceLock::from(None)
        };

        TimeWatch {
            global,
            control,
            is_delayed: AtomicBool::new(false),
        }
    }

    fn control(&self) -> Option<&ControlClient> {
        let connect = || {
            let state = registry::find(self.global.cluster.as_ref()).ok()?;
            if registry::engine(&state).is_some() {
                return None;
            }
            Some(target::connect(state).ok()?.control)
        };

        self.control.get_or_init(connect).as_ref()
    }

    pub(crate) async fn state(&self) -> TimeState {
        let Some(control) = self.control() else {
            return TimeState::default();
        };

        let state = timeout(ANSWER_TIMEOUT, control.time_or_running()).await;
        state.unwrap_or_default()
    }

    /// While the time is stopped, the cluster resolves a role. Which node answers first must not change a stepped run.
    pub(crate) async fn resolve_if_stopped(&self, role: &Target) -> Option<NodeId> {
        let state = self.state().await;
        let control = self.control().filter(|_| state.pace == TimePace::Stopped)?;

        control
            .status()
            .await
            .ok()?
            .resolve(role, state.role_seed())
            .ok()
    }

    /// Whether the command has had to wait for stopped or slow time.
    pub(crate) fn is_delayed(&self) -> bool {
        self.is_delayed.load(Ordering::Relaxed)
    }

    /// Returns the `usual` timeout, or a longer one unless the time runs.
    pub(crate) async fn patience(&self, usual: Duration) -> Duration {
        if self.state().await.runs() {
            usual
        } else {
            usual.max(STEP_PATIENCE)
        }
    }

    /// Fails if the time is stopped, and says once that it is slow. `unmet` says what the command waits for.
    pub(crate) async fn check(&self, unmet: &str) -> Result<TimeState, CliError> {
        let state = self.state().await;

        if state.pace == TimePace::Stopped {
            let message = format!("{unmet}, and {}", pace_text(state.pace));
            let advice = pace_advice(state.pace, self.global.cluster_name());
            return Err(CliError::new(ErrorCode::TimeStopped, message).hint(advice));
        }

        self.note(state.pace);
        Ok(state)
    }

    /// Waits for a request that needs other nodes, and says so if the time delays it.
    pub(crate) async fn explain<T>(&self, request: impl Future<Output = T>) -> T {
        let watching = async {
            while !self.is_delayed() {
                sleep(LOOK_INTERVAL).await;

                let state = self.state().await;
                if !state.runs() && self.waits_for_copies().await {
                    self.note(state.pace);
                }
            }
            pending().await
        };

        tokio::select! {
            biased;
            answer = request => answer,
            never = watching => never,
        }
    }

    /// Like [`explain`](Self::explain), but gives up after `usual` unless the time has delayed the request.
    pub(crate) async fn explain_within<T>(
        &self,
        usual: Duration,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let mut request = Box::pin(self.explain(request));

        match timeout(usual, &mut request).await {
            Ok(answer) => Some(answer),
            Err(_) if self.is_delayed() => Some(request.await),
            Err(_) => None,
        }
    }

    async fn waits_for_copies(&self) -> bool {
        let Some(control) = self.control() else {
            return false;
        };

        let info = control.info().await;
        info.is_ok_and(|info| info.mode.mode().replication != Replication::Async)
    }

    pub(crate) fn note(&self, pace: TimePace) {
        let Some(notice) = pace_notice(pace, self.global.cluster_name()) else {
            return;
        };

        if !self.is_delayed.swap(true, Ordering::Relaxed) {
            out::note(self.global, &format!("waiting, because {notice}"));
        }
    }
}

/// Refuses to begin a judge, whose timeouts need running time.
pub(crate) fn require_running(state: &TimeState) -> Result<(), CliError> {
    if state.runs() {
        return Ok(());
    }

    let run = CommandLine::new("time").arg("run");
    Err(CliError::new(ErrorCode::TimeStopped, pace_text(state.pace)).suggest("first type", run))
}

/// Refuses `--no-wait`, unless the time is stopped. That error begins with `refusal`.
pub(crate) async fn require_stopped_time(
    refusal: &str,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let state = running.ask(running.control.time()).await?;
    if state.pace == TimePace::Stopped {
        return Ok(());
    }

    let stop = CommandLine::for_cluster(global, "time").arg("stop");
    let message = format!("{refusal}--no-wait needs stopped time; first type: {stop}");
    Err(CliError::new(ErrorCode::Refused, message))
}

/// Says that `node` has taken a request of `--no-wait`.
pub(crate) fn pending_text(node: &NodeId, global: &GlobalArgs) -> String {
    let step = CommandLine::for_cluster(global, "time").arg("step");
    format!("{node} has the request; for its answer: {step}")
}
