//! Finds the programs that the user has linked into a directory of `PATH`.
//!
//! ```text
//! ~/.local/bin/greet ─▶ ~/sdk/stable/greet ─▶ ~/sdk/greet/bin/greet
//! ```
//!
//! A node sees the directories of `PATH`, but not the rest of the user's home. So it also needs the program at the end,
//! which `machine` mounts, and each link on the way, which this module makes again in the node's root directory.

use std::collections::BTreeSet;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use super::files::{Files, within};
use super::machine::is_system;

/// Linux has the same limit.
const MAX_LINKS: usize = 40;

#[derive(Default)]
struct LinkedTools {
    programs: BTreeSet<PathBuf>,
    /// The directories above each of these are no links.
    links: BTreeSet<PathBuf>,
}

static OF_PATH: LazyLock<LinkedTools> = LazyLock::new(|| {
    let mut tools = LinkedTools::default();
    let path = std::env::var_os("PATH").unwrap_or_default();

    for directory in std::env::split_paths(&path).filter(|directory| directory.is_absolute()) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_symlink()) {
                tools.add(&entry.path());
            }
        }
    }
    tools
});

impl LinkedTools {
    fn add(&mut self, link: &Path) {
        let is_program =
            |found: fs::Metadata| found.is_file() && found.permissions().mode() & 0o111 != 0;
        if !fs::metadata(link).is_ok_and(is_program) {
            return;
        }

        // Each node sees the system's directories anyway.
        let is_hidden = |path: &PathBuf| !is_system(path);
        self.programs
            .extend(link.canonicalize().ok().filter(is_hidden));
        self.links
            .extend(links_on_way(link).into_iter().filter(is_hidden));
    }
}

/// Returns each link that the kernel follows to reach `path`.
fn links_on_way(path: &Path) -> Vec<PathBuf> {
    let mut links = Vec::new();
    let mut reached = PathBuf::new();
    let mut rest = path.to_owned();

    while links.len() <= MAX_LINKS {
        let mut components = rest.components();
        let Some(first) = components.next() else {
            break;
        };
        let mut later = components.as_path().to_owned();

        let next = reached.join(first);
        if first == Component::ParentDir {
            reached.pop();
        } else if let Ok(target) = fs::read_link(&next) {
            later = target.join(later);
            links.push(next);
        } else {
            reached = next;
        }
        rest = later;
    }
    links
}

/// Returns the programs at the ends of the links.
pub(super) fn programs() -> impl Iterator<Item = PathBuf> {
    OF_PATH.programs.iter().cloned()
}

/// Makes each link that the node sees neither among its `files` nor in a `shown` directory of the machine.
pub(super) fn make_links(files: &Files, root: &Path, shown: &[PathBuf]) -> io::Result<()> {
    for link in &OF_PATH.links {
        let place = within(root, link);
        let is_seen = files.contains(link) || shown.iter().any(|outer| link.starts_with(outer));

        // A link above it may lead out of the copy, and a file above it leaves no room.
        let above = place.ancestors().skip(1).take_while(|part| *part != root);
        let mut present = above.filter_map(|part| part.symlink_metadata().ok());
        if is_seen || present.any(|found| !found.is_dir()) {
            continue;
        }

        // An earlier start may have made it, for another version of the tool.
        if place.is_symlink() {
            fs::remove_file(&place)?;
        }
        if let Ok(target) = fs::read_link(link)
            && !place.exists()
        {
            fs::create_dir_all(place.parent().unwrap_or(root))?;
            symlink(target, place)?;
        }
    }
    Ok(())
}
