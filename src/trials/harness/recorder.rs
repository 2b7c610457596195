//! Records the operations and faults of a run, live or simulated.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};

use crate::base::sync::Mutex;
use crate::check::history::{Call, Completion};
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

/// Records the operations of all clients in one order.
#[derive(Debug, Default)]
pub(crate) struct OperationRecorder {
    pub(crate) run: RecordedRun,
    /// The number of invocations and completions so far.
    events: usize,
    /// The position of each key in the run.
    key_indexes: HashMap<String, usize>,
}

/// A recorder for clients and a nemesis that run at the same time.
#[derive(Debug, Clone)]
pub(crate) struct SharedRecorder(Arc<Mutex<OperationRecorder>>);

impl SharedRecorder {
    pub(crate) fn new(run: RecordedRun) -> SharedRecorder {
        SharedRecorder(Arc::new(Mutex::new(OperationRecorder::new(run))))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, OperationRecorder> {
        self.0.lock()
    }

    /// Takes what was recorded. The clients must have ended.
    pub(crate) fn take(&self) -> OperationRecorder {
        std::mem::take(&mut *self.lock())
    }
}

impl OperationRecorder {
    /// Continues a run that has no operations yet.
    pub(crate) fn new(run: RecordedRun) -> OperationRecorder {
        OperationRecorder {
            key_indexes: run.keys.iter().cloned().zip(0..).collect(),
            run,
            events: 0,
        }
    }

    /// Returns the index of a key, and adds the key if it is new.
    pub(crate) fn key_index(&mut self, key: &str) -> usize {
        if let Some(index) = self.key_indexes.get(key) {
            return *index;
        }

        let index = self.run.keys.len();
        self.run.keys.push(key.to_owned());
        self.key_indexes.insert(key.to_owned(), index);
        index
    }

    /// Records an invocation and returns the number of the operation.
    pub(crate) fn invoke(&mut self, operation: RecordedOperation) -> usize {
        self.events += 1;
        self.run.operations.push(RecordedOperation {
            invoked: self.events,
            ..operation
        });
        self.run.operations.len() - 1
    }

    /// Records how an operation ended. `None`: it had no effect, and the client learned nothing.
    pub(crate) fn complete(&mut self, number: usize, end: Option<Completion>, at: Micros) {
        self.events += 1;
        let Some(operation) = self.run.operations.get_mut(number) else {
            return;
        };
        (operation.returned, operation.returned_at) = (Some(self.events), at);
        operation.is_rejected = end.is_none();
        operation.end = end.unwrap_or(Completion::Fail);
        // A delete that finds no key is recorded as a read that found none.
        if operation.call == Call::Delete && matches!(operation.end, Completion::Ok(Some(_))) {
            operation.call = Call::Read;
        }
    }

    /// Records the result of an operation.
    pub(crate) fn complete_with(&mut self, number: usize, result: &OperationResult, at: Micros) {
        let operation = &mut self.run.operations[number];
        operation.entry = result.entry();
        let is_read = operation.reading.is_some();
        self.complete(number, result.completion(is_read), at);
    }
}
