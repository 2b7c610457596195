//! The built-in nodes behind the seam of [`NodeHost`], with the faults that only they can have: of clocks and disks.

use std::sync::Arc;

use async_trait::async_trait;

use crate::base::event::Event;
use crate::base::types::{NodeId, Term};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::nodes::invalid_request;
use crate::hosts::cluster::host::{NodeHost, StepCondition};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::membership::role_and_term;
use crate::hosts::tasks::slot::{Slot, SlotState};
use crate::model::engine::{Caller, DesiredState, EngineError, Revived};
use crate::model::faults::prediction::Baseline;
use crate::model::faults::{DiskDamage, Fault, of_links, of_nodes};
use crate::model::wire::control::{ClusterInfo, KeptData, LostTotals, NodeAddress};
use crate::model::wire::entries::LogTails;
use crate::model::wire::lost::LostWrites;
use crate::model::wire::time::{TimeReport, TimeRequest, TimeState};

/// The normal speed of a clock, in millionths.
pub(crate) const ACCURATE_RATE: u32 = 1_000_000;

/// The allowed speeds of a clock, in millionths: a thousand times too slow to a thousand times too fast.
const RATES: std::ops::RangeInclusive<u32> = 1_000..=1_000_000_000;

/// Refuses a fault of a clock or a disk that would have no effect.
pub(crate) fn check_clock_or_disk(
    id: &NodeId,
    fault: &Fault,
    options: &ClusterOptions,
) -> Result<(), EngineError> {
    match fault {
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
        Fault::CorruptTail { .. } if options.data_dir.is_none() => {
            Err(EngineError::Refused(format!(
                "{id} keeps its data in memory, and only a log on disk \
                    can be corrupted: start the cluster with --data-dir"
            )))
        }
        of_links!() | of_nodes!() => Ok(()),
    }
}

#[async_trait]
impl NodeHost for Cluster {
    fn core(&self) -> &Arc<ClusterCore> {
        &self.core
    }

    fn info(&self) -> ClusterInfo {
        let address = |(id, slot): (NodeId, Arc<Slot>)| NodeAddress {
            id,
            url: slot.url.clone(),
        };
        ClusterInfo {
            nodes: self.slots().into_iter().map(address).collect(),
            ..self.info.clone()
        }
    }

    fn desired_states(&self) -> Vec<DesiredState> {
        let slots = self.slots();
        let unreadable = self.unreadable().clone();
        let desired = |(id, slot): &(NodeId, Arc<Slot>)| {
            let desired = slot.desired_state(id);
            DesiredState {
                paused: desired.alive && self.core.is_paused(id),
                cannot_start: unreadable.get(id).cloned(),
                ..desired
            }
        };
        slots.iter().map(desired).collect()
    }

    async fn find_leader(&self) -> Option<NodeId> {
        self.leader().await.map(|(id, _)| id)
    }

    async fn baseline(&self) -> Option<Baseline> {
        self.healthy_baseline().await
    }

    async fn term_of(&self, node: &NodeId) -> Option<Term> {
        let (_, slot) = self.slots().into_iter().find(|(id, _)| id == node)?;
        Some(role_and_term(&slot).await?.1)
    }

    async fn kill(
        &self,
        caller: &Caller,
        id: &NodeId,
        damage: DiskDamage,
    ) -> Result<bool, EngineError> {
        self.kill_node(caller, id, damage).await
    }

    async fn revive(
        &self,
        caller: &Caller,
        id: &NodeId,
        force_voter: bool,
    ) -> Result<Revived, EngineError> {
        let changed = self.revive_node(caller, id, Event::Revived).await?;
        if force_voter {
            self.force_voter(caller, id, changed).await
        } else {
            Ok(Revived {
                changed,
                untrusted: None,
            })
        }
    }

    async fn add(&self, caller: &Caller) -> Result<NodeAddress, EngineError> {
        self.check_time_runs()?;
        self.add_node(caller).await
    }

    async fn remove(&self, caller: &Caller, id: &NodeId) -> Result<(), EngineError> {
        self.check_time_runs()?;
        self.remove_node(caller, id).await
    }

    async fn transfer(&self, caller: &Caller, to: Option<NodeId>) -> Result<NodeId, EngineError> {
        self.check_time_runs()?;
        self.transfer_to(caller, to).await
    }

    async fn time_state(&self) -> Result<TimeState, EngineError> {
        Ok(self.describe_time().await)
    }

    async fn change_time(
        &self,
        caller: &Caller,
        request: TimeRequest,
        condition: Option<&dyn StepCondition>,
    ) -> Result<TimeReport, EngineError> {
        self.carry_out(caller, request, condition).await
    }

    async fn log_tails(&self) -> Result<LogTails, EngineError> {
        Ok(self.read_log_tails().await)
    }

    async fn check_fault(&self, id: &NodeId, fault: &Fault) -> Result<(), EngineError> {
        let slot = self.slot(id)?;
        match fault {
            Fault::Pause { .. } => {
                // The node may hold its lock while it starts on a slow disk, and this check blocks changes of members.
                let _fast_disk = self.suspend_slow_disk(id);
                match &*slot.state.lock().await {
                    SlotState::Running(_) => Ok(()),
                    SlotState::Killed(..) => Err(self.core.node_is_dead(id)),
                    SlotState::Gone => Err(EngineError::Stopping),
                }
            }
            Fault::Client { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. }
            | of_links!() => check_clock_or_disk(id, fault, self.options()),
        }
    }

    async fn inject_on_node(&self, id: &NodeId, fault: &Fault) -> Result<(), EngineError> {
        let (slot, disk_faults) = (self.slot(id)?, self.disk_faults(id));
        match fault {
            Fault::Pause { .. } => match &*slot.state.lock().await {
                SlotState::Running(node) => node.pause(),
                SlotState::Killed(..) => return Err(self.core.node_is_dead(id)),
                SlotState::Gone => return Err(EngineError::Stopping),
            },
            Fault::ClockSkew { rate_ppm, .. } => slot.clock.set_rate(*rate_ppm),
            Fault::ClockJump { by, .. } => slot.clock.jump(*by),
            Fault::SlowDisk { by, .. } => disk_faults.set_sync_delay(*by),
            Fault::FullDisk { .. } => disk_faults.set_full(true),
            Fault::FailSync { .. } => disk_faults.set_failing(true),
            Fault::CorruptTail { .. } => {
                self.kill_node(&Caller::default(), id, DiskDamage::TearTail)
                    .await?;
            }
            Fault::Client { .. } | Fault::Kill { .. } | of_links!() => {}
        }
        Ok(())
    }

    async fn heal_on_node(&self, id: &NodeId, fault: &Fault) -> Result<(), EngineError> {
        // The node may have been removed.
        let Ok(slot) = self.slot(id) else {
            return Ok(());
        };
        let disk_faults = self.disk_faults(id);
        match fault {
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
            Fault::Client { .. }
            | Fault::ClockJump { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. }
            | of_links!() => {}
        }
        Ok(())
    }

    fn lost_writes(&self) -> LostTotals {
        self.core.events.lost_writes()
    }

    fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        self.core.events.explain_losses(key, self.mode())
    }

    async fn keep_data(&self, caller: &Caller) -> Result<KeptData, EngineError> {
        let directory = self.write_data_directory(caller).await?;
        let at_risk = self.context.acknowledged.not_on_all_disks();

        Ok(KeptData { directory, at_risk })
    }

    async fn stop(&self) {
        Cluster::stop(self).await;
    }
}

impl Cluster {
    /// Removes faults that end when the node starts: a pause, and a failed sync that has already happened.
    pub(super) fn remove_ended_faults(&self, id: &NodeId) {
        self.core.end_pause_of_killed(id);
        self.forget_failed_sync(id);
    }

    /// Removes the fault that lets one sync fail, if that has happened.
    pub(super) fn forget_failed_sync(&self, id: &NodeId) {
        if !self.disk_faults(id).is_failing() {
            let failed = |fault: &Fault| matches!(fault, Fault::FailSync { .. });
            self.core.remove_matching_faults(
                id,
                failed,
                "its sync has failed, and it was started again",
            );
        }
    }
}
