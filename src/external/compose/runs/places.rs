//! Finds the place in the project that stands for a path of an image.
//!
//! `COPY server/ /src` makes `server` stand for `/src`. A path that comes from no `COPY` has no place, until a command
//! names it and so gives it one under `.cluster-build`.

use std::path::{Path, PathBuf};

use crate::external::compose::dockerfile::{Copied, Image};
use crate::external::compose::paths;

impl Copied {
    fn origin_of(&self, path: &Path) -> Option<PathBuf> {
        let rest = path.strip_prefix(self.place(&self.origin, false)).ok()?;
        Some(paths::join(&self.origin, rest))
    }

    /// `COPY server/go.mod /src/` also shows that `server` is like `/src`.
    fn folder_like(&self, directory: &Path, context: &Path) -> Option<PathBuf> {
        let place = self.place(&self.origin, false);
        let rest = place.strip_prefix(directory).ok()?;
        let folder = self.origin.ancestors().nth(rest.iter().count())?;

        let is_alike = self.origin.ends_with(rest) && folder.starts_with(context);
        is_alike.then(|| folder.to_owned())
    }
}

impl Image {
    /// Returns the place of `path`, if the project has one.
    pub(super) fn place_of(&self, path: &Path, context: &Path) -> Option<PathBuf> {
        if path == self.workdir {
            let folder = self.place_in_work_folder(path, context);
            return folder.or_else(|| self.origin_of(path));
        }

        self.origin_of(path)
            .or_else(|| self.copied_folder(path))
            .or_else(|| self.place_in_work_folder(path, context))
    }

    fn place_in_work_folder(&self, path: &Path, context: &Path) -> Option<PathBuf> {
        // Otherwise `WORKDIR /` would bring all of the system into the project.
        if self.workdir.parent().is_none() && path != self.workdir {
            return None;
        }

        let rest = path.strip_prefix(&self.workdir).ok()?;
        Some(paths::join(self.work_folder(context)?, rest))
    }

    /// Returns the file that the image has at `path`, or that an earlier command has put there.
    pub(super) fn origin_of(&self, path: &Path) -> Option<PathBuf> {
        self.copies.iter().rev().find_map(|copy| {
            let origin = copy.origin_of(path)?;
            (copy.is_result || origin.exists()).then_some(origin)
        })
    }

    /// Returns where the user's files of `directory` are, even if no command has made it yet.
    fn copied_folder(&self, directory: &Path) -> Option<PathBuf> {
        self.latest_copies_from_context()
            // Otherwise a copy to `/` would bring all of the system into the project.
            .filter(|copy| copy.target.parent().is_some() || directory.parent().is_none())
            .filter(|copy| copy.origin.is_dir())
            .find_map(|copy| copy.origin_of(directory))
    }

    /// The latest comes first, because it lies over the earlier ones.
    fn latest_copies_from_context(&self) -> impl Iterator<Item = &Copied> {
        self.copies.iter().rev().filter(|copy| copy.is_from_context)
    }

    /// Returns the folder in which the user runs what the image runs in its working directory. There is none if the
    /// whole context is somewhere else in the image.
    pub(in crate::external::compose) fn work_folder(&self, context: &Path) -> Option<PathBuf> {
        if let Some(folder) = self.copied_folder(&self.workdir) {
            return Some(folder);
        }

        let similar = self
            .latest_copies_from_context()
            .find_map(|copy| copy.folder_like(&self.workdir, context));
        if similar.is_some() {
            return similar;
        }

        let has_whole_context = self
            .latest_copies_from_context()
            .any(|copy| copy.origin == context);
        if has_whole_context && self.workdir.parent().is_some() {
            return None;
        }
        Some(context.to_owned())
    }
}
