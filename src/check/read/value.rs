//! Values as canonical JSON text: two values are equal if and only if their texts are.
//!
//! A value of a type that JSON lacks is an object with the type as its only key: `{"#keyword":"a"}`.

use serde_json::value::RawValue;

pub(super) const NULL: &str = "null";

const MAX_DEPTH: usize = 128;

/// A number that would need more zeros than this is written with an exponent.
const MAX_ZEROS: i64 = 30;

pub(super) fn check_depth(depth: usize) -> Result<(), String> {
    if depth > MAX_DEPTH {
        return Err(format!(
            "a value is nested more than {MAX_DEPTH} levels deep"
        ));
    }
    Ok(())
}

pub(super) fn string(text: &str) -> String {
    serde_json::to_string(text).expect("every text is a JSON string")
}

/// Returns one spelling for all spellings of a decimal number. It works on digits, so it never rounds.
pub(super) fn number(text: &str) -> Option<String> {
    // Most numbers are times and counters, which have their one spelling already.
    if (1..=20).contains(&text.len())
        && !text.starts_with('0')
        && text.bytes().all(|byte| byte.is_ascii_digit())
    {
        return Some(text.to_owned());
    }
    let sign = if text.starts_with('-') { "-" } else { "" };
    let text = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let may_be_octal = whole.len() > 1 && whole.starts_with('0');
    if whole.is_empty() || may_be_octal || !all.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let trimmed = all.trim_end_matches('0');
    let digits = trimmed.trim_start_matches('0');
    // The number is `digits` times ten to this power.
    let power =
        i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - trimmed.len() as i64;
    let point = digits.len() as i64 + power;
    let zeros = |count: i64| "0".repeat(count as usize);
    Some(if digits.is_empty() {
        "0".to_owned()
    } else if power > MAX_ZEROS || point < -MAX_ZEROS {
        format!("{sign}{digits}e{power}")
    } else if power >= 0 {
        [sign, digits, &zeros(power)].concat()
    } else if point > 0 {
        let (whole, fraction) = digits.split_at(point as usize);
        format!("{sign}{whole}.{fraction}")
    } else {
        format!("{sign}0.{}{digits}", zeros(-point))
    })
}

pub(super) fn is_number(value: &str) -> bool {
    value.starts_with(|c: char| c == '-' || c.is_ascii_digit())
}

pub(super) fn array(items: &[String]) -> String {
    format!("[{}]", items.join(","))
}

pub(super) fn object(mut fields: Vec<(String, String)>) -> Result<String, String> {
    fields.sort_unstable();
    if let Some(pair) = fields.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(format!("duplicate key {:?} in a map", pair[0].0));
    }
    let field = |(key, value): &(String, String)| format!("{}:{value}", string(key));
    let fields: Vec<String> = fields.iter().map(field).collect();
    Ok(format!("{{{}}}", fields.join(",")))
}

pub(super) fn tagged(tag: &str, value: &str) -> String {
    ["{", &string(&["#", tag].concat()), ":", value, "}"].concat()
}

pub(in crate::check) fn untagged<'a>(tag: &str, value: &'a str) -> Option<&'a str> {
    let rest = value.strip_prefix("{\"#")?.strip_prefix(tag)?;
    rest.strip_prefix("\":")?.strip_suffix('}')
}

/// Returns the items of an array as they are written.
pub(in crate::check) fn items(value: &str) -> Option<Vec<&str>> {
    if !value.starts_with('[') {
        return None;
    }
    let items: Vec<&RawValue> = serde_json::from_str(value).ok()?;
    Some(items.into_iter().map(RawValue::get).collect())
}

pub(super) fn pair(value: &str) -> Option<[&str; 2]> {
    items(value)?.try_into().ok()
}

/// Returns the name that a value gives to a process, a key or a function.
pub(super) fn name(value: &str) -> String {
    let word = untagged("keyword", value).or_else(|| untagged("symbol", value));
    let value = word.unwrap_or(value);
    let text = value
        .starts_with('"')
        .then(|| serde_json::from_str(value).ok());
    text.flatten().unwrap_or_else(|| value.to_owned())
}
