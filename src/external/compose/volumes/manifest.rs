//! Records what we have copied into a container, as one checksum for each path. `updates` compares the files with that.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::external::programs::files::draft;
use crate::external::programs::{Entry, Files};
use crate::os::checksum::{self, Checksum};

/// The paths are those of the container.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Manifest(BTreeMap<PathBuf, Copied>);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Copied {
    pub(super) original: Content,
    /// It differs from `original` in a script whose paths we have rewritten.
    pub(super) written: Content,
    pub(super) mode: u32,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Content {
    Absent,
    Directory,
    File {
        length: u64,
        checksum: u32,
    },
    Link(u32),
    /// A pipe, for example, or a file that we may not read.
    Other,
}

impl Manifest {
    /// Earlier versions wrote none, and a service can damage its own.
    pub(super) fn read(file: &Path) -> Manifest {
        serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
    }

    pub(super) fn write(&self, file: &Path) -> io::Result<()> {
        let folder = file.parent().unwrap_or(file);
        fs::create_dir_all(folder)?;

        let mut draft = draft().tempfile_in(folder)?;
        draft.write_all(&serde_json::to_vec(self)?)?;
        draft.persist(file)?;
        Ok(())
    }

    pub(super) fn get(&self, path: &Path) -> Option<Copied> {
        self.0.get(path).copied()
    }

    pub(super) fn insert(&mut self, path: &Path, copied: Copied) {
        // JSON has only UTF-8.
        if path.to_str().is_some() {
            self.0.insert(path.to_owned(), copied);
        }
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&Path) -> bool) {
        self.0.retain(|path, _| keeps(path));
    }

    pub(super) fn inner_first(&self) -> impl Iterator<Item = (&PathBuf, &Copied)> {
        self.0.iter().rev()
    }
}

impl Copied {
    /// Describes what a new container at `root` would get at `path`.
    pub(super) fn of(files: &Files, path: &Path, entry: &Entry, root: &Path) -> Copied {
        let mut mode = files.mode(path);
        let original = match entry {
            Entry::File(origin) => {
                let contents = origin.metadata().and_then(|file| {
                    mode.get_or_insert(file.mode());
                    checksum::of_original(origin, &file)
                });
                contents.map_or(Content::Absent, Content::of_checksum)
            }
            Entry::Link(other) | Entry::InnerLink(other) => {
                Content::of_link(&files.link_target(path, other, root))
            }
            _ => Content::Directory,
        };

        Copied {
            original,
            written: original,
            mode: mode.unwrap_or_default(),
        }
    }
}

impl Content {
    pub(super) fn at(place: &Path) -> Content {
        match place.symlink_metadata() {
            Ok(found) if found.is_dir() => Content::Directory,
            Ok(found) if found.is_file() => Content::of_file(place).unwrap_or(Content::Other),
            Ok(_) => {
                fs::read_link(place).map_or(Content::Other, |target| Content::of_link(&target))
            }
            Err(_) => Content::Absent,
        }
    }

    pub(super) fn of_file(path: &Path) -> io::Result<Content> {
        checksum::of_file(path).map(Content::of_checksum)
    }

    fn of_checksum(Checksum { length, crc }: Checksum) -> Content {
        Content::File {
            length,
            checksum: crc,
        }
    }

    fn of_link(target: &Path) -> Content {
        Content::Link(crc32fast::hash(target.as_os_str().as_encoded_bytes()))
    }
}
