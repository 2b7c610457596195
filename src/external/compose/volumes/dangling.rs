//! Keeps the anonymous volumes of removed containers, as Docker does. The next container gets new ones.
//!
//! ```text
//! anonymous/cache@%2Fdata ──▶ dangling/cache@%2Fdata, or dangling/cache@%2Fdata@2 after a second `down`
//! ```
//!
//! Only `down -v` removes such a volume.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::containers::{move_folder, remove_link};
use super::inventory::parts_of;
use super::records::{LIST, List};
use super::{ANONYMOUS, DANGLING, Volumes, free_place};
use crate::external::compose::plan::Names;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::removal::open_to_user;
use crate::hosts::cluster::StartError;

impl Volumes {
    /// Takes the anonymous volumes from these stopped services, before a running cluster removes their containers.
    pub(crate) fn detach_from_cluster(&self, services: &Names) -> Result<(), StartError> {
        if services.is_empty() {
            return Ok(());
        }

        let detach = || {
            let list = self.list()?;
            if !self.is_present_list(&list) {
                let why = format!("{LIST} is not that of the present containers");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }

            self.detach_anonymous_volumes(services)?;
            self.detach_lent_volumes(services, &list)
        };
        detach().map_err(|error| self.failed(&error))
    }

    /// Reaches only the volumes that are in their folders.
    pub(super) fn detach_anonymous_volumes(&self, services: &Names) -> io::Result<()> {
        for volume in self.anonymous_volumes(ANONYMOUS, services) {
            let folder = volume.folder;
            if is_empty(&folder) && !folder.is_symlink() {
                fs::remove_dir(folder)?;
                continue;
            }

            open_to_user(&folder)?;
            move_folder(&folder, &self.place_for_dangling(&folder))?;
        }
        Ok(())
    }

    pub(super) fn place_for_dangling(&self, volume: &Path) -> PathBuf {
        let name = volume.file_name().unwrap_or_default();
        free_place(self.folder.join(DANGLING).join(name))
    }

    fn detach_lent_volumes(&self, services: &Names, list: &List) -> io::Result<()> {
        let is_chosen = |folder: &&PathBuf| {
            let [service] = parts_of(folder);
            folder.parent() == Some(ANONYMOUS.as_ref()) && services.contains(&service)
        };

        for volume in list.lent.values().filter(is_chosen) {
            self.detach_lent_volume(volume, list)?;
        }
        Ok(())
    }

    fn detach_lent_volume(&self, volume: &Path, list: &List) -> io::Result<()> {
        let data = self.data();
        let mounts = list.lent.keys().chain(&list.targets);
        let mounts = Vec::from_iter(mounts.map(|place| data.join(place)));

        // `DATA_DIR` has a place of its own, and must follow the volume that contains it.
        let mut parts = Vec::from_iter(&list.lent);
        parts.sort_by_key(|(_, folder)| *folder);

        let dangling = self.place_for_dangling(volume);
        for (place, folder) in parts {
            if let Ok(inside) = folder.strip_prefix(volume)
                && !self.is_behind_link(place)
            {
                let destination = PathBuf::from_iter(dangling.iter().chain(inside));
                remove_link(&destination)?;
                move_entries(&data.join(place), &destination, &mounts)?;
            }
        }
        Ok(())
    }

    pub(crate) fn describe_dangling(&self) -> Option<String> {
        let folders = self.folders_in(DANGLING);
        let mut volumes = Vec::from_iter(folders.iter().map(|folder| {
            let [service, target] = parts_of(folder);
            format!("{target} of {service}")
        }));
        volumes.dedup();

        let volumes = Some(volumes.join(", ")).filter(|text| !text.is_empty())?;
        let folder = self.shown(&self.folder.join(DANGLING));
        Some(format!(
            "the anonymous volumes of removed containers stay in {folder} ({volumes})"
        ))
    }
}

/// Moves what the folder `from` has into `to`, apart from the inner `mounts`.
fn move_entries(from: &Path, to: &Path, mounts: &[PathBuf]) -> io::Result<()> {
    if is_empty(from) {
        return Ok(());
    }
    open_to_user(from)?;

    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        let path = entry.path();
        if mounts.contains(&path) {
            continue;
        }

        let destination = to.join(entry.file_name());
        if entry.file_type()?.is_dir() && mounts.iter().any(|mount| mount.starts_with(&path)) {
            move_entries(&path, &destination, mounts)?;
        } else {
            open_to_user(&path)?;
            move_folder(&path, &destination)?;
        }
    }
    Ok(())
}
