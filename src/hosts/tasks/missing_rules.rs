//! What differs in a cluster that lacks a rule of Raft (`up --without`), outside the protocol: a dead node forgets what
//! is not persistent, and the cluster keeps no data for a later run.

use std::io;

use crate::base::rules::Rule;
use crate::base::types::NodeId;
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::disks::WorkingDiskGuard;
use crate::model::host::HostError;
use crate::replica::disk::Disk;

impl Cluster {
    /// Erases from the disk of a dead node what is not persistent, and reports the writes that only its log held.
    pub(super) fn forget_volatile_state(&self, id: &NodeId, disk: &mut dyn Disk) -> io::Result<()> {
        let missing_rules = self.options().raft.missing_rules;
        if missing_rules.is_empty() {
            return Ok(());
        }

        let _working_disk = WorkingDiskGuard::new(self.disk_faults(id));
        let found = disk.recover().map_err(io::Error::other)?;
        let records = found.records_to_forget(missing_rules);
        disk.write(&records).map_err(io::Error::other)?;

        if missing_rules.contains(Rule::PersistentLog) {
            self.report_lost_disk(id, None);
        }
        Ok(())
    }

    /// Fails if a rule is missing. A later run would take the data for that of a safe cluster.
    pub(super) fn check_may_keep_data(&self) -> Result<(), HostError> {
        let missing_rules = self.options().raft.missing_rules;
        if missing_rules.is_empty() {
            return Ok(());
        }

        let why = format!("a cluster with --without {missing_rules} stores nothing");
        Err(HostError::Unsupported(why))
    }
}
