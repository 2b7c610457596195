//! Replaces new UUIDs and recent times in a text, since each run makes up its own.
//!
//! The value decides, and not the type of its column. A UUID is new if the data did not have it before the command ran.
//! A time is recent if it lies between the start of the crash test and the moment at which the data was read. So an old
//! due date stays as it is.

use std::borrow::Cow;
use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

/// A server may round a time, and a score of Redis may carry a fraction.
const MARGIN_SECONDS: i64 = 2;

pub(super) struct Masks<'a> {
    known: &'a HashSet<u128>,
    /// In seconds since 1970.
    recent: RangeInclusive<i64>,
}

fn seconds(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs() as i64
}

fn count(text: &[u8], is_wanted: fn(&u8) -> bool) -> usize {
    text.iter().take_while(|byte| is_wanted(byte)).count()
}

/// Returns the length of a fraction such as `.25` at the start of `text`.
fn fraction(text: &[u8]) -> usize {
    match text {
        [b'.', b'0'..=b'9', ..] => 1 + count(&text[1..], u8::is_ascii_digit),
        _ => 0,
    }
}

fn number(digits: &[u8]) -> Option<i64> {
    digits.iter().try_fold(0, |sum, digit| {
        digit
            .is_ascii_digit()
            .then(|| 10 * sum + i64::from(digit - b'0'))
    })
}

/// Returns the UUID at the start of `text`, and its length.
fn uuid(text: &[u8]) -> Option<(u128, usize)> {
    let length = match count(text, u8::is_ascii_hexdigit) {
        8 if [8, 13, 18, 23]
            .iter()
            .all(|at| text.get(*at) == Some(&b'-')) =>
        {
            36
        }
        // Without its version and its variant, this could be the MD5 hash of some data.
        32 if b"147".contains(&text[12]) && b"89abAB".contains(&text[16]) => 32,
        _ => return None,
    };
    let mut digits = text.get(..length)?.iter().filter(|byte| **byte != b'-');
    let value = digits.try_fold(0, |sum: u128, digit| {
        Some(sum << 4 | u128::from(char::from(*digit).to_digit(16)?))
    });
    Some((value?, length))
}

/// Reads seconds, milliseconds, microseconds or nanoseconds since 1970.
fn epoch(text: &[u8]) -> Option<(i64, usize)> {
    let digits =
        Some(count(text, u8::is_ascii_digit)).filter(|it| [10, 13, 16, 19].contains(it))?;
    Some((number(&text[..10])?, digits + fraction(&text[digits..])))
}

/// Reads a time such as `2030-01-31 12:00:00.5+01`. Without a zone, it is in UTC.
fn date_and_time(text: &[u8]) -> Option<(i64, usize)> {
    let start = text
        .get(..19)
        .filter(|it| it[4] == b'-' && it[13] == b':')?;
    let local = seconds(humantime::parse_rfc3339_weak(str::from_utf8(start).ok()?).ok()?);
    let end = 19 + fraction(&text[19..]);
    let two_digits = |at: usize| number(text.get(end + at..end + at + 2)?);
    Some(match (text.get(end), two_digits(1)) {
        (Some(b'Z'), _) => (local, end + 1),
        (Some(sign @ (b'+' | b'-')), Some(hours)) => {
            let minutes = two_digits(4).filter(|_| text[end + 3] == b':');
            let offset = 3600 * hours + 60 * minutes.unwrap_or(0);
            let length = end + if minutes.is_some() { 6 } else { 3 };
            (
                if *sign == b'+' {
                    local - offset
                } else {
                    local + offset
                },
                length,
            )
        }
        _ => (local, end),
    })
}

/// Returns the positions at which a value that we mask can begin.
fn starts(text: &[u8]) -> impl Iterator<Item = usize> {
    let begins = |at: &usize| {
        text[*at].is_ascii_hexdigit() && (*at == 0 || !text[at - 1].is_ascii_alphanumeric())
    };
    (0..text.len().saturating_sub(9)).filter(begins)
}

pub(super) fn uuids(text: &str) -> impl Iterator<Item = u128> {
    starts(text.as_bytes()).filter_map(|at| Some(uuid(&text.as_bytes()[at..])?.0))
}

impl<'a> Masks<'a> {
    pub(super) fn new(
        known: &'a HashSet<u128>,
        began: SystemTime,
        read_at: SystemTime,
    ) -> Masks<'a> {
        let recent = seconds(began) - MARGIN_SECONDS..=seconds(read_at) + MARGIN_SECONDS;
        Masks { known, recent }
    }

    /// Borrows `text` if it has nothing to mask.
    pub(super) fn apply<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let (mut masked, mut done) = (String::new(), 0);
        for start in starts(text.as_bytes()) {
            if start >= done
                && let Some((mask, length)) = self.find(&text.as_bytes()[start..])
            {
                masked.extend([&text[done..start], mask]);
                done = start + length;
            }
        }
        if done == 0 {
            text.into()
        } else {
            (masked + &text[done..]).into()
        }
    }

    fn find(&self, text: &[u8]) -> Option<(&'static str, usize)> {
        if let Some((value, length)) = uuid(text) {
            return (!self.known.contains(&value)).then_some(("<uuid>", length));
        }
        let (time, length) = epoch(text).or_else(|| date_and_time(text))?;
        self.recent.contains(&time).then_some(("<now>", length))
    }
}
