//! Gives a node its own copy of the files that its container would have, so that it never writes into the project.
//!
//! ```text
//! node-1/                 DATA_DIR
//! node-1.files/app/…      the container's /app
//! node-1.files/data       a symbolic link to node-1/, for the volume /data
//! ```
//!
//! In a private network, the copy is the node's root directory and holds all its volumes. `node-1/` then stays empty,
//! and only its absence tells of a wipe.
//!
//! Dependencies are copied too unless they are huge: `npm install` or `rm` would write through a link.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::types::NodeId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    Directory,
    /// A copy of this file of the machine.
    File(PathBuf),
    Link(PathBuf),
    Text(String),
    /// The node's data directory.
    Data,
}

/// All paths are those of the container, and absolute.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Files {
    /// In this order, a directory comes directly before its contents.
    entries: BTreeMap<PathBuf, Entry>,
    /// Where the settings tell the program to write, each with whether it is a directory.
    pub(crate) outputs: Vec<(PathBuf, bool)>,
    /// The volumes that Docker would keep when it removes the container, each with whether `down -v` removes it.
    pub(crate) lasting: Vec<(PathBuf, bool)>,
    /// A directory of the machine, with the packages and programs that `--build` has installed.
    pub(crate) tools: Option<PathBuf>,
    /// The node has the copy as its root directory.
    is_root: bool,
    /// The directories of the machine that such a node sees at their own paths.
    same_paths: Vec<PathBuf>,
}

/// Returns where the copy at `root` has a path of the container.
pub(crate) fn within(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Removes a directory of a node. As root of its namespace, a node can fill one that the user may not enter.
pub(crate) fn remove_all(directory: &Path) -> io::Result<()> {
    fn open_up(directory: &Path) -> io::Result<()> {
        fs::set_permissions(directory, fs::Permissions::from_mode(0o700))?;
        let entries = fs::read_dir(directory)?.flatten();
        let mut inner = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
        inner.try_for_each(|it| open_up(&it.path()))
    }
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            open_up(directory).and_then(|()| fs::remove_dir_all(directory))
        }
        removed => removed,
    }
}

/// Whether a directory of the machine, or an entry of it, has changed after `time`.
pub(crate) fn has_changed(directory: &Path, time: SystemTime) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let all = entries
        .map(|entry| entry.metadata())
        .chain([directory.metadata()]);
    all.flatten()
        .any(|it| it.modified().is_ok_and(|at| at > time))
}

impl Files {
    /// Returns the entry that this one replaces. A directory merges with a directory.
    pub(crate) fn insert(&mut self, path: &Path, entry: Entry) -> Option<Entry> {
        if let Some(parent) = path.parent().filter(|parent| !self.is_directory(parent)) {
            self.insert(parent, Entry::Directory);
        }
        if entry != Entry::Directory {
            self.empty(path);
        }
        self.entries.insert(path.to_owned(), entry)
    }

    /// Does nothing if the path exists, or lies in what is no directory of the copy.
    pub(crate) fn add_directory(&mut self, path: &Path) {
        let nearest = path.ancestors().find(|it| self.contains(it));
        if nearest.is_none_or(|it| self.is_directory(it)) {
            self.insert(path, Entry::Directory);
        }
    }

    /// Prepares the copy to be the node's root directory. Only what it lists hides a directory of the machine.
    pub(crate) fn become_root(&mut self) {
        self.is_root = true;
        for (path, _) in self.outputs.clone() {
            self.add_directory(&path);
        }
        // Such a link would lead to itself.
        self.entries.retain(|path, entry| {
            let is_same = matches!(entry, Entry::Link(target) if target == path);
            self.same_paths.extend(is_same.then(|| path.clone()));
            !is_same
        });
    }

    /// Returns the paths outside the copy to which it leads.
    pub(super) fn links(&self) -> impl Iterator<Item = PathBuf> {
        let targets = self.entries.values().filter_map(|entry| match entry {
            Entry::Link(target) if !self.contains(target) => Some(target),
            _ => None,
        });
        targets.chain(&self.same_paths).cloned()
    }

    pub(crate) fn empty(&mut self, directory: &Path) {
        if self.has_contents(directory) {
            self.entries
                .retain(|path, _| path == directory || !path.starts_with(directory));
        }
    }

    /// Removes what a mount at `directory` hides. The volumes in it keep their files.
    pub(crate) fn hide(&mut self, directory: &Path, volumes: &[&Path]) {
        let is_kept = |path: &Path| {
            let mut inner = volumes.iter().filter(|inner| inner.starts_with(directory));
            inner.any(|inner| path.starts_with(inner) || inner.starts_with(path))
        };
        self.entries
            .retain(|path, _| !path.starts_with(directory) || is_kept(path));
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.entries.contains_key(path)
    }

    pub(crate) fn is_directory(&self, path: &Path) -> bool {
        self.entries.get(path) == Some(&Entry::Directory)
    }

    pub(crate) fn has_contents(&self, directory: &Path) -> bool {
        let next = self.entries.range(directory.to_owned()..).nth(1);
        next.is_some_and(|(path, _)| path.starts_with(directory))
    }

    /// Returns each file with its origin.
    pub(crate) fn origins(&self) -> impl Iterator<Item = (&Path, &Path)> {
        self.entries.iter().filter_map(|(path, entry)| match entry {
            Entry::File(origin) => Some((&**path, &**origin)),
            _ => None,
        })
    }

    /// Returns where a cluster's data directory has the lasting volumes of the node at `position`.
    pub(crate) fn lasting_paths(&self, position: usize) -> Vec<(PathBuf, bool)> {
        let data = PathBuf::from(NodeId::nth(position + 1).as_str());
        let root = data.with_extension("files");
        let mut paths = Vec::from_iter(
            self.lasting
                .iter()
                .map(|(it, is_removable)| (within(&root, it), *is_removable)),
        );
        for (path, _) in self.entries.iter().filter(|(_, it)| **it == Entry::Data) {
            for &(ref volume, is_removable) in &self.lasting {
                match volume.strip_prefix(path) {
                    _ if path.starts_with(volume) => paths.push((data.clone(), is_removable)),
                    Ok(inner) => paths.push((data.join(inner), is_removable)),
                    Err(_) => {}
                }
            }
        }
        paths
    }

    /// Makes the copy at `root`. If `data` has outlived an earlier cluster, the copy keeps what the node has written, and
    /// gets the files that the user has changed since.
    pub(crate) fn copy(&self, root: &Path, data: &Path) -> io::Result<()> {
        if !data.exists() && root.exists() {
            remove_all(root)?;
        }
        let predates_copies = data.exists() && !root.exists();
        for (path, entry) in &self.entries {
            let named = |error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
            let seen_at = if self.is_root {
                path.clone()
            } else {
                within(root, path)
            };
            place(entry, &within(root, path), &seen_at, data).map_err(named)?;
        }
        fs::create_dir_all(data)?;
        for (path, is_directory) in &self.outputs {
            let target = within(root, path);
            if target.symlink_metadata().is_ok() {
                continue;
            }
            fs::create_dir_all(target.parent().unwrap_or(root))?;
            // A data directory without a copy beside it holds all outputs itself.
            let former = data.join(path.file_name().unwrap_or_default());
            match (predates_copies, is_directory) {
                (true, true) => symlink(data, target)?,
                (true, false) if former.exists() => symlink(former, target)?,
                (false, true) => fs::create_dir(target)?,
                _ => {}
            }
        }
        Ok(())
    }
}

/// `seen_at` is the path by which the node knows `target`.
fn place(entry: &Entry, target: &Path, seen_at: &Path, data: &Path) -> io::Result<()> {
    let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    if let Ok(present) = target.symlink_metadata() {
        let is_outdated = match entry {
            Entry::File(origin) => {
                fs::metadata(origin).is_ok_and(|file| changed(&file) > changed(&present))
            }
            _ => true,
        };
        if present.is_dir() || !is_outdated {
            return Ok(());
        }
        fs::remove_file(target)?;
    }
    match entry {
        Entry::Directory => fs::create_dir(target),
        // An editor may have removed its temporary file since the list was made.
        Entry::File(origin) if !origin.exists() => Ok(()),
        Entry::File(origin) => {
            fs::copy(origin, target)?;
            relocate_script(origin, target, seen_at)?;
            // `make` compares these times.
            File::open(target)?.set_modified(fs::metadata(origin)?.modified()?)
        }
        Entry::Link(path) => symlink(path, target),
        Entry::Text(text) => fs::write(target, text),
        Entry::Data => symlink(data, target),
    }
}

/// The scripts of a virtual environment name it by its absolute path, so a copy of `pip` would change the original.
fn relocate_script(origin: &Path, target: &Path, seen_at: &Path) -> io::Result<()> {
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
            // The script may be read-only.
            fs::remove_file(target)?;
            fs::write(target, text.replace(&old, &new.to_string_lossy()))?;
            fs::set_permissions(target, fs::metadata(origin)?.permissions())
        }
        _ => Ok(()),
    }
}
