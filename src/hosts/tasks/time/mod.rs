//! Carries out `cluster time` on the built-in nodes. `hosts/cluster/time` has the time itself, and `step.rs` moves it.
//!
//! While the time does not run, one task looks at it in short intervals. It takes the steps of slow time, and records
//! each new state, because a client can send messages on their way at any moment.

mod outlook;
mod report;
mod step;

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use crate::base::event::event_text::Lang;
use crate::base::order::{CollectMap, Sort};
use crate::base::task;
use crate::base::types::{Election, NodeId};
use crate::hosts::cluster::host::StepCondition;
use crate::hosts::cluster::time::{ClusterTime, QueuedMessage, as_micros};
use crate::hosts::tasks::Cluster;
use crate::model::engine::{Caller, EngineError};
use crate::model::wire::time::{
    NodeTimer, Period, StepDetail, TimePace, TimeReport, TimeRequest, TimeState, TravellingMessage,
};

pub(super) use outlook::{NodeOutlook, Timers, await_idle};
use step::{Goal, TimeStep};

/// How long a step waits in real time for one piece of work.
pub(super) const WORK_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_LISTED: usize = 200;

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

        let mut periods = self.core.fault_periods(now).collect_map();
        let mut timers = Vec::new();
        for (node, slot) in self.slots() {
            let age_us = as_micros(now - slot.desired_since());
            periods.insert(
                node.to_string(),
                Period {
                    age_us,
                    left_us: None,
                },
            );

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

        let queued = time.messages().into_iter();
        let (held, scheduled) = queued.partition(|message| message.hold().is_some());
        let (messages, omitted) = self.list_messages(scheduled);
        let (held, omitted_held) = self.list_messages(held);

        TimeState {
            pace: time.pace(),
            now_us: as_micros(now.elapsed()),
            stops: time.stops(),
            messages,
            omitted,
            timers,
            held,
            omitted_held: Some(omitted_held),
            seed: self.extras.seed,
            periods,
        }
    }

    /// Also returns how many messages it leaves out. Idle ones go first.
    fn list_messages(&self, messages: Vec<QueuedMessage>) -> (Vec<TravellingMessage>, usize) {
        let mut listed = Vec::from_iter(messages.iter().enumerate());
        listed.order_by_key(|(_, message)| message.envelope.is_idle());
        listed.truncate(MAX_LISTED);
        listed.order_by_key(|(position, _)| *position);

        let described = listed
            .iter()
            .map(|(_, message)| self.describe_message(message));
        (described.collect(), messages.len() - listed.len())
    }

    fn describe_message(&self, message: &QueuedMessage) -> TravellingMessage {
        let mut described = message.describe(self.time().now(), self.lang());

        if self.mode().election != Election::Raft {
            described.rpc = None;
        }
        described
    }

    pub(super) async fn carry_out(
        &self,
        caller: &Caller,
        request: TimeRequest,
        condition: Option<&dyn StepCondition>,
    ) -> Result<TimeReport, EngineError> {
        // A new pace ends a long step, so it does not wait for its turn.
        match request {
            TimeRequest::Stop => self.request_pace(TimePace::Stopped),
            TimeRequest::Slow => self.request_pace(TimePace::Slow),
            TimeRequest::Run => self.request_pace(TimePace::Running),
            TimeRequest::Step { for_us, .. } => {
                check_span(for_us)?;
                self.set_pace(TimePace::Stopped);
            }
            TimeRequest::Drop { .. } | TimeRequest::Deliver { .. } | TimeRequest::Expire { .. } => {
            }
        }
        let _step_lock = caller.wait_for(self.step_lock.lock()).await?;

        let step = TimeStep::new(self, caller, request.detail().unwrap_or_default());
        let mut report = match request {
            TimeRequest::Stop | TimeRequest::Slow | TimeRequest::Run => TimeReport::default(),
            TimeRequest::Step { for_us, .. } => {
                let goal = match (condition, for_us) {
                    (Some(condition), _) => Goal::Until(condition),
                    (None, Some(span)) => Goal::Span(Duration::from_micros(span)),
                    (None, None) => Goal::NextChange(self.options().election_timeout * HORIZON),
                };
                step.go(goal).await
            }
            TimeRequest::Drop { message, also } => {
                self.drop_messages(&[vec![message], also].concat())?
            }
            TimeRequest::Deliver { message, .. } => {
                self.check_delivery(message)?;
                step.go(Goal::Delivery(message)).await
            }
            TimeRequest::Expire { node, .. } => {
                self.check_timer(&node).await?;
                step.go(Goal::Timeout(node)).await
            }
        };

        report.time = self.record_time().await;
        Ok(report)
    }

    fn drop_messages(&self, numbers: &[u64]) -> Result<TimeReport, EngineError> {
        let dropped = self.time().drop_messages(numbers);
        let dropped = dropped.map_err(|number| self.no_such_message(number))?;

        let mut described = dropped.iter().map(|message| self.describe_message(message));
        Ok(TimeReport {
            dropped: described.next(),
            also_dropped: described.collect(),
            ..TimeReport::default()
        })
    }

    fn check_delivery(&self, number: u64) -> Result<(), EngineError> {
        let mut queued = self.time().messages().into_iter();
        let message = queued.find(|message| message.number == number);
        let message = message.ok_or_else(|| self.no_such_message(number))?;

        self.check_can_step(&message.envelope.to)
    }

    fn check_can_step(&self, node: &NodeId) -> Result<(), EngineError> {
        let why = if !self.time().stands_still() {
            let stop = self.core.command("time").operand("stop");
            format!("the time runs; first type: {stop}")
        } else if self.core.is_paused(node) {
            let resume = self.core.command("resume").operand(node);
            format!("{node} is paused; first type: {resume}")
        } else {
            return Ok(());
        };
        Err(EngineError::Refused(why))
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

        self.core.events.set_stepped(pace == TimePace::Stopped);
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

        self.check_can_step(node)?;
        if timer.left_us.is_none() {
            let why = format!("{node} leads, so it has no election timeout; name another node");
            return Err(EngineError::Refused(why));
        }
        Ok(())
    }

    async fn record_time(&self) -> TimeState {
        let state = self.describe_time().await;

        if let Some(recorder) = &self.core.recorder {
            recorder.collect();
            recorder.set_time(&state);
        }
        state
    }

    async fn record_start_of_step(&self) {
        if let Some(recorder) = &self.core.recorder {
            let state = self.describe_time().await;
            recorder.collect();
            recorder.begin_step(&state);
        }
    }

    /// Returns how far slow time moves in this frame. It slows down further while a message is about to arrive.
    fn span_of_frame(&self) -> Duration {
        let usual = self.options().election_timeout / FRAMES_OF_TIMEOUT;
        let now = self.time().now();
        let is_news = |message: &QueuedMessage| message.deliver_at > now && message.is_news();
        let Some(next) = self.time().messages().into_iter().find(is_news) else {
            return usual;
        };

        let shortest = self.travel_time() / FRAMES_OF_MESSAGE;
        let until_near = (next.deliver_at - now).saturating_sub(self.travel_time());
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
            TimeStep::new(&cluster, &Caller::default(), StepDetail::Changes)
                .go(goal)
                .await;
        }
        cluster.record_time().await;

        drop(step_lock);
        sleep(FRAME).await;
    }
}
