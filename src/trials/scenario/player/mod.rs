//! Plays a scenario step by step on a live or simulated cluster, and records the run.
//!
//! [`Player`] holds the state of a run, and each module adds the methods for one job:
//!
//! - `sections` and `schedules` choose the next step, and decide what a failed step means. For a lesson, `stepper`
//!   leaves that to its caller.
//! - `step` plays one step. Its action is in `faults`, `operations`, `http`, `workload`, `triggers`, `elections`,
//!   `always` or `time`. `compare_and_set` prepares that operation, and `triggered_faults` records what triggers did.
//! - `waits` lets time pass, at the intervals of `pace`, and `observe` looks at the nodes. `response` waits for the
//!   result of an operation.
//!
//! A *check* is a scenario that grades a user's program. It must not blame a correct program for an election or for a
//! busy machine, so many rules differ for it.

mod always;
mod bad_answers;
mod compare_and_set;
mod elections;
mod error;
mod failover;
mod faults;
mod http;
mod observe;
pub(super) mod operations;
mod pace;
mod response;
mod retry;
mod schedules;
mod sections;
mod step;
pub(super) mod stepper;
mod time;
mod triggered_faults;
mod triggers;
mod waits;
mod workload;

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};

use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::types::NodeId;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{Expect, Micros};
use crate::stores::StoreClients;
use crate::trials::harness::cluster_driver::{ClusterDriver, Version};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::harness::recorder::{OperationRecorder, SharedRecorder};
use crate::trials::harness::settle::{FinalReader, record_final_state};
use crate::trials::harness::temporary_cluster::BOOT_TIMEOUT;
use crate::trials::scenario::clients::Processes;
use crate::trials::scenario::failure::Failure;
use crate::trials::scenario::player::always::Always;
use crate::trials::scenario::player::error::{FailedStep, StepError};
use crate::trials::scenario::player::faults::StepFault;
use crate::trials::scenario::player::observe::Leadership;
use crate::trials::scenario::player::operations::Reply;
use crate::trials::scenario::player::pace::Pace;
use crate::trials::scenario::player::schedules::ScheduleAttempt;
use crate::trials::scenario::player::time::PlayerTime;
use crate::trials::scenario::player::triggered_faults::TriggeredFault;
use crate::trials::scenario::player::triggers::ArmedTrigger;
use crate::trials::scenario::player::waits::Silence;
use crate::trials::scenario::player::workload::Workload;
use crate::trials::scenario::selectors::Selectors;
use crate::trials::scenario::{Action, Condition, LogFn, PlayedScenario, Scenario, Setup};

struct Player<'l, D> {
    // What stays the same during a run.
    driver: D,
    store_clients: Option<StoreClients>,
    setup: Setup,
    seed: u64,
    log: LogFn<'l>,
    is_check: bool,
    promise: Expect,
    /// A lesson asks its question after a wait, and a takeover at that moment would leave no choice right.
    waits_for_takeover: bool,
    /// How many writes the cluster had lost before the first step. Conditions count from there.
    lost_before: u64,

    // Time.
    pace: Pace,
    time: PlayerTime,
    /// When the action of the current step began, in the time of the nodes.
    action_began: Micros,
    /// When the last fault or operation began, in the time of the driver.
    acted_at: Micros,
    /// The shortest failover that a step has measured.
    measured_failover: Option<Micros>,

    // What earlier steps have begun or seen.
    selectors: Selectors,
    leadership: Leadership,
    active_faults: Vec<StepFault>,
    /// So many of the first recorded faults are known to have ended.
    ended_faults: usize,
    triggers: Vec<ArmedTrigger>,
    triggered_faults: Vec<TriggeredFault>,
    /// The `always` conditions that currently apply.
    always: Vec<Always>,
    /// What has broken while the current step waited for a response.
    watched_error: RefCell<Option<StepError>>,
    /// The version of each acknowledged write of a step, by its key and its value.
    versions: BTreeMap<(String, String), Version>,
    workload: Workload,
    /// `None` outside schedules.
    attempt: Option<ScheduleAttempt>,
    /// How many attempts all schedules have begun.
    attempts: usize,

    // The record of the run.
    recorder: SharedRecorder,
    processes: Processes,
    /// The player's own process in the history. Its number changes after a write with an unknown outcome.
    process: usize,
    /// The answer to the latest operation.
    reply: Option<Reply>,
    /// The recorder has its `run` until the end.
    played: PlayedScenario,
}

/// How the steps of a run ended.
enum Ending {
    Completed,
    Failed(Box<Failure>),
    Interrupted,
}

/// Plays a scenario until `stop`. Then it heals all faults, waits until the cluster settles, and
/// reads every key, unless a check has its verdict without that.
pub(super) async fn play<D: ClusterDriver>(
    scenario: &Scenario,
    driver: D,
    store_clients: Option<StoreClients>,
    seed: u64,
    log: LogFn<'_>,
    stop: &CancellationToken,
) -> (PlayedScenario, D) {
    let mut player = Player::new(scenario, driver, seed, log);
    player.store_clients = store_clients;
    player.record_initial_state().await;

    let ending = player.play_until(scenario, stop).await;
    player.workload.stop_clients().await;
    player.workload.stop_background().await;
    let recorder = player.record_end(scenario, &ending).await;

    let failure = match ending {
        Ending::Failed(failure) => Some(*failure),
        Ending::Completed | Ending::Interrupted => None,
    };
    let played = PlayedScenario {
        run: recorder.run,
        failure,
        clock: player.time.clock.take(),
        ..player.played
    };
    (played, player.driver)
}

impl<'l, D: ClusterDriver> Player<'l, D> {
    fn new(scenario: &Scenario, driver: D, seed: u64, log: LogFn<'l>) -> Player<'l, D> {
        let run = RecordedRun {
            keys: keys(scenario),
            nodes: (1..=scenario.setup.nodes).map(NodeId::nth).collect(),
            ..RecordedRun::default()
        };

        Player {
            driver,
            store_clients: None,
            setup: scenario.setup,
            seed,
            log,
            is_check: scenario.check.is_some(),
            promise: scenario.promise,
            waits_for_takeover: false,
            lost_before: 0,

            pace: Pace::default(),
            time: PlayerTime::default(),
            action_began: 0,
            acted_at: 0,
            measured_failover: None,

            selectors: Selectors::new(seed),
            leadership: Leadership::default(),
            active_faults: Vec::new(),
            ended_faults: 0,
            triggers: Vec::new(),
            triggered_faults: Vec::new(),
            always: Vec::new(),
            watched_error: RefCell::default(),
            versions: BTreeMap::new(),
            workload: Workload::default(),
            attempt: None,
            attempts: 0,

            recorder: SharedRecorder::new(run),
            processes: Processes::default(),
            process: 0,
            reply: None,
            played: PlayedScenario::default(),
        }
    }

    async fn record_initial_state(&mut self) {
        if let Ok(observed) = self.driver.observe().await {
            let run = &mut self.recorder.lock().run;
            // A Compose file chooses its own ids.
            run.nodes = observed.nodes.iter().map(|node| node.id.clone()).collect();
            run.first_leader = observed.leader().map(|node| node.id.clone());
        }
        self.time.known_stops = self.time_state().await.map_or(0, |time| time.stops);
    }

    async fn play_until(&mut self, scenario: &Scenario, stop: &CancellationToken) -> Ending {
        // Interrupting a step is safe, because all of its faults are healed afterwards.
        let played = stop
            .run_until_cancelled(self.play_when_ready(scenario))
            .await;
        let mut ending = match played {
            Some(Ok(())) => Ending::Completed,
            Some(Err(failed)) => Ending::Failed(self.report_failure(scenario, failed)),
            None => Ending::Interrupted,
        };

        // If another program has stopped the time, neither a success nor a failure of the steps counts.
        if let Err(error) = self.end_time().await
            && !matches!(ending, Ending::Interrupted)
            && let Some(last) = scenario.steps.len().checked_sub(1)
        {
            ending = Ending::Failed(self.report_failure(scenario, error.at(last)));
        }
        ending
    }

    /// A live cluster is handed over with a leader. A simulated one has only just started, so it gets that time here.
    async fn play_when_ready(&mut self, scenario: &Scenario) -> Result<(), FailedStep> {
        if self.driver.simulated().is_some() {
            let has_leader = Condition {
                settled: Some(true),
                ..Condition::default()
            };
            let limit = BOOT_TIMEOUT.as_micros() as Micros;

            let ready = self.wait_for(&has_leader, limit, Silence::Blocks).await;
            ready.map_err(|error| error.at(0))?;
        }
        self.play_sections(scenario).await
    }

    async fn record_end(&mut self, scenario: &Scenario, ending: &Ending) -> OperationRecorder {
        let schedule_end = self.driver.now();
        self.adopt_fired_triggers()
            .await
            .map_err(|error| error.mismatch.what)
            .or_log("read the triggers");

        let is_completed = matches!(ending, Ending::Completed);
        let needs_final_reads = !self.is_check || (is_completed && scenario.is_judged());
        let mut recorder = if needs_final_reads {
            self.settle().await
        } else {
            self.recorder.take()
        };

        recorder.run.final_state.is_interrupted = matches!(ending, Ending::Interrupted);
        recorder.run.schedule_end = schedule_end;
        recorder.run.events = self.driver.events().await;
        self.date_triggered_faults(&mut recorder.run);
        recorder
    }

    /// Heals all faults, waits until the cluster has settled, and reads every key.
    async fn settle(&mut self) -> OperationRecorder {
        self.report("all faults are healed; waiting until the cluster settles");
        let healed = self.heal_all().await;
        let mut recorder = self.recorder.take();
        if let Err(error) = healed {
            recorder.run.final_state.not_observed = Some(error.mismatch.what);
            return recorder;
        }

        let reader = self.final_reader();
        record_final_state(&self.driver, &mut recorder, self.setup.mode, reader).await;
        recorder
    }

    fn final_reader(&self) -> FinalReader {
        // The nodes of another store are compared while they settle.
        if self.promise == Expect::Eventual && self.driver.subject().shows_logs() {
            return FinalReader {
                process: FINAL_READER,
                reads_every_node: true,
            };
        }

        // The final reads also use the numbers after that of their process, so it must be the highest one.
        let process = if self.processes.latest() == self.process {
            self.process
        } else {
            self.processes.next()
        };
        FinalReader {
            process,
            reads_every_node: false,
        }
    }

    /// Logs a line with the current time.
    fn report(&self, description: &str) {
        let now = seconds(self.driver.now());
        (self.log)(&format!("{now:7.3} s  {description}"));
    }

    fn live(&self) -> Result<&LiveDriver, StepError> {
        let live = self.driver.live();
        live.ok_or_else(|| "this step needs a live cluster".to_owned().into())
    }
}

fn seconds(time: Micros) -> f64 {
    time as f64 / 1e6
}

/// Returns the keys of all operations, in the order of their first use.
fn keys(scenario: &Scenario) -> Vec<String> {
    let mut seen = HashSet::new();
    let mut keys = Vec::new();

    for step in &scenario.steps {
        if let Action::Operation(operation) = &step.action
            && seen.insert(operation.key.as_str())
        {
            keys.push(operation.key.as_str().to_owned());
        }
    }
    keys
}
