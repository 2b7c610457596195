//! Checks the predictions of faults (`model/faults/prediction`) against the simulator.
//!
//! Each setting runs with several seeds. A "will" must hold in every seed, and a "can" in at least one. Away from
//! thresholds, an outage or a loss that every seed shows must be printed.

mod observer;
mod settings;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::rng::mix;
use crate::model::faults::prediction::{Baseline, Certainty, Effect};
use crate::model::faults::{Fault, fault_text};
use observer::observe;
use settings::Margin;

const SEEDS: u64 = 6;

/// Further seeds run only to find an effect that is rare, or a run without it.
const MAX_SEEDS: u64 = 60;

/// A prediction must not leave these out.
const SERIOUS: [Effect; 3] = [
    Effect::LostWrites,
    Effect::WritesStop,
    Effect::WritesStopUntilFailover,
];

/// All settings together have at least so many claims. With fewer, the predictions have become silent.
const MIN_CLAIMS: u64 = 40_000;

#[test]
fn sample_of_predictions_holds() {
    check_one_in(4_000);
}

#[test]
#[ignore = "it simulates about ninety settings"]
fn sample_of_predictions_holds_at_length() {
    check_one_in(1_000);
}

#[test]
#[ignore = "takes long; `scripts/bench predictions` runs it"]
fn all_predictions_hold() {
    check_one_in(1);
}

/// Checks a fixed sample of the settings: about one in `share`.
fn check_one_in(share: u64) {
    let mut number = 0;
    let mut checked_claims = 0;
    let mut mistakes = Vec::new();

    for baseline in settings::baselines() {
        for (fault, margin) in settings::faults(&baseline) {
            number += 1;
            if !mix(number).is_multiple_of(share) {
                continue;
            }

            // Every tenth fault also runs for a short time only. A kill has no duration.
            let short = (number % 10 == 0 && fault.lasts()).then(|| short_duration(&baseline));
            for duration in BTreeSet::from([None, short]) {
                let prediction = baseline.predict(&fault, duration);
                let claims: Vec<_> = prediction.printed().collect();
                checked_claims += claims.len();

                for mistake in find_mistakes(&baseline, &fault, duration, margin, &claims) {
                    let setting = describe(&baseline, &fault);
                    mistakes.push(format!("{mistake}: {setting}, for {duration:?}"));
                }
            }
        }
    }

    println!("{checked_claims} claims in one of {share} of {number} settings");
    assert!(
        checked_claims as u64 * share >= MIN_CLAIMS,
        "only {checked_claims} claims"
    );
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

fn short_duration(baseline: &Baseline) -> Duration {
    6 * baseline.election_timeout
}

/// Returns the `claims` that the simulator contradicts, and the serious effects that they leave out.
fn find_mistakes(
    baseline: &Baseline,
    fault: &Fault,
    duration: Option<Duration>,
    margin: Margin,
    claims: &[(Effect, Certainty)],
) -> Vec<String> {
    // Each seed runs once, when it is first needed. The seeds are always asked in order, from 0.
    let mut runs: Vec<BTreeSet<Effect>> = Vec::new();
    let mut shows = |effect: Effect, seed: u64| {
        if runs.len() as u64 == seed {
            runs.push(observe(baseline, fault, duration, seed));
        }
        runs[seed as usize].contains(&effect)
    };

    let mut mistakes = Vec::new();
    for (effect, certainty) in claims {
        let holds = match certainty {
            Certainty::Will => (0..SEEDS).all(|seed| shows(*effect, seed)),
            Certainty::Can => {
                // Some effects show only if the fault ends before the timeout of the client.
                let short = Some(short_duration(baseline));
                (0..MAX_SEEDS).any(|seed| {
                    shows(*effect, seed) || observe(baseline, fault, short, seed).contains(effect)
                })
            }
        };
        if !holds {
            mistakes.push(format!("false {certainty:?} {effect:?}"));
        }
    }

    if margin == Margin::Narrow || duration.is_some() {
        return mistakes;
    }

    for effect in SERIOUS {
        let is_printed = claims.iter().any(|(printed, _)| *printed == effect);
        if !is_printed && (0..MAX_SEEDS).all(|seed| shows(effect, seed)) {
            mistakes.push(format!("missing {effect:?}"));
        }
    }

    mistakes
}

fn describe(baseline: &Baseline, fault: &Fault) -> String {
    let size = baseline.nodes.len();
    format!(
        "{}, {size} nodes, leader {}, timeout {:?}; {}",
        baseline.mode,
        baseline.leader,
        baseline.election_timeout,
        fault_text::describe(fault, size)
    )
}
