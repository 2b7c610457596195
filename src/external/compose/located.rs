//! Finds a project as Docker Compose does: its files, its name, and the folder of its volumes.
//!
//! The files are those of `-f`, or else those of `COMPOSE_FILE`. Otherwise they are the nearest Compose file in this
//! folder or above it, and the override file beside that.
//!
//! A file that cannot be read does not tell the name of its project. It then stands only for the project that was
//! started from it, so that the user can still end that one.
//!
//! Only the functions whose names begin with `remove_` or `assign_` change anything on the disk.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use serde_json::Value;

use super::keys::is_misspelling;
use super::volumes::{Removal, VolumeName, Volumes};
use super::{ComposeFiles, FILE_NAMES, PROJECT_NAME, Project, file_in, refusal, shell_variables};
use crate::client::registry::ClusterName;
use crate::external::compose::plan::{File, Names, Service};
use crate::external::compose::scalars;
use crate::hosts::cluster::StartError;

/// The files of a project whose name is not known yet.
pub(crate) struct FoundFiles {
    files: ComposeFiles,
    /// Without any links in its path.
    folder: PathBuf,
}

impl FoundFiles {
    /// `given` has the files of `-f`.
    pub(crate) fn find(given: &[PathBuf]) -> Result<FoundFiles, StartError> {
        let here = std::env::current_dir().map_err(|error| invalid(error.into()))?;

        let named = ComposeFiles::exactly(given);
        let files = match named.or_else(|| ComposeFiles::exactly(&files_of_variable(&here))) {
            Some(files) => files,
            None => nearest_files(&here)?,
        };

        let folder = folder_of(files.main()).map_err(invalid)?;
        Ok(FoundFiles { files, folder })
    }

    /// Removes the copies of the user's settings that an interrupted build of version 0.3 has left in `.cluster-build`.
    pub(crate) fn remove_left_settings(&self) {
        super::building::remove_left_settings(&self.folder);
    }
}

pub(crate) struct Located {
    pub(crate) files: ComposeFiles,
    pub(crate) name: ClusterName,
    pub(crate) volumes: Volumes,
}

impl Located {
    /// `name` is that of `-p`. `running` has the running projects with their main files.
    pub(crate) fn find(
        found: FoundFiles,
        name: Option<ClusterName>,
        running: &[(String, PathBuf)],
    ) -> Result<Located, StartError> {
        let FoundFiles { files, folder } = found;

        let given = name.clone();
        let given = given.or_else(|| std::env::var(PROJECT_NAME).ok()?.parse().ok());
        let started = || started_from(files.main(), &folder, given, running);

        let name = match (open(&files), name) {
            (Err(mistake), _) => started().ok_or_else(|| invalid(mistake))?,
            (Ok(_), Some(name)) => name,
            (Ok((mut project, settings)), None) => {
                let may_have_lost_name = check_top_keys(&settings).is_err();
                match may_have_lost_name.then(started).flatten() {
                    Some(name) => name,
                    None => parse_name(&project.name(&settings).map_err(invalid)?)?,
                }
            }
        };

        Ok(Located {
            volumes: Volumes::new(&folder, name.as_str()),
            files,
            name,
        })
    }

    /// Returns none if the file cannot be read.
    pub(crate) fn service_names(&self) -> Vec<String> {
        let settings = open(&self.files).map(|(_, settings)| settings);
        keys_of(&settings.unwrap_or_default()["services"])
    }

    /// Returns the services with `attach: false`.
    pub(crate) fn unattached_services(&self) -> Vec<String> {
        let (mut project, settings) = open(&self.files).unwrap_or_default();
        let is_unattached = |name: &String| {
            let mut attach = settings["services"][name]["attach"].clone();
            project.interpolate(&mut attach).is_ok() && scalars::boolean(&attach) == Some(false)
        };

        let mut names = keys_of(&settings["services"]);
        names.retain(is_unattached);
        names
    }

    /// Returns what a plain `down` may remove.
    pub(crate) fn removal_of_services(&self) -> Removal {
        let services = open(&self.files).map(|(mut project, settings)| {
            project.run_as(&self.name);
            project.active_services(&settings)
        });

        Removal {
            services: services.ok(),
            ..Removal::default()
        }
    }

    /// Returns what `down -v` may remove. Fails if a mistake in the file could make that another project or volume.
    pub(crate) fn removal_with_volumes(&self) -> Result<Removal, StartError> {
        let refused = |why: anyhow::Error| {
            let hint = "nothing was removed; correct that, and repeat this command";
            refusal(&why, hint)
        };

        let (mut project, mut settings) = open(&self.files).map_err(refused)?;
        project.run_as(&self.name);

        // Any other file may be a fragment that mounts the volumes of the main one.
        let file = self.files.main();
        let has_started = started_from(file, self.folder(), Some(self.name.clone()), &[]).is_some();
        let is_main = file_in(self.folder()).is_some_and(|main| is_same_file(&main, file));
        if has_started || is_main {
            project.add_undeclared_volumes(&mut settings);
        }

        let volumes = match check_top_keys(&settings) {
            Err(why) if !has_started => Err(why),
            _ => project.removable_volumes(&settings),
        };
        let volumes = volumes.map_err(|why| refused(why.context(self.files.to_string())))?;

        Ok(Removal {
            volumes,
            ..self.removal_of_services()
        })
    }

    /// Returns the services whose profiles are on. If the file cannot be read, those of the last start count.
    pub(crate) fn active_services(&self) -> Vec<String> {
        let active = self.removal_of_services().services;
        active.unwrap_or_else(|| self.volumes.last_services())
    }

    /// Returns the file for a plan, in which all but these `services` are inactive.
    pub(crate) fn file_with(&self, services: BTreeMap<String, Service>) -> File {
        let declared = self.service_names().into_iter();
        let inactive = declared
            .filter(|name| !services.contains_key(name))
            .collect();
        File {
            services,
            inactive,
            ..File::default()
        }
    }

    /// Returns the file for a plan that only removes. Such a plan needs nothing but names. `volumes` has the full ones.
    pub(crate) fn file_to_remove(&self, volumes: Names) -> File {
        let services = self.active_services().into_iter();
        let services = services.map(|name| (name, Service::default()));

        File {
            volumes,
            ..self.file_with(services.collect())
        }
    }

    /// Notes which folder each volume of `removal` has, because a removal finds no other. Returns their full names.
    pub(crate) fn assign_folders_to_remove(&self, removal: &Removal) -> Result<Names, StartError> {
        // A folder goes to the first volume that asks for it.
        self.assign_former_folders()?;

        let volumes = self.volume_names_of(removal);
        self.assign_folders(&volumes)?;

        Ok(volumes.into_iter().map(|name| name.full).collect())
    }

    /// Notes which volume each folder of an earlier version holds, because that version did not note the full names.
    pub(crate) fn assign_former_folders(&self) -> Result<(), StartError> {
        if !self.volumes.lacks_names() {
            return Ok(());
        }

        self.assign_folders(&self.former_volume_names())
    }

    fn assign_folders(&self, volumes: &[VolumeName]) -> Result<(), StartError> {
        let assigned = self.volumes.assign_folders(volumes);
        assigned.map_err(|error| self.volumes.failed(&error))
    }

    fn volume_names_of(&self, removal: &Removal) -> Vec<VolumeName> {
        let project = self.with_volumes(&self.files);
        let declared = project.volume_names();

        let name_of = |written: &String| {
            let found = declared.iter().find(|name| name.written == *written);
            found
                .cloned()
                .unwrap_or_else(|| project.volume_name(written))
        };
        removal.volumes.iter().map(name_of).collect()
    }

    /// The file of the last start tells these names best, and then the main file of the project.
    fn former_volume_names(&self) -> Vec<VolumeName> {
        let has_our_name = |files: &ComposeFiles| {
            let name = open(files).and_then(|(mut project, settings)| project.name(&settings));
            name.is_ok_and(|name| name == self.name.as_str())
        };

        // The versions that wrote such folders merged no files.
        let only = |file: PathBuf| ComposeFiles::only(&file);
        let main = file_in(self.folder()).map(only).filter(has_our_name);
        let files = self.volumes.last_file().map(only).into_iter().chain(main);

        Vec::from_iter(files.flat_map(|file| self.with_volumes(&file).volume_names()))
    }

    /// Reads the volumes that `files` declare, up to the first mistake.
    fn with_volumes(&self, files: &ComposeFiles) -> Project {
        let (mut project, settings) = open(files).unwrap_or_default();
        project.run_as(&self.name);
        project.declare_volumes(&settings).unwrap_or_default();
        project
    }

    /// Returns the folder of the main file, without any links in its path.
    pub(crate) fn folder(&self) -> &Path {
        self.volumes.project()
    }
}

/// Whether both paths lead to one file, which need not exist any more.
pub(crate) fn is_same_file(one: &Path, other: &Path) -> bool {
    let real = |file: &Path| {
        let in_real_folder = || Some(folder_of(file).ok()?.join(file.file_name()?));
        file.canonicalize().ok().or_else(in_real_folder)
    };

    real(one).is_some_and(|one| Some(one) == real(other))
}

fn folder_of(file: &Path) -> Result<PathBuf> {
    let folder = std::path::absolute(file)?.with_file_name("");
    let real = folder.canonicalize();
    real.map_err(|error| anyhow!("cannot read {}: {error}", file.display()))
}

/// Reads the files as far as is necessary to trust the name of their project.
fn open(files: &ComposeFiles) -> Result<(Project, Value)> {
    let mut project = Project::open(files.main(), shell_variables())?;
    let settings = files.read(&project.variables)?;

    if !settings["services"].is_object() && settings["include"].is_null() {
        return Err(files.blame(&anyhow!("it has no map of `services`")));
    }
    project.name(&settings).map_err(|why| files.blame(&why))?;

    Ok((project, settings))
}

/// Fails if the file seems to name its project in a way that has no effect. Compose refuses such a file.
fn check_top_keys(settings: &Value) -> Result<()> {
    let may_be_name = |key: &&String| {
        let is_similar = is_misspelling(key, "name") || key.to_lowercase().starts_with("project");
        is_similar && settings[key.as_str()].is_string()
    };
    if let Some(key) = keys_of(settings).iter().find(may_be_name) {
        bail!("Compose knows no top-level key `{key}`");
    }

    if !settings["name"].is_null() && !settings["name"].is_string() {
        bail!("`name` is no text");
    }
    Ok(())
}

fn keys_of(map: &Value) -> Vec<String> {
    let keys = map.as_object().into_iter().flat_map(|map| map.keys());
    keys.cloned().collect()
}

/// Returns the one project whose services come from `file`. With a `name`, no other project counts.
fn started_from(
    file: &Path,
    folder: &Path,
    name: Option<ClusterName>,
    running: &[(String, PathBuf)],
) -> Option<ClusterName> {
    let mut projects = running.to_vec();
    projects.extend(Volumes::files_of_projects(folder));

    projects.retain(|(_, origin)| is_same_file(origin, file));
    projects.retain(|(project, _)| name.as_ref().is_none_or(|name| name.as_str() == project));

    let (first, _) = projects.first()?;
    let is_only = projects.iter().all(|(project, _)| project == first);
    first.parse().ok().filter(|_| is_only)
}

/// Returns the files of `COMPOSE_FILE`, which the shell or the `.env` of this folder may set.
pub(super) fn files_of_variable(here: &Path) -> Vec<PathBuf> {
    // The reading of the Compose file reports a mistake in `.env`, and a plain `down` must work in spite of it.
    let project = Project::open(&here.join(FILE_NAMES[0]), shell_variables());
    let variables = project.map_or_else(|_| shell_variables(), |project| project.variables);

    let value_of = |name: &str| variables.get(name).filter(|value| !value.is_empty());
    let separator = value_of("COMPOSE_PATH_SEPARATOR").map_or(":", String::as_str);

    match value_of("COMPOSE_FILE") {
        Some(list) => list.split(separator).map(PathBuf::from).collect(),
        None => Vec::new(),
    }
}

fn nearest_files(here: &Path) -> Result<ComposeFiles, StartError> {
    here.ancestors()
        .find_map(ComposeFiles::in_folder)
        .ok_or_else(|| {
            let why =
                "neither this folder nor one above it has a compose.yaml or a docker-compose.yml";
            let hint =
                "change to your project's directory; for the built-in store, type: cluster up";
            StartError::invalid(why.to_owned(), hint)
        })
}

fn parse_name(name: &str) -> Result<ClusterName, StartError> {
    name.parse().map_err(|_| {
        let why = format!(
            "{name:?} cannot be the name of a project, which has 1 to 64 letters, digits, - and _"
        );
        StartError::invalid(why, "choose one: cluster compose -p NAME …")
    })
}

fn invalid(why: anyhow::Error) -> StartError {
    refusal(&why, "correct that, or name another file with -f FILE")
}
