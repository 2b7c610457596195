//! What differs in a cluster that lacks a rule of Raft (`up --without`), outside the protocol: a dead node forgets what
//! is not persistent, the cluster keeps no data for a later run, and a lost write has another remedy.

use std::io;

use crate::base::rules::Rule;
use crate::base::text::join_names;
use crate::base::types::{Election, Mode, NodeId};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::disks::WorkingDiskGuard;
use crate::model::host::HostError;
use crate::model::wire::lost::{Cause, LostWrites};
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

    /// Explains the lost writes of a cluster that lacks a rule, of one key if `key` is given.
    pub(super) fn explain_unsafe_losses(&self, key: Option<&str>) -> LostWrites {
        // Such a cluster loses writes as `bully` does, and Raft with all its rules would have kept them.
        let mode = Mode {
            election: Election::Bully,
            ..self.mode()
        };
        let mut lost = self.core.events.explain_losses(key, mode);

        if self
            .options()
            .raft
            .missing_rules
            .contains(Rule::PersistentLog)
        {
            for write in &mut lost.writes {
                name_forgotten_logs(&write.cause, &mut write.because);
            }
            for summary in &mut lost.causes {
                name_forgotten_logs(&summary.cause, &mut summary.because);
            }
        }

        lost
    }
}

/// A log that a kill erases counts as a wiped disk, with the same effect.
fn name_forgotten_logs(cause: &Cause, because: &mut String) {
    if let Cause::DiskWiped { nodes } = cause {
        let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
        let names = join_names(&names);

        *because =
            format!("only {names} held it, and no log survives a restart without persistent-log");
    }
}
