//! Faults of links. They become delivery rules, which `network` asks for each message.

use crate::base::types::NodeId;
use crate::model::faults::{self, Direction, Fault, Link, of_nodes};
use crate::model::plan::{NodeIndex, node_index};
use crate::sim::stats::Coverage;
use crate::sim::world::World;

impl World {
    /// Adds the delivery rules of a fault, and returns the affected links. An error says why the fault is impossible.
    pub(super) fn inject_on_links(
        &mut self,
        number: u32,
        fault: &Fault,
    ) -> Result<Vec<Link>, String> {
        let nodes = &self.ids[..self.replicas.len()];
        let blocks = fault.blocks(nodes)?;
        let (effect, only) = fault.effect_on_links();

        for (senders, receivers) in &blocks {
            let from = indices_of(senders);
            let to = indices_of(receivers);
            self.faults.inject(number, &from, &to, effect, only);
        }

        if let Some(coverage) = coverage_of(fault) {
            self.stats.cover(coverage);
        }
        Ok(faults::list_links(&blocks).into_iter().collect())
    }

    /// Extends the faults of links to a node that is about to join, so that none of its messages escapes them.
    pub(super) fn extend_link_faults(&mut self, joining: NodeIndex) {
        let nodes = &self.ids[..=usize::from(joining)];

        for active in &mut self.active_faults {
            let fault = &active.fault;
            if !fault.applies_to_new_nodes() {
                continue;
            }
            let links = fault.links_after_change(&active.links, &active.known_nodes, nodes);

            // A new node can also open a link, for example in a ring.
            for (from, to) in difference(&active.links, &links) {
                self.faults.exempt_link(active.number, &from, &to);
            }

            let (effect, only) = fault.effect_on_links();
            for (from, to) in difference(&links, &active.links) {
                self.faults
                    .inject(active.number, &[from], &[to], effect, only);
            }

            active.links = links;
            active.known_nodes = nodes.to_vec();
        }
    }
}

fn coverage_of(fault: &Fault) -> Option<Coverage> {
    match fault {
        // These count when they affect a message.
        Fault::Links { .. } => None,
        Fault::Isolate {
            direction: Direction::Both,
            ..
        } => Some(Coverage::Isolated),
        Fault::Isolate { .. } => Some(Coverage::CutOneWay),
        Fault::Partition { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | of_nodes!() => Some(Coverage::Partitioned),
    }
}

fn indices_of(nodes: &[NodeId]) -> Vec<NodeIndex> {
    nodes.iter().filter_map(node_index).collect()
}

/// Returns the sender and the receiver of each link in `links` that `others` lacks.
fn difference(links: &[Link], others: &[Link]) -> Vec<(NodeIndex, NodeIndex)> {
    links
        .iter()
        .filter(|link| !others.contains(link))
        .filter_map(|link| node_index(&link.from).zip(node_index(&link.to)))
        .collect()
}
