//! Reads all keys at one revision, page by page.
//!
//! etcd visits every key of a range to count it, whatever the limit. Asking for "all after this key" on each page would
//! take quadratic time. So a request covers only a window: the keys that share a prefix with the last key read. The
//! prefix grows while the window holds many pages, and shrinks by a byte when the window is used up.
//!
//! For example, after a page from `user/100` to `user/131` of a large range, the window is `user/1`. Once that has no
//! more keys, it widens to `user/`.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::connection::{Call, Connection, MAX_ANSWER_BYTES};
use super::failure::{Failure, Refusal};
use super::json::{KeyValue, Range};
use super::key_range::KeyRange;
use crate::model::wire::omission::{Omission, OmissionKind};
use crate::stores::{Page, RawEntry, Scan};

/// etcd limits an answer only by its number of keys. That number follows the sizes seen, to reach this size.
const PAGE_BYTES: usize = 1 << 20;
/// The scan drops a larger answer and asks for fewer keys.
const MAX_PAGE_JSON_BYTES: usize = 6 << 20;
const FIRST_LIMIT: usize = 32;
const FIRST_LIMIT_WITHOUT_VALUES: usize = 1024;
const MAX_LIMIT: usize = 4096;
/// From one page to the next, the limit grows at most by this factor.
const MAX_GROWTH: usize = 4;
/// A window with fewer keys costs less to count than to narrow.
const SMALL_WINDOW: u64 = 20_000;

/// In a request, this asks for the present revision.
const LATEST_REVISION: u64 = 0;

/// The caller passes it from page to page as a text.
struct Cursor {
    /// [`LATEST_REVISION`] until the first answer has fixed it.
    revision: u64,
    /// The most keys of the next page.
    limit: usize,
    /// The length of the window's prefix.
    depth: usize,
    last_key: Vec<u8>,
}

impl Cursor {
    fn start(scan: &Scan) -> Cursor {
        let limit = if scan.keys_only {
            FIRST_LIMIT_WITHOUT_VALUES
        } else {
            FIRST_LIMIT
        };
        Cursor {
            revision: LATEST_REVISION,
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

        let is_valid =
            (1..=MAX_LIMIT).contains(&cursor.limit) && cursor.depth <= cursor.last_key.len();
        is_valid.then_some(cursor)
    }

    fn text(&self) -> String {
        let key = URL_SAFE_NO_PAD.encode(&self.last_key);
        format!("{}.{}.{}.{key}", self.revision, self.limit, self.depth)
    }

    fn window(&self, rest: &KeyRange) -> Option<KeyRange> {
        rest.intersect(&KeyRange::prefix(&self.last_key[..self.depth]))
    }

    fn advance(&mut self, answer: &Range) {
        if self.revision == LATEST_REVISION {
            self.revision = answer.header.revision;
        }
        self.depth = self.next_depth(answer);

        if let Some(last) = answer.kvs.last() {
            self.last_key.clone_from(&last.key);
            self.limit = self.next_limit(&answer.kvs);
        }
    }

    fn next_depth(&self, answer: &Range) -> usize {
        let wider = self.depth.saturating_sub(1);

        match &answer.kvs[..] {
            // The window is used up.
            [] => wider,
            _ if !answer.more => wider,
            _ if answer.count <= SMALL_WINDOW => self.depth,
            // The prefix that one page shares makes a window of a few pages.
            [only] => common_prefix_length(&self.last_key, &only.key),
            [first, .., last] => common_prefix_length(&first.key, &last.key),
        }
    }

    /// `page` is not empty.
    fn next_limit(&self, page: &[KeyValue]) -> usize {
        let sizes = page.iter().map(|entry| entry.key.len() + entry.value.len());
        let average = sizes.sum::<usize>() / page.len();

        let fitting = PAGE_BYTES / average.max(1);
        fitting.clamp(1, MAX_LIMIT.min(self.limit * MAX_GROWTH))
    }

    fn call(&self, window: &KeyRange, scan: &Scan) -> Call {
        // The first answer fixes the revision of all pages, so only that one may need to be linearizable.
        let is_linearizable = scan.is_latest && self.revision == LATEST_REVISION;

        let mut request = window.request();
        request["revision"] = self.revision.to_string().into();
        request["serializable"] = (!is_linearizable).into();
        request["limit"] = self.limit.into();
        request["keys_only"] = scan.keys_only.into();

        let max_bytes = match self.limit {
            1 => MAX_ANSWER_BYTES,
            _ => MAX_PAGE_JSON_BYTES,
        };
        Call::new("kv/range", request).max_bytes(max_bytes)
    }
}

fn common_prefix_length(one: &[u8], other: &[u8]) -> usize {
    let pairs = one.iter().zip(other);
    pairs.take_while(|(left, right)| left == right).count()
}

/// The next keys of a range.
struct Found {
    keys: Vec<KeyValue>,
    /// Whether the range has no further keys.
    is_used_up: bool,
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

    let ranges = unread_ranges(readable, scan, &cursor);
    if ranges.is_empty() && scan.cursor.is_none() {
        let why = "permission denied: the user may read none of these keys";
        return Err(Failure::Refused(Refusal::Denied, why.to_owned()));
    }

    let mut omitted = Vec::from_iter(unreadable_keys(&ranges, scan));
    for range in &ranges {
        let found = next_keys(connection, range, &mut cursor, scan).await?;
        if found.keys.is_empty() {
            continue;
        }

        let leased = found.keys.iter().filter(|key| key.lease.is_some());
        omitted.extend(Omission::new(OmissionKind::Lease).of_keys(leased.count()));

        let is_last = found.is_used_up && ranges.last() == Some(range);
        let entry = |KeyValue { key, value, .. }| RawEntry { key, value };
        return Ok(Page {
            entries: found.keys.into_iter().map(entry).collect(),
            next: if is_last { None } else { Some(cursor.text()) },
            run: None,
            omitted,
        });
    }
    Ok(Page {
        omitted,
        ..Page::default()
    })
}

/// The first page says if its `ranges` lack a part of the prefix.
fn unreadable_keys(ranges: &[KeyRange], scan: &Scan) -> Option<Omission> {
    let is_partial = scan.cursor.is_none() && ranges != [KeyRange::prefix(&scan.prefix)];
    is_partial.then(|| Omission::new(OmissionKind::Unreadable))
}

fn unread_ranges(readable: &[KeyRange], scan: &Scan, cursor: &Cursor) -> Vec<KeyRange> {
    let wanted = KeyRange::prefix(&scan.prefix);
    let unread = KeyRange::after(&cursor.last_key);

    readable
        .iter()
        .filter_map(|range| range.intersect(&wanted)?.intersect(&unread))
        .collect()
}

/// Widens the window until it holds keys of `rest`, or covers all of it.
async fn next_keys(
    connection: &Connection,
    rest: &KeyRange,
    cursor: &mut Cursor,
    scan: &Scan,
) -> Result<Found, Failure> {
    loop {
        // The window of an earlier range may lie outside of this one.
        let Some(window) = cursor.window(rest) else {
            cursor.depth = 0;
            continue;
        };

        let answer = read(connection, &window, cursor, scan).await?;
        cursor.advance(&answer);

        let covers_rest = window == *rest;
        if covers_rest || !answer.kvs.is_empty() {
            return Ok(Found {
                keys: answer.kvs,
                is_used_up: covers_rest && !answer.more,
            });
        }
    }
}

/// If the answer is too large, asks again for a single key.
async fn read(
    connection: &Connection,
    window: &KeyRange,
    cursor: &mut Cursor,
    scan: &Scan,
) -> Result<Range, Failure> {
    loop {
        match connection.call(cursor.call(window, scan)).await {
            Err(Failure::LargeAnswer(_) | Failure::Refused(Refusal::TooLarge, _))
                if cursor.limit > 1 =>
            {
                cursor.limit = 1;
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
