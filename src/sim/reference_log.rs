//! A record of every entry that was ever written. Invariants about logs compare one log with it, instead of all logs
//! with each other.

use std::collections::{HashMap, VecDeque};
use std::hash::Hasher;

use crate::base::types::{EntryId, Incarnation, Index, NodeId, Term, index_of};
use crate::model::plan::NodeIndex;
use crate::replica::kv::{Command, Store};
use crate::replica::protocol::log::{Log, is_in};
use crate::replica::protocol::{Entry, Snapshot, WalOp};
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::queue::Nanos;

/// The id of an entry as plain numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryKey {
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) incarnation: Incarnation,
    pub(super) leader: u32,
}

impl EntryKey {
    pub(super) fn of(id: &EntryId) -> EntryKey {
        EntryKey {
            index: id.index,
            term: id.term,
            incarnation: id.incarnation,
            leader: id.leader.number().unwrap_or(0) as u32,
        }
    }

    pub(super) fn id(&self) -> EntryId {
        EntryId {
            index: self.index,
            term: self.term,
            leader: NodeId::nth(self.leader as usize),
            incarnation: self.incarnation,
        }
    }
}

impl std::hash::Hash for EntryKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.index ^ self.term.rotate_left(32) ^ self.incarnation);
    }
}

pub(super) type Map<V> = HashMap<EntryKey, V, NumberHasherBuilder>;

#[derive(Debug)]
struct ReferenceEntry {
    id: EntryId,
    before: Option<EntryKey>,
    command: Command,
    /// The nodes whose disks ever held it, one bit each. Only recorded in modes where committed entries can be lost.
    held: u16,
    /// When the last node's disk received it.
    complete_at: Option<Nanos>,
    written_at: Nanos,
}

/// The store is kept after every so many entries, to compare with. The others are computed when needed.
const STORE_INTERVAL: u64 = 16;

/// The most stores that are kept.
const STORES: usize = 500;

/// Every entry that was ever written, and the stores that result from them.
#[derive(Debug, Default)]
pub(super) struct ReferenceLog {
    entries: Map<ReferenceEntry>,
    stores: Map<Store>,
    /// See [`Limits`](crate::base::types::Limits).
    idempotency_keys: usize,
    oldest: VecDeque<EntryKey>,
}

impl ReferenceLog {
    /// `idempotency_keys`: how many outcomes a store remembers.
    pub(super) fn of(idempotency_keys: usize) -> ReferenceLog {
        ReferenceLog {
            idempotency_keys,
            ..ReferenceLog::default()
        }
    }

    /// Records an entry. Entries with equal ids must have equal content and equal predecessors (log matching).
    pub(super) fn write(
        &mut self,
        before: Option<EntryKey>,
        entry: &Entry,
        now: Nanos,
    ) -> Result<(), String> {
        let key = EntryKey::of(&entry.id);
        let known = self.entries.entry(key).or_insert_with(|| ReferenceEntry {
            id: entry.id.clone(),
            before,
            command: entry.command.clone(),
            held: 0,
            complete_at: None,
            written_at: now,
        });
        if known.before != before {
            return Err(format!(
                "{:?} follows {:?} in one log and {:?} in another",
                entry.id,
                before.map(|b| b.id()),
                known.before.map(|b| b.id())
            ));
        }
        match known.command == entry.command {
            true => Ok(()),
            false => Err(format!("{:?} has different content in two logs", entry.id)),
        }
    }

    /// Records that a node's disk holds an entry. There are `all` nodes.
    pub(super) fn record_holder(
        &mut self,
        key: EntryKey,
        node_index: NodeIndex,
        (all, now): (usize, Nanos),
    ) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.held |= 1 << node_index;
            if entry.held.count_ones() as usize == all {
                entry.complete_at = entry.complete_at.or(Some(now));
            }
        }
    }

    pub(super) fn complete_at(&self, key: &EntryKey) -> Option<Nanos> {
        self.entries.get(key)?.complete_at
    }

    pub(super) fn was_held_by(&self, key: &EntryKey, node_index: NodeIndex) -> bool {
        let entry = self.entries.get(key);
        entry.is_some_and(|entry| entry.held & (1 << node_index) != 0)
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
        self.stores.remove(&key);
    }

    /// Keeps the store that results from an entry, if one is due.
    pub(super) fn apply(&mut self, key: EntryKey) {
        if !key.index.is_multiple_of(STORE_INTERVAL) || self.stores.contains_key(&key) {
            return;
        }
        let Some(store) = self.store(Some(key)) else {
            return;
        };
        self.stores.insert(key, store);
        self.oldest.push_back(key);
        if self.oldest.len() > STORES
            && let Some(oldest) = self.oldest.pop_front()
        {
            self.stores.remove(&oldest);
        }
    }

    /// Returns the store after an entry, if enough of the entries before it are known.
    pub(super) fn store(&self, key: Option<EntryKey>) -> Option<Store> {
        let mut commands = Vec::new();
        let mut at = key?;
        let mut store = loop {
            if let Some(store) = self.stores.get(&at) {
                break store.clone();
            }
            let ReferenceEntry {
                id,
                before,
                command,
                ..
            } = self.entries.get(&at)?;
            commands.push((id, command));
            match before {
                None => break Store::with_idempotency_keys(self.idempotency_keys),
                Some(_) if commands.len() as u64 > 2 * STORE_INTERVAL => return None,
                Some(before) => at = *before,
            }
        };
        for (id, command) in commands.into_iter().rev() {
            store.apply(id, command);
        }
        Some(store)
    }
}

/// A node's log, derived from what the node wrote to its disk.
#[derive(Debug, Default)]
pub(super) struct ShadowLog {
    base: Option<EntryKey>,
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
            Some(at) => self.keys.get(at as usize).copied(),
            None => self.base.filter(|base| base.index == index),
        }
    }

    /// Removes the entries from `first` on.
    pub(super) fn cut(&mut self, first: Index) {
        let kept = first.saturating_sub(self.base_index() + 1);
        self.keys.truncate(kept as usize);
    }

    pub(super) fn push(&mut self, key: EntryKey) {
        self.keys.push_back(key);
    }

    /// Applies an operation that does not append entries.
    pub(super) fn follow(&mut self, record: &WalOp) {
        match record {
            WalOp::Compact { compacted, .. } => {
                while self.base_index() < compacted.index
                    && let Some(key) = self.keys.pop_front()
                {
                    self.base = Some(key);
                }
            }
            WalOp::InstallSnapshot(snapshot) => {
                *self = ShadowLog {
                    base: snapshot.last.as_ref().map(EntryKey::of),
                    keys: VecDeque::new(),
                };
            }
            WalOp::Append(_)
            | WalOp::HardState(_)
            | WalOp::Commit { .. }
            | WalOp::Recovering(_)
            | WalOp::Cluster(_) => {}
        }
    }

    /// Whether `snapshot` contradicts its entries.
    pub(super) fn diverges_from(&self, snapshot: &Snapshot) -> bool {
        let last = index_of(snapshot.last.as_ref());
        let common = self.at(self.last_index().min(last));
        common.is_some_and(|key| !is_in(&snapshot.history, last, &key.id()))
    }

    /// Whether it agrees with the node's own log.
    pub(super) fn matches(&self, log: &Log) -> bool {
        self.base == log.compacted().map(EntryKey::of)
            && self.keys.len() == log.len()
            && self
                .keys
                .iter()
                .zip(log.iter())
                .all(|(key, entry)| *key == EntryKey::of(&entry.id))
    }
}

pub(super) fn node_id(node_index: NodeIndex) -> NodeId {
    NodeId::nth(usize::from(node_index) + 1)
}
