//! The life of a cluster's data. `stop`, `start`, `down`, `up` and their hints all follow this one model.
//!
//! The data of a cluster is in one of three places:
//!
//! - **in memory**, where it ends with the process. A temporary directory of an engine counts as memory;
//! - in a **kept directory**, into which `stop` has moved it from memory. Only `down` of this cluster removes it;
//! - in **the user's directory**, which no command removes. A kept directory becomes the user's when the user types it
//!   after `--data-dir`.
//!
//! `stop` writes one record for each name ([`records`]). A cluster that was never stopped has none.
//!
//! | state | record | `start` | `up` | `down` |
//! |---|---|---|---|---|
//! | running | none, `Started` or `Stopping` | revives dead nodes | refuses | ends it |
//! | stopped | `Stopped` | runs it, unless files have changed, or a needed disk is gone | renames it | ends it |
//! | ended after an interrupted `stop` | `Stopping` | refuses | renames it | ends it |
//! | crashed after `start` | `Started` | runs it, unless a needed disk is gone | renames it | ends it |
//!
//! No data loses its record before `down` names it. A new cluster that needs the name moves the record to `NAME-old`,
//! unless it runs on the same directory. A backup of `restart` has the record `NAME-backup`. The user has not chosen
//! these names, so a command without a name never means such a cluster.
//!
//! If a cluster runs on after an interrupted `stop`, its record stays `Stopping`. Its next `stop` replaces that copy of
//! its memory, and `down` removes it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::checksums::{Checksums, DataFiles};
use super::records::{self, Records};
use super::{RegistryError, StateFile, own_files};
use crate::base::debug_log::OrLog;
use crate::base::types::NodeId;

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

    /// Returns the name of the project, if `cluster compose` has started the cluster.
    pub(crate) fn project(&self) -> Option<&str> {
        self.flags.iter().find_map(|flag| {
            let (name, value) = flag.split_once('=')?;
            matches!(name, "--plain-run" | "--volumes-of").then_some(value)
        })
    }

    /// Lets the cluster run beside the one that has its ports now. With port 0, `start` still prefers the earlier ones.
    fn allow_other_ports(&mut self) {
        let mut options = vec!["--control-port"];
        if !self.runs_programs() {
            options.push("--port");
        }

        for option in options {
            let start = format!("{option}=");
            self.flags.retain(|flag| !flag.starts_with(&start));
            self.flags.push(format!("{start}0"));
        }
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
    /// The name of the cluster that had this data, if we have chosen `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) former_name: Option<String>,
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
    /// Up to version 0.7.0, the record kept its name when a later `up` took that. [`all`] renames such a record.
    Replaced {},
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

    fn is_replaced(&self) -> bool {
        matches!(self.state, State::Replaced {})
    }

    /// Returns whether this is the record of `running`, and not that of an earlier cluster with its name.
    pub(crate) fn belongs_to(&self, running: &StateFile, options: Option<&StartOptions>) -> bool {
        let is_same_process = self.nonce.as_ref() == Some(&running.nonce);
        let has_ended = matches!(self.state, State::Stopped { .. });

        (is_same_process && !has_ended)
            || options.is_some_and(|options| self.is_continued_by(options))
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
        Records::lock()?.save(self)
    }

    /// Writes the record of a backup of the cluster `self.name`, and returns the name that the backup has got.
    pub(crate) fn save_as_backup(mut self) -> Result<String, RegistryError> {
        let mut records = Records::lock()?;

        self.give_up_name(records.unused_name(&self.name, "backup"));
        records.save(&self)?;
        Ok(self.name)
    }

    /// Records what the directory holds now. No process may use it.
    pub(crate) fn mark_stopped(&mut self) -> Result<(), RegistryError> {
        // Without checksums, `start` still notices a disk that is gone.
        let checksums = self
            .data()
            .and_then(|data| Checksums::of(data, &self.nodes, self.options.data_files()).ok());

        self.change_state(State::Stopped { checksums })
    }

    pub(crate) fn mark_started(&mut self) -> Result<(), RegistryError> {
        self.change_state(State::Started)
    }

    fn change_state(&mut self, state: State) -> Result<(), RegistryError> {
        let mut records = Records::lock()?;

        if let Some(renamed) = self.find_renamed(&records) {
            self.give_up_name(renamed.name.clone());
        }
        self.state = state;
        records.save(self)
    }

    /// Finds this record, if an `up` has renamed it since we have read it.
    fn find_renamed<'a>(&self, records: &'a Records) -> Option<&'a StoppedCluster> {
        if records.by_name.contains_key(&self.name) {
            return None;
        }

        records.by_name.values().find(|other| {
            other.former_name.as_ref() == Some(&self.name)
                && other.nonce == self.nonce
                && other.data() == self.data()
        })
    }

    fn give_up_name(&mut self, new_name: String) {
        self.former_name = Some(std::mem::replace(&mut self.name, new_name));
        self.options.allow_other_ports();
    }

    /// Gives this record the name `name`. Returns the record that had it, under its new name.
    pub(crate) fn rename(mut self, name: &str) -> Result<Option<StoppedCluster>, RegistryError> {
        let mut records = Records::lock()?;
        let renamed = free_name(&mut records, name)?;

        let old_name = std::mem::replace(&mut self.name, name.to_owned());
        self.former_name = None;
        records.save(&self)?;
        records.remove(&old_name)?;
        Ok(renamed)
    }

    /// Removes the record and the kept directory. Returns that directory, if it existed.
    pub(crate) fn remove(&self) -> Result<Option<&Path>, RegistryError> {
        let kept = self.remove_kept_directory()?;

        let mut records = Records::lock()?;
        let name = self.find_renamed(&records).unwrap_or(self).name.clone();
        records.remove(&name)?;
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

/// Gives `name` to a cluster that does not come from `start`. Returns the record that had it, under its new name.
pub(crate) fn take_name(
    name: &str,
    options: Option<&StartOptions>,
) -> Result<Option<StoppedCluster>, RegistryError> {
    let has_had_name = |record: &StoppedCluster| {
        record.name == name || record.former_name.as_deref() == Some(name)
    };
    if !all().values().any(has_had_name) {
        return Ok(None);
    }

    let mut records = Records::lock()?;
    let Some(options) = options.filter(|options| options.data_dir.is_some()) else {
        return free_name(&mut records, name);
    };

    let mut candidates = records.by_name.values();
    let continued = candidates.find(|record| has_had_name(record) && record.describes(options));
    let Some(mut continued) = continued.cloned() else {
        return free_name(&mut records, name);
    };

    // The user has typed the directory of this record, so the new cluster continues it.
    records.remove(&continued.name)?;
    let renamed = free_name(&mut records, name)?;

    continued.name = name.to_owned();
    continued.former_name = None;
    continued.options = options.clone();
    continued.state = State::Started;
    records.save(&continued)?;
    Ok(renamed)
}

/// Moves the record under `name` to an unused name, and returns it. A record whose directory is gone just ends.
fn free_name(records: &mut Records, name: &str) -> Result<Option<StoppedCluster>, RegistryError> {
    let Some(mut record) = records.by_name.get(name).cloned() else {
        return Ok(None);
    };

    let is_gone = |data: &Path| matches!(data.try_exists(), Ok(false));
    if record.data().is_some_and(is_gone) {
        records.remove(name)?;
        return Ok(None);
    }

    if record.is_replaced() {
        record.state = State::default();
    }
    record.give_up_name(records.unused_name(name, "old"));

    // In this order, the data has a record at each moment.
    records.save(&record)?;
    records.remove(name)?;
    Ok(Some(record))
}

/// Notes that the user has typed `path` after `--data-dir`, for a cluster with any name. Returns the kept directories that
/// have thereby become the user's.
pub(crate) fn hand_over(path: &Path) -> Result<Vec<PathBuf>, RegistryError> {
    let path = real_path(path);
    let is_used = |record: &&StoppedCluster| {
        let data = record.data();
        data.is_some_and(|data| path.starts_with(real_path(data)))
    };
    if !all().values().any(|record| is_used(&record)) {
        return Ok(Vec::new());
    }

    let mut records = Records::lock()?;
    let used = Vec::from_iter(records.by_name.values().filter(is_used).cloned());
    let mut handed_over = Vec::new();

    for mut record in used {
        handed_over.extend(record.kept_directory().map(Path::to_owned));
        record.owns_data = false;
        if let State::Stopped { checksums } = &mut record.state {
            *checksums = None;
        }
        records.save(&record)?;
    }

    Ok(handed_over)
}

/// Returns the record under `name`. A cluster with that name may run meanwhile.
pub(crate) fn find(name: &str) -> Option<StoppedCluster> {
    all().remove(name)
}

/// Returns the records whose names no running cluster has, sorted by name.
pub(crate) fn list() -> Vec<StoppedCluster> {
    let mut stopped = all();

    for running in super::list_all().unwrap_or_default() {
        stopped.remove(&running.name);
    }
    stopped.into_values().collect()
}

fn all() -> BTreeMap<String, StoppedCluster> {
    let records = records::read_all();
    if !records.values().any(StoppedCluster::is_replaced) {
        return records;
    }

    rename_replaced().or_log("rename the record of a replaced cluster");
    records::read_all()
}

fn rename_replaced() -> Result<(), RegistryError> {
    let mut records = Records::lock()?;

    for (name, record) in records.by_name.clone() {
        if record.is_replaced() {
            free_name(&mut records, &name)?;
        }
    }
    Ok(())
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
