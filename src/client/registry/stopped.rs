//! The life of a cluster's data. `stop`, `start`, `down`, `up` and their hints all follow this one model.
//!
//! The data of a cluster is in one of three places:
//!
//! - **in memory**, where it ends with the process. A temporary directory of an engine counts as memory;
//! - in a **kept directory**, into which `stop` has moved it from memory. Only `down` of this cluster removes it;
//! - in **the user's directory**, which no command removes. A kept directory becomes the user's when the user types it
//!   after `--data-dir`, or when `up` takes the name of its cluster.
//!
//! `stop` writes one record for each name, the file `NAME.stopped`. A cluster that was never stopped has none.
//!
//! | state | record | `start` | `up` | `down` |
//! |---|---|---|---|---|
//! | running | none, `Started`, `Stopping` or `Replaced` | revives dead nodes | refuses | ends it |
//! | stopped | `Stopped` | runs it, unless files have changed, or a needed disk is gone | replaces it | ends it |
//! | ended after an interrupted `stop` | `Stopping` | refuses | replaces it | ends it |
//! | crashed after `start` | `Started` | runs it, unless a needed disk is gone | replaces it | ends it |
//! | replaced, and the later cluster has ended without `stop` | `Replaced` | refuses | runs | removes the record |
//!
//! If a cluster runs on after an interrupted `stop`, its record stays `Stopping`. Its next `stop` replaces that copy of
//! its memory, and `down` removes it.
//!
//! A logout may remove the records. The directories stay, and `up --data-dir` opens them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::checksums::{Checksums, DataFiles};
use super::{RegistryError, StateFile, directories, own_directory, own_files, read};
use crate::base::types::NodeId;

const EXTENSION: &str = ".stopped";

/// How `up` has started a cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StartOptions {
    /// The flags of `up`, without `--data-dir`.
    pub(crate) flags: Vec<String>,
    /// The folder in which `up` ran. Paths in the flags may be relative to it.
    pub(crate) folder: PathBuf,
    pub(crate) data_dir: Option<PathBuf>,
}

impl StartOptions {
    /// Whether the nodes are programs. These need their folder, and their data directory fixes their ports.
    pub(crate) fn runs_programs(&self) -> bool {
        let names_program = |flag: &String| {
            let name = flag.split('=').next();
            matches!(name, Some("--engine" | "--exec" | "--compose"))
        };

        self.flags.iter().any(names_program)
    }

    pub(crate) fn data_files(&self) -> DataFiles {
        if self.runs_programs() {
            DataFiles::OfProgram
        } else {
            DataFiles::OfBuiltInStore
        }
    }
}

/// The record of a cluster that `stop` has ended at least once.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoppedCluster {
    pub(crate) name: String,
    pub(crate) options: StartOptions,
    /// Whether the data is in a kept directory, and not in the user's.
    pub(crate) owns_data: bool,
    #[serde(default)]
    pub(crate) state: State,
    /// The nodes that had files at the last `stop`.
    #[serde(default)]
    pub(crate) nodes: Vec<String>,
    /// The nodes of another store whose data their peers also had at the last `stop`, and which can return empty.
    #[serde(default)]
    pub(crate) spare_nodes: Vec<String>,
    /// Identifies the process of the cluster at the last `stop`.
    #[serde(default)]
    pub(crate) nonce: Option<String>,
    #[serde(default)]
    pub(crate) ports: Ports,
}

/// The ports at the last `stop`. After `--port 0`, the flags do not tell them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Ports {
    pub(crate) control: Option<u16>,
    pub(crate) nodes: BTreeMap<NodeId, u16>,
}

impl Ports {
    pub(crate) fn of(state: &StateFile) -> Ports {
        let port_of = |url: &str| reqwest::Url::parse(url).ok()?.port();
        let nodes = state.nodes.iter();
        let nodes = nodes.filter_map(|node| Some((node.id.clone(), port_of(&node.url)?)));

        Ports {
            control: port_of(&state.control),
            nodes: nodes.collect(),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum State {
    /// The checksums are absent if another cluster may have used the directory since, and in older records.
    Stopped { checksums: Option<Checksums> },
    /// The directory is a copy of the memory, and the process has yet to end. If it goes on, the copy becomes old.
    Stopping,
    /// The cluster runs on its directory again, or has crashed since.
    Started,
    /// A later `up` has taken the name. Without a directory, its data is in memory.
    Replaced { directory: Option<PathBuf> },
}

impl Default for State {
    fn default() -> State {
        State::Stopped { checksums: None }
    }
}

impl StoppedCluster {
    pub(crate) fn data(&self) -> Option<&Path> {
        self.options.data_dir.as_deref()
    }

    pub(crate) fn kept_directory(&self) -> Option<&Path> {
        self.data().filter(|_| self.owns_data)
    }

    pub(crate) fn is_replaced(&self) -> bool {
        matches!(self.state, State::Replaced { .. })
    }

    /// Returns whether the running cluster with these options continues this record.
    pub(crate) fn is_continued_by(&self, options: &StartOptions) -> bool {
        matches!(self.state, State::Started) && self.describes(options)
    }

    /// Returns whether an interrupted `stop` of `running` has left this copy of its memory, and the user has not taken it.
    pub(crate) fn is_copy_of(&self, running: &StateFile) -> bool {
        let is_same_process = self.nonce.as_ref() == Some(&running.nonce);

        matches!(self.state, State::Stopping) && is_same_process && self.owns_data
    }

    fn describes(&self, options: &StartOptions) -> bool {
        self.data().map(real_path) == options.data_dir.as_deref().map(real_path)
    }

    /// Writes the record, in place of an earlier one with this name.
    pub(crate) fn save(&self) -> Result<(), RegistryError> {
        own_directory()?.replace(&file_name(&self.name), self)
    }

    /// Records what the directory holds now. No process may use it.
    pub(crate) fn mark_stopped(&mut self) -> Result<(), RegistryError> {
        // Without checksums, `start` still notices a disk that is gone.
        let checksums = self
            .data()
            .and_then(|data| Checksums::of(data, &self.nodes, self.options.data_files()).ok());

        self.state = State::Stopped { checksums };
        self.save()
    }

    pub(crate) fn mark_started(&mut self) -> Result<(), RegistryError> {
        self.state = State::Started;
        self.save()
    }

    /// Gives the name to a cluster that the user has started with `up`, and the directory to the user.
    pub(crate) fn yield_to(&mut self, later: Option<&StartOptions>) -> Result<(), RegistryError> {
        self.owns_data = false;

        if let Some(later) = later.filter(|later| self.describes(later)) {
            self.options = later.clone();
            return self.mark_started();
        }

        let directory = later.and_then(|later| later.data_dir.clone());
        self.state = State::Replaced { directory };
        self.save()
    }

    /// Removes the record and the kept directory. Returns that directory, if it existed.
    pub(crate) fn remove(&self) -> Result<Option<&Path>, RegistryError> {
        let kept = self.remove_kept_directory()?;

        let name = file_name(&self.name);
        for directory in directories()? {
            let removed = allow_missing(directory.remove(&name));
            removed.map_err(|source| directory.cannot_write(&name, source))?;
        }
        Ok(kept)
    }

    /// Returns the directory, if it existed. It stays if it holds files that are no part of the store.
    pub(crate) fn remove_kept_directory(&self) -> Result<Option<&Path>, RegistryError> {
        let kept = self.kept_directory().filter(|path| path.exists());
        if let Some(path) = kept {
            let removed = own_files::remove(path, self.options.runs_programs());
            removed.map_err(|source| RegistryError::Write {
                path: path.to_owned(),
                source,
            })?;
        }
        Ok(kept)
    }
}

/// Notes that the user has typed `path` after `--data-dir`, for a cluster with any name. Returns the kept directories that
/// have thereby become the user's.
pub(crate) fn hand_over(path: &Path) -> Result<Vec<PathBuf>, RegistryError> {
    let path = real_path(path);
    let mut handed_over = Vec::new();

    for mut record in all() {
        let is_used = record
            .data()
            .is_some_and(|data| path.starts_with(real_path(data)));
        if !is_used {
            continue;
        }

        handed_over.extend(record.kept_directory().map(Path::to_owned));
        record.owns_data = false;
        if let State::Stopped { checksums } = &mut record.state {
            *checksums = None;
        }
        record.save()?;
    }

    Ok(handed_over)
}

/// Returns the record under `name`. A cluster with that name may run meanwhile.
pub(crate) fn find(name: &str) -> Option<StoppedCluster> {
    let directories = directories().ok()?;

    directories
        .iter()
        .find_map(|directory| read(directory, &file_name(name)))
}

/// Returns the records whose names no running cluster has, sorted by name.
pub(crate) fn list() -> Vec<StoppedCluster> {
    let mut stopped = all();

    let running = super::list().unwrap_or_default();
    stopped.retain(|cluster| running.iter().all(|state| state.name != cluster.name));
    stopped.sort_by(|one, other| one.name.cmp(&other.name));
    stopped
}

fn all() -> Vec<StoppedCluster> {
    let mut records = Vec::new();

    for directory in directories().unwrap_or_default() {
        let names = directory.names();
        let files = names.iter().filter(|name| name.ends_with(EXTENSION));
        records.extend(files.filter_map(|name| read::<StoppedCluster>(&directory, name)));
    }

    records
}

/// Resolves the links in `path`. Its last parts need not exist.
fn real_path(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve = |ancestor: &Path| {
        let real = ancestor.canonicalize().ok()?;
        let rest = path.strip_prefix(ancestor).ok()?;
        Some(real.join(rest))
    };

    path.ancestors().find_map(resolve).unwrap_or(path.clone())
}

fn file_name(cluster: &str) -> String {
    format!("{cluster}{EXTENSION}")
}

fn allow_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
