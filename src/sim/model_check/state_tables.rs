//! Tables of everything that occurred so far, each item once: node states, messages, logs and histories; and the
//! outcome of each event at each node state.
//!
//! What a node does depends on that node alone. So the protocol runs once for each pair of a node state and an event,
//! however many millions of cluster states contain that pair.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use crate::base::event::Event;
use crate::base::types::{Election, EntryId, Term};
use crate::model::safety::{BrokenInvariant, Invariant, SafetyHistory};
use crate::replica::protocol::MessageKind;
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::bounds::{Bounds, MOST, MOST_NODES};
use crate::sim::model_check::dead_messages::{Epoch, MessageFacts, epoch};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::interner::{Interner, Renamings};
use crate::sim::model_check::invariant::check_node;
use crate::sim::model_check::log_view::LogView;
use crate::sim::model_check::replica::{NodeConfigs, NodeEvent, Replica, StepResult};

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
    /// Returns a number below 2^32 that no other event has. Each kind of event has a range of its own.
    fn code(self) -> u64 {
        const VALUES: u64 = MOST as u64 + 1;
        const KINDS: u64 = MessageKind::ALL.len() as u64;

        const WRITES: u64 = 4;
        const INTERRUPTED_WRITES: u64 = WRITES + VALUES;
        const REFUSALS: u64 = INTERRUPTED_WRITES + VALUES;
        const ARRIVALS: u64 = REFUSALS + MOST_NODES as u64 * KINDS;

        // A message has eight codes: late or not, and whole (0) or torn after 1 to 3 records.
        let arrival = |message: u32, late: bool, kept: usize| {
            ARRIVALS + u64::from(message) * 8 + kept as u64 * 2 + u64::from(late)
        };

        match self {
            NodeEventKey::Timeout => 0,
            NodeEventKey::Heartbeat => 1,
            NodeEventKey::Crash => 2,
            NodeEventKey::Start => 3,
            NodeEventKey::Write(value) => WRITES + u64::from(value),
            NodeEventKey::InterruptedWrite(value) => INTERRUPTED_WRITES + u64::from(value),
            NodeEventKey::Refusal(peer, kind) => REFUSALS + peer as u64 * KINDS + kind as u64,
            NodeEventKey::Arrival { message, late } => arrival(message, late, 0),
            NodeEventKey::Tear {
                message,
                late,
                kept,
            } => arrival(message, late, kept),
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
    /// The term that it leads.
    pub(super) leads: Option<Term>,
    pub(super) can_time_out: bool,
    pub(super) term: Term,
    /// Its log and its store, as a number in [`StateTables::views`].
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
    invariants: Vec<Invariant>,
    /// Whether an invariant needs to know what was committed.
    pub(super) tracks_commits: bool,
    renamings: Renamings,
    /// For the views, which are never renamed.
    identity: Renamings,
    pub(super) replicas: Interner<Replica>,
    /// One for each of `replicas`.
    pub(super) summaries: Vec<ReplicaSummary>,
    pub(super) envelopes: Interner<Envelope>,
    /// One for each of `envelopes`.
    pub(super) message_facts: Vec<MessageFacts>,
    /// In `raft`, each term begins with a timeout.
    pub(super) highest_raft_term: Term,
    /// Whether no node ever returned to an earlier epoch.
    pub(super) epochs_increase: bool,
    pub(super) views: Interner<LogView>,
    pub(super) histories: Interner<SafetyHistory>,
    /// The messages of all outcomes. Those of one outcome are sorted.
    sent: Vec<u32>,
    pub(super) outcomes: Vec<NodeOutcome>,
    /// The outcome of each node state and event.
    outcome_cache: HashMap<u64, u32, NumberHasherBuilder>,
    /// Pairs of views that are known to match, with one number in each half.
    pub(super) matching: HashSet<u64, NumberHasherBuilder>,
}

impl StateTables {
    pub(super) fn new(bounds: &Bounds) -> StateTables {
        let renamings = if bounds.renames() {
            Renamings::all(bounds.nodes)
        } else {
            Renamings::only_identity(bounds.nodes)
        };
        let renaming_count = renamings.len();
        let about_commits = [Invariant::StateMachineSafety, Invariant::LeaderCompleteness];

        StateTables {
            tracks_commits: about_commits
                .iter()
                .any(|which| bounds.invariants.contains(which)),
            node_configs: NodeConfigs::new(bounds),
            highest_raft_term: bounds.timeouts.into(),
            invariants: bounds.invariants.clone(),
            renamings,
            identity: Renamings::only_identity(bounds.nodes),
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

    pub(super) fn renamings(&self) -> &Renamings {
        &self.renamings
    }

    pub(super) fn nodes(&self) -> usize {
        self.node_configs.nodes()
    }

    pub(super) fn election(&self) -> Election {
        self.node_configs.election()
    }

    /// Whether the search checks this invariant.
    pub(super) fn checks(&self, invariant: Invariant) -> bool {
        self.invariants.contains(&invariant)
    }

    #[inline]
    pub(super) fn summary(&self, replica: u32) -> &ReplicaSummary {
        &self.summaries[replica as usize]
    }

    /// Returns the log and the store of a node state.
    pub(super) fn view(&self, replica: u32) -> &LogView {
        self.views.get(self.summary(replica).view)
    }

    /// Returns the messages that a node sent in an outcome, sorted.
    #[inline]
    pub(super) fn sent_in(&self, outcome: Option<u32>) -> &[u32] {
        match outcome {
            Some(outcome) => &self.sent[self.outcomes[outcome as usize].sent.clone()],
            None => &[],
        }
    }

    /// Returns the number of a node state, which it adds if it is new.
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

    /// Returns the number of a message, which it adds if it is new.
    fn envelope(&mut self, envelope: Envelope) -> u32 {
        let facts = MessageFacts::new(&envelope, self);
        let at = self.envelopes.number(envelope, &self.renamings);
        if at as usize == self.message_facts.len() {
            self.message_facts.push(facts);
        }
        at
    }

    /// Returns the number of a history, which it adds if it is new.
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

        self.epochs_increase &= self.summary(before).epoch <= self.summary(replica).epoch;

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
            broken: check_node(before, replica, &records, self).err(),
        };
        self.outcomes.push(outcome);
        self.outcomes.len() as u32 - 1
    }
}
