//! Goes through the files of one layer, and adds each to the list.
//!
//! It counts the files and their bytes, and fails beyond the limits. A directory of dependencies is counted separately.
//! If that one is too large, it becomes a link, and the walk goes on.
//!
//! A [`Layer`] has the rules in which the walks differ.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use super::choosing::{Chooser, holds_dependencies};
use crate::external::programs::links::leads_to_device_or_interpreter;
use crate::external::programs::{Entry, Files};

/// What each node may get. A grading copies it for every check.
pub(super) const MAX_BYTES: u64 = 512 << 20;
pub(super) const MAX_ENTRIES: usize = 50_000;

#[derive(Clone, Default)]
pub(super) struct Size {
    bytes: u64,
    entries: usize,
}

/// What the walks have found so far.
#[derive(Clone, Default)]
pub(super) struct Listing {
    pub(super) files: Files,
    pub(super) unreadable: BTreeSet<PathBuf>,
    /// The directories of dependencies that are too large to copy.
    pub(super) linked: BTreeSet<PathBuf>,
    /// What Docker would copy, and we have no use for or cannot copy.
    pub(super) skipped: BTreeSet<PathBuf>,
    /// What has been added so far to the image, to the current mount, or to the current directory of dependencies.
    pub(super) size: Size,
}

/// The rules for one kind of layer.
pub(super) trait Layer {
    fn chooser(&self) -> &Chooser;

    /// Whether `origin` stays out, even if the chooser takes it or it is the source of the layer.
    fn keeps_out(&self, _origin: &Path, _found: &Metadata, _depth: usize) -> bool {
        false
    }

    /// Returns how much of the limit a file takes.
    fn copied_bytes(&self, file: &Metadata) -> u64 {
        file.len()
    }
}

/// A layer from the context has no rules but those of its chooser.
impl Layer for Chooser {
    fn chooser(&self) -> &Chooser {
        self
    }
}

pub(super) struct Walk<'a> {
    layer: &'a dyn Layer,
    listing: &'a mut Listing,
    is_in_dependencies: bool,
}

impl<'a> Walk<'a> {
    pub(super) fn new(layer: &'a dyn Layer, listing: &'a mut Listing) -> Walk<'a> {
        Walk {
            layer,
            listing,
            is_in_dependencies: false,
        }
    }

    /// Counts one more file or directory, and fails if that is too much.
    fn count(&mut self, origin: &Path, bytes: u64) -> Result<()> {
        self.listing.size.bytes += bytes;
        self.listing.size.entries += 1;

        if self.listing.size.bytes > MAX_BYTES || self.listing.size.entries > MAX_ENTRIES {
            bail!(
                "each node gets a copy of its files, and at {} they exceed {} MiB or {MAX_ENTRIES} files; \
                list what the program does not need in .dockerignore, or mount less",
                self.layer.chooser().shown(origin),
                MAX_BYTES >> 20
            );
        }
        Ok(())
    }

    /// Puts `origin` of this machine at `inside`. `depth` says how far `origin` is below the source of its layer. With
    /// `is_filtered`, `.dockerignore` applies.
    pub(super) fn add(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<()> {
        if let Some(target) = harmless_link(origin, depth) {
            self.listing.files.insert(inside, Entry::Link(target));
            return Ok(());
        }
        let Ok(found) = fs::metadata(origin) else {
            // It may be a link to something that this machine lacks.
            self.listing.skipped.insert(origin.to_owned());
            return Ok(());
        };

        if self.layer.keeps_out(origin, &found, depth) {
            return Ok(());
        }

        if found.is_file() {
            let bytes = self.layer.copied_bytes(&found);
            return self.add_file(inside, origin, bytes);
        }
        // A socket or a device cannot be copied.
        if !found.is_dir() {
            self.listing.skipped.insert(origin.to_owned());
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
            self.listing.unreadable.insert(origin.to_owned());
            return Ok(());
        }

        let entry = Entry::File(origin.to_owned());
        let replaced = self.listing.files.insert(inside, entry.clone());
        // Several layers often have the same file, and it counts only once.
        if replaced != Some(entry) {
            self.count(origin, bytes)?;
        }
        Ok(())
    }

    fn add_dependencies(&mut self, inside: &Path, origin: &Path, depth: usize, is_filtered: bool) {
        let size_outside = std::mem::take(&mut self.listing.size);
        self.is_in_dependencies = true;

        let is_too_large = self.listing.linked.contains(origin)
            || self
                .add_directory(inside, origin, depth, is_filtered)
                .is_err();
        if is_too_large {
            self.listing.files.share(inside, origin);
            self.listing.linked.insert(origin.to_owned());
        }

        self.listing.size = size_outside;
        self.is_in_dependencies = false;
    }

    pub(super) fn add_directory(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<()> {
        let replaced = self.listing.files.insert(inside, Entry::Directory);
        if replaced.is_none() {
            self.count(origin, 0)?;
        }

        let Ok(entries) = fs::read_dir(origin) else {
            self.listing.unreadable.insert(origin.to_owned());
            return Ok(());
        };

        let chooser = self.layer.chooser();
        for entry in entries.flatten() {
            let path = entry.path();
            if is_filtered && chooser.is_ignored(&path) {
                continue;
            }
            if path.is_dir() && chooser.is_needless(&path) {
                self.listing.skipped.insert(path);
                continue;
            }

            // The lines of `.dockerignore` were not written for the inside of a result.
            let is_filtered =
                is_filtered && !(chooser.is_excluded(&path) && chooser.is_built(&path));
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

    let is_harmless = stays_within || leads_to_device_or_interpreter(path);
    is_harmless.then_some(target)
}
