//! Stores the records of stopped clusters. [`stopped`](super::stopped) says what they mean.
//!
//! A record is the file `NAME.stopped`. A logout empties the runtime directory, and leaves the data in the temporary
//! one. So each record has a copy in both, and the first one counts.
//!
//! Any `up` may rename a record. So a command changes records only through [`Records`], which holds a lock on them all.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use super::private::PrivateDirectory;
use super::stopped::StoppedCluster;
use super::{RegistryError, Turn, candidate_directories, directories, own_directory, read};
use crate::base::debug_log::OrLog;

const EXTENSION: &str = ".stopped";
/// No cluster has a name with a dot.
const LOCK_NAME: &str = "all.records";
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Leaves room for an ending within the 64 characters of a name.
const MAX_STEM_LENGTH: usize = 48;

/// Returns all records by their names.
pub(super) fn read_all() -> BTreeMap<String, StoppedCluster> {
    let mut records = BTreeMap::new();

    for directory in directories().unwrap_or_default() {
        let names = directory.names();
        let files = names.iter().filter(|name| name.ends_with(EXTENSION));

        for record in files.filter_map(|name| read::<StoppedCluster>(&directory, name)) {
            records.entry(record.name.clone()).or_insert(record);
        }
    }
    records
}

/// All records, which no other command changes until this is dropped.
pub(super) struct Records {
    pub(super) by_name: BTreeMap<String, StoppedCluster>,
    _lock: Turn,
}

impl Records {
    /// Blocks the thread, because a holder of the lock only writes a few small files.
    pub(super) fn lock() -> Result<Records, RegistryError> {
        loop {
            if let Some(lock) = Turn::take(LOCK_NAME)? {
                return Ok(Records {
                    by_name: read_all(),
                    _lock: lock,
                });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Writes `record` in place of the one with its name.
    pub(super) fn save(&mut self, record: &StoppedCluster) -> Result<(), RegistryError> {
        let file_name = file_name(&record.name);
        let own = own_directory()?;
        own.replace(&file_name, record)?;

        // Without its copy, the record still works until a logout.
        if let Some(path) = candidate_directories().pop()
            && path != own.path()
            && let Ok(temporary) = PrivateDirectory::make(&path)
        {
            let copied = temporary.replace(&file_name, record);
            copied.or_log("copy the record of a stopped cluster");
        }

        self.by_name.insert(record.name.clone(), record.clone());
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<(), RegistryError> {
        let file_name = file_name(name);
        let own = own_directory()?;

        // The copy goes first, so that an interrupted removal leaves no record that only a logout shows.
        for directory in directories()?.iter().rev() {
            let removed = allow_missing(directory.remove(&file_name));
            removed.map_err(|source| directory.cannot_write(&file_name, source))?;

            if directory.path() != own.path() && !directory.has_files() {
                std::fs::remove_dir(directory.path()).or_log("remove an empty directory");
            }
        }

        self.by_name.remove(name);
        Ok(())
    }

    /// Returns `NAME-ENDING`, or `NAME-ENDING-2` if a stopped or running cluster has that name, and so on.
    pub(super) fn unused_name(&self, name: &str, ending: &str) -> String {
        let running = super::list_all().unwrap_or_default();
        let is_used = |name: &str| {
            self.by_name.contains_key(name) || running.iter().any(|state| state.name == name)
        };

        let stem = name.get(..MAX_STEM_LENGTH).unwrap_or(name);
        let mut candidate = format!("{stem}-{ending}");
        let mut number = 1;
        while is_used(&candidate) {
            number += 1;
            candidate = format!("{stem}-{ending}-{number}");
        }
        candidate
    }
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
