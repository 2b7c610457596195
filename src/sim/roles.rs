//! Which nodes run, lead and are members, as the simulator sees them from outside. Nodes may disagree on the members,
//! so the view of the leader counts.

use crate::base::types::{Members, Term};
use crate::model::plan::NodeIndex;
use crate::replica::protocol::Node;
use crate::sim::world::World;

/// A node and the term that it leads. A later term compares as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Leader {
    pub(super) term: Term,
    pub(super) node_index: NodeIndex,
}

impl World {
    /// Returns all nodes that ever existed in this run, dead and removed ones included.
    pub(super) fn node_indices(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        0..self.replicas.len() as NodeIndex
    }

    pub(super) fn nodes_where(&self, is_wanted: impl Fn(NodeIndex) -> bool) -> Vec<NodeIndex> {
        self.node_indices()
            .filter(|&node_index| is_wanted(node_index))
            .collect()
    }

    /// Returns `None` if the node is dead.
    #[inline]
    pub(super) fn running_node(&self, node_index: NodeIndex) -> Option<&Node> {
        self.replica(node_index).node.as_ref()
    }

    pub(super) fn running_nodes(&self) -> impl Iterator<Item = &Node> {
        self.replicas
            .iter()
            .filter_map(|replica| replica.node.as_ref())
    }

    /// Returns the node if it is healthy and takes itself for the leader.
    pub(super) fn as_healthy_leader(&self, node_index: NodeIndex) -> Option<&Node> {
        let node = self.running_node(node_index)?;
        let leads = node.is_leader() && self.replica(node_index).is_healthy();
        leads.then_some(node)
    }

    /// Returns the leader. If several healthy nodes lead, returns the one with the highest term.
    pub(super) fn leader(&self) -> Option<NodeIndex> {
        Some(self.leader_among(self.node_indices())?.node_index)
    }

    pub(super) fn leader_node(&self) -> Option<&Node> {
        self.running_node(self.leader()?)
    }

    /// Like [`World::leader`], but ignores all other nodes.
    pub(super) fn leader_among(
        &self,
        nodes: impl IntoIterator<Item = NodeIndex>,
    ) -> Option<Leader> {
        let leaders = nodes.into_iter().filter_map(|node_index| {
            let term = self.as_healthy_leader(node_index)?.term();
            Some(Leader { term, node_index })
        });
        leaders.max()
    }

    /// Whether the leader counts the node among the voters or learners.
    pub(super) fn is_member(&self, node_index: NodeIndex) -> bool {
        self.leader_node()
            .is_some_and(|leader| leader.members().contains(&self.replica(node_index).id))
    }

    /// Whether the node is a voter, and the leader has no uncommitted change of members.
    pub(super) fn is_voter(&self, node_index: NodeIndex) -> bool {
        let id = &self.ids[usize::from(node_index)];
        self.committed_members()
            .is_some_and(|members| members.is_voter(id))
    }

    /// Returns the members, or `None` while no node leads or their last change is uncommitted.
    pub(super) fn committed_members(&self) -> Option<&Members> {
        let leader = self.leader_node()?;
        let is_committed = leader.log().members_at() <= leader.commit_index();
        is_committed.then(|| leader.members())
    }

    /// Returns the running members, according to `leader`.
    pub(super) fn live_members<'a>(&'a self, leader: &'a Node) -> impl Iterator<Item = &'a Node> {
        self.running_nodes()
            .filter(|node| leader.members().contains(&node.config().id))
    }

    /// Returns the running nodes that are no members, such as those that missed their removal.
    pub(super) fn outsiders(&self) -> Vec<NodeIndex> {
        self.nodes_where(|node| self.replica(node).is_up() && !self.is_member(node))
    }
}
