//! Starts, kills and resumes simulated nodes.
//!
//! The disk of a node outlives it. A start reads that disk as a real node does, and replaces a damaged one by an empty
//! one. A kill lets a write in progress finish, and a power cut tears it.

use crate::base::types::DiskId;
use crate::model::plan::NodeIndex;
use crate::replica::disk::Disk;
use crate::replica::protocol::{DurableState, Node, WalOp};
use crate::sim::disk::{SimDisk, Tear, count_frames};
use crate::sim::queue::Nanos;
use crate::sim::replica::{NodeInput, PendingDiskWrite};
use crate::sim::stats::Coverage;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

// The salts of `World::draw`. Their values are arbitrary, but other ones would change the run of every seed.
const NODE_SEED_SALT: u64 = 0x5eed_0000;
const DISK_ID_SALT: u64 = 0xb007;
const TEAR_SALT: u64 = 0x7ea5;

impl World {
    /// Starts a node on its disk, unless it runs or was removed. A damaged disk is replaced by an empty one.
    pub(super) fn start(&mut self, node_index: NodeIndex, new_cluster: bool) {
        let replica = self.replica_mut(node_index);
        if replica.is_up() || replica.is_removed {
            return;
        }

        let recovered = match replica.disk.recover() {
            Ok(recovered) => recovered,
            Err(_) if replica.disk.is_damaged => self.replace_disk(node_index),
            Err(error) => {
                let what = format!("{} cannot read its disk: {error}", replica.id);
                return self.fail("what was written must be readable", what);
            }
        };
        self.begin_rejoin_check(node_index, recovered.recovering);
        self.create_node(node_index, recovered);

        self.record_start(node_index);
        self.trace(node_index, || TraceEventKind::Started);
        self.run_turn(node_index, Some(NodeInput::Start { new_cluster }));
    }

    fn create_node(&mut self, node_index: NodeIndex, recovered: DurableState) {
        let start_count = self.replica(node_index).start_count + 1;
        let seed = self.draw(node_index, NODE_SEED_SALT + u64::from(start_count));

        let replica = &mut self.replicas[node_index as usize];
        let config = replica.config.clone();
        replica.node = Some(Node::new(config, recovered, seed));
        replica.start_count = start_count;
        replica.started_at = self.now;
        replica.has_failed = false;
        replica.is_paused = false;
        replica.wake_at = Nanos::MAX;
        replica.previous_view = None;
    }

    /// Destroys the disk of a killed node. Its next start replaces the disk.
    pub(super) fn wipe_disk(&mut self, node_index: NodeIndex) {
        self.replica_mut(node_index).disk.is_damaged = true;
        self.trace(node_index, || TraceEventKind::DiskWiped);
    }

    /// Gives a dead node an empty disk, which tells it that it has lost an earlier one.
    fn replace_disk(&mut self, node_index: NodeIndex) -> DurableState {
        let disk_id = self.lose_disk(node_index);

        // A single node has nobody to recover from. But a cluster that began with one node may have grown.
        let recovering = self.replicas.len() > 1;

        // Wiping and reading a simulated disk cannot fail.
        let disk = &mut self.replica_mut(node_index).disk;
        let emptied = disk.wipe(disk_id, recovering).and_then(|()| disk.recover());
        emptied.unwrap_or_default()
    }

    /// Gives a dead node a disk that tells neither of an earlier one nor of a cluster.
    pub(super) fn replace_disk_unmarked(&mut self, node_index: NodeIndex) {
        let disk = SimDisk::new(self.lose_disk(node_index), self.plan.scale.has_files);
        self.replica_mut(node_index).disk = disk;
    }

    /// Records the loss of a node's disk, and returns the id of its next one.
    fn lose_disk(&mut self, node_index: NodeIndex) -> DiskId {
        self.record_wipe(node_index);
        self.stats.cover(Coverage::DiskLost);
        self.trace(node_index, || TraceEventKind::DiskLost);

        self.draw_disk_id(node_index, self.replica(node_index).start_count)
    }

    /// Returns the id of the disk that a node gets after it has started `start_count` times.
    pub(super) fn draw_disk_id(&self, node_index: NodeIndex, start_count: u32) -> DiskId {
        let drawn = self.draw(node_index, DISK_ID_SALT + u64::from(start_count));

        // An id has 53 bits, which any reader of JSON keeps exactly.
        DiskId(drawn >> 11)
    }

    /// Kills a node: its port refuses connections from now on. With `power` it loses power, which tears an unfinished
    /// write and loses unsynced data.
    pub(super) fn kill(&mut self, node_index: NodeIndex, power: bool) {
        let replica = self.replica_mut(node_index);
        if !replica.is_up() {
            return;
        }

        if let Some(PendingDiskWrite { records, effects }) = replica.writing.take() {
            replica.visible_view = None;
            if power {
                self.tear_write(node_index, &records);
            } else {
                // The node dies right after its write.
                self.write_and_release(node_index, &records, effects);
            }
        }

        let replica = self.replica_mut(node_index);
        replica.node = None;
        replica.wake_at = Nanos::MAX;
        replica.is_paused = false;
        replica.has_failed = false;
        replica.is_written = false;
        replica.crashes_in_next_write = false;

        if power {
            replica.disk.lose_unsynced();
            self.stats.cover(Coverage::PowerCut);
        } else {
            self.stats.cover(Coverage::Killed);
        }

        self.disconnect_clients(node_index);
        self.trace(node_index, || TraceEventKind::Died { power });
        self.forget(node_index);
    }

    /// Leaves a random part of a write on the disk. No promise relies on that write yet.
    fn tear_write(&mut self, node_index: NodeIndex, records: &[WalOp]) {
        // Different bits of one random number decide how many frames are whole, and what is left of the next.
        let drawn = self.draw(node_index, TEAR_SALT + self.replica(node_index).writes);
        let whole_frames = drawn % (count_frames(records) as u64 + 1);
        let tear = Tear {
            bytes: drawn >> 32,
            has_grown: drawn & (1 << 31) != 0,
        };

        let disk = &mut self.replica_mut(node_index).disk;
        let kept = &records[..disk.tear(records, whole_frames as usize, tear)];

        self.stats.cover(Coverage::TornWrite);
        self.trace(node_index, || TraceEventKind::Persisted(kept.to_vec()));
        self.record_written(node_index, kept);
        self.record_torn_write(node_index, records);
    }

    /// Breaks the connections of all clients that wait for the node.
    pub(super) fn disconnect_clients(&mut self, node_index: NodeIndex) {
        let replica = self.replica_mut(node_index);
        let pending = std::mem::take(&mut replica.pending);
        let inbox = std::mem::take(&mut replica.inbox);

        for request in pending.into_values() {
            self.connection_broken(request.requester);
        }
        for input in inbox {
            self.refuse(input);
        }
    }

    /// Ends a pause. Inputs that arrived meanwhile are processed first.
    pub(super) fn resume(&mut self, node_index: NodeIndex) {
        let replica = self.replica_mut(node_index);
        if !replica.is_paused {
            return;
        }

        replica.is_paused = false;
        let start_count = replica.start_count;
        let is_written = std::mem::take(&mut replica.is_written);
        self.trace(node_index, || TraceEventKind::Resumed);

        // The node first notices a disk write that has ended during the pause.
        if is_written {
            self.written(node_index, start_count);
        } else {
            self.run_turn(node_index, None);
        }
    }
}
