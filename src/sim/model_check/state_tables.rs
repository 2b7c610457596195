//! Tables of everything that occurred so far, each item once: node states, messages, logs and histories; and the
//! outcome of each event at each node state.
//!
//! What a node does depends on that node alone. So the protocol runs once for each pair of a node state and an event,
//! however many millions of cluster states contain that pair.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use crate::base::event::Event;
use crate::base::types::{Election, EntryId, Index, Term};
use crate::replica::protocol::log::Log;
use crate::replica::protocol::{MessageKind, WalOp};
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::bounds::Bounds;
use crate::sim::model_check::dead_messages::{Epoch, MessageFacts, epoch};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::fingerprint::Sketch;
use crate::sim::model_check::invariant::LogView;
use crate::sim::model_check::replica::{NodeConfigs, NodeEvent, Replica, StepResult};
use crate::sim::safety::{
    BrokenInvariant, Check, Invariant, SafetyHistory, check_append_only, check_hard_state,
};

/// A [`NodeEvent`] with numbers instead of messages.
#[derive(Debug, Clone, Copy)]
pub(super) enum NodeEventKey {
    Timeout,
    Heartbeat,
    Crash,
    Start,
    Write(u32),
    InterruptedWrite(u32),
    Refusal(usize, MessageKind),
    Arrival {
        message: u32,
        late: bool,
    },
    Tear {
        message: u32,
        late: bool,
        kept: usize,
    },
}

impl NodeEventKey {
    fn code(self) -> u64 {
        match self {
            NodeEventKey::Timeout => 0,
            NodeEventKey::Heartbeat => 1,
            NodeEventKey::Crash => 2,
            NodeEventKey::Start => 3,
            NodeEventKey::Write(n) => 8 + u64::from(n),
            NodeEventKey::Refusal(peer, kind) => 64 + peer as u64 * 32 + kind as u64,
            NodeEventKey::InterruptedWrite(n) => 224 + u64::from(n),
            NodeEventKey::Arrival { message, late } => {
                256 + u64::from(message) * 8 + u64::from(late)
            }
            NodeEventKey::Tear {
                message,
                late,
                kept,
            } => 256 + u64::from(message) * 8 + kept as u64 * 2 + u64::from(late),
        }
    }
}

/// The facts about a node state that are needed in every cluster state.
#[derive(Debug, Clone)]
pub(super) struct ReplicaSummary {
    pub(super) is_up: bool,
    /// It follows a leader.
    pub(super) follows_leader: bool,
    pub(super) epoch: Epoch,
    pub(super) leads: Option<Term>,
    pub(super) can_time_out: bool,
    pub(super) term: Term,
    pub(super) view: u32,
    /// A fingerprint of the entries that it knows to be committed.
    pub(super) committed: u128,
}

/// What a node state becomes after an event.
#[derive(Debug)]
pub(super) struct NodeOutcome {
    pub(super) replica: u32,
    /// The messages that it sent, as a range of [`StateTables::sent`].
    pub(super) sent: Range<usize>,
    /// How many records it wrote to its disk.
    pub(super) records: usize,
    /// The terms that it began to lead.
    pub(super) led: Vec<Term>,
    /// The writes that it acknowledged.
    pub(super) done: Vec<EntryId>,
    pub(super) broken: Option<BrokenInvariant>,
}

#[derive(Debug)]
pub(super) struct StateTables {
    pub(super) node_configs: NodeConfigs,
    pub(super) invariants: Vec<Invariant>,
    /// Whether an invariant needs to know what was committed.
    pub(super) tracks_commits: bool,
    renamings: Renamings,
    identity: Renamings,
    pub(super) replicas: Interner<Replica>,
    pub(super) summaries: Vec<ReplicaSummary>,
    pub(super) envelopes: Interner<Envelope>,
    pub(super) message_facts: Vec<MessageFacts>,
    /// In `raft`, each term begins with a timeout.
    pub(super) highest_raft_term: Term,
    /// Whether no node ever returned to an earlier epoch.
    pub(super) epochs_increase: bool,
    pub(super) views: Interner<LogView>,
    pub(super) histories: Interner<SafetyHistory>,
    pub(super) sent: Vec<u32>,
    pub(super) outcomes: Vec<NodeOutcome>,
    /// The outcome of each node state and event.
    outcome_cache: HashMap<u64, u32, NumberHasherBuilder>,
    /// Pairs of logs that match.
    pub(super) matching: HashSet<u64, NumberHasherBuilder>,
}

impl StateTables {
    pub(super) fn new(bounds: &Bounds) -> StateTables {
        let renamings = Renamings::new(bounds.nodes, bounds.renames());
        let renaming_count = renamings.len();
        let counts = [Invariant::StateMachineSafety, Invariant::LeaderCompleteness];
        StateTables {
            tracks_commits: counts.iter().any(|which| bounds.invariants.contains(which)),
            node_configs: NodeConfigs::new(bounds),
            highest_raft_term: bounds.timeouts.into(),
            invariants: bounds.invariants.clone(),
            renamings,
            identity: Renamings::new(bounds.nodes, false),
            replicas: Interner::new(renaming_count),
            summaries: Vec::new(),
            envelopes: Interner::new(renaming_count),
            message_facts: Vec::new(),
            epochs_increase: true,
            views: Interner::new(1),
            histories: Interner::new(renaming_count),
            sent: Vec::new(),
            outcomes: Vec::new(),
            outcome_cache: HashMap::default(),
            matching: HashSet::default(),
        }
    }

    pub(super) fn renaming_count(&self) -> usize {
        self.renamings.len()
    }

    /// Returns all renamings, the identity first.
    pub(super) fn renamings(&self) -> impl Iterator<Item = &[u8]> {
        self.renamings.iter()
    }

    pub(super) fn nodes(&self) -> usize {
        self.node_configs.nodes()
    }

    pub(super) fn election(&self) -> Election {
        self.node_configs.election()
    }

    pub(super) fn replica(&mut self, replica: Replica) -> u32 {
        let at = self.replicas.number(replica, &self.renamings);
        if at as usize == self.summaries.len() {
            let summary = self.summarize(at);
            self.summaries.push(summary);
        }
        at
    }

    fn summarize(&mut self, at: u32) -> ReplicaSummary {
        let replica = self.replicas.get(at);
        let view = LogView::of(replica, &self.node_configs);
        ReplicaSummary {
            is_up: replica.node().is_some(),
            follows_leader: replica.follows_leader(),
            epoch: epoch(replica),
            leads: replica.led(),
            can_time_out: replica.can_time_out(),
            term: replica.disk().durable_state().hard_state.term,
            committed: view.committed(),
            view: self.views.number(view, &self.identity),
        }
    }

    fn envelope(&mut self, envelope: Envelope) -> u32 {
        let facts = MessageFacts::new(&envelope, self);
        let at = self.envelopes.number(envelope, &self.renamings);
        if at as usize == self.message_facts.len() {
            self.message_facts.push(facts);
        }
        at
    }

    pub(super) fn history(&mut self, history: SafetyHistory) -> u32 {
        self.histories.number(history, &self.renamings)
    }

    /// Returns the number of the outcome of `event` at a node state.
    pub(super) fn outcome(&mut self, replica: u32, event: NodeEventKey) -> u32 {
        let key = u64::from(replica) << 32 | event.code();
        if let Some(number) = self.outcome_cache.get(&key) {
            return *number;
        }
        let result = self.result_of(replica, event);
        let number = self.add_outcome(replica, result);
        self.outcome_cache.insert(key, number);
        number
    }

    /// Runs the protocol for `event` at a node state.
    pub(super) fn result_of(&self, replica: u32, event: NodeEventKey) -> StepResult {
        let event = match event {
            NodeEventKey::Timeout => NodeEvent::Timeout,
            NodeEventKey::Heartbeat => NodeEvent::Heartbeat,
            NodeEventKey::Crash => NodeEvent::Crash,
            NodeEventKey::Start => NodeEvent::Start,
            NodeEventKey::Write(n) => NodeEvent::Write(n),
            NodeEventKey::InterruptedWrite(n) => NodeEvent::InterruptedWrite(n),
            NodeEventKey::Refusal(peer, kind) => NodeEvent::Refusal(peer, kind),
            NodeEventKey::Arrival { message, late } => NodeEvent::Arrival {
                envelope: self.envelopes.get(message),
                late,
            },
            NodeEventKey::Tear {
                message,
                late,
                kept,
            } => NodeEvent::Tear {
                envelope: self.envelopes.get(message),
                late,
                kept,
            },
        };
        self.replicas
            .get(replica)
            .result_of(event, &self.node_configs)
    }

    fn add_outcome(&mut self, before: u32, result: StepResult) -> u32 {
        let StepResult {
            replica,
            sent,
            events,
            done,
            records,
        } = result;
        let replica = self.replica(replica);
        let from = self.sent.len();
        for envelope in sent {
            let message = self.envelope(envelope);
            self.sent.push(message);
        }
        self.sent[from..].sort_unstable();
        let [was, is] = [before, replica].map(|replica| self.summaries[replica as usize].epoch);
        self.epochs_increase &= was <= is;
        let led = events.iter().filter_map(|event| match event {
            Event::Leader { term } => Some(*term),
            _ => None,
        });
        let outcome = NodeOutcome {
            replica,
            sent: from..self.sent.len(),
            records: records.len(),
            led: led.collect(),
            done,
            broken: self.check_node(before, replica, &records).err(),
        };
        self.outcomes.push(outcome);
        self.outcomes.len() as u32 - 1
    }

    /// Checks the invariants that concern a single node before and after an event, which wrote `records`.
    fn check_node(&self, before: u32, after: u32, records: &[WalOp]) -> Check {
        let [was, is] = [before, after].map(|at| &self.summaries[at as usize]);
        let checks = |invariant| self.invariants.contains(&invariant);
        if checks(Invariant::LeaderAppendOnly) && is.leads.is_some() && was.leads == is.leads {
            let last = self.views.get(was.view).ids.len() as Index;
            let mut records = records.iter();
            records.try_for_each(|op| check_append_only(op, last))?;
        }
        match checks(Invariant::Durability) {
            true => self.check_durability(before, after),
            false => Ok(()),
        }
    }

    fn check_durability(&self, before: u32, after: u32) -> Check {
        let (was, replica) = (self.replicas.get(before), self.replicas.get(after));
        let [old, found] = [was, replica].map(|replica| replica.disk().durable_state());
        check_hard_state(&old.hard_state, &found.hard_state)?;
        let Some(node) = replica.node() else {
            return Ok(());
        };
        let (log, kept) = (node.log(), Log::recover(&found));
        let same_log = log.compacted() == kept.compacted() && log.iter().eq(kept.iter());
        let hard_state = &found.hard_state;
        match same_log && (node.term(), node.vote()) == (hard_state.term, hard_state.vote.as_ref())
        {
            true => Ok(()),
            false => {
                let why = "the term, vote or log on the disk differs from the node's".to_owned();
                Err(BrokenInvariant::new(Invariant::Durability, why))
            }
        }
    }
}

/// The permutations of the nodes under which states are compared. The identity is the first.
#[derive(Debug)]
pub(super) struct Renamings(Vec<Vec<u8>>);

impl Renamings {
    /// Creates every permutation of `nodes` nodes, or only the identity unless `all` is set.
    pub(super) fn new(nodes: usize, all: bool) -> Renamings {
        let own: Vec<u8> = (0..nodes as u8).collect();
        let mut renamings = vec![own];
        for fixed in 0..if all { nodes } else { 0 } {
            let swapped = renamings.iter().flat_map(|renaming| {
                (fixed + 1..nodes).map(move |with| {
                    let mut renaming = renaming.clone();
                    renaming.swap(fixed, with);
                    renaming
                })
            });
            let swapped: Vec<Vec<u8>> = swapped.collect();
            renamings.extend(swapped);
        }
        Renamings(renamings)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }
}

/// Something that has a fingerprint under each renaming of the nodes.
pub(super) trait Fingerprinted {
    /// Adds everything that distinguishes it from others.
    fn sketch(&self, sketch: &mut Sketch<'_>);

    /// Returns its fingerprint with the nodes renamed to `names`.
    fn fingerprint(&self, names: &[u8]) -> u128 {
        let mut sketch = Sketch::new(names);
        self.sketch(&mut sketch);
        sketch.finish()
    }
}

/// Different items of one kind, with their fingerprints under each renaming.
#[derive(Debug)]
pub(super) struct Interner<T> {
    items: Vec<T>,
    fingerprints: Vec<u128>,
    renaming_count: usize,
    numbers: HashMap<u128, u32, NumberHasherBuilder>,
}

impl<T: Fingerprinted> Interner<T> {
    pub(super) fn new(renaming_count: usize) -> Interner<T> {
        Interner {
            items: Vec::new(),
            fingerprints: Vec::new(),
            renaming_count,
            numbers: HashMap::default(),
        }
    }

    /// Returns the number of `item`. An item with a new fingerprint gets a new number.
    pub(super) fn number(&mut self, item: T, renamings: &Renamings) -> u32 {
        let own = renamings.iter().next().unwrap_or(&[]);
        let next = self.items.len() as u32;
        let at = *self.numbers.entry(item.fingerprint(own)).or_insert(next);
        if at == next {
            self.fingerprints
                .extend(renamings.iter().map(|names| item.fingerprint(names)));
            self.items.push(item);
        }
        at
    }

    pub(super) fn get(&self, at: u32) -> &T {
        &self.items[at as usize]
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns the fingerprints of an item under each renaming.
    pub(super) fn fingerprints(&self, at: u32) -> &[u128] {
        let from = at as usize * self.renaming_count;
        &self.fingerprints[from..from + self.renaming_count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permutations_are_complete_and_begin_with_the_identity() {
        for (nodes, factorial) in [(1, 1), (2, 2), (3, 6), (4, 24), (5, 120)] {
            let mut renamings = Renamings::new(nodes, true).0;
            assert_eq!(renamings[0], (0..nodes as u8).collect::<Vec<u8>>());
            renamings.sort();
            renamings.dedup();
            assert_eq!(renamings.len(), factorial);
        }
        assert_eq!(Renamings::new(3, false).len(), 1);
    }
}
