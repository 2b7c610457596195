//! Stores the record of each container, and gathers what a plan needs.
//!
//! A Dockerfile without a `RUN` has no stored image, and services with the same `build` share one. But only a build of
//! a service may replace its container. So `compose build` notes each result in `images.json`, and without such a note
//! the image of the container counts as the last one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::migration::{Made, complete_images};
use super::places::uses;
use super::{ImageUses, Volumes};
use crate::external::compose::plan::{
    self, Action, Command, Digest, File, Names, Plan, Record, Records, Refusal,
};
use crate::external::processes::EngineSpec;
use crate::external::programs::Program;
use crate::external::programs::files::write_atomically;
use crate::hosts::cluster::StartError;

pub(super) const LIST: &str = "containers.json";
pub(super) const IMAGES: &str = "images.json";

/// The last image of each service that is built since its container was made. Earlier versions did not note which one.
pub(super) type Images = BTreeMap<String, Option<Digest>>;

/// Each version has written `services` and `lent`, so a list without them is damaged.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct List {
    /// In the order of their numbers in the data directory.
    pub(super) services: Vec<String>,
    /// The folder of each volume that is lent, by its place in the data directory.
    pub(super) lent: BTreeMap<PathBuf, PathBuf>,
    /// The [`target`](super::places::Use::target) of each of these.
    #[serde(default)]
    pub(super) targets: BTreeSet<PathBuf>,
    /// The service that last had the common folder of a volume. It keeps that if another service names the volume too.
    #[serde(default)]
    pub(super) holders: BTreeMap<PathBuf, String>,
    /// The containers have copies of their bind mounts, to which they may have written.
    #[serde(default)]
    pub(super) has_copies: bool,
    /// The Compose file of the last start, by its name in the project's folder.
    pub(super) file: Option<PathBuf>,
    /// Absent if an earlier version has written this list.
    pub(super) records: Option<StoredRecords>,
    /// See [`State::loaded`].
    #[serde(default)]
    pub(super) loaded: StoredRecords,
    /// The user's files in each copy of a bind mount, with their times, by the folder of that copy.
    #[serde(default)]
    pub(super) copied_files: BTreeMap<PathBuf, BTreeMap<String, SystemTime>>,
    /// The targets of the anonymous volumes of each container.
    #[serde(default)]
    pub(super) anonymous: BTreeMap<String, BTreeSet<PathBuf>>,
    /// The own folders of those services that have lost a common folder to another one.
    #[serde(default)]
    pub(super) owed_copies: BTreeSet<PathBuf>,
    /// See [`Volumes::deferred_builds`].
    #[serde(default)]
    pub(super) deferred_builds: Names,
    /// What an earlier version has noted about containers that have not started since.
    #[serde(default)]
    pub(super) made: BTreeMap<String, Made>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredRecords(BTreeMap<String, StoredRecord>);

#[derive(Serialize, Deserialize)]
struct StoredRecord(#[serde(with = "RecordFields")] Record);

/// `plan` imports only `std`, so its types cannot derive these traits.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Record")]
struct RecordFields {
    image: Digest,
    configuration: Option<Digest>,
    mounted_code: Digest,
    volumes: Names,
    #[serde(skip)]
    is_running: bool,
}

impl List {
    pub(super) fn image_of(&self, service: &str) -> Option<Digest> {
        let StoredRecord(record) = self.records.as_ref()?.0.get(service)?;
        Some(record.image)
    }
}

impl StoredRecords {
    pub(super) fn new(records: Records) -> StoredRecords {
        let all = records.into_iter();
        StoredRecords(
            all.map(|(name, record)| (name, StoredRecord(record)))
                .collect(),
        )
    }

    fn to_records(&self) -> Records {
        let all = self.0.iter();
        all.map(|(name, stored)| (name.clone(), stored.0.clone()))
            .collect()
    }
}

/// A project before a command.
pub(crate) struct State {
    /// With the images that new containers would get.
    pub(crate) file: File,
    pub(crate) records: Records,
    /// What the process of the cluster runs if it starts a service.
    pub(crate) loaded: Records,
    pub(crate) lacks_records: bool,
    pub(crate) image_uses: ImageUses,
    pub(super) images: Images,
}

impl State {
    pub(crate) fn plan(&self, command: &Command) -> Result<Plan, Refusal> {
        let mut file = self.file.clone();
        let mut records = self.records.clone();
        let rebuilt = self.rebuilt_by(command);

        for (name, record) in &mut records {
            if !rebuilt.contains(name)
                && let Some(service) = file.services.get_mut(name)
            {
                service.image = match self.images.get(name) {
                    Some(last) => last.unwrap_or(service.image),
                    None => record.image,
                };
            }

            // A container of an earlier version may use any volume.
            if record.configuration.is_none() {
                record.volumes.clone_from(&file.volumes);
            }
        }
        plan::plan(&file, &records, command)
    }

    pub(super) fn records_after(&self, plan: &Plan) -> Records {
        plan.records_after(&self.file, &self.records)
    }
}

impl Volumes {
    /// `running` has the services that run now.
    pub(crate) fn state(&self, file: File, running: &Names) -> Result<State, StartError> {
        let list = self.list().map_err(|error| self.failed(&error))?;
        let mut images = self.images(&list).map_err(|error| self.failed(&error))?;
        let loaded = list.loaded.to_records();

        let mut records = match &list.records {
            Some(stored) => stored.to_records(),
            None => self.former_records(&list),
        };
        complete_images(&mut records, &list, &file);

        // The control server starts a service without any plan.
        for (position, name) in list.services.iter().enumerate() {
            if running.contains(name) || self.numbered(position).has_started() {
                let record = loaded.get(name).cloned().unwrap_or_default();
                records.entry(name.clone()).or_insert(record);
            }
        }
        for (name, record) in &mut records {
            record.is_running = running.contains(name);

            // It has run without its build, so the next `up` must replace it.
            if list.deferred_builds.contains(name) {
                images.entry(name.clone()).or_default();
            }
        }

        Ok(State {
            file,
            records,
            loaded,
            lacks_records: list.records.is_none(),
            image_uses: ImageUses::default(),
            images,
        })
    }

    /// Whether an earlier version has last started the project.
    pub(crate) fn lacks_records(&self) -> bool {
        self.has_data() && self.list().is_ok_and(|list| list.records.is_none())
    }

    /// Notes that the running cluster has carried out `plan`. It has read `spec` for that, if there is one.
    pub(crate) fn note_done(
        &self,
        state: &State,
        plan: &Plan,
        spec: Option<&EngineSpec>,
    ) -> Result<(), StartError> {
        // Only a new process brings such a project up to date.
        if state.lacks_records {
            return Ok(());
        }

        let services = spec.map(EngineSpec::services).unwrap_or_default();
        let noted = self.try_note_done(state, plan, &services);
        noted.map_err(|error| self.failed(&error))
    }

    fn try_note_done(&self, state: &State, plan: &Plan, services: &[Program]) -> io::Result<()> {
        let mut list = self.list()?;
        let renewed = plan.services(&[Action::Create, Action::Replace, Action::Restart]);

        let mut uses = uses(services);
        uses.retain(|used| renewed.contains(used.service));
        self.remove_deleted_files(&uses, &mut list)?;
        self.record_mounted_folders(&uses, &list)?;

        let emptied = &plan.removed_anonymous_volumes;
        self.remove_anonymous_volumes(emptied, &list, &|_| ())?;
        self.detach_anonymous_volumes(emptied)?;

        // The cluster removes only the containers that it has.
        let mut waiting = plan.services(&[Action::Remove]);
        waiting.retain(|name| !list.services.contains(name));
        self.remove_containers(&waiting, &mut list)?;

        for name in renewed {
            let record = state.file.services[&name].record();
            list.loaded.0.insert(name, StoredRecord(record));
        }
        self.write_records(state, plan, state.records_after(plan), &mut list)
    }

    /// Writes `list` with `records`, and forgets each build that has reached its container.
    pub(super) fn write_records(
        &self,
        state: &State,
        plan: &Plan,
        records: Records,
        list: &mut List,
    ) -> io::Result<()> {
        let new = plan.services(&[Action::Create, Action::Replace]);

        let mut images = state.images.clone();
        images.retain(|name, last| {
            let own = records.get(name).map(|record| record.image);
            let present = state.file.services.get(name).map(|service| service.image);
            own.is_some() && own != last.or(present) && !new.contains(name)
        });

        list.deferred_builds
            .extend(state.image_uses.deferred.clone());
        list.deferred_builds.retain(|name| !new.contains(name));

        list.records = Some(StoredRecords::new(records));
        self.write(list)?;
        self.write_images(&images)
    }

    /// Notes the results of a build, by the names of the services.
    pub(super) fn note_images(&self, built: BTreeMap<String, Digest>) -> Result<(), StartError> {
        if !self.has_data() {
            return Ok(());
        }

        let write = || {
            let mut images = self.images(&self.list()?)?;
            images.extend(built.into_iter().map(|(name, image)| (name, Some(image))));
            self.write_images(&images)
        };
        write().map_err(|error| self.failed(&error))
    }

    /// Keeps a later build away from the files of the containers that were made before it.
    /// The `unbuilt` services have a `RUN`, but no stored image.
    pub(in crate::external::compose) fn protect_containers<'a>(
        &self,
        services: impl Iterator<Item = &'a mut Program>,
        unbuilt: &Names,
    ) -> Result<(), StartError> {
        let state = self.state(File::default(), &Names::new())?;

        for service in services {
            if let (Some(name), Some(files)) = (&service.alias, &mut service.files)
                && let Some(record) = state.records.get(name)
                && record.image != files.origin.image
                && (files.is_built
                    || files.tools.is_some()
                    || unbuilt.contains(name)
                    || state.images.contains_key(name))
            {
                Arc::make_mut(files).has_older_container = true;
            }
        }
        Ok(())
    }

    fn images(&self, list: &List) -> io::Result<Images> {
        let mut images: Images = self.read_json(IMAGES)?.unwrap_or_default();
        images.extend(self.former_images(list));
        Ok(images)
    }

    fn write_images(&self, images: &Images) -> io::Result<()> {
        self.write_json(IMAGES, images)?;
        self.remove_former_images()
    }

    pub(super) fn list(&self) -> io::Result<List> {
        match self.read_json(LIST)? {
            Some(list) => Ok(list),
            None => self.former_list(),
        }
    }

    pub(super) fn write(&self, list: &List) -> io::Result<()> {
        self.write_json(LIST, list)?;
        self.remove_former_list()
    }

    pub(super) fn read_json<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        if !self.has(name.as_ref()) {
            return Ok(None);
        }

        let parsed = serde_json::from_slice(&fs::read(self.folder.join(name))?);
        parsed.map(Some).map_err(|error| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("{name} is damaged ({error})"),
            )
        })
    }

    /// Writes the file whole or not at all.
    pub(super) fn write_json(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        let file = self.folder.join(name);
        let bytes = serde_json::to_vec(value)?;
        if fs::read(&file).is_ok_and(|present| present == bytes) {
            return Ok(());
        }

        write_atomically(&file, &bytes)
    }
}
