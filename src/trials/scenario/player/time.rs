//! The step `time`, and how the other steps wait while the time is stopped.
//!
//! A step that waits moves a stopped time itself. So the durations of a file count
//! the time of the nodes, which [`Player::node_time`] returns. The history and the reports keep the time of the driver,
//! and a [`NodeClock`] lets the judge convert it.
//!
//! A step advances a stopped time by up to 50 ms at once. `add`, `remove` and `transfer` fail while the time is
//! stopped. The time runs again at the end of the scenario.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::base::types::Replication;
use crate::hosts::cluster::host::NodeHost;
use crate::model::host::Caller;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::model::wire::time::{TimePace, TimeRequest, TimeState};
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind};
use crate::trials::harness::node_clock::NodeClock;
use crate::trials::harness::observer::describe_error;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::time::TimeAction;

/// How far a stopped time moves between two polls.
pub(super) const STRIDE: Micros = 50_000;
/// The first strides of a request are as short as the latency of a message.
const SHORT_STRIDE: Micros = 10_000;
/// Later strides are the time that the request has waited, divided by this.
const STRIDE_DIVISOR: Micros = 10;
/// The real time that an answer gets before each stride.
const ANSWER_TIME: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct PlayerTime {
    /// The pace that the player has set on a live cluster.
    pub(super) pace: TimePace,
    /// The pace that the steps so far have asked for. A lesson may stop the time besides.
    pub(super) written_pace: TimePace,
    /// A lesson calls its host directly. A request over HTTP could stop the time again after the lesson was left.
    pub(super) host: Option<Arc<dyn NodeHost>>,
    /// How often the time was stopped before the run, and by the player.
    pub(super) known_stops: u64,
    pub(super) clock: RefCell<NodeClock>,
    reading: Cell<Reading>,
}

/// What the clocks showed at the latest answer of the cluster.
#[derive(Default, Clone, Copy)]
struct Reading {
    /// What [`Player::node_time`] returned.
    player: Micros,
    /// The clock of the driver, which never stops on a live cluster.
    driver: Micros,
    /// The virtual clock of the cluster; `None` while the time runs.
    cluster: Option<Micros>,
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns how much time has passed for the nodes since the cluster was ready.
    pub(super) fn node_time(&self) -> Micros {
        let reading = self.time.reading.get();

        match reading.cluster {
            Some(_) => reading.player,
            None => reading.player + self.driver.now().saturating_sub(reading.driver),
        }
    }

    pub(super) fn is_time_stopped(&self) -> bool {
        self.time.pace == TimePace::Stopped
    }

    fn read_clocks(&self, state: &TimeState) {
        let before = self.time.reading.get().cluster;
        let stepped = before.map_or(0, |before| state.now_us.saturating_sub(before));

        self.time.reading.set(Reading {
            player: self.node_time() + stepped,
            driver: self.driver.now(),
            cluster: (self.time.pace != TimePace::Running).then_some(state.now_us),
        });
        self.note_time();
    }

    fn note_time(&self) {
        let mut clock = self.time.clock.borrow_mut();
        clock.read(self.driver.now(), self.node_time());
    }

    async fn request_time(&self, request: TimeRequest) -> Result<(), StepError> {
        // A stopped time has not moved since the last request. A slow one has, by an amount that only the answer tells.
        if self.time.pace != TimePace::Slow {
            self.note_time();
        }

        let report = if let Some(host) = &self.time.host {
            let report = host.change_time(&Caller::default(), request, None).await;
            report.map_err(|error| error.to_string())?
        } else {
            let report = self.live()?.observer.control.change_time(&request).await;
            report.map_err(describe_error)?
        };

        self.read_clocks(&report.time);
        Ok(())
    }

    /// Returns `None` if the time of this cluster cannot be stopped.
    pub(super) async fn time_state(&self) -> Option<TimeState> {
        let live = self
            .driver
            .live()
            .filter(|live| live.store().is_built_in())?;
        live.observer.control.time().await.ok()
    }

    pub(super) async fn set_pace(&mut self, pace: TimePace) -> Result<(), StepError> {
        let before = std::mem::replace(&mut self.time.pace, pace);
        if before == TimePace::Running && pace != TimePace::Running {
            self.time.known_stops += 1;
        }

        let request = match pace {
            TimePace::Running => TimeRequest::Run,
            TimePace::Slow => TimeRequest::Slow,
            // Unlike a plain stop, this waits until the nodes have done all that is due.
            TimePace::Stopped => TimeRequest::quiet_step(Some(0)),
        };
        self.request_time(request).await
    }

    /// Lets the time run at the end of a scenario. Fails if another program has stopped it meanwhile.
    pub(super) async fn end_time(&mut self) -> Result<(), StepError> {
        let Some(state) = self.time_state().await else {
            return Ok(());
        };
        if state.pace != TimePace::Running {
            self.set_pace(TimePace::Running).await?;
        }

        if state.stops > self.time.known_stops {
            let why = "another program has stopped the time; run the scenario again";
            return Err(StepError::unobserved(why.to_owned()));
        }
        Ok(())
    }

    pub(super) async fn let_time_pass(&self, span: Micros) -> Result<(), StepError> {
        match self.time.pace {
            TimePace::Stopped => self.request_time(TimeRequest::quiet_step(Some(span))).await,
            TimePace::Slow => {
                self.driver.advance(span).await;
                self.request_time(TimeRequest::Slow).await
            }
            TimePace::Running => {
                self.driver.advance(span).await;
                Ok(())
            }
        }
    }

    /// Returns whether a node answers an operation only after messages of other nodes.
    pub(super) fn needs_messages(&self, kind: &OperationKind) -> bool {
        match kind {
            OperationKind::Read(level) => *level == Consistency::Linearizable,
            OperationKind::Put(..) | OperationKind::Delete => self.awaits_replication(),
        }
    }

    pub(super) fn awaits_replication(&self) -> bool {
        self.setup.mode.replication != Replication::Async
    }

    /// Waits for an answer, and watches the lasting demands. If it `needs_messages`, a stopped time moves meanwhile.
    pub(super) async fn await_answer<T>(
        &self,
        answer: impl Future<Output = T>,
        needs_messages: bool,
    ) -> T {
        if !self.is_time_stopped() || !needs_messages {
            return self.while_watching(answer).await;
        }

        let mut answer = pin!(answer);
        let began = self.node_time();
        loop {
            if let Ok(answer) = timeout(ANSWER_TIME, &mut answer).await {
                return answer;
            }

            let stride = ((self.node_time() - began) / STRIDE_DIVISOR).clamp(SHORT_STRIDE, STRIDE);
            if self.let_time_pass(stride).await.is_err() {
                // The cluster is gone, and the request will say so.
                return answer.await;
            }
            self.watch().await;
        }
    }

    /// Performs the step `time`, and describes it.
    pub(super) async fn change_time(&mut self, action: &TimeAction) -> Result<String, StepError> {
        self.time.written_pace = action.pace();
        self.set_pace(action.pace()).await?;

        let began = self.node_time();
        match action {
            TimeAction::Pace(TimePace::Running) => return Ok("the time runs".to_owned()),
            TimeAction::Pace(TimePace::Slow) => return Ok("the time is slow".to_owned()),
            TimeAction::Pace(TimePace::Stopped) => return Ok("the time is stopped".to_owned()),
            TimeAction::Expire(target) => {
                let node = self.resolve_one(target).await?;
                self.request_time(TimeRequest::expire(node.clone())).await?;
                return Ok(format!("{node} reaches its timeout"));
            }
            TimeAction::Step(Some(span)) => self.wait_until(began + span.micros()).await?,
            TimeAction::Step(None) => self.request_time(TimeRequest::quiet_step(None)).await?,
        }

        Ok(format!("+{} ms", (self.node_time() - began) / 1000))
    }
}
