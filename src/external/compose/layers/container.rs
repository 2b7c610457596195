//! Lays the bind mounts of a service over the files of its image.
//!
//! A mount first hides what the image has at its target. The `volumes` of each function are the targets that keep the
//! files of the image in spite of that.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::choosing::Chooser;
use super::copied_bind::CopiedBind;
use super::image::ImageFiles;
use super::real_bind::RealBind;
use super::walking::Listing;
use crate::external::compose::Project;
use crate::external::programs::Files;

pub(in crate::external::compose) struct ContainerFiles {
    chooser: Chooser,
    listing: Listing,
    /// No copied mount may bring a file of this folder.
    own_folder: PathBuf,
}

impl ContainerFiles {
    pub(in crate::external::compose) fn new(
        image: ImageFiles,
        own_folder: PathBuf,
    ) -> ContainerFiles {
        ContainerFiles {
            chooser: image.chooser,
            listing: image.listing,
            own_folder,
        }
    }

    /// Adds a mount that is copied for each node.
    pub(in crate::external::compose) fn add_copied_bind(
        &mut self,
        target: &Path,
        source: &Path,
        volumes: &[&Path],
    ) -> Result<()> {
        self.hide(target, volumes);

        let bind = CopiedBind {
            target,
            source,
            chooser: &self.chooser,
            own_folder: Some(&self.own_folder),
        };
        bind.add_to(&mut self.listing)
    }

    /// Adds what a real mount shows, because the choice of the program depends on it.
    pub(in crate::external::compose) fn add_real_bind(
        &mut self,
        target: &Path,
        source: &Path,
        volumes: &[&Path],
    ) {
        let shown = RealBind::new(target, source).list(&self.chooser.mentions);

        // An inner volume gets the files of the image. Without a build, the user's results stand for those.
        let is_of_image = |volume: &&Path| {
            volume.starts_with(target)
                && (!self.chooser.has_runs || self.listing.files.has_contents(volume))
        };
        let of_image = Vec::from_iter(volumes.iter().copied().filter(is_of_image));

        self.hide(target, volumes);
        for (path, entry) in shown.entries() {
            if path.starts_with(target) && !of_image.iter().any(|volume| path.starts_with(volume)) {
                self.listing.files.insert(path, entry.clone());
            }
        }
    }

    pub(in crate::external::compose) fn hide(&mut self, target: &Path, volumes: &[&Path]) {
        self.listing.files.hide(target, volumes);
    }

    pub(in crate::external::compose) fn make_empty(&mut self, target: &Path) {
        self.listing.files.empty(target);
    }

    /// Warns of what the nodes do not get as a copy, and returns the files.
    pub(in crate::external::compose) fn finish(self, project: &mut Project) -> Files {
        if let Some(path) = self.listing.unreadable.first() {
            project.note(format!(
                "warning: the nodes start without what you may not read, such as {}",
                self.chooser.shown(path)
            ));
        }

        // A private network shows the directory itself, read-only.
        if !project.is_private {
            for path in &self.listing.linked {
                project.note(format!(
                    "note: {} is too large to copy for each node, so the nodes share one copy with read-only files",
                    self.chooser.shown(path)
                ));
            }
        }
        self.listing.files
    }
}
