//! Tells which volumes and containers a project has on the disk. Nothing here changes a file.
//!
//! The name of a folder says what it holds, in encoded parts with `@` between them: `volumes/orders@node2` is the own
//! folder of node2 for the volume `orders`.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use percent_encoding::percent_decode;

use super::folders::WAITING;
use super::places::Use;
use super::unlisted::UNLISTED;
use super::{ANONYMOUS, KEPT, NAMED, Volumes};
use crate::external::compose::plan::{File, Names};
use crate::external::programs::Source;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::removal::StoredVolume;

/// What is left of a project after `down`.
#[derive(Default)]
pub(crate) struct Remains {
    /// The command was not meant to remove these.
    pub(crate) volumes: Vec<String>,
    /// These stay only because of a container.
    pub(crate) used_volumes: Vec<String>,
    /// The folder with what no command removes.
    pub(crate) kept: Option<PathBuf>,
}

impl Volumes {
    /// Returns the folders of the `volumes` of `file`, which are given by their full names.
    pub(super) fn stored_volumes(
        &self,
        volumes: &Names,
        file: &File,
    ) -> io::Result<Vec<StoredVolume>> {
        let names = self.folder_names_of(volumes)?;
        let named = self.named_volumes().into_iter();

        Ok(named
            .filter_map(|named| named.if_in(&names, file))
            .collect())
    }

    fn folder_names_of(&self, volumes: &Names) -> io::Result<Vec<String>> {
        let mut names = self.folder_names()?;
        Ok(volumes
            .iter()
            .filter_map(|full| names.remove(full))
            .collect())
    }

    pub(super) fn remains(&self, file: &File) -> io::Result<Remains> {
        let own = self.folder_names_of(&file.volumes)?;
        let all = Names::from_iter(self.named_volumes().iter().map(Named::shown));
        let (used_volumes, volumes) = all.into_iter().partition(|name| own.contains(name));

        let kept = self.has_kept_data().then(|| self.folder.join(KEPT));
        Ok(Remains {
            volumes,
            used_volumes,
            kept,
        })
    }

    /// Whether `kept` has data of a mount.
    pub(super) fn has_kept_data(&self) -> bool {
        let folders = self.folders_in(KEPT);
        folders.iter().any(|folder| !folder.ends_with(UNLISTED))
    }

    /// Returns the services with a container that waits, or with an anonymous volume.
    pub(super) fn services_with_files(&self) -> Names {
        let folders = [self.folders_in(WAITING), self.folders_in(ANONYMOUS)].concat();
        let service = |folder: &PathBuf| {
            let [service] = parts_of(folder);
            service
        };

        folders.iter().map(service).collect()
    }

    /// Names the volumes with data that none of `uses` mounts. The user may have renamed one, and expect its data.
    pub(super) fn describe_unused_volumes(&self, uses: &[Use]) -> Option<String> {
        let mounted = uses
            .iter()
            .filter(|used| matches!(used.mount.source, Source::Named(_)));
        let mounted = mounted.filter_map(|used| used.mount.full_name.clone());
        let mounted = self.folder_names_of(&mounted.collect()).ok()?;
        let is_used = |named: &Named| mounted.contains(&named.name);

        let mut unused = self.named_volumes();
        unused
            .retain(|named| !named.name.is_empty() && !is_used(named) && !is_empty(&named.folder));

        let folders = Vec::from_iter(unused.iter().map(|named| self.shown(&named.folder)));
        let folders = Some(folders.join(", ")).filter(|text| !text.is_empty())?;
        Some(format!(
            "note: no service mounts these volumes now, and their data stays: {folders}"
        ))
    }

    /// `kind` is the folder of the volumes that are in use, or that of the dangling ones.
    pub(super) fn anonymous_volumes(&self, kind: &str, services: &Names) -> Vec<StoredVolume> {
        let volume = |folder: PathBuf| {
            let [service, target] = parts_of(&folder);
            let volume = StoredVolume::anonymous(&service, Path::new(&target), folder);
            services.contains(&service).then_some(volume)
        };

        let folders = self.folders_in(kind).into_iter();
        folders.filter_map(volume).collect()
    }

    fn named_volumes(&self) -> Vec<Named> {
        let volume = |folder: PathBuf| {
            let [name, service] = parts_of(&folder);
            Named {
                name,
                service,
                folder,
            }
        };

        self.folders_in(NAMED).into_iter().map(volume).collect()
    }

    pub(super) fn folders_in(&self, kind: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.folder.join(kind)).into_iter().flatten();
        let mut folders = Vec::from_iter(entries.flatten().map(|entry| entry.path()));

        // The name of a volume has its first dot encoded, so these are drafts, or files of the user.
        folders.retain(|folder| !name_of(folder).starts_with(b"."));
        folders.sort();
        folders
    }
}

/// A folder of a named volume.
struct Named {
    /// Empty for a volume of version 0.3 that has no name yet.
    name: String,
    /// Empty for the folder that all services share.
    service: String,
    folder: PathBuf,
}

impl Named {
    fn shown(&self) -> String {
        if self.name.is_empty() {
            return format!("one of {}", self.service);
        }
        self.name.clone()
    }

    fn if_in(self, volumes: &[String], file: &File) -> Option<StoredVolume> {
        let source = Source::Named(self.name.clone());
        let is_declared = if self.name.is_empty() {
            file.services.contains_key(&self.service) && !volumes.is_empty()
        } else {
            volumes.contains(&self.name)
        };

        let description = match (self.name.as_str(), self.service.as_str()) {
            ("", service) => format!("a volume of {service}"),
            (name, "") => format!("volume {name}"),
            (name, service) => format!("volume {name} of {service}"),
        };

        is_declared.then_some(StoredVolume {
            source,
            description,
            folder: self.folder,
        })
    }
}

fn name_of(folder: &Path) -> &[u8] {
    folder
        .file_name()
        .unwrap_or(OsStr::new(""))
        .as_encoded_bytes()
}

/// Returns the first parts of a name such as `orders@node2`.
pub(super) fn parts_of<const N: usize>(folder: &Path) -> [String; N] {
    let mut parts = name_of(folder).split(|byte| *byte == b'@');
    let mut next = || {
        let part = parts.next().unwrap_or_default();
        percent_decode(part).decode_utf8_lossy().into_owned()
    };

    std::array::from_fn(|_| next())
}
