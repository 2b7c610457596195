//! The `volumes` of a service, and what becomes of them on this machine.
//!
//! A [`Mount`] is one entry as the Compose file has it. Usually the node has a copy of it among its own files. Under
//! `cluster compose` with private networks, the node sees a folder of the machine there instead: a [`RealMount`].

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::files::{Entry, Files};
use crate::external::namespaces::{OWN_FOLDER, resolve_in};

/// A mount may show the whole machine, so the search for other projects reads only this many entries of it.
const MOST_SEARCHED: usize = 20_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) source: Source,
    /// The name that Docker would give a named volume, such as `shop_data`.
    pub(crate) full_name: Option<String>,
    /// An earlier version took this external volume for a volume of the project with this name.
    pub(crate) former_name: Option<String>,
    /// A path of the container.
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
    /// The node keeps its data here. Otherwise this is a bind mount with the user's files.
    pub(crate) holds_data: bool,
}

/// A folder that is empty at each start, and hides what lies below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tmpfs {
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Named(String),
    /// Compose does not own such a volume, so `down -v` keeps it.
    External(String),
    Anonymous,
    Bind(PathBuf),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RealMount {
    /// A path of the machine.
    pub(crate) origin: PathBuf,
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
    pub(crate) owner: Owner,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// `cluster` never changes what is there.
    User,
    /// A volume that is the disk of this node alone, so a wipe empties it.
    Node,
    /// A volume that a wipe of this node keeps, because it is external, or may hold the data of another.
    Project,
}

impl Files {
    /// Returns each bind mount that is a copy of the user's files, with its source.
    pub(crate) fn copied_binds(&self) -> impl Iterator<Item = (&Mount, &Path)> {
        self.mounts.iter().filter_map(|mount| match &mount.source {
            Source::Bind(source) if !mount.holds_data && self.real_mounts.is_empty() => {
                Some((mount, source.as_path()))
            }
            _ => None,
        })
    }

    /// Whether `path` lies in the mount at `target`, and nothing covers it.
    pub(crate) fn shows(&self, target: &Path, path: &Path) -> bool {
        let is_covered = |above: &Path| {
            let is_tmpfs = self.tmpfs.iter().any(|tmpfs| tmpfs.target == above);
            is_tmpfs && above.starts_with(target) || self.get(above) == Some(&Entry::Data)
        };
        self.mount_of(path) == Some(target) && !path.ancestors().any(is_covered)
    }

    /// Whether the mount at `target` would show `path`, but its `source` has no such file.
    pub(crate) fn lacks_source(&self, path: &Path, target: &Path, source: &Path) -> bool {
        let inside = path.strip_prefix(target).unwrap_or(path);
        let origin = PathBuf::from_iter(source.iter().chain(inside));
        self.shows(target, path) && origin.symlink_metadata().is_err()
    }

    /// Returns our own folder, and those of other projects below the real mounts. The paths have no links.
    pub(crate) fn folders_to_hide(&self) -> Vec<PathBuf> {
        let mut folders = Vec::from_iter(self.own_folder.clone());
        for mount in &self.real_mounts {
            if mount.owner == Owner::User {
                folders.extend(own_folders_below(&mount.origin));
            }
        }

        let real = folders
            .iter()
            .filter_map(|folder| folder.canonicalize().ok());
        let mut real = Vec::from_iter(real);
        real.sort();
        real.dedup();
        real
    }
}

/// Searches the upper folders first, and follows no link.
fn own_folders_below(top: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut unread = VecDeque::from([top.to_owned()]);
    let mut searched = 0;

    while searched < MOST_SEARCHED
        && let Some(folder) = unread.pop_front()
    {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        for entry in entries.take(MOST_SEARCHED) {
            searched += 1;
            let name = entry.file_name();

            if name == OWN_FOLDER {
                found.push(entry.path());
            } else if entry.file_type().is_ok_and(|kind| kind.is_dir())
                && name != ".git"
                && name != "node_modules"
            {
                unread.push_back(entry.path());
            }
        }
    }
    found
}

/// Whether `path` lies in `own_folder`, or in that of another project, once all links are followed. Neither needs to exist.
pub(crate) fn leads_into_own_folder(path: &Path, own_folder: &Path) -> bool {
    let real = |path: &Path| resolve_in(Path::new("/"), path).unwrap_or(path.to_owned());

    let path = real(path);
    path.iter().any(|part| part == OWN_FOLDER) || path.starts_with(real(own_folder))
}

/// A folder that we may not read counts as full.
pub(crate) fn is_empty(folder: &Path) -> bool {
    match fs::read_dir(folder) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}
