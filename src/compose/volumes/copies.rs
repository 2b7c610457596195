//! Keeps what a service writes to a bind mount in a shared network, where it has only a copy of the user's files.
//!
//! Such a copy is lent like a volume, so it outlives its container:
//!
//! ```text
//! data/node-1.files/app ◀──▶ kept/copy@web@src
//! ```
//!
//! Each start brings the user's changes into it. `down` removes it only if it has nothing but the user's files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::containers::remove_if_present;
use super::down::parts_of;
use super::places::Use;
use super::records::List;
use super::{KEPT, Volumes, encoded};
use crate::programs::{PYTHON_CACHE, Source};

const COPY: &str = "copy";

impl Volumes {
    /// Whether `used` is a writable copy of the user's files. It stays one even if the user empties the source.
    pub(super) fn is_copy(&self, used: &Use) -> bool {
        let is_bind = matches!(used.mount.source, Source::Bind(_));
        if !is_bind || !used.is_shared || self.has(&self.folder_of(used.service, used.mount)) {
            return false;
        }

        let is_wanted = !used.mount.holds_data || self.has(&self.copy_folder(used));
        is_wanted && !used.mount.is_read_only
    }

    /// `used` must be a bind mount.
    pub(super) fn copy_folder(&self, used: &Use) -> PathBuf {
        let Source::Bind(source) = &used.mount.source else {
            unreachable!("only a bind mount has a copy");
        };

        let source = source.strip_prefix(&self.project).unwrap_or(source);
        Path::new(KEPT).join(format!(
            "{COPY}@{}@{}",
            encoded(used.service),
            encoded(source)
        ))
    }

    /// A file that the user has deleted must also leave the copy. The containers must have their mounts.
    pub(super) fn remove_deleted_files(&self, uses: &[Use], list: &mut List) -> io::Result<()> {
        for used in uses
            .iter()
            .filter(|used| !used.is_real && used.part.is_none())
        {
            let Source::Bind(source) = &used.mount.source else {
                continue;
            };

            let present = files_of_user(used);
            let earlier = list
                .copied_files
                .insert(self.copy_folder(used), present.clone());

            for path in earlier.unwrap_or_default().difference(&present) {
                let place = used.place.join(path);
                let copy = self.data().join(&place);

                let is_deleted =
                    shows(used, &used.mount.target.join(path)) && !source.join(path).exists();
                if is_deleted && copy.is_file() && !self.is_behind_link(&place) {
                    fs::remove_file(copy)?;
                }
            }
        }
        Ok(())
    }

    /// No copy may be lent.
    pub(super) fn remove_unchanged_copies(&self) -> io::Result<()> {
        for folder in self.folders_in(KEPT) {
            let [kind, service, source] = parts_of(&folder);
            // The folder of an external volume has at most two parts.
            let is_copy =
                folder.ends_with(format!("{kind}@{}@{}", encoded(service), encoded(&source)));

            if kind == COPY
                && is_copy
                && is_unchanged(&folder, &self.project.join(source)).unwrap_or(false)
            {
                remove_if_present(&folder)?;
            }
        }
        Ok(())
    }

    /// Says where the services write in place of the user's folders.
    pub(super) fn describe_lent_binds(&self, uses: &[Use], list: &List) -> Vec<String> {
        let mut notes = Vec::new();

        for used in uses.iter().filter(|used| used.part.is_none()) {
            if let Source::Bind(source) = &used.mount.source
                && let Some(folder) = list.lent.get(&used.place)
            {
                notes.push(format!(
                    "note: {} writes to {}, in place of {}; after `down`, that data is in {}",
                    used.service,
                    self.shown(&self.data().join(&used.place)),
                    self.shown(source),
                    self.shown(&self.folder.join(folder))
                ));
            }
        }
        notes
    }
}

/// Whether a `path` of the container lies in this mount, and in no inner one.
fn shows(used: &Use, path: &Path) -> bool {
    used.files.mount_of(path) == Some(&used.mount.target)
}

/// The paths are relative to the mount.
fn files_of_user(used: &Use) -> BTreeSet<String> {
    let paths = used.files.origins().map(|(path, _)| path);
    let own = paths.filter(|path| shows(used, path));

    let relative = own.filter_map(|path| path.strip_prefix(&used.mount.target).ok()?.to_str());
    relative.map(str::to_owned).collect()
}

/// Whether `source` has each file of `copy`. A copied file has the time of its source until somebody writes to it.
fn is_unchanged(copy: &Path, source: &Path) -> io::Result<bool> {
    let found = copy.symlink_metadata()?;
    if found.is_symlink() {
        return Ok(source.symlink_metadata().is_ok());
    }
    if !found.is_dir() {
        let original = source.metadata()?;
        return Ok(found.len() == original.len() && found.modified()? == original.modified()?);
    }

    for entry in fs::read_dir(copy)? {
        let name = entry?.file_name();
        if name != PYTHON_CACHE && !is_unchanged(&copy.join(&name), &source.join(&name))? {
            return Ok(false);
        }
    }
    Ok(true)
}
