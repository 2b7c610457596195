//! Resolves targets such as `leader` when a step runs.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::base::order::Sort;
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
    /// As many followers as are just not a majority.
    Half,
    /// The most followers with which the leader is still in the minority. Of 3 or 4 nodes, these are none.
    Few,
    /// The followers that are left, which may be none.
    Rest,
}

pub(super) struct Selectors {
    pub(super) bound: BTreeMap<String, Vec<NodeId>>,
    /// The nodes that got a name of their own in this attempt of a schedule. Later names prefer other nodes.
    pub(super) named_alone: Vec<NodeId>,
    /// The leader and the term that a step remembered.
    pub(super) remembered_leader: Option<(NodeId, Term)>,
    /// Decides which nodes roles select. It is the same for all steps, so that `follower` stays the same node while the
    /// same nodes run.
    pub(super) seed: u64,
}

impl Selectors {
    pub(super) fn bind(
        &mut self,
        names: &BTreeMap<String, BoundRole>,
        observed: &ClusterObservation,
        is_schedule: bool,
    ) -> Result<(), String> {
        let leader = self.resolve_one(&Target::Leader, observed)?;
        let running = observed
            .nodes
            .iter()
            .filter(|node| matches!(node.state, Liveness::Up | Liveness::Unresponsive))
            .map(|node| node.id.clone());
        let mut free: Vec<NodeId> = running.filter(|id| *id != leader).collect();
        Rng::new(self.seed).shuffle(&mut free);
        free.order_by_key(|node| is_schedule && self.named_alone.contains(node));
        let mut names: Vec<_> = names.iter().collect();
        names.order_by_key(|(_, role)| **role);
        for (name, role) in names {
            let count = match role {
                BoundRole::Half => observed.nodes.len() / 2,
                BoundRole::Few => observed.nodes.len().saturating_sub(3) / 2,
                _ => 1,
            };
            let nodes = match role {
                BoundRole::Leader => vec![leader.clone()],
                BoundRole::Followers | BoundRole::Rest => free.clone(),
                _ if count <= free.len() => free.drain(..count).collect(),
                _ => {
                    return Err(format!(
                        "no follower is left for {name}: {}",
                        observed.describe()
                    ));
                }
            };
            if is_schedule && matches!(role, BoundRole::Leader | BoundRole::Follower) {
                self.named_alone.extend(nodes.clone());
            }
            self.bound.insert(name.clone(), nodes);
        }
        Ok(())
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
        let mut fault = fault.clone();
        match &mut fault {
            Fault::Links { from, to, .. } => (*from, *to) = (self.expand(from), self.expand(to)),
            Fault::Partition { groups, .. } => {
                *groups = groups.iter().map(|it| self.expand(it)).collect()
            }
            Fault::Bridge { node: Some(node) } => *node = self.expand_one(node)?,
            other @ (Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. }
            | of_nodes!()) => other
                .nodes_mut()
                .into_iter()
                .for_each(|it| *it = self.expand(it)),
        }
        match self.resolver(observed).fault(fault) {
            Ok((fault, _)) => Ok(fault),
            Err(error) => Err(format!("{error}: {}", observed.describe())),
        }
    }

    /// Replaces the names that steps gave by their nodes.
    fn expand(&self, names: &[Target]) -> Vec<Target> {
        let expand = |name: &Target| match (self.bound.get(name.as_str()), &self.remembered_leader)
        {
            (Some(nodes), _) => targets(nodes),
            (_, Some((leader, _))) if name.as_str() == OLD_LEADER => vec![leader.clone().into()],
            _ => vec![name.clone()],
        };
        names.iter().flat_map(expand).collect()
    }

    fn expand_one(&self, name: &Target) -> Result<Target, String> {
        match self.expand(std::slice::from_ref(name)).as_slice() {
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
