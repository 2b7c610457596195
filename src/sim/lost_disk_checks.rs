//! Checks after the faults in which a follower loses its disk. They lead to the states that `rejoin_invariants` judges.

use crate::base::rng::Rng;
use crate::model::plan::{NodeIndex, node_id};
use crate::sim::clients::RequestKind;
use crate::sim::liveness_checks::{KEY, LivenessCheck};
use crate::sim::world::World;

impl World {
    /// Destroys the disk of a follower, which must get everything from the others.
    pub(super) fn replaces_a_disk(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((_, _, others)) = self.leader_and_followers() else {
            return Ok(());
        };
        self.restart_without_disk(others[rng.below(others.len() as u64) as usize]);
        self.writes_and_converges()
    }

    fn restart_without_disk(&mut self, node_index: NodeIndex) {
        self.kill(node_index, true);
        self.replica_mut(node_index).disk.is_damaged = true;
        self.start(node_index, false);
    }

    /// Returns the leader and the other voters in a random order, if all of them run and one can be missed.
    fn leader_and_voters(&self, rng: &mut Rng) -> Option<(NodeIndex, Vec<NodeIndex>)> {
        let (leader, _, mut others) = self.leader_and_followers()?;
        others.retain(|other| self.is_voter(*other));
        rng.shuffle(&mut others);
        let voters = self.leader_node()?.members().voters.len();
        (others.len() + 1 == voters).then_some((leader, others))
    }

    /// Leaves a raft leader a majority only together with a recovering node. It must not commit, confirm a read, end
    /// the recovery, or stay leader.
    pub(super) fn recovering_node_makes_no_majority(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((leader, others)) = self.leader_and_voters(rng) else {
            return Ok(());
        };
        let (recovering, dead) = (others[0], &others[1..=others.len() / 2]);
        for node_index in dead {
            self.kill(*node_index, false);
        }
        self.restart_without_disk(recovering);
        let timeout = 1000 * self.plan.scale.election_timeout;
        self.play_until(self.now + timeout / 4);
        self.send_load(leader);
        self.send_manual_request(leader, KEY, RequestKind::ReadLinearizable);
        self.play_until(self.now + 6 * timeout);
        let end = self.now + self.bound();
        if self.plan.raft_options.check_quorum
            && !self.play_until_holds(end, |world| world.leader().is_none())
        {
            let recovering = node_id(recovering);
            return Err(format!(
                "a leader stays whose majority needs {recovering}, which lost its disk"
            ));
        }
        self.restore(dead);
        self.writes_and_converges()
    }

    /// Starts a follower on an empty disk that is not marked as lost, as in a wrong directory. It must get the data in
    /// every mode. Only the linearizable modes promise that it notices the loss, and only because all voters have
    /// stored entries by now.
    pub(super) fn fills_an_unmarked_disk(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((leader, others)) = self.leader_and_voters(rng) else {
            return Ok(());
        };
        let node_index = others[0];
        // A node that began alone would found a new cluster, and an outsider may never have learned of the data.
        let began_alone = self.plan.nodes == 1 && node_index == 0;
        if began_alone || !self.outsiders().is_empty() {
            return Ok(());
        }
        self.kill(node_index, true);
        self.replace_disk_unmarked(node_index);
        self.start(node_index, false);
        if self.plan.mode.is_linearizable() {
            self.replica_mut(node_index).rejoin_check.must_notice_loss = true;
            if rng.chance(500) {
                // The first message that the node gets may then ask for its vote.
                self.kill(leader, false);
                self.start(leader, false);
            }
        }
        self.writes_and_converges()
    }
}
