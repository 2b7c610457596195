//! The latest acknowledged writes, with the beginning of their values and the nodes that have discarded them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::base::event::EntryRange;
use crate::base::types::{EntryId, Incarnation, Index, NodeId, Term};
use crate::base::value::{Key, Value};
use crate::model::losses::LossTime;
use crate::model::recording::shorten;

/// How many acknowledged writes are remembered.
const MAX_ACKNOWLEDGED: usize = 30_000;

/// How many nodes that discarded a write are remembered.
const MAX_DISCARDS: usize = 5;

/// A write that a leader acknowledged to a client.
#[derive(Debug, Clone)]
pub struct AcknowledgedWrite {
    pub entry: EntryId,
    pub key: Key,
    /// The beginning of the value; none for a delete.
    pub value: Option<Box<str>>,
}

impl AcknowledgedWrite {
    pub(crate) fn preview(value: &Value) -> Box<str> {
        shorten(value.as_str()).into_boxed_str()
    }
}

/// The latest acknowledged writes.
///
/// Lost writes are usually the last ones of a leader that others did not hear. Meanwhile the next leader may
/// acknowledge many more, so the leader with the most writes makes room for new ones.
#[derive(Debug, Default)]
pub(super) struct RecentWrites {
    /// In the order of their indexes. Nearly all writes come last, and the first ones go.
    by_leader: BTreeMap<(Term, NodeId, Incarnation), VecDeque<RecentWrite>>,
    count: usize,
}

#[derive(Debug)]
pub(super) struct RecentWrite {
    pub(super) index: Index,
    pub(super) key: Key,
    pub(super) value: Option<Box<str>>,
    /// When its leader acknowledged it.
    pub(super) at: LossTime,
    pub(super) discarded: Vec<RecordedDiscard>,
}

#[derive(Debug)]
pub(super) struct RecordedDiscard {
    pub(super) node: NodeId,
    /// The leader whose log replaced the write; `None` if the node lost it with its disk.
    pub(super) leader: Option<NodeId>,
    pub(super) at: LossTime,
}

impl RecentWrites {
    pub(super) fn add(&mut self, write: AcknowledgedWrite, at: LossTime) {
        let AcknowledgedWrite { entry, key, value } = write;
        let leader = (entry.term, entry.leader, entry.incarnation);
        let recent = RecentWrite {
            index: entry.index,
            key,
            value,
            at,
            discarded: Vec::new(),
        };

        let writes = self.by_leader.entry(leader).or_default();
        let is_last = writes.back().is_none_or(|last| last.index < entry.index);
        let position = if is_last {
            Err(writes.len())
        } else {
            writes.binary_search_by_key(&entry.index, |write| write.index)
        };

        match position {
            Ok(known) => writes[known] = recent,
            Err(free) => {
                writes.insert(free, recent);
                self.count += 1;
            }
        }
        if self.count > MAX_ACKNOWLEDGED {
            self.forget_one();
        }
    }

    fn forget_one(&mut self) {
        let all = self.by_leader.values_mut();
        let Some(longest) = all.max_by_key(|writes| writes.len()) else {
            return;
        };

        longest.pop_front();
        self.count -= 1;

        if longest.is_empty() {
            self.by_leader.retain(|_, writes| !writes.is_empty());
        } else if longest.len() < longest.capacity() / 4 {
            // Otherwise each former leader would keep the memory for all writes.
            longest.shrink_to_fit();
        }
    }

    /// Returns the known writes in `range` with their entries.
    pub(super) fn in_range(&self, range: &EntryRange) -> impl Iterator<Item = (EntryId, &Key)> {
        let leader = (range.term, range.leader.clone(), range.incarnation);
        let writes = self.by_leader.get(&leader);
        let writes = writes.map(|writes| writes.range(positions_of(range, writes)));
        writes.into_iter().flatten().map(|write| {
            let entry = EntryId {
                index: write.index,
                ..range.first_entry()
            };
            (entry, &write.key)
        })
    }

    /// Records that `node` discarded the entries of `range` because it follows `leader`, or because its disk was wiped.
    pub(super) fn record_discard(
        &mut self,
        range: &EntryRange,
        node: &NodeId,
        leader: Option<&NodeId>,
        now: LossTime,
    ) {
        let from = (range.term, range.leader.clone(), range.incarnation);
        let Some(writes) = self.by_leader.get_mut(&from) else {
            return;
        };

        for write in writes.range_mut(positions_of(range, writes)) {
            let discard = RecordedDiscard {
                node: node.clone(),
                leader: leader.cloned(),
                at: now,
            };
            let known = write.discarded.iter().position(|known| known.node == *node);
            match known {
                Some(known) => write.discarded[known] = discard,
                None if write.discarded.len() < MAX_DISCARDS => write.discarded.push(discard),
                None => {}
            }
        }
    }

    pub(super) fn get(&self, entry: &EntryId) -> Option<&RecentWrite> {
        let leader = (entry.term, entry.leader.clone(), entry.incarnation);
        let writes = self.by_leader.get(&leader)?;

        let position = writes.binary_search_by_key(&entry.index, |write| write.index);
        writes.get(position.ok()?)
    }
}

fn positions_of(range: &EntryRange, writes: &VecDeque<RecentWrite>) -> Range<usize> {
    let start = writes.partition_point(|write| write.index < range.first);
    let end = writes.partition_point(|write| write.index <= range.last);

    start..end
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Time;

    fn entry(term: Term, index: Index) -> EntryId {
        EntryId {
            index,
            term,
            leader: NodeId::nth(1),
            incarnation: 7,
        }
    }

    fn add(recent: &mut RecentWrites, term: Term, indexes: impl IntoIterator<Item = Index>) {
        for index in indexes {
            let write = AcknowledgedWrite {
                entry: entry(term, index),
                key: Key::new("k"),
                value: None,
            };
            recent.add(write, LossTime::simulated(Time::ZERO));
        }
    }

    #[test]
    fn writes_are_found_in_whatever_order_they_were_acknowledged() {
        let mut recent = RecentWrites::default();
        add(&mut recent, 1, [5, 2, 9, 5, 7]);

        let is_known = |index: &Index| recent.get(&entry(1, *index)).is_some();
        assert_eq!(Vec::from_iter((1..=10).filter(is_known)), [2, 5, 7, 9]);
        assert_eq!(recent.count, 4);
    }

    #[test]
    fn leader_with_the_most_writes_makes_room_for_new_ones() {
        let mut recent = RecentWrites::default();
        add(&mut recent, 1, 1..=5);
        add(&mut recent, 2, 1..=MAX_ACKNOWLEDGED as Index);

        assert_eq!(recent.count, MAX_ACKNOWLEDGED);
        assert!((1..=5).all(|index| recent.get(&entry(1, index)).is_some()));
    }
}
