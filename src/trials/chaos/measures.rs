//! Measures a run: outages and the faults that caused them, latency, and messages.
//!
//! Only the operations of the schedule count, not the final reads. Latency counts from when an operation was due, so a
//! client that is blocked does not hide the wait of its later operations (coordinated omission).

use std::ops::Range;

use serde::Serialize;

use crate::base::event::Event;
use crate::model::plan::Micros;
use crate::model::wire::messages::MessageCounts;
use crate::trials::chaos::intervals::Intervals;
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::harness::recorded_run::{RecordedFault, RecordedOperation, RecordedRun};

/// The shortest period without an acknowledged write that counts as an outage.
const MIN_OUTAGE: Micros = 100_000;

/// An outage is also at least this many times as long as the mean time between writes.
const OUTAGE_FACTOR: u64 = 12;

/// The times of faults are not exact, so a fault can cause an outage that begins this much before it or after its end.
const CAUSE_SLACK: Micros = 100_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct Measures {
    /// Operations of the schedule that were invoked.
    pub operations: usize,
    /// Operations that were due but never invoked, because their client was busy.
    pub skipped: usize,
    /// Answered operations, in percent of those that were due.
    pub availability: f64,
    pub outside_faults: OutsideFaults,
    pub acknowledged: usize,
    /// Writes with an unknown outcome.
    pub ambiguous: usize,
    pub leader_changes: usize,
    pub outages: Vec<Outage>,
    /// Latency before the first fault, during faults, and after them.
    pub latency: [Latency; 3],
    /// Messages between nodes, including responses. Missing if the cluster did not count them.
    pub messages: Option<MessageCounts>,
    /// Messages per operation, without heartbeats.
    pub messages_per_operation: Option<f64>,
}

/// Operations that were due while no fault was active. A healthy cluster answers them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct OutsideFaults {
    pub due: usize,
    pub answered: usize,
    /// Operations that were not invoked because their client was busy.
    #[serde(rename = "leftOut")]
    pub skipped: usize,
}

/// A period without an acknowledged write, while a client waited for one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outage {
    /// Start, in milliseconds since the start of the run.
    pub from_ms: f64,
    pub lasted_ms: f64,
    /// The description of the fault that probably caused it.
    pub after: Option<String>,
}

/// Time from when an operation was due to its response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Latency {
    pub answers: usize,
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
}

impl Measures {
    /// Returns the total length of all outages, in milliseconds.
    pub(crate) fn unavailable_ms(&self) -> f64 {
        // `sum` would give -0.0 without outages.
        let lasted = self.outages.iter().map(|outage| outage.lasted_ms);
        lasted.fold(0.0, |all, lasted| all + lasted)
    }
}

pub(crate) fn measure(run: &RecordedRun) -> Measures {
    let count = |is_counted: fn(&RecordedOperation) -> bool| {
        run.scheduled()
            .filter(|operation| is_counted(operation))
            .count()
    };
    let invoked = run.scheduled().count();
    let answered = count(RecordedOperation::is_answered);
    let due = invoked + run.skipped.len();

    let messages_per_operation = match run.messages {
        Some(counts) if invoked > 0 => Some(counts.others as f64 / invoked as f64),
        _ => None,
    };
    Measures {
        operations: invoked,
        skipped: run.skipped.len(),
        availability: 100.0 * answered as f64 / due.max(1) as f64,
        outside_faults: outside_faults(run),
        acknowledged: count(RecordedOperation::is_acknowledged),
        ambiguous: count(RecordedOperation::is_ambiguous),
        leader_changes: leader_changes(run),
        outages: outages(run),
        latency: latencies(run),
        messages: run.messages,
        messages_per_operation,
    }
}

fn times_of_faults(run: &RecordedRun) -> Intervals {
    let times = effective_faults(run).map(|fault| fault.from..fault.until.unwrap_or(Micros::MAX));
    Intervals::new(times.collect())
}

fn outside_faults(run: &RecordedRun) -> OutsideFaults {
    let faults = times_of_faults(run);
    let is_outside = |at: Micros| !faults.touches(at, at);
    let invoked = || {
        run.scheduled()
            .filter(|operation| is_outside(operation.due_at))
    };
    let skipped = run.skipped.iter().filter(|due| is_outside(**due)).count();

    OutsideFaults {
        due: invoked().count() + skipped,
        answered: invoked()
            .filter(|operation| operation.is_answered())
            .count(),
        skipped,
    }
}

/// A leader that wins again is no change.
fn leader_changes(run: &RecordedRun) -> usize {
    let elected = run.events.iter().filter_map(|timed| match timed.event {
        Event::Leader { .. } => timed.node.as_ref(),
        _ => None,
    });

    // No event reports the first leader, because it led before the run began.
    let leaders = Vec::from_iter(run.first_leader.iter().chain(elected));
    leaders.windows(2).filter(|pair| pair[0] != pair[1]).count()
}

/// Returns the length up to which a time without writes is no outage. Clients leave such gaps even in a healthy run.
pub(crate) fn outage_threshold(run: &RecordedRun) -> Micros {
    let writes = || run.scheduled().filter(|operation| operation.is_write());
    let Some(first) = writes().map(|write| write.due_at).min() else {
        return MIN_OUTAGE;
    };

    let mean_gap = run.schedule_end.saturating_sub(first) / writes().count() as u64;
    MIN_OUTAGE.max(OUTAGE_FACTOR * mean_gap)
}

fn outages(run: &RecordedRun) -> Vec<Outage> {
    let writes = Vec::from_iter(run.scheduled().filter(|operation| operation.is_write()));

    let outage = |period: &Range<Micros>| Outage {
        from_ms: period.start as f64 / 1e3,
        lasted_ms: (period.end - period.start) as f64 / 1e3,
        after: cause(run, period).map(|fault| fault.description.clone()),
    };
    let periods = periods_without_writes(&writes, run.schedule_end, outage_threshold(run));
    periods.iter().map(outage).collect()
}

/// Returns the periods until `end`, longer than `min_length`, in which clients tried `writes`
/// and none was acknowledged. See [`waiting_period`] for their bounds.
pub(super) fn periods_without_writes(
    writes: &[&RecordedOperation],
    end: Micros,
    min_length: Micros,
) -> Vec<Range<Micros>> {
    let Some(first) = writes.iter().map(|write| write.due_at).min() else {
        return Vec::new();
    };
    let acknowledged = writes.iter().filter(|write| write.is_acknowledged());
    let mut acknowledged_at = Vec::from_iter(acknowledged.map(|write| write.returned_at));
    acknowledged_at.sort_unstable();

    let waits = Intervals::new(writes.iter().copied().map(wait_of).collect());
    let is_long = |period: &Range<Micros>| period.end > period.start + min_length;
    let mut periods = Vec::new();
    let mut previous = first;
    for next in acknowledged_at.into_iter().chain([end]) {
        let gap = previous..next;
        if is_long(&gap) {
            periods.extend(waiting_period(&waits, gap).filter(is_long));
        }
        previous = previous.max(next);
    }
    periods
}

/// Returns the part of a `gap` between acknowledgements from the first to the last moment at which a client waited for
/// a write, even if none waited in between. A client that waits for a read shows nothing about writes.
fn waiting_period(waits: &Intervals, gap: Range<Micros>) -> Option<Range<Micros>> {
    let waiting = waits.hull_around(&gap)?;
    Some(waiting.start.max(gap.start)..waiting.end.min(gap.end))
}

/// A client still waits for an operation that was never completed.
fn wait_of(write: &RecordedOperation) -> Range<Micros> {
    write.invoked_at..write.returned.map_or(Micros::MAX, |_| write.returned_at)
}

/// Returns the last fault that was active when the outage began, or else the first that began
/// during it.
fn cause<'a>(run: &'a RecordedRun, outage: &Range<Micros>) -> Option<&'a RecordedFault> {
    let was_active = |fault: &&RecordedFault| {
        fault.from <= outage.start + CAUSE_SLACK
            && fault
                .until
                .is_none_or(|end| end + CAUSE_SLACK > outage.start)
    };

    let last_active = effective_faults(run)
        .filter(was_active)
        .max_by_key(|fault| fault.from);
    last_active.or_else(|| effective_faults(run).find(|fault| outage.contains(&fault.from)))
}

/// Returns the latency before the first fault, during faults, and between or after them.
fn latencies(run: &RecordedRun) -> [Latency; 3] {
    let first_fault = effective_faults(run).map(|fault| fault.from).min();
    let faults = times_of_faults(run);
    let [mut before, mut during, mut after] = [Vec::new(), Vec::new(), Vec::new()];

    for operation in run.scheduled().filter(|operation| operation.is_answered()) {
        let took = operation.returned_at.saturating_sub(operation.due_at);

        if faults.touches(operation.due_at, operation.returned_at) {
            during.push(took);
        } else if first_fault.is_none_or(|first| operation.due_at < first) {
            before.push(took);
        } else {
            after.push(took);
        }
    }
    [before, during, after].map(latency)
}

fn latency(mut latencies: Vec<Micros>) -> Latency {
    latencies.sort_unstable();
    let at = |percent| percentile(&latencies, percent).map_or(0.0, |micros| micros as f64 / 1e3);
    Latency {
        answers: latencies.len(),
        p50_ms: at(50),
        p99_ms: at(99),
    }
}

/// Returns a percentile of sorted values by the nearest-rank method.
pub(crate) fn percentile<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::history::{Call, Completion};
    use crate::model::faults::Fault;

    const MS: Micros = 1000;

    /// Returns a write that was invoked and completed at these times, in milliseconds.
    fn write(invoked: Micros, completed: Micros, end: Completion) -> RecordedOperation {
        RecordedOperation {
            end,
            invoked: invoked as usize,
            returned: Some(completed as usize),
            returned_at: completed * MS,
            ..RecordedOperation::new(0, 0, Call::Write("1".into()), None, invoked * MS)
        }
    }

    fn acknowledged_write(invoked: Micros, completed: Micros) -> RecordedOperation {
        write(invoked, completed, Completion::Ok(None))
    }

    fn run(operations: Vec<RecordedOperation>) -> RecordedRun {
        RecordedRun {
            schedule_end: 1000 * MS,
            faults: vec![RecordedFault {
                until: Some(700 * MS),
                ..RecordedFault::new(1, Fault::Ring, "a fault".to_owned(), 300 * MS)
            }],
            operations,
            ..RecordedRun::default()
        }
    }

    #[test]
    fn percentile_is_the_nearest_rank() {
        let hundred: Vec<u64> = (1..=100).collect();
        let of = |percent| percentile(&hundred, percent);
        assert_eq!([of(1), of(50), of(99), of(100)], [1, 50, 99, 100].map(Some));
        assert_eq!(percentile(&[1, 2], 50), Some(1));
        assert_eq!(percentile(&[1, 2, 3], 50), Some(2));
        assert_eq!(percentile(&[7], 99), Some(7));
        assert_eq!(percentile::<u64>(&[], 50), None);
    }

    fn steady(until: Micros) -> Vec<RecordedOperation> {
        (0..until / 5)
            .map(|n| acknowledged_write(5 * n, 5 * n + 1))
            .collect()
    }

    #[test]
    fn outage_is_attributed_to_the_fault_in_which_a_client_waits_for_a_write() {
        let mut operations = steady(300);
        operations.push(acknowledged_write(310, 650));
        operations.extend((131..200).map(|n| acknowledged_write(5 * n, 5 * n + 1)));
        let measures = measure(&run(operations));
        let [outage] = &measures.outages[..] else {
            panic!("{:?}", measures.outages);
        };
        assert_eq!(outage.after.as_deref(), Some("a fault"));
        assert!((330.0..350.0).contains(&outage.lasted_ms), "{outage:?}");
        assert_eq!(measures.unavailable_ms(), outage.lasted_ms);
    }

    #[test]
    fn gap_without_waiting_clients_is_no_outage() {
        let mut operations = steady(300);
        operations.extend((131..200).map(|n| acknowledged_write(5 * n, 5 * n + 1)));
        assert!(measure(&run(operations)).outages.is_empty());
    }

    #[test]
    fn latencies_are_grouped_by_fault_and_omit_unanswered_operations() {
        let mut operations = vec![
            acknowledged_write(10, 12),
            acknowledged_write(400, 450),
            acknowledged_write(800, 803),
        ];
        operations.push(write(500, 900, Completion::Unknown));
        let measures = measure(&run(operations));
        let latencies: Vec<(usize, f64)> = measures
            .latency
            .iter()
            .map(|latency| (latency.answers, latency.p99_ms))
            .collect();
        assert_eq!(latencies, [(1, 2.0), (1, 50.0), (1, 3.0)]);
        assert_eq!((measures.acknowledged, measures.ambiguous), (3, 1));
        let outside = measures.outside_faults;
        assert_eq!((outside.due, outside.answered), (2, 2));
        assert_eq!(measures.availability, 75.0);
    }
}
