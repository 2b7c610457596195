//! Lets nodes share a directory of dependencies, although nothing on a shared network can make the user's read-only.
//!
//! ```text
//! node-1.files/node_modules ──▶ .cluster-build/dependencies/1f0c93aa/node_modules ◀── copied ── ../node_modules
//! ```
//!
//! One snapshot serves all nodes and all later starts, so a start only compares the times of its files. It replaces
//! each file that has changed on either side. The copied files are read-only, which also tells them from the files that
//! a node has added, such as caches. Those stay.
//!
//! No link of a snapshot leads back to the user's files. A link to a package of a workspace becomes a copy of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::copying::relocate_environment;
use super::files::{Entry, Files, remove_if_present};
use super::links::leads_to_device_or_interpreter;
use super::{PYTHON_CACHE, machine};
use crate::base::waiting::explain_wait;
use crate::external::namespaces::OWN_FOLDER;

const SNAPSHOTS: &str = "dependencies";
const LEFT_OUT: [&str; 3] = [".git", OWN_FOLDER, PYTHON_CACHE];

impl Files {
    /// Returns where the nodes find `origin`, if they get a snapshot of it.
    pub(super) fn snapshot_of(&self, origin: &Path) -> Option<PathBuf> {
        let own_folder = self.own_folder.as_ref()?;
        let is_users = self.shared_directories.contains(origin) && !origin.starts_with(own_folder);
        if self.is_root() || !is_users || origin.file_name().is_none() {
            return None;
        }

        Some(place_of_snapshot(origin, own_folder))
    }

    /// Brings each snapshot up to date that the node with the copy at `root` may use.
    pub(crate) fn update_snapshots(&self, root: &Path) -> io::Result<()> {
        let targets = self.entries().filter_map(|(_, entry)| match entry {
            Entry::Link(target) => Some(target),
            _ => None,
        });

        for origin in BTreeSet::from_iter(targets) {
            if let Some(own_folder) = &self.own_folder
                && self.snapshot_of(origin).is_some()
            {
                update_snapshot(origin, own_folder)?;
            }
        }
        self.shadow_outer_modules(root)
    }
}

fn place_of_snapshot(origin: &Path, own_folder: &Path) -> PathBuf {
    let key = crc32fast::hash(origin.as_os_str().as_encoded_bytes());
    let folder = own_folder.join(SNAPSHOTS).join(format!("{key:08x}"));

    // Node.js finds the siblings of a package only in a directory called `node_modules`.
    folder.join(origin.file_name().unwrap_or_default())
}

/// Returns where the snapshot of `origin` lies.
pub(super) fn update_snapshot(origin: &Path, own_folder: &Path) -> io::Result<PathBuf> {
    let snapshot = place_of_snapshot(origin, own_folder);
    let copy = format!("the copy of {}", origin.display());

    explain_wait(&copy, || update(origin, &snapshot))
        .map_err(|error| io::Error::other(format!("{copy} in {}: {error}", snapshot.display())))?;
    Ok(snapshot)
}

fn update(origin: &Path, snapshot: &Path) -> io::Result<()> {
    let asked = SystemTime::now();
    let folder = snapshot.parent().unwrap_or(snapshot);
    fs::create_dir_all(folder)?;

    let lock = File::open(folder)?;
    lock.lock()?;

    // Nodes start at the same time, and one update serves all that have waited for it.
    let mark = folder.join("updated");
    let updated = mark.metadata().and_then(|found| found.modified());
    if updated.is_ok_and(|time| (asked..=SystemTime::now()).contains(&time)) {
        return Ok(());
    }

    // A project that no command has built lacks this file.
    fs::write(folder.join(".gitignore"), "*\n")?;

    // The user may have removed it since the files were listed.
    if let Ok(origin) = origin.canonicalize() {
        Snapshot::new(&origin, snapshot).update_directory(&origin, snapshot)?;
    }
    File::create(mark)?.set_modified(SystemTime::now())
}

/// One update of a snapshot.
struct Snapshot {
    /// The place of each tree that is copied, by its path on the machine, which has no links.
    trees: BTreeMap<PathBuf, PathBuf>,
    /// A project may lie in `/opt` or `/usr/src`. Links into the system may then lead to the user's files.
    is_in_system: bool,
}

impl Snapshot {
    fn new(origin: &Path, place: &Path) -> Snapshot {
        Snapshot {
            trees: [(origin.to_owned(), place.to_owned())].into(),
            is_in_system: machine::is_system(origin),
        }
    }

    fn update_directory(&mut self, origin: &Path, place: &Path) -> io::Result<()> {
        if !place.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            remove_if_present(place)?;
            fs::create_dir(place)?;
        }

        let mut names = names_in(origin);
        names.retain(|name| !LEFT_OUT.iter().any(|left_out| name == left_out));

        for name in names_in(place).difference(&names) {
            remove_copied(&place.join(name))?;
        }
        for name in names {
            self.update_entry(&origin.join(&name), &place.join(&name))?;
        }
        Ok(())
    }

    fn update_entry(&mut self, origin: &Path, place: &Path) -> io::Result<()> {
        // A link may lead to a folder above a tree that is copied already.
        if let Some(other) = self.trees.get(origin).filter(|other| *other != place) {
            return update_link(other, place);
        }

        match origin.symlink_metadata() {
            Ok(found) if found.is_dir() => self.update_directory(origin, place),
            Ok(found) if found.is_file() => update_file(origin, &found, place),
            Ok(found) if found.is_symlink() => self.follow_link(origin, place),
            _ => remove_copied(place),
        }
    }

    fn follow_link(&mut self, link: &Path, place: &Path) -> io::Result<()> {
        let Ok(end) = link.canonicalize() else {
            return remove_copied(place);
        };

        if let Some(copy) = self.place_of(&end) {
            return update_link(&copy, place);
        }
        if leads_to_device_or_interpreter(link) || machine::is_system(&end) && !self.is_in_system {
            return update_link(&end, place);
        }

        self.trees.insert(end.clone(), place.to_owned());
        self.update_entry(&end, place)
    }

    fn place_of(&self, path: &Path) -> Option<PathBuf> {
        path.ancestors().find_map(|tree| {
            let place = self.trees.get(tree)?;
            let inside = path.strip_prefix(tree).ok()?;
            Some(place.iter().chain(inside).collect())
        })
    }
}

/// A directory that we may not read counts as empty.
pub(super) fn names_in(directory: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name()).collect()
}

fn update_file(origin: &Path, original: &Metadata, place: &Path) -> io::Result<()> {
    let modified = original.modified()?;

    // A package manager may give each version of a file the same time of modification.
    let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    let is_current = |copy: Metadata| {
        let has_same_time = copy.modified().is_ok_and(|time| time == modified);
        copy.is_file() && has_same_time && changed(original) <= changed(&copy)
    };
    if place.symlink_metadata().is_ok_and(is_current) {
        return Ok(());
    }

    remove_if_present(place)?;
    if File::open(origin).is_err() {
        return Ok(());
    }

    fs::copy(origin, place)?;
    relocate_environment(origin, place, place)?;

    let read_only = original.permissions().mode() & 0o555 | 0o400;
    fs::set_permissions(place, Permissions::from_mode(read_only))?;

    // This comes last, so that an interrupted copy is not current.
    File::open(place)?.set_modified(modified)
}

pub(super) fn update_link(target: &Path, place: &Path) -> io::Result<()> {
    if fs::read_link(place).is_ok_and(|present| present == target) {
        return Ok(());
    }

    remove_if_present(place)?;
    symlink(target, place)
}

/// Removes what an earlier update has put at `place`, and leaves the files of the nodes.
fn remove_copied(place: &Path) -> io::Result<()> {
    let Ok(found) = place.symlink_metadata() else {
        return Ok(());
    };

    if found.is_dir() {
        for name in names_in(place) {
            remove_copied(&place.join(name))?;
        }
        if names_in(place).is_empty() {
            fs::remove_dir(place)?;
        }
    } else if found.is_symlink() || found.permissions().readonly() {
        fs::remove_file(place)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        remove_if_present(path).unwrap();
        fs::write(path, text).unwrap();
    }

    #[test]
    fn no_link_of_a_workspace_leads_out_of_its_snapshot() {
        let top = tempfile::tempdir().unwrap();
        let top = top.path().canonicalize().unwrap();
        let modules = top.join("node_modules");
        write(&modules.join("dep/index.js"), "dep");
        write(&top.join("app/index.js"), "app");
        symlink(modules.join("dep"), modules.join("absolute")).unwrap();
        symlink("../app", modules.join("app")).unwrap();
        symlink("..", modules.join("workspace")).unwrap();
        symlink("../node_modules/dep", top.join("app/dep")).unwrap();

        let snapshot = top.join("app/.cluster-build/dependencies/key/node_modules");
        update(&modules, &snapshot).unwrap();

        for (package, text) in [
            ("absolute", "dep"),
            ("app", "app"),
            ("app/dep", "dep"),
            ("workspace/app", "app"),
            ("workspace/node_modules/dep", "dep"),
        ] {
            let file = snapshot.join(package).join("index.js");
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
            assert!(file.canonicalize().unwrap().starts_with(&snapshot));
        }
    }

    #[test]
    fn update_follows_the_user_and_keeps_what_a_node_has_added() {
        let top = tempfile::tempdir().unwrap();
        let modules = top.path().join("node_modules");
        let snapshot = top.path().join("key/node_modules");
        for name in ["edited", "gone/index.js", "overwritten"] {
            write(&modules.join(name), "old");
            let file = File::open(modules.join(name)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        update(&modules, &snapshot).unwrap();

        write(&modules.join("edited"), "new");
        fs::remove_dir_all(modules.join("gone")).unwrap();
        write(&snapshot.join("overwritten"), "of a node");
        write(&snapshot.join(".cache/added"), "of a node");
        update(&modules, &snapshot).unwrap();

        let read = |name| fs::read_to_string(snapshot.join(name)).unwrap();
        let texts = ["edited", "overwritten", ".cache/added"].map(read);
        assert_eq!(texts, ["new", "old", "of a node"]);
        assert!(!snapshot.join("gone").exists());
    }
}
