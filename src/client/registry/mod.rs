//! How commands find a cluster. Each running cluster has a state file named after it, and holds a lock while its
//! process lives. A state file without a held lock is a leftover, and the next command removes it. A cluster that
//! `cluster stop` has ended leaves a file of another kind (`stopped`).
//!
//! State files contain the address that receives the user's data, and the token that allows changes. They are therefore
//! read and written only in a directory that no other user can enter (`private`).
//!
//! A cluster of a lesson or of a test is never in the way of the user's own (`purpose`).
//!
//! A command waits up to 500 ms for a cluster that is still starting, as after `cluster up &`. `ls`, `down` and `start`
//! do not wait.

pub(crate) mod checksums;
mod own_files;
mod private;
mod purpose;
mod records;
pub(crate) mod stopped;

use std::fs::{File, Metadata, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::debug_log::OrLog;
use crate::base::sync::Mutex;
pub(crate) use crate::client::registry::private::UnsafeReason;
use crate::client::registry::private::{OpenError, PrivateDirectory};
pub(crate) use crate::client::registry::purpose::Purpose;
use crate::client::registry::stopped::StartOptions;
use crate::model::wire::control::NodeAddress;
use crate::os::process::Guardian;

/// The name of a cluster: 1 to 64 letters, digits, `-` and `_`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClusterName(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a cluster's name has 1 to 64 letters, digits, - and _")]
pub(crate) struct InvalidName;

impl ClusterName {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for ClusterName {
    fn default() -> ClusterName {
        ClusterName("default".to_owned())
    }
}

impl std::str::FromStr for ClusterName {
    type Err = InvalidName;

    fn from_str(name: &str) -> Result<ClusterName, InvalidName> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let is_valid = (1..=64).contains(&name.len()) && name.chars().all(allowed);
        is_valid
            .then(|| ClusterName(name.to_owned()))
            .ok_or(InvalidName)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StateFile {
    pub name: String,
    pub pid: u32,
    /// The version of the cluster's program.
    pub version: String,
    /// The base URL of the control server.
    pub control: String,
    /// The token that the control server requires for changes.
    pub token: String,
    /// The same random text that the control server returns: proves that the file belongs to this server.
    pub nonce: String,
    /// RFC 3339 in UTC.
    pub started_at: String,
    pub nodes: Vec<NodeAddress>,
    /// The file that receives the output, if the cluster runs in the background.
    pub log: Option<PathBuf>,
    #[serde(default)]
    pub purpose: Purpose,
}

/// All fields of a state file.
#[derive(Debug, Serialize, Deserialize)]
struct Contents {
    #[serde(flatten)]
    state: StateFile,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    engine: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    options: Option<StartOptions>,
    /// The cluster began a repeatable run.
    #[serde(
        default,
        rename = "mayReplay",
        skip_serializing_if = "std::ops::Not::not"
    )]
    may_replay: bool,
}

/// Why a cluster's name or the directory of state files cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("a cluster called {name} is running already{}", .pid.map(|pid| format!(" (pid {pid})")).unwrap_or_default())]
    Running {
        name: String,
        /// The process that has the name, if its state file exists already.
        pid: Option<u32>,
    },
    /// No candidate directory can be created.
    #[error("no directory for state files: {path}: {source}")]
    Directory {
        /// The last directory that was tried.
        path: PathBuf,
        source: io::Error,
    },
    /// Another user could read or write the state files.
    #[error("state files are not safe in {path}: {why}")]
    Untrusted { path: PathBuf, why: UnsafeReason },
    #[error("cannot write {path}: {source}")]
    Write { path: PathBuf, source: io::Error },
}

/// Why no cluster was found.
#[derive(Debug)]
pub(crate) enum FindError {
    /// State files cannot be trusted in any directory.
    Directory(RegistryError),
    /// No cluster has that name. Without a name, none runs that a command may mean.
    NotRunning {
        name: Option<String>,
        /// The clusters that do run.
        others: Vec<String>,
    },
    /// Several clusters run, and no name was given.
    Several(Vec<String>),
}

/// Reserves a cluster's name until it is dropped, which removes the state file.
#[derive(Debug)]
pub(crate) struct StateFileLock {
    name: String,
    purpose: Purpose,
    options: Option<StartOptions>,
    claim: Mutex<Claim>,
}

/// The files of a running cluster.
#[derive(Debug)]
struct Claim {
    directory: PrivateDirectory,
    lock: File,
    published: Option<Contents>,
}

impl Claim {
    fn new(name: &str) -> Result<Claim, RegistryError> {
        let directory = own_directory()?;
        let lock_name = format!("{name}.lock");

        match lock(&directory, &lock_name) {
            Ok(Some(lock)) => {
                // Beside our lock, the state file of a killed process would count as ours. Usually there is none.
                let _ = directory.remove(&format!("{name}.json"));

                Ok(Claim {
                    directory,
                    lock,
                    published: None,
                })
            }
            Ok(None) => {
                let state = read::<StateFile>(&directory, &format!("{name}.json"));
                Err(RegistryError::Running {
                    name: name.to_owned(),
                    pid: state.map(|state| state.pid),
                })
            }
            Err(source) => Err(directory.cannot_write(&lock_name, source)),
        }
    }

    /// Returns whether other commands still find the locked file under its path.
    fn is_in_place(&self, name: &str) -> bool {
        let path = self.directory.path().join(format!("{name}.lock"));
        let identity = |file: Metadata| (file.dev(), file.ino());

        path.symlink_metadata().ok().map(identity) == self.lock.metadata().ok().map(identity)
    }

    fn write_state(&self, name: &str) -> Result<(), RegistryError> {
        match &self.published {
            Some(contents) => self.directory.replace(&format!("{name}.json"), contents),
            None => Ok(()),
        }
    }
}

impl StateFileLock {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Lets the state file say how to start this cluster again.
    pub(crate) fn set_options(&mut self, options: Option<StartOptions>) {
        self.options = options;
    }

    /// Writes the state file, so that other commands find the cluster. The built-in store has no `engine`.
    pub(crate) fn publish(
        &self,
        state: &StateFile,
        engine: Option<String>,
        may_replay: bool,
    ) -> Result<(), RegistryError> {
        let mut claim = self.claim.lock();
        claim.published = Some(Contents {
            state: state.clone(),
            engine,
            options: self.options.clone(),
            may_replay,
        });

        claim.write_state(&self.name)
    }

    /// Writes the lock and the state file again if they are gone. A logout or a cleaner of temporary files removes them,
    /// and no command could reach the cluster then.
    pub(crate) fn restore(&self) -> Result<(), RegistryError> {
        let mut claim = self.claim.lock();

        if !claim.is_in_place(&self.name) {
            let mut new = Claim::new(&self.name)?;
            new.published = claim.published.take();
            *claim = new;
        } else if claim.directory.inode(&self.file("json")).is_some() {
            return Ok(());
        }

        claim.write_state(&self.name)
    }

    /// Renames the log of this process, a [`NewLog`], after the cluster. Returns its path.
    pub(crate) fn adopt_log(&self, log: &str) -> Result<PathBuf, RegistryError> {
        let name = self.file("log");
        let directory = &self.claim.lock().directory;

        let renamed = directory.rename(log, &name);
        renamed.map_err(|source| directory.cannot_write(&name, source))?;
        Ok(directory.path().join(name))
    }

    fn file(&self, extension: &str) -> String {
        format!("{}.{extension}", self.name)
    }
}

impl Drop for StateFileLock {
    fn drop(&mut self) {
        let claim = self.claim.lock();

        // Otherwise the files with these names belong to another cluster.
        if !claim.is_in_place(&self.name) {
            return;
        }

        // `down` removes the log of a cluster, and nobody types that after the end of an owner.
        let log = self.purpose.has_owner().then_some("log");

        // The next reader recognises remaining files as leftovers.
        for extension in log.into_iter().chain(["json", "lock"]) {
            let removed = claim.directory.remove(&self.file(extension));
            removed.or_log("remove a file of the registry");
        }
    }
}

/// Reserves `name`, unless a running cluster has it.
pub(crate) fn claim_name(
    name: &ClusterName,
    purpose: Purpose,
) -> Result<StateFileLock, RegistryError> {
    Ok(StateFileLock {
        name: name.as_str().to_owned(),
        purpose,
        options: None,
        claim: Mutex::new(Claim::new(name.as_str())?),
    })
}

/// The right to stop, start or end the cluster with one name. It lasts until it is dropped, or its process ends.
pub(crate) struct Turn {
    directory: PrivateDirectory,
    file_name: String,
    _lock: File,
}

impl Turn {
    /// Returns `None` while another command has the turn.
    pub(crate) fn take(name: &str) -> Result<Option<Turn>, RegistryError> {
        let directory = own_directory()?;
        let file_name = format!("{name}.turn");

        let locked = lock(&directory, &file_name);
        let locked = locked.map_err(|source| directory.cannot_write(&file_name, source))?;

        Ok(locked.map(|lock| Turn {
            directory,
            file_name,
            _lock: lock,
        }))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let removed = self.directory.remove(&self.file_name);
        removed.or_log("remove a file of the registry");
    }
}

/// The log of a process that starts in the background. It has a temporary name until that process has reserved its
/// cluster's name, because a running cluster with that name may still be writing its own log.
pub(crate) struct NewLog {
    directory: PrivateDirectory,
    name: String,
    /// The file name after [`StateFileLock::adopt_log`].
    adopted: String,
    file: File,
    _guardian: Option<Arc<Guardian>>,
}

impl NewLog {
    /// Creates an empty log for the cluster `name`.
    pub(crate) fn create(name: &ClusterName) -> Result<NewLog, RegistryError> {
        NewLog::create_in(own_directory()?, name, None)
    }

    /// Like [`create`](Self::create), but a log that was not adopted ends with this process, even after SIGKILL.
    pub(crate) fn create_guarded(name: &ClusterName) -> Result<NewLog, RegistryError> {
        let directory = own_directory()?;
        let guardian = Guardian::start_in(directory.path().to_owned());
        let guardian = guardian.map_err(|source| directory.cannot_write(name.as_str(), source))?;

        NewLog::create_in(directory, name, Some(guardian))
    }

    fn create_in(
        directory: PrivateDirectory,
        name: &ClusterName,
        guardian: Option<Arc<Guardian>>,
    ) -> Result<NewLog, RegistryError> {
        let adopted = format!("{}.log", name.as_str());
        let name = format!("{adopted}.{}", std::process::id());
        if let Some(guardian) = &guardian {
            guardian.remove_at_end(&name);
        }

        match directory.create(&name) {
            Ok(file) => Ok(NewLog {
                directory,
                name,
                adopted,
                file,
                _guardian: guardian,
            }),
            Err(source) => Err(directory.cannot_write(&name, source)),
        }
    }

    /// Returns the temporary file name, for [`StateFileLock::adopt_log`].
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns a handle for the output of the process.
    pub(crate) fn writer(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Returns the last 64 KiB of the log.
    pub(crate) fn text(&self) -> String {
        const MAX: u64 = 64 << 10;
        let length = self.file.metadata().map_or(0, |file| file.len());
        let mut text = vec![0; length.min(MAX) as usize];
        let read = self.file.read_at(&mut text, length.saturating_sub(MAX));
        text.truncate(read.unwrap_or(0));
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Returns the log from the byte `start` on, without a last line that is still being written.
    pub(crate) fn whole_lines_from(&self, start: u64) -> Vec<u8> {
        let length = self.file.metadata().map_or(0, |file| file.len());
        let mut bytes = vec![0; length.saturating_sub(start) as usize];
        let read = self.file.read_at(&mut bytes, start).unwrap_or(0);

        let last_newline = bytes[..read].iter().rposition(|byte| *byte == b'\n');
        bytes.truncate(last_newline.map_or(0, |position| position + 1));
        bytes
    }

    /// Returns the present path.
    pub(crate) fn path(&self) -> PathBuf {
        let temporary = self.directory.path().join(&self.name);
        match temporary.exists() {
            true => temporary,
            false => self.directory.path().join(&self.adopted),
        }
    }

    /// Removes the log, unless it was adopted.
    pub(crate) fn discard(self) {
        let _ = self.directory.remove(&self.name);
    }
}

/// Removes the log that the cluster `name` has written in the background, if there is one.
pub(crate) fn remove_log(name: &str) {
    for directory in directories().unwrap_or_default() {
        let _ = directory.remove(&format!("{name}.log"));
    }
}

/// Returns the directory for new state files, which only this user can enter.
pub(crate) fn directory() -> Result<PathBuf, RegistryError> {
    Ok(own_directory()?.path().to_owned())
}

/// Returns the user's own running clusters, without those of lessons and tests.
pub(crate) fn list() -> Result<Vec<StateFile>, RegistryError> {
    let mut running = list_all()?;
    running.retain(purpose::is_users_own);

    Ok(running)
}

/// Returns all running clusters, sorted by name.
pub(crate) fn list_all() -> Result<Vec<StateFile>, RegistryError> {
    let mut running: Vec<StateFile> = Vec::new();
    for directory in directories()? {
        let names = directory.names();
        let states = names.iter().filter_map(|name| name.strip_suffix(".json"));
        running.extend(states.filter_map(|name| running_state(&directory, name)));
    }
    running.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(running)
}

/// Whether the cluster that wrote `state` still runs. Another cluster with the same name does not count.
pub(crate) fn is_running(state: &StateFile) -> bool {
    let running = list_all().unwrap_or_default();
    running.iter().any(|other| other.nonce == state.nonce)
}

/// Returns the running cluster `name`, or else the one that a command without a name means.
pub(crate) fn find(name: Option<&ClusterName>) -> Result<StateFile, FindError> {
    let running = list_all().map_err(FindError::Directory)?;
    let meant = match name {
        Some(name) => Vec::from_iter(running.iter().find(|state| state.name == name.as_str())),
        None => purpose::meant_without_name(&running),
    };

    match meant.as_slice() {
        [state] => Ok((*state).clone()),
        [] => Err(FindError::NotRunning {
            name: name.map(|name| name.as_str().to_owned()),
            others: running.iter().map(|state| state.name.clone()).collect(),
        }),
        several => {
            let names = several.iter().map(|state| state.name.clone());
            Err(FindError::Several(names.collect()))
        }
    }
}

/// Returns the state of the cluster `name` if it runs, and removes leftovers otherwise.
fn running_state(directory: &PrivateDirectory, name: &str) -> Option<StateFile> {
    let (state_name, lock_name) = (format!("{name}.json"), format!("{name}.lock"));
    match lock(directory, &lock_name) {
        Ok(Some(_lock)) => {
            directory
                .remove(&state_name)
                .or_log("remove a file of the registry");
            directory
                .remove(&lock_name)
                .or_log("remove a file of the registry");
            None
        }
        Ok(None) => read(directory, &state_name),
        Err(_) => None,
    }
}

/// Returns the engine of the cluster that wrote `state`, unless its store is the built-in one.
pub(crate) fn engine(state: &StateFile) -> Option<String> {
    contents(state)?.engine
}

/// Returns how to start the cluster that wrote `state` again, if that is possible.
pub(crate) fn start_options(state: &StateFile) -> Option<StartOptions> {
    contents(state)?.options
}

/// Whether the cluster that wrote `state` can go back or forward in time.
pub(crate) fn may_replay(state: &StateFile) -> bool {
    contents(state).is_some_and(|contents| contents.may_replay)
}

fn contents(state: &StateFile) -> Option<Contents> {
    let name = format!("{}.json", state.name);
    let mut files = directories()
        .ok()?
        .into_iter()
        .filter_map(|directory| read::<Contents>(&directory, &name));
    files.find(|file| file.state.nonce == state.nonce)
}

fn read<T: serde::de::DeserializeOwned>(directory: &PrivateDirectory, name: &str) -> Option<T> {
    serde_json::from_str(&io::read_to_string(directory.read(name).ok()?).ok()?).ok()
}

/// Locks the file `name`; `None` if another process holds the lock.
fn lock(directory: &PrivateDirectory, name: &str) -> io::Result<Option<File>> {
    loop {
        let file = directory.open_or_create(name)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // The previous holder may have removed the file before we locked it.
        let locked = file.metadata()?;
        if directory.inode(name) == Some((locked.dev(), locked.ino())) {
            return Ok(Some(file));
        }
    }
}

/// Returns the possible directories, best first: the user's runtime directory, then one in the system's temporary
/// directory. Each runtime directory has a substitute of its own, so it isolates its clusters even if it is unusable.
fn candidate_directories() -> Vec<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let temporary = std::env::temp_dir();
    let Some(runtime) = std::env::var_os("XDG_RUNTIME_DIR").filter(|path| !path.is_empty()) else {
        return vec![temporary.join(format!("cluster-{user}"))];
    };
    let own = Path::new(&runtime).join("cluster");
    let hash = crc32fast::hash(own.as_os_str().as_encoded_bytes());
    vec![own, temporary.join(format!("cluster-{user}-{hash:08x}"))]
}

/// Returns the directory for new state files, and creates it if necessary.
fn own_directory() -> Result<PrivateDirectory, RegistryError> {
    let mut failure = None;
    for path in candidate_directories() {
        match PrivateDirectory::make(&path) {
            Ok(directory) => return Ok(directory),
            Err(error) => failure = Some(registry_error(path, error)),
        }
    }
    // There is always at least one candidate.
    Err(failure.unwrap_or(RegistryError::Directory {
        path: PathBuf::new(),
        source: io::ErrorKind::NotFound.into(),
    }))
}

/// Returns all directories that may contain state files. If the only possible one is unsafe, that is an error: other
/// users could have written the state files in it.
fn directories() -> Result<Vec<PrivateDirectory>, RegistryError> {
    let (mut usable, mut can_be_created) = (Vec::new(), false);
    let mut failure = None;
    for path in candidate_directories() {
        match PrivateDirectory::open(&path) {
            Ok(directory) => usable.push(directory),
            Err(OpenError::Untrusted(why)) => {
                failure.get_or_insert(RegistryError::Untrusted { path, why });
            }
            // If the directory can be created, this user simply has no clusters yet.
            Err(OpenError::Failed(_)) => can_be_created |= path.parent().is_some_and(Path::is_dir),
        }
    }
    match failure {
        Some(failure) if usable.is_empty() && !can_be_created => Err(failure),
        _ => Ok(usable),
    }
}

fn registry_error(path: PathBuf, error: OpenError) -> RegistryError {
    match error {
        OpenError::Untrusted(why) => RegistryError::Untrusted { path, why },
        OpenError::Failed(source) => RegistryError::Directory { path, source },
    }
}
