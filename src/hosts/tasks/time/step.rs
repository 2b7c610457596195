//! Moves a time that stands still.
//!
//! A step visits each moment at which a message arrives, a fault ends or a timer is due, so no node sees a stall. There
//! it dispatches one item of the queue after the other, and then fires the timers that are due. After each of these, it
//! asks the nodes concerned for their [`NodeOutlook`], and so knows all that comes next. It never asks a paused node.
//!
//! Only one node works at a time, and no timer fires by itself. So the same commands give the same run.
//!
//! Real time decides when a user interrupts a step. In a repeatable run, such a step therefore completes its moment,
//! and goes on to a whole microsecond. A step of that duration then repeats it.
//!
//! A step of a given duration lasts at most 10 minutes of virtual time. A message takes at least 10 ms of that time, or
//! a fifth of the heartbeat interval if that is shorter. At most 10,000 messages can be scheduled, and further ones are
//! lost. A message to a paused node is dropped after one election timeout. Killing a node drops the responses that are
//! addressed to it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::base::event::message_outcome::Reason;
use crate::base::types::{NodeId, Time, sooner};
use crate::hosts::cluster::host::StepCondition;
use crate::hosts::cluster::time::{Envelope, QueuedMessage, Work};
use crate::hosts::tasks::Cluster;
use crate::hosts::tasks::time::report::ReportBuilder;
use crate::hosts::tasks::time::{NodeOutlook, Timers, WORK_TIMEOUT, outlook};
use crate::model::host::Caller;
use crate::model::recording::Recorder;
use crate::model::wire::time::{StepDetail, TimeReport, TravellingMessage, UNTIL_HORIZON};

/// While a step waits for work, it looks this often whether another terminal has paused a node, or changed the pace.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const MAX_UNCOLLECTED: usize = 32;

pub(super) enum Goal<'a> {
    /// The next change, if it comes within this span.
    NextChange(Duration),
    /// The same, or the moment at which a node sends entries, if that comes first.
    NextChangeOrEntries(Duration),
    Span(Duration),
    Until(&'a dyn StepCondition),
    /// The delivery of the message with this number. No clock moves.
    Delivery(u64),
    /// The end of this node's timeout. Only its own clock moves.
    Timeout(NodeId),
}

impl Goal<'_> {
    fn moves_time(&self) -> bool {
        !matches!(self, Goal::Delivery(_) | Goal::Timeout(_))
    }
}

pub(super) struct TimeStep<'a> {
    cluster: &'a Cluster,
    caller: &'a Caller,
    /// A later request for a pace ends this step.
    pace_requests: u64,
    paused: Vec<NodeId>,
    /// The last answer of each node that takes part.
    outlooks: BTreeMap<NodeId, NodeOutlook>,
    report: ReportBuilder<'a>,
    /// The messages that have arrived since the recorder last collected them.
    uncollected: usize,
    has_worked: bool,
    /// No command can ask for this step, because it passes all incidents.
    is_quiet: bool,
    /// The step advances to a whole microsecond, and cannot be interrupted meanwhile.
    is_rounding: bool,
    /// If a message with entries gets a higher number than this, the step ends.
    last_known_entries: Option<u64>,
}

impl<'a> TimeStep<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        caller: &'a Caller,
        detail: StepDetail,
    ) -> TimeStep<'a> {
        TimeStep {
            cluster,
            caller,
            pace_requests: cluster.pace_requests.load(Ordering::SeqCst),
            paused: Vec::new(),
            outlooks: BTreeMap::new(),
            report: ReportBuilder::new(cluster, detail),
            uncollected: 0,
            has_worked: false,
            is_quiet: detail == StepDetail::Changes,
            is_rounding: false,
            last_known_entries: None,
        }
    }

    pub(super) async fn go(mut self, goal: Goal<'_>) -> TimeReport {
        let began = self.cluster.time().now();
        let moves_time = goal.moves_time();

        let mut reached = self.reach(goal).await;
        let is_interrupted = !self.is_wanted();

        let equals_span = moves_time && (is_interrupted || self.is_quiet) && self.is_repeatable();
        if equals_span && let Err(elapsed) = self.round_up(began).await {
            reached = Err(elapsed);
        }

        TimeReport {
            equals_span,
            sent: self.sent_entries(),
            has_worked: self.has_worked,
            is_unfinished: reached.is_err(),
            is_interrupted,
            has_given_up: reached == Ok(false) && !is_interrupted,
            ..self.report.finish()
        }
    }

    async fn round_up(&mut self, began: Time) -> Result<(), Elapsed> {
        let passed = self.cluster.time().now() - began;
        let end = began + Duration::from_micros(passed.as_nanos().div_ceil(1000) as u64);

        self.is_rounding = true;
        while self.go_to_change(end).await? {}
        Ok(())
    }

    /// Returns false if the step gives up.
    async fn reach(&mut self, goal: Goal<'_>) -> Result<bool, Elapsed> {
        self.ask_all().await?;
        let has_news = self.report.begin();
        if self.cluster.core.recorder.is_some() {
            self.cluster.record_time().await;
        }

        let time = self.cluster.time();
        let began = time.now();
        match goal {
            Goal::NextChange(span) => return self.go_to_news(began + span, has_news).await,
            Goal::NextChangeOrEntries(span) => {
                self.last_known_entries = Some(time.last_number_with_entries());
                return self.go_to_news(began + span, has_news).await;
            }
            Goal::Until(condition) => return self.go_until(condition).await,
            Goal::Span(span) => while self.go_to_change(began + span).await? {},
            Goal::Timeout(node) => self.expire(&node).await?,
            Goal::Delivery(number) => {
                self.report.chosen_message = Some(number);
                if let Some(work) = time.dispatch_message(number) {
                    self.finish_work(work).await?;
                }
                self.end_moment().await?;
            }
        }
        Ok(true)
    }

    /// Goes to the next change. After an incident, such as a lost message, it goes on only while a change is in sight:
    /// an election, or the arrival of a message that was already in flight. `has_news`: an incident came before the step.
    async fn go_to_news(&mut self, end: Time, has_news: bool) -> Result<bool, Elapsed> {
        let time = self.cluster.time();
        let mut has_incident = has_news;
        let mut last_known_message = time.last_number();

        while !has_incident || self.expects_election() {
            last_known_message = time.last_number();
            let Some(moment) = self
                .next_moment()
                .filter(|moment| *moment <= end && self.is_wanted())
            else {
                return self.go_to_change(end).await;
            };

            if self.visit(moment).await? {
                return Ok(true);
            }
            has_incident |= self.report.has_incident;
        }

        let mut in_flight = time.messages();
        in_flight.retain(|message| {
            message.is_news() && message.number <= last_known_message && message.deliver_at <= end
        });
        if let Some(last) = in_flight.last() {
            self.go_to_change(last.deliver_at).await?;
        }
        Ok(true)
    }

    /// Whether a node has no leader whose heartbeats can reach it.
    fn expects_election(&self) -> bool {
        let net = &self.cluster.core.net;

        self.outlooks.iter().any(|(node, outlook)| {
            let reaches_node =
                |leader: &NodeId| self.outlooks.contains_key(leader) && !net.is_cut(leader, node);
            outlook.timeout.is_some() && !outlook.visible.leader.as_ref().is_some_and(reaches_node)
        })
    }

    /// Returns false if nothing has changed up to `end`.
    async fn go_to_change(&mut self, end: Time) -> Result<bool, Elapsed> {
        while self.is_wanted() {
            let Some(moment) = self.next_moment().filter(|moment| *moment <= end) else {
                self.cluster.time().advance_to(end);
                break;
            };

            if self.visit(moment).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn go_until(&mut self, condition: &dyn StepCondition) -> Result<bool, Elapsed> {
        let time = self.cluster.time();
        let election_timeout = self.cluster.options().election_timeout;
        let end = time.now() + election_timeout * UNTIL_HORIZON;

        while let Some(unmet) = timeout(WORK_TIMEOUT, condition.unmet()).await? {
            if time.now() >= end || !self.is_wanted() {
                self.report.set_unmet(unmet);
                return Ok(false);
            }

            // A condition can also come true without a visible change.
            self.go_to_change(end.min(time.now() + election_timeout))
                .await?;
        }
        Ok(true)
    }

    fn is_wanted(&self) -> bool {
        let has_same_pace = self.cluster.pace_requests.load(Ordering::SeqCst) == self.pace_requests;
        let is_interrupted = !has_same_pace || self.caller.has_left();

        self.cluster.time().stands_still() && (self.is_rounding || !is_interrupted)
    }

    fn is_repeatable(&self) -> bool {
        self.cluster.core.net.journal().is_kept()
    }

    fn must_complete_moment(&self) -> bool {
        self.is_wanted() || self.is_repeatable()
    }

    /// Returns when the next timer of a node is due, in the time of the cluster.
    fn deadline_of(&self, node: &NodeId) -> Option<Time> {
        let deadline = self.outlooks.get(node)?.deadline?;
        let slot = self.cluster.slot(node).ok()?;

        Some(slot.clock.cluster_time(deadline))
    }

    fn next_moment(&self) -> Option<Time> {
        let deadlines = self
            .outlooks
            .keys()
            .filter_map(|node| self.deadline_of(node));

        sooner(deadlines.min(), self.cluster.time().next_due(&self.paused))
    }

    /// Lets all happen that is due at `moment`. Returns whether something has changed, or the awaited entries are sent.
    async fn visit(&mut self, moment: Time) -> Result<bool, Elapsed> {
        let time = self.cluster.time();
        time.advance_to(moment);
        self.has_worked = true;
        time.give_up_on(&self.paused, self.cluster.options().election_timeout);

        // Messages come before timers, as they do in a node's own task.
        while self.must_complete_moment()
            && let Some(work) = time.dispatch_next(&self.paused)
        {
            self.finish_work(work).await?;
        }

        for node in Vec::from_iter(self.outlooks.keys().cloned()) {
            let is_due = self
                .deadline_of(&node)
                .is_some_and(|deadline| deadline <= time.now());
            let fired = self.cluster.core.timestamp();
            if is_due && self.ask(&node, Timers::Fire).await? {
                self.report.add_timeout(node, fired);
            }
        }

        let has_changed = self.end_moment().await?;
        Ok(has_changed || self.has_sent_entries())
    }

    fn has_sent_entries(&self) -> bool {
        self.last_known_entries
            .is_some_and(|known| known < self.cluster.time().last_number_with_entries())
    }

    /// Returns the messages that have ended a step with [`Goal::NextChangeOrEntries`].
    fn sent_entries(&self) -> Vec<TravellingMessage> {
        let Some(known) = self.last_known_entries else {
            return Vec::new();
        };

        let mut messages = self.cluster.time().messages();
        messages.retain(|message| message.number > known && message.brings_entries());

        let (listed, _) = self.cluster.list_messages(messages);
        listed
    }

    /// Waits for dispatched work, and reports what it has caused.
    async fn finish_work(&mut self, work: Work) -> Result<(), Elapsed> {
        self.settle().await?;
        let Work::Delivery(message) = work else {
            self.ask_all().await?;
            self.report.collect();
            return Ok(());
        };

        self.uncollected += 1;
        let Envelope { from, to, .. } = &*message.envelope;
        let has_changed = self.ask(to, Timers::Wait).await?;

        // The port of a dead node refuses the connection, and the sender learns that at once.
        if !self.outlooks.contains_key(to) {
            self.ask(from, Timers::Wait).await?;
        }

        let reason = match self.explain_arrival(&message) {
            // The receiver has still taken its commit index.
            Reason::AlreadyStored if has_changed => Reason::Arrived,
            reason => reason,
        };
        self.report.add_delivery(&message, reason, has_changed);
        Ok(())
    }

    fn explain_arrival(&self, message: &QueuedMessage) -> Reason {
        let Envelope { from, to, .. } = &*message.envelope;

        if let Some(reason) = self
            .outlooks
            .get(to)
            .and_then(|outlook| outlook.reason.clone())
        {
            reason
        } else if self.cluster.core.net.is_cut(from, to) {
            Reason::SentBeforeCut
        } else if !self.outlooks.contains_key(from) && !self.paused.contains(from) {
            Reason::SentBeforeKill
        } else {
            Reason::Arrived
        }
    }

    /// Moves the clock of a node through each of its deadlines, up to its timeout.
    async fn expire(&mut self, node: &NodeId) -> Result<(), Elapsed> {
        let end = self.outlooks.get(node).and_then(|outlook| outlook.timeout);
        let Some(end) = end else {
            return Ok(());
        };
        let Ok(slot) = self.cluster.slot(node) else {
            return Ok(());
        };

        let fired = self.cluster.core.timestamp();
        while self.must_complete_moment() {
            let deadline = self.outlooks.get(node).and_then(|outlook| outlook.deadline);
            slot.clock
                .jump(deadline.unwrap_or(end).min(end) - slot.clock.now());
            self.ask(node, Timers::Fire).await?;

            if slot.clock.now() >= end {
                self.report.add_timeout(node.clone(), fired);
                break;
            }
        }

        self.end_moment().await?;
        Ok(())
    }

    /// Returns whether something has changed at this moment.
    async fn end_moment(&mut self) -> Result<bool, Elapsed> {
        let core = &self.cluster.core;

        // A step sends messages faster than the recorder collects them by itself.
        if let Some(recorder) = &core.recorder
            && self.uncollected >= MAX_UNCOLLECTED
        {
            self.uncollected = 0;
            recorder.collect();
        }

        if !self.report.end_moment() {
            self.record_news().await;
            return Ok(false);
        }

        // The change may be a kill, a start or a pause from another terminal.
        self.ask_all().await?;
        self.cluster.record_time().await;
        Ok(true)
    }

    /// What has happened needs a moment in the recording before the clock moves on.
    async fn record_news(&self) {
        let recorder = self.cluster.core.recorder.as_ref();

        if recorder.is_some_and(Recorder::needs_moment) {
            self.cluster.record_time().await;
        }
    }

    async fn ask_all(&mut self) -> Result<(), Elapsed> {
        self.find_paused();
        self.settle().await?;

        for node in &self.cluster.core.ids() {
            self.ask(node, Timers::Wait).await?;
        }
        Ok(())
    }

    /// Lets a node finish its work. Returns whether it looks different from the last time.
    async fn ask(&mut self, node: &NodeId, timers: Timers) -> Result<bool, Elapsed> {
        let before = self.outlooks.remove(node);
        let Some(outlook) = timeout(WORK_TIMEOUT, self.outlook_of(node, timers)).await? else {
            return Ok(false);
        };

        let has_changed = before.is_some_and(|before| before.visible != outlook.visible);
        self.outlooks.insert(node.clone(), outlook);

        self.settle().await?;
        Ok(has_changed)
    }

    /// Returns `None` if the node takes no part: it is dead or paused.
    async fn outlook_of(&self, node: &NodeId, timers: Timers) -> Option<NodeOutlook> {
        if self.cluster.core.is_paused(node) {
            return None;
        }

        let slot = self.cluster.slot(node).ok()?;
        let inbox = slot.inbox().await?;

        let mut outlook = pin!(outlook::ask(&inbox, timers));
        while self.must_complete_moment() && !self.cluster.core.is_paused(node) {
            if let Ok(answer) = timeout(POLL_INTERVAL, &mut outlook).await {
                return answer;
            }
        }
        None
    }

    /// Waits until the dispatched messages have arrived, until those that they caused are in the queue, and until the
    /// ports have responded. A later step must not change what a confirmed read returns.
    async fn settle(&mut self) -> Result<(), Elapsed> {
        let time = self.cluster.time();

        let settling = async {
            while self.must_complete_moment()
                && timeout(POLL_INTERVAL, time.settled(&self.paused))
                    .await
                    .is_err()
            {
                self.find_paused();
            }
            self.cluster.core.await_responses().await;
        };
        timeout(WORK_TIMEOUT, settling).await
    }

    fn find_paused(&mut self) {
        let core = &self.cluster.core;

        self.paused = core.ids();
        self.paused.retain(|node| core.is_paused(node));
    }
}
