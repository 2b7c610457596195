//! Reads all keys of all databases of one server, for a comparison with other servers.
//!
//! `DUMP` would not do: equal values differ in their encoding and order, above all after a replica has loaded a
//! snapshot. So each type is read with its own command, and what has no order is sorted.

use redis::{Cmd, InfoDict, Value as Reply};

use super::connection::{Connection, Pool};
use super::{command, parse};
use crate::client::data::RequestError;
use crate::stores::digest::Digest;

/// The values of about so many keys are in memory at once.
const PAGE_KEYS: usize = 256;
/// Longer than a comparison may take, in milliseconds.
const SOON_MS: i64 = 5_000;
/// What `PTTL` answers for a key that does not exist.
const GONE: i64 = -2;

/// Uses one connection throughout, which a restart would break.
pub(super) async fn read(server: &Pool) -> Result<Digest, RequestError> {
    let (mut connection, mut digest) = (server.take().await?, Digest::default());
    let [keyspace] = connection.send([command("INFO", "keyspace")]).await?;
    let keyspace: InfoDict = parse(keyspace)?;
    let others = keyspace
        .keys()
        .filter_map(|name| name.strip_prefix("db").filter(|number| *number != "0"));
    // The next user of the connection expects database 0.
    for database in others.chain(["0"]) {
        let [selected] = connection.send([command("SELECT", database)]).await?;
        parse::<()>(selected)?;
        let mut cursor = "0".to_owned();
        loop {
            let scan = command("SCAN", (&cursor, "COUNT", PAGE_KEYS));
            let [page] = connection.send([scan]).await?;
            let keys: Vec<Vec<u8>>;
            (cursor, keys) = parse(page)?;
            add_keys(&mut connection, database, &keys, &mut digest).await?;
            if cursor == "0" {
                break;
            }
        }
    }
    server.release(connection);
    Ok(digest)
}

async fn add_keys(
    connection: &mut Connection,
    database: &str,
    keys: &[Vec<u8>],
    digest: &mut Digest,
) -> Result<(), RequestError> {
    let questions: Vec<Cmd> = keys.iter().map(|key| command("TYPE", key)).collect();
    let (mut typed, mut reads) = (Vec::new(), Vec::new());
    for (key, kind) in keys.iter().zip(connection.send_all(&questions).await?) {
        let kind: String = parse(kind)?;
        if kind != "none" {
            // `PTTL` comes last, so that it reveals a key that expired before its value was read.
            reads.extend([read_command(key, &kind)?, command("PTTL", key)]);
            typed.push((key, kind));
        }
    }
    let mut replies = connection.send_all(&reads).await?.into_iter();
    for (key, kind) in typed {
        let mut next = || replies.next().expect("each command has one reply");
        let (parts, expires_in) = (canonical(&kind, next())?, parse::<i64>(next())?);
        if expires_in != GONE {
            // Before Redis 7, each replica computes the time of expiry itself.
            let value = (kind, parts, expires_in >= 0);
            digest.add((database, key), value, (0..SOON_MS).contains(&expires_in));
        }
    }
    Ok(())
}

fn read_command(key: &[u8], kind: &str) -> Result<Cmd, RequestError> {
    Ok(match kind {
        "string" => command("GET", key),
        "list" => command("LRANGE", (key, 0, -1)),
        "set" => command("SMEMBERS", key),
        "hash" => command("HGETALL", key),
        "zset" => command("ZRANGE", (key, 0, -1, "WITHSCORES")),
        "stream" => command("XRANGE", (key, "-", "+")),
        _ => {
            return Err(RequestError::Unavailable(format!(
                "the key \"{}\" has the type {kind}, which cluster cannot compare",
                key.escape_ascii()
            )));
        }
    })
}

/// Returns the members, fields or entries of a value, in an order that all servers share.
fn canonical(kind: &str, reply: Reply) -> Result<Vec<Vec<Vec<u8>>>, RequestError> {
    let mut parts: Vec<Vec<Vec<u8>>> = match kind {
        "string" => {
            let mut bytes = parse::<Option<Vec<u8>>>(reply)?.unwrap_or_default();
            // `PFCOUNT` caches its result in a HyperLogLog, also on a replica.
            if bytes.starts_with(b"HYLL") && bytes.len() >= 16 {
                bytes[8..16].fill(0);
            }
            vec![vec![bytes]]
        }
        "stream" => {
            let entries = parse::<Vec<Reply>>(reply)?.into_iter().map(|entry| {
                let (id, fields): (Vec<u8>, Vec<Vec<u8>>) = parse(entry)?;
                Ok([vec![id], fields].concat())
            });
            entries.collect::<Result<_, RequestError>>()?
        }
        _ => {
            let words: Vec<Vec<u8>> = parse(reply)?;
            let size = if kind == "hash" { 2 } else { 1 };
            words.chunks(size).map(<[_]>::to_vec).collect()
        }
    };
    if matches!(kind, "set" | "hash") {
        parts.sort();
    }
    Ok(parts)
}
