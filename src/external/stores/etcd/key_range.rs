//! Ranges of keys, for scans and for the permissions of a user.

use std::fmt;

use serde_json::{Value as Json, json};

use super::json::{Permission, encode};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyRange {
    start: Vec<u8>,
    end: End,
}

/// The order of the variants puts an open end after all others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Before(Vec<u8>),
    Open,
}

/// The lowest key. As the end of a range, etcd reads it as "no end".
const ZERO: &[u8] = &[0];

impl KeyRange {
    pub(super) fn all() -> KeyRange {
        KeyRange::prefix(&[])
    }

    /// The range ends at the prefix with its last byte raised: `ab` ends before `ac`, and `a\xff` before `b`.
    pub(super) fn prefix(prefix: &[u8]) -> KeyRange {
        let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
            Some(last) => End::Before([&prefix[..last], &[prefix[last] + 1]].concat()),
            None => End::Open,
        };
        KeyRange {
            start: prefix.max(ZERO).to_vec(),
            end,
        }
    }

    pub(super) fn after(key: &[u8]) -> KeyRange {
        KeyRange {
            start: [key, ZERO].concat(),
            end: End::Open,
        }
    }

    /// A permission without an end covers only its key.
    pub(super) fn permitted_by(permission: &Permission) -> KeyRange {
        let end = match &permission.range_end[..] {
            [] => End::Before([&permission.key, ZERO].concat()),
            ZERO => End::Open,
            end => End::Before(end.to_vec()),
        };
        KeyRange {
            start: permission.key.as_slice().max(ZERO).to_vec(),
            end,
        }
    }

    /// Returns the keys of both ranges, if there can be any.
    pub(super) fn intersect(&self, other: &KeyRange) -> Option<KeyRange> {
        let start = (&self.start).max(&other.start).clone();
        let end = (&self.end).min(&other.end).clone();
        (End::Before(start.clone()) < end).then_some(KeyRange { start, end })
    }

    /// Returns the same keys as sorted ranges that do not overlap.
    pub(super) fn merge(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
        ranges.sort();
        ranges.dedup_by(|next, kept| {
            let touches = End::Before(next.start.clone()) <= kept.end;
            if touches && next.end > kept.end {
                kept.end = next.end.clone();
            }
            touches
        });
        ranges
    }

    /// Returns a request that reads this range from the member's own data.
    pub(super) fn request(&self) -> Json {
        let end = match &self.end {
            End::Before(end) => end,
            End::Open => ZERO,
        };
        json!({ "key": encode(&self.start), "range_end": encode(end), "serializable": true })
    }

    /// Like [`request`](Self::request), but the answer has only the number of keys.
    pub(super) fn count_request(&self) -> Json {
        let mut request = self.request();
        request["count_only"] = true.into();
        request
    }
}

impl fmt::Display for KeyRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = String::from_utf8_lossy(&self.start);
        match &self.end {
            _ if *self == KeyRange::prefix(&self.start) => write!(f, "the prefix {start:?}"),
            End::Before(end) if *end == KeyRange::after(&self.start).start => {
                write!(f, "the key {start:?}")
            }
            End::Before(end) => write!(
                f,
                "the keys from {start:?} before {:?}",
                String::from_utf8_lossy(end)
            ),
            End::Open => write!(f, "the keys from {start:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_ends_before_the_next_prefix() {
        assert_eq!(KeyRange::prefix(b"a\xff").end, End::Before(b"b".to_vec()));
        assert_eq!(KeyRange::prefix(b"\xff\xff").end, End::Open);
        assert_eq!(
            KeyRange::prefix(b"a").intersect(&KeyRange::prefix(b"b")),
            None
        );
    }

    #[test]
    fn merged_ranges_hold_each_key_once() {
        let ranges = |prefixes: &[&str]| {
            prefixes
                .iter()
                .map(|prefix| KeyRange::prefix(prefix.as_bytes()))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            KeyRange::merge(ranges(&["x", "ab", "a", "x"])),
            ranges(&["a", "x"])
        );
    }
}
