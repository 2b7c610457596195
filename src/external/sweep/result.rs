//! Collects the outcomes of a sweep, groups equal failures, and fills the record.
//!
//! Each point begins as *pending*. It then gets a result, or is *left out* of the plan. A sweep passes only if the
//! command passed each point of the plan, and no doubt remains. To leave out a required point is such a doubt.
//!
//! A failure that a run without faults also shows is *withdrawn*, and its points become unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::text::{format_count, join};
use crate::external::points::attempt::Miss;
use crate::external::points::errors::{Cause, StatedError};
use crate::external::points::point::Point;
use crate::external::points::run::Failure;
use crate::external::points::selection::{Need, Selection};
use crate::external::sweep::exemptions::Exemptions;
use crate::external::sweep::faulted::{DoubledWrite, FailureKind, FaultedRun, Signature};
use crate::external::sweep::limits::Limits;
use crate::trials::record::{Case, Finding, Record, Role, Verdict};

const WENT_ON: &str = "the command went on after a connection error, got further responses, and then failed, \
    so that error may hide a failed check; let the test retry, or end at its first error, \
    or use a test runner such as pytest, which reports each failure";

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
    /// The gravest kind of failure comes first. The points of a group may also have passed, or be unknown.
    pub(crate) failures: Vec<Group>,
    /// The points at which the command succeeded although it may have doubled a write.
    pub(crate) warnings: BTreeMap<DoubledWrite, Vec<Point>>,
    pub(super) exemptions: Exemptions,
    /// One of each kind of failure that runs without faults have shown.
    clean_failures: Vec<Failure>,
}

/// Failures with one signature.
pub(crate) struct Group {
    signature: Signature,
    /// Whether `first` has its fault in the set-up of the database.
    is_set_up: bool,
    /// The run that stands for the group: that of the earliest point, if possible outside the set-up.
    pub(crate) first: FaultedRun,
    /// The point of `first`, and then the others in order.
    pub(crate) points: Vec<Point>,
}

impl Group {
    fn merge(&mut self, other: Group) {
        self.points.extend(other.points);
        if (other.is_set_up, other.first.point) < (self.is_set_up, self.first.point) {
            self.is_set_up = other.is_set_up;
            self.first = other.first;
        }

        let first = self.first.point;
        self.points.sort_by_key(|point| (*point != first, *point));
    }
}

pub(crate) struct PointResult {
    pub(crate) verdict: Verdict,
    /// How the command has failed, also if that is allowed.
    pub(crate) failure: Option<PointFailure>,
    /// What happened, or why the point was not reached.
    pub(crate) what: String,
    pub(crate) took: Duration,
}

pub(crate) struct PointFailure {
    pub(crate) kind: FailureKind,
    pub(crate) error: StatedError,
}

impl PointResult {
    pub(crate) fn kind(&self) -> Option<FailureKind> {
        Some(self.failure.as_ref()?.kind)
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

    /// Takes a point at which no attempt has shown anything.
    pub(super) fn add_miss(&mut self, point: Point, what: String) {
        self.pending.remove(&point);
        let entry = PointResult {
            verdict: Verdict::Unknown,
            failure: None,
            what,
            took: Duration::ZERO,
        };
        self.points.insert(point, entry);
    }

    /// Takes the run of a point, and the attempts before it. Returns the run if it is the first failure of its group.
    pub(super) fn add(&mut self, faulted: FaultedRun, misses: &[Miss]) -> Option<&FaultedRun> {
        let point = faulted.point;
        let need = self.pending.remove(&point);
        let result = self.judge(&faulted);

        if result.verdict == Verdict::Passed {
            // A busy machine explains a timeout, but a failed check may be a race in the client.
            if let Some(failure) = misses.iter().find_map(failed_check_on_busy_machine) {
                self.add_unrepeated(point, failure);
                return None;
            }
            self.exemptions.add(&faulted, misses);
        }

        if result.verdict == Verdict::Unknown {
            self.limits.add_doubt(WENT_ON.to_owned());
        }
        self.points.insert(point, result);

        if faulted.run.ending.is_success() {
            self.warn_of_doubled_write(&faulted);
            return None;
        }

        self.add_failure(Group {
            signature: faulted.signature(),
            is_set_up: need == Some(Need::SetUp),
            first: faulted,
            points: vec![point],
        })
    }

    /// Takes a point whose check has failed on a busy machine, and whose next attempt has passed.
    fn add_unrepeated(&mut self, point: Point, failure: &Failure) {
        let what = format!("on a busy machine, {failure}, and then a second attempt passed");
        self.limits.add_doubt(format!(
            "at {point}, {what}; that may be a rare bug, so try again with --jobs 1"
        ));

        let entry = PointResult {
            verdict: Verdict::Unknown,
            failure: Some(PointFailure {
                kind: FailureKind::Assertion,
                error: failure.error.clone(),
            }),
            what,
            took: Duration::ZERO,
        };
        self.points.insert(point, entry);
    }

    fn judge(&self, faulted: &FaultedRun) -> PointResult {
        let run = &faulted.run;
        let kind = (!run.ending.is_success()).then(|| faulted.kind());
        let verdict = match kind {
            None => Verdict::Passed,
            Some(FailureKind::GaveUp) if self.allows_giving_up => Verdict::Passed,
            Some(FailureKind::WentOn) if self.allows_giving_up => Verdict::Unknown,
            Some(_) => Verdict::Failed,
        };

        PointResult {
            verdict,
            failure: kind.map(|kind| PointFailure {
                kind,
                error: run.error.clone(),
            }),
            what: faulted.sentence(),
            took: run.took,
        }
    }

    fn warn_of_doubled_write(&mut self, faulted: &FaultedRun) {
        if let Some(write) = faulted.doubled_write() {
            let points = self.warnings.entry(write).or_default();
            let position = points.partition_point(|point| *point < faulted.point);
            points.insert(position, faulted.point);
        }
    }

    /// Takes a group of one failure. Returns its run unless it joins an earlier group.
    fn add_failure(&mut self, new: Group) -> Option<&FaultedRun> {
        let point = new.first.point;
        let known = self
            .failures
            .iter()
            .position(|group| group.signature == new.signature);
        match known {
            Some(position) => self.failures[position].merge(new),
            None => self.failures.push(new),
        }
        self.failures
            .sort_by_key(|group| (group.first.kind(), group.is_set_up, group.first.point));

        if known.is_some() {
            return None;
        }
        let mut runs = self.failures.iter().map(|group| &group.first);
        runs.find(|run| run.point == point)
    }

    /// Whether a failure still needs runs without faults to confirm it.
    pub(super) fn may_have_failed_by_chance(&self) -> bool {
        self.failures.iter().any(|group| self.may_be_chance(group))
    }

    /// No run without faults doubles a write, so such a failure needs no confirmation.
    fn may_be_chance(&self, group: &Group) -> bool {
        self.verdict_of(group) == Verdict::Failed && !group.first.may_have_doubled()
    }

    /// Makes each point unknown that has failed like `clean`, which is a run without faults.
    pub(super) fn withdraw_failures_like(&mut self, clean: &Failure, advice: &str) {
        if !self.may_have_failed_by_chance()
            || self.clean_failures.iter().any(|known| known.is_like(clean))
        {
            return;
        }
        self.clean_failures.push(clean.clone());

        let mut withdrawn = Vec::<Point>::new();
        for group in self
            .failures
            .iter()
            .filter(|group| self.may_be_chance(group))
        {
            let failure = group.first.run.failure().expect("it has failed");
            if failure.is_like(clean) {
                withdrawn.extend(&group.points);
            }
        }

        if withdrawn.is_empty() {
            let note =
                format!("the command also failed without any fault, but in another way: {clean}");
            return self.limits.notes.push(note);
        }

        for point in &withdrawn {
            self.points.get_mut(point).expect("it was tried").verdict = Verdict::Unknown;
        }
        self.limits.add_doubt(format!(
            "without any fault, {clean} too, so the fault may not be the cause; {advice}"
        ));
    }

    /// A test framework often reports a lost connection in words of its own, which look like a bug of the client.
    pub(super) fn note_failures_in_set_up(&mut self) {
        let is_counted = |group: &Group| {
            let is_other_error = group.first.kind() < FailureKind::GaveUp;
            group.is_set_up && is_other_error && self.verdict_of(group) == Verdict::Failed
        };

        if self.failures.iter().any(is_counted) {
            self.limits.notes.push(String::from(
                "some failures are in the set-up of the database, so they may be those of your test \
                 framework; to test only your own code, select one of its tables with --key",
            ));
        }
    }

    pub(crate) fn verdict_of(&self, group: &Group) -> Verdict {
        self.points[&group.first.point].verdict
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
        let needs: Vec<Need> = std::mem::take(&mut self.pending).into_values().collect();
        if needs.is_empty() {
            return;
        }
        self.left_out += needs.len();

        let sentence = format!("{}: {why}", describe_untried(&needs));
        if needs.contains(&Need::Required) {
            self.limits.doubts.push(sentence);
        } else {
            self.limits.notes.push(sentence);
        }
    }

    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.count_where(|result| result.verdict == verdict)
    }

    pub(crate) fn count_kind(&self, kind: FailureKind) -> usize {
        self.count_where(|result| result.kind() == Some(kind))
    }

    /// Counts the points at which the command has exited with 0.
    pub(crate) fn succeeded(&self) -> usize {
        self.count_where(|result| result.verdict == Verdict::Passed && result.failure.is_none())
    }

    fn count_where(&self, is_counted: impl Fn(&PointResult) -> bool) -> usize {
        self.points
            .values()
            .filter(|result| is_counted(result))
            .count()
    }

    /// Counts the points that are not left out.
    pub(crate) fn planned(&self) -> usize {
        self.points.len() + self.pending.len()
    }

    pub(super) fn summary_line(&self) -> String {
        let done = self.points.len();
        let planned = self.planned();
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

    /// `case` describes a point for JUnit.
    pub(crate) fn record(&self, case: impl Fn(Point, &PointResult) -> Case) -> Record {
        let mut record = self.limits.record();
        if self.is_interrupted() {
            record.interrupt("the sweep was interrupted");
        }

        for (point, result) in &self.points {
            let case = case(*point, result);
            let what = format!("at {point}, {}", result.what);

            // A command that gives up has not run its own checks after the fault.
            if result.verdict == Verdict::Passed && result.failure.is_some() {
                record.add_case(case, Role::Optional, Finding::untested(what));
            } else {
                record.add_case(case, Role::Required, Finding::of_part(result.verdict, what));
            }
        }
        record
    }
}

fn failed_check_on_busy_machine(miss: &Miss) -> Option<&Failure> {
    match miss {
        Miss::Busy(failure) if failure.error.cause == Cause::Assertion => Some(failure),
        _ => None,
    }
}

/// Counts the untried points, and tells their kinds apart unless all are required.
fn describe_untried(needs: &[Need]) -> String {
    let total = format_count(needs.len(), "point was", "points were");
    if needs.iter().all(|need| *need == Need::Required) {
        return format!("{total} not tried");
    }

    let mut counts = Vec::new();
    for (kind, words) in [
        (Need::Required, "that a pass needs"),
        (
            Need::FurtherRead,
            "at further reads of a kind that was tried",
        ),
        (Need::SetUp, "in the set-up of the database"),
    ] {
        let count = needs.iter().filter(|need| **need == kind).count();
        if count > 0 {
            counts.push(format_count(count, words, words));
        }
    }
    format!("{total} not tried ({})", join(counts, ", "))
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
        result.record(|_, _| Case::default()).verdict()
    }

    #[test]
    fn sample_passes_only_with_a_success_and_with_all_required_points() {
        let optional = [Need::FurtherRead, Need::SetUp];
        assert!(verdict_without(&optional, true) == Verdict::Passed);
        assert!(verdict_without(&optional, false) == Verdict::Unknown);
        assert!(verdict_without(&[Need::SetUp, Need::Required], true) == Verdict::Unknown);
    }
}
