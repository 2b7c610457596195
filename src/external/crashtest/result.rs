//! Collects the outcomes of a crash test, and gives the verdict.
//!
//! One finding fails the test. It passes only if it has points, all of them have passed, and its [`Limits`] have no
//! doubt. Anything else is unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use super::faults::Story;
use super::finding::Finding;
use super::groups::{self, FindingGroup};
use super::outcome::Outcome;
use super::point::Point;
use super::trace::Trace;
use crate::base::text::format_count;
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::Verdict;

pub(crate) struct CrashtestResult {
    pub(crate) limits: Limits,
    /// The number of points that we meant to try.
    pub(crate) planned: usize,
    pub(crate) points: BTreeMap<Point, Tried>,
    pub(crate) is_interrupted: bool,
}

pub(crate) struct Tried {
    pub(crate) outcome: Outcome,
    pub(crate) took: Duration,
}

/// A point that has failed.
#[derive(Clone, Copy)]
pub(crate) struct FoundAt<'a> {
    pub(crate) point: Point,
    pub(crate) story: &'a Story,
    pub(crate) finding: &'a Finding,
}

impl CrashtestResult {
    pub(super) fn new(planned: usize) -> CrashtestResult {
        CrashtestResult {
            limits: Limits::default(),
            planned,
            points: BTreeMap::new(),
            is_interrupted: false,
        }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        let have_all_passed = self.planned > 0 && self.count(Verdict::Passed) == self.planned;

        if self.count(Verdict::Failed) > 0 {
            Verdict::Failed
        } else if have_all_passed && self.limits.doubts.is_empty() {
            Verdict::Passed
        } else {
            Verdict::Unknown
        }
    }

    pub(super) fn outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.points.values().map(|tried| &tried.outcome)
    }

    /// Counts the points with this verdict. An accepted finding has passed.
    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.outcomes()
            .filter(|outcome| outcome.verdict() == verdict)
            .count()
    }

    pub(crate) fn count_accepted(&self) -> usize {
        self.outcomes()
            .filter(|outcome| matches!(outcome, Outcome::Accepted { .. }))
            .count()
    }

    pub(crate) fn count_untried(&self) -> usize {
        self.planned - self.points.len()
    }

    pub(crate) fn finding_at(&self, point: Point) -> Option<FoundAt<'_>> {
        let Outcome::Found(story, finding) = &self.points.get(&point)?.outcome else {
            return None;
        };

        Some(FoundAt {
            point,
            story,
            finding,
        })
    }

    /// Returns the findings in the order of their points.
    pub(crate) fn findings(&self) -> impl Iterator<Item = FoundAt<'_>> {
        let points = self.points.keys();
        points.filter_map(|point| self.finding_at(*point))
    }

    /// Groups the findings by their cause. `trace` has the requests of the points.
    pub(crate) fn groups(&self, trace: &Trace) -> Vec<FindingGroup<'_>> {
        groups::group(self.findings(), trace)
    }

    /// Returns the line that shows the progress.
    pub(super) fn summary_line(&self) -> String {
        let tried = self.points.len();
        let all = format_count(self.planned, "point", "points");
        let failed = self.count(Verdict::Failed);
        format!("{tried} of {all} tried, {failed} failed")
    }
}
