//! Checks changes of members. Raft changes one member at a time, so that the majorities before and after a change
//! overlap. Each configuration is an entry, and is in force as soon as it is in a node's log (§4.1).

use crate::base::types::EntryId;
use crate::model::plan::{NodeIndex, node_id};
use crate::replica::protocol::Node;
use crate::sim::world::World;

impl World {
    /// Checks that a leader may begin the change in its entry `change`.
    pub(in crate::sim) fn check_change(&mut self, leader: NodeIndex, change: &EntryId) {
        if let Some(why) = self.objection_to_change(leader, change) {
            let leader = node_id(leader);
            let what = format!("{leader} changes members by {change:?}, and {why}");
            self.fail("members must change one at a time", what);
        }
    }

    fn objection_to_change(&self, leader: NodeIndex, change: &EntryId) -> Option<&'static str> {
        let node = self.running_node(leader)?;

        // Until then, another log may hold a change of an earlier leader that can still win (Ongaro on raft-dev, 2015).
        if !has_committed_in_its_term(node) {
            return Some("has committed nothing in its term");
        }

        let log = &self.checker.record(leader).shadow;
        let has_open_change = (node.commit_index() + 1..change.index)
            .filter_map(|index| log.at(index))
            .any(|entry| self.checker.reference_log.names_members(&entry));
        has_open_change.then_some("has an earlier change that is not committed")
    }

    /// Checks that the members in force are the last ones in the log, committed or not.
    pub(in crate::sim) fn check_members(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };

        let last_in_log = node.log().members_upto(node.log().last_index());
        if last_in_log.is_some_and(|members| members != node.members()) {
            let id = node_id(node_index);
            let what = format!("{id} uses members that its log does not name");
            self.fail("the last members in the log must be in force", what);
        }
    }

    /// Checks that a leader has stepped down when it confirms its own removal (§4.2.2).
    pub(super) fn check_removed(&mut self, node_index: NodeIndex) {
        if self.running_node(node_index).is_some_and(Node::is_leader) {
            let what = format!("{} is no member any more, and leads", node_id(node_index));
            self.fail("a removed leader must step down", what);
        }
    }
}

pub(super) fn has_committed_in_its_term(node: &Node) -> bool {
    let last_committed = node.log().id_at(node.commit_index());
    last_committed.is_some_and(|entry| entry.term == node.term())
}
