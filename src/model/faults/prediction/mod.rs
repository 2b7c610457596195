//! Predicts what a client of the built-in store sees during one fault: the `expect:` line.
//!
//! A [`Prediction`] is a small set of claims. Each says that an [`Effect`] will happen, or that it can. The rules start
//! from a healthy cluster, the [`Baseline`], and assume a client that keeps writing small values:
//!
//! - `connectivity.rs`: nodes are down or links are cut, so the leader may change;
//! - `links.rs`: messages are delayed or lost;
//! - `nodes.rs`: pauses, disks, clocks and the connections of clients.
//!
//! Each rule keeps a margin to the timers of the cluster. Between two rules, the prediction is empty.
//!
//! `sim/prediction_tests` checks the rules in the simulator. `tests/live/faults/expectations.rs` checks those for the faults
//! that the simulator lacks.
//!
//! There is no prediction for more than nine nodes, with a safeguard of Raft disabled, or with fewer than three
//! heartbeats in an election timeout. An effect is left out if the fault ends before the nodes react.
//!
//! # What the effects mean
//!
//! | effect | definition |
//! |---|---|
//! | writes are lost | an acknowledged write is missing after the fault is healed |
//! | writes stop | acknowledgements cease within six election timeouts |
//! | writes stop until a new leader is elected | only a later leader acknowledges writes |
//! | several nodes lead | split brain |
//! | an election starts | the term increases |
//! | writes slow down | the mean latency increases by at least 10 ms |
//! | stale reads | a local read misses a write that was acknowledged 10 ms earlier |
//! | no effect | none of these occurs during the fault |

mod claims;
mod connectivity;
mod links;
mod nodes;

use std::time::Duration;

use crate::base::types::{Election, Mode, NodeId, RaftOptions, Replication};
use crate::model::faults::{DiskDamage, Fault};

#[cfg(test)]
pub(crate) use claims::Certainty;
pub(crate) use claims::{Effect, Prediction};
use connectivity::Connectivity;

/// The tests check no larger cluster.
pub(crate) const MAX_NODES: usize = 9;

/// The nodes have reacted to a fault after this many election timeouts.
const REACTION_TIMEOUTS: u32 = 6;

/// A client does not notice a delay up to this one.
const NEGLIGIBLE: Duration = Duration::from_millis(1);

/// A client notices a delay from this one on.
const NOTICEABLE: Duration = Duration::from_millis(20);

/// A cluster without faults, in which all nodes vote and follow one leader.
#[derive(Debug, Clone)]
pub(crate) struct Baseline {
    pub(crate) mode: Mode,
    pub(crate) raft_options: RaftOptions,
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) leader: NodeId,
}

impl Baseline {
    /// Predicts the effects of `fault`, whose targets are resolved. Without a `duration`, it lasts until it is healed.
    pub(crate) fn predict(&self, fault: &Fault, duration: Option<Duration>) -> Prediction {
        if !self.is_predictable() {
            return Prediction::default();
        }

        let mut prediction = self.predict_lasting(fault);
        if let Some(duration) = duration {
            let (effect, _) = fault.effect_on_links();
            let at_full_strength = duration.saturating_sub(effect.grow.unwrap_or_default());
            prediction.retain(|effect| self.time_to_show(effect) <= at_full_strength);
        }

        prediction
    }

    /// Returns how long a fault must last to have `effect`.
    fn time_to_show(&self, effect: Effect) -> Duration {
        match effect {
            Effect::Nothing => Duration::ZERO,
            // With `lowest-id`, an election takes longer in a larger cluster.
            Effect::LostWrites if self.nodes.len() > 5 => self.reaction_time().mul_f64(1.5),
            Effect::LostWrites => self.reaction_time(),
            Effect::SlowWrites | Effect::StaleReads => Duration::from_secs(1),
            Effect::WritesStop
            | Effect::WritesStopUntilFailover
            | Effect::SplitBrain
            | Effect::Election => self.reaction_time().mul_f64(1.5),
        }
    }

    fn predict_lasting(&self, fault: &Fault) -> Prediction {
        let targets = fault.node_ids();
        match fault {
            Fault::Pause { .. } => nodes::pause(self, &targets),
            Fault::FullDisk { .. } => nodes::full_disk(self, &targets),
            Fault::Kill {
                disk: DiskDamage::None,
                ..
            } => nodes::kill(self, &targets),
            Fault::Kill { .. } | Fault::CorruptTail { .. } | Fault::FailSync { .. } => {
                Prediction::default()
            }
            Fault::SlowDisk { by, .. } => nodes::slow_disk(self, &targets, *by),
            Fault::ClockSkew { rate_ppm, .. } => nodes::clock_skew(self, &targets, *rate_ppm),
            Fault::ClockJump { by, .. } => nodes::clock_jump(self, *by),
            Fault::Client { fault, .. } => nodes::client(self, &targets, fault),
            Fault::Links { .. }
            | Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. } => links::predict(self, fault),
        }
    }

    fn is_predictable(&self) -> bool {
        let is_stable = match self.mode.election {
            Election::LowestId => true,
            // A node with a higher id is about to take over.
            Election::Bully => self.nodes.iter().max() == Some(&self.leader),
            Election::Raft => {
                let options = self.raft_options;
                options.random_timeout && options.pre_vote && options.check_quorum
            }
        };

        is_stable && self.nodes.len() <= MAX_NODES && 3 * self.heartbeat <= self.election_timeout
    }

    fn followers(&self) -> impl Iterator<Item = &NodeId> {
        self.nodes.iter().filter(|node| **node != self.leader)
    }

    fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// Returns how many nodes must store a write, including the leader.
    fn write_quorum(&self) -> usize {
        match self.mode.replication {
            Replication::Async => 1,
            Replication::Quorum => self.majority(),
            Replication::Sync => self.nodes.len(),
        }
    }

    fn is_raft(&self) -> bool {
        self.mode.election == Election::Raft
    }

    fn is_async(&self) -> bool {
        self.mode.replication == Replication::Async
    }

    fn is_sync(&self) -> bool {
        self.mode.replication == Replication::Sync
    }

    /// Returns the most round trips that a write waits for: see `replica/protocol/sync_acks.rs`.
    fn round_trips(&self) -> u32 {
        if self.is_sync() && !self.is_raft() {
            3
        } else {
            1
        }
    }

    fn reaction_time(&self) -> Duration {
        REACTION_TIMEOUTS * self.election_timeout
    }

    /// Whether no election timeout expires if a heartbeat is `late`.
    fn tolerates(&self, late: Duration) -> bool {
        self.heartbeat + late <= self.election_timeout.mul_f64(0.85)
    }

    /// Whether the election timeout expires if a heartbeat is `late`, at least when it is drawn short.
    fn times_out(&self, late: Duration) -> bool {
        late >= self.election_timeout.mul_f64(1.6)
    }

    /// Whether a write with this latency is acknowledged before it times out.
    fn completes_write(&self, latency: Duration) -> bool {
        latency <= self.write_timeout.mul_f64(0.75)
    }

    /// Whether all timeouts expire during `delay`, so that it acts like a failure.
    fn exceeds_all_timeouts(&self, delay: Duration) -> bool {
        delay >= self.reaction_time() && delay >= self.write_timeout.mul_f64(1.5)
    }
}
