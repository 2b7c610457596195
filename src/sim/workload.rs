//! Draws the operations of a plan's clients. Each plan first draws its own mix of operations, so some plans have no
//! deletes at all, and others mostly reads. The operations then come at random intervals until the faults end.

use crate::base::rng::Rng;
use crate::model::faults::Permille;
use crate::model::plan::{ClientCall, Micros, NodeIndex, PlanStep, ReadConsistency};
use crate::sim::generate::PlanGenerator;

/// No operation is invoked before this time.
const START: Micros = 50_000;

/// The share of weak reads that go to the leader. The others go to a random node.
const WEAK_READS_AT_LEADER: Permille = 200;

/// How likely each kind of operation is. An operation that is no read, delete or swap is a put.
struct OperationMix {
    /// Of all operations.
    reads: Permille,
    /// Of the writes that are no deletes.
    swaps: Permille,
    /// Of the writes.
    deletes: Permille,
    /// Of the puts and swaps.
    with_idempotency_key: Permille,
    /// Of the reads: those with the strongest consistency that the mode offers.
    strong_reads: Permille,
}

impl OperationMix {
    fn random(rng: &mut Rng) -> OperationMix {
        OperationMix {
            reads: rng.between(100, 700) as Permille,
            swaps: rng.below(400) as Permille,
            deletes: optional_share(rng, 200),
            with_idempotency_key: optional_share(rng, 1000),
            strong_reads: rng.below(1000) as Permille,
        }
    }
}

/// Returns 0 in half of the plans, and a share below `bound` in the others.
fn optional_share(rng: &mut Rng, bound: u64) -> Permille {
    if rng.chance(500) {
        rng.below(bound) as Permille
    } else {
        0
    }
}

impl PlanGenerator<'_> {
    /// Adds about `rate` operations a second, each for a random client.
    pub(super) fn add_workload(&mut self, clients: usize, rate: u64) {
        if rate == 0 {
            return;
        }
        let mix = OperationMix::random(&mut self.rng);
        let mean_interval = 1_000_000 / rate;

        let mut at = START + self.rng.below(mean_interval);
        while at < self.options.time {
            let client = self.rng.below(clients as u64) as u16;
            let call = self.random_call(&mix);
            self.schedule.at(at, PlanStep::Invoke { client, call });

            at += self.rng.below(2 * mean_interval) + 1;
        }
    }

    fn random_call(&mut self, mix: &OperationMix) -> ClientCall {
        let key = self.rng.below(self.scale.keys as u64) as u16;
        let node_index = self.random_node();
        let has_idempotency_key = self.rng.chance(mix.with_idempotency_key);

        if self.rng.chance(mix.reads) {
            let consistency = self.random_consistency(mix, node_index);
            ClientCall::Read { key, consistency }
        } else if self.rng.chance(mix.deletes) {
            ClientCall::Delete { key }
        } else if self.rng.chance(mix.swaps) {
            ClientCall::Swap {
                key,
                has_idempotency_key,
            }
        } else {
            ClientCall::Put {
                key,
                has_idempotency_key,
            }
        }
    }

    fn random_consistency(&mut self, mix: &OperationMix, node_index: NodeIndex) -> ReadConsistency {
        let is_strong = self.rng.chance(mix.strong_reads);

        if is_strong && self.options.mode.is_linearizable() {
            ReadConsistency::Linearizable(node_index)
        } else if is_strong || self.rng.chance(WEAK_READS_AT_LEADER) {
            ReadConsistency::Leader
        } else {
            ReadConsistency::Local(node_index)
        }
    }
}
