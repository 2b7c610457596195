//! How a point finds its request.
//!
//! A point names a request of the run without faults, but a later run may send other requests, or in another order. The
//! trigger therefore counts the requests that are like this one, and a [`Matching`] says how alike they must be. An
//! attempt that shows nothing about the point is a [`Miss`]. The misses so far decide how the next attempt goes.

use std::time::SystemTime;

use crate::external::grade::overload::{HEAVY_STALLS, accepts_stalls, measure_stalls};
use crate::external::points::data::RunData;
use crate::external::points::point::{Matching, Point};
use crate::external::points::run::{Ending, Run, RunError};
use crate::external::points::runner::{Baseline, Runner};
use crate::external::points::traffic::has_other_turns;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::ClientRequest;

const ATTEMPTS: usize = 3;
/// On a busy machine, races shift the turns of some runs. This also limits the runs without faults.
pub(super) const ATTEMPTS_WITH_TURNS: usize = 6;

/// A run in which the fault of a point was injected.
pub(crate) struct Hit {
    pub(crate) run: Run,
    /// The position of the request that fired the trigger.
    pub(crate) position: usize,
    pub(crate) fired_at: SystemTime,
}

pub(crate) enum Miss {
    Error(RunError),
    /// The command failed while the nodes got no CPU time. They then elect no leader, and a correct client gives up.
    Busy(Ending),
    /// The command succeeded, but the fault met another request.
    OtherRequest,
    /// The command succeeded, but the trigger did not fire.
    NoRequest,
    /// The command failed before the trigger fired. The text tells how.
    EarlyFailure(String),
}

impl Miss {
    pub(crate) fn describe(&self, data: RunData) -> String {
        match self {
            Miss::Error(error) => error.to_string(),
            Miss::Busy(ending) => format!("{ending}, but the machine was too busy for the nodes; try again when it is idle"),
            Miss::OtherRequest => "the sequence of turns before the fault differed from the run without faults; give the command one connection at a time, or try --jobs 1".to_owned(),
            Miss::NoRequest => "the command sent other requests than without faults, or removed the trigger with heal".to_owned(),
            Miss::EarlyFailure(how) => format!("before the fault, {how}; {}", data.leftovers()),
        }
    }
}

/// Returns how the next attempt finds `request`; `None` if there have been enough.
fn next_matching(request: &ClientRequest, misses: &[Miss]) -> Option<Matching> {
    if request.turn.is_some() {
        // Concurrent connections keep their own counts. A client that picks one at random keeps only the total.
        let next = [Matching::Exact, Matching::Method][misses.len() % 2];
        return (misses.len() < ATTEMPTS_WITH_TURNS).then_some(next);
    }
    let learned = misses.iter().rev().find_map(|miss| match miss {
        Miss::OtherRequest => Some(Matching::Exact),
        // A statement may name a table that is new in each run.
        Miss::NoRequest if request.sql.is_some() => Some(Matching::Method),
        _ => None,
    });
    // A statement has no values, and so none that are random.
    let first = request
        .sql
        .as_ref()
        .map_or(Matching::Method, |_| Matching::Exact);
    (misses.len() < ATTEMPTS).then_some(learned.unwrap_or(first))
}

impl Runner<'_> {
    /// Returns the run that reached `point`, or else the last miss; `None` after an interruption, or if the budget
    /// ends between two attempts.
    pub(crate) async fn try_point(
        &self,
        point: Point,
        baseline: &Baseline,
    ) -> Option<Result<Hit, Miss>> {
        let (requests, mut misses) = (&baseline.run.requests, Vec::new());
        while let Some(matching) = next_matching(point.planned(requests), &misses) {
            if !misses.is_empty() && self.setup.budget.is_spent() {
                return None;
            }
            let trigger = point.trigger(baseline, matching);
            let _turn = match misses.iter().any(|miss| matches!(miss, Miss::Busy(_))) {
                true => (None, Some(self.machine.write().await)),
                false => (Some(self.machine.read().await), None),
            };
            let (run, stalled) = measure_stalls(self.run(Some(&trigger), baseline.limit)).await;
            let run = run.transpose()?.map_err(Miss::Error);

            // On a machine that is always busy, stalls excuse only the first attempt. Otherwise no point could fail.
            let is_excusable = misses.is_empty() || !accepts_stalls();
            let is_busy = is_excusable && stalled >= HEAVY_STALLS;

            match run.and_then(|run| self.assess(point, run, is_busy, requests)) {
                Ok(hit) => return Some(Ok(hit)),
                Err(miss) => misses.push(miss),
            }
        }
        misses.pop().map(Err)
    }

    fn assess(
        &self,
        point: Point,
        run: Run,
        is_busy: bool,
        baseline: &[LoggedRequest],
    ) -> Result<Hit, Miss> {
        let is_success = run.ending.is_success();
        // The user's servers have no elections that a stall could spoil.
        if !is_success && is_busy && self.data() == RunData::Fresh {
            return Err(Miss::Busy(run.ending));
        }
        let fired = run
            .requests
            .iter()
            .enumerate()
            .find_map(|(position, logged)| {
                let mut fired = logged.fired.iter();
                Some((
                    position,
                    fired
                        .find(|(name, _)| Some(name) == run.trigger.as_ref())?
                        .1,
                ))
            });
        match fired {
            None if is_success => Err(Miss::NoRequest),
            None => Err(Miss::EarlyFailure(run.failure())),
            // A failure after a fault is evidence wherever the fault struck. A success is not.
            Some((position, _))
                if is_success && is_other(point, &run.requests[..=position], baseline) =>
            {
                Err(Miss::OtherRequest)
            }
            Some((position, fired_at)) => Ok(Hit {
                run,
                position,
                fired_at,
            }),
        }
    }
}

/// Whether the last of `requests`, which met the fault, is another one than that of `point`, as far as the traffic shows.
fn is_other(point: Point, requests: &[LoggedRequest], baseline: &[LoggedRequest]) -> bool {
    let (met, planned) = (
        &requests[requests.len() - 1].request,
        point.planned(baseline),
    );
    if planned.turn.is_some() {
        return !met.is_same(planned) || has_other_turns(requests, baseline, point.request - 1);
    }
    // A request that the baseline lacks may be the planned one, with a random key.
    !met.is_same(planned) && baseline.iter().any(|logged| logged.request.is_same(met))
}
