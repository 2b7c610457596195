//! How long the checks wait for the cluster. Virtual time is cheap, so the limits are generous: a correct cluster must
//! meet them with every seed, and a cluster that is stuck misses any limit.
//!
//! A plan has its times in microseconds. All times that this module returns are in nanoseconds, like the clock.

use crate::model::plan::Micros;
use crate::sim::queue::Nanos;
use crate::sim::world::World;

pub(super) const MILLISECOND: Nanos = 1_000_000;
pub(super) const SECOND: Nanos = 1000 * MILLISECOND;

/// How long a change of members takes at most: a new member may take a minute to catch up.
pub(super) const MEMBER_CHANGE_LIMIT: Nanos = 61 * SECOND;

pub(super) const fn to_nanos(micros: Micros) -> Nanos {
    1000 * micros
}

impl World {
    pub(super) fn heartbeat_interval(&self) -> Nanos {
        to_nanos(self.plan.scale.heartbeat)
    }

    pub(super) fn election_timeout(&self) -> Nanos {
        to_nanos(self.plan.scale.election_timeout)
    }

    pub(super) fn write_timeout(&self) -> Nanos {
        to_nanos(self.plan.scale.write_timeout)
    }

    /// After this time without faults other than crashes, a leader is expected to stay leader.
    pub(super) fn settling_time(&self) -> Nanos {
        4 * self.election_timeout()
    }

    /// The limit for one operation.
    pub(super) fn operation_limit(&self) -> Nanos {
        2 * self.election_timeout() + 2 * self.write_timeout() + 100 * MILLISECOND
    }

    /// The limit for everything that may have to happen before a request succeeds: elections, attempts at each node,
    /// and a follower that catches up.
    pub(super) fn availability_limit(&self) -> Nanos {
        let attempts = 8 + self.replicas.len() as u64;
        attempts * self.operation_limit() + self.disk_allowance() + self.log_transfer_time()
    }

    /// The limit for all nodes to get what they lack.
    pub(super) fn convergence_limit(&self) -> Nanos {
        let timeouts = 60 * self.election_timeout() + 4 * self.write_timeout();
        timeouts + 5 * SECOND + self.log_transfer_time()
    }

    /// What slow disks add to a limit: twenty writes on the slowest one.
    pub(super) fn disk_allowance(&self) -> Nanos {
        let scale = &self.plan.scale;
        let delays = self.replicas.iter().map(|replica| replica.extra_disk_delay);
        let slowest_write = to_nanos(scale.disk + scale.disk_jitter) + delays.max().unwrap_or(0);
        20 * slowest_write
    }

    /// How long it takes at most to send a node the longest log, one entry at a time.
    fn log_transfer_time(&self) -> Nanos {
        let scale = &self.plan.scale;
        let per_entry = 2 * (scale.latency + scale.jitter) + scale.disk + scale.disk_jitter;
        let lengths = self.running_nodes().map(|node| node.log().last_index());
        to_nanos(per_entry) * lengths.max().unwrap_or(0)
    }

    /// Whether a check may keep waiting: `end` has not come, and no invariant is violated.
    pub(super) fn may_wait_until(&self, end: Nanos) -> bool {
        self.now < end && self.violation.is_none()
    }

    pub(super) fn play_for(&mut self, time: Nanos) {
        self.play_until(self.now + time);
    }

    /// Lets `time` pass, but not beyond `end`.
    pub(super) fn play_for_capped(&mut self, time: Nanos, end: Nanos) {
        self.play_until((self.now + time).min(end));
    }
}
