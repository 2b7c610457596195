//! Faults of single nodes: pauses, wrong clocks, failing disks, and bad connections to clients. A request for several
//! nodes becomes one fault for each node.

use std::sync::Arc;

use crate::engine::{Caller, EngineError};
use crate::faults::{DiskDamage, Fault, Link, LinkFault};
use crate::rng::mix;
use crate::runtime::cluster::Cluster;
use crate::runtime::faults::{FaultContext, NewFault};
use crate::runtime::slot::{Slot, SlotState};
use crate::types::NodeId;
use crate::wire::faults::ActiveFault;

/// The normal speed of a clock, in millionths.
const ACCURATE_RATE: u32 = 1_000_000;

/// The allowed speeds of a clock, in millionths: a thousand times too slow to a thousand times too fast.
const RATES: std::ops::RangeInclusive<u32> = 1_000..=1_000_000_000;

fn invalid_request(why: &str) -> EngineError {
    EngineError::InvalidRequest(why.to_owned())
}

fn node_is_dead(cluster: &Cluster, id: &NodeId) -> EngineError {
    let revive = cluster.command("revive").operand(id);
    EngineError::Refused(format!("{id} is dead; first type: {revive}"))
}

/// Whether the second fault of two on the same node would replace the first.
fn is_same_kind(a: &Fault, b: &Fault) -> bool {
    let stacks = matches!(a, Fault::Client { .. } | Fault::ClockJump { .. });
    !stacks && std::mem::discriminant(a) == std::mem::discriminant(b)
}

/// A burst continues a loss, so it requires a loss rate.
pub(super) fn check_burst(fault: &LinkFault) -> Result<(), EngineError> {
    if fault.burst > 0 && fault.loss == 0 {
        Err(invalid_request("burst requires loss: set loss, too"))
    } else {
        Ok(())
    }
}

fn check_client(fault: &LinkFault) -> Result<(), EngineError> {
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

impl Cluster {
    pub(in crate::runtime) fn is_paused(&self, id: &NodeId) -> bool {
        self.fault_registry.has_any(|fault| {
            matches!(fault.fault, Fault::Pause { .. }) && fault.affected_nodes.contains(id)
        })
    }

    /// Removes the pause of a node that is being killed.
    pub(in crate::runtime) fn end_pause_of_killed(&self, id: &NodeId) {
        let is_pause = |fault: &Fault| matches!(fault, Fault::Pause { .. });
        self.remove_matching_faults(id, is_pause, "it was killed");
    }

    /// Removes faults that end when the node starts: a pause, and a failed sync that has already happened.
    pub(in crate::runtime) fn remove_ended_faults(&self, id: &NodeId) {
        self.end_pause_of_killed(id);
        self.forget_failed_sync(id);
    }

    /// Removes the fault that lets one sync fail, if that has happened.
    pub(in crate::runtime) fn forget_failed_sync(&self, id: &NodeId) {
        if !self.disk_faults(id).is_failing() {
            let failed = |fault: &Fault| matches!(fault, Fault::FailSync { .. });
            self.remove_matching_faults(
                id,
                failed,
                "its sync has failed, and it was started again",
            );
        }
    }

    fn remove_matching_faults(&self, id: &NodeId, has_ended: impl Fn(&Fault) -> bool, why: &str) {
        for fault in self.fault_registry.list() {
            if has_ended(&fault.fault) && fault.affected_nodes.contains(id) {
                self.fault_registry.remove(&fault.name);
                self.report_healed(&fault, why);
            }
        }
    }

    /// Removes the faults of a removed node.
    pub(in crate::runtime) fn remove_faults_of(&self, id: &NodeId) {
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
                self.change_faults(|faults| {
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
    ) -> Result<Vec<ActiveFault>, EngineError> {
        let mut ready = Vec::new();
        for (id, fault) in fault.split_by_node() {
            let slot = self.slot(&id)?;
            self.check_fault(&id, &slot, &fault).await?;
            ready.push((id, slot, fault));
        }
        let mut injected = Vec::new();
        for (id, slot, fault) in ready {
            let number = self.fault_registry.next_number();
            let number_and_seed = (number, mix(context.seed ^ mix(injected.len() as u64)));
            if let Err(error) = self
                .inject_on_node(&id, &slot, &fault, number_and_seed)
                .await
            {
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
    async fn check_fault(
        &self,
        id: &NodeId,
        slot: &Slot,
        fault: &Fault,
    ) -> Result<(), EngineError> {
        let is_same = |active: &ActiveFault| is_same_kind(&active.fault, fault);
        let active_faults = self.fault_registry.list();
        let mut on_node = active_faults
            .iter()
            .filter(|active| active.affected_nodes.contains(id));
        if let Some(active) = on_node.find(|active| is_same(active)) {
            return Err(EngineError::Refused(format!(
                "{id} already has such a fault: {} ({}); first type: {}",
                active.name,
                active.description,
                self.command("heal").operand(&active.name)
            )));
        }
        match fault {
            Fault::Client { fault, .. } => check_client(fault),
            Fault::Pause { .. } => {
                // The node may hold its lock while it starts on a slow disk, and this check blocks changes of members.
                let _fast_disk = self.suspend_slow_disk(id);
                match &*slot.state.lock().await {
                    SlotState::Running(_) => Ok(()),
                    SlotState::Killed(..) => Err(node_is_dead(self, id)),
                    SlotState::Gone => Err(EngineError::Stopping),
                }
            }
            Fault::ClockSkew {
                rate_ppm: ACCURATE_RATE,
                ..
            } => Err(invalid_request("rate 1 is the normal speed of a clock")),
            Fault::ClockSkew { rate_ppm, .. } if !RATES.contains(rate_ppm) => {
                Err(invalid_request("a clock's rate is between 0.001 and 1000"))
            }
            Fault::ClockJump { by, .. } | Fault::SlowDisk { by, .. } if by.is_zero() => {
                Err(invalid_request("a duration of 0 has no effect"))
            }
            Fault::CorruptTail { .. } if self.options().data_dir.is_none() => {
                Err(EngineError::Refused(format!(
                    "{id} keeps its data in memory, and only a log on disk \
                    can be corrupted: start the cluster with --data-dir"
                )))
            }
            _ => Ok(()),
        }
    }

    async fn inject_on_node(
        &self,
        id: &NodeId,
        slot: &Arc<Slot>,
        fault: &Fault,
        (number, seed): (u32, u64),
    ) -> Result<(), EngineError> {
        let disk_faults = self.disk_faults(id);
        match fault {
            Fault::Client { fault, .. } => {
                let (node, clients) = ([id.clone()], [self.context.net.clients().clone()]);
                let fault = *fault;
                self.change_faults(|faults| {
                    // Responses are lost or delayed independently of requests.
                    let response_seed = mix(seed);
                    faults.inject_seeded(number, seed, &clients, &node, fault, &[]);
                    faults.inject_seeded(number, response_seed, &node, &clients, fault, &[]);
                });
            }
            Fault::Pause { .. } => match &*slot.state.lock().await {
                SlotState::Running(node) => node.pause(),
                SlotState::Killed(..) => return Err(node_is_dead(self, id)),
                SlotState::Gone => return Err(EngineError::Stopping),
            },
            Fault::ClockSkew { rate_ppm, .. } => slot.clock.set_rate(*rate_ppm),
            Fault::ClockJump { by, .. } => slot.clock.jump(*by),
            Fault::SlowDisk { by, .. } => disk_faults.set_sync_delay(*by),
            Fault::FullDisk { .. } => disk_faults.set_full(true),
            Fault::FailSync { .. } => disk_faults.set_failing(true),
            Fault::Kill { disk, .. } => drop(self.kill_node(&Caller::default(), id, *disk).await?),
            Fault::CorruptTail { .. } => drop(
                self.kill_node(&Caller::default(), id, DiskDamage::TearTail)
                    .await?,
            ),
            _ => {}
        }
        Ok(())
    }

    pub(super) async fn heal_on_nodes(
        &self,
        fault: &ActiveFault,
        number: u32,
    ) -> Result<(), EngineError> {
        for id in &fault.affected_nodes {
            // The node may have been removed.
            let Ok(slot) = self.slot(id) else {
                continue;
            };
            let disk_faults = self.disk_faults(id);
            match &fault.fault {
                Fault::Client { .. } => self.change_faults(|faults| {
                    faults.remove(number);
                }),
                Fault::Pause { .. } => {
                    let pause_control = match &*slot.state.lock().await {
                        SlotState::Running(node) => Some(node.pause_control.clone()),
                        SlotState::Killed(..) | SlotState::Gone => None,
                    };
                    if let Some(pause_control) = pause_control {
                        pause_control.end().await;
                    }
                }
                Fault::ClockSkew { .. } => slot.clock.set_rate(ACCURATE_RATE),
                Fault::SlowDisk { .. } => disk_faults.set_sync_delay(std::time::Duration::ZERO),
                Fault::FullDisk { .. } => {
                    disk_faults.set_full(false);
                    self.restart_if_failed(id, &slot).await?;
                }
                Fault::FailSync { .. } => {
                    disk_faults.set_failing(false);
                    self.restart_if_failed(id, &slot).await?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Restarts a node whose disk failed, because it takes no part until then. If it cannot start, it stays dead, and
    /// the next call tries again.
    async fn restart_if_failed(&self, id: &NodeId, slot: &Slot) -> Result<(), EngineError> {
        let has_failed = match &*slot.state.lock().await {
            SlotState::Running(node) => node.view().read(|view| view.disk_error.is_some()),
            SlotState::Killed(..) | SlotState::Gone => false,
        };
        if has_failed {
            self.kill_node(&Caller::default(), id, DiskDamage::None)
                .await?;
            slot.set_restart_pending(true);
        }
        if slot.is_restart_pending() {
            // The disk may also be slow, and this fault may be healed after the present one.
            let _fast_disk = self.suspend_slow_disk(id);
            self.revive_node(&Caller::default(), id).await?;
        }
        Ok(())
    }
}
