//! Judges a store whose reads may return several values. The driver records such a read as one value: see
//! [`as_one_value`](crate::model::wire::siblings::as_one_value).

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::Event;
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
        .filter_map(|one| Some((one.key, put_value(one)?)))
        .collect();
    let mut single = run.clone();
    for (at, read) in run.operations.iter().enumerate() {
        let value = read_value(read).filter(|value| !written.contains(&(read.key, *value)));
        for (n, sibling) in value.and_then(split).into_iter().flatten().enumerate() {
            let read = RecordedOperation {
                end: Completion::Ok(Some(sibling.as_str().into())),
                ..read.clone()
            };
            if n == 0 {
                single.operations[at] = read;
            } else {
                single.operations.push(read);
            }
        }
    }
    single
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

/// Returns the acknowledged puts that the final reads lack: first those that no write can have seen, then the others.
fn vanished(run: &RecordedRun) -> (Vec<usize>, Vec<usize>) {
    let single = with_single_values(run);
    let mut kept: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for read in single
        .operations
        .iter()
        .filter(|one| one.is_final && one.is_answered())
    {
        kept.entry(read.key).or_default().extend(read_value(read));
    }
    // When the writes of each key ended. One with an unknown outcome may take effect at any time.
    let mut ends: BTreeMap<usize, BTreeSet<(usize, usize)>> = BTreeMap::new();
    let all = || run.operations.iter().enumerate();
    for (at, write) in all().filter(|(_, one)| one.is_write() && one.end != Completion::Fail) {
        let end = write.returned.filter(|_| write.is_acknowledged());
        ends.entry(write.key)
            .or_default()
            .insert((end.unwrap_or(usize::MAX), at));
    }
    let is_gone = |put: &RecordedOperation| {
        let found = put_value(put).zip(kept.get(&put.key));
        put.is_acknowledged() && found.is_some_and(|(value, kept)| !kept.contains(value))
    };
    let gone = all().filter(|(_, one)| is_gone(one)).map(|(at, _)| at);
    gone.partition(|at| {
        let put = &run.operations[*at];
        let mut later = ends[&put.key].range((put.invoked, 0)..);
        later.all(|(_, other)| other == at)
    })
}

/// A lost write counts as unreported unless the disk of the node that acknowledged it was wiped afterwards.
pub(super) fn find_losses(run: &RecordedRun) -> Losses {
    let is_excused = |put: &RecordedOperation| {
        let mut wipes = run
            .events
            .iter()
            .filter(|event| event.event == Event::Wiped);
        wipes.any(|wipe| {
            let is_its_disk = put
                .answered_by()
                .is_none_or(|node| wipe.node.as_ref() == Some(node));
            is_its_disk && wipe.at + EVENT_SLACK >= put.invoked_at
        })
    };
    let (lost, _) = vanished(run);
    let unreported = lost
        .iter()
        .copied()
        .filter(|at| !is_excused(&run.operations[*at]))
        .collect();
    let mut lost: BTreeSet<usize> = lost.into_iter().collect();
    lost.extend(reported(run));
    Losses {
        lost: lost.into_iter().collect(),
        unreported,
    }
}

/// Returns the acknowledged writes that the cluster reports as lost with a disk. A client sees contexts and no names of
/// writes, so a report stands for the latest write of its node to its key that the final reads lack.
fn reported(run: &RecordedRun) -> Vec<usize> {
    let (unseen, overwritten) = vanished(run);
    let gone: BTreeSet<usize> = unseen.into_iter().chain(overwritten).collect();
    let mut taken = BTreeSet::new();
    for ((key, entry), reported_at) in reported_by_sites(run) {
        let fits = |(at, write): &(usize, &RecordedOperation)| {
            let is_acknowledged_delete = write.is_acknowledged() && put_value(write).is_none();
            (gone.contains(at) || is_acknowledged_delete || write.is_ambiguous())
                && run.keys[write.key] == key
                && write.invoked_at <= reported_at
                && write.answered_by().is_none_or(|node| *node == entry.leader)
                && !taken.contains(at)
        };
        let latest = run.operations.iter().enumerate().rfind(fits);
        taken.extend(latest.map(|(at, _)| at));
    }
    taken
        .into_iter()
        .filter(|at| run.operations[*at].is_acknowledged())
        .collect()
}

/// Counts the puts that are gone, and that another write may have seen.
pub(super) fn count_overwritten(run: &RecordedRun) -> usize {
    let reported = reported(run);
    vanished(run)
        .1
        .iter()
        .filter(|at| !reported.contains(at))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;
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
