//! Decides the verdict of a check. The first rule that applies counts:
//!
//! 1. Traffic went past the proxy, or the run was interrupted: unknown.
//! 2. A step failed: missed if the nodes were not in its `given` state, unknown if the player was at fault, and
//!    otherwise failed. The player's fault does not hide a wrong history.
//! 3. The history counts, and is wrong or cannot be judged: failed, or unknown.
//! 4. A schedule did not come about: missed.
//! 5. Otherwise the check has passed.

use crate::base::event::event_text::{Lang, say};
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::duplicates;
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::extras::Script;
use crate::trials::scenario::failure::{Concern, Failure, Mismatch};
use crate::trials::scenario::findings::{Findings, ScheduleOutcome};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::verdict::ScenarioOutcome;
use crate::trials::scenario::{PlayedScenario, StepFailure};

pub(crate) enum CheckVerdict {
    Passed,
    Failed(Box<Failure>),
    /// A schedule did not come about. The text says what stopped it.
    Missed(String),
    /// The run was interrupted, or shows nothing about the nodes. The text says why.
    Unknown(String),
}

/// All that is known after the run of a check.
pub(super) struct Evidence<'a> {
    pub(super) script: &'a Script,
    pub(super) played: &'a PlayedScenario,
    pub(super) outcome: &'a ScenarioOutcome,
    pub(super) findings: &'a Findings,
    pub(super) store: &'a StoreInfo,
}

impl Evidence<'_> {
    pub(super) fn verdict(&self, lang: Lang) -> CheckVerdict {
        if let Some(bypass) = describe_bypasses(&self.store.bypasses, lang) {
            return CheckVerdict::Unknown(bypass);
        }
        if self.played.run.final_state.is_interrupted {
            return CheckVerdict::Unknown(self.outcome.undecided.clone().unwrap_or_default());
        }

        if let Some(failure) = self.failure_of_step() {
            return if failure.mismatch.is_missed {
                CheckVerdict::Missed(failure.mismatch.what)
            } else if failure.mismatch.concern == Concern::Harness {
                CheckVerdict::Unknown(failure.mismatch.summary(lang))
            } else {
                self.failed(failure)
            };
        }

        if self.script.is_judged() {
            if let Some(failed) = &self.outcome.failed {
                return self.failed(self.failure_of_history(failed));
            }
            if let Some(why) = &self.outcome.undecided {
                return CheckVerdict::Unknown(why.clone());
            }
        }

        match self.findings.missed() {
            Some(why) if !self.is_sufficient_hunt() => CheckVerdict::Missed(why.to_owned()),
            _ => CheckVerdict::Passed,
        }
    }

    fn failure_of_step(&self) -> Option<Failure> {
        let mut failure = self.findings.failure.clone()?;

        // Whatever stopped the step, no busy machine excuses what the clients saw before.
        let cites_operations = self
            .violation()
            .is_some_and(|broken| !broken.events.is_empty());
        if self.script.is_judged() && cites_operations {
            if failure.mismatch.concern == Concern::Harness {
                return None;
            }
            failure.is_final = true;
        }
        Some(failure)
    }

    fn failure_of_history(&self, failed: &StepFailure) -> Failure {
        let cited = self
            .violation()
            .and_then(|broken| Mismatch::history(&self.played.run, broken, &self.findings.asked));
        let mismatch = cited.unwrap_or_else(|| self.mismatch_without_operations(failed));

        let steps_played = self
            .end_of_violating_section()
            .unwrap_or(self.script.steps.len());
        Failure {
            line: 0,
            done: self.script.said_before(steps_played),
            hint: self.script.check.as_ref().and_then(CheckTable::hint),
            is_final: !mismatch.is_timeout,
            mismatch,
            since: 0,
        }
    }

    fn mismatch_without_operations(&self, failed: &StepFailure) -> Mismatch {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a cluster that recovers and keeps its promise",
                "un cluster qui se rétablit et tient sa promesse"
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
            .map_or(&[][..], |broken| &broken.events[..]);
        let scheduled = self.played.run.scheduled();
        let last = scheduled
            .filter(|operation| events.contains(&operation.invoked))
            .last();

        let mut sections = self.findings.sections.iter();
        let section = match last {
            Some(operation) => sections.rfind(|section| section.at <= operation.invoked_at),
            None => sections.next_back(),
        };
        Some(section?.steps.end)
    }

    fn violation(&self) -> Option<&BrokenPromise> {
        match &self.outcome.verdict {
            Verdict::Broken(broken) => Some(broken),
            _ => None,
        }
    }

    /// Adds a note to the hint if the proxy may have repeated a forwarded write.
    fn failed(&self, mut failure: Failure) -> CheckVerdict {
        if self.store.duplicates_are_requests() && self.script.may_repeat_forwarded() {
            let mut hints = Vec::from_iter(failure.hint.take());
            hints.push(Narration::new(|lang| {
                let doubt = duplicates::doubt(lang);
                say!(lang, "Note: {doubt}.", "Remarque : {doubt}.")
            }));
            failure.hint = Some(Narration::join(&hints, " "));
        }
        CheckVerdict::Failed(Box::new(failure))
    }

    /// The schedules of a hunt are not made for one mistake each, so it is enough if half of them come about.
    fn is_sufficient_hunt(&self) -> bool {
        let came_about = self.findings.count(&ScheduleOutcome::CameAbout);
        self.script.is_hunt() && 2 * came_about >= self.findings.schedules.len()
    }
}
