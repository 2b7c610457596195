//! Prepares the containers of a project, and never loses a volume on the way.
//!
//! A service without real mounts has its volumes among its own files. So each start and each `down` first moves those
//! back to their folders, and a start then moves in those that the Compose file names now. A list says where each one is:
//!
//! ```text
//! data/node-1.files/data ◀── lend ── volumes/orders
//!                        ── take back ──▶
//! ```
//!
//! Each move is one `rename`, and the list is written before a volume leaves its folder. So the next command finishes
//! what an interrupted one has begun.
//!
//! On a shared network, only one of the services that mount a volume gets its common folder. If that service leaves the
//! project, the next service that mounts the volume inherits the folder. If the first service comes back later, it gets
//! a new folder, which starts as a copy of the common one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::migration::complete_records;
use super::names::VolumeName;
use super::places::{Use, uses};
use super::records::{LIST, List, State, StoredRecords};
use super::unlisted::CHECKSUM;
use super::{KEPT, Volumes, free_place, with_part};
use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::external::compose::building;
use crate::external::compose::plan::{Action, Plan};
use crate::external::processes::EngineSpec;
use crate::external::processes::layout::{
    forget_ports, mark_as_own, stored_engine, stored_network,
};
use crate::external::programs::files::{draft, remove_if_present};
use crate::external::programs::mounts::is_empty;
use crate::external::programs::{Program, Source};
use crate::hosts::cluster::StartError;
use crate::model::wire::programs::Networking;

/// Replaces nothing but an empty folder, or the link that stands for `DATA_DIR` in a volume.
pub(super) fn move_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    remove_link(to)?;
    fs::rename(from, to).map_err(|error| {
        let from = quote_path(from);
        let to = quote_path(to);
        io::Error::other(format!("cannot move {from} to {to}: {error}"))
    })
}

/// Leaves an empty folder in place of a moved one. Otherwise a volume around it might count as empty.
pub(super) fn move_contents(from: &Path, to: &Path) -> io::Result<()> {
    move_folder(from, to)?;

    if to.is_dir() {
        fs::create_dir(from)?;
    }
    Ok(())
}

fn volume_name(used: &Use) -> Option<VolumeName> {
    let Source::Named(written) = used.mount.source.clone() else {
        return None;
    };

    let full = used.mount.full_name.clone()?;
    Some(VolumeName { written, full })
}

pub(super) fn remove_link(path: &Path) -> io::Result<()> {
    if path.is_symlink() {
        fs::remove_file(path)?;
    }
    Ok(())
}

impl Volumes {
    pub(crate) fn has_data(&self) -> bool {
        self.data().exists()
    }

    /// The nodes may have stored each other's addresses, so their data keeps its kind of network.
    pub(crate) fn stored_network(&self) -> Option<Networking> {
        stored_network(&self.data())
    }

    /// Whether stopped containers have copies of their bind mounts. Real mounts would hide what they wrote there.
    pub(crate) fn has_copies(&self) -> bool {
        self.list().is_ok_and(|list| list.has_copies)
    }

    /// Returns the Compose file of the last start, until `down`.
    pub(in crate::external::compose) fn last_file(&self) -> Option<PathBuf> {
        Some(self.project.join(self.list().ok()?.file?))
    }

    pub(in crate::external::compose) fn last_services(&self) -> Vec<String> {
        self.list().unwrap_or_default().services
    }

    /// Returns the folders in the data directory.
    fn containers(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.data()).into_iter().flatten().flatten();
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        folders.map(|entry| entry.path()).collect()
    }

    /// Returns the folder with all data of the project, if `down -v` would leave a part of it.
    pub(crate) fn folder_with_kept_data(&self) -> Option<&Path> {
        self.has_kept_data().then_some(&self.folder)
    }

    /// Carries out `plan` on the folders, before a new process runs the Compose `file`. Returns notes for the user.
    pub(crate) fn prepare(
        &self,
        spec: &EngineSpec,
        file: &Path,
        state: &State,
        plan: &Plan,
    ) -> Result<Vec<String>, StartError> {
        let mut old_data = Vec::from_iter(self.folders_in(KEPT));
        old_data.retain(|folder| !is_empty(folder));

        let prepared = self.try_prepare(spec, file, state, plan);
        let list = prepared.map_err(|error| self.failed(&error))?;

        let services = spec.services();
        let uses = uses(&services);

        let mut notes = self.describe_mounts(&services);
        notes.extend(self.describe_lent_binds(&uses, &list, &old_data));
        notes.extend(self.describe_unnamed_volumes());
        notes.extend(self.describe_unused_volumes(&uses));
        notes.extend(self.describe_copies());
        notes.extend(self.describe_unlisted());
        notes.extend(self.describe_misread_volumes(&uses));
        Ok(notes)
    }

    pub(in crate::external::compose) fn failed(&self, error: &io::Error) -> StartError {
        let folder = quote_path(&self.folder);
        let why = format!("cannot use {folder}: {error}");

        if error.kind() == io::ErrorKind::InvalidData {
            let aside = quote_path(&free_place(self.folder.with_extension("damaged")));
            let hint = format!(
                "the data is untouched, and that file says where the volumes are; restore it from a backup, \
                or set all data aside and start with empty volumes: mv {folder} {aside}"
            );
            return StartError::failed(ErrorCode::Disk, why, hint);
        }

        let hint = "stop the project, and check that you may write there";
        StartError::failed(ErrorCode::Disk, why, hint)
    }

    fn try_prepare(
        &self,
        spec: &EngineSpec,
        file: &Path,
        state: &State,
        plan: &Plan,
    ) -> io::Result<List> {
        building::make_folder(&self.project)?;
        fs::create_dir_all(&self.folder)?;
        let _lock = self.lock()?;

        let services = spec.services();
        let uses = uses(&services);
        self.assign_folders(&Vec::from_iter(uses.iter().filter_map(volume_name)))?;

        let mut list = self.take_apart(state, &uses)?;
        self.migrate(state, &uses, &mut list)?;

        let mut records = state.records_after(plan);
        let mut gone = self.services_with_files();
        gone.retain(|name| !records.contains_key(name));
        gone.extend(plan.services(&[Action::Create, Action::Replace]));
        self.save_unknown_containers(&gone, state, &services, &list)?;
        self.remove_containers(&gone, &mut list)?;
        self.detach_anonymous_volumes(&plan.services(&[Action::Remove]))?;

        let loaded = state.file.services.iter();
        let loaded = loaded.map(|(name, service)| (name.clone(), service.record()));
        list.loaded = StoredRecords::new(loaded.collect());
        list.file = file.file_name().map(PathBuf::from);

        self.renumber(spec, &mut list)?;
        complete_records(&mut records, state, &mut list);
        self.write_records(state, plan, records, &mut list)?;
        self.put_together(&services, &mut list)?;

        // The cluster refuses a data directory with files that it does not know as its own.
        if !self.containers().is_empty() && stored_engine(&self.data()).is_none() {
            mark_as_own(&self.data(), spec)?;
        }
        Ok(list)
    }

    /// Gives the services of `spec` their numbers. The ports belong to the numbers, so other services get new ones.
    fn renumber(&self, spec: &EngineSpec, list: &mut List) -> io::Result<()> {
        let services = Vec::from_iter(spec.services().into_iter().filter_map(|node| node.alias));
        let nodes = spec.listed_nodes().unwrap_or_default().len();

        let stored_nodes = stored_engine(&self.data()).map(|(_, count)| count);
        if stored_nodes.is_some_and(|count| count != nodes || list.services != services) {
            forget_ports(&self.data())?;
        }

        list.services = services;
        Ok(())
    }

    /// Moves the containers into the data directory, and lends them their volumes.
    fn put_together(&self, services: &[Program], list: &mut List) -> io::Result<()> {
        self.bring_back(&list.services)?;

        let uses = uses(services);
        self.follow_anonymous_volumes(services, &uses, list)?;

        let mut lent = uses.clone();
        lent.retain(|used| self.needs_lending(used));
        list.has_copies = uses.iter().any(|used| !used.is_real);

        // With the list, the next command would take what a mount covers for the data of that mount.
        self.choose_folders(&lent, list);
        self.record_mounted_folders(&uses, list)?;
        self.forget_removed_copies(&uses, list)?;
        self.make_owed_copies(&lent, list)?;
        self.hide_below_mounts(&lent, list)?;
        self.write(list)?;
        self.write_checksum(list)?;
        self.lend(&lent, list)?;

        for (position, service) in services.iter().enumerate() {
            if let (Some(files), Some(_)) = (&service.files, service.rewritten()) {
                files.forget_root(&self.numbered(position).root)?;
            }
        }
        self.remove_deleted_files(&uses, list)?;
        self.write(list)
    }

    /// A bind mount that has kept data goes on using it, whatever the user's folder has by now.
    fn needs_lending(&self, used: &Use) -> bool {
        let has_kept_data = self.has(&self.folder_of(used.service, used.mount));
        !used.is_real && (used.mount.holds_data || has_kept_data || self.is_copy(used))
    }

    /// Brings all volumes back to their folders, lets all containers wait, and saves what is left. Returns the list.
    pub(super) fn take_apart(&self, state: &State, uses: &[Use]) -> io::Result<List> {
        let mut stored = self.list()?;
        if !self.is_present_list(&stored) {
            stored.services.clear();
            stored.lent.clear();
            stored.targets.clear();
            self.write(&stored)?;
        }
        if !self.has(LIST.as_ref()) {
            // Only the untouched containers of version 0.3 tell what its list lacks.
            self.add_anonymous_volumes(&mut stored, uses);
            self.write(&stored)?;
        }

        self.remove_links_to_data(&stored)?;
        self.take_back(&stored)?;
        remove_if_present(&self.folder.join(CHECKSUM))?;

        // From here on, the files at those places belong to the containers.
        stored.lent.clear();
        stored.targets.clear();
        stored.records = Some(StoredRecords::new(state.records.clone()));
        self.write(&stored)?;

        // `reveal` would take a volume in an unlisted folder for what a tmpfs has left.
        self.save_unlisted_data(&stored.services)?;
        self.save_unlisted_beside_data(&stored)?;
        self.reveal()?;

        self.put_aside(&stored.services)?;
        self.save_unlisted_data(&[])?;
        Ok(stored)
    }

    /// A cluster with another directory of state files may still use the data.
    pub(super) fn lock(&self) -> io::Result<Option<fs::File>> {
        if !self.has_data() {
            return Ok(None);
        }

        let lock = fs::File::open(self.data())?;
        lock.try_lock()
            .map_err(|_| io::Error::other("a running cluster uses it"))?;
        Ok(Some(lock))
    }

    /// A link leads from a target to the node's directory. The next start may have another volume there.
    fn remove_links_to_data(&self, list: &List) -> io::Result<()> {
        for target in &list.targets {
            if !target
                .parent()
                .is_some_and(|above| self.is_behind_link(above))
            {
                remove_link(&self.data().join(target))?;
            }
        }
        Ok(())
    }

    /// Moves each volume of `list` from its place to its folder.
    fn take_back(&self, list: &List) -> io::Result<()> {
        // An inner volume must leave first, and `DATA_DIR` must follow the volume that contains it.
        let data = self.data();
        let mut lent = Vec::from_iter(&list.lent);
        lent.sort_by_key(|(place, _)| std::cmp::Reverse(place.components().count()));
        for (place, folder) in lent {
            if self.is_behind_link(place) {
                continue;
            }

            let folder = self.folder.join(folder);
            remove_link(&folder)?;
            // Such a volume never left its folder, so the files at its place belong to the outer one.
            let mut above = place.ancestors().skip(1);
            let is_inner = above.any(|outer| list.lent.contains_key(outer));
            let place = data.join(place);
            if is_empty(&place) || is_inner && !is_empty(&folder) {
                continue;
            }

            move_contents(&place, &folder)?;
        }
        Ok(())
    }

    pub(super) fn is_behind_link(&self, place: &Path) -> bool {
        let data = self.data();
        place.ancestors().any(|part| data.join(part).is_symlink())
    }

    /// Adds the folder for each place to `list`. One folder cannot be in two places.
    fn choose_folders(&self, uses: &[Use], list: &mut List) {
        let mut taken = BTreeSet::new();
        let mut last = PathBuf::new();
        for used in uses {
            if let Some(part) = &used.part {
                list.lent.insert(used.place.clone(), last.join(part));
                continue;
            }

            last = self.choose_folder(used, uses, list);
            let of_target = with_part(&last, &used.mount.target.to_string_lossy());
            if self.has(&of_target) || !taken.insert(last.clone()) {
                // This mount may have had the plain folder until the file got another mount of its source.
                if self.is_copy(used) {
                    list.owed_copies.insert(of_target.clone());
                }
                last = of_target;
            }
            list.lent.insert(used.place.clone(), last.clone());
            list.targets.insert(used.target.clone());
        }
    }

    /// The common folder goes to its last holder, or else to the first service that has no folder of its own.
    fn choose_folder(&self, used: &Use, uses: &[Use], list: &mut List) -> PathBuf {
        if self.is_copy(used) {
            return self.copy_folder(used);
        }

        let common = self.common_folder(used.service, used.mount);
        let wants_common = |other: &Use| self.folder_of(other.service, other.mount) == common;
        let holder = list.holders.get(&common).map(String::as_str);
        let is_held_by_other = holder != Some(used.service)
            && uses
                .iter()
                .any(|other| holder == Some(other.service) && wants_common(other));
        if is_held_by_other || !wants_common(used) {
            return with_part(&common, used.service);
        }

        if let Some(former) = list.holders.insert(common.clone(), used.service.to_owned()) {
            list.owed_copies.insert(with_part(&common, &former));
        }
        list.owed_copies.remove(&with_part(&common, used.service));
        common
    }

    /// A service may return after another one has got its volume. It then needs a copy, which has what it once wrote.
    fn make_owed_copies(&self, uses: &[Use], list: &mut List) -> io::Result<()> {
        for used in uses {
            let own = &list.lent[&used.place];
            let common = if self.is_copy(used) {
                self.copy_folder(used)
            } else {
                self.common_folder(used.service, used.mount)
            };
            if !list.owed_copies.remove(own) || self.has(own) || !self.has(&common) {
                continue;
            }

            // An interrupted copy must not count as data.
            let draft = draft().tempdir_in(&self.folder)?;
            building::copy_tree(&self.folder.join(common), draft.path())?;
            move_folder(draft.path(), &self.folder.join(own))?;
        }
        Ok(())
    }

    /// Moves each volume of `list` from its folder to its place, an outer one first.
    fn lend(&self, uses: &[Use], list: &List) -> io::Result<()> {
        let positions: BTreeMap<_, _> = uses
            .iter()
            .map(|used| (&used.place, used.position))
            .collect();

        for (place, position) in positions {
            let folder = self.folder.join(&list.lent[place]);
            if is_empty(&folder) {
                continue;
            }

            // A directory without a root would count as that of a version without copies.
            let container = self.numbered(position);
            fs::create_dir_all(container.directory)?;
            fs::create_dir_all(container.root)?;
            move_folder(&folder, &self.data().join(place))?;

            // A volume that has lent its part must not count as empty.
            let is_volume = |outer: &Path| {
                list.lent
                    .values()
                    .any(|volume| self.folder.join(volume) == outer)
            };
            if folder.ancestors().skip(1).any(is_volume) {
                fs::create_dir(folder)?;
            }
        }
        Ok(())
    }
}
