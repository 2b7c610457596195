//! Faults of one node: of its process, its clock or its disk. Most of them only set a field of its `Replica`, which
//! takes effect in the node's next turn or disk write.

use crate::model::faults::{DiskDamage, Fault, of_links};
use crate::model::plan::NodeIndex;
use crate::replica::protocol::Node;
use crate::sim::queue::Nanos;
use crate::sim::stats::Coverage;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// The speed of a correct clock, in parts per million.
const TRUE_RATE_PPM: u32 = 1_000_000;

impl World {
    /// Whether a fault has an effect on a node in its present state.
    pub(super) fn can_affect(&self, node: NodeIndex, fault: &Fault) -> bool {
        match fault {
            Fault::Kill { .. } | Fault::CorruptTail { .. } => self.replica(node).is_up(),
            Fault::Pause { .. } => self.replica(node).is_healthy(),
            Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FailSync { .. }
            | Fault::FullDisk { .. } => true,
            // Links have no node, and the stepper applies faults of clients.
            Fault::Client { .. } | of_links!() => false,
        }
    }

    /// Applies a fault that [can affect](World::can_affect) the node.
    pub(super) fn inject_on_node(&mut self, node: NodeIndex, fault: &Fault) {
        match fault {
            Fault::Kill { disk, .. } => self.crash(node, *disk),
            Fault::CorruptTail { .. } if self.replica(node).is_healthy() => {
                self.replica_mut(node).crashes_in_next_write = true;
            }
            // A node that is paused, or whose disk has failed, begins no write that could be torn.
            Fault::CorruptTail { .. } => self.crash(node, DiskDamage::LoseUnsynced),
            Fault::Pause { .. } => {
                self.stats.cover(Coverage::Paused);
                self.pause(node);
            }
            Fault::ClockSkew { rate_ppm, .. } => {
                self.stats.cover(Coverage::Skewed);
                self.set_clock_rate(node, *rate_ppm);
            }
            Fault::ClockJump { by, .. } => {
                self.stats.cover(Coverage::Jumped);
                self.replica_mut(node).clock.jump(by.as_nanos() as Nanos);
                self.reschedule_wake(node);
            }
            Fault::SlowDisk { by, .. } => {
                self.stats.cover(Coverage::DiskSlow);
                self.replica_mut(node).extra_disk_delay = by.as_nanos() as Nanos;
            }
            // A full disk is a disk whose next sync fails.
            Fault::FailSync { .. } | Fault::FullDisk { .. } => {
                self.replica_mut(node).disk.fails_next_sync = true;
            }
            Fault::Client { .. } | of_links!() => {}
        }
    }

    fn crash(&mut self, node: NodeIndex, damage: DiskDamage) {
        if damage == DiskDamage::None {
            return self.kill_process(node);
        }

        self.cut_power(node);
        if damage == DiskDamage::Wipe && self.may_lose_another_disk() {
            self.wipe_disk(node);
        }
    }

    /// The protocol tolerates only the loss of a minority of the disks.
    fn may_lose_another_disk(&self) -> bool {
        let lost = self.node_indices().filter(|&node| {
            let is_recovering = self.running_node(node).is_some_and(Node::is_recovering);
            !self.replica(node).is_removed && (self.disk_is_lost(node) || is_recovering)
        });

        let minority = (self.checker.fewest_voters - 1) / 2;
        lost.count() < minority
    }

    /// Whether the node's disk is destroyed, or says that the node has not yet recovered from that.
    pub(in crate::sim) fn disk_is_lost(&self, node: NodeIndex) -> bool {
        let disk = &self.replica(node).disk;
        disk.is_damaged || disk.synced().is_recovering()
    }

    /// Kills a node. Its disk keeps all that the node wrote.
    pub(in crate::sim) fn kill_process(&mut self, node: NodeIndex) {
        let loses_power = false;
        self.kill(node, loses_power);
    }

    /// Kills a node. Its disk loses what was not synced.
    pub(in crate::sim) fn cut_power(&mut self, node: NodeIndex) {
        let loses_power = true;
        self.kill(node, loses_power);
    }

    /// Starts a dead node while the cluster is running.
    pub(in crate::sim) fn restart(&mut self, node: NodeIndex) {
        let new_cluster = false;
        self.start(node, new_cluster);
    }

    pub(in crate::sim) fn pause(&mut self, node: NodeIndex) {
        self.replica_mut(node).is_paused = true;
        self.trace(node, || TraceEventKind::Paused);
    }

    fn set_clock_rate(&mut self, node: NodeIndex, rate_ppm: u32) {
        let now = self.now;
        self.replica_mut(node).clock.set_rate(now, rate_ppm);
        self.reschedule_wake(node);
    }

    pub(super) fn end_clock_skew(&mut self, node: NodeIndex) {
        self.set_clock_rate(node, TRUE_RATE_PPM);
    }

    /// Restarts a node, or cancels its crash if that still waits for a disk write.
    pub(super) fn end_crash(&mut self, node: NodeIndex) {
        self.replica_mut(node).crashes_in_next_write = false;
        self.restart(node);
    }

    /// Lets syncs succeed again, and restarts the node if a failed one has stopped it.
    pub(super) fn repair_disk(&mut self, node: NodeIndex) {
        self.replica_mut(node).disk.fails_next_sync = false;

        if self.replica(node).has_failed {
            self.kill_process(node);
            self.restart(node);
        }
    }

    /// Ends all faults of these nodes, and starts those that are dead.
    pub(in crate::sim) fn restore(&mut self, nodes: &[NodeIndex]) {
        for &node in nodes {
            if self.replica(node).is_removed {
                continue;
            }
            self.end_clock_skew(node);

            let replica = self.replica_mut(node);
            replica.extra_disk_delay = 0;
            replica.crashes_in_next_write = false;

            self.repair_disk(node);
            self.resume(node);
            self.restart(node);
        }
    }
}
