//! Lists the active faults of a simulated run as a live cluster does, under names such as `partition-2`.

use std::collections::BTreeMap;

use crate::base::types::NodeId;
use crate::model::faults::{self, Fault, fault_text};
use crate::model::plan::{NodeIndex, node_id};
use crate::model::wire::faults::ActiveFault;
use crate::sim::trace::{FOR_EVER, TraceEvent, TraceEventKind};

#[derive(Debug, Default)]
pub(super) struct ActiveFaults {
    /// How many nodes there are, or have been.
    nodes: usize,
    /// With their numbers, oldest first.
    faults: Vec<(u32, ActiveFault)>,
    /// How many faults of each kind there were, for their names.
    counts: BTreeMap<&'static str, u32>,
}

pub(super) enum FaultChange<'a> {
    None,
    Injected(&'a ActiveFault),
    Healed(Vec<ActiveFault>),
}

impl ActiveFaults {
    pub(super) fn iter(&self) -> impl Iterator<Item = &ActiveFault> {
        self.faults.iter().map(|(_, fault)| fault)
    }

    /// Follows the next event of the run.
    pub(super) fn take(&mut self, event: &TraceEvent) -> FaultChange<'_> {
        match &event.what {
            TraceEventKind::Started => {
                self.nodes = self.nodes.max(usize::from(event.node) + 1);
                FaultChange::None
            }
            TraceEventKind::FaultInjected { number, fault } if fault.lasts() => {
                let active = self.describe(event.node, fault);
                self.faults.push((*number, active));
                FaultChange::Injected(&self.faults[self.faults.len() - 1].1)
            }
            TraceEventKind::FaultHealed { number } => self.heal(|other| other == *number),
            // While only a quorum is healed, the permanent faults stay.
            TraceEventKind::Healed { quorum } => {
                self.heal(|number| quorum.is_empty() || number < FOR_EVER)
            }
            _ => FaultChange::None,
        }
    }

    fn heal(&mut self, is_healed: impl Fn(u32) -> bool) -> FaultChange<'static> {
        let healed = self.faults.extract_if(.., |(number, _)| is_healed(*number));
        FaultChange::Healed(healed.map(|(_, fault)| fault).collect())
    }

    fn describe(&mut self, node: NodeIndex, fault: &Fault) -> ActiveFault {
        let nodes: Vec<NodeId> = (0..self.nodes as NodeIndex).map(node_id).collect();
        let mut links = Vec::new();
        if fault.affects_links()
            && let Ok(blocks) = fault.blocks(&nodes)
        {
            links.extend(faults::list_links(&blocks));
        }
        let affected = if links.is_empty() {
            vec![node_id(node)]
        } else {
            faults::endpoints(&links)
        };

        let prefix = fault_text::name_prefix(fault);
        let count = self.counts.entry(prefix).or_default();
        *count += 1;
        let name = format!("{prefix}-{count}");

        ActiveFault {
            expect: String::new(),
            ..ActiveFault::new(name, fault, affected, links, &nodes)
        }
    }
}
