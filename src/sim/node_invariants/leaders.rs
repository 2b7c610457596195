//! Checks that a new leader had a reason to take over. A fault can make any node look dead, so these rules apply only
//! after a calm period: some election timeouts in which nodes at most crashed and came back.
//!
//! Only faults and stragglers disturb that period. The recorded deliveries of a shrunk plan do not, so such a plan may
//! break these rules just because it drops a leader's messages.

use crate::base::types::Election;
use crate::model::plan::{FaultKind, NodeIndex, node_id};
use crate::sim::network::STRAGGLER_TIMEOUTS;
use crate::sim::node_invariants::LEADER_STAYS;
use crate::sim::queue::Nanos;
use crate::sim::time_limits::to_nanos;
use crate::sim::world::World;

impl World {
    /// Checks that a new leader does not replace one that all nodes can hear (§4.2.3, §9.6). In lowest-id this is the
    /// chapter's rule that a node which comes back follows.
    pub(in crate::sim) fn check_stability(&mut self, new_leader: NodeIndex) {
        if !self.promises_stable_leader() {
            return;
        }
        let Some(calm_since) = self.start_of_calm_period() else {
            return;
        };

        let old_leader = self.node_indices().find(|&other| {
            let leads_since = self.checker.record(other).leads_since;
            let has_led_throughout = leads_since.is_some_and(|since| since < calm_since);
            other != new_leader && has_led_throughout && self.replica(other).is_healthy()
        });

        if let Some(old_leader) = old_leader {
            let what = format!(
                "{} begins to lead, and {} has been leading all along, unhindered",
                node_id(new_leader),
                node_id(old_leader)
            );
            self.fail(LEADER_STAYS, what);
        }
    }

    fn promises_stable_leader(&self) -> bool {
        match self.plan.mode.election {
            Election::LowestId => true,
            // A higher id takes over when it comes back.
            Election::Bully => false,
            Election::Raft => {
                // Without pre-votes, a node that returns may raise the term. Without check-quorum, a voter may grant
                // its vote although it hears a leader.
                let options = self.plan.raft_options;
                let protects_leader = options.pre_vote && options.check_quorum;

                protects_leader && !self.may_replace_leaders()
            }
        }
    }

    /// An operator replaces working leaders on purpose. Such a plan is exempt for its whole run, not only after a
    /// request.
    pub(in crate::sim) fn may_replace_leaders(&self) -> bool {
        let mut kinds = self.plan.kinds.iter();
        let has_operator = kinds.any(|(kind, _)| *kind == FaultKind::Membership);

        has_operator && self.plan.mode.election == Election::Raft
    }

    /// Checks that a new leader does not pass over a healthy node whose id has priority.
    pub(in crate::sim) fn check_rank(&mut self, new_leader: NodeIndex) {
        let Some(calm_since) = self.start_of_calm_period() else {
            return;
        };

        // A node that has restarted, and the leaderless nodes that it meets, rank by their logs and not by their ids.
        let has_restarted = self
            .replicas
            .iter()
            .any(|replica| replica.started_at >= calm_since);
        if has_restarted {
            return;
        }

        // A recovering node ranks after all nodes with data. The exemption outlasts the recovery: it ends with the run.
        if self.checker.has_lost_disks {
            return;
        }

        let election = self.plan.mode.election;
        let better = self.node_indices().find(|&other| {
            has_priority(election, other, new_leader) && self.claims_priority(other, calm_since)
        });

        if let Some(better) = better {
            let what = format!(
                "{} begins to lead, though {} comes first and has been there all along",
                node_id(new_leader),
                node_id(better)
            );
            self.fail("the right node must lead", what);
        }
    }

    /// Whether a node is healthy, and had no reason at time `at` to let a node of lower priority lead.
    fn claims_priority(&self, node_index: NodeIndex, at: Nanos) -> bool {
        let replica = self.replica(node_index);
        let Some(node) = &replica.node else {
            return false;
        };

        // A node ranks by its log until it meets a leader, however long that takes. And in `bully`, a node that was
        // replaced again and again defers to the others for a while.
        replica.is_healthy() && !node.ranks_by_log && !node.defers(replica.clock.time(at))
    }

    /// Returns when the calm period that ends now began, or `None` if it was disturbed.
    fn start_of_calm_period(&self) -> Option<Nanos> {
        let start = self.now.checked_sub(self.settling_time())?;
        let is_calm = self.faulty_until <= start && !self.has_stragglers();
        is_calm.then_some(start)
    }

    /// Whether messages that are delayed by a long time may still arrive.
    fn has_stragglers(&self) -> bool {
        let last_arrival = to_nanos(self.plan.until) + STRAGGLER_TIMEOUTS * self.election_timeout();
        self.plan.scale.stragglers > 0 && self.now < last_arrival
    }
}

fn has_priority(election: Election, node: NodeIndex, other: NodeIndex) -> bool {
    match election {
        Election::LowestId => node < other,
        Election::Bully => node > other,
        Election::Raft => false,
    }
}
