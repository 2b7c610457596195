//! Keeps Node.js away from the user's `node_modules`, for a node that has no root directory of its own.
//!
//! Node.js looks for a package in each directory above a program, so its search leaves the copy and reaches the project.
//! Nothing can end that search, except a match. So the last folder of ours on its way has a link for each package that
//! lies further up, and that link leads into one of the `snapshots`:
//!
//! ```text
//! node_modules/dep ── copied ──▶ app/.cluster-build/dependencies/1f0c93aa/node_modules/dep
//!                                app/.cluster-build/node_modules/dep ── link ──────────▲
//!                                app/.cluster-build/projects/app/data/node-1.files/app/server.js
//! ```
//!
//! The search from a package in a snapshot passes these links too. If several directories have a package, the nearest wins.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::files::Files;
use super::snapshots::{names_in, update_link, update_snapshot};

const MODULES: &str = "node_modules";

impl Files {
    /// `root` is the copy, which may lie outside the project.
    pub(super) fn shadow_outer_modules(&self, root: &Path) -> io::Result<()> {
        let is_exposed = self.may_run_node && !self.is_root();
        let Some(own_folder) = self.own_folder.as_deref().filter(|_| is_exposed) else {
            return Ok(());
        };

        let data = root.parent().unwrap_or(root).canonicalize()?;
        let real_own_folder = own_folder.canonicalize();
        let is_in_own_folder = real_own_folder.is_ok_and(|real| data.starts_with(real));
        if !is_in_own_folder {
            shadow(&data, own_folder)?;
        }

        let has_snapshots = !self.shared_directories.is_empty() && own_folder.exists();
        if is_in_own_folder || has_snapshots {
            shadow(own_folder, own_folder)?;
        }
        Ok(())
    }
}

/// Gives our `folder` a link for each package above it. `own_folder` gets the snapshots.
pub(crate) fn shadow(folder: &Path, own_folder: &Path) -> io::Result<()> {
    let folder = folder.canonicalize()?;
    let above = Vec::from_iter(folder.ancestors().skip(1));
    let modules = folder.join(MODULES);

    let origins = above.iter().map(|outer| outer.join(MODULES));
    let origins = Vec::from_iter(origins.filter(|origin| origin.is_dir()));

    // npm installs into the nearest folder with this file or with packages, which must not be the user's.
    let has_manifest = |outer: &&Path| outer.join("package.json").exists();
    if origins.is_empty() && !above.iter().any(has_manifest) && !modules.exists() {
        return Ok(());
    }

    let mut targets = BTreeMap::new();
    for origin in origins {
        let snapshot = update_snapshot(&origin, own_folder)?;
        for package in packages_in(&snapshot) {
            let target = snapshot.join(&package);
            targets.entry(package).or_insert(target);
        }
    }
    update_links(&modules, &targets)
}

/// Returns names such as `express`, `@types/node` and `.bin/tsc`. npm searches each `.bin` for programs.
fn packages_in(modules: &Path) -> Vec<PathBuf> {
    let mut packages = Vec::new();

    for name in names_in(modules) {
        if name == ".bin" || name.as_encoded_bytes().starts_with(b"@") {
            let members = names_in(&modules.join(&name)).into_iter();
            packages.extend(members.map(|member| Path::new(&name).join(member)));
        } else {
            packages.push(name.into());
        }
    }
    packages
}

/// Changes only links. Anything else in `modules` is what a node has installed.
fn update_links(modules: &Path, targets: &BTreeMap<PathBuf, PathBuf>) -> io::Result<()> {
    fs::create_dir_all(modules)?;
    let lock = File::open(modules)?;
    lock.lock()?;

    for package in packages_in(modules) {
        let place = modules.join(&package);
        if place.is_symlink() && !targets.contains_key(&package) {
            fs::remove_file(place)?;
        }
    }

    let ignore_file = modules.join(".gitignore");
    if ignore_file.symlink_metadata().is_err() {
        fs::write(ignore_file, "*\n")?;
    }

    for (package, target) in targets {
        let place = modules.join(package);
        if place.is_symlink() || !place.exists() {
            fs::create_dir_all(place.parent().unwrap_or(modules))?;
            update_link(target, &place)?;
        }
    }
    Ok(())
}
