//! Tries every fault at every request of a user's client, and judges how the client behaves.
//!
//! [`points`](crate::external::points) runs the command once for each point. [`faulted`] reads from such a run what the
//! client did after its fault, and [`result`] groups the failures and gives the verdict.

pub(crate) mod faulted;
pub(crate) mod limits;
mod reaction;
mod repeats;
pub(crate) mod result;
mod shared;

use std::cell::RefCell;
use std::ops::ControlFlow::{Break, Continue};

use crate::base::text::{cut, format_duration};
use crate::external::points::attempt::Miss;
use crate::external::points::data::RunData;
use crate::external::points::baseline::Baseline;
use crate::external::points::runner::Runner;
use crate::external::points::schedule::{Progress, Schedule};
use crate::external::points::selection::{Need, Selection, Wanted};
use crate::external::sweep::faulted::{FailureKind, FaultedRun};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::{SweepResult, Verdict};
use crate::external::sweep::shared::SharedRuns;

/// Tries the points of `selection`, which comes from `wanted`.
pub(crate) async fn play(
    runner: &Runner<'_>,
    baseline: &Baseline,
    (wanted, selection): (&Wanted<'_>, &Selection),
    schedule: &Schedule,
    progress: &dyn Progress,
    allows_giving_up: bool,
) -> SweepResult {
    let limits = Limits::of(wanted.at, runner.setup.launch, baseline, selection);
    let result = RefCell::new(SweepResult::new(selection, limits, allows_giving_up));
    let shared = (runner.data() == RunData::Shared).then(SharedRuns::default);
    let try_point = async |point| {
        if let Some(why) = shared
            .as_ref()
            .and_then(|it| it.why_left_out(point, baseline))
        {
            result.borrow_mut().leave_out(point, why);
            return Continue(result.borrow().summary_line());
        }
        let Some(outcome) = runner.try_point(point, baseline).await else {
            return Break(());
        };
        let ending = outcome.as_ref().ok().map(|hit| hit.run.ending);
        match outcome {
            Ok(hit) => {
                if let Some(new) = result
                    .borrow_mut()
                    .add(FaultedRun::new(point, hit, baseline))
                    && selection.points.len() > 1
                {
                    progress.tell(&news(new));
                }
            }
            // A loop that polls has another length in each run.
            Err(Miss::NoRequest | Miss::OtherRequest)
                if selection.needs[&point] != Need::Required =>
            {
                let why = "the client did not send some of the further reads, or of the requests of its set-up, again in later runs";
                result.borrow_mut().leave_out(point, why.to_owned());
            }
            Err(miss) => result
                .borrow_mut()
                .add_unreached(point, miss.describe(runner.data())),
        }
        progress.summarize(result.borrow().summary_line());
        if let Some(shared) = shared
            .as_ref()
            .filter(|_| selection.points.last() != Some(&point))
            && let Some(why) = shared.why_spoiled(point, ending, runner, baseline).await
        {
            result.borrow_mut().stop(why);
            return Break(());
        }
        Continue(result.borrow().summary_line())
    };
    progress.summarize(result.borrow().summary_line());
    schedule.play(&selection.points, progress, try_point).await;
    let mut result = result.into_inner();
    if let Some(budget) = schedule
        .budget
        .limit
        .filter(|_| !runner.interrupted.is_cancelled())
    {
        let budget = format_duration(budget);
        result.stop(format!(
            "the time of {budget} ran out; raise --budget, select points with --method or --key, or sweep a shorter test"
        ));
    }
    if result.succeeded() == 0 && result.count(Verdict::Passed) > 0 {
        let doubt = "the command gave up at every point that was tried, so its own checks never ran after a fault; let the client or the test retry";
        result.limits.doubts.push(doubt.to_owned());
    }
    result
}

fn news(faulted: &FaultedRun) -> String {
    let (point, line) = (faulted.point, &faulted.run.error.line);
    match faulted.kind() {
        FailureKind::GaveUp => {
            format!(
                "at {point}, the command gave up with a connection error; such points share one entry"
            )
        }
        _ => format!(
            "found at {point}: {}\n    {}",
            faulted.sentence(),
            cut(line, 200)
        ),
    }
}
