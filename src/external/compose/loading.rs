//! Takes a project from its Compose file to the programs that run: it reads the services, gives them their images, and
//! makes a program of each. `cluster compose build` stops after the images.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use super::building::{self, Building, MountPoints};
use super::container::Container;
use super::network::{Mounts, Request};
use super::plan::{Digest, File, Names, Service};
use super::service::DeclaredService;
use super::volumes::{ImageUses, Volumes};
use super::{
    Compose, ComposeFiles, Located, Project, check_names, dockerfile, files, in_service, refusal,
    selection, shell_variables,
};
use crate::base::shell::quote_path;
use crate::hosts::cluster::StartError;

const HINT_FOR_COMPOSE: &str =
    "correct that; for what only Docker or Podman can do, see: cluster manual compose";
const HINT_FOR_UP: &str = "correct that; or choose the nodes: cluster up --compose . --services NAMES; or name the program instead of the file: cluster up --exec 'python3 node.py'";

/// Loads the project for one kind of network.
pub(super) fn load_for(
    request: &Request,
    building: Building,
    is_private: bool,
) -> Result<Compose, StartError> {
    let files = ComposeFiles::of_paths(&request.paths).expect("a request has a path");
    let file = files.main();
    let other_files = selection::other_files(&files);
    if file.is_dir() {
        return Err(no_file_in(file, other_files));
    }

    let hint = hint_for(request, other_files.as_deref());
    let invalid = |why: anyhow::Error| refusal(&why, &hint);

    let mut project = open_for(request, file, is_private).map_err(invalid)?;
    let services = project.read_services(&files).map_err(invalid)?;
    project.check_storage(&files, &services).map_err(invalid)?;

    let scope = request.plain_run.as_ref().map(|run| run.scope.clone());
    let wanted = scope.unwrap_or_default().select(&services);
    let services = with_images(services, building, &wanted, &mut project)?;
    let unbuilt = unbuilt(&services);

    let folder = project.directory.clone();
    let mut compose = project.finish(&files, &services).map_err(invalid)?;
    compose.images.deferred = &unbuilt - &wanted;

    if let Some(run) = &request.plain_run {
        compose.copier = Some(Arc::new(Volumes::new(&folder, run.name.as_str())));

        let programs = compose.nodes.iter_mut().chain(&mut compose.beside);
        Volumes::new(&folder, run.name.as_str()).protect_containers(programs, &unbuilt)?;

        for program in compose.nodes.iter().chain(&compose.beside) {
            compose.images.note_mounts(program);
        }
    }

    // These notes name the flag `--compose`, which `cluster compose` does not have.
    if request.plain_run.is_none() {
        // A user who names a file with several nodes needs no other one.
        let may_want_other = request.paths[0].is_dir() || compose.nodes.len() == 1;
        if may_want_other && let Some(others) = other_files {
            let note = format!("note: this is {files}; {others}");
            compose.notes.push(note);
        }
        compose.notes.extend(note_of_unread_override(&files));
    }
    Ok(compose)
}

/// As in Compose, a user who names the usual file gets only that one.
fn note_of_unread_override(files: &ComposeFiles) -> Option<String> {
    let [file] = files.all() else {
        return None;
    };

    let folder = file.with_file_name("");
    let usual = ComposeFiles::in_folder(&folder)?;
    let unread = files::override_in(&folder).filter(|_| usual.main() == file)?;

    let unread = quote_path(&unread);
    Some(format!(
        "note: {unread} does not count, because you have named a file; to merge it, add --compose {unread}"
    ))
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
    wanted: &Names,
    project: &mut Project,
) -> Result<Vec<DeclaredService>, StartError> {
    building::remove_left_settings(&project.directory);
    let mount_points = MountPoints::of(&services);
    let mut ready = Vec::new();

    for mut service in services {
        let built = match &mut service.build {
            Some(build) if build.services.iter().any(|name| wanted.contains(name)) => {
                building::apply(building, build, &mount_points, project)
            }
            Some(build) => building::apply(Building::Last, build, &mount_points, project),
            None => Ok(()),
        };

        match built {
            Ok(()) => ready.push(service),
            Err(why) if service.is_node => return Err(why),
            Err(why) => project.note(format!("warning: left out: {why}")),
        }
    }
    Ok(ready)
}

/// Returns the services that have a `RUN`, but no stored image.
fn unbuilt(services: &[DeclaredService]) -> Names {
    let mut names = Names::new();
    for service in services {
        if let Some(build) = &service.build
            && build.image.is_none()
            && dockerfile::read(build).is_ok_and(|dockerfile| dockerfile.has_runs())
        {
            names.insert(service.name.clone());
        }
    }
    names
}

/// The services for which a command may build.
#[derive(Clone, Default)]
pub(crate) struct BuildScope {
    /// An empty set stands for all.
    pub(crate) services: Names,
    pub(crate) no_deps: bool,
    /// These need their images in any case, because a new process may start them again.
    pub(crate) containers: Names,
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
    pub(crate) uses: ImageUses,
}

impl BuildOrder<'_> {
    fn select(&self, services: &[DeclaredService]) -> Result<Names, StartError> {
        let all = Vec::from_iter(services.iter().map(|service| service.name.clone()));
        check_names(self.services, &all)?;

        let scope = BuildScope {
            services: self.services.iter().cloned().collect(),
            no_deps: self.no_deps,
            containers: Names::new(),
        };
        Ok(scope.select(services))
    }
}

impl BuildScope {
    fn select(&self, services: &[DeclaredService]) -> Names {
        let mut file = File::default();
        for declared in services {
            let dependencies = declared.settings.dependencies.keys().cloned().collect();
            let service = Service {
                dependencies,
                ..Service::default()
            };
            file.services.insert(declared.name.clone(), service);
        }

        // The plan reports an unknown name.
        let selected = file.select(&self.services, self.no_deps);
        &selected.unwrap_or_default() | &self.containers
    }
}

/// Builds images, and starts nothing.
pub(crate) fn build(located: &Located, order: &BuildOrder) -> Result<Built, StartError> {
    let invalid = |why: anyhow::Error| refusal(&why, "correct that, and build again");

    let mut project = Project::open(located.files.main(), shell_variables()).map_err(invalid)?;
    project.run_as(&located.name);
    // Only private networks keep the services that are no nodes.
    project.is_private = true;

    let mut services = project.read_services(&located.files).map_err(invalid)?;
    let names = order.select(&services)?;
    let mount_points = MountPoints::of(&services);
    let declared = ImageUses::of(&services);
    let rebuilt = declared.rebuilt_with(&names);
    services.retain(|service| rebuilt.contains(&service.name));

    if !order.uses_cache {
        project.new_generation = Some(format!("{:?}", SystemTime::now()));
    }

    // The notes so far are about running the services, and nothing runs here.
    project.notes = declared.describe_skipped(&(&names - &rebuilt));
    for service in &mut services {
        if let Some(build) = &mut service.build {
            dockerfile::read(build)
                .map_err(in_service(&service.name))
                .map_err(invalid)?;
            building::apply(Building::Now, build, &mount_points, &mut project)?;
        }
    }

    // This also finds the missing sources of a Dockerfile that needs no build.
    let mut images = BTreeMap::new();
    for service in services.iter().filter(|_| order.hashes_images) {
        // The next `up` reports why a service cannot run.
        if let Ok(image) = Container::image_of(service, &mut project) {
            images.insert(service.name.clone(), image);
        }
    }
    let uses = ImageUses::of(&services);
    Ok(Built {
        notes: project.notes,
        images,
        uses,
    })
}
