//! A directory that only its owner can enter.
//!
//! On a shared machine, other users can create a directory or a link with our name in the temporary directory. So the
//! directory is checked before any file in it is opened. Files are opened relative to the checked directory, even if
//! its path now leads elsewhere, and links are never followed.

use std::fs::{DirBuilder, File, Metadata};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use rustix::fs::{AtFlags, Dir, Mode, OFlags};
use serde::Serialize;

use crate::client::registry::RegistryError;

/// An open directory that belongs to this user and has mode 0700.
#[derive(Debug)]
pub(super) struct PrivateDirectory {
    path: PathBuf,
    handle: File,
}

/// Why a directory cannot be used.
#[derive(Debug)]
pub(super) enum OpenError {
    /// It does not exist, or the system denies access.
    Failed(io::Error),
    /// Another user could read or write files in it.
    Untrusted(UnsafeReason),
}

/// Why a directory is unsafe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnsafeReason {
    Link,
    /// It belongs to the user with this id.
    Owner(u32),
    /// Its mode lets other users enter.
    Mode(u32),
}

impl fmt::Display for UnsafeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UnsafeReason::Link => write!(f, "it is a symbolic link"),
            UnsafeReason::Owner(user) => write!(f, "it belongs to another user (uid {user})"),
            UnsafeReason::Mode(mode) => write!(f, "other users may enter it (mode {mode:03o})"),
        }
    }
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> OpenError {
        OpenError::Failed(error)
    }
}

impl PrivateDirectory {
    /// Opens `path`, and creates it if it does not exist.
    pub(super) fn make(path: &Path) -> Result<PrivateDirectory, OpenError> {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error.into()),
            _ => PrivateDirectory::open(path),
        }
    }

    pub(super) fn open(path: &Path) -> Result<PrivateDirectory, OpenError> {
        // This first check only gives a better message than the system's "permission denied".
        check(&path.symlink_metadata()?)?;
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = rustix::fs::open(path, flags, Mode::empty()).map_err(io::Error::from)?;
        let handle = File::from(handle);
        // The path may have changed since the first check.
        check(&handle.metadata()?)?;
        Ok(PrivateDirectory {
            path: path.to_owned(),
            handle,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn read(&self, name: &str) -> io::Result<File> {
        self.file(name, OFlags::RDONLY)
    }

    /// Opens a file for locking, and creates it if it does not exist.
    pub(super) fn open_or_create(&self, name: &str) -> io::Result<File> {
        self.file(name, OFlags::RDWR | OFlags::CREATE)
    }

    /// Creates a new file and removes an existing one of that name.
    pub(super) fn create(&self, name: &str) -> io::Result<File> {
        match self.remove(name) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => self.file(name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL),
        }
    }

    fn file(&self, name: &str, flags: OFlags) -> io::Result<File> {
        // `NONBLOCK` keeps a named pipe from blocking this process.
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::openat(&self.handle, name, flags, Mode::RUSR | Mode::WUSR)?;
        let file = File::from(file);
        let found = file.metadata()?;
        // Other users may have put files here before the directory was private.
        match found.is_file() && found.uid() == user() && found.nlink() <= 1 {
            true => Ok(file),
            false => Err(io::Error::other(
                "it is not a regular file that belongs only to you",
            )),
        }
    }

    /// Writes `contents` as JSON into the file `name`.
    pub(super) fn replace(
        &self,
        name: &str,
        contents: &impl Serialize,
    ) -> Result<(), RegistryError> {
        let new = format!("{name}.new");
        let write = || {
            let mut file = self.create(&new)?;
            file.write_all(&serde_json::to_vec_pretty(contents)?)?;

            // Renaming is atomic, so readers never see half a file.
            self.rename(&new, name)
        };

        write().map_err(|source| self.cannot_write(name, source))
    }

    pub(super) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(rustix::fs::renameat(&self.handle, from, &self.handle, to)?)
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(&self.handle, name, AtFlags::empty())?)
    }

    /// Returns the device and inode of the file `name`.
    pub(super) fn inode(&self, name: &str) -> Option<(u64, u64)> {
        let found = rustix::fs::statat(&self.handle, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        Some((found.st_dev as u64, found.st_ino as u64))
    }

    /// Returns the names of all files.
    pub(super) fn names(&self) -> Vec<String> {
        let entries = Dir::read_from(&self.handle).into_iter().flatten().flatten();
        let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.collect()
    }

    pub(super) fn has_files(&self) -> bool {
        self.names().iter().any(|name| name != "." && name != "..")
    }

    pub(super) fn cannot_write(&self, name: &str, source: io::Error) -> RegistryError {
        let path = self.path.join(name);
        RegistryError::Write { path, source }
    }
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

fn check(found: &Metadata) -> Result<(), OpenError> {
    let mode = found.mode() & 0o777;
    if found.is_symlink() {
        return Err(OpenError::Untrusted(UnsafeReason::Link));
    }
    if !found.is_dir() {
        return Err(io::Error::from(io::ErrorKind::NotADirectory).into());
    }
    if found.uid() != user() {
        return Err(OpenError::Untrusted(UnsafeReason::Owner(found.uid())));
    }
    if mode & 0o077 != 0 {
        return Err(OpenError::Untrusted(UnsafeReason::Mode(mode)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn unsafe_reason(path: &Path) -> Option<UnsafeReason> {
        match PrivateDirectory::make(path) {
            Err(OpenError::Untrusted(why)) => Some(why),
            _ => None,
        }
    }

    #[test]
    fn directory_that_other_users_can_enter_is_rejected() {
        let home = tempfile::tempdir().expect("a directory");
        let (real, link) = (home.path().join("real"), home.path().join("link"));
        assert!(PrivateDirectory::make(&real).is_ok());
        symlink(&real, &link).expect("a link");
        assert_eq!(unsafe_reason(&link), Some(UnsafeReason::Link));
        for mode in [0o755, 0o710, 0o701, 0o770] {
            fs::set_permissions(&real, Permissions::from_mode(mode)).expect("its mode");
            assert_eq!(unsafe_reason(&real), Some(UnsafeReason::Mode(mode)));
        }
    }

    #[test]
    fn links_in_the_directory_are_never_followed() {
        let home = tempfile::tempdir().expect("a directory");
        let private = home.path().join("private");
        let directory = PrivateDirectory::make(&private).expect("a directory");
        let elsewhere = home.path().join("elsewhere");
        fs::write(&elsewhere, "theirs").expect("a file");
        symlink(&elsewhere, private.join("link")).expect("a link");
        fs::hard_link(&elsewhere, private.join("hard")).expect("a link");
        for name in ["link", "hard"] {
            assert!(directory.read(name).is_err(), "{name} is read");
            assert!(directory.open_or_create(name).is_err(), "{name} is locked");
            let file = directory.create(name);
            io::Write::write_all(&mut file.expect("a new file"), b"ours").expect("to write");
        }
        assert_eq!(fs::read(&elsewhere).expect("a file"), b"theirs");
        assert_eq!(fs::read(private.join("link")).expect("a file"), b"ours");
    }
}
