//! Lets services share a named volume although each runs in its own copy of the files.
//!
//! The volume lies among the files of the first service beside the nodes that mounts it. That service is its owner, and
//! the others borrow its directory.

use std::collections::BTreeMap;
use std::path::Path;

use crate::external::compose::Project;
use crate::external::compose::container::Container;
use crate::external::compose::service::{self, DeclaredService, Volume};
use crate::external::programs::BorrowedVolume;

#[derive(Default)]
pub(super) struct LentVolumes<'a> {
    by_name: BTreeMap<&'a str, LentVolume<'a>>,
}

/// A volume that lies among the files of one service, and that others mount too.
struct LentVolume<'a> {
    /// The position of that service.
    owner: usize,
    path: &'a Path,
}

impl Project {
    /// The first `node_count` of the containers are the nodes.
    pub(super) fn share_volumes<'a>(
        &mut self,
        services: &[&'a DeclaredService],
        containers: &mut [Container],
        node_count: usize,
    ) -> LentVolumes<'a> {
        if let Some(volumes) = &self.volumes {
            // Real mounts share a volume by themselves.
            volumes.mount_all(containers, node_count);
            return LentVolumes::default();
        }

        let lent = LentVolumes::among(services);
        let names = Vec::from_iter(lent.by_name.keys().copied());
        service::warn_of_shared_volumes(services.iter().copied(), &names, self);
        lent
    }
}

impl<'a> LentVolumes<'a> {
    fn among(services: &[&'a DeclaredService]) -> LentVolumes<'a> {
        let mut by_name = BTreeMap::new();
        for (position, &service) in services.iter().enumerate() {
            if service.is_node {
                continue;
            }

            for volume in &service.volumes {
                if volume.is_named() && !is_disk_of_one_node(volume, services) {
                    by_name.entry(volume.name.as_str()).or_insert(LentVolume {
                        owner: position,
                        path: &volume.target,
                    });
                }
            }
        }
        LentVolumes { by_name }
    }

    /// Returns the volumes that `service`, which is at `position`, mounts and does not own.
    pub(super) fn borrowed_by(
        &self,
        position: usize,
        service: &DeclaredService,
    ) -> Vec<BorrowedVolume> {
        let mut borrowed = Vec::new();
        for volume in &service.volumes {
            if let Some(lent) = self.by_name.get(volume.name.as_str())
                && lent.owner != position
            {
                borrowed.push(BorrowedVolume {
                    owner: lent.owner,
                    path_at_owner: lent.path.to_owned(),
                    target: volume.target.clone(),
                });
            }
        }
        borrowed
    }
}

/// Such a volume stays with its node, so that a wipe of that node reaches it.
fn is_disk_of_one_node(volume: &Volume, services: &[&DeclaredService]) -> bool {
    let nodes = services.iter().filter(|service| service.is_node);
    let mounts = nodes.flat_map(|node| &node.volumes);
    let writable = mounts.filter(|mount| mount.name == volume.name && !mount.is_read_only);
    writable.count() == 1
}
