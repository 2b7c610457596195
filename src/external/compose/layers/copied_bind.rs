//! Lists a bind mount that is copied for each node.
//!
//! The mount is listed with its container, and again each time that a copy is made or brought up to date.

use std::fs::Metadata;
use std::path::Path;

use anyhow::Result;

use super::choosing::Chooser;
use super::walking::{Layer, Listing, Size, Walk};
use crate::external::programs::mounts::leads_into_own_folder;
use crate::external::programs::{Entry, Files};

pub(super) struct CopiedBind<'a> {
    pub(super) target: &'a Path,
    pub(super) source: &'a Path,
    pub(super) chooser: &'a Chooser,
    /// See [`Files::own_folder`].
    pub(super) own_folder: Option<&'a Path>,
}

impl Layer for CopiedBind<'_> {
    fn chooser(&self) -> &Chooser {
        self.chooser
    }

    fn keeps_out(&self, origin: &Path, found: &Metadata, depth: usize) -> bool {
        let Some(own_folder) = self.own_folder else {
            return false;
        };

        let may_lead_there = depth == 0 || found.is_dir() || origin.is_symlink();
        may_lead_there && leads_into_own_folder(origin, own_folder)
    }
}

impl CopiedBind<'_> {
    pub(super) fn add_to(&self, listing: &mut Listing) -> Result<()> {
        // Each mount has limits of its own.
        listing.size = Size::default();

        Walk::new(self, listing).add(self.target, self.source, 0, false)
    }

    /// Removes from `files` the paths of this mount that `earlier` lists, and that are gone from the source.
    fn forget_removed_files(&self, earlier: &Files, files: &mut Files) {
        for (path, entry) in earlier.entries_in(self.target) {
            if matches!(entry, Entry::File(_) | Entry::Link(_))
                && earlier.lacks_source(path, self.target, self.source)
            {
                files.remove(path);
            }
        }
    }

    /// Puts into `files` what the source has, and `earlier` lacks.
    fn add_new_files(&self, earlier: &Files, files: &mut Files) {
        let mut listing = Listing::default();
        if let Err(error) = self.add_to(&mut listing) {
            tracing::debug!(%error, "a mount has outgrown its limits, so some new files stay out");
        }

        for (path, entry) in listing.files.entries() {
            // Such a directory may hold a mount, and what the service wrote.
            let hides_directory = matches!(entry, Entry::Link(_)) && earlier.is_directory(path);
            if earlier.shows(self.target, path)
                && !hides_directory
                && earlier.get(path) != Some(entry)
            {
                files.insert(path, entry.clone());
            }
        }
        files.shared_directories.extend(listing.linked);
    }
}

/// Follows the files that the user has added to the copied bind mounts, or removed, since `files` was listed.
pub(in crate::external::compose) fn refresh_copied_binds(files: &mut Files) {
    let earlier = files.clone();
    let chooser = Chooser::default();

    for (mount, source) in earlier.copied_binds() {
        let bind = CopiedBind {
            target: &mount.target,
            source,
            chooser: &chooser,
            own_folder: earlier.own_folder.as_deref(),
        };

        bind.forget_removed_files(&earlier, files);
        bind.add_new_files(&earlier, files);
    }
}
