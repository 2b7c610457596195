//! Splits a value that differs between runs without faults into the parts that may be stable.
//!
//! JSON has [`children`], and any other text has [`tokens`]. A token is a time, a UUID or a word. The value decides, and
//! not the type of its column.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::value::RawValue;

use crate::stores::contents::NULL;

/// None of these occurs inside a token in hexadecimal or Base64.
const SEPARATORS: &[u8] = b" \t\r\n,;:|=&?\"'()[]{}<>";
/// A shorter token may equal the id of an unrelated row by chance.
const LONG_TOKEN: usize = 8;
/// A shorter token, such as a duration, is often equal in two runs by chance.
const RARE_TOKEN: usize = 4;
/// All time zones differ by multiples of this.
const QUARTER_HOUR: f64 = 900.0;
/// The times that a number can stand for, in seconds since 1970: from 2014 to 2052.
const PLAUSIBLE: std::ops::Range<i64> = 1_400_000_000..2_600_000_000;

#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    pub(super) time: Option<Time>,
}

#[derive(Clone, Copy)]
pub(super) struct Time {
    /// Since 1970. A time without a zone counts as UTC.
    seconds: f64,
    pub(super) has_fraction: bool,
}

/// The time from the start of a run to the moment at which its data was read.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) began: SystemTime,
    pub(super) ended: SystemTime,
}

fn seconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

impl Period {
    /// Returns the distance of a time from this run, in quarter hours. Another time zone shifts it equally in all runs.
    pub(super) fn distance(self, time: Time) -> f64 {
        let middle = (seconds(self.began) + seconds(self.ended)) / 2.0;
        (time.seconds - middle) / QUARTER_HOUR
    }

    /// Whether a clock in some time zone has shown this time during the run.
    pub(super) fn contains(self, time: Time) -> bool {
        let (zone, rounding) = (self.distance(time).round(), [1.0, 0.001]);
        let rounding = rounding[usize::from(time.has_fraction)];
        let own = time.seconds - zone * QUARTER_HOUR;
        zone.abs() <= 14.0 * 4.0
            && (seconds(self.began) - rounding..seconds(self.ended) + rounding).contains(&own)
    }
}

impl Token<'_> {
    pub(super) fn is_tiny(&self) -> bool {
        self.text.len() < RARE_TOKEN
    }

    pub(super) fn is_short(&self) -> bool {
        self.text.len() < LONG_TOKEN
    }
}

pub(super) fn may_be_json(value: &str) -> bool {
    value.starts_with(['{', '['])
}

/// Returns the parts of a JSON object or array, each with the end of its path: `.name` or `[]`.
pub(super) fn children(value: &str) -> Option<Vec<(String, &str)>> {
    fn text(raw: &RawValue) -> &str {
        if raw.get() == "null" { NULL } else { raw.get() }
    }
    if value.starts_with('[') {
        let all: Vec<&RawValue> = serde_json::from_str(value).ok()?;
        return Some(all.iter().map(|it| ("[]".to_owned(), text(it))).collect());
    }
    let all: BTreeMap<String, &RawValue> = serde_json::from_str(value).ok()?;
    let child = |(name, raw)| (format!(".{name}"), text(raw));
    Some(all.into_iter().map(child).collect())
}

fn count_digits(text: &[u8]) -> usize {
    text.iter().take_while(|it| it.is_ascii_digit()).count()
}

fn number<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// Returns a fraction such as `.25` at the start of `text`, and its length.
fn fraction(text: &[u8]) -> (f64, usize) {
    let length = match text {
        [b'.', b'0'..=b'9', ..] => 1 + count_digits(&text[1..]),
        _ => 0,
    };
    (number(&text[..length]).unwrap_or(0.0), length)
}

fn is_uuid(text: &[u8]) -> bool {
    let fits = |(at, byte): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.get(..36)
        .is_some_and(|it| it.iter().enumerate().all(fits))
}

/// Reads seconds, milliseconds, microseconds or nanoseconds since 1970.
fn epoch(text: &[u8]) -> Option<(Time, usize)> {
    let digits = Some(count_digits(text)).filter(|it| [10, 13, 16, 19].contains(it))?;
    number(&text[..10]).filter(|it| PLAUSIBLE.contains(it))?;
    let length = digits + fraction(&text[digits..]).1;
    let time = Time {
        seconds: number::<f64>(&text[..length])? / 10f64.powi(digits as i32 - 10),
        has_fraction: length > 10,
    };
    let ends = !text.get(length).is_some_and(u8::is_ascii_alphanumeric);
    ends.then_some((time, length))
}

/// Reads a time such as `2030-01-31 12:00:00.5+01`.
fn date_and_time(text: &[u8]) -> Option<(Time, usize)> {
    let start = text
        .get(..19)
        .filter(|it| it[4] == b'-' && it[13] == b':')?;
    let whole = seconds(humantime::parse_rfc3339_weak(str::from_utf8(start).ok()?).ok()?);
    let (part, length) = fraction(&text[19..]);
    let end = 19 + length;
    let two_digits = |at: usize| number::<u8>(text.get(end + at..end + at + 2)?).map(f64::from);
    let (offset, end) = match (text.get(end), two_digits(1)) {
        (Some(b'Z'), _) => (0.0, end + 1),
        (Some(sign @ (b'+' | b'-')), Some(hours)) => {
            let minutes = two_digits(4).filter(|_| text[end + 3] == b':');
            let offset = 3600.0 * hours + 60.0 * minutes.unwrap_or(0.0);
            let signed = if *sign == b'+' { offset } else { -offset };
            (signed, end + if minutes.is_some() { 6 } else { 3 })
        }
        _ => (0.0, end),
    };
    let time = Time {
        seconds: whole + part - offset,
        has_fraction: length > 0,
    };
    Some((time, end))
}

pub(super) fn tokens(value: &str) -> Vec<Token<'_>> {
    let (bytes, mut all, mut start, mut at) = (value.as_bytes(), Vec::new(), 0, 0);
    let mut push = |text, time| all.extend((!str::is_empty(text)).then_some(Token { text, time }));
    while at < bytes.len() {
        let rest = &bytes[at..];
        let may_begin =
            rest[0].is_ascii_hexdigit() && (at == 0 || !bytes[at - 1].is_ascii_alphanumeric());
        let found = match may_begin {
            true if is_uuid(rest) => Some((None, 36)),
            true => (epoch(rest).or_else(|| date_and_time(rest))).map(|it| (Some(it.0), it.1)),
            false => None,
        };
        if let Some((time, length)) = found {
            push(&value[start..at], None);
            push(&value[at..at + length], time);
            (start, at) = (at + length, at + length);
        } else if SEPARATORS.contains(&rest[0]) {
            push(&value[start..at], None);
            (start, at) = (at + 1, at + 1);
        } else {
            at += 1;
        }
    }
    push(&value[start..], None);
    all
}
