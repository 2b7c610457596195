//! Adapts the faults of links and the triggers when a node is added or removed.
//!
//! A partition, an isolation and a link fault or a trigger with `all` extend to a new node. Only the links that
//! change get new rules, so the others keep their random streams and their queues. The callers hold `change_lock`.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::rng::mix;
use crate::base::types::NodeId;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::links::add_rules;
use crate::hosts::cluster::faults::{Amendment, RegisteredFault};
use crate::model::faults::target::Target;
use crate::model::faults::{self, Link};
use crate::model::wire::triggers::TriggerState;

/// The links that each fault affects, by its number.
#[derive(Default)]
pub(in crate::hosts) struct FaultLinks(BTreeMap<u32, Vec<Link>>);

/// Returns the links of `links` that `others` lacks.
fn difference(links: &[Link], others: &[Link]) -> Vec<Link> {
    let others = BTreeSet::from_iter(others);
    let missing = links.iter().filter(|link| !others.contains(link));

    missing.cloned().collect()
}

impl ClusterCore {
    pub(in crate::hosts) fn fault_links(&self) -> FaultLinks {
        let faults = self.fault_registry.all().into_iter();
        let links = faults.map(|registered| (registered.number, registered.active.links));

        FaultLinks(links.collect())
    }

    /// Returns whether a user has named `id` in something that is still in force. `all` does not count.
    pub(in crate::hosts) fn is_named_by_fault_or_trigger(&self, id: &NodeId) -> bool {
        let target = Target::Node(id.clone());

        let is_exempt = |amendment: &Amendment| matches!(amendment, Amendment::Exempt(a, b) if a == id || b == id);
        let is_in_fault = |mut registered: RegisteredFault| {
            let is_target = registered
                .fault
                .targets_mut()
                .iter()
                .any(|named| **named == target);
            is_target || registered.amendments.iter().any(is_exempt)
        };
        let is_in_trigger = |state: &TriggerState| state.trigger.names(id);

        self.fault_registry.all().into_iter().any(is_in_fault)
            || self.net.requests().triggers().iter().any(is_in_trigger)
    }

    pub(in crate::hosts) fn adapt_faults_to_members(&self) {
        self.restore_link_faults(&FaultLinks::default());
    }

    /// Adapts the faults to the present nodes, and gives those in `earlier` their links back. A refused `add` needs
    /// that, because a ring opens links for a new node, and a removal does not close them.
    pub(in crate::hosts) fn restore_link_faults(&self, earlier: &FaultLinks) {
        let nodes = self.ids();
        self.net.requests().adapt_triggers(&nodes);

        for registered in self.fault_registry.all() {
            let RegisteredFault { fault, active, .. } = &registered;
            if !fault.affects_links() {
                continue;
            }

            let mut links = match earlier.0.get(&registered.number) {
                Some(links) => links.clone(),
                None => fault.links_after_change(&active.links, &registered.known_nodes, &nodes),
            };
            links.retain(|link| !registered.is_exempt(link));
            self.set_links(registered, links, &nodes);
        }
    }

    fn set_links(&self, mut registered: RegisteredFault, links: Vec<Link>, nodes: &[NodeId]) {
        self.change_rules(&registered, &links);

        if links.is_empty() {
            self.fault_registry.remove(&registered.active.name);
            self.report_healed(&registered.active, "the node was removed");
            return;
        }

        let before = registered.active.clone();
        registered.known_nodes = nodes.to_vec();
        registered.active.fault = registered.fault.with_members(nodes);
        registered.active.affected_nodes = faults::endpoints(&links);
        registered.active.links = links;
        registered.active.description = registered.describe();

        self.fault_registry.update(&registered);
        if registered.active != before {
            self.report_injected(&registered.active);
        }
    }

    /// Lets the rules of a fault affect exactly `links`.
    fn change_rules(&self, registered: &RegisteredFault, links: &[Link]) {
        let number = registered.number;
        let removed = difference(&registered.active.links, links);
        let added = difference(links, &registered.active.links);
        let seed = mix(registered.seed ^ links.len() as u64);

        self.net.change(|rules| {
            for link in &removed {
                rules.exempt_link(number, &link.from, &link.to);
            }

            add_rules(rules, number, &registered.fault, &added, seed);
            rules.begin_at(number, registered.began);
            if registered.lets_pass() {
                rules.let_pass(number);
            }
        });
    }
}
