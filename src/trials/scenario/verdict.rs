//! Judges a scenario: whether its steps went as written and the run ended with the expected
//! verdict.
//!
//! A failure must not blame a correct store. So a failure that may come from the test is taken back, and the run is
//! *undecided*. `cluster run` builds a [`ScenarioOutcome`] in these stages, of which hunts and checks use only some:
//!
//! 1. [`judge`] takes the step that failed, or else compares the end of the run with what the file expects.
//!    `judge_on_store` does the same, and takes back a failure that rests on what an external store does not show.
//! 2. `excuse` takes back the failure of a step that could not observe the nodes, and handles missed schedules.
//! 3. `weigh_openings` asks whether the failure may come from what the proxy does differently than a real network. If
//!    so, `withdraw_failure` takes it back.
//! 4. `doubt_duplicates` adds a caveat to the text, and decides nothing.
//!
//! `failed` takes precedence over `undecided`. A run passes only if it has neither.

use std::collections::BTreeSet;

use crate::base::event::event_text::Lang;
use crate::check::history::{Call, Completion};
use crate::model::faults::Hold;
use crate::model::plan::{Expect, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::duplicates;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::measures::{Measures, measure};
use crate::trials::chaos::not_checked::{Check, NotChecked};
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::verdict::{BrokenPromise, Judge, Verdict};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::check::Level;
use crate::trials::scenario::failure::Failure;
use crate::trials::scenario::findings::{Findings, describe_missed};
use crate::trials::scenario::format::{ConditionTable, ExpectedVerdict};
use crate::trials::scenario::full_script::Script;
use crate::trials::scenario::script::{Step, StepAction};
use crate::trials::scenario::{PlayedScenario, Scenario, StepFailure};

/// The line of a failure that belongs to no step.
pub(super) const END_OF_RUN: usize = 0;
const ONLY_SOME_LOSSES: &str = "cluster sees only some losses while an external store runs";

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

    /// Takes back a failure that may come from a step that could not see the nodes, or from a schedule that did not
    /// come about. The history still counts.
    pub(crate) fn excuse(&mut self, findings: &Findings, scenario: &Scenario) {
        if let Some(why) = self.find_excuse(findings) {
            self.failed = unexpected_violation(scenario.verdict, &self.verdict).map(failure_at_end);
            self.undecided = Some(why);
        }
    }

    fn find_excuse(&self, findings: &Findings) -> Option<String> {
        if let Some(Failure { line, mismatch, .. }) = &findings.failure {
            let is_excused = mismatch.is_unobserved && self.failed.is_some();
            return is_excused.then(|| format!("line {line}: {}", mismatch.what));
        }

        // A violation counts, whether the schedules came about or not.
        if matches!(self.verdict, Verdict::Broken(_)) {
            return None;
        }
        findings.missed().map(|why| describe_missed(why, Lang::En))
    }

    /// Returns whether the failure may come from connections that opened during a cut, which a real network would not
    /// allow (see `trials/chaos/openings.rs`). There are three cases:
    ///
    /// - Nothing has failed, or no such connection can explain the failure: returns `false`.
    /// - The run has a violation that the script forbids, and that they cannot explain: makes that violation the
    ///   verdict, and returns `false`.
    /// - Otherwise: returns `true`, and changes nothing. The caller decides whether to withdraw the failure.
    pub(crate) fn weigh_openings(
        &mut self,
        script: &Script,
        judge: &Judge,
        run: &RecordedRun,
        findings: &Findings,
    ) -> bool {
        let is_final = findings
            .failure
            .as_ref()
            .is_some_and(|failure| failure.is_final);
        if self.failed.is_none() || is_final || !judge.has_doubtful_openings(run) {
            return false;
        }

        // A violation upholds the failure only if it would fail the script by itself.
        let forbids_violations = script.is_judged() && script.verdict == ExpectedVerdict::Kept;
        if forbids_violations && let Some(sure) = judge.sure_violation(run, &self.verdict) {
            self.replace_violation(sure);
            return false;
        }
        true
    }

    /// Makes `sure` the verdict of a scenario that expects `Kept`. A failed step keeps its own text.
    fn replace_violation(&mut self, sure: BrokenPromise) {
        if let Some(failed) = &mut self.failed
            && failed.line == END_OF_RUN
        {
            failed.what = describe_unexpected(&sure);
        }

        self.verdict = Verdict::Broken(sure);
    }

    /// Takes back a failure that [`weigh_openings`](Self::weigh_openings) doubts.
    pub(crate) fn withdraw_failure(&mut self, store: &StoreInfo) {
        let seen = match self.failed.take() {
            Some(StepFailure {
                line: END_OF_RUN,
                what,
            }) => what,
            Some(StepFailure { line, what }) => format!("line {line}: {what}"),
            None => return,
        };
        self.undecided = Some(format!("{seen}; but {}", describe_doubt(store, Lang::En)));

        if let Verdict::Broken(broken) = &self.verdict {
            let why = format!("in doubt: {}: {}", broken.invariant, broken.description);
            self.verdict = Verdict::Unknown(why);
        }
    }

    /// Adds to a failure that a repeated request may be its cause, if `script` allows that.
    pub(crate) fn doubt_duplicates(&mut self, script: &Script, store: &StoreInfo) {
        if !store.duplicates_are_requests() || !script.may_repeat_forwarded() {
            return;
        }

        let text = match (&mut self.failed, &mut self.verdict) {
            (Some(failed), _) => &mut failed.what,
            (None, Verdict::Broken(broken)) => &mut broken.description,
            (None, _) => return,
        };
        let doubt = duplicates::doubt(Lang::En);
        *text +=
            &format!("; {doubt}; in a step with duplicate, spare-leader = true rules that out");
    }
}

impl Script {
    /// Returns whether the history counts. Otherwise the run needs no final reads.
    pub(super) fn is_judged(&self) -> bool {
        let Some(check) = &self.check else {
            return true;
        };
        if check.level == Level::Raft {
            return true;
        }

        // Below the level `raft`, a program promises nothing about its history, so only the file's own expectation
        // counts.
        self.scenario.promise != Expect::Promised || self.scenario.verdict != ExpectedVerdict::Kept
    }

    /// Whether a step may make the proxy repeat a write that a follower forwards.
    pub(super) fn may_repeat_forwarded(&self) -> bool {
        self.steps_with_extras().any(|(step, extras)| {
            let duplicates = matches!(&step.action, StepAction::Fault(fault) if fault.duplicates());
            // A check holds copies of the leader's requests, to test late replication.
            let copies = extras.of_links().hold == Some(Hold::Copies) && self.check.is_none();
            (duplicates && !extras.spare_leader) || copies
        })
    }
}

pub fn judge(scenario: &Scenario, plan: &Plan, played: &PlayedScenario) -> ScenarioOutcome {
    first_outcome(scenario, &Judge::new(plan, None), played)
}

pub(crate) fn judge_for<'a>(plan: &'a Plan, store: &'a StoreInfo) -> Judge<'a> {
    Judge {
        // The author chose each read, so the author's own promise covers them all.
        consistency: (plan.expect != Expect::Promised).then_some(Consistency::Local),
        ..Judge::new(plan, Some(store))
    }
}

/// Judges a run on an engine, and lists what the run cannot show. `store` must be fetched after the run.
pub(crate) fn judge_on_store(
    scenario: &Scenario,
    plan: &Plan,
    played: &PlayedScenario,
    store: &StoreInfo,
) -> (ScenarioOutcome, Vec<NotChecked>) {
    let judge = judge_for(plan, store);
    let mut outcome = first_outcome(scenario, &judge, played);
    let mut not_checked = judge.not_checked(&played.run);

    // A host that sees the disks of its nodes counts every loss.
    if store.subject().is_in_process() {
        return (outcome, not_checked);
    }
    not_checked.extend(overwritten(&played.run));

    // If a connection or a process has bypassed the faults, the run was not the one that the file describes. It is then
    // undecided, whether it has failed or not.
    let unproven = judge
        .bypass()
        .or_else(|| why_failure_is_unproven(scenario, &outcome, &not_checked));
    if unproven.is_some() {
        outcome.failed = None;
        outcome.undecided = unproven;
    }

    doubt_exact_losses(scenario, &mut outcome, &mut not_checked);
    (outcome, not_checked)
}

/// Keeps a run from passing if a step has `lost`. On an external store, the count of lost writes is only a lower bound.
fn doubt_exact_losses(
    scenario: &Scenario,
    outcome: &mut ScenarioOutcome,
    not_checked: &mut Vec<NotChecked>,
) {
    for step in scenario.steps.iter().filter(|step| counts_losses(step)) {
        let line = step.line;
        outcome
            .undecided
            .get_or_insert_with(|| format!("`lost` of the step in line {line} is not checked"));
        not_checked.push(NotChecked {
            what: Check::LostWrites,
            why: format!(
                "the step in line {line} needs their exact number, but {ONLY_SOME_LOSSES}"
            ),
        });
    }
}

/// Whether a step expects an exact number of lost writes.
fn counts_losses(step: &Step) -> bool {
    step.conditions().any(|condition| condition.lost.is_some())
}

/// Whether a step expects at least one lost write.
fn awaits_losses(step: &Step) -> bool {
    step.conditions()
        .flat_map(|condition| [condition.lost, condition.min_lost])
        .flatten()
        .any(|count| count > 0)
}

/// Whether a pass of `played` would say that writes reach other nodes. Nodes that only share a folder would pass, too,
/// so the caller must then check that the traffic between the nodes can have carried the writes.
pub(crate) fn shows_replication(script: &Script, played: &PlayedScenario) -> bool {
    if played.failed.is_some() {
        return false;
    }

    let mut conditions = script.steps.iter().flat_map(Step::conditions);
    conditions.any(expects_write_at_node) || relies_on_replicated_write(script, &played.run)
}

/// Whether a condition looks for a value or a log entry at nodes that it names.
fn expects_write_at_node(condition: &ConditionTable) -> bool {
    let expects_write = condition.expected_value().is_some() || condition.log().is_some();
    expects_write && condition.node.is_some()
}

/// Whether a write was acknowledged, and the run may have looked for it at another node.
fn relies_on_replicated_write(script: &Script, run: &RecordedRun) -> bool {
    let has_write = run
        .operations
        .iter()
        .any(|operation| operation.is_acknowledged());

    let has_final_reads = script.is_judged();
    let may_have_changed_leader = !run.faults.is_empty();
    let mut conditions = script.steps.iter().flat_map(Step::conditions);
    let compares_replicas = conditions.any(|condition| condition.equal);
    let has_read_at_one_node = run
        .scheduled()
        .any(|operation| !operation.is_write() && operation.asked_one_node);

    has_write
        && (has_final_reads || may_have_changed_leader || compares_replicas || has_read_at_one_node)
}

/// Returns why the failure of a run may come from what an engine does not show.
fn why_failure_is_unproven(
    scenario: &Scenario,
    outcome: &ScenarioOutcome,
    not_checked: &[NotChecked],
) -> Option<String> {
    let StepFailure { line, what } = outcome.failed.as_ref()?;

    // A step may have waited for a loss that has happened, but was not seen. No step has the line `END_OF_RUN`.
    if let Some(step) = scenario.steps.iter().find(|step| step.line == *line) {
        return awaits_losses(step).then(|| format!("line {line}: {what}; {ONLY_SOME_LOSSES}"));
    }

    // All steps went as written, so the failure is that of `final_mismatch`. It does not count beside an unknown
    // verdict: for example, the nodes did not converge, but the store does not promise that they do.
    if let Verdict::Unknown(why) = &outcome.verdict {
        return Some(why.clone());
    }

    let expects_losses = scenario.verdict == ExpectedVerdict::Lost
        || (scenario.verdict == ExpectedVerdict::Broken && scenario.promise == Expect::NoLostAcks);
    let may_hide_losses = not_checked.iter().any(|gap| gap.what == Check::LostWrites);
    if expects_losses && may_hide_losses {
        return Some("no lost write was found, but not all writes were checked".to_owned());
    }
    None
}

/// Names a key on which a later write can hide a loss from the final read.
fn overwritten(run: &RecordedRun) -> Option<NotChecked> {
    let mut acknowledged = run.operations.iter().filter(|operation| {
        operation.call != Call::Read
            && !operation.is_rejected
            && operation.end == Completion::Ok(None)
    });
    let mut written = BTreeSet::new();
    let second_write = acknowledged.find(|write| !written.insert(write.key))?;

    let key = &run.keys[second_write.key];
    let why = format!(
        "the final read of {key} shows only its last write; to check all, write each key once"
    );
    Some(NotChecked {
        what: Check::LostWrites,
        why,
    })
}

/// Returns the outcome before any failure is taken back.
fn first_outcome(scenario: &Scenario, judge: &Judge, played: &PlayedScenario) -> ScenarioOutcome {
    let run = &played.run;
    let losses = judge.losses(run);
    let verdict = judge.observations(run, &losses);

    let failed = match &played.failed {
        Some(step) => Some(step.clone()),
        None => final_mismatch(scenario.verdict, run, &verdict, &losses).map(failure_at_end),
    };
    ScenarioOutcome {
        undecided: why_undecided(scenario.verdict, run, &verdict, &losses),
        measures: measure(run),
        verdict,
        losses,
        failed,
    }
}

fn failure_at_end(what: String) -> StepFailure {
    StepFailure {
        line: END_OF_RUN,
        what,
    }
}

/// Returns what is wrong with the end of a run in which no step has failed.
fn final_mismatch(
    expected: ExpectedVerdict,
    run: &RecordedRun,
    verdict: &Verdict,
    losses: &Losses,
) -> Option<String> {
    // This fails whatever verdict is expected. On an engine, `why_failure_is_unproven` may take it back.
    let end = &run.final_state;
    if let Some(why) = &end.not_converged {
        return Some(format!("after all faults were healed: {why}"));
    }

    // Without all steps and the final reads, an expected violation may have gone unseen.
    if end.is_interrupted || end.not_observed.is_some() {
        return unexpected_violation(expected, verdict);
    }
    verdict_mismatch(expected, verdict, losses)
}

/// Returns why the run cannot show whether its verdict is the expected one.
fn why_undecided(
    expected: ExpectedVerdict,
    run: &RecordedRun,
    verdict: &Verdict,
    losses: &Losses,
) -> Option<String> {
    if run.final_state.is_interrupted {
        return Some("it was ended before its time".to_owned());
    }

    // Only `Lost` needs a look at `not_observed`: the judge never calls a run `Kept` whose end it did not see.
    match (expected, verdict) {
        (ExpectedVerdict::Lost, _) if losses.lost.is_empty() => {
            run.final_state.not_observed.clone()
        }
        (ExpectedVerdict::Kept | ExpectedVerdict::Broken, Verdict::Unknown(why)) => {
            Some(why.clone())
        }
        _ => None,
    }
}

/// Describes a violation in a run that expects none. This counts even in an incomplete run, because the missing part
/// could not have undone it.
fn unexpected_violation(expected: ExpectedVerdict, verdict: &Verdict) -> Option<String> {
    match (expected, verdict) {
        (ExpectedVerdict::Kept, Verdict::Broken(broken)) => Some(describe_unexpected(broken)),
        _ => None,
    }
}

fn describe_unexpected(broken: &BrokenPromise) -> String {
    format!(
        "expected the promise to be kept, but {}: {}",
        broken.invariant, broken.description
    )
}

/// Returns how the verdict differs from the expected one. An unknown verdict is left to [`why_undecided`].
///
/// `Lost` looks only at the losses, so it accepts other violations beside them. `Broken` accepts any violation.
fn verdict_mismatch(
    expected: ExpectedVerdict,
    verdict: &Verdict,
    losses: &Losses,
) -> Option<String> {
    match (expected, verdict) {
        (ExpectedVerdict::Lost, _) => losses
            .lost
            .is_empty()
            .then(|| "expected acknowledged writes to be lost, but all are there".to_owned()),
        (ExpectedVerdict::Kept, Verdict::Kept)
        | (ExpectedVerdict::Broken, Verdict::Broken(_))
        | (_, Verdict::Unknown(_)) => None,
        (ExpectedVerdict::Kept, Verdict::Broken(broken)) => Some(describe_unexpected(broken)),
        (ExpectedVerdict::Broken, Verdict::Kept) => {
            Some("expected the promise to be broken, but it was kept".to_owned())
        }
    }
}
