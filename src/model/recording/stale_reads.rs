//! Marks each stale read with the write that it has missed, before the read enters the recording. Readers only show
//! that mark. `model/stale_read.rs` has the rule, and this module keeps the latest writes that it needs.
//!
//! A write counts from its request on, because a read may return it before it has ended.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use crate::base::types::EntryId;
use crate::model::recording::{CallKind, OperationView, RunRecord};
use crate::model::stale_read::{Content, Read, Write};
use crate::model::wire::outcome::Outcome;

/// The bytes that one write takes here, with a key and a value of 40 letters.
const WRITE_SIZE: usize = 800;

/// The acknowledged write that a stale read has missed. It has the key of that read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct MissedWrite {
    pub(crate) invoked: u64,
    pub(crate) call: CallKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
}

/// What the rule needs of an operation, whether a port or a client has recorded it.
pub(super) struct Access {
    pub(super) key: String,
    pub(super) content: Content,
    pub(super) outcome: Outcome,
    pub(super) invoked: u64,
    pub(super) ended: u64,
    pub(super) entry: Option<EntryId>,
    pub(super) version: Option<EntryId>,
}

#[derive(Debug)]
pub(super) struct RecentWrites {
    capacity: usize,
    count: usize,
    /// In the order in which they began.
    of_key: HashMap<String, Vec<Write>>,
    /// Each write that is unknown here was over by this time.
    complete_from: u64,
}

impl RecentWrites {
    pub(super) fn within(bytes: usize) -> RecentWrites {
        RecentWrites {
            capacity: bytes / WRITE_SIZE,
            count: 0,
            of_key: HashMap::new(),
            complete_from: 0,
        }
    }

    /// Adds a write, or replaces what was known of it while it was open.
    pub(super) fn add(&mut self, access: Access) {
        let write = Write {
            content: access.content,
            invoked: access.invoked,
            acknowledged: (access.outcome == Outcome::Done).then_some(access.ended),
            entry: access.entry,
            version: access.version,
        };

        let writes = self.of_key.entry(access.key).or_default();
        let position = writes.partition_point(|known| known.invoked < write.invoked);
        let is_same = |known: &Write| {
            let is_open = known.acknowledged.is_none();
            is_open && known.invoked == write.invoked && known.content == write.content
        };
        if writes.get(position).is_some_and(is_same) {
            writes.remove(position);
        } else {
            self.count += 1;
        }

        if access.outcome != Outcome::NotDone {
            writes.insert(position, write);
        }
        if self.count > self.capacity {
            self.forget_older_half();
        }
    }

    /// Says that operations up to `now` were not recorded.
    pub(super) fn note_gap(&mut self, now: u64) {
        self.complete_from = self.complete_from.max(now);
    }

    fn forget_older_half(&mut self) {
        let all = self.of_key.values().flatten();
        let mut beginnings = Vec::from_iter(all.map(|write| write.invoked));
        beginnings.sort_unstable();
        let middle = beginnings.get(beginnings.len() / 2).copied();

        for writes in self.of_key.values_mut() {
            let older = writes.partition_point(|write| Some(write.invoked) <= middle);

            for write in writes.drain(..older) {
                // A delete without an acknowledgement may explain any later "not found".
                let is_delete = write.content == Content::Absent;
                let unknown_end = if is_delete { u64::MAX } else { write.invoked };
                let end = write.acknowledged.unwrap_or(unknown_end);
                self.complete_from = self.complete_from.max(end);
            }
        }

        self.of_key.retain(|_, writes| !writes.is_empty());
        self.count = self.of_key.values().map(Vec::len).sum();
    }

    /// `has_arrived` says whether the acknowledgement of a write had reached its client when the read began.
    pub(super) fn missed_by(
        &self,
        access: Access,
        has_arrived: impl Fn(&Write) -> bool,
    ) -> Option<MissedWrite> {
        // Two long keys may have the same beginning.
        if access.outcome != Outcome::Done || access.key.ends_with('…') {
            return None;
        }

        let writes = self.of_key.get(&access.key)?;
        let read = Read {
            content: access.content,
            invoked: access.invoked,
            ended: access.ended,
            version: access.version,
        };
        let missed = read.missed_among(writes, self.complete_from, has_arrived)?;

        let (call, value) = match &missed.content {
            Content::Absent => (CallKind::Delete, None),
            Content::Value(value) => (CallKind::Put, value.clone()),
        };
        Some(MissedWrite {
            invoked: missed.invoked,
            call,
            value,
        })
    }
}

/// Marks the stale reads among the operations that the clients of a finished run have recorded.
pub(super) fn mark_stale_reads(records: &mut [RunRecord]) {
    let operations = records.iter_mut().filter_map(|record| match record {
        RunRecord::Operation(operation) => Some(operation),
        _ => None,
    });
    let (reads, writes): (Vec<_>, Vec<_>) =
        operations.partition(|operation| operation.call == CallKind::Get);

    // After an append or an addition, a key has the value of no single write. Other stores show no values.
    let has_known_content = |write: &OperationView| match write.call {
        CallKind::Put => write.value.is_some(),
        call => call == CallKind::Delete,
    };
    if !writes.iter().all(|write| has_known_content(write)) {
        return;
    }

    let mut recent = RecentWrites::within(usize::MAX);
    for write in writes {
        recent.add(access_of_client(write));
    }
    for read in reads {
        read.missed = recent.missed_by(access_of_client(read), |_| true);
    }
}

fn access_of_client(operation: &OperationView) -> Access {
    let value = operation.value.clone();

    Access {
        key: operation.key.clone(),
        content: value.map_or(Content::Absent, |value| Content::Value(Some(value))),
        outcome: operation.outcome,
        invoked: operation.invoked,
        ended: operation.ended.unwrap_or(u64::MAX),
        entry: operation.entry.clone(),
        version: operation.version.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(key: &str, content: Content, invoked: u64) -> Access {
        Access {
            key: key.to_owned(),
            content,
            outcome: Outcome::Done,
            invoked,
            ended: invoked + 1,
            entry: None,
            version: None,
        }
    }

    #[test]
    fn stale_read_is_found_after_older_writes_are_forgotten() {
        let mut recent = RecentWrites::within(10 * WRITE_SIZE);
        for number in 1..=100 {
            let key = if number == 100 { "x" } else { "busy" };
            recent.add(access(key, Content::Value(None), 10 * number));
        }
        assert!(recent.count <= 10);

        let missed = |recent: &RecentWrites| {
            let write = recent.missed_by(access("x", Content::Absent, 2000), |_| true);
            write.map(|write| write.invoked)
        };
        assert_eq!(missed(&recent), Some(1000));

        // A delete may be among the operations that were left out.
        recent.note_gap(1500);
        assert_eq!(missed(&recent), None);
    }
}
