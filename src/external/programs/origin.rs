//! Says from what the files of a service are made, so that `up` can tell whether they have changed.

use std::hash::Hash;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crc32fast::Hasher;

use super::files::{Entry, Files};
use super::mounts::Source;
use crate::os::checksum;

/// Python makes this folder beside the code that it runs, and can make it again.
pub(crate) const PYTHON_CACHE: &str = "__pycache__";

/// The hashes are 0 unless `cluster compose` runs the service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The upper half covers its files, and the lower half its settings. This is 0 without a `build`.
    pub(crate) image: u64,
    pub(crate) configuration: u64,
}

impl Origin {
    /// Returns the hash of an image that has the settings of `image`, and files with this checksum.
    pub(crate) fn with_files(image: u64, files: u32) -> u64 {
        (u64::from(files) << 32) | (image & u64::from(u32::MAX))
    }
}

impl Files {
    /// Covers the user's files in the bind mounts. A mount may be huge, so a file counts by its size and its time.
    pub(crate) fn hash_mounted_code(&self) -> u64 {
        let mut hasher = Hasher::new();

        for (path, origin) in self.origins() {
            let is_code =
                self.is_in_bind_mount(path) && path.iter().all(|part| part != PYTHON_CACHE);
            if is_code && let Ok(file) = origin.metadata() {
                (path, file.len(), file.mode()).hash(&mut hasher);
                (file.mtime(), file.mtime_nsec()).hash(&mut hasher);
            }
        }
        hasher.finalize().into()
    }

    /// Covers the image without its files below bind mounts. Returns `None` if it has no others.
    pub(crate) fn hash_visible_image(&self) -> Option<u64> {
        let visible = Vec::from_iter(
            self.origins()
                .filter(|(path, _)| !self.is_in_bind_mount(path)),
        );
        if visible.is_empty() {
            return None;
        }

        let mut hasher = Hasher::new();
        for (path, origin) in visible {
            path.hash(&mut hasher);
            add_file(origin, &mut hasher).unwrap_or_default();
        }
        Some(Origin::with_files(self.origin.image, hasher.finalize()))
    }

    pub(super) fn is_in_bind_mount(&self, path: &Path) -> bool {
        let innermost = self
            .mounts
            .iter()
            .rfind(|mount| path.starts_with(&mount.target));
        innermost.is_some_and(|mount| matches!(mount.source, Source::Bind(_)))
    }

    /// As in Docker, a file counts by its mode and its contents, and not by its time.
    pub(crate) fn checksum(&self) -> u32 {
        let mut hasher = Hasher::new();

        for (path, entry) in self.entries() {
            path.hash(&mut hasher);

            match entry {
                // The copy reports a file that it cannot read.
                Entry::File(origin) => add_file(origin, &mut hasher).unwrap_or_default(),
                other => format!("{other:?}").hash(&mut hasher),
            }
        }
        hasher.finalize()
    }
}

fn add_file(path: &Path, hasher: &mut Hasher) -> std::io::Result<()> {
    let file = path.metadata()?;
    let contents = checksum::of_original(path, &file)?;

    file.mode().hash(hasher);
    contents.add_to(hasher);
    Ok(())
}
