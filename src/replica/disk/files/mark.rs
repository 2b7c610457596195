//! The file `NODE.synced` beside the directory of a node: how many bytes of the last log are synced, at least. Without
//! it, a log that lost synced data at its end looks like one whose last write was interrupted. It is outside the
//! directory, so an older copy of the directory does not bring back an older mark. If the directory is lost, the file
//! still says which entries it held.
//!
//! The file is overwritten after each sync of a log, but is itself synced only when the disk is closed, so that a
//! commit needs only one sync. It never claims more than was synced. After a crash of the process it is exact. After a
//! power failure it may be as old as the system lets a changed page become (30 s on Linux); damage to data synced later
//! than that cannot be told from an interrupted write.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::base::types::{DiskId, Index};
use crate::replica::disk::DiskError;
use crate::replica::disk::io::Io;

/// A log and how many of its bytes are synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Synced {
    /// The number of the log file.
    pub number: u64,
    pub length: u64,
    /// The last entry on the disk. 0: none, or an earlier version wrote the mark.
    pub last: Index,
}

#[derive(Debug)]
pub(super) struct Mark {
    path: PathBuf,
    file: Option<File>,
    /// Whether the last change of this file is synced.
    is_synced: bool,
}

/// Encodes four numbers of 8 bytes and a checksum of 4.
fn encode(disk_id: DiskId, synced: Synced) -> Vec<u8> {
    let numbers = [disk_id.0, synced.number, synced.length, synced.last];
    let mut bytes = numbers.map(u64::to_le_bytes).concat();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Decodes a mark. Those of earlier versions lack the last number.
fn decode(bytes: &[u8]) -> Option<(DiskId, Synced)> {
    let (content, sum) = bytes.split_last_chunk::<4>()?;
    let (numbers, []) = content.as_chunks::<8>() else {
        return None;
    };
    let numbers: Vec<u64> = numbers.iter().map(|n| u64::from_le_bytes(*n)).collect();
    let (disk_id, number, length, last) = match numbers[..] {
        [disk_id, number, length] => (disk_id, number, length, 0),
        [disk_id, number, length, last] => (disk_id, number, length, last),
        _ => return None,
    };
    let synced = Synced {
        number,
        length,
        last,
    };
    (crc32fast::hash(content).to_le_bytes() == *sum).then_some((DiskId(disk_id), synced))
}

/// Returns the file with the mark of the disk in `directory`.
pub(crate) fn mark_path(directory: &Path) -> PathBuf {
    let mut path = directory.as_os_str().to_owned();
    path.push(".synced");
    path.into()
}

impl Mark {
    pub(super) fn new(directory: &Path) -> Mark {
        Mark {
            path: mark_path(directory),
            file: None,
            is_synced: true,
        }
    }

    /// Returns what is known to be synced, and on which disk. An unreadable mark is not an error: it only helps to
    /// detect damage in the logs.
    pub(super) fn read(&self) -> Option<(DiskId, Synced)> {
        decode(&fs::read(&self.path).ok()?)
    }

    /// Removes the mark of an earlier disk. Returns once a power failure cannot bring it back.
    pub(super) fn remove(&mut self, io: &Io) -> Result<(), DiskError> {
        self.file = None;
        if !self.path.exists() {
            return Ok(());
        }
        io.remove(&self.path)?;
        self.path
            .parent()
            .map_or(Ok(()), |parent| io.sync_directory(parent))
    }

    /// Stores what is synced. Errors are ignored, because the older mark remains true.
    pub(super) fn write(&mut self, io: &Io, disk_id: DiskId, synced: Synced) {
        if self.file.is_none() {
            self.file = io.open_or_create(&self.path).ok();
        }
        if let Some(file) = &mut self.file {
            self.is_synced = false;
            let _ = io.overwrite(file, &self.path, &encode(disk_id, synced));
        }
    }

    pub(super) fn sync(&mut self, io: &Io) {
        if let Some(file) = self.file.as_ref().filter(|_| !self.is_synced) {
            self.is_synced = io.sync(file, &self.path).is_ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_mark_is_ignored() {
        let synced = Synced {
            number: 3,
            length: 700,
            last: 12,
        };
        let bytes = encode(DiskId(7), synced);
        assert_eq!(decode(&bytes), Some((DiskId(7), synced)));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
        for length in 0..bytes.len() {
            assert_eq!(decode(&bytes[..length]), None, "{length} bytes");
        }
    }

    #[test]
    fn mark_of_an_earlier_version_names_no_entry() {
        let mut bytes = [7, 3, 700].map(u64::to_le_bytes).concat();
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        let synced = Synced {
            number: 3,
            length: 700,
            last: 0,
        };
        assert_eq!(decode(&bytes), Some((DiskId(7), synced)));
    }
}
