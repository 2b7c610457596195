//! Finds acknowledged writes that were lost, as far as that can be observed.
//!
//! The history decides, with the check of `cluster check`: a write is lost if the final read of its key shows an
//! older value. That misses writes that were replaced later. Our own clusters, live or simulated, count those too
//! ([`losses`](crate::model::losses)). This module takes the writes of its run from that count, and checks it: each
//! acknowledged write names its log entry, which must fit into the final log (`final_log`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde::Serialize;

use crate::base::event::{EntryRange, Event, LostWrite};
use crate::base::types::EntryId;
use crate::check::history::Call;
use crate::check::{Contradiction, Decision, History, Property, check_property};
use crate::model::plan::Micros;
use crate::model::wire::lost::{Cause, LostWrites};
use crate::trials::chaos::final_log::{self, LoggedWrite};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    /// Indexes of the lost writes in the recorded operations.
    pub lost: Vec<usize>,
    /// The lost writes that no node reported as lost.
    pub unreported: Vec<usize>,
}

/// How many writes of a run were lost for one cause.
#[derive(Debug, Serialize)]
pub(crate) struct CauseCount {
    cause: Cause,
    pub(crate) because: String,
    pub(crate) count: usize,
}

/// Returns the causes of the run's lost writes, the most frequent one first. The cluster may have `explained` others.
pub(super) fn count_causes(
    run: &RecordedRun,
    losses: &Losses,
    explained: &LostWrites,
) -> Vec<CauseCount> {
    let mut lost = BTreeSet::new();
    for write in losses.lost.iter().map(|index| &run.operations[*index]) {
        let key = run.keys[write.key].as_str();
        lost.extend(write.entry.as_ref().map(|entry| (key, entry)));
    }

    let mut counts: BTreeMap<&Cause, usize> = BTreeMap::new();
    for write in &explained.writes {
        if lost.contains(&(write.key.as_str(), &write.entry)) {
            *counts.entry(&write.cause).or_default() += 1;
        }
    }

    let mut causes = Vec::new();
    for summary in &explained.causes {
        causes.extend(counts.get(&summary.cause).map(|count| CauseCount {
            cause: summary.cause.clone(),
            because: summary.because.clone(),
            count: *count,
        }));
    }
    causes.sort_by_key(|cause| Reverse(cause.count));
    causes
}

/// Finds the lost writes of the built-in store.
pub(crate) fn find_losses(run: &RecordedRun) -> Losses {
    let last_entry = run.final_state.last_entry.as_ref();
    let reports = entry_reports(run);

    let mut reported = BTreeSet::new();
    let mut others = Vec::new();
    for write in logged_writes(run) {
        // A node may have discarded an entry that the final log still has.
        let is_kept = last_entry.is_some_and(|last| final_log::surely_contains(last, &write.entry));
        if !is_kept && is_reported_lost(&reports, &write.entry) {
            reported.insert(write.operation);
        } else {
            others.push(write);
        }
    }

    let mut lost = reported.clone();
    lost.extend(final_log::writes_outside(others, last_entry));
    lost.extend(missing_in_final_reads(run));
    Losses {
        unreported: lost.difference(&reported).copied().collect(),
        lost: lost.into_iter().collect(),
    }
}

/// Returns the acknowledged writes whose responses named a log entry.
fn logged_writes(run: &RecordedRun) -> Vec<LoggedWrite> {
    let mut writes = Vec::new();
    for (operation, recorded) in run.operations.iter().enumerate() {
        if let Some(entry) = &recorded.entry
            && entry.index > 0
            && recorded.is_acknowledged()
        {
            let entry = entry.clone();
            writes.push(LoggedWrite { entry, operation });
        }
    }
    writes
}

/// A node says that it has discarded these entries, or that they have arrived after all.
struct EntryReport<'a> {
    entries: &'a [EntryRange],
    is_lost: bool,
}

fn entry_reports(run: &RecordedRun) -> Vec<EntryReport<'_>> {
    let reports = run.events.iter().filter_map(|timed| match &timed.event {
        Event::Lost(loss) => Some(EntryReport {
            entries: &loss.entries,
            is_lost: true,
        }),
        Event::Found { entries, .. } => Some(EntryReport {
            entries,
            is_lost: false,
        }),
        _ => None,
    });
    reports.collect()
}

/// The latest report about an entry holds.
fn is_reported_lost(reports: &[EntryReport], entry: &EntryId) -> bool {
    for report in reports.iter().rev() {
        if report.entries.iter().any(|range| range.contains(entry)) {
            return report.is_lost;
        }
    }
    false
}

/// Identifies a write of a multi-leader cluster.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SiteWrite<'a> {
    pub(super) key: &'a str,
    pub(super) entry: &'a EntryId,
}

impl SiteWrite<'_> {
    fn of(write: &LostWrite) -> Option<SiteWrite<'_>> {
        Some(SiteWrite {
            key: write.key.as_str(),
            entry: write.entry.as_ref()?,
        })
    }
}

/// Returns the writes that the sites report as lost and have not found again, each with the time of its report.
pub(super) fn reported_by_sites(run: &RecordedRun) -> BTreeMap<SiteWrite<'_>, Micros> {
    let mut reported = BTreeMap::new();
    for timed in &run.events {
        match &timed.event {
            Event::Lost(loss) => {
                for write in loss.writes.iter().filter_map(SiteWrite::of) {
                    reported.insert(write, timed.at);
                }
            }
            Event::Found { writes, .. } => {
                for write in writes.iter().filter_map(SiteWrite::of) {
                    reported.remove(&write);
                }
            }
            _ => {}
        }
    }
    reported
}

/// Returns the writes that the final reads show as lost, and those that the sites report. To a history, a conflict
/// looks like an ordinary overwrite.
pub(super) fn lost_in_conflicts(run: &RecordedRun) -> Vec<usize> {
    let reported = reported_by_sites(run);
    let mut lost = BTreeSet::from_iter(missing_in_final_reads(run));

    for (index, write) in run.operations.iter().enumerate() {
        let Some(entry) = &write.entry else {
            continue;
        };
        let key = &run.keys[write.key];
        if write.is_acknowledged() && reported.contains_key(&SiteWrite { key, entry }) {
            lost.insert(index);
        }
    }
    lost.into_iter().collect()
}

/// Returns the writes, and the first final read of each key, which is its strongest.
pub(super) fn final_history(run: &RecordedRun) -> History {
    let mut history = run.history_of(|operation| operation.is_write() || operation.is_final);

    let mut keys_read = BTreeSet::new();
    history
        .operations
        .retain(|operation| operation.call != Call::Read || keys_read.insert(operation.key));
    history
}

/// Returns the acknowledged writes that are newer than what the final read of their key shows.
///
/// A key without an answered final read shows no loss, so an empty result alone proves nothing. The final state of such
/// a run says why the reads are missing, and `ending` counts the unread keys of an engine.
pub(super) fn missing_in_final_reads(run: &RecordedRun) -> Vec<usize> {
    let history = final_history(run);
    // This property takes linear time, and has no use for a deadline.
    let decision = check_property(&history, Property::NoLostAcks, Instant::now());
    let Decision::Violated(Contradiction { operations, .. }) = decision else {
        return Vec::new();
    };

    // The contradiction cites the lost writes and the reads that lack them. The history has other indexes than the run, but
    // the same positions of invocations.
    let cited: BTreeSet<usize> = operations
        .iter()
        .map(|index| history.operations[*index].invoked)
        .collect();
    let is_lost = |write: &RecordedOperation| write.is_write() && cited.contains(&write.invoked);
    (0..run.operations.len())
        .filter(|index| is_lost(&run.operations[*index]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::event::Loss;
    use crate::base::types::NodeId;
    use crate::check::history::Completion;
    use crate::trials::harness::recorded_run::TimedEvent;

    fn entry(index: u64, term: u64, leader: usize) -> EntryId {
        EntryId {
            index,
            term,
            leader: NodeId::nth(leader),
            incarnation: 1,
        }
    }

    fn acknowledged(
        number: usize,
        call: Call,
        key: usize,
        entry: Option<EntryId>,
    ) -> RecordedOperation {
        RecordedOperation {
            end: Completion::Ok(None),
            invoked: 2 * number,
            returned: Some(2 * number + 1),
            entry,
            ..RecordedOperation::new(0, key, call, None, 0)
        }
    }

    /// Node-1 acknowledges entry 5 and deletes its key. Node-2 takes over after
    /// entry 4, acknowledges its own entry 5, and deletes the key.
    fn taken_over() -> RecordedRun {
        let operations = vec![
            acknowledged(0, Call::Write("1".into()), 0, Some(entry(5, 1, 1))),
            acknowledged(1, Call::Delete, 0, Some(entry(6, 1, 1))),
            acknowledged(2, Call::Write("2".into()), 1, Some(entry(5, 2, 2))),
            acknowledged(3, Call::Delete, 0, Some(entry(6, 2, 2))),
        ];
        let mut run = RecordedRun {
            keys: vec!["k0".to_owned(), "k1".to_owned()],
            operations,
            ..RecordedRun::default()
        };
        run.final_state.last_entry = Some(entry(7, 2, 2));
        run
    }

    /// Returns node-1's report that it discarded its entries from 5 to `last`.
    fn reported(last: u64) -> TimedEvent {
        let range = EntryRange {
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 1,
            first: 5,
            last,
        };
        TimedEvent {
            at: 0,
            node: Some(NodeId::nth(1)),
            event: Event::Lost(Loss {
                count: 1,
                writes: Vec::new(),
                entries: vec![range],
                to: Some(NodeId::nth(2)),
                because: None,
            }),
        }
    }

    #[test]
    fn lost_write_is_unreported_even_if_its_key_was_deleted_later() {
        let mut run = taken_over();
        let losses = find_losses(&run);
        assert_eq!((losses.lost, losses.unreported), (vec![0, 1], vec![0, 1]));
        run.events = vec![reported(5)];
        assert_eq!(find_losses(&run).unreported, [1]);
        run.events = vec![reported(6), reported(6)];
        let losses = find_losses(&run);
        assert_eq!((losses.lost, losses.unreported), (vec![0, 1], vec![]));
    }

    #[test]
    fn reported_write_that_arrived_later_is_not_lost() {
        let mut run = taken_over();
        run.operations.truncate(1);
        let lost = reported(5);
        let found = TimedEvent {
            event: match &lost.event {
                Event::Lost(loss) => Event::Found {
                    count: 1,
                    writes: Vec::new(),
                    entries: loss.entries.clone(),
                },
                other => other.clone(),
            },
            ..lost.clone()
        };
        run.final_state.last_entry = Some(entry(9, 2, 2));
        run.events = vec![lost.clone(), found.clone()];
        assert!(find_losses(&run).lost.is_empty());
        run.events = vec![found, lost];
        assert_eq!(find_losses(&run).lost, [0]);
    }

    #[test]
    fn write_that_one_node_discarded_and_the_last_leader_kept_is_not_lost() {
        let mut run = taken_over();
        run.events = vec![reported(6)];
        run.final_state.last_entry = Some(entry(5, 1, 1));
        run.operations.truncate(2);
        // The delete at index 6 is after the end of the log.
        assert_eq!(find_losses(&run).lost, [1]);
    }

    #[test]
    fn long_run_is_examined_in_linear_time() {
        // One leader acknowledges all of these writes, and another takes over after them.
        let last: u64 = 60_000;
        let write = |n: u64| {
            if n > last / 2 {
                Call::Write("1".into())
            } else {
                Call::Delete
            }
        };
        let operations =
            (0..last).map(|n| acknowledged(n as usize, write(n), 0, Some(entry(n, 1, 1))));
        let mut run = RecordedRun {
            keys: vec!["k0".to_owned()],
            operations: operations.collect(),
            ..RecordedRun::default()
        };
        run.final_state.last_entry = Some(entry(last, 2, 2));
        let started = std::time::Instant::now();
        assert_eq!(find_losses(&run), Losses::default());
        let seconds = started.elapsed().as_secs();
        assert!(seconds < 20, "{seconds} s");
    }
}
