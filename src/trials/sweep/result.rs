//! Collects the outcomes of a sweep, groups equal failures, and gives the verdict.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::base::text::format_count;
use crate::model::wire::triggers::{Moment, RequestFault};
use crate::trials::points::point::Point;
use crate::trials::points::selection::Selection;
use crate::trials::sweep::faulted::{FailureKind, FaultedRun, Signature};
use crate::trials::sweep::limits::Limits;

#[derive(Default)]
pub(crate) struct SweepResult {
    pub(crate) limits: Limits,
    pub(crate) planned: usize,
    /// How many points the sweep does not try.
    pub(crate) left_out: usize,
    pub(crate) points: BTreeMap<Point, PointResult>,
    /// The gravest kind of failure comes first.
    pub(crate) failures: Vec<Group>,
    /// The points at which the command succeeded although a request took effect twice, by the shape of that request.
    pub(crate) warnings: BTreeMap<u64, Vec<Point>>,
}

/// Equal failures. Only the run at the first point is kept.
pub(crate) struct Group {
    signature: Signature,
    pub(crate) first: FaultedRun,
    pub(crate) points: Vec<Point>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    Passed,
    Failed,
    Unknown,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PointResult {
    pub(crate) id: String,
    request: usize,
    at: Moment,
    fault: RequestFault,
    pub(crate) verdict: Verdict,
    /// Null unless it failed.
    pub(crate) kind: Option<FailureKind>,
    /// What happened, or why the point was not reached.
    pub(crate) what: String,
    pub(crate) duration_ms: u64,
    #[serde(skip)]
    pub(crate) output: Vec<String>,
}

impl SweepResult {
    pub(super) fn new(selection: &Selection, limits: Limits) -> SweepResult {
        SweepResult {
            limits,
            planned: selection.points.len(),
            left_out: selection.left_out,
            ..SweepResult::default()
        }
    }

    /// Adds a point whose verdict is unknown, and returns its entry.
    pub(super) fn insert(&mut self, point: Point, what: String) -> &mut PointResult {
        self.points.entry(point).or_insert(PointResult {
            id: point.to_string(),
            request: point.request,
            at: point.at,
            fault: point.fault,
            verdict: Verdict::Unknown,
            kind: None,
            what,
            duration_ms: 0,
            output: Vec::new(),
        })
    }

    pub(super) fn add(&mut self, faulted: FaultedRun) {
        let entry = self.insert(faulted.point, faulted.sentence());
        entry.duration_ms = faulted.run.took.as_millis() as u64;
        if !faulted.run.ending.is_success() {
            (entry.verdict, entry.kind) = (Verdict::Failed, Some(faulted.kind()));
            entry.output.clone_from(&faulted.run.output);
            return self.group(faulted);
        }
        entry.verdict = Verdict::Passed;
        if let Some(doubled) = faulted.doubled() {
            self.warnings
                .entry(doubled.shape())
                .or_default()
                .push(faulted.point);
        }
    }

    fn group(&mut self, faulted: FaultedRun) {
        let (signature, point) = (faulted.signature(), faulted.point);
        match self
            .failures
            .iter_mut()
            .find(|it| it.signature == signature)
        {
            Some(group) => {
                group
                    .points
                    .insert(group.points.partition_point(|it| *it < point), point);
                if point < group.first.point {
                    group.first = faulted;
                }
            }
            None => self.failures.push(Group {
                signature,
                first: faulted,
                points: vec![point],
            }),
        }
        self.failures
            .sort_by_key(|it| (it.first.kind(), it.first.point));
    }

    /// Takes `count` points out of the plan, for the reason in `doubt`.
    pub(super) fn leave_out(&mut self, count: usize, doubt: String) {
        (self.planned, self.left_out) = (self.planned - count, self.left_out + count);
        if !self.limits.doubts.contains(&doubt) {
            self.limits.doubts.push(doubt);
        }
    }

    /// Takes the remaining points out of the plan, if there are any.
    pub(super) fn stop(&mut self, why: String) {
        if let count @ 1.. = self.planned - self.points.len() {
            self.leave_out(
                count,
                format!(
                    "{} not tried: {why}",
                    format_count(count, "point was", "points were")
                ),
            );
        }
    }

    pub(crate) fn with(&self, verdict: Verdict) -> impl Iterator<Item = &PointResult> {
        self.points.values().filter(move |it| it.verdict == verdict)
    }

    pub(super) fn summary_line(&self) -> String {
        let (done, failed) = (self.points.len(), self.with(Verdict::Failed).count());
        format!("{done} of {} points, {failed} failed", self.planned)
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.points.len() < self.planned
    }

    pub(crate) fn verdict(&self) -> Verdict {
        if !self.failures.is_empty() {
            Verdict::Failed
        } else if self.with(Verdict::Passed).count() < self.planned
            || !self.limits.doubts.is_empty()
        {
            Verdict::Unknown
        } else {
            Verdict::Passed
        }
    }
}
