//! Removes the files of a store from a kept directory. The user may have put other files there, such as an export.
//!
//! This module lists the names that the hosts give to their files. Any other file stays, and so does its directory.
//! A program may write any file into the directory of its node, so that directory goes as a whole.

use std::fs;
use std::io;
use std::path::Path;

const OF_CLUSTER: [&str; 9] = [
    "nodes.json",
    "nodes.part",
    "acknowledged.json",
    "acknowledged.part",
    "sites.json",
    "sites.json.new",
    "engine.json",
    "engine.password",
    ".is-set-up",
];

pub(super) fn remove(directory: &Path, runs_programs: bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_type()?.is_dir() || !is_disk(&entry.file_name().to_string_lossy()) {
            continue;
        }

        if runs_programs {
            fs::remove_dir_all(entry.path())?;
        } else {
            remove_files(&entry.path(), belongs_to_disk)?;
        }
    }

    // Each kind of cluster has its own files `node-N.EXTENSION`.
    let extensions: &[&str] = if runs_programs {
        &["conf", "plan", "running", "binds", "synced"]
    } else if directory.join("sites.json").exists() {
        &["log", "new", "synced"]
    } else {
        &["synced"]
    };
    remove_files(directory, |name| belongs_to_cluster(name, extensions))
}

/// Also removes `directory`, if nothing else is in it.
fn remove_files(directory: &Path, is_ours: impl Fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_type()?.is_dir() && is_ours(&entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }

    match fs::remove_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

fn is_disk(name: &str) -> bool {
    let (node, extension) = name.split_once('.').unwrap_or((name, ""));
    let is_known = matches!(extension, "" | "files") || extension.starts_with("removed-");

    is_numbered(node, "node-") && is_known
}

fn belongs_to_cluster(name: &str, extensions: &[&str]) -> bool {
    let (node, extension) = name.split_once('.').unwrap_or_default();
    let is_known = extensions.contains(&extension) || is_numbered(extension, "binds-");

    OF_CLUSTER.contains(&name) || (is_numbered(node, "node-") && is_known)
}

pub(super) fn belongs_to_disk(name: &str) -> bool {
    let finished = name.strip_suffix(".part").unwrap_or(name);

    matches!(name, "lock" | "meta.json" | "meta.part")
        || is_numbered(finished, "log-")
        || is_numbered(finished, "snapshot-")
}

fn is_numbered(name: &str, prefix: &str) -> bool {
    name.strip_prefix(prefix)
        .is_some_and(|number| number.parse::<u64>().is_ok())
}
