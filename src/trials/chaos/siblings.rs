//! Judges a store whose reads may return several concurrent values, which are called siblings.
//!
//! Such a store may drop a value only for a write that has seen it. The history does not show what a write has seen, so
//! a put that the final reads lack is certainly lost only if all other writes of its key had ended before it began.
//!
//! The driver records a read of siblings as one value: see
//! [`as_one_value`](crate::model::wire::siblings::as_one_value).

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::check::history::{Call, Completion};
use crate::model::plan::Micros;
use crate::model::wire::siblings::split;
use crate::trials::chaos::losses::{Losses, reported_by_sites};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

/// Events have whole milliseconds, and another clock than operations.
const EVENT_SLACK: Micros = 50_000;

/// Returns the run with one read for each sibling. The other operations keep their indexes.
pub(super) fn with_single_values(run: &RecordedRun) -> RecordedRun {
    let written: BTreeSet<(usize, &str)> = run
        .operations
        .iter()
        .filter_map(|put| Some((put.key, put_value(put)?)))
        .collect();

    let mut single = run.clone();
    for (index, read) in run.operations.iter().enumerate() {
        // A client may have written a value that only looks like a list of siblings.
        if let Some(value) = read_value(read)
            && !written.contains(&(read.key, value))
            && let Some(siblings) = split(value)
        {
            let mut reads = siblings.iter().map(|sibling| RecordedOperation {
                end: Completion::Ok(Some(sibling.as_str().into())),
                ..read.clone()
            });
            if let Some(first) = reads.next() {
                single.operations[index] = first;
            }
            single.operations.extend(reads);
        }
    }
    single
}

/// A lost write counts as unreported unless the disk of the node that acknowledged it was wiped afterwards.
pub(super) fn find_losses(run: &RecordedRun) -> Losses {
    let missing = MissingPuts::find(run);

    let mut lost = reported_writes(run, &missing);
    lost.extend(&missing.unseen);

    let mut unreported = missing.unseen;
    unreported.retain(|index| !is_wiped_later(run, &run.operations[*index]));
    Losses {
        lost: lost.into_iter().collect(),
        unreported,
    }
}

/// Counts the puts that are gone without a report, and that another write may have seen.
pub(super) fn count_overwritten(run: &RecordedRun) -> usize {
    let missing = MissingPuts::find(run);
    let reported = reported_writes(run, &missing);

    let overwritten = missing.maybe_seen.iter();
    overwritten
        .filter(|index| !reported.contains(index))
        .count()
}

/// The acknowledged puts whose values the final reads lack, as indexes of operations.
#[derive(Default)]
struct MissingPuts {
    /// No other write can have seen these.
    unseen: Vec<usize>,
    maybe_seen: Vec<usize>,
}

impl MissingPuts {
    fn find(run: &RecordedRun) -> MissingPuts {
        let single = with_single_values(run);
        let final_values = final_values(&single);
        let write_ends = write_ends(run);

        let mut missing = MissingPuts::default();
        for (index, put) in run.operations.iter().enumerate() {
            let (Some(value), Some(kept)) = (put_value(put), final_values.get(&put.key)) else {
                continue;
            };
            if !put.is_acknowledged() || kept.contains(value) {
                continue;
            }

            let mut latest_first = write_ends[&put.key].iter().rev();
            let last_other = latest_first.find(|end| end.operation != index);
            if last_other.is_some_and(|end| end.position >= put.invoked) {
                missing.maybe_seen.push(index);
            } else {
                missing.unseen.push(index);
            }
        }
        missing
    }
}

/// Returns the values of each key that was read back. `run` has one value in each read.
fn final_values(run: &RecordedRun) -> BTreeMap<usize, BTreeSet<&str>> {
    let mut values: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for read in &run.operations {
        if read.is_final && read.is_answered() {
            values.entry(read.key).or_default().extend(read_value(read));
        }
    }
    values
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WriteEnd {
    /// Among all invocations and completions.
    position: usize,
    operation: usize,
}

/// Returns for each key when its writes ended.
fn write_ends(run: &RecordedRun) -> BTreeMap<usize, BTreeSet<WriteEnd>> {
    let mut ends: BTreeMap<usize, BTreeSet<WriteEnd>> = BTreeMap::new();
    for (operation, write) in run.operations.iter().enumerate() {
        if !write.is_write() || write.end == Completion::Fail {
            continue;
        }

        // A write with an unknown outcome may take effect at any time.
        let position = match write.returned {
            Some(position) if write.is_acknowledged() => position,
            _ => usize::MAX,
        };
        ends.entry(write.key).or_default().insert(WriteEnd {
            position,
            operation,
        });
    }
    ends
}

/// Returns the acknowledged writes that the cluster reports as lost with a disk.
///
/// A report names an entry, but responses name none. So it stands for the latest write of its node to its key that may
/// be gone, and that no other report stands for.
fn reported_writes(run: &RecordedRun, missing: &MissingPuts) -> BTreeSet<usize> {
    let missing_puts = BTreeSet::from_iter(missing.unseen.iter().chain(&missing.maybe_seen));
    let may_be_gone = |index: usize| {
        let write = &run.operations[index];
        let is_acknowledged_delete = write.is_acknowledged() && put_value(write).is_none();
        missing_puts.contains(&index) || is_acknowledged_delete || write.is_ambiguous()
    };

    let mut matched = BTreeSet::new();
    for (report, reported_at) in reported_by_sites(run) {
        let fits_report = |write: &RecordedOperation| {
            run.keys[write.key] == report.key
                && write.invoked_at <= reported_at
                && may_be_answered_by(write, Some(&report.entry.leader))
        };
        let latest = (0..run.operations.len()).rfind(|index| {
            may_be_gone(*index) && fits_report(&run.operations[*index]) && !matched.contains(index)
        });
        matched.extend(latest);
    }

    matched.retain(|index| run.operations[*index].is_acknowledged());
    matched
}

fn is_wiped_later(run: &RecordedRun, put: &RecordedOperation) -> bool {
    run.events.iter().any(|timed| {
        timed.event == Event::Wiped
            && may_be_answered_by(put, timed.node.as_ref())
            && timed.at + EVENT_SLACK >= put.invoked_at
    })
}

/// A write whose node is unknown may be that of any node.
fn may_be_answered_by(write: &RecordedOperation, node: Option<&NodeId>) -> bool {
    write.answered_by().is_none() || write.answered_by() == node
}

fn put_value(operation: &RecordedOperation) -> Option<&str> {
    match &operation.call {
        Call::Write(value) => Some(value),
        _ => None,
    }
}

fn read_value(operation: &RecordedOperation) -> Option<&str> {
    match (&operation.call, &operation.end) {
        (Call::Read, Completion::Ok(Some(value))) => Some(value),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::recorded_run::TimedEvent;
    use crate::trials::harness::recorder::OperationRecorder;

    /// Returns a run in which node-1 acknowledges the puts in turn, and the final read returns `last`.
    fn run(puts: &[&str], last: &str) -> RecordedRun {
        let mut recorder = OperationRecorder::new(RecordedRun::default());
        let key = recorder.key_index("k");
        for value in puts {
            let put = recorder.invoke(RecordedOperation::new(
                0,
                key,
                Call::Write((*value).into()),
                None,
                0,
            ));
            recorder.complete(put, Some(Completion::Ok(None)), 0);
            recorder.run.operations[put].set_answered_by(NodeId::nth(1));
        }
        let read = RecordedOperation::new(1, key, Call::Read, None, 0);
        let read = recorder.invoke(RecordedOperation {
            is_final: true,
            ..read
        });
        recorder.complete(read, Some(Completion::Ok(Some(last.into()))), 0);
        recorder.run
    }

    #[test]
    fn sibling_set_in_any_order_is_no_loss() {
        let run = run(&["1", "2", "3"], r#"{"siblings":[3,2]}"#);
        assert_eq!(find_losses(&run), Losses::default());
        assert_eq!(count_overwritten(&run), 1);
    }

    #[test]
    fn only_a_wipe_of_its_node_excuses_a_write_that_no_write_has_seen() {
        let mut run = run(&["1", "2", "3"], r#"{"siblings":[1,2]}"#);
        for (wiped, unreported) in [(2, vec![2]), (1, vec![])] {
            run.events.push(TimedEvent {
                at: 1,
                node: Some(NodeId::nth(wiped)),
                event: Event::Wiped,
            });
            assert_eq!(
                find_losses(&run),
                Losses {
                    lost: vec![2],
                    unreported
                }
            );
        }
    }
}
