//! Writes, each as one transaction. The version of a key is the revision of its last change, so a precondition
//! compares that.

use std::collections::HashSet;

use serde_json::{Value as Json, json};

use super::connection::{Call, Connection, not_etcd};
use super::failure::{Failure, Refusal};
use super::json::{Txn, TxnResponse, encode};
use crate::base::text;
use crate::base::value::Key;
use crate::client::data::{WriteOptions, WriteOutcome};
use crate::stores::RawEntry;

/// The default of etcd's `--max-txn-ops`.
const MAX_BATCH_KEYS: usize = 128;
/// Stays below the default of `--max-request-bytes`, 1.5 MiB.
const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_QUOTED_CHARACTERS: usize = 200;

const REVISION_OF_MISSING_KEY: i64 = 0;
const IMPOSSIBLE_REVISION: i64 = -1;

pub(super) fn put(key: &[u8], value: &[u8]) -> Json {
    json!({ "request_put": { "key": encode(key), "value": encode(value) } })
}

pub(super) fn delete(key: &Key) -> Json {
    json!({ "request_delete_range": { "key": encode(key.as_str()) } })
}

pub(super) async fn write(
    connection: &Connection,
    key: &Key,
    operation: Json,
    options: &WriteOptions,
) -> Result<WriteOutcome, Failure> {
    let answer = transact(connection, transaction(key, operation, options)).await?;

    match (answer.succeeded, &answer.responses[..]) {
        (true, [TxnResponse::Delete { deleted: 0 }]) => Ok(WriteOutcome::NoSuchKey),
        (true, [_]) => Ok(WriteOutcome::Applied {
            body: String::new(),
            version: Some(answer.header.revision.to_string()),
        }),
        (false, [TxnResponse::Range { kvs }]) => Ok(WriteOutcome::PreconditionFailed(
            kvs.first().map(|found| found.mod_revision.to_string()),
        )),
        _ => Err(not_etcd()),
    }
}

/// If a comparison fails, the transaction reads the present revision instead of writing.
fn transaction(key: &Key, operation: Json, options: &WriteOptions) -> Json {
    let key = encode(key.as_str());
    let has_revision = |revision: i64| {
        json!({
            "key": key,
            "target": "MOD",
            "result": "EQUAL",
            "mod_revision": revision.to_string(),
        })
    };

    let mut comparisons = Vec::new();
    if let Some(version) = &options.if_version {
        comparisons.push(has_revision(revision_of(version)));
    }
    if options.if_absent {
        comparisons.push(has_revision(REVISION_OF_MISSING_KEY));
    }

    let mut request = json!({ "success": [operation] });
    if !comparisons.is_empty() {
        request["compare"] = comparisons.into();
        request["failure"] = json!([{ "request_range": { "key": key, "keys_only": true } }]);
    }
    request
}

/// A text that no read has returned, such as `0` or `007`, must match no key.
fn revision_of(version: &str) -> i64 {
    match version.parse::<i64>() {
        Ok(revision @ 1..) if revision.to_string() == version => revision,
        _ => IMPOSSIBLE_REVISION,
    }
}

async fn transact(connection: &Connection, request: Json) -> Result<Txn, Failure> {
    connection
        .call(Call::new("kv/txn", request).needs_leader())
        .await
}

pub(super) async fn put_all(
    connection: &Connection,
    mut entries: &[RawEntry],
) -> Result<(), Failure> {
    let mut max_keys = MAX_BATCH_KEYS;

    while !entries.is_empty() {
        let (batch, rest) = entries.split_at(batch_length(entries, max_keys));
        let puts: Vec<_> = batch
            .iter()
            .map(|entry| put(&entry.key, &entry.value))
            .collect();

        match transact(connection, json!({ "success": puts })).await {
            Ok(answer) if answer.succeeded => entries = rest,
            Ok(_) => return Err(not_etcd()),
            // Smaller batches meet lower limits of this cluster, or find the key that it refuses.
            Err(Failure::Refused(
                refusal @ (Refusal::TooLarge | Refusal::Denied | Refusal::EmptyKey),
                why,
            )) => {
                if let [entry] = batch {
                    let key =
                        text::cut(&String::from_utf8_lossy(&entry.key), MAX_QUOTED_CHARACTERS);
                    return Err(Failure::Refused(
                        refusal,
                        format!("cannot write the key {key:?}: {why}"),
                    ));
                }
                max_keys = batch.len() / 2;
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// Returns how many entries fit one transaction, but at least one. A transaction may write each key only once.
fn batch_length(entries: &[RawEntry], max_keys: usize) -> usize {
    let mut keys = HashSet::new();
    let mut bytes = 0;

    let fitting = entries.iter().take(max_keys).take_while(|entry| {
        bytes += entry.key.len() + entry.value.len();
        bytes <= MAX_BATCH_BYTES && keys.insert(&entry.key)
    });
    fitting.count().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_spelling_of_a_read_is_a_version() {
        assert_eq!(revision_of("7"), 7);

        for text in ["0", "-3", "007", "+7", "x", ""] {
            assert_eq!(revision_of(text), IMPOSSIBLE_REVISION, "{text}");
        }
    }
}
