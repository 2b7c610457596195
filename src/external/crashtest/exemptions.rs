//! Remembers what the runs of a crash test have excused or left untried, so that its result can say so.
//!
//! A correct and a wrong command look the same in these cases. So the verdict stays, and each kind gets one note, which
//! says how to tell them apart.

use std::cell::RefCell;
use std::mem::discriminant;
use std::time::Duration;

use crate::base::text::{cut, format_duration};
use crate::external::points::further_runs::describe_too_few;
use crate::external::points::run::Failure;

/// A note quotes so much of a name.
const NAME_CHARACTERS: usize = 80;

pub(super) enum Exemption {
    /// `--stop-when-idle` has stopped a copy after this time.
    IdleStop(Duration),
    /// `--settle` has added a run.
    SettleRun,
    /// A copy has failed because its port was taken.
    PortConflict,
    /// A run has failed before its fault, and we have repeated it.
    EarlyFailure(Failure),
    /// The run with gaps in the sequences has ended with this error.
    FailureWithGaps(String),
    /// A finding rests on only so many equal runs without faults.
    FewRuns(u32),
    /// This counter has another value after a fault, and other values depend on it.
    CounterInValues(String),
    /// This counter has another value after a fault, and no time was left to give it a gap.
    UntriedCounter(String),
    /// A random value had another size after a fault, but not after the same fault again.
    UnrepeatedSize,
}

impl Exemption {
    fn note(&self) -> String {
        match self {
            Exemption::IdleStop(time) => format!(
                "we stopped the command whenever it was idle for {}; \
                 to see work that takes longer, raise --stop-when-idle",
                format_duration(*time)
            ),
            Exemption::SettleRun => String::from(
                "--settle started the command once more after each fault, \
                 so work that it resumes only at a start counts as done",
            ),
            Exemption::PortConflict => String::from(
                "a copy exited because its port was taken, and we counted that as listening; \
                 to tell the two apart, let the command listen on port 0",
            ),
            Exemption::EarlyFailure(failure) => format!(
                "we repeated a run that failed before its fault ({failure}); \
                 if the runs share files or a port, add --jobs 1"
            ),
            Exemption::FailureWithGaps(error) => format!(
                "a run failed that began with gaps in the sequences, as a rollback leaves them \
                 ({}); check whether the command relies on fixed ids",
                error.lines().next().unwrap_or_default()
            ),
            Exemption::FewRuns(runs) => describe_too_few(*runs),
            Exemption::CounterInValues(name) => format!(
                "a gap in the counter {} changes other values, and we accept that only for the names of keys; \
                 if it only gives out ids, use --ignore or --check",
                cut(name, NAME_CHARACTERS)
            ),
            Exemption::UntriedCounter(name) => format!(
                "there was no time to try a gap in the counter {}; \
                 if it only gives out ids, give the command less work",
                cut(name, NAME_CHARACTERS)
            ),
            Exemption::UnrepeatedSize => String::from(
                "a random value had another size after a fault, but not when we repeated the fault, \
                 so we took that for chance; to check such values, use --check",
            ),
        }
    }
}

/// Has the first exemption of each kind.
#[derive(Default)]
pub(super) struct Exemptions(RefCell<Vec<Exemption>>);

impl Exemptions {
    pub(super) fn add(&self, new: Exemption) {
        let mut all = self.0.borrow_mut();
        if all
            .iter()
            .all(|known| discriminant(known) != discriminant(&new))
        {
            all.push(new);
        }
    }

    pub(super) fn notes(&self) -> Vec<String> {
        self.0.borrow().iter().map(Exemption::note).collect()
    }
}
