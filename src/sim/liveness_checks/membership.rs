//! Checks that an operator can add and remove members, and that a change which cannot finish does not block later ones.
//! Only the linearizable modes change their members.

use crate::base::rng::Rng;
use crate::model::plan::{AdminOperation, MAX_NODES, NodeIndex, node_id};
use crate::replica::protocol::Reply;
use crate::sim::distributions::pick;
use crate::sim::exemptions::Exemption;
use crate::sim::liveness_checks::LivenessCheck;
use crate::sim::roles::Leader;
use crate::sim::time_limits::MEMBER_CHANGE_LIMIT;
use crate::sim::words;
use crate::sim::world::World;

impl World {
    /// Adds a node, and then removes a random voter.
    pub(super) fn changes_its_members(&mut self, rng: &mut Rng) -> LivenessCheck {
        if self.replicas.len() == MAX_NODES {
            return Ok(());
        }
        // A node must also join under load, and the next change must also work without a write before it.
        let joins_under_load = rng.chance(500);
        let stays_idle = rng.chance(500);

        let new = self.replicas.len() as NodeIndex;
        self.operate(AdminOperation::Add, None);

        let end = self.now + self.availability_limit();
        let is_voter = |world: &World| world.is_voter(new);
        let has_joined = if joins_under_load {
            self.pipeline_writes_until(end, is_voter)
        } else {
            self.play_until_holds(end, is_voter)
        };
        self.demand(has_joined, || {
            format!("{} joins and does not become a voter", node_id(new))
        })?;

        if !stays_idle {
            self.writes_and_converges()?;
        }

        // No node counts as a voter while none leads or a change is uncommitted. The removal is then not checked.
        let voters = self.nodes_where(|node| self.is_voter(node));
        if voters.is_empty() {
            self.stats.exemptions.note(Exemption::NoRemoval);
            return self.writes_and_converges();
        }
        self.removes(pick(rng, &voters))
    }

    /// Adds a node that dies at once. The operator must get a truthful reply in time, and the next change must work.
    pub(super) fn change_of_members_times_out(&mut self) -> LivenessCheck {
        let leader = self.leader_among(self.node_indices());
        if self.replicas.len() == MAX_NODES || leader.is_none() {
            return Ok(());
        }

        let new = self.replicas.len() as NodeIndex;
        self.operator_reply = None;
        self.operate(AdminOperation::Add, None);
        self.kill_process(new);

        let end = self.now + MEMBER_CHANGE_LIMIT + self.operation_limit();
        self.play_until_holds(end, |world| world.operator_reply.is_some());

        let reply = self.operator_reply.as_ref();
        if !reply.is_some_and(|reply| self.is_truthful(reply, new, leader)) {
            let reply = reply.map_or("none".to_owned(), words::answer);
            return Err(format!(
                "{} is killed while it joins, and the operator's answer is wrong: {reply}",
                node_id(new)
            ));
        }

        self.writes_and_converges()?;
        self.removes(new)
    }

    /// Whether `reply` fits what became of the request to add the dead node `new`, which `asked_leader` has received.
    fn is_truthful(&self, reply: &Reply, new: NodeIndex, asked_leader: Option<Leader>) -> bool {
        match reply {
            // The leader has given up, so the node is at most a learner.
            Reply::TimedOut { .. } => !self.is_voter(new),
            // The change has never entered the log.
            Reply::Rejected { .. } => !self.is_member(new),
            // A leader replies so only when it steps down, so the leader or the term must differ now.
            Reply::Unknown { .. } | Reply::NotLeader { .. } => {
                self.leader_among(0..new) != asked_leader
            }
            // Above all, the change cannot have completed: a dead node does not catch up.
            _ => false,
        }
    }

    /// Asks for the removal of a node until it is committed, and then stops the node.
    fn removes(&mut self, node: NodeIndex) -> LivenessCheck {
        let end = self.now + self.availability_limit();

        while self.may_wait_until(end) && !self.has_left(node) {
            if let Some(leader) = self.leader() {
                self.request_removal(leader, node);
            }

            let until = (self.now + self.operation_limit()).min(end);
            self.play_until_holds(until, |world| world.has_left(node));
        }
        self.demand(self.has_left(node), || {
            format!("{} cannot be removed", node_id(node))
        })?;

        self.retire(node);
        self.writes_and_converges()
    }

    /// Whether a committed change has removed the node.
    fn has_left(&self, node: NodeIndex) -> bool {
        let replica = self.replica(node);
        let members = self.committed_members();
        replica.is_removed || members.is_some_and(|members| !members.contains(&replica.id))
    }
}
