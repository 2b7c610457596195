//! The built-in nodes behind the seam of [`NodeHost`], with the faults that only they can have: of clocks and disks.

use std::sync::Arc;

use crate::base::event::Event;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Term};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::nodes::invalid_request;
use crate::hosts::cluster::host::{NodeHost, StepCondition};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::membership::role_and_term;
use crate::hosts::tasks::slot::{Slot, SlotState};
use crate::model::faults::prediction::Baseline;
use crate::model::faults::{DiskDamage, Fault, of_links, of_nodes};
use crate::model::host::{Caller, DesiredState, HostError, Revived};
use crate::model::wire::control::{ClusterInfo, KeptData, LostTotals, NodeAddress, NodeOptions};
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
) -> Result<(), HostError> {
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
            Err(HostError::Refused(format!(
                "{id} keeps its data in memory, and only a log on disk \
                    can be corrupted: start the cluster with --data-dir"
            )))
        }
        of_links!() | of_nodes!() => Ok(()),
    }
}

#[allow(private_interfaces, reason = "see the trait")]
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

    fn node_options(&self) -> Option<NodeOptions> {
        let options = self.options();
        Some(NodeOptions {
            write_timeout_ms: options.write_timeout.as_millis() as u64,
            snapshot_every: options.snapshot_every,
            random_timeout: options.raft.random_timeout,
            pre_vote: options.raft.pre_vote,
            check_quorum: options.raft.check_quorum,
            without: self.options().raft.missing_rules,
        })
    }

    fn node_access(&self) -> Option<&AccessControl> {
        Some(&self.context.access)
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

    fn find_leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        boxed(async move { self.leader().await.map(|(id, _)| id) })
    }

    fn baseline(&self) -> BoxFuture<'_, Option<Baseline>> {
        boxed(async move { self.healthy_baseline().await })
    }

    fn term_of<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Term>> {
        boxed(async move {
            let (_, slot) = self.slots().into_iter().find(|(id, _)| id == node)?;
            Some(role_and_term(&slot).await?.1)
        })
    }

    fn kill<'a>(
        &'a self,
        caller: &'a Caller,
        id: &'a NodeId,
        damage: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, HostError>> {
        boxed(async move { self.kill_node(caller, id, damage).await })
    }

    fn revive<'a>(
        &'a self,
        caller: &'a Caller,
        id: &'a NodeId,
        force_voter: bool,
    ) -> BoxFuture<'a, Result<Revived, HostError>> {
        boxed(async move {
            let changed = self.revive_node(caller, id, Event::Revived).await?;
            if force_voter {
                self.force_voter(caller, id, changed).await
            } else {
                Ok(Revived {
                    changed,
                    untrusted: None,
                })
            }
        })
    }

    fn add<'a>(&'a self, caller: &'a Caller) -> BoxFuture<'a, Result<NodeAddress, HostError>> {
        boxed(self.as_change_of_members(self.add_node(caller)))
    }

    fn remove<'a>(
        &'a self,
        caller: &'a Caller,
        id: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(self.as_change_of_members(self.remove_node(caller, id)))
    }

    fn transfer<'a>(
        &'a self,
        caller: &'a Caller,
        to: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, HostError>> {
        boxed(async move {
            self.check_time_runs()?;
            self.transfer_to(caller, to).await
        })
    }

    fn time_state(&self) -> BoxFuture<'_, Result<TimeState, HostError>> {
        boxed(async move { Ok(self.describe_time().await) })
    }

    fn record_moment(&self) -> BoxFuture<'_, ()> {
        boxed(self.record_present())
    }

    fn change_time<'a>(
        &'a self,
        caller: &'a Caller,
        request: TimeRequest,
        condition: Option<&'a dyn StepCondition>,
    ) -> BoxFuture<'a, Result<TimeReport, HostError>> {
        boxed(async move { self.carry_out(caller, request, condition).await })
    }

    fn boot_again(&self) -> BoxFuture<'_, Result<Arc<dyn NodeHost>, HostError>> {
        boxed(async move { Ok(self.replace().await? as Arc<dyn NodeHost>) })
    }

    fn log_tails(&self) -> BoxFuture<'_, Result<LogTails, HostError>> {
        boxed(async move { Ok(self.read_log_tails().await) })
    }

    fn check_fault<'a>(
        &'a self,
        id: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move {
            let slot = self.slot(id)?;
            match fault {
                Fault::Pause { .. } => {
                    // The node may hold its lock while it starts on a slow disk, and this check blocks changes of members.
                    let _fast_disk = self.suspend_slow_disk(id);
                    match &*slot.state.lock().await {
                        SlotState::Running(_) => Ok(()),
                        SlotState::Killed(..) => Err(self.core.node_is_dead(id)),
                        SlotState::Gone => Err(HostError::Stopping),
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
        })
    }

    fn inject_on_node<'a>(
        &'a self,
        id: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move {
            let (slot, disk_faults) = (self.slot(id)?, self.disk_faults(id));
            match fault {
                Fault::Pause { .. } => match &*slot.state.lock().await {
                    SlotState::Running(node) => node.pause(),
                    SlotState::Killed(..) => return Err(self.core.node_is_dead(id)),
                    SlotState::Gone => return Err(HostError::Stopping),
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
        })
    }

    fn heal_on_node<'a>(
        &'a self,
        id: &'a NodeId,
        fault: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move {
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
        })
    }

    fn lost_writes(&self) -> LostTotals {
        self.core.events.lost_writes()
    }

    fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        self.core.events.explain_losses(key)
    }

    fn keep_data<'a>(&'a self, caller: &'a Caller) -> BoxFuture<'a, Result<KeptData, HostError>> {
        boxed(async move {
            self.check_may_keep_data()?;

            let directory = self.write_data_directory(caller).await?;
            let at_risk = self.context.acknowledged.not_on_all_disks();

            Ok(KeptData { directory, at_risk })
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        boxed(async move {
            Cluster::stop(self).await;
        })
    }
}

impl Cluster {
    /// Performs `change`, which rules out going back in time unless it is refused.
    async fn as_change_of_members<T>(
        &self,
        change: impl Future<Output = Result<T, HostError>>,
    ) -> Result<T, HostError> {
        self.check_time_runs()?;
        let journal = self.core.net.journal();
        journal.begin_change_of_members()?;

        let result = change.await;
        if !matches!(result, Ok(_) | Err(HostError::OutcomeUnknown(_))) {
            journal.cancel_change_of_members();
        }
        result
    }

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
