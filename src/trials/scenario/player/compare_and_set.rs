//! The step `cas`. A file names the value that the key must have, but a write can depend only on a version.
//!
//! The player first reads the key at the node of the step. That node may lag, so the write is sent in any case, and the
//! step gets the response of the cluster:
//!
//! | the read | the write depends on |
//! |---|---|
//! | shows the value | the version that it shows |
//! | does not, and a step has written the value | the version of that write |
//! | does not, and no step has | a version that no key has |

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::check::history::Call;
use crate::model::wire::data::Consistency;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, OperationKind, OperationResult, Precondition,
};
use crate::trials::harness::recorded_run::RecordedOperation;
use crate::trials::scenario::ExpectedOperation;
use crate::trials::scenario::player::Player;

/// A number, because the versions of some stores are.
const UNUSED_VERSION: &str = "4611686018427387904";

/// Identifies a write, because each write to a key has a value of its own.
pub(super) fn write_of(key: &Key, value: &Value) -> (String, String) {
    (key.as_str().to_owned(), value.as_str().to_owned())
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Writes `value` if the key has the value `from`, or else does not exist.
    pub(super) async fn compare_and_set(
        &mut self,
        node: &NodeId,
        operation: &ExpectedOperation,
        from: Option<&Value>,
        value: &Value,
    ) -> OperationResult {
        let put_if = |precondition| OperationKind::Put(value.clone(), Some(precondition));
        let Some(from) = from else {
            let request = put_if(Precondition::Absent);
            return self.send(node, operation, &request).await;
        };

        let read = self.read_version(node, &operation.key).await;
        if let OperationResult::Value(Some((found, Some(version)))) = &read
            && found == from
        {
            let request = put_if(Precondition::Version(version.clone()));
            return self.send(node, operation, &request).await;
        }

        let known = self.versions.get(&write_of(&operation.key, from)).cloned();
        let is_blind = known.is_none() && !matches!(read, OperationResult::Value(_));

        // A write with an unknown outcome, or one of an earlier round, may have given the value another version.
        let is_exact = self.count_writes(&operation.key, from) == usize::from(known.is_some());
        let version = known.unwrap_or_else(|| UNUSED_VERSION.to_owned());

        let number = self.record_invocation(node, operation);
        let request = put_if(Precondition::Version(version));
        let result = self.execute(node, &operation.key, &request).await;
        self.record_result(number, operation, &result);
        if result != OperationResult::PreconditionFailed || is_exact {
            return result;
        }

        // In a history, a compare-and-set that has observed nothing is a failed write.
        self.recorder.lock().run.operations[number].call = Call::Write(value.as_str().into());
        if is_blind {
            return OperationResult::Refused("the version of the key could not be read".to_owned());
        }
        result
    }

    /// Counts the writes of `value` that may have taken effect.
    fn count_writes(&self, key: &Key, value: &Value) -> usize {
        let run = &self.recorder.lock().run;
        let is_counted = |write: &&RecordedOperation| {
            let (Call::Write(written) | Call::Cas(_, written)) = &write.call else {
                return false;
            };
            let is_same = run.keys[write.key] == key.as_str() && &**written == value.as_str();
            is_same && (write.is_acknowledged() || write.is_ambiguous())
        };
        run.operations.iter().filter(is_counted).count()
    }

    async fn read_version(&self, node: &NodeId, key: &Key) -> OperationResult {
        // A follower of an engine may accept the write although its replica is stale.
        let level = match self.driver.store().offered_reads() {
            [.., Consistency::Linearizable] => Consistency::Linearizable,
            [weakest, ..] => *weakest,
            [] => Consistency::Local,
        };
        self.execute(node, key, &OperationKind::Read(level)).await
    }
}
