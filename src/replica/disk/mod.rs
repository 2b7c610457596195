//! Disks of nodes: write-ahead log and snapshots. [`memory`] survives `kill` and `revive`, [`files`] also the end of
//! the process.
//!
//! # Why not a database
//!
//! A node only appends, syncs, reads everything once at start, and sometimes writes a snapshot. A log of our own does
//! that faster than redb. Measured on ext4 in two alternating pairs (`scripts/bench commits --quick`), it makes
//! 5,964 durable commits of one entry per second (redb: 3,908), and 2,903 commits of a hundred entries (redb: 1,441).
//! A commit is one write and one `fdatasync` of one file, while redb also writes B-tree pages and a header.
//!
//! Speed alone would not justify code of our own. But the log is also tested with a crash at each of its operations,
//! its errors name the damaged file and position, and the lookups that a database adds are not needed, because the
//! store is in memory.

pub(crate) mod codec;
pub(crate) mod disk_faults;
pub(crate) mod files;
pub(crate) mod frame;
pub(crate) mod io;
pub(crate) mod memory;
pub(crate) mod meta;
mod packed_entries;
pub(crate) mod snapshot;

use std::borrow::Cow;
use std::fmt;
use std::io::Error;
use std::path::{Path, PathBuf};

use crate::base::types::{ClusterId, DiskId};
use crate::replica::protocol::{DurableState, WalOp};

/// Marks the data directory of a multi-leader cluster, which has another format.
pub(crate) const SITES_MANIFEST: &str = "sites.json";

pub trait Disk: Send + fmt::Debug {
    /// Reads the state from which the node starts.
    fn recover(&mut self) -> Result<DurableState, DiskError>;

    /// Writes `records` in order. When it returns, those that [need a sync](WalOp::needs_sync) are on the device. After
    /// an error, call [`recover`](Disk::recover) before the next write.
    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError>;

    /// Whether writing `records` may take long, so that the caller should use another thread.
    fn blocks(&self, records: &[WalOp]) -> bool;

    /// Loses data that was written but not synced, as a power failure does.
    fn lose_unsynced(&mut self);

    /// Replaces the disk by an empty one of the same cluster. With `recovering`, its node may not vote until it has
    /// caught up.
    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError>;

    /// Leaves an incomplete write at the end of the log, as a power failure can. Returns false if the disk does not
    /// support this.
    fn tear(&mut self) -> Result<bool, DiskError> {
        Ok(false)
    }

    /// Returns the directory of the files, if there are any.
    fn directory(&self) -> Option<&Path> {
        None
    }

    /// Returns how many syncs have completed.
    fn syncs(&self) -> u64 {
        0
    }
}

#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error("{path}: cannot {what}: {source}", path = .path.display())]
    Io {
        /// The operation, such as `write`.
        what: &'static str,
        path: PathBuf,
        source: Error,
    },
    /// A file does not contain what was written.
    #[error("{path} is damaged at byte {position}: {what}", path = .path.display())]
    Damaged {
        path: PathBuf,
        position: u64,
        /// The kind of damage.
        what: Cow<'static, str>,
    },
    /// The directory was replaced by one from before the loss of a disk.
    #[error("{path} is an old copy: its node has started with an empty disk since", path = .path.display())]
    OldCopy { path: PathBuf },
    /// Another process uses the directory.
    #[error("{path} is in use by another process", path = .path.display())]
    InUse { path: PathBuf },
    /// A later version of this program wrote the directory.
    #[error("{path} was written in format {format}; this program reads formats up to {known}", path = .path.display())]
    TooNew {
        path: PathBuf,
        format: u32,
        /// The latest format that this program can read.
        known: u32,
    },
    /// The directory belongs to a node of another cluster.
    #[error("{path} holds the data of another cluster ({found}, not {wanted})", path = .path.display())]
    WrongCluster {
        path: PathBuf,
        found: ClusterId,
        wanted: ClusterId,
    },
    /// The directory belongs to another node.
    #[error("{path} belongs to {found}, not to {wanted}", path = .path.display())]
    WrongNode {
        path: PathBuf,
        found: String,
        wanted: String,
    },
}
