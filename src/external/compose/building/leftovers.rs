//! Removes the copies of the user's settings that version 0.3 has left in a project after an interrupted build.
//!
//! ```text
//! .cluster-build/layers/draft…/settings       of a build in namespaces
//!                images/1f0c93aa/settings     of a build without them
//! ```

use std::fs::{self, File};
use std::path::Path;

use super::show;
use crate::base::shell::quote_path;
use crate::external::compose::patterns;
use crate::external::compose::runs::RESULTS;
use crate::external::programs::files::remove_all;

const PLACES: [&str; 2] = ["layers/draft*/settings", "images/*/settings"];

/// The copies may have passwords, and users hand in their whole folder. So each command on the project calls this.
pub(in crate::external::compose) fn remove_left_settings(project: &Path) {
    let results = project.join(RESULTS);
    let found = PLACES
        .iter()
        .flat_map(|place| patterns::expand(&results.join(place)));
    let left = Vec::from_iter(found.filter(|folder| has_contents(folder)));
    if left.is_empty() {
        return;
    }

    // A build that still runs needs its copy.
    let lock = File::open(results.join("lock"));
    if lock.as_ref().is_ok_and(|lock| lock.try_lock().is_err()) {
        return;
    }

    for folder in left {
        let copy = format!(
            "{}, where an interrupted build had left a copy of your settings for package managers",
            quote_path(&folder)
        );
        match remove_all(&folder) {
            Ok(()) => show(&format!("removed {copy}")),
            Err(error) => show(&format!("warning: cannot remove {copy}: {error}")),
        }
    }
}

fn has_contents(folder: &Path) -> bool {
    !folder.is_symlink() && fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some())
}
