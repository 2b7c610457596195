//! Carries out `cluster time` on the built-in nodes. `hosts/cluster/time` has the time itself, and `step.rs` moves it.
//!
//! While the time does not run, one task looks at it in short intervals. It takes the steps of slow time, and records
//! each new state, because a client can send messages on their way at any moment.

mod step;

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::base::types::NodeId;
use crate::hosts::cluster::time::{ClusterTime, as_micros};
use crate::hosts::tasks::Cluster;
use crate::model::engine::{Caller, EngineError};
use crate::model::wire::time::{NodeTimer, TimePace, TimeReport, TimeRequest, TimeState};

pub(super) use step::NodeOutlook;
use step::{Goal, TimeStep};

const TRAVEL_TIME: Duration = Duration::from_millis(10);

const MAX_STEP: Duration = Duration::from_secs(600);

/// A step looks this many election timeouts ahead for a change.
const HORIZON: u32 = 10;

/// The real time between two steps of slow time.
const FRAME: Duration = Duration::from_millis(50);

/// In slow time, an election timeout takes this many frames, and so does the end of a message's way.
const FRAMES_OF_TIMEOUT: u32 = 50;
const FRAMES_OF_MESSAGE: u32 = 14;

impl Cluster {
    fn time(&self) -> &ClusterTime {
        self.core.net.time()
    }

    fn lang(&self) -> Lang {
        Lang::named(&self.info.lang)
    }

    /// An answer must be back well before the next heartbeat.
    fn travel_time(&self) -> Duration {
        TRAVEL_TIME.min(self.options().heartbeat / 5)
    }

    pub(super) async fn describe_time(&self) -> TimeState {
        let time = self.time();
        let now = time.now();

        let mut timers = Vec::new();
        for (node, slot) in self.slots() {
            let timeout = slot.with_node(|running| {
                running
                    .view()
                    .read(|view| view.disk_error.is_none().then_some(view.timeout))
            });
            let Some(timeout) = timeout.await.flatten() else {
                continue;
            };

            timers.push(NodeTimer {
                left_us: timeout.map(|end| as_micros(slot.clock.cluster_time(end) - now)),
                is_paused: self.core.is_paused(&node),
                node,
            });
        }

        let (messages, omitted) = time.messages(self.lang());
        TimeState {
            pace: time.pace(),
            now_us: as_micros(now.elapsed()),
            stops: time.stops(),
            messages,
            omitted,
            timers,
        }
    }

    pub(super) async fn carry_out(
        &self,
        caller: &Caller,
        request: TimeRequest,
    ) -> Result<TimeReport, EngineError> {
        // A new pace ends a long step, so it does not wait for its turn.
        match request {
            TimeRequest::Stop => self.request_pace(TimePace::Stopped),
            TimeRequest::Slow => self.request_pace(TimePace::Slow),
            TimeRequest::Run => self.request_pace(TimePace::Running),
            TimeRequest::Step { for_us } => {
                check_span(for_us)?;
                self.set_pace(TimePace::Stopped);
            }
            TimeRequest::Drop { .. } | TimeRequest::Expire { .. } => {}
        }
        let _step_lock = caller.wait_for(self.step_lock.lock()).await?;

        let mut report = TimeReport::default();
        match request {
            TimeRequest::Stop | TimeRequest::Slow | TimeRequest::Run => {}
            TimeRequest::Step { for_us } => {
                let next_change = Goal::NextChange(self.options().election_timeout * HORIZON);
                let goal = for_us
                    .map(Duration::from_micros)
                    .map_or(next_change, Goal::Span);
                report = TimeStep::new(self, caller).go(goal).await;
            }
            TimeRequest::Drop { message } => {
                let dropped = self.time().drop_message(message, self.lang());
                report.dropped = Some(dropped.ok_or_else(|| self.no_such_message(message))?);
            }
            TimeRequest::Expire { node } => {
                self.check_timer(&node).await?;
                report = TimeStep::new(self, caller).go(Goal::Timeout(node)).await;
            }
        }

        report.time = self.record_time().await;
        Ok(report)
    }

    fn request_pace(&self, pace: TimePace) {
        self.pace_requests.fetch_add(1, Ordering::SeqCst);
        self.set_pace(pace);
    }

    pub(super) fn set_pace(&self, pace: TimePace) {
        let before = self.time().set_pace(pace, self.travel_time());
        if before == pace {
            return;
        }

        for (_, slot) in self.slots() {
            slot.clock.wake();
        }
        if before == TimePace::Running {
            task::spawn(attend(self.weak_self.clone(), self.time().stops()));
        }
    }

    /// Refuses a change that needs many messages within a real timeout.
    pub(super) fn check_time_runs(&self) -> Result<(), EngineError> {
        let pace = match self.time().pace() {
            TimePace::Running => return Ok(()),
            TimePace::Slow => "slow",
            TimePace::Stopped => "stopped",
        };

        let run = self.core.command("time").operand("run");
        Err(EngineError::Refused(format!(
            "the time is {pace}; first type: {run}"
        )))
    }

    fn no_such_message(&self, number: u64) -> EngineError {
        let list = self.core.command("time");
        EngineError::Refused(format!(
            "message {number} is not on its way; list the messages with: {list}"
        ))
    }

    async fn check_timer(&self, node: &NodeId) -> Result<(), EngineError> {
        let state = self.describe_time().await;
        let Some(timer) = state.timers.iter().find(|timer| timer.node == *node) else {
            let slot = self.slot(node)?;
            if slot.inbox().await.is_none() {
                return Err(self.core.node_is_dead(node));
            }

            let heal = self.core.command("heal");
            return Err(EngineError::Refused(format!(
                "the disk of {node} has failed; first type: {heal}"
            )));
        };

        let why = if state.pace == TimePace::Running {
            format!(
                "the time runs; first type: {}",
                self.core.command("time").operand("stop")
            )
        } else if timer.is_paused {
            format!(
                "{node} is paused; first type: {}",
                self.core.command("resume").operand(node)
            )
        } else if timer.left_us.is_none() {
            format!("{node} leads, so it has no election timeout; name another node")
        } else {
            return Ok(());
        };
        Err(EngineError::Refused(why))
    }

    async fn record_time(&self) -> TimeState {
        let state = self.describe_time().await;

        if let Some(recorder) = &self.core.recorder {
            recorder.collect();
            recorder.set_time(&state);
        }
        state
    }

    /// Returns how far slow time moves in this frame. It slows down further while a message is about to arrive.
    fn span_of_frame(&self) -> Duration {
        let usual = self.options().election_timeout / FRAMES_OF_TIMEOUT;
        let Some(arrival) = self.time().next_news() else {
            return usual;
        };

        let shortest = self.travel_time() / FRAMES_OF_MESSAGE;
        let until_near = (arrival - self.time().now()).saturating_sub(self.travel_time());
        until_near.max(shortest).min(usual)
    }
}

fn check_span(for_us: Option<u64>) -> Result<(), EngineError> {
    if for_us.is_some_and(|span| span > as_micros(MAX_STEP)) {
        let why = "a step goes at most 10 minutes; take several steps";
        return Err(EngineError::InvalidRequest(why.to_owned()));
    }
    Ok(())
}

/// Runs until the time runs again. `stop` is the number of the stop that has started this task.
async fn attend(cluster: Weak<Cluster>, stop: u64) {
    while let Some(cluster) = cluster.upgrade() {
        let step_lock = cluster.step_lock.lock().await;
        if !cluster.time().stands_still() || cluster.time().stops() != stop {
            return;
        }

        if cluster.time().pace() == TimePace::Slow {
            let goal = Goal::NextChange(cluster.span_of_frame());
            TimeStep::new(&cluster, &Caller::default()).go(goal).await;
        }
        cluster.record_time().await;

        drop(step_lock);
        sleep(FRAME).await;
    }
}
