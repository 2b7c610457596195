//! Says what a build lacks of its context, although Docker would have it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::choosing::has_name;
use super::walking::{MAX_BYTES, MAX_ENTRIES};
use crate::base::text::join;
use crate::external::compose::runs::RESULTS;

const SHOWN_PATHS: usize = 5;

/// All paths are those of the machine.
#[derive(Default)]
pub(in crate::external::compose) struct Omissions {
    /// Directories of dependencies or results. The build gets an empty one.
    pub(super) too_large: BTreeSet<PathBuf>,
    pub(super) unreadable: BTreeSet<PathBuf>,
    /// Such as `.git`, a virtual environment, a socket, or a link that leads nowhere.
    pub(super) skipped: BTreeSet<PathBuf>,
}

impl Omissions {
    pub(in crate::external::compose) fn add_skipped(&mut self, path: PathBuf) {
        self.skipped.insert(path);
    }

    pub(in crate::external::compose) fn extend(&mut self, other: Omissions) {
        self.too_large.extend(other.too_large);
        self.unreadable.extend(other.unreadable);
        self.skipped.extend(other.skipped);
    }

    /// Describes the omissions that a service is likely to notice. The user must read these at each start.
    pub(in crate::external::compose) fn warnings(&self, context: &Path) -> Vec<String> {
        let mut warnings = Vec::new();
        for directory in &self.too_large {
            warnings.push(format!(
                "warning: {} is too large to copy (over {} MiB or {MAX_ENTRIES} files), \
                so the build gets an empty directory; \
                list it or its large files in .dockerignore, \
                and mount what the program needs of them",
                shown(directory, context),
                MAX_BYTES >> 20
            ));
        }

        if let Some(paths) = list(self.unreadable.iter(), context) {
            warnings.push(format!(
                "warning: the build leaves out what you may not read: {paths}"
            ));
        }
        warnings
    }

    /// Describes the other omissions. Nearly each project has some, so only the step that copies names them.
    pub(in crate::external::compose) fn note(&self, context: &Path) -> Option<String> {
        // Python makes the first again, and the second is ours.
        let is_users = |path: &&PathBuf| !has_name(path, &["__pycache__", RESULTS]);
        let paths = list(self.skipped.iter().filter(is_users), context)?;
        Some(format!("cluster: the build leaves out {paths}"))
    }
}

fn shown(path: &Path, context: &Path) -> String {
    path.strip_prefix(context)
        .unwrap_or(path)
        .display()
        .to_string()
}

/// Returns `None` without any path.
fn list<'a>(paths: impl Iterator<Item = &'a PathBuf>, context: &Path) -> Option<String> {
    let names = Vec::from_iter(paths.map(|path| shown(path, context)));
    let first = join(names.iter().take(SHOWN_PATHS), ", ");

    match names.len() {
        0 => None,
        1..=SHOWN_PATHS => Some(first),
        count => Some(format!("{first}, and {} more", count - SHOWN_PATHS)),
    }
}
