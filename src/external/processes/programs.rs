//! Finds the programs of a recipe, and decides under which user and in which directory they run.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::external::processes::EngineSpec;
use crate::external::processes::recipe::ProcessRecipe;
use crate::hosts::cluster::StartError;
use crate::os::process::{Guardian, User, find_program};

/// Returns the directories that `pattern` matches, the highest version first. A `*` stands for one name.
fn directories(pattern: &str) -> Vec<PathBuf> {
    let Some((parent, rest)) = pattern.split_once("/*") else {
        return vec![pattern.into()];
    };
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    let version = |name: &str| {
        Vec::from_iter(
            name.split(|c: char| !c.is_ascii_digit())
                .filter_map(|it| it.parse::<u64>().ok()),
        )
    };
    names.sort_by_key(|name| std::cmp::Reverse(version(name)));
    Vec::from_iter(
        names
            .iter()
            .map(|name| format!("{parent}/{name}{rest}").into()),
    )
}

impl EngineSpec {
    fn further_directories(&self) -> impl Iterator<Item = PathBuf> {
        self.recipe
            .path
            .iter()
            .flat_map(|pattern| directories(pattern))
    }

    /// A relative path begins in the directory of the recipe.
    pub(super) fn find_program(&self, name: &str) -> Option<PathBuf> {
        let name = name.replace("{{recipe-dir}}", ".");
        if name.contains('/') {
            return Some(self.directory.join(&name)).filter(|path| path.is_file());
        }
        let further = || {
            self.further_directories()
                .find_map(|directory| find_program(directory.join(&name).to_str()?))
        };
        find_program(&name).or_else(further)
    }

    /// Returns `PATH` with the directories of the recipe, if it has any.
    pub(super) fn search_path(&self) -> Option<OsString> {
        let own = std::env::var_os("PATH").filter(|_| !self.recipe.path.is_empty())?;
        std::env::join_paths(std::env::split_paths(&own).chain(self.further_directories())).ok()
    }

    /// Fails unless all programs of `process` exist.
    pub(crate) fn check_programs(&self, process: &ProcessRecipe) -> Result<(), StartError> {
        let names = process
            .command
            .first()
            .into_iter()
            .chain(process.prepare.first())
            .chain(&process.needs);
        names
            .into_iter()
            .try_for_each(|name| self.program(process, name).map(drop))
    }

    pub(super) fn program(
        &self,
        process: &ProcessRecipe,
        name: &str,
    ) -> Result<PathBuf, StartError> {
        self.find_program(name).ok_or_else(|| {
            let name = name.replace("{{recipe-dir}}", ".");
            let message = format!(
                "{} needs the program {name}, which was not found",
                self.recipe.name
            );
            let hint = process.install.as_ref().map_or(
                "install it, or add its directory to PATH".to_owned(),
                |how| format!("install it: {how}"),
            );
            StartError::failed(ErrorCode::NotInstalled, message, hint)
        })
    }

    /// Returns the user as whom the processes run, unless that is our own.
    pub(super) fn user(&self) -> Result<Option<User>, StartError> {
        let Some(name) = &self.recipe.user else {
            return Ok(None);
        };
        User::for_root(name).map_err(|error| {
            let message = format!(
                "root runs {} as the user {name}, but: {error}",
                self.recipe.name
            );
            StartError::failed(
                ErrorCode::BootFailed,
                message,
                "create that user, or name another `user` in a copy of the recipe",
            )
        })
    }
}

/// Starts a guardian whose temporary directories `user` can reach.
pub(super) fn guardian_for(user: Option<User>) -> io::Result<Arc<Guardian>> {
    let own = std::env::temp_dir();
    match user.and_then(|user| user.barrier(&own.canonicalize().ok()?).map(drop)) {
        Some(()) => Guardian::start_in("/tmp".into()),
        None => Guardian::start(),
    }
}

/// Makes a temporary directory that `user` may pass through, but not list.
pub(super) fn temporary_directory(guardian: &Guardian, user: Option<User>) -> io::Result<PathBuf> {
    let path = guardian.temporary_directory()?;
    if user.is_some() {
        fs::set_permissions(&path, fs::Permissions::from_mode(0o711))?;
    }
    Ok(path)
}

/// Refuses a data directory that `user` cannot reach. Its rights are not ours to change.
pub(super) fn check_reach(root: &Path, user: Option<User>) -> Result<(), StartError> {
    let Some(closed) = user.and_then(|user| user.barrier(root)) else {
        return Ok(());
    };
    let closed = quote_path(closed);
    let message = format!("root runs this engine as another user, who may not enter {closed}");
    Err(StartError::failed(
        ErrorCode::Disk,
        message,
        format!("choose another --data-dir, or type: chmod o+x {closed}"),
    ))
}

/// Creates `path` for `user`. An existing directory keeps its owner.
pub(super) fn create_directory(path: &Path, user: Option<User>) -> io::Result<()> {
    match (fs::create_dir(path), user) {
        (Ok(()), Some(User { uid, gid })) => {
            fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
            lchown(path, Some(uid), Some(gid))
        }
        (Err(error), _) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Creates a file that only `user` can read, because it may hold a password. It follows no link that this user may have left at `path`.
pub(super) fn create_file(path: &Path, text: &str, user: Option<User>) -> io::Result<()> {
    let mut options = fs::File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    fchown(&file, user.map(|user| user.uid), user.map(|user| user.gid))
}
