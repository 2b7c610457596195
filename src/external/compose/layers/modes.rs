//! Gives the files of a `COPY --chmod` their mode, in an image that no build has made.
//!
//! The user's files never change. The list gets a mode for each target, which the node's copy then has.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::choosing::{holds_dependencies, is_executable};
use super::image::ImageFiles;
use crate::external::compose::dockerfile::mode::{self, Mode, OWNER_KEEPS_RIGHTS};
use crate::external::compose::{Project, paths};
use crate::external::programs::Entry;

/// One source of a `COPY`, after it has been added to the list.
pub(super) struct Added<'a> {
    pub(super) origin: &'a Path,
    pub(super) inside: &'a Path,
    /// A directory that the image has had before keeps its mode.
    pub(super) is_in_old_directory: bool,
}

impl ImageFiles {
    pub(super) fn apply_modes(&mut self, modes: &[Mode], added: &Added, project: &mut Project) {
        if modes.is_empty() {
            return;
        }

        for (path, origin) in self.targets_of(added) {
            if self.listing.linked.contains(&origin) {
                project.note(format!(
                    "warning: {} is too large to copy, so --chmod does not apply to it",
                    self.chooser.shown(&origin)
                ));
                continue;
            }
            let Ok(found) = fs::metadata(&origin) else {
                continue;
            };

            let present = found.permissions().mode();
            let apply = |bits, mode: &Mode| mode.apply(bits, found.is_dir());
            let mut asked = modes.iter().fold(present, apply);
            let loses_execution = is_executable(&found) && asked & 0o100 == 0;
            if loses_execution && self.may_be_later_program(&origin, added) {
                asked |= present & 0o111;
            }

            let given = mode::usable(asked, found.is_dir());
            if given != asked {
                project.note(OWNER_KEEPS_RIGHTS.to_owned());
            }
            self.listing.files.set_mode(&path, given);
        }
    }

    /// Returns each path of the image that has come from this source, with its origin.
    fn targets_of(&self, added: &Added) -> Vec<(PathBuf, PathBuf)> {
        let own = self.listing.files.get(added.inside);
        let own = own.filter(|_| !added.is_in_old_directory);
        let own = own.map(|entry| (added.inside, entry));

        let mut targets = Vec::new();
        for (path, entry) in own
            .into_iter()
            .chain(self.listing.files.entries_in(added.inside))
        {
            let rest = path.strip_prefix(added.inside).unwrap_or(path);
            let origin = paths::join(added.origin, rest);
            let is_from_source = match entry {
                Entry::File(file) => *file == origin,
                Entry::Directory => origin.is_dir(),
                _ => self.listing.linked.contains(&origin),
            };
            if is_from_source {
                targets.push((path.to_owned(), origin));
            }
        }
        targets
    }

    /// The context already has the results of the build lines. Docker would make those after the `COPY`, so they must
    /// stay executable.
    fn may_be_later_program(&self, origin: &Path, added: &Added) -> bool {
        let mut below_source = origin.ancestors().take_while(|path| *path != added.origin);
        let is_result = |path: &Path| {
            holds_dependencies(path) || path == origin && self.chooser.is_mentioned(path)
        };
        let may_be_result = below_source.any(is_result);

        self.chooser.has_runs && (may_be_result || self.chooser.mentions_chmod())
    }
}
