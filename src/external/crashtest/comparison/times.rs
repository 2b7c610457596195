//! Recognizes times in text, and says how far they are from a run.
//!
//! A time is a number since 1970, or a date with a time of day. We do not know the time zone of the command, but all
//! zones differ by whole quarter hours. So distances are in quarter hours, and a time is recent in any zone.

use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// All time zones differ by multiples of this.
const QUARTER_HOUR: f64 = 900.0;
/// No time zone is more than 14 hours away from UTC. This is in quarter hours.
const FARTHEST_ZONE: f64 = 14.0 * 4.0;
/// The times that a number can stand for, in seconds since 1970: from 2014 to 2052.
const PLAUSIBLE: Range<i64> = 1_400_000_000..2_600_000_000;
/// The length of `2030-01-31 12:00:00`.
const DATE_AND_TIME_LENGTH: usize = 19;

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

impl Period {
    pub(super) fn length(self) -> Duration {
        self.ended.duration_since(self.began).unwrap_or_default()
    }

    /// Returns the distance of a time from this run, in quarter hours. Another time zone shifts it equally in all runs.
    pub(super) fn distance(self, time: Time) -> f64 {
        let middle = (seconds(self.began) + seconds(self.ended)) / 2.0;
        (time.seconds - middle) / QUARTER_HOUR
    }

    /// Whether a clock in some time zone has shown this time during the run.
    pub(super) fn contains(self, time: Time) -> bool {
        let zone = self.distance(time).round();
        let in_utc = time.seconds - zone * QUARTER_HOUR;

        let rounding = if time.has_fraction { 0.001 } else { 1.0 };
        let run = seconds(self.began) - rounding..seconds(self.ended) + rounding;

        zone.abs() <= FARTHEST_ZONE && run.contains(&in_utc)
    }
}

fn seconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

/// Returns the time at the start of `text`, and its length.
pub(super) fn read_time(text: &[u8]) -> Option<(Time, usize)> {
    epoch(text).or_else(|| date_and_time(text))
}

/// Reads seconds, milliseconds, microseconds or nanoseconds since 1970.
fn epoch(text: &[u8]) -> Option<(Time, usize)> {
    let digits = count_digits(text);
    if ![10, 13, 16, 19].contains(&digits) {
        return None;
    }

    let whole_seconds: i64 = number(&text[..10])?;
    if !PLAUSIBLE.contains(&whole_seconds) {
        return None;
    }

    let (_, fraction_length) = fraction(&text[digits..]);
    let length = digits + fraction_length;
    let is_part_of_word = text.get(length).is_some_and(u8::is_ascii_alphanumeric);
    if is_part_of_word {
        return None;
    }

    let units_per_second = 10f64.powi(digits as i32 - 10);
    let time = Time {
        seconds: number::<f64>(&text[..length])? / units_per_second,
        has_fraction: length > 10,
    };
    Some((time, length))
}

/// Reads a time such as `2030-01-31 12:00:00.5+01`.
fn date_and_time(text: &[u8]) -> Option<(Time, usize)> {
    let (start, rest) = text.split_at_checked(DATE_AND_TIME_LENGTH)?;
    if start[4] != b'-' || start[13] != b':' {
        return None;
    }

    let start = str::from_utf8(start).ok()?;
    let whole = humantime::parse_rfc3339_weak(start).ok()?;
    let (part, fraction_length) = fraction(rest);
    let (offset, zone_length) = zone(&rest[fraction_length..]).unwrap_or((0.0, 0));

    let time = Time {
        seconds: seconds(whole) + part - offset,
        has_fraction: fraction_length > 0,
    };
    Some((time, DATE_AND_TIME_LENGTH + fraction_length + zone_length))
}

/// Reads `Z`, `+01` or `-05:30`. Returns its offset from UTC in seconds, and its length.
fn zone(text: &[u8]) -> Option<(f64, usize)> {
    let sign = match text.first()? {
        b'Z' => return Some((0.0, 1)),
        b'+' => 1.0,
        b'-' => -1.0,
        _ => return None,
    };

    let hours = two_digits(text, 1)?;
    if text.get(3) == Some(&b':')
        && let Some(minutes) = two_digits(text, 4)
    {
        return Some((sign * (3600.0 * hours + 60.0 * minutes), "+05:30".len()));
    }
    Some((sign * 3600.0 * hours, "+01".len()))
}

/// Returns a fraction such as `.25` at the start of `text`, and its length.
fn fraction(text: &[u8]) -> (f64, usize) {
    let length = match text {
        [b'.', b'0'..=b'9', ..] => 1 + count_digits(&text[1..]),
        _ => 0,
    };
    (number(&text[..length]).unwrap_or(0.0), length)
}

fn two_digits(text: &[u8], start: usize) -> Option<f64> {
    let digits = text.get(start..start + 2)?;
    number::<u8>(digits).map(f64::from)
}

fn count_digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

fn number<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
