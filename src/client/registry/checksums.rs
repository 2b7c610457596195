//! Shows whether a data directory still holds what `stop` has left there. A cleaner of temporary files removes single
//! files, and a user may put an older copy back. The nodes would then start with fewer writes, and could not notice.
//!
//! Each node has one checksum over the names and the contents of its files. Other files in the directory do not count.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crc32fast::Hasher;
use serde::{Deserialize, Serialize};

use super::own_files::belongs_to_disk;
use crate::os::checksum;
use crate::os::desktop_files::is_desktop_file;

/// Which files in the folder of a node hold its data.
#[derive(Clone, Copy)]
pub(crate) enum DataFiles {
    OfBuiltInStore,
    /// A program may read any file, except those of a file manager.
    OfProgram,
    /// As in the checksums of version 0.4.0.
    All,
}

impl DataFiles {
    fn include(self, file: &Path) -> bool {
        let name = file.file_name().unwrap_or_default();

        match self {
            DataFiles::OfBuiltInStore => belongs_to_disk(&name.to_string_lossy()),
            DataFiles::OfProgram => !is_desktop_file(name),
            DataFiles::All => true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Checksums(BTreeMap<String, Disk>);

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Disk {
    files: usize,
    checksum: u32,
}

/// The nodes whose disks differ from their checksums.
#[derive(Debug, Default)]
pub(crate) struct Differences {
    pub(crate) gone: Vec<String>,
    pub(crate) incomplete: Vec<String>,
    pub(crate) changed: Vec<String>,
}

impl Checksums {
    pub(crate) fn of(
        directory: &Path,
        nodes: &[String],
        counted: DataFiles,
    ) -> io::Result<Checksums> {
        let mut disks = BTreeMap::new();
        for node in nodes {
            disks.insert(node.clone(), Disk::read(directory, node, counted)?);
        }

        Ok(Checksums(disks))
    }

    pub(crate) fn compare_with(
        &self,
        directory: &Path,
        counted: DataFiles,
    ) -> io::Result<Differences> {
        let mut differences = Differences::default();

        for (node, before) in &self.0 {
            let now = Disk::read(directory, node, counted)?;
            if now == *before || Disk::read(directory, node, DataFiles::All)? == *before {
                continue;
            }

            let list = match now.files {
                0 => &mut differences.gone,
                files if files < before.files => &mut differences.incomplete,
                _ => &mut differences.changed,
            };
            list.push(node.clone());
        }

        Ok(differences)
    }
}

impl Disk {
    fn read(directory: &Path, node: &str, counted: DataFiles) -> io::Result<Disk> {
        let files = files_of(directory, node, counted)?;

        let mut hasher = Hasher::new();
        for file in &files {
            add_file(&mut hasher, file)?;
        }

        Ok(Disk {
            files: files.len(),
            checksum: hasher.finalize(),
        })
    }
}

/// A directory that we cannot read counts as one with files.
pub(crate) fn has_files(directory: &Path, node: &str) -> bool {
    !files_of(directory, node, DataFiles::OfProgram).is_ok_and(|files| files.is_empty())
}

/// Returns the file of `node` that was modified last.
pub(crate) fn newest_file(directory: &Path, node: &str, counted: DataFiles) -> Option<PathBuf> {
    let files = files_of(directory, node, counted).ok()?;
    let modified = |file: &PathBuf| file.metadata().ok()?.modified().ok();

    files.into_iter().max_by_key(modified)
}

fn files_of(directory: &Path, node: &str, counted: DataFiles) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();

    // A node has a directory. With several leaders, it has one file.
    list_files(&directory.join(node), &mut files)?;
    files.retain(|file| counted.include(file));
    list_files(&directory.join(format!("{node}.log")), &mut files)?;

    files.sort();
    Ok(files)
}

/// Adds the regular files at `path` and below it to `files`. It follows no link.
fn list_files(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    let found = match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };

    // An empty file, such as a lock, holds no data.
    if found.is_file() && found.len() > 0 {
        files.push(path.to_owned());
    }

    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            list_files(&entry?.path(), files)?;
        }
    }
    Ok(())
}

fn add_file(hasher: &mut Hasher, path: &Path) -> io::Result<()> {
    hasher.update(path.file_name().unwrap_or_default().as_encoded_bytes());
    checksum::of_file(path)?.add_to(hasher);
    Ok(())
}
