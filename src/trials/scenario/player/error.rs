//! Why a step did not go as written. A section decides from these errors whether it begins again, or ends the run.

use crate::trials::scenario::Scenario;
use crate::trials::scenario::failure::Mismatch;

pub(super) struct StepError {
    /// The line of an earlier step whose demand lasts, such as `always`; `None` for the current step.
    pub(super) line: Option<usize>,
    pub(super) mismatch: Box<Mismatch>,
    /// The index of the `always` condition that was seen to be false.
    pub(super) broken_condition: Option<usize>,
    /// Neither a change of leader nor a busy machine excuses it.
    pub(super) is_final: bool,
    /// The step failed while it waited to begin, so what it says has not happened.
    pub(super) is_before_action: bool,
}

impl StepError {
    /// Returns the error of a step that could not see what it needs.
    pub(super) fn unobserved(why: String) -> StepError {
        Mismatch::from(why).unobserved().into()
    }

    /// Whether one of the first `earlier` conditions was false. Those began before the section, so no further attempt
    /// of it can make up for that.
    pub(super) fn breaks_earlier_condition(&self, earlier: usize) -> bool {
        self.broken_condition.is_some_and(|index| index < earlier)
    }

    pub(super) fn at(self, position: usize) -> FailedStep {
        FailedStep {
            position,
            error: self,
        }
    }
}

impl From<Mismatch> for StepError {
    fn from(mismatch: Mismatch) -> StepError {
        StepError {
            line: None,
            mismatch: Box::new(mismatch),
            broken_condition: None,
            is_final: false,
            is_before_action: false,
        }
    }
}

/// A plain text is a failure of the player, and says nothing about the nodes.
impl From<String> for StepError {
    fn from(message: String) -> StepError {
        Mismatch::from(message).into()
    }
}

pub(super) struct FailedStep {
    /// The index of the step that was being played.
    pub(super) position: usize,
    pub(super) error: StepError,
}

impl FailedStep {
    /// Returns the line of the file whose demand was not met.
    pub(super) fn line(&self, scenario: &Scenario) -> usize {
        self.error
            .line
            .unwrap_or(scenario.steps[self.position].line)
    }
}
