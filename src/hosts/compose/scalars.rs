//! Gives unquoted numbers and dates the text that Compose passes to a program: `010` is 8, and `2.0` is 2.
//!
//! Compose reads them with Go's YAML library and prints them with `fmt.Sprint`. Our library has other rules and forgets
//! the spelling, so a pass before it replaces each such scalar by its text, in quotes.

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

pub(super) fn quote_numbers(yaml: &str) -> String {
    let (mut quoted, mut done) = (String::new(), 0);
    // The second pass reports an error, and must find it in its column.
    let events: Result<Vec<_>, _> = Parser::new_from_str(yaml).collect();
    for (event, span) in events.unwrap_or_default() {
        if let Event::Scalar {
            value: text,
            style: ScalarStyle::Plain { .. },
            tag: None,
            ..
        } = event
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

fn number(text: &str) -> Option<String> {
    let plain = text.replace('_', "").to_lowercase();
    if let Some(integer) = integer(&plain) {
        return Some(integer.to_string());
    }
    let float: f64 = plain.parse().ok()?;
    if !float.is_finite() || text.starts_with("._") {
        return None;
    }
    let scientific = format!("{float:e}");
    let (digits, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse().ok()? {
        -4..6 => float.to_string(),
        exponent => format!("{digits}e{exponent:+03}"),
    })
}

fn integer(text: &str) -> Option<i128> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = [(16, "0x"), (8, "0o"), (2, "0b"), (8, "0")]
        .into_iter()
        .find_map(|(radix, prefix)| Some((radix, digits.strip_prefix(prefix)?)))
        .unwrap_or((10, digits));
    let size = u64::from_str_radix(digits, radix).ok();
    let size = size.filter(|_| !digits.starts_with('+'))?;
    if text.starts_with('-') {
        0i64.checked_sub_unsigned(size).map(i128::from)
    } else {
        Some(size.into())
    }
}

fn date(text: &str) -> Option<String> {
    let (day, time) = text
        .split_once(['T', 't', ' '])
        .unwrap_or((text, "00:00:00"));
    let (time, zone) = time.split_at(time.find(['Z', '+', '-']).unwrap_or(time.len()));
    let zone = match (text.contains(['T', 't']), zone) {
        (true, "Z" | "+00:00") | (false, "") => "+0000 UTC".to_owned(),
        (true, _) if zone.len() == 6 => format!("{0} {0}", zone.replace(':', "")),
        _ => return None,
    };
    let (year, rest) = day.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let moment = format!("{year}-{month:0>2}-{day:0>2} {time}");
    humantime::parse_rfc3339_weak(&moment).ok()?;
    let moment = match moment.split_once('.') {
        Some(_) => moment.trim_end_matches('0').trim_end_matches('.'),
        None => &moment,
    };
    Some(format!("{moment} {zone}"))
}
