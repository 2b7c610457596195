//! Recognises results that a busy machine may have caused.
//!
//! Late heartbeats depose the leaders of a correct program, and late answers let a wrong one pass. There are two signs
//! of a busy machine: the timers of this process end late, or a thread that computes gets little time on a core. The
//! second sign is needed because the system prefers a process that mostly sleeps, as this one does.
//!
//! For the first sign, a task sleeps in short ticks during the check, and the ticks that take too long count as stalls.
//! For the second, a thread reads the clock in a loop. A gap between two readings is time in which it did not run, so
//! its share of a core estimates how many processes compete for each core.
//!
//! The load never excuses a crash, a wrong history, or two leaders in one term. `CLUSTER_MAX_LOAD` raises the limit for
//! the load. With a raised limit, a sweep lets stalls excuse only the first attempt at a point.

use std::time::{Duration, Instant};

use crate::base::event::Event;
use crate::base::task;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::failure::{Concern, Failure};

const TICK: Duration = Duration::from_millis(10);
/// A tick that takes longer is a stall.
const MAX_TICK: Duration = Duration::from_millis(50);

/// If this process stalls for such a share of a run, a failure proves nothing.
pub(crate) const HEAVY_STALLS: f64 = 0.2;
/// So many processes for each core are a heavy load. Heavy stalls count as the same.
const HEAVY_LOAD: f64 = 6.0;
/// Sets another limit for the load, for a machine that is always busy.
const MAX_LOAD_VARIABLE: &str = "CLUSTER_MAX_LOAD";
const SAMPLE_TIME: Duration = Duration::from_millis(400);
/// A longer time between two looks at the clock means that the thread did not run.
const MAX_GAP: Duration = Duration::from_micros(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overload {
    None,
    /// The check deserves another run, alone.
    Possible,
    /// The result proves nothing.
    Likely,
}

/// Returns the result of `work`, and the share of its time in which this process stalled.
pub(crate) async fn measure_stalls<T>(work: impl Future<Output = T>) -> (T, f64) {
    let (began, mut stalled) = (Instant::now(), Duration::ZERO);
    let mut work = std::pin::pin!(work);
    loop {
        let before = Instant::now();
        tokio::select! {
            result = &mut work => return (result, stalled.div_duration_f64(began.elapsed())),
            // A task waits in the same queues as the proxy.
            _ = task::spawn(tokio::time::sleep(TICK)) => {}
        }
        if before.elapsed() > MAX_TICK {
            stalled += before.elapsed();
        }
    }
}

/// Returns whether the machine is heavily loaded now, or was during a run with this share of stalls.
pub(crate) async fn is_heavy(stalled: f64) -> bool {
    let is_busy = task::run_blocking(is_busy_now).await;
    is_busy.unwrap_or(false) || (stalled >= HEAVY_STALLS && !accepts_stalls())
}

/// Computes for a moment, to find out whether the machine is heavily loaded.
pub(crate) fn is_busy_now() -> bool {
    1.0 / share_of_core() > max_load()
}

/// Returns whether the user wants verdicts despite heavy stalls.
pub(crate) fn accepts_stalls() -> bool {
    max_load() > HEAVY_LOAD
}

fn max_load() -> f64 {
    let limit = std::env::var(MAX_LOAD_VARIABLE).ok();

    limit.and_then(|it| it.parse().ok()).unwrap_or(HEAVY_LOAD)
}

fn share_of_core() -> f64 {
    let began = Instant::now();
    let (mut latest, mut ran) = (began, Duration::ZERO);
    while latest - began < SAMPLE_TIME {
        let gap = latest.elapsed();
        if gap < MAX_GAP {
            ran += gap;
        }
        latest += gap;
    }
    ran.div_duration_f64(latest - began)
}

/// No delay excuses a crash, a wrong history or two leaders of one term. A wrong answer counts unless there were more
/// elections than the faults explain.
pub(crate) fn assess(
    failure: &Failure,
    run: &RecordedRun,
    stalled: f64,
    is_heavy: bool,
) -> Overload {
    let leaders = run
        .events
        .iter()
        .filter(|timed| matches!(timed.event, Event::Leader { .. }));
    let has_more_elections = leaders.count() > 1 + run.faults.len();
    let mismatch = &failure.mismatch;
    let is_about_time = mismatch.is_timeout || mismatch.concern == Concern::Roles;
    // A cause that the roles show, such as nodes that never begin an election, needs no second run.
    let is_explained = mismatch.cause.is_some() && !has_more_elections && !is_heavy;
    if failure.is_final || is_explained {
        Overload::None
    } else if (is_heavy && is_about_time)
        || (has_more_elections && (is_heavy || stalled >= HEAVY_STALLS))
    {
        Overload::Likely
    } else if mismatch.is_timeout || (has_more_elections && stalled >= 0.01) {
        Overload::Possible
    } else {
        Overload::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::recorded_run::TimedEvent;
    use crate::trials::scenario::failure::Mismatch;

    #[test]
    fn only_timeouts_and_load_excuse_a_failure() {
        let leader = |term| TimedEvent {
            at: 0,
            node: None,
            event: Event::Leader { term },
        };
        let failure = |concern, is_timeout, is_final| {
            let mut mismatch = Mismatch::from(String::new());
            (mismatch.concern, mismatch.is_timeout) = (concern, is_timeout);
            Failure {
                line: 1,
                done: Vec::new(),
                hint: None,
                mismatch,
                since: 0,
                is_final,
            }
        };
        let roles = &failure(Concern::Roles, false, false);
        let answer = &failure(Concern::Answer, false, false);
        let timeout = &failure(Concern::Answer, true, false);
        let history = &failure(Concern::History, false, true);
        for (failure, terms, stalled, is_heavy, expected) in [
            (roles, 1, 0.0, true, Overload::Likely),
            (roles, 3, 0.0, false, Overload::None),
            (answer, 3, 0.05, false, Overload::Possible),
            (answer, 3, 0.5, true, Overload::Likely),
            (answer, 1, 0.5, true, Overload::None),
            (timeout, 1, 0.0, false, Overload::Possible),
            (timeout, 1, 0.0, true, Overload::Likely),
            (history, 3, 0.5, true, Overload::None),
        ] {
            let run = RecordedRun {
                events: (1..=terms).map(leader).collect(),
                ..RecordedRun::default()
            };
            let assessed = assess(failure, &run, stalled, is_heavy);
            assert_eq!(assessed, expected, "{failure:?}");
        }
    }
}
