//! Resolves a role from the status of a cluster, for the commands and routes that take one node.

use crate::base::types::NodeId;
use crate::model::faults::Fault;
use crate::model::faults::target::{Resolver, Target, TargetError};
use crate::model::wire::control::{ClusterStatus, NodeState};
use crate::model::wire::faults::ActiveFault;

/// Refuses the roles that can select several nodes.
pub(crate) fn check_single(role: &Target) -> Result<(), TargetError> {
    if role.is_group() {
        return Err(TargetError::Invalid(format!(
            "{role} is a group, but this takes one node: write its name, leader, follower or random"
        )));
    }
    Ok(())
}

impl ClusterStatus {
    /// Returns the running node that `role` means.
    pub(crate) fn resolve(&self, role: &Target, seed: u64) -> Result<NodeId, TargetError> {
        check_single(role)?;
        self.resolver([NodeState::Up, NodeState::Silent], seed)
            .node(role)
    }

    /// Returns the dead node that `role` means.
    pub(crate) fn resolve_dead(&self, role: &Target, seed: u64) -> Result<NodeId, TargetError> {
        if *role != Target::Random {
            let why = format!("{role} does not select one killed node: write its name, or random");
            return Err(TargetError::Invalid(why));
        }
        let node = self
            .resolver([NodeState::Killed, NodeState::Down], seed)
            .node(role);
        node.map_err(|_| TargetError::NoMatch("no node is killed".to_owned()))
    }

    /// Returns a resolver that draws from the nodes in `states`.
    fn resolver(&self, states: [NodeState; 2], seed: u64) -> Resolver {
        let all = self.nodes.iter().map(|row| row.id.clone()).collect();
        let candidates = self.nodes.iter().filter(|row| states.contains(&row.state));
        let candidates = candidates.map(|row| row.id.clone()).collect();
        Resolver::new(all, candidates, self.leader.clone(), seed)
    }
}

impl ActiveFault {
    /// Whether this fault pauses a node that was named as `role`.
    pub(crate) fn pauses_as(&self, role: &Target) -> bool {
        let named = self.roles.iter().filter(|resolved| resolved.role == *role);
        let mut named = named.flat_map(|resolved| &resolved.nodes);
        matches!(self.fault, Fault::Pause { .. })
            && named.any(|node| self.affected_nodes.contains(node))
    }
}
