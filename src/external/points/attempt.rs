//! How a point finds its request.
//!
//! A point names a request of the run without faults, but a later run may send other requests, or in another order. The
//! trigger therefore counts the requests that are like this one, and a [`Matching`] says how alike they must be. An
//! attempt that shows nothing about the point is a [`Miss`]. The misses so far decide how the next attempt goes.
//! A later attempt never erases a failure: the [`Hit`] keeps the misses before it.

use std::time::SystemTime;

use crate::external::grade::overload::{HEAVY_STALLS, accepts_stalls, measure_stalls};
use crate::external::points::baseline::Baseline;
use crate::external::points::data::RunData;
use crate::external::points::point::{Matching, Point};
use crate::external::points::run::{Failure, Run, RunError};
use crate::external::points::runner::Runner;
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
    /// The attempts before this one.
    pub(crate) misses: Vec<Miss>,
}

pub(crate) enum Miss {
    Error(RunError),
    /// The command failed while the nodes got no CPU time. They then elect no leader, and a correct client gives up.
    Busy(Failure),
    /// The command succeeded, but the fault met another request.
    OtherRequest,
    /// The command succeeded, but the trigger did not fire.
    NoRequest,
    /// The command failed before the trigger fired.
    EarlyFailure(Failure),
}

impl Miss {
    fn is_failure(&self) -> bool {
        matches!(self, Miss::Busy(_) | Miss::EarlyFailure(_))
    }

    pub(crate) fn describe(&self, data: RunData) -> String {
        match self {
            Miss::Error(error) => error.to_string(),
            Miss::Busy(failure) => format!(
                "{failure}, but the machine was too busy for the nodes; try again when it is idle"
            ),
            Miss::OtherRequest => "the sequence of turns before the fault differed from the run \
                without faults; give the command one connection at a time, or try --jobs 1"
                .to_owned(),
            Miss::NoRequest => "the command sent other requests than without faults, \
                or removed the trigger with heal"
                .to_owned(),
            Miss::EarlyFailure(how) => format!("before the fault, {how}; {}", data.leftovers()),
        }
    }
}

/// Returns how the next attempt finds `request`; `None` if there have been enough.
pub(super) fn next_matching(request: &ClientRequest, misses: &[Miss]) -> Option<Matching> {
    if request.turn.is_some() {
        // Concurrent connections keep their own counts. A client that picks one at random keeps only the total. So the
        // attempts alternate.
        let next = [Matching::Exact, Matching::Method][misses.len() % 2];
        return (misses.len() < ATTEMPTS_WITH_TURNS).then_some(next);
    }
    if misses.len() >= ATTEMPTS {
        return None;
    }

    let is_sql = request.sql.is_some();
    for miss in misses.iter().rev() {
        match miss {
            Miss::OtherRequest => return Some(Matching::Exact),
            // A statement may name a table that is new in each run.
            Miss::NoRequest if is_sql => return Some(Matching::Method),
            _ => {}
        }
    }

    // A key may be random. A statement is compared without its values.
    Some(if is_sql {
        Matching::Exact
    } else {
        Matching::Method
    })
}

impl Runner<'_> {
    /// Returns the run that reached `point`, or else the last miss, if possible one in which the command failed.
    /// Returns `None` after an interruption, or if the budget ends after attempts without a failure.
    pub(crate) async fn try_point(
        &self,
        point: Point,
        baseline: &Baseline,
    ) -> Option<Result<Hit, Miss>> {
        let request = point.planned(&baseline.run.requests);
        let mut misses = Vec::new();

        while let Some(matching) = next_matching(request, &misses) {
            if !misses.is_empty() && self.setup.budget.is_spent() {
                return misses.into_iter().rfind(Miss::is_failure).map(Err);
            }

            // After a miss on a busy machine, no other point runs beside this one.
            let runs_alone = misses.iter().any(|miss| matches!(miss, Miss::Busy(_)));
            let attempt = self.attempt(point, matching, baseline, &misses);
            let outcome = if runs_alone {
                let _exclusive = self.machine.write().await;
                attempt.await?
            } else {
                let _shared = self.machine.read().await;
                attempt.await?
            };

            match outcome {
                Ok(hit) => return Some(Ok(Hit { misses, ..hit })),
                Err(miss) => misses.push(miss),
            }
        }
        misses.into_iter().max_by_key(Miss::is_failure).map(Err)
    }

    /// Runs the command once with the fault of `point`. Returns `None` after an interruption.
    async fn attempt(
        &self,
        point: Point,
        matching: Matching,
        baseline: &Baseline,
        misses: &[Miss],
    ) -> Option<Result<Hit, Miss>> {
        let trigger = point.trigger(baseline, matching);
        let (run, stalled) = measure_stalls(self.run(Some(&trigger), baseline.limit)).await;
        let run = match run.transpose()? {
            Ok(run) => run,
            Err(error) => return Some(Err(Miss::Error(error))),
        };

        if let Some(failure) = run.failure()
            && self.is_too_busy(stalled, misses)
        {
            return Some(Err(Miss::Busy(failure)));
        }
        Some(assess(point, run, &baseline.run.requests))
    }

    /// Whether a failure proves nothing, because this process has stalled for the share `stalled` of the run.
    fn is_too_busy(&self, stalled: f64, misses: &[Miss]) -> bool {
        // The user's servers have no elections that a stall could spoil.
        let has_own_nodes = self.data() == RunData::Fresh;

        // A user who raises `CLUSTER_MAX_LOAD` has a machine that is always busy. Stalls then excuse only the first
        // attempt, or no point could fail.
        let may_excuse = misses.is_empty() || !accepts_stalls();

        stalled >= HEAVY_STALLS && has_own_nodes && may_excuse
    }
}

/// Decides whether `run` shows anything about `point`.
pub(super) fn assess(point: Point, run: Run, baseline: &[LoggedRequest]) -> Result<Hit, Miss> {
    let Some((position, fired_at)) = find_firing(&run) else {
        return Err(run.failure().map_or(Miss::NoRequest, Miss::EarlyFailure));
    };

    // A failure after a fault is evidence wherever the fault has hit. A success is not.
    if run.ending.is_success() && is_other_request(point, &run.requests[..=position], baseline) {
        return Err(Miss::OtherRequest);
    }
    Ok(Hit {
        run,
        position,
        fired_at,
        misses: Vec::new(),
    })
}

/// Returns the position of the request that fired our trigger, and the time.
fn find_firing(run: &Run) -> Option<(usize, SystemTime)> {
    let ours = run.trigger.as_ref()?;

    for (position, logged) in run.requests.iter().enumerate() {
        if let Some((_, time)) = logged.fired.iter().find(|(name, _)| name == ours) {
            return Some((position, *time));
        }
    }
    None
}

/// Whether the fault, at the last of `requests`, has hit another request than that of `point`, as far as the log shows.
fn is_other_request(point: Point, requests: &[LoggedRequest], baseline: &[LoggedRequest]) -> bool {
    let hit = &requests[requests.len() - 1].request;
    let planned = point.planned(baseline);

    if planned.turn.is_some() {
        return !hit.is_same(planned) || has_other_turns(requests, baseline, point.request - 1);
    }

    // A request that the baseline lacks may be the planned one, with a random key.
    !hit.is_same(planned) && baseline.iter().any(|logged| logged.request.is_same(hit))
}

#[cfg(test)]
mod tests {
    use super::Matching::{Exact, Method};
    use super::Miss::{NoRequest, OtherRequest};
    use super::next_matching;
    use crate::external::points::test_log::log;

    #[test]
    fn latest_telling_miss_decides_the_next_matching() {
        for (request, misses, expected) in [
            ("INCR a", vec![], Some(Method)),
            ("INCR a", vec![OtherRequest, NoRequest], Some(Exact)),
            ("INCR a", vec![NoRequest, NoRequest, NoRequest], None),
            ("INSERT t @1", vec![], Some(Exact)),
            ("INSERT t @1", vec![OtherRequest, NoRequest], Some(Method)),
            ("INSERT t @1", vec![NoRequest, OtherRequest], Some(Exact)),
        ] {
            let next = next_matching(&log(request)[0].request, &misses);
            assert_eq!(next, expected, "{request}");
        }
    }
}
