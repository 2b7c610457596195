//! Records what has become of the expectations of a scenario: its steps, its schedules, and its `verdict`.
//!
//! A step is held if it was played and went as written. A step that was left out, or that the run did not reach, is not
//! checked, and a pass names it.

use std::ops::Range;

use crate::base::event::event_text::Lang;
use crate::base::text::format_count;
use crate::model::plan::Expect;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::reads::orders_reads;
use crate::trials::record::{Claim, Conclusion, Entry, Evidence, Finding, Record, Role};
use crate::trials::scenario::played::{Attempts, ScheduleOutcome, describe_missed};
use crate::trials::scenario::state_conditions::ONLY_SOME_LOSSES;
use crate::trials::scenario::verdict::ScenarioJudge;
use crate::trials::scenario::{Action, ExpectedVerdict, Step, StepFailure};

const ENDED_EARLIER: &str = "the run ended earlier";
const ABANDONED: &str =
    "the nodes always closed their connections before the held messages arrived";
const POLLED_READS: &str = "the promise does not cover the polls of a condition; use get";
const NO_INVARIANTS: &str = "the file expects a violation after a disk is wiped, \
    so the simulator did not check the invariants inside the nodes";
const NO_INVARIANTS_WITHOUT_RULE: &str = "the file expects a violation without a rule of Raft, \
    so the simulator did not check the invariants inside the nodes";

impl ScenarioJudge<'_> {
    /// Returns the entries on the course of the run. `promise` has those on the promise.
    pub(super) fn assess_course(&self, promise: &Record) -> Record {
        let mut record = Record::default();
        if self.played.run.final_state.is_interrupted {
            record.interrupt("the scenario was interrupted");
        }
        if let Some(failed) = &self.played.failed() {
            record.require(Claim::Step(failed.line), self.failed_step(failed));
        }

        self.assess_schedules(promise, &mut record);
        for (section, steps) in self.scenario.sections() {
            if !section.schedule {
                self.assess_steps(steps, &mut record);
            } else if !section.otherwise && !self.has_begun(&steps) {
                let line = self.scenario.steps[steps.start].line;
                record.note_untested(Claim::Schedule(line), ENDED_EARLIER);
            }
        }

        self.note_exemptions(&mut record);
        record
    }

    fn failed_step(&self, StepFailure { line, what }: &StepFailure) -> Finding {
        let failure = self.played.failure.as_ref();

        if failure.is_some_and(|failure| failure.mismatch.is_unobserved) {
            Finding::unobserved(format!("line {line}: {what}"))
        } else {
            Finding::violated("a step goes as written", what.clone())
        }
    }

    fn has_begun(&self, steps: &Range<usize>) -> bool {
        let mut begun = self.played.sections.iter();
        begun.any(|section| section.steps == *steps)
    }

    fn assess_schedules(&self, promise: &Record, record: &mut Record) {
        // A violation counts, whether the schedules came about or not.
        let role = match promise.failure() {
            Some(_) => Role::Optional,
            None => Role::Required,
        };

        for schedule in &self.played.schedules {
            let claim = Claim::Schedule(schedule.line);
            match &schedule.outcome {
                ScheduleOutcome::CameAbout => {
                    record.require(claim, completed_rounds(&schedule.attempts));
                }
                ScheduleOutcome::Abandoned => record.note_untested(claim, ABANDONED),
                ScheduleOutcome::Missed(why) => {
                    let finding = Finding::untested(describe_missed(why, Lang::En));
                    record.add(claim, role, finding);
                }
            }
        }
    }

    fn assess_steps(&self, positions: Range<usize>, record: &mut Record) {
        let failed_line = self.played.failure.as_ref().map(|failure| failure.line);

        for position in positions {
            let step = &self.scenario.steps[position];
            let has_entry =
                failed_line == Some(step.line) || self.played.hidden_waits.contains_key(&step.line);

            if !has_entry && expects(step) {
                let finding = self.played_step(step, position);
                record.add(Claim::Step(step.line), Role::Optional, finding);
            }
        }
    }

    fn played_step(&self, step: &Step, position: usize) -> Finding {
        if !matches!(step.action, Action::Always(_)) {
            let times = self.played.times_played.get(&position).copied();
            let evidence = Evidence::of(times.unwrap_or(0), "time", "times");
            return Finding::held_if(evidence, ENDED_EARLIER);
        }

        let polls = self.played.polls.get(&step.line).copied();
        let polls = polls.unwrap_or_default();
        let limit = (polls.hidden > 0).then(|| {
            let all = polls.shown + polls.hidden;
            format!(
                "{} of {all} polls could not observe the condition",
                polls.hidden
            )
        });
        let evidence = Evidence::of(polls.shown, "poll", "polls");
        Finding::held_if(evidence, ENDED_EARLIER).leaving_out(limit)
    }

    /// Names what the file itself has taken out of the run, and what the store cannot show of it.
    fn note_exemptions(&self, record: &mut Record) {
        let mode = self.scenario.setup.mode;
        for line in &self.scenario.skipped_lines {
            let why = format!("skipped by only-in, because the mode is {mode}");
            record.note_untested(Claim::Step(*line), why);
        }
        for (line, node) in &self.played.hidden_waits {
            let why = format!("{node} gave no status, so only the other nodes met the condition");
            record.add(Claim::Step(*line), Role::Optional, Finding::unobserved(why));
        }
        for StepFailure { line, what } in &self.played.retried {
            let why = format!("an attempt failed, and its section began again: {what}");
            record.note_untested(Claim::Step(*line), why);
        }
        if orders_reads(self.scenario.promise) {
            for step in self.scenario.steps.iter().filter(|step| polls_key(step)) {
                record.note_untested(Claim::Step(step.line), POLLED_READS);
            }
        }
        if self.played.ignores_invariants {
            let why = if self.scenario.setup.safeguards.missing_rules.is_empty() {
                NO_INVARIANTS
            } else {
                NO_INVARIANTS_WITHOUT_RULE
            };
            record.note_untested(Claim::Invariants, why);
        }

        // Only a host that sees the disks of its nodes counts every loss.
        if self.judge.subject().is_in_process() {
            return;
        }
        for step in self
            .scenario
            .steps
            .iter()
            .filter(|step| counts_losses(step))
        {
            let line = step.line;
            let why = format!("`lost` of the step in line {line} is not checked");
            record.require(Claim::Step(line), Finding::unsupported(why));

            let why =
                format!("the step in line {line} needs their exact number, but {ONLY_SOME_LOSSES}");
            record.add(Claim::LostWrites, Role::Optional, Finding::unsupported(why));
        }
    }

    /// Adds the `verdict` of a file that expects a violation to the entries on the promise, and waives these.
    /// `course` has the entries on the steps.
    pub(super) fn assess_expected_verdict(
        &self,
        course: &Record,
        losses: &Losses,
        promise: &mut Record,
    ) {
        let expected = self.scenario.verdict;
        let finding = match expected {
            ExpectedVerdict::Kept => return,
            ExpectedVerdict::Broken => self.expected_violation(losses, promise),
            ExpectedVerdict::Lost => self.expected_losses(losses, promise),
        };

        // The missing steps might have caused what is expected.
        let is_complete = course.failure().is_none()
            && course
                .entries()
                .iter()
                .all(|entry| entry.why_unknown().is_none());
        let finding = if finding.is_violated() && !is_complete {
            Finding::untested(ENDED_EARLIER)
        } else {
            finding
        };

        promise.waive(|entry| !self.is_unexpected(entry));
        promise.require(Claim::ExpectedVerdict, finding);
    }

    fn expected_violation(&self, losses: &Losses, promise: &Record) -> Finding {
        let violations = promise
            .entries()
            .iter()
            .filter(|entry| entry.finding.is_violated() && !self.is_invariant(entry));
        if let Some(evidence) = Evidence::of(violations.count(), "violation", "violations") {
            return Finding::Held(evidence);
        }

        let what = "the file expects a violation of the promise, but the run had none";
        match promise.conclusion_of_promise() {
            Conclusion::Unknown(why) => Finding::unobserved(why),
            Conclusion::Failed(..) => Finding::untested("the cluster has violated an invariant"),
            Conclusion::Passed if self.scenario.promise == Expect::NoLostAcks => {
                self.without_losses(promise, what)
            }
            Conclusion::Passed if !losses.lost.is_empty() => unmet_verdict(&format!(
                "{what}; the promise allows lost writes, so expect them with verdict = \"lost\""
            )),
            Conclusion::Passed => unmet_verdict(what),
        }
    }

    fn expected_losses(&self, losses: &Losses, promise: &Record) -> Finding {
        if let Some(evidence) = Evidence::of(losses.lost.len(), "lost write", "lost writes") {
            return Finding::Held(evidence);
        }
        if let Some(why) = &self.played.run.final_state.not_observed {
            return Finding::unobserved(why);
        }

        // For example, the nodes of an engine did not converge, so a write may yet be lost.
        if !self.judge.subject().is_in_process()
            && let Some(why) = promise.why_unknown()
        {
            return Finding::unobserved(why);
        }
        let what = "expected acknowledged writes to be lost, but all are there";
        self.without_losses(promise, what)
    }

    /// Returns the finding on a file that expects losses, if none was found. `what` describes that failure.
    fn without_losses(&self, promise: &Record, what: &str) -> Finding {
        let has_gap = promise
            .gaps()
            .iter()
            .any(|gap| gap.claim == Claim::LostWrites);
        let has_overwrite = self.judge.overwritten_key(&self.played.run).is_some();

        if has_overwrite || (has_gap && !self.judge.subject().is_in_process()) {
            Finding::unobserved("no lost write was found, but not all writes were checked")
        } else {
            unmet_verdict(what)
        }
    }

    /// Whether an entry is a violation that fails a file although it expects another one.
    fn is_unexpected(&self, entry: &Entry) -> bool {
        // While the nodes differ, a missing write may yet return.
        let hides_losses =
            self.scenario.verdict == ExpectedVerdict::Lost && entry.claim == Claim::Convergence;

        entry.finding.is_violated() && (self.is_invariant(entry) || hides_losses)
    }

    /// Whether no file can expect a violation of this entry. Without a rule of Raft, a term can have two leaders.
    fn is_invariant(&self, entry: &Entry) -> bool {
        let is_unprotected = entry.claim == Claim::OneLeader
            && !self.scenario.setup.safeguards.missing_rules.is_empty();

        entry.role == Role::Invariant && !is_unprotected
    }
}

fn unmet_verdict(what: &str) -> Finding {
    let invariant = "the verdict is the one that the file expects";
    Finding::violated(invariant, what.to_owned())
}

fn completed_rounds(attempts: &Attempts) -> Finding {
    let mut limits = Vec::new();
    if attempts.completed < attempts.rounds {
        limits.push(format!(
            "the schedule happened in only {} of {} rounds",
            attempts.completed, attempts.rounds
        ));
    }
    if let Some(last) = attempts.misses.last() {
        let count = format_count(attempts.misses.len(), "attempt", "attempts");
        limits.push(format!("{count} ended early, the last at {last}"));
    }

    let limit = (!limits.is_empty()).then(|| limits.join("; "));
    let evidence = Evidence::of(attempts.completed, "round", "rounds");
    Finding::held_if(evidence, "the schedule did not happen").leaving_out(limit)
}

/// Whether a step can fail because of what the nodes do.
fn expects(step: &Step) -> bool {
    let expects_response = match &step.action {
        Action::Operation(operation) => !operation.expected().is_empty() && !step.background,
        action => matches!(action, Action::Http(_)),
    };
    let expects_event = matches!(step.action, Action::Elects(_)) || step.awaits.is_some();

    step.conditions().next().is_some()
        || step.at_least.is_some()
        || expects_response
        || expects_event
        || step.one_leader_per_term
}

fn polls_key(step: &Step) -> bool {
    step.conditions().any(|condition| condition.key.is_some())
}

/// Whether a step expects an exact number of lost writes.
fn counts_losses(step: &Step) -> bool {
    step.conditions().any(|condition| condition.lost.is_some())
}
