//! Lets the programs of this machine stand in for the base image of a node in a private network.
//!
//! Such a node has a *copy* as its root directory: a folder of its own, with the files that its container would have.
//! The node sees the system's directories and the user's tools at their usual paths, read-only. Where the copy has such
//! a directory too, as with `WORKDIR /usr/src/app`, the two are merged: the directory is that of the copy, and each
//! entry of the machine appears in it. So whatever the node can write stays in its copy.
//!
//! A directory of tools that has credentials is merged in the same way, without those.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use super::files::{Files, within};
use super::{home, linked_tools};
use crate::os::process::find_program;

const SYSTEM: [&str; 11] = [
    "/bin", "/etc", "/gnu", "/lib", "/lib32", "/lib64", "/nix", "/opt", "/sbin", "/snap", "/usr",
];
const BIN_NAMES: [&str; 3] = ["bin", "sbin", "shims"];
/// These variables list directories that installed programs need.
const SEARCH_PATHS: [&str; 7] = [
    "PATH",
    "LD_LIBRARY_PATH",
    "PYTHONPATH",
    "NODE_PATH",
    "JAVA_HOME",
    "GOROOT",
    "GEM_HOME",
];

static CREDENTIALS: LazyLock<Vec<PathBuf>> = LazyLock::new(home::credentials);

pub(crate) fn is_system(path: &Path) -> bool {
    SYSTEM.iter().any(|root| path.starts_with(root))
}

/// Whether every node sees `path` of the machine, whatever its project is. A link of an image may lead there.
pub(super) fn is_installed(path: &Path) -> bool {
    static TOOLS: LazyLock<BTreeSet<PathBuf>> = LazyLock::new(|| tools(&Files::default(), "sh"));

    let is_of_kernel = ["/dev", "/proc", "/sys"]
        .iter()
        .any(|root| path.starts_with(root));
    is_system(path) || is_of_kernel || TOOLS.iter().any(|tool| path.starts_with(tool))
}

/// Returns the paths to mount, and makes a place for each in the copy. `files` lists what the copy has, `root` is its
/// folder on the disk, and `program` is the first word of the node's command.
pub(crate) fn show(files: &Files, root: &Path, program: &str) -> io::Result<Vec<PathBuf>> {
    let mut shown = Vec::new();
    for path in SYSTEM.map(Path::new) {
        merge(path, files, root, &mut shown)?;
    }

    for path in tools(files, program) {
        let is_shown = is_system(&path) || shown.iter().any(|outer| path.starts_with(outer));
        if path.exists() && !files.contains(&path) && !is_shown {
            add_tools(&path, files, root, &mut shown)?;
        }
    }

    linked_tools::make_links(files, root, &shown)?;
    Ok(shown)
}

/// Returns what the user has installed outside the system's directories, each directory before its contents.
fn tools(files: &Files, program: &str) -> BTreeSet<PathBuf> {
    let mut paths = known_paths(files, program);
    // Each node gets all of `/dev` anyway, and a link such as `/dev/stdout` leads elsewhere for each process.
    paths.retain(|path| path.is_absolute() && !path.starts_with("/dev"));

    // A link or a virtual environment may lead to an installation that is not in `PATH`.
    let real_paths = Vec::from_iter(paths.iter().filter_map(|path| path.canonicalize().ok()));
    paths.retain(|path| path.iter().all(|part| part != ".."));
    paths.extend(real_paths);

    let installations = paths.iter().map(|path| installation_of(path, files));
    installations.map(Path::to_owned).collect()
}

/// Returns the programs that a node may run, and the directories in which it may look for programs and libraries.
fn known_paths(files: &Files, program: &str) -> Vec<PathBuf> {
    let values = Vec::from_iter(SEARCH_PATHS.into_iter().filter_map(std::env::var_os));
    let mut paths = Vec::from_iter(values.iter().flat_map(std::env::split_paths));
    paths.extend(home::installations());
    paths.extend(linked_tools::programs());
    paths.extend(files.links());
    paths.extend(std::env::current_exe());

    // A build without namespaces has installed its packages there, in a virtual environment.
    if let Some(tools) = &files.tools {
        paths.push(tools.clone());
        paths.push(tools.join("bin/python"));
    }

    for name in [program, "python3", "node"] {
        if !name.contains('/') {
            paths.extend(find_program(name));
        }
    }
    paths
}

/// Returns `/home/ann/.pyenv` for `/home/ann/.pyenv/bin/python`, because a program needs the libraries beside its `bin`.
fn installation_of<'a>(path: &'a Path, files: &Files) -> &'a Path {
    let is_bin = |folder: &&Path| BIN_NAMES.iter().any(|name| folder.ends_with(name));
    let Some(bin) = path.ancestors().take(2).find(is_bin) else {
        return path;
    };

    // For `~/bin`, the folder above it would show the whole home directory.
    let home = std::env::home_dir().unwrap_or_default();
    match bin.parent() {
        Some(prefix) if !home.starts_with(prefix) && !files.contains(prefix) => prefix,
        _ => bin,
    }
}

/// Shows a directory of the user's tools, apart from the credentials in it.
fn add_tools(path: &Path, files: &Files, root: &Path, shown: &mut Vec<PathBuf>) -> io::Result<()> {
    if !holds_credentials(path) {
        return add(path, root, shown);
    }

    let place = within(root, path);
    if is_behind_link(&place, root)
        || place.is_file()
        || CREDENTIALS.iter().any(|secret| secret == path)
    {
        return Ok(());
    }
    fs::create_dir_all(place)?;

    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        let inner = entry.path();
        if holds_credentials(&inner) {
            add_tools(&inner, files, root, shown)?;
        } else if !shown.contains(&inner) {
            merge(&inner, files, root, shown)?;
        }
    }
    Ok(())
}

fn holds_credentials(path: &Path) -> bool {
    CREDENTIALS.iter().any(|secret| secret.starts_with(path))
}

fn is_behind_link(place: &Path, root: &Path) -> bool {
    let mut parts_in_copy = place.ancestors().take_while(|part| *part != root);
    parts_in_copy.any(Path::is_symlink)
}

/// Shows a system directory. If the copy has it too, this shows each entry of it that the copy lacks.
fn merge(path: &Path, files: &Files, root: &Path, shown: &mut Vec<PathBuf>) -> io::Result<()> {
    if files.is_directory(path) {
        let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
        return entries.try_for_each(|entry| merge(&entry.path(), files, root, shown));
    }
    if files.contains(path) {
        return Ok(());
    }

    match fs::read_link(path) {
        // An earlier start may have made the link.
        Ok(_) if within(root, path).symlink_metadata().is_ok() => Ok(()),
        Ok(target) => symlink(target, within(root, path)),
        Err(_) if path.exists() => add(path, root, shown),
        Err(_) => Ok(()),
    }
}

/// Makes an empty directory or file in the copy, on which `path` can be mounted, and adds `path` to `shown`.
fn add(path: &Path, root: &Path, shown: &mut Vec<PathBuf>) -> io::Result<()> {
    let place = within(root, path);

    // A mount would follow a link, and so leave the copy.
    if is_behind_link(&place, root) {
        return Ok(());
    }

    if path.is_dir() {
        fs::create_dir_all(&place)?;
    } else if !place.exists() {
        fs::create_dir_all(place.parent().unwrap_or(root))?;
        File::create(&place)?;
    }

    if place.is_dir() == path.is_dir() {
        shown.push(path.to_owned());
    }
    Ok(())
}
