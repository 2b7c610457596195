//! Converts single values as Compose does.
//!
//! After the variables are filled in, `"${RO:-true}"` is a text. So each setting that is a boolean or a number goes
//! through [`boolean`] or [`whole_number`].
//!
//! Before that, unquoted numbers and dates get the text that Compose passes to a program: `010` is 8, and `2.0` is 2.
//! Compose reads them with Go's YAML library and prints them with `fmt.Sprint`. Our library has other rules and forgets
//! the spelling, so a pass before it replaces each such scalar by its text, in quotes.

use serde_json::Value;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

use super::yaml::OVERRIDE;

pub(super) fn boolean(value: &Value) -> Option<bool> {
    if let Value::Bool(value) = value {
        return Some(*value);
    }

    match value.as_str()?.to_lowercase().as_str() {
        "true" | "y" | "yes" | "on" => Some(true),
        "false" | "n" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Reads a decimal number that fits into `T`. It may have a sign, and zeros before it.
pub(super) fn whole_number<T: TryFrom<i64>>(text: &str) -> Option<T> {
    let number: i64 = text.parse().ok()?;
    T::try_from(number).ok()
}

pub(super) fn quote_numbers(yaml: &str) -> String {
    let mut quoted = String::new();
    // `quoted` has the text of `yaml` up to this byte.
    let mut done = 0;

    // A text with an error stays as it is, so that the second pass reports the right column.
    let events: Result<Vec<_>, _> = Parser::new_from_str(yaml).collect();
    for (event, span) in events.unwrap_or_default() {
        if let Event::Scalar {
            value: text,
            style: ScalarStyle::Plain { .. },
            tag,
            ..
        } = event
            && tag.is_none_or(|tag| tag.original() == OVERRIDE)
            && text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
            && let Some(range) = span.byte_range()
            && yaml.get(range.clone()) == Some(&text)
        {
            let value = date(&text).or_else(|| number(&text));
            let value = value.unwrap_or(text.replace('\'', "''"));
            quoted += &format!("{}'{value}'", &yaml[done..range.start]);
            done = range.end;
        }
    }
    quoted + &yaml[done..]
}

/// Returns a number as Go prints it.
fn number(text: &str) -> Option<String> {
    let plain = text.replace('_', "").to_lowercase();
    if let Some(integer) = integer(&plain) {
        return Some(integer.to_string());
    }

    let float: f64 = plain.parse().ok()?;
    if !float.is_finite() || text.starts_with("._") {
        return None;
    }

    // Only a very small or a very large number is printed with its exponent.
    let scientific = format!("{float:e}");
    let (digits, exponent) = scientific.split_once('e')?;
    let exponent: i32 = exponent.parse().ok()?;
    if (-4..6).contains(&exponent) {
        Some(float.to_string())
    } else {
        Some(format!("{digits}e{exponent:+03}"))
    }
}

/// Reads an integer that fits into 64 bits, with or without a sign.
fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = split_radix(unsigned);
    // Rust would accept a second sign here.
    if digits.starts_with('+') {
        return None;
    }

    let size = u64::from_str_radix(digits, radix).ok()?;
    if text.starts_with('-') {
        0i64.checked_sub_unsigned(size).map(i128::from)
    } else {
        Some(size.into())
    }
}

/// Splits `0x1f` into the radix 16 and the digits `1f`.
fn split_radix(text: &str) -> (u32, &str) {
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8)] {
        if let Some(digits) = text.strip_prefix(prefix) {
            return (radix, digits);
        }
    }
    (10, text)
}

/// Returns a date as Go prints it: `2024-1-5` is `2024-01-05 00:00:00 +0000 UTC`.
fn date(text: &str) -> Option<String> {
    let (date, time) = text
        .split_once(['T', 't', ' '])
        .unwrap_or((text, "00:00:00"));
    let zone_start = time.find(['Z', '+', '-']).unwrap_or(time.len());
    let (time, zone) = time.split_at(zone_start);
    let zone = time_zone(zone, text.contains(['T', 't']))?;

    let (year, rest) = date.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let moment = format!("{year}-{month:0>2}-{day:0>2} {time}");
    // Text that only looks like a date stays as it is.
    humantime::parse_rfc3339_weak(&moment).ok()?;

    // A fraction of a second loses the zeros at its end.
    let moment = if moment.contains('.') {
        moment.trim_end_matches('0').trim_end_matches('.')
    } else {
        moment.as_str()
    };
    Some(format!("{moment} {zone}"))
}

/// A time after a `T` must have a zone, and any other time must have none.
fn time_zone(written: &str, follows_t: bool) -> Option<String> {
    let utc = "+0000 UTC";
    if !follows_t {
        return written.is_empty().then(|| utc.to_owned());
    }

    match written {
        "Z" | "+00:00" => Some(utc.to_owned()),
        _ if written.len() == "+01:00".len() => {
            // Go prints the offset and the name of a zone, and this zone is named after its offset.
            let offset = written.replace(':', "");
            Some(format!("{offset} {offset}"))
        }
        _ => None,
    }
}
