//! Gives a node its own copy of the files that its container would have, so that it never writes into the project.
//!
//! ```text
//! node-1/                 DATA_DIR
//! node-1.files/app/…      the container's /app
//! node-1.files/data       a symbolic link to node-1/, for the volume /data
//! ```
//!
//! In a private network, the copy is the node's root directory and holds all its volumes, unless its `mounts` are real.
//! `node-1/` then stays empty, and its absence tells that the copy must be made again.
//!
//! Dependencies are copied too unless they are huge: `npm install` or `rm` would write through a link. The nodes share a
//! huge directory: read-only in a private network, and otherwise as one of the `snapshots`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::ops::Bound;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::machine;
use super::mounts::{Mount, RealMount, Tmpfs};
use super::origin::Origin;

const DRAFT_PREFIX: &str = ".cluster-draft-";
const DRAFT_LETTERS: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    Directory,
    /// A copy of this file of the machine.
    File(PathBuf),
    Link(PathBuf),
    /// A link to this absolute path of the container, and never to the machine.
    InnerLink(PathBuf),
    Text(String),
    /// The node's data directory.
    Data,
}

/// A path to which a setting or a volume lets the program write. The copy has the directories above it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OutputPath {
    /// The copy has this directory too.
    Directory(PathBuf),
    /// The program makes this itself. It may be a file or a directory.
    Unmade(PathBuf),
}

impl OutputPath {
    pub(crate) fn new(path: PathBuf, is_directory: bool) -> OutputPath {
        if is_directory {
            OutputPath::Directory(path)
        } else {
            OutputPath::Unmade(path)
        }
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            OutputPath::Directory(path) | OutputPath::Unmade(path) => path,
        }
    }
}

/// All paths are those of the container, and absolute.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Files {
    /// In this order, a directory comes directly before its contents.
    entries: BTreeMap<PathBuf, Entry>,
    /// The permissions of some entries. Any other file has those of its origin, and any other directory the usual ones.
    modes: BTreeMap<PathBuf, u32>,
    pub(crate) outputs: Vec<OutputPath>,
    /// An outer one comes before those inside it.
    pub(crate) mounts: Vec<Mount>,
    /// Either one for each of `mounts`, or none.
    pub(crate) real_mounts: Vec<RealMount>,
    /// An outer one comes before those inside it.
    pub(crate) tmpfs: Vec<Tmpfs>,
    /// The `.cluster-build` of the project, which no mount may show.
    pub(crate) own_folder: Option<PathBuf>,
    /// The image that `FROM` or `image` names.
    pub(crate) base_image: String,
    /// The files come from a build that had them as its root directory.
    pub(crate) is_built: bool,
    /// A directory of the machine, with the packages and programs that `--build` has installed.
    pub(crate) tools: Option<PathBuf>,
    pub(crate) origin: Origin,
    /// The container was made from an earlier image, so this one must overwrite none of its files.
    pub(crate) has_older_container: bool,
    /// The user's directories of dependencies to which a link of the copy leads.
    pub(crate) shared_directories: BTreeSet<PathBuf>,
    /// The node may search the folders above its copy for `node_modules`.
    pub(crate) may_run_node: bool,
    /// The node has the copy as its root directory.
    is_root: bool,
    /// The directories of the machine that such a node sees at their own paths.
    same_paths: Vec<PathBuf>,
}

/// Returns where the copy at `root` has a path of the container.
pub(crate) fn within(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Returns a builder for a file or a folder that gets its real name once it is whole.
pub(crate) fn draft() -> tempfile::Builder<'static, 'static> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(DRAFT_PREFIX).rand_bytes(DRAFT_LETTERS);
    builder
}

/// Writes `file` whole or not at all, with the permissions of any new file.
pub(crate) fn write_atomically(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = file.parent().unwrap_or(file);
    let before_umask = Permissions::from_mode(0o666);
    let mut draft = draft().permissions(before_umask).tempfile_in(folder)?;

    draft.write_all(bytes)?;
    draft.as_file().sync_all()?;
    draft.persist(file)?;
    Ok(())
}

/// Whether a [`draft`] can have this name.
pub(crate) fn is_draft_name(name: &str) -> bool {
    name.strip_prefix(DRAFT_PREFIX).is_some_and(|letters| {
        letters.len() == DRAFT_LETTERS && letters.bytes().all(|byte| byte.is_ascii_alphanumeric())
    })
}

/// Removes a directory of a node. As root of its namespace, a node can fill one that the user may not enter.
pub(crate) fn remove_all(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            allow_entering(directory)?;
            fs::remove_dir_all(directory)
        }
        removed => removed,
    }
}

pub(crate) fn remove_if_present(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => remove_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Gives the user all rights on a directory and on each directory in it.
fn allow_entering(directory: &Path) -> io::Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;

    for entry in fs::read_dir(directory)?.flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            allow_entering(&entry.path())?;
        }
    }
    Ok(())
}

/// Whether a directory of the machine, or an entry of it, has changed after `time`.
pub(crate) fn has_changed(directory: &Path, time: SystemTime) -> bool {
    let is_newer = |metadata: io::Result<fs::Metadata>| {
        let modified = metadata.and_then(|metadata| metadata.modified());
        modified.is_ok_and(|modified| modified > time)
    };

    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    is_newer(directory.metadata()) || entries.any(|entry| is_newer(entry.metadata()))
}

impl Files {
    /// Lists a folder of the machine as it is, as the root directory of a container.
    pub(crate) fn of_tree(root: &Path) -> io::Result<Files> {
        let mut files = Files::default();
        let mut unread = vec![PathBuf::from("/")];
        while let Some(directory) = unread.pop() {
            for entry in fs::read_dir(within(root, &directory))? {
                let entry = entry?;
                let kind = entry.file_type()?;
                let path = directory.join(entry.file_name());
                if kind.is_dir() {
                    // Otherwise we could neither fill nor remove a copy of it.
                    let mode = entry.metadata()?.permissions().mode() | 0o700;
                    files.set_mode(&path, mode);
                    unread.push(path);
                } else if kind.is_symlink() {
                    let target = fs::read_link(entry.path())?;
                    files.entries.insert(path, Entry::Link(target));
                } else if kind.is_file() {
                    files.entries.insert(path, Entry::File(entry.path()));
                }
            }
            files.entries.insert(directory, Entry::Directory);
        }
        Ok(files)
    }

    /// Lists the result of a build. Only its links to installed programs lead to the machine.
    pub(crate) fn of_image(root: &Path) -> io::Result<Files> {
        let mut files = Files::of_tree(root)?;
        files.is_built = true;

        let links = files.entries().filter_map(|(path, entry)| match entry {
            Entry::Link(target) if target.is_absolute() => Some((path.to_owned(), target.clone())),
            _ => None,
        });
        for (path, target) in Vec::from_iter(links) {
            if files.contains(&target) || !machine::is_installed(&target) {
                files.entries.insert(path, Entry::InnerLink(target));
            }
        }
        Ok(files)
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = (&Path, &Entry)> {
        let entries = self.entries.iter();
        entries.map(|(path, entry)| (path.as_path(), entry))
    }

    /// Returns what is inside a directory, at any depth.
    pub(crate) fn entries_in(&self, directory: &Path) -> impl Iterator<Item = (&Path, &Entry)> {
        let later = (Bound::Excluded(directory), Bound::Unbounded);
        let entries = self.entries.range::<Path, _>(later);
        entries
            .map(|(path, entry)| (path.as_path(), entry))
            .take_while(move |(path, _)| path.starts_with(directory))
    }

    pub(crate) fn get(&self, path: &Path) -> Option<&Entry> {
        self.entries.get(path)
    }

    pub(crate) fn mode(&self, path: &Path) -> Option<u32> {
        self.modes.get(path).copied()
    }

    /// The mode lasts until another entry replaces the one at `path`.
    pub(crate) fn set_mode(&mut self, path: &Path, mode: u32) {
        self.modes.insert(path.to_owned(), mode & 0o7777);
    }

    pub(super) fn is_root(&self) -> bool {
        self.is_root
    }

    /// Returns the entry that this one replaces. A directory merges with a directory.
    pub(crate) fn insert(&mut self, path: &Path, entry: Entry) -> Option<Entry> {
        if let Some(parent) = path.parent().filter(|parent| !self.is_directory(parent)) {
            self.insert(parent, Entry::Directory);
        }
        if entry != Entry::Directory {
            self.empty(path);
        }
        if entry != Entry::Directory || !self.is_directory(path) {
            self.modes.remove(path);
        }
        self.entries.insert(path.to_owned(), entry)
    }

    /// Puts a directory of the user at `path`, without a copy for each node. No node can change `origin` through that.
    pub(crate) fn share(&mut self, path: &Path, origin: &Path) {
        self.insert(path, Entry::Link(origin.to_owned()));
        self.shared_directories.insert(origin.to_owned());
    }

    /// Does nothing if the path exists, or lies in what is no directory of the copy.
    pub(crate) fn add_directory(&mut self, path: &Path) {
        let nearest = path.ancestors().find(|ancestor| self.contains(ancestor));
        if nearest.is_none_or(|nearest| self.is_directory(nearest)) {
            self.insert(path, Entry::Directory);
        }
    }

    /// Prepares the copy to be the node's root directory. Only what it lists hides a directory of the machine.
    pub(crate) fn become_root(&mut self) {
        self.is_root = true;
        for output in self.outputs.clone() {
            self.add_directory(output.path());
        }

        // In a root directory, a link to the same path of the machine would lead to itself. A mount replaces it.
        self.entries.retain(|path, entry| {
            let leads_to_itself = matches!(entry, Entry::Link(target) if target == path);
            if leads_to_itself {
                self.same_paths.push(path.clone());
            }
            !leads_to_itself
        });
    }

    /// Lets a program that has the copy as its root directory read `path` of the machine.
    pub(crate) fn show_machines(&mut self, path: PathBuf) {
        self.same_paths.push(path);
    }

    /// Returns the paths outside the copy to which it leads.
    pub(super) fn links(&self) -> impl Iterator<Item = PathBuf> {
        let targets = self.entries.values().filter_map(|entry| match entry {
            Entry::Link(target) if !self.contains(target) => Some(target),
            _ => None,
        });
        targets.chain(&self.same_paths).cloned()
    }

    pub(crate) fn remove(&mut self, path: &Path) {
        self.entries.remove(path);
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
        self.entries_in(directory).next().is_some()
    }

    /// Returns each file with its origin.
    pub(crate) fn origins(&self) -> impl Iterator<Item = (&Path, &Path)> {
        self.entries.iter().filter_map(|(path, entry)| match entry {
            Entry::File(origin) => Some((&**path, &**origin)),
            _ => None,
        })
    }

    /// Returns the path for which the node's data directory stands.
    pub(crate) fn data_path(&self) -> Option<&Path> {
        let mut entries = self.entries();
        let (path, _) = entries.find(|(_, entry)| **entry == Entry::Data)?;
        Some(path)
    }

    /// Returns the target of the innermost mount that holds `path`.
    pub(crate) fn mount_of(&self, path: &Path) -> Option<&Path> {
        let mut targets = self.mounts.iter().map(|mount| mount.target.as_path());
        targets.rfind(|target| path.starts_with(target))
    }

    pub(super) fn real_mount_of(&self, path: &Path) -> Option<&RealMount> {
        let mut mounts = self.real_mounts.iter();
        mounts.rfind(|mount| path.starts_with(&mount.target))
    }
}
