//! Takes a project from its Compose file to the programs that run: it reads the services, gives them their images, and
//! makes a program of each. `cluster compose build` stops after the images.

use std::collections::BTreeMap;
use std::path::Path;

use super::building::{self, Building, MountPoints};
use super::container::Container;
use super::network::{Mounts, Request};
use super::plan::{Digest, File, Names, Service};
use super::service::DeclaredService;
use super::volumes::Volumes;
use super::{
    Compose, Located, Project, check_names, dockerfile, file_in, refusal, selection,
    shell_variables,
};
use crate::hosts::processes::StartError;

const HINT_FOR_COMPOSE: &str =
    "correct that; for what only Docker or Podman can do, see: cluster manual compose";
const HINT_FOR_UP: &str = "correct that; or choose the nodes: cluster up --compose . --services NAMES; or name the program instead of the file: cluster up --exec 'python3 node.py'";

/// Loads the project for one kind of network.
pub(super) fn load_for(
    request: &Request,
    building: Building,
    is_private: bool,
) -> Result<Compose, StartError> {
    let found_in_folder = file_in(&request.path);
    let file = found_in_folder.as_deref().unwrap_or(&request.path);
    let other_files = selection::other_files(file);
    if file.is_dir() {
        return Err(no_file_in(file, other_files));
    }

    let hint = hint_for(request, other_files.as_deref());
    let invalid = |why: anyhow::Error| refusal(&why, &hint);

    let mut project = open_for(request, file, is_private).map_err(invalid)?;
    let services = project.read_services(file).map_err(invalid)?;
    project.check_storage(file, &services).map_err(invalid)?;
    let services = with_images(services, building, &mut project)?;
    let folder = project.directory.clone();
    let mut compose = project.finish(file, &services).map_err(invalid)?;

    if let Some(run) = &request.plain_run {
        let programs = compose.nodes.iter_mut().chain(&mut compose.beside);
        Volumes::new(&folder, run.name.as_str()).protect_containers(programs)?;
    }

    // A user who names a file with several nodes needs no other one.
    let may_want_other = found_in_folder.is_some() || compose.nodes.len() == 1;
    // The note names the flag `--compose`, which `cluster compose` does not have.
    let has_flag = request.plain_run.is_none();
    if may_want_other
        && has_flag
        && let Some(others) = other_files
    {
        let note = format!("note: this is {}; {others}", file.display());
        compose.notes.push(note);
    }
    Ok(compose)
}

fn no_file_in(folder: &Path, other_files: Option<String>) -> StartError {
    let why = format!(
        "{} has no compose.yaml and no docker-compose.yml",
        folder.display()
    );
    let hint = other_files.unwrap_or("name the file, or the directory that has it".to_owned());
    StartError::invalid(why, hint)
}

/// Returns the advice that follows any mistake in the project.
fn hint_for(request: &Request, other_files: Option<&str>) -> String {
    let hint = if request.plain_run.is_some() {
        HINT_FOR_COMPOSE
    } else {
        HINT_FOR_UP
    };

    match other_files {
        Some(others) => format!("{hint}; {others}"),
        None => hint.to_owned(),
    }
}

fn open_for(request: &Request, file: &Path, is_private: bool) -> anyhow::Result<Project> {
    let mut project = Project::open(file, request.variables.clone())?;
    project.chosen.clone_from(&request.chosen);
    project.is_private = is_private;

    if let Some(run) = &request.plain_run {
        project.run_as(&run.name);
        if is_private && run.mounts == Mounts::Real {
            project.volumes = Some(Volumes::new(&project.directory, run.name.as_str()));
        }
    }
    Ok(project)
}

/// Gives each `build` its image. If that fails for a service that is no node, the cluster runs without that service.
fn with_images(
    services: Vec<DeclaredService>,
    building: Building,
    project: &mut Project,
) -> Result<Vec<DeclaredService>, StartError> {
    building::remove_left_settings(&project.directory);
    let mount_points = MountPoints::of(&services);
    let mut ready = Vec::new();

    for mut service in services {
        let built = match &mut service.build {
            Some(build) => building::apply(building, build, &mount_points, project),
            None => Ok(()),
        };

        match built {
            Ok(()) => ready.push(service),
            Err(why) if service.is_node => return Err(why),
            Err(why) => project.note(format!(
                "warning: left out: service {}: {why}",
                service.name
            )),
        }
    }
    Ok(ready)
}

/// What to build.
pub(crate) struct BuildOrder<'a> {
    /// Without any, this builds all.
    pub(crate) services: &'a [String],
    pub(crate) no_deps: bool,
    pub(crate) uses_cache: bool,
    /// Otherwise [`Built::images`] stays empty, which saves a reading of all files.
    pub(crate) hashes_images: bool,
}

pub(crate) struct Built {
    pub(crate) notes: Vec<String>,
    /// By the names of the services.
    pub(crate) images: BTreeMap<String, Digest>,
}

impl BuildOrder<'_> {
    fn select(&self, services: &[DeclaredService]) -> Result<Names, StartError> {
        let all = Vec::from_iter(services.iter().map(|service| service.name.clone()));
        check_names(self.services, &all)?;

        let mut file = File::default();
        for declared in services {
            let dependencies = declared.settings.dependencies.keys().cloned().collect();
            let service = Service {
                dependencies,
                ..Service::default()
            };
            file.services.insert(declared.name.clone(), service);
        }

        let named = self.services.iter().cloned().collect();
        Ok(file
            .select(&named, self.no_deps)
            .expect("the names are checked"))
    }
}

/// Builds images, and starts nothing.
pub(crate) fn build(located: &Located, order: &BuildOrder) -> Result<Built, StartError> {
    let invalid = |why: anyhow::Error| refusal(&why, "correct that, and build again");

    let mut project = Project::open(&located.file, shell_variables()).map_err(invalid)?;
    project.run_as(&located.name);
    // Only private networks keep the services that are no nodes.
    project.is_private = true;

    let mut services = project.read_services(&located.file).map_err(invalid)?;
    let names = order.select(&services)?;
    let mount_points = MountPoints::of(&services);
    services.retain(|service| names.contains(&service.name));

    if !order.uses_cache {
        building::forget_steps(&project.directory)
            .map_err(|error| StartError::system("cannot leave out the cache", &error))?;
    }

    // The notes so far are about running the services, and nothing runs here.
    project.notes.clear();
    for service in &mut services {
        if let Some(build) = &mut service.build {
            dockerfile::read(build).map_err(invalid)?;
            building::apply(Building::Now, build, &mount_points, &mut project)?;
        }
    }
    let notes = std::mem::take(&mut project.notes);

    let mut images = BTreeMap::new();
    for service in services.iter().filter(|_| order.hashes_images) {
        // The next `up` reports why a service cannot run.
        if let Ok(image) = Container::image_of(service, &mut project) {
            images.insert(service.name.clone(), image);
        }
    }
    Ok(Built { notes, images })
}
