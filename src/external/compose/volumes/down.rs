//! Removes the containers and the volumes that a plan names.
//!
//! A container may have data among its files that must outlive it. So the steps first move such data out, and only then
//! remove whole folders. [`Teardown::run`] has their order, and each step says what it may remove and what it depends on.
//!
//! `inventory` finds the folders, and changes none.

use std::{fs, io};

use super::inventory::{Remains, parts_of};
use super::mounted::MOUNTED;
use super::places::{Use, uses};
use super::records::{List, State};
use super::unlisted::is_disposable;
use super::{ANONYMOUS, DANGLING, OWN_FILES, OWN_FOLDERS, Volumes, anonymous_folder};
use crate::external::compose::plan::{Command, File, Names, Plan, Records};
use crate::external::processes::EngineSpec;
use crate::external::programs::Program;
use crate::external::programs::files::remove_if_present;
use crate::external::programs::mounts::is_empty;
use crate::external::programs::removal::{StoredVolume, remove_volumes};
use crate::hosts::cluster::StartError;

/// What the file allows a command to remove.
#[derive(Default)]
pub(crate) struct Removal {
    /// Absent if the file cannot be read.
    pub(in crate::external::compose) services: Option<Vec<String>>,
    /// By the names that the user has written.
    pub(in crate::external::compose) volumes: Vec<String>,
}

/// One `down` or `rm` on the folders of a project that does not run.
struct Teardown<'a> {
    volumes: &'a Volumes,
    state: &'a State,
    plan: &'a Plan,
    /// Empty unless the containers of an earlier version have copies of bind mounts.
    services: &'a [Program],
    /// The mounts of `services`.
    uses: Vec<Use<'a>>,
    say: &'a dyn Fn(&str),
}

impl Teardown<'_> {
    fn run(&self) -> io::Result<Remains> {
        if !self.volumes.folder.exists() {
            return Ok(Remains::default());
        }
        let _lock = self.volumes.lock()?;

        let mut list = self.take_containers_apart()?;
        self.move_out_former_mounts()?;

        let records = self.state.records_after(self.plan);
        let has_containers = !records.is_empty();
        let gone = self.services_without(&records);

        self.save_written_copies(&gone, &list)?;
        self.release_anonymous_volumes(&gone, &list)?;
        self.remove_containers(&gone, &mut list)?;
        self.write_records(records, &mut list)?;

        self.remove_dangling_volumes()?;
        self.remove_named_volumes()?;
        self.remove_unchanged_copies()?;

        let remains = self.volumes.remains(&self.state.file)?;
        if !has_containers && remains.volumes.is_empty() && remains.kept.is_none() {
            self.remove_project_folder()?;
        }
        Ok(remains)
    }

    /// Moves each lent volume back to its folder, each listed container to `waiting`, and any other to `kept`.
    ///
    /// May remove: links that stand for `DATA_DIR`, what a mount such as a tmpfs has left in place of hidden files,
    /// folders without any file, and the list of version 0.3.
    ///
    /// Comes first, because a lent volume lies among the files of its container, and would go with them.
    fn take_containers_apart(&self) -> io::Result<List> {
        self.volumes.take_apart(self.state, &[])
    }

    /// Moves the mounts that an earlier version has kept inside a container to their own folders: the copy of a bind
    /// mount in a shared network, and the `/data` of a Redis.
    ///
    /// May remove: only an empty folder or a link at the destination.
    ///
    /// The list does not name these mounts, so the first step has left them in the containers, which wait by now.
    fn move_out_former_mounts(&self) -> io::Result<()> {
        self.volumes.move_out_of_containers(self.state, &self.uses)
    }

    /// Returns the services that have files, but none of `records`. A container counts only once it waits.
    fn services_without(&self, records: &Records) -> Names {
        let mut services = self.volumes.services_with_files();
        services.retain(|name| !records.contains_key(name));
        services
    }

    /// Moves to `kept` what the containers that are `gone` may have written to copies of bind mounts: each writable copy
    /// in a private network, and in a shared one the whole container of an earlier version, if nothing says where it has
    /// copies. A container that stays keeps its copies.
    ///
    /// May remove: nothing.
    ///
    /// Precedes the removal of the containers, which may have the only copy of those files.
    fn save_written_copies(&self, gone: &Names, list: &List) -> io::Result<()> {
        let in_private_network = self.uses.iter().filter(|used| !used.is_shared);
        let of_gone = in_private_network.filter(|used| gone.contains(used.service));
        self.volumes.save_bind_copies(of_gone)?;

        self.volumes
            .save_unknown_containers(gone, self.state, self.services, list)
    }

    /// May remove: `waiting/SERVICE` of each service that is `gone`. The copies of bind mounts that an earlier version
    /// has noted in `list` move to `kept` before that.
    ///
    /// Follows each step that moves data out of a container.
    fn remove_containers(&self, gone: &Names, list: &mut List) -> io::Result<()> {
        self.volumes.remove_containers(gone, list)
    }

    /// Moves the anonymous volumes of the services that are `gone` to `dangling`, unless the plan removes them.
    ///
    /// May remove: each `anonymous/SERVICE@…` that `list` names for a service that the plan names, which only `-v` does.
    ///
    /// Follows the first two steps, which bring these volumes to their folders. Precedes the removal of the containers,
    /// which takes their entries out of `list`.
    fn release_anonymous_volumes(&self, gone: &Names, list: &List) -> io::Result<()> {
        let named = &self.plan.removed_anonymous_volumes;
        self.volumes
            .remove_anonymous_volumes(named, list, self.say)?;
        self.volumes.detach_anonymous_volumes(gone)
    }

    /// May remove: each recorded `dangling/SERVICE@…` of the services that the plan names, which only `down -v` does.
    ///
    /// Follows the step that moves volumes there.
    fn remove_dangling_volumes(&self) -> io::Result<()> {
        let named = &self.plan.removed_dangling_volumes;
        let found = self.volumes.anonymous_volumes(DANGLING, named);
        let mut volumes = self.volumes.save_unrecorded(found)?;

        for volume in &mut volumes {
            let [service, target] = parts_of(&volume.folder);
            let folder = self.volumes.shown(&volume.folder);
            volume.description = format!("the dangling volume of {service} at {target} ({folder})");
        }
        remove_with_folders(&volumes, self.say)
    }

    /// Stores the `records` of the containers that stay. Without any, the list also forgets the copies and the Compose
    /// file.
    ///
    /// May remove: only the files in which earlier versions have noted their volumes and their builds.
    ///
    /// Follows the removal of the containers, which takes their entries out of `list`.
    fn write_records(&self, records: Records, list: &mut List) -> io::Result<()> {
        if records.is_empty() {
            list.has_copies = false;
            list.file = None;
        }

        self.volumes
            .write_records(self.state, self.plan, records, list)
    }

    /// May remove: `volumes/NAME` and each recorded `volumes/NAME@…` of the volumes that the plan names, which only
    /// `down -v` does. With any of those go the volumes of version 0.3 that have no name yet, if the file has their
    /// service.
    ///
    /// Follows the first step, because the folder of a lent volume does not have its data.
    fn remove_named_volumes(&self) -> io::Result<()> {
        let names = &self.plan.removed_volumes;
        let volumes = self.volumes.stored_volumes(names, &self.state.file)?;

        remove_with_folders(&self.volumes.save_unrecorded(volumes)?, self.say)
    }

    /// May remove: each `kept/copy@SERVICE@SOURCE` that has nothing but the user's files, even if its container stays.
    ///
    /// Follows the first two steps, which bring the copies there. Precedes the look at what remains, for which such a
    /// copy would count as kept data.
    fn remove_unchanged_copies(&self) -> io::Result<()> {
        self.volumes.remove_unchanged_copies()
    }

    /// May remove: our own entries of `.cluster-build/projects/NAME`, with the ports and the list. The folder itself stays
    /// if it has dangling volumes or unlisted files.
    ///
    /// Comes last, because only the other steps show whether a container, a volume or kept data is left.
    fn remove_project_folder(&self) -> io::Result<()> {
        let folder = &self.volumes.folder;
        self.volumes.save_leftovers()?;

        // Without its list, the data directory would be unusable, so that directory goes first.
        for name in OWN_FOLDERS.iter().chain(&OWN_FILES) {
            remove_if_present(&folder.join(name))?;
        }
        if self.volumes.folders_in(DANGLING).is_empty() {
            remove_if_present(&folder.join(MOUNTED))?;
        }

        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if is_disposable(&path) || is_empty(&path) {
                remove_if_present(&path)?;
            }
        }

        if is_empty(folder) {
            fs::remove_dir(folder)?;
        }
        Ok(())
    }
}

impl Volumes {
    /// Carries out `plan` while no cluster runs, and calls `say` with each volume that it has removed. `spec` tells where
    /// the containers of an earlier version have their bind mounts.
    pub(crate) fn remove(
        &self,
        state: &State,
        plan: &Plan,
        spec: Option<&EngineSpec>,
        say: &dyn Fn(&str),
    ) -> Result<Remains, StartError> {
        let services = spec.map(EngineSpec::services).unwrap_or_default();
        let teardown = Teardown {
            volumes: self,
            state,
            plan,
            services: &services,
            uses: uses(&services),
            say,
        };

        teardown.run().map_err(|error| self.failed(&error))
    }

    /// Removes what a failed first start has left, so that the next one may have another kind of network.
    pub(crate) fn undo_first_start(&self) -> Result<(), StartError> {
        let mut file = File::default();
        for name in self.last_services() {
            file.services.entry(name).or_default();
        }

        let state = self.state(file, &Names::new())?;
        let plan = state.plan(&Command::Down {
            volumes: false,
            remove_orphans: false,
        });
        self.remove(
            &state,
            &plan.expect("`down` refuses nothing"),
            None,
            &|_| (),
        )?;
        remove_if_present(&self.data()).map_err(|error| self.failed(&error))
    }

    /// These containers must wait, so they have no volume among their files.
    pub(super) fn remove_containers(&self, services: &Names, list: &mut List) -> io::Result<()> {
        for service in services {
            self.save_former_copies(service, list)?;
            self.remove_waiting(service)?;
            list.anonymous.remove(service);
        }
        Ok(())
    }

    /// Removes only the volumes that the present containers of `services` mount.
    pub(super) fn remove_anonymous_volumes(
        &self,
        services: &Names,
        list: &List,
        say: &dyn Fn(&str),
    ) -> io::Result<()> {
        let is_mounted = |volume: &StoredVolume| {
            let [service] = parts_of(&volume.folder);
            let mut targets = list.anonymous.get(&service).into_iter().flatten();
            targets.any(|target| volume.folder.ends_with(anonymous_folder(&service, target)))
        };

        let mut volumes = self.anonymous_volumes(ANONYMOUS, services);
        volumes.retain(is_mounted);
        remove_with_folders(&volumes, say)
    }
}

fn remove_with_folders(volumes: &[StoredVolume], say: &dyn Fn(&str)) -> io::Result<()> {
    remove_volumes(volumes, say)?;
    volumes
        .iter()
        .try_for_each(|volume| remove_if_present(&volume.folder))
}
