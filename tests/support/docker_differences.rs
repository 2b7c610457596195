//! Where `cluster` may differ from the model of Docker. Each difference is in `src/manual/compose.md`, or in the
//! help texts or the module comment of `src/cli/docker/compose/mod.rs`.
//!
//! [`Expected`] runs the model, and changes its state before or after a command, with one function for each difference.
#![allow(dead_code, reason = "each test crate uses a part")]

use std::collections::BTreeSet;

use crate::docker_model::engine::{Container, Engine, Storage};
use crate::docker_model::folder::{File, Folder, Mount};
use crate::docker_model::step::{Command, Flag, Verb};
use crate::docker_model::{Name, SERVICES};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    StartCreatesNamedService,
    StartFailsWithOnlyOtherContainers,
    DownStopsAllServices,
    StopReachesOrphans,
    MissingImageIsBuilt,
    ExternalVolumeBeginsEmpty,
    VolumeBeginsWithItsContainer,
    EarlierAnonymousVolumesAreRemovedToo,
    OnlyAnonymousVolumeIsInherited,
    MovedVolumeReplacesContainer,
    NewProcessStopsOthers,
    NewProcessRefusesChangedService,
    CtrlCStopsAllServices,
}

impl Difference {
    pub const ALL: [Difference; 13] = [
        Self::StartCreatesNamedService,
        Self::StartFailsWithOnlyOtherContainers,
        Self::DownStopsAllServices,
        Self::StopReachesOrphans,
        Self::MissingImageIsBuilt,
        Self::ExternalVolumeBeginsEmpty,
        Self::VolumeBeginsWithItsContainer,
        Self::EarlierAnonymousVolumesAreRemovedToo,
        Self::OnlyAnonymousVolumeIsInherited,
        Self::MovedVolumeReplacesContainer,
        Self::NewProcessStopsOthers,
        Self::NewProcessRefusesChangedService,
        Self::CtrlCStopsAllServices,
    ];
}

#[derive(Default)]
pub struct Expected {
    pub engine: Engine,
    /// The differences that have changed a result.
    pub used: BTreeSet<Difference>,
    /// The file that has started the project's process, while that runs.
    process: Option<Name>,
    /// Whether the last command has started the project.
    is_new: bool,
}

impl Expected {
    /// Returns whether the command succeeds.
    pub fn run(&mut self, folder: &Folder, command: &Command) -> bool {
        let succeeds = match command.verb {
            Verb::Up => self.up(folder, command),
            Verb::Start => self.start(folder, command),
            _ => self.engine.run(folder, command).is_ok(),
        };

        let starts = succeeds && matches!(command.verb, Verb::Up | Verb::Start);
        self.is_new = starts && self.process.is_none();
        if self.is_new {
            self.process = Some(folder.file.name);
        }

        if self.stop_reaches_all(folder, command) {
            self.stop(&SERVICES, Difference::StopReachesOrphans);
        }

        if command.verb == Verb::Down {
            self.stop_all(Difference::DownStopsAllServices);
        }
        if command.verb == Verb::Down && command.has(Flag::Volumes) {
            self.remove_earlier_anonymous_volumes(folder, command);
        }
        succeeds
    }

    /// Like `run`, for a command after which all services must start again from the present file.
    pub fn run_in_new_process(&mut self, folder: &Folder, command: &Command) -> bool {
        let before = self.engine.clone();
        if !self.run(folder, command) {
            return false;
        }

        let active = active_services(folder, command);
        let running = self
            .engine
            .containers
            .iter()
            .filter(|(_, container)| container.running);
        let (restarted, others): (Vec<Name>, Vec<Name>) = running
            .map(|(name, _)| *name)
            .partition(|name| active.contains(name));

        let has_run = |name: Name| before.containers.get(name).is_some_and(|old| old.running);
        if restarted
            .iter()
            .any(|name| has_run(name) && self.has_changed(&folder.file, name))
        {
            self.engine.containers = before.containers;
            self.engine.volumes = before.volumes;
            self.used
                .insert(Difference::NewProcessRefusesChangedService);
            return false;
        }

        self.process = Some(folder.file.name);
        self.stop(&others, Difference::NewProcessStopsOthers);
        true
    }

    pub fn has_process(&self) -> bool {
        self.process.is_some()
    }

    /// In a running project, `start` succeeds even if it finds no container.
    pub fn start_in_process(&mut self, folder: &Folder, command: &Command) {
        self.create_named_services(folder, command);

        // With no container at all, Docker fails, and a running project only says so. Neither changes anything.
        self.engine.run(folder, command).ok();
    }

    pub fn stop_reaches_all(&self, folder: &Folder, command: &Command) -> bool {
        command.verb == Verb::Stop
            && command.services.is_empty()
            && self.process == Some(folder.file.name)
    }

    pub fn ctrl_c_ends_project(&self, up: &Command) -> bool {
        self.is_new || up.services.is_empty()
    }

    pub fn ctrl_c(&mut self, folder: &Folder, up: &Command) {
        self.engine.ctrl_c(folder, up);

        if self.ctrl_c_ends_project(up) {
            self.stop_all(Difference::CtrlCStopsAllServices);
        }
    }

    fn up(&mut self, folder: &Folder, command: &Command) -> bool {
        let old_volumes = self.engine.volumes.clone();
        self.build_missing_images(folder, command);
        self.create_external_volumes(folder, command);
        self.outdate_for_moved_volumes(folder, command);

        let succeeds = self.engine.run(folder, command).is_ok();

        self.inherit_only_anonymous_volumes();
        self.remove_unused_new_volumes(&old_volumes);
        succeeds
    }

    fn start(&mut self, folder: &Folder, command: &Command) -> bool {
        if self.has_only_other_containers(folder, command) {
            self.used
                .insert(Difference::StartFailsWithOnlyOtherContainers);
            self.engine.commands += 1;
            return false;
        }

        self.create_named_services(folder, command);
        self.engine.run(folder, command).is_ok()
    }

    fn has_only_other_containers(&self, folder: &Folder, command: &Command) -> bool {
        let containers = &self.engine.containers;
        let mut services = with_dependencies(folder, command);
        services.retain(|name| containers.contains_key(name));

        services.is_empty() && command.services.is_empty() && !containers.is_empty()
    }

    fn has_changed(&self, file: &File, name: Name) -> bool {
        let container = &self.engine.containers[name];
        container.configuration != file.services[name].configuration
            || has_other_volume(file, container)
    }

    fn create_named_services(&mut self, folder: &Folder, start: &Command) {
        let mut services = start.services.clone();
        services.retain(|name| !self.engine.containers.contains_key(name));
        if services.is_empty() {
            return;
        }

        let up = Command {
            verb: Verb::Up,
            flags: vec![Flag::Detach, Flag::NoDeps],
            services,
        };
        self.up(folder, &up);
        self.used.insert(Difference::StartCreatesNamedService);

        // The user has typed only one command.
        self.engine.commands -= 1;
    }

    fn stop_all(&mut self, difference: Difference) {
        self.stop(&SERVICES, difference);
        self.process = None;
    }

    fn stop(&mut self, services: &[Name], difference: Difference) {
        for (name, container) in &mut self.engine.containers {
            if container.running && services.contains(name) {
                container.running = false;
                self.used.insert(difference);
            }
        }
    }

    fn build_missing_images(&mut self, folder: &Folder, up: &Command) {
        let services = started_by(folder, up);

        for builder in self.engine.images_to_pull(&folder.file, &services) {
            self.engine.images.insert(builder, folder.code[builder]);
            self.used.insert(Difference::MissingImageIsBuilt);
        }
    }

    fn create_external_volumes(&mut self, folder: &Folder, up: &Command) {
        let file = &folder.file;

        for key in file.keys_used_by(&with_dependencies(folder, up)) {
            let volume = Storage::Named(file.full_name(key));
            if file.is_external(key) && self.engine.volumes.insert(volume) {
                self.used.insert(Difference::ExternalVolumeBeginsEmpty);
            }
        }
    }

    /// Docker overlooks the new name of a volume if the container has that volume at another path.
    fn outdate_for_moved_volumes(&mut self, folder: &Folder, up: &Command) {
        let file = &folder.file;

        for name in started_by(folder, up) {
            let Some(container) = self.engine.containers.get_mut(name) else {
                continue;
            };

            let wanted = &file.services[name].configuration;
            let has_volume = |key| container.uses(&Storage::Named(file.full_name(key)));
            let looks_current =
                container.configuration == *wanted && wanted.volume_keys().all(has_volume);

            if looks_current && has_other_volume(file, container) {
                container.configuration.mounts.clear();
                self.used.insert(Difference::MovedVolumeReplacesContainer);
            }
        }
    }

    fn inherit_only_anonymous_volumes(&mut self) {
        for (&service, container) in &mut self.engine.containers {
            for (&target, storage) in &mut container.storage {
                let has_source = container.configuration.mounts[target] != Mount::Anonymous;
                if has_source || matches!(storage, Storage::Anonymous { .. }) {
                    continue;
                }

                *storage = Storage::Anonymous {
                    service,
                    target,
                    created: container.created,
                };
                self.engine.volumes.insert(storage.clone());
                self.used.insert(Difference::OnlyAnonymousVolumeIsInherited);
            }
        }
    }

    fn remove_unused_new_volumes(&mut self, old: &BTreeSet<Storage>) {
        let is_new = |volume: &Storage| !old.contains(volume);
        self.remove_unused(is_new, Difference::VolumeBeginsWithItsContainer);
    }

    /// Docker leaves them to `docker volume prune`, which we lack.
    fn remove_earlier_anonymous_volumes(&mut self, folder: &Folder, command: &Command) {
        let services = folder.selected(&command.services);

        let is_theirs = |volume: &Storage| matches!(volume, Storage::Anonymous { service, .. } if services.contains(service));
        self.remove_unused(is_theirs, Difference::EarlierAnonymousVolumesAreRemovedToo);
    }

    fn remove_unused(&mut self, is_chosen: impl Fn(&Storage) -> bool, difference: Difference) {
        let volumes = self.engine.volumes.iter();
        let unused = volumes.filter(|volume| is_chosen(volume) && !self.engine.is_used(volume));

        for volume in Vec::from_iter(unused.cloned()) {
            self.engine.volumes.remove(&volume);
            self.used.insert(difference);
        }
    }
}

/// A command also turns on the services that it names.
pub fn active_services(folder: &Folder, command: &Command) -> Vec<Name> {
    [folder.selected(&[]), with_dependencies(folder, command)].concat()
}

fn with_dependencies(folder: &Folder, command: &Command) -> Vec<Name> {
    let selected = folder.selected(&command.services);
    folder.file.with_dependencies(&selected)
}

pub fn started_by(folder: &Folder, command: &Command) -> Vec<Name> {
    if command.has(Flag::NoDeps) {
        return folder.selected(&command.services);
    }
    with_dependencies(folder, command)
}

/// Whether a key that the container mounts now stands for another full name.
fn has_other_volume(file: &File, container: &Container) -> bool {
    let mut mounts = container.configuration.mounts.iter();

    mounts.any(|(target, mount)| match mount {
        Mount::Named(key) => container.storage[target] != Storage::Named(file.full_name(key)),
        _ => false,
    })
}
