//! Opens the containers of earlier versions, which have no records.
//!
//! Before the plan, each gets a record that fits any configuration, so an upgrade replaces none of them. That step
//! writes nothing, because the process of the earlier version may still run. Once it has ended,
//! [`Volumes::migrate`] moves the data to its present folders, and the container gets a whole record.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::containers::move_folder;
use super::places::Use;
use super::records::{Images, LIST, List, State};
use super::{Volumes, with_part};
use crate::external::compose::plan::{File, Names, Record, Records};
use crate::external::programs::files::remove_if_present;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::{Origin, Program, Source};
use crate::model::wire::programs::Networking;

/// It lists the services that were built since their start, or is empty for all.
pub(super) const REBUILT: &str = "rebuilt";

/// What the last version without records has noted about a container. That version needs all fields to read the list.
#[derive(Serialize, Deserialize)]
pub(super) struct Made {
    /// The checksum of the files of its image.
    image: Option<u32>,
    copies: Vec<BindCopy>,
    settings: u32,
    places: BTreeSet<String>,
    copied_files: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct BindCopy {
    source: String,
    target: PathBuf,
}

/// Gives each container the image of `file`, if it has the files of that image.
pub(super) fn complete_images(records: &mut Records, list: &List, file: &File) {
    for (name, made) in &list.made {
        if let Some(record) = records.get_mut(name)
            && let Some(service) = file.services.get(name)
            && let Some(files) = made.image
        {
            record.image = Origin::with_files(service.image, files);
        }
    }
}

/// Completes the `records` of the containers that a new process is about to get.
pub(super) fn complete_records(records: &mut Records, state: &State, list: &mut List) {
    for (name, service) in &state.file.services {
        let made = list.made.remove(name);
        let Some(record) = records.get_mut(name).filter(|_| state.is_former(name)) else {
            continue;
        };

        let may_be_older =
            made.is_some_and(|made| made.image.is_some()) || state.images.contains_key(name);
        let image = if may_be_older {
            record.image
        } else {
            service.image
        };
        *record = Record {
            image,
            ..service.record()
        };
    }
}

impl State {
    /// Whether an earlier version has made the container of `service`.
    fn is_former(&self, service: &str) -> bool {
        let record = self.records.get(service);
        record.is_some_and(|record| record.configuration.is_none())
    }

    pub(crate) fn has_former_containers(&self) -> bool {
        self.records.keys().any(|name| self.is_former(name))
    }
}

impl Volumes {
    pub(super) fn former_records(&self, list: &List) -> Records {
        // Version 0.3 had none of these folders, so without a list nothing explains them.
        let mut names = Names::new();
        if self.has(LIST.as_ref()) {
            names = self.services_with_files();
        }

        for (position, name) in list.services.iter().enumerate() {
            if !is_empty(&self.numbered(position).root) {
                names.insert(name.clone());
            }
        }

        names
            .into_iter()
            .map(|name| (name, Record::default()))
            .collect()
    }

    pub(super) fn former_images(&self, list: &List) -> Images {
        let names = match fs::read_to_string(self.folder.join(REBUILT)) {
            Ok(text) if text.is_empty() => list.services.clone(),
            Ok(text) => text.lines().map(str::to_owned).collect(),
            Err(_) => Vec::new(),
        };
        names.into_iter().map(|name| (name, None)).collect()
    }

    pub(super) fn remove_former_images(&self) -> io::Result<()> {
        remove_if_present(&self.folder.join(REBUILT))
    }

    /// Moves the data that earlier versions have kept at other places. All containers must wait.
    pub(super) fn migrate(&self, state: &State, uses: &[Use], list: &mut List) -> io::Result<()> {
        self.move_misread_volumes(uses, list)?;
        self.name_former_volumes(uses)?;
        self.save_copies(list, uses)?;
        self.move_out_of_containers(state, uses)
    }

    /// Earlier versions have kept the copy of a bind mount in the container, and also the `/data` of a Redis.
    pub(super) fn move_out_of_containers(&self, state: &State, uses: &[Use]) -> io::Result<()> {
        let uses = Vec::from_iter(uses.iter().filter(|used| state.is_former(used.service)));

        // An inner mount must leave first.
        for used in uses.iter().rev().filter(|used| used.part.is_none()) {
            let folder = match used.mount.source {
                _ if self.is_copy(used) => self.own_copy_folder(used, &uses),
                Source::Anonymous if used.is_real => self.folder_of(used.service, used.mount),
                _ => continue,
            };
            let Some(place) = self.written_place(used.service, &used.mount.target) else {
                continue;
            };
            if !self.has(&folder) {
                move_folder(&place, &self.folder.join(folder))?;
            }
        }

        for used in uses.iter().filter(|used| self.is_copy(used)) {
            let directory = self.waiting(used.service).directory;
            if let Some(part) = used.part.as_ref().filter(|_| !is_empty(&directory)) {
                let copy = self.folder.join(self.copy_folder(used));
                move_folder(&directory, &copy.join(part))?;
                fs::create_dir(directory)?;
            }
        }
        Ok(())
    }

    /// If a service mounts one source twice, only the first mount has the plain folder.
    fn own_copy_folder(&self, used: &Use, uses: &[&Use]) -> PathBuf {
        let is_same = |other: &&&Use| {
            other.service == used.service && other.mount.source == used.mount.source
        };
        let first = uses.iter().find(is_same);

        let folder = self.copy_folder(used);
        if first.is_some_and(|first| first.mount.target != used.mount.target) {
            return with_part(&folder, &used.mount.target.to_string_lossy());
        }
        folder
    }

    /// Saves each of the containers that are `gone` as a whole, if nothing says where it has copies of bind mounts.
    pub(super) fn save_unknown_containers(
        &self,
        gone: &Names,
        state: &State,
        services: &[Program],
        list: &List,
    ) -> io::Result<()> {
        if self.stored_network() != Some(Networking::Shared) {
            return Ok(());
        }

        for name in gone.iter().filter(|name| state.is_former(name)) {
            let is_in_file = services
                .iter()
                .any(|service| service.alias.as_ref() == Some(name));
            if !is_in_file && !list.made.contains_key(name) && self.waiting(name).has_started() {
                self.save_copy(name, Path::new("/"))?;
            }
        }
        Ok(())
    }

    /// Saves the copies of bind mounts that the file no longer names, before their container goes.
    pub(super) fn save_former_copies(&self, service: &str, list: &mut List) -> io::Result<()> {
        for copy in list
            .made
            .remove(service)
            .iter()
            .flat_map(|made| &made.copies)
        {
            self.save_copy(service, &copy.target)?;
        }
        Ok(())
    }

    /// Returns where a waiting container has `target`, if it has files of its own there.
    pub(super) fn written_place(&self, service: &str, target: &Path) -> Option<PathBuf> {
        let container = self.waiting(service);
        let is_behind_link = target
            .ancestors()
            .any(|part| container.place_of(part).is_symlink());

        let place = container.place_of(target);
        (!is_behind_link && place.exists() && !is_empty(&place)).then_some(place)
    }
}
