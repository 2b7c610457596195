//! Lists what Docker would send to a build.
//!
//! No command of a service counts here, and nothing counts as a result of a build. So only `.dockerignore`, the needless
//! directories and the limits keep a file out. Each listed directory has limits of its own.
//!
//! Unlike in Docker, the context omits `.git` and virtual environments. It also omits the contents of a directory such
//! as `lib` or `node_modules` that exceeds 512 MiB or 50,000 files. A symbolic link that points outside the context is
//! replaced by the file to which it points.

use std::path::Path;

use anyhow::Result;

use super::choosing::Chooser;
use super::omissions::Omissions;
use super::walking::{Listing, Walk};
use crate::external::compose::paths;
use crate::external::compose::service::Build;
use crate::external::programs::{Entry, Files};

pub(in crate::external::compose) struct BuildContext {
    chooser: Chooser,
}

/// What a build gets of one directory.
pub(in crate::external::compose) struct Contents {
    /// Each by its path from `/`.
    pub(in crate::external::compose) files: Files,
    pub(in crate::external::compose) omissions: Omissions,
}

impl BuildContext {
    pub(in crate::external::compose) fn load(build: &Build) -> Result<BuildContext> {
        let mut chooser = Chooser::default();
        chooser.use_context(build)?;
        Ok(BuildContext { chooser })
    }

    /// Whether Docker would not see `path`.
    pub(in crate::external::compose) fn is_ignored(&self, path: &Path) -> bool {
        self.chooser.is_ignored(path)
    }

    /// Whether `path` is a directory for which we have no use.
    pub(in crate::external::compose) fn is_needless(&self, path: &Path) -> bool {
        path.is_dir() && self.chooser.is_needless(path)
    }

    pub(in crate::external::compose) fn list_all(&self) -> Result<Contents> {
        self.list(&self.chooser.context, true)
    }

    /// With `is_filtered`, `.dockerignore` applies.
    pub(in crate::external::compose) fn list(
        &self,
        directory: &Path,
        is_filtered: bool,
    ) -> Result<Contents> {
        let in_context = directory.strip_prefix(&self.chooser.context);
        let depth = in_context.map_or(0, |inside| inside.iter().count());

        let mut listing = Listing::default();
        let mut walk = Walk::new(&self.chooser, &mut listing);
        walk.add_directory(Path::new("/"), directory, depth, is_filtered)?;

        // A build would write through a link to dependencies that are too large to copy.
        let mut files = listing.files;
        for origin in &listing.linked {
            let inside = origin.strip_prefix(directory).unwrap_or(origin);
            files.insert(&paths::join("/", inside), Entry::Directory);
        }

        let omissions = Omissions {
            too_large: listing.linked,
            unreadable: listing.unreadable,
            skipped: listing.skipped,
        };
        Ok(Contents { files, omissions })
    }
}
