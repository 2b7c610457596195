//! Removes the containers and the volumes that a plan names.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use percent_encoding::percent_decode;

use super::containers::remove_if_present;
use super::folders::WAITING;
use super::places::{Use, uses};
use super::records::{List, State};
use super::{ANONYMOUS, KEPT, NAMED, Volumes};
use crate::external::compose::plan::{Command, File, Names, Plan};
use crate::external::processes::EngineSpec;
use crate::external::programs::Program;
use crate::external::programs::Source;
use crate::external::programs::files::remove_all;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::removal::{StoredVolume, remove_volumes};
use crate::hosts::cluster::StartError;

/// What the file allows a command to remove.
#[derive(Default)]
pub(crate) struct Removal {
    /// Absent if the file cannot be read.
    pub(in crate::external::compose) services: Option<Vec<String>>,
    /// By the names that the user has written.
    pub(in crate::external::compose) volumes: Vec<String>,
}

/// What is left of a project after `down`.
#[derive(Default)]
pub(crate) struct Remains {
    /// The command was not meant to remove these.
    pub(crate) volumes: Vec<String>,
    /// These stay only because of a container.
    pub(crate) used_volumes: Vec<String>,
    /// The folder with what no command removes.
    pub(crate) kept: Option<PathBuf>,
}

impl Volumes {
    /// Carries out `plan` while no cluster runs, and calls `say` with each volume that it has removed. `spec` tells where
    /// the containers of an earlier version have their bind mounts.
    pub(crate) fn remove(
        &self,
        state: &State,
        plan: &Plan,
        spec: Option<&EngineSpec>,
        say: &dyn Fn(&str),
    ) -> Result<Remains, StartError> {
        let services = spec.map(EngineSpec::services).unwrap_or_default();
        let remains = self.try_remove(state, plan, &services, say);
        remains.map_err(|error| self.failed(&error))
    }

    /// Removes what a failed first start has left, so that the next one may have another kind of network.
    pub(crate) fn undo_first_start(&self) -> Result<(), StartError> {
        let mut file = File::default();
        for name in self.last_services() {
            file.services.entry(name).or_default();
        }

        let state = self.state(file, &Names::new())?;
        let plan = state.plan(&Command::Down {
            volumes: false,
            remove_orphans: false,
        });
        self.remove(
            &state,
            &plan.expect("`down` refuses nothing"),
            None,
            &|_| (),
        )?;
        remove_if_present(&self.data()).map_err(|error| self.failed(&error))
    }

    fn try_remove(
        &self,
        state: &State,
        plan: &Plan,
        services: &[Program],
        say: &dyn Fn(&str),
    ) -> io::Result<Remains> {
        if !self.folder.exists() {
            return Ok(Remains::default());
        }
        let _lock = self.lock()?;

        let uses = uses(services);
        let mut list = self.take_apart(state, &[])?;
        self.move_out_of_containers(state, &uses)?;

        // The files at the top of the data directory stay. They have the ports, by which the nodes may know each other.
        for rest in self.containers() {
            remove_all(&rest)?;
        }

        let records = state.records_after(plan);
        let has_containers = !records.is_empty();
        let mut gone = self.services_with_files();
        gone.retain(|name| !records.contains_key(name));

        self.save_bind_copies(
            uses.iter()
                .filter(|used| !used.is_shared && gone.contains(used.service)),
        )?;
        self.save_unknown_containers(&gone, state, services, &list)?;
        self.remove_containers(&gone, &mut list)?;
        self.remove_anonymous_volumes(&gone, say)?;

        list.has_copies &= has_containers;
        list.file.take_if(|_| !has_containers);
        self.write_records(state, plan, records, &mut list)?;

        self.remove_named_volumes(&state.file, plan, say)?;
        self.remove_unchanged_copies()?;

        let remains = self.remains(&state.file)?;
        if !has_containers && remains.volumes.is_empty() && remains.kept.is_none() {
            // Without its list, the data directory would be unusable.
            remove_if_present(&self.data())?;
            remove_all(&self.folder)?;
        }
        Ok(remains)
    }

    /// These containers must wait, so they have no volume among their files.
    pub(super) fn remove_containers(&self, services: &Names, list: &mut List) -> io::Result<()> {
        for service in services {
            self.save_former_copies(service, list)?;
            self.remove_waiting(service)?;
            list.anonymous.remove(service);
        }
        Ok(())
    }

    pub(super) fn remove_anonymous_volumes(
        &self,
        services: &Names,
        say: &dyn Fn(&str),
    ) -> io::Result<()> {
        remove_with_folders(&self.anonymous_volumes(services), say)
    }

    fn remove_named_volumes(&self, file: &File, plan: &Plan, say: &dyn Fn(&str)) -> io::Result<()> {
        let names = self.folder_names_of(&plan.removed_volumes)?;
        let named = self.named_volumes().into_iter();

        let volumes = Vec::from_iter(named.filter_map(|named| named.if_in(&names, file)));
        remove_with_folders(&volumes, say)
    }

    fn folder_names_of(&self, volumes: &Names) -> io::Result<Vec<String>> {
        let mut names = self.folder_names()?;
        Ok(volumes
            .iter()
            .filter_map(|full| names.remove(full))
            .collect())
    }

    fn remains(&self, file: &File) -> io::Result<Remains> {
        let own = self.folder_names_of(&file.volumes)?;
        let all = Names::from_iter(self.named_volumes().iter().map(Named::shown));
        let (used_volumes, volumes) = all.into_iter().partition(|name| own.contains(name));

        let kept = Some(self.folder.join(KEPT)).filter(|kept| !is_empty(kept));
        Ok(Remains {
            volumes,
            used_volumes,
            kept,
        })
    }

    /// Returns the services with a container that waits, or with an anonymous volume.
    pub(super) fn services_with_files(&self) -> Names {
        let folders = [self.folders_in(WAITING), self.folders_in(ANONYMOUS)].concat();
        let service = |folder: &PathBuf| {
            let [service] = parts_of(folder);
            service
        };

        folders.iter().map(service).collect()
    }

    /// Names the volumes with data that none of `uses` mounts. The user may have renamed one, and expect its data.
    pub(super) fn describe_unused_volumes(&self, uses: &[Use]) -> Option<String> {
        let mounted = uses
            .iter()
            .filter(|used| matches!(used.mount.source, Source::Named(_)));
        let mounted = mounted.filter_map(|used| used.mount.full_name.clone());
        let mounted = self.folder_names_of(&mounted.collect()).ok()?;
        let is_used = |named: &Named| mounted.contains(&named.name);

        let mut unused = self.named_volumes();
        unused.retain(|it| !it.name.is_empty() && !is_used(it) && !is_empty(&it.folder));

        let folders = Vec::from_iter(unused.iter().map(|named| self.shown(&named.folder)));
        let folders = Some(folders.join(", ")).filter(|text| !text.is_empty())?;
        Some(format!(
            "note: no service mounts these volumes now, and their data stays: {folders}"
        ))
    }

    fn anonymous_volumes(&self, services: &Names) -> Vec<StoredVolume> {
        let volume = |folder: PathBuf| {
            let [service, target] = parts_of(&folder);
            let volume = StoredVolume::anonymous(&service, Path::new(&target), folder);
            services.contains(&service).then_some(volume)
        };

        let folders = self.folders_in(ANONYMOUS).into_iter();
        folders.filter_map(volume).collect()
    }

    fn named_volumes(&self) -> Vec<Named> {
        let volume = |folder: PathBuf| {
            let [name, service] = parts_of(&folder);
            Named {
                name,
                service,
                folder,
            }
        };

        self.folders_in(NAMED).into_iter().map(volume).collect()
    }

    pub(super) fn folders_in(&self, kind: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.folder.join(kind)).into_iter().flatten();
        let mut folders = Vec::from_iter(entries.flatten().map(|entry| entry.path()));

        // Such a name is that of an interrupted copy, because the name of a volume has its first dot encoded.
        folders.retain(|folder| !name_of(folder).starts_with(b"."));
        folders.sort();
        folders
    }
}

/// A folder of a named volume.
struct Named {
    /// Empty for a volume of version 0.3 that has no name yet.
    name: String,
    /// Empty for the folder that all services share.
    service: String,
    folder: PathBuf,
}

impl Named {
    fn shown(&self) -> String {
        if self.name.is_empty() {
            return format!("one of {}", self.service);
        }
        self.name.clone()
    }

    fn if_in(self, volumes: &[String], file: &File) -> Option<StoredVolume> {
        let source = Source::Named(self.name.clone());
        let is_declared = if self.name.is_empty() {
            file.services.contains_key(&self.service) && !volumes.is_empty()
        } else {
            volumes.contains(&self.name)
        };

        let description = match (self.name.as_str(), self.service.as_str()) {
            ("", service) => format!("a volume of {service}"),
            (name, "") => format!("volume {name}"),
            (name, service) => format!("volume {name} of {service}"),
        };

        is_declared.then_some(StoredVolume {
            source,
            description,
            folder: self.folder,
        })
    }
}

fn remove_with_folders(volumes: &[StoredVolume], say: &dyn Fn(&str)) -> io::Result<()> {
    remove_volumes(volumes, say)?;
    volumes
        .iter()
        .try_for_each(|volume| remove_if_present(&volume.folder))
}

fn name_of(folder: &Path) -> &[u8] {
    folder
        .file_name()
        .unwrap_or(OsStr::new(""))
        .as_encoded_bytes()
}

/// Returns the first parts of a name such as `orders@node2`.
pub(super) fn parts_of<const N: usize>(folder: &Path) -> [String; N] {
    let mut parts = name_of(folder).split(|byte| *byte == b'@');
    let mut next = || {
        let part = parts.next().unwrap_or_default();
        percent_decode(part).decode_utf8_lossy().into_owned()
    };

    std::array::from_fn(|_| next())
}
