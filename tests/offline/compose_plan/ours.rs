//! Gives the model's files and commands to our plan, and carries the plan out in memory.
//!
//! This stands in for the code around the plan, which `tests/programs/students/sequences` runs for real.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::docker_differences::active_services;
use crate::docker_model::Name;
use crate::docker_model::folder::{Folder, Mount};
use crate::docker_model::step::{Command, Flag, Verb};
use cluster::internals::external::compose::plan::{
    self, Action, Digest, Names, Plan, Records, Refusal,
};

#[derive(Default)]
pub struct Ours {
    commands: usize,
    /// By the service that builds them.
    images: BTreeMap<Name, Digest>,
    pub records: Records,
    /// The number of the command that made the last container of each service.
    pub created: BTreeMap<String, usize>,
    pub volumes: Names,
}

impl Ours {
    /// The real cause lies outside the plan, so this takes every fourth command.
    pub fn needs_new_process(&self, command: &Command) -> bool {
        command.verb == Verb::Up && self.commands.is_multiple_of(4)
    }

    pub fn run(&mut self, folder: &Folder, command: &Command) -> Result<Plan, Refusal> {
        let needs_new_process = self.needs_new_process(command);
        self.commands += 1;

        match command.verb {
            Verb::Build => self.build(folder, command)?,
            Verb::Up if command.has(Flag::Build) => self.build(folder, command)?,
            Verb::Stop => self.stop(&folder.selected(&command.services)),
            _ => {}
        }
        let Some(translated) = translate(command) else {
            return Ok(Plan::default());
        };

        let file = self.file(folder, command);
        let mut plan = plan::plan(&file, &self.records, &translated)?;
        self.keep_first_images(folder, &file, &plan);
        if needs_new_process {
            plan = plan.with_new_process(&file, &self.records)?;
        }

        self.carry_out(&file, &plan);
        Ok(plan)
    }

    pub fn stop(&mut self, services: &[Name]) {
        for (name, record) in &mut self.records {
            record.is_running &= !services.contains(&name.as_str());
        }
    }

    fn build(&mut self, folder: &Folder, command: &Command) -> Result<(), Refusal> {
        let no_deps = command.verb == Verb::Build || command.has(Flag::NoDeps);
        let file = self.file(folder, command);

        let selected = file.select(&names(&command.services), no_deps)?;

        for &name in folder.file.services.keys() {
            if selected.contains(name) && folder.file.builder_of(name) == name {
                self.images.insert(name, folder.code[name] as Digest);
            }
        }
        Ok(())
    }

    fn keep_first_images(&mut self, folder: &Folder, file: &plan::File, plan: &Plan) {
        let created = plan.services(&[Action::Create, Action::Replace]);

        for &name in folder.file.services.keys() {
            if created.contains(name) {
                let image = file.services[name].image;
                self.images.insert(folder.file.builder_of(name), image);
            }
        }
    }

    fn carry_out(&mut self, file: &plan::File, plan: &Plan) {
        self.records = plan.records_after(file, &self.records);

        for name in plan.services(&[Action::Create, Action::Replace]) {
            let record = &self.records[&name];
            self.volumes.extend(record.volumes.clone());
            self.created.insert(name, self.commands);
        }
        for volume in &plan.removed_volumes {
            self.volumes.remove(volume);
        }
    }

    fn file(&self, folder: &Folder, command: &Command) -> plan::File {
        let active = active_services(folder, command);

        let mut file = plan::File::default();
        for &name in folder.file.services.keys() {
            if active.contains(&name) {
                let service = self.service(folder, name);
                file.services.insert(name.to_owned(), service);
            } else {
                file.inactive.insert(name.to_owned());
            }
        }

        for key in folder.file.keys_used_by(&active) {
            if !folder.file.is_external(key) {
                file.volumes.insert(folder.file.full_name(key));
            }
        }
        file
    }

    fn service(&self, folder: &Folder, name: Name) -> plan::Service {
        let service = &folder.file.services[name];
        let keys = service.configuration.volume_keys();
        let volumes = Vec::from_iter(keys.map(|key| folder.file.full_name(key)));

        let mut hasher = DefaultHasher::new();
        (&service.configuration, &volumes).hash(&mut hasher);

        // A bound folder counts as code, so that restarts occur. They must not change a container's identity.
        let mut mounts = service.configuration.mounts.values();
        let has_bind = mounts.any(|mount| matches!(mount, Mount::Bind(_)));
        let mounted_code = if has_bind { folder.code[name] } else { 0 };

        let builder = folder.file.builder_of(name);
        let first_image = folder.code[builder] as Digest;
        plan::Service {
            image: self.images.get(builder).copied().unwrap_or(first_image),
            configuration: hasher.finish(),
            mounted_code: mounted_code as Digest,
            volumes: Names::from_iter(volumes),
            dependencies: names(service.depends_on.as_slice()),
        }
    }
}

fn translate(command: &Command) -> Option<plan::Command> {
    let services = names(&command.services);
    let no_deps = command.has(Flag::NoDeps);
    let remove_orphans = command.has(Flag::RemoveOrphans);

    Some(match command.verb {
        Verb::Build | Verb::Stop => return None,
        Verb::Up => plan::Command::Up(plan::Up {
            services,
            no_deps,
            build: command.has(Flag::Build),
            force_recreate: command.has(Flag::ForceRecreate),
            remove_orphans,
        }),
        Verb::Start => plan::Command::Start { services, no_deps },
        Verb::Rm => plan::Command::Rm {
            services,
            stop: command.has(Flag::Stop),
            volumes: command.has(Flag::Volumes),
        },
        Verb::Down => plan::Command::Down {
            volumes: command.has(Flag::Volumes),
            remove_orphans,
        },
    })
}

fn names(services: &[Name]) -> Names {
    services.iter().map(|&name| name.to_owned()).collect()
}
