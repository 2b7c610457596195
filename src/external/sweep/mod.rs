//! Injects one fault at a time into the requests of a user's client, and judges how the client behaves.
//!
//! [`points`](crate::external::points) runs the command once for each point. [`faulted`] reads from such a run what the
//! client did after its fault, and [`result`] groups the failures and gives the verdict. After the points, further
//! runs without faults show whether the command also fails by itself.

mod blame;
mod exemptions;
pub(crate) mod faulted;
pub(crate) mod limits;
mod reaction;
mod repeats;
pub(crate) mod result;
mod sentence;
mod shared;
mod untried;

use std::cell::RefCell;
use std::ops::ControlFlow::{self, Break, Continue};

use crate::base::text::{cut, format_duration};
use crate::external::points::attempt::{Hit, Miss};
use crate::external::points::baseline::Baseline;
use crate::external::points::data::RunData;
use crate::external::points::further_runs::{FURTHER_RUNS, FurtherRuns, describe_too_few};
use crate::external::points::point::Point;
use crate::external::points::run::{Ending, Failure, RunError};
use crate::external::points::runner::Runner;
use crate::external::points::schedule::{Progress, Schedule};
use crate::external::points::selection::{Need, Selection};
use crate::external::sweep::faulted::{FailureKind, FaultedRun};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::SweepResult;
use crate::external::sweep::shared::{SharedRuns, fails_twice};
use crate::model::wire::triggers::Moment;
use crate::trials::record::Verdict;

/// The progress shows so much of the error of a new failure.
const ERROR_CHARACTERS: usize = 200;

/// What a sweep tries, and how it judges.
pub(crate) struct Plan<'a> {
    pub(crate) selection: Selection,
    pub(crate) schedule: Schedule,
    /// The moments of `--at`. Empty for all.
    pub(crate) moments: &'a [Moment],
    /// Whether a command passes a point at which it fails only with a connection error.
    pub(crate) allows_giving_up: bool,
}

/// Tries the points of `plan`, until all are done, the budget ends, or the user interrupts.
pub(crate) async fn play(
    runner: &Runner<'_>,
    baseline: &Baseline,
    plan: &Plan<'_>,
    progress: &dyn Progress,
) -> SweepResult {
    let Plan {
        selection,
        schedule,
        ..
    } = plan;
    let limits = Limits::of(plan.moments, runner, baseline, selection);
    let sweep = Sweep {
        runner,
        baseline,
        selection,
        progress,
        shared: (runner.data() == RunData::Shared).then(SharedRuns::default),
        result: RefCell::new(SweepResult::new(selection, limits, plan.allows_giving_up)),
        early_failures: RefCell::default(),
    };

    progress.summarize(sweep.summary_line());
    let try_point = async |point| sweep.try_point(point).await;
    schedule.play(&selection.points, progress, try_point).await;
    sweep.rule_out_chance().await;

    // Points that remain without an interruption are those for which the budget did not suffice.
    let mut result = sweep.result.into_inner();
    if let Some(budget) = schedule.budget.limit
        && !runner.interrupted.is_cancelled()
    {
        result.stop(format!(
            "the time of {} ran out; raise --budget, \
             select points with --method or --key, or sweep a shorter test",
            format_duration(budget)
        ));
    }

    if result.succeeded() == 0 && result.count(Verdict::Passed) > 0 {
        let doubt = "the command gave up at every point that was tried, \
                     so its own checks never ran after a fault; let the client or the test retry";
        result.limits.doubts.push(doubt.to_owned());
    }

    result.note_failures_in_set_up();
    result.limits.notes.extend(result.exemptions.notes());
    result
}

/// A sweep in progress. Its points run concurrently on one thread, so no borrow of `result` may span an `await`.
struct Sweep<'a> {
    runner: &'a Runner<'a>,
    baseline: &'a Baseline,
    selection: &'a Selection,
    progress: &'a dyn Progress,
    /// Present if all runs use the same servers.
    shared: Option<SharedRuns>,
    result: RefCell<SweepResult>,
    /// The failures of the attempts that ended before their fault.
    early_failures: RefCell<Vec<Failure>>,
}

impl Sweep<'_> {
    /// Returns the summary of all points so far, or `Break` if no further point may start.
    async fn try_point(&self, point: Point) -> ControlFlow<(), String> {
        if let Some(shared) = &self.shared
            && let Some(why) = shared.why_left_out(point, self.baseline)
        {
            self.result.borrow_mut().leave_out(point, why);
            return Continue(self.summary_line());
        }

        let Some(outcome) = self.runner.try_point(point, self.baseline).await else {
            return Break(());
        };
        let ending = outcome.as_ref().ok().map(|hit| hit.run.ending);
        match outcome {
            Ok(hit) => self.record_hit(point, hit),
            Err(miss) => self.record_miss(point, &miss),
        }
        self.progress.summarize(self.summary_line());

        if let Some(shared) = &self.shared
            && matches!(ending, Some(Ending::TimedOut(_)))
        {
            shared.count_hang(point, self.baseline);
        }

        if let Some(why) = self.why_servers_are_spoiled(point, ending).await {
            self.result.borrow_mut().stop(why);
            return Break(());
        }
        Continue(self.summary_line())
    }

    fn record_hit(&self, point: Point, mut hit: Hit) {
        let misses = std::mem::take(&mut hit.misses);
        for miss in &misses {
            self.keep_early_failure(miss);
        }

        let mut result = self.result.borrow_mut();
        let allows_giving_up = result.allows_giving_up;
        let new_failure = result.add(FaultedRun::new(point, hit, self.baseline), &misses);

        // With only one point, the report follows at once.
        if let Some(failure) = new_failure
            && self.selection.points.len() > 1
        {
            self.progress.tell(&announcement(failure, allows_giving_up));
        }
    }

    fn record_miss(&self, point: Point, miss: &Miss) {
        self.keep_early_failure(miss);

        let mut result = self.result.borrow_mut();
        let was_not_sent = matches!(miss, Miss::NoRequest | Miss::OtherRequest);
        let is_optional = self.selection.needs[&point] != Need::Required;

        // A loop that polls has another length in each run.
        if was_not_sent && is_optional {
            let why = "the client did not send some of the further reads, \
                       or of the requests of its set-up, again in later runs";
            result.leave_out(point, why.to_owned());
        } else {
            result.add_miss(point, miss.describe(self.runner.data()));
        }
    }

    fn keep_early_failure(&self, miss: &Miss) {
        if let Miss::EarlyFailure(failure) = miss {
            self.early_failures.borrow_mut().push(failure.clone());
        }
    }

    /// Withdraws the failures that a run without faults shows too: those of a flaky test, or of one that has used up
    /// its data.
    async fn rule_out_chance(&self) {
        for failure in self.early_failures.take() {
            self.withdraw_failures_like(&failure);
        }

        // A flaky test has had only one chance to fail at each point.
        let tried = self.result.borrow().points.len();
        let runs = FurtherRuns::default();

        for number in (0..FURTHER_RUNS).take(tried) {
            if !self.result.borrow().may_have_failed_by_chance() {
                return;
            }
            if !runs.has_time(self.runner.setup.budget) {
                return self.add_note(describe_too_few(number));
            }

            self.progress
                .summarize("running the command without faults again".to_owned());
            match runs.measure(self.run_without_faults(number)).await {
                _ if self.runner.interrupted.is_cancelled() => {
                    return self.add_note(describe_too_few(number));
                }
                Ok(None) => {}
                Ok(Some(failure)) => self.withdraw_failures_like(&failure),
                Err(error) => {
                    return self.add_note(format!(
                        "we could not run the command without faults again: {error}"
                    ));
                }
            }
        }
    }

    /// `number` counts the further runs before this one.
    async fn run_without_faults(&self, number: u32) -> Result<Option<Failure>, RunError> {
        let may_find_leftovers = number == 0 && self.shared.is_some();
        if may_find_leftovers {
            return fails_twice(self.runner, self.baseline).await;
        }
        self.runner.fails_without_faults(self.baseline).await
    }

    fn withdraw_failures_like(&self, clean: &Failure) {
        let advice = match (self.runner.data(), &self.runner.setup.before) {
            (RunData::Fresh, _) => "fix the flaky test, or try --jobs 1 if the runs share files",
            (RunData::Shared, None) => {
                "reset the data with --before COMMAND, or fix the flaky test"
            }
            (RunData::Shared, Some(_)) => "fix the flaky test, or let --before reset all data",
        };
        self.result
            .borrow_mut()
            .withdraw_failures_like(clean, advice);
    }

    fn add_note(&self, note: String) {
        self.result.borrow_mut().limits.notes.push(note);
    }

    /// Checks the shared servers after `point`, if another point follows. `ending` is `None` after a miss.
    async fn why_servers_are_spoiled(
        &self,
        point: Point,
        ending: Option<Ending>,
    ) -> Option<String> {
        let shared = self.shared.as_ref()?;
        if self.selection.points.last() == Some(&point) {
            return None;
        }

        // A run that succeeds may leave bad data too. That shows only once a later point fails because of it.
        if ending.is_some_and(Ending::is_success) {
            return None;
        }
        shared.why_spoiled(point, self.runner, self.baseline).await
    }

    fn summary_line(&self) -> String {
        self.result.borrow().summary_line()
    }
}

/// Describes the first failure of its group.
fn announcement(failure: &FaultedRun, allows_giving_up: bool) -> String {
    let point = failure.point;
    if failure.kind() == FailureKind::GaveUp {
        return format!(
            "at {point}, the command gave up with a connection error; \
             such points share one entry"
        );
    }

    if failure.kind() == FailureKind::WentOn && allows_giving_up {
        return format!("no verdict at {point}: {}", failure.sentence());
    }

    let error = cut(&failure.run.error.line, ERROR_CHARACTERS);
    format!("found at {point}: {}\n    {error}", failure.sentence())
}
