//! The steps that inject and heal faults, and kill and revive nodes.
//!
//! Each fault enters the record of the run with its start and its end. The player also keeps the faults that are still
//! active, so that a later step can heal them by their label: the `name` that the file gives them.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use crate::base::rng::mix;
use crate::base::task::join_few;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkExtras, of_links};
use crate::model::plan::Micros;
use crate::model::wire::time::TimePace;
use crate::model::wire::triggers::TriggerState;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::harness::recorded_run::RecordedFault;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::Step;

/// The usual limit for the start of a process. A node that needs others does not listen in any time.
const START_TIMEOUT: Duration = Duration::from_secs(25);
const START_INTERVAL: Duration = Duration::from_millis(50);

/// A fault that a step injected and that is still active.
pub(super) struct StepFault {
    /// Its name in the file.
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
    /// Injects a fault, with the name and duration of the step.
    pub(super) async fn inject_fault(
        &mut self,
        fault: &Fault,
        step: &Step,
        extras: &LinkExtras,
    ) -> Result<String, StepError> {
        let observed = self.observe_for(&targets_of(fault)).await?;
        let fault = self.selectors.resolve_fault(fault, &observed)?;

        let mut descriptions = Vec::new();
        for part in split_by_node(fault) {
            descriptions.push(self.inject_resolved(part, step, extras).await?);
        }
        Ok(descriptions.join("; "))
    }

    async fn inject_resolved(
        &mut self,
        fault: Fault,
        step: &Step,
        extras: &LinkExtras,
    ) -> Result<String, StepError> {
        let number = self.recorder.lock().run.faults.len() as u64;
        let seed = mix(self.seed ^ mix(number));
        let began = self.driver.now();
        let ends = step.duration.map(|duration| self.now() + duration);

        let injected = match self.driver.live() {
            Some(live) => {
                live.inject_with(&fault, extras, seed, step.duration)
                    .await?
            }
            None => self.driver.inject(&fault, seed, step.duration).await?,
        };

        let paused_node = paused_node(&fault);
        let record = self.begin_fault(fault, &injected.description, began);
        self.active_faults.push(StepFault {
            label: step.name.clone(),
            names: injected.names,
            ends,
            record,
            paused_node,
        });
        Ok(injected.description)
    }

    /// Takes over the fault of a trigger that has fired at `node`, so that later steps can heal it.
    pub(super) fn adopt_fault(&mut self, label: &str, state: &TriggerState, node: &NodeId) {
        let names = state.injected.clone().unwrap_or_default();
        if self.active_faults.iter().any(|fault| fault.names == names) {
            return;
        }
        let Some(fault) = state.trigger.fault.on(node) else {
            return;
        };

        let record = self.begin_fault(fault.clone(), &state.to_string(), self.driver.now());
        if fault.lasts() {
            let ends = state.trigger.for_ms.map(|time| self.now() + 1000 * time);
            self.active_faults.push(StepFault {
                label: Some(label.to_owned()),
                names,
                ends,
                record,
                paused_node: paused_node(&fault),
            });
        }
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
    fn begin_fault(&mut self, fault: Fault, description: &str, from: Micros) -> usize {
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
        let now = self.now();
        self.heal_matching(|fault| fault.ends.is_some_and(|end| end <= now))
            .await
    }

    async fn heal_matching(
        &mut self,
        matches: impl Fn(&StepFault) -> bool,
    ) -> Result<(), StepError> {
        let matching = Vec::from_iter(self.active_faults.extract_if(.., |fault| matches(fault)));

        // Nodes that resume in one step should wake together.
        try_join_all(matching.iter().map(|fault| self.driver.heal(&fault.names))).await?;

        for fault in matching {
            // A fault with a duration ended by itself, perhaps while the player was waiting for an operation.
            let overdue = match fault.ends {
                Some(end) if self.time.pace == TimePace::Running => self.now().saturating_sub(end),
                _ => 0,
            };
            self.end_fault(fault.record, self.driver.now().saturating_sub(overdue));
        }
        Ok(())
    }

    pub(super) async fn resume(&mut self, targets: &[Target]) -> Result<String, StepError> {
        let observed = self.observe().await?;
        let nodes = self.selectors.resolve_all(targets, &observed)?;

        let is_resumed = |node: &NodeId| nodes.contains(node);
        self.heal_matching(|fault| fault.paused_node.as_ref().is_some_and(is_resumed))
            .await?;

        let verb = if nodes.len() == 1 { "is" } else { "are" };
        Ok(format!("{} {verb} resumed", join(&nodes, ", ")))
    }

    pub(super) async fn heal(&mut self, name: Option<&str>) -> Result<String, StepError> {
        match name {
            Some(name) => {
                self.heal_matching(|fault| fault.label.as_deref() == Some(name))
                    .await?;
                Ok(format!("{name} is healed"))
            }
            None => {
                self.heal_all().await?;
                Ok("all faults are healed".to_owned())
            }
        }
    }

    pub(super) async fn heal_all(&mut self) -> Result<(), StepError> {
        self.driver.heal_all().await?;
        let now = self.driver.now();
        for fault in std::mem::take(&mut self.active_faults) {
            self.end_fault(fault.record, now);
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

        let mut descriptions = Vec::new();
        for node in nodes {
            self.driver.kill(&node, damage).await?;

            let description = format!("{node} {effect}");
            let now = self.driver.now();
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

    /// While other nodes are away, an engine's node may return from its revival before it listens.
    async fn await_start(&mut self, nodes: &[NodeId]) -> Result<(), StepError> {
        let began = Instant::now();
        while self.driver.subject().is_behind_gateway() && began.elapsed() < START_TIMEOUT {
            let observed = self.observe().await?;
            let is_starting = |node: &NodeObservation| {
                node.state == Liveness::Dead
                    && nodes.contains(&node.id)
                    && observed.silent.contains(&node.id)
            };
            if !observed.nodes.iter().any(is_starting) {
                break;
            }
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

    /// Takes the ids of nodes, so a name from `bind` cannot hide a node with the same name.
    pub(super) async fn revive_nodes(
        &mut self,
        nodes: Vec<NodeId>,
        observed: &ClusterObservation,
        force_voter: bool,
    ) -> Result<String, StepError> {
        // The nodes start together, because the processes of one may wait for those of another.
        let starts = nodes
            .iter()
            .map(|node| self.driver.revive(node, force_voter));
        let results = join_few(starts).await;
        self.await_start(&nodes).await?;

        let mut descriptions = Vec::new();
        for (node, result) in nodes.into_iter().zip(results) {
            result?;
            self.end_kills(&node);

            let was_up = observed.up().any(|running| running.id == node);
            if !was_up {
                descriptions.push(format!("{node} is revived"));
            }
        }

        if descriptions.is_empty() {
            return Ok("no node was dead".to_owned());
        }
        Ok(descriptions.join("; "))
    }

    /// Records the end of the faults of a revived node. Those that are active, such as a partition, go on.
    fn end_kills(&self, node: &NodeId) {
        let now = self.driver.now();
        let records = &mut self.recorder.lock().run.faults;

        for (index, record) in records.iter_mut().enumerate() {
            let is_active = self.active_faults.iter().any(|fault| fault.record == index);
            if record.nodes == std::slice::from_ref(node) && !is_active {
                record.until.get_or_insert(now);
            }
        }
    }
}

fn targets_of(fault: &Fault) -> Vec<Target> {
    let mut fault = fault.clone();
    let targets = fault.targets_mut().into_iter();
    targets.map(|target| target.clone()).collect()
}

fn paused_node(fault: &Fault) -> Option<NodeId> {
    match fault {
        Fault::Pause { .. } => fault.node_ids().pop(),
        Fault::Client { .. }
        | Fault::ClockSkew { .. }
        | Fault::ClockJump { .. }
        | Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::Kill { .. }
        | Fault::CorruptTail { .. }
        | of_links!() => None,
    }
}

/// Splits faults that can be healed for each node separately.
fn split_by_node(fault: Fault) -> Vec<Fault> {
    match fault {
        Fault::Isolate { .. } | Fault::Pause { .. } => {
            let split = fault.split_by_node().into_iter();
            split.map(|(_, fault)| fault).collect()
        }
        other @ (Fault::Links { .. }
        | Fault::Partition { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | Fault::Client { .. }
        | Fault::ClockSkew { .. }
        | Fault::ClockJump { .. }
        | Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::Kill { .. }
        | Fault::CorruptTail { .. }) => vec![other],
    }
}
