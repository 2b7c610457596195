//! The disks of a cluster: in memory or below one directory, with their faults, and the damage that a kill can do to
//! them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::base::debug_log::OrLog;
use crate::base::event::{Event, Loss};
use crate::base::types::{DiskId, NodeId};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::directory::DirectoryDisk;
use crate::hosts::tasks::slot::LogSummary;
use crate::model::faults::{DiskDamage, UNBREAKABLE};
use crate::replica::disk::disk_faults::{DiskFaults, FaultyDisk};
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::disk::meta::{self, NodeList, write_node_list};
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::{DurableState, Node, Snapshot, WalOp, find_lost_writes};

/// While it is held, the disk ignores the fault that makes it slow.
pub(super) struct FastDiskGuard(DiskFaults);

impl Drop for FastDiskGuard {
    fn drop(&mut self) {
        self.0.skip_sync_delay(false);
    }
}

/// While it is held, the disk ignores the faults that let it fail.
pub(super) struct WorkingDiskGuard(DiskFaults);

impl WorkingDiskGuard {
    pub(super) fn new(faults: DiskFaults) -> WorkingDiskGuard {
        faults.skip_failures(true);
        WorkingDiskGuard(faults)
    }
}

impl Drop for WorkingDiskGuard {
    fn drop(&mut self) {
        self.0.skip_failures(false);
    }
}

impl Cluster {
    /// Writes the list of nodes to the data directory.
    pub(super) fn write_node_list(&self) -> Result<(), DiskError> {
        let Some(directory) = &self.options().data_dir else {
            return Ok(());
        };
        write_node_list(directory, &self.node_list())
    }

    pub(super) fn node_list(&self) -> NodeList {
        NodeList {
            nodes: self.ids(),
            highest: self.highest_number.load(Ordering::Relaxed),
            cluster: Some(self.identity),
            mode: Some(self.mode().to_string()),
        }
    }

    /// Tells the next run which writes were acknowledged. If that fails, it counts lost writes as it does after a crash.
    pub(super) fn save_acknowledged(&self) {
        if let Some(directory) = &self.options().data_dir {
            let saved = self.context.acknowledged.save();
            meta::write_acknowledged(directory, &saved).or_log("save the acknowledged writes");
        }
    }

    pub(super) fn restore_acknowledged(&self, nodes: &[NodeId]) {
        let directory = self.options().data_dir.as_deref();
        if let Some(saved) = directory.and_then(meta::read_acknowledged) {
            self.context.acknowledged.restore(saved, nodes);
        }
    }

    /// Keeps the run after a crash from counting the same losses again.
    pub(super) fn forget_saved_acknowledged(&self) {
        if let Some(directory) = &self.options().data_dir {
            meta::remove_acknowledged(directory).or_log("remove the file of acknowledged writes");
        }
    }

    /// Returns the faults of the disk of `id`, in memory or in files.
    pub(super) fn disk_faults(&self, id: &NodeId) -> DiskFaults {
        let mut all = self.disk_faults.lock();
        all.entry(id.clone()).or_default().clone()
    }

    /// Makes a slow disk of `id` fast while the returned guard is held, so that its locks are free soon.
    pub(super) fn suspend_slow_disk(&self, id: &NodeId) -> FastDiskGuard {
        let disk_faults = self.disk_faults(id);
        disk_faults.skip_sync_delay(true);
        FastDiskGuard(disk_faults)
    }

    /// Opens the disk of `id` or creates one. `is_lost`: the node had a disk that is gone.
    pub(super) fn new_disk(&self, id: &NodeId, is_lost: bool) -> Result<Box<dyn Disk>, DiskError> {
        if let Some(directory) = &self.options().data_dir {
            let path = directory.join(id.as_str());
            let directory = DirectoryDisk::new(self.weak_self(), id.clone(), path, is_lost)?;
            return Ok(Box::new(directory));
        }
        if is_lost {
            self.report_lost_disk(id, None);
        }
        let disk_id = DiskId(self.core.seeds().id());
        let mut memory = MemoryDisk::new(disk_id);
        memory.wipe(disk_id, is_lost && self.node_count() > 1)?;
        if UNBREAKABLE {
            Ok(Box::new(memory))
        } else {
            Ok(Box::new(FaultyDisk::new(memory, self.disk_faults(id))))
        }
    }

    /// Writes the log that the user has given for the node at `position` to its new disk.
    pub(super) fn write_given_log(
        &self,
        position: usize,
        disk: &mut dyn Disk,
    ) -> Result<(), DiskError> {
        let Some(logs) = &self.options().given_logs else {
            return Ok(());
        };

        // The shift leaves the 53 bits of an incarnation.
        let incarnation = self.node_seed >> 11;
        let entries = logs.entries(position, incarnation);
        for entry in &entries {
            self.core.events.expect_given_entry(&entry.id);
        }

        let hard_state = logs.hard_state(position);
        disk.write(&[WalOp::HardState(hard_state), WalOp::Append(entries)])
    }

    /// Destroys the disk of a dead node and reports the writes that only this disk held.
    async fn wipe_disk(&self, id: &NodeId, disk: &mut Box<dyn Disk>) -> io::Result<()> {
        let mut others = Vec::new();
        for (other, slot) in self.slots() {
            if other != *id {
                // The node may hold its lock while it starts on a slow disk.
                let _fast_disk = self.suspend_slow_disk(&other);
                others.extend(slot.log_summary().await.ok().flatten());
            }
        }
        let recovered = disk.recover().ok();
        let lost = recovered.map(|recovered| self.writes_on_no_other_node(id, recovered, &others));
        // A single node has made no promises that other nodes could rely on.
        let recovering = self.slots().len() > 1;
        let disk_id = DiskId(self.core.seeds().id());
        disk.wipe(disk_id, recovering).map_err(io::Error::other)?;
        self.core.report(Some(id.clone()), Event::Wiped);
        self.report_lost_disk(id, lost);
        Ok(())
    }

    /// Reports the entries that only the lost disk of `id` held. `named`: those whose keys are known.
    pub(super) fn report_lost_disk(&self, id: &NodeId, named: Option<Loss>) {
        let change = self.context.acknowledged.record_log(id, &Arc::default(), 0);
        for lost in named.into_iter().chain([Loss::unnamed(change.discarded)]) {
            self.core.report(Some(id.clone()), Event::Lost(lost));
        }
    }

    /// Returns the writes on the disk of `id` that no other node has.
    fn writes_on_no_other_node(
        &self,
        id: &NodeId,
        recovered: DurableState,
        others: &[LogSummary],
    ) -> Loss {
        let node = Node::new(self.config(id), recovered, 0);
        let log = node.log();
        let last = self.context.acknowledged.last_maybe_acknowledged(&node);
        let history = log.history_upto(last);
        let closest = others
            .iter()
            .max_by_key(|other| other.last_common_index(&history, last));
        let closest = closest.map_or_else(Snapshot::default, LogSummary::snapshot_without_keys);
        find_lost_writes(log, (node.store(), last), (&closest, None), None)
    }

    /// Applies `damage` to the disk of a dead node.
    pub(super) async fn damage_disk(
        &self,
        id: &NodeId,
        disk: &mut Box<dyn Disk>,
        damage: DiskDamage,
    ) -> io::Result<()> {
        // The damage needs writes to the files. They are no writes of the node, so a fault must not stop them.
        let _working_disk = WorkingDiskGuard::new(self.disk_faults(id));

        match damage {
            DiskDamage::None => Ok(()),
            DiskDamage::LoseUnsynced => {
                disk.lose_unsynced();
                Ok(())
            }
            DiskDamage::Wipe => self.wipe_disk(id, disk).await,
            DiskDamage::TearTail => {
                disk.lose_unsynced();
                disk.tear().map(drop).map_err(io::Error::other)
            }
        }
    }
}
