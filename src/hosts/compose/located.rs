//! Finds a project as Docker Compose does: its file, its name, and the folder of its volumes.

use std::path::{Path, PathBuf};

use super::volumes::Volumes;
use super::{FILE_NAMES, Project, parse_yaml, read, shell_variables};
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
    pub(crate) fn find(
        given: &[PathBuf],
        name: Option<ClusterName>,
    ) -> Result<Located, StartError> {
        let invalid =
            |why| StartError::invalid(why, "correct that, or name another file with -f FILE");
        let here = std::env::current_dir().map_err(|error| invalid(error.to_string()))?;
        let mut given = given.to_vec();
        if given.is_empty() {
            let project =
                Project::open(&here.join(FILE_NAMES[0]), shell_variables()).map_err(invalid)?;
            let named = project
                .variables
                .get("COMPOSE_FILE")
                .filter(|it| !it.is_empty());
            given.extend(named.into_iter().flat_map(std::env::split_paths));
        }
        let first_of = |names: [&str; 4], folder: &Path| {
            names
                .iter()
                .map(|it| folder.join(it))
                .find(|it| it.is_file())
        };
        let (file, merged) = match given.as_slice() {
            [file] => (file.clone(), None),
            [_, ..] => {
                return Err(StartError::invalid(
                    "cluster merges no Compose files".to_owned(),
                    ONE_FILE,
                ));
            }
            [] => {
                let file = here.ancestors().find_map(|it| first_of(FILE_NAMES, it)).ok_or_else(|| {
                    let why = "neither this folder nor one above it has a compose.yaml or a docker-compose.yml";
                    StartError::invalid(why.to_owned(), "go to the folder of your project; for the built-in store, type: cluster up")
                })?;
                let merged = first_of(OVERRIDES, &file.with_file_name(""));
                (file, merged)
            }
        };
        let text = read(&file).map_err(invalid)?;
        let mut project = Project::open(&file, shell_variables()).map_err(invalid)?;
        // A mistake in the file must not keep the user from stopping the project. `up` reports it.
        let own = project
            .name(&parse_yaml(&text).unwrap_or_default())
            .map_err(invalid)?;
        let name = name.or(own.parse().ok()).ok_or_else(|| {
            let why = format!("{own:?} cannot be the name of a project, which has 1 to 64 letters, digits, - and _");
            StartError::invalid(why, "choose one: cluster compose -p NAME …")
        })?;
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
        self.merged.iter().try_for_each(|merged| {
            let (merged, file) = (quote_path(merged), quote_path(&self.file));
            Err(StartError::invalid(
                format!("Compose would also read {merged}, and cluster merges no Compose files"),
                format!("{ONE_FILE}; or run without that file: cluster compose -f {file} up"),
            ))
        })
    }
}
