//! The images, containers and volumes that Docker has, and what each command does to them.

use std::collections::{BTreeMap, BTreeSet};

use super::folder::{Configuration, File, Folder, Mount};
use super::step::{Command, Flag, Verb};
use super::{Name, OUTSIDE_VOLUME};

/// What a container shows at a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Storage {
    /// A volume that Docker made for this mount of a container.
    Anonymous {
        service: Name,
        target: Name,
        created: usize,
    },
    /// A volume with this full name.
    Named(String),
    Bind(Name),
}

#[derive(Clone, Debug)]
pub struct Container {
    /// The number of the command that created it. With the service, this is its identity.
    pub created: usize,
    pub running: bool,
    /// The version of the code in its image.
    pub image: usize,
    pub configuration: Configuration,
    /// By the path in the container.
    pub storage: BTreeMap<Name, Storage>,
}

impl Container {
    pub fn uses(&self, storage: &Storage) -> bool {
        self.storage.values().any(|used| used == storage)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    MissingExternalVolume,
    MissingImage,
    NoContainer,
}

#[derive(Clone, Debug)]
pub struct Engine {
    /// How many commands have run.
    pub commands: usize,
    /// The version of the code in each image, by the service that builds it.
    pub images: BTreeMap<Name, usize>,
    pub containers: BTreeMap<Name, Container>,
    pub volumes: BTreeSet<Storage>,
}

impl Default for Engine {
    fn default() -> Self {
        Self {
            commands: 0,
            images: BTreeMap::new(),
            containers: BTreeMap::new(),
            volumes: [Storage::Named(OUTSIDE_VOLUME.to_owned())].into(),
        }
    }
}

impl Engine {
    pub fn run(&mut self, folder: &Folder, command: &Command) -> Result<(), Refusal> {
        self.commands += 1;
        let selected = folder.selected(&command.services);

        match command.verb {
            Verb::Build => self.build(folder, &selected),
            Verb::Up => self.up(folder, command, &selected)?,
            Verb::Stop => self.set_running(&selected, false),
            Verb::Start => self.start(&folder.file.with_dependencies(&selected))?,
            Verb::Rm => self.rm(command, &selected),
            Verb::Down => self.down(&folder.file, command, &selected),
        }

        Ok(())
    }

    /// Ctrl-C is a `stop` with the names that `up` got, so their dependencies run on (`stopApplication`).
    pub fn ctrl_c(&mut self, folder: &Folder, up: &Command) {
        self.set_running(&folder.selected(&up.services), false);
    }

    fn build(&mut self, folder: &Folder, services: &[Name]) {
        for name in services {
            if folder.file.builder_of(name) == *name {
                self.images.insert(name, folder.code[name]);
            }
        }
    }

    fn up(&mut self, folder: &Folder, command: &Command, selected: &[Name]) -> Result<(), Refusal> {
        let file = &folder.file;
        let loaded = file.with_dependencies(selected);
        let services = if command.has(Flag::NoDeps) {
            selected
        } else {
            &loaded
        };

        // Compose pulls an image that none of these services builds, and no registry has it (`pullRequiredImages`).
        if !self.images_to_pull(file, services).is_empty() {
            return Err(Refusal::MissingImage);
        }

        let mut to_build = services.to_vec();
        to_build.retain(|name| command.has(Flag::Build) || !self.images.contains_key(name));
        self.build(folder, &to_build);

        // Compose chooses the volumes before it looks at `--no-deps`.
        self.create_volumes(file, &loaded)?;

        // `--force-recreate` does not reach a dependency (`dependenciesRecreateStrategy`).
        for name in services {
            let is_forced = command.has(Flag::ForceRecreate) && selected.contains(name);
            if is_forced || !self.is_current(file, name) {
                self.create_container(file, name);
            }
        }

        if command.has(Flag::RemoveOrphans) {
            self.remove_orphans(file);
        }

        self.start(services)
    }

    pub fn images_to_pull(&self, file: &File, services: &[Name]) -> Vec<Name> {
        let mut builders = Vec::from_iter(services.iter().map(|name| file.builder_of(name)));
        builders
            .retain(|builder| !services.contains(builder) && !self.images.contains_key(builder));
        builders
    }

    fn create_volumes(&mut self, file: &File, services: &[Name]) -> Result<(), Refusal> {
        let mut needed = Vec::new();

        for key in file.keys_used_by(services) {
            let volume = Storage::Named(file.full_name(key));
            if file.is_external(key) && !self.volumes.contains(&volume) {
                return Err(Refusal::MissingExternalVolume);
            }

            needed.push(volume);
        }

        self.volumes.extend(needed);
        Ok(())
    }

    /// The opposite of `mustRecreate`. A named volume may be at any path (`hasVolumeMismatch`).
    fn is_current(&self, file: &File, name: Name) -> bool {
        let Some(container) = self.containers.get(name) else {
            return false;
        };

        let wanted = &file.services[name].configuration;
        let has_volume = |key| container.uses(&Storage::Named(file.full_name(key)));

        container.configuration == *wanted
            && container.image == self.images[file.builder_of(name)]
            && wanted.volume_keys().all(has_volume)
    }

    /// This replaces an old container, and removes none of its volumes.
    fn create_container(&mut self, file: &File, name: Name) {
        let configuration = file.services[name].configuration.clone();
        let mut storage = BTreeMap::new();

        for (&target, &mount) in &configuration.mounts {
            let source = match mount {
                Mount::Named(key) => Storage::Named(file.full_name(key)),
                Mount::Bind(folder) => Storage::Bind(folder),
                Mount::Anonymous => self.inherit_or_create(name, target),
            };
            storage.insert(target, source);
        }

        let container = Container {
            created: self.commands,
            running: false,
            image: self.images[file.builder_of(name)],
            configuration,
            storage,
        };
        self.containers.insert(name, container);
    }

    /// A mount without a source gets what the old container had there, of any kind (`buildContainerMountOptions`).
    fn inherit_or_create(&mut self, service: Name, target: Name) -> Storage {
        let old = self.containers.get(service);
        if let Some(inherited) = old.and_then(|old| old.storage.get(target)) {
            return inherited.clone();
        }

        let volume = Storage::Anonymous {
            service,
            target,
            created: self.commands,
        };
        self.volumes.insert(volume.clone());
        volume
    }

    /// A service without a container is an error only if the whole project has none (`startService`).
    fn start(&mut self, services: &[Name]) -> Result<(), Refusal> {
        if self.containers.is_empty() {
            return Err(Refusal::NoContainer);
        }

        self.set_running(services, true);
        Ok(())
    }

    fn set_running(&mut self, services: &[Name], running: bool) {
        for name in services {
            if let Some(container) = self.containers.get_mut(name) {
                container.running = running;
            }
        }
    }

    fn rm(&mut self, command: &Command, services: &[Name]) {
        if command.has(Flag::Stop) {
            self.set_running(services, false);
        }

        for name in services {
            let container = self.containers.get(name);
            if container.is_some_and(|container| !container.running) {
                self.remove_container(name, command);
            }
        }
    }

    fn down(&mut self, file: &File, command: &Command, services: &[Name]) {
        for name in services {
            self.remove_container(name, command);
        }

        if command.has(Flag::RemoveOrphans) {
            self.remove_orphans(file);
        }

        if command.has(Flag::Volumes) {
            self.remove_named_volumes(file, services);
        }
    }

    fn remove_container(&mut self, name: Name, command: &Command) {
        let Some(container) = self.containers.remove(name) else {
            return;
        };

        for storage in container.storage.values() {
            if command.has(Flag::Volumes) && matches!(storage, Storage::Anonymous { .. }) {
                self.volumes.remove(storage);
            }
        }
    }

    /// A service whose profile is off is no orphan (`isOrphaned`). The volumes of an orphan stay, even with `-v`.
    fn remove_orphans(&mut self, file: &File) {
        self.containers
            .retain(|name, _| file.services.contains_key(name));
    }

    /// A stopped container protects its volumes too.
    fn remove_named_volumes(&mut self, file: &File, services: &[Name]) {
        for key in file.keys_used_by(services) {
            let volume = Storage::Named(file.full_name(key));
            if !file.is_external(key) && !self.is_used(&volume) {
                self.volumes.remove(&volume);
            }
        }
    }

    pub fn is_used(&self, storage: &Storage) -> bool {
        let mut containers = self.containers.values();
        containers.any(|container| container.uses(storage))
    }
}
