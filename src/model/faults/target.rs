//! The targets of faults and commands: node names, and roles such as `leader`. [`Resolver`] is the only code that turns
//! them into nodes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::base::rng::{STEP, mix};
use crate::base::types::{InvalidNodeId, NodeId};
use crate::model::faults::{Fault, of_nodes};

/// A node's name, or a role: `leader`, `follower`, `random`, `minority`, `majority` or `all`. Roles are resolved when
/// the fault is injected.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub enum Target {
    Node(NodeId),
    /// The leader. If several nodes lead, the one with the highest term.
    Leader,
    /// One running node that is not the leader.
    Follower,
    /// One running node, the leader included.
    Random,
    /// As many running nodes as the largest minority of all nodes.
    Minority,
    /// As many running nodes as the smallest majority of all nodes.
    Majority,
    All,
}

impl Target {
    pub(crate) const ROLES: [Target; 6] = [
        Target::Leader,
        Target::Follower,
        Target::Random,
        Target::Minority,
        Target::Majority,
        Target::All,
    ];

    pub fn role(name: &str) -> Option<Target> {
        let mut roles = Target::ROLES.into_iter();
        roles.find(|role| role.as_str() == name)
    }

    pub fn as_str(&self) -> &str {
        match self {
            Target::Node(id) => id.as_str(),
            Target::Leader => "leader",
            Target::Follower => "follower",
            Target::Random => "random",
            Target::Minority => "minority",
            Target::Majority => "majority",
            Target::All => "all",
        }
    }

    /// Returns the node; `None` for a role.
    pub fn node(&self) -> Option<&NodeId> {
        match self {
            Target::Node(id) => Some(id),
            _ => None,
        }
    }

    /// Whether the target selects several nodes.
    pub(crate) fn is_group(&self) -> bool {
        matches!(self, Target::Minority | Target::Majority | Target::All)
    }

    /// Whether the seed decides which nodes the target selects.
    pub fn is_drawn(&self) -> bool {
        !matches!(self, Target::Node(_) | Target::Leader | Target::All)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for Target {
    type Err = InvalidNodeId;

    fn from_str(name: &str) -> Result<Target, InvalidNodeId> {
        Target::role(name).map_or_else(|| NodeId::new(name).map(Target::Node), Ok)
    }
}

impl TryFrom<String> for Target {
    type Error = InvalidNodeId;

    fn try_from(name: String) -> Result<Target, InvalidNodeId> {
        name.parse()
    }
}

impl From<Target> for String {
    fn from(target: Target) -> String {
        target.as_str().to_owned()
    }
}

impl From<NodeId> for Target {
    fn from(id: NodeId) -> Target {
        Target::Node(id)
    }
}

/// Returns the id for a node that a user calls `name`. No target could select a node with the name of a role.
pub(crate) fn unlike_roles(name: &str) -> String {
    match Target::role(name) {
        Some(_) => format!("{name}-node"),
        None => name.to_owned(),
    }
}

/// Parses a list such as `node-1,leader`.
pub(crate) fn parse_targets(text: &str) -> Result<Vec<Target>, InvalidNodeId> {
    let names = text.split(',').map(str::trim);
    names
        .filter(|name| !name.is_empty())
        .map(str::parse)
        .collect()
}

/// Returns the names with `separator` between them.
pub(crate) fn join(targets: &[Target], separator: &str) -> String {
    let names: Vec<&str> = targets.iter().map(Target::as_str).collect();
    names.join(separator)
}

/// Returns these nodes as targets.
pub(crate) fn targets(nodes: &[NodeId]) -> Vec<Target> {
    nodes.iter().cloned().map(Target::Node).collect()
}

/// The nodes that a role stood for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ResolvedRole {
    /// The role that the request gave, such as `leader`.
    pub role: Target,
    /// The nodes that the server chose for the role.
    pub nodes: Vec<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    #[error("no node is called {0}")]
    Unknown(NodeId),
    /// No node matches now, but one may match later.
    #[error("{0}")]
    NoMatch(String),
    /// The targets are never possible.
    #[error("{0}")]
    Invalid(String),
}

fn invalid(why: &str) -> TargetError {
    TargetError::Invalid(why.to_owned())
}

/// Resolves the targets of one request. A node that was chosen once is not chosen again for a random role.
#[derive(Debug, Clone)]
pub(crate) struct Resolver {
    all: Vec<NodeId>,
    /// The services of a Compose project that are no nodes. Only their names select them.
    beside: Vec<NodeId>,
    /// The nodes that are alive and not paused.
    running: Vec<NodeId>,
    leader: Option<NodeId>,
    /// Decides which nodes the next role selects.
    seed: u64,
    chosen: Vec<NodeId>,
    /// The roles that were resolved so far.
    roles: Vec<ResolvedRole>,
}

impl Resolver {
    /// Both lists are in the order of the ids.
    pub(crate) fn new(
        all: Vec<NodeId>,
        running: Vec<NodeId>,
        leader: Option<NodeId>,
        seed: u64,
    ) -> Resolver {
        Resolver {
            all,
            beside: Vec::new(),
            running,
            leader,
            seed,
            chosen: Vec::new(),
            roles: Vec::new(),
        }
    }

    pub(crate) fn with_services(self, beside: Vec<NodeId>) -> Resolver {
        Resolver { beside, ..self }
    }

    /// Resolves a target that selects one node.
    pub(crate) fn node(mut self, target: &Target) -> Result<NodeId, TargetError> {
        match <[NodeId; 1]>::try_from(self.resolve(target)?) {
            Ok([node]) => Ok(node),
            Err(_) => Err(TargetError::NoMatch(format!(
                "{target} does not select exactly one node"
            ))),
        }
    }

    /// Resolves `targets`. Returns each node once, in order.
    pub(crate) fn nodes(&mut self, targets: &[Target]) -> Result<Vec<NodeId>, TargetError> {
        self.choose_fixed(targets)?;
        let mut nodes = Vec::new();
        for target in targets {
            nodes.extend(self.resolve(target)?);
        }
        nodes.sort();
        nodes.dedup();
        Ok(nodes)
    }

    /// Returns the fault with node names in place of roles, and the nodes of each role.
    pub(crate) fn fault(
        mut self,
        mut fault: Fault,
    ) -> Result<(Fault, Vec<ResolvedRole>), TargetError> {
        match &mut fault {
            Fault::Links { from, to, .. } => {
                self.choose_fixed(to)?;
                *from = targets(&self.nodes(from)?);
                *to = targets(&self.nodes(to)?);
            }
            Fault::Partition { groups, .. } => self.groups(groups)?,
            Fault::Split { one_way } => {
                let count = (self.all.len() - 1) / 2;
                if count == 0 {
                    return Err(invalid(
                        "a random split needs at least three nodes: name the groups instead",
                    ));
                }
                let mut half = self.draw(self.all.clone(), count);
                half.sort();
                fault = Fault::Partition {
                    groups: vec![targets(&half)],
                    one_way: *one_way,
                };
            }
            Fault::Bridge { node } => {
                let target = node.take().unwrap_or(Target::Random);
                match self.nodes(&[target])?.as_slice() {
                    [bridge] if self.all.len() > 2 => *node = Some(bridge.clone().into()),
                    _ => {
                        return Err(invalid(
                            "a bridge is one node between two halves, so the cluster needs at least three nodes",
                        ));
                    }
                }
            }
            Fault::Pause { nodes } if nodes.contains(&Target::All) => {
                if self.running.is_empty() {
                    let why = "no node is up and not paused";
                    return Err(TargetError::NoMatch(why.to_owned()));
                }
                // Dead nodes cannot be paused.
                self.all.retain(|id| self.running.contains(id));
                *nodes = targets(&self.nodes(nodes)?);
            }
            other @ (Fault::Ring | Fault::Isolate { .. } | of_nodes!()) => {
                if let Some(nodes) = other.nodes_mut() {
                    *nodes = targets(&self.nodes(nodes)?);
                    if nodes.is_empty() {
                        return Err(invalid("no node given: name at least one"));
                    }
                }
            }
        }
        Ok((fault, self.roles))
    }

    /// Chooses the nodes with names and the leader first, so that a random role does not choose them.
    fn choose_fixed(&mut self, targets: &[Target]) -> Result<(), TargetError> {
        for target in targets {
            match target {
                Target::Leader => self.chosen.push(self.leader()?),
                Target::Node(id) => self.chosen.push(self.find(id)?),
                _ => {}
            }
        }
        Ok(())
    }

    fn leader(&self) -> Result<NodeId, TargetError> {
        let no_leader = || TargetError::NoMatch("the cluster has no leader".to_owned());
        self.leader.clone().ok_or_else(no_leader)
    }

    fn find(&self, id: &NodeId) -> Result<NodeId, TargetError> {
        match self.all.contains(id) || self.beside.contains(id) {
            true => Ok(id.clone()),
            false => Err(TargetError::Unknown(id.clone())),
        }
    }

    fn resolve(&mut self, target: &Target) -> Result<Vec<NodeId>, TargetError> {
        let all = self.all.len();
        let nodes = match target {
            Target::Node(id) => return Ok(vec![self.find(id)?]),
            Target::All => self.all.clone(),
            Target::Leader => vec![self.leader()?],
            Target::Follower | Target::Random => self.draw_running(target, 1)?,
            Target::Minority => self.draw_running(target, all.saturating_sub(1) / 2)?,
            Target::Majority => self.draw_running(target, all / 2 + 1)?,
        };
        self.roles.push(ResolvedRole {
            role: target.clone(),
            nodes: nodes.clone(),
        });
        Ok(nodes)
    }

    fn draw_running(&mut self, role: &Target, count: usize) -> Result<Vec<NodeId>, TargetError> {
        let fits = |id: &&NodeId| *role != Target::Follower || Some(*id) != self.leader.as_ref();
        let free = self.running.iter().filter(|id| !self.chosen.contains(id));
        let free: Vec<NodeId> = free.filter(fits).cloned().collect();
        if count == 0 || free.len() < count {
            return Err(TargetError::NoMatch(format!(
                "cannot choose {role}: of {} nodes, {} are up and not paused, and {} of these are not chosen yet",
                self.all.len(),
                self.running.len(),
                free.len()
            )));
        }
        let mut drawn = self.draw(free, count);
        drawn.sort();
        self.chosen.extend(drawn.iter().cloned());
        Ok(drawn)
    }

    /// Takes `count` of the nodes. The first one is at the position `seed`, so that a plan can say which one it means.
    fn draw(&mut self, mut nodes: Vec<NodeId>, count: usize) -> Vec<NodeId> {
        let mut take = || {
            let position = self.seed % nodes.len() as u64;
            self.seed = mix(self.seed.wrapping_add(STEP));
            nodes.remove(position as usize)
        };
        (0..count).map(|_| take()).collect()
    }

    fn groups(&mut self, groups: &mut [Vec<Target>]) -> Result<(), TargetError> {
        for group in &*groups {
            self.choose_fixed(group)?;
        }
        let mut named: Vec<NodeId> = Vec::new();
        for group in groups {
            let nodes = self.nodes(group)?;
            if let Some(twice) = nodes.iter().find(|id| named.contains(id)) {
                return Err(invalid(&format!("{twice} cannot be in two groups")));
            }
            *group = targets(&nodes);
            named.extend(nodes);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[usize]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId::nth).collect()
    }

    /// Returns the resolver of five nodes: node-2 is dead, and node-3 leads.
    fn resolver(seed: u64) -> Resolver {
        let (all, running) = (nodes(&[1, 2, 3, 4, 5]), nodes(&[1, 3, 4, 5]));
        Resolver::new(all, running, Some(NodeId::nth(3)), seed)
    }

    #[test]
    fn seed_decides_which_running_follower_is_selected() {
        let follower = |seed| resolver(seed).node(&Target::Follower);
        let chosen = [0, 1, 2, 3].map(|seed| follower(seed).expect("a follower"));
        assert_eq!(chosen.to_vec(), nodes(&[1, 4, 5, 1]));
    }

    #[test]
    fn random_roles_choose_no_node_twice() {
        for seed in 0..20 {
            let targets = [Target::Follower, Target::Minority, Target::Leader];
            let found = resolver(seed).nodes(&targets);
            assert_eq!(found, Ok(nodes(&[1, 3, 4, 5])), "seed {seed}");
        }
        let too_many = resolver(1).nodes(&[Target::Majority, Target::Minority]);
        assert!(matches!(too_many, Err(TargetError::NoMatch(_))));
    }

    #[test]
    fn all_means_running_nodes_for_a_pause_only() {
        let all = || vec![Target::All];
        let (pause, _) = resolver(1)
            .fault(Fault::Pause { nodes: all() })
            .expect("nodes");
        assert_eq!(pause.nodes(), Some(&*targets(&nodes(&[1, 3, 4, 5]))));
        let (full, _) = resolver(1)
            .fault(Fault::FullDisk { nodes: all() })
            .expect("nodes");
        assert_eq!(full.nodes(), Some(&*targets(&nodes(&[1, 2, 3, 4, 5]))));
    }
}
