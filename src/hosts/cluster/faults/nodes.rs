//! Faults of single nodes: pauses, wrong clocks, failing disks, and bad connections to clients. A request for several
//! nodes becomes one fault for each node.

use crate::base::rng::mix;
use crate::base::types::NodeId;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::{FaultContext, NewFault};
use crate::model::faults::{Fault, Link, LinkFault, of_links};
use crate::model::host::{Caller, HostError};
use crate::model::wire::faults::{ActiveFault, DISCONNECT};

pub(in crate::hosts) fn invalid_request(why: &str) -> HostError {
    HostError::InvalidRequest(why.to_owned())
}

/// Whether the second fault of two on the same node would replace the first.
fn is_same_kind(a: &Fault, b: &Fault) -> bool {
    let stacks = matches!(a, Fault::Client { .. } | Fault::ClockJump { .. });
    !stacks && std::mem::discriminant(a) == std::mem::discriminant(b)
}

fn is_disconnect(fault: &Fault, by: &str) -> bool {
    matches!(fault, Fault::Client { .. }) && by == DISCONNECT
}

/// A burst continues a loss, so it requires a loss rate.
pub(super) fn check_burst(fault: &LinkFault) -> Result<(), HostError> {
    if fault.burst > 0 && fault.loss == 0 {
        Err(invalid_request("burst requires loss: set loss, too"))
    } else {
        Ok(())
    }
}

fn check_client(fault: &LinkFault) -> Result<(), HostError> {
    if fault.duplicate > 0 || fault.reorder > 0 || fault.bandwidth > 0 {
        return Err(invalid_request(
            "a client fault supports only cut, delay, jitter, loss and burst",
        ));
    }
    if *fault == LinkFault::default() {
        return Err(invalid_request(
            "no fault given: set cut, delay, jitter or loss",
        ));
    }
    check_burst(fault)
}

impl ClusterCore {
    pub(crate) fn is_paused(&self, id: &NodeId) -> bool {
        self.fault_registry.has_any(|fault| {
            matches!(fault.fault, Fault::Pause { .. }) && fault.affected_nodes.contains(id)
        })
    }

    /// Removes the pause of a node that is being killed.
    pub(crate) fn end_pause_of_killed(&self, id: &NodeId) {
        let is_pause = |fault: &Fault| matches!(fault, Fault::Pause { .. });
        self.remove_matching_faults(id, is_pause, "it was killed");
    }

    pub(in crate::hosts) fn remove_matching_faults(
        &self,
        id: &NodeId,
        has_ended: impl Fn(&Fault) -> bool,
        why: &str,
    ) {
        for fault in self.fault_registry.list() {
            if has_ended(&fault.fault) && fault.affected_nodes.contains(id) {
                self.fault_registry.remove(&fault.name);
                self.report_healed(&fault, why);
            }
        }
    }

    /// Removes the faults of a removed node.
    pub(in crate::hosts) fn remove_faults_of(&self, id: &NodeId) {
        for fault in self.fault_registry.list() {
            let affects_node = |link: &Link| link.from == *id || link.to == *id;
            let is_obsolete = if fault.links.is_empty() {
                fault.affected_nodes.contains(id)
            } else {
                fault.links.iter().all(affects_node)
            };
            if !is_obsolete {
                continue;
            }
            if let Some(registered) = self.fault_registry.find(&fault.name) {
                self.net.change(|faults| {
                    faults.remove(registered.number);
                });
            }
            self.fault_registry.remove(&fault.name);
            self.report_healed(&fault, "the node was removed");
        }
    }

    /// Injects a fault on all of its nodes, or on none if it is impossible on one of them.
    pub(super) async fn inject_on_nodes(
        &self,
        fault: Fault,
        context: &FaultContext,
    ) -> Result<Vec<ActiveFault>, HostError> {
        let mut ready = Vec::new();
        for (id, fault) in fault.split_by_node() {
            self.check_fault(&id, &fault).await?;
            ready.push((id, fault));
        }
        let mut injected = Vec::new();
        for (id, fault) in ready {
            if is_disconnect(&fault, &context.by) {
                self.set_published(&id, false).await?;
            }

            let number = self.fault_registry.next_number();
            let number_and_seed = (number, mix(context.seed ^ mix(injected.len() as u64)));
            let result = self.inject_on_node(&id, &fault, number_and_seed).await;
            if let Err(error) = result {
                self.roll_back(&injected).await;
                return Err(error);
            }
            let entry = NewFault {
                fault,
                affected_nodes: vec![id],
                links: Vec::new(),
            };
            injected.push(self.fault_registry.add(number, entry, context));
        }
        Ok(injected)
    }

    async fn set_published(&self, id: &NodeId, is_published: bool) -> Result<(), HostError> {
        match self.host()?.service_control() {
            Some(services) => services.set_published(id, is_published).await,
            None => Ok(()),
        }
    }

    /// Heals the first faults of a request after a later one has failed.
    async fn roll_back(&self, injected: &[ActiveFault]) {
        for fault in injected {
            if let Some(registered) = self.fault_registry.find(&fault.name) {
                // A fault that cannot be healed stays registered, so that the next attempt to heal it returns the
                // reason.
                if self.heal_on_nodes(fault, registered.number).await.is_ok() {
                    self.fault_registry.remove(&fault.name);
                }
            }
        }
    }

    /// Checks that `fault` is possible on this node now.
    async fn check_fault(&self, id: &NodeId, fault: &Fault) -> Result<(), HostError> {
        let is_same = |active: &ActiveFault| is_same_kind(&active.fault, fault);
        let active_faults = self.fault_registry.list();
        let mut on_node = active_faults
            .iter()
            .filter(|active| active.affected_nodes.contains(id));
        if let Some(active) = on_node.find(|active| is_same(active)) {
            return Err(HostError::Refused(format!(
                "{id} already has such a fault: {} ({}); first type: {}",
                active.name,
                active.description,
                self.command("heal").operand(&active.name)
            )));
        }
        match fault {
            Fault::Client { fault, .. } => check_client(fault),
            Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. }
            | of_links!() => self.host()?.check_fault(id, fault).await,
        }
    }

    async fn inject_on_node(
        &self,
        id: &NodeId,

        fault: &Fault,
        (number, seed): (u32, u64),
    ) -> Result<(), HostError> {
        match fault {
            Fault::Client { .. } if fault.is_outage() => {
                self.host()?.inject_on_node(id, fault).await?
            }
            Fault::Client { fault, .. } => {
                let (node, clients) = ([id.clone()], [self.net.clients().clone()]);
                let fault = *fault;
                self.net.change(|faults| {
                    // Responses are lost or delayed independently of requests.
                    let response_seed = mix(seed);
                    faults.inject_seeded(number, seed, &clients, &node, fault, &[]);
                    faults.inject_seeded(number, response_seed, &node, &clients, fault, &[]);
                });
            }
            Fault::Kill { disk, .. } => {
                self.host()?.kill(&Caller::default(), id, *disk).await?;
            }
            Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::CorruptTail { .. }
            | of_links!() => self.host()?.inject_on_node(id, fault).await?,
        }
        Ok(())
    }

    pub(super) async fn heal_on_nodes(
        &self,
        fault: &ActiveFault,
        number: u32,
    ) -> Result<(), HostError> {
        for id in &fault.affected_nodes {
            if is_disconnect(&fault.fault, &fault.by) {
                self.set_published(id, true).await?;
            }

            match &fault.fault {
                outage if outage.is_outage() => {
                    let goes_on = |other: &ActiveFault| {
                        other.name != fault.name
                            && other.fault.is_outage()
                            && other.affected_nodes.contains(id)
                    };
                    if !self.fault_registry.has_any(goes_on) {
                        self.host()?.heal_on_node(id, outage).await?;
                    }
                }
                Fault::Client { .. } => self.net.change(|faults| {
                    faults.remove(number);
                }),
                fault @ (Fault::Pause { .. }
                | Fault::ClockSkew { .. }
                | Fault::ClockJump { .. }
                | Fault::SlowDisk { .. }
                | Fault::FullDisk { .. }
                | Fault::FailSync { .. }
                | Fault::Kill { .. }
                | Fault::CorruptTail { .. }
                | of_links!()) => self.host()?.heal_on_node(id, fault).await?,
            }
        }
        Ok(())
    }
}
