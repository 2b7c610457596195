//! Reads the texts and lists of a Compose file. A number counts as a text, and a single value counts as a list of one.

use anyhow::{Result, bail};
use serde_json::Value;

pub(in crate::external::compose) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        _ => std::slice::from_ref(value),
    }
}

pub(in crate::external::compose) fn texts(entry: &Value, key: &str) -> Result<Vec<String>> {
    let items = items(&entry[key]);
    items.iter().map(|item| scalar(item, key)).collect()
}

/// Returns `None` if `key` is missing or has no value.
pub(in crate::external::compose) fn text(entry: &Value, key: &str) -> Result<Option<String>> {
    match &entry[key] {
        Value::Null => Ok(None),
        value => scalar(value, key).map(Some),
    }
}

/// Returns `value` as text. Only the error uses `key`.
pub(super) fn scalar(value: &Value, key: &str) -> Result<String> {
    match value {
        Value::String(text) if !text.contains('\0') => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => {
            let found = value.to_string();
            bail!("`{key}` needs text, and has {found:.60}")
        }
    }
}
