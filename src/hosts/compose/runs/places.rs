//! Finds the place in the project that stands for a path of an image.
//!
//! `COPY server/ /src` makes `server` stand for `/src`. A path that comes from no `COPY` has no place, until a command
//! names it and so gives it one under `.cluster-build`.

use std::path::{Path, PathBuf};

use crate::hosts::compose::dockerfile::{Copied, Image};
use crate::hosts::compose::paths;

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
        (self.origin.ends_with(rest) && folder.starts_with(context)).then(|| folder.to_owned())
    }
}

impl Image {
    /// Returns the file that the image has at `path`, or that an earlier command has put there.
    pub(super) fn origin_of(&self, path: &Path) -> Option<PathBuf> {
        self.copies.iter().rev().find_map(|copy| {
            let origin = copy.origin_of(path)?;
            (copy.is_result || origin.exists()).then_some(origin)
        })
    }

    /// Returns where the user's files of `directory` are, even if no command has made it yet.
    pub(super) fn copied_folder(&self, directory: &Path) -> Option<PathBuf> {
        // Otherwise a copy to `/` would bring all of the system into the project.
        let holds = |copy: &&Copied| copy.target.parent().is_some() || directory.parent().is_none();
        let whole = self.copies.iter().rev().filter(holds);
        let mut whole = whole.filter(|copy| copy.origin.is_dir() && copy.is_from_context);
        whole.find_map(|copy| copy.origin_of(directory))
    }

    /// Returns the folder in which the user runs what the image runs in its working directory. There is none if the
    /// whole context is somewhere else in the image.
    pub(in crate::hosts::compose) fn work_folder(&self, context: &Path) -> Option<PathBuf> {
        let own = || self.copies.iter().rev().filter(|copy| copy.is_from_context);
        let is_elsewhere = self.workdir.parent().is_some() && own().any(|it| it.origin == context);
        self.copied_folder(&self.workdir)
            .or_else(|| own().find_map(|copy| copy.folder_like(&self.workdir, context)))
            .or_else(|| (!is_elsewhere).then(|| context.to_owned()))
    }
}
