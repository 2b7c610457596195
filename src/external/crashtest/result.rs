//! Collects the outcomes of a crash test, and fills its record.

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
use crate::trials::record::{self, Case, Record, Role, Verdict};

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

    /// `describe` returns a point as a case for JUnit, and what has happened at it.
    pub(crate) fn record(&self, describe: impl Fn(Point, &Tried) -> (Case, String)) -> Record {
        let mut record = self.limits.record();
        if self.is_interrupted && self.count_untried() > 0 {
            record.interrupt("the crash test was interrupted");
        }

        for (point, tried) in &self.points {
            let (case, what) = describe(*point, tried);
            let what = format!("at {point}, {}", what.lines().next().unwrap_or_default());
            let finding = record::Finding::of_part(tried.outcome.verdict(), what);
            record.add_case(case, Role::Required, finding);
        }
        record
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
