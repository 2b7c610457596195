//! Moves a time that stands still.
//!
//! A step visits each moment at which a message arrives, a fault ends or a timer is due, so no node sees a stall. There
//! it calls one appointment after the other, and then wakes the nodes whose timers are due. After each of these, it asks
//! the nodes concerned for their [`NodeOutlook`]. A node answers only when its messages have left, so the step then
//! knows all that comes next. It never asks a paused node.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::base::types::{EntryId, Index, NodeId, Role, Term, Time, sooner};
use crate::hosts::cluster::time::{Called, as_micros};
use crate::hosts::tasks::Cluster;
use crate::hosts::tasks::node_task::TaskInput;
use crate::model::engine::Caller;
use crate::model::wire::log::LogPosition;
use crate::model::wire::time::{TimeReport, TimedChange};
use crate::replica::protocol::Node;

/// How long a step waits in real time for one piece of work.
const WORK_TIMEOUT: Duration = Duration::from_secs(10);

/// Meanwhile it looks this often whether another terminal has paused a node, or has changed the pace.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const MAX_UNCOLLECTED: usize = 32;

const MAX_CHANGES: usize = 200;

/// What a node says when it has nothing left to do. Its times are on its own clock.
pub(in crate::hosts::tasks) struct NodeOutlook {
    pub(in crate::hosts::tasks) deadline: Option<Time>,
    timeout: Option<Time>,
    visible: VisibleState,
}

/// What people see of a node. An idle heartbeat changes none of it.
#[derive(PartialEq)]
struct VisibleState {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    votes: usize,
    last: Option<EntryId>,
    commit: Index,
    waiting_clients: usize,
}

impl NodeOutlook {
    pub(in crate::hosts::tasks) fn of(node: &Node, waiting_clients: usize) -> NodeOutlook {
        NodeOutlook {
            deadline: node.next_deadline(),
            timeout: node.timeout(),
            visible: VisibleState {
                role: node.role(),
                term: node.term(),
                leader: node.leader().cloned(),
                votes: node.votes().len(),
                last: node.log().last(),
                commit: node.commit_index(),
                waiting_clients,
            },
        }
    }
}

pub(super) enum Goal {
    /// The next change, if it comes within this span.
    NextChange(Duration),
    Span(Duration),
    /// The end of this node's timeout. Only its own clock moves.
    Timeout(NodeId),
}

pub(super) struct TimeStep<'a> {
    cluster: &'a Cluster,
    caller: &'a Caller,
    /// A later request for a pace ends this step.
    pace_requests: u64,
    began: Time,
    paused: Vec<NodeId>,
    /// The last answer of each node that takes part.
    outlooks: BTreeMap<NodeId, NodeOutlook>,
    /// The end of what the report has of the log.
    position: LogPosition,
    report: TimeReport,
    /// The messages that have arrived since the recorder last collected them.
    uncollected: usize,
}

impl<'a> TimeStep<'a> {
    pub(super) fn new(cluster: &'a Cluster, caller: &'a Caller) -> TimeStep<'a> {
        TimeStep {
            cluster,
            caller,
            pace_requests: cluster.pace_requests.load(Ordering::SeqCst),
            began: cluster.time().now(),
            paused: Vec::new(),
            outlooks: BTreeMap::new(),
            position: LogPosition::default(),
            report: TimeReport::default(),
            uncollected: 0,
        }
    }

    pub(super) async fn go(mut self, goal: Goal) -> TimeReport {
        self.report.is_unfinished = self.reach(goal).await.is_err();
        self.report.is_interrupted = !self.is_wanted();
        self.report.passed_us = self.passed_us();
        self.report
    }

    async fn reach(&mut self, goal: Goal) -> Result<(), Elapsed> {
        // What clients and faults have caused before is not part of this step.
        self.ask_all().await?;
        self.position = self.cluster.core.events.end();

        let end = match &goal {
            Goal::NextChange(span) | Goal::Span(span) => self.began + *span,
            Goal::Timeout(node) => return self.expire(node).await,
        };

        while self.is_wanted() {
            let Some(moment) = self.next_moment().filter(|moment| *moment <= end) else {
                self.cluster.time().advance_to(end);
                break;
            };

            let has_changed = self.visit(moment).await?;
            if has_changed && matches!(goal, Goal::NextChange(_)) {
                break;
            }
        }
        Ok(())
    }

    fn is_wanted(&self) -> bool {
        let has_same_pace = self.cluster.pace_requests.load(Ordering::SeqCst) == self.pace_requests;

        has_same_pace && self.cluster.time().stands_still() && !self.caller.has_left()
    }

    fn passed_us(&self) -> u64 {
        as_micros(self.cluster.time().now() - self.began)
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

    /// Lets all happen that is due at `moment`. Returns whether something has changed.
    async fn visit(&mut self, moment: Time) -> Result<bool, Elapsed> {
        let time = self.cluster.time();
        time.advance_to(moment);
        time.give_up_on(&self.paused, self.cluster.options().election_timeout);

        // Messages come before timers, as they do in a node's own task.
        let mut change = self.empty_change();
        while self.is_wanted()
            && let Some(called) = time.call_next(&self.paused)
        {
            self.settle().await?;

            let Called::Message(journey) = called else {
                self.ask_all().await?;
                continue;
            };
            self.uncollected += 1;
            if self.ask(&journey.parcel.to).await? {
                change
                    .arrived
                    .push(journey.describe(moment, self.cluster.lang()));
            }

            // The port of a dead node refuses the connection, and the sender learns that at once.
            if !self.outlooks.contains_key(&journey.parcel.to) {
                self.ask(&journey.parcel.from).await?;
            }
        }

        for node in Vec::from_iter(self.outlooks.keys().cloned()) {
            let is_due = self
                .deadline_of(&node)
                .is_some_and(|deadline| deadline <= time.now());
            if is_due && self.ask(&node).await? {
                change.timed_out.push(node);
            }
        }

        self.add(change).await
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

        while slot.clock.now() < end && self.is_wanted() {
            let deadline = self.outlooks.get(node).and_then(|outlook| outlook.deadline);
            slot.clock
                .jump(deadline.unwrap_or(end).min(end) - slot.clock.now());
            self.ask(node).await?;
        }

        let mut change = self.empty_change();
        if slot.clock.now() >= end {
            change.timed_out.push(node.clone());
        }
        self.add(change).await?;
        Ok(())
    }

    fn empty_change(&self) -> TimedChange {
        TimedChange {
            after_us: self.passed_us(),
            arrived: Vec::new(),
            timed_out: Vec::new(),
            items: Vec::new(),
        }
    }

    /// Adds a moment to the report, with its part of the log. Returns false if nothing has changed.
    async fn add(&mut self, mut change: TimedChange) -> Result<bool, Elapsed> {
        let core = &self.cluster.core;
        if core.events.end() != self.position {
            let page = core.events.page(self.position);
            self.position = page.next;
            change.items = page.items;
        }

        // A step sends messages faster than the recorder collects them by itself.
        if let Some(recorder) = &core.recorder
            && self.uncollected >= MAX_UNCOLLECTED
        {
            self.uncollected = 0;
            recorder.collect();
        }

        if change.items.is_empty() && change.arrived.is_empty() && change.timed_out.is_empty() {
            return Ok(false);
        }
        if self.report.changes.len() < MAX_CHANGES {
            self.report.changes.push(change);
        } else {
            self.report.omitted += 1;
        }

        // The change may be a kill, a start or a pause from another terminal.
        self.ask_all().await?;
        self.cluster.record_time().await;
        Ok(true)
    }

    async fn ask_all(&mut self) -> Result<(), Elapsed> {
        self.find_paused();
        self.settle().await?;

        for node in &self.cluster.core.ids() {
            self.ask(node).await?;
        }
        Ok(())
    }

    /// Lets a node do all that is due. Returns whether it looks different from the last time.
    async fn ask(&mut self, node: &NodeId) -> Result<bool, Elapsed> {
        let before = self.outlooks.remove(node);
        let Some(outlook) = timeout(WORK_TIMEOUT, self.outlook_of(node)).await? else {
            return Ok(false);
        };

        let has_changed = before.is_some_and(|before| before.visible != outlook.visible);
        self.outlooks.insert(node.clone(), outlook);

        self.settle().await?;
        Ok(has_changed)
    }

    /// Returns `None` if the node takes no part: it is dead or paused.
    async fn outlook_of(&self, node: &NodeId) -> Option<NodeOutlook> {
        if self.cluster.core.is_paused(node) {
            return None;
        }

        let slot = self.cluster.slot(node).ok()?;
        let inbox = slot.inbox().await?;

        let (reply_to, mut outlook) = oneshot::channel();
        inbox.send(TaskInput::Outlook { reply_to }).await.ok()?;

        while self.is_wanted() && !self.cluster.core.is_paused(node) {
            if let Ok(answer) = timeout(POLL_INTERVAL, &mut outlook).await {
                return answer.ok();
            }
        }
        None
    }

    /// Waits until the called messages have arrived, and until those that they caused are in the queue.
    async fn settle(&mut self) -> Result<(), Elapsed> {
        let time = self.cluster.time();

        let settling = async {
            while self.is_wanted()
                && timeout(POLL_INTERVAL, time.settled(&self.paused))
                    .await
                    .is_err()
            {
                self.find_paused();
            }
        };
        timeout(WORK_TIMEOUT, settling).await
    }

    fn find_paused(&mut self) {
        let core = &self.cluster.core;

        self.paused = core.ids();
        self.paused.retain(|node| core.is_paused(node));
    }
}
