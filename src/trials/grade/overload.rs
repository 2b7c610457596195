//! Recognises failures that a busy machine may have caused: late heartbeats depose the leaders of a correct program.

use std::time::{Duration, Instant};

use crate::base::event::Event;
use crate::base::task;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::failure::Concern;

const TICK: Duration = Duration::from_millis(10);
/// A tick that takes longer is a stall.
const MAX_TICK: Duration = Duration::from_millis(50);

/// If this process stalls for such a share of a run, a failure proves nothing.
pub(crate) const HEAVY_STALLS: f64 = 0.2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overload {
    None,
    /// The check deserves another run, alone.
    Possible,
    /// The failure proves nothing.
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

/// No delay excuses a crash or a wrong history. Other failures count unless there were more elections than faults
/// explain.
pub(crate) fn assess(concern: &Concern, run: &RecordedRun, stalled: f64) -> Overload {
    let leaders = run
        .events
        .iter()
        .filter(|timed| matches!(timed.event, Event::Leader { .. }));
    if matches!(concern, Concern::Crash(_) | Concern::History)
        || leaders.count() <= 1 + run.faults.len()
    {
        return Overload::None;
    }
    match stalled {
        HEAVY_STALLS.. => Overload::Likely,
        0.01.. => Overload::Possible,
        _ => Overload::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::recorded_run::TimedEvent;

    #[test]
    fn only_stalls_with_unexplained_elections_excuse_a_failure() {
        let leader = |term| TimedEvent {
            at: 0,
            node: None,
            event: Event::Leader { term },
        };
        for (concern, terms, stalled, expected) in [
            (Concern::Roles, 3, 0.5, Overload::Likely),
            (Concern::Answer, 3, 0.05, Overload::Possible),
            (Concern::Roles, 3, 0.0, Overload::None),
            (Concern::Roles, 1, 0.5, Overload::None),
            (Concern::History, 3, 0.5, Overload::None),
        ] {
            let run = RecordedRun {
                events: (1..=terms).map(leader).collect(),
                ..RecordedRun::default()
            };
            assert_eq!(assess(&concern, &run, stalled), expected);
        }
    }
}
