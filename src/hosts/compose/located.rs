//! Finds a project as Docker Compose does: its file, its name, and the folder of its volumes.
//!
//! The file is that of `-f`, or else that of `COMPOSE_FILE`, or else the nearest one in this folder or above it.

use std::path::{Path, PathBuf};

use super::volumes::Volumes;
use super::{FILE_NAMES, Project, file_in, read, refusal, shell_variables, yaml};
use crate::base::shell::quote_path;
use crate::client::registry::ClusterName;
use crate::hosts::engines::StartError;

const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const ONE_FILE: &str = "put all settings into one file";

pub(crate) struct Located {
    pub(crate) file: PathBuf,
    pub(crate) name: ClusterName,
    /// The file that Compose would merge with `file`.
    merged: Option<PathBuf>,
    pub(crate) volumes: Volumes,
}

impl Located {
    /// `given` has the files of `-f`, and `name` is that of `-p`.
    pub(crate) fn find(
        given: &[PathBuf],
        name: Option<ClusterName>,
    ) -> Result<Located, StartError> {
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

        let text = read(&file).map_err(invalid)?;
        let mut project = Project::open(&file, shell_variables()).map_err(invalid)?;
        // A mistake in the file must not keep the user from stopping the project. `up` reports it.
        let settings = yaml::parse(&text).unwrap_or_default();
        let own_name = project.name(&settings).map_err(invalid)?;
        let name = match name {
            Some(name) => name,
            None => parse_name(&own_name)?,
        };

        Ok(Located {
            volumes: Volumes::new(&project.directory, name.as_str()),
            file,
            name,
            merged,
        })
    }

    /// Returns the folder of the Compose file, without any links in its path.
    pub(crate) fn folder(&self) -> &Path {
        self.volumes.project()
    }

    pub(crate) fn refuse_override(&self) -> Result<(), StartError> {
        let Some(merged) = &self.merged else {
            return Ok(());
        };

        let merged = quote_path(merged);
        let file = quote_path(&self.file);
        Err(StartError::invalid(
            format!("Compose would also read {merged}, and cluster merges no Compose files"),
            format!("{ONE_FILE}; or run without that file: cluster compose -f {file} up"),
        ))
    }
}

/// Returns the file that the user has named, with `-f` or with `COMPOSE_FILE`.
fn named_file(given: &[PathBuf], here: &Path) -> Result<Option<PathBuf>, StartError> {
    let mut files = if given.is_empty() {
        files_of_variable(here).map_err(invalid)?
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
fn files_of_variable(here: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let project = Project::open(&here.join(FILE_NAMES[0]), shell_variables())?;

    match project.variables.get("COMPOSE_FILE") {
        Some(list) if !list.is_empty() => Ok(std::env::split_paths(list).collect()),
        _ => Ok(Vec::new()),
    }
}

fn nearest_file(here: &Path) -> Result<PathBuf, StartError> {
    here.ancestors().find_map(file_in).ok_or_else(|| {
        let why = "neither this folder nor one above it has a compose.yaml or a docker-compose.yml";
        let hint = "go to the folder of your project; for the built-in store, type: cluster up";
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
