//! Reads all keys at one revision, page by page.
//!
//! etcd visits every key of a range to count it, whatever the limit. Asking for "all after this key" on each page would
//! take quadratic time. So a request covers only a window: the keys that share a prefix with the last key read. The
//! prefix grows while the window holds many pages, and shrinks by a byte when the window is used up.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::connection::{Call, Connection, MAX_ANSWER_BYTES};
use super::failure::{Failure, Refusal};
use super::json::{KeyValue, Range};
use super::key_range::KeyRange;
use crate::stores::{Page, RawEntry, Scan};

/// etcd limits an answer only by its number of keys. That number follows the sizes seen, to reach this size.
const PAGE_BYTES: usize = 1 << 20;
/// The scan drops a larger answer and asks for fewer keys.
const MAX_PAGE_JSON_BYTES: usize = 6 << 20;
const FIRST_LIMIT: usize = 32;
const MAX_LIMIT: usize = 4096;
/// A window with fewer keys costs less to count than to narrow.
const SMALL_WINDOW: u64 = 20_000;

struct Cursor {
    /// 0 until the first answer.
    revision: u64,
    limit: usize,
    /// The length of the window's prefix.
    depth: usize,
    last_key: Vec<u8>,
}

impl Cursor {
    fn start(scan: &Scan) -> Cursor {
        let limit = if scan.keys_only { 1024 } else { FIRST_LIMIT };
        Cursor {
            revision: 0,
            limit,
            depth: 0,
            last_key: Vec::new(),
        }
    }

    fn parse(text: &str) -> Option<Cursor> {
        let mut parts = text.splitn(4, '.');
        let cursor = Cursor {
            revision: parts.next()?.parse().ok()?,
            limit: parts.next()?.parse().ok()?,
            depth: parts.next()?.parse().ok()?,
            last_key: URL_SAFE_NO_PAD.decode(parts.next()?).ok()?,
        };
        ((1..=MAX_LIMIT).contains(&cursor.limit) && cursor.depth <= cursor.last_key.len())
            .then_some(cursor)
    }

    fn text(&self) -> String {
        let key = URL_SAFE_NO_PAD.encode(&self.last_key);
        format!("{}.{}.{}.{key}", self.revision, self.limit, self.depth)
    }

    fn window(&self, rest: &KeyRange) -> Option<KeyRange> {
        rest.intersect(&KeyRange::prefix(&self.last_key[..self.depth]))
    }

    fn advance(&mut self, answer: &Range) {
        let (Some(first), Some(last)) = (answer.kvs.first(), answer.kvs.last()) else {
            self.depth = self.depth.saturating_sub(1);
            return;
        };
        if !answer.more {
            self.depth = self.depth.saturating_sub(1);
        } else if answer.count > SMALL_WINDOW {
            let before = if answer.kvs.len() > 1 {
                &first.key
            } else {
                &self.last_key
            };
            self.depth = before
                .iter()
                .zip(&last.key)
                .take_while(|(a, b)| a == b)
                .count();
        }
        self.last_key.clone_from(&last.key);
        let bytes: usize = answer
            .kvs
            .iter()
            .map(|entry| entry.key.len() + entry.value.len())
            .sum();
        let fitting = PAGE_BYTES / (bytes / answer.kvs.len()).max(1);
        self.limit = fitting.clamp(1, MAX_LIMIT.min(self.limit * 4));
    }
}

/// Returns the next keys within `readable`, which is sorted. Only the last page can be empty.
pub(super) async fn page(
    connection: &Connection,
    readable: &[KeyRange],
    scan: &Scan,
) -> Result<Page, Failure> {
    let mut cursor = match &scan.cursor {
        Some(text) => Cursor::parse(text).ok_or_else(|| {
            Failure::NotSent("the cursor does not come from a scan of etcd".to_owned())
        })?,
        None => Cursor::start(scan),
    };
    let (wanted, unread) = (
        KeyRange::prefix(&scan.prefix),
        KeyRange::after(&cursor.last_key),
    );
    let ranges: Vec<_> = readable
        .iter()
        .filter_map(|range| range.intersect(&wanted)?.intersect(&unread))
        .collect();
    if ranges.is_empty() && scan.cursor.is_none() {
        return Err(Failure::Refused(
            Refusal::Denied,
            "permission denied: the user may read none of these keys".to_owned(),
        ));
    }
    for rest in &ranges {
        let (found, is_used_up) = next_keys(connection, rest, &mut cursor, scan).await?;
        if !found.is_empty() {
            let is_last = is_used_up && ranges.last() == Some(rest);
            let entries = found
                .into_iter()
                .map(|KeyValue { key, value, .. }| RawEntry { key, value })
                .collect();
            return Ok(Page {
                entries,
                next: (!is_last).then(|| cursor.text()),
            });
        }
    }
    Ok(Page::default())
}

/// Widens the window until it holds keys of `rest`. Also returns whether they are the last ones.
async fn next_keys(
    connection: &Connection,
    rest: &KeyRange,
    cursor: &mut Cursor,
    scan: &Scan,
) -> Result<(Vec<KeyValue>, bool), Failure> {
    loop {
        let Some(window) = cursor.window(rest) else {
            cursor.depth = 0;
            continue;
        };
        let answer = read(connection, &window, cursor, scan).await?;
        if cursor.revision == 0 {
            cursor.revision = answer.header.revision;
        }
        cursor.advance(&answer);
        if window == *rest || !answer.kvs.is_empty() {
            return Ok((answer.kvs, window == *rest && !answer.more));
        }
    }
}

async fn read(
    connection: &Connection,
    window: &KeyRange,
    cursor: &mut Cursor,
    scan: &Scan,
) -> Result<Range, Failure> {
    loop {
        let mut request = window.request();
        request["revision"] = cursor.revision.to_string().into();
        // The first answer fixes the revision of all pages.
        request["serializable"] = (!scan.is_latest || cursor.revision != 0).into();
        request["limit"] = cursor.limit.into();
        request["keys_only"] = scan.keys_only.into();
        let max_bytes = if cursor.limit == 1 {
            MAX_ANSWER_BYTES
        } else {
            MAX_PAGE_JSON_BYTES
        };
        match connection
            .call(Call::new("kv/range", request).max_bytes(max_bytes))
            .await
        {
            Err(Failure::LargeAnswer(_) | Failure::Refused(Refusal::TooLarge, _))
                if cursor.limit > 1 =>
            {
                cursor.limit = 1
            }
            Err(Failure::Refused(Refusal::Compacted, _)) => {
                let why = format!(
                    "etcd has compacted revision {}, at which this scan began; start again",
                    cursor.revision
                );
                return Err(Failure::Refused(Refusal::Compacted, why));
            }
            answer => return answer,
        }
    }
}
