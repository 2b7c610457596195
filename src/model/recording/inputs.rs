//! Every input of every node, and copies of the nodes to start from. A node is deterministic, so a copy that gets the
//! same inputs does the same again: this replays any recorded moment exactly.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;
use std::vec;

use crate::base::memory::{block, list_block};
use crate::base::types::{NodeId, Time};
use crate::model::recording::node_view::micros;
use crate::model::recording::{NodeView, Recorder, Recording};
use crate::replica::protocol::{Input, Node, Output};

/// One [`Node::step`].
#[derive(Debug, Clone)]
pub struct Step {
    /// The time on the node's clock.
    pub now: Time,
    pub input: Input,
}

/// Steps that a node took together: it sent their messages and replies only after the last one.
#[derive(Debug, Clone)]
pub struct Batch {
    /// When the steps were recorded. A record of the node's view shows all batches up to its own time.
    pub at: u64,
    pub steps: Vec<Step>,
    /// The deadline in the node's view after the steps, in the recording's time.
    pub deadline: Option<Time>,
}

/// A copy of a node, and what happened to the node until the next copy or its end.
#[derive(Debug, Clone)]
pub struct Segment {
    /// When the node was copied.
    pub at: u64,
    pub node: Node,
    pub batches: Vec<Batch>,
    deadline: Option<Time>,
    /// The memory of `batches`, in bytes.
    inputs: usize,
    /// The memory that only this copy takes.
    own: usize,
    /// The keys and values of this copy. Earlier segments hold the inputs that brought them, so they count only while
    /// this is the node's first segment.
    shared: usize,
}

impl Batch {
    fn size(&self) -> usize {
        let content = self.steps.iter().map(|step| block(step.input.size()));
        // The list of a segment's batches has up to twice the capacity that it uses.
        2 * size_of::<Batch>() + list_block(&self.steps) + content.sum::<usize>()
    }
}

impl Segment {
    pub(super) fn new(at: u64, node: Node, deadline: Option<Time>, is_start: bool) -> Segment {
        let (own, data) = (node.overhead(), node.data_size());
        // The data of a node that starts comes from its disk.
        let (own, shared) = match is_start {
            true => (own + data, 0),
            false => (own, data),
        };
        Segment {
            at,
            node,
            batches: Vec::new(),
            deadline,
            inputs: 0,
            own,
            shared,
        }
    }

    /// Returns the node as it was at the beginning, ready to do the same again.
    pub fn replay(self) -> Replay {
        Replay {
            node: self.node,
            deadline: self.deadline,
            steps: Vec::new().into_iter(),
            batches: self.batches.into_iter().peekable(),
        }
    }

    fn size(&self) -> usize {
        self.own + self.inputs
    }

    fn last(&self) -> u64 {
        self.batches.last().map_or(self.at, |batch| batch.at)
    }
}

/// A node that does again what it did after it was copied.
pub struct Replay {
    pub node: Node,
    deadline: Option<Time>,
    steps: vec::IntoIter<Step>,
    batches: Peekable<vec::IntoIter<Batch>>,
}

impl Replay {
    /// Steps the node with its next input. Returns `None` if that was recorded after the time `until`.
    pub fn step(&mut self, until: u64) -> Option<Output> {
        loop {
            if let Some(Step { now, input }) = self.steps.next() {
                return Some(self.node.step(now, input));
            }
            let batch = self.batches.next_if(|batch| batch.at <= until)?;
            (self.steps, self.deadline) = (batch.steps.into_iter(), batch.deadline);
        }
    }

    /// Returns the node's view, with its deadline in the recording's time.
    pub fn view(&self) -> NodeView {
        NodeView {
            deadline: self.deadline,
            ..NodeView::of(&self.node)
        }
    }
}

/// The segments of all nodes.
#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// The list of a running node is empty if it does not fit.
    nodes: BTreeMap<NodeId, VecDeque<Segment>>,
    size: usize,
    /// No input after this time was dropped.
    first: u64,
}

impl Inputs {
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Returns the time from which all nodes can be replayed; `None` if some node cannot.
    pub(super) fn first(&self) -> Option<u64> {
        let is_complete = self.nodes.values().all(|segments| !segments.is_empty());
        (is_complete && !self.nodes.is_empty()).then_some(self.first)
    }

    pub(super) fn segments<'a>(
        &'a self,
        node: &NodeId,
    ) -> impl DoubleEndedIterator<Item = &'a Segment> + use<'a> {
        self.nodes.get(node).into_iter().flatten()
    }

    pub(super) fn add(&mut self, node: &NodeId, batch: Batch) {
        match self.nodes.get_mut(node).map(VecDeque::back_mut) {
            Some(Some(segment)) => {
                let size = batch.size();
                segment.inputs += size;
                self.size += size;
                segment.batches.push(batch);
            }
            Some(None) => {}
            None => drop(self.nodes.insert(node.clone(), VecDeque::new())),
        }
    }

    /// Returns whether `node` should be copied again. This is so if its inputs since the last copy take more memory
    /// than the copy, and a good part of the node's share of `room`.
    pub(super) fn needs_copy(&self, node: &Node, room: usize) -> bool {
        let segments = self.nodes.get(&node.config().id);
        let enough = (2 * node.overhead()).max(self.share(room) / 8);
        let last = segments.and_then(VecDeque::back);
        last.is_none_or(|last| last.inputs >= enough) && self.fits(node, room)
    }

    /// Returns whether a copy of `node` leaves half of the node's share of `room` to its inputs.
    pub(super) fn fits(&self, node: &Node, room: usize) -> bool {
        node.overhead() + node.data_size() <= self.share(room) / 2
    }

    fn share(&self, room: usize) -> usize {
        room / self.nodes.len().max(1)
    }

    /// Drops all segments of a running node, because it does not fit.
    pub(super) fn clear(&mut self, node: &NodeId) {
        let segments = self.nodes.entry(node.clone()).or_default();
        let segments = std::mem::take(segments);
        self.size -= segments.iter().map(Segment::size).sum::<usize>();
        self.size -= segments.front().map_or(0, |first| first.shared);
    }

    pub(super) fn push(&mut self, segment: Segment) {
        let node = &segment.node.config().id;
        let segments = match self.nodes.get_mut(node) {
            Some(segments) => {
                if segments.is_empty() {
                    self.first = self.first.max(segment.at);
                }
                segments
            }
            None => self.nodes.entry(node.clone()).or_default(),
        };
        if segments.is_empty() {
            self.size += segment.shared;
        }
        self.size += segment.size();
        segments.push_back(segment);
    }

    /// Removes the oldest segments until the others take at most `room` bytes. Returns the removed ones, because it
    /// takes time to free them.
    pub(super) fn shrink_to(&mut self, room: usize) -> Vec<Segment> {
        let mut removed = Vec::new();
        while self.size > room
            && let Some(segment) = self.remove_oldest()
        {
            removed.push(segment);
        }
        removed
    }

    fn remove_oldest(&mut self) -> Option<Segment> {
        let firsts = self.nodes.iter();
        let firsts = firsts.filter_map(|(id, segments)| Some((segments.front()?.at, id)));
        let node = firsts.min()?.1.clone();
        let segments = self.nodes.get_mut(&node)?;
        let oldest = segments.pop_front()?;
        self.size -= oldest.size() + oldest.shared;
        let next = match segments.front() {
            Some(next) => {
                self.size += next.shared;
                next.at
            }
            None => {
                // The next batch of the node, if it runs, shows that it has to be copied.
                self.nodes.remove(&node);
                oldest.last() + 1
            }
        };
        self.first = self.first.max(next);
        Some(oldest)
    }
}

impl Recorder {
    pub(super) fn keeps_inputs(&self) -> bool {
        self.0.keeps_inputs
    }

    pub(super) fn add_started_node(&self, node: &Node) {
        if self.keeps_inputs() {
            self.add_node(node, None, true);
        }
    }

    /// Records steps of `node` after they happened, and a copy of it if that is due.
    pub(super) fn add_steps(&self, node: &Node, steps: Vec<Step>, deadline: Option<Time>) {
        let mut recording = self.0.recording.lock();
        let id = &node.config().id;
        let dropped = recording.add_steps(self.now(), id, steps, deadline);
        let needs_copy = recording.needs_copy(node);
        drop(recording);
        // Other nodes need not wait while old segments are freed and this node is copied.
        drop(dropped);
        if needs_copy {
            self.add_node(node, deadline, false);
        }
    }

    fn add_node(&self, node: &Node, deadline: Option<Time>, is_start: bool) {
        let copy = node.clone();
        self.0
            .recording
            .lock()
            .add_node(self.now(), copy, deadline, is_start);
    }
}

impl Recording {
    /// Records steps of a node after they happened. `deadline` is the one in the node's view, in the recording's time.
    /// Returns segments that no longer fit, so that the caller can free them later.
    pub fn add_steps(
        &mut self,
        at: Time,
        node: &NodeId,
        steps: Vec<Step>,
        deadline: Option<Time>,
    ) -> Vec<Segment> {
        let at = self.tape.time(micros(at));
        self.inputs.add(
            node,
            Batch {
                at,
                steps,
                deadline,
            },
        );
        self.inputs.shrink_to(self.room_for_inputs())
    }

    /// Returns whether [`add_node`](Recording::add_node) is due for a running node.
    pub fn needs_copy(&self, node: &Node) -> bool {
        self.inputs.needs_copy(node, self.room_for_inputs())
    }

    /// Records a copy of a node, from which it can be replayed. `is_start`: the node has taken no step yet.
    pub fn add_node(&mut self, at: Time, node: Node, deadline: Option<Time>, is_start: bool) {
        if !self.inputs.fits(&node, self.room_for_inputs()) {
            return self.inputs.clear(&node.config().id);
        }
        let at = self.tape.time(micros(at));
        self.inputs.push(Segment::new(at, node, deadline, is_start));
        self.inputs.shrink_to(self.room_for_inputs());
    }

    /// Returns the recorded steps of a node, in order.
    pub fn segments<'a>(
        &'a self,
        node: &NodeId,
    ) -> impl DoubleEndedIterator<Item = &'a Segment> + use<'a> {
        self.inputs.segments(node)
    }

    /// Returns a node as it was after the record at `at`; `None` if it did not run yet, or if its inputs are dropped.
    pub fn restore(&self, node: &NodeId, at: u64) -> Option<Replay> {
        let segment = self.segments(node).rfind(|segment| segment.at <= at)?;
        let mut replay = segment.clone().replay();
        while replay.step(at).is_some() {}
        Some(replay)
    }

    /// Returns the time from which the nodes can be replayed exactly; `None` if they cannot.
    pub fn inputs_from(&self) -> Option<u64> {
        self.inputs.first()
    }
}
