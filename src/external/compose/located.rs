//! Finds a project as Docker Compose does: its file, its name, and the folder of its volumes.
//!
//! The file is that of `-f`, or else that of `COMPOSE_FILE`, or else the nearest one in this folder or above it.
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
use super::{FILE_NAMES, PROJECT_NAME, Project, file_in, read, refusal, shell_variables, yaml};
use crate::base::shell::quote_path;
use crate::client::registry::ClusterName;
use crate::external::compose::plan::{File, Names, Service};
use crate::external::compose::scalars;
use crate::hosts::cluster::StartError;

const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const ONE_FILE: &str = "put all settings into one file";

/// The file of a project whose name is not known yet.
pub(crate) struct ComposeFile {
    file: PathBuf,
    /// The file that Compose would merge with `file`.
    merged: Option<PathBuf>,
    /// Without any links in its path.
    folder: PathBuf,
}

impl ComposeFile {
    /// `given` has the files of `-f`.
    pub(crate) fn find(given: &[PathBuf]) -> Result<ComposeFile, StartError> {
        let here = std::env::current_dir().map_err(|error| invalid(error.into()))?;
        let named = named_file(given, &here)?;

        // Compose looks for an override only if the user has named no file.
        let (file, merged) = match named {
            Some(file) => (file, None),
            None => {
                let file = nearest_file(&here)?;
                let merged = override_beside(&file);
                (file, merged)
            }
        };

        let folder = folder_of(&file).map_err(invalid)?;
        Ok(ComposeFile {
            file,
            merged,
            folder,
        })
    }

    /// Removes the copies of the user's settings that an interrupted build of version 0.3 has left in `.cluster-build`.
    pub(crate) fn remove_left_settings(&self) {
        super::building::remove_left_settings(&self.folder);
    }
}

pub(crate) struct Located {
    pub(crate) file: PathBuf,
    pub(crate) name: ClusterName,
    /// The file that Compose would merge with `file`.
    merged: Option<PathBuf>,
    pub(crate) volumes: Volumes,
}

impl Located {
    /// `name` is that of `-p`. `running` has the running projects with their files.
    pub(crate) fn find(
        found: ComposeFile,
        name: Option<ClusterName>,
        running: &[(String, PathBuf)],
    ) -> Result<Located, StartError> {
        let ComposeFile {
            file,
            merged,
            folder,
        } = found;

        let given = name.clone();
        let given = given.or_else(|| std::env::var(PROJECT_NAME).ok()?.parse().ok());
        let started = || started_from(&file, &folder, given, running);

        let name = match (open(&file), name) {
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
            file,
            name,
            merged,
        })
    }

    /// Returns none if the file cannot be read.
    pub(crate) fn service_names(&self) -> Vec<String> {
        let settings = open(&self.file).map(|(_, settings)| settings);
        keys_of(&settings.unwrap_or_default()["services"])
    }

    /// Returns the services with `attach: false`.
    pub(crate) fn unattached_services(&self) -> Vec<String> {
        let (mut project, settings) = open(&self.file).unwrap_or_default();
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
        let services = open(&self.file).map(|(mut project, settings)| {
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

        let (mut project, mut settings) = open(&self.file).map_err(refused)?;
        project.run_as(&self.name);

        // Any other file may be a fragment that mounts the volumes of the main one.
        let has_started =
            started_from(&self.file, self.folder(), Some(self.name.clone()), &[]).is_some();
        let is_main = file_in(self.folder()).is_some_and(|main| is_same_file(&main, &self.file));
        if has_started || is_main {
            project.add_undeclared_volumes(&mut settings);
        }

        if let Some(merged) = &self.merged
            && may_protect_volumes(merged, &settings)
        {
            // The hint does not offer to leave that file out.
            return Err(StartError::invalid(unmerged(merged), ONE_FILE));
        }

        let volumes = match check_top_keys(&settings) {
            Err(why) if !has_started => Err(why),
            _ => project.removable_volumes(&settings),
        };
        let volumes =
            volumes.map_err(|why| refused(why.context(self.file.display().to_string())))?;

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
        let project = self.with_volumes(&self.file);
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
        let has_our_name = |file: &PathBuf| {
            let name = open(file).and_then(|(mut project, settings)| project.name(&settings));
            name.is_ok_and(|name| name == self.name.as_str())
        };
        let main = file_in(self.folder()).filter(has_our_name);
        let files = self.volumes.last_file().into_iter().chain(main);

        Vec::from_iter(files.flat_map(|file| self.with_volumes(&file).volume_names()))
    }

    /// Reads the volumes that `file` declares, up to its first mistake.
    fn with_volumes(&self, file: &Path) -> Project {
        let (mut project, settings) = open(file).unwrap_or_default();
        project.run_as(&self.name);
        project.declare_volumes(&settings).unwrap_or_default();
        project
    }

    /// Returns the folder of the Compose file, without any links in its path.
    pub(crate) fn folder(&self) -> &Path {
        self.volumes.project()
    }

    pub(crate) fn refuse_override(&self) -> Result<(), StartError> {
        let Some(merged) = &self.merged else {
            return Ok(());
        };

        let file = quote_path(&self.file);
        Err(StartError::invalid(
            unmerged(merged),
            format!("{ONE_FILE}; or run without that file, with -f {file} before the command"),
        ))
    }
}

fn unmerged(file: &Path) -> String {
    let file = quote_path(file);
    format!("Compose would also read {file}, and cluster merges no Compose files")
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

/// Reads the file as far as is necessary to trust its name.
fn open(file: &Path) -> Result<(Project, Value)> {
    let text = read(file)?;
    let mut project = Project::open(file, shell_variables())?;

    let parse = |project: &mut Project| {
        let settings = yaml::parse(&text)?;
        if !settings["services"].is_object() && settings["include"].is_null() {
            bail!("it has no map of `services`");
        }

        project.name(&settings)?;
        Ok(settings)
    };
    let settings = parse(&mut project).map_err(|why| {
        let possible_cause = yaml::pasting_mistake(&text).unwrap_or_default();
        anyhow!("{}: {why:#}{possible_cause}", file.display())
    })?;

    Ok((project, settings))
}

/// Whether Compose might keep a volume of `settings` because of the override file `merged`.
fn may_protect_volumes(merged: &Path, settings: &Value) -> bool {
    let Ok(other) = read(merged).and_then(|text| yaml::parse(&text)) else {
        return true;
    };

    let renames = !other["name"].is_null() && other["name"] != settings["name"];
    let has_profiles = |service: &String| !other["services"][service]["profiles"].is_null();
    let is_redefined = |volume: &String| {
        let keys = keys_of(&other["volumes"][volume]);
        keys.iter().any(|key| key != "labels")
    };

    renames
        || keys_of(&settings["services"]).iter().any(has_profiles)
        || keys_of(&settings["volumes"]).iter().any(is_redefined)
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

/// Returns the file that the user has named, with `-f` or with `COMPOSE_FILE`.
fn named_file(given: &[PathBuf], here: &Path) -> Result<Option<PathBuf>, StartError> {
    let mut files = if given.is_empty() {
        files_of_variable(here)
    } else {
        given.to_vec()
    };

    if files.len() > 1 {
        let why = "cluster merges no Compose files";
        return Err(StartError::invalid(why.to_owned(), ONE_FILE));
    }
    Ok(files.pop())
}

/// Returns the files of `COMPOSE_FILE`, which the shell or the `.env` of this folder may set.
fn files_of_variable(here: &Path) -> Vec<PathBuf> {
    // The reading of the Compose file reports a mistake in `.env`, and a plain `down` must work in spite of it.
    let project = Project::open(&here.join(FILE_NAMES[0]), shell_variables());
    let variables = project.map_or_else(|_| shell_variables(), |project| project.variables);

    match variables.get("COMPOSE_FILE") {
        Some(list) if !list.is_empty() => std::env::split_paths(list).collect(),
        _ => Vec::new(),
    }
}

fn nearest_file(here: &Path) -> Result<PathBuf, StartError> {
    here.ancestors().find_map(file_in).ok_or_else(|| {
        let why = "neither this folder nor one above it has a compose.yaml or a docker-compose.yml";
        let hint = "change to your project's directory; for the built-in store, type: cluster up";
        StartError::invalid(why.to_owned(), hint)
    })
}

fn override_beside(file: &Path) -> Option<PathBuf> {
    let mut overrides = OVERRIDES.iter().map(|name| file.with_file_name(name));
    overrides.find(|path| path.is_file())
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
