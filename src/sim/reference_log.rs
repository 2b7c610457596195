//! A record of every entry that was ever written. Invariants about logs compare one log with it, instead of all logs
//! with each other.
//!
//! Each entry of the [`ReferenceLog`] points to its predecessor, so the logs of all nodes are paths in one tree. Two
//! logs match if no entry ever appears with another predecessor or command. Replaying a path gives the store that a
//! node must have. A [`ShadowLog`] is the path that one node has written to its disk.

use std::collections::{HashMap, VecDeque};

use crate::base::types::{EntryId, Index, index_of};
use crate::model::plan::{NodeIndex, Plan};
use crate::model::safety::EntryKey;
use crate::replica::kv::{Command, Store};
use crate::replica::protocol::log::{Log, is_in};
use crate::replica::protocol::{Entry, Snapshot};
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::queue::Nanos;
use crate::sim::words;

type EntryMap<V> = HashMap<EntryKey, V, NumberHasherBuilder>;

#[derive(Debug)]
struct ReferenceEntry {
    id: EntryId,
    previous: Option<EntryKey>,
    command: Command,
    /// When the first node began to write it.
    written_at: Nanos,
    /// The nodes whose disks ever held it, one bit each. Only recorded in modes where committed entries can be lost.
    holders: u16,
    /// When the last node's disk received it.
    complete_at: Option<Nanos>,
}

/// The store after every so many entries is kept as a checkpoint. Other stores are computed from the one before them.
const CHECKPOINT_INTERVAL: u64 = 16;

const MOST_CHECKPOINTS: usize = 500;

/// The most entries that are replayed to compute a store.
const LONGEST_REPLAY: usize = 2 * CHECKPOINT_INTERVAL as usize;

/// Every entry that was ever written, and the stores that result from them.
#[derive(Debug, Default)]
pub(super) struct ReferenceLog {
    entries: EntryMap<ReferenceEntry>,
    checkpoints: EntryMap<Store>,
    /// The keys of `checkpoints`, the oldest first.
    checkpoint_order: VecDeque<EntryKey>,
    /// How many idempotency keys a store remembers.
    idempotency_keys: usize,
    /// The size of the cluster. It never changes in the modes that record holders.
    nodes: usize,
}

impl ReferenceLog {
    pub(super) fn new(plan: &Plan) -> ReferenceLog {
        ReferenceLog {
            idempotency_keys: plan.scale.limits.idempotency_keys,
            nodes: plan.nodes,
            ..ReferenceLog::default()
        }
    }

    /// Records an entry. Entries with equal ids must have equal content and equal predecessors (log matching). An
    /// error says how they differ.
    pub(super) fn write(
        &mut self,
        previous: Option<EntryKey>,
        entry: &Entry,
        now: Nanos,
    ) -> Result<(), String> {
        let key = EntryKey::of(&entry.id);
        let known = self.entries.entry(key).or_insert_with(|| ReferenceEntry {
            id: entry.id.clone(),
            previous,
            command: entry.command.clone(),
            written_at: now,
            holders: 0,
            complete_at: None,
        });

        if known.previous != previous {
            return Err(format!(
                "{} follows different entries in two logs",
                entry.id
            ));
        }
        if known.command != entry.command {
            return Err(format!("{} has different content in two logs", entry.id));
        }
        Ok(())
    }

    /// Records that an entry has reached a node's disk.
    pub(super) fn record_holder(&mut self, key: EntryKey, node_index: NodeIndex, now: Nanos) {
        let Some(entry) = self.entries.get_mut(&key) else {
            return;
        };

        entry.holders |= 1 << node_index;
        if entry.holders.count_ones() as usize == self.nodes {
            entry.complete_at.get_or_insert(now);
        }
    }

    /// Returns when the entry had reached all disks.
    pub(super) fn complete_at(&self, key: &EntryKey) -> Option<Nanos> {
        self.entries.get(key)?.complete_at
    }

    pub(super) fn describe_effect(&self, key: &EntryKey) -> Option<String> {
        let entry = self.entries.get(key)?;
        Some(words::effect(&entry.id, &entry.command))
    }

    pub(super) fn was_held_by(&self, key: &EntryKey, node_index: NodeIndex) -> bool {
        let entry = self.entries.get(key);
        entry.is_some_and(|entry| entry.holders & (1 << node_index) != 0)
    }

    pub(super) fn written_at(&self, key: &EntryKey) -> Option<Nanos> {
        self.entries.get(key).map(|entry| entry.written_at)
    }

    pub(super) fn names_members(&self, key: &EntryKey) -> bool {
        let entry = self.entries.get(key);
        entry.is_some_and(|entry| matches!(entry.command, Command::Members(_)))
    }

    /// Removes an entry that no disk ever held.
    pub(super) fn forget(&mut self, key: EntryKey) {
        self.entries.remove(&key);
        self.checkpoints.remove(&key);
    }

    /// Keeps the store after an entry that a node has applied, if a checkpoint is due there.
    pub(super) fn checkpoint(&mut self, key: EntryKey) {
        if !key.index.is_multiple_of(CHECKPOINT_INTERVAL) || self.checkpoints.contains_key(&key) {
            return;
        }
        let Some(store) = self.store_after(key) else {
            return;
        };

        self.checkpoints.insert(key, store);
        self.checkpoint_order.push_back(key);
        if self.checkpoint_order.len() > MOST_CHECKPOINTS
            && let Some(oldest) = self.checkpoint_order.pop_front()
        {
            self.checkpoints.remove(&oldest);
        }
    }

    /// Returns the store after an entry, or `None` if no checkpoint is near enough.
    pub(super) fn store_after(&self, last: EntryKey) -> Option<Store> {
        // Go back to a checkpoint, or to the start of the log.
        let mut replayed = Vec::new();
        let mut key = last;
        let mut store = loop {
            if let Some(checkpoint) = self.checkpoints.get(&key) {
                break checkpoint.clone();
            }
            let entry = self.entries.get(&key)?;
            replayed.push(entry);

            match entry.previous {
                None => break Store::with_idempotency_keys(self.idempotency_keys),
                Some(_) if replayed.len() > LONGEST_REPLAY => return None,
                Some(previous) => key = previous,
            }
        };

        for entry in replayed.into_iter().rev() {
            store.apply(&entry.id, &entry.command);
        }
        Some(store)
    }
}

/// A node's log, derived from what the node wrote to its disk.
#[derive(Debug, Default)]
pub(super) struct ShadowLog {
    /// The last entry that was compacted.
    base: Option<EntryKey>,
    /// The entries after `base`.
    keys: VecDeque<EntryKey>,
}

impl ShadowLog {
    pub(super) fn of(log: &Log) -> ShadowLog {
        ShadowLog {
            base: log.compacted().map(EntryKey::of),
            keys: log.iter().map(|entry| EntryKey::of(&entry.id)).collect(),
        }
    }

    fn base_index(&self) -> Index {
        self.base.map_or(0, |base| base.index)
    }

    pub(super) fn last_index(&self) -> Index {
        self.base_index() + self.keys.len() as Index
    }

    /// Returns the id of the entry at `index`. The last compacted one is included.
    pub(super) fn at(&self, index: Index) -> Option<EntryKey> {
        match index.checked_sub(self.base_index() + 1) {
            Some(offset) => self.keys.get(offset as usize).copied(),
            None => self.base.filter(|base| base.index == index),
        }
    }

    pub(super) fn truncate_from(&mut self, first: Index) {
        let kept = first.saturating_sub(self.base_index() + 1);
        self.keys.truncate(kept as usize);
    }

    pub(super) fn push(&mut self, key: EntryKey) {
        self.keys.push_back(key);
    }

    /// Drops the entries up to `last`.
    pub(super) fn compact(&mut self, last: Index) {
        while self.base_index() < last
            && let Some(key) = self.keys.pop_front()
        {
            self.base = Some(key);
        }
    }

    /// Replaces all entries by a snapshot.
    pub(super) fn install(&mut self, snapshot: &Snapshot) {
        self.base = snapshot.last.as_ref().map(EntryKey::of);
        self.keys.clear();
    }

    /// Whether `snapshot` contradicts its entries.
    pub(super) fn diverges_from(&self, snapshot: &Snapshot) -> bool {
        let last = index_of(snapshot.last.as_ref());
        let common = self.at(self.last_index().min(last));
        common.is_some_and(|key| !is_in(&snapshot.history, last, &key.id()))
    }

    /// Whether it agrees with the node's own log.
    pub(super) fn matches(&self, log: &Log) -> bool {
        let keys = log.iter().map(|entry| EntryKey::of(&entry.id));
        self.base == log.compacted().map(EntryKey::of) && keys.eq(self.keys.iter().copied())
    }
}
