//! Says where the data directory has each mount of a service that has copies.
//!
//! | the mount | `DATA_DIR` on a shared network | its place |
//! |---|---|---|
//! | `/logs` | `/data` | `node-1.files/logs` |
//! | `/data` | `/data` | `node-1` |
//! | `/data/logs` | `/data` | `node-1/logs` |
//! | `/data` | `/data/kv` | `node-1.files/data`, and `node-1` for its part `kv` |

use std::path::{Path, PathBuf};

use super::folders::Folders;
use crate::external::programs::{Files, Mount, Program};

/// A place where a service has a mount, or would have it without real mounts.
#[derive(Clone)]
pub(super) struct Use<'a> {
    pub(super) service: &'a str,
    pub(super) position: usize,
    pub(super) files: &'a Files,
    pub(super) mount: &'a Mount,
    /// The target of the mount among the files of the service, such as `node-1.files/data`.
    pub(super) target: PathBuf,
    /// It differs from `target` if a link leads from there to the node's directory.
    pub(super) place: PathBuf,
    /// The place holds only this folder of the volume, which is `DATA_DIR`.
    pub(super) part: Option<PathBuf>,
    pub(super) is_real: bool,
    /// Whether the service runs in the shared network.
    pub(super) is_shared: bool,
}

/// A part comes directly after its volume.
pub(super) fn uses(services: &[Program]) -> Vec<Use<'_>> {
    let mut all = Vec::new();
    for (position, node) in services.iter().enumerate() {
        let (Some(service), Some(files)) = (&node.alias, &node.files) else {
            continue;
        };

        let container = Folders::numbered(position);
        for mount in files.mounts.iter().filter(|mount| !borrows(node, mount)) {
            let target = container.place_of(&mount.target);
            let whole = Use {
                service,
                position,
                files,
                mount,
                is_shared: node.rewritten().is_some(),
                place: target.clone(),
                target,
                part: None,
                is_real: !files.real_mounts.is_empty(),
            };
            all.extend(with_data_directory(whole, files, &container.directory));
        }
    }
    all
}

/// Whether the service sees the copy of another one there.
fn borrows(node: &Program, mount: &Mount) -> bool {
    let mut borrowed = node.isolation().into_iter().flat_map(|own| &own.borrowed);
    borrowed.any(|volume| volume.target == mount.target)
}

fn with_data_directory<'a>(whole: Use<'a>, files: &Files, directory: &Path) -> Vec<Use<'a>> {
    let target = &whole.mount.target;
    let Some(data) = files.data_path() else {
        return vec![whole];
    };

    if let Ok(inside) = target.strip_prefix(data) {
        let place = directory.iter().chain(inside).collect();
        return vec![Use { place, ..whole }];
    }
    if files.mount_of(data) != Some(target) {
        return vec![whole];
    }

    let part = Use {
        place: directory.to_owned(),
        part: data.strip_prefix(target).ok().map(Path::to_owned),
        ..whole.clone()
    };
    vec![whole, part]
}
