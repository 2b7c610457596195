//! The record of all operations. An operation enters it when it is invoked, with an unknown outcome, and gets its real
//! outcome when it completes. `verdict` turns the record into a history.

use crate::base::types::{EntryId, Index};
use crate::check::history::{Call, Completion, JsonText};
use crate::model::plan::{NodeIndex, PROCESS_STEP, ReadConsistency, node_id};
use crate::sim::clients::Clients;
use crate::sim::queue::Nanos;

/// An operation as its client sees it.
#[derive(Debug, Clone)]
pub(in crate::sim) struct ClientOperation {
    pub(in crate::sim) process: usize,
    pub(in crate::sim) key: u16,
    pub(in crate::sim) call: Call,
    /// `None`: the client sent a write.
    pub(in crate::sim) reading: Option<ReadConsistency>,
    pub(in crate::sim) completion: Completion,
    /// It surely changed nothing and returned nothing, so the history leaves it out.
    pub(in crate::sim) had_no_effect: bool,
    /// In [logical time](Clients::logical_time).
    pub(in crate::sim) invoked: usize,
    /// In logical time. An operation with an unknown outcome never returns, because it may take effect at any time.
    pub(in crate::sim) returned: Option<usize>,
    pub(in crate::sim) invoked_at: Nanos,
    /// When the client stopped waiting for it, whatever the outcome. It is 0 until then.
    pub(in crate::sim) returned_at: Nanos,
    /// The entry that performed it, if it was acknowledged.
    pub(in crate::sim) entry: Option<EntryId>,
    /// The node whose store a read has seen.
    pub(in crate::sim) node: Option<NodeIndex>,
    /// The highest index of an acknowledged write to its key, when it was invoked. A read of a lower one is stale.
    pub(super) fresh_index: Index,
}

impl ClientOperation {
    fn has_ended(&self) -> bool {
        self.returned_at > 0
    }

    /// Describes the operation for a trace, with its outcome if it has ended.
    pub(super) fn describe(&self, key: &str) -> String {
        let call = self.describe_call(key);
        if self.had_no_effect {
            return format!("{call}: not done");
        }

        match &self.completion {
            Completion::Ok(Some(seen)) if self.reading.is_some() => format!("{call} → {seen}"),
            Completion::Ok(Some(seen)) => format!("{call}: it is {seen}"),
            Completion::Ok(None) => format!("{call}: done"),
            Completion::Fail => format!("{call}: it is something else"),
            Completion::Unknown if self.has_ended() => format!("{call}: outcome unknown"),
            Completion::Unknown => call,
        }
    }

    fn describe_call(&self, key: &str) -> String {
        match (&self.call, self.reading) {
            (Call::Read, Some(ReadConsistency::Local(node))) => {
                format!("read {key} at {}", node_id(node))
            }
            (Call::Read, Some(ReadConsistency::Leader)) => format!("read {key} at the leader"),
            (Call::Read, Some(ReadConsistency::Linearizable(_))) => {
                format!("read {key}, linearizable")
            }
            // The history has a read in place of a delete that found no key.
            (Call::Read, None) | (Call::Delete, _) => format!("delete {key}"),
            (Call::Write(value), _) => format!("put {key}={value}"),
            (Call::Cas(old, new), _) => format!("put {key}={new} if it is {old}"),
            (Call::Append(_) | Call::Add(_), _) => unreachable!("a plan has no such operation"),
        }
    }
}

impl Clients {
    /// Returns the number that the next operation gets.
    pub(in crate::sim) fn next_operation(&self) -> usize {
        self.operations.len()
    }

    /// Whether one of the client's operations from number `first` on has ended.
    pub(in crate::sim) fn has_completed_since(&self, client: u16, first: usize) -> bool {
        self.operations_of(client, first)
            .any(ClientOperation::has_ended)
    }

    /// Whether one of the client's writes from number `first` on was acknowledged.
    pub(in crate::sim) fn has_written_since(&self, client: u16, first: usize) -> bool {
        self.operations_of(client, first)
            .any(|operation| operation.entry.is_some())
    }

    fn operations_of(&self, client: u16, first: usize) -> impl Iterator<Item = &ClientOperation> {
        let later = self.operations.iter().skip(first);
        later.filter(move |operation| operation.process % PROCESS_STEP == usize::from(client))
    }

    /// Records a read that a check sends itself, and returns its number. It enters the history only if it completes.
    pub(in crate::sim) fn begin_direct_read(
        &mut self,
        process: usize,
        key: u16,
        node: NodeIndex,
        now: Nanos,
    ) -> usize {
        let reading = Some(ReadConsistency::Linearizable(node));
        let number = self.record_invocation(process, key, Call::Read, reading, now);
        self.operations[number].had_no_effect = true;
        self.operations[number].node = Some(node);
        number
    }

    pub(in crate::sim) fn complete_direct_read(
        &mut self,
        number: usize,
        seen: JsonText,
        now: Nanos,
    ) {
        self.operations[number].had_no_effect = false;
        self.record_completion(number, Completion::Ok(Some(seen)), now);
    }

    /// Returns the number of the new operation.
    pub(super) fn record_invocation(
        &mut self,
        process: usize,
        key: u16,
        call: Call,
        reading: Option<ReadConsistency>,
        now: Nanos,
    ) -> usize {
        self.logical_time += 1;
        self.operations.push(ClientOperation {
            process,
            key,
            call,
            reading,
            completion: Completion::Unknown,
            had_no_effect: false,
            invoked: self.logical_time,
            returned: None,
            invoked_at: now,
            returned_at: 0,
            entry: None,
            node: None,
            fresh_index: self.acknowledged_index[usize::from(key)],
        });
        self.operations.len() - 1
    }

    pub(super) fn record_completion(&mut self, number: usize, completion: Completion, now: Nanos) {
        self.logical_time += 1;

        let operation = &mut self.operations[number];
        if completion != Completion::Unknown {
            operation.returned = Some(self.logical_time);
        }
        operation.returned_at = now;
        operation.completion = completion;
    }
}
