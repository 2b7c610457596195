//! Records each folder that a start has given to a mount, so that `down -v` removes no other.
//!
//! A name alone proves nothing: the user's backup `dangling/a@%2Fdata.bak` looks like a volume at `/data.bak`. The
//! record outlives the containers, because their volumes do.
//!
//! Earlier versions kept no such record, so it begins with the folders that they have left.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::inventory::parts_of;
use super::places::Use;
use super::records::List;
use super::{ANONYMOUS, DANGLING, NAMED, Volumes, anonymous_folder};
use crate::external::programs::removal::StoredVolume;

pub(super) const MOUNTED: &str = "mounted.json";

impl Volumes {
    pub(super) fn record_mounted_folders(&self, uses: &[Use], list: &List) -> io::Result<()> {
        let mut folders = self.mounted_folders()?;
        folders.extend(list.lent.values().cloned());

        for used in uses {
            folders.insert(self.folder_of(used.service, used.mount));
        }
        self.write_json(MOUNTED, &folders)
    }

    /// Returns those of `volumes` that a record names, and moves the others to `kept`.
    pub(super) fn save_unrecorded(
        &self,
        volumes: Vec<StoredVolume>,
    ) -> io::Result<Vec<StoredVolume>> {
        let mut known = self.mounted_folders()?;
        let names = self.folder_names()?.into_values();
        known.extend(names.map(|name| Path::new(NAMED).join(super::encoded(name))));

        let mut recorded = Vec::new();
        for volume in volumes {
            if known.contains(&self.mounted_as(&volume.folder)) {
                recorded.push(volume);
            } else {
                self.save_unlisted(&volume.folder)?;
            }
        }
        Ok(recorded)
    }

    /// The paths are relative to our folder.
    fn mounted_folders(&self) -> io::Result<BTreeSet<PathBuf>> {
        if let Some(folders) = self.read_json(MOUNTED)? {
            return Ok(folders);
        }

        let present = [NAMED, ANONYMOUS, DANGLING].map(|kind| self.folders_in(kind));
        let present = present.iter().flatten();
        let folders = present.map(|folder| self.mounted_as(folder));

        // JSON has only UTF-8, as do the names that we make.
        Ok(folders.filter(|folder| folder.to_str().is_some()).collect())
    }

    /// Returns the path that `folder` had while a service mounted it.
    fn mounted_as(&self, folder: &Path) -> PathBuf {
        let inside = folder.strip_prefix(&self.folder).unwrap_or(folder);
        let [service, target, number] = parts_of(inside);

        if inside.starts_with(DANGLING) && number.bytes().all(|byte| byte.is_ascii_digit()) {
            return anonymous_folder(&service, Path::new(&target));
        }
        inside.to_owned()
    }
}
