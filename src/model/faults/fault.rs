//! Every fault that a user, a scenario or a nemesis can inject, and which links it affects.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::faults::partitions::{self, BlockedLinks};
use crate::model::faults::selector::deserialize_selectors;
use crate::model::faults::target::{Target, targets};
use crate::model::faults::{DiskDamage, Hold, LinkFault, MessageSelector, json};

/// A fault. In JSON an object with `"kind"` beside its fields.
///
/// # To add a fault of messages
///
/// Such a fault, like `duplicate`, is a field of [`LinkFault`]. Change:
///
/// - **its field and JSON**: `model/faults/link_fault.rs`, and its words in `model/faults/description.rs`;
/// - **its effect**: `Rule` in `model/faults/delivery.rs` decides what happens to each message. Built-in nodes carry that
///   out in `hosts/tasks/peer_sender.rs`, the simulator in `sim/network.rs`, and the proxy in `external/proxy/link.rs` and
///   `external/proxy/http/exchange.rs`;
/// - **where it is impossible**: [`Fault::check`], and `model/wire/store.rs` for the stores that cannot have it;
/// - **how users inject it**: `cli/faults/inject/links.rs`, `model/faults/command.rs` for scripts and lessons, the
///   tables of `trials/scenario`, and the manual;
/// - **random faults**, if `sim` and `chaos` should inject it: a `FaultKind` in `model/plan/mod.rs`, which
///   `sim/generate.rs` and `trials/chaos/fault_choice.rs` turn into faults.
///
/// # To add a fault of nodes
///
/// Such a fault, like `SlowDisk`, is a variant of this type. Our matches name every variant, so the compiler finds each
/// place that carries a fault out or refuses it. It does not find `matches!`, `allowed_fields` in
/// `model/wire/faults.rs`, or the last two items above.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "kind",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub enum Fault {
    /// Messages are cut, delayed, lost, duplicated, reordered or throttled.
    Links {
        /// The nodes at one end of the affected links. With `oneWay`, they are the senders.
        from: Vec<Target>,
        /// The nodes at the other end of the affected links. With `oneWay`, they are the receivers.
        to: Vec<Target>,
        #[serde(flatten)]
        fault: LinkFault,
        /// The affected messages; empty: all. Each is a class (`replicate`, `heartbeats`, `votes`, `snapshots` or `reads`),
        /// or between your own nodes an HTTP path.
        #[serde(
            default,
            deserialize_with = "deserialize_selectors",
            skip_serializing_if = "Vec::is_empty"
        )]
        #[cfg_attr(test, schemars(with = "Vec<String>"))]
        only: Vec<MessageSelector>,
        /// Whether messages from `to` to `from` are unaffected.
        #[serde(default)]
        one_way: bool,
    },
    /// Nodes of different groups do not hear each other. All nodes that no group names form one more group.
    Partition {
        /// The groups, each as a list of nodes.
        groups: Vec<Vec<Target>>,
        /// Whether only messages from a group to later groups are lost.
        #[serde(default)]
        one_way: bool,
    },
    /// A partition into two random halves; the larger one is a majority.
    Split {
        /// Whether only messages from the smaller half are lost.
        #[serde(default)]
        one_way: bool,
    },
    /// Two halves that are connected through one node.
    Bridge {
        /// The node that hears both halves; random if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Target>,
    },
    /// Each node hears a majority, itself included; no two nodes hear the same majority.
    Ring,
    /// Each of these nodes hears no other node.
    Isolate {
        /// The nodes that are cut off from all others.
        nodes: Vec<Target>,
        /// Which messages are lost: those from the node (`out`), those to it (`in`), or `both` (the default).
        #[serde(default)]
        #[serde(rename = "way")]
        direction: Direction,
    },
    /// Affects requests of clients to these nodes and the responses, but no messages between nodes.
    Client {
        /// The nodes whose clients are affected.
        nodes: Vec<Target>,
        /// Only `cut`, `delay`, `jitter`, `loss`, `burst` and `outage` are possible.
        #[serde(flatten)]
        fault: LinkFault,
    },
    /// The nodes freeze, as under SIGSTOP: their ports accept connections and answer nothing.
    Pause {
        /// The nodes that are paused.
        nodes: Vec<Target>,
    },
    /// The nodes' clocks run fast or slow.
    #[serde(rename = "skew")]
    ClockSkew {
        /// The nodes whose clocks change their speed.
        nodes: Vec<Target>,
        /// The speed in parts per million: 1,000,000 is normal, and 2,000,000 is twice as fast.
        rate_ppm: u32,
    },
    /// The nodes' clocks jump ahead, once. This cannot be healed, because the clocks are monotonic.
    #[serde(rename = "jump")]
    ClockJump {
        /// The nodes whose clocks jump.
        nodes: Vec<Target>,
        /// How far the clocks jump ahead (in JSON: milliseconds).
        #[serde(rename = "byMs", with = "json::millis")]
        #[cfg_attr(test, schemars(with = "f64"))]
        by: Duration,
    },
    /// Every synced write takes longer.
    SlowDisk {
        /// The nodes whose disks are slow.
        nodes: Vec<Target>,
        /// The added time for each write (in JSON: milliseconds).
        #[serde(rename = "byMs", with = "json::millis")]
        #[cfg_attr(test, schemars(with = "f64"))]
        by: Duration,
    },
    /// The next write fails, and the node takes no part until the fault is healed, which restarts it.
    FullDisk {
        /// The nodes whose disks are full.
        nodes: Vec<Target>,
    },
    /// The next sync fails, once.
    FailSync {
        /// The nodes whose next sync fails.
        nodes: Vec<Target>,
    },
    /// The nodes are killed.
    Kill {
        /// The nodes that are killed.
        nodes: Vec<Target>,
        /// What happens to their disks; by default `keep`.
        #[serde(default)]
        disk: DiskDamage,
    },
    /// The nodes are killed during a write, which tears the end of their logs.
    CorruptTail {
        /// The nodes that are killed.
        nodes: Vec<Target>,
    },
}

/// A pattern for all faults of links. A match on a fault has no `_` arm, so that a new fault cannot pass unnoticed.
macro_rules! of_links {
    () => {
        Fault::Links { .. }
            | Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. }
    };
}
pub(crate) use of_links;

/// A pattern for all other faults, for code that concerns only links.
macro_rules! of_nodes {
    () => {
        Fault::Client { .. }
            | Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. }
    };
}
pub(crate) use of_nodes;

/// The directions in which an isolated node is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// The node hears no other node, and no other node hears it.
    #[default]
    Both,
    /// The node hears others, but no other node hears it.
    Out,
    /// Others hear the node, but it hears no other node.
    In,
}

/// A link between two nodes, in one direction.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Link {
    /// The node that sends.
    pub from: NodeId,
    /// The node that receives.
    pub to: NodeId,
}

/// Returns the nodes of resolved targets.
fn ids(targets: &[Target]) -> Vec<NodeId> {
    targets.iter().filter_map(Target::node).cloned().collect()
}

fn existing(targets: &[Target], all: &[NodeId]) -> Vec<Target> {
    let exists = |target: &&Target| target.node().is_some_and(|id| all.contains(id));
    targets.iter().filter(exists).cloned().collect()
}

/// Returns the groups of a partition without missing nodes, and one more group of all nodes that no group names.
fn all_groups(named: &[Vec<Target>], all: &[NodeId]) -> Vec<Vec<Target>> {
    let is_unnamed = |id: &&NodeId| !named.iter().flatten().any(|name| name.node() == Some(*id));
    let rest = all.iter().filter(is_unnamed).cloned().map(Target::Node);
    let groups = named.iter().map(|group| existing(group, all));
    let groups = groups.chain([rest.collect()]);
    groups.filter(|group| !group.is_empty()).collect()
}

/// Puts a new node into the smaller half of a bridge. A node of that half has the most blocked links, and the new node
/// gets the same ones.
fn join_bridge_half(links: &mut BTreeSet<Link>, node: &NodeId, all: &[NodeId]) {
    let cut_links = |other: &&NodeId| links.iter().filter(|link| link.from == **other).count();
    let Some(model) = all
        .iter()
        .filter(|other| *other != node)
        .max_by_key(cut_links)
    else {
        return;
    };
    let mut added = Vec::new();
    for link in links.iter() {
        let (from, to) = (link.from.clone(), link.to.clone());
        match (from == *model, to == *model) {
            (true, _) => added.push(Link {
                from: node.clone(),
                to,
            }),
            (_, true) => added.push(Link {
                from,
                to: node.clone(),
            }),
            (false, false) => {}
        }
    }
    links.extend(added);
}

/// Returns the nodes at the ends of `links`, in order.
pub(crate) fn endpoints(links: &[Link]) -> Vec<NodeId> {
    let ends = links.iter().flat_map(|link| [&link.from, &link.to]);
    let ends: BTreeSet<NodeId> = ends.cloned().collect();
    ends.into_iter().collect()
}

/// Lists the links of `blocks`, each once, without links from a node to itself.
pub(crate) fn list_links(blocks: &[BlockedLinks<NodeId>]) -> BTreeSet<Link> {
    let mut links = BTreeSet::new();
    for (from, to) in blocks {
        for from in from {
            let to = to.iter().filter(|to| *to != from).cloned();
            links.extend(to.map(|to| Link {
                from: from.clone(),
                to,
            }));
        }
    }
    links
}

/// Borrows the target nodes of a fault; `None` if it affects links between nodes.
macro_rules! nodes_of {
    ($fault:expr) => {
        match $fault {
            Fault::Links { .. }
            | Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring => None,
            Fault::Isolate { nodes, .. }
            | Fault::Client { nodes, .. }
            | Fault::Pause { nodes }
            | Fault::ClockSkew { nodes, .. }
            | Fault::ClockJump { nodes, .. }
            | Fault::SlowDisk { nodes, .. }
            | Fault::FullDisk { nodes }
            | Fault::FailSync { nodes }
            | Fault::Kill { nodes, .. }
            | Fault::CorruptTail { nodes } => Some(nodes),
        }
    };
}

impl Fault {
    /// Returns why the fields of the fault do not fit together, whatever the store.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let (Fault::Links { fault, .. } | Fault::Client { fault, .. }) = self else {
            return Ok(());
        };
        let is_of_links = matches!(self, Fault::Links { .. });
        let is_only_hold = fault.hold.map(LinkFault::of_hold) == Some(*fault);

        if fault.outage && is_of_links {
            Err("only clients can have an outage: use the kind client, or a cut")
        } else if fault.outage && *fault != LinkFault::OUTAGE {
            Err("an outage is a fault of its own: give the other fault in a second command")
        } else if fault.grow.is_some() && (!is_of_links || fault.delay.is_zero()) {
            Err("only the delay of a link can grow: give a delay, too")
        } else if fault.hold.is_some() && !is_of_links {
            Err("only links between nodes can hold messages: use the kind links, or a delay")
        } else if fault.hold.is_some() && !is_only_hold {
            Err("a hold is a fault of its own: give the other fault in a second command or step")
        } else if fault.cut && !fault.outage && *fault != LinkFault::CUT {
            Err(
                "a cut drops every message, so no delay, loss or other effect can apply: leave out one of them",
            )
        } else if fault.spares_leader && !self.duplicates() {
            Err("only duplicates can spare the leader: give a share of duplicates, too")
        } else {
            Ok(())
        }
    }

    /// Returns the messages that it holds, if it is a hold.
    pub(crate) fn hold(&self) -> Option<Hold> {
        self.effect_on_links().0.hold
    }

    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Fault::Client { fault, .. } if fault.outage)
    }

    /// Whether it selects messages by their HTTP path.
    pub(crate) fn selects_paths(&self) -> bool {
        let (_, only) = self.effect_on_links();
        only.iter().any(|selector| selector.class().is_none())
    }

    /// Whether it duplicates messages between nodes.
    pub(crate) fn duplicates(&self) -> bool {
        matches!(self, Fault::Links { fault, .. } if fault.duplicate > 0)
    }

    /// Returns the target nodes; `None` if the fault affects links between nodes.
    pub fn nodes(&self) -> Option<&[Target]> {
        nodes_of!(self).map(Vec::as_slice)
    }

    /// Returns the ids of the target nodes of a resolved fault; none if it affects links between nodes.
    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        self.nodes().map(ids).unwrap_or_default()
    }

    pub(crate) fn nodes_mut(&mut self) -> Option<&mut Vec<Target>> {
        nodes_of!(self)
    }

    pub(crate) fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Fault::Links { from, to, .. } => from.iter_mut().chain(to).collect(),
            Fault::Partition { groups, .. } => groups.iter_mut().flatten().collect(),
            Fault::Bridge { node } => node.iter_mut().collect(),
            other @ (Fault::Split { .. } | Fault::Ring | Fault::Isolate { .. } | of_nodes!()) => {
                other.nodes_mut().into_iter().flatten().collect()
            }
        }
    }

    /// Returns each node of a resolved fault, with the fault for this node only.
    pub(crate) fn split_by_node(mut self) -> Vec<(NodeId, Fault)> {
        let nodes = self.nodes_mut().map(std::mem::take).unwrap_or_default();
        let alone = |node: NodeId| {
            let mut fault = self.clone();
            if let Some(nodes) = fault.nodes_mut() {
                nodes.push(node.clone().into());
            }
            (node, fault)
        };
        ids(&nodes).into_iter().map(alone).collect()
    }

    /// Whether a scenario injects the fault for each node separately, so that it can heal one of them.
    pub(crate) fn heals_by_node(&self) -> bool {
        match self {
            Fault::Isolate { .. } | Fault::Pause { .. } => true,
            Fault::Links { .. }
            | Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Client { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. } => false,
        }
    }

    /// Returns the node of a resolved pause that was split by node.
    pub(crate) fn paused_node(&self) -> Option<NodeId> {
        match self {
            Fault::Pause { .. } => self.node_ids().pop(),
            Fault::Client { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. }
            | of_links!() => None,
        }
    }

    /// Whether the nodes die. Reviving them ends the fault.
    pub fn kills(&self) -> bool {
        match self {
            Fault::Kill { .. } | Fault::CorruptTail { .. } => true,
            Fault::Client { .. }
            | Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | of_links!() => false,
        }
    }

    /// Whether the fault stays active until it is healed. A clock jumps once, and a killed node is dead but not faulty.
    pub fn lasts(&self) -> bool {
        !self.kills() && !matches!(self, Fault::ClockJump { .. })
    }

    /// Whether the fault affects links between nodes, and not single nodes or their links to clients.
    pub(crate) fn affects_links(&self) -> bool {
        self.nodes().is_none() || matches!(self, Fault::Isolate { .. })
    }

    /// Whether the fault also affects nodes that join later. A link fault does if an end of its links is `all`.
    pub(crate) fn applies_to_new_nodes(&self) -> bool {
        match self {
            Fault::Links { .. } => self.has_open_end(),
            Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. }
            | of_nodes!() => self.affects_links(),
        }
    }

    /// Names every node of the cluster `all` in a group, and removes nodes that no longer exist.
    pub(crate) fn with_all_groups(&self, all: &[NodeId]) -> Fault {
        match self {
            Fault::Partition { groups, one_way } => Fault::Partition {
                groups: all_groups(groups, all),
                one_way: *one_way,
            },
            Fault::Isolate { nodes, direction } => Fault::Isolate {
                nodes: existing(nodes, all),
                direction: *direction,
            },
            other @ (Fault::Links { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | of_nodes!()) => other.clone(),
        }
    }

    /// Returns this resolved fault with `all` at each end of its links at which `requested` has it. That word also
    /// stands for later members, while a role has chosen its nodes for good.
    pub(crate) fn with_open_ends_of(&self, requested: &Fault) -> Fault {
        let mut fault = self.clone();

        if let Fault::Links { from, to, .. } = &mut fault
            && let Fault::Links {
                from: requested_from,
                to: requested_to,
                ..
            } = requested
        {
            for (end, requested) in [(from, requested_from), (to, requested_to)] {
                if requested.contains(&Target::All) {
                    *end = vec![Target::All];
                }
            }
        }
        fault
    }

    /// Returns what a fault of links does to messages, and to which of them; none means all.
    pub(crate) fn effect_on_links(&self) -> (LinkFault, &[MessageSelector]) {
        match self {
            Fault::Links { fault, only, .. } => (*fault, only),
            _ => (LinkFault::CUT, &[]),
        }
    }

    pub(crate) fn has_open_end(&self) -> bool {
        matches!(self, Fault::Links { from, to, .. } if from.contains(&Target::All) || to.contains(&Target::All))
    }

    /// Like [`Fault::with_all_groups`], and also names the nodes at the ends of links.
    pub(crate) fn with_members(&self, all: &[NodeId]) -> Fault {
        let mut fault = self.with_all_groups(all);

        if let Fault::Links { from, to, .. } = &mut fault {
            for end in [from, to] {
                *end = if end.contains(&Target::All) {
                    targets(all)
                } else {
                    existing(end, all)
                };
            }
        }
        fault
    }

    /// Updates the affected `links` after the nodes changed from `before` to `now`. New nodes are affected as the shape
    /// of the fault says, links of removed nodes disappear, and exempted links stay exempt.
    pub(crate) fn links_after_change(
        &self,
        links: &[Link],
        before: &[NodeId],
        now: &[NodeId],
    ) -> Vec<Link> {
        let exists = |link: &&Link| now.contains(&link.from) && now.contains(&link.to);
        let mut affected: BTreeSet<Link> = links.iter().filter(exists).cloned().collect();
        match self {
            Fault::Partition { .. } | Fault::Isolate { .. } | Fault::Ring => {
                // With too few nodes left there is no ring, and the affected links stay as they are.
                if let (Ok(old), Ok(new)) = (self.blocks(before), self.blocks(now)) {
                    let (old, new) = (list_links(&old), list_links(&new));
                    affected.retain(|link| !old.contains(link) || new.contains(link));
                    // Existing nodes keep the links they have. In a ring each node hears just a majority, so a node
                    // that lost one more link could not accept the new member.
                    let is_new = |id: &NodeId| !before.contains(id);
                    let added = new
                        .into_iter()
                        .filter(|link| is_new(&link.from) || is_new(&link.to));
                    affected.extend(added.filter(|link| exists(&link)));
                }
            }
            Fault::Bridge { .. } => {
                for node in now.iter().filter(|node| !before.contains(node)) {
                    join_bridge_half(&mut affected, node, now);
                }
            }
            Fault::Links { .. } if self.has_open_end() => {
                let is_new =
                    |link: &Link| !before.contains(&link.from) || !before.contains(&link.to);

                if let Ok(blocks) = self.with_members(now).blocks(now) {
                    affected.extend(list_links(&blocks).into_iter().filter(is_new));
                }
            }
            Fault::Links { .. } | Fault::Split { .. } | of_nodes!() => {}
        }
        affected.into_iter().collect()
    }

    /// Returns a fault of links that affects all messages.
    pub fn links(from: Vec<Target>, to: Vec<Target>, fault: LinkFault, one_way: bool) -> Fault {
        Fault::Links {
            from,
            to,
            fault,
            only: Vec::new(),
            one_way,
        }
    }

    /// Returns the affected links in a cluster of `all` nodes. An error says why the fault is impossible there.
    pub fn blocks(&self, all: &[NodeId]) -> Result<Vec<BlockedLinks<NodeId>>, String> {
        match self {
            Fault::Links {
                from, to, one_way, ..
            } => {
                let (from, to) = (ids(from), ids(to));
                let mut blocks = vec![(from.clone(), to.clone())];
                // If both ends are the same nodes, the block contains both directions already.
                if !one_way && from != to {
                    blocks.push((to, from));
                }
                Ok(blocks)
            }
            Fault::Partition { groups, one_way } => {
                let groups: Vec<Vec<NodeId>> =
                    all_groups(groups, all).iter().map(|g| ids(g)).collect();
                Ok(partitions::partition_groups(&groups, *one_way))
            }
            Fault::Bridge { node } => {
                let bridge = ids(node.as_slice());
                Ok(bridge.first().map_or_else(Vec::new, |bridge| {
                    partitions::partition_with_bridge(all, bridge)
                }))
            }
            Fault::Ring => match partitions::ring(all) {
                Some(blocks) => Ok(blocks),
                None => Err(format!(
                    "a ring needs at least 4 nodes: each of {} hears all others anyway",
                    all.len()
                )),
            },
            Fault::Isolate { nodes, direction } => {
                let isolate = |node: &NodeId| {
                    let others = all.iter().filter(|other| *other != node);
                    let (node, others) = (vec![node.clone()], others.cloned().collect::<Vec<_>>());
                    match direction {
                        Direction::Both => vec![(node.clone(), others.clone()), (others, node)],
                        Direction::Out => vec![(node, others)],
                        Direction::In => vec![(others, node)],
                    }
                };
                Ok(ids(nodes).iter().flat_map(isolate).collect())
            }
            // A split has been resolved to a partition; the other faults affect no links.
            Fault::Split { .. } | of_nodes!() => Ok(Vec::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[usize]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId::nth).collect()
    }

    fn names(numbers: &[usize]) -> Vec<Target> {
        targets(&nodes(numbers))
    }

    fn affected(fault: &Fault, all: &[usize]) -> Vec<Link> {
        let blocks = fault.blocks(&nodes(all)).expect("a shape");
        list_links(&blocks).into_iter().collect()
    }

    fn is_cut(links: &[Link], from: usize, to: usize) -> bool {
        let (from, to) = (NodeId::nth(from), NodeId::nth(to));
        links.contains(&Link { from, to })
    }

    #[test]
    fn node_that_joins_a_partition_is_in_the_group_of_unnamed_nodes() {
        let (groups, one_way) = (vec![names(&[1]), names(&[2])], false);
        let fault = Fault::Partition { groups, one_way };
        let links = fault.links_after_change(
            &affected(&fault, &[1, 2, 3]),
            &nodes(&[1, 2, 3]),
            &nodes(&[1, 2, 3, 4]),
        );
        assert_eq!(links, affected(&fault, &[1, 2, 3, 4]));
        assert!(is_cut(&links, 4, 1) && is_cut(&links, 2, 4) && !is_cut(&links, 3, 4));
        // If every node is named, the new node is alone.
        let links = fault.links_after_change(
            &affected(&fault, &[1, 2]),
            &nodes(&[1, 2]),
            &nodes(&[1, 2, 3]),
        );
        assert!(is_cut(&links, 3, 1) && is_cut(&links, 3, 2));
    }

    #[test]
    fn exempted_link_stays_exempt_when_a_node_joins() {
        let (groups, one_way) = (vec![names(&[1])], false);
        let fault = Fault::Partition { groups, one_way };
        let mut links = affected(&fault, &[1, 2, 3]);
        links.retain(|link| {
            *link
                != Link {
                    from: NodeId::nth(1),
                    to: NodeId::nth(2),
                }
        });
        let links = fault.links_after_change(&links, &nodes(&[1, 2, 3]), &nodes(&[1, 2, 3, 4]));
        assert!(!is_cut(&links, 1, 2) && is_cut(&links, 2, 1) && is_cut(&links, 1, 4));
        let links = fault.links_after_change(&links, &nodes(&[1, 2, 3, 4]), &nodes(&[2, 3, 4]));
        assert!(links.is_empty());
    }

    #[test]
    fn nodes_that_join_a_bridge_enter_its_smaller_half() {
        let fault = Fault::Bridge {
            node: Some(NodeId::nth(3).into()),
        };
        let five = affected(&fault, &[1, 2, 3, 4, 5]);
        let six =
            fault.links_after_change(&five, &nodes(&[1, 2, 3, 4, 5]), &nodes(&[1, 2, 3, 4, 5, 6]));
        let seven = fault.links_after_change(
            &six,
            &nodes(&[1, 2, 3, 4, 5, 6]),
            &nodes(&[1, 2, 3, 4, 5, 6, 7]),
        );
        for (one, other) in [(1, 6), (6, 2), (7, 4), (6, 7), (1, 4)] {
            assert!(
                is_cut(&seven, one, other) && is_cut(&seven, other, one),
                "{one} {other}"
            );
        }
        for (one, other) in [(6, 4), (7, 1), (3, 6), (3, 7), (4, 5)] {
            assert!(
                !is_cut(&seven, one, other) && !is_cut(&seven, other, one),
                "{one} {other}"
            );
        }
    }

    #[test]
    fn nodes_that_join_a_ring_stand_between_last_and_first_and_hear_a_majority() {
        let mut links = affected(&Fault::Ring, &[1, 2, 3, 4]);
        for n in 5..=9 {
            let all: Vec<usize> = (1..=n).collect();
            links = Fault::Ring.links_after_change(&links, &nodes(&all[..n - 1]), &nodes(&all));
            assert!(!is_cut(&links, n, n - 1) && !is_cut(&links, 1, n) && is_cut(&links, n, 3));
            for by in &all {
                let heard = all.iter().filter(|from| !is_cut(&links, **from, *by));
                assert!(2 * heard.count() > n, "{by} of {n}");
            }
        }
    }

    #[test]
    fn node_that_joins_is_not_heard_by_isolated_nodes() {
        let isolate = Fault::Isolate {
            nodes: names(&[1]),
            direction: Direction::Both,
        };
        let links = isolate.links_after_change(
            &affected(&isolate, &[1, 2]),
            &nodes(&[1, 2]),
            &nodes(&[1, 2, 3]),
        );
        assert_eq!(links, affected(&isolate, &[1, 2, 3]));
    }
}
