//! The bytes of the log files on a simulated disk.
//!
//! The code for real logs encodes and reads them, so a frame can be torn at any byte. Records are first added to the
//! next frame, and reach the last file with a sync. A snapshot closes that file and begins a new one.

use std::io::Cursor;
use std::path::Path;

use crate::base::types::Index;
use crate::replica::disk::DiskError;
use crate::replica::disk::codec::{LogRecord, Writer};
use crate::replica::disk::files::recovery::read_frames;
use crate::replica::disk::frame::{ALL, Frames, frame};
use crate::replica::protocol::DurableState;

/// The log files that no snapshot replaces yet, oldest first.
#[derive(Debug)]
pub(super) struct LogFiles {
    /// Never empty: the last log is open, and only closed ones are removed.
    files: Vec<LogFile>,
    /// The encoded records that the next sync writes.
    next_frame: Writer,
    /// How many bytes of the last log are known to be synced. Recovery reports a torn frame within them as damage.
    /// A power cut resets it to 0, so that recovery accepts a torn end anywhere.
    synced: u64,
}

#[derive(Debug, Default)]
struct LogFile {
    bytes: Vec<u8>,
    /// The index of the last entry when the log was closed.
    last_index: Index,
}

/// How a power cut leaves the last frame of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sim) struct Tear {
    /// A random number. It decides how many bytes of the frame reached the disk.
    pub(in crate::sim) bytes: u64,
    /// The file had grown already: the missing bytes are zeros.
    pub(in crate::sim) has_grown: bool,
}

impl LogFiles {
    /// Creates one log that begins with `head`.
    pub(super) fn new(head: &[LogRecord]) -> LogFiles {
        let mut files = LogFiles {
            files: vec![LogFile::default()],
            next_frame: Writer::default(),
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
        self.next_frame.log_record(stored);
    }

    /// Writes the next frame, if it holds anything.
    pub(super) fn sync(&mut self) {
        if !self.next_frame.0.is_empty() {
            let frame = frame(&self.next_frame.0);
            self.next_frame.0.clear();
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

    /// Closes the last log, whose last entry is at `last_index`, and begins a new one with `head`.
    pub(super) fn rotate(&mut self, last_index: Index, head: &[LogRecord]) {
        self.sync();
        let previous_length = LogRecord::PreviousLogLength(self.length());
        if let Some(closed) = self.files.last_mut() {
            closed.last_index = last_index;
        }

        self.files.push(LogFile::default());
        self.add(&previous_length);
        self.write_head(head);
    }

    /// Removes the closed logs that a snapshot of the entry at `index` replaces.
    pub(super) fn remove_upto(&mut self, index: Index) {
        let closed = self.files.len() - 1;
        let replaced = self.files[..closed].iter();
        let replaced = replaced.take_while(|log| log.last_index <= index).count();
        self.files.drain(..replaced);
    }

    /// Removes all logs but the last.
    pub(super) fn remove_closed(&mut self) {
        self.remove_upto(Index::MAX);
    }

    /// Loses power while the next frame is written. A part of the frame remains. How much of the log was synced is
    /// unknown.
    pub(super) fn tear(&mut self, tear: Tear) {
        let whole = frame(&self.next_frame.0);
        self.lose_unsynced();

        let kept = (tear.bytes % whole.len() as u64) as usize;
        let mut torn = whole[..kept].to_vec();
        if tear.has_grown {
            torn.resize(whole.len(), 0);
        }

        // If the missing bytes are zeros anyway, the padding has completed the frame. It must stay torn, because
        // `SimDisk::tear` reports that its records have not reached the disk.
        if torn == whole {
            torn.truncate(kept);
        }
        self.append(&torn);
    }

    /// Loses power. Unwritten records are gone. How much of the log was synced is unknown.
    pub(super) fn lose_unsynced(&mut self) {
        self.next_frame.0.clear();
        self.synced = 0;
    }

    /// Applies the logs to `found`, which holds the snapshot before them, and truncates a torn end.
    pub(super) fn read(&mut self, found: &mut DurableState) -> Result<(), DiskError> {
        let count = self.files.len();
        let mut previous_length = None;

        for (number, log) in self.files.iter_mut().enumerate() {
            // A closed log was synced to its end, so only the last one may be torn.
            let is_closed = number + 1 < count;
            let synced = if is_closed { ALL } else { self.synced };

            let length = log.bytes.len() as u64;
            let frames = Frames::of(
                Path::new("log"),
                Cursor::new(&log.bytes[..]),
                length,
                synced,
            );
            let intact = read_frames(frames, found, |recorded| {
                check_length(previous_length, recorded)
            })?;

            log.bytes.truncate(intact as usize);
            previous_length = Some(intact);
        }

        self.synced = self.length();
        Ok(())
    }
}

/// Compares the `length` of a log, unless that log is removed, with the length that the next log has `recorded`.
fn check_length(length: Option<u64>, recorded: u64) -> Result<(), DiskError> {
    match length {
        Some(length) if length != recorded => Err(DiskError::Damaged {
            path: "log".into(),
            position: length,
            what: format!("it has {length} bytes, and had {recorded}").into(),
        }),
        _ => Ok(()),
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
