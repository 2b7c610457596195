//! Fingerprints of nodes and messages. The model checker uses them to recognise states that it has visited before.
//!
//! A [`Sketch`] hashes all that matters into 128 bits. It is deterministic: seeds, addresses and the order of hash
//! maps do not enter. It can rename nodes, so states that differ only in the names of nodes are recognised as one.
//! Sets are hashed without an order.
//!
//! The two halves of the hash are independent chains of a bijective mixer. Among *n* different states, the chance that
//! two have the same hash is about n²/2^129: 10^-21 for a thousand million of them.

mod node;

use std::sync::Arc;

use crate::base::rng::mix;
use crate::base::types::{EntryId, LeaderTerm, Members, NodeId};
use crate::replica::kv::{Command, SnapshotItem, Store};
use crate::replica::protocol::durable_state::{DurableState, Snapshot};
use crate::replica::protocol::log::{Entry, LeaderEpoch, Log};

/// A hash to which parts of a state are added.
#[derive(Debug, Clone)]
pub(crate) struct Sketch<'a> {
    low: u64,
    high: u64,
    /// The new name of `node-k`, at index k − 1.
    names: &'a [u8],
}

impl<'a> Sketch<'a> {
    /// Returns an empty hash that calls `node-k` by the name `names[k - 1]`.
    pub(crate) fn new(names: &'a [u8]) -> Sketch<'a> {
        // Any two different numbers would do. These are the first ones of SHA-512.
        Sketch {
            low: 0x6a09_e667_f3bc_c908,
            high: 0xbb67_ae85_84ca_a73b,
            names,
        }
    }

    pub(crate) fn finish(&self) -> u128 {
        u128::from(mix(self.high)) << 64 | u128::from(self.low)
    }

    pub(crate) fn number(&mut self, number: u64) {
        self.low = mix(self.low ^ number);
        self.high = mix(self.high.wrapping_add(number)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    }

    /// Adds the result of another sketch.
    pub(crate) fn fingerprint(&mut self, fingerprint: u128) {
        self.number(fingerprint as u64);
        self.number((fingerprint >> 64) as u64);
    }

    pub(crate) fn flag(&mut self, flag: bool) {
        self.number(u64::from(flag));
    }

    /// Adds a text and its length.
    pub(crate) fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        for part in text.as_bytes().chunks(8) {
            let byte = |word: u64, byte: &u8| word << 8 | u64::from(*byte);
            self.number(part.iter().fold(0, byte));
        }
    }

    /// Adds an optional value.
    pub(crate) fn maybe<T>(&mut self, value: Option<T>, add: impl FnOnce(&mut Self, T)) {
        self.flag(value.is_some());
        if let Some(value) = value {
            add(self, value);
        }
    }

    pub(crate) fn names(&self) -> &[u8] {
        self.names
    }

    /// Returns the new name of `id`.
    pub(crate) fn name(&self, id: &NodeId) -> u64 {
        let at = id.number().and_then(|number| number.checked_sub(1));
        if let Some(name) = at.and_then(|at| self.names.get(at)) {
            return u64::from(*name);
        }

        // A node without a new name gets a hash of its id. The highest bit sets that apart from all new names.
        let mut unknown = Sketch::new(&[]);
        unknown.text(id.as_str());
        unknown.low | (1 << 63)
    }

    pub(crate) fn id(&mut self, id: &NodeId) {
        self.number(self.name(id));
    }

    /// Adds `node-k`, where `at` is k − 1.
    pub(crate) fn nth(&mut self, at: usize) {
        self.number(self.names.get(at).copied().unwrap_or(u8::MAX).into());
    }

    /// Adds nodes without an order.
    pub(crate) fn set<'b>(&mut self, ids: impl Iterator<Item = &'b NodeId>) {
        let mut names: Vec<u64> = ids.map(|id| self.name(id)).collect();
        names.sort_unstable();
        self.number(names.len() as u64);
        for name in names {
            self.number(name);
        }
    }

    pub(crate) fn leader_term(&mut self, leader_term: &LeaderTerm) {
        self.number(leader_term.term);
        self.id(&leader_term.leader);
    }

    pub(crate) fn entry_id(&mut self, id: &EntryId) {
        let EntryId {
            index,
            term,
            leader,
            incarnation,
        } = id;
        self.number(*index);
        self.number(*term);
        self.id(leader);
        self.number(*incarnation);
    }

    /// Adds the position in a log that `id` identifies.
    pub(crate) fn position(&mut self, id: Option<&EntryId>) {
        self.maybe(id, Sketch::entry_id);
    }

    pub(crate) fn entry(&mut self, entry: &Entry) {
        self.entry_id(&entry.id);
        self.command(&entry.command);
    }

    pub(crate) fn entries<'b>(&mut self, entries: impl ExactSizeIterator<Item = &'b Entry>) {
        self.number(entries.len() as u64);
        entries.for_each(|entry| self.entry(entry));
    }

    pub(crate) fn command(&mut self, command: &Command) {
        // The first number tells the variants apart.
        let preconditions = match command {
            Command::Put {
                key,
                value,
                preconditions,
            } => {
                self.number(1);
                self.text(key.as_str());
                self.text(value.as_str());
                preconditions
            }
            Command::Delete { key, preconditions } => {
                self.number(2);
                self.text(key.as_str());
                preconditions
            }
            Command::Noop => return self.number(3),
            Command::Members(members) => {
                self.number(4);
                return self.members(members);
            }
        };

        // Preconditions may name entries. The nodes in them are not renamed.
        let conditions = preconditions
            .as_ref()
            .map(|conditions| format!("{conditions:?}"));
        self.maybe(conditions, |sketch, conditions| sketch.text(&conditions));
    }

    pub(crate) fn members(&mut self, members: &Members) {
        let Members { voters, learners } = members;
        self.set(voters.iter());
        self.set(learners.iter());
    }

    pub(crate) fn history(&mut self, history: &Arc<Vec<LeaderEpoch>>) {
        self.number(history.len() as u64);
        for epoch in history.iter() {
            let LeaderEpoch {
                first,
                term,
                leader,
                incarnation,
            } = epoch;
            self.number(*first);
            self.number(*term);
            self.id(leader);
            self.number(*incarnation);
        }
    }

    /// Adds a log, including the history of its compacted part.
    pub(crate) fn log(&mut self, log: &Log) {
        // The sizes and members follow from the entries.
        let Log {
            history,
            compacted,
            entries,
            ends: _,
            start: _,
            members: _,
            members_before,
        } = log;
        self.position(compacted.as_ref());
        self.entries(entries.iter());
        self.history(history);
        self.maybe(members_before.as_ref(), Sketch::members);
    }

    pub(crate) fn store(&mut self, store: &Store) {
        self.number(store.len() as u64);
        for piece in store.snapshot_items_after(None) {
            self.piece(&piece);
        }
    }

    pub(crate) fn piece(&mut self, piece: &SnapshotItem) {
        self.number(piece.place());
        match piece {
            SnapshotItem::Key(item) => {
                self.text(item.key.as_str());
                self.text(item.value.as_str());
                self.entry_id(&item.version);
            }
            SnapshotItem::Session(session) => {
                self.text(session.idempotency_key.as_str());
                self.number(session.fingerprint);
                self.text(&format!("{:?}", session.outcome));
                self.entry_id(&session.by);
            }
        }
    }

    pub(crate) fn snapshot(&mut self, snapshot: &Snapshot) {
        let Snapshot {
            last,
            history,
            members,
            store,
        } = snapshot;
        self.position(last.as_ref());
        self.history(history);
        self.maybe(members.as_ref(), Sketch::members);
        self.store(store);
    }

    pub(crate) fn disk(&mut self, found: &DurableState) {
        let DurableState {
            disk_id,
            hard_state,
            recovering,
            snapshot,
            compacted,
            entries,
            commit,
            cluster: _,
        } = found;
        self.number(disk_id.0);
        self.number(hard_state.term);
        self.maybe(hard_state.vote.as_ref(), Sketch::id);
        self.flag(*recovering);
        self.snapshot(snapshot);
        self.position(compacted.as_ref());
        self.entries(entries.iter());
        self.number(*commit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(numbers: &[u64]) -> u128 {
        let mut sketch = Sketch::new(&[]);
        numbers.iter().for_each(|number| sketch.number(*number));
        sketch.finish()
    }

    #[test]
    fn sketch_is_stable_across_versions() {
        assert_eq!(of(&[1, 2, 3]), 0xef76_8201_0d85_754a_8c07_8753_2652_d85e);
    }

    #[test]
    fn halves_of_a_sketch_do_not_collide_in_a_million_short_sequences() {
        let all: Vec<u128> = (0..1_000_000).map(|n| of(&[n % 1000, n / 1000])).collect();
        for half in [0, 64] {
            let mut halves: Vec<u64> = all.iter().map(|all| (all >> half) as u64).collect();
            halves.sort_unstable();
            halves.dedup();
            assert_eq!(halves.len(), all.len());
        }
    }

    #[test]
    fn sketch_with_renamed_nodes_equals_the_original() {
        let leader_term = |k| LeaderTerm {
            term: 4,
            leader: NodeId::nth(k),
        };
        let seen = |names: &[u8], k, voters: [usize; 3]| {
            let mut sketch = Sketch::new(names);
            sketch.leader_term(&leader_term(k));
            sketch.set(voters.map(NodeId::nth).iter());
            sketch.finish()
        };
        assert_eq!(
            seen(&[0, 1, 2], 1, [1, 2, 3]),
            seen(&[1, 0, 2], 2, [1, 2, 3])
        );
        assert_ne!(
            seen(&[0, 1, 2], 1, [1, 2, 3]),
            seen(&[0, 1, 2], 2, [1, 2, 3])
        );
    }
}
