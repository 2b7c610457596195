//! Lists the keys of one server, page by page. A page with values leaves out the keys that hold no string.
//!
//! A new process orders its keys differently, so the cursor of an old one would skip some. Our cursor is therefore
//! `RUN-CURSOR`: the server's `run_id`, and the cursor of `SCAN`.

use redis::{FromRedisValue, Value as Reply};

use super::command::command;
use super::connection::Pool;
use super::omissions;
use super::reply::{SCAN_BOUNDARY, error_code, parse};
use crate::client::data::RequestError;
use crate::stores::{Page, RawEntry, Scan};

const PAGE_KEYS: usize = 1024;
/// Only the few values that `SCAN … COUNT 1` returns together can exceed it.
const PAGE_BYTES: usize = 2 << 20;

/// The reply to one `SCAN`.
struct Batch {
    next_cursor: String,
    keys: Vec<Vec<u8>>,
}

pub(super) async fn page(server: &Pool, scan: &Scan) -> Result<Page, RequestError> {
    let resumed = scan.cursor.as_deref().and_then(|text| text.split_once('-'));
    let (run, cursor) = match resumed {
        Some((run, cursor)) => (run.to_owned(), cursor),
        None => (run_id(server).await?, SCAN_BOUNDARY),
    };

    let Batch { next_cursor, keys } = keys_that_fit(server, scan, cursor).await?;
    let values: Vec<Option<Vec<u8>>> = if scan.keys_only {
        vec![Some(Vec::new()); keys.len()]
    } else {
        for_each_string(server, "GET", &keys).await?
    };

    let mut page = Page::default();
    let mut skipped = Vec::new();
    for (key, value) in keys.into_iter().zip(values) {
        // A key without a value has another type, or was deleted in the meantime.
        match value {
            Some(value) => page.entries.push(RawEntry { key, value }),
            None => skipped.push(key),
        }
    }
    if scan.with_omissions {
        page.omitted = omissions::find(server, scan, &page.entries, &skipped).await?;
    }

    if run != run_id(server).await? {
        return Err(RequestError::Unavailable(
            "the server restarted while it listed its keys; try again".to_owned(),
        ));
    }

    if next_cursor != SCAN_BOUNDARY {
        page.next = Some(format!("{run}-{next_cursor}"));
    }
    Ok(page)
}

async fn run_id(server: &Pool) -> Result<String, RequestError> {
    let [reply] = server.send([command("INFO", "server")]).await?;
    let info: redis::InfoDict = parse(reply)?;
    Ok(info.get("run_id").unwrap_or_default())
}

/// A cursor cannot point into a batch, so this function asks again for fewer keys if their values are too large.
async fn keys_that_fit(server: &Pool, scan: &Scan, cursor: &str) -> Result<Batch, RequestError> {
    let mut count = PAGE_KEYS;

    loop {
        let arguments = (cursor, "MATCH", pattern(&scan.prefix), "COUNT", count);
        let [reply] = server.send([command("SCAN", arguments)]).await?;
        let (next_cursor, keys) = parse(reply)?;

        let batch = Batch { next_cursor, keys };
        if scan.keys_only || count == 1 {
            return Ok(batch);
        }

        let lengths: Vec<Option<usize>> = for_each_string(server, "STRLEN", &batch.keys).await?;
        let pages = lengths.iter().flatten().sum::<usize>().div_ceil(PAGE_BYTES);
        if pages <= 1 {
            return Ok(batch);
        }
        count = count.div_ceil(pages);
    }
}

/// Sends the command `name` for each key. A key that is missing or holds no string gives `None`.
async fn for_each_string<T: FromRedisValue>(
    server: &Pool,
    name: &str,
    keys: &[Vec<u8>],
) -> Result<Vec<Option<T>>, RequestError> {
    let replies = server.send_for_each(name, keys).await?;
    let unless_other_type = |reply: Reply| match error_code(&reply) {
        Some("WRONGTYPE") => Ok(None),
        _ => parse(reply),
    };
    replies.into_iter().map(unless_other_type).collect()
}

/// Returns the glob for `prefix`, in which no byte of the prefix is a wildcard.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let escaped = prefix.iter().flat_map(|&byte| [b'\\', byte]);
    escaped.chain(*b"*").collect()
}
