//! Keeps the volumes of a project of `cluster compose`, each in a folder with its name.
//!
//! ```text
//! .cluster-build/projects/shop/
//!     volumes/orders          the volume `orders`; `down -v` removes this folder, if its file mounts it
//!     anonymous/node1@%2Fdata the anonymous volume of node1 at /data
//!     dangling/…              the anonymous volumes of removed containers; `down -v` removes them
//!     kept/…                  external volumes, data in place of a bind mount, and unlisted files; no command removes it
//!     data/                   the files of the containers
//!     copied/…                the manifest of each copy of a bind mount
//!     waiting/…               the containers of services that the cluster does not have
//! ```
//!
//! With private networks, a service mounts these folders. Otherwise `containers` moves them among the service's own
//! files for as long as its container exists. Two services cannot share a folder in that way, so each further one gets
//! its own, such as `volumes/orders@node2`. A service that has such a folder goes on using it.
//!
//! [`Volumes`] owns all these folders, and carries out the part of a plan that concerns them: `containers` before a start,
//! and `down` for a removal. `inventory` tells which folders exist, `records` stores what the next plan needs, and `images`
//! follows the names of images.
//!
//! `folders` and `names` say where a container and a volume lie, and `places` where a service has its mounts. `copies`
//! keeps what a service writes to a bind mount, and `hidden` what a mount covers. `migration`, with `former` and
//! `external`, opens the data of earlier versions. `updates`, with `manifest`, brings the user's changes into a container,
//! and `anonymous` follows a changed `VOLUME` line. `dangling` and `unlisted` save what a removal must not take with it,
//! and `mounted` records what it may.

mod anonymous;
mod containers;
mod copies;
mod dangling;
mod down;
mod external;
mod folders;
mod former;
mod hidden;
mod images;
mod inventory;
mod manifest;
mod migration;
mod mounted;
mod names;
mod places;
mod real;
mod records;
mod unlisted;
mod updates;

use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use super::runs::RESULTS;
use crate::external::programs::{Mount, Source};
pub(crate) use down::Removal;
pub(crate) use images::ImageUses;
pub(crate) use inventory::Remains;
pub(super) use names::VolumeName;
pub(crate) use records::State;

const DATA: &str = "data";
const NAMED: &str = "volumes";
const ANONYMOUS: &str = "anonymous";
const DANGLING: &str = "dangling";
const KEPT: &str = "kept";
/// The folders that we make in that of a project, apart from `kept` and `dangling`.
const OWN_FOLDERS: [&str; 6] = [
    DATA,
    NAMED,
    ANONYMOUS,
    folders::WAITING,
    hidden::HIDDEN,
    updates::MOUNT_MANIFESTS,
];
/// The files that we make there, apart from the record of `mounted`.
const OWN_FILES: [&str; 6] = [
    former::FORMER_LIST,
    migration::REBUILT,
    names::NAMES,
    unlisted::CHECKSUM,
    records::IMAGES,
    records::LIST,
];
/// A name has no `/`, and no `@`, which separates its parts.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The volumes and the containers of one project.
#[derive(Debug)]
pub(crate) struct Volumes {
    /// The folder of the Compose file.
    project: PathBuf,
    folder: PathBuf,
}

fn encoded(text: impl AsRef<Path>) -> String {
    let bytes = text.as_ref().as_os_str().as_encoded_bytes();
    let name = percent_encode(bytes, ENCODED).to_string();
    match name.strip_prefix('.') {
        // Otherwise `..` would lead out of our folder.
        Some(rest) => format!("%2E{rest}"),
        None => name,
    }
}

fn anonymous_folder(service: &str, target: &Path) -> PathBuf {
    Path::new(ANONYMOUS).join(format!("{}@{}", encoded(service), encoded(target)))
}

/// Returns `folder` with one more part in its name.
fn with_part(folder: &Path, part: &str) -> PathBuf {
    let mut name = folder.as_os_str().to_owned();
    name.push(format!("@{}", encoded(part)));
    name.into()
}

/// Returns `first`, with a number if that path is taken.
fn free_place(first: PathBuf) -> PathBuf {
    let mut place = first.clone();
    let mut number = 1;
    while place.symlink_metadata().is_ok() {
        number += 1;
        place = with_part(&first, &number.to_string());
    }
    place
}

impl Volumes {
    pub(super) fn new(project: &Path, name: &str) -> Volumes {
        Volumes {
            project: project.to_owned(),
            folder: project.join(RESULTS).join("projects").join(name),
        }
    }

    /// Returns the projects in `folder` that have containers, with their Compose files.
    pub(super) fn files_of_projects(folder: &Path) -> Vec<(String, PathBuf)> {
        let entries = std::fs::read_dir(folder.join(RESULTS).join("projects"));
        let with_file = |entry: std::fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let file = Volumes::new(folder, &name).last_file()?;
            Some((name, file))
        };

        let entries = entries.into_iter().flatten().flatten();
        entries.filter_map(with_file).collect()
    }

    pub(super) fn project(&self) -> &Path {
        &self.project
    }

    /// Returns the `--data-dir` of the project's cluster.
    pub(crate) fn data(&self) -> PathBuf {
        self.folder.join(DATA)
    }

    /// Returns the folder of a mount, relative to ours. All services that name its source have the same one.
    fn common_folder(&self, service: &str, mount: &Mount) -> PathBuf {
        match &mount.source {
            Source::Named(written) => {
                Path::new(NAMED).join(encoded(self.folder_name(written, mount)))
            }
            Source::External(name) => Path::new(KEPT).join(encoded(name)),
            Source::Anonymous => anonymous_folder(service, &mount.target),
            Source::Bind(path) => {
                // The user may move the project.
                let inside = path.strip_prefix(&self.project).unwrap_or(path);
                Path::new(KEPT).join(format!("bind@{}", encoded(inside)))
            }
        }
    }

    /// Each start first assigns the folders, and fails if it cannot read their names.
    fn folder_name(&self, written: &str, mount: &Mount) -> String {
        let mut names = self.folder_names().unwrap_or_default();
        let assigned = mount.full_name.as_ref().and_then(|full| names.remove(full));
        assigned.unwrap_or(written.to_owned())
    }

    /// Returns the folder that `service` has for itself, or else the common one.
    fn folder_of(&self, service: &str, mount: &Mount) -> PathBuf {
        let common = self.common_folder(service, mount);
        let own = with_part(&common, service);
        if self.has(&own) { own } else { common }
    }

    fn has(&self, folder: &Path) -> bool {
        self.folder.join(folder).exists()
    }

    /// Returns a path as the user types it in the folder of the project.
    fn shown(&self, path: &Path) -> String {
        match path.strip_prefix(&self.project) {
            Ok(inside) if inside.as_os_str().is_empty() => "the whole project".to_owned(),
            Ok(inside) => format!("./{}", inside.display()),
            Err(_) => path.display().to_string(),
        }
    }
}
