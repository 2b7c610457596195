//! Saves the files of a project that its list does not explain.
//!
//! Only the list says where a container has a volume among its files. If the list is lost, any folder may hold the only
//! copy of a volume. The user may also have put files beside ours. So no command removes or reuses any of these:
//!
//! ```text
//! data/node-1.files ──▶ kept/+unlisted/node-1.files
//! ```
//!
//! A list from a backup explains nothing either. So while volumes are lent, a second file has the checksum of their places.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::containers::move_folder;
use super::folders::WAITING;
use super::hidden::{HIDDEN, is_hidden_name};
use super::inventory::parts_of;
use super::mounted::MOUNTED;
use super::records::List;
use super::updates::{MOUNT_MANIFESTS, is_manifest_name};
use super::{ANONYMOUS, DANGLING, KEPT, NAMED, OWN_FILES, OWN_FOLDERS, Volumes, free_place};
use crate::base::text::join;
use crate::external::programs::files::{is_draft_name, remove_all};
use crate::os::desktop_files::is_desktop_file;

/// No volume can have this name, because a name has its `+` encoded.
pub(super) const UNLISTED: &str = "kept/+unlisted";
pub(super) const CHECKSUM: &str = "lent.json";

impl Volumes {
    /// Call this after `list` is written, and before its volumes leave their folders.
    pub(super) fn write_checksum(&self, list: &List) -> io::Result<()> {
        self.write_json(CHECKSUM, &checksum_of_places(list))
    }

    /// Earlier versions wrote no checksum, so without one any list counts.
    pub(super) fn is_present_list(&self, list: &List) -> bool {
        let checksum = self.read_json::<u32>(CHECKSUM).unwrap_or_default();
        checksum.is_none_or(|checksum| checksum == checksum_of_places(list))
    }

    /// Saves each entry of the data directory that is neither a container of `services` nor a file of the cluster.
    pub(super) fn save_unlisted_data(&self, services: &[String]) -> io::Result<()> {
        let containers = (0..services.len()).map(|position| self.numbered(position));
        let listed = containers.flat_map(|container| [container.directory, container.root]);
        let listed = BTreeSet::from_iter(listed);

        for path in entries_of(&self.data()) {
            if !listed.contains(&path) && !is_file_of_cluster(&path) {
                self.save_unlisted(&path)?;
            }
        }
        Ok(())
    }

    /// Saves each waiting container that `list` does not know, and each entry of our folders that we have not made.
    pub(super) fn save_unlisted_beside_data(&self, list: &List) -> io::Result<()> {
        self.save_others_in(&self.folder, is_own_entry)?;
        self.save_unlisted_waiting(list)?;

        let save_others = |kind: &str, is_own: fn(&Path) -> bool| {
            self.save_others_in(&self.folder.join(kind), is_own)
        };
        save_others(NAMED, |path| !name_of(path).starts_with('.'))?;
        save_others(ANONYMOUS, is_anonymous_volume)?;
        save_others(DANGLING, is_anonymous_volume)?;
        save_others(HIDDEN, |path| path.file_name().is_some_and(is_hidden_name))?;
        save_others(MOUNT_MANIFESTS, |path| {
            path.is_file() && is_manifest_name(&name_of(path))
        })
    }

    fn save_unlisted_waiting(&self, list: &List) -> io::Result<()> {
        self.save_others_in(&self.folder.join(WAITING), |folder| {
            let [service] = parts_of(folder);
            let is_listed = list.services.contains(&service) || list.image_of(&service).is_some();
            is_listed && folder == self.waiting_folder(&service)
        })?;

        for folder in self.folders_in(WAITING) {
            let [service] = parts_of(&folder);
            let container = self.waiting(&service);
            self.save_others_in(&folder, |path| {
                path == container.root || path == container.directory
            })?;
        }
        Ok(())
    }

    /// Saves what is left in the folders that must be empty once the project has no container and no volume.
    pub(super) fn save_leftovers(&self) -> io::Result<()> {
        for kind in [NAMED, ANONYMOUS, WAITING, HIDDEN] {
            self.save_others_in(&self.folder.join(kind), |_| false)?;
        }
        Ok(())
    }

    fn save_others_in(&self, folder: &Path, is_own: impl Fn(&Path) -> bool) -> io::Result<()> {
        // A removal takes only the link, and its target may lie on another disk.
        if folder.is_symlink() && folder != self.folder {
            return Ok(());
        }

        let mut others = entries_of(folder);
        others.retain(|path| !is_own(path));
        others.iter().try_for_each(|path| self.save_unlisted(path))
    }

    pub(super) fn save_unlisted(&self, path: &Path) -> io::Result<()> {
        if has_only_folders(path) {
            return remove_all(path);
        }

        let name = path.file_name().unwrap_or_default();
        move_folder(path, &free_place(self.folder.join(UNLISTED).join(name)))
    }

    pub(crate) fn describe_unlisted(&self) -> Option<String> {
        let folder = self.folder.join(UNLISTED);
        let saved = entries_of(&folder);
        if saved.is_empty() {
            return None;
        }

        let names = saved.iter().filter_map(|path| path.file_name());
        let names = join(names.map(|name| name.display()), ", ");
        Some(format!(
            "warning: the project has no record of these files, so they have moved to {}: {names}; \
            they may hold the data of a volume, so take what you need, and then remove that directory",
            self.shown(&folder)
        ))
    }
}

fn checksum_of_places(list: &List) -> u32 {
    let places = serde_json::to_vec(&(&list.services, &list.lent));
    crc32fast::hash(&places.unwrap_or_default())
}

fn entries_of(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();

    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.retain(|path| !is_disposable(path));
    paths.sort();
    paths
}

fn name_of(path: &Path) -> Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

fn is_own_entry(path: &Path) -> bool {
    let name = name_of(path);
    if path.is_file() {
        return is_own_file_name(&name);
    }

    let mut folders = OWN_FOLDERS.iter().chain(&[KEPT, DANGLING]);
    folders.any(|own| name == *own)
}

fn is_own_file_name(name: &str) -> bool {
    OWN_FILES.contains(&name) || name == MOUNTED
}

fn is_anonymous_volume(path: &Path) -> bool {
    let [_, target] = parts_of(path);
    target.starts_with('/') && !name_of(path).starts_with('.')
}

/// Such a file has the ports of the nodes, or says how one of them starts.
fn is_file_of_cluster(path: &Path) -> bool {
    let name = name_of(path);
    let ending = name.split_once('.').map_or("", |(_, ending)| ending);

    let is_mark = ["plan", "running"].contains(&ending) || ending.starts_with("binds");
    let is_of_node = name.starts_with("node-") && is_mark;
    path.is_file() && (is_of_node || name == "engine.json" || name == ".is-set-up")
}

/// Whether a file manager has made `path`, or an interrupted command has left it as the copy of a list or of a volume.
pub(super) fn is_disposable(path: &Path) -> bool {
    let name = name_of(path);

    // A project of 0.7.0 may have the draft of a list under such a name.
    let stem = name.strip_suffix(".new");
    let is_of_list = stem.is_some_and(|stem| is_own_file_name(&format!("{stem}.json")));
    let is_of_desktop = path.file_name().is_some_and(is_desktop_file);

    is_draft_name(&name) || (is_of_list || is_of_desktop) && !path.is_dir()
}

/// A folder that we may not read counts as full.
fn has_only_folders(path: &Path) -> bool {
    let has_only_inner_folders = |mut entries: fs::ReadDir| {
        entries.all(|entry| entry.is_ok_and(|entry| has_only_folders(&entry.path())))
    };
    !path.is_symlink() && fs::read_dir(path).is_ok_and(has_only_inner_folders)
}
