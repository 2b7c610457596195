//! Decides which acknowledged writes cannot be in the final log, of which a run sees only the last entry.
//!
//! A log has one entry at each index, and the leader terms of its entries never decrease. So of these entries, some
//! must be lost:
//!
//! ```text
//! index            4  5  6  7  8  9
//! node-1, term 1   ●  ●  ✗  ✗
//! node-2, term 2         ●  ●  ●  ●  ◀─ the last entry
//! ```
//!
//! In case of doubt the store is right: the longest sequence that fits into one log counts as kept. If the
//! last entry does not decide between two sequences, at least that many writes are lost, but they may be the others.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::base::types::{EntryId, Index, LeaderTerm};

/// An acknowledged write whose response named its log entry.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LoggedWrite {
    pub(super) entry: EntryId,
    /// The index of the write in the recorded operations.
    pub(super) operation: usize,
}

/// A log that ends with `last` has all earlier entries of the leader that wrote it.
pub(super) fn surely_contains(last: &EntryId, entry: &EntryId) -> bool {
    last.same_origin(entry) && entry.index <= last.index
}

/// Returns the operations of the `writes` that cannot be in a log that ends with `last`. If that entry is unknown, the
/// writes must only agree with each other.
pub(super) fn writes_outside(mut writes: Vec<LoggedWrite>, last: Option<&EntryId>) -> Vec<usize> {
    writes.sort();
    let candidates = match last {
        Some(last) => fitting_before(last, &writes),
        None => Vec::from_iter(&writes),
    };
    let kept = longest_consistent(candidates);

    let operations = writes.iter().map(|write| write.operation);
    operations
        .filter(|operation| !kept.contains(operation))
        .collect()
}

/// Returns the `writes` that each alone can be in a log that ends with `last`.
fn fitting_before<'a>(last: &EntryId, writes: &'a [LoggedWrite]) -> Vec<&'a LoggedWrite> {
    // From this index on, the log holds only entries of the last leader.
    let entries = writes.iter().map(|write| &write.entry);
    let of_last_leader = entries.filter(|entry| last.same_origin(entry));
    let takeover = of_last_leader
        .map(|entry| entry.index)
        .fold(last.index, Index::min);

    let fits = |entry: &EntryId| {
        if last.same_origin(entry) {
            entry.index <= last.index
        } else {
            entry.index < takeover && leader_term(entry) <= leader_term(last)
        }
    };
    writes.iter().filter(|write| fits(&write.entry)).collect()
}

/// Returns the operations of the longest sequence with increasing indexes and non-decreasing leader terms. This is the
/// longest increasing subsequence, found by patience sorting.
fn longest_consistent(mut writes: Vec<&LoggedWrite>) -> BTreeSet<usize> {
    // At the same index the terms decrease, so that the sequence contains at most one of these entries.
    writes.sort_by_key(|write| (write.entry.index, Reverse(leader_term(&write.entry))));

    // Both hold positions in `writes`. `tails[n]` ends the best sequence of n + 1 writes.
    let mut tails: Vec<usize> = Vec::new();
    let mut predecessors: Vec<Option<usize>> = Vec::new();
    for (position, write) in writes.iter().enumerate() {
        let term = leader_term(&write.entry);
        let extended = tails.partition_point(|tail| leader_term(&writes[*tail].entry) <= term);

        predecessors.push(tails[..extended].last().copied());
        match tails.get_mut(extended) {
            Some(tail) => *tail = position,
            None => tails.push(position),
        }
    }

    let mut sequence = BTreeSet::new();
    let mut next = tails.last().copied();
    while let Some(position) = next {
        sequence.insert(writes[position].operation);
        next = predecessors[position];
    }
    sequence
}

pub(super) fn leader_term(entry: &EntryId) -> LeaderTerm {
    LeaderTerm {
        term: entry.term,
        leader: entry.leader.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;

    /// An index, a term, and the number of a leader.
    type Entry = (u64, u64, usize);

    fn entry((index, term, leader): Entry) -> EntryId {
        EntryId {
            index,
            term,
            leader: NodeId::nth(leader),
            incarnation: 1,
        }
    }

    fn lost(entries: &[Entry], last: Entry) -> Vec<usize> {
        let write = |operation: usize| LoggedWrite {
            entry: entry(entries[operation]),
            operation,
        };
        writes_outside((0..entries.len()).map(write).collect(), Some(&entry(last)))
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
        assert_eq!(lost(&[(6, 1, 1), (8, 2, 2)], (6, 2, 2)), [0, 1]);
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
}
