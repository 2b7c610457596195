//! Ranks the nodes that claim to lead, for a user's program that reports no terms.
//!
//! During a partition, the old leader and the new one both claim to lead, and a term tells which is which. Without
//! terms, each claim gets a number when the player first sees it, and that number takes the place of the term. A claim
//! may be seen late, for example after a pause. So a node that our faults cut off from the majority never gets a higher
//! number than a leader that reaches the majority.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::types::{NodeId, Term};
use crate::model::faults::{Link, list_links};
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness};
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault};

/// All other claims have numbers from 1.
const LOWEST_RANK: Term = 0;

#[derive(Default)]
pub(super) struct Claims {
    /// The highest number so far.
    latest: Term,
    /// The number of each node that claims to lead.
    numbers: BTreeMap<NodeId, Term>,
}

impl Claims {
    /// Writes the numbers into `observed` as its terms. Followers get the latest number.
    pub(super) fn rank(&mut self, observed: &mut ClusterObservation, faults: &[RecordedFault]) {
        // A node that gives no status has not withdrawn its claim.
        self.numbers.retain(|id, _| {
            let node = observed.nodes.iter().find(|node| node.id == *id);
            node.is_some_and(|node| node.is_leader || node.state == Liveness::Unresponsive)
        });

        let all = Vec::from_iter(observed.nodes.iter().map(|node| node.id.clone()));
        let leaders = Vec::from_iter(observed.leaders().into_iter().map(|node| node.id.clone()));
        for id in &leaders {
            if self.numbers.contains_key(id) {
                continue;
            }

            let cut = cut_links(faults, &all);
            let has_majority = |id| reaches_majority(id, &all, &cut);
            let is_outranked = !has_majority(id) && leaders.iter().any(has_majority);
            if is_outranked {
                self.numbers.insert(id.clone(), LOWEST_RANK);
            } else {
                self.latest += 1;
                self.numbers.insert(id.clone(), self.latest);
            }
        }

        for node in &mut observed.nodes {
            node.term = *self.numbers.get(&node.id).unwrap_or(&self.latest);
        }
    }
}

fn cut_links(faults: &[RecordedFault], all: &[NodeId]) -> BTreeSet<Link> {
    let active = faults.iter().filter(|fault| fault.until.is_none());
    let affected = active.filter_map(|fault| match &fault.action {
        RecordedAction::Fault(fault) if fault.affects_links() && fault.effect_on_links().0.cut => {
            fault.blocks(all).ok()
        }
        _ => None,
    });
    affected.flat_map(|blocks| list_links(&blocks)).collect()
}

fn reaches_majority(id: &NodeId, all: &[NodeId], cut: &BTreeSet<Link>) -> bool {
    let is_cut = |other: &NodeId| {
        cut.iter()
            .any(|Link { from, to }| (from, to) == (id, other) || (from, to) == (other, id))
    };
    2 * all.iter().filter(|other| !is_cut(other)).count() > all.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::faults::{Direction, Fault};
    use crate::trials::harness::cluster_observation::NodeObservation;

    /// Returns the leader of three nodes after these observations. Each lists the nodes that claim to lead.
    fn leader(observations: &[&[usize]], isolated: Option<usize>) -> NodeId {
        let faults = Vec::from_iter(isolated.map(|number| {
            let (nodes, direction) = (vec![NodeId::nth(number).into()], Direction::Both);
            RecordedFault::new(0, Fault::Isolate { nodes, direction }, String::new(), 0)
        }));
        let (mut claims, mut observed) = (Claims::default(), ClusterObservation::default());
        for claiming in observations {
            let node = |number| NodeObservation {
                id: NodeId::nth(number),
                state: Liveness::Up,
                is_leader: claiming.contains(&number),
                term: 0,
                leader: None,
                log_end: None,
                is_recovering: false,
                has_failed: false,
            };
            observed.nodes = (1..=3).map(node).collect();
            claims.rank(&mut observed, &faults);
        }
        observed.leader().unwrap().id.clone()
    }

    #[test]
    fn later_claim_wins() {
        assert_eq!(leader(&[&[1], &[1, 3]], None), NodeId::nth(3));
        assert_eq!(leader(&[&[3], &[1, 3]], None), NodeId::nth(1));
        assert_eq!(leader(&[&[1], &[2], &[1, 2]], None), NodeId::nth(1));
    }

    #[test]
    fn node_that_is_cut_off_does_not_win_by_being_seen_late() {
        assert_eq!(leader(&[&[2], &[1, 2]], Some(1)), NodeId::nth(2));
        assert_eq!(leader(&[&[1, 2]], Some(1)), NodeId::nth(2));
        assert_eq!(leader(&[&[1, 2]], Some(2)), NodeId::nth(1));
    }
}
