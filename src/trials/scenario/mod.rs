//! Parses and validates scenario files, plays them on a live or simulated cluster, and judges the result.
//! `src/manual/scenarios.md` describes the files for users.
//!
//! 1. Serde reads a file into a [`Scenario`] and its steps (`file`, `step`). `format` has the values of their keys.
//! 2. `engine` fits the scenario to a store, and `validate` checks its steps.
//! 3. `player` plays the steps, and records the run. It evaluates `conditions` on the nodes that `selectors` resolves,
//!    and a step that does not go as written becomes a `failure`.
//! 4. [`verdict`] fills the record of the run, with the `expectations` of the file. `check` adds the rules for grading
//!    a user's program.

mod action;
pub(crate) mod check;
mod claims;
mod clients;
#[cfg(test)]
mod condition_tests;
mod conditions;
pub(crate) mod engine;
mod expectations;
pub(crate) mod failure;
mod file;
pub(crate) mod format;
mod http;
mod json_values;
mod leaders;
mod log_condition;
mod memory;
mod narration;
mod parse_error;
pub(crate) mod played;
mod player;
pub(crate) mod question;
mod selectors;
mod setup;
mod state_conditions;
mod step;
pub(crate) mod time;
mod truth;
mod validate;
pub(crate) mod verdict;
mod violation;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use action::{Action, Call, ExpectedOperation};
pub(crate) use file::ExpectedVerdict;
pub use file::Scenario;
pub(crate) use format::Condition;
pub(crate) use narration::Narration;
pub(crate) use parse_error::ParseError;
pub(crate) use played::{PlayedScenario, StepFailure, StepReport};
pub(crate) use player::operations::Reply;
pub(crate) use player::stepper::{PlayedStep, Stepper};
pub(crate) use setup::Setup;
pub(crate) use step::Step;

use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::client::control::ControlClient;
use crate::model::plan::{Expect, Micros, Plan, Scale};
use crate::model::wire::time::TimePace;
use crate::stores::StoreClients;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::simulated::SimulatedDriver;

/// The delay of a simulated message is that of a local network.
const SIMULATED_LATENCY: Micros = 200;
const SIMULATED_JITTER: Micros = 300;

/// Receives one line for each thing that happens.
pub(crate) type LogFn<'a> = &'a dyn Fn(&str);

/// Connects to a cluster that was started with this `setup`.
pub(crate) async fn connect(control: ControlClient, setup: &Setup) -> Result<LiveDriver, String> {
    let driver = LiveDriver::connect(control, "cluster run", setup.response_timeout()).await;
    driver.map_err(|error| error.to_string())
}

/// Plays a scenario on a cluster that serves only this run. After `stop` the run skips the remaining steps, heals all
/// faults, and records its end.
///
/// The store `clients` of the cluster show which answers are wrong, so that no step waits in vain.
pub(crate) async fn play_live(
    scenario: &Scenario,
    control: ControlClient,
    clients: Option<StoreClients>,
    seed: u64,
    log: LogFn<'_>,
    stop: &CancellationToken,
) -> Result<PlayedScenario, String> {
    let time = control.time().await;
    if time.is_ok_and(|time| time.pace != TimePace::Running) {
        return Err("the time does not run; first type: cluster time run".to_owned());
    }

    let mut driver = connect(control, &scenario.setup).await?;
    if scenario.check.is_some() {
        driver = driver.with_linearizable_reads_only();
    }

    let (mut played, driver) = player::play(scenario, driver, clients, seed, log, stop).await;
    played.run.started_at = driver.observer.clock.started_at();
    Ok(played)
}

/// Plays a scenario in virtual time. The same seed gives the same run.
pub fn play_simulated(scenario: &Scenario, seed: u64, log: LogFn<'_>) -> PlayedScenario {
    let driver = SimulatedDriver::new(&simulation_of(scenario, seed));
    play_on_simulator(scenario, driver, seed, log)
}

/// Plays the same run as [`play_simulated`], and makes its recording for a page.
pub(crate) fn record_simulated(scenario: &Scenario, seed: u64, log: LogFn<'_>) -> PlayedScenario {
    let setup = &scenario.setup;
    let words = Lang::En.recorded_words(setup.mode, setup.safeguards);
    let driver = SimulatedDriver::recorded(&simulation_of(scenario, seed), words);

    play_on_simulator(scenario, driver, seed, log)
}

fn play_on_simulator(
    scenario: &Scenario,
    driver: SimulatedDriver,
    seed: u64,
    log: LogFn<'_>,
) -> PlayedScenario {
    let setup = &scenario.setup;

    // The invariants of the nodes assume that enough disks survive and that no rule is missing. Their first violation
    // ends the simulation.
    let breaks_assumptions = scenario.wipes_disks() || !setup.safeguards.missing_rules.is_empty();
    let ignores_invariants = scenario.verdict != ExpectedVerdict::Kept && breaks_assumptions;
    if ignores_invariants {
        driver.ignore_invariants();
    }

    let never = CancellationToken::new();
    let played = player::play(scenario, driver, None, seed, log, &never).now_or_never();
    let (played, driver) = played.expect("a future in virtual time is ready at once");

    PlayedScenario {
        ignores_invariants,
        recording: driver.recording(),
        ..played
    }
}

/// The promise is judged after the run, as on a live cluster. The simulator would stop at its violation.
fn simulation_of(scenario: &Scenario, seed: u64) -> Arc<Plan> {
    Arc::new(plan_of(&scenario.setup, Expect::Promised, seed))
}

/// Returns a plan without steps that describes the scenario's cluster, for the simulator and the
/// verdict.
pub(crate) fn plan(scenario: &Scenario, seed: u64) -> Arc<Plan> {
    Arc::new(plan_of(&scenario.setup, scenario.promise, seed))
}

/// Returns a plan without steps for a cluster.
pub(crate) fn plan_of(setup: &Setup, expect: Expect, seed: u64) -> Plan {
    let micros = |time: Duration| time.as_micros() as u64;
    Plan {
        seed,
        nodes: setup.nodes,
        mode: setup.mode,
        raft_options: setup.safeguards,
        scale: Scale {
            heartbeat: micros(setup.heartbeat),
            election_timeout: micros(setup.election_timeout),
            write_timeout: micros(setup.write_timeout),
            latency: SIMULATED_LATENCY,
            jitter: SIMULATED_JITTER,
            ..Scale::default()
        },
        kinds: Vec::new(),
        clients: 0,
        expect,
        steps: Vec::new(),
        until: 0,
        finale: None,
        deliveries: None,
    }
}
