//! The nemesis: injects the plan's faults into a live cluster and heals them, through the control
//! API.
//!
//! A plan names roles, such as the leader. The nemesis resolves them when a fault begins, and records the fault with
//! its nodes. A fault that cannot be injected is recorded too, with the reason, and the run goes on. If a
//! milder fault takes its place, the record has that one.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::rng::mix;
use crate::base::sync::Mutex;
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::model::faults::fault_text;
use crate::model::faults::target::{Target, targets};
use crate::model::faults::{DiskDamage, Fault, of_links};
use crate::model::plan::{AdminOperation, Micros, Plan, PlanStep, TimedStep};
use crate::trials::chaos::live::LogFn;
use crate::trials::chaos::run_facts::seconds;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedFault;
use crate::trials::harness::recorder::SharedRecorder;
use crate::trials::harness::settle::restart;

/// The cluster heals a fault by itself this much later than planned, in case this process dies.
const EXTRA_DURATION: Micros = 30_000_000;

/// Why a fault had no effect.
type SkipReason = String;

/// A fault that is active, with node names in place of roles.
#[derive(Debug, Clone)]
struct InjectedFault {
    fault: Fault,
    /// The names by which the cluster can heal it. A kill has none: its nodes are revived.
    names: Vec<String>,
}

pub(super) struct Nemesis {
    driver: LiveDriver,
    recorder: SharedRecorder,
    log: LogFn,
    seed: u64,
    /// When each fault ends, by its number in the plan.
    ends: BTreeMap<u32, Micros>,
    active: Mutex<BTreeMap<u32, InjectedFault>>,
}

impl Nemesis {
    pub(super) fn new(
        plan: &Plan,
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
            ends: plan.steps.iter().filter_map(end).collect(),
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
                    // Faults that the plan has already ended must not overlap with this one.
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

    /// Injects a fault of the plan, and records it. `seed` decides which nodes its roles select.
    async fn inject(&self, number: u32, planned: Fault, seed: u64) {
        let from = self.driver.now();
        let nodes = self.driver.observer.nodes().len();
        let describe = |fault: &Fault| fault_text::describe(fault, nodes);
        let description_of_plan = describe(&planned);

        let resolved = self.driver.observer.resolver(seed).fault(planned.clone());
        let (fault, result) = match resolved {
            Ok((mut fault, _)) => {
                let result = self.request_fault(number, &mut fault, &planned).await;
                (fault, result)
            }
            Err(error) => (planned, Err(error.to_string())),
        };

        let mut recorded = RecordedFault {
            planned: description_of_plan,
            ..RecordedFault::new(number, fault.clone(), describe(&fault), from)
        };
        match result {
            Ok(names) => {
                self.log_at(from, &recorded.description);
                self.active
                    .lock()
                    .insert(number, InjectedFault { fault, names });
            }
            Err(why) => {
                self.log_at(from, &format!("{}: no effect, {why}", recorded.description));
                recorded.until = Some(from);
                recorded.skip_reason = Some(why);
            }
        }
        self.recorder.lock().run.faults.push(recorded);
    }

    /// Injects a fault with node names in place of roles, or changes it to the one that the cluster allows. Returns the
    /// names by which it can be healed.
    async fn request_fault(
        &self,
        number: u32,
        fault: &mut Fault,
        planned: &Fault,
    ) -> Result<Vec<String>, SkipReason> {
        let nodes = fault.node_ids();
        if let Fault::Kill { disk, .. } = fault {
            *disk = self.kill(&nodes, *disk).await?;
            return Ok(Vec::new());
        }

        let end = self.ends.get(&number).copied().unwrap_or_default();
        let time_left = end.saturating_sub(self.driver.now());
        let duration = fault.lasts().then_some(time_left + EXTRA_DURATION);
        let seed = mix(self.seed ^ mix(u64::from(number)));
        let request = fault.with_open_ends_of(planned);

        match self.driver.inject(&request, seed, duration).await {
            Ok(injected) => {
                self.set_paused(fault, true);
                Ok(injected.names)
            }
            // A node that keeps its data in memory has no log that could be torn: kill it instead.
            Err(_) if matches!(fault, Fault::CorruptTail { .. }) => {
                let disk = self.kill(&nodes, DiskDamage::LoseUnsynced).await?;
                let nodes = targets(&nodes);
                *fault = Fault::Kill { nodes, disk };
                Ok(Vec::new())
            }
            Err(why) => Err(why),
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

    /// Kills nodes, and returns the worst damage to one of their disks. Fails if it killed none of them.
    async fn kill(&self, nodes: &[NodeId], damage: DiskDamage) -> Result<DiskDamage, SkipReason> {
        let mut done = Vec::new();
        let mut why_not = "the node was killed already".to_owned();

        for node in nodes {
            match self.kill_node(node, damage).await {
                Ok(caused) => done.extend(caused),
                Err(why) => why_not = why,
            }
        }

        if done.contains(&damage) {
            return Ok(damage);
        }
        done.pop().ok_or(why_not)
    }

    /// Returns the damage to the disk, or `None` if the node was dead. A wipe that the cluster cannot afford becomes a
    /// power failure.
    async fn kill_node(
        &self,
        node: &NodeId,
        mut damage: DiskDamage,
    ) -> Result<Option<DiskDamage>, SkipReason> {
        // A cluster survives the loss of only a minority of its disks.
        let observer = &self.driver.observer;
        if damage == DiskDamage::Wipe && !observer.reserve_wipe(node) {
            damage = DiskDamage::LoseUnsynced;
        }

        let result = self.driver.kill(node, damage).await;
        if result != Ok(true) {
            observer.cancel_wipe(node);
        }
        Ok(result?.then_some(damage))
    }

    /// Ends a fault if it is active, and records when.
    async fn heal_fault(&self, number: u32) {
        let Some(injected) = self.active.lock().remove(&number) else {
            return;
        };

        let result = self.heal_and_revive(&injected).await;
        self.record_end(number, &injected.fault, result);
    }

    /// Records that a fault has ended now, and logs the `result` of healing it.
    fn record_end(&self, number: u32, fault: &Fault, result: Result<(), String>) {
        let now = self.driver.now();
        let faults = &mut self.recorder.lock().run.faults;
        let Some(recorded) = faults.iter_mut().find(|other| other.number == number) else {
            return;
        };
        recorded.until = Some(now);

        // A clock that has jumped does not jump back.
        if matches!(fault, Fault::ClockJump { .. }) {
            return;
        }
        let description = &recorded.description;
        match result {
            Ok(()) => self.log_at(now, &format!("over: {description}")),
            Err(why) => self.log_at(now, &format!("over: {description}, but {why}")),
        }
    }

    /// Heals a fault, and starts the nodes that it has stopped. Returns the first error.
    async fn heal_and_revive(&self, injected: &InjectedFault) -> Result<(), String> {
        self.set_paused(&injected.fault, false);
        let healed = self.driver.heal(&injected.names).await;

        // The processes of one node may wait for those of another, so all start at once.
        let nodes = injected.fault.node_ids();
        let revived = join_few(
            nodes
                .iter()
                .map(|node| self.revive_after(&injected.fault, node)),
        )
        .await;
        revived.into_iter().fold(healed, Result::and)
    }

    async fn revive_after(&self, fault: &Fault, node: &NodeId) -> Result<(), String> {
        match fault {
            Fault::Kill { .. } | Fault::CorruptTail { .. } => self.driver.revive(node, false).await,
            Fault::FailSync { .. } => self.restart_if_failed(node).await,
            Fault::Client { .. }
            | Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | of_links!() => Ok(()),
        }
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

    /// Requests a change of members or of the leader, and records it like a fault.
    async fn operate(&self, operation: AdminOperation, target: Option<Target>, seed: u64) {
        let from = self.driver.now();
        let resolve = |target: &Target| self.driver.observer.resolver(seed).node(target).ok();
        let node = target.as_ref().and_then(resolve);

        let result = self.driver.operate(operation, node.as_ref()).await;
        let mut recorded = RecordedFault {
            planned: operation.describe(target.as_ref().map(Target::as_str)),
            nodes: Vec::new(),
            until: Some(self.driver.now()),
            ..RecordedFault::operation(operation, node, from)
        };
        match result {
            Ok(affected) => {
                self.log_at(from, &recorded.description);
                recorded.nodes.extend(affected);
            }
            Err(why) => {
                self.log_at(from, &format!("{}: {why}", recorded.description));
                recorded.skip_reason = Some(why);
            }
        }
        self.recorder.lock().run.faults.push(recorded);
    }

    fn log_at(&self, at: Micros, text: &str) {
        (self.log)(&format!("{:7.3} s  {text}", seconds(at)));
    }
}
