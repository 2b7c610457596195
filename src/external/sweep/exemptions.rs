//! Counts the points that have passed only because the sweep excused something, and gives each kind one note.
//!
//! A correct and a wrong client look the same at these points. So the verdict stays, and the note says how to tell
//! them apart.

use crate::base::text::format_count;
use crate::external::points::attempt::Miss;
use crate::external::sweep::faulted::FaultedRun;

#[derive(Default)]
pub(super) struct Exemptions {
    gave_up: usize,
    /// Counts the points of `gave_up` at which a test runner got further responses.
    went_on: usize,
    harmless_repeats: Examples,
    busy_attempts: Examples,
    early_failures: Examples,
}

#[derive(Default)]
struct Examples {
    count: usize,
    first: Option<String>,
}

impl Examples {
    fn add(&mut self, example: &impl ToString) {
        self.count += 1;
        self.first.get_or_insert_with(|| example.to_string());
    }
}

impl Exemptions {
    /// Takes a run that has passed, and the attempts at its point before it.
    pub(super) fn add(&mut self, faulted: &FaultedRun, misses: &[Miss]) {
        if !faulted.run.ending.is_success() {
            self.gave_up += 1;
            self.went_on += usize::from(faulted.has_gone_on());
        }

        if let Some(write) = faulted.seemingly_harmless_repeat() {
            self.harmless_repeats.add(write);
        }

        let has_repeated = |earlier| {
            faulted
                .run
                .failure()
                .is_some_and(|last| last.is_like(earlier))
        };
        for miss in misses {
            match miss {
                Miss::Busy(failure) if has_repeated(failure) => {}
                Miss::Busy(failure) => self.busy_attempts.add(failure),
                Miss::EarlyFailure(failure) => self.early_failures.add(failure),
                Miss::Error(_) | Miss::OtherRequest | Miss::NoRequest => {}
            }
        }
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let runs = |count| format_count(count, "run", "runs");
        let mut notes = Vec::from_iter(self.note_of_giving_up());

        if let Some(write) = &self.harmless_repeats.first {
            notes.push(format!(
                "at {}, the client sent a write again that looks idempotent, such as {write}; \
                 a trigger or another side effect may run twice, so let your test check those",
                points(self.harmless_repeats.count)
            ));
        }

        if let Some(failure) = &self.busy_attempts.first {
            notes.push(format!(
                "we repeated {} that failed on a busy machine ({failure}); \
                 that may hide a rare bug, so try again with --jobs 1",
                runs(self.busy_attempts.count)
            ));
        }

        if let Some(failure) = &self.early_failures.first {
            notes.push(format!(
                "we repeated {} that failed before the fault ({failure}); \
                 look for a flaky test, or for files and data that a run leaves",
                runs(self.early_failures.count)
            ));
        }
        notes
    }

    fn note_of_giving_up(&self) -> Option<String> {
        if self.gave_up == 0 {
            return None;
        }

        let went_on = match self.went_on {
            0 => String::new(),
            count => format!(" (the test runner went on at {count} of them)"),
        };
        Some(format!(
            "at {}, a connection error may hide another failure{went_on}; \
             to check them, let the client or the test retry",
            points(self.gave_up)
        ))
    }
}

fn points(count: usize) -> String {
    format_count(count, "point", "points")
}
