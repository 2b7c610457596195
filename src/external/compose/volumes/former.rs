//! Opens the volumes of version 0.3.
//!
//! That version kept them only among the files of the services, and its list has no names. So such a volume first moves
//! to a folder that is named after its service and its target. It waits there until a start finds a mount at that target:
//!
//! ```text
//! data/node-1.files/data ──▶ volumes/@node1@%2Efiles%2Fdata ──▶ volumes/orders
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Deserialize;

use super::containers::move_folder;
use super::folders::Folders;
use super::places::Use;
use super::records::List;
use super::{KEPT, NAMED, Volumes, encoded, free_place, with_part};
use crate::external::programs::Source;
use crate::external::programs::files::remove_if_present;
use crate::external::programs::mounts::is_empty;

pub(super) const FORMER_LIST: &str = "volumes.json";
/// No volume can have this name, because a name has its `+` encoded.
const COPIES: &str = "kept/+copies";
/// A file system allows 255 bytes, and a number may follow.
const LONGEST_NAME: usize = 245;

#[derive(Deserialize)]
struct FormerList {
    services: Vec<String>,
    /// The target and the place of each volume, with whether `down -v` removes it.
    paths: BTreeMap<PathBuf, bool>,
}

/// Splits `node-2.files/data` into the position 1 and `.files/data`.
fn split_place(place: &Path) -> Option<(usize, &str)> {
    let text = place.to_str()?.strip_prefix("node-")?;
    let (number, rest) = text.split_at(text.find(['.', '/']).unwrap_or(text.len()));
    Some((number.parse::<usize>().ok()?.checked_sub(1)?, rest))
}

/// Returns the folder in which a volume waits for its name.
fn unnamed_folder(kind: &str, service: &str, place: &Path) -> PathBuf {
    let rest = split_place(place).map_or("", |(_, rest)| rest);
    Path::new(kind).join(format!("@{}@{}", encoded(service), encoded(rest)))
}

impl List {
    /// Whether the place of `used` lies in a stopped container of the same service, and that has copies.
    fn has_container_of(&self, used: &Use) -> bool {
        let owner = self.services.get(used.position);
        self.has_copies && owner.is_some_and(|name| name == used.service)
    }
}

impl Volumes {
    pub(super) fn former_list(&self) -> io::Result<List> {
        if !self.has_data() {
            return Ok(List::default());
        }
        let Some(former) = self.read_json::<FormerList>(FORMER_LIST)? else {
            return Ok(List::default());
        };

        let mut lent = BTreeMap::new();
        for (place, is_removable) in &former.paths {
            let service = split_place(place).and_then(|(at, _)| former.services.get(at));
            let kind = if *is_removable { NAMED } else { KEPT };
            let mut targets = former.paths.keys();
            let target = targets.find(|target| self.leads_to(target, place));
            let service = service.map_or("", String::as_str);
            let folder = unnamed_folder(kind, service, target.unwrap_or(place));
            lent.insert(place.clone(), folder);
        }

        let has_container = |position| self.numbered(position).has_started();
        Ok(List {
            has_copies: (0..former.services.len()).any(has_container),
            services: former.services,
            targets: former.paths.into_keys().collect(),
            lent,
            ..List::default()
        })
    }

    /// Whether a link at `target`, or above it, makes it another name of `place` in the directory of its node.
    fn leads_to(&self, target: &Path, place: &Path) -> bool {
        let data = self.data();
        let mut above = target.ancestors();
        let link = above.find(|part| data.join(part).is_symlink());
        let inside = link.and_then(|link| target.strip_prefix(link).ok());

        let Some(inside) = inside else {
            return false;
        };
        let Some((position, _)) = split_place(target) else {
            return false;
        };
        Folders::numbered(position).directory.join(inside) == place
    }

    pub(super) fn remove_former_list(&self) -> io::Result<()> {
        remove_if_present(&self.folder.join(FORMER_LIST))
    }

    /// Adds those of the stopped containers, which the former list lacks.
    pub(super) fn add_anonymous_volumes(&self, stored: &mut List, uses: &[Use]) {
        for used in uses {
            if used.mount.source != Source::Anonymous || !stored.has_container_of(used) {
                continue;
            }

            let mut folder = self.common_folder(used.service, used.mount);
            folder.extend(&used.part);
            // The node's directory may have stood for another volume than it does in this start.
            let directory = Folders::numbered(used.position).directory;
            let place = if self.leads_to(&used.target, &directory) {
                directory
            } else if used.part.is_some() || self.is_behind_link(&used.target) {
                used.place.clone()
            } else {
                used.target.clone()
            };
            stored.lent.entry(place).or_insert(folder);
            stored.targets.insert(used.target.clone());
        }
    }

    /// Gives each waiting volume the name of the mount at its target.
    pub(super) fn name_former_volumes(&self, uses: &[Use]) -> io::Result<()> {
        for used in uses {
            let Some(former) = self.former_of(used) else {
                continue;
            };

            let folder = match &used.part {
                Some(part) => self.folder_of(used.service, used.mount).join(part),
                None => self.folder_for_former(used, uses),
            };
            let folder = self.folder.join(folder);
            if folder.is_symlink() || is_empty(&folder) {
                move_folder(&self.folder.join(former), &folder)?;
            }
        }
        Ok(())
    }

    fn former_of(&self, used: &Use) -> Option<PathBuf> {
        let target = used.part.is_none().then_some(&used.target);
        let places = target.into_iter().chain([&used.place]);
        let mut folders = places
            .flat_map(|place| [NAMED, KEPT].map(|kind| unnamed_folder(kind, used.service, place)));
        folders.find(|folder| self.has(folder))
    }

    /// Version 0.3 gave each service its own copy of a shared volume. Real mounts can share it if only one has data.
    fn folder_for_former(&self, used: &Use, uses: &[Use]) -> PathBuf {
        let common = self.common_folder(used.service, used.mount);
        let names_it = |other: &&Use| {
            other.service != used.service
                && self.common_folder(other.service, other.mount) == common
        };
        let has_copy = |other: &Use| {
            !other.is_real
                || self.former_of(other).is_some()
                || self.has(&with_part(&common, other.service))
        };

        if uses.iter().filter(names_it).any(has_copy) || !is_empty(&self.folder.join(&common)) {
            return with_part(&common, used.service);
        }
        common
    }

    /// A stopped container may have written into its copy of a bind mount, which a real mount is about to replace.
    pub(super) fn save_copies(&self, stored: &List, uses: &[Use]) -> io::Result<()> {
        if !stored.has_copies {
            return Ok(());
        }
        self.save_bind_copies(uses.iter().filter(|used| used.is_real))
    }

    pub(super) fn save_bind_copies<'a>(
        &self,
        uses: impl Iterator<Item = &'a Use<'a>>,
    ) -> io::Result<()> {
        for used in uses {
            if matches!(used.mount.source, Source::Bind(_)) && !used.mount.is_read_only {
                self.save_copy(used.service, &used.mount.target)?;
            }
        }
        Ok(())
    }

    /// Moves what a waiting container has at `target` to a folder that only the user removes.
    pub(super) fn save_copy(&self, service: &str, target: &Path) -> io::Result<()> {
        match self.written_place(service, target) {
            Some(copy) => self.save_for_user(&copy, service, target),
            None => Ok(()),
        }
    }

    /// Moves `place`, which `service` knows as `target`, to where no command removes it.
    pub(super) fn save_for_user(
        &self,
        place: &Path,
        service: &str,
        target: &Path,
    ) -> io::Result<()> {
        move_folder(place, &self.place_for_saved(service, target))
    }

    pub(super) fn place_for_saved(&self, service: &str, target: &Path) -> PathBuf {
        let mut name = format!("{}@{}", encoded(service), encoded(target));
        name.truncate(LONGEST_NAME);
        free_place(self.folder.join(COPIES).join(name))
    }

    pub(super) fn describe_copies(&self) -> Option<String> {
        let folder = self.folder.join(COPIES);
        let shown = self.shown(&folder);
        folder.exists().then(|| {
            format!(
                "note: {shown} has the former copies of your files, \
                with what the services wrote there; take what you need, and remove that directory"
            )
        })
    }

    pub(super) fn describe_unnamed_volumes(&self) -> impl Iterator<Item = String> {
        let folders = [NAMED, KEPT].map(|kind| fs::read_dir(self.folder.join(kind)));
        let entries = folders.into_iter().flatten().flatten().flatten();
        let unnamed =
            entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"@"));
        unnamed.map(|entry| {
            let folder = self.shown(&entry.path());
            format!(
                "note: {folder} has the data of a volume that no service mounts at its former \
                place; to use it, give its service that mount again"
            )
        })
    }
}
