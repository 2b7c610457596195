//! Generates the plan of a chaos run before it starts. The same options and the same seed give the same plan.
//!
//! `store_plan` fits the options to what the store offers. `fault_schedule` then draws the faults, and `operations`
//! draws what the clients do.

use std::time::Duration;

use crate::base::types::{Mode, RaftOptions};
use crate::model::faults::target::Target;
use crate::model::plan::PlanStep;
use crate::model::plan::{Expect, FaultKind, Finale, Intensity, Micros, Plan, Scale};
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::fault_schedule::{restarts_processes, schedule_faults};
use crate::trials::chaos::operations::draw_operations;
use crate::trials::chaos::store_plan::{self, LeftOut, PlanRefusal, StoreOptions, StorePlan};

/// All kinds of faults occur equally often.
const FULL_INTENSITY: Intensity = 1000;

const NO_QUICK_RESTART: &str =
    "this run has no time to restart a node at once after a kill; to try that, give a longer --for";

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ChaosOptions {
    pub nodes: usize,
    pub mode: Mode,
    pub safeguards: RaftOptions,
    pub heartbeat: Duration,
    pub election_timeout: Duration,
    pub write_timeout: Duration,
    /// Number of log entries between two snapshots.
    pub snapshot_every: Option<usize>,
    pub faults: Vec<FaultKind>,
    /// The targets of the faults.
    pub targets: Vec<Target>,
    /// Length of the schedule.
    pub time: Micros,
    pub clients: usize,
    /// Operations per second of all clients together.
    pub rate: u64,
    pub keys: usize,
    pub expect: Expect,
}

/// Generates a plan that asks only for what the store offers, and says how it differs from the request.
pub(crate) fn for_store(
    requested: &ChaosOptions,
    seed: u64,
    store: StoreOptions,
) -> Result<StorePlan, PlanRefusal> {
    store.check_workload(requested)?;
    store.check_faults(requested)?;

    let mut options = requested.clone();
    let mut left_out = store.left_out(requested);
    options
        .faults
        .retain(|kind| left_out.iter().all(|other| other.kind != *kind));

    let mut notes = match store.store {
        StoreUnderTest::Other(engine) => store_plan::adapt(&mut options, engine),
        StoreUnderTest::BuiltIn => Vec::new(),
    };

    // Without a target, no fault is possible.
    if let Some(why) = store.remove_absent_roles(&mut options) {
        left_out.extend(
            options
                .faults
                .drain(..)
                .map(|kind| LeftOut::new(kind, &why)),
        );
    }

    let mut plan = generate(&options, seed, store);
    for timed in &mut plan.steps {
        if let PlanStep::Fault { fault, .. } = &mut timed.step {
            store_plan::adapt_fault(fault, store);
        }
    }

    let wants_quick_restart =
        restarts_processes(store.store.subject()) && options.faults.contains(&FaultKind::Crash);
    if wants_quick_restart && !plan.steps.iter().any(|step| plan.is_quick_restart(step)) {
        notes.push(NO_QUICK_RESTART.to_owned());
    }

    Ok(StorePlan {
        plan,
        left_out,
        notes,
    })
}

pub(super) fn generate(options: &ChaosOptions, seed: u64, store: StoreOptions) -> Plan {
    let faults = schedule_faults(options, seed, store);
    let operations = draw_operations(options, seed, store);

    // Each node of an engine has one more client, which only reads.
    let is_engine = store.store.subject().is_behind_gateway();
    let readers = if is_engine { options.nodes } else { 0 };

    Plan {
        seed,
        nodes: options.nodes,
        mode: options.mode,
        raft_options: options.safeguards,
        scale: scale(options),
        kinds: options
            .faults
            .iter()
            .map(|kind| (*kind, FULL_INTENSITY))
            .collect(),
        clients: options.clients + readers,
        expect: options.expect,
        steps: faults.in_order(operations),
        until: options.time,
        finale: Some(Finale {
            pick: 0,
            heal_quorum_first: false,
            tries_all: false,
            excluded_faults: Vec::new(),
            is_idle: false,
        }),
        deliveries: None,
    }
}

/// Assumes the network and disks of one machine: short latency, and no time for disk writes.
fn scale(options: &ChaosOptions) -> Scale {
    let micros = |duration: Duration| duration.as_micros() as Micros;
    Scale {
        heartbeat: micros(options.heartbeat),
        election_timeout: micros(options.election_timeout),
        write_timeout: micros(options.write_timeout),
        snapshot_every: options.snapshot_every,
        keys: options.keys,
        ..Scale::default()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::Config;
    use crate::model::faults::Fault;
    use crate::model::plan::{PlanStep, TimedStep};

    pub(in crate::trials::chaos) fn options(
        faults: &[FaultKind],
        targets: &[Target],
    ) -> ChaosOptions {
        ChaosOptions {
            nodes: 5,
            mode: Mode::RAFT,
            safeguards: RaftOptions::default(),
            heartbeat: Duration::from_millis(50),
            election_timeout: Duration::from_millis(300),
            write_timeout: Config::WRITE_TIMEOUT,
            snapshot_every: None,
            faults: faults.to_vec(),
            targets: targets.to_vec(),
            time: 30_000_000,
            clients: 5,
            rate: 200,
            keys: 5,
            expect: Expect::Promised,
        }
    }

    pub(in crate::trials::chaos) fn faults(plan: &Plan) -> Vec<&Fault> {
        let fault = |timed| match timed {
            &TimedStep {
                step: PlanStep::Fault { ref fault, .. },
                ..
            } => Some(fault),
            _ => None,
        };
        plan.steps.iter().filter_map(fault).collect()
    }

    #[test]
    fn same_seed_generates_the_same_plan() {
        let options = options(&FaultKind::ALL, &[Target::Leader, Target::Random]);
        assert_eq!(
            generate(&options, 7, StoreOptions::default()),
            generate(&options, 7, StoreOptions::default())
        );
        assert_ne!(
            generate(&options, 7, StoreOptions::default()).steps,
            generate(&options, 8, StoreOptions::default()).steps
        );
    }

    #[test]
    fn plan_uses_the_write_timeout_and_snapshot_interval_of_the_cluster() {
        let options = ChaosOptions {
            write_timeout: Duration::from_millis(1234),
            snapshot_every: Some(17),
            ..options(&[], &[])
        };
        let scale = generate(&options, 1, StoreOptions::default()).scale;
        assert_eq!(
            (scale.write_timeout, scale.snapshot_every),
            (1_234_000, Some(17))
        );
    }

    #[test]
    fn operations_do_not_depend_on_the_faults() {
        let operations = |faults: &[FaultKind]| {
            let plan = generate(
                &options(faults, &[Target::Random]),
                3,
                StoreOptions::default(),
            );
            let is_operation = |timed: &TimedStep| matches!(timed.step, PlanStep::Invoke { .. });
            plan.steps
                .into_iter()
                .filter(is_operation)
                .collect::<Vec<_>>()
        };
        assert_eq!(operations(&[FaultKind::Crash]), operations(&FaultKind::ALL));
        let count = operations(&[]).len();
        assert!((5_000..7_000).contains(&count), "{count} operations");
    }

    #[test]
    fn every_fault_is_healed_and_start_and_end_are_quiet() {
        let plan = generate(
            &options(&FaultKind::ALL, &[Target::Random]),
            5,
            StoreOptions::default(),
        );
        let mut open = std::collections::BTreeSet::new();
        for timed in &plan.steps {
            match timed.step {
                PlanStep::Fault { number, .. } => {
                    assert!(timed.at >= 3_000_000, "{}", timed.at);
                    open.insert(number);
                }
                PlanStep::Heal(number) => {
                    assert!(timed.at <= 27_000_000, "{}", timed.at);
                    assert!(open.remove(&number));
                }
                _ => {}
            }
        }
        assert!(open.is_empty() && faults(&plan).len() > 8);
    }

    #[test]
    fn faults_are_aimed_at_the_chosen_target() {
        for target in [[Target::Leader], [Target::Minority], [Target::All]] {
            let plan = generate(
                &options(&[FaultKind::Crash], &target),
                1,
                StoreOptions::default(),
            );
            let faults = faults(&plan);
            let is_aimed = |fault: &&Fault| fault.nodes() == Some(&target[..]);
            assert!(
                !faults.is_empty() && faults.iter().all(is_aimed),
                "{target:?}"
            );
        }
    }
}
