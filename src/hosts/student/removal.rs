//! Removes the copy of one service as Docker removes a container: its volumes stay.
//!
//! A volume may lie among the other files, so this walks through the copy and spares each one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::files::{Files, remove_all, within};
use super::mounts::{Mount, Source};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum AnonymousVolumes {
    Keep,
    Remove,
}

impl Files {
    /// `root` is the copy, and `data` the data directory beside it. Both folders stay, so that this is no wipe.
    pub(crate) fn remove_copy(
        &self,
        root: &Path,
        data: &Path,
        anonymous: AnonymousVolumes,
    ) -> io::Result<()> {
        let goes = |mount: &Mount| {
            mount.source == Source::Anonymous && anonymous == AnonymousVolumes::Remove
        };
        for (mount, real) in self.mounts.iter().zip(&self.real_mounts) {
            if goes(mount) {
                real.empty()?;
            }
        }

        let volumes = self.mounts.iter().filter(|mount| !goes(mount));
        let volumes = Vec::from_iter(volumes.filter(|mount| holds_written_files(mount)));
        let places = volumes.iter().map(|volume| within(root, &volume.target));
        empty_except(root, &Vec::from_iter(places))?;

        let Some(data_path) = self.data_path() else {
            return empty_except(data, &[]);
        };
        if volumes
            .iter()
            .any(|volume| data_path.starts_with(&volume.target))
        {
            return Ok(());
        }

        // A volume may also lie inside the data directory.
        let inner = volumes
            .iter()
            .filter_map(|volume| volume.target.strip_prefix(data_path).ok());
        empty_except(data, &Vec::from_iter(inner.map(|path| data.join(path))))
    }
}

/// The copy of a writable bind mount may hold the only copy of what the service wrote there.
fn holds_written_files(mount: &Mount) -> bool {
    mount.holds_data || !mount.is_read_only
}

fn empty_except(folder: &Path, kept: &[PathBuf]) -> io::Result<()> {
    if !folder.exists() || kept.iter().any(|place| place == folder) {
        return Ok(());
    }

    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let is_folder = entry.file_type()?.is_dir();
        let leads_to_volume = kept.iter().any(|place| place.starts_with(&path));

        match (is_folder, leads_to_volume) {
            (true, true) => empty_except(&path, kept)?,
            (true, false) => remove_all(&path)?,
            (false, true) => {}
            (false, false) => fs::remove_file(&path)?,
        }
    }
    Ok(())
}
