//! A mark is an empty file with a name of its own. Services write marks, and the model says which must still exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::docker_model::Name;
use crate::docker_model::engine::{Container, Engine, Storage};
use crate::students::volume_project::{Network, Project};

/// No mount covers this folder.
const OWN_FOLDER: Name = "/app/own";

#[derive(Debug, PartialEq)]
enum Place {
    Container { service: Name, created: usize },
    Mount(Storage),
}

impl Place {
    fn all_of(service: Name, container: &Container) -> Vec<(Name, Place)> {
        let created = container.created;
        let mut places = vec![(OWN_FOLDER, Place::Container { service, created })];

        for (target, storage) in &container.storage {
            places.push((target, Place::Mount(storage.clone())));
        }
        places
    }

    fn exists_in(&self, engine: &Engine) -> bool {
        match self {
            Place::Container { service, created } => {
                let container = engine.containers.get(service);
                container.is_some_and(|container| container.created == *created)
            }
            Place::Mount(Storage::Bind(_)) => true,
            Place::Mount(volume) => engine.volumes.contains(volume),
        }
    }
}

#[derive(Debug)]
struct Mark {
    name: String,
    place: Place,
    writer: Name,
    target: Name,
}

#[derive(Default)]
pub struct Marks {
    kept: Vec<Mark>,
    pub written: usize,
}

impl Marks {
    pub fn write(&mut self, project: &Project, writer: Name, container: &Container) {
        for (target, place) in Place::all_of(writer, container) {
            self.written += 1;
            let name = format!("mark-{}", self.written);

            project.put(writer, &format!("{target}/{name}"), "");
            self.kept.push(Mark {
                name,
                place,
                writer,
                target,
            });
        }
    }

    pub fn forget_removed(&mut self, engine: &Engine) {
        self.kept.retain(|mark| mark.place.exists_in(engine));
    }

    /// This also reaches stopped containers, and volumes that no service mounts.
    pub fn check_disk(&self, project: &Project) {
        let mut names = BTreeSet::new();
        add_names(&project.path(""), &mut names);

        for mark in &self.kept {
            assert!(names.contains(&mark.name), "gone from the disk: {mark:?}");
        }
    }

    /// The service must see the marks of each of its places, and no others.
    pub fn check_service(&self, project: &Project, service: Name, container: &Container) {
        for (target, place) in Place::all_of(service, container) {
            let listing = project.get(service, target);
            let names = listing.split(' ').filter_map(|file| file.strip_suffix('='));
            let mut seen = BTreeSet::from_iter(names);

            for mark in self.kept.iter().filter(|mark| mark.place == place) {
                let is_seen = seen.remove(mark.name.as_str());
                let is_other_mount = (mark.writer, mark.target) != (service, target);
                let may_be_in_other_copy = project.network == Network::Shared && is_other_mount;
                assert!(
                    is_seen || may_be_in_other_copy,
                    "{target} of {service} lacks {mark:?}"
                );
            }

            assert!(
                seen.is_empty(),
                "{target} of {service} is {place:?}, but has {seen:?}"
            );
        }
    }
}

/// A running project may remove a folder meanwhile.
fn add_names(folder: &Path, names: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            add_names(&entry.path(), names);
        }
        names.insert(entry.file_name().to_string_lossy().into_owned());
    }
}
