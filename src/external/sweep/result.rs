//! Collects the outcomes of a sweep, groups equal failures, and gives the verdict.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::base::order::Sort;
use crate::base::text::format_count;
use crate::external::points::errors::StatedError;
use crate::external::points::point::Point;
use crate::external::points::selection::{Need, Selection};
use crate::external::sweep::faulted::{Doubling, FailureKind, FaultedRun, Signature};
use crate::external::sweep::limits::Limits;

#[derive(Default)]
pub(crate) struct SweepResult {
    pub(crate) limits: Limits,
    /// Whether a command passes a point at which it gives up.
    pub(crate) allows_giving_up: bool,
    /// The points that have no result yet.
    pending: BTreeMap<Point, Need>,
    /// How many points the sweep does not try.
    pub(crate) left_out: usize,
    pub(crate) points: BTreeMap<Point, PointResult>,
    /// The gravest kind of failure comes first.
    pub(crate) failures: Vec<Group>,
    /// The points at which the command succeeded although it may have doubled a write, by the shape of that write.
    pub(crate) warnings: BTreeMap<(Doubling, u64), Vec<Point>>,
}

/// Equal failures. Only the run at the first point is kept.
pub(crate) struct Group {
    signature: Signature,
    /// The application matters more than its set-up.
    is_set_up: bool,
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

impl Verdict {
    /// Takes whether a claim holds, or `None` if that is not decided.
    pub(crate) fn of(holds: Option<bool>) -> Verdict {
        match holds {
            Some(true) => Verdict::Passed,
            Some(false) => Verdict::Failed,
            None => Verdict::Unknown,
        }
    }
}

pub(crate) struct PointResult {
    pub(crate) verdict: Verdict,
    /// How the command has failed, also if that is allowed.
    pub(crate) failure: Option<(FailureKind, StatedError)>,
    /// What happened, or why the point was not reached.
    pub(crate) what: String,
    pub(crate) took: Duration,
}

impl PointResult {
    pub(crate) fn kind(&self) -> Option<FailureKind> {
        Some(self.failure.as_ref()?.0)
    }
}

impl SweepResult {
    pub(super) fn new(
        selection: &Selection,
        limits: Limits,
        allows_giving_up: bool,
    ) -> SweepResult {
        SweepResult {
            limits,
            allows_giving_up,
            pending: selection.needs.clone(),
            ..SweepResult::default()
        }
    }

    pub(super) fn add_unreached(&mut self, point: Point, what: String) {
        self.pending.remove(&point);
        let entry = PointResult {
            verdict: Verdict::Unknown,
            failure: None,
            what,
            took: Duration::ZERO,
        };
        self.points.insert(point, entry);
    }

    /// Returns the run if it shows a new kind of failure.
    pub(super) fn add(&mut self, faulted: FaultedRun) -> Option<&FaultedRun> {
        let (point, run) = (faulted.point, &faulted.run);
        let need = self.pending.remove(&point);
        let kind = (!run.ending.is_success()).then(|| faulted.kind());
        let entry = PointResult {
            verdict: match kind {
                None => Verdict::Passed,
                Some(FailureKind::GaveUp) if self.allows_giving_up => Verdict::Passed,
                Some(_) => Verdict::Failed,
            },
            failure: kind.map(|kind| (kind, run.error.clone())),
            what: faulted.sentence(),
            took: run.took,
        };
        self.points.insert(point, entry);
        if kind.is_some() {
            return self.group(faulted, need == Some(Need::SetUp));
        }
        let points = self.warnings.entry(faulted.doubled()?).or_default();
        points.insert(points.partition_point(|it| *it < point), point);
        None
    }

    fn group(&mut self, faulted: FaultedRun, is_set_up: bool) -> Option<&FaultedRun> {
        let (signature, point) = (faulted.signature(), faulted.point);
        let known = self
            .failures
            .iter()
            .position(|it| it.signature == signature);
        match known.map(|position| &mut self.failures[position]) {
            Some(group) => {
                group.points.push(point);
                if (is_set_up, point) < (group.is_set_up, group.first.point) {
                    (group.is_set_up, group.first) = (is_set_up, faulted);
                }
                let first = group.first.point;
                group.points.order_by_key(|it| (*it != first, *it));
            }
            None => self.failures.push(Group {
                signature,
                is_set_up,
                first: faulted,
                points: vec![point],
            }),
        }
        self.failures
            .order_by_key(|it| (it.first.kind(), it.is_set_up, it.first.point));
        let mut runs = self.failures.iter().map(|group| &group.first);
        runs.find(|run| known.is_none() && run.point == point)
    }

    /// Takes `point` out of the plan, for the reason in `why`. That is a doubt if a pass needs the point.
    pub(super) fn leave_out(&mut self, point: Point, why: String) {
        self.left_out += 1;
        let list = match self.pending.remove(&point) {
            Some(Need::Required) => &mut self.limits.doubts,
            _ => &mut self.limits.notes,
        };
        if !list.contains(&why) {
            list.push(why);
        }
    }

    /// Takes the remaining points out of the plan, if there are any.
    pub(super) fn stop(&mut self, why: String) {
        let pending = std::mem::take(&mut self.pending);
        self.left_out += pending.len();
        let kinds = [
            (Need::Required, "that a pass needs"),
            (
                Need::FurtherRead,
                "at further reads of a kind that was tried",
            ),
            (Need::SetUp, "in the set-up of the database"),
        ];
        let counted = kinds.into_iter().filter_map(|(kind, words)| {
            let count = pending.values().filter(|need| **need == kind).count();
            (count > 0).then(|| format_count(count, words, words))
        });
        let counted = counted.collect::<Vec<_>>().join(", ");
        let all = format_count(pending.len(), "point was", "points were");
        let (least, most) = (pending.values().min(), pending.values().max());
        let sentence = match most {
            Some(Need::Required) => format!("{all} not tried: {why}"),
            _ => format!("{all} not tried ({counted}): {why}"),
        };
        match least {
            Some(Need::Required) => self.limits.doubts.push(sentence),
            Some(_) => self.limits.notes.push(sentence),
            None => {}
        }
    }

    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        let points = self.points.values();
        points.filter(|it| it.verdict == verdict).count()
    }

    pub(crate) fn count_kind(&self, kind: FailureKind) -> usize {
        let points = self.points.values();
        points.filter(|it| it.kind() == Some(kind)).count()
    }

    /// Counts the points at which the command has exited with 0.
    pub(crate) fn succeeded(&self) -> usize {
        let points = self.points.values().filter(|it| it.failure.is_none());
        points.filter(|it| it.verdict == Verdict::Passed).count()
    }

    pub(crate) fn planned(&self) -> usize {
        self.points.len() + self.pending.len()
    }

    pub(super) fn summary_line(&self) -> String {
        let (done, planned) = (self.points.len(), self.planned());
        let failed = self.count(Verdict::Failed);
        let gave_up = match self.count_kind(FailureKind::GaveUp) {
            0 => String::new(),
            count if self.allows_giving_up => format!(", {count} gave up"),
            count => format!(" ({count} only gave up)"),
        };
        format!("{done} of {planned} points, {failed} failed{gave_up}")
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn verdict(&self) -> Verdict {
        if self.count(Verdict::Failed) > 0 {
            Verdict::Failed
        } else if self.count(Verdict::Passed) < self.planned()
            || self.succeeded() == 0
            || !self.limits.doubts.is_empty()
        {
            Verdict::Unknown
        } else {
            Verdict::Passed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict_without(untried: &[Need], has_succeeded: bool) -> Verdict {
        let point = |number: usize| format!("{number}:applied:reset").parse::<Point>().unwrap();
        let mut result = SweepResult {
            pending: (2..).map(point).zip(untried.iter().copied()).collect(),
            ..SweepResult::default()
        };
        let success = PointResult {
            verdict: Verdict::Passed,
            failure: None,
            what: String::new(),
            took: Duration::ZERO,
        };
        result
            .points
            .extend(has_succeeded.then_some((point(1), success)));
        result.stop("the time ran out".to_owned());
        assert_eq!(result.left_out, untried.len());
        result.verdict()
    }

    #[test]
    fn sample_passes_only_with_a_success_and_with_all_required_points() {
        let optional = [Need::FurtherRead, Need::SetUp];
        assert!(verdict_without(&optional, true) == Verdict::Passed);
        assert!(verdict_without(&optional, false) == Verdict::Unknown);
        assert!(verdict_without(&[Need::SetUp, Need::Required], true) == Verdict::Unknown);
    }
}
