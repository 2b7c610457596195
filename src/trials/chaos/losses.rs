//! Finds acknowledged writes that were lost, as far as that can be observed.
//!
//! The history decides, with the check of `cluster check`: a write is lost if the final read of its key shows an
//! older value. That misses writes that were replaced later. Built-in nodes add evidence about those: they report what
//! they discard, and each acknowledged write names its log entry. A log has one entry per index, and the leader terms
//! of its entries never decrease. So all entries are lost but the longest sequence that fits into one log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::base::event::{EntryRange, Event, LostWrite};
use crate::base::order::Sort;
use crate::base::types::{EntryId, LeaderTerm};
use crate::check::history::Call;
use crate::check::{History, Property, PropertyVerdict, check_property};
use crate::model::plan::Micros;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    /// Indexes of the lost writes in the recorded operations.
    pub lost: Vec<usize>,
    /// The lost writes that no node reported as lost.
    pub unreported: Vec<usize>,
}

impl Losses {
    /// Returns the number of lost writes in words, or `None` if none is lost.
    pub fn counted(&self) -> Option<String> {
        match self.lost.len() {
            0 => None,
            1 => Some("1 acknowledged write is lost".to_owned()),
            n => Some(format!("{n} acknowledged writes are lost")),
        }
    }

    /// Returns the headline of a run that lost writes although it kept its promise, or `None` if no
    /// write is lost. `promise` names what allows the losses, and `option` is the command-line
    /// option that makes them a failure.
    pub fn headline(&self, promise: &str, option: &str) -> Option<String> {
        let (writes, them) = match self.lost.len() {
            0 => return None,
            1 => ("1 acknowledged write is LOST".to_owned(), "it"),
            n => (format!("{n} acknowledged writes are LOST"), "them"),
        };
        Some(format!(
            "{writes}, and {promise} never promised to keep {them}; to make that a failure: {option}"
        ))
    }
}

pub fn find_losses(run: &RecordedRun) -> Losses {
    let end = run.final_state.last_entry.as_ref();
    let events = run.events.iter().map(|event| &event.event);
    // The latest report about an entry holds.
    let reports = events.rev().filter_map(|event| match event {
        Event::Lost(loss) => Some((true, &loss.entries)),
        Event::Found { entries, .. } => Some((false, entries)),
        _ => None,
    });
    let reports: Vec<(bool, &Vec<EntryRange>)> = reports.collect();
    let is_discarded = |entry: &EntryId| {
        let is_about = |(_, ranges): &&(bool, &Vec<EntryRange>)| {
            ranges.iter().any(|range| range.contains(entry))
        };
        let report = reports.iter().find(is_about);
        report.is_some_and(|(is_lost, _)| *is_lost)
    };
    // A node may have discarded an entry that the final log still has.
    let is_kept =
        |entry: &EntryId| end.is_some_and(|end| end.same_origin(entry) && entry.index <= end.index);
    let is_reported = |(entry, _): &(EntryId, usize)| !is_kept(entry) && is_discarded(entry);
    let acknowledged_entry = |(number, operation): (usize, &RecordedOperation)| {
        let entry = operation
            .entry
            .clone()
            .filter(|entry| entry.index > 0 && operation.is_acknowledged())?;
        Some((entry, number))
    };
    let acknowledged_writes = run
        .operations
        .iter()
        .enumerate()
        .filter_map(acknowledged_entry);
    let (reported, others): (Vec<_>, Vec<_>) = acknowledged_writes.partition(is_reported);
    let reported: BTreeSet<usize> = reported.into_iter().map(|(_, number)| number).collect();
    let mut lost = reported.clone();
    lost.extend(entries_not_in_log(others, end));
    lost.extend(missing_in_final_reads(run));
    Losses {
        unreported: lost.difference(&reported).copied().collect(),
        lost: lost.into_iter().collect(),
    }
}

/// Returns the key and the name of each write that the sites report as lost and have not found again, with the time of
/// the report.
pub(super) fn reported_by_sites(run: &RecordedRun) -> BTreeMap<(&str, &EntryId), Micros> {
    fn name(write: &LostWrite) -> Option<(&str, &EntryId)> {
        Some((write.key.as_str(), write.entry.as_ref()?))
    }
    let mut reported = BTreeMap::new();
    for timed in &run.events {
        match &timed.event {
            Event::Lost(loss) => reported.extend(
                loss.writes
                    .iter()
                    .filter_map(name)
                    .map(|name| (name, timed.at)),
            ),
            Event::Found { writes, .. } => {
                for name in writes.iter().filter_map(name) {
                    reported.remove(&name);
                }
            }
            _ => {}
        }
    }
    reported
}

/// Returns the writes that the final reads show as lost, and those that the cluster reports. To a history, a conflict
/// looks like an ordinary overwrite.
pub(super) fn lost_in_conflicts(run: &RecordedRun) -> Vec<usize> {
    let reported = reported_by_sites(run);
    let is_reported = |write: &RecordedOperation| {
        let entry = write.entry.as_ref().filter(|_| write.is_acknowledged());
        entry.is_some_and(|entry| reported.contains_key(&(run.keys[write.key].as_str(), entry)))
    };
    let mut lost: BTreeSet<usize> = missing_in_final_reads(run).into_iter().collect();
    lost.extend((0..run.operations.len()).filter(|at| is_reported(&run.operations[*at])));
    lost.into_iter().collect()
}

fn leader_term(entry: &EntryId) -> LeaderTerm {
    LeaderTerm {
        term: entry.term,
        leader: entry.leader.clone(),
    }
}

/// Returns the indexes of the entries that cannot be in a log that ends with `end`.
fn entries_not_in_log(mut entries: Vec<(EntryId, usize)>, end: Option<&EntryId>) -> Vec<usize> {
    entries.sort();
    // The log certainly contains the entries that the leader of its last entry acknowledged.
    // Entries of other leaders at these indexes are lost.
    let is_of_last_leader = |entry: &EntryId| end.is_some_and(|end| end.same_origin(entry));
    let acknowledged_by_last_leader = entries.iter().filter(|(entry, _)| is_of_last_leader(entry));
    let first = acknowledged_by_last_leader
        .map(|(entry, _)| entry.index)
        .min();
    let fits = |(entry, _): &&(EntryId, usize)| match end {
        None => true,
        Some(end) if is_of_last_leader(entry) => entry.index <= end.index,
        Some(end) => {
            entry.index < first.unwrap_or(end.index) && leader_term(entry) <= leader_term(end)
        }
    };
    let candidates: Vec<&(EntryId, usize)> = entries.iter().filter(fits).collect();
    let kept: BTreeSet<usize> = longest_consistent(&candidates).into_iter().collect();
    let lost = entries.iter().filter(|(_, number)| !kept.contains(number));
    lost.map(|(_, number)| *number).collect()
}

/// Returns the longest sequence of entries with increasing indexes and non-decreasing leader terms,
/// by patience sorting. Entries at the same index are sorted by decreasing leader term, so that the
/// sequence contains at most one of them.
fn longest_consistent(entries: &[&(EntryId, usize)]) -> Vec<usize> {
    let mut entries = entries.to_vec();
    entries.order_by(|(a, _), (b, _)| (a.index, leader_term(b)).cmp(&(b.index, leader_term(a))));
    // `ends` has the last entry of the best sequence of each length, `before` the predecessor of
    // each entry.
    let mut ends: Vec<usize> = Vec::new();
    let mut before: Vec<Option<usize>> = Vec::new();
    for (at, (entry, _)) in entries.iter().enumerate() {
        let term = leader_term(entry);
        let length = ends.partition_point(|end| {
            let (last, _) = entries[*end];
            leader_term(last) <= term
        });
        before.push(length.checked_sub(1).map(|shorter| ends[shorter]));
        match ends.get_mut(length) {
            Some(end) => *end = at,
            None => ends.push(at),
        }
    }
    let mut sequence = Vec::new();
    let mut next = ends.last().copied();
    while let Some(at) = next {
        sequence.push(entries[at].1);
        next = before[at];
    }
    sequence
}

/// Returns the writes, and the first final read of each key, which is its strongest.
pub(super) fn final_history(run: &RecordedRun) -> History {
    let mut history = run.history_of(|operation| operation.is_write() || operation.is_final);
    let mut keys_read = BTreeSet::new();
    let operations = &mut history.operations;
    operations.retain(|one| one.call != Call::Read || keys_read.insert(one.key));
    history
}

/// Returns the acknowledged writes that are newer than what the final read of their key shows.
pub(super) fn missing_in_final_reads(run: &RecordedRun) -> Vec<usize> {
    let history = final_history(run);
    // This property takes linear time, and has no use for a deadline.
    let verdict = check_property(&history, Property::NoLostAcks, Instant::now());
    let PropertyVerdict::Violated { operations, .. } = verdict else {
        return Vec::new();
    };
    let named: BTreeSet<usize> = operations
        .iter()
        .map(|n| history.operations[*n].invoked)
        .collect();
    let is_lost = |write: &RecordedOperation| write.is_write() && named.contains(&write.invoked);
    (0..run.operations.len())
        .filter(|n| is_lost(&run.operations[*n]))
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

    fn lost(entries: &[(u64, u64, usize)], end: (u64, u64, usize)) -> Vec<usize> {
        let numbered = entries.iter().enumerate();
        let numbered = numbered.map(|(n, (i, t, l))| (entry(*i, *t, *l), n));
        entries_not_in_log(numbered.collect(), Some(&entry(end.0, end.1, end.2)))
    }

    #[test]
    fn consistent_entries_are_not_lost() {
        let entries = [(1, 1, 1), (2, 1, 1), (5, 2, 2), (6, 2, 2)];
        assert!(lost(&entries, (6, 2, 2)).is_empty());
        assert!(lost(&entries, (9, 4, 1)).is_empty());
    }

    #[test]
    fn entries_after_or_beside_the_last_entry_are_lost() {
        assert_eq!(lost(&[(1, 1, 1), (7, 1, 1)], (6, 2, 2)), [1]);
        assert_eq!(lost(&[(6, 1, 1)], (6, 2, 2)), [0]);
    }

    #[test]
    fn shorter_of_two_contradicting_sequences_is_lost() {
        // Node-1 acknowledged entries 5 to 7 in term 1. Node-2 took over after entry 4 and
        // acknowledged four more.
        let entries = [
            (4, 1, 1),
            (5, 1, 1),
            (6, 1, 1),
            (7, 1, 1),
            (6, 2, 2),
            (7, 2, 2),
            (8, 2, 2),
            (9, 2, 2),
        ];
        assert_eq!(lost(&entries, (9, 2, 2)), [2, 3]);
        // The log certainly contains node-2's entry 5, so node-1's is lost, too.
        let entries = [(5, 1, 1), (6, 1, 1), (5, 2, 2), (6, 2, 2), (7, 2, 2)];
        assert_eq!(lost(&entries, (7, 2, 2)), [0, 1]);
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

    /// Node-1 acknowledges entry 5 and, if `is_deleted`, deletes its key. Node-2 takes over after
    /// entry 4, acknowledges its own entry 5, and deletes the key.
    fn taken_over(is_deleted: bool) -> RecordedRun {
        let mut operations = vec![acknowledged(
            0,
            Call::Write("1".into()),
            0,
            Some(entry(5, 1, 1)),
        )];
        if is_deleted {
            operations.push(acknowledged(1, Call::Delete, 0, Some(entry(6, 1, 1))));
        }
        operations.push(acknowledged(
            2,
            Call::Write("2".into()),
            1,
            Some(entry(5, 2, 2)),
        ));
        operations.push(acknowledged(3, Call::Delete, 0, Some(entry(6, 2, 2))));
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
        let mut run = taken_over(true);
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
        let mut run = taken_over(true);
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
        let mut run = taken_over(true);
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
        let write = |n: u64| match n > last / 2 {
            true => Call::Write("1".into()),
            false => Call::Delete,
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
