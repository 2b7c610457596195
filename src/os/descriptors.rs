//! Writes to the descriptor that a path such as `/dev/stdout` or `/dev/fd/3` names.
//!
//! On Linux, opening such a path opens the file behind it again. The new descriptor starts at offset 0, has no
//! `O_APPEND`, and may write where the caller has allowed only reading. So this module duplicates the descriptor.
//!
//! A command's own lines must not mix with a file on standard output, where any descriptor may lead, as after `3>&1`.
//! [`duplicate`] therefore points descriptor 1 to standard error. That covers each later print, and each child process.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, FdFlag, OFlag, fcntl};
use nix::unistd::dup2;
use rustix::event::{PollFd, PollFlags, poll};

use crate::base::sync::Mutex;
use crate::os::inherited::is_inherited;

pub(crate) const STDOUT: RawFd = 1;
const STDERR: RawFd = 2;

/// Linux follows at most this many symbolic links in one path.
const MAX_LINKS: usize = 40;

/// A link in `/proc/PID/fd` has this bit if its descriptor is open for writing.
const OWNER_MAY_WRITE: u32 = 0o200;

/// The caller's standard output, once descriptor 1 leads to standard error.
static RESERVED_STDOUT: Mutex<Option<File>> = Mutex::new(None);

/// What a path names, behind all symbolic links.
pub(crate) enum Destination {
    /// It need not exist.
    Path(PathBuf),
    Descriptor(Descriptor),
}

pub(crate) enum Descriptor {
    Own(RawFd),
    /// The path `/proc/PID/fd/N` of another process.
    Foreign(PathBuf),
}

impl Destination {
    pub(crate) fn of(path: &Path) -> io::Result<Destination> {
        let mut path = path.to_owned();

        for _ in 0..MAX_LINKS {
            if let Some(descriptor) = Descriptor::named_by(&path) {
                return Ok(Destination::Descriptor(descriptor));
            }

            let directory = directory_of(&path).canonicalize()?;
            match fs::read_link(&path) {
                Ok(next) => path = directory.join(next),
                Err(_) => return Ok(Destination::Path(path)),
            }
        }
        Err(rustix::io::Errno::LOOP.into())
    }
}

impl Descriptor {
    /// Returns the descriptor that `path` names, also through symbolic links.
    pub(crate) fn behind(path: &Path) -> Option<Descriptor> {
        match Destination::of(path) {
            Ok(Destination::Descriptor(descriptor)) => Some(descriptor),
            Ok(Destination::Path(_)) | Err(_) => None,
        }
    }

    fn named_by(path: &Path) -> Option<Descriptor> {
        let name = path.file_name()?.to_str()?;
        let directory = directory_of(path);

        // Without `/proc`, these directories do not exist.
        let directory = directory.canonicalize().unwrap_or(directory.to_owned());
        let number = match name {
            "stdout" if directory == Path::new("/dev") => return Some(Descriptor::Own(STDOUT)),
            "stderr" if directory == Path::new("/dev") => return Some(Descriptor::Own(STDERR)),
            number => number.parse().ok().filter(|number: &RawFd| *number >= 0)?,
        };
        if directory == Path::new("/dev/fd") {
            return Some(Descriptor::Own(number));
        }
        if !directory.starts_with("/proc") || !directory.ends_with("fd") {
            return None;
        }

        let this_process = Path::new("/proc/self");
        let this_process = this_process.canonicalize().unwrap_or(this_process.into());
        Some(if directory.starts_with(this_process) {
            Descriptor::Own(number)
        } else {
            Descriptor::Foreign(path.to_owned())
        })
    }

    /// Fails unless the descriptor takes output. Moves the command's own lines out of the file's way.
    pub(crate) fn reserve(&self) -> io::Result<()> {
        match self {
            Descriptor::Own(number) => duplicate(*number).map(drop),
            Descriptor::Foreign(link) if is_stdout(&check_foreign(link)?) => {
                reserve_stdout().map(drop)
            }
            // A pipe may be opened only once, for the output itself.
            Descriptor::Foreign(_) => Ok(()),
        }
    }

    pub(crate) fn open(&self) -> io::Result<File> {
        match self {
            Descriptor::Own(number) => duplicate(*number),
            Descriptor::Foreign(link) if is_stdout(&check_foreign(link)?) => reserve_stdout(),
            // We cannot share its offset. Appending destroys nothing.
            Descriptor::Foreign(link) => File::options().append(true).open(link),
        }
    }
}

pub(crate) fn directory_of(file: &Path) -> &Path {
    let parent = file
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Returns the metadata of the file behind `link`.
fn check_foreign(link: &Path) -> io::Result<fs::Metadata> {
    if fs::symlink_metadata(link)?.mode() & OWNER_MAY_WRITE == 0 {
        return Err(io::Error::other("that descriptor is open only for reading"));
    }
    fs::metadata(link)
}

fn duplicate(number: RawFd) -> io::Result<File> {
    check_writable(number)?;

    let stdout = reserve_stdout()?;
    if number == STDOUT {
        return Ok(stdout);
    }

    // Safe code cannot own a descriptor by its number, but it can replace one that it owns.
    let file = File::open("/dev/null")?;
    dup2(number, file.as_raw_fd())?;
    fcntl(file.as_raw_fd(), FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    Ok(file)
}

fn check_writable(number: RawFd) -> io::Result<()> {
    // If the caller has left the number free, one of our own sockets or files may have it by now.
    if !is_inherited(number) {
        return Err(io::Error::other(format!(
            "descriptor {number} is not open; open it in the shell, as in {number}>FILE"
        )));
    }

    let flags = OFlag::from_bits_truncate(fcntl(number, FcntlArg::F_GETFL)?);
    if flags & OFlag::O_ACCMODE == OFlag::O_RDONLY {
        return Err(io::Error::other(format!(
            "descriptor {number} is open only for reading; open it for writing, as in {number}>FILE"
        )));
    }
    Ok(())
}

/// Whether descriptor 1 leads to `file` at present.
fn is_stdout(file: &fs::Metadata) -> bool {
    let stdout = io::stdout().as_fd().try_clone_to_owned();
    let stdout = stdout.and_then(|stdout| File::from(stdout).metadata());

    stdout.is_ok_and(|stdout| (stdout.dev(), stdout.ino()) == (file.dev(), file.ino()))
}

/// Returns the caller's standard output. From now on, descriptor 1 leads to standard error.
fn reserve_stdout() -> io::Result<File> {
    let mut reserved = RESERVED_STDOUT.lock();
    if let Some(stdout) = &*reserved {
        return stdout.try_clone();
    }

    let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    dup2(STDERR, STDOUT)?;
    reserved.insert(stdout).try_clone()
}

/// Waits until `file` takes some of the `bytes`. The caller may have made a shared descriptor non-blocking.
pub(crate) fn write(mut file: &File, bytes: &[u8]) -> io::Result<usize> {
    loop {
        match file.write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                poll(&mut [PollFd::new(file, PollFlags::OUT)], None)?;
            }
            written => return written,
        }
    }
}
