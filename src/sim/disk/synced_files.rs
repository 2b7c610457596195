//! The synced content of a disk with files: the last complete snapshot, and the logs after it.
//!
//! Each record is kept twice: as bytes in [`LogFiles`], and applied to the state that a restart should find. The
//! invariants ask that state, which is cheap. A restart decodes the bytes, and must arrive at the same entries.
//!
//! As on a real disk, a node's own snapshot is written in the background. It replaces the older logs only a few syncs
//! later, and a restart before that finds the older snapshot.

use std::borrow::Cow;

use crate::base::types::{EntryId, Index, index_of};
use crate::replica::disk::codec::LogRecord;
use crate::replica::disk::files::head_of;
use crate::replica::disk::files::recovery::apply_record;
use crate::replica::protocol::log::id_in;
use crate::replica::protocol::{DurableState, Snapshot, WalOp};
use crate::sim::disk::log_files::{LogFiles, Tear};

/// A snapshot in the background is complete after fewer syncs than this.
const SNAPSHOT_SYNCS: u64 = 4;

#[derive(Debug)]
pub(in crate::sim) struct SyncedFiles {
    /// What a restart should find.
    state: DurableState,
    unfinished: Option<UnfinishedSnapshot>,
    /// Why the logs cannot be read, if they cannot.
    read_error: Option<&'static str>,
    files: LogFiles,
}

/// A snapshot that is still being written.
#[derive(Debug)]
struct UnfinishedSnapshot {
    /// What a restart should find once the snapshot is complete.
    state: DurableState,
    /// The number of syncs of the disk at which it is complete.
    complete_at: u64,
}

impl SyncedFiles {
    pub(super) fn of(state: DurableState) -> SyncedFiles {
        let head = head_of(&state.hard_state, state.recovering, state.commit);

        SyncedFiles {
            files: LogFiles::new(&head),
            state,
            unfinished: None,
            read_error: None,
        }
    }

    pub(super) fn state(&self) -> &DurableState {
        &self.state
    }

    /// Adds a record to the next frame. The disk has synced `syncs` times so far.
    pub(super) fn persist(&mut self, record: &WalOp, syncs: u64) {
        if let Some(complete) = self
            .unfinished
            .take_if(|snapshot| snapshot.complete_at <= syncs)
        {
            self.files
                .remove_upto(index_of(complete.state.compacted.as_ref()));
            self.state = complete.state;
        }

        match record {
            WalOp::Compact { snapshot, .. } => self.begin_snapshot(snapshot, syncs),
            WalOp::InstallSnapshot(snapshot) => self.install_snapshot(snapshot),
            WalOp::Cluster(cluster) => {
                self.state.cluster = Some(*cluster);
                if let Some(unfinished) = &mut self.unfinished {
                    unfinished.state.cluster = Some(*cluster);
                }
            }
            _ => {
                if let Some(record) = log_record(record) {
                    self.write(record);
                }
            }
        }
    }

    pub(super) fn sync(&mut self) {
        self.files.sync();
    }

    pub(super) fn lose_unsynced(&mut self) {
        self.files.lose_unsynced();
    }

    /// Begins to write the node's own snapshot, unless an earlier one is still being written.
    fn begin_snapshot(&mut self, snapshot: &Snapshot, syncs: u64) {
        if self.unfinished.is_some() {
            return;
        }

        // Logs with later entries stay.
        let last = index_of(snapshot.last.as_ref());
        let later = self
            .state
            .entries
            .iter()
            .filter(|entry| entry.id.index > last);
        let mut state = self.state_after(snapshot);
        state.entries = later.cloned().collect();

        // The number of syncs stands in for a random duration.
        let complete_at = syncs + syncs % SNAPSHOT_SYNCS;
        self.unfinished = Some(UnfinishedSnapshot { state, complete_at });
        self.rotate();
    }

    /// Replaces all logs by the snapshot of a leader.
    fn install_snapshot(&mut self, snapshot: &Snapshot) {
        self.rotate();
        self.files.remove_closed();
        self.state = self.state_after(snapshot);
        self.unfinished = None;

        // The head of the new log may name a higher commit index, from before.
        self.write(LogRecord::Commit(index_of(snapshot.last.as_ref())));
    }

    /// Closes the last log, and begins a new one.
    fn rotate(&mut self) {
        let head = head_of(
            &self.state.hard_state,
            self.state.recovering,
            self.state.commit,
        );
        self.files.rotate(self.last_index(), &head);
    }

    /// Loses power while it writes `unsynced` and `frame`.
    pub(super) fn tear(&mut self, unsynced: &[WalOp], frame: &[WalOp], tear: Tear) {
        for record in unsynced.iter().chain(frame) {
            // A snapshot has a file of its own, which gets its name when it is complete. So nothing of it remains.
            if matches!(record, WalOp::Compact { .. } | WalOp::InstallSnapshot(_)) {
                return self.files.lose_unsynced();
            }
            if let Some(record) = log_record(record) {
                self.files.add(&record);
            }
        }

        self.files.tear(tear);
    }

    fn write(&mut self, record: LogRecord) {
        self.files.add(&record);

        if let Some(unfinished) = &mut self.unfinished {
            let applied = apply_record(&mut unfinished.state, record.clone());
            self.read_error = self.read_error.or(applied.err());
        }

        let applied = apply_record(&mut self.state, record);
        self.read_error = self.read_error.or(applied.err());
    }

    /// Returns what a restart would find if a new log began after `snapshot`.
    fn state_after(&self, snapshot: &Snapshot) -> DurableState {
        let before = &self.state;
        let mut after = DurableState {
            disk_id: before.disk_id,
            cluster: before.cluster,
            compacted: snapshot.last.clone(),
            snapshot: snapshot.clone(),
            ..DurableState::default()
        };

        for record in head_of(&before.hard_state, before.recovering, before.commit) {
            // Only entries can be refused, and a head has none.
            let _ = apply_record(&mut after, record);
        }
        after
    }

    /// Reads the files as a restart does. An unfinished snapshot is lost.
    pub(super) fn recover(&mut self) -> Result<DurableState, Cow<'static, str>> {
        self.unfinished = None;
        if let Some(what) = self.read_error {
            return Err(what.into());
        }

        let mut read = DurableState {
            disk_id: self.state.disk_id,
            cluster: self.state.cluster,
            compacted: self.state.compacted.clone(),
            snapshot: self.state.snapshot.clone(),
            ..DurableState::default()
        };
        self.files
            .read(&mut read)
            .map_err(|error| error.to_string())?;
        if read.entries != self.state.entries {
            return Err("its entries are not those that were written".into());
        }

        // Entries that are added from here on must not count as committed.
        read.commit = read.commit.min(self.last_index());
        if read.commit != self.state.commit {
            self.write(LogRecord::Commit(read.commit));
        }
        Ok(read)
    }

    pub(super) fn last_index(&self) -> Index {
        index_of(self.state.compacted.as_ref()) + self.state.entries.len() as Index
    }

    /// Whether the log has this entry, or the snapshot includes it.
    pub(super) fn holds(&self, id: &EntryId) -> bool {
        let compacted = index_of(self.state.compacted.as_ref());
        let Some(position) = id.index.checked_sub(compacted + 1) else {
            return id_in(&self.state.snapshot.history, compacted, id.index).as_ref() == Some(id);
        };

        let entry = self.state.entries.get(position as usize);
        entry.is_some_and(|entry| entry.id == *id)
    }
}

/// Returns what `record` adds to the log. Snapshots have files of their own. The identity of the cluster is in
/// `meta.json`, which is replaced at once or not at all.
fn log_record(record: &WalOp) -> Option<LogRecord> {
    match record {
        WalOp::HardState(hard_state) => Some(LogRecord::HardState(hard_state.clone())),
        WalOp::Append(entries) => Some(LogRecord::Append(entries.clone())),
        WalOp::Commit { index, .. } => Some(LogRecord::Commit(*index)),
        WalOp::Recovering(recovering) => Some(LogRecord::Recovering(*recovering)),
        WalOp::Compact { .. } | WalOp::InstallSnapshot(_) | WalOp::Cluster(_) => None,
    }
}
