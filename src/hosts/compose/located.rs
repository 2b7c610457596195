//! Finds a project as Docker Compose does, and keeps its volumes from one start to the next.
//!
//! The nodes of a project use `.cluster-build/projects/NAME/data` as their `--data-dir`, which keeps all their files.
//! Docker removes the files of a container at `down`, and keeps only its volumes. So a list beside that directory names
//! the volumes, and everything else is removed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::{FILE_NAMES, Project, building, parse_yaml, read, shell_variables};
use crate::base::shell::quote_path;
use crate::client::registry::ClusterName;
use crate::hosts::engines::StartError;
use crate::hosts::engines::layout::{forget_ports, stored_network};
use crate::hosts::student::StudentNode;
use crate::hosts::student::files::remove_all;
use crate::model::wire::programs::Networking;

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
    directory: PathBuf,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Volumes {
    /// In the order of the nodes, which decides where a node has its files.
    services: Vec<String>,
    /// Relative to the data directory, each with whether `down -v` removes it.
    paths: BTreeMap<PathBuf, bool>,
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
            file,
            name,
            merged,
            directory: project.directory,
        })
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

    fn folder(&self) -> PathBuf {
        self.directory
            .join(super::runs::RESULTS)
            .join("projects")
            .join(self.name.as_str())
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.folder().join("data")
    }

    pub(crate) fn has_data(&self) -> bool {
        self.data().exists()
    }

    /// The nodes may have stored each other's addresses, so their data keeps its kind of network.
    pub(crate) fn stored_network(&self) -> Option<Networking> {
        stored_network(&self.data())
    }

    fn list(&self) -> PathBuf {
        self.folder().join("volumes.json")
    }

    fn stored(&self) -> io::Result<Volumes> {
        match self.has_data() {
            true => Ok(serde_json::from_slice(&fs::read(self.list())?)?),
            false => Ok(Volumes::default()),
        }
    }

    fn failed(&self) -> impl Fn(io::Error) -> StartError {
        move |error| {
            let why = format!("cannot use {}: {error}", quote_path(&self.folder()));
            StartError::failed(
                "disk",
                why,
                "stop the project, and check that you may write there",
            )
        }
    }

    /// Fails if `nodes` would get the volumes of other services.
    pub(crate) fn check_services(&self, nodes: &[StudentNode]) -> Result<(), StartError> {
        let stored = self.stored().map_err(self.failed())?;
        if stored.paths.is_empty() || services(nodes).starts_with(&stored.services) {
            return Ok(());
        }
        Err(StartError::failed(
            "other-members",
            format!(
                "the stored volumes are those of the services {}, in this order",
                stored.services.join(", ")
            ),
            format!(
                "name another project: cluster compose -p NAME up; or remove the volumes: rm -r {}",
                quote_path(&self.folder())
            ),
        ))
    }

    /// Notes the volumes of `nodes`. With `is_new`, as after a build, the nodes keep no other file of their last start.
    pub(crate) fn prepare_data(
        &self,
        nodes: &[StudentNode],
        is_new: bool,
    ) -> Result<(), StartError> {
        let stored = self.stored().map_err(self.failed())?;
        // A volume stays even if the file no longer names it.
        let mut volumes = Volumes {
            services: services(nodes),
            paths: stored.paths.clone(),
        };
        for (position, node) in nodes.iter().enumerate() {
            volumes
                .paths
                .extend(node.files.iter().flat_map(|it| it.lasting_paths(position)));
        }
        if (is_new || stored != volumes)
            && self.remove_data(false)?
            && stored.services != volumes.services
        {
            forget_ports(&self.data()).map_err(self.failed())?;
        }
        let write = || {
            building::make_folder(&self.directory)?;
            fs::create_dir_all(self.folder())?;
            fs::write(self.list(), serde_json::to_vec(&volumes)?)
        };
        write().map_err(self.failed())
    }

    /// Returns whether volumes remain. The cluster must not run.
    pub(crate) fn remove_data(&self, with_volumes: bool) -> Result<bool, StartError> {
        let remove = || {
            if !self.has_data() {
                return Ok(false);
            }
            // A cluster with another directory of state files may still use the data.
            let lock = fs::File::open(self.data())?;
            lock.try_lock()
                .map_err(|_| io::Error::other("a running cluster uses it"))?;
            let mut stored = self.stored()?;
            stored
                .paths
                .retain(|_, is_removable| !(with_volumes && *is_removable));
            if stored.paths.is_empty() {
                return remove_all(&self.folder()).map(|()| false);
            }
            let kept = Vec::from_iter(stored.paths.keys().map(|it| self.data().join(it)));
            prune(&self.data(), &kept, true)?;
            fs::write(self.list(), serde_json::to_vec(&stored)?).map(|()| true)
        };
        remove().map_err(self.failed())
    }
}

fn services(nodes: &[StudentNode]) -> Vec<String> {
    Vec::from_iter(nodes.iter().filter_map(|it| it.alias.clone()))
}

/// Removes all but `kept`. At the top, directories only become empty: a node without its directory counts as wiped.
fn prune(directory: &Path, kept: &[PathBuf], is_top: bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let (path, kind) = entry.and_then(|it| Ok((it.path(), it.file_type()?)))?;
        match kind.is_dir() {
            _ if kept.contains(&path) => {}
            true if is_top || kept.iter().any(|it| it.starts_with(&path)) => {
                prune(&path, kept, false)?
            }
            true => remove_all(&path)?,
            // These files keep the ports, by which the nodes may know each other.
            false if is_top => {}
            false => fs::remove_file(path)?,
        }
    }
    Ok(())
}
