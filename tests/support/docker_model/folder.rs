//! The folder of a project: two Compose files, and the code of each service.

use std::collections::{BTreeMap, BTreeSet};

use super::step::{Edit, Step};
use super::{BUILDER, FILES, Name, PROJECT, SERVICES, TARGETS, VOLUME_KEYS};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mount {
    Anonymous,
    /// A key of the file's `volumes`.
    Named(Name),
    /// A folder of the user.
    Bind(Name),
}

/// What `ServiceHash` covers. It leaves out `build`, `depends_on` and `profiles`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    pub variable: usize,
    /// The service has no `build`, and names the image of [`BUILDER`].
    pub shares_image: bool,
    /// By the path in the container.
    pub mounts: BTreeMap<Name, Mount>,
}

impl Configuration {
    pub fn volume_keys(&self) -> impl Iterator<Item = Name> {
        self.mounts.values().filter_map(|mount| match mount {
            Mount::Named(key) => Some(*key),
            _ => None,
        })
    }
}

#[derive(Clone, Debug, Default)]
pub struct Service {
    pub configuration: Configuration,
    pub depends_on: Option<Name>,
    pub has_profile: bool,
}

/// An entry of the file's `volumes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declaration {
    Plain,
    Renamed(Name),
    External(Name),
}

#[derive(Clone, Debug)]
pub struct File {
    pub name: Name,
    pub services: BTreeMap<Name, Service>,
    pub volumes: BTreeMap<Name, Declaration>,
}

impl File {
    /// Each service begins with a mount of each kind.
    fn new(name: Name, services: [Name; 2]) -> Self {
        let services = services.into_iter().zip(VOLUME_KEYS).map(|(name, key)| {
            let mounts = [Mount::Named(key), Mount::Bind("papers"), Mount::Anonymous];
            let mut service = Service::default();
            service.configuration.mounts = TARGETS.into_iter().zip(mounts).collect();

            (name, service)
        });

        Self {
            name,
            services: services.collect(),
            volumes: VOLUME_KEYS.map(|key| (key, Declaration::Plain)).into(),
        }
    }

    /// The service that builds the image of this one.
    pub fn builder_of(&self, name: Name) -> Name {
        if self.services[name].configuration.shares_image {
            BUILDER
        } else {
            name
        }
    }

    pub fn full_name(&self, key: Name) -> String {
        match self.volumes[key] {
            Declaration::Plain => format!("{PROJECT}_{key}"),
            Declaration::Renamed(name) | Declaration::External(name) => name.to_owned(),
        }
    }

    pub fn is_external(&self, key: Name) -> bool {
        matches!(self.volumes[key], Declaration::External(_))
    }

    /// Compose forgets each volume that no selected service mounts (`WithoutUnnecessaryResources`).
    pub fn keys_used_by(&self, services: &[Name]) -> BTreeSet<Name> {
        let keys_of = |name| self.services[name].configuration.volume_keys();
        services.iter().flat_map(keys_of).collect()
    }

    pub fn with_dependencies(&self, services: &[Name]) -> Vec<Name> {
        let mut found = Vec::new();
        let mut waiting = services.to_vec();

        while let Some(name) = waiting.pop() {
            if !found.contains(&name) {
                found.push(name);
                waiting.extend(self.services[name].depends_on);
            }
        }

        found
    }

    /// Returns nothing if the edit names a missing service, or leaves a file that Compose may refuse.
    fn edited(mut self, edit: Edit) -> Option<Self> {
        let services = &mut self.services;

        match edit {
            Edit::Variable(name, value) => services.get_mut(name)?.configuration.variable = value,
            Edit::DependsOn(name, other) => services.get_mut(name)?.depends_on = other,
            Edit::ToggleProfile(name) => services.get_mut(name)?.has_profile ^= true,
            Edit::ToggleSharedImage(BUILDER) => return None,
            Edit::ToggleSharedImage(name) => {
                services.get_mut(name)?.configuration.shares_image ^= true;
            }
            Edit::Mount(name, target, mount) => {
                let service = services.get_mut(name)?;
                service.configuration.mounts.insert(target, mount);
            }
            Edit::Unmount(name, target) => {
                let service = services.get_mut(name)?;
                service.configuration.mounts.remove(target)?;
            }
            Edit::AddService(name) => {
                services.entry(name).or_default();
            }
            Edit::RemoveService(name) => {
                services.remove(name)?;
            }
            Edit::Declare(key, declaration) => {
                self.volumes.insert(key, declaration);
            }
            Edit::Undeclare(key) => {
                self.volumes.remove(key)?;
            }
        }

        self.is_valid().then_some(self)
    }

    fn is_valid(&self) -> bool {
        let services = || self.services.values();
        let mut keys = services().flat_map(|service| service.configuration.volume_keys());

        keys.all(|key| self.volumes.contains_key(key))
            && services().any(|service| !service.has_profile)
            && services().all(|service| self.has_dependency_of(service))
            && services().all(|service| self.has_builder_of(service))
            && !self.services.keys().any(|name| self.needs_itself(name))
    }

    fn has_dependency_of(&self, service: &Service) -> bool {
        let Some(name) = service.depends_on else {
            return true;
        };

        let dependency = self.services.get(name);
        dependency.is_some_and(|dependency| service.has_profile || !dependency.has_profile)
    }

    fn has_builder_of(&self, service: &Service) -> bool {
        let builder = self.services.get(BUILDER);
        !service.configuration.shares_image || builder.is_some_and(|builder| !builder.has_profile)
    }

    fn needs_itself(&self, name: Name) -> bool {
        let direct = self.services[name].depends_on;
        self.with_dependencies(direct.as_slice()).contains(&name)
    }
}

#[derive(Clone, Debug)]
pub struct Folder {
    /// The file that commands get with `-f`.
    pub file: File,
    other_file: File,
    /// The version of each service's code.
    pub code: BTreeMap<Name, usize>,
    /// Whether the shell has `COMPOSE_PROFILES`.
    pub profile_is_on: bool,
}

impl Default for Folder {
    fn default() -> Self {
        Self {
            file: File::new(FILES[0], ["b", "c"]),
            other_file: File::new(FILES[1], ["b", "d"]),
            code: SERVICES.map(|name| (name, 0)).into(),
            profile_is_on: false,
        }
    }
}

impl Folder {
    /// Makes the change of a step. Returns false, and changes nothing, if the step does not fit the file.
    pub fn take(&mut self, step: &Step) -> bool {
        match step {
            Step::Edit(edit) => match self.file.clone().edited(*edit) {
                Some(file) => self.file = file,
                None => return false,
            },
            Step::EditCode(name) => *self.code.entry(name).or_default() += 1,
            Step::Touch => {}
            Step::SwitchFile => std::mem::swap(&mut self.file, &mut self.other_file),
            Step::SwitchProfile => self.profile_is_on ^= true,
            Step::Run(command) => {
                let exists = |name| self.file.services.contains_key(name);
                return command.services.iter().all(exists);
            }
        }

        true
    }

    /// The named services, whatever their profiles. Without names, all whose profile is not off.
    pub fn selected(&self, named: &[Name]) -> Vec<Name> {
        if !named.is_empty() {
            return named.to_vec();
        }

        let services = self.file.services.iter();
        let enabled = services.filter(|(_, service)| self.profile_is_on || !service.has_profile);
        enabled.map(|(name, _)| *name).collect()
    }
}
