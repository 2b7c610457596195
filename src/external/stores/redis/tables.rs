//! Turns the keys of Redis into tables, so that the comparison for PostgreSQL serves them too.
//!
//! A key is a table with a row for each of its elements. These parts of a key are tables of their own, so that one
//! which differs from run to run does not hide the others:
//!
//! - each field of a hash, such as `user:1.name`;
//! - the consumer groups of a stream, such as `jobs.groups`;
//! - the time at which the key expires, and that of each field.

use std::iter;
use std::time::{Duration, SystemTime};

use redis::Value as Reply;

use super::keyspace::{ListedKey, text, texts, words};
use super::reply::clear_cached_count;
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
    let left = key.expiry.as_ref()?.left;
    Some(expiry_table(key, SystemTime::now() + left.min(MAX_EXPIRY)))
}

fn expiry_table(owner: &Table, expires_at: SystemTime) -> Table {
    let date = humantime::format_rfc3339_millis(expires_at).to_string();

    let mut table = Table {
        aliases: owner.aliases.clone(),
        expiry: owner.expiry.clone(),
        ..Table::new(TableKind::Expiry, owner.name.clone(), &["the expiry"])
    };
    table.rows.push([date]);
    table
}

/// Fills the table of a string, a list, a set or a sorted set with the `reply` that has its value.
pub(super) fn of_value(mut key: Table, kind: &str, reply: Reply) -> Table {
    key.is_ordered = kind == "list";

    if kind == "zset" {
        key.columns = vec![Column::named("member"), Column::named("score")];
        for pair in texts(reply).chunks(2) {
            key.rows.push(pair);
        }
        return key;
    }

    for mut element in words(reply) {
        if kind == "string" {
            clear_cached_count(&mut element);
        }
        key.rows.push([text(element)]);
    }
    key
}

/// Only the presence and the type of such a key can be compared.
pub(super) fn of_unreadable(mut key: Table, kind: &str, is_written: bool) -> Table {
    key.rows.push([kind]);
    key.unreadable_type = is_written.then(|| kind.to_owned());
    key
}

/// Takes the replies to `HGETALL`, and to `HPEXPIRETIME` for the same fields.
pub(super) fn of_hash(hash: &Table, pairs: Reply, expiries: Reply) -> Vec<Table> {
    let expiries = texts(expiries);

    let mut tables = Vec::new();
    for (position, pair) in texts(pairs).chunks(2).enumerate() {
        let mut field = of_field(hash, pair);

        // A field that does not expire has a negative number.
        let milliseconds = expiries.get(position).and_then(|time| time.parse().ok());
        if let Some(since_1970) = milliseconds.map(Duration::from_millis) {
            let expires_at = SystemTime::UNIX_EPOCH + since_1970.min(MAX_EXPIRY);
            limit_life(&mut field, expires_at);
            tables.push(expiry_table(&field, expires_at));
        }
        tables.push(field);
    }
    tables
}

/// A field ends at its own time or with its key, whichever comes first.
fn limit_life(field: &mut Table, expires_at: SystemTime) {
    let left = expires_at.duration_since(SystemTime::now());
    let left = left.unwrap_or_default();

    if field
        .expiry
        .as_ref()
        .is_none_or(|of_key| left < of_key.left)
    {
        let key = field.name.clone();
        field.expiry = Some(Expiry { key, left });
    }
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

/// Takes the replies to `XRANGE` and to `XINFO GROUPS`.
pub(super) fn of_stream(mut stream: Table, entries: Reply, groups: Reply) -> Vec<Table> {
    stream.is_ordered = true;

    // The id of an entry is its time, which differs in each run.
    let mut ids = Vec::new();
    for entry in entries.into_sequence().unwrap_or_default() {
        if let [id, fields @ ..] = &texts(entry)[..] {
            ids.push(EntryId::parse(id));
            stream.rows.push([fields.join(" ")]);
        }
    }
    vec![of_groups(&stream, &ids, groups), stream]
}

/// Gives each group a row, with the number of entries that it has taken and not acknowledged. The number of entries
/// that it has not taken yet stands for its position.
fn of_groups(stream: &Table, ids: &[EntryId], groups: Reply) -> Table {
    let mut table = part_of(stream, "groups", &["group", "pending", "undelivered"]);

    for group in groups.into_sequence().unwrap_or_default() {
        // Each value follows its label: name, consumers, pending, last-delivered-id.
        if let [_, name, _, _, _, pending, _, last_delivered, ..] = &texts(group)[..] {
            let last_delivered = EntryId::parse(last_delivered);
            let delivered = ids.partition_point(|id| *id <= last_delivered);

            let undelivered = (ids.len() - delivered).to_string();
            table.rows.push([name, pending, &undelivered]);
        }
    }
    table
}

#[derive(PartialEq, PartialOrd)]
struct EntryId {
    milliseconds: u64,
    sequence: u64,
}

impl EntryId {
    /// Reads an id such as `1800000000000-2`.
    fn parse(text: &str) -> EntryId {
        let (milliseconds, sequence) = text.split_once('-').unwrap_or_default();
        EntryId {
            milliseconds: milliseconds.parse().unwrap_or_default(),
            sequence: sequence.parse().unwrap_or_default(),
        }
    }
}

/// Returns an empty table that expires with `key`. A pattern that selects `key` selects it too.
fn part_of(key: &Table, part: &str, columns: &[&str]) -> Table {
    Table {
        aliases: iter::once(&key.name).chain(&key.aliases).cloned().collect(),
        part_of: Some(key.name.clone()),
        expiry: key.expiry.clone(),
        ..Table::new(TableKind::Key, format!("{}.{part}", key.name), columns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_field_that_expires_gets_a_table_of_its_expiry() {
        let hash = Table::new(TableKind::Key, "sessions".to_owned(), &["value"]);
        let pairs = ["ann", "x", "bob", "y"].map(|word| Reply::BulkString(word.into()));
        let describe = |table: &Table| {
            let expiring = table.expiry.as_ref().map_or("never", |expiry| &expiry.key);
            format!(
                "{} {expiring} {}",
                table.name,
                table.rows.text.trim_end_matches('\u{1f}')
            )
        };
        let read = |expiries| {
            let tables = of_hash(&hash, Reply::Array(pairs.to_vec()), expiries);
            Vec::from_iter(tables.iter().map(describe))
        };

        let expiries = vec![Reply::Int(-1), Reply::Int(1_800_000_000_000)];
        assert_eq!(
            read(Reply::Array(expiries)),
            [
                "sessions.ann never x",
                "sessions.bob sessions.bob 2027-01-15T08:00:00.000Z",
                "sessions.bob sessions.bob y"
            ]
        );
        assert_eq!(
            read(Reply::Nil),
            ["sessions.ann never x", "sessions.bob never y"]
        );
    }
}
