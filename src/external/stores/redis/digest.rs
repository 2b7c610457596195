//! Reads all keys of all databases of one server, for a comparison with other servers.
//!
//! `DUMP` would not do: equal values differ in their encoding and order, above all after a replica has loaded a
//! snapshot. So each type is read with its own command, and what has no order is sorted.
//!
//! The comparison covers neither the times at which keys expire nor the consumer groups of streams.

use std::time::{Duration, Instant};

use redis::{Cmd, InfoDict, Value as Reply};

use super::command::{command, read_value};
use super::connection::{Connection, Pool};
use super::reply::{SCAN_BOUNDARY, TTL_OF_MISSING_KEY, clear_cached_count, parse};
use crate::client::data::RequestError;
use crate::stores::digest::Digest;

/// The values of about so many keys are in memory at once.
const PAGE_KEYS: usize = 256;

/// One member, field or entry of a value, such as a field's name and its content.
type Element = Vec<Vec<u8>>;

/// Uses one connection throughout, which a restart would break.
pub(super) async fn read(server: &Pool) -> Result<Digest, RequestError> {
    let mut connection = server.take().await?;
    let [keyspace] = connection.send([command("INFO", "keyspace")]).await?;
    let keyspace: InfoDict = parse(keyspace)?;

    // Database 0 comes last, because the next user of the connection expects it.
    let numbers = keyspace.keys().filter_map(|name| name.strip_prefix("db"));
    let databases = numbers.filter(|number| *number != "0").chain(["0"]);

    let mut digest = Digest::default();
    for database in databases {
        add_database(&mut connection, database, &mut digest).await?;
    }

    server.release(connection);
    Ok(digest)
}

async fn add_database(
    connection: &mut Connection,
    database: &str,
    digest: &mut Digest,
) -> Result<(), RequestError> {
    let [selected] = connection.send([command("SELECT", database)]).await?;
    parse::<()>(selected)?;

    let mut cursor = SCAN_BOUNDARY.to_owned();
    loop {
        let scan = command("SCAN", (&cursor, "COUNT", PAGE_KEYS));
        let [page] = connection.send([scan]).await?;
        let (next, keys): (String, Vec<Vec<u8>>) = parse(page)?;

        add_keys(connection, database, &keys, digest).await?;
        if next == SCAN_BOUNDARY {
            return Ok(());
        }
        cursor = next;
    }
}

async fn add_keys(
    connection: &mut Connection,
    database: &str,
    keys: &[Vec<u8>],
    digest: &mut Digest,
) -> Result<(), RequestError> {
    let questions: Vec<Cmd> = keys.iter().map(|key| command("TYPE", key)).collect();
    let kinds = connection.send_all(&questions).await?;

    let mut existing = Vec::new();
    let mut reads = Vec::new();
    for (key, kind) in keys.iter().zip(kinds) {
        let kind: String = parse(kind)?;
        if kind != "none" {
            // `PTTL` comes last, so that it reveals a key that expired before its value was read.
            let read = read_value(key, &kind).ok_or_else(|| incomparable(key, &kind))?;
            reads.extend([read, command("PTTL", key)]);
            existing.push((key, kind));
        }
    }

    let mut replies = connection.send_all(&reads).await?.into_iter();
    let mut next_reply = || replies.next().expect("each command has one reply");
    for (key, kind) in existing {
        let elements = canonical(&kind, next_reply())?;
        let expires_in: i64 = parse(next_reply())?;

        if expires_in != TTL_OF_MISSING_KEY {
            // Before Redis 7, each replica computes the time of expiry itself. So only its presence is compared.
            let lifetime = u64::try_from(expires_in).ok().map(Duration::from_millis);
            let expiry = lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime));
            digest.add(
                (database, key),
                (kind, elements, lifetime.is_some()),
                expiry,
            );
        }
    }
    Ok(())
}

fn incomparable(key: &[u8], kind: &str) -> RequestError {
    RequestError::Unavailable(format!(
        "the key \"{}\" has the type {kind}, which cluster cannot compare",
        key.escape_ascii()
    ))
}

/// Returns the elements of a value, in an order that all servers share.
fn canonical(kind: &str, reply: Reply) -> Result<Vec<Element>, RequestError> {
    let mut elements = match kind {
        "string" => vec![string(reply)?],
        "stream" => stream_entries(reply)?,
        "hash" => groups_of(2, reply)?,
        _ => groups_of(1, reply)?,
    };

    if matches!(kind, "set" | "hash") {
        elements.sort();
    }
    Ok(elements)
}

fn string(reply: Reply) -> Result<Element, RequestError> {
    let mut bytes = parse::<Option<Vec<u8>>>(reply)?.unwrap_or_default();
    clear_cached_count(&mut bytes);
    Ok(vec![bytes])
}

fn stream_entries(reply: Reply) -> Result<Vec<Element>, RequestError> {
    let mut elements = Vec::new();
    for entry in parse::<Vec<Reply>>(reply)? {
        let (id, fields): (Vec<u8>, Vec<Vec<u8>>) = parse(entry)?;
        elements.push([vec![id], fields].concat());
    }
    Ok(elements)
}

fn groups_of(size: usize, reply: Reply) -> Result<Vec<Element>, RequestError> {
    let words: Vec<Vec<u8>> = parse(reply)?;
    Ok(words.chunks(size).map(<[_]>::to_vec).collect())
}
