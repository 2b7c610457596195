//! Carries out `cluster time` on the built-in nodes. `hosts/cluster/time` has the time itself, and `step.rs` moves it.
//!
//! While the time does not run, one task looks at it in short intervals. It takes the steps of slow time, and records
//! each new state, because a client can send messages on their way at any moment.
//!
//! Before all nodes stop and keep their data, a stopped time advances by one second, so that replication can finish.
//! After a restart, the time runs.

mod outlook;
mod replace;
mod report;
mod selection;
mod step;

use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::base::types::{Election, NodeId};
use crate::hosts::cluster::host::StepCondition;
use crate::hosts::cluster::journal::Outcome;
use crate::hosts::cluster::time::{ClusterTime, QueuedMessage, as_micros};
use crate::hosts::cluster::unrepeatable::Unrepeatable;
use crate::hosts::tasks::Cluster;
use crate::model::host::{Caller, HostError};
use crate::model::journal::Input;
use crate::model::wire::selection::{MessageChoice, RequestSelection};
use crate::model::wire::time::{
    MAX_STEP, NodeTimer, Period, StepDetail, TimePace, TimeReport, TimeRequest, TimeState,
    TravellingMessage,
};

pub(super) use outlook::{NodeOutlook, Timers, await_idle};
pub(super) use replace::Predecessor;
use step::{Goal, TimeStep};

/// How long a step waits in real time for one piece of work.
pub(super) const WORK_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_LISTED: usize = 200;

const TRAVEL_TIME: Duration = Duration::from_millis(10);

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

        let mut periods: BTreeMap<_, _> = self.core.fault_periods(now).collect();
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

        let waiting = if time.stands_still() {
            time.requests()
        } else {
            Vec::new()
        };
        let listed = waiting.iter().take(MAX_LISTED);
        let requests = Vec::from_iter(listed.map(|request| request.summary.clone()));

        let journal = self.core.net.journal();
        let undone_actions = journal.undone_actions();

        TimeState {
            pace: time.pace(),
            now_us: as_micros(now.elapsed()),
            stops: self.options().earlier_stops + time.stops(),
            messages,
            omitted,
            timers,
            held,
            omitted_held,
            seed: self.options().seed,
            periods,
            omitted_requests: waiting.len() - requests.len(),
            requests,
            can_go_back: journal.can_go_back(),
            can_go_forward: undone_actions > 0,
            undone_actions,
            discarded_actions: journal.discarded_actions(),
            violations: Vec::new(),
        }
    }

    /// Also returns how many messages it leaves out. Idle ones go first.
    fn list_messages(&self, messages: Vec<QueuedMessage>) -> (Vec<TravellingMessage>, usize) {
        let mut listed = Vec::from_iter(messages.iter().enumerate());
        listed.sort_by_key(|(_, message)| message.envelope.is_idle());
        listed.truncate(MAX_LISTED);
        listed.sort_by_key(|(position, _)| *position);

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
    ) -> Result<TimeReport, HostError> {
        // A new pace ends a long step, so it does not wait for its turn.
        match request {
            TimeRequest::Stop => self.request_pace(TimePace::Stopped),
            TimeRequest::Slow => self.request_pace(TimePace::Slow),
            TimeRequest::Run => self.request_pace(TimePace::Running),
            TimeRequest::Step { for_us, .. } => {
                check_span(for_us)?;
                check_single_goal(&request)?;
                self.set_pace(TimePace::Stopped);
            }
            TimeRequest::Drop { .. }
            | TimeRequest::Deliver { .. }
            | TimeRequest::Abandon { .. }
            | TimeRequest::Expire { .. } => {}
        }
        let _step_lock = caller.wait_for(self.step_lock.lock()).await?;

        let step = TimeStep::new(self, caller, request.detail().unwrap_or_default());
        let mut report = match &request {
            TimeRequest::Stop | TimeRequest::Slow | TimeRequest::Run => TimeReport::default(),
            TimeRequest::Step { .. } => self.take_step(step, &request, condition).await,
            TimeRequest::Drop { message, also } => self.drop_messages(message, also)?,
            TimeRequest::Deliver { message, detail } => {
                self.deliver(step, message, *detail).await?
            }
            TimeRequest::Abandon { request } => self.abandon(request)?,
            TimeRequest::Expire { node, .. } => {
                self.check_timer(node).await?;
                self.note(request.clone(), Outcome::CHANGED);
                step.go(Goal::Timeout(node.clone())).await
            }
        };
        if report.is_unfinished {
            self.core.net.journal().end(Unrepeatable::RealTimeout);
        }

        report.time = self.record_time().await;
        Ok(report)
    }

    fn note(&self, request: TimeRequest, outcome: Outcome) {
        self.core.net.journal().add(Input::Time(request), outcome);
    }

    async fn take_step(
        &self,
        step: TimeStep<'_>,
        request: &TimeRequest,
        condition: Option<&dyn StepCondition>,
    ) -> TimeReport {
        let horizon = self.options().election_timeout * HORIZON;
        let goal = match (condition, request.span_us()) {
            (Some(condition), _) => Goal::Until(condition),
            (None, Some(span)) => Goal::Span(Duration::from_micros(span)),
            (None, None) if request.stops_at_entries() => Goal::NextChangeOrEntries(horizon),
            (None, None) => Goal::NextChange(horizon),
        };
        let report = step.go(goal).await;

        let outcome = Outcome {
            has_changed: report.passed_us > 0 || report.has_worked,
            has_failed: condition.is_some() && report.has_given_up && !report.equals_span,
        };
        if report.equals_span {
            self.note(TimeRequest::quiet_step(Some(report.passed_us)), outcome);
        } else {
            self.note(request.clone(), outcome);
        }
        report
    }

    /// Drops all of the messages, or none.
    fn drop_messages(&self, first: &MessageChoice, also: &[u64]) -> Result<TimeReport, HostError> {
        let mut messages = vec![self.find_message(first)?];
        for number in also {
            messages.push(self.message_with_number(*number)?);
        }

        let mut dropped = Vec::new();
        for message in messages {
            // Each drop changes the positions of the others.
            let selection = self.selection_of(&message);
            if self.time().drop_message(message.number).is_none() {
                continue;
            }

            let envelope = &message.envelope;
            self.core
                .events
                .record_drop(&envelope.message, &envelope.to);

            dropped.push(self.describe_message(&message));
            let drop = TimeRequest::Drop {
                message: MessageChoice::Selection(selection),
                also: Vec::new(),
            };
            self.note(drop, Outcome::CHANGED);
        }

        let mut dropped = dropped.into_iter();
        Ok(TimeReport {
            dropped: dropped.next(),
            also_dropped: dropped.collect(),
            ..TimeReport::default()
        })
    }

    async fn deliver(
        &self,
        step: TimeStep<'_>,
        choice: &MessageChoice,
        detail: StepDetail,
    ) -> Result<TimeReport, HostError> {
        let chosen = self.find_message(choice)?;
        self.check_can_step(&chosen.envelope.to)?;

        let message = MessageChoice::Selection(self.selection_of(&chosen));
        self.note(TimeRequest::Deliver { message, detail }, Outcome::CHANGED);
        Ok(step.go(Goal::Delivery(chosen.number)).await)
    }

    fn abandon(&self, selection: &RequestSelection) -> Result<TimeReport, HostError> {
        let chosen = self.find_request(selection)?;

        let request = self.time().selection_of(&chosen);
        self.time().abandon_request(&chosen);
        self.note(TimeRequest::Abandon { request }, Outcome::CHANGED);

        Ok(TimeReport {
            abandoned: Some(chosen.summary.clone()),
            ..TimeReport::default()
        })
    }

    fn check_can_step(&self, node: &NodeId) -> Result<(), HostError> {
        let why = if !self.time().stands_still() {
            let stop = self.core.command("time").operand("stop");
            format!("the time runs; first type: {stop}")
        } else if self.core.is_paused(node) {
            let resume = self.core.command("resume").operand(node);
            format!("{node} is paused; first type: {resume}")
        } else {
            return Ok(());
        };
        Err(HostError::Refused(why))
    }

    fn request_pace(&self, pace: TimePace) {
        self.pace_requests.fetch_add(1, Ordering::SeqCst);
        self.set_pace(pace);
    }

    pub(super) fn set_pace(&self, pace: TimePace) {
        if pace != TimePace::Stopped {
            self.core.net.journal().end(Unrepeatable::TimeRan);
        }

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
    pub(super) fn check_time_runs(&self) -> Result<(), HostError> {
        let pace = match self.time().pace() {
            TimePace::Running => return Ok(()),
            TimePace::Slow => "slow",
            TimePace::Stopped => "stopped",
        };

        let run = self.core.command("time").operand("run");
        Err(HostError::Refused(format!(
            "the time is {pace}; first type: {run}"
        )))
    }

    async fn check_timer(&self, node: &NodeId) -> Result<(), HostError> {
        let state = self.describe_time().await;
        let Some(timer) = state.timers.iter().find(|timer| timer.node == *node) else {
            let slot = self.slot(node)?;
            if slot.inbox().await.is_none() {
                return Err(self.core.node_is_dead(node));
            }

            let heal = self.core.command("heal");
            return Err(HostError::Refused(format!(
                "the disk of {node} has failed; first type: {heal}"
            )));
        };

        self.check_can_step(node)?;
        if timer.left_us.is_none() {
            let why = format!("{node} leads, so it has no election timeout; name another node");
            return Err(HostError::Refused(why));
        }
        Ok(())
    }

    /// Records the present as a moment. The caller holds the step lock, so no message is half delivered.
    async fn record_time(&self) -> TimeState {
        let Some(recorder) = &self.core.recorder else {
            return self.describe_time().await;
        };

        // Another task records the events and the faults.
        let events = recorder.await_event(self.core.events.last());
        if recorder.has_events() && timeout(WORK_TIMEOUT, events).await.is_err() {
            debug!("the recording is behind, and this moment lacks its last events");
        }

        let state = self.describe_time().await;
        recorder.collect();
        recorder.set_time(&state);
        state
    }

    pub(super) async fn record_present(&self) {
        if self.core.recorder.is_some() && self.time().stands_still() {
            let _step_lock = self.step_lock.lock().await;
            self.record_time().await;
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

fn check_span(for_us: Option<u64>) -> Result<(), HostError> {
    if for_us.is_some_and(|span| span > as_micros(MAX_STEP)) {
        let why = "a step goes at most 10 minutes; take several steps";
        return Err(HostError::InvalidRequest(why.to_owned()));
    }
    Ok(())
}

fn check_single_goal(request: &TimeRequest) -> Result<(), HostError> {
    let has_other_goal = request.span_us().is_some() || request.has_conditions();

    if request.stops_at_entries() && has_other_goal {
        let why = "a step with stopsAtEntries takes neither forUs nor until";
        return Err(HostError::InvalidRequest(why.to_owned()));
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

        // Half of an action is no moment. A turn that begins now waits for the step lock.
        if !cluster.core.net.journal().is_in_turn() {
            cluster.record_time().await;
        }

        drop(step_lock);
        sleep(FRAME).await;
    }
}
