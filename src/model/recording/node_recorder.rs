//! Records one node: its view from time to time, and on request all of its inputs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::base::event::fact::Fact;
use crate::base::text::clean;
use crate::base::types::{EntryId, NodeId, Role, Term, Time};
use crate::model::recording::fields::TimedFact;
use crate::model::recording::{NodeSample, NodeView, Recorder, Step, WriteCounters};
use crate::replica::protocol::{Input, Node};

/// The interval between two views, unless something important changes.
const INTERVAL: Duration = Duration::from_millis(20);

/// A node that applies more entries between two views is busy.
const FEW_ENTRIES: u64 = 8;

/// Records the inputs and the views of one node. A view is recorded at once if the node's role, term or leader changes,
/// a vote arrives, it truncates its log or it has facts, and otherwise at most once in an interval.
pub struct NodeRecorder {
    recorder: Recorder,
    writes: Arc<WriteCounters>,
    /// The steps of the present batch.
    steps: Vec<Step>,
    /// The facts for the next view.
    facts: Vec<TimedFact>,
    last: Option<Landmarks>,
    last_entry: Option<EntryId>,
    /// The node's clock at which the next view may be recorded.
    next: Time,
    recorded: Option<NodeView>,
    /// Whether the node has changed since the last view.
    is_behind: bool,
    /// Whether the node has changes that may never reach its disk. No view shows them.
    is_saving: bool,
    /// The deadline after the last batch, on the recorder's clock.
    deadline: Option<Time>,
    /// No interval ends then, so each change is recorded at once.
    pub(crate) time_stands_still: bool,
}

/// What people must see exactly.
#[derive(PartialEq)]
struct Landmarks {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    votes: usize,
    asks_for_pre_votes: bool,
    unanswered_pings: usize,
}

impl NodeRecorder {
    /// Returns a recorder for a node that starts now. It also records `writes`, which the node's port counts.
    pub fn new(recorder: Recorder, writes: Arc<WriteCounters>, node: &Node) -> NodeRecorder {
        recorder.add_started_node(node);
        NodeRecorder {
            recorder,
            writes,
            steps: Vec::new(),
            facts: Vec::new(),
            last: None,
            last_entry: None,
            next: Time::ZERO,
            recorded: None,
            is_behind: false,
            is_saving: false,
            deadline: None,
            time_stands_still: false,
        }
    }

    /// Records that `node` starts again, from what its disk holds.
    pub fn restart(&self, node: &Node) {
        self.recorder.add_started_node(node);
    }

    /// Adds an input that the node gets now to the present batch. `now` is the time on the node's clock.
    pub fn add_input(&mut self, now: Time, input: &Input) {
        if self.recorder.keeps_inputs() {
            let input = input.clone();
            self.steps.push(Step { now, input });
        }
    }

    /// Records the present batch, before anything that it caused leaves the node. `deadline` is when the timeout of
    /// `node` ends.
    pub fn end_batch(&mut self, node: &Node, deadline: Option<Instant>) {
        self.is_saving = true;
        let before = self.deadline;
        self.deadline = deadline.map(|deadline| self.recorder.time(deadline));
        // A fault of the node's clock moves the deadline without a step.
        let has_changed = !self.steps.is_empty() || self.deadline != before;
        if has_changed && self.recorder.keeps_inputs() {
            let steps = self.steps.split_off(0);
            self.recorder.add_steps(node, steps, self.deadline);
        }
    }

    /// Keeps what the node has just done for its next view.
    pub(crate) fn add_facts(&mut self, facts: Vec<Fact>) {
        for fact in facts {
            let timestamp = self.recorder.timestamp();
            let text = timestamp
                .now_us
                .map(|_| clean(&fact.sentence(self.recorder.lang())));

            self.facts.push(TimedFact {
                at: Some(timestamp.at),
                now_us: timestamp.now_us,
                fact,
                text,
            });
        }
    }

    /// Records a view if facts wait for one.
    pub(crate) fn record_facts(&mut self, node: &Node, now: Time) {
        if !self.facts.is_empty() {
            self.observe(node, now);
        }
    }

    /// Returns when [`observe`](NodeRecorder::observe) must be called again even if the node does nothing.
    pub fn due(&self) -> Option<Time> {
        self.is_behind.then_some(self.next)
    }

    /// Records the view that waits for its interval, so that a dead node shows its last write.
    pub(crate) fn finish(&mut self, node: &Node) {
        if !self.is_saving {
            // No later view can add a key that comes into use, so the node must not count as busy.
            self.recorded = None;
            self.observe(node, self.next);
        }
    }

    /// Records the view of `node` if that is due. `now` is the time on the node's clock.
    pub fn observe(&mut self, node: &Node, now: Time) {
        self.is_saving = false;
        let landmarks = Some(Landmarks {
            role: node.role(),
            term: node.term(),
            leader: node.leader().cloned(),
            votes: node.votes().len(),
            asks_for_pre_votes: node.asks_for_pre_votes(),
            unanswered_pings: node.unanswered_pings().len(),
        });
        let has_truncated = !node.log().contains(self.last_entry.as_ref());
        self.last_entry = node.log().last();
        let is_ordinary = landmarks == self.last && !has_truncated && self.facts.is_empty();
        let is_early = is_ordinary && now < self.next;
        if is_early && self.is_behind && !self.time_stands_still {
            return;
        }
        let view = NodeView {
            deadline: self.deadline,
            ..NodeView::of(node)
        };
        // Heartbeats and their responses change nothing at a leader, so they must not make it wake up again.
        let has_changed = self.recorded.as_ref() != Some(&view);
        let is_early = if self.time_stands_still {
            is_ordinary && !has_changed && !self.is_behind
        } else {
            is_early
        };
        self.is_behind = is_early && has_changed;
        if is_early {
            return;
        }
        (self.last, self.next) = (landmarks, now + INTERVAL);
        let id = &node.config().id;
        let applied_before = self.recorded.as_ref().map(|before| before.applied);
        let is_busy = !self.time_stands_still
            && applied_before.is_some_and(|before| view.applied > before + FEW_ENTRIES);
        if has_changed {
            self.recorded = Some(view.clone());
        }

        self.is_behind = is_busy;
        let sample = NodeSample {
            is_busy,
            ..NodeSample::of(node)
        };
        self.recorder
            .add_sampled_view(id, view, sample, &self.facts);
        self.facts.clear();
        if let Some(counts) = self.writes.take() {
            self.recorder.add_writes(id, counts);
        }
    }
}
