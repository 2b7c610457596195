//! Turns the keys of Redis into tables, so that the comparison for PostgreSQL serves them too.
//!
//! A key is a table with a row for each of its elements. These parts of a key are tables of their own, so that one
//! which differs from run to run does not hide the others:
//!
//! - each field of a hash, such as `user:1.name`;
//! - the consumer groups of a stream, such as `jobs.groups`;
//! - the time at which the key expires.

use std::iter;
use std::time::{Duration, SystemTime};

use redis::Value as Reply;

use super::keyspace::{ListedKey, text, texts};
use crate::external::stores::contents::{Column, Expiry, Table, TableKind};

/// A later date may not be printable.
const MAX_EXPIRY: Duration = Duration::from_secs(1000 * 365 * 86_400);

/// Returns the table of `key` without its rows. Outside the default database, it has a name such as `db1/jobs`.
pub(super) fn of_key(key: &ListedKey, database: &str) -> Table {
    let plain = text(key.name.clone());
    let (name, aliases) = match database {
        "0" => (plain, Vec::new()),
        _ => (format!("db{database}/{plain}"), vec![plain]),
    };

    let expiry = key.time_left.map(|left| Expiry {
        key: name.clone(),
        left,
    });
    Table {
        aliases,
        expiry,
        ..Table::new(TableKind::Key, name, &["value"])
    }
}

/// Returns `None` if `key` does not expire.
pub(super) fn of_expiry(key: &Table) -> Option<Table> {
    let expires_at = SystemTime::now() + key.expiry.as_ref()?.left.min(MAX_EXPIRY);
    let date = humantime::format_rfc3339_millis(expires_at).to_string();

    let mut table = Table {
        aliases: key.aliases.clone(),
        expiry: key.expiry.clone(),
        ..Table::new(TableKind::Expiry, key.name.clone(), &["the expiry"])
    };
    table.rows.push([date]);
    Some(table)
}

/// Takes the reply to `XINFO GROUPS`. Each group gets a row, with the number of entries that it has taken and not
/// acknowledged.
pub(super) fn of_groups(stream: &Table, reply: Reply) -> Table {
    let mut table = part_of(stream, "groups", &["group", "pending"]);

    if let Reply::Array(groups) = reply {
        for group in groups {
            // It begins with: "name", the name, "consumers", their number, "pending", their number.
            let words = texts(group);
            table
                .rows
                .push(words.get(1).into_iter().chain(words.get(5)));
        }
    }
    table
}

/// Fills the table of a `key` with the `reply` that has its value. `kind` is its type.
pub(super) fn of_value(mut key: Table, kind: &str, reply: Reply) -> Vec<Table> {
    key.is_ordered = matches!(kind, "list" | "stream");

    match (kind, reply) {
        ("hash", reply) => {
            let words = texts(reply);
            let fields = words.chunks(2);
            return fields.map(|pair| of_field(&key, pair)).collect();
        }
        ("zset", reply) => {
            key.columns = vec![Column::named("member"), Column::named("score")];
            for pair in texts(reply).chunks(2) {
                key.rows.push(pair);
            }
        }
        ("stream", Reply::Array(entries)) => {
            for entry in entries {
                // The first word is the id of the entry. That is its time, which differs in each run.
                let words = texts(entry);
                key.rows
                    .push([words.get(1..).unwrap_or_default().join(" ")]);
            }
        }
        (_, reply) => {
            for element in texts(reply) {
                key.rows.push([element]);
            }
        }
    }
    vec![key]
}

/// `pair` has the name of the field, and its value.
fn of_field(hash: &Table, pair: &[String]) -> Table {
    let field = &pair[0];
    let mut table = part_of(hash, field, &["value"]);

    let aliases = hash.aliases.iter().map(|alias| format!("{alias}.{field}"));
    table.aliases.extend(aliases);
    table.rows.push(&pair[1..]);
    table
}

/// Returns an empty table that expires with `key`. A pattern that selects `key` selects it too.
fn part_of(key: &Table, part: &str, columns: &[&str]) -> Table {
    Table {
        aliases: iter::once(&key.name).chain(&key.aliases).cloned().collect(),
        expiry: key.expiry.clone(),
        ..Table::new(TableKind::Key, format!("{}.{part}", key.name), columns)
    }
}
