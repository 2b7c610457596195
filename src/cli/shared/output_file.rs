//! Writes an output file so that a failure leaves the old file whole.
//!
//! The contents go to a draft in the same directory, and a rename then puts the draft in the place of the file. A
//! symbolic link stays, and the file behind it is replaced. There are two exceptions:
//!
//! - A stream gets the bytes at once. That is a pipe, a device, or a name for a descriptor such as `/dev/stdout`.
//! - A file is overwritten in place if a rename is impossible, or would lose its owner, its other hard links or its
//!   ACL. The contents then wait in memory until they are complete.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::base::debug_log::OrLog;
use crate::cli::shared::{CliError, shutdown_signal};
use crate::os::descriptors::{self, Descriptor, Destination, directory_of};

/// The mode of a new file, before the umask.
pub(crate) const SHARED: u32 = 0o666;
pub(crate) const PRIVATE: u32 = 0o600;

/// Linux lists at most so many bytes of the names of extended attributes.
const MAX_ATTRIBUTE_NAMES: usize = 64 << 10;

/// Replaces the contents of `file`, or creates it.
pub(crate) fn write(file: &Path, text: &str) -> Result<(), CliError> {
    let written = OutputFile::open(file, SHARED).and_then(|mut output| {
        output.write_all(text.as_bytes())?;
        output.finish()
    });

    match written {
        // As with any output, a reader such as `head` may leave early.
        Err(error) if error.kind() == ErrorKind::BrokenPipe && is_standard_output(file) => Ok(()),
        written => written.map_err(|error| CliError::system(&cannot_write(file), &error)),
    }
}

/// Overwrites an existing file. This needs no space on the disk if `text` is no longer than the old contents.
pub(crate) fn write_in_place(file: &Path, text: &str) -> io::Result<()> {
    overwrite(&open_existing(file)?, text.as_bytes())
}

/// Creates `file`, and fails if it exists.
pub(crate) fn write_new(file: &Path, text: &str) -> io::Result<()> {
    shutdown_signal::survive_file_size_limit();
    let mut created = File::create_new(file)?;

    // Half a file would block the next attempt.
    let written = created.write_all(text.as_bytes());
    if written.is_err() {
        fs::remove_file(file).or_log("remove half a file");
    }
    written
}

/// Fails if a file cannot be written, so that the user learns it before a long run and not after it. Includes
/// [`reserve_descriptor`].
pub(crate) fn check_writable(file: Option<&PathBuf>) -> Result<(), CliError> {
    let Some(file) = file else { return Ok(()) };

    let checked = Destination::of(file).and_then(|destination| match destination {
        Destination::Path(target) => probe(&target),
        Destination::Descriptor(descriptor) => descriptor.reserve(),
    });
    checked.map_err(|error| usage_error(file, &error))
}

/// If `file` names a descriptor, fails unless that takes output. If it is standard output, all that the command prints
/// from now on goes to standard error. So call this before the first print.
pub(crate) fn reserve_descriptor(file: &Path) -> Result<(), CliError> {
    let Some(descriptor) = Descriptor::behind(file) else {
        return Ok(());
    };
    descriptor
        .reserve()
        .map_err(|error| usage_error(file, &error))
}

fn probe(target: &Path) -> io::Result<()> {
    match fs::metadata(target) {
        // The contents must survive if the run is interrupted.
        Ok(found) if found.is_file() || found.is_dir() => {
            OpenOptions::new().append(true).open(target).map(drop)
        }
        // A pipe may be opened only once, for the output itself.
        Ok(_) => Ok(()),
        Err(_) => {
            File::create_new(target)?;
            fs::remove_file(target).or_log("remove a probe");
            Ok(())
        }
    }
}

fn usage_error(file: &Path, error: &io::Error) -> CliError {
    CliError::usage(format!("{}: {error}", cannot_write(file)))
}

/// Whether a write adds to `file`, and replaces nothing. A command must write such a file only once.
pub(crate) fn is_stream(file: &Path) -> bool {
    Descriptor::behind(file).is_some() || (file.exists() && !file.is_file())
}

pub(crate) fn is_standard_output(file: &Path) -> bool {
    matches!(
        Descriptor::behind(file),
        Some(Descriptor::Own(descriptors::STDOUT))
    )
}

pub(crate) fn cannot_write(file: &Path) -> String {
    format!("cannot write {}", file.display())
}

/// The new contents of a file. If it is dropped before [`OutputFile::finish`], the old file stays as it is.
pub(crate) enum OutputFile {
    Stream(File),
    Beside {
        draft: NamedTempFile,
        target: PathBuf,
    },
    InPlace {
        file: File,
        contents: Vec<u8>,
    },
}

impl OutputFile {
    /// An existing file keeps its mode, and a new one gets `new_mode`.
    pub(crate) fn open(path: &Path, new_mode: u32) -> io::Result<OutputFile> {
        shutdown_signal::survive_file_size_limit();

        let target = match Destination::of(path)? {
            Destination::Path(target) => target,
            Destination::Descriptor(descriptor) => {
                return descriptor.open().map(OutputFile::Stream);
            }
        };

        // A rename would also replace a file that the user may not write, so the system checks that here.
        let file = match open_existing(path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let draft = draft_beside(&target, new_mode)?;
                return Ok(OutputFile::Beside { draft, target });
            }
            Err(error) => return Err(error),
        };

        let old = file.metadata()?;
        if !old.is_file() {
            return Ok(OutputFile::Stream(file));
        }

        let can_be_replaced = old.nlink() == 1 && !has_attributes(&file);
        if can_be_replaced
            && let Ok(draft) = draft_like(&target, &old)
            && can_stand_for(draft.as_file(), &old)
        {
            return Ok(OutputFile::Beside { draft, target });
        }

        let contents = Vec::new();
        Ok(OutputFile::InPlace { file, contents })
    }

    pub(crate) fn is_stream(&self) -> bool {
        matches!(self, OutputFile::Stream(_))
    }

    pub(crate) fn is_terminal(&self) -> bool {
        matches!(self, OutputFile::Stream(file) if file.is_terminal())
    }

    /// Puts the new contents in the place of the old ones.
    pub(crate) fn finish(self) -> io::Result<()> {
        match self {
            OutputFile::Stream(_) => Ok(()),
            OutputFile::Beside { draft, target } => rename(draft, &target),
            OutputFile::InPlace { file, contents } => overwrite(&file, &contents),
        }
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            OutputFile::Stream(file) => descriptors::write(file, bytes),
            OutputFile::Beside { draft, .. } => draft.as_file_mut().write(bytes),
            OutputFile::InPlace { contents, .. } => contents.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// With `O_CREAT`, Linux refuses a file that another user has planted in a directory such as `/tmp`.
fn open_existing(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(path.exists()).truncate(false);
    options.open(path)
}

/// A draft inherits the default ACL of its directory. A mount point lies on another file system than its directory.
fn can_stand_for(draft: &File, old: &Metadata) -> bool {
    let is_on_same_device = draft.metadata().is_ok_and(|new| new.dev() == old.dev());

    is_on_same_device && !has_attributes(draft)
}

/// Returns whether the file has an ACL, or extended attributes of its user.
fn has_attributes(file: &File) -> bool {
    let mut names = vec![0_u8; MAX_ATTRIBUTE_NAMES];
    let length = rustix::fs::flistxattr(file, &mut names[..]).unwrap_or(0);

    let mut names = names[..length].split(|byte| *byte == 0);
    names.any(|name| name.starts_with(b"system.") || name.starts_with(b"user."))
}

fn draft_beside(target: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode);

    // The errors of `tempfile_in` would name the draft, which the user does not know.
    tempfile::Builder::new()
        .prefix(".cluster-")
        .make_in(directory_of(target), |path| options.open(path))
}

/// Creates a draft with the owner, the group and the mode of the old file.
fn draft_like(target: &Path, old: &Metadata) -> io::Result<NamedTempFile> {
    let draft = draft_beside(target, PRIVATE)?;
    let file = draft.as_file();

    let new = file.metadata()?;
    if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
        fchown(file, Some(old.uid()), Some(old.gid()))?;
    }

    file.set_permissions(old.permissions())?;
    Ok(draft)
}

fn rename(draft: NamedTempFile, target: &Path) -> io::Result<()> {
    // Some file systems report a full disk only now.
    draft.as_file().sync_all()?;

    let Err(refused) = draft.persist(target) else {
        return Ok(());
    };

    // No rename replaces a mount point, such as a single file that is mounted into a container.
    let Ok(file) = open_existing(target) else {
        return Err(refused.error);
    };
    let contents = fs::read(refused.file.path())?;
    refused.file.close()?;
    overwrite(&file, &contents)
}

/// Writes the end first, because only the end needs more space or can exceed `ulimit -f`. If that fails, the old bytes
/// are still whole. A copy-on-write file system can also run out of space in the second write.
fn overwrite(file: &File, contents: &[u8]) -> io::Result<()> {
    let old_length = file.metadata()?.len();
    let last_byte = contents.len().saturating_sub(1) as u64;
    let (start, end) = contents.split_at(old_length.min(last_byte) as usize);

    if let Err(error) = file.write_all_at(end, start.len() as u64) {
        file.set_len(old_length)
            .or_log("restore the length of a file");
        return Err(error);
    }

    file.write_all_at(start, 0)?;
    file.set_len(contents.len() as u64)
}
