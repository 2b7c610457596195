//! A disk in memory. It survives a kill of its node, but not the end of the process.

use crate::base::types::{DiskId, EntryId, Index, index_of};
use crate::replica::disk::packed_entries::PackedEntries;
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::log::id_in;
use crate::replica::protocol::{DurableState, Entry, HardState, KnownCluster, Snapshot, WalOp};

#[derive(Debug, Clone)]
pub struct MemoryDisk {
    disk_id: DiskId,
    cluster: Option<KnownCluster>,
    hard_state: HardState,
    recovering: bool,
    snapshot: Snapshot,
    compacted: Option<EntryId>,
    entries: PackedEntries,
    commit: Index,
    /// The part of `commit` that survives [`lose_unsynced`](Disk::lose_unsynced).
    durable_commit: Index,
}

impl MemoryDisk {
    pub fn new(disk_id: DiskId) -> MemoryDisk {
        MemoryDisk {
            disk_id,
            cluster: None,
            hard_state: HardState::default(),
            recovering: false,
            snapshot: Snapshot::default(),
            compacted: None,
            entries: PackedEntries::default(),
            commit: 0,
            durable_commit: 0,
        }
    }

    /// Applies `records` in order.
    pub fn persist(&mut self, records: &[WalOp]) {
        for record in records {
            match record {
                WalOp::HardState(hard_state) => self.hard_state = hard_state.clone(),
                WalOp::Append(entries) => self.append(entries),
                WalOp::Commit { index, must_sync } => {
                    self.commit = *index;
                    if *must_sync {
                        self.durable_commit = *index;
                    }
                }
                WalOp::Compact {
                    snapshot,
                    compacted,
                } => {
                    let removed = compacted.index - index_of(self.compacted.as_ref());
                    self.entries.remove_first(removed as usize);
                    self.snapshot = Snapshot::clone(snapshot);
                    self.compacted = Some(compacted.clone());
                }
                WalOp::InstallSnapshot(snapshot) => self.install(snapshot),
                WalOp::Recovering(recovering) => self.recovering = *recovering,
                WalOp::Cluster(cluster) => self.cluster = Some(*cluster),
            }
        }
    }

    fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            let kept = first.id.index - 1 - index_of(self.compacted.as_ref());
            self.entries.truncate(kept as usize);
            for entry in entries {
                self.entries.push(entry);
            }
        }
    }

    /// Replaces the log by a leader's snapshot.
    fn install(&mut self, snapshot: &Snapshot) {
        self.entries.truncate(0);
        self.compacted = snapshot.last.clone();
        self.snapshot = snapshot.clone();

        // The old commit index may be higher, but it refers to entries that are gone.
        self.commit = index_of(snapshot.last.as_ref());
        self.durable_commit = self.commit;
    }

    pub fn hard_state(&self) -> &HardState {
        &self.hard_state
    }

    /// Whether the node lost its disk and may not vote yet.
    pub fn is_recovering(&self) -> bool {
        self.recovering
    }

    /// Returns the highest index known to be committed.
    pub(crate) fn commit(&self) -> Index {
        self.commit
    }

    /// Returns the index of the last entry.
    pub fn last_index(&self) -> Index {
        index_of(self.compacted.as_ref()) + self.entries.len() as Index
    }

    /// Whether the log or the snapshot contains the entry `id`.
    pub fn holds(&self, id: &EntryId) -> bool {
        let before = index_of(self.compacted.as_ref());
        match id.index.checked_sub(before + 1) {
            Some(position) => {
                id.index <= self.last_index() && self.entries.id(position as usize) == *id
            }
            None => id_in(&self.snapshot.history, before, id.index).as_ref() == Some(id),
        }
    }

    /// Returns the commit index that survives [`lose_unsynced`](Disk::lose_unsynced).
    pub(crate) fn durable_commit(&self) -> Index {
        self.durable_commit
    }

    /// Returns the state from which a node starts.
    pub fn durable_state(&self) -> DurableState {
        DurableState {
            disk_id: self.disk_id,
            hard_state: self.hard_state.clone(),
            recovering: self.recovering,
            snapshot: self.snapshot.clone(),
            compacted: self.compacted.clone(),
            entries: self.entries.unpack(),
            commit: self.commit,
            cluster: self.cluster,
        }
    }
}

impl Disk for MemoryDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        Ok(self.durable_state())
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        self.persist(records);
        Ok(())
    }

    fn blocks(&self, _records: &[WalOp]) -> bool {
        false
    }

    fn lose_unsynced(&mut self) {
        self.commit = self.durable_commit;
    }

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        *self = MemoryDisk {
            recovering,
            cluster: self.cluster,
            ..MemoryDisk::new(disk_id)
        };
        Ok(())
    }
}
