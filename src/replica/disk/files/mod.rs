//! A disk of files. Each node has a directory with these files:
//!
//! | | |
//! |---|---|
//! | `lock` | locked while a process uses the directory |
//! | `meta.json` | format version, node id, members, disk id, identity of the cluster, mode, checksum |
//! | `log-N` | the write-ahead log, in segments; each begins with the hard state and the length of the previous segment |
//! | `snapshot-N` | a store that replaces all logs before log N; log N may repeat some of its entries |
//!
//! Beside the directory, `NODE.synced` says how many bytes of the last log are synced, at least, and which entry is the
//! last.
//!
//! Each batch of records becomes one frame at the end of the last log, and is synced before the next batch.
//!
//! A sync of a file that has grown must also write its new size. So a busy log is preallocated with zeros, which later
//! frames overwrite. Closing the log cuts them off, and after a crash they count as an interrupted write.
//!
//! Compaction never copies entries. It begins a new log, and a thread writes a snapshot once that frees at least as
//! many bytes of old logs as the snapshot takes. The cost of compaction is therefore proportional to the data written
//! since the last one, whatever the size of the store. The old logs stay until the snapshot is complete.
//!
//! Ports and the cluster's name are not stored, because they can change with each start.
//!
//! # What is detected
//!
//! Damage to synced data is reported with file and position, and the node does not start. Known to be synced are all
//! logs but the last, all snapshots, `meta.json`, and the last log up to the length in `NODE.synced`. That length is
//! exact after a normal exit and after a crash of the process. A broken frame after it, at the end of the file, counts
//! as a write that a crash interrupted, and is truncated.
//!
//! A directory that was replaced by an older copy of itself lacks synced data, so its node does not start either.
//!
//! Some damage cannot be told from an interrupted write:
//!
//! - Damage to the end of the last log after a power failure, if `NODE.synced` is older than that data (by up to 30 s
//!   on Linux).
//! - A log that was cut between two frames in that part.
//! - Either of these, or an older copy, in a directory that was moved without `NODE.synced`.

mod mark;
pub(crate) mod recovery;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

use crate::base::types::{ClusterId, DiskId, Index, Mode, index_of};
use crate::replica::disk::codec::{LogRecord, Writer};
pub(crate) use crate::replica::disk::files::mark::mark_path;
use crate::replica::disk::files::mark::{Mark, Synced};
use crate::replica::disk::files::recovery::{is_used, remove_before};
use crate::replica::disk::frame::{LONGEST, frame};
use crate::replica::disk::io::{Io, failed};
use crate::replica::disk::meta::{FORMAT, Lock, Meta, lock, read_meta, write_meta};
use crate::replica::disk::{Disk, DiskError, snapshot};
use crate::replica::protocol::{DurableState, Entry, HardState, Snapshot, WalOp};

/// A node's disk in a directory.
#[derive(Debug)]
pub struct FileDisk {
    directory: PathBuf,
    io: Io,
    /// The new content of `meta.json`, written once all files have been read.
    meta: Meta,
    /// The present content of `meta.json`. If a start fails half-way, the mode in which the logs were written must not
    /// be lost.
    stored_meta: Meta,
    _lock: Lock,
    mark: Mark,
    /// The number of the last log.
    number: u64,
    log: Option<File>,
    /// The synced length of the last log, in bytes.
    synced: u64,
    /// The position in the last log up to which there may be preallocated zeros.
    preallocated: u64,
    /// Earlier logs that no snapshot replaces yet, oldest first.
    closed: Vec<ClosedLog>,
    /// The index of the last entry in the logs.
    last: Index,
    hard_state: HardState,
    recovering: bool,
    commit: Index,
    /// Records that need no sync. They are written together with the next record that does.
    unsynced: Writer,
    /// The thread that writes a snapshot.
    background: Option<JoinHandle<Result<(), DiskError>>>,
}

/// A log that is complete.
#[derive(Debug, Clone, Copy)]
struct ClosedLog {
    number: u64,
    length: u64,
    /// The last index when this log was closed. A snapshot up to that entry replaces the log.
    last: Index,
}

/// The size in bytes above which a batch is written as several frames.
const MAX_BATCH: usize = 16 << 20;

/// A log is preallocated from this size on, in bytes, so that a quiet node takes no space for it.
const MIN_PREALLOCATED_LOG: u64 = 16 << 10;

/// After a larger frame, writing zeros would cost more than it saves.
const MAX_PREALLOCATING_FRAME: usize = 16 << 10;

/// A log doubles with each preallocation, but grows by at most so many bytes.
const MAX_PREALLOCATION: u64 = 256 << 10;

/// The error after a file in use was deleted or moved: data written to it would be lost.
fn file_moved(path: &Path) -> DiskError {
    let what = "it was deleted or moved away while its node used it";
    failed("use", path)(std::io::Error::new(std::io::ErrorKind::NotFound, what))
}

/// A snapshot up to this size in bytes is written whenever the node asks for one.
const SMALL_SNAPSHOT: u64 = 1 << 20;

/// Estimates the size of a snapshot's file.
fn size_of(snapshot: &Snapshot) -> u64 {
    const OVERHEAD: usize = 100;
    (snapshot.store.bytes() + OVERHEAD * snapshot.store.items()) as u64
}

/// Returns the first records of each log: the state that must survive when the earlier logs are removed.
pub(crate) fn head_of(hard_state: &HardState, recovering: bool, commit: Index) -> Vec<LogRecord> {
    vec![
        LogRecord::HardState(hard_state.clone()),
        LogRecord::Recovering(recovering),
        LogRecord::Commit(commit),
    ]
}

/// Whether nodes in this mode apply entries before they are committed.
fn applies_at_once(mode: &str) -> bool {
    mode.parse()
        .is_ok_and(|mode: Mode| !mode.waits_for_commit())
}

/// Returns the last entry that was on the disk in `directory`, even if the directory is gone. `None`: there never was a
/// disk, or that is not known.
pub(crate) fn last_synced_entry(directory: &Path) -> Option<Index> {
    Mark::new(directory).read().map(|(_, synced)| synced.last)
}

/// Reads the disk in `directory`, if there is one, and leaves it in the mode that it has.
pub(crate) fn verify(directory: &Path) -> Result<(), DiskError> {
    match read_meta(directory)? {
        Some(meta) => FileDisk::open(directory, meta, Io::default())?
            .recover()
            .map(drop),
        None if directory.exists() && is_used(directory)? => Err(missing_meta(directory)),
        None => Ok(()),
    }
}

/// `meta.json` is written before any other file, so a crash cannot be the reason.
fn missing_meta(directory: &Path) -> DiskError {
    DiskError::Damaged {
        path: directory.join("meta.json"),
        position: 0,
        what: "it is missing, although there are other files of a node".into(),
    }
}

/// Returns the cluster of the data in `directory`, which should belong to `wanted`. Either may be unknown.
fn same_cluster(
    directory: &Path,
    stored: Option<ClusterId>,
    wanted: Option<ClusterId>,
) -> Result<Option<ClusterId>, DiskError> {
    match (stored, wanted) {
        (Some(found), Some(wanted)) if found != wanted => Err(DiskError::WrongCluster {
            path: directory.to_owned(),
            found,
            wanted,
        }),
        _ => Ok(stored.or(wanted)),
    }
}

impl FileDisk {
    /// Opens the disk in `directory`. A new directory gets `fresh` as its metadata; an existing one keeps its own, but
    /// takes the members and the mode of `fresh`.
    pub fn open(directory: &Path, fresh: Meta, io: Io) -> Result<FileDisk, DiskError> {
        directory
            .ancestors()
            .take(2)
            .try_for_each(super::meta::refuse_sites)?;
        io.create_directory(directory)?;
        if let Some(parent) = directory.parent() {
            io.sync_directory(parent)?;
        }
        let lock = lock(directory)?;
        let stored = read_meta(directory)?;
        let meta = match stored.clone() {
            Some(meta) if meta.id != fresh.id => {
                return Err(DiskError::WrongNode {
                    path: directory.to_owned(),
                    found: meta.id.to_string(),
                    wanted: fresh.id.to_string(),
                });
            }
            Some(meta) => Meta {
                format: FORMAT,
                cluster: same_cluster(directory, meta.cluster, fresh.cluster)?,
                members: fresh.members,
                mode: fresh.mode,
                ..meta
            },
            None if is_used(directory)? => return Err(missing_meta(directory)),
            None => {
                // The first start creates the log. From then on, a missing log is an error.
                let fresh = Meta {
                    wiping: true,
                    ..fresh
                };
                write_meta(&io, directory, &fresh)?;
                fresh
            }
        };
        Ok(FileDisk {
            directory: directory.to_owned(),
            io,
            stored_meta: stored.unwrap_or_else(|| meta.clone()),
            meta,
            _lock: lock,
            mark: Mark::new(directory),
            number: 0,
            log: None,
            synced: 0,
            preallocated: 0,
            closed: Vec::new(),
            last: 0,
            hard_state: HardState::default(),
            recovering: false,
            commit: 0,
            unsynced: Writer::default(),
            background: None,
        })
    }

    fn log_path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("log-{number:012}"))
    }

    fn snapshot_path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("snapshot-{number:012}"))
    }

    /// Writes `meta.json` if it has changed.
    fn save_meta(&mut self) -> Result<(), DiskError> {
        if self.stored_meta != self.meta {
            write_meta(&self.io, &self.directory, &self.meta)?;
            self.stored_meta = self.meta.clone();
        }
        Ok(())
    }

    /// Appends a frame to the last log and syncs it.
    fn append_synced(&mut self, content: &[u8]) -> Result<(), DiskError> {
        self.append(content)?;
        self.write_mark();
        Ok(())
    }

    fn write_mark(&mut self) {
        let synced = Synced {
            number: self.number,
            length: self.synced,
            last: self.last,
        };
        self.mark.write(&self.io, self.meta.disk_id, synced);
    }

    fn append(&mut self, content: &[u8]) -> Result<(), DiskError> {
        let path = self.log_path(self.number);
        if content.len() > LONGEST {
            let what = format!("{} bytes are too many for one record", content.len());
            return Err(failed("write", &path)(std::io::Error::other(what)));
        }
        let Some(log) = &mut self.log else {
            return Err(self.closed());
        };
        let frame = frame(content);
        let written = self.io.write(log, &path, &frame);

        let end = self.synced + frame.len() as u64;
        let has_grown = end > self.preallocated;
        if has_grown && end >= MIN_PREALLOCATED_LOG && frame.len() <= MAX_PREALLOCATING_FRAME {
            self.preallocated = end + end.min(MAX_PREALLOCATION);
            self.io.preallocate(log, end..self.preallocated);
        }

        if let Err(error) = written.and_then(|()| self.io.sync(log, &path)) {
            // These bytes may not be on the device, so they must not be read later. If truncating fails as well,
            // `recover` tries again.
            if self.io.is_in_place(log, &path) {
                let _ = self.io.truncate(&path, self.synced);
            }
            return Err(error);
        }
        if !self.io.is_in_place(log, &path) {
            return Err(file_moved(&path));
        }
        self.synced = end;
        Ok(())
    }

    /// Cuts off the preallocated zeros. Returns once a power failure cannot bring them back.
    fn trim(&mut self) -> Result<(), DiskError> {
        let path = self.log_path(self.number);
        let Some(log) = self
            .log
            .as_ref()
            .filter(|_| self.preallocated > self.synced)
        else {
            return Ok(());
        };

        // Another file may have the name now.
        if !self.io.is_in_place(log, &path) {
            return Err(file_moved(&path));
        }

        self.io.truncate(&path, self.synced)?;
        self.preallocated = 0;
        Ok(())
    }

    fn closed(&self) -> DiskError {
        let source =
            std::io::Error::other("an earlier write failed, and the disk has not recovered");
        failed("write", &self.directory)(source)
    }

    /// Begins log `number`. `previous_length` is the length of the previous log, if that is still needed.
    fn begin_log(&mut self, number: u64, previous_length: Option<u64>) -> Result<(), DiskError> {
        let log = self.io.create(&self.log_path(number))?;
        (self.number, self.log, self.synced) = (number, Some(log), 0);
        self.preallocated = 0;
        self.write_head(previous_length)
    }

    /// Writes the first records of the last log, which is empty.
    fn write_head(&mut self, previous_length: Option<u64>) -> Result<(), DiskError> {
        let mut head = Writer::default();
        if let Some(length) = previous_length {
            head.log_record(&LogRecord::PreviousLogLength(length));
        }
        for record in head_of(&self.hard_state, self.recovering, self.commit) {
            head.log_record(&record);
        }
        self.append(&head.0)?;
        // The mark must not name a log whose directory entry a power failure could remove.
        self.io.sync_directory(&self.directory)?;
        self.write_mark();
        Ok(())
    }

    /// Closes the last log and begins a new one.
    fn rotate(&mut self) -> Result<(), DiskError> {
        self.trim()?;

        let closed = ClosedLog {
            number: self.number,
            length: self.synced,
            last: self.last,
        };
        self.begin_log(closed.number + 1, Some(closed.length))?;
        self.closed.push(closed);
        Ok(())
    }

    fn write_all(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        self.check_background()?;
        let mut needs_sync = false;
        for record in records {
            match record {
                WalOp::HardState(hard_state) => {
                    self.hard_state = hard_state.clone();
                    self.unsynced
                        .log_record(&LogRecord::HardState(hard_state.clone()));
                }
                WalOp::Append(entries) => self.append_entries(entries)?,
                WalOp::Commit { index, .. } => {
                    self.commit = *index;
                    self.unsynced.log_record(&LogRecord::Commit(*index));
                }
                WalOp::Recovering(recovering) => {
                    self.recovering = *recovering;
                    self.unsynced
                        .log_record(&LogRecord::Recovering(*recovering));
                }
                WalOp::Cluster(cluster) => {
                    // Records reach the disk in their order, although this one goes to another file.
                    self.flush()?;
                    self.meta.cluster = Some(cluster.id);
                    self.meta.has_all_voters = cluster.has_all_voters;
                    self.save_meta()?;
                }
                WalOp::Compact { snapshot, .. } => {
                    self.flush()?;
                    self.compact(snapshot)?;
                    needs_sync = false;
                    continue;
                }
                WalOp::InstallSnapshot(snapshot) => {
                    self.flush()?;
                    self.install(snapshot)?;
                    needs_sync = false;
                    continue;
                }
            }
            needs_sync |= record.needs_sync();
        }
        if needs_sync { self.flush() } else { Ok(()) }
    }

    /// Splits the entries into frames not much larger than [`MAX_BATCH`], unless a single entry is larger.
    fn append_entries(&mut self, entries: &[Entry]) -> Result<(), DiskError> {
        let mut rest = entries;
        while !rest.is_empty() {
            let written = self.unsynced.append(rest, MAX_BATCH);
            rest = &rest[written..];
            if self.unsynced.0.len() > MAX_BATCH {
                self.flush()?;
            }
        }
        self.last = entries.last().map_or(self.last, |entry| entry.id.index);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), DiskError> {
        if self.unsynced.0.is_empty() {
            return Ok(());
        }
        let content = std::mem::take(&mut self.unsynced.0);
        self.append_synced(&content)
    }

    /// Removes all logs and snapshots and begins an empty log. Continues a wipe that a crash interrupted.
    fn finish_wipe(&mut self) -> Result<(), DiskError> {
        self.mark.remove(&self.io)?;
        remove_before(&self.io, &self.directory, u64::MAX)?;
        self.io.sync_directory(&self.directory)?;
        (self.hard_state, self.commit) = (HardState::default(), 0);
        self.recovering = self.meta.recovering;
        self.unsynced = Writer::default();
        (self.closed, self.last) = (Vec::new(), 0);
        self.begin_log(0, None)?;
        self.meta.wiping = false;
        self.save_meta()
    }

    /// Starts a thread that writes a snapshot to save space. Does nothing while another snapshot is being written, or
    /// if the snapshot would take more space than it frees.
    fn compact(&mut self, snapshot: &Snapshot) -> Result<(), DiskError> {
        if self.background.is_some() {
            return Ok(());
        }
        let size = size_of(snapshot);
        let is_small = size <= SMALL_SNAPSHOT;
        if is_small || self.synced >= size / 4 {
            self.rotate()?;
        }
        let upto = index_of(snapshot.last.as_ref());
        let replaced = self.closed.iter().take_while(|log| log.last <= upto);
        let (count, freed) = replaced.fold((0, 0), |(n, sum), log| (n + 1, sum + log.length));
        if count == 0 || (!is_small && freed < size) {
            return Ok(());
        }
        self.closed.drain(..count);
        let number = self.closed.first().map_or(self.number, |log| log.number);
        let (io, path, snapshot) = (
            self.io.clone(),
            self.snapshot_path(number),
            snapshot.clone(),
        );
        let directory = self.directory.clone();
        self.background = Some(std::thread::spawn(move || {
            snapshot::write(&io, &path, &snapshot)?;
            remove_before(&io, &directory, number)
        }));
        Ok(())
    }

    /// Stores a snapshot from another node. Returns once it is synced.
    fn install(&mut self, snapshot: &Snapshot) -> Result<(), DiskError> {
        self.finish_background()?;
        // The new log comes first: without the snapshot it changes nothing.
        self.rotate()?;
        self.commit = index_of(snapshot.last.as_ref());
        self.last = self.commit;
        snapshot::write(&self.io, &self.snapshot_path(self.number), snapshot)?;
        self.closed.clear();
        // The head of the new log has the old commit index, which may be higher. Entries appended later must not count
        // as committed because of it.
        self.unsynced.log_record(&LogRecord::Commit(self.commit));
        remove_before(&self.io, &self.directory, self.number)
    }

    /// Waits for the thread that writes a snapshot. The next write returns its error.
    pub fn wait_for_background(&self) {
        while self
            .background
            .as_ref()
            .is_some_and(|thread| !thread.is_finished())
        {
            std::thread::yield_now();
        }
    }

    /// Whether the log may end with bytes that were never synced, because truncating them failed.
    pub(crate) fn has_unsynced_end(&self) -> bool {
        self.log.is_some()
    }

    fn check_background(&mut self) -> Result<(), DiskError> {
        match &self.background {
            Some(thread) if thread.is_finished() => self.finish_background(),
            Some(_) | None => Ok(()),
        }
    }

    fn finish_background(&mut self) -> Result<(), DiskError> {
        let Some(thread) = self.background.take() else {
            return Ok(());
        };
        let ended = thread.join();
        ended.unwrap_or_else(|_| {
            let source = std::io::Error::other("the thread that wrote it failed");
            Err(failed("write a snapshot in", &self.directory)(source))
        })
    }
}

impl Disk for FileDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        // The error of the thread does not matter here: reading the files shows which snapshot is complete.
        let _ = self.finish_background();
        let path = self.log_path(self.number);
        if let Some(log) = self.log.take_if(|log| !self.io.is_in_place(log, &path)) {
            drop(log);
            return Err(file_moved(&path));
        }
        // Without this check, an empty directory would look like a new disk.
        if read_meta(&self.directory)?.is_none() {
            return Err(file_moved(&self.directory.join("meta.json")));
        }
        if self.log.is_some() {
            // After a failed sync, data in the file may not be on the device although it can be read (fsyncgate, 2018).
            self.io.truncate(&path, self.synced)?;
            self.log = None;
        }
        self.unsynced = Writer::default();
        self.read_all()
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        self.write_all(records)
    }

    fn blocks(&self, records: &[WalOp]) -> bool {
        let has_own_file =
            |record: &WalOp| matches!(record, WalOp::Compact { .. } | WalOp::Cluster(_));
        let waits = |record: &WalOp| record.needs_sync() || has_own_file(record);
        records.iter().any(waits)
    }

    fn lose_unsynced(&mut self) {
        self.unsynced = Writer::default();
    }

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        let _ = self.finish_background();
        self.log = None;
        // The new metadata comes first. After a crash, the next start then continues the wipe, and neither takes the
        // remaining files for complete data nor an empty directory for a new disk.
        (self.meta.disk_id, self.meta.recovering) = (disk_id, recovering);
        self.meta.wiping = true;
        self.save_meta()?;
        self.finish_wipe()
    }

    fn tear(&mut self) -> Result<bool, DiskError> {
        let _ = self.finish_background();
        self.trim()?;

        let path = self.log_path(self.number);
        // Taking the log out forgets the synced length, so the next start has to find the torn frame.
        let Some(mut log) = self.log.take() else {
            return Ok(false);
        };
        let mut torn = Writer::default();
        torn.log_record(&LogRecord::HardState(self.hard_state.clone()));
        torn.log_record(&LogRecord::Commit(self.commit));
        let torn = frame(&torn.0);
        self.io.write(&mut log, &path, &torn[..torn.len() - 3])?;
        self.io.sync(&log, &path)?;
        Ok(true)
    }

    fn directory(&self) -> Option<&Path> {
        Some(&self.directory)
    }

    fn syncs(&self) -> u64 {
        self.io.syncs()
    }
}

impl Drop for FileDisk {
    fn drop(&mut self) {
        // The lock must not be released while a thread still writes to the directory.
        let _ = self.finish_background();
        // After a normal exit the node knows which entries are committed. If another leader's log replaces them later,
        // it reports them as lost.
        let _ = self.flush();
        let _ = self.trim();
        self.mark.sync(&self.io);
    }
}
