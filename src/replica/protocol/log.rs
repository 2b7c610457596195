//! The log, and which leader wrote which part of it.
//!
//! Raft identifies an entry by index and term. Here the identity ([`EntryId`]) also names the leader, since
//! `lowest-id` can have two leaders in a term, and the leader's incarnation, since a node that lost its disk may lead
//! the same term again. Raft's Log Matching Property then holds in every mode: if two logs contain the same entry,
//! they also agree on everything before it (§3.5).
//!
//! Old entries are compacted, but the log remembers which leader wrote them: a *history* is a list of
//! [`LeaderEpoch`]s, a few dozen bytes for each change of leader. It travels with snapshots, so a node can always tell
//! which entries it shares with another one.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::event::EntryRange;
use crate::base::types::{EntryId, Incarnation, Index, Members, NodeId, Term, index_of};
use crate::replica::kv::Command;
use crate::replica::protocol::durable_state::{DurableState, Snapshot};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub id: EntryId,
    pub command: Command,
}

/// The entries that a node keeps, and the history of all entries before them.
#[derive(Debug, Clone, Default)]
pub struct Log {
    pub(crate) history: Arc<Vec<LeaderEpoch>>,
    /// The last compacted entry.
    pub(crate) compacted: Option<EntryId>,
    pub(crate) entries: VecDeque<Entry>,
    /// For each kept entry, the total size of all entries up to it since this log was created.
    pub(crate) ends: VecDeque<u64>,
    /// The same total for the last compacted entry.
    pub(crate) start: u64,
    /// The members that kept entries name, in order.
    pub(crate) members: Vec<(Index, Members)>,
    /// The last members that compacted entries name.
    pub(crate) members_before: Option<Members>,
}

impl Log {
    /// Restores the log from a disk.
    pub fn recover(recovered: &DurableState) -> Log {
        let mut log = Log {
            history: recovered.snapshot.history.clone(),
            compacted: recovered.compacted.clone(),
            members_before: recovered.snapshot.members.clone(),
            ..Log::default()
        };

        let snapshot_index = index_of(recovered.snapshot.last.as_ref());
        for entry in &recovered.entries {
            if entry.id.index <= snapshot_index {
                // The snapshot's history and members include this entry already.
                log.keep(entry.clone());
            } else {
                log.push(entry.clone());
            }
        }

        log
    }

    /// Returns an empty log that continues after `snapshot`.
    pub fn after(snapshot: &Snapshot) -> Log {
        Log {
            history: snapshot.history.clone(),
            compacted: snapshot.last.clone(),
            members_before: snapshot.members.clone(),
            ..Log::default()
        }
    }

    pub fn last(&self) -> Option<EntryId> {
        self.last_id().cloned()
    }

    #[inline]
    pub(super) fn last_id(&self) -> Option<&EntryId> {
        let last = self.entries.back();
        last.map(|entry| &entry.id).or(self.compacted.as_ref())
    }

    /// Returns the index of the last entry, or 0 if there was none.
    #[inline]
    pub fn last_index(&self) -> Index {
        self.compacted_index() + self.entries.len() as Index
    }

    /// Returns the last compacted entry.
    pub fn compacted(&self) -> Option<&EntryId> {
        self.compacted.as_ref()
    }

    /// Returns the index of the last compacted entry, or 0.
    #[inline]
    pub fn compacted_index(&self) -> Index {
        index_of(self.compacted.as_ref())
    }

    /// Returns how many entries are kept.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether no entry is kept. The log may still have compacted ones.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the kept entries in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Returns the approximate size of the kept entries in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes_after(self.compacted_index())
    }

    /// Returns the approximate size of the kept entries after `index` in bytes.
    #[inline]
    pub(crate) fn bytes_after(&self, index: Index) -> usize {
        let kept = index.saturating_sub(self.compacted_index()) as usize;
        let end = self.end_of(self.ends.len());
        (end - self.end_of(kept.min(self.ends.len()))) as usize
    }

    /// Returns the total size up to the end of the first `count` kept entries.
    #[inline]
    fn end_of(&self, count: usize) -> u64 {
        count.checked_sub(1).map_or(self.start, |at| self.ends[at])
    }

    pub fn history(&self) -> &Arc<Vec<LeaderEpoch>> {
        &self.history
    }

    /// Returns the identity of the entry at `index`. It may be compacted, as long as the history still covers it.
    #[inline]
    pub fn id_at(&self, index: Index) -> Option<EntryId> {
        id_in(&self.history, self.last_index(), index)
    }

    /// Returns the entry at `index`, unless it is compacted.
    #[inline]
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        let at = index.checked_sub(self.compacted_index() + 1)?;
        self.entries.get(at as usize)
    }

    /// Returns the history of the entries up to `index`.
    pub fn history_upto(&self, index: Index) -> Arc<Vec<LeaderEpoch>> {
        history_upto(&self.history, index)
    }

    /// Returns the last members that an entry up to `index` names. `index` must not be compacted.
    pub fn members_upto(&self, index: Index) -> Option<&Members> {
        let named = self.members.iter().rev().find(|(at, _)| *at <= index);
        named
            .map(|(_, members)| members)
            .or(self.members_before.as_ref())
    }

    /// Returns whether this log contains the entry `id`, compacted or not. `None` stands for the start, which all logs
    /// contain.
    #[inline]
    pub fn contains(&self, id: Option<&EntryId>) -> bool {
        id.is_none_or(|id| is_in(&self.history, self.last_index(), id))
    }

    /// Returns the index of the last kept entry that names members, or 0.
    pub(crate) fn members_at(&self) -> Index {
        self.members.last().map_or(0, |(at, _)| *at)
    }

    /// Appends the next entry.
    pub fn push(&mut self, entry: Entry) {
        if cfg!(checked) {
            assert_eq!(entry.id.index, self.last_index() + 1);
        }

        let starts_epoch = self
            .history
            .last()
            .is_none_or(|epoch| epoch.id(entry.id.index) != entry.id);
        if starts_epoch {
            extend_history(&mut self.history, &entry.id);
        }

        if let Command::Members(members) = &entry.command {
            self.members.push((entry.id.index, members.clone()));
        }

        self.keep(entry);
    }

    /// Removes all entries after `index`, which must not be compacted. Returns how many were removed.
    pub fn truncate(&mut self, index: Index) -> u64 {
        let mut gone = 0;
        while self.last_index() > index && self.entries.pop_back().is_some() {
            self.ends.pop_back();
            gone += 1;
        }

        // The history and the members must not remember the removed entries.
        let last = self.last_index();
        self.history = self.history_upto(last);
        self.members.retain(|(at, _)| *at <= last);

        gone
    }

    fn keep(&mut self, entry: Entry) {
        let end = self.end_of(self.ends.len()) + entry.command.size() as u64;
        self.ends.push_back(end);
        self.entries.push_back(entry);
    }

    /// Returns entries after `index`, up to `bytes` in total, but at least one. Returns `None` if the first of them
    /// is compacted.
    pub fn entries_after(&self, index: Index, bytes: usize) -> Option<Vec<Entry>> {
        let from = index.checked_sub(self.compacted_index())? as usize;
        let from = from.min(self.entries.len());

        let end = self.end_of(from).saturating_add(bytes as u64);
        let fitting = self.ends.partition_point(|upto| *upto <= end);
        let upto = fitting.max(from + 1).min(self.entries.len());

        Some(self.entries.range(from..upto).cloned().collect())
    }

    /// Returns whether at most `entries` entries and `bytes` bytes lie after `index` up to `end`, and none of these is
    /// compacted.
    pub(super) fn is_near(&self, index: Index, end: Index, entries: u64, bytes: usize) -> bool {
        let lacks = self
            .bytes_after(index)
            .saturating_sub(self.bytes_after(end));
        let is_kept = index >= self.compacted_index();
        is_kept && end.saturating_sub(index) <= entries && lacks <= bytes
    }

    /// Returns all kept entries after `index`.
    pub fn tail(&self, index: Index) -> Vec<Entry> {
        let from = index.saturating_sub(self.compacted_index()) as usize;
        self.entries.iter().skip(from).cloned().collect()
    }

    /// Compacts the oldest entries up to `upto`, until at most `entries` entries and `bytes` bytes are kept. Returns
    /// the last one that was removed.
    pub fn compact(&mut self, entries: usize, bytes: usize, upto: Index) -> Option<EntryId> {
        let mut gone = None;
        while (self.entries.len() > entries || self.bytes() > bytes)
            && self.compacted_index() < upto
        {
            let entry = self.entries.pop_front()?;
            self.start = self.ends.pop_front()?;
            self.compacted = Some(entry.id.clone());
            gone = Some(entry.id);
        }

        // Of the members that compacted entries name, only the last ones still matter.
        let before = self.compacted_index();
        let old = self.members.partition_point(|(at, _)| *at <= before);
        if let Some((_, members)) = self.members.drain(..old).next_back() {
            self.members_before = Some(members);
        }

        gone
    }
}

/// The entries that one leader wrote in one term. They end where the next epoch begins, or with the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeaderEpoch {
    /// The index of the first entry.
    pub first: Index,
    /// The term in which the leader wrote the entries.
    pub term: Term,
    /// The leader that wrote the entries.
    pub leader: NodeId,
    /// The leader's incarnation.
    #[serde(rename = "boot")]
    pub incarnation: Incarnation,
}

/// How many epochs a history keeps. A follower whose log ends before the oldest one needs a snapshot.
const MAX_EPOCHS: usize = 4096;

impl LeaderEpoch {
    pub(crate) fn starting(id: &EntryId) -> LeaderEpoch {
        LeaderEpoch {
            first: id.index,
            term: id.term,
            leader: id.leader.clone(),
            incarnation: id.incarnation,
        }
    }

    #[inline]
    pub(crate) fn id(&self, index: Index) -> EntryId {
        EntryId {
            index,
            term: self.term,
            leader: self.leader.clone(),
            incarnation: self.incarnation,
        }
    }

    fn has_same_leader(&self, other: &LeaderEpoch) -> bool {
        (self.term, &self.leader, self.incarnation)
            == (other.term, &other.leader, other.incarnation)
    }
}

/// Returns whether `history` is valid for a log that ends at `last`. Histories from the network or a disk must pass
/// this check.
pub(crate) fn is_history_of(history: &[LeaderEpoch], last: Option<&EntryId>) -> bool {
    let ascending = history.windows(2).all(|pair| pair[0].first < pair[1].first);
    let sound = history.iter().all(|epoch| epoch.id(epoch.first).is_valid());
    let ends = match (history.last(), last) {
        (None, None) => true,
        (Some(epoch), Some(last)) => epoch.first <= last.index && epoch.id(last.index) == *last,
        (None, Some(_)) | (Some(_), None) => false,
    };

    ascending && sound && ends && history.len() <= MAX_EPOCHS
}

/// Adds the epoch that starts with `id`. Drops the oldest one if there are too many.
pub(crate) fn extend_history(history: &mut Arc<Vec<LeaderEpoch>>, id: &EntryId) {
    let epochs = Arc::make_mut(history);
    if epochs.len() == MAX_EPOCHS {
        epochs.remove(0);
    }
    epochs.push(LeaderEpoch::starting(id));
}

/// Returns the identity of the entry at `index`, in a log that ends at `last` and has this history.
#[inline]
pub(crate) fn id_in(history: &[LeaderEpoch], last: Index, index: Index) -> Option<EntryId> {
    if index == 0 || index > last {
        return None;
    }
    epoch_at(history, index).map(|epoch| epoch.id(index))
}

/// Returns whether a log that ends at `last` and has this history contains the entry `id`.
#[inline]
pub(crate) fn is_in(history: &[LeaderEpoch], last: Index, id: &EntryId) -> bool {
    let is_of = |epoch: &LeaderEpoch| {
        (epoch.term, &epoch.leader, epoch.incarnation) == (id.term, &id.leader, id.incarnation)
    };
    (1..=last).contains(&id.index) && epoch_at(history, id.index).is_some_and(is_of)
}

/// Returns the epoch of the entry at `index`. That is usually the newest one, so it is tried first.
#[inline]
fn epoch_at(history: &[LeaderEpoch], index: Index) -> Option<&LeaderEpoch> {
    let newest = history.last().filter(|epoch| epoch.first <= index);
    newest.or_else(|| {
        let epoch = history.partition_point(|epoch| epoch.first <= index);
        history.get(epoch.checked_sub(1)?)
    })
}

/// Returns the history of the entries up to `index`.
pub(crate) fn history_upto(history: &Arc<Vec<LeaderEpoch>>, index: Index) -> Arc<Vec<LeaderEpoch>> {
    let kept = history.partition_point(|epoch| epoch.first <= index);
    if kept == history.len() {
        return history.clone();
    }
    Arc::new(history[..kept].to_vec())
}

/// Returns the last entry that two logs share, or 0. All entries after it differ.
pub(crate) fn last_common_index(
    mine: &[LeaderEpoch],
    my_last: Index,
    theirs: &[LeaderEpoch],
    their_last: Index,
) -> Index {
    let my_ends: Vec<Index> = epoch_ends(mine, my_last).collect();
    let their_ends: Vec<Index> = epoch_ends(theirs, their_last).collect();

    // The logs agree up to their newest shared epoch, and as far into it as both reach.
    for (my_epoch, my_end) in mine.iter().zip(my_ends).rev() {
        let is_same = |epoch: &LeaderEpoch| epoch.has_same_leader(my_epoch);
        let Some(position) = theirs.iter().rposition(is_same) else {
            continue;
        };

        let first = my_epoch.first.max(theirs[position].first);
        let end = my_end.min(their_ends[position]);
        if first <= end {
            return end;
        }
    }

    0
}

/// Returns the last index of each epoch, in a log that ends at `last`.
fn epoch_ends(history: &[LeaderEpoch], last: Index) -> impl Iterator<Item = Index> {
    let before_next = history.iter().skip(1).map(|next| next.first - 1);
    before_next.chain([last])
}

/// Returns the last entry of the epoch of `id` in a log with this history, or `None` if the log lacks `id`. Entries
/// before the oldest known epoch count as present.
pub(crate) fn held_upto(history: &[LeaderEpoch], last: Index, id: &EntryId) -> Option<Index> {
    let oldest = history.first()?;
    if id.index < oldest.first {
        return Some(oldest.first - 1);
    }
    if !is_in(history, last, id) {
        return None;
    }

    let next = history.partition_point(|epoch| epoch.first <= id.index);
    Some(history.get(next).map_or(last, |next| next.first - 1))
}

/// Returns the entries from `first` to `last`, as one range for each epoch.
pub(crate) fn ranges(history: &[LeaderEpoch], first: Index, last: Index) -> Vec<EntryRange> {
    let epochs = history.iter().zip(epoch_ends(history, last));
    let range = |(epoch, end): (&LeaderEpoch, Index)| EntryRange {
        term: epoch.term,
        leader: epoch.leader.clone(),
        incarnation: epoch.incarnation,
        first: epoch.first.max(first),
        last: end.min(last),
    };

    let ranges = epochs.map(range);
    ranges.filter(|range| range.first <= range.last).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    use crate::base::types::{NodeId, Term};
    use crate::base::value::{Key, Value};
    use crate::replica::protocol::log::{is_history_of, last_common_index};

    fn id(index: Index, term: Term) -> EntryId {
        EntryId {
            index,
            term,
            leader: NodeId::nth(1),
            incarnation: 7,
        }
    }

    fn log(terms: &[Term]) -> Log {
        let mut log = Log::default();
        for (at, term) in terms.iter().enumerate() {
            let command = Command::put(Key::new("k"), Value::string("v"));
            log.push(Entry {
                id: id(at as Index + 1, *term),
                command,
            });
        }
        log
    }

    /// Returns a log whose entries have these approximate sizes.
    fn sized(sizes: &[usize]) -> Log {
        let mut log = Log::default();
        for (at, size) in sizes.iter().enumerate() {
            let value = Value::string(&"x".repeat(*size));
            log.push(Entry {
                id: id(at as Index + 1, 1),
                command: Command::put(Key::new("k"), value),
            });
        }
        log
    }

    fn shared(a: &Log, b: &Log) -> Index {
        last_common_index(a.history(), a.last_index(), b.history(), b.last_index())
    }

    #[test]
    fn entry_keeps_its_identity_after_compaction() {
        let mut log = log(&[1, 1, 2, 5, 5]);
        assert_eq!(log.compact(1, usize::MAX, 9), Some(id(4, 5)));
        assert_eq!((log.len(), log.last_index()), (1, 5));
        assert!(log.contains(Some(&id(2, 1))));
        assert!(!log.contains(Some(&id(3, 1))));
        assert!(!log.contains(Some(&id(6, 5))));
        assert!(log.contains(None));
        assert_eq!(log.entries_after(3, MIB), None);
        assert_eq!(
            log.entries_after(4, MIB).map(|entries| entries.len()),
            Some(1)
        );
    }

    #[test]
    fn truncation_restores_earlier_members_and_history() {
        let mut log = log(&[1, 1]);
        let members = |k| Members::new((1..=k).map(NodeId::nth).collect());
        for (index, k) in [(3, 2), (4, 3)] {
            log.push(Entry {
                id: id(index, 2),
                command: Command::Members(members(k)),
            });
        }
        assert_eq!(log.members_upto(4), Some(&members(3)));
        assert_eq!(log.truncate(3), 1);
        assert_eq!(log.members_upto(3), Some(&members(2)));
        assert_eq!(log.compact(0, 0, 3), Some(id(3, 2)));
        assert_eq!(log.members_upto(3), Some(&members(2)));
        log.push(Entry {
            id: id(4, 5),
            command: Command::Noop,
        });
        assert_eq!(log.truncate(3), 1);
        assert_eq!((log.history().len(), log.last()), (2, Some(id(3, 2))));
    }

    #[test]
    fn unapplied_entries_are_not_compacted() {
        let mut log = log(&[1; 9]);
        assert_eq!(log.compact(1, usize::MAX, 4), Some(id(4, 1)));
        assert_eq!(log.len(), 5);
    }

    #[test]
    fn histories_diverge_behind_their_last_common_entry() {
        let long = log(&[1, 1, 2, 2, 2]);
        assert_eq!(shared(&long, &log(&[1, 1, 2, 3])), 3);
        assert_eq!(shared(&long, &log(&[1, 1])), 2);
        assert_eq!(shared(&long, &log(&[1, 1, 1])), 2);
        assert_eq!(shared(&long, &log(&[])), 0);
        assert_eq!(shared(&long, &long), 5);
        assert_eq!(shared(&long, &log(&[4])), 0);
    }

    #[test]
    fn append_exceeds_its_budget_only_for_a_single_entry() {
        let log = sized(&[700_000, 700_000, 3_000_000, 10]);
        let lengths: Vec<usize> = (0..4)
            .map(|index| log.entries_after(index, MIB).unwrap().len())
            .collect();
        assert_eq!(lengths, [1, 1, 1, 1]);
        // The limit is inclusive.
        let log = sized(&[100, 100, 100]);
        let sent = |bytes| log.entries_after(0, bytes).map(|entries| entries.len());
        let two = log.bytes() / 3 * 2;
        assert_eq!((sent(two), sent(two - 1)), (Some(2), Some(1)));
    }

    #[test]
    fn index_is_near_only_if_entries_and_bytes_are_few() {
        let mut log = sized(&[100; 5]);
        let one = log.bytes() / 5;
        assert!(log.is_near(3, 5, 2, 2 * one) && log.is_near(5, 5, 0, 0));
        assert!(!log.is_near(3, 5, 1, 2 * one));
        assert!(!log.is_near(3, 5, 2, 2 * one - 1));
        // What lies after the end does not count.
        assert!(log.is_near(2, 3, 1, one) && log.is_near(4, 3, 0, 0));
        log.compact(1, usize::MAX, 4);
        assert!(log.is_near(4, 5, 9, usize::MAX) && !log.is_near(3, 5, 9, usize::MAX));
    }

    #[test]
    fn log_counts_its_bytes_and_compacts_only_the_excess() {
        let mut log = sized(&[100; 5]);
        let one = log.bytes() / 5;
        assert_eq!(log.truncate(4), 1);
        assert_eq!(log.bytes(), 4 * one);
        assert_eq!(log.compact(4, 4 * one, 4), None);
        assert_eq!(log.compact(4, 4 * one - 1, 4), Some(id(1, 1)));
        assert_eq!(log.compact(2, 4 * one, 4), Some(id(2, 1)));
        assert_eq!((log.bytes(), log.len()), (2 * one, 2));
    }

    #[test]
    fn log_behind_a_snapshot_knows_the_history_before_it() {
        let mut whole = log(&[1, 1, 2]);
        let members = Members::new(vec![NodeId::nth(1)]);
        whole.push(Entry {
            id: id(4, 2),
            command: Command::Members(members.clone()),
        });
        let snapshot = Snapshot {
            last: Some(id(4, 2)),
            history: whole.history_upto(4),
            members: Some(members.clone()),
            ..Snapshot::default()
        };
        let recovered = DurableState {
            snapshot: snapshot.clone(),
            compacted: Some(id(4, 2)),
            ..DurableState::default()
        };
        for mut log in [Log::after(&snapshot), Log::recover(&recovered)] {
            assert!(log.contains(Some(&id(2, 1))) && log.contains(Some(&id(4, 2))));
            assert!(!log.contains(Some(&id(3, 1))));
            log.push(Entry {
                id: id(5, 3),
                command: Command::Noop,
            });
            assert_eq!(log.members_upto(5), Some(&members));
        }
    }

    #[test]
    fn invalid_history_is_rejected() {
        let honest = log(&[1, 2, 2]);
        assert!(is_history_of(honest.history(), honest.last().as_ref()));
        assert!(is_history_of(&[], None));
        assert!(!is_history_of(&[], Some(&id(1, 1))));
        assert!(!is_history_of(honest.history(), Some(&id(3, 9))));
        let mut unsound = honest.history().to_vec();
        unsound[0].term = u64::MAX;
        assert!(!is_history_of(&unsound, honest.last().as_ref()));
        let backwards: Vec<LeaderEpoch> = honest.history().iter().rev().cloned().collect();
        assert!(!is_history_of(&backwards, Some(&id(3, 1))));
    }
}
