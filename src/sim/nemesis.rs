//! Performs the steps of a plan: faults that begin and end, and operations of clients and operators.

use crate::base::types::NodeId;
use crate::model::faults::target::{Resolver, TargetError};
use crate::model::faults::{
    self, Direction, DiskDamage, Fault, Link, LinkFault, of_links, of_nodes,
};
use crate::model::plan::{AdminOperation, MAX_NODES, NodeIndex, PlanStep, node_index};
use crate::replica::protocol::{MemberChange, Reply};
use crate::sim::clients::Requester;
use crate::sim::queue::Nanos;
use crate::sim::replica::{NodeInput, NodeRequest, Replica};
use crate::sim::stats::Coverage;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

fn indexes(nodes: &[NodeId]) -> Vec<NodeIndex> {
    nodes.iter().filter_map(node_index).collect()
}

/// An active fault of one node, or of links.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    number: u32,
    fault: Fault,
    /// Without meaning for a fault of links.
    node: NodeIndex,
    /// The affected links, and the nodes for which they were computed, if nodes that join are affected, too.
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
            } => {
                // If no node matches the targets now, the fault has no effect.
                let _ = self.inject(*number, fault, *seed);
            }
            PlanStep::Heal(number) => self.heal(*number),
            PlanStep::Operate {
                operation,
                target,
                seed,
            } => {
                let node = target.as_ref().and_then(|target| {
                    let node = self.resolver(*seed).node(target).ok()?;
                    node_index(&node)
                });
                self.operate(*operation, node);
            }
            PlanStep::Invoke { client, call } => self.invoke(*client, *call),
        }
    }

    fn resolver(&self, seed: u64) -> Resolver {
        let id = |node_index: NodeIndex| self.ids[usize::from(node_index)].clone();
        let running = self
            .node_indices()
            .filter(|node_index| self.replica(*node_index).is_healthy());
        Resolver::new(
            self.node_indices().map(id).collect(),
            running.map(id).collect(),
            self.leader().map(id),
            seed,
        )
    }

    pub(super) fn node_indices(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        0..self.replicas.len() as NodeIndex
    }

    /// Returns the leader. If several nodes lead, returns the one with the highest term.
    pub(super) fn leader(&self) -> Option<NodeIndex> {
        let leads = |node_index: &NodeIndex| {
            let replica = self.replica(*node_index);
            replica.is_healthy() && replica.node.as_ref().is_some_and(|node| node.is_leader())
        };
        let term = |node_index: &NodeIndex| {
            self.replica(*node_index)
                .node
                .as_ref()
                .map(|node| node.term())
        };
        self.node_indices().filter(leads).max_by_key(term)
    }

    /// Injects a fault. `seed` decides which nodes roles select. An error says why the fault is impossible now.
    pub(super) fn inject(&mut self, number: u32, fault: &Fault, seed: u64) -> Result<(), String> {
        let fault = match self.resolver(seed).fault(fault.clone()) {
            Ok((fault, _)) => fault,
            // A plan may name nodes that join later, and a shrunk plan nodes that it lacks.
            Err(TargetError::Unknown(_)) => fault.clone(),
            Err(error) => return Err(error.to_string()),
        };
        if fault.nodes().is_none() {
            return self.inject_on_links(number, fault, 0);
        }
        for (id, fault) in fault.split_by_node() {
            let Some(node) =
                node_index(&id).filter(|node| usize::from(*node) < self.replicas.len())
            else {
                continue;
            };
            if fault.affects_links() {
                self.inject_on_links(number, fault, node)?;
            } else if self.inject_on_node(node, &fault) {
                self.add_fault(number, fault, node, Vec::new());
            }
        }
        Ok(())
    }

    fn add_fault(&mut self, number: u32, fault: Fault, node: NodeIndex, links: Vec<Link>) {
        if !fault.kills() {
            self.faulty_until = Nanos::MAX;
        }
        let known_nodes = self.ids[..self.replicas.len()].to_vec();
        // A plan may leave one side of a partition unnamed, but its description needs all sides.
        self.trace(node, || TraceEventKind::FaultInjected {
            number,
            fault: fault.with_all_groups(&known_nodes),
        });
        self.active_faults.push(InjectedFault {
            number,
            fault,
            node,
            links,
            known_nodes,
        });
    }

    fn inject_on_links(
        &mut self,
        number: u32,
        fault: Fault,
        node: NodeIndex,
    ) -> Result<(), String> {
        let (blocks, link_fault, only) = fault.blocks(&self.ids[..self.replicas.len()])?;
        for (from, to) in &blocks {
            let (from, to) = (indexes(from), indexes(to));
            self.faults
                .inject_for(number, &from, &to, link_fault, &only);
        }
        match &fault {
            Fault::Links { .. } => {}
            Fault::Isolate {
                direction: Direction::Both,
                ..
            } => self.stats.cover(Coverage::Isolated),
            Fault::Isolate { .. } => self.stats.cover(Coverage::CutOneWay),
            Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | of_nodes!() => self.stats.cover(Coverage::Partitioned),
        }
        let links = faults::list_links(&blocks).into_iter().collect();
        self.add_fault(number, fault, node, links);
        Ok(())
    }

    /// Extends partitions to a node that is about to join, so that it cannot send any message across them.
    fn extend_partitions(&mut self, joining: NodeIndex) {
        let now = &self.ids[..=usize::from(joining)];
        for active in &mut self.active_faults {
            if !active.fault.applies_to_new_nodes() {
                continue;
            }
            let links = active
                .fault
                .links_after_change(&active.links, &active.known_nodes, now);
            // Lists the links of `one` that `other` lacks.
            let difference = |one: &[Link], other: &[Link]| -> Vec<(NodeIndex, NodeIndex)> {
                let links = one.iter().filter(|link| !other.contains(link));
                links
                    .filter_map(|link| Some((node_index(&link.from)?, node_index(&link.to)?)))
                    .collect()
            };
            for (from, to) in difference(&active.links, &links) {
                self.faults.exempt_link(active.number, &from, &to);
            }
            for (from, to) in difference(&links, &active.links) {
                self.faults
                    .inject(active.number, &[from], &[to], LinkFault::CUT);
            }
            (active.links, active.known_nodes) = (links, now.to_vec());
        }
    }

    /// Applies a fault to a node. Returns whether it had an effect.
    fn inject_on_node(&mut self, node_index: NodeIndex, fault: &Fault) -> bool {
        match fault {
            Fault::CorruptTail { .. } if self.replica(node_index).is_healthy() => {
                self.replica_mut(node_index).crashes_in_next_write = true;
            }
            Fault::CorruptTail { .. } => {
                return self.crash(node_index, DiskDamage::LoseUnsynced);
            }
            Fault::Kill { disk, .. } => return self.crash(node_index, *disk),
            Fault::Pause { .. } => {
                let replica = self.replica_mut(node_index);
                if !replica.is_healthy() {
                    return false;
                }
                replica.is_paused = true;
                self.stats.cover(Coverage::Paused);
                self.trace(node_index, || TraceEventKind::Paused);
            }
            Fault::ClockSkew { rate_ppm, .. } => {
                let now = self.now;
                self.replica_mut(node_index).clock.set_rate(now, *rate_ppm);
                self.stats.cover(Coverage::Skewed);
                self.reschedule_wake(node_index);
            }
            Fault::ClockJump { by, .. } => {
                let nanos = by.as_nanos() as Nanos;
                self.replica_mut(node_index).clock.jump(nanos);
                self.stats.cover(Coverage::Jumped);
                self.reschedule_wake(node_index);
            }
            Fault::SlowDisk { by, .. } => {
                self.replica_mut(node_index).extra_disk_delay = by.as_nanos() as Nanos;
                self.stats.cover(Coverage::DiskSlow);
            }
            // A full disk is a disk whose next sync fails.
            Fault::FailSync { .. } | Fault::FullDisk { .. } => {
                self.replica_mut(node_index).disk.fails_next_sync = true;
            }
            // Links have no node, and the stepper applies faults of clients.
            Fault::Client { .. } | of_links!() => return false,
        }
        true
    }

    /// Kills a node. Returns whether it was alive.
    fn crash(&mut self, node_index: NodeIndex, damage: DiskDamage) -> bool {
        if !self.replica(node_index).is_up() {
            return false;
        }
        self.kill(node_index, damage != DiskDamage::None);
        // The protocol tolerates only the loss of a minority of the disks.
        let is_lost = |node_index: &NodeIndex| {
            let replica = self.replica(*node_index);
            let recovering = replica
                .node
                .as_ref()
                .is_some_and(|node| node.is_recovering());
            !replica.is_removed
                && (replica.disk.is_damaged || recovering || replica.disk.synced().is_recovering())
        };
        let lost = self.node_indices().filter(is_lost).count();
        let voters = self.checker.fewest_voters;
        if damage == DiskDamage::Wipe && lost < (voters - 1) / 2 {
            self.replica_mut(node_index).disk.is_damaged = true;
        }
        true
    }

    pub(super) fn heal(&mut self, number: u32) {
        while let Some(position) = self
            .active_faults
            .iter()
            .position(|active| active.number == number)
        {
            let InjectedFault { fault, node, .. } = self.active_faults.remove(position);
            self.trace(node, || TraceEventKind::FaultHealed { number });
            let mut others = self.active_faults.iter();
            if !fault.kills() && others.all(|other| other.fault.kills()) {
                self.faulty_until = self.now;
            }
            match fault {
                Fault::Kill { .. } | Fault::CorruptTail { .. } => {
                    self.replica_mut(node).crashes_in_next_write = false;
                    self.start(node, false);
                }
                Fault::Pause { .. } => self.resume(node),
                Fault::ClockSkew { .. } => self.true_clock(node),
                Fault::SlowDisk { .. } => self.replica_mut(node).extra_disk_delay = 0,
                Fault::FailSync { .. } | Fault::FullDisk { .. } => self.mend_disk(node),
                Fault::Client { .. } | Fault::ClockJump { .. } | of_links!() => {
                    self.faults.remove(number);
                }
            }
        }
    }

    fn true_clock(&mut self, node_index: NodeIndex) {
        let now = self.now;
        self.replica_mut(node_index).clock.set_rate(now, 1_000_000);
        self.reschedule_wake(node_index);
    }

    fn mend_disk(&mut self, node_index: NodeIndex) {
        self.replica_mut(node_index).disk.fails_next_sync = false;
        if self.replica(node_index).has_failed {
            self.kill(node_index, false);
            self.start(node_index, false);
        }
    }

    /// Ends all faults of these nodes, and starts those that are dead.
    pub(super) fn restore(&mut self, node_indices: &[NodeIndex]) {
        for node_index in node_indices.iter().copied() {
            if self.replica(node_index).is_removed {
                continue;
            }
            self.true_clock(node_index);
            (
                self.replica_mut(node_index).extra_disk_delay,
                self.replica_mut(node_index).crashes_in_next_write,
            ) = (0, false);
            self.mend_disk(node_index);
            self.resume(node_index);
            self.start(node_index, false);
        }
    }

    pub(super) fn operate(&mut self, operation: AdminOperation, target: Option<NodeIndex>) {
        if !self.plan.mode.is_linearizable() {
            return;
        }
        let Some(leader) = self.leader() else {
            return;
        };
        let node_index = match operation {
            AdminOperation::Add => self.join(leader),
            AdminOperation::Remove => target.filter(|_| self.may_shrink(leader)),
            AdminOperation::Transfer => target,
        };
        let id = node_index.map(|node_index| self.ids[usize::from(node_index)].clone());
        let request = match (operation, id) {
            (AdminOperation::Add, Some(id)) => NodeRequest::ChangeMembership(MemberChange::Add(id)),
            (AdminOperation::Remove, Some(id)) => {
                NodeRequest::ChangeMembership(MemberChange::Remove(id))
            }
            (AdminOperation::Add | AdminOperation::Remove, None) => return,
            (AdminOperation::Transfer, id) => {
                // A leader that hands over does not stay one, though nothing is wrong.
                self.faulty_until = self.faulty_until.max(self.now);
                NodeRequest::TransferLeadership(id)
            }
        };
        self.trace(leader, || TraceEventKind::Operated {
            operation,
            target: node_index,
        });
        let requester = Requester::Operator {
            operation,
            node_index,
        };
        self.deliver_input(leader, NodeInput::Request(requester, request));
    }

    /// Whether a member may be removed. With fewer voters, or while a disk is lost, a majority could depend on every
    /// single node.
    fn may_shrink(&self, leader: NodeIndex) -> bool {
        let is_lost =
            |replica: &Replica| replica.disk.is_damaged || replica.disk.synced().is_recovering();
        self.voters(leader) > 3
            && !self
                .replicas
                .iter()
                .any(|replica| !replica.is_removed && is_lost(replica))
    }

    fn voters(&self, node_index: NodeIndex) -> usize {
        let node = self.replica(node_index).node.as_ref();
        node.map_or(0, |node| node.members().voters.len())
    }

    /// Starts a new node that knows the current members.
    fn join(&mut self, leader: NodeIndex) -> Option<NodeIndex> {
        let node_index = self.replicas.len();
        if node_index == MAX_NODES {
            return None;
        }
        let node = self.replica(leader).node.as_ref()?;
        let members: Vec<NodeId> = node.members().voters.clone();
        self.extend_partitions(node_index as NodeIndex);
        self.add_replica(node_index as NodeIndex, members);
        self.start(node_index as NodeIndex, false);
        Some(node_index as NodeIndex)
    }

    /// Handles the reply to an operator; `None`: the connection broke.
    pub(super) fn on_operator_reply(
        &mut self,
        operation: AdminOperation,
        node_index: Option<NodeIndex>,
        reply: Option<Reply>,
    ) {
        if let Some(reply) = reply.clone() {
            self.trace(node_index.unwrap_or(0), || {
                TraceEventKind::OperatorAnswered { reply }
            });
        }
        self.operator_reply.clone_from(&reply);
        match (operation, reply) {
            (AdminOperation::Add, Some(Reply::Completed)) => {
                self.stats.cover(Coverage::MemberAdded)
            }
            // The new node is in no log, so it can be stopped.
            (AdminOperation::Add, Some(Reply::Rejected { .. } | Reply::NotLeader { .. })) => {
                self.stats.cover(Coverage::MemberRefused);
                self.retire(node_index);
            }
            (AdminOperation::Remove, Some(Reply::Completed)) => {
                self.stats.cover(Coverage::MemberRemoved);
                self.retire(node_index);
            }
            (AdminOperation::Remove, Some(Reply::Rejected { .. } | Reply::NotLeader { .. })) => {
                self.stats.cover(Coverage::MemberRefused);
            }
            (AdminOperation::Transfer, Some(Reply::Completed)) => {
                self.stats.cover(Coverage::Transferred)
            }
            (AdminOperation::Transfer, Some(Reply::Rejected { .. })) => {
                self.stats.cover(Coverage::TransferRefused);
            }
            _ => {}
        }
    }

    pub(super) fn retire(&mut self, node_index: Option<NodeIndex>) {
        if let Some(node_index) = node_index {
            self.kill(node_index, false);
            self.replica_mut(node_index).is_removed = true;
        }
    }
}
