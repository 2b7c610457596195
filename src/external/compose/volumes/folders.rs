//! Knows where a container has its files.
//!
//! A container waits under the name of its service. The process of the cluster knows only numbers, so each start gives
//! the container the number that its service has by then:
//!
//! ```text
//! data/node-1.files ── put aside ──▶ waiting/redis/node.files ── bring back ──▶ data/node-2.files
//! ```

use std::io;
use std::path::{Path, PathBuf};

use super::containers::move_folder;
use super::{Volumes, encoded};
use crate::base::types::NodeId;
use crate::external::programs::files::{remove_if_present, within};

pub(super) const WAITING: &str = "waiting";

/// The two folders of one container.
#[derive(Clone)]
pub(super) struct Folders {
    /// It stands for `DATA_DIR` in a shared network.
    pub(super) directory: PathBuf,
    pub(super) root: PathBuf,
}

impl Folders {
    fn at(directory: PathBuf) -> Folders {
        Folders {
            root: directory.with_extension("files"),
            directory,
        }
    }

    /// The paths are relative to the data directory.
    pub(super) fn numbered(position: usize) -> Folders {
        Folders::at(NodeId::nth(position + 1).as_str().into())
    }

    /// Returns where a `path` of the container lies.
    pub(super) fn place_of(&self, path: &Path) -> PathBuf {
        within(&self.root, path)
    }

    /// Each start makes `/tmp`, and only the removal of the container takes it away.
    pub(super) fn has_started(&self) -> bool {
        self.root.join("tmp").exists()
    }
}

impl Volumes {
    pub(super) fn numbered(&self, position: usize) -> Folders {
        Folders::at(self.data().join(Folders::numbered(position).directory))
    }

    pub(super) fn waiting(&self, service: &str) -> Folders {
        Folders::at(self.waiting_folder(service).join("node"))
    }

    pub(super) fn waiting_folder(&self, service: &str) -> PathBuf {
        self.folder.join(WAITING).join(encoded(service))
    }

    pub(super) fn remove_waiting(&self, service: &str) -> io::Result<()> {
        remove_if_present(&self.waiting_folder(service))
    }

    /// Moves the containers of `services`, which are in the order of their numbers, out of the data directory.
    pub(super) fn put_aside(&self, services: &[String]) -> io::Result<()> {
        for (position, service) in services.iter().enumerate() {
            let from = self.numbered(position);
            let to = self.waiting(service);

            for (place, aside) in [(from.root, to.root), (from.directory, to.directory)] {
                // If an interrupted command has moved this one, what lies at its place now counts as unlisted.
                if place.exists() && !aside.exists() {
                    move_folder(&place, &aside)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn bring_back(&self, services: &[String]) -> io::Result<()> {
        for (position, service) in services.iter().enumerate() {
            let from = self.waiting(service);
            let to = self.numbered(position);

            for (aside, place) in [(from.directory, to.directory), (from.root, to.root)] {
                if aside.exists() {
                    move_folder(&aside, &place)?;
                }
            }
            self.remove_waiting(service)?;
        }
        Ok(())
    }
}
