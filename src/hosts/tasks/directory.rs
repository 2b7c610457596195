//! The disk of a node in its directory below `--data-dir`.
//!
//! If a directory cannot be read, only its own node does not start. Each start opens the directory again, so after a
//! repair it is enough to revive this node. If the directory is gone, the node gets an empty one and is *recovering*
//! (see `protocol`): it copies the data of the others before it leads or votes.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use crate::base::debug_log::OrLog;
use crate::base::event::Event;
use crate::base::shell::quote_path;
use crate::base::types::{DiskId, NodeId};
use crate::hosts::tasks::cluster::Cluster;
use crate::replica::disk::files::{self, FileDisk};
use crate::replica::disk::io::{Io, failed};
use crate::replica::disk::meta::{FORMAT, Meta, read_meta};
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::{DurableState, WalOp};

#[derive(Debug)]
pub(super) struct DirectoryDisk {
    cluster: Weak<Cluster>,
    id: NodeId,
    path: PathBuf,
    /// Whether the node has had a disk before. If there is none now, it was lost.
    had_disk: bool,
    files: Option<FileDisk>,
}

impl DirectoryDisk {
    /// Opens the disk of `id` in `path`. Fails only if the whole data directory cannot be used, because another process
    /// uses it or a later version wrote it. Any other error is returned when the disk is read.
    pub(super) fn new(
        cluster: Weak<Cluster>,
        id: NodeId,
        path: PathBuf,
        had_disk: bool,
    ) -> Result<DirectoryDisk, DiskError> {
        let mut directory = DirectoryDisk {
            cluster,
            id,
            path,
            had_disk,
            files: None,
        };
        match directory.open(true) {
            Err(error @ (DiskError::InUse { .. } | DiskError::TooNew { .. })) => Err(error),
            Err(_) => Ok(directory),
            Ok(files) => {
                directory.files = Some(files);
                Ok(directory)
            }
        }
    }

    /// Opens the disk, or creates an empty one. `reports`: whether to report the loss of an earlier disk.
    fn open(&mut self, reports: bool) -> Result<FileDisk, DiskError> {
        let cluster = self.cluster.upgrade().ok_or_else(|| self.not_open())?;
        let before = read_meta(&self.path);
        // An unreadable disk counts as a disk. If it is gone next time, it was lost.
        self.had_disk |= !matches!(before, Ok(None));
        let before = before?;
        let is_lost = before.is_none() && self.had_disk;
        let held = files::last_synced_entry(&self.path);
        let mode = cluster.mode().to_string();
        let fresh = Meta {
            format: FORMAT,
            id: self.id.clone(),
            members: cluster.first_members(&self.id).iter().cloned().collect(),
            disk_id: DiskId(cluster.core.seeds().id()),
            mode: mode.clone(),
            // A node without peers has no data to copy.
            recovering: is_lost && cluster.node_count() > 1,
            cluster: Some(cluster.identity),
            has_all_voters: false,
            wiping: false,
        };
        let files = FileDisk::open(
            &self.path,
            fresh,
            Io::with_faults(cluster.disk_faults(&self.id)),
        )?;
        self.had_disk = true;
        if is_lost {
            let acknowledged = &cluster.context.acknowledged;
            acknowledged.add_lost_disk(&self.id, held);
        }
        if is_lost && reports {
            cluster.core.report(Some(self.id.clone()), Event::Wiped);
        }
        if let Some(was) = before.map(|meta| meta.mode).filter(|was| *was != mode) {
            let is = mode;
            cluster
                .core
                .report(Some(self.id.clone()), Event::OtherMode { was, is });
        }
        Ok(files)
    }

    fn not_open(&self) -> DiskError {
        let source = std::io::Error::other("it is not open");
        failed("use", &self.path)(source)
    }
}

impl Disk for DirectoryDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        if let Some(files) = &mut self.files {
            match files.recover() {
                Ok(recovered) => return Ok(recovered),
                // A disk that is opened again would treat its unsynced end as synced.
                Err(error) if files.has_unsynced_end() && self.path.join("meta.json").exists() => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
        // The user may have repaired or replaced the directory.
        self.files = None;
        let mut files = self.open(true)?;
        let recovered = files.recover()?;
        if let Some(cluster) = self.cluster.upgrade() {
            // The list may have been deleted along with the directory. If it cannot be written, the next start finds
            // the nodes by their directories.
            cluster.write_node_list().or_log("write the list of nodes");
        }
        self.files = Some(files);
        Ok(recovered)
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        match &mut self.files {
            Some(files) => files.write(records),
            None => Err(self.not_open()),
        }
    }

    fn blocks(&self, records: &[WalOp]) -> bool {
        self.files
            .as_ref()
            .is_none_or(|files| files.blocks(records))
    }

    fn lose_unsynced(&mut self) {
        if let Some(files) = &mut self.files {
            files.lose_unsynced();
        }
    }

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        if self.files.is_none() {
            remove_unreadable(&self.path)?;
            self.files = Some(self.open(false)?);
        }
        match &mut self.files {
            Some(files) => files.wipe(disk_id, recovering),
            None => Err(self.not_open()),
        }
    }

    fn tear(&mut self) -> Result<bool, DiskError> {
        self.files.as_mut().map_or(Ok(false), FileDisk::tear)
    }

    fn directory(&self) -> Option<&Path> {
        Some(&self.path)
    }

    fn syncs(&self) -> u64 {
        self.files.as_ref().map_or(0, FileDisk::syncs)
    }
}

/// Removes the files of an unreadable disk. `meta.json` goes first: the other files do not count as a disk without it.
fn remove_unreadable(directory: &Path) -> Result<(), DiskError> {
    let files = match fs::read_dir(directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        files => files.map_err(failed("read", directory))?,
    };
    let name = |path: &PathBuf| {
        path.file_name()
            .map(|name| name.to_string_lossy().into_owned())
    };
    let is_disk_file = |path: &PathBuf| {
        name(path).is_some_and(|name| {
            name == "meta.json" || name.starts_with("log-") || name.starts_with("snapshot-")
        })
    };
    let mut disk_files: Vec<PathBuf> = files
        .flatten()
        .map(|file| file.path())
        .filter(is_disk_file)
        .collect();
    disk_files.sort_by_key(|path| name(path).is_none_or(|name| name != "meta.json"));
    let io = Io::default();
    disk_files.iter().try_for_each(|path| io.remove(path))
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

/// Appends to the last name in a path, even if a slash follows it.
fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut text = path.components().as_path().as_os_str().to_owned();
    text.push(suffix);
    text.into()
}

/// Whether `path` is the last log in its directory.
fn is_last_log(path: &Path) -> bool {
    let files = fs::read_dir(directory_of(path)).into_iter().flatten();
    let names = files.flatten().map(|file| file.file_name());
    let logs = names.filter(|name| name.to_string_lossy().starts_with("log-"));
    logs.max().as_deref() == path.file_name()
}

/// Returns what the user can do about `error` without destroying the only copy of a write.
pub(super) fn recovery_advice(cluster: &Cluster, id: &NodeId, error: &DiskError) -> String {
    let revive_now = cluster.command("revive").operand(id);
    let revive = revive_now.clone().arg("--wait");
    let above = cluster.options().data_dir.clone().unwrap_or_default();
    let directory = cluster.options().data_dir.as_ref();
    let directory = directory.map(|above| above.join(id.as_str()));
    match (error, directory) {
        (DiskError::WrongNode { found, .. }, Some(directory)) => format!(
            "nothing was changed; rename {} to {found}, put the directory of {id} in its place, then type: \
            {revive}; without a directory, the node starts empty and copies the data of the others",
            directory.display()
        ),
        (DiskError::WrongCluster { .. }, Some(directory)) => format!(
            "nothing was changed; put the directory that {id} had in the place of {}, or move that away \
            to start empty and copy the data of the others; then type: {revive}",
            directory.display()
        ),
        (DiskError::OldCopy { .. }, Some(directory)) => {
            let alone = with_suffix(&above, &format!("-{id}"));
            let up = cluster.command("up").arg("--data-dir").path(&alone);
            let stop = cluster.command("stop");
            let (directory, alone) = (quote_path(&directory), quote_path(&alone));
            format!(
                "nothing was changed; to go on with the newer data: move {directory} away, and type: \
                {revive}; to go back to this copy, and give up what was written since: \
                {stop}; mkdir {alone} && mv {directory} {alone} && {up}"
            )
        }
        // There is nothing to copy from the others.
        (DiskError::Damaged { path, position, .. }, Some(_))
            if !cluster.context.acknowledged.has_entries() && is_last_log(path) =>
        {
            format!(
                "nothing was changed, and no other node has data that can be read; \
                restore {} from a backup; or, to keep only what is before the damage: rm \
                -f {}; truncate -s {position} {}; {revive}",
                directory_of(path).display(),
                quote_path(&with_suffix(directory_of(path), ".synced")),
                quote_path(path)
            )
        }
        (DiskError::Damaged { .. }, Some(directory)) => format!(
            "nothing was changed; move {} away and keep it, since it may hold writes that no other node has; \
            then type: {revive}; the node starts empty and copies the data of the others",
            directory.display()
        ),
        _ => format!("repair that, then type: {revive_now}"),
    }
}
