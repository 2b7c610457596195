//! Waits until the cluster has converged: every running member follows the leader, may vote, and has the leader's log
//! and store.

use crate::replica::protocol::Node;
use crate::sim::liveness_checks::LivenessCheck;
use crate::sim::world::World;

impl World {
    /// Checks that all operations of clients end, and that the cluster converges. An error names the first difference.
    pub(in crate::sim) fn converges(&mut self) -> LivenessCheck {
        let end = self.now + self.convergence_limit();
        let has_converged =
            self.play_until_holds(end, |world| world.is_idle() && world.members_agree());

        self.demand(has_converged, || {
            self.first_difference().unwrap_or_default()
        })
    }

    fn is_idle(&self) -> bool {
        // During a disk write, readers see the store before it.
        let shows_old_store = self
            .replicas
            .iter()
            .any(|replica| replica.visible_view.is_some());

        self.clients.are_idle() && !shows_old_store
    }

    fn members_agree(&self) -> bool {
        let Some(leader) = self.leader_node() else {
            return false;
        };
        let members = || self.live_members(leader);

        // This is called often, and comparing stores is slow, so they are compared only if nothing else differs.
        members().all(|node| lag_behind(leader, node).is_none())
            && members().all(|node| node.store() == leader.store())
    }

    fn first_difference(&self) -> Option<String> {
        let Some(leader) = self.leader_node() else {
            return Some("no node leads".to_owned());
        };

        for node in self.live_members(leader) {
            let id = &node.config().id;
            if let Some(lag) = lag_behind(leader, node) {
                return Some(format!("{id} {lag}"));
            }
            if node.store() != leader.store() {
                return Some(format!("{id} holds something else"));
            }
        }
        None
    }
}

/// Says how `node` lags behind its leader, in words that follow its name. Does not compare the stores.
fn lag_behind(leader: &Node, node: &Node) -> Option<&'static str> {
    if node.leader() != Some(&leader.config().id) {
        Some("follows another node")
    } else if node.log().last() != leader.log().last() {
        Some("has another log")
    } else if node.applied_index() != leader.log().last_index() {
        Some("has not applied everything")
    } else if node.is_recovering() {
        Some("may not vote yet")
    } else {
        None
    }
}
