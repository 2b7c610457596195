//! Checks that a healed cluster makes progress. Each check acts like a client or an operator, lets virtual time pass,
//! and fails if the expected result has not come within a limit from `time_limits`.
//!
//! - `requests` and `idempotency`: every kind of request works.
//! - `load`: followers keep up while clients write.
//! - `efficiency`: the nodes need few messages and few round trips.
//! - `leadership`: a leader survives pauses, hands over, and is replaced when it dies.
//! - `membership`: members join and leave.
//!
//! The invariants are still checked after every event. A violation stops the simulation, so no wait can succeed after
//! it. [`World::demand`] then lets the check pass, and the run reports the violation.

mod efficiency;
mod idempotency;
mod leadership;
mod load;
mod membership;
mod requests;

use crate::base::rng::Rng;
use crate::base::types::{Election, Term};
use crate::model::plan::{ClientCall, FaultKind, NodeIndex};
use crate::sim::world::World;

/// An error says what does not work, as the end of a sentence such as "everything is healed, and …".
pub(super) type LivenessCheck = Result<(), String>;

/// The key that these checks use.
pub(super) const KEY: u16 = 0;

fn plain_put(key: u16) -> ClientCall {
    ClientCall::Put {
        key,
        has_idempotency_key: false,
    }
}

/// A leader with enough voters that the cluster can miss one of them.
pub(super) struct RedundantCluster {
    pub(super) leader: NodeIndex,
    pub(super) term: Term,
    /// The other healthy members. There is at least one.
    pub(super) followers: Vec<NodeIndex>,
}

impl World {
    /// Runs the checks for a cluster whose nodes are all healed and have converged. Each check leaves it converged.
    /// Those that take long run only with some seeds: `chance(500)` is half of them.
    pub(super) fn try_everything(&mut self, rng: &mut Rng) -> LivenessCheck {
        use FaultKind::{Crash, Disk, Membership, Pause};

        let mode = self.plan.mode;
        let members = self.nodes_where(|node| self.is_member(node));

        // Without pre-votes, an outsider raises its term again and again, and may depose a leader (§4.2.3).
        if !self.plan.raft_options.pre_vote {
            for outsider in self.outsiders() {
                self.retire(outsider);
            }
        }

        self.serves(&members)?;
        self.writes_and_converges()?;
        if mode.election == Election::Bully {
            self.highest_id_leads()?;
        }
        self.sends_few_messages(rng)?;
        self.answers_at_once()?;

        if self.may_inject(&[Pause]) && rng.chance(500) {
            self.pause_causes_no_election(rng)?;
        }
        if mode.is_linearizable() && self.may_inject(&[Membership]) && rng.chance(500) {
            self.transfers_leadership(rng)?;
        }
        if mode.is_linearizable() && self.may_inject(&[Membership]) && rng.chance(500) {
            self.changes_its_members(rng)?;
        }
        if self.may_inject(&[Crash]) && rng.chance(500) {
            self.survives_its_leader(rng)?;
        }
        if self.may_inject(&[Crash]) && rng.chance(500) {
            self.survives_a_power_cut()?;
        }

        if self.may_inject(&[Disk]) && rng.chance(300) {
            self.replaces_a_disk(rng)?;
        }
        if mode.election == Election::Raft && self.may_inject(&[Crash, Disk]) && rng.chance(200) {
            self.recovering_node_makes_no_majority(rng)?;
        }
        if self.may_inject(&[Disk]) && rng.chance(300) {
            self.fills_an_unmarked_disk(rng)?;
        }

        // This one is rare, because it takes a virtual minute.
        if mode.is_linearizable() && self.may_inject(&[Crash, Membership]) && rng.chance(50) {
            self.change_of_members_times_out()?;
        }
        Ok(())
    }

    /// Fails with `why` unless `holds`, or a violated invariant has stopped the simulation.
    pub(super) fn demand(&self, holds: bool, why: impl FnOnce() -> String) -> LivenessCheck {
        if holds || self.violation.is_some() {
            return Ok(());
        }
        Err(why())
    }

    /// Checks that a write succeeds and that all nodes agree afterwards.
    pub(super) fn writes_and_converges(&mut self) -> LivenessCheck {
        self.accepts_a_write()?;
        self.converges()
    }

    /// Returns `None` if no node leads, or if the cluster cannot miss a follower.
    pub(super) fn redundant_cluster(&self) -> Option<RedundantCluster> {
        let leader = self.leader()?;
        let leader_node = self.running_node(leader)?;
        let followers = self.nodes_where(|node| {
            node != leader && self.replica(node).is_healthy() && self.is_member(node)
        });

        if leader_node.members().voters.len() < 3 || followers.is_empty() {
            return None;
        }
        Some(RedundantCluster {
            leader,
            term: leader_node.term(),
            followers,
        })
    }
}
