//! Resolves targets such as `leader` when a step runs.
//!
//! Besides roles and ids, a target can be a name that an earlier step has given: `old-leader`, a name from `bind`, or
//! the name of a trigger that has fired. Such a name keeps its nodes when their roles change.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::base::rng::Rng;
use crate::base::types::{NodeId, Term};
use crate::model::faults::target::{Resolver, Target, targets};
use crate::model::faults::{Fault, of_nodes};
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness};

/// The name that steps use for the leader that an earlier step remembered.
pub(super) const OLD_LEADER: &str = "old-leader";

/// The nodes to which `bind` gives a name. The names of one step get their nodes in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum BoundRole {
    Leader,
    /// All living nodes but the leader. Other names may have them, too.
    Followers,
    Follower,
    /// The most followers that are not a majority: 1 of 3 nodes, 2 of 4 or 5.
    Half,
    /// The most followers with which the leader is still in the minority. Of 3 or 4 nodes, these are none.
    Few,
    /// The followers that are left, which may be none.
    Rest,
}

impl BoundRole {
    /// Returns the nodes of this role in a cluster of `size` nodes, or `None` if `free` has too few followers.
    /// `Follower`, `Half` and `Few` remove their nodes from `free`.
    fn select(self, leader: &NodeId, free: &mut Vec<NodeId>, size: usize) -> Option<Vec<NodeId>> {
        match self {
            BoundRole::Leader => Some(vec![leader.clone()]),
            BoundRole::Followers | BoundRole::Rest => Some(free.clone()),
            BoundRole::Follower => take_first(free, 1),
            BoundRole::Half => take_first(free, size / 2),
            // A minority has (size - 1) / 2 nodes, and the leader is one of them.
            BoundRole::Few => take_first(free, size.saturating_sub(3) / 2),
        }
    }
}

pub(super) struct Selectors {
    /// The nodes of each name from `bind` or from a trigger.
    pub(super) bound: BTreeMap<String, Vec<NodeId>>,
    /// The leader and the term that a step remembered.
    pub(super) remembered_leader: Option<(NodeId, Term)>,
    /// Decides which nodes roles select. It is the same for all steps, so that `follower` stays the same node while the
    /// same nodes run.
    seed: u64,
}

impl Selectors {
    pub(super) fn new(seed: u64) -> Selectors {
        Selectors {
            bound: BTreeMap::new(),
            remembered_leader: None,
            seed,
        }
    }

    /// Carries out `bind`. In a schedule, `named_alone` collects the nodes that get a name of their own, and those are
    /// chosen last.
    ///
    /// For example, `{ a = "leader", b = "follower", c = "rest" }` on five nodes gives `b` one follower, and `c` the
    /// other three.
    pub(super) fn bind(
        &mut self,
        names: &BTreeMap<String, BoundRole>,
        observed: &ClusterObservation,
        mut named_alone: Option<&mut Vec<NodeId>>,
    ) -> Result<(), String> {
        let leader = self.resolve_one(&Target::Leader, observed)?;
        let mut free = self.shuffled_followers(&leader, observed);
        if let Some(named_alone) = &named_alone {
            free.sort_by_key(|node| named_alone.contains(node));
        }

        // In the order of `BoundRole`, `Followers` sees all followers, and `Rest` those that no other name has taken.
        let mut names = Vec::from_iter(names);
        names.sort_by_key(|(_, role)| **role);

        let size = observed.nodes.len();
        for (name, role) in names {
            let Some(nodes) = role.select(&leader, &mut free, size) else {
                return Err(format!(
                    "no follower is left for {name}: {}",
                    observed.describe()
                ));
            };

            if let Some(named_alone) = &mut named_alone
                && matches!(role, BoundRole::Leader | BoundRole::Follower)
            {
                named_alone.extend_from_slice(&nodes);
            }
            self.bound.insert(name.clone(), nodes);
        }
        Ok(())
    }

    fn shuffled_followers(&self, leader: &NodeId, observed: &ClusterObservation) -> Vec<NodeId> {
        let mut followers: Vec<NodeId> = observed
            .nodes
            .iter()
            .filter(|node| matches!(node.state, Liveness::Up | Liveness::Unresponsive))
            .filter(|node| node.id != *leader)
            .map(|node| node.id.clone())
            .collect();

        Rng::new(self.seed).shuffle(&mut followers);
        followers
    }

    pub(super) fn resolve_one(
        &self,
        target: &Target,
        observed: &ClusterObservation,
    ) -> Result<NodeId, String> {
        let target = self.expand_one(target)?;
        let node = self.resolver(observed).node(&target);
        node.map_err(|error| format!("{error}: {}", observed.describe()))
    }

    pub(super) fn resolve_all(
        &self,
        targets: &[Target],
        observed: &ClusterObservation,
    ) -> Result<Vec<NodeId>, String> {
        let targets = self.expand(targets);
        let nodes = self.resolver(observed).nodes(&targets);
        nodes.map_err(|error| format!("{error}: {}", observed.describe()))
    }

    /// Replaces the roles in a fault by node names.
    pub(super) fn resolve_fault(
        &self,
        fault: &Fault,
        observed: &ClusterObservation,
    ) -> Result<Fault, String> {
        // The resolver knows only roles and ids, so the names that steps gave are expanded first.
        let mut fault = fault.clone();
        match &mut fault {
            Fault::Links { from, to, .. } => {
                *from = self.expand(from);
                *to = self.expand(to);
            }
            Fault::Partition { groups, .. } => {
                for group in groups {
                    *group = self.expand(group);
                }
            }
            Fault::Bridge { node: Some(node) } => *node = self.expand_one(node)?,
            other @ (Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. }
            | of_nodes!()) => {
                if let Some(nodes) = other.nodes_mut() {
                    *nodes = self.expand(nodes);
                }
            }
        }

        match self.resolver(observed).fault(fault) {
            Ok((fault, _)) => Ok(fault),
            Err(error) => Err(format!("{error}: {}", observed.describe())),
        }
    }

    /// Replaces the names that steps gave by their nodes.
    fn expand(&self, names: &[Target]) -> Vec<Target> {
        names
            .iter()
            .flat_map(|name| self.expand_name(name))
            .collect()
    }

    fn expand_name(&self, name: &Target) -> Vec<Target> {
        if let Some(nodes) = self.bound.get(name.as_str()) {
            return targets(nodes);
        }

        match &self.remembered_leader {
            Some((leader, _)) if name.as_str() == OLD_LEADER => vec![leader.clone().into()],
            _ => vec![name.clone()],
        }
    }

    fn expand_one(&self, name: &Target) -> Result<Target, String> {
        match self.expand_name(name).as_slice() {
            [one] => Ok(one.clone()),
            _ => Err(format!("{name} does not select exactly one node")),
        }
    }

    fn resolver(&self, observed: &ClusterObservation) -> Resolver {
        Resolver::new(
            observed.nodes.iter().map(|node| node.id.clone()).collect(),
            observed.up().map(|node| node.id.clone()).collect(),
            observed.leader().map(|node| node.id.clone()),
            self.seed,
        )
    }
}

/// Removes the first `count` nodes, if there are so many.
fn take_first(nodes: &mut Vec<NodeId>, count: usize) -> Option<Vec<NodeId>> {
    if count > nodes.len() {
        return None;
    }
    Some(nodes.drain(..count).collect())
}
