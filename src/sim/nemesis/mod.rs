//! Performs the steps of a plan: faults that begin and end, and operations of clients and operators.
//!
//! The targets of a fault, such as `leader`, are resolved when it is injected. It then becomes one [`InjectedFault`]
//! for each node that it affects, or one for all of its links. All of them have the number of the fault, and end
//! together.
//!
//! `nodes` and `links` apply the faults, and `operator` changes the members and the leader.

mod links;
mod nodes;
mod operator;

use crate::base::types::NodeId;
use crate::model::faults::target::{Resolver, Target, TargetError};
use crate::model::faults::{Fault, Link, of_links};
use crate::model::plan::{NodeIndex, PlanStep, node_id, node_index};
use crate::sim::queue::Nanos;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// An active fault of one node, or of links.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    number: u32,
    fault: Fault,
    /// The node of its trace events: 0 for a fault such as a partition, which has no single node.
    node: NodeIndex,
    /// The affected links among `known_nodes`.
    links: Vec<Link>,
    known_nodes: Vec<NodeId>,
}

impl World {
    pub(super) fn perform_step(&mut self, step: &PlanStep) {
        match step {
            PlanStep::Fault {
                number,
                fault,
                seed,
            } => self.inject_if_possible(*number, fault, *seed),
            PlanStep::Heal(number) => self.heal(*number),
            PlanStep::Operate {
                operation,
                target,
                seed,
            } => {
                let node = target
                    .as_ref()
                    .and_then(|target| self.resolve(target, *seed));
                self.operate(*operation, node);
            }
            PlanStep::Invoke { client, call } => self.invoke(*client, *call),
        }
    }

    fn resolve(&self, target: &Target, seed: u64) -> Option<NodeIndex> {
        let id = self.resolver(seed).node(target).ok()?;
        node_index(&id)
    }

    fn resolver(&self, seed: u64) -> Resolver {
        let all = self.replicas.iter().map(|replica| replica.id.clone());
        let healthy = self
            .replicas
            .iter()
            .filter(|replica| replica.is_healthy())
            .map(|replica| replica.id.clone());

        let leader = self.leader().map(node_id);
        Resolver::new(all.collect(), healthy.collect(), leader, seed)
    }

    /// Like [`World::inject`], for a fault that was chosen before the run. If it is impossible now, for example because
    /// it targets the leader and no node leads, the run goes on without it.
    pub(super) fn inject_if_possible(&mut self, number: u32, fault: &Fault, seed: u64) {
        let _ = self.inject(number, fault, seed);
    }

    /// Injects a fault. `seed` decides which nodes roles select. An error says why the fault is impossible now.
    pub(super) fn inject(
        &mut self,
        number: u32,
        requested: &Fault,
        seed: u64,
    ) -> Result<(), String> {
        let fault = match self.resolver(seed).fault(requested.clone()) {
            Ok((resolved, _)) => resolved,
            // A plan may name nodes that join later, and a shrunk plan nodes that it lacks.
            Err(TargetError::Unknown(_)) => requested.clone(),
            Err(error) => return Err(error.to_string()),
        };

        if fault.nodes().is_none() {
            let links = self.inject_on_links(number, &fault)?;
            self.add_active_fault(number, fault, requested, 0, links);
            return Ok(());
        }

        for (id, fault) in fault.split_by_node() {
            let Some(node) = self.existing_node(&id) else {
                continue;
            };

            if fault.affects_links() {
                let links = self.inject_on_links(number, &fault)?;
                self.add_active_fault(number, fault, requested, node, links);
            } else if self.can_affect(node, &fault) {
                self.inject_on_node(node, &fault);
                self.add_active_fault(number, fault, requested, node, Vec::new());
            }
        }
        Ok(())
    }

    fn existing_node(&self, id: &NodeId) -> Option<NodeIndex> {
        node_index(id).filter(|&node| usize::from(node) < self.replicas.len())
    }

    fn add_active_fault(
        &mut self,
        number: u32,
        fault: Fault,
        requested: &Fault,
        node: NodeIndex,
        links: Vec<Link>,
    ) {
        // Crashes do not excuse the replacement of a healthy leader, but all other faults do.
        if !fault.kills() {
            self.faulty_until = Nanos::MAX;
        }

        // A plan may leave one side of a partition unnamed, but its description needs all sides.
        let known_nodes = self.ids[..self.replicas.len()].to_vec();
        self.trace(node, || TraceEventKind::FaultInjected {
            number,
            fault: fault.with_all_groups(&known_nodes),
        });

        self.active_faults.push(InjectedFault {
            number,
            fault: fault.with_open_ends_of(requested),
            node,
            links,
            known_nodes,
        });
    }

    /// Ends the fault with this number, if it is active.
    pub(super) fn heal(&mut self, number: u32) {
        while let Some(InjectedFault { fault, node, .. }) = self.take_active_fault(number) {
            self.trace(node, || TraceEventKind::FaultHealed { number });

            let only_crashes_remain = self.active_faults.iter().all(|other| other.fault.kills());
            if !fault.kills() && only_crashes_remain {
                self.faulty_until = self.now;
            }

            match fault {
                Fault::Kill { .. } | Fault::CorruptTail { .. } => self.end_crash(node),
                Fault::Pause { .. } => self.resume(node),
                Fault::ClockSkew { .. } => self.end_clock_skew(node),
                Fault::SlowDisk { .. } => self.replica_mut(node).extra_disk_delay = 0,
                Fault::FailSync { .. } | Fault::FullDisk { .. } => self.repair_disk(node),
                // A clock that has jumped stays ahead.
                Fault::Client { .. } | Fault::ClockJump { .. } | of_links!() => {
                    self.faults.remove(number);
                }
            }
        }
    }

    fn take_active_fault(&mut self, number: u32) -> Option<InjectedFault> {
        let faults = &mut self.active_faults;
        let position = faults.iter().position(|active| active.number == number)?;
        Some(faults.remove(position))
    }

    /// Heals all links, and forgets all active faults. Nodes stay as they are until [`World::restore`].
    pub(super) fn end_faults(&mut self) {
        self.faults.heal();
        self.active_faults.clear();
        self.faulty_until = self.now;
    }
}
