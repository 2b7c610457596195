//! The steps that inject and heal faults, and kill and revive nodes.
//!
//! Each fault enters the record of the run with its start and its end. The player also keeps the faults that are still
//! active, so that a later step can heal them by their label: the `name` that the file gives them.
//!
//! Durations count [`Player::node_time`], which a step can stop. The record has the time of the driver. It
//! has each fault for the time in which it was certainly in place: from after its injection to before its healing.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use crate::base::rng::mix;
use crate::base::task::join_few;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::plan::{AdminOperation, Micros};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::harness::recorded_run::RecordedFault;
use crate::trials::scenario::Step;
use crate::trials::scenario::player::{Player, StepError};

/// The usual limit for the start of a process. A node that waits for dead peers may never listen.
const START_TIMEOUT: Duration = Duration::from_secs(25);
const START_INTERVAL: Duration = Duration::from_millis(50);

/// A fault that a step injected and that is still active.
pub(super) struct StepFault {
    /// The `name` of its step.
    label: Option<String>,
    /// Its names in the cluster.
    names: Vec<String>,
    /// When it expires, in the time of the nodes.
    ends: Option<Micros>,
    /// Index in the recorded faults.
    record: usize,
    /// The node that it pauses.
    paused_node: Option<NodeId>,
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Injects a fault, with the label and duration of the step.
    pub(super) async fn inject_fault(
        &mut self,
        fault: &Fault,
        step: &Step,
    ) -> Result<String, StepError> {
        let observed = self.observe_for(&targets_of(fault)).await?;
        let resolved = self.selectors.resolve_fault(fault, &observed)?;

        let mut descriptions = Vec::new();
        for part in healable_parts(resolved) {
            descriptions.push(self.inject_resolved(part, fault, step).await?);
        }
        Ok(descriptions.join("; "))
    }

    async fn inject_resolved(
        &mut self,
        fault: Fault,
        written: &Fault,
        step: &Step,
    ) -> Result<String, StepError> {
        let number = self.recorder.lock().run.faults.len() as u64;
        let seed = mix(self.seed ^ mix(number));
        let ends = step.duration.map(|duration| self.node_time() + duration);

        let request = fault.with_open_ends_of(written);
        let injected = self.driver.inject(&request, seed, step.duration).await?;

        let record = self.begin_fault(fault.clone(), &injected.description, self.driver.now());
        self.track_fault(&fault, record, step.name.clone(), injected.names, ends);
        Ok(injected.description)
    }

    /// Keeps a recorded fault until a step heals it or it expires.
    pub(super) fn track_fault(
        &mut self,
        fault: &Fault,
        record: usize,
        label: Option<String>,
        names: Vec<String>,
        ends: Option<Micros>,
    ) {
        self.active_faults.push(StepFault {
            label,
            names,
            ends,
            record,
            paused_node: fault.paused_node(),
        });
    }

    /// Returns the cluster's name of the active fault that the file calls `label`.
    pub(super) fn fault_name(&self, label: &str) -> Result<String, String> {
        let fault = self
            .active_faults
            .iter()
            .rfind(|fault| fault.label.as_deref() == Some(label));
        let name = fault.and_then(|fault| fault.names.first().cloned());
        name.ok_or_else(|| format!("{label} is healed already"))
    }

    /// Records the start of a fault and returns its index.
    pub(super) fn begin_fault(&mut self, fault: Fault, description: &str, from: Micros) -> usize {
        let faults = &mut self.recorder.lock().run.faults;
        let description = description.to_owned();
        let number = faults.len();
        faults.push(RecordedFault::new(number as u32, fault, description, from));
        number
    }

    fn end_fault(&mut self, fault: usize, at: Micros) {
        self.recorder.lock().run.faults[fault]
            .until
            .get_or_insert(at);
    }

    pub(super) async fn heal_expired(&mut self) -> Result<(), StepError> {
        let now = self.node_time();
        self.heal_matching(|fault| fault.ends.is_some_and(|end| end <= now))
            .await
    }

    async fn heal_matching(
        &mut self,
        matches: impl Fn(&StepFault) -> bool,
    ) -> Result<(), StepError> {
        let matching = Vec::from_iter(self.active_faults.extract_if(.., |fault| matches(fault)));

        let ends = Vec::from_iter(matching.iter().map(|fault| self.recorded_end(fault)));

        // Nodes that resume in one step should wake together.
        try_join_all(matching.iter().map(|fault| self.driver.heal(&fault.names))).await?;

        for (fault, end) in matching.iter().zip(ends) {
            self.end_fault(fault.record, end);
        }
        Ok(())
    }

    /// Returns when a fault that is healed now has ended, in the time of the driver. One with a duration may have ended
    /// by itself while the player waited for an operation.
    fn recorded_end(&self, fault: &StepFault) -> Micros {
        let now = self.driver.now();

        match fault.ends {
            Some(end) if end <= self.node_time() => self.time.clock.borrow().run_time(end).min(now),
            _ => now,
        }
    }

    pub(super) async fn resume(&mut self, targets: &[Target]) -> Result<String, StepError> {
        let observed = self.observe().await?;
        let nodes = self.selectors.resolve_all(targets, &observed)?;

        self.adopt_fired_triggers().await?;
        let is_resumed = |node: &NodeId| nodes.contains(node);
        self.heal_matching(|fault| fault.paused_node.as_ref().is_some_and(is_resumed))
            .await?;

        let verb = if nodes.len() == 1 { "is" } else { "are" };
        Ok(format!("{} {verb} resumed", join(&nodes, ", ")))
    }

    pub(super) async fn heal(&mut self, label: Option<&str>) -> Result<String, StepError> {
        match label {
            Some(label) => {
                self.require_fired(label).await?;
                self.heal_matching(|fault| fault.label.as_deref() == Some(label))
                    .await?;
                Ok(format!("{label} is healed"))
            }
            None => {
                self.heal_all().await?;
                Ok("all faults are healed".to_owned())
            }
        }
    }

    pub(super) async fn heal_all(&mut self) -> Result<(), StepError> {
        let now = self.driver.now();
        let faults = self.active_faults.iter();
        let ends = Vec::from_iter(faults.map(|fault| self.recorded_end(fault)));

        // Healing disarms the triggers, so none can fire after this look at them.
        self.driver.heal_all().await?;
        self.adopt_fired_triggers().await?;

        let ends = ends.into_iter().chain(std::iter::repeat(now));
        for (fault, end) in std::mem::take(&mut self.active_faults).iter().zip(ends) {
            self.end_fault(fault.record, end);
        }
        Ok(())
    }

    /// Changes the members, or hands the leadership over.
    pub(super) async fn operate(
        &mut self,
        operation: AdminOperation,
        node: Option<&NodeId>,
    ) -> Result<(), StepError> {
        let from = self.driver.now();
        if let Some(simulated) = self.driver.simulated() {
            simulated.operate_beside(operation, node, &|| self.watch_simulation())?;
        } else {
            let request = self.driver.operate(operation, node);
            self.while_watching(request).await?;
        }

        // What counts as a majority depends on the members.
        if operation != AdminOperation::Transfer {
            self.recorder.lock().run.faults.push(RecordedFault {
                until: Some(self.driver.now()),
                ..RecordedFault::operation(operation, node.cloned(), from)
            });
        }
        Ok(())
    }

    pub(super) async fn kill(
        &mut self,
        nodes: &[Target],
        damage: DiskDamage,
    ) -> Result<String, StepError> {
        let nodes = self.resolve(nodes).await?;
        let effect = match damage {
            DiskDamage::None => "is killed",
            DiskDamage::LoseUnsynced => "loses power",
            DiskDamage::Wipe => "is killed and loses its disk",
            DiskDamage::TearTail => "is killed, and the end of its log is torn",
        };

        for node in &nodes {
            self.driver.kill(node, damage).await?;
        }

        // The nodes of one step count as killed together, so that a majority is never taken for a minority.
        let now = self.driver.now();
        let mut descriptions = Vec::new();
        for node in nodes {
            let description = format!("{node} {effect}");
            let nodes = vec![node.into()];
            let fault = Fault::Kill {
                nodes,
                disk: damage,
            };
            self.begin_fault(fault, &description, now);
            descriptions.push(description);
        }
        Ok(descriptions.join("; "))
    }

    /// Waits until `nodes` listen. While other nodes are down, an engine may report a revival before that.
    ///
    /// The timeout is no error, because a node may need peers that only a later step revives.
    async fn await_start(&mut self, nodes: &[NodeId]) -> Result<(), StepError> {
        if !self.driver.subject().is_behind_gateway() {
            return Ok(());
        }

        let began = Instant::now();
        while began.elapsed() < START_TIMEOUT {
            let observed = self.observe().await?;
            let is_starting = |node: &NodeObservation| {
                node.state == Liveness::Dead
                    && nodes.contains(&node.id)
                    && observed.silent.contains(&node.id)
            };
            if !observed.nodes.iter().any(is_starting) {
                break;
            }
            self.poll_always(&observed).await?;
            tokio::time::sleep(START_INTERVAL).await;
        }
        Ok(())
    }

    pub(super) async fn revive(
        &mut self,
        nodes: &[Target],
        force_voter: bool,
    ) -> Result<String, StepError> {
        let observed = self.observe().await?;
        let nodes = self.selectors.resolve_all(nodes, &observed)?;
        self.revive_nodes(nodes, &observed, force_voter).await
    }

    /// Takes ids, not targets: a target that is also a name from `bind` would resolve to the bound node.
    pub(super) async fn revive_nodes(
        &mut self,
        nodes: Vec<NodeId>,
        observed: &ClusterObservation,
        force_voter: bool,
    ) -> Result<String, StepError> {
        self.adopt_fired_triggers().await?;
        let began = self.driver.now();

        // The nodes start together, because the processes of one may wait for those of another.
        let starts = nodes
            .iter()
            .map(|node| self.driver.revive(node, force_voter));
        let results = self.while_watching(join_few(starts)).await;
        // The errors come after the wait, so the other nodes get their time to start even if one revival has failed.
        self.await_start(&nodes).await?;

        let mut descriptions = Vec::new();
        for (node, result) in nodes.into_iter().zip(results) {
            result?;
            self.end_untracked_faults(&node, began);

            let was_up = observed.up().any(|running| running.id == node);
            if !was_up {
                descriptions.push(format!("{node} is revived"));
            }
        }

        if descriptions.is_empty() {
            return Ok("no node was killed".to_owned());
        }
        Ok(descriptions.join("; "))
    }

    /// Ends the open records of a revived node that are not among the active faults: its kills, and faults whose
    /// healing has failed. An active fault, such as an isolation, goes on.
    fn end_untracked_faults(&mut self, node: &NodeId, at: Micros) {
        let records = &mut self.recorder.lock().run.faults;

        let unchecked = records.iter().skip(self.ended_faults);
        self.ended_faults += unchecked
            .take_while(|record| record.until.is_some())
            .count();

        for (index, record) in records.iter_mut().enumerate().skip(self.ended_faults) {
            let is_active = self.active_faults.iter().any(|fault| fault.record == index);
            if record.nodes == std::slice::from_ref(node) && !is_active {
                record.until.get_or_insert(at);
            }
        }
    }
}

fn targets_of(fault: &Fault) -> Vec<Target> {
    let mut fault = fault.clone();
    let targets = fault.targets_mut().into_iter();
    targets.map(|target| target.clone()).collect()
}

/// Returns the parts of a resolved fault that a step can heal separately.
fn healable_parts(fault: Fault) -> Vec<Fault> {
    if !fault.heals_by_node() {
        return vec![fault];
    }

    let parts = fault.split_by_node().into_iter();
    parts.map(|(_, part)| part).collect()
}
