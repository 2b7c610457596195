//! Remembers how runs without faults have failed, and withdraws the findings that look the same.
//!
//! A flaky command may pass all further runs of one point, and fail in a later one. So this happens after all points.

use std::cell::{Cell, RefCell};

use super::faults::Story;
use super::finding::Finding;
use super::outcome::Outcome;
use super::result::CrashtestResult;
use crate::external::points::run::Failure;

#[derive(Default)]
pub(super) struct CleanFailures {
    of_command: RefCell<Vec<Failure>>,
    /// Whether the command of `--check` or `--state` has failed after a run without faults.
    pub(super) has_helper_failed: Cell<bool>,
}

impl CleanFailures {
    pub(super) fn add(&self, failure: &Failure) {
        self.of_command.borrow_mut().push(failure.clone());
    }

    pub(super) fn withdraw_findings(&self, result: &mut CrashtestResult) {
        for tried in result.points.values_mut() {
            if let Outcome::Found(story, finding) = &tried.outcome
                && self.explain(finding, story)
            {
                tried.outcome = Outcome::fails_by_itself(&finding.output(story));
            }
        }
    }

    fn explain(&self, finding: &Finding, story: &Story) -> bool {
        if matches!(finding, Finding::CheckFails(_) | Finding::Unreadable(_)) {
            return self.has_helper_failed.get();
        }

        let Some(failure) = finding.failure(story) else {
            return false;
        };
        self.of_command
            .borrow()
            .iter()
            .any(|clean| clean.is_like(failure))
    }
}
