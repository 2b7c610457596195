//! Finds the empty files and folders that a start makes in the user's project, because a mount needs them.
//!
//! With `.:/srv` and a volume at `/srv/deps`, the project gets a folder `deps`. A later `COPY . .` has one more entry,
//! but the user has changed nothing, and must get no warning about an outdated build.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::external::compose::service::DeclaredService;
use crate::external::compose::{dockerfile, paths};

/// Paths of the machine, which need not exist.
#[derive(Default)]
pub(in crate::external::compose) struct MountPoints(BTreeSet<PathBuf>);

impl MountPoints {
    pub(in crate::external::compose) fn of(services: &[DeclaredService]) -> MountPoints {
        let mut points = BTreeSet::new();
        for service in services {
            let needed = needed_paths(service);

            for bind in &service.volumes {
                let Some(source) = &bind.source else {
                    continue;
                };
                let inner = needed
                    .iter()
                    .filter_map(|path| path.strip_prefix(&bind.target).ok());
                points.extend(inner.map(|rest| paths::join(source, rest)));
            }
        }
        MountPoints(points)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a start may have made this file or folder. That says nothing about the contents of a folder.
    pub(super) fn may_have_made(&self, path: &Path) -> bool {
        if self.0.contains(path) {
            return fs::metadata(path).is_ok_and(|found| found.is_dir() || found.len() == 0);
        }
        self.0.iter().any(|point| point.starts_with(path))
    }
}

/// Returns the paths of the container that a start makes if they are missing.
fn needed_paths(service: &DeclaredService) -> Vec<PathBuf> {
    let mut needed = Vec::from_iter(service.volumes.iter().map(|volume| volume.target.clone()));
    needed.extend(service.working_dir.iter().map(PathBuf::from));

    if let Some(Ok(image)) = service.build.as_ref().map(dockerfile::image) {
        needed.extend(image.volumes);
        needed.push(image.workdir);
    }
    needed
}
