//! Hides what lies below a mount, where a service has no real mounts.
//!
//! For the volume `orders` at /data and a tmpfs at /data/tmp:
//!
//! ```text
//! volumes/orders/tmp ── hide, before the volume is lent ──▶ hidden/volumes%2Forders%2Ftmp
//!                    ◀── reveal, after it is back ──
//! ```
//!
//! While `hidden` has such an entry, the files at its former place are those of the mount. Each move is one `rename`, so
//! the next command can finish what an interrupted one has begun.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use percent_encoding::percent_decode;

use super::containers::{move_contents, move_folder};
use super::places::{Use, uses};
use super::records::List;
use super::{ANONYMOUS, DATA, KEPT, NAMED, Volumes, encoded};
use crate::external::compose::State;
use crate::external::processes::EngineSpec;
use crate::external::programs::Source;
use crate::external::programs::files::remove_if_present;
use crate::external::programs::mounts::is_empty;

pub(super) const HIDDEN: &str = "hidden";

impl Volumes {
    /// `uses` are the mounts that `list` is about to lend.
    pub(super) fn hide_below_mounts(&self, uses: &[Use], list: &List) -> io::Result<()> {
        for used in uses.iter().filter(|used| used.part.is_none()) {
            let Some(folder) = list.lent.get(&used.place) else {
                continue;
            };

            for inside in tmpfs_in(used) {
                let path = folder.join(inside);
                if !self.is_copy(used) || !self.has_link_in(&path) {
                    self.hide(&path)?;
                }
            }
        }

        for used in uses {
            for path in self.covered_by(used, uses, list) {
                let place = self.folder.join(&path);
                if place.exists() && !is_empty(&place) && !self.has_link_in(&path) {
                    self.move_to_hidden(&path)?;
                }
            }
        }
        Ok(())
    }

    /// Returns where the container or an outer mount may have files at the target of `used`, relative to our folder.
    fn covered_by(&self, used: &Use, uses: &[Use], list: &List) -> Vec<PathBuf> {
        let mut covered = Vec::new();

        let wholes = uses.iter().filter(|other| other.part.is_none());
        for outer in wholes.filter(|other| other.target != used.target) {
            if let Ok(inside) = used.target.strip_prefix(&outer.target) {
                covered = vec![list.lent[&outer.place].join(inside)];
            }
        }

        // A new anonymous volume begins with what the container has there.
        let is_new = is_empty(&self.folder.join(&list.lent[&used.place]));
        if !is_new || used.mount.source != Source::Anonymous || used.place != used.target {
            covered.extend([&used.target, &used.place].map(|place| Path::new(DATA).join(place)));
        }
        covered
    }

    /// `path` is relative to our folder.
    fn hide(&self, path: &Path) -> io::Result<()> {
        let place = self.folder.join(path);
        let hidden = self.folder.join(HIDDEN).join(encoded(path));
        if self.has_link_in(path) || place.is_file() || hidden.exists() {
            return Err(io::Error::other(format!(
                "a tmpfs cannot hide {}, because a link or a file is in the way; move that away",
                self.shown(&place)
            )));
        }

        if !place.exists() {
            return fs::create_dir_all(hidden);
        }

        self.move_to_hidden(path)
    }

    fn move_to_hidden(&self, path: &Path) -> io::Result<()> {
        let hidden = self.folder.join(HIDDEN).join(encoded(path));
        move_contents(&self.folder.join(path), &hidden)
    }

    /// Warns of each new named volume that covers files of a kept container.
    pub(crate) fn describe_covered_files(&self, spec: &EngineSpec, state: &State) -> Vec<String> {
        let describe = |used: &Use| {
            let volume = used.mount.full_name.as_ref()?;
            let record = state.records.get(used.service)?;
            if record.configuration.is_none() || record.volumes.contains(volume) {
                return None;
            }

            let path = Path::new(DATA).join(&used.place);
            let place = if used.is_real {
                self.folder.join(path)
            } else {
                self.folder.join(HIDDEN).join(encoded(&path))
            };
            if is_empty(&place) {
                return None;
            }

            Some(format!(
                "warning: the new volume {volume} hides the directory {} of service {}; until `up` or `down` removes the container, its files are in {}",
                used.mount.target.display(),
                used.service,
                self.shown(&place)
            ))
        };
        uses(&spec.services()).iter().filter_map(describe).collect()
    }

    /// Replaces what each mount has left by the files that it has hidden.
    pub(super) fn reveal(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.folder.join(HIDDEN)).into_iter().flatten() {
            let hidden = entry?.path();
            let path = decoded(hidden.file_name().unwrap_or_default());
            // A service may have made a link to the user's files, and we must remove nothing there.
            if path.parent().is_some_and(|above| self.has_link_in(above)) {
                continue;
            }

            let place = self.folder.join(path);
            remove_if_present(&place)?;
            if is_empty(&hidden) {
                fs::remove_dir(hidden)?;
            } else {
                move_folder(&hidden, &place)?;
            }
        }
        Ok(())
    }

    fn has_link_in(&self, path: &Path) -> bool {
        let mut parts = path.ancestors().filter(|part| *part != Path::new(""));
        parts.any(|part| self.folder.join(part).is_symlink())
    }
}

/// Returns the path inside the volume of each tmpfs that lies directly in it.
fn tmpfs_in<'a>(used: &Use<'a>) -> Vec<&'a Path> {
    let files = used.files;

    let mut found: Vec<&Path> = Vec::new();
    for tmpfs in &files.tmpfs {
        if files.mount_of(&tmpfs.target) == Some(&used.mount.target)
            && let Ok(inside) = tmpfs.target.strip_prefix(&used.mount.target)
            && inside != Path::new("")
            && !found.iter().any(|outer| inside.starts_with(outer))
        {
            found.push(inside);
        }
    }
    found
}

/// Whether an entry of `hidden` stands for a path that a mount can cover.
pub(super) fn is_hidden_name(name: &OsStr) -> bool {
    let path = decoded(name);
    let has_depth = |kind, least| path.starts_with(kind) && path.iter().count() >= least;

    let is_in_volume = [NAMED, ANONYMOUS, KEPT]
        .into_iter()
        .any(|kind| has_depth(kind, 3));
    (is_in_volume || has_depth(DATA, 2)) && path.iter().all(|part| part != "..")
}

fn decoded(name: &OsStr) -> PathBuf {
    let bytes = Vec::from_iter(percent_decode(name.as_bytes()));
    OsStr::from_bytes(&bytes).into()
}
