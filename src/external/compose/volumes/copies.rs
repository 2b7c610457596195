//! Keeps what a service writes to a bind mount in a shared network, where it has only a copy of the user's files.
//!
//! Such a copy is lent like a volume, so it outlives its container:
//!
//! ```text
//! data/node-1.files/app ◀──▶ kept/copy@web@src
//! ```
//!
//! Each start brings the user's changes into it. If the service has written to a file that the user has changed too, its
//! version is saved first. `down` removes it only if it has nothing but the user's files.
//!
//! What a service has written to its copy survives `down -v` and a new container. Only `kill --wipe` removes it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use super::inventory::parts_of;
use super::manifest::Content;
use super::places::Use;
use super::records::List;
use super::{KEPT, Volumes, encoded};
use crate::base::shell::quote_path;
use crate::external::programs::files::remove_if_present;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::{PYTHON_CACHE, Source};

const COPY: &str = "copy";

/// A file of the user in the copy of a bind mount.
struct CopiedFile {
    copy: PathBuf,
    source: PathBuf,
    /// Its path in the container.
    target: PathBuf,
    /// The time that its source had at the last start.
    copied: SystemTime,
}

impl Volumes {
    /// Whether `used` is a kept copy of the user's files. It stays one if the user empties the source, or adds `:ro`.
    pub(super) fn is_copy(&self, used: &Use) -> bool {
        let is_bind = matches!(used.mount.source, Source::Bind(_));
        if !is_bind || !used.is_shared || self.has(&self.folder_of(used.service, used.mount)) {
            return false;
        }

        let needs_one = !used.mount.holds_data && !used.mount.is_read_only;
        needs_one || self.has(&self.copy_folder(used))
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

    /// The files of a copy that is gone must not count as deleted by its service. No copy may be lent.
    pub(super) fn forget_removed_copies(&self, uses: &[Use], list: &List) -> io::Result<()> {
        for used in uses.iter().filter(|used| used.part.is_none()) {
            let is_gone = match list.lent.get(&used.place) {
                Some(folder) => !self.has(folder),
                None => is_empty(&self.data().join(&used.place)),
            };
            if is_gone {
                remove_if_present(&self.manifest_of(used.service, used.mount))?;
            }
        }
        Ok(())
    }

    /// Follows the user's changes by their times, in each copy that has no manifest yet. The containers must have their mounts.
    pub(super) fn remove_deleted_files(&self, uses: &[Use], list: &mut List) -> io::Result<()> {
        for used in uses
            .iter()
            .filter(|used| !used.is_real && used.part.is_none())
        {
            let Source::Bind(source) = &used.mount.source else {
                continue;
            };

            let present = files_of_user(used);
            let earlier = list.copied_files.insert(self.copy_folder(used), present);
            if self.manifest_of(used.service, used.mount).exists() {
                continue;
            }

            for (path, copied) in earlier.unwrap_or_default() {
                // A mounted file has an empty path, and `join` would add a slash.
                let inside = |folder: &Path| PathBuf::from_iter(&folder.join(&path));
                let file = CopiedFile {
                    copy: self.data().join(inside(&used.place)),
                    source: inside(source),
                    target: inside(&used.mount.target),
                    copied,
                };

                let is_ours =
                    shows(used, &file.target) && !self.is_behind_link(&inside(&used.place));
                if is_ours && file.copy.is_file() {
                    self.follow_source(used, &file)?;
                }
            }
        }
        Ok(())
    }

    /// Prepares one file for the user's change of its source, and loses nothing that the service wrote.
    fn follow_source(&self, used: &Use, file: &CopiedFile) -> io::Result<()> {
        let copy = file.copy.metadata()?;
        let is_written = copy.modified()? > file.copied;
        let save = || self.save_for_user(&file.copy, used.service, &file.target);

        let Ok(source) = file.source.metadata() else {
            return if is_written {
                save()
            } else {
                fs::remove_file(&file.copy)
            };
        };

        if copy.modified()? == file.copied && source.modified()? != file.copied {
            return fs::remove_file(&file.copy);
        }

        let is_source_newer =
            (source.ctime(), source.ctime_nsec()) > (copy.mtime(), copy.mtime_nsec());
        if !is_written || !is_source_newer || is_unchanged(&file.copy, &file.source)? {
            return Ok(());
        }

        // Only the mode has changed. With that, the copy becomes the newer file, so the start leaves it alone.
        if source.modified()? == file.copied && file.target != used.mount.target {
            return fs::set_permissions(&file.copy, source.permissions());
        }
        save()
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

    /// Says where the services write in place of the user's folders. `old_data` has the folders that outlived a `down`.
    pub(super) fn describe_lent_binds(
        &self,
        uses: &[Use],
        list: &List,
        old_data: &[PathBuf],
    ) -> Vec<String> {
        let mut notes = Vec::new();

        for used in uses.iter().filter(|used| used.part.is_none()) {
            if let Source::Bind(source) = &used.mount.source
                && let Some(folder) = list.lent.get(&used.place)
            {
                let folder = self.folder.join(folder);
                if old_data.contains(&folder) {
                    notes.push(self.warn_of_old_data(used.service, source, &folder));
                }

                notes.push(format!(
                    "note: {} writes to {}, in place of {}; after `down`, that data is in {}",
                    used.service,
                    self.shown(&self.data().join(&used.place)),
                    self.shown(source),
                    self.shown(&folder)
                ));
            }
        }

        for folder in self.folders_in(KEPT) {
            let [kind, service, _] = parts_of(&folder);
            let is_lent = list.lent.values().any(|lent| folder.ends_with(lent));

            if kind == COPY && !is_lent {
                let folder = self.shown(&folder);
                notes.push(format!("note: no service mounts {folder} now; it has what {service} wrote to a bind mount"));
            }
        }
        notes
    }

    fn warn_of_old_data(&self, service: &str, source: &Path, folder: &Path) -> String {
        let source = self.shown(source);
        let folder = quote_path(Path::new(&self.shown(folder)));

        format!(
            "warning: {service} keeps using its old data in place of {source}, even if you have removed yours; \
             to start without it, type after `down`: rm -r {folder}"
        )
    }
}

/// Whether a `path` of the container lies in this mount, and in no inner one.
fn shows(used: &Use, path: &Path) -> bool {
    used.files.mount_of(path) == Some(&used.mount.target)
}

/// The paths are relative to the mount.
fn files_of_user(used: &Use) -> BTreeMap<String, SystemTime> {
    let own = used.files.origins().filter(|(path, _)| shows(used, path));

    let with_times = own.filter_map(|(path, origin)| {
        let relative = path.strip_prefix(&used.mount.target).ok()?.to_str()?;
        let time = origin.metadata().ok()?.modified().ok()?;

        // JSON has no time before 1970.
        Some((relative.to_owned(), time.max(SystemTime::UNIX_EPOCH)))
    });
    with_times.collect()
}

/// Whether `source` has each file of `copy`. A copied file has the time of its source until a service changes it.
fn is_unchanged(copy: &Path, source: &Path) -> io::Result<bool> {
    let found = copy.symlink_metadata()?;
    if found.is_symlink() {
        return Ok(source.symlink_metadata().is_ok());
    }
    if !found.is_dir() {
        let original = source.metadata()?;
        if !found.is_file() || found.modified()? != original.modified()? {
            return Ok(false);
        }

        // Two writes within one tick of the file system's clock get the same time.
        return Ok(original.is_file() && Content::of_file(copy)? == Content::of_file(source)?);
    }

    for entry in fs::read_dir(copy)? {
        let name = entry?.file_name();
        if name != PYTHON_CACHE && !is_unchanged(&copy.join(&name), &source.join(&name))? {
            return Ok(false);
        }
    }
    Ok(true)
}
