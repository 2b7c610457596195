//! Keeps the symbolic links of a copy inside that copy, for a node that has no root directory of its own.
//!
//! In a container, `..` stops at `/`. On the machine it goes on into the folders above the copy, up to the user's
//! project. The text of one link does not show that, because `..` after another link begins at the target of that link.
//! So we follow each link through the list of [`Files`], as the container would.

use std::fs;
use std::path::{Component, Path, PathBuf};

use super::files::{Entry, Files};

/// Linux has the same limit.
const MAX_LINKS: usize = 40;

impl Files {
    /// Returns another target for the link at `path`, if its own would lead out of the copy. The new one names what the
    /// container would find.
    pub(super) fn confined_target(&self, path: &Path) -> Option<PathBuf> {
        let end = self.end_of_escaping_link(path)?;

        let mut target = PathBuf::from(".");
        target.extend(path.ancestors().skip(2).map(|_| ".."));
        target.extend(end.iter().skip(1));
        Some(target)
    }

    fn end_of_escaping_link(&self, path: &Path) -> Option<PathBuf> {
        let mut reached = PathBuf::new();
        let mut rest = path.to_owned();
        let mut links = 0;
        let mut is_outside = false;
        let mut escapes = false;

        while links <= MAX_LINKS {
            let mut components = rest.components();
            let Some(first) = components.next() else {
                return escapes.then_some(reached);
            };
            let mut later = components.as_path().to_owned();

            if first == Component::ParentDir {
                let was_at_root = !reached.pop();
                escapes |= was_at_root || is_outside;
            } else {
                let next = reached.join(first);
                match self.get(&next) {
                    // These leave the copy on purpose, but nothing may go upwards from there.
                    Some(entry) if leads_to_machine(entry) => {
                        is_outside = true;
                        reached = next;
                    }
                    Some(Entry::Link(target) | Entry::InnerLink(target)) => {
                        links += 1;
                        later = target.join(later);
                    }
                    _ => reached = next,
                }
            }
            rest = later;
        }
        None
    }
}

/// Whether `link` leads to something of the machine for which no copy can stand in.
pub(crate) fn leads_to_device_or_interpreter(link: &Path) -> bool {
    let Ok(target) = fs::read_link(link) else {
        return false;
    };

    // The files in `/dev/shm` are ordinary ones.
    let goes_up = target.iter().any(|part| part == "..");
    let is_device = target.starts_with("/dev") && !target.starts_with("/dev/shm") && !goes_up;
    is_device || is_interpreter(link)
}

/// Whether `link` is the Python of a virtual environment, such as `.venv/bin/python3`.
fn is_interpreter(link: &Path) -> bool {
    let name = link.file_name().unwrap_or_default().to_string_lossy();
    let program = name
        .trim_end_matches('t')
        .trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');

    let environment = link.ancestors().nth(2);
    let is_in_environment = environment.is_some_and(|folder| folder.join("pyvenv.cfg").exists());
    ["python", "pypy"].contains(&program) && is_in_environment && link.is_file()
}

fn leads_to_machine(entry: &Entry) -> bool {
    match entry {
        Entry::Link(target) => target.is_absolute(),
        Entry::Data => true,
        Entry::Directory | Entry::File(_) | Entry::InnerLink(_) | Entry::Text(_) => false,
    }
}
