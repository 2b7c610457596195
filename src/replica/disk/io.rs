//! All operations on files. Each names itself in its error, counts its syncs, and can be made to fail by a test.

use std::fs::{self, File, OpenOptions};
use std::io::{Error, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use tracing::debug;

use crate::replica::disk::DiskError;
use crate::replica::disk::disk_faults::DiskFaults;
use crate::replica::disk::meta::is_none;

/// Access to the file system. Clones share counters and faults.
#[derive(Debug, Clone)]
pub struct Io {
    syncs: Arc<AtomicU64>,
    /// How many operations succeed before all fail; negative after the first failure.
    remaining: Arc<AtomicI64>,
    faults: DiskFaults,
}

impl Default for Io {
    fn default() -> Io {
        Io {
            syncs: Arc::default(),
            remaining: Arc::new(AtomicI64::new(i64::MAX)),
            faults: DiskFaults::default(),
        }
    }
}

impl Io {
    /// Succeeds for `operations` operations and then fails forever, like a process that crashed. The write that fails
    /// leaves half of its bytes in the file.
    pub fn failing_after(operations: u32) -> Io {
        Io {
            remaining: Arc::new(AtomicI64::new(operations.into())),
            ..Io::default()
        }
    }

    pub(crate) fn with_faults(faults: DiskFaults) -> Io {
        Io {
            faults,
            ..Io::default()
        }
    }

    /// Whether an operation has failed because of [`failing_after`](Io::failing_after).
    pub fn has_failed(&self) -> bool {
        self.remaining.load(Ordering::SeqCst) < 0
    }

    /// Returns how many syncs have completed.
    pub(crate) fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    fn count_operation(&self) -> Result<(), Error> {
        match self.remaining.fetch_sub(1, Ordering::SeqCst) {
            remaining if remaining > 0 => Ok(()),
            _ => {
                self.remaining.store(-1, Ordering::SeqCst);
                Err(Error::other("made to fail"))
            }
        }
    }

    /// Creates `path` and its missing parents. Returns once a power failure cannot remove them.
    pub(crate) fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
        let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
        let made = self
            .count_operation()
            .and_then(|()| fs::create_dir_all(path));
        made.map_err(failed("make the directory", path))?;
        missing
            .iter()
            .try_for_each(|new| self.sync_directory(&new.join("..")))
    }

    /// Creates an empty file, or truncates an existing one.
    pub fn create(&self, path: &Path) -> Result<File, DiskError> {
        let open = |()| {
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(true).open(path)
        };
        self.count_operation()
            .and_then(open)
            .map_err(failed("create", path))
    }

    /// Opens a file for writing at its end.
    pub(crate) fn append_to(&self, path: &Path) -> Result<File, DiskError> {
        // In append mode, a write would land behind preallocated zeros.
        let open = |()| {
            let mut file = OpenOptions::new().write(true).open(path)?;
            file.seek(SeekFrom::End(0))?;
            Ok(file)
        };
        self.count_operation()
            .and_then(open)
            .map_err(failed("open", path))
    }

    /// Opens a file for writing at its start, without truncating it.
    pub(crate) fn open_or_create(&self, path: &Path) -> Result<File, DiskError> {
        let open = |()| {
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(false).open(path)
        };
        self.count_operation()
            .and_then(open)
            .map_err(failed("open", path))
    }

    /// Writes `bytes` at the start of the file.
    pub(crate) fn overwrite(
        &self,
        file: &mut File,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(), DiskError> {
        file.rewind().map_err(failed("write", path))?;
        self.write(file, path, bytes)
    }

    /// Writes `bytes` at the current position.
    pub fn write(&self, file: &mut File, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
        let written = match self.count_operation().and_then(|()| self.faults.on_write()) {
            Ok(()) => file.write_all(bytes),
            Err(error) => file.write_all(&bytes[..bytes.len() / 2]).and(Err(error)),
        };
        written.map_err(failed("write", path))
    }

    /// Fills `range` with zeros, and keeps the current position. `fallocate` would not do, because the file system would
    /// still have to record each block that is written first.
    pub(crate) fn preallocate(&self, file: &File, range: Range<u64>) {
        let zeros = vec![0; (range.end - range.start) as usize];

        // On a disk that is nearly full, the file grows with each write instead.
        if let Err(error) = file.write_all_at(&zeros, range.start) {
            debug!(%error, "the log is not preallocated");
        }
    }

    /// Returns once all written data is on the device.
    pub fn sync(&self, file: &File, path: &Path) -> Result<(), DiskError> {
        let ready = self.count_operation().and_then(|()| self.faults.on_sync());
        let synced = ready.and_then(|()| file.sync_data());
        synced.map_err(failed("sync", path))?;
        self.syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Returns once the directory's entries are on the device.
    pub(crate) fn sync_directory(&self, directory: &Path) -> Result<(), DiskError> {
        let sync = |()| File::open(directory)?.sync_all();
        let synced = self.count_operation().and_then(sync);
        synced.map_err(failed("sync the directory", directory))
    }

    /// Renames a file and replaces one that has the new name.
    pub fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let renamed = self.count_operation().and_then(|()| fs::rename(from, to));
        renamed.map_err(failed("rename", from))
    }

    /// Whether `path` still leads to `file`. A user may have deleted or moved it.
    pub(crate) fn is_in_place(&self, file: &File, path: &Path) -> bool {
        let identity = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        match (file.metadata(), fs::metadata(path)) {
            (Ok(file), Ok(found)) => identity(file) == identity(found),
            (_, Err(error)) => !is_none(&error),
            // Without the file's own metadata, there is no sign that it was moved.
            (Err(_), Ok(_)) => true,
        }
    }

    pub fn remove(&self, path: &Path) -> Result<(), DiskError> {
        let removed = self.count_operation().and_then(|()| fs::remove_file(path));
        removed.map_err(failed("remove", path))
    }

    /// Truncates a file to `length` bytes. A shorter file stays as it is, so that reading it detects the damage.
    pub fn truncate(&self, path: &Path, length: u64) -> Result<(), DiskError> {
        let truncate = |()| {
            let file = OpenOptions::new().write(true).open(path)?;
            if file.metadata()?.len() > length {
                file.set_len(length)?;
            }
            file.sync_all()
        };
        self.count_operation()
            .and_then(truncate)
            .map_err(failed("truncate", path))
    }
}

/// Returns a function that adds the operation and the path to an error.
pub(crate) fn failed(what: &'static str, path: &Path) -> impl FnOnce(Error) -> DiskError + use<> {
    let path = path.to_owned();
    move |source| DiskError::Io { what, path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parent_of_each_new_directory_is_synced() {
        let root = tempfile::tempdir().unwrap();
        for (operations, parent) in [(1, "1"), (2, "")] {
            let new = root.path().join(format!("{operations}/data"));
            let result = Io::failing_after(operations).create_directory(&new);
            let Err(DiskError::Io { what, path, .. }) = result else {
                panic!("{result:?}");
            };
            assert_eq!(what, "sync the directory");
            let parent = root.path().join(parent).canonicalize().unwrap();
            assert_eq!(path.canonicalize().unwrap(), parent);
        }
    }
}
