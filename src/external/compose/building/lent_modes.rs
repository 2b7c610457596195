//! Applies `COPY --chmod` for the lines of a build without namespaces.
//!
//! Such a build has no image, only a copy of the context. So the sources in that copy get the modes while the lines run.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::external::compose::service::Build;
use crate::external::compose::{dockerfile, patterns};
use crate::external::programs::Files;

/// The permissions of a file in the copy of the context, before and during the lines.
pub(super) struct LentMode {
    original: u32,
    lent: u32,
}

/// Gives the lines the modes of `COPY --chmod`. One file may stand for several targets, so it stays executable if any of
/// them is. The owner can also write to it, as root can in Docker.
pub(super) fn lend(build: &Build) -> io::Result<BTreeMap<PathBuf, LentMode>> {
    let stages = dockerfile::read(build).map(|dockerfile| dockerfile.stages);
    let copies = stages.iter().flatten().flat_map(|stage| &stage.copies);

    let mut all = BTreeMap::new();
    for copy in copies.filter(|copy| !copy.modes.is_empty()) {
        for file in files_in_copy(&copy.origin, &build.context)? {
            let present = mode_of(&file)?;
            let original = all
                .get(&file)
                .map_or(present, |known: &LentMode| known.original);
            let asked = copy
                .modes
                .iter()
                .fold(original, |bits, mode| mode.apply(bits, false));

            let lent = asked | 0o600 | (present & 0o100);
            fs::set_permissions(&file, fs::Permissions::from_mode(lent))?;
            all.insert(file, LentMode { original, lent });
        }
    }
    Ok(all)
}

/// Each target gets its own mode at the start of a node. What a line has changed stays.
pub(super) fn take_back(all: BTreeMap<PathBuf, LentMode>) -> io::Result<()> {
    for (file, mode) in all {
        if !file.is_symlink() && mode_of(&file).is_ok_and(|present| present == mode.lent) {
            fs::set_permissions(file, fs::Permissions::from_mode(mode.original))?;
        }
    }
    Ok(())
}

fn mode_of(file: &Path) -> io::Result<u32> {
    Ok(fs::metadata(file)?.permissions().mode() & 0o7777)
}

/// Returns the files that a source of `COPY` names. A source outside of our copy belongs to the user, and has none.
fn files_in_copy(source: &Path, context: &Path) -> io::Result<Vec<PathBuf>> {
    let context = context.canonicalize()?;
    let found = patterns::expand(source);
    let real = found.iter().filter_map(|path| path.canonicalize().ok());

    let mut files = Vec::new();
    for path in real.filter(|path| path.starts_with(&context)) {
        if path.is_dir() {
            files.extend(
                Files::of_tree(&path)?
                    .origins()
                    .map(|(_, file)| file.to_owned()),
            );
        } else {
            files.push(path);
        }
    }
    Ok(files)
}
