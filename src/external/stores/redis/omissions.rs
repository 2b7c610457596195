//! Finds what a server has beside the strings of database 0, so that an export can name it.

use std::collections::BTreeMap;

use super::command::command;
use super::connection::Pool;
use super::reply::parse;
use crate::client::data::RequestError;
use crate::model::wire::omission::{Omission, OmissionKind};
use crate::stores::{RawEntry, Scan};

/// What `TYPE` answers for a key that was deleted in the meantime.
const NO_TYPE: &str = "none";

/// A line of `INFO keyspace`, such as `db0:keys=3,expires=0,avg_ttl=0`.
struct Database<'a> {
    number: &'a str,
    keys: usize,
    expires: usize,
}

impl Database<'_> {
    fn parse(line: &str) -> Option<Database<'_>> {
        let (number, fields) = line.strip_prefix("db")?.split_once(':')?;
        let count = |name: &str| {
            let text = fields.split(',').find_map(|field| field.strip_prefix(name));
            text?.parse().ok()
        };

        Some(Database {
            number,
            keys: count("keys=")?,
            expires: count("expires=")?,
        })
    }
}

/// Returns the omissions of one page, which has `entries` and leaves out the keys `skipped`. The first page also has
/// those of the whole server.
pub(super) async fn find(
    server: &Pool,
    scan: &Scan,
    entries: &[RawEntry],
    skipped: &[Vec<u8>],
) -> Result<Vec<Omission>, RequestError> {
    let mut omissions = other_types(server, skipped).await?;

    let [reply] = server.send([command("INFO", "keyspace")]).await?;
    let keyspace: String = parse(reply)?;

    for database in keyspace.lines().filter_map(Database::parse) {
        let is_exported = database.number == "0";

        if is_exported && database.expires > 0 {
            omissions.extend(expiries(server, entries).await?);
        } else if !is_exported && scan.cursor.is_none() {
            let other = Omission::named(OmissionKind::Database, database.number.to_owned());
            omissions.extend(other.of_keys(database.keys));
        }
    }
    Ok(omissions)
}

async fn other_types(server: &Pool, keys: &[Vec<u8>]) -> Result<Vec<Omission>, RequestError> {
    let mut counts = BTreeMap::<String, usize>::new();
    for reply in server.send_for_each("TYPE", keys).await? {
        *counts.entry(parse(reply)?).or_default() += 1;
    }
    counts.remove(NO_TYPE);

    let omission = |(name, count)| Omission::named(OmissionKind::Type, name).of_keys(count);
    Ok(counts.into_iter().filter_map(omission).collect())
}

async fn expiries(server: &Pool, entries: &[RawEntry]) -> Result<Option<Omission>, RequestError> {
    let keys = Vec::from_iter(entries.iter().map(|entry| entry.key.clone()));

    let mut expiring = 0;
    for reply in server.send_for_each("PTTL", &keys).await? {
        let time_left: i64 = parse(reply)?;
        expiring += usize::from(time_left >= 0);
    }
    Ok(Omission::new(OmissionKind::Expiry).of_keys(expiring))
}
