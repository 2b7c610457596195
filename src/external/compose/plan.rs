//! Decides what a command does to the containers and the volumes of a project.
//!
//! ```text
//! File + Records + Command ── plan ──▶ Plan ── records_after ──▶ Records
//! ```
//!
//! As in Compose, only `up` replaces a container, and only if its configuration or its image has changed. `stop` and
//! Ctrl-C need no plan, because they change nothing but [`Record::is_running`].
//!
//! This module reads no file and imports only `std`, so a test can compare it with a model of Docker.

use std::collections::{BTreeMap, BTreeSet};

/// A hash. The values behind it may be secrets, so no record has them.
pub type Digest = u64;
pub type Names = BTreeSet<String>;
/// The containers that exist, by the names of their services.
pub type Records = BTreeMap<String, Record>;

/// What the Compose file asks for.
#[derive(Debug, Clone, Default)]
pub struct File {
    /// Those whose profiles are on, by their names.
    pub services: BTreeMap<String, Service>,
    /// The other services of the file. They are no orphans.
    pub inactive: Names,
    /// The full names of the volumes that `down -v` may remove.
    pub volumes: Names,
}

#[derive(Debug, Clone, Default)]
pub struct Service {
    /// The result of its last build, which may be that of this command.
    pub image: Digest,
    /// Covers its mounts too, but neither `depends_on` nor `profiles`.
    pub configuration: Digest,
    /// Covers the user's files in its bind mounts.
    pub mounted_code: Digest,
    /// By their full names, such as `shop_data`.
    pub volumes: Names,
    pub dependencies: Names,
}

/// From what a container was made. See [`Service`] for the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    pub image: Digest,
    /// Absent if an earlier version has made the container. It then fits any configuration.
    pub configuration: Option<Digest>,
    pub mounted_code: Digest,
    pub volumes: Names,
    pub is_running: bool,
}

/// An empty set of `services` stands for all. The booleans are the flags of Compose.
#[derive(Debug, Clone)]
pub enum Command {
    Up(Up),
    Start {
        services: Names,
        no_deps: bool,
    },
    Rm {
        services: Names,
        stop: bool,
        volumes: bool,
    },
    Down {
        volumes: bool,
        remove_orphans: bool,
    },
}

#[derive(Debug, Clone, Default)]
pub struct Up {
    pub services: Names,
    pub no_deps: bool,
    pub build: bool,
    pub force_recreate: bool,
    pub remove_orphans: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Leave,
    /// Starts the container that exists.
    Start,
    /// Like `Start`, but with the present mounted code. A container that runs stops first.
    Restart,
    /// Makes the first container, and starts it.
    Create,
    /// Starts a new container, which gets the anonymous volumes of the old one.
    Replace,
    /// Stops the container, and keeps it.
    Stop,
    /// Removes the container. Its anonymous volumes stay on the disk, but no later container gets them.
    Remove,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// For each service that the command concerns. All others stay as they are.
    pub actions: BTreeMap<String, Action>,
    pub removed_volumes: Names,
    /// The services that lose the anonymous volumes of their present containers.
    pub removed_anonymous_volumes: Names,
    /// The services that lose those of their earlier containers.
    pub removed_dangling_volumes: Names,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    NoSuchService(String),
    NoContainers,
    /// These containers would have to start with a configuration that the file no longer has.
    Changed(Names),
}

pub fn plan(file: &File, records: &Records, command: &Command) -> Result<Plan, Refusal> {
    match command {
        Command::Up(up) => plan_up(file, records, up),
        Command::Start { services, no_deps } => plan_start(file, records, services, *no_deps),
        Command::Rm {
            services,
            stop,
            volumes,
        } => plan_rm(file, records, services, *stop, *volumes),
        Command::Down {
            volumes,
            remove_orphans,
        } => Ok(plan_down(file, records, *volumes, *remove_orphans)),
    }
}

fn plan_up(file: &File, records: &Records, up: &Up) -> Result<Plan, Refusal> {
    let mut plan = Plan::default();

    for name in file.select(&up.services, up.no_deps)? {
        let action = match records.get(&name) {
            Some(record) => up.action(&name, &file.services[&name], record),
            None => Action::Create,
        };
        plan.actions.insert(name, action);
    }

    if up.remove_orphans {
        for name in records.keys().filter(|name| file.is_orphan(name)) {
            plan.actions.insert(name.clone(), Action::Remove);
        }
    }
    Ok(plan)
}

impl Up {
    fn action(&self, name: &str, service: &Service, record: &Record) -> Action {
        // `--force-recreate` does not reach the dependencies.
        let is_named = self.services.is_empty() || self.services.contains(name);
        let has_changed = !record.fits(service) || record.image != service.image;
        if has_changed || (self.force_recreate && is_named) {
            return Action::Replace;
        }

        let has_new_code = record.mounted_code != service.mounted_code;
        if has_new_code && (self.build || !record.is_running) {
            Action::Restart
        } else if record.is_running {
            Action::Leave
        } else {
            Action::Start
        }
    }
}

fn plan_start(
    file: &File,
    records: &Records,
    named: &Names,
    no_deps: bool,
) -> Result<Plan, Refusal> {
    let mut plan = Plan::default();

    for name in file.select(named, no_deps)? {
        let action = match records.get(&name) {
            Some(record) if record.is_running => Action::Leave,
            Some(_) => Action::Start,
            None if named.contains(&name) => Action::Create,
            None => continue,
        };
        plan.actions.insert(name, action);
    }

    if plan.actions.is_empty() {
        return Err(Refusal::NoContainers);
    }
    Ok(plan)
}

fn plan_rm(
    file: &File,
    records: &Records,
    named: &Names,
    stop: bool,
    volumes: bool,
) -> Result<Plan, Refusal> {
    let mut plan = Plan::default();

    for name in file.select(named, true)? {
        if records
            .get(&name)
            .is_some_and(|record| stop || !record.is_running)
        {
            plan.actions.insert(name, Action::Remove);
        }
    }

    if volumes {
        plan.removed_anonymous_volumes = plan.services(&[Action::Remove]);
    }
    Ok(plan)
}

fn plan_down(file: &File, records: &Records, volumes: bool, remove_orphans: bool) -> Plan {
    let mut plan = Plan::default();
    if volumes {
        plan.removed_volumes.clone_from(&file.volumes);
        plan.removed_anonymous_volumes = file.services.keys().cloned().collect();
        plan.removed_dangling_volumes = file.services.keys().cloned().collect();
    }

    for (name, record) in records {
        if file.services.contains_key(name) || (remove_orphans && file.is_orphan(name)) {
            plan.actions.insert(name.clone(), Action::Remove);
        } else {
            plan.actions.insert(name.clone(), Action::Stop);
            plan.removed_volumes
                .retain(|volume| !record.volumes.contains(volume));
        }
    }
    plan
}

/// A record has only a hash, so a container that runs would get other settings, although no command has named it.
fn refuse_changed(file: &File, records: &Records, mut starting: Names) -> Result<(), Refusal> {
    starting.retain(|name| !records[name].fits(&file.services[name]));

    if starting.is_empty() {
        return Ok(());
    }
    Err(Refusal::Changed(starting))
}

impl Plan {
    /// Returns the services that get one of these actions.
    pub fn services(&self, actions: &[Action]) -> Names {
        let chosen = self
            .actions
            .iter()
            .filter(|(_, action)| actions.contains(action));
        chosen.map(|(name, _)| name.clone()).collect()
    }

    pub fn started(&self) -> Names {
        self.services(&[
            Action::Start,
            Action::Restart,
            Action::Create,
            Action::Replace,
        ])
    }

    /// Returns this plan for a project whose process must start again. What runs now then starts again too, if the
    /// file has it.
    pub fn with_new_process(&self, file: &File, records: &Records) -> Result<Plan, Refusal> {
        let mut plan = self.clone();

        for (name, _) in records.iter().filter(|(_, record)| record.is_running) {
            let action = plan.actions.entry(name.clone()).or_insert(Action::Leave);
            match action {
                Action::Leave if file.services.contains_key(name) => *action = Action::Restart,
                Action::Leave => *action = Action::Stop,
                _ => {}
            }
        }

        refuse_changed(file, records, plan.services(&[Action::Restart]))?;
        Ok(plan)
    }

    pub fn records_after(&self, file: &File, records: &Records) -> Records {
        let mut after = records.clone();

        for (name, action) in &self.actions {
            let old = after.remove(name).unwrap_or_default();
            let new = || Record {
                is_running: true,
                ..file.services[name].record()
            };

            let record = match action {
                Action::Leave => old,
                // The next `up` must still see the change.
                Action::Start if !old.fits(&file.services[name]) => Record {
                    is_running: true,
                    ..old
                },
                Action::Start | Action::Restart => Record {
                    image: old.image,
                    ..new()
                },
                Action::Create | Action::Replace => new(),
                Action::Stop => Record {
                    is_running: false,
                    ..old
                },
                Action::Remove => continue,
            };
            after.insert(name.clone(), record);
        }
        after
    }
}

impl File {
    pub(crate) fn is_orphan(&self, name: &str) -> bool {
        !self.services.contains_key(name) && !self.inactive.contains(name)
    }

    /// Returns the `named` services with all that they depend on, or else all services.
    pub fn select(&self, named: &Names, no_deps: bool) -> Result<Names, Refusal> {
        if let Some(unknown) = named.iter().find(|name| !self.services.contains_key(*name)) {
            return Err(Refusal::NoSuchService(unknown.clone()));
        }
        if named.is_empty() {
            return Ok(self.services.keys().cloned().collect());
        }

        let mut chosen = Names::new();
        let mut unread = Vec::from_iter(named);
        while let Some(name) = unread.pop() {
            // A dependency may be left out, because only Docker runs its image.
            let Some(service) = self.services.get(name) else {
                continue;
            };
            if chosen.insert(name.clone()) && !no_deps {
                unread.extend(&service.dependencies);
            }
        }
        Ok(chosen)
    }
}

impl Service {
    /// Returns the record of a new container that has not started yet.
    pub fn record(&self) -> Record {
        Record {
            image: self.image,
            configuration: Some(self.configuration),
            mounted_code: self.mounted_code,
            volumes: self.volumes.clone(),
            is_running: false,
        }
    }
}

impl Record {
    pub fn fits(&self, service: &Service) -> bool {
        self.configuration
            .is_none_or(|own| own == service.configuration)
    }
}
