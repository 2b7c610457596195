//! Recovery from files: reads the last snapshot and the logs after it, and truncates a torn end.
//!
//! When a cluster leaves `lowest-id` for another election, each node advances its term by 1,000. Otherwise the old
//! entries of a node that was absent could look newer than the entries that are committed afterwards.

use std::fs;
use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use crate::base::types::{Index, Mode, TERM_LIMIT, Term, index_of};
use crate::replica::disk::codec::{LogRecord, Reader};
use crate::replica::disk::files::mark::Synced;
use crate::replica::disk::files::{ClosedLog, FileDisk, applies_at_once};
use crate::replica::disk::frame::{ALL, Frames, Next};
use crate::replica::disk::io::{Io, failed};
use crate::replica::disk::meta::{FORMAT, write_meta};
use crate::replica::disk::{DiskError, snapshot};
use crate::replica::protocol::{DurableState, Entry, KnownCluster, Snapshot};

/// How many terms a node skips when its cluster leaves `lowest-id`. An absent node may have led terms that the
/// others never saw. Its entries must not look newer than those that a majority commits from now on.
const SKIPPED_TERMS: Term = 1000;

fn votes(mode: &str) -> bool {
    mode.parse()
        .ok()
        .is_none_or(|mode: Mode| mode.elects_by_vote())
}

impl FileDisk {
    /// Reads the snapshot and the logs, truncates a torn end, and reopens the last log. Changes nothing else before all
    /// files have been read.
    pub(super) fn read_all(&mut self) -> Result<DurableState, DiskError> {
        if self.meta.wiping {
            self.finish_wipe()?;
        }
        let (snapshots, logs) = numbers(&self.directory)?;
        let base = snapshots.last().copied().unwrap_or(0);
        let snapshot = match snapshots.last() {
            Some(number) => snapshot::read(&self.snapshot_path(*number))?,
            None => Snapshot::default(),
        };
        let mut state = DurableState {
            disk_id: self.meta.disk_id,
            recovering: self.meta.recovering,
            cluster: self.meta.cluster.map(|id| KnownCluster {
                id,
                has_all_voters: self.meta.has_all_voters,
            }),
            compacted: snapshot.last.clone(),
            snapshot,
            ..DurableState::default()
        };
        let logs: Vec<u64> = logs.into_iter().filter(|number| *number >= base).collect();
        let mark = self.read_mark()?;
        if let Some(path) = self.missing(base, &logs, mark) {
            return Err(DiskError::Damaged {
                path,
                position: 0,
                what: "it is missing".into(),
            });
        }
        let mut logs_read: Vec<ClosedLog> = Vec::new();
        for number in logs.iter().copied() {
            let synced = match mark.filter(|mark| mark.number == number) {
                _ if logs.last() != Some(&number) => ALL,
                Some(mark) => mark.length,
                // A crash can interrupt the creation of a log, but not of the first one: its head replaces earlier
                // logs.
                None => u64::from(logs_read.is_empty()),
            };
            let length = self.read_log(number, synced, logs_read.last(), &mut state)?;
            let last = last_of(&state);
            logs_read.push(ClosedLog {
                number,
                length,
                last,
            });
        }
        self.reopen(base, logs_read, &mut state)?;
        Ok(state)
    }

    /// Returns what is known to be synced. An error says that the directory is from before the loss of its disk.
    fn read_mark(&self) -> Result<Option<Synced>, DiskError> {
        match self.mark.read() {
            Some((disk_id, _)) if disk_id != self.meta.disk_id => Err(DiskError::OldCopy {
                path: self.directory.clone(),
            }),
            mark => Ok(mark.map(|(_, synced)| synced)),
        }
    }

    /// Prepares the disk for writing after `logs` were read into `state`.
    fn reopen(
        &mut self,
        base: u64,
        mut logs: Vec<ClosedLog>,
        state: &mut DurableState,
    ) -> Result<(), DiskError> {
        if self.stored_meta.format < FORMAT {
            // Older programs do not understand what this one is going to write.
            self.stored_meta.format = FORMAT;
            write_meta(&self.io, &self.directory, &self.stored_meta)?;
        }
        // In a mode that applies entries at once, every entry in the log may have been acknowledged. All of them count
        // as committed, so that a node which discards them later, even in another mode, reports them as lost.
        let was_applied = applies_at_once(&self.stored_meta.mode);
        let last = last_of(state);
        let commit = if was_applied {
            last
        } else {
            state.commit.min(last)
        };
        let has_changed = std::mem::replace(&mut state.commit, commit) != commit;
        let begins_to_vote = !votes(&self.stored_meta.mode) && votes(&self.meta.mode);
        if begins_to_vote {
            state.hard_state.term = (state.hard_state.term + SKIPPED_TERMS).min(TERM_LIMIT - 1);
            state.hard_state.vote = None;
        }
        self.hard_state = state.hard_state.clone();
        (self.recovering, self.commit, self.last) = (state.recovering, commit, last);
        if let Some(ClosedLog { number, length, .. }) = logs.pop() {
            let path = self.log_path(number);
            let log = self.io.append_to(&path)?;
            // A killed process may have left data that was written but not synced. From now on the node relies on it.
            self.io.sync(&log, &path)?;
            (self.number, self.log, self.synced) = (number, Some(log), length);
            self.preallocated = 0;
        }
        self.closed = logs;
        remove_partial_files(&self.io, &self.directory)?;
        // The directory entries of these files must survive a power failure.
        self.io.sync_directory(&self.directory)?;
        if self.synced == 0 {
            // A crash interrupted the creation of this log.
            self.write_head(self.closed.last().map(|log| log.length))?;
        }
        self.write_mark();
        if has_changed {
            self.unsynced.log_record(&LogRecord::Commit(commit));
        }
        if begins_to_vote {
            self.unsynced
                .log_record(&LogRecord::HardState(self.hard_state.clone()));
        }
        if begins_to_vote || (has_changed && was_applied) {
            self.flush()?;
        }
        self.save_meta()?;
        remove_before(&self.io, &self.directory, base)
    }

    /// Returns a file that should exist but does not. There is always a log. A snapshot needs the log with its number,
    /// logs are consecutive, logs are removed only after a snapshot replaces them, and a synced log never disappears.
    fn missing(&self, base: u64, logs: &[u64], mark: Option<Synced>) -> Option<PathBuf> {
        if let Some(first) = logs.first().filter(|first| **first > base && base == 0) {
            return Some(self.snapshot_path(*first));
        }
        let gap = (base..).zip(logs).find(|(expected, log)| expected != *log);
        let next = logs.last().map_or(base, |last| last + 1);
        let is_short = logs.is_empty() || mark.is_some_and(|mark| mark.number >= next);
        let missing = gap.map(|(expected, _)| expected);
        let missing = missing.or(is_short.then_some(next));
        missing.map(|number| self.log_path(number))
    }

    /// Reads a log into `state` and truncates a torn end. The first `synced` bytes are known to be synced. Returns the
    /// log's length.
    fn read_log(
        &self,
        number: u64,
        synced: u64,
        previous: Option<&ClosedLog>,
        state: &mut DurableState,
    ) -> Result<u64, DiskError> {
        let path = self.log_path(number);
        let frames = Frames::open(&path, synced)?;
        let length = frames.length();
        let valid_length =
            read_frames(frames, state, |length| self.check_length(previous, length))?;
        if valid_length < length {
            self.io.truncate(&path, valid_length)?;
        }
        Ok(valid_length)
    }

    /// Checks that a log still has the length that the next log recorded.
    fn check_length(&self, log: Option<&ClosedLog>, length: u64) -> Result<(), DiskError> {
        match log.filter(|log| log.length != length) {
            None => Ok(()),
            Some(log) => Err(DiskError::Damaged {
                path: self.log_path(log.number),
                position: log.length.min(length),
                what: format!("it has {} bytes instead of {length}", log.length).into(),
            }),
        }
    }
}

fn base_of(state: &DurableState) -> Index {
    index_of(state.compacted.as_ref())
}

fn last_of(state: &DurableState) -> Index {
    base_of(state) + state.entries.len() as Index
}

/// Reads the frames of a log into `state`. Returns the log's length without a torn end. `check_length` gets the
/// recorded length of the previous log.
pub(crate) fn read_frames<F: Read + Seek>(
    mut frames: Frames<F>,
    state: &mut DurableState,
    check_length: impl Fn(u64) -> Result<(), DiskError>,
) -> Result<u64, DiskError> {
    let mut leader = None;
    loop {
        match frames.read_next()? {
            Next::End => return Ok(frames.length()),
            Next::Torn(position) => return Ok(position),
            Next::Frame(content, _) => {
                let mut reader = Reader::new(&content, leader.take());
                while !reader.is_empty() {
                    let Ok(record) = reader.log_record() else {
                        return Err(frames.damaged("a record cannot be decoded"));
                    };
                    match record {
                        LogRecord::PreviousLogLength(length) => check_length(length)?,
                        record => {
                            apply_record(state, record).map_err(|what| frames.damaged(what))?
                        }
                    }
                }
                leader = reader.leader();
            }
        }
    }
}

/// Applies one log record to the recovered state. An error says what is wrong with the record.
pub(crate) fn apply_record(
    state: &mut DurableState,
    record: LogRecord,
) -> Result<(), &'static str> {
    match record {
        LogRecord::HardState(hard_state) if hard_state.term < TERM_LIMIT => {
            state.hard_state = hard_state
        }
        LogRecord::HardState(_) => return Err("its term is too large"),
        LogRecord::Commit(index) => state.commit = index,
        LogRecord::Recovering(recovering) => state.recovering = recovering,
        LogRecord::PreviousLogLength(_) => {}
        LogRecord::Append(entries) if are_consecutive(&entries) => append_entries(state, entries)?,
        LogRecord::Append(_) => return Err("its entries are not consecutive"),
    }
    Ok(())
}

/// Adds consecutive entries to the recovered log.
fn append_entries(state: &mut DurableState, entries: Vec<Entry>) -> Result<(), &'static str> {
    let Some(first) = entries.first() else {
        return Ok(());
    };
    let base = base_of(state);

    // New entries replace all entries from their index on, even if the snapshot contains some of them.
    let kept = first.id.index.saturating_sub(base + 1) as usize;
    if kept > state.entries.len() {
        return Err("entries before these are missing");
    }
    state.entries.truncate(kept);

    let after_base = entries.into_iter().filter(|entry| entry.id.index > base);
    state.entries.extend(after_base);
    Ok(())
}

fn are_consecutive(entries: &[Entry]) -> bool {
    let is_next = |pair: &[Entry]| pair[0].id.index + 1 == pair[1].id.index;
    entries.iter().all(|entry| entry.id.is_valid()) && entries.windows(2).all(is_next)
}

/// Whether `directory` contains logs or snapshots.
pub(super) fn is_used(directory: &Path) -> Result<bool, DiskError> {
    let (snapshots, logs) = numbers(directory)?;
    Ok(!snapshots.is_empty() || !logs.is_empty())
}

/// Returns the numbers of the snapshots and of the logs in `directory`, in ascending order.
fn numbers(directory: &Path) -> Result<(Vec<u64>, Vec<u64>), DiskError> {
    let (mut snapshots, mut logs) = (Vec::new(), Vec::new());
    let files = fs::read_dir(directory).map_err(failed("read", directory))?;
    for file in files.flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        let number = |prefix: &str| name.strip_prefix(prefix)?.parse::<u64>().ok();
        snapshots.extend(number("snapshot-"));
        logs.extend(number("log-"));
    }
    snapshots.sort_unstable();
    logs.sort_unstable();
    Ok((snapshots, logs))
}

/// Removes logs and snapshots with a number below `number`.
pub(super) fn remove_before(io: &Io, directory: &Path, number: u64) -> Result<(), DiskError> {
    let (snapshots, logs) = numbers(directory)?;
    let old_files = |prefix: &'static str, numbers: Vec<u64>| {
        let numbers = numbers.into_iter().filter(move |old| *old < number);
        numbers.map(move |old| format!("{prefix}-{old:012}"))
    };
    for name in old_files("snapshot", snapshots).chain(old_files("log", logs)) {
        io.remove(&directory.join(name))?;
    }
    Ok(())
}

/// Removes snapshots that were not completed.
fn remove_partial_files(io: &Io, directory: &Path) -> Result<(), DiskError> {
    let files = fs::read_dir(directory).map_err(failed("read", directory))?;
    let paths = files.flatten().map(|file| file.path());
    for path in paths.filter(|path| path.extension().is_some_and(|e| e == "part")) {
        io.remove(&path)?;
    }
    Ok(())
}
