//! Judges a scenario: whether its steps went as written and the run ended with the expected
//! verdict.

use crate::chaos::losses::{Losses, find_losses};
use crate::chaos::measures::{Measures, measure};
use crate::chaos::verdict::{Verdict, judge_observations};
use crate::scenario::format::ExpectedVerdict;
use crate::scenario::{PlayedScenario, Scenario, StepFailure};
use crate::sim::Plan;

#[derive(Debug)]
pub struct ScenarioOutcome {
    pub verdict: Verdict,
    pub losses: Losses,
    pub measures: Measures,
    /// The step whose expectation was not met, if any.
    pub failed: Option<StepFailure>,
    /// Why the run cannot be judged, if so.
    pub undecided: Option<String>,
}

impl ScenarioOutcome {
    /// Returns `None` if the run cannot be judged.
    pub fn is_as_expected(&self) -> Option<bool> {
        match (&self.failed, &self.undecided) {
            (Some(_), _) => Some(false),
            (None, None) => Some(true),
            (None, Some(_)) => None,
        }
    }
}

pub fn judge(scenario: &Scenario, plan: &Plan, played: &PlayedScenario) -> ScenarioOutcome {
    let run = &played.run;
    let (losses, measures) = (find_losses(run), measure(run));
    let verdict = judge_observations(plan, run, &losses);
    let failed = played.failed.clone().or_else(|| {
        let what = match &run.final_state.not_converged {
            Some(why) => Some(format!("after all faults were healed: {why}")),
            None if run.final_state.is_interrupted => early_mismatch(scenario.verdict, &verdict),
            None => mismatch(scenario.verdict, &verdict, &losses),
        };
        what.map(|what| StepFailure { line: 0, what })
    });
    let undecided = undecided(scenario.verdict, played, &verdict);
    ScenarioOutcome {
        undecided,
        verdict,
        losses,
        measures,
        failed,
    }
}

/// An interrupted run may have missed the expected violation.
fn undecided(
    expected: ExpectedVerdict,
    played: &PlayedScenario,
    verdict: &Verdict,
) -> Option<String> {
    match (expected, verdict) {
        _ if played.run.final_state.is_interrupted => {
            Some("it was ended before its time".to_owned())
        }
        (ExpectedVerdict::Kept | ExpectedVerdict::Broken, Verdict::Unknown(why)) => {
            Some(why.clone())
        }
        _ => None,
    }
}

/// Returns how the interrupted part of a run already contradicts the expected verdict.
fn early_mismatch(expected: ExpectedVerdict, verdict: &Verdict) -> Option<String> {
    match (expected, verdict) {
        (ExpectedVerdict::Kept, Verdict::Broken(_)) => {
            mismatch(expected, verdict, &Losses::default())
        }
        _ => None,
    }
}

/// Returns how the verdict differs from the expected one.
fn mismatch(expected: ExpectedVerdict, verdict: &Verdict, losses: &Losses) -> Option<String> {
    match (expected, verdict) {
        (ExpectedVerdict::Lost, _) => losses
            .lost
            .is_empty()
            .then(|| "expected acknowledged writes to be lost, but all are there".to_owned()),
        (ExpectedVerdict::Kept, Verdict::Kept)
        | (ExpectedVerdict::Broken, Verdict::Broken(_))
        | (_, Verdict::Unknown(_)) => None,
        (ExpectedVerdict::Kept, Verdict::Broken(broken)) => Some(format!(
            "expected the promise to be kept, but {}: {}",
            broken.invariant, broken.description
        )),
        (ExpectedVerdict::Broken, Verdict::Kept) => {
            Some("expected the promise to be broken, but it was kept".to_owned())
        }
    }
}
