//! A state of the cluster together with its fingerprints, which a step updates instead of computing them anew.
//!
//! The fingerprint of a state is the wrapping sum of the fingerprints of its parts: each node, each message on the
//! wire, and the history. So a step subtracts what it removes, and adds what it adds. There is one such sum for each
//! renaming of the nodes. States that differ only in names have the same sums in another order, and so the same
//! smallest sum.

use crate::sim::model_check::state::{ClusterState, Transition};
use crate::sim::model_check::state_tables::StateTables;

/// Which messages stay on the wire.
#[derive(Debug, Clone, Copy)]
pub(super) struct WireRules {
    /// Every message may arrive any number of times, so the wire needs only one copy of it.
    pub(super) keeps_all: bool,
    /// See `dead_messages.rs`.
    pub(super) drops_dead_messages: bool,
}

#[derive(Debug)]
pub(super) struct HashedState {
    /// After a direct change, call [`HashedState::rehash`].
    pub(super) state: ClusterState,
    /// One for each renaming.
    fingerprints: Vec<u128>,
}

impl HashedState {
    pub(super) fn new(renaming_count: usize) -> HashedState {
        HashedState {
            state: ClusterState::default(),
            fingerprints: vec![0; renaming_count],
        }
    }

    /// Computes the fingerprints from all parts of the state.
    #[inline]
    pub(super) fn rehash(&mut self, tables: &StateTables) {
        let sums = &mut self.fingerprints;
        sums.copy_from_slice(tables.histories.fingerprints(self.state.history));

        for replica in &self.state.replicas[..tables.nodes()] {
            add(sums, tables.replicas.fingerprints(*replica));
        }
        for message in &self.state.wire {
            add(sums, tables.envelopes.fingerprints(*message));
        }
    }

    /// Becomes the state to which `transition` leads from `before`, but with the history of `before`.
    #[inline]
    pub(super) fn become_successor(
        &mut self,
        before: &HashedState,
        transition: Transition,
        tables: &StateTables,
        rules: WireRules,
    ) {
        self.fingerprints.copy_from_slice(&before.fingerprints);
        self.state.replicas = before.state.replicas;
        self.state.history = before.state.history;
        self.state.spent = transition.spent;

        // The nodes come first, because they decide which messages are dead.
        self.set_replica(transition.at, transition.replica, tables);
        if let Some((at, replica)) = transition.down {
            self.set_replica(at, replica, tables);
        }

        self.merge_wire(&before.state.wire, transition, tables, rules);
    }

    #[inline]
    fn set_replica(&mut self, at: usize, replica: u32, tables: &StateTables) {
        let old = std::mem::replace(&mut self.state.replicas[at], replica);

        subtract(&mut self.fingerprints, tables.replicas.fingerprints(old));
        add(
            &mut self.fingerprints,
            tables.replicas.fingerprints(replica),
        );
    }

    #[inline]
    pub(super) fn set_history(&mut self, history: u32, tables: &StateTables) {
        let old = std::mem::replace(&mut self.state.history, history);

        if old != history {
            subtract(&mut self.fingerprints, tables.histories.fingerprints(old));
            add(
                &mut self.fingerprints,
                tables.histories.fingerprints(history),
            );
        }
    }

    /// Merges two sorted lists into the new wire: `old_wire`, which the fingerprints include, and the messages that
    /// `transition` sends.
    #[inline]
    fn merge_wire(
        &mut self,
        old_wire: &[u32],
        transition: Transition,
        tables: &StateTables,
        rules: WireRules,
    ) {
        let mut sent = tables.sent_in(transition.outcome);
        let mut gone = transition.gone;
        self.state.wire.clear();

        for &old in old_wire {
            while let [new, later @ ..] = sent
                && *new < old
            {
                self.add_message(*new, tables, rules);
                sent = later;
            }

            // Of several copies of a message, only the first is gone.
            let is_gone = gone.take_if(|gone| *gone == old).is_some();
            if is_gone || self.drops(old, tables, rules) {
                subtract(&mut self.fingerprints, tables.envelopes.fingerprints(old));
                continue;
            }

            self.state.wire.push(old);
            if rules.keeps_all && sent.first() == Some(&old) {
                sent = &sent[1..];
            }
        }

        for &new in sent {
            self.add_message(new, tables, rules);
        }
    }

    #[inline]
    fn add_message(&mut self, message: u32, tables: &StateTables, rules: WireRules) {
        if !self.drops(message, tables, rules) {
            self.state.wire.push(message);
            add(
                &mut self.fingerprints,
                tables.envelopes.fingerprints(message),
            );
        }
    }

    /// Whether a message leaves the wire because it is dead in this state.
    #[inline]
    fn drops(&self, message: u32, tables: &StateTables, rules: WireRules) -> bool {
        let facts = &tables.message_facts[message as usize];
        let epoch = |at: usize| tables.summary(self.state.replicas[at]).epoch;

        rules.drops_dead_messages
            && epoch(facts.to) >= facts.death.receiver
            && epoch(facts.from) >= facts.death.sender
    }

    /// Returns a fingerprint that is the same under all names of the nodes.
    #[inline]
    pub(super) fn key(&self) -> u128 {
        smallest(&self.fingerprints)
    }

    /// Like [`HashedState::key`], but of the nodes alone. `scratch` has room for one fingerprint under each renaming.
    #[inline]
    pub(super) fn key_of_nodes(&self, tables: &StateTables, scratch: &mut [u128]) -> u128 {
        scratch.fill(0);
        for replica in &self.state.replicas[..tables.nodes()] {
            add(scratch, tables.replicas.fingerprints(*replica));
        }

        smallest(scratch)
    }

    /// Returns how many different states the renamings of this one are.
    #[inline]
    pub(super) fn distinct_renamings(&self, scratch: &mut [u128]) -> u64 {
        scratch.copy_from_slice(&self.fingerprints);
        scratch.sort_unstable();

        scratch.chunk_by(|one, next| one == next).count() as u64
    }
}

#[inline]
fn smallest(fingerprints: &[u128]) -> u128 {
    fingerprints.iter().copied().min().unwrap_or(0)
}

#[inline]
fn add(sums: &mut [u128], fingerprints: &[u128]) {
    for (sum, fingerprint) in sums.iter_mut().zip(fingerprints) {
        *sum = sum.wrapping_add(*fingerprint);
    }
}

#[inline]
fn subtract(sums: &mut [u128], fingerprints: &[u128]) {
    for (sum, fingerprint) in sums.iter_mut().zip(fingerprints) {
        *sum = sum.wrapping_sub(*fingerprint);
    }
}
