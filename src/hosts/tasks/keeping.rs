//! Writes the disks of a cluster in memory as a data directory, as if the cluster had always had one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::types::{NodeId, index_of};
use crate::hosts::cluster::keeping::write_memory;
use crate::hosts::cluster::time::as_micros;
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::slot::SlotState;
use crate::model::host::{Caller, HostError};
use crate::model::wire::pace::LAST_STEP;
use crate::model::wire::time::{TimePace, TimeRequest};
use crate::replica::disk::files::FileDisk;
use crate::replica::disk::io::Io;
use crate::replica::disk::meta::{self, FORMAT, Meta};
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::{DurableState, WalOp};

/// The disk of a dead node, as it goes into its directory.
struct DiskCopy {
    meta: Meta,
    state: DurableState,
}

impl Cluster {
    /// Returns the new data directory, or `None` if the cluster has one already.
    pub(super) async fn write_data_directory(
        &self,
        caller: &Caller,
    ) -> Result<Option<PathBuf>, HostError> {
        self.take_last_step().await;

        if self.options().data_dir.is_some() {
            return Ok(None);
        }

        let read_disks = async {
            let disks = self.copy_disks().await?;
            let node_list = self.node_list();
            let acknowledged = self.context.acknowledged.save();

            Ok(move |directory: &Path| {
                for disk in disks {
                    disk.write(directory)?;
                }
                meta::write_node_list(directory, &node_list)?;
                meta::write_acknowledged(directory, &acknowledged)
            })
        };
        write_memory(self, caller, read_disks).await.map(Some)
    }

    /// Lets the copies that wait arrive, and then the time run. Call this before all nodes stop and keep their data.
    pub(super) async fn take_last_step(&self) {
        /// A slow disk must not delay the stop for long.
        const PATIENCE: Duration = Duration::from_secs(3);

        if !self.core.net.time().stands_still() {
            return;
        }

        let caller = Caller::default();
        let for_us = Some(as_micros(LAST_STEP));
        let step = self.carry_out(&caller, TimeRequest::quiet_step(for_us), None);
        if tokio::time::timeout(PATIENCE, step).await.is_err() {
            tracing::debug!("the last step did not end in time");
        }
        self.set_pace(TimePace::Running);
    }

    async fn copy_disks(&self) -> Result<Vec<DiskCopy>, HostError> {
        let mut disks = Vec::new();

        for (id, slot) in self.slots() {
            let SlotState::Killed(disk, _) = &mut *slot.state.lock().await else {
                let why = format!("{id} was started or removed meanwhile");
                return Err(HostError::Refused(why));
            };
            let state = disk.recover().map_err(|error| HostError::System {
                node: id.clone(),
                what: "cannot read its disk",
                source: std::io::Error::other(error),
            })?;

            let meta = self.meta_of(id, &state);
            disks.push(DiskCopy { meta, state });
        }

        Ok(disks)
    }

    fn meta_of(&self, id: NodeId, state: &DurableState) -> Meta {
        Meta {
            format: FORMAT,
            members: self.first_members(&id).iter().cloned().collect(),
            id,
            disk_id: state.disk_id,
            mode: self.mode().to_string(),
            recovering: state.recovering,
            // Not all nodes may know the identity on which they have agreed. In a directory, all have this one.
            cluster: Some(self.identity),
            has_all_voters: state.cluster.is_some_and(|cluster| cluster.has_all_voters),
            wiping: false,
        }
    }
}

impl DiskCopy {
    fn write(self, data_directory: &Path) -> Result<(), DiskError> {
        let path = data_directory.join(self.meta.id.as_str());
        let mut files = FileDisk::open(&path, self.meta, Io::default())?;
        files.recover()?;

        // One write for each record keeps a large log below the limit of a frame.
        for record in records(self.state) {
            files.write(&[record])?;
        }
        Ok(())
    }
}

/// Returns the records that turn an empty disk into one with `state`.
fn records(state: DurableState) -> Vec<WalOp> {
    /// A value can have 32 MiB, and a frame 4 GiB.
    const ENTRIES_PER_RECORD: usize = 100;

    let mut records = vec![WalOp::HardState(state.hard_state)];

    let last_in_snapshot = index_of(state.snapshot.last.as_ref());
    if last_in_snapshot > 0 {
        records.push(WalOp::InstallSnapshot(Box::new(state.snapshot)));
    }

    let mut entries = state.entries;
    entries.retain(|entry| entry.id.index > last_in_snapshot);
    let chunks = entries.chunks(ENTRIES_PER_RECORD);
    records.extend(chunks.map(|chunk| WalOp::Append(chunk.to_vec())));

    records.push(WalOp::Commit {
        index: state.commit.max(last_in_snapshot),
        must_sync: true,
    });
    records
}
