//! A simulated disk: the [`Disk`] that real nodes use, with the failures of real disks.
//!
//! It keeps and loses what [`files`](crate::replica::disk::files) would. A write consists of frames: one, unless it contains
//! snapshots, which have files of their own. A power cut leaves the first few frames and a part of the next one.
//! Records that need no sync stay in memory until one that needs it is written. After a failed sync, nothing of that
//! write remains.
//!
//! A restart reads the bytes that were written, with the code that reads real logs ([`LogFiles`]). In a cluster without
//! directories it takes them from memory. Either way the result must match what was last synced.
//!
//! Caveat: a flipped bit makes the whole disk unreadable. Flips in the very last frame are not simulated, since real
//! files take such a frame for torn.

use std::borrow::Cow;
use std::io::Cursor;
use std::path::{Path, PathBuf};

use crate::base::types::{DiskId, EntryId, Index, index_of};
use crate::replica::disk::codec::{LogRecord, Writer};
use crate::replica::disk::files::head_of;
use crate::replica::disk::files::recovery::{apply_record, read_frames};
use crate::replica::disk::frame::{ALL, Frames, frame};
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::log::id_in;
use crate::replica::protocol::{DurableState, Entry, HardState, Snapshot, WalOp};

#[derive(Debug)]
pub(super) struct SimDisk {
    synced: SyncedData,
    /// Written and not synced: nothing relies on it.
    unsynced: Vec<WalOp>,
    pub(super) fails_next_sync: bool,
    /// A bit has flipped.
    pub(super) is_damaged: bool,
    syncs: u64,
    last_synced: LastSynced,
}

/// The values that were synced last. They are kept apart from the disk, to check what a restart reads.
#[derive(Debug, Default)]
struct LastSynced {
    hard_state: HardState,
    recovering: bool,
    commit: Index,
}

impl LastSynced {
    fn take(&mut self, records: &[WalOp]) {
        for record in records {
            match record {
                WalOp::HardState(hard_state) => self.hard_state = hard_state.clone(),
                WalOp::Recovering(recovering) => self.recovering = *recovering,
                WalOp::Commit { index, .. } => self.commit = *index,
                WalOp::InstallSnapshot(snapshot) => self.commit = index_of(snapshot.last.as_ref()),
                WalOp::Append(_) | WalOp::Compact { .. } | WalOp::Cluster(_) => {}
            }
        }
    }

    /// Explains how these values differ from the synced ones, if they do.
    fn differs(
        &self,
        hard_state: &HardState,
        recovering: bool,
        commit: Index,
    ) -> Option<&'static str> {
        if *hard_state != self.hard_state {
            Some("its term or its vote is not the last one written")
        } else if recovering != self.recovering {
            Some("it does not say whether its node may vote")
        } else if commit > self.commit {
            Some("more entries are committed than was ever written")
        } else {
            None
        }
    }
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a simulated node has one")]
pub(super) enum SyncedData {
    Memory(MemoryDisk),
    Files(SyncedFiles),
}

/// What a restart would read: the last complete snapshot and the log after it.
#[derive(Debug)]
pub(super) struct SyncedFiles {
    found: DurableState,
    /// The state with a newer snapshot that is still being written, and the number of syncs at which it is complete.
    next: Option<(DurableState, u64)>,
    /// Why the logs cannot be read, if they cannot.
    read_error: Option<&'static str>,
    files: LogFiles,
}

impl SimDisk {
    pub(super) fn new(disk_id: DiskId, has_files: bool) -> SimDisk {
        let found = DurableState {
            disk_id,
            ..DurableState::default()
        };
        SimDisk {
            synced: match has_files {
                true => SyncedData::Files(SyncedFiles::of(found)),
                false => SyncedData::Memory(MemoryDisk::new(disk_id)),
            },
            unsynced: Vec::new(),
            fails_next_sync: false,
            is_damaged: false,
            syncs: 0,
            last_synced: LastSynced::default(),
        }
    }

    /// Interrupts a write of `records` by a power cut: the first `whole` frames reach the disk, and a part of the next
    /// one. Returns how many records reached the disk.
    pub(super) fn tear(&mut self, records: &[WalOp], whole: usize, tear: Tear) -> usize {
        let mut kept = 0;
        let mut frames = frames_of(records);
        for frame in frames.by_ref().take(whole) {
            self.flush(frame);
            kept += frame.len();
        }
        if let (SyncedData::Files(logs), Some(next)) = (&mut self.synced, frames.next()) {
            logs.tear(&self.unsynced, next, tear);
        }
        kept
    }

    fn flush(&mut self, frame: &[WalOp]) {
        self.last_synced.take(&self.unsynced);
        self.last_synced.take(frame);
        self.synced.persist(&self.unsynced, self.syncs);
        self.unsynced.clear();
        self.synced.persist(frame, self.syncs);
        if let SyncedData::Files(logs) = &mut self.synced {
            logs.files.sync();
        }
        self.syncs += 1;
    }

    /// Explains how the content of the disk differs from what was synced last, if it does.
    pub(super) fn disagreement(&self) -> Option<&'static str> {
        let kept = &self.synced;
        self.last_synced
            .differs(kept.hard_state(), kept.is_recovering(), kept.commit())
    }

    /// Whether the synced data holds this entry, or a snapshot that includes it.
    pub(super) fn holds(&self, id: &EntryId) -> bool {
        self.synced.holds(id)
    }

    pub(super) fn synced(&self) -> &SyncedData {
        &self.synced
    }
}

impl SyncedData {
    fn persist(&mut self, records: &[WalOp], syncs: u64) {
        match self {
            SyncedData::Memory(memory) => memory.persist(records),
            SyncedData::Files(logs) => records.iter().for_each(|record| logs.keep(record, syncs)),
        }
    }

    pub(super) fn hard_state(&self) -> &HardState {
        match self {
            SyncedData::Memory(memory) => memory.hard_state(),
            SyncedData::Files(logs) => &logs.found.hard_state,
        }
    }

    /// Whether the node must not vote, since it lost an earlier disk.
    pub(super) fn is_recovering(&self) -> bool {
        match self {
            SyncedData::Memory(memory) => memory.is_recovering(),
            SyncedData::Files(logs) => logs.found.recovering,
        }
    }

    fn commit(&self) -> Index {
        match self {
            SyncedData::Memory(memory) => memory.commit(),
            SyncedData::Files(logs) => logs.found.commit,
        }
    }

    pub(super) fn last_index(&self) -> Index {
        match self {
            SyncedData::Memory(memory) => memory.last_index(),
            SyncedData::Files(logs) => logs.last_index(),
        }
    }

    fn holds(&self, id: &EntryId) -> bool {
        match self {
            SyncedData::Memory(memory) => memory.holds(id),
            SyncedData::Files(logs) => logs.holds(id),
        }
    }
}

impl SyncedFiles {
    fn of(found: DurableState) -> SyncedFiles {
        let head = head_of(&found.hard_state, found.recovering, found.commit);
        SyncedFiles {
            files: LogFiles::new(&head),
            found,
            next: None,
            read_error: None,
        }
    }

    fn keep(&mut self, record: &WalOp, syncs: u64) {
        if let Some((next, _)) = self.next.take_if(|(_, until)| *until <= syncs) {
            // The newer snapshot is complete, and replaces these logs.
            self.files.remove_upto(index_of(next.compacted.as_ref()));
            self.found = next;
        }
        match record {
            // One snapshot is written at a time.
            WalOp::Compact { .. } if self.next.is_some() => {}
            WalOp::Compact { snapshot, .. } => {
                let mut next = self.behind(snapshot);
                // Logs with later entries stay.
                let base = index_of(snapshot.last.as_ref());
                let is_behind = |entry: &&Entry| entry.id.index > base;
                next.entries = self
                    .found
                    .entries
                    .iter()
                    .filter(is_behind)
                    .cloned()
                    .collect();
                self.next = Some((next, syncs + syncs % 4));
                self.rotate();
            }
            WalOp::InstallSnapshot(snapshot) => {
                self.rotate();
                self.files.remove_closed();
                self.found = self.behind(snapshot);
                self.next = None;
                // The head of the new log may name a higher commit index, from before.
                self.write(LogRecord::Commit(index_of(snapshot.last.as_ref())));
            }
            WalOp::HardState(hard_state) => self.write(LogRecord::HardState(hard_state.clone())),
            WalOp::Append(entries) => self.write(LogRecord::Append(entries.clone())),
            WalOp::Commit { index, .. } => self.write(LogRecord::Commit(*index)),
            WalOp::Recovering(recovering) => self.write(LogRecord::Recovering(*recovering)),
            WalOp::Cluster(cluster) => {
                self.found.cluster = Some(*cluster);
                if let Some((next, _)) = &mut self.next {
                    next.cluster = Some(*cluster);
                }
            }
        }
    }

    fn rotate(&mut self) {
        let DurableState {
            hard_state,
            recovering,
            commit,
            ..
        } = &self.found;
        let head = head_of(hard_state, *recovering, *commit);
        self.files.rotate(self.last_index(), &head);
    }

    /// Loses power while it writes `unsynced` and `frame`.
    fn tear(&mut self, unsynced: &[WalOp], frame: &[WalOp], tear: Tear) {
        for record in unsynced.iter().chain(frame) {
            match record {
                WalOp::HardState(hard_state) => {
                    self.files.add(&LogRecord::HardState(hard_state.clone()))
                }
                WalOp::Append(entries) => self.files.add(&LogRecord::Append(entries.clone())),
                WalOp::Commit { index, .. } => self.files.add(&LogRecord::Commit(*index)),
                WalOp::Recovering(recovering) => {
                    self.files.add(&LogRecord::Recovering(*recovering));
                }
                // It is in `meta.json`, which is replaced at once or not at all.
                WalOp::Cluster(_) => {}
                // These have files of their own, which get their names when they are complete.
                WalOp::Compact { .. } | WalOp::InstallSnapshot(_) => {
                    return self.files.lose_unsynced();
                }
            }
        }
        self.files.tear(tear);
    }

    fn write(&mut self, stored: LogRecord) {
        self.files.add(&stored);
        let next = self
            .next
            .as_mut()
            .map(|(next, _)| apply_record(next, stored.clone()));
        let read = next
            .unwrap_or(Ok(()))
            .and(apply_record(&mut self.found, stored));
        self.read_error = self.read_error.or(read.err());
    }

    /// Returns what a restart would read if a new log began after `snapshot`.
    fn behind(&self, snapshot: &Snapshot) -> DurableState {
        let mut found = DurableState {
            disk_id: self.found.disk_id,
            cluster: self.found.cluster,
            compacted: snapshot.last.clone(),
            snapshot: snapshot.clone(),
            ..DurableState::default()
        };
        let (hard_state, recovering) = (&self.found.hard_state, self.found.recovering);
        for stored in head_of(hard_state, recovering, self.found.commit) {
            // Only entries can be refused.
            let _ = apply_record(&mut found, stored);
        }
        found
    }

    /// Reads the files as a restart does. An unfinished snapshot is lost.
    fn recover(&mut self) -> Result<DurableState, Cow<'static, str>> {
        self.next = None;
        if let Some(what) = self.read_error {
            return Err(what.into());
        }
        let mut read = DurableState {
            disk_id: self.found.disk_id,
            cluster: self.found.cluster,
            compacted: self.found.compacted.clone(),
            snapshot: self.found.snapshot.clone(),
            ..DurableState::default()
        };
        let is_read = self.files.read(&mut read);
        is_read.map_err(|error| error.to_string())?;
        if read.entries != self.found.entries {
            return Err("its entries are not those that were written".into());
        }
        read.commit = read.commit.min(self.last_index());
        if read.commit != self.found.commit {
            // Entries that are added from here on must not count as committed.
            self.write(LogRecord::Commit(read.commit));
        }
        Ok(read)
    }

    fn last_index(&self) -> Index {
        index_of(self.found.compacted.as_ref()) + self.found.entries.len() as Index
    }

    fn holds(&self, id: &EntryId) -> bool {
        let found = &self.found;
        let before = index_of(found.compacted.as_ref());
        match id.index.checked_sub(before + 1) {
            Some(at) => found.entries.get(at as usize).is_some_and(|e| e.id == *id),
            None => id_in(&found.snapshot.history, before, id.index).as_ref() == Some(id),
        }
    }
}

pub(super) fn count_frames(records: &[WalOp]) -> usize {
    frames_of(records).count()
}

/// How many bytes a node writes before it can go on. Its own snapshots are written in the background.
pub(super) fn bytes_of(records: &[WalOp]) -> u64 {
    const FRAME: u64 = 64;
    let bytes = |record: &WalOp| match record {
        WalOp::Append(entries) => entries
            .iter()
            .map(|entry| entry.command.size())
            .sum::<usize>(),
        WalOp::InstallSnapshot(snapshot) => snapshot.store.bytes(),
        _ => 0,
    };
    FRAME + records.iter().map(bytes).sum::<usize>() as u64
}

/// Splits a write into frames. Records with files of their own end a frame.
fn frames_of(records: &[WalOp]) -> impl Iterator<Item = &[WalOp]> {
    let has_own_files =
        |record: &WalOp| matches!(record, WalOp::Compact { .. } | WalOp::InstallSnapshot(_));
    records.chunk_by(move |a, b| !has_own_files(a) && !has_own_files(b))
}

impl Disk for SimDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        self.unsynced.clear();
        let found = match &mut self.synced {
            _ if self.is_damaged => Err("a bit has flipped".into()),
            SyncedData::Memory(memory) => Ok(memory.durable_state()),
            SyncedData::Files(logs) => logs.recover(),
        };
        let last_synced = &mut self.last_synced;
        let found = found.and_then(|found| {
            match last_synced.differs(&found.hard_state, found.recovering, found.commit) {
                None => Ok(found),
                Some(what) => Err(what.into()),
            }
        });
        if let Ok(found) = &found {
            last_synced.commit = found.commit;
        }
        found.map_err(|what| DiskError::Damaged {
            path: PathBuf::from("log"),
            position: 0,
            what,
        })
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        if !self.blocks(records) {
            self.unsynced.extend(records.iter().cloned());
            return Ok(());
        }
        if std::mem::take(&mut self.fails_next_sync) {
            return Err(DiskError::Io {
                what: "sync",
                path: PathBuf::from("log"),
                source: std::io::Error::other("made to fail"),
            });
        }
        self.flush(records);
        Ok(())
    }

    fn blocks(&self, records: &[WalOp]) -> bool {
        let waits = |record: &WalOp| record.needs_sync() || matches!(record, WalOp::Compact { .. });
        records.iter().any(waits)
    }

    fn lose_unsynced(&mut self) {
        self.unsynced.clear();
        match &mut self.synced {
            SyncedData::Memory(memory) => memory.lose_unsynced(),
            SyncedData::Files(logs) => logs.files.lose_unsynced(),
        }
    }

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        self.unsynced.clear();
        (self.is_damaged, self.fails_next_sync) = (false, false);
        self.last_synced = LastSynced {
            recovering,
            ..LastSynced::default()
        };
        match &mut self.synced {
            SyncedData::Memory(memory) => memory.wipe(disk_id, recovering)?,
            SyncedData::Files(logs) => {
                *logs = SyncedFiles::of(DurableState {
                    disk_id,
                    recovering,
                    cluster: logs.found.cluster,
                    ..DurableState::default()
                });
            }
        }
        Ok(())
    }

    fn syncs(&self) -> u64 {
        self.syncs
    }
}

/// The log files of a simulated disk that no snapshot replaces yet, oldest first. The code for real logs writes and
/// reads them byte by byte, so a frame can be torn anywhere.
#[derive(Debug)]
pub(super) struct LogFiles {
    files: Vec<LogFile>,
    /// The records of the next frame.
    next: Writer,
    /// How many bytes of the last log are known to be synced.
    synced: u64,
}

#[derive(Debug, Default)]
struct LogFile {
    bytes: Vec<u8>,
    /// The index of the last entry when the log was closed.
    last: Index,
}

/// How a power cut leaves the last frame of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tear {
    /// A random number. It decides how many bytes of the frame reached the disk.
    pub(super) bytes: u64,
    /// The file had grown already: the missing bytes are zeros.
    pub(super) has_grown: bool,
}

impl LogFiles {
    /// Creates one log that begins with `head`.
    pub(super) fn new(head: &[LogRecord]) -> LogFiles {
        let mut files = LogFiles {
            files: vec![LogFile::default()],
            next: Writer::default(),
            synced: 0,
        };
        files.write_head(head);
        files
    }

    fn write_head(&mut self, head: &[LogRecord]) {
        head.iter().for_each(|stored| self.add(stored));
        self.sync();
    }

    /// Adds `stored` to the next frame.
    pub(super) fn add(&mut self, stored: &LogRecord) {
        self.next.log_record(stored);
    }

    /// Writes the next frame, if it holds anything.
    pub(super) fn sync(&mut self) {
        if !self.next.0.is_empty() {
            let frame = frame(&self.next.0);
            self.next.0.clear();
            self.append(&frame);
            self.synced = self.length();
        }
    }

    fn append(&mut self, bytes: &[u8]) {
        if let Some(log) = self.files.last_mut() {
            log.bytes.extend(bytes);
        }
    }

    fn length(&self) -> u64 {
        self.files.last().map_or(0, |log| log.bytes.len() as u64)
    }

    /// Closes the last log, whose last entry is at `last`, and begins a new one with `head`.
    fn rotate(&mut self, last: Index, head: &[LogRecord]) {
        self.sync();
        let before = LogRecord::PreviousLogLength(self.length());
        if let Some(closed) = self.files.last_mut() {
            closed.last = last;
        }
        self.files.push(LogFile::default());
        self.add(&before);
        self.write_head(head);
    }

    /// Removes the closed logs that a snapshot of the entry at `index` replaces.
    fn remove_upto(&mut self, index: Index) {
        let closed = self.files.len() - 1;
        let replaced = self.files[..closed].iter();
        let replaced = replaced.take_while(|log| log.last <= index).count();
        self.files.drain(..replaced);
    }

    /// Removes all logs but the last.
    fn remove_closed(&mut self) {
        self.remove_upto(Index::MAX);
    }

    /// Loses power while the next frame is written. A part of the frame remains. How much of the log was synced is
    /// unknown.
    pub(super) fn tear(&mut self, tear: Tear) {
        let whole = frame(&self.next.0);
        self.lose_unsynced();
        let kept = (tear.bytes % whole.len() as u64) as usize;
        let mut torn = whole[..kept].to_vec();
        if tear.has_grown {
            torn.resize(whole.len(), 0);
        }
        // If the missing bytes are zeros anyway, the frame is complete.
        if torn == whole {
            torn.truncate(kept);
        }
        self.append(&torn);
    }

    /// Loses power. Unwritten records are gone. How much of the log was synced is unknown.
    pub(super) fn lose_unsynced(&mut self) {
        self.next.0.clear();
        self.synced = 0;
    }

    /// Applies the logs to `found`, which holds the snapshot before them, and truncates a torn end.
    pub(super) fn read(&mut self, found: &mut DurableState) -> Result<(), DiskError> {
        let path = Path::new("log");
        let mut before = None;
        let count = self.files.len();
        for (number, log) in self.files.iter_mut().enumerate() {
            let synced = if number + 1 < count { ALL } else { self.synced };
            let length = log.bytes.len() as u64;
            let frames = Frames::of(path, Cursor::new(&log.bytes[..]), length, synced);
            let is_whole = |wanted: u64| match before.filter(|before| *before != wanted) {
                None => Ok(()),
                Some(before) => Err(DiskError::Damaged {
                    path: path.to_owned(),
                    position: before,
                    what: format!("it has {before} bytes, and had {wanted}").into(),
                }),
            };
            let whole = read_frames(frames, found, is_whole)?;
            log.bytes.truncate(whole as usize);
            before = Some(whole);
        }
        self.synced = self.length();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::protocol::HardState;

    fn hard_state(term: u64) -> LogRecord {
        LogRecord::HardState(HardState { term, vote: None })
    }

    fn read(files: &mut LogFiles) -> Result<u64, DiskError> {
        let mut found = DurableState::default();
        files.read(&mut found).map(|()| found.hard_state.term)
    }

    #[test]
    fn torn_frame_is_cut_off_and_the_log_goes_on_behind_it() {
        for bytes in 0..100 {
            for has_grown in [false, true] {
                let mut files = LogFiles::new(&[hard_state(1)]);
                files.rotate(0, &[hard_state(2)]);
                files.add(&hard_state(3));
                files.tear(Tear { bytes, has_grown });
                assert_eq!(read(&mut files).unwrap(), 2, "{bytes} bytes are there");
                files.add(&hard_state(4));
                files.sync();
                assert_eq!(read(&mut files).unwrap(), 4, "{bytes} bytes were there");
            }
        }
    }

    #[test]
    fn damage_to_what_was_synced_is_refused() {
        let mut files = LogFiles::new(&[hard_state(1)]);
        files.add(&hard_state(2));
        files.sync();
        for log in &mut files.files {
            log.bytes.pop();
        }
        assert!(read(&mut files).is_err());
    }
}
