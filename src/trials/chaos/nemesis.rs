//! The nemesis: injects the plan's faults into a live cluster and heals them, through the control
//! API.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::order::CollectMap;
use crate::base::rng::mix;
use crate::base::sync::Mutex;
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, fault_text, of_links};
use crate::model::plan::{AdminOperation, Micros, Plan, PlanStep, TimedStep};
use crate::trials::chaos::duplicates::Duplicates;
use crate::trials::chaos::live::LogFn;
use crate::trials::chaos::store_plan::extras_of;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedFault;
use crate::trials::harness::recorder::SharedRecorder;
use crate::trials::harness::settle::restart;

/// A fault that is active, with node names in place of roles.
#[derive(Debug, Clone)]
struct InjectedFault {
    fault: Fault,
    /// The names by which the cluster can heal it. None if it happened once.
    names: Vec<String>,
}

pub(super) struct Nemesis {
    driver: LiveDriver,
    recorder: SharedRecorder,
    log: LogFn,
    seed: u64,
    duplicates: Duplicates,
    /// When each fault ends, by its number in the plan.
    ends: BTreeMap<u32, Micros>,
    active: Mutex<BTreeMap<u32, InjectedFault>>,
}

/// Why a fault had no effect.
type SkipReason = String;

impl Nemesis {
    pub(super) fn new(
        plan: &Plan,
        duplicates: Duplicates,
        driver: LiveDriver,
        recorder: SharedRecorder,
        log: LogFn,
    ) -> Nemesis {
        let end = |timed: &TimedStep| match timed.step {
            PlanStep::Heal(number) => Some((number, timed.at)),
            _ => None,
        };
        Nemesis {
            driver,
            recorder,
            log,
            seed: plan.seed,
            duplicates,
            ends: plan.steps.iter().filter_map(end).collect_map(),
            active: Mutex::new(BTreeMap::new()),
        }
    }

    /// Performs the steps at their times, until `stop`.
    pub(super) async fn play(self: Arc<Nemesis>, steps: Vec<TimedStep>, stop: CancellationToken) {
        // Membership changes may take long. The faults do not wait for them.
        let mut operators = JoinSet::new();
        // A revived process may wait for nodes that a later step revives.
        let mut healers = JoinSet::new();
        for timed in steps {
            tokio::select! {
                () = self.driver.observer.clock.until(timed.at) => {}
                () = stop.cancelled() => break,
            }
            match timed.step {
                PlanStep::Fault {
                    number,
                    fault,
                    seed,
                } => {
                    std::mem::take(&mut healers).join_all().await;
                    self.inject(number, fault, seed).await;
                }
                PlanStep::Heal(number) if self.driver.subject().is_behind_gateway() => {
                    let nemesis = self.clone();
                    healers.spawn(async move { nemesis.heal_fault(number).await });
                }
                PlanStep::Heal(number) => self.heal_fault(number).await,
                PlanStep::Operate {
                    operation,
                    target,
                    seed,
                } => {
                    let nemesis = self.clone();
                    operators.spawn(async move { nemesis.operate(operation, target, seed).await });
                }
                PlanStep::Invoke { .. } => {}
            }
        }
        // Healing first lets a pending membership change find a leader. The run then waits for it,
        // so that no node joins after the end.
        self.heal_all().await;
        healers.join_all().await;
        operators.join_all().await;
    }

    async fn inject(&self, number: u32, planned: Fault, seed: u64) {
        let from = self.driver.now();
        let total = self.driver.observer.nodes().len();
        let describe = |fault: &Fault| {
            extras_of(self.driver.subject(), self.duplicates, fault)
                .describe(fault, &fault_text::describe(fault, total))
        };
        let description_of_plan = describe(&planned);
        let resolved = self.driver.observer.resolver(seed).fault(planned.clone());
        let (fault, result) = match resolved {
            Ok((fault, _)) => {
                let result = self.request_fault(number, &fault).await;
                (fault, result)
            }
            Err(error) => (planned, Err(error.to_string())),
        };
        let description = describe(&fault);
        let skip_reason = result.as_ref().err().cloned();
        (self.log)(&match &skip_reason {
            None => format!("{:7.3} s  {description}", seconds(from)),
            Some(why) => format!("{:7.3} s  {description}: no effect, {why}", seconds(from)),
        });
        if let Ok(names) = result {
            let fault = fault.clone();
            self.active
                .lock()
                .insert(number, InjectedFault { fault, names });
        }
        self.recorder.lock().run.faults.push(RecordedFault {
            planned: description_of_plan,
            until: skip_reason.is_some().then_some(from),
            skip_reason,
            ..RecordedFault::new(number, fault, description, from)
        });
    }

    /// Injects a fault with node names in place of roles. Returns the names by which it can be healed.
    async fn request_fault(&self, number: u32, fault: &Fault) -> Result<Vec<String>, SkipReason> {
        if let Fault::Kill { disk, .. } = fault {
            return self.kill(&fault.node_ids(), *disk).await;
        }
        let end = self.ends.get(&number).copied().unwrap_or_default();
        let duration = end.saturating_sub(self.driver.now()) + EXTRA_DURATION;
        let seed = mix(self.seed ^ mix(u64::from(number)));
        let extras = extras_of(self.driver.subject(), self.duplicates, fault);
        match (
            self.driver
                .inject_with(fault, &extras, seed, Some(duration))
                .await,
            fault,
        ) {
            (Ok(injected), _) => {
                self.set_paused(fault, true);
                Ok(injected.names)
            }
            // A node that keeps its data in memory has no log that could be torn: kill it instead.
            (Err(_), Fault::CorruptTail { .. }) => {
                self.kill(&fault.node_ids(), DiskDamage::LoseUnsynced).await
            }
            (Err(why), _) => Err(why),
        }
    }

    /// Tells the observer about paused and resumed nodes, because no event reports them.
    fn set_paused(&self, fault: &Fault, is_paused: bool) {
        if matches!(fault, Fault::Pause { .. }) {
            for node in fault.node_ids() {
                self.driver.observer.set_paused(&node, is_paused);
            }
        }
    }

    /// Kills nodes. Fails if none of them was alive.
    async fn kill(&self, nodes: &[NodeId], damage: DiskDamage) -> Result<Vec<String>, SkipReason> {
        let observer = &self.driver.observer;
        let mut result = Err("the node is already dead".to_owned());
        for node in nodes {
            let damage = match damage {
                DiskDamage::Wipe if !observer.reserve_wipe(node) => DiskDamage::LoseUnsynced,
                damage => damage,
            };
            match self.driver.kill(node, damage).await {
                Ok(true) => result = Ok(Vec::new()),
                failed => {
                    observer.cancel_wipe(node);
                    if let Err(why) = failed {
                        result = result.map_err(|_| why);
                    }
                }
            }
        }
        result
    }

    async fn heal_fault(&self, number: u32) {
        let injected = self.active.lock().remove(&number);
        let Some(injected) = injected else {
            return;
        };
        let result = self.end(&injected).await;
        let now = self.driver.now();
        let mut recorder = self.recorder.lock();
        let mut faults = recorder.run.faults.iter_mut();
        if let Some(fault) = faults.find(|fault| fault.number == number) {
            fault.until = Some(now);
            if matches!(injected.fault, Fault::ClockJump { .. }) {
                return;
            }
            let suffix = result.map_or_else(|why| format!(", but {why}"), |()| String::new());
            (self.log)(&format!(
                "{:7.3} s  over: {}{suffix}",
                seconds(now),
                fault.description
            ));
        }
    }

    async fn end(&self, injected: &InjectedFault) -> Result<(), String> {
        self.set_paused(&injected.fault, false);
        let healed = self.driver.heal(&injected.names).await;
        let nodes = injected.fault.node_ids();
        // The processes of one node may wait for those of another.
        let revived = join_few(nodes.iter().map(|node| async move {
            match injected.fault {
                Fault::Kill { .. } | Fault::CorruptTail { .. } => {
                    self.driver.revive(node, false).await
                }
                Fault::FailSync { .. } => self.restart_if_failed(node).await,
                Fault::Client { .. }
                | Fault::Pause { .. }
                | Fault::ClockSkew { .. }
                | Fault::ClockJump { .. }
                | Fault::SlowDisk { .. }
                | Fault::FullDisk { .. }
                | of_links!() => Ok(()),
            }
        }));
        revived.await.into_iter().fold(healed, Result::and)
    }

    /// The events may lag behind, so this asks the cluster whether the node has already restarted.
    async fn restart_if_failed(&self, node: &NodeId) -> Result<(), String> {
        let view = self.driver.observe().await?;
        let mut failed = view.nodes.iter().filter(|other| other.has_failed);
        match failed.find(|other| other.id == *node) {
            Some(failed) => restart(&self.driver, failed).await,
            None => Ok(()),
        }
    }

    pub(super) async fn heal_all(&self) {
        let numbers: Vec<u32> = self.active.lock().keys().copied().collect();
        if self.driver.subject().is_behind_gateway() {
            // A revived node may wait for the end of another fault.
            join_few(numbers.into_iter().map(|number| self.heal_fault(number))).await;
        } else {
            for number in numbers {
                self.heal_fault(number).await;
            }
        }
        // Also heals faults that the cluster still has although healing them one by one failed.
        self.driver.heal_all().await.or_log("heal the faults");
    }

    async fn operate(&self, operation: AdminOperation, target: Option<Target>, seed: u64) {
        let from = self.driver.now();
        let resolve = |target: &Target| self.driver.observer.resolver(seed).node(target).ok();
        let node = target.as_ref().and_then(resolve);
        if operation == AdminOperation::Remove && node.is_none() {
            return;
        }
        let result = self.driver.operate(operation, node.as_ref()).await;
        let skip_reason = result.as_ref().err().cloned();
        let suffix = skip_reason
            .as_ref()
            .map_or(String::new(), |why| format!(": {why}"));
        let recorded = RecordedFault {
            planned: operation.describe(target.as_ref().map(Target::as_str)),
            nodes: result.ok().flatten().into_iter().collect(),
            until: Some(self.driver.now()),
            skip_reason,
            ..RecordedFault::operation(operation, node, from)
        };
        let description = &recorded.description;
        (self.log)(&format!("{:7.3} s  {description}{suffix}", seconds(from)));
        self.recorder.lock().run.faults.push(recorded);
    }
}

fn seconds(at: u64) -> f64 {
    at as f64 / 1e6
}

/// The cluster heals a fault by itself this much later than planned, in case this process dies.
const EXTRA_DURATION: Micros = 30_000_000;
