//! Checks after the faults in which a follower loses its disk. They lead to the states that `rejoin_invariants` judges.

use crate::base::rng::Rng;
use crate::model::plan::{FaultKind, NodeIndex, node_id};
use crate::sim::clients::RequestKind;
use crate::sim::distributions::pick;
use crate::sim::liveness_checks::{KEY, LivenessCheck};
use crate::sim::world::World;

impl World {
    /// Destroys the disk of a follower, which must get everything from the others.
    pub(super) fn replaces_a_disk(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some(cluster) = self.redundant_cluster() else {
            return Ok(());
        };
        self.restart_without_disk(pick(rng, &cluster.followers));
        self.writes_and_converges()
    }

    /// Leaves a raft leader a majority only together with a recovering node. It must not commit, confirm a read, end
    /// the recovery, or stay leader.
    pub(super) fn recovering_node_makes_no_majority(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((leader, others)) = self.leader_and_voters(rng) else {
            return Ok(());
        };

        // The largest minority dies. Of five voters, the leader, one follower and the recovering node are left.
        let recovering = others[0];
        let dead = &others[1..=others.len() / 2];
        for &node in dead {
            self.kill_process(node);
        }
        self.restart_without_disk(recovering);

        // The invariants fail if the leader commits this write or confirms this read.
        self.play_for(self.election_timeout() / 4);
        self.send_background_write(leader);
        self.send_manual_request(leader, KEY, RequestKind::ReadLinearizable);
        self.play_for(6 * self.election_timeout());

        // Only check-quorum makes a leader without a majority step down.
        if self.plan.raft_options.check_quorum {
            let end = self.now + self.availability_limit();
            let steps_down = self.play_until_holds(end, |world| world.leader().is_none());
            if !steps_down {
                let recovering = node_id(recovering);
                return Err(format!(
                    "a leader stays whose majority needs {recovering}, which lost its disk"
                ));
            }
        }

        self.restore(dead);
        self.writes_and_converges()
    }

    /// Starts a follower on an empty disk that is not marked as lost, as in a wrong directory. It must get the data in
    /// every mode. Only the linearizable modes with all their rules promise that it notices the loss, and only because
    /// all voters have stored entries by now.
    pub(super) fn fills_an_unmarked_disk(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((leader, others)) = self.leader_and_voters(rng) else {
            return Ok(());
        };
        let follower = others[0];

        // A node that began alone would found a new cluster, and an outsider may never have learned of the data.
        let began_alone = self.plan.nodes == 1 && follower == 0;
        if began_alone || !self.outsiders().is_empty() {
            return Ok(());
        }

        self.cut_power(follower);
        self.replace_disk_unmarked(follower);
        self.restart(follower);

        if self.plan.mode.is_linearizable() && self.plan.raft_options.missing_rules.is_empty() {
            self.replica_mut(follower).rejoin_check.must_notice_loss = true;

            // After a restart of the leader, the first message that the follower gets may ask for its vote.
            if self.may_inject(&[FaultKind::Crash]) && rng.chance(500) {
                self.kill_process(leader);
                self.restart(leader);
            }
        }
        self.writes_and_converges()
    }

    fn restart_without_disk(&mut self, node: NodeIndex) {
        self.cut_power(node);
        self.wipe_disk(node);
        self.restart(node);
    }

    /// Returns the leader and the other voters in a random order, if all of them run and one can be missed.
    fn leader_and_voters(&self, rng: &mut Rng) -> Option<(NodeIndex, Vec<NodeIndex>)> {
        let cluster = self.redundant_cluster()?;
        let mut others = cluster.followers;
        others.retain(|&other| self.is_voter(other));
        rng.shuffle(&mut others);

        let voters = self.leader_node()?.members().voters.len();
        let all_run = others.len() + 1 == voters;
        all_run.then_some((cluster.leader, others))
    }
}
