//! Decides the verdict of a check. The first rule that applies counts:
//!
//! 1. Traffic went past the proxy, or the run was interrupted: unknown.
//! 2. The player was at fault in a step, after clients had seen a violation: failed, with that violation.
//! 3. A step failed: missed if the nodes were not in its `given` state, unknown if the player was at fault, and
//!    otherwise failed. After such a violation the failure is final, so no busy machine excuses it.
//! 4. The history counts, and is wrong or cannot be judged: failed, or unknown.
//! 5. A schedule did not come about: missed. A hunt needs only half of its schedules.
//! 6. Otherwise the check has passed.
//!
//! A missed check is not checked because it is untested, and an unknown one because it is unobserved.

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::duplicates;
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::record::{self, Finding, Witness};
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::failure::{Concern, Failure, Mismatch};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::played::ScheduleOutcome;
use crate::trials::scenario::verdict::{END_OF_RUN, ScenarioOutcome};
use crate::trials::scenario::{PlayedScenario, Scenario, StepFailure};

/// All that is known after the run of a check.
pub(super) struct Evidence<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) played: &'a PlayedScenario,
    pub(super) outcome: &'a ScenarioOutcome,
    pub(super) store: &'a StoreInfo,
}

impl Evidence<'_> {
    pub(super) fn verdict(&self, lang: Lang) -> Finding<Failure> {
        if let Some(bypass) = describe_bypasses(&self.store.bypasses, lang) {
            return Finding::unobserved(bypass);
        }
        if self.played.run.final_state.is_interrupted {
            return Finding::unobserved(self.outcome.record.why_unknown().unwrap_or_default());
        }

        if let Some(failure) = &self.played.failure {
            return self.verdict_of_failed_step(failure.clone(), lang);
        }

        if self.scenario.is_judged() {
            if let Some(failed) = &self.outcome.failed() {
                return self.failed(self.failure_of_history(failed));
            }
            if let Some(why) = self.outcome.record.why_unknown() {
                return Finding::unobserved(why);
            }
        }

        match self.played.missed() {
            Some(why) if !self.is_sufficient_hunt() => Finding::untested(why),
            _ => Finding::Held(record::Evidence::one("check")),
        }
    }

    /// Rules 2 and 3.
    fn verdict_of_failed_step(&self, mut failure: Failure, lang: Lang) -> Finding<Failure> {
        let is_players_fault = failure.mismatch.concern == Concern::Harness;
        let has_violation = self.have_clients_seen_a_violation();

        if is_players_fault
            && has_violation
            && let Some(failed) = &self.outcome.failed()
        {
            return self.failed(self.failure_of_history(failed));
        }
        if failure.mismatch.is_missed {
            return Finding::untested(failure.mismatch.what);
        }
        if is_players_fault {
            return Finding::unobserved(failure.mismatch.summary(lang));
        }

        // A busy machine can make a start slow, but it cannot make a program end.
        if let Concern::Crash(node) = &failure.mismatch.concern
            && self.has_timed_out_at_start(node)
        {
            failure.is_final = false;
            failure.mismatch.is_timeout = true;
            failure.mismatch.seen = Narration::new(|lang| {
                say!(
                    lang,
                    "{node} did not start again in time",
                    "{node} n'a pas redémarré à temps"
                )
            });
        }

        failure.is_final |= has_violation;
        self.failed(failure)
    }

    fn has_timed_out_at_start(&self, node: &NodeId) -> bool {
        self.played.run.events.iter().any(|timed| {
            let has_timed_out = matches!(
                timed.event,
                Event::Crashed {
                    timed_out: true,
                    ..
                }
            );
            has_timed_out && timed.node.as_ref() == Some(node)
        })
    }

    /// Whether the history counts, and operations in it show a violation.
    fn have_clients_seen_a_violation(&self) -> bool {
        let violation = self.violation();

        self.scenario.is_judged() && violation.is_some_and(|broken| !broken.events.is_empty())
    }

    fn failure_of_history(&self, failed: &StepFailure) -> Failure {
        let cited = self
            .violation()
            .and_then(|broken| Mismatch::history(&self.played.run, broken));
        let mismatch = cited.unwrap_or_else(|| self.mismatch_without_operations(failed));

        let steps_played = self
            .end_of_violating_section()
            .unwrap_or(self.scenario.steps.len());
        Failure {
            line: END_OF_RUN,
            done: self.scenario.said_before(steps_played),
            hint: self.scenario.check.as_ref().and_then(CheckTable::hint),
            is_final: !mismatch.is_timeout,
            mismatch,
            since: 0,
        }
    }

    fn mismatch_without_operations(&self, failed: &StepFailure) -> Mismatch {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a cluster that recovers, and whose promise is held",
                "un cluster qui se rétablit, et dont la garantie est respectée"
            )
        });
        Mismatch {
            is_timeout: self.played.run.final_state.not_converged.is_some(),
            ..Mismatch::new(
                Concern::History,
                expected,
                Narration::untranslated(&failed.what),
            )
        }
    }

    /// A violation belongs to the section of its last operation, or else to the last section that was played. Final
    /// reads do not count, because they only show what happened earlier.
    fn end_of_violating_section(&self) -> Option<usize> {
        let events = self
            .violation()
            .map(|broken| &broken.events[..])
            .unwrap_or_default();
        let scheduled = self.played.run.scheduled();
        let last = scheduled
            .filter(|operation| events.contains(&operation.invoked))
            .last();

        let mut sections = self.played.sections.iter();
        let section = match last {
            Some(operation) => sections.rfind(|section| section.at <= operation.invoked_at),
            None => sections.next_back(),
        };
        Some(section?.steps.end)
    }

    fn violation(&self) -> Option<&Witness> {
        self.outcome.record.violation()
    }

    /// Adds a note to the hint if the proxy may have repeated a forwarded write.
    fn failed(&self, mut failure: Failure) -> Finding<Failure> {
        if self.store.duplicates_are_requests() && self.scenario.may_repeat_forwarded() {
            let mut hints = Vec::from_iter(failure.hint.take());
            hints.push(Narration::new(|lang| {
                let doubt = duplicates::doubt(lang);
                say!(lang, "Note: {doubt}.", "Remarque : {doubt}.")
            }));
            failure.hint = Some(Narration::join(&hints, " "));
        }
        Finding::Violated(failure)
    }

    /// The schedules of a hunt are not made for one mistake each, so it is enough if half of them come about.
    fn is_sufficient_hunt(&self) -> bool {
        let came_about = self.played.count(&ScheduleOutcome::CameAbout);
        self.scenario.is_hunt() && 2 * came_about >= self.played.schedules.len()
    }
}
