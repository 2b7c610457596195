//! Detects lost writes. It tracks the acknowledged log entries and the log of each node: an acknowledged write is lost
//! once no node holds it.
//!
//! A node that discards entries cannot detect this alone. It does not know which writes were acknowledged to clients,
//! and another node, perhaps a killed one, may still hold the entries. So the process that runs the nodes tracks both.
//! Most entries are acknowledged, so a few ranges of indexes for each leader term are enough.
//!
//! When a cluster with a data directory stops, it saves these ranges and where each log ends ([`SavedTracker`]). So its
//! next run counts exactly, even if disks were removed or the mode has changed. After a crash the acknowledgements are
//! unknown. Applied entries then count as acknowledged if the mode of the earlier run allows that.
//!
//! After a crash, the writes on a disk that cannot be read may be reported as lost.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::base::event::{EntryRange, Event, KEYS_NAMED, Loss, LostWrite};
use crate::base::rules::MissingRules;
use crate::base::sync::Mutex;
use crate::base::types::{EntryId, Incarnation, Index, Mode, NodeId, Replication, Term};
use crate::model::losses::cause::Evidence;
use crate::model::losses::explained::{MAX_EXPLAINED, explain, summarize};
use crate::model::losses::history::ClusterHistory;
use crate::model::losses::recent::{AcknowledgedWrite, RecentWrites};
use crate::model::losses::{LossTime, push_latest};
use crate::model::wire::control::{GoneEntries, LostTotals, MissingWrites};
use crate::model::wire::lost::{ExplainedLoss, LostWrites};
use crate::replica::protocol::log::{held_upto, is_in, last_common_index, ranges};
use crate::replica::protocol::{LeaderEpoch, Node};

/// The most ranges, and the most leader terms, that are kept. Beyond that, the oldest leader term is forgotten.
const MAX_RANGES: usize = 200_000;

/// The acknowledged entries of the leaders in this process, and the logs of its nodes.
#[derive(Debug, Default)]
pub struct AcknowledgedEntries(Mutex<Tracker>);

/// The log on the disk of a node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct HeldLog {
    history: Arc<Vec<LeaderEpoch>>,
    last: Index,
    #[serde(skip)]
    is_running: bool,
}

impl HeldLog {
    fn last_entry(&self) -> Option<EntryId> {
        let epoch = self.history.last().filter(|_| self.last > 0)?;
        Some(epoch.id(self.last))
    }

    /// Whether a log with `history` begins with all entries of this one.
    fn is_continued_by(&self, history: &[LeaderEpoch], last: Index) -> bool {
        let end = self.last_entry();
        end.is_none_or(|entry| is_in(history, last, &entry))
    }
}

/// How the log on the disk of a node has changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LogChange {
    /// The entries that the node held before and has discarded. Those that no other node holds are lost.
    pub discarded: Vec<EntryRange>,
    /// New entries that counted as lost until now. They were in flight when the last disk that held them was lost.
    pub found: Vec<EntryRange>,
}

/// A set of log entries, as ranges of indexes.
#[derive(Debug, Default)]
struct EntrySet {
    /// Maps the first index of each range to its last index, by the leader that wrote the entries.
    ranges: BTreeMap<(Term, NodeId, Incarnation), BTreeMap<Index, Index>>,
    count: usize,
}

impl EntrySet {
    /// Adds the entries of `range`. The set must not contain any of them yet.
    fn insert(&mut self, range: &EntryRange) {
        let ranges = self.ranges.entry(origin(range)).or_default();
        let (mut first, mut last) = (range.first, range.last);
        if let Some((before, end)) = ranges.range(..first).next_back()
            && end + 1 == first
        {
            first = *before;
        }
        if let Some(end) = ranges.remove(&(last + 1)) {
            last = end;
            self.count -= 1;
        }
        self.count += usize::from(ranges.insert(first, last).is_none());
    }

    fn iter(&self) -> impl Iterator<Item = EntryRange> {
        self.ranges
            .iter()
            .flat_map(|((term, leader, incarnation), ranges)| {
                ranges.iter().map(|(first, last)| EntryRange {
                    term: *term,
                    leader: leader.clone(),
                    incarnation: *incarnation,
                    first: *first,
                    last: *last,
                })
            })
    }

    fn contains(&self, entry: &EntryId) -> bool {
        let origin = (entry.term, entry.leader.clone(), entry.incarnation);
        let ranges = self.ranges.get(&origin);
        let range = ranges.and_then(|ranges| ranges.range(..=entry.index).next_back());
        range.is_some_and(|(_, last)| entry.index <= *last)
    }

    /// Removes the entries of `range`. Returns those that were in the set, in order.
    fn take(&mut self, range: &EntryRange) -> Vec<EntryRange> {
        let Some(ranges) = self.ranges.get_mut(&origin(range)) else {
            return Vec::new();
        };
        let overlaps =
            |(first, last): (&Index, &Index)| (*last >= range.first).then_some((*first, *last));
        let found = ranges.range(..=range.last).rev().map_while(overlaps);
        let found: Vec<(Index, Index)> = found.collect();
        let mut taken = Vec::new();
        for (first, last) in found.into_iter().rev() {
            let (from, upto) = (first.max(range.first), last.min(range.last));
            taken.push(EntryRange {
                first: from,
                last: upto,
                ..range.clone()
            });
            ranges.remove(&first);
            self.count -= 1;
            for (first, last) in [(first, from - 1), (upto + 1, last)] {
                if first <= last {
                    ranges.insert(first, last);
                    self.count += 1;
                }
            }
        }
        if ranges.is_empty() {
            self.ranges.remove(&origin(range));
        }
        taken
    }

    /// Removes the entries of the oldest leader term if there are more than [`MAX_RANGES`] ranges. Returns this term.
    fn forget_excess(&mut self) -> Option<(Term, NodeId)> {
        if self.count <= MAX_RANGES {
            return None;
        }
        let ((term, leader, _), ranges) = self.ranges.pop_first()?;
        self.count -= ranges.len();
        Some((term, leader))
    }
}

pub(crate) fn range_of(entry: &EntryId) -> EntryRange {
    EntryRange {
        term: entry.term,
        leader: entry.leader.clone(),
        incarnation: entry.incarnation,
        first: entry.index,
        last: entry.index,
    }
}

fn origin(range: &EntryRange) -> (Term, NodeId, Incarnation) {
    (range.term, range.leader.clone(), range.incarnation)
}

#[derive(Debug, Default)]
struct Tracker {
    /// Leaders whose acknowledged entries are all known: those of this process, and of earlier ones that saved them.
    known_terms: BTreeSet<(Term, NodeId)>,
    /// The acknowledged entries that are not lost.
    acknowledged: EntrySet,
    /// The acknowledged entries that are lost, as far as is known.
    lost: EntrySet,
    /// Names lost writes if no node can.
    recent: RecentWrites,
    logs: BTreeMap<NodeId, HeldLog>,
    /// The log of each node when it first started in this process.
    inherited: BTreeMap<NodeId, HeldLog>,
    /// The mode in which the inherited entries were written.
    earlier_mode: Mode,
    mode: Mode,
    nodes: usize,
    /// The disks that were lost before their nodes ran in this process.
    lost_disks: BTreeMap<NodeId, LostDisk>,
    /// A random id of the run. `None` if this process runs only one node of its cluster.
    run: Option<u64>,
}

#[derive(Debug)]
struct LostDisk {
    /// Where its log ended, if that is known.
    last: Option<Index>,
    /// Whether the last run saved its log and the acknowledgements at its end, so that its lost writes are counted.
    is_counted: bool,
}

/// What the next run of a cluster must know to count lost writes exactly.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedTracker {
    known_terms: BTreeSet<(Term, NodeId)>,
    acknowledged: Vec<EntryRange>,
    logs: BTreeMap<NodeId, HeldLog>,
}

impl SavedTracker {
    pub(crate) fn has_entries(&self, node: &NodeId) -> bool {
        self.logs.get(node).is_some_and(|log| log.last > 0)
    }

    /// Whether one of the `others` had the whole log of `node`.
    pub(crate) fn has_copy_of(&self, node: &NodeId, others: &[NodeId]) -> bool {
        let Some(log) = self.logs.get(node) else {
            return false;
        };

        let mut copies = others.iter().filter_map(|other| self.logs.get(other));
        copies.any(|copy| log.is_continued_by(&copy.history, copy.last))
    }
}

impl AcknowledgedEntries {
    /// Records that this process runs all nodes, and gives their run a new id.
    pub(crate) fn begin_run(&self) {
        self.0.lock().run = Some(getrandom::u64().unwrap_or_default());
    }

    pub(crate) fn run(&self) -> Option<u64> {
        self.0.lock().run
    }

    pub fn save(&self) -> SavedTracker {
        let state = self.0.lock();
        SavedTracker {
            known_terms: state.known_terms.clone(),
            // Lost writes can come back with a disk, and be lost again.
            acknowledged: state.acknowledged.iter().chain(state.lost.iter()).collect(),
            logs: state.logs.clone(),
        }
    }

    /// Continues where an earlier run stopped. Each of `nodes` counts as dead, with the log that it had, until it starts.
    pub fn restore(&self, mut saved: SavedTracker, nodes: &[NodeId]) {
        let mut state = self.0.lock();
        saved.logs.retain(|id, _| nodes.contains(id));
        (state.known_terms, state.logs) = (saved.known_terms, saved.logs);
        for range in &saved.acknowledged {
            state.acknowledged.take(range);
            state.acknowledged.insert(range);
        }
    }

    /// Records that a node of this process leads `term`.
    pub(crate) fn add_leader_term(&self, term: Term, leader: &NodeId) {
        let known = &mut self.0.lock().known_terms;
        known.insert((term, leader.clone()));
        if known.len() > MAX_RANGES {
            known.pop_first();
        }
    }

    pub fn add(&self, writes: impl IntoIterator<Item = AcknowledgedWrite>, now: LossTime) {
        let mut state = self.0.lock();
        for write in writes {
            state.add(&write.entry);
            state.recent.add(write, now);
        }
    }

    /// Keeps the evidence of a write whose reply is in flight. It counts as acknowledged only after
    /// [`confirm`](Self::confirm).
    pub(crate) fn remember(&self, write: AcknowledgedWrite, now: LossTime) {
        self.0.lock().recent.add(write, now);
    }

    /// Records that a client has received the reply for `entry`. Returns whether no node holds it any more.
    pub(crate) fn confirm(&self, entry: &EntryId) -> bool {
        let mut state = self.0.lock();
        state.add(entry);
        state.is_lost(entry)
    }

    /// `earlier`: the mode in which the disks were last used, if there are any.
    pub(crate) fn set_mode(&self, mode: Mode, earlier: Option<Mode>, nodes: usize) {
        let mut state = self.0.lock();
        (state.mode, state.earlier_mode) = (mode, earlier.unwrap_or(mode));
        state.nodes = nodes;
    }

    /// Records that the disk of `node` is gone, and that its log had ended at `last`. If the node ran in this process,
    /// its entries are known exactly, and [`record_log`](Self::record_log) finds those that are lost.
    pub(crate) fn add_lost_disk(&self, node: &NodeId, last: Option<Index>) {
        let mut state = self.0.lock();
        if !state.inherited.contains_key(node) {
            let saved = state.logs.get(node);
            let is_known = |epoch: &LeaderEpoch| {
                state
                    .known_terms
                    .contains(&(epoch.term, epoch.leader.clone()))
            };
            let disk = LostDisk {
                last: last.or(saved.map(|log| log.last)),
                is_counted: saved.is_some_and(|log| log.history.last().is_none_or(is_known)),
            };
            state.lost_disks.insert(node.clone(), disk);
        }
    }

    /// Whether any node that could read its disk has a log with entries.
    pub(crate) fn has_entries(&self) -> bool {
        let state = self.0.lock();
        let mut logs = state.logs.iter();
        logs.any(|(id, log)| log.last > 0 && state.inherited.contains_key(id))
    }

    /// Returns the index of the last entry of `node` that may have been acknowledged.
    ///
    /// An entry may have been acknowledged although the node does not know that it is committed. If the
    /// acknowledgements of the last entry's leader are known, every entry is checked against them.
    /// Otherwise, in raft, only applied entries count, because a majority holds whatever was acknowledged.
    pub(crate) fn last_maybe_acknowledged(&self, node: &Node) -> Index {
        let last = node.log().last();
        let is_known = last.is_some_and(|entry| self.knows_leader_of(&entry));
        if node.config().mode.is_linearizable() && !is_known {
            node.applied_index()
        } else {
            node.log().last_index()
        }
    }

    /// Whether all acknowledgements of the leader that wrote `entry` are known.
    fn knows_leader_of(&self, entry: &EntryId) -> bool {
        let leader_term = (entry.term, entry.leader.clone());
        self.0.lock().known_terms.contains(&leader_term)
    }

    /// Records that the log on the disk of `node` has this history and ends at `last`.
    pub(crate) fn record_log(
        &self,
        node: &NodeId,
        history: &Arc<Vec<LeaderEpoch>>,
        last: Index,
    ) -> LogChange {
        let mut state = self.0.lock();
        let state = &mut *state;
        let log = state.logs.entry(node.clone()).or_default();
        let common = if log.is_continued_by(history, last) {
            log.last
        } else {
            last_common_index(&log.history, log.last, history, last)
        };
        let discarded = ranges(&log.history, common + 1, log.last);
        (log.history, log.last) = (history.clone(), last);
        if !state.inherited.contains_key(node) {
            state.inherited.insert(node.clone(), log.clone());
        }
        let mut found = Vec::new();
        if state.lost.count > 0 {
            let new = ranges(history, common + 1, last);
            found.extend(new.iter().flat_map(|range| state.lost.take(range)));
            found
                .iter()
                .for_each(|range| state.acknowledged.insert(range));
        }
        LogChange { discarded, found }
    }

    /// Records whether the node is running.
    pub(crate) fn set_running(&self, node: &NodeId, is_running: bool) {
        if let Some(log) = self.0.lock().logs.get_mut(node) {
            log.is_running = is_running;
        }
    }

    /// Returns the entries that only lost disks held, if acknowledged writes may be among them.
    pub(crate) fn gone_with_disks(&self) -> Option<GoneEntries> {
        self.0.lock().gone_with_disks()
    }

    /// Returns the acknowledged writes that only dead nodes hold.
    pub fn missing(&self) -> Option<MissingWrites> {
        let state = self.0.lock();
        state.held_beyond(|first| state.held_upto(first, |log| log.is_running))
    }

    /// Returns the nodes that hold acknowledged writes which `node` lacks; `None` if other processes run them.
    pub(crate) fn holders_beyond(&self, node: &NodeId) -> Option<Vec<NodeId>> {
        let state = self.0.lock();
        let own_log = state.run.and(state.logs.get(node))?;

        let missing = state.held_beyond(|first| held_upto(&own_log.history, own_log.last, first));
        Some(missing.unwrap_or_default().nodes)
    }

    /// Returns the acknowledged writes that some disks lack, unless each leader of this mode must have them.
    pub(crate) fn not_on_all_disks(&self) -> Option<MissingWrites> {
        let state = self.0.lock();
        if state.mode.is_linearizable() {
            return None;
        }

        state.held_beyond(|first| {
            let ends = state
                .logs
                .values()
                .map(|log| held_upto(&log.history, log.last, first));
            ends.min().flatten()
        })
    }
}

impl Tracker {
    fn add(&mut self, entry: &EntryId) {
        if !self.acknowledged.contains(entry) {
            self.acknowledged.insert(&range_of(entry));
        }
        while let Some(leader_term) = self.acknowledged.forget_excess() {
            self.known_terms.remove(&leader_term);
        }
    }

    /// Returns the highest index up to which one of the selected nodes holds the entries of `entry`'s leader; `None` if
    /// no node holds `entry`.
    fn held_upto(&self, entry: &EntryId, is_selected: impl Fn(&HeldLog) -> bool) -> Option<Index> {
        let logs = self.logs.values().filter(|log| is_selected(log));
        let held = logs.filter_map(|log| held_upto(&log.history, log.last, entry));
        held.max()
    }

    /// Whether `entry` was acknowledged, is not counted as lost yet, and is in no log.
    fn is_lost(&self, entry: &EntryId) -> bool {
        self.acknowledged.contains(entry) && self.held_upto(entry, |_| true).is_none()
    }

    /// Counts the acknowledged entries of `range` that no node holds as lost, once. Returns them in order.
    fn take_lost(&mut self, range: &EntryRange) -> Vec<EntryRange> {
        let mut range = range.clone();
        // A log that holds an entry also holds all earlier entries of the same leader. So the held entries come first.
        while range.first <= range.last
            && let Some(held) = self.held_upto(&range.first_entry(), |_| true)
        {
            range.first = held + 1;
        }
        let lost = self.acknowledged.take(&range);
        for range in &lost {
            // If the acknowledgements are unknown, an entry can be counted again.
            self.lost.take(range);
            self.lost.insert(range);
        }
        while self.lost.forget_excess().is_some() {}
        lost
    }

    /// Returns the inherited logs of the nodes that kept their disks.
    fn kept_logs(&self) -> impl Iterator<Item = &HeldLog> {
        let logs = self.inherited.iter();
        let kept = logs.filter(|(id, _)| !self.lost_disks.contains_key(*id));
        kept.map(|(_, log)| log)
    }

    /// Whether the mode in which an applied entry was written allows that it was acknowledged. `is_replaced`: the present
    /// leader lacks the entry.
    fn may_be_acknowledged(&self, entry: &EntryId, is_replaced: bool) -> bool {
        let holds = |log: &HeldLog| is_in(&log.history, log.last, entry);
        let mode = match self.kept_logs().any(holds) {
            true => self.earlier_mode,
            false => self.mode,
        };
        match mode.replication {
            Replication::Sync => !is_replaced,
            // In mode `async`, a node also applies the inherited entries that no majority had.
            Replication::Quorum if !self.mode.waits_for_commit() => {
                2 * self.kept_logs().filter(|log| !holds(log)).count() < self.nodes
            }
            Replication::Quorum | Replication::Async => true,
        }
    }

    fn gone_with_disks(&self) -> Option<GoneEntries> {
        let kept = self.kept_logs().count();
        // Every acknowledged write is on at least one of these disks.
        let is_complete = match self.earlier_mode.replication {
            Replication::Sync => kept > 0,
            _ => self.earlier_mode.is_linearizable() && 2 * kept > self.nodes,
        };
        let are_counted = self.lost_disks.values().all(|disk| disk.is_counted);
        if is_complete || (are_counted && self.lost.count == 0) {
            return None;
        }
        self.gone_after_kept_logs()
            .or_else(|| self.gone_beside_kept_logs())
    }

    fn gone_after_kept_logs(&self) -> Option<GoneEntries> {
        let end = self.kept_logs().map(|log| log.last).max().unwrap_or(0);
        let longer = self.lost_disks.iter();
        let longer = longer.filter(|(_, disk)| disk.last.is_none_or(|last| last > end));
        let lasts = longer.clone().map(|(_, disk)| disk.last);
        Some(GoneEntries {
            first: end + 1,
            last: lasts.reduce(|one, other| Some(one?.max(other?)))?,
            nodes: longer.map(|(id, _)| id.clone()).collect(),
        })
    }

    /// Logs can diverge when the leader changes, so even a shorter lost log may have held entries that the others lack.
    fn gone_beside_kept_logs(&self) -> Option<GoneEntries> {
        let epochs = self.kept_logs().flat_map(|log| log.history.iter());
        let first = epochs
            .filter(|epoch| epoch.term > 1)
            .map(|epoch| epoch.first)
            .min()?;
        let disks = self.lost_disks.iter();
        let doubtful = disks.filter(|(_, disk)| !disk.is_counted && disk.last >= Some(first));
        let nodes: Vec<NodeId> = doubtful.map(|(id, _)| id.clone()).collect();
        (!nodes.is_empty()).then_some(GoneEntries {
            first,
            last: None,
            nodes,
        })
    }

    /// Returns the acknowledged writes that a log holds after a limit, and the nodes with such a log. `limit` gets the
    /// first acknowledged entry of each leader, and returns the last index of that leader that does not count.
    fn held_beyond(&self, limit: impl Fn(&EntryId) -> Option<Index>) -> Option<MissingWrites> {
        let mut missing = MissingWrites::default();
        for ((term, leader, incarnation), ranges) in &self.acknowledged.ranges {
            let Some((first, _)) = ranges.first_key_value() else {
                continue;
            };
            let first = EntryId {
                index: *first,
                term: *term,
                leader: leader.clone(),
                incarnation: *incarnation,
            };
            // As above, the held entries of each leader come first.
            let limit = limit(&first).unwrap_or(0);
            let end = self.held_upto(&first, |_| true).unwrap_or(0);
            if end <= limit {
                continue;
            }

            let mut least = Index::MAX;
            let behind = ranges.range(..=end).rev();
            for (first, last) in behind.take_while(|(_, last)| **last > limit) {
                least = *first.max(&(limit + 1));
                missing.count += last.min(&end) + 1 - least;
            }

            let holds = |log: &HeldLog| {
                held_upto(&log.history, log.last, &first).is_some_and(|upto| upto >= least)
            };
            let holders = self.logs.iter().filter(|(_, log)| holds(log));
            missing.nodes.extend(holders.map(|(id, _)| id.clone()));
        }
        missing.nodes.sort();
        missing.nodes.dedup();
        (missing.count > 0).then_some(missing)
    }
}

/// The most lost writes that are remembered if the acknowledgements are unknown. They prevent that a write is counted
/// again when a second node discards it.
const MAX_COUNTED: usize = 100_000;

/// Counts lost writes from the reports of the nodes, each write once, and keeps their causes.
#[derive(Debug, Default)]
pub(crate) struct LossCounter {
    totals: LostTotals,
    pub(crate) history: ClusterHistory,
    pub(crate) missing_rules: MissingRules,
    /// The lost writes that can be explained, and when each was found to be lost.
    explained: VecDeque<(ExplainedLoss, SystemTime)>,
    counted: BTreeSet<LostWrite>,
}

impl LossCounter {
    /// Follows an event of `node`, or of the whole cluster.
    pub(crate) fn observe(
        &mut self,
        node: Option<&NodeId>,
        event: &Event,
        acknowledged: &AcknowledgedEntries,
        now: LossTime,
    ) {
        self.history.record_event(node, event, now);

        let Some(id) = node else { return };
        match event {
            Event::Leader { term } => acknowledged.add_leader_term(*term, id),
            Event::Listening { .. } => acknowledged.set_running(id, true),
            Event::Killed | Event::Crashed { .. } => acknowledged.set_running(id, false),
            _ => {}
        }
    }

    /// Reduces `loss`, which `node` reports as discarded, to the acknowledged writes that no node holds any more. Adds
    /// them to the total. Returns `None` if there are none. `was_applied`: whether the node had applied the entries.
    pub(crate) fn count(
        &mut self,
        node: Option<&NodeId>,
        loss: Loss,
        was_applied: bool,
        acknowledged: &AcknowledgedEntries,
        now: LossTime,
    ) -> Option<Loss> {
        let mut state = acknowledged.0.lock();
        if let Some(node) = node {
            for range in &loss.entries {
                state
                    .recent
                    .record_discard(range, node, loss.to.as_ref(), now);
            }
        }
        let is_known = |range: &&EntryRange| {
            let leader_term = (range.term, range.leader.clone());
            state.known_terms.contains(&leader_term)
        };
        let (known, others): (Vec<_>, Vec<_>) = loss.entries.iter().partition(is_known);
        let is_replaced = loss.to.is_some();
        let mut writes = loss.writes;
        let mut deletes = 0;
        writes.retain(|write| match &write.entry {
            Some(entry) if known.iter().any(|range| range.contains(entry)) => state.is_lost(entry),
            Some(entry) => {
                // The acknowledgements of this leader are unknown.
                if was_applied
                    && state.may_be_acknowledged(entry, is_replaced)
                    && self.is_new(write)
                {
                    state.add(entry);
                }
                state.is_lost(entry)
            }
            None => {
                let may_be = |range: &&EntryRange| {
                    state.may_be_acknowledged(&range.first_entry(), is_replaced)
                };
                let is_new = was_applied && others.iter().any(may_be) && self.is_new(write);
                deletes += u64::from(is_new);
                is_new
            }
        });
        let taken = loss.entries.iter().map(|range| state.take_lost(range));
        let taken: Vec<Vec<EntryRange>> = taken.collect();
        let lost = || taken.iter().flatten();
        let count = deletes + lost().map(EntryRange::count).sum::<u64>();
        // A node whose directory was deleted cannot name its writes.
        let named: BTreeSet<EntryId> = writes.iter().filter_map(|w| w.entry.clone()).collect();
        for (entry, key) in lost().flat_map(|range| state.recent.in_range(range)) {
            if !named.contains(&entry) {
                writes.push(LostWrite {
                    key: key.clone(),
                    entry: Some(entry),
                });
            }
        }
        let because = self.explain_writes(&writes, &state, now);
        self.totals.count += count;
        self.totals.writes.extend(writes.iter().cloned());
        let excess = self.totals.writes.len().saturating_sub(KEYS_NAMED);
        self.totals.writes.drain(..excess);
        // The event log keeps this list, and `truncate` would keep the memory of all discarded writes.
        let writes = writes[..writes.len().min(KEYS_NAMED)].to_vec();
        let from_first_to_last = |taken: Vec<EntryRange>| {
            let last = taken.last()?.last;
            let first = taken.into_iter().next()?;
            Some(EntryRange { last, ..first })
        };
        (count > 0).then_some(Loss {
            count,
            writes,
            entries: taken.into_iter().filter_map(from_first_to_last).collect(),
            to: loss.to,
            because,
        })
    }

    /// Finds the causes of lost writes that were acknowledged lately. Returns the most frequent one, for the log.
    fn explain_writes(
        &mut self,
        writes: &[LostWrite],
        state: &Tracker,
        now: LossTime,
    ) -> Option<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();

        for entry in writes.iter().filter_map(|write| write.entry.as_ref()) {
            let known = state.recent.get(entry);
            let Some(write) = known.filter(|write| !write.discarded.is_empty()) else {
                continue;
            };

            let explained = explain(&Evidence {
                entry,
                write,
                history: &self.history,
                mode: state.mode,
                missing_rules: self.missing_rules,
            });
            if explained.cause.adds_to_event() {
                *counts.entry(explained.cause.to_string()).or_default() += 1;
            }
            push_latest(&mut self.explained, (explained, now.wall), MAX_EXPLAINED);
        }

        let most_frequent = counts.into_iter().max_by_key(|(_, count)| *count);
        most_frequent.map(|(cause, _)| cause)
    }

    /// Removes `entries`, which a node now holds, from the total. Returns the event that says so.
    pub(crate) fn count_found(&mut self, entries: Vec<EntryRange>) -> Event {
        let is_found = |entry: &EntryId| entries.iter().any(|range| range.contains(entry));
        self.explained.retain(|(write, _)| !is_found(&write.entry));

        let count = entries.iter().map(EntryRange::count).sum();
        self.totals.count -= count;

        let named = &mut self.totals.writes;
        let writes = named.extract_if(.., |write| write.entry.as_ref().is_some_and(is_found));
        let writes = writes.collect();

        Event::Found {
            count,
            writes,
            entries,
        }
    }

    /// Returns the lost writes with their causes, of one key if `key` is given.
    pub(crate) fn explain(
        &self,
        key: Option<&str>,
        acknowledged: &AcknowledgedEntries,
    ) -> LostWrites {
        // No mode keeps a write without a majority of the disks. A cluster that runs Raft needs no such advice.
        let has_raft = acknowledged.0.lock().mode.is_linearizable();
        let prevention = |lost_at| {
            (!has_raft && !self.history.is_majority_wiped_near(lost_at)).then_some("--raft")
        };
        let mut report = summarize(&self.explained, self.totals.count, key, prevention);

        // The count of all keys includes the writes without a cause already.
        if key.is_some() {
            report.count += report.unexplained(&self.totals.writes, key).len() as u64;
        }
        report
    }

    fn is_new(&mut self, write: &LostWrite) -> bool {
        self.counted.len() >= MAX_COUNTED || self.counted.insert(write.clone())
    }

    pub(crate) fn totals(&self) -> &LostTotals {
        &self.totals
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Time;
    use crate::base::value::Key;

    fn now() -> LossTime {
        LossTime::simulated(Time::ZERO)
    }

    fn entry(index: Index) -> EntryId {
        EntryId {
            index,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
        }
    }

    fn write(index: Index) -> AcknowledgedWrite {
        AcknowledgedWrite {
            entry: entry(index),
            key: Key::new(&format!("k{index}")),
            value: None,
        }
    }

    fn range(first: Index, last: Index) -> EntryRange {
        EntryRange {
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
            first,
            last,
        }
    }

    #[test]
    fn acknowledged_entries_are_taken_once_in_any_order() {
        let acknowledged = AcknowledgedEntries::default();
        acknowledged.add([1, 2, 5, 4, 9, 3, 7, 3].map(write), now());
        // The ranges are 1 to 5, 7, and 9.
        assert_eq!(acknowledged.0.lock().acknowledged.count, 3);
        let mut state = acknowledged.0.lock();
        assert!(state.is_lost(&entry(4)) && !state.is_lost(&entry(6)));
        assert_eq!(state.take_lost(&range(2, 3)), [range(2, 3)]);
        assert!(state.is_lost(&entry(1)) && state.is_lost(&entry(4)));
        let lost = [range(1, 1), range(4, 5), range(7, 7)];
        assert_eq!(state.take_lost(&range(1, 8)), lost);
        assert_eq!(state.take_lost(&range(1, 100)), [range(9, 9)]);
        assert_eq!(state.acknowledged.count, 0);
    }

    /// Returns the log of a node that holds the entries of node-1 up to `last`.
    fn log(last: Index) -> (Arc<Vec<LeaderEpoch>>, Index) {
        let epoch = LeaderEpoch {
            first: 1,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
        };
        let epochs = if last == 0 { Vec::new() } else { vec![epoch] };
        (Arc::new(epochs), last)
    }

    fn record_log(acknowledged: &AcknowledgedEntries, node: usize, last: Index) -> LogChange {
        let (history, last) = log(last);
        acknowledged.record_log(&NodeId::nth(node), &history, last)
    }

    fn discards(range: EntryRange) -> Loss {
        Loss {
            entries: vec![range],
            to: Some(NodeId::nth(3)),
            ..Loss::default()
        }
    }

    #[test]
    fn write_is_lost_once_the_last_node_that_holds_it_discards_it() {
        let (acknowledged, mut counter) = (AcknowledgedEntries::default(), LossCounter::default());
        acknowledged.add_leader_term(1, &NodeId::nth(1));
        record_log(&acknowledged, 1, 6);
        record_log(&acknowledged, 2, 5);
        acknowledged.add([3, 4, 5, 6].map(write), now());
        // Node-1 dies. Node-2 follows a leader that has only three entries.
        let change = record_log(&acknowledged, 2, 3);
        assert_eq!(change.discarded, [range(4, 5)]);
        assert_eq!(
            counter.count(None, discards(range(4, 5)), true, &acknowledged, now()),
            None
        );
        // Node-1 returns and discards them too, before it has applied them.
        record_log(&acknowledged, 1, 3);
        let lost = counter.count(None, discards(range(4, 6)), false, &acknowledged, now());
        assert_eq!(lost.map(|lost| lost.count), Some(3));
        assert_eq!(
            counter.count(None, discards(range(1, 6)), true, &acknowledged, now()),
            None
        );
        assert_eq!(counter.totals().count, 3);
    }

    #[test]
    fn write_that_arrives_after_the_loss_of_its_last_disk_is_not_lost() {
        let (acknowledged, mut counter) = (AcknowledgedEntries::default(), LossCounter::default());
        acknowledged.add_leader_term(1, &NodeId::nth(1));
        record_log(&acknowledged, 1, 3);
        acknowledged.add([1, 2, 3].map(write), now());
        // Node-1 loses its disk while its messages are in flight. It cannot name the writes.
        let change = record_log(&acknowledged, 1, 0);
        let unnamed = Loss::unnamed(change.discarded);
        let lost = counter.count(None, unnamed.clone(), true, &acknowledged, now());
        assert_eq!(
            counter.count(None, unnamed, true, &acknowledged, now()),
            None
        );
        let keys = |writes: &[LostWrite]| -> Vec<String> {
            let keys = writes.iter().map(|write| write.key.as_str().to_owned());
            keys.collect()
        };
        assert_eq!(keys(&lost.expect("a loss").writes), ["k1", "k2", "k3"]);
        // Two of them arrive.
        let change = record_log(&acknowledged, 2, 2);
        assert_eq!(change.found, [range(1, 2)]);
        let found = counter.count_found(change.found);
        assert!(matches!(found, Event::Found { writes, .. } if keys(&writes) == ["k1", "k2"]));
        let totals = counter.totals();
        assert_eq!((totals.count, keys(&totals.writes)), (1, vec!["k3".into()]));
        assert!(record_log(&acknowledged, 3, 2).found.is_empty());
        // They are lost again once both nodes discard them.
        record_log(&acknowledged, 2, 0);
        record_log(&acknowledged, 3, 0);
        let lost = counter.count(
            None,
            Loss::unnamed(vec![range(1, 3)]),
            true,
            &acknowledged,
            now(),
        );
        assert_eq!(lost.map(|lost| lost.count), Some(2));
    }

    #[test]
    fn write_that_only_a_dead_leader_holds_is_missing_and_not_lost() {
        let acknowledged = AcknowledgedEntries::default();
        acknowledged.add_leader_term(1, &NodeId::nth(1));
        for (node, last) in [(1, 6), (2, 4), (3, 5)] {
            record_log(&acknowledged, node, last);
            acknowledged.set_running(&NodeId::nth(node), true);
        }
        acknowledged.add([2, 4, 6].map(write), now());
        assert_eq!(acknowledged.missing(), None);
        acknowledged.set_running(&NodeId::nth(1), false);
        let missing = acknowledged
            .missing()
            .expect("node-1 alone holds the last one");
        assert_eq!((missing.count, missing.nodes), (1, vec![NodeId::nth(1)]));
        // Node-1 leads again, and the other nodes copy its log.
        acknowledged.set_running(&NodeId::nth(1), true);
        assert_eq!(record_log(&acknowledged, 2, 6), LogChange::default());
        assert_eq!(acknowledged.missing(), None);
    }

    #[test]
    fn entries_that_only_lost_disks_held_are_gone_unless_a_majority_has_its_disks() {
        let acknowledged = AcknowledgedEntries::default();
        acknowledged.set_mode(Mode::RAFT, None, 3);
        record_log(&acknowledged, 3, 10);
        acknowledged.add_lost_disk(&NodeId::nth(1), Some(21));
        acknowledged.add_lost_disk(&NodeId::nth(2), Some(10));
        let gone = GoneEntries {
            first: 11,
            last: Some(21),
            nodes: vec![NodeId::nth(1)],
        };
        assert_eq!(acknowledged.gone_with_disks(), Some(gone.clone()));
        // The lost disks held nothing of what the next leader writes.
        let (history, _) = log(10);
        let mut history = history.to_vec();
        history.push(LeaderEpoch {
            first: 11,
            term: 2,
            leader: NodeId::nth(3),
            incarnation: 9,
        });
        acknowledged.add_leader_term(2, &NodeId::nth(3));
        for node in 1..=3 {
            acknowledged.record_log(&NodeId::nth(node), &Arc::new(history.clone()), 50);
        }
        assert_eq!(acknowledged.gone_with_disks(), Some(gone));
        // A majority kept its disks, so the entries that only the lost disk held were never acknowledged.
        let acknowledged = AcknowledgedEntries::default();
        acknowledged.set_mode(Mode::RAFT, None, 3);
        acknowledged.add_lost_disk(&NodeId::nth(1), Some(21));
        record_log(&acknowledged, 2, 20);
        record_log(&acknowledged, 3, 20);
        assert_eq!(acknowledged.gone_with_disks(), None);
    }

    #[test]
    fn raft_is_advised_unless_the_cluster_has_it_or_most_disks_were_wiped() {
        let advice = |mode, wiped: usize| {
            let acknowledged = AcknowledgedEntries::default();
            let mut counter = LossCounter::default();
            acknowledged.set_mode(mode, None, 3);
            acknowledged.add([write(1)], now());

            let listening = Event::Listening { url: String::new() };
            for (event, nodes) in [(listening, 3), (Event::Wiped, wiped)] {
                for node in (1..=nodes).map(NodeId::nth) {
                    counter.observe(Some(&node), &event, &acknowledged, now());
                }
            }

            let loss = Loss::unnamed(vec![range(1, 1)]);
            counter.count(Some(&NodeId::nth(1)), loss, true, &acknowledged, now());
            counter
                .explain(None, &acknowledged)
                .writes
                .remove(0)
                .prevention
        };

        assert_eq!(advice(Mode::default(), 1).as_deref(), Some("--raft"));
        assert_eq!(advice(Mode::default(), 2), None);
        assert_eq!(advice(Mode::RAFT, 1), None);
    }

    #[test]
    fn oldest_leader_term_is_forgotten_when_memory_is_full() {
        let acknowledged = AcknowledgedEntries::default();
        let leader = NodeId::nth(1);
        acknowledged.add_leader_term(1, &leader);
        acknowledged.add((0..=MAX_RANGES as Index).map(|n| write(2 * n + 1)), now());
        assert_eq!(acknowledged.0.lock().acknowledged.count, 0);
        assert!(!acknowledged.knows_leader_of(&entry(1)));
    }
}
