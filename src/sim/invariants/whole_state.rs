//! Checks that look at whole logs and stores. They are too slow for every event, so they run at intervals and at the
//! end. They find a node whose state changes without a disk write, which the checks of single writes cannot see.

use crate::model::plan::{Expect, MAX_NODES, NodeIndex, node_id};
use crate::model::safety::Invariant;
use crate::replica::protocol::Node;
use crate::sim::node_invariants::BOUNDED_MEMORY;
use crate::sim::world::World;

/// The events between two checks of all nodes. If a node has more keys or entries, each of them adds an event, so that
/// the checks take the same share of the time in a long run.
pub(super) const FULL_CHECK_INTERVAL: u64 = 1000;

/// Comparing a store is the slowest check, so the nodes take turns. Each has one in so many full checks.
const STORE_CHECK_ROTATION: u64 = 16;

// The turn of a node is its index, so a node beyond the rotation would never have one.
const _: () = assert!(STORE_CHECK_ROTATION >= MAX_NODES as u64);

/// The events between two checks for [`Expect::OneLeader`].
const LEADER_CHECK_INTERVAL: u64 = 16;

impl World {
    /// Counts an event, and runs the checks that are due.
    pub(in crate::sim) fn check_periodically(&mut self) {
        self.checker.events_checked += 1;
        let events = self.checker.events_checked;

        if events == self.checker.next_full_check {
            self.checker.next_full_check += FULL_CHECK_INTERVAL.max(self.largest_state());
            self.checker.full_checks += 1;

            let turn = self.checker.full_checks % STORE_CHECK_ROTATION;
            self.check_logs_and_stores(|node_index| u64::from(node_index) == turn);
            self.check_members_and_limits();
        }
        if self.plan.expect == Expect::OneLeader && events.is_multiple_of(LEADER_CHECK_INTERVAL) {
            self.check_single_leader();
        }
    }

    /// Returns the most items or entries that a running node has.
    fn largest_state(&self) -> u64 {
        let nodes = self
            .node_indices()
            .filter_map(|index| self.running_node(index));
        let sizes = nodes.map(|node| node.store().items().max(node.log().len()));

        sizes.max().unwrap_or(0) as u64
    }

    /// Checks a cluster that has converged at the end of its run.
    pub(in crate::sim) fn check_final_state(&mut self) {
        self.check_logs_and_stores(|_| true);
        self.check_histories();
        self.check_members_and_limits();
    }

    /// Checks the logs of all nodes, and the contents of those that `has_turn` selects. If several nodes are wrong, the
    /// one with the highest id is reported.
    fn check_logs_and_stores(&mut self, has_turn: impl Fn(NodeIndex) -> bool) {
        for node_index in (0..self.replicas.len() as NodeIndex).rev() {
            if has_turn(node_index) {
                self.check_contents(node_index);
            }
            self.check_log_is_persisted(node_index);
        }
    }

    fn check_contents(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };
        let state_machine_safety = self.checker.check_store(node_index, node);
        let log_bytes: usize = node.log().iter().map(|entry| entry.command.size()).sum();
        let is_miscounted = log_bytes != node.log().bytes();

        self.require(state_machine_safety);
        if is_miscounted {
            let what = format!("{} miscounts the size of its log", node_id(node_index));
            self.fail(BOUNDED_MEMORY, what);
        }
    }

    fn check_log_is_persisted(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };

        if !self.checker.record(node_index).shadow.matches(node.log()) {
            let id = node_id(node_index);
            let what = format!("{id}: its log differs from what it wrote to its disk");
            self.fail(Invariant::LogMatching.name(), what);
        }
    }

    fn check_members_and_limits(&mut self) {
        for node_index in self.node_indices() {
            self.check_members(node_index);
            self.check_oldest_request(node_index);
            self.check_uncommitted(node_index);
        }
    }

    /// Checks that each member whose log ends like the leader's remembers the same history of leaders.
    fn check_histories(&mut self) {
        let Some(leader) = self.leader_node() else {
            return;
        };
        let differs = |node: &&Node| {
            node.log().last() == leader.log().last()
                && node.log().history() != leader.log().history()
        };

        let other = self.live_members(leader).find(differs);
        if let Some(other) = other {
            let id = &other.config().id;
            let what = format!("{id} remembers other leaders of the same log");
            self.fail(Invariant::LogMatching.name(), what);
        }
    }

    /// Checks that no two nodes lead for long. An old leader needs some time to learn of its successor.
    fn check_single_leader(&mut self) {
        let grace_period = 2 * self.election_timeout();
        let leaders = self.nodes_where(|node| {
            let leads_since = self.checker.record(node).leads_since;
            let has_led_long = leads_since.is_some_and(|since| self.now - since > grace_period);
            has_led_long && self.as_healthy_leader(node).is_some()
        });

        if let [first, second, ..] = leaders[..] {
            let what = format!(
                "{} and {} both lead for more than two election timeouts",
                node_id(first),
                node_id(second)
            );
            self.fail("one leader", what);
        }
    }
}
