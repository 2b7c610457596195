//! Lists the keys of one server, page by page.

use redis::{FromRedisValue, Value as Reply};

use super::connection::Pool;
use super::{command, parse, parse_for_key};
use crate::client::data::RequestError;
use crate::stores::{Page, RawEntry, Scan};

const PAGE_KEYS: usize = 1024;
/// Only the few values that `SCAN … COUNT 1` returns together can exceed it.
const PAGE_BYTES: usize = 2 << 20;

pub(super) async fn page(server: &Pool, scan: &Scan) -> Result<Page, RequestError> {
    let (run, cursor) = match scan
        .cursor
        .as_deref()
        .and_then(|cursor| cursor.split_once('-'))
    {
        Some((run, cursor)) => (run.to_owned(), cursor),
        None => (run_id(server).await?, "0"),
    };
    let (next, keys) = keys_that_fit(server, scan, cursor).await?;
    let values = if scan.keys_only {
        vec![Some(Vec::new()); keys.len()]
    } else {
        for_each_key(server, "GET", &keys).await?
    };
    // A new process orders its keys differently, so the old cursor would skip some.
    if run != run_id(server).await? {
        return Err(RequestError::Unavailable(
            "the server restarted while it listed its keys; try again".to_owned(),
        ));
    }
    // A key without a value was deleted in the meantime.
    let entry = |(key, value): (_, Option<_>)| Some(RawEntry { key, value: value? });
    Ok(Page {
        entries: keys.into_iter().zip(values).filter_map(entry).collect(),
        next: (next != "0").then(|| format!("{run}-{next}")),
    })
}

async fn run_id(server: &Pool) -> Result<String, RequestError> {
    let [reply] = server.send([command("INFO", "server")]).await?;
    Ok(parse::<redis::InfoDict>(reply)?
        .get("run_id")
        .unwrap_or_default())
}

/// Returns the next cursor and the keys before it. A cursor cannot point into a page, so this function asks again
/// for fewer keys if their values are too large.
async fn keys_that_fit(
    server: &Pool,
    scan: &Scan,
    cursor: &str,
) -> Result<(String, Vec<Vec<u8>>), RequestError> {
    let mut count = PAGE_KEYS;
    loop {
        let arguments = (cursor, "MATCH", pattern(&scan.prefix), "COUNT", count);
        let [reply] = server.send([command("SCAN", arguments)]).await?;
        let (next, keys): (String, Vec<Vec<u8>>) = parse(reply)?;
        if scan.keys_only || count == 1 {
            return Ok((next, keys));
        }
        let bytes: usize = for_each_key::<usize>(server, "STRLEN", &keys)
            .await?
            .iter()
            .sum();
        if bytes <= PAGE_BYTES {
            return Ok((next, keys));
        }
        count = count.div_ceil(bytes.div_ceil(PAGE_BYTES));
    }
}

async fn for_each_key<T: FromRedisValue>(
    server: &Pool,
    name: &str,
    keys: &[Vec<u8>],
) -> Result<Vec<T>, RequestError> {
    let commands: Vec<_> = keys.iter().map(|key| command(name, key)).collect();
    let replies: Vec<Reply> = server.send_all(&commands).await?;
    let pairs = replies.into_iter().zip(keys);
    pairs
        .map(|(reply, key)| parse_for_key(reply, key))
        .collect()
}

/// Returns the glob for `prefix`, in which no byte of the prefix is a wildcard.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let escaped = prefix.iter().flat_map(|&byte| [b'\\', byte]);
    escaped.chain(*b"*").collect()
}
