//! Writes the [`Files`] of a node to the disk.
//!
//! A volume gets the files of the image only while it is empty, as in Docker. Any other file is written again if the
//! user has changed it since the last start. Under `cluster compose`, a [`Copier`] decides that by the contents.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::Program;
use super::files::{Entry, Files, OutputPath, draft, within};
use super::mounts::{Owner, RealMount, is_empty};
use crate::base::waiting::explain_wait;
use crate::external::namespaces::resolve_in;
use crate::model::wire::services::SavedFile;

/// Gives a service of `cluster compose` its files, and keeps what it has changed in them.
pub(crate) trait Copier: std::fmt::Debug + Send + Sync {
    fn copy(
        &self,
        program: &Program,
        root: &Path,
        data: &Path,
        scope: Scope,
    ) -> io::Result<Vec<SavedFile>>;
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    All,
    /// The container has its files, so only its bind mounts can be outdated.
    Mounts,
}

type Update<'a> = &'a mut dyn FnMut() -> io::Result<()>;

impl Files {
    /// Makes the copy at `root`. If `data` has outlived an earlier cluster, the copy keeps what the node has written.
    ///
    /// Leaves each entry that [has an original](Self::has_original) to `update`, if that is given.
    pub(crate) fn copy(&self, root: &Path, data: &Path, update: Option<Update>) -> io::Result<()> {
        let awaited = format!("the copy of the files into {}", root.display());
        explain_wait(&awaited, || self.write_copy(root, data, update))
    }

    /// Whether the entry is copied from the image or from the user's files, and lies in no volume.
    pub(crate) fn has_original(&self, path: &Path, entry: &Entry) -> bool {
        let is_copied = |target| self.copied_binds().any(|(mount, _)| mount.target == target);
        !matches!(entry, Entry::Text(_) | Entry::Data) && self.mount_of(path).is_none_or(is_copied)
    }

    fn write_copy(&self, root: &Path, data: &Path, mut update: Option<Update>) -> io::Result<()> {
        self.update_snapshots(root)?;
        self.remove_links_above_shared(root)?;

        let predates_copies = data.exists() && !root.exists();
        let full_volumes = self.full_volumes(root);

        if let Some(update) = &mut update {
            update()?;
        }

        for (path, entry) in self.entries() {
            let mount = self.mount_of(path);
            let is_in_full_volume = mount.is_some_and(|target| full_volumes.contains(target));
            if self.real_mount_of(path).is_some() || is_in_full_volume && *entry != Entry::Data {
                continue;
            }

            let target = within(root, path);
            let is_updated = update.is_some() && self.has_original(path, entry);
            if is_updated || self.is_of_later_image(path, entry) && target.exists() {
                continue;
            }

            if mount == Some(path) || matches!(entry, Entry::Data | Entry::Text(_)) {
                // It may lie in a volume that lacks the folders above it.
                fs::create_dir_all(target.parent().unwrap_or(root))?;
            }
            self.place(path, entry, &target, root, data)?;
        }

        self.redirect_former_links(root)?;
        fs::create_dir_all(data)?;
        self.make_outputs(root, data, predates_copies)
    }

    /// Earlier versions have linked all of `~/.gem`, where only one folder is shared now.
    fn remove_links_above_shared(&self, root: &Path) -> io::Result<()> {
        for (path, entry) in self.entries() {
            let place = within(root, path);
            if let Entry::Link(origin) = entry
                && self.snapshot_of(origin).is_some()
                && let Some(above) = place.parent()
                && fs::read_link(above).is_ok_and(|target| origin.parent() == Some(&target))
            {
                fs::remove_file(above)?;
                fs::create_dir(above)?;
                self.place(path, entry, &place, root, root)?;
            }
        }
        Ok(())
    }

    /// Earlier versions have linked the user's own directories, and a volume keeps such a link.
    fn redirect_former_links(&self, root: &Path) -> io::Result<()> {
        for (path, entry) in self.entries() {
            if let Entry::Link(origin) = entry
                && self.snapshot_of(origin).is_some()
                && fs::read_link(within(root, path)).is_ok_and(|target| target == *origin)
            {
                self.place(path, entry, &within(root, path), root, root)?;
            }
        }
        Ok(())
    }

    /// Whether the entry comes from a later image than the container. Texts such as `/etc/hosts` are ours.
    pub(crate) fn is_of_later_image(&self, path: &Path, entry: &Entry) -> bool {
        let is_of_image =
            matches!(entry, Entry::File(_) | Entry::Directory) && !self.is_in_bind_mount(path);
        self.has_older_container && is_of_image
    }

    /// Makes the folder of each real volume, and gives an empty one the files of the image.
    pub(crate) fn fill_volumes(&self) -> io::Result<()> {
        let is_volume = |mount: &&RealMount| mount.owner != Owner::User;
        for volume in self.real_mounts.iter().filter(is_volume) {
            fs::create_dir_all(&volume.origin)?;
            if is_empty(&volume.origin) && self.has_contents(&volume.target) {
                let awaited = format!(
                    "the first files of the volume at {}",
                    volume.target.display()
                );
                explain_wait(&awaited, || self.fill(volume))?;
            }
        }
        Ok(())
    }

    /// Copies into another folder first, so that an interrupted copy does not count as data.
    fn fill(&self, volume: &RealMount) -> io::Result<()> {
        let parent = volume.origin.parent().unwrap_or(&volume.origin);
        let draft = draft().tempdir_in(parent)?;

        for (path, entry) in self.entries_in(&volume.target) {
            if self.real_mount_of(path) == Some(volume) {
                let inside = path.strip_prefix(&volume.target).unwrap_or(path);
                let root = draft.path();
                self.place(path, entry, &root.join(inside), root, root)?;
            }
        }

        for entry in fs::read_dir(draft.path())? {
            let entry = entry?;
            fs::rename(entry.path(), volume.origin.join(entry.file_name()))?;
        }
        self.apply_mode(&volume.target, &volume.origin)
    }

    /// Gives `target` the permissions that the container has at `path`, if the list has any.
    fn apply_mode(&self, path: &Path, target: &Path) -> io::Result<()> {
        match self.mode(path) {
            Some(mode) => fs::set_permissions(target, Permissions::from_mode(mode)),
            None => Ok(()),
        }
    }

    /// Returns the targets of the volumes that have data in the copy at `root`.
    fn full_volumes(&self, root: &Path) -> BTreeSet<&Path> {
        let volumes = self.mounts.iter().filter(|mount| mount.holds_data);
        let targets = volumes.map(|volume| volume.target.as_path());
        targets
            .filter(|target| !is_empty(&within(root, target)))
            .collect()
    }

    fn make_outputs(&self, root: &Path, data: &Path, predates_copies: bool) -> io::Result<()> {
        for output in &self.outputs {
            let path = output.path();
            let target = if self.is_root() {
                resolve_in(root, path)?
            } else {
                within(root, path)
            };
            if target.symlink_metadata().is_ok() {
                continue;
            }

            fs::create_dir_all(target.parent().unwrap_or(root))?;
            // A data directory without a copy beside it holds all outputs itself.
            let former = data.join(path.file_name().unwrap_or_default());
            match output {
                OutputPath::Directory(_) if predates_copies => symlink(data, target)?,
                OutputPath::Directory(_) => fs::create_dir(target)?,
                OutputPath::Unmade(_) if predates_copies && former.exists() => {
                    symlink(former, target)?
                }
                OutputPath::Unmade(_) => {}
            }
        }
        Ok(())
    }

    /// Writes the `entry` that the container has at `path` to `target`.
    pub(crate) fn place(
        &self,
        path: &Path,
        entry: &Entry,
        target: &Path,
        root: &Path,
        data: &Path,
    ) -> io::Result<()> {
        let write = || {
            let is_mount = self.mount_of(path) == Some(path);
            if !make_room(entry, target, is_mount)? {
                // The Dockerfile may ask for another mode, although the file is the same.
                let is_file = target.symlink_metadata().is_ok_and(|found| found.is_file());
                return if is_file {
                    self.apply_mode(path, target)
                } else {
                    Ok(())
                };
            }

            match entry {
                Entry::Directory => {
                    fs::create_dir(target)?;
                    self.apply_mode(path, target)
                }
                // An editor may have removed its temporary file since the list was made.
                Entry::File(origin) if !origin.exists() => Ok(()),
                Entry::File(origin) => self.place_file(path, origin, target, root),
                Entry::Link(other) | Entry::InnerLink(other) => {
                    symlink(self.link_target(path, other, root), target)
                }
                Entry::Text(text) => fs::write(target, text),
                Entry::Data => symlink(data, target),
            }
        };
        write().map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
    }

    /// Returns the target in the copy at `root`, for the link from `path` to `other`.
    pub(crate) fn link_target(&self, path: &Path, other: &Path, root: &Path) -> PathBuf {
        if let Some(snapshot) = self.snapshot_of(other) {
            return snapshot;
        }

        match self.get(path) {
            _ if self.is_root() => other.to_owned(),
            Some(Entry::InnerLink(_)) => self.confined_target(path).unwrap_or(within(root, other)),
            _ => self.confined_target(path).unwrap_or(other.to_owned()),
        }
    }

    fn place_file(&self, path: &Path, origin: &Path, target: &Path, root: &Path) -> io::Result<()> {
        fs::copy(origin, target)?;

        if self.is_root() {
            relocate_environment(origin, target, path)?;
        } else {
            relocate_environment(origin, target, target)?;
            self.relocate_interpreter(path, target, root)?;
        }

        // `make` compares these times.
        let original = fs::metadata(origin)?;
        File::open(target)?.set_modified(original.modified()?)?;

        // The kernel removes the bit `s` from a file when it is written.
        let mode = self.mode(path).map(Permissions::from_mode);
        fs::set_permissions(target, mode.unwrap_or(original.permissions()))
    }

    /// A build has written the first line of its scripts for a root directory, which a node in a shared network lacks.
    fn relocate_interpreter(&self, path: &Path, target: &Path, root: &Path) -> io::Result<()> {
        if !self.is_built || !path.parent().is_some_and(|parent| parent.ends_with("bin")) {
            return Ok(());
        }

        let script = fs::read_to_string(target).unwrap_or_default();
        let Some(line) = script.strip_prefix("#!/") else {
            return Ok(());
        };
        let (name, rest) = line.split_at(line.find(char::is_whitespace).unwrap_or(line.len()));
        if !self.contains(&Path::new("/").join(name)) {
            return Ok(());
        }

        let interpreter = root.join(name).display().to_string();
        // The kernel ends the name of an interpreter at its first space.
        let start = if interpreter.contains(' ') {
            format!("#!/usr/bin/env -S '{interpreter}'")
        } else {
            format!("#!{interpreter}")
        };
        replace(target, &(start + rest))
    }
}

/// Removes an outdated file at `target`. Returns whether the entry must be written.
fn make_room(entry: &Entry, target: &Path, is_mount: bool) -> io::Result<bool> {
    let Ok(present) = target.symlink_metadata() else {
        return Ok(true);
    };

    if *entry == Entry::Data && present.is_dir() {
        // A volume leaves an empty folder where its data has been.
        return Ok(fs::remove_dir(target).is_ok());
    }

    let is_outdated = match entry {
        Entry::File(origin) => is_newer(origin, &present, is_mount),
        _ => true,
    };
    if present.is_dir() || !is_outdated {
        return Ok(false);
    }

    fs::remove_file(target)?;
    Ok(true)
}

/// Whether `origin` has changed after its `present` copy.
pub(crate) fn is_newer(origin: &Path, present: &Metadata, is_mount: bool) -> bool {
    let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    // A mounted file moves between its containers, and each move counts as a change.
    let written = if is_mount {
        (present.mtime(), present.mtime_nsec())
    } else {
        changed(present)
    };

    fs::metadata(origin).is_ok_and(|file| changed(&file) > written)
}

/// The scripts of a virtual environment name it by its absolute path, so a copy of `pip` would change the original.
/// `seen_at` is the path by which the node knows `target`.
pub(super) fn relocate_environment(origin: &Path, target: &Path, seen_at: &Path) -> io::Result<()> {
    let environment = |script: &Path| {
        let bin = script.parent().filter(|parent| parent.ends_with("bin"))?;
        Some(bin.parent()?.to_owned())
    };
    let old = environment(origin).filter(|old| old.join("pyvenv.cfg").exists());
    let (Some(old), Some(new)) = (old, environment(seen_at)) else {
        return Ok(());
    };

    let old = old.canonicalize()?.display().to_string();
    match fs::read_to_string(target) {
        Ok(text) if text.contains(&old) => {
            replace(target, &text.replace(&old, &new.to_string_lossy()))
        }
        _ => Ok(()),
    }
}

/// The script may be read-only.
fn replace(script: &Path, text: &str) -> io::Result<()> {
    let permissions = fs::metadata(script)?.permissions();
    fs::remove_file(script)?;
    fs::write(script, text)?;
    fs::set_permissions(script, permissions)
}
