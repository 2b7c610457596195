//! Goes through the files of one layer, and adds each to the list.
//!
//! It counts the files and their bytes, and fails beyond the limits. A directory of dependencies is counted separately.
//! If that one is too large, it becomes a link, and the walk goes on.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use super::Layers;
use super::choosing::{holds_dependencies, is_executable};
use crate::external::compose::paths;
use crate::external::programs::Entry;
use crate::external::programs::mounts::leads_into_own_folder;

/// What each node may get. A grading copies it for every check.
pub(super) const MAX_BYTES: u64 = 512 << 20;
pub(super) const MAX_ENTRIES: usize = 50_000;

#[derive(Default)]
pub(super) struct Size {
    bytes: u64,
    entries: usize,
}

impl Layers {
    /// Counts one more file or directory, and fails if that is too much.
    fn count(&mut self, origin: &Path, bytes: u64) -> Result<()> {
        self.size.bytes += bytes;
        self.size.entries += 1;

        if self.size.bytes > MAX_BYTES || self.size.entries > MAX_ENTRIES {
            bail!(
                "each node gets a copy of its files, and at {} they exceed {} MiB or {MAX_ENTRIES} files; \
                list what the program does not need in .dockerignore, or mount less",
                self.shown(origin),
                MAX_BYTES >> 20
            );
        }
        Ok(())
    }

    /// Puts `origin` of this machine at `inside`. `depth` says how far `origin` is below the source of its layer. With
    /// `is_filtered`, `.dockerignore` applies.
    pub(in crate::external::compose) fn add(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<()> {
        if let Some(target) = harmless_link(origin, depth) {
            self.files.insert(inside, Entry::Link(target));
            return Ok(());
        }
        let Ok(found) = fs::metadata(origin) else {
            // It may be a link to something that this machine lacks.
            self.skipped.insert(origin.to_owned());
            return Ok(());
        };

        if let Some(own_folder) = &self.own_folder
            && (depth == 0 || found.is_dir() || origin.is_symlink())
            && leads_into_own_folder(origin, own_folder)
        {
            return Ok(());
        }

        if found.is_file() {
            let bytes = if self.copies_nothing { 0 } else { found.len() };
            return self.add_file(inside, origin, bytes);
        }
        // A socket or a device cannot be copied.
        if !found.is_dir() {
            self.skipped.insert(origin.to_owned());
            return Ok(());
        }

        if !self.is_in_dependencies && holds_dependencies(origin) {
            self.add_dependencies(inside, origin, depth, is_filtered);
            return Ok(());
        }
        self.add_directory(inside, origin, depth, is_filtered)
    }

    fn add_file(&mut self, inside: &Path, origin: &Path, bytes: u64) -> Result<()> {
        if File::open(origin).is_err() {
            self.unreadable.insert(origin.to_owned());
            return Ok(());
        }

        let entry = Entry::File(origin.to_owned());
        let replaced = self.files.insert(inside, entry.clone());
        // Several layers often have the same file, and it counts only once.
        if replaced != Some(entry) {
            self.count(origin, bytes)?;
        }
        Ok(())
    }

    fn add_dependencies(&mut self, inside: &Path, origin: &Path, depth: usize, is_filtered: bool) {
        let size_outside = std::mem::take(&mut self.size);
        self.is_in_dependencies = true;

        let is_too_large = self.linked.contains(origin)
            || self
                .add_directory(inside, origin, depth, is_filtered)
                .is_err();
        if is_too_large {
            self.files.insert(inside, Entry::Link(origin.to_owned()));
            self.linked.insert(origin.to_owned());
        }

        self.size = size_outside;
        self.is_in_dependencies = false;
    }

    pub(super) fn add_directory(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<()> {
        let replaced = self.files.insert(inside, Entry::Directory);
        if replaced.is_none() {
            self.count(origin, 0)?;
        }

        let Ok(entries) = fs::read_dir(origin) else {
            self.unreadable.insert(origin.to_owned());
            return Ok(());
        };
        for entry in entries.flatten() {
            let path = entry.path();
            if is_filtered && self.is_ignored(&path) {
                continue;
            }
            if path.is_dir() && self.is_needless(&path) {
                self.skipped.insert(path);
                continue;
            }

            // The lines of `.dockerignore` were not written for the inside of a result.
            let is_filtered = is_filtered && !(self.is_excluded(&path) && self.is_built(&path));
            let place = inside.join(entry.file_name());
            self.add(&place, &path, depth + 1, is_filtered)?;
        }
        Ok(())
    }
}

/// Returns the target of a symbolic link through which a node cannot write into the user's files: it stays within the
/// copy, or leads to a device or to the interpreter of a virtual environment. Any other link is copied as what it names.
///
/// A chain of such links can still go upwards. That stops at the root of the copy, as in a container.
fn harmless_link(path: &Path, depth: usize) -> Option<PathBuf> {
    let target = fs::read_link(path).ok()?;
    let ups = target.iter().filter(|part| *part == "..").count();
    let stays_within = target.is_relative() && ups < depth;

    let is_device = target.starts_with("/dev") && ups == 0;
    let is_harmless = stays_within || is_device || is_interpreter(path);
    is_harmless.then_some(target)
}

/// Whether `path` is a program of a virtual environment, such as `.venv/bin/python`.
fn is_interpreter(path: &Path) -> bool {
    paths::join(path, "../../pyvenv.cfg").exists()
        && fs::metadata(path).is_ok_and(|file| is_executable(&file))
}
