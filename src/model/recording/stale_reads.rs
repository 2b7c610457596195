//! Marks each stale read with the write that it has missed, before the read enters the recording. Readers only show
//! that mark. `model/stale_read.rs` has the rule, and this module keeps the latest writes that it needs.
//!
//! A write counts from its request on, because a read may return it before it has ended.

use std::collections::{HashMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::base::types::EntryId;
use crate::model::recording::{CallKind, OperationView, RunRecord};
use crate::model::stale_read::{Content, Coverage, Read, Write};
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
    /// In the order in which they began.
    of_key: HashMap<String, Vec<Write>>,
    /// The key of each write, the oldest first.
    keys: VecDeque<String>,
    pub(super) coverage: Coverage,
}

impl RecentWrites {
    pub(super) fn within(bytes: usize) -> RecentWrites {
        RecentWrites {
            capacity: bytes / WRITE_SIZE,
            of_key: HashMap::new(),
            keys: VecDeque::new(),
            coverage: Coverage::AllWrites,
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

        let writes = self.of_key.entry(access.key.clone()).or_default();
        let position = writes.partition_point(|known| known.invoked < write.invoked);
        let is_same = |known: &Write| {
            let is_open = known.acknowledged.is_none();
            is_open && known.invoked == write.invoked && known.content == write.content
        };
        if writes.get(position).is_some_and(is_same) {
            writes.remove(position);
        } else {
            self.keys.push_back(access.key);
        }

        if access.outcome != Outcome::NotDone {
            writes.insert(position, write);
        }
        if self.keys.len() > self.capacity {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        let key = self.keys.pop_front().unwrap_or_default();
        self.coverage = Coverage::SomeWrites;

        match self.of_key.get_mut(&key) {
            Some(writes) if writes.len() > 1 => {
                writes.remove(0);
            }
            _ => {
                self.of_key.remove(&key);
            }
        }
    }

    pub(super) fn missed_by(&self, access: Access) -> Option<MissedWrite> {
        // Two long keys may have the same beginning.
        if access.outcome != Outcome::Done || access.key.ends_with('…') {
            return None;
        }

        let read = Read {
            content: access.content,
            invoked: access.invoked,
            ended: access.ended,
            version: access.version,
        };
        let missed = read.missed(self.of_key.get(&access.key)?, self.coverage)?;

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
        read.missed = recent.missed_by(access_of_client(read));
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
