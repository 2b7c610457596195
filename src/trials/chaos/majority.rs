//! Derives from the faults of a run when a majority of the nodes was alive and connected, and when a minority was away.
//!
//! ```text
//! faults     ──────[ node-3 killed ─────────────────────]──[ 10 % loss ]──
//!                              [ node-2 isolated ]
//! majority   healthy  healthy       missing       healthy     unclear
//! away                node-3                      node-3
//! ```
//!
//! The majority is one of the nodes at the start, so after a change of members it is at best unclear.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::base::types::NodeId;
use crate::model::faults::{Fault, Link, Permille, list_links};
use crate::model::plan::{AdminOperation, Micros};
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

const ALL_MESSAGES: Permille = 1000;

/// What the faults show about a majority of the nodes, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Majority {
    /// No majority was alive and connected.
    Missing,
    /// A fault may have separated or disturbed the majority.
    Unclear,
    /// No fault affected a majority that was alive and connected.
    Healthy,
}

/// A time in which no fault began or ended.
#[derive(Debug)]
pub(super) struct Period {
    pub(super) time: Range<Micros>,
    pub(super) majority: Majority,
    /// The nodes of a healthy majority; otherwise empty.
    pub(super) healthy: Vec<NodeId>,
    /// The nodes of a majority that may have been connected; otherwise empty.
    pub(super) connected: Vec<NodeId>,
    /// There was a majority, and another member was dead, paused or cut off from it.
    pub(super) has_minority_away: bool,
}

/// Returns the periods from the start of the run to the end of its schedule. The last one may be empty.
pub(super) fn periods(run: &RecordedRun) -> Vec<Period> {
    let mut starts = BTreeSet::from([0]);
    for fault in effective_faults(run) {
        let changes = [fault.from].into_iter().chain(fault.until);
        starts.extend(changes.filter(|at| *at <= run.schedule_end));
    }

    let ends = starts.iter().skip(1).chain([&run.schedule_end]);
    let times = starts.iter().zip(ends);
    times
        .map(|(start, end)| period(run, *start..*end))
        .collect()
}

/// Returns the times of the chosen periods, with adjacent ones joined.
pub(super) fn times_where(
    periods: &[Period],
    is_chosen: impl Fn(&Period) -> bool,
) -> Vec<Range<Micros>> {
    let runs = periods.split(|period| !is_chosen(period));
    runs.filter_map(|run| Some(run.first()?.time.start..run.last()?.time.end))
        .collect()
}

fn period(run: &RecordedRun, time: Range<Micros>) -> Period {
    let faults = ActiveFaults::at(run, time.start);
    let is_majority = |nodes: &[&NodeId]| 2 * nodes.len() > run.nodes.len();

    let mut running = Vec::from_iter(&run.nodes);
    running.retain(|node| !faults.stopped.contains(node));
    let reachable = faults.largest_component(&running);

    running.retain(|node| !faults.disturbed.contains(node));
    let clique = faults.largest_clique(&running);

    let changes = Vec::from_iter(changes_of_members(run, time.start));
    let is_clear = !faults.has_lossy_links && changes.is_empty();
    let (majority, healthy) = if is_majority(&clique) && is_clear {
        (Majority::Healthy, clique)
    } else if is_majority(&reachable) {
        (Majority::Unclear, Vec::new())
    } else {
        (Majority::Missing, Vec::new())
    };

    // A node that the operator has removed is no longer missed.
    let is_away = |node: &NodeId| {
        !reachable.contains(&node) && changes.iter().all(|change| !change.nodes.contains(node))
    };
    let connected = reachable.iter().filter(|_| majority > Majority::Missing);
    Period {
        time,
        majority,
        connected: connected.map(|node| (*node).clone()).collect(),
        healthy: healthy.into_iter().cloned().collect(),
        has_minority_away: majority > Majority::Missing && run.nodes.iter().any(is_away),
    }
}

/// The outcome of a change of members may be unknown, so its request already counts.
fn changes_of_members(run: &RecordedRun, at: Micros) -> impl Iterator<Item = &RecordedFault> {
    effective_faults(run).filter(move |fault| {
        let changes_members = matches!(
            fault.action,
            RecordedAction::Operation(AdminOperation::Add | AdminOperation::Remove)
        );
        changes_members && fault.from <= at
    })
}

/// The faults at one moment, by their effect.
#[derive(Default)]
struct ActiveFaults<'a> {
    /// The nodes that are dead or paused.
    stopped: BTreeSet<&'a NodeId>,
    /// The nodes that run with a fault, such as a slow disk.
    disturbed: BTreeSet<&'a NodeId>,
    /// The links that lose every message.
    cut: BTreeSet<Link>,
    /// Whether links have a fault whose effect on a majority is unclear.
    has_lossy_links: bool,
}

impl ActiveFaults<'_> {
    fn at(run: &RecordedRun, at: Micros) -> ActiveFaults<'_> {
        let mut active = ActiveFaults::default();
        for recorded in run.faults.iter().filter(|fault| fault.is_active(at)) {
            match &recorded.action {
                RecordedAction::Fault(fault) if fault.affects_links() => {
                    active.add_links(fault, &run.nodes);
                }
                RecordedAction::Fault(fault)
                    if fault.kills() || matches!(fault, Fault::Pause { .. }) =>
                {
                    active.stopped.extend(&recorded.nodes);
                }
                _ => active.disturbed.extend(&recorded.nodes),
            }
        }
        active
    }

    fn add_links(&mut self, fault: &Fault, nodes: &[NodeId]) {
        let (link, only) = fault.effect_on_links();

        match fault.blocks(nodes) {
            Ok(blocks) if only.is_empty() && (link.cut || link.loss == ALL_MESSAGES) => {
                self.cut.extend(list_links(&blocks));
            }
            _ => self.has_lossy_links = true,
        }
    }

    fn are_connected(&self, first: &NodeId, second: &NodeId) -> bool {
        let is_cut = |from: &NodeId, to: &NodeId| {
            self.cut.contains(&Link {
                from: from.clone(),
                to: to.clone(),
            })
        };
        !is_cut(first, second) && !is_cut(second, first)
    }

    /// Returns the most `nodes` that are connected, perhaps through each other.
    fn largest_component<'n>(&self, nodes: &[&'n NodeId]) -> Vec<&'n NodeId> {
        self.largest_group(nodes, |group, node| {
            group.iter().any(|member| self.are_connected(member, node))
        })
    }

    /// Returns `nodes` that are all connected directly. After partitions and isolations, these are the most.
    fn largest_clique<'n>(&self, nodes: &[&'n NodeId]) -> Vec<&'n NodeId> {
        self.largest_group(nodes, |group, node| {
            group.iter().all(|member| self.are_connected(member, node))
        })
    }

    /// Divides `nodes` into groups, each of which grows for as long as it `admits` a node.
    fn largest_group<'n>(
        &self,
        nodes: &[&'n NodeId],
        admits: impl Fn(&[&NodeId], &NodeId) -> bool,
    ) -> Vec<&'n NodeId> {
        let mut left = nodes.to_vec();
        let mut largest = Vec::new();

        while !left.is_empty() {
            let mut group = vec![left.remove(0)];
            while let Some(position) = left.iter().position(|node| admits(&group, node)) {
                group.push(left.remove(position));
            }

            if group.len() > largest.len() {
                largest = group;
            }
        }
        largest
    }
}

#[cfg(test)]
mod tests {
    use super::Majority::{Healthy, Missing, Unclear};
    use super::*;
    use crate::model::faults::target::Target;
    use crate::model::faults::{Direction, LinkFault};

    fn nodes(numbers: &[usize]) -> Vec<Target> {
        numbers.iter().map(|n| NodeId::nth(*n).into()).collect()
    }

    #[test]
    fn minority_is_away_only_if_it_reaches_no_node_of_a_majority() {
        let partition = |groups: &[&[usize]]| Fault::Partition {
            groups: groups.iter().map(|group| nodes(group)).collect(),
            one_way: false,
        };
        let links = |from, to, loss| {
            let fault = LinkFault {
                loss,
                ..LinkFault::default()
            };
            Fault::links(nodes(from), nodes(to), fault, true)
        };
        let pause = |paused| Fault::Pause {
            nodes: nodes(paused),
        };
        let deaf = Fault::Isolate {
            nodes: nodes(&[2]),
            direction: Direction::In,
        };

        for (fault, majority, has_minority_away) in [
            (partition(&[&[1, 2]]), Healthy, true),
            (partition(&[&[1, 2], &[3]]), Missing, false),
            (deaf, Healthy, true),
            (pause(&[1, 2]), Healthy, true),
            (pause(&[1, 2, 3]), Missing, false),
            (links(&[1], &[2], 1000), Healthy, false),
            (links(&[1, 2, 3, 4], &[5], 1000), Healthy, true),
            (links(&[1, 2, 3, 4], &[5], 500), Unclear, false),
            (Fault::Ring, Unclear, false),
        ] {
            let run = RecordedRun {
                nodes: (1..=5).map(NodeId::nth).collect(),
                faults: vec![RecordedFault::new(1, fault.clone(), String::new(), 0)],
                ..RecordedRun::default()
            };
            let period = period(&run, 0..1);
            assert_eq!(
                (period.majority, period.has_minority_away),
                (majority, has_minority_away),
                "{fault:?}"
            );
        }
    }
}
