//! Decides when the view of a built-in node is recorded.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::base::event::fact::Fact;
use crate::base::text::clean;
use crate::base::types::{EntryId, NodeId, Role, Term, Time};
use crate::model::recording::fields::TimedFact;
use crate::model::recording::{NodeSample, NodeView, Recorder, WriteCounters};
use crate::replica::protocol::Node;
use crate::replica::protocol::notes::{Commit, Note};

/// The interval between two views, unless something important changes.
const INTERVAL: Duration = Duration::from_millis(20);

/// A node that applies more entries between two views is busy.
const FEW_ENTRIES: u64 = 8;

/// Records the views of one node. A view is recorded at once if the node's role, term or leader changes,
/// a vote arrives, it truncates its log or it has facts, and otherwise at most once in an interval.
pub(crate) struct NodeRecorder {
    recorder: Recorder,
    writes: Arc<WriteCounters>,
    /// The facts for the next view.
    facts: Vec<TimedFact>,
    commits: Vec<Commit>,
    landmarks: Option<Landmarks>,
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

impl Landmarks {
    fn of(node: &Node) -> Landmarks {
        Landmarks {
            role: node.role(),
            term: node.term(),
            leader: node.leader().cloned(),
            votes: node.votes().len(),
            asks_for_pre_votes: node.asks_for_pre_votes(),
            unanswered_pings: node.unanswered_pings().len(),
        }
    }
}

impl NodeRecorder {
    /// Returns a recorder for a node that starts now. It also records `writes`, which the node's port counts.
    pub(crate) fn new(recorder: Recorder, writes: Arc<WriteCounters>) -> NodeRecorder {
        NodeRecorder {
            recorder,
            writes,
            facts: Vec::new(),
            commits: Vec::new(),
            landmarks: None,
            last_entry: None,
            next: Time::ZERO,
            recorded: None,
            is_behind: false,
            is_saving: false,
            deadline: None,
            time_stands_still: false,
        }
    }

    /// Says that the node has taken the steps of a batch, which is not on its disk yet. `deadline` is when its timeout
    /// ends.
    pub(crate) fn end_batch(&mut self, deadline: Option<Instant>) {
        self.is_saving = true;
        self.deadline = deadline.map(|deadline| self.recorder.time(deadline));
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

    /// Keeps the commits among `notes` for the next view. Of a busy leader, it keeps only the last ones,
    /// because the commit of a write with facts is followed by a view at once.
    pub(crate) fn add_commits(&mut self, notes: &[Note]) {
        self.commits.extend(notes.iter().filter_map(Note::commit));

        let surplus = self.commits.len().saturating_sub(FEW_ENTRIES as usize);
        self.commits.drain(..surplus);
    }

    /// Records a view if facts wait for one.
    pub(crate) fn record_facts(&mut self, node: &Node, now: Time) {
        if !self.facts.is_empty() {
            self.observe(node, now);
        }
    }

    /// Returns when [`observe`](NodeRecorder::observe) must be called again even if the node does nothing.
    pub(crate) fn due(&self) -> Option<Time> {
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
    pub(crate) fn observe(&mut self, node: &Node, now: Time) {
        self.is_saving = false;

        let has_passed_landmark = self.update_landmarks(node);
        let is_urgent = has_passed_landmark || !self.facts.is_empty();

        if is_urgent || self.is_due(node, now) {
            self.record(node, now);
        } else if !self.is_behind && !self.time_stands_still {
            // Heartbeats and their responses change nothing at a leader, so they must not make it wake up again.
            self.is_behind = self.has_changed(node);
        }
    }

    /// Returns whether the node has other landmarks than at the last call, or has truncated its log since.
    fn update_landmarks(&mut self, node: &Node) -> bool {
        let has_truncated = !node.log().contains(self.last_entry.as_ref());
        self.last_entry = node.log().last();

        let before = self.landmarks.replace(Landmarks::of(node));
        has_truncated || before != self.landmarks
    }

    /// Returns whether a view is due although nothing urgent has happened.
    fn is_due(&self, node: &Node, now: Time) -> bool {
        if self.time_stands_still {
            self.is_behind || self.has_changed(node)
        } else {
            now >= self.next
        }
    }

    fn has_changed(&self, node: &Node) -> bool {
        self.recorded.as_ref() != Some(&self.view(node))
    }

    fn view(&self, node: &Node) -> NodeView {
        NodeView {
            deadline: self.deadline,
            ..NodeView::of(node)
        }
    }

    fn record(&mut self, node: &Node, now: Time) {
        let view = self.view(node);
        let before = self.recorded.replace(view.clone());
        let has_applied_many =
            before.is_some_and(|before| view.applied > before.applied + FEW_ENTRIES);
        let is_busy = has_applied_many && !self.time_stands_still;

        // The recording keeps no store of a busy node, so another view must follow.
        self.is_behind = is_busy;
        self.next = now + INTERVAL;

        let id = &node.config().id;
        let mut sample = NodeSample::new(view, node.store(), mem::take(&mut self.facts));
        sample.is_busy = is_busy;
        sample.commits = mem::take(&mut self.commits);
        self.recorder.add_sample(id, sample);

        if let Some(counts) = self.writes.take() {
            self.recorder.add_writes(id, counts);
        }
    }
}
