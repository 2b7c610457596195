//! Tries every fault at every request of a user's client, and judges how the client behaves.
//!
//! [`points`](crate::trials::points) runs the command once for each point. [`faulted`] reads from such a run what the
//! client did after its fault, and [`result`] groups the failures and gives the verdict.

pub(crate) mod faulted;
pub(crate) mod limits;
mod reaction;
mod repeats;
pub(crate) mod result;
mod shared;

use std::cell::RefCell;
use std::ops::ControlFlow::{Break, Continue};

use crate::base::text::format_duration;
use crate::trials::points::data::RunData;
use crate::trials::points::runner::{Baseline, Runner};
use crate::trials::points::schedule::{Progress, Schedule};
use crate::trials::points::selection::{Selection, Wanted};
use crate::trials::sweep::faulted::FaultedRun;
use crate::trials::sweep::limits::Limits;
use crate::trials::sweep::result::SweepResult;
use crate::trials::sweep::shared::SharedRuns;

/// Tries the points of `selection`, which comes from `wanted`.
pub(crate) async fn play(
    runner: &Runner<'_>,
    baseline: &Baseline,
    (wanted, selection): (&Wanted<'_>, &Selection),
    schedule: &Schedule,
    progress: &dyn Progress,
) -> SweepResult {
    let limits = Limits::of(wanted.at, runner.setup.launch, baseline, selection);
    let result = RefCell::new(SweepResult::new(selection, limits));
    let shared = (runner.data() == RunData::Shared).then(SharedRuns::default);
    let try_point = async |point| {
        if let Some(why) = shared
            .as_ref()
            .and_then(|it| it.why_left_out(point, baseline))
        {
            result.borrow_mut().leave_out(1, why);
            return Continue(result.borrow().summary_line());
        }
        let Some(outcome) = runner.try_point(point, baseline).await else {
            return Break(());
        };
        let ending = outcome.as_ref().ok().map(|hit| hit.run.ending);
        match outcome {
            Ok(hit) => result
                .borrow_mut()
                .add(FaultedRun::new(point, hit, baseline)),
            Err(miss) => {
                _ = result
                    .borrow_mut()
                    .insert(point, miss.describe(runner.data()))
            }
        }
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
    schedule.play(&selection.points, progress, try_point).await;
    let mut result = result.into_inner();
    if let Some(budget) = schedule
        .budget
        .filter(|_| !runner.interrupted.is_cancelled())
    {
        let budget = format_duration(budget);
        result.stop(format!(
            "the time of {budget} ran out; raise --budget, or sweep a shorter test"
        ));
    }
    result
}
