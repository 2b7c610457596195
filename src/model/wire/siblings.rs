//! What the data API gains with several leaders: a read may return several values, and a write says what it has seen.

use serde::{Deserialize, Serialize};

use crate::base::value::{Key, Value};

/// On a write: the `ETag` of the read that it follows.
pub(crate) const CONTEXT_HEADER: &str = "x-cluster-context";

/// A node accepts siblings until they are as large as this many values of `--max-value`.
pub(crate) const FULL_VALUES_PER_KEY: usize = 4;

pub(crate) const NO_LINEARIZABLE_READS: &str = "with several leaders no read is linearizable, because another site may have acknowledged a write that has not arrived; for such reads: cluster up --raft";

pub(crate) const NO_COMPARE_AND_SET: &str = "with several leaders there is no compare-and-set, because two sites could both find the condition true; for that: cluster up --raft";

/// The answer to `GET /key/{key}`. With one value it is a [`ReadResponse`](crate::model::wire::data::ReadResponse).
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SiblingsResponse {
    key: Key,
    /// Of several values, the one with the latest timestamp.
    pub(crate) value: Value,
    #[serde(default, alias = "node_role")]
    node_role: String,
    /// All values by rising timestamp, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    siblings: Vec<Value>,
}

impl SiblingsResponse {
    /// Returns `None` without a value.
    pub(crate) fn of(key: &Key, values: Vec<Value>, node_role: String) -> Option<SiblingsResponse> {
        Some(SiblingsResponse {
            key: key.clone(),
            value: values.last()?.clone(),
            node_role,
            siblings: if values.len() > 1 { values } else { Vec::new() },
        })
    }

    pub(crate) fn into_values(self) -> Vec<Value> {
        if self.siblings.is_empty() {
            vec![self.value]
        } else {
            self.siblings
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SiblingSet {
    siblings: Vec<Value>,
}

/// Returns several values as `{"siblings":[…]}`, for the places that hold one value: histories, scenarios and exports.
pub(crate) fn as_one_value(values: &[Value]) -> Option<Value> {
    if values.len() < 2 {
        return values.first().cloned();
    }
    let set = SiblingSet {
        siblings: values.to_vec(),
    };
    Value::stored(&serde_json::to_string(&set).expect("values are JSON"))
}

/// Reverses [`as_one_value`]. Returns `None` for any other value.
pub(crate) fn split(value: &str) -> Option<Vec<Value>> {
    let set: SiblingSet = serde_json::from_str(value).ok()?;
    (value.starts_with('{') && set.siblings.len() > 1).then_some(set.siblings)
}
