//! Finds the folder of the machine behind each mount of a service in a private network.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{ANONYMOUS, KEPT, NAMED, Volumes};
use crate::base::debug_log::OrLog;
use crate::base::text::join;
use crate::external::compose::container::Container;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::{Mount, Owner, Program, RealMount, Source};

impl Volumes {
    /// Gives each container its real mounts, and makes the missing folders of its bind mounts. The first `nodes` are the nodes.
    pub(in crate::external::compose) fn mount_all(
        &self,
        containers: &mut [Container],
        nodes: usize,
    ) {
        for container in containers.iter_mut() {
            self.make_bound_folders(&container.name, &container.files.mounts);

            let mounts = container.files.mounts.iter();
            let real = mounts.map(|mount| self.real_mount(&container.name, mount));
            container.files.real_mounts = real.collect();
        }

        let disks = written_volumes(&containers[..nodes]);
        for container in &mut containers[..nodes] {
            let files = &mut container.files;
            for (written, mount) in files.mounts.iter().zip(&mut files.real_mounts) {
                let is_external = matches!(written.source, Source::External(_));
                let writers = disks.iter().filter(|disk| **disk == mount.origin).count();
                if writers == 1 && !mount.is_read_only && !is_external {
                    mount.owner = Owner::Node;
                }
            }
        }
    }

    /// Docker makes a missing folder too, but as root. If that fails here, the service gets a folder of the project.
    fn make_bound_folders(&self, service: &str, mounts: &[Mount]) {
        for mount in mounts {
            if let Some(path) = self.bound_path(service, mount)
                && !path.exists()
            {
                fs::create_dir_all(path).or_log("make the folder of a bind mount");
            }
        }
    }

    /// Returns the user's path that `mount` binds, unless the project already has data in its place.
    fn bound_path<'a>(&self, service: &str, mount: &'a Mount) -> Option<&'a Path> {
        match &mount.source {
            Source::Bind(path) if !self.has(&self.folder_of(service, mount)) => Some(path),
            _ => None,
        }
    }

    /// Says which of the user's files the services can change, and where they see something else than in Docker.
    pub(super) fn describe_mounts(&self, services: &[Program]) -> Vec<String> {
        let mut notes = Vec::new();
        let mut writable = BTreeSet::new();
        for node in services {
            let (Some(service), Some(files)) = (&node.alias, &node.files) else {
                continue;
            };
            if files.real_mounts.is_empty() {
                continue;
            }

            for mount in &files.mounts {
                // A volume of version 0.3 may have got its name since the project was read.
                let real = self.real_mount(service, mount);
                notes.extend(self.explain(service, mount, &real));
                if real.owner == Owner::User && !real.is_read_only {
                    writable.insert(self.shown(&real.origin));
                }
            }
        }

        if !writable.is_empty() {
            notes.push(format!(
                "note: as in Docker, the services can change these files of yours: {}",
                join(writable, ", ")
            ));
        }
        notes
    }

    /// Lists the folders that have data of volumes. A service may have such a folder among its own files.
    pub(in crate::external::compose) fn describe_stored_data(&self) -> Option<String> {
        let kinds = [NAMED, KEPT, ANONYMOUS].map(|kind| fs::read_dir(self.folder.join(kind)));
        let entries = kinds.into_iter().flatten().flatten().flatten();
        let mut folders = BTreeSet::from_iter(entries.map(|entry| entry.path()));

        let lent = self.list().unwrap_or_default().lent;
        folders.extend(lent.keys().map(|place| self.data().join(place)));
        folders.retain(|folder| !is_empty(folder));

        let shown = folders.iter().map(|folder| self.shown(folder));
        (!folders.is_empty()).then(|| join(shown, ", "))
    }

    fn real_mount(&self, service: &str, mount: &Mount) -> RealMount {
        let (origin, owner) = match self.bound_path(service, mount) {
            Some(path) if path.exists() => (path.to_owned(), Owner::User),
            _ => {
                let folder = self.folder_of(service, mount);
                (self.folder.join(folder), Owner::Project)
            }
        };

        RealMount {
            origin,
            target: mount.target.clone(),
            is_read_only: mount.is_read_only,
            owner,
        }
    }

    /// Says why a service does not see what it would see in Docker.
    fn explain(&self, service: &str, mount: &Mount, real: &RealMount) -> Option<String> {
        let folder = self.shown(&real.origin);
        let common = self.folder.join(self.common_folder(service, mount));
        match &mount.source {
            Source::Bind(_) if real.owner == Owner::User => None,
            Source::Bind(path) if path.exists() || real.origin.exists() => Some(format!(
                "note: {service} keeps using its data in {folder}, in place of {0}; to use {0}, move that data there, and remove its directory",
                self.shown(path)
            )),
            Source::Bind(path) => Some(format!(
                "note: {} cannot be made, so {service} keeps its data in {folder}",
                path.display()
            )),
            Source::Named(name) | Source::External(name) if real.origin != common => Some(format!(
                "note: {service} keeps using its own copy of the volume {name}; to share that volume, move what you need from {folder} to {}, and remove the first directory",
                self.shown(&common)
            )),
            Source::Named(_) | Source::External(_) | Source::Anonymous => None,
        }
    }
}

/// Lists a volume once for each of `nodes` that can write to it.
fn written_volumes(nodes: &[Container]) -> Vec<PathBuf> {
    let of_node = |node: &Container| {
        let mounts = node.files.real_mounts.iter();
        let written = mounts.filter(|mount| mount.owner != Owner::User && !mount.is_read_only);
        BTreeSet::from_iter(written.map(|mount| mount.origin.clone()))
    };
    nodes.iter().flat_map(of_node).collect()
}
