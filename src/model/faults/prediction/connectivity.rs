//! Predicts the effects of nodes that are down and of links that are cut.
//!
//! The rules find the *successors*, which are the nodes that can replace the leader. Then they ask whether the old leader or
//! a successor reaches the write quorum.

use std::collections::BTreeSet;

use super::{Baseline, Effect, Prediction};
use crate::base::types::{Election, NodeId, Replication};
use crate::model::faults::Link;

/// Which nodes hear each other.
pub(super) struct Connectivity<'a> {
    baseline: &'a Baseline,
    down: &'a [NodeId],
    cut: BTreeSet<Link>,
}

impl<'a> Connectivity<'a> {
    pub(super) fn without_nodes(baseline: &'a Baseline, down: &'a [NodeId]) -> Self {
        Connectivity {
            baseline,
            down,
            cut: BTreeSet::new(),
        }
    }

    pub(super) fn without_links(baseline: &'a Baseline, cut: BTreeSet<Link>) -> Self {
        Connectivity {
            baseline,
            down: &[],
            cut,
        }
    }

    pub(super) fn predict(&self) -> Prediction {
        let leader = &self.baseline.leader;
        let successors = self.successors();

        let leader_writes = self.can_write(leader);
        let successor_writes = successors.iter().any(|node| self.can_write(node));
        let has_lagging_node = self.running().any(|node| !self.connected(leader, node));
        if leader_writes && !has_lagging_node {
            return Prediction::only(Effect::Nothing, true);
        }

        let mut prediction = Prediction::default();
        prediction.can(Effect::LostWrites, self.can_lose_writes(&successors));
        prediction.will(Effect::WritesStop, !leader_writes && !successor_writes);
        prediction.will(Effect::Election, !successors.is_empty());

        let stops_at_once = self.reach(leader) < self.baseline.write_quorum();
        let fails_over = stops_at_once && successor_writes;
        let is_contested = successors.iter().any(|node| self.is_contested(node));
        prediction.will(Effect::WritesStopUntilFailover, fails_over && !is_contested);

        let is_unnoticed = successors.iter().all(|node| self.leads_unnoticed(node));
        prediction.will(Effect::SplitBrain, is_unnoticed && !successors.is_empty());

        if leader_writes {
            // A follower that cannot answer still gets the first entries.
            let has_deaf_node = self.running().any(|node| !self.delivers(leader, node));
            prediction.will(Effect::StaleReads, has_deaf_node && successors.is_empty());
            prediction.can(Effect::StaleReads, true);
        }

        prediction
    }

    pub(super) fn delivers(&self, from: &NodeId, to: &NodeId) -> bool {
        let link = Link {
            from: from.clone(),
            to: to.clone(),
        };

        !self.down.contains(from) && !self.down.contains(to) && !self.cut.contains(&link)
    }

    fn connected(&self, one: &NodeId, other: &NodeId) -> bool {
        self.delivers(one, other) && self.delivers(other, one)
    }

    fn running(&self) -> impl Iterator<Item = &'a NodeId> {
        let nodes = self.baseline.nodes.iter();
        nodes.filter(|node| !self.down.contains(node))
    }

    /// Counts the nodes that answer `node`, including itself.
    pub(super) fn reach(&self, node: &NodeId) -> usize {
        self.running()
            .filter(|other| self.connected(node, other))
            .count()
    }

    /// Counts the nodes that hear `node`, including itself.
    pub(super) fn listeners(&self, node: &NodeId) -> usize {
        self.running()
            .filter(|other| self.delivers(node, other))
            .count()
    }

    pub(super) fn has_majority(&self, node: &NodeId) -> bool {
        self.reach(node) >= self.baseline.majority()
    }

    /// Whether `node` goes on acknowledging writes if it leads.
    fn can_write(&self, node: &NodeId) -> bool {
        let steps_down = self.baseline.is_raft() && !self.has_majority(node);
        !steps_down && self.reach(node) >= self.baseline.write_quorum()
    }

    /// Whether the leader stays the only one.
    pub(super) fn keeps_leader(&self) -> bool {
        self.has_majority(&self.baseline.leader) && self.successors().is_empty()
    }

    pub(super) fn successors(&self) -> Vec<&'a NodeId> {
        let leader = &self.baseline.leader;
        let can_succeed = |node: &&NodeId| match self.baseline.mode.election {
            Election::LowestId => self.misses_heartbeats(node) && !self.reaches_lower_id(node),
            // A node that hears the leader refuses its vote.
            Election::Bully | Election::Raft => {
                self.has_majority(node) && !self.has_majority(leader)
            }
        };

        self.running()
            .filter(|node| *node != leader)
            .filter(can_succeed)
            .collect()
    }

    /// A leader without a majority sends no heartbeats to the nodes that it does not hear.
    fn misses_heartbeats(&self, node: &NodeId) -> bool {
        let leader = &self.baseline.leader;
        if self.has_majority(leader) {
            !self.delivers(leader, node)
        } else {
            !self.connected(leader, node)
        }
    }

    fn reaches_lower_id(&self, node: &NodeId) -> bool {
        self.running()
            .any(|other| other < node && self.connected(node, other))
    }

    /// Whether the old leader goes on, because no node tells it of `successor`.
    fn leads_unnoticed(&self, successor: &NodeId) -> bool {
        let leader = &self.baseline.leader;
        let tells = |node: &NodeId| self.delivers(successor, node) && self.delivers(node, leader);

        !self.baseline.is_raft() && !self.down.contains(leader) && !self.running().any(tells)
    }

    /// Whether the old leader and `successor` take a follower from each other again and again. Only Raft prevents that.
    fn is_contested(&self, successor: &NodeId) -> bool {
        let leader = &self.baseline.leader;
        let is_shared =
            |node: &NodeId| self.connected(successor, node) && self.connected(node, leader);

        !self.baseline.is_raft() && self.running().any(is_shared)
    }

    /// Whether another successor with a lower id leads the same term apart from `writer`, and so wins at the heal.
    fn is_outranked(&self, writer: &NodeId, successors: &[&NodeId]) -> bool {
        successors
            .iter()
            .any(|node| *node < writer && !self.delivers(node, writer))
    }

    fn can_lose_writes(&self, successors: &[&NodeId]) -> bool {
        let baseline = self.baseline;
        let leader = &baseline.leader;
        if self.reach(leader) < baseline.write_quorum() {
            let mut writers = successors.iter().filter(|node| self.can_write(node));
            return writers.any(|writer| self.is_outranked(writer, successors));
        }

        match baseline.mode.replication {
            // The leader steps down, and a majority without its last writes can win the next election.
            Replication::Async if baseline.is_raft() => {
                baseline.nodes.len() - self.reach(leader) >= baseline.majority()
            }
            Replication::Async => !successors.is_empty(),
            // The successor has the higher term, and the election does not compare logs.
            Replication::Quorum => successors
                .iter()
                .any(|node| self.has_majority(node) || self.leads_unnoticed(node)),
            Replication::Sync => false,
        }
    }
}
