//! Judges a scenario: fills the `Record` of its run.
//!
//! A failure must not blame a correct store, so one that may come from the test is taken back. `cluster run` takes
//! these stages, of which hunts and checks use only some:
//!
//! 1. `ScenarioJudge::assess` records the steps, the schedules, the promise, and the expected verdict.
//! 2. `weigh_openings` asks whether the failure may come from what the proxy does differently than a real network. If
//!    so, `withdraw_failure` takes it back.
//! 3. `doubt_duplicates` adds a caveat to the text, and decides nothing.
//! 4. `doubt_missing_rules` takes back what was held of a Raft that lacks a rule.

use crate::base::event::event_text::Lang;
use crate::model::faults::Hold;
use crate::model::plan::{Expect, Micros, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::duplicates;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::measures::{Measures, measure};
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Claim, Record, describe_violation};
use crate::trials::scenario::check::Level;
use crate::trials::scenario::{
    Action, Condition, ExpectedVerdict, PlayedScenario, Scenario, Step, StepFailure,
};

/// The line of a failure that belongs to no step.
pub(super) const END_OF_RUN: usize = 0;

/// A judged run.
pub(crate) struct ScenarioOutcome {
    pub(crate) record: Record,
    pub(crate) losses: Losses,
    pub(crate) measures: Measures,
}

impl ScenarioOutcome {
    /// Returns the expectation that was not met, if any.
    pub(crate) fn failed(&self) -> Option<StepFailure> {
        describe_failure(&self.record)
    }
}

fn describe_failure(record: &Record) -> Option<StepFailure> {
    let (entry, witness) = record.failure()?;
    let line = match entry.claim {
        Claim::Step(line) => line,
        _ => END_OF_RUN,
    };

    let what = describe_violation(entry.claim, witness);
    Some(StepFailure { line, what })
}

/// Returns the judge of a scenario's promise. `None` is the built-in store.
pub(super) fn judge_for<'a>(plan: &'a Plan, store: &'a StoreUnderTest) -> Judge<'a> {
    Judge {
        // The author chose each read, so the author's own promise covers them all.
        consistency: (plan.expect != Expect::Promised).then_some(Consistency::Local),
        ..Judge::new(plan, store)
    }
}

/// Judges one run of a scenario.
pub(crate) struct ScenarioJudge<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) judge: Judge<'a>,
    pub(super) played: &'a PlayedScenario,
}

impl<'a> ScenarioJudge<'a> {
    /// `store` must be fetched after the run. `None` is the built-in store.
    pub(crate) fn new(
        scenario: &'a Scenario,
        plan: &'a Plan,
        store: &'a StoreUnderTest,
        played: &'a PlayedScenario,
    ) -> ScenarioJudge<'a> {
        let judge = Judge {
            scenario: Some(&played.clock),
            ..judge_for(plan, store)
        };

        ScenarioJudge {
            scenario,
            judge,
            played,
        }
    }

    pub(crate) fn assess(&self) -> ScenarioOutcome {
        let run = &self.played.run;
        let losses = self.judge.losses(run);
        let mut promise = self.judge.assess(run, &losses);

        let mut record = self.assess_course(&promise);
        self.assess_expected_verdict(&record, &losses, &mut promise);
        record.append(promise);

        // If a connection or a process has bypassed the faults, the run was not the one that the file describes.
        if let Some(why) = self.judge.bypass() {
            record.doubt(Claim::Reach, why);
        }

        ScenarioOutcome {
            record,
            losses,
            measures: measure(run),
        }
    }

    /// Returns whether the failure may come from connections that opened during a cut, which a real network would not
    /// allow (see `trials/chaos/openings.rs`). There are three cases:
    ///
    /// - Nothing has failed, or no such connection can explain the failure: returns `false`.
    /// - The run has a violation that the scenario forbids, and that they cannot explain: makes that violation the
    ///   verdict, and returns `false`.
    /// - Otherwise: returns `true`, and changes nothing. The caller decides whether to withdraw the failure.
    pub(crate) fn weigh_openings(&self, record: &mut Record) -> bool {
        let run = &self.played.run;
        let failed_step = self.played.failure.as_ref();

        // A check also fails at a step that could not observe the nodes.
        let fails_check = self.scenario.check.is_some() && failed_step.is_some();
        let has_failed = record.failure().is_some() || fails_check;
        let is_final = failed_step.is_some_and(|failure| failure.is_final);
        if !has_failed || is_final || !self.judge.has_doubtful_openings(run) {
            return false;
        }

        // A violation upholds the failure only if it would fail the scenario by itself.
        let forbids_violations =
            self.scenario.is_judged() && self.scenario.verdict == ExpectedVerdict::Kept;
        if forbids_violations && let Some((claim, sure)) = self.judge.sure_violation(run, record) {
            record.uphold(claim, sure);
            return false;
        }
        true
    }

    /// Takes back a failure that [`weigh_openings`](Self::weigh_openings) doubts.
    pub(crate) fn withdraw_failure(&self, record: &mut Record) {
        let (StoreUnderTest::Other(store), Some(failed)) =
            (self.judge.store, describe_failure(record))
        else {
            return;
        };

        let seen = match failed.line {
            END_OF_RUN => failed.what,
            line => format!("line {line}: {}", failed.what),
        };
        let doubt = describe_doubt(store, Lang::En);
        record.doubt(Claim::Connecting, format!("{seen}; but {doubt}"));
    }

    /// The promise of a Raft that lacks a rule is never held. A file that demands no promise passes by its steps.
    pub(crate) fn doubt_missing_rules(&self, record: &mut Record) {
        record.doubt_without(self.scenario.setup.safeguards.missing_rules);

        if !self.judge.is_named() || self.scenario.verdict != ExpectedVerdict::Kept {
            record.waive(|entry| entry.claim == Claim::MissingRules);
        }
    }

    /// Adds to a failure that a repeated request may be its cause, if the scenario allows that.
    pub(crate) fn doubt_duplicates(&self, record: &mut Record) {
        let repeats_requests = self.judge.store.duplicates_are_requests();

        if repeats_requests && self.scenario.may_repeat_forwarded() {
            let doubt = duplicates::doubt(Lang::En);
            record.annotate_violation(&format!(
                "{doubt}; in a step with duplicate, spare-leader = true rules that out"
            ));
        }
    }
}

impl Scenario {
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
        self.promise != Expect::Promised || self.verdict != ExpectedVerdict::Kept
    }

    /// Whether a step may make the proxy repeat a write that a follower forwards.
    pub(super) fn may_repeat_forwarded(&self) -> bool {
        self.steps.iter().any(|step| {
            let Action::Fault(fault) = &step.action else {
                return false;
            };

            // A check holds copies of the leader's requests, to test late replication.
            let copies = fault.hold() == Some(Hold::Copies) && self.check.is_none();
            let (effect, _) = fault.effect_on_links();
            (fault.duplicates() && !effect.spares_leader) || copies
        })
    }
}

/// Whether a pass of `played` would say that writes reach other nodes. Nodes that only share a folder would pass, too,
/// so the caller must then check that the traffic between the nodes can have carried the writes.
pub(crate) fn shows_replication(scenario: &Scenario, played: &PlayedScenario) -> bool {
    if played.failure.is_some() {
        return false;
    }

    let mut conditions = scenario.steps.iter().flat_map(Step::conditions);
    conditions.any(expects_write_at_node) || relies_on_replicated_write(scenario, &played.run)
}

/// Returns how long a check lets a write take to reach the other nodes, or `None` if it claims no copies there.
pub(super) fn allowed_lag(scenario: &Scenario) -> Option<Micros> {
    let check = scenario.check.as_ref()?;
    let is_about_copies = |condition: &Condition| {
        expects_write_at_node(condition)
            || condition.equal == Some(true)
            || (check.title_if_forwarded.is_some() && condition.key.is_some())
    };

    let steps = scenario.steps.iter();
    let waits = steps.filter(|step| step.conditions().any(is_about_copies));
    waits.map(|step| step.timeout).max()
}

/// Whether a condition looks for a value or a log entry at nodes that it names.
fn expects_write_at_node(condition: &Condition) -> bool {
    let expects_write = condition.value.is_some() || condition.log.is_some();
    expects_write && condition.node.is_some()
}

/// Whether a write was acknowledged, and the run may have looked for it at another node.
fn relies_on_replicated_write(scenario: &Scenario, run: &RecordedRun) -> bool {
    let has_write = run
        .operations
        .iter()
        .any(|operation| operation.is_acknowledged());

    let has_final_reads = scenario.is_judged();
    let may_have_changed_leader = !run.faults.is_empty();
    let mut conditions = scenario.steps.iter().flat_map(Step::conditions);
    let compares_replicas = conditions.any(|condition| condition.equal == Some(true));
    let has_read_at_one_node = run
        .scheduled()
        .any(|operation| !operation.is_write() && operation.asked_one_node);

    has_write
        && (has_final_reads || may_have_changed_leader || compares_replicas || has_read_at_one_node)
}
