//! Splits a value that differs between runs without faults into the parts that may be stable.
//!
//! JSON has [`children`], and any other text has [`tokens`]. A token is a time, a UUID or a word. The value decides, and
//! not the type of its column.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::times::{Time, read_time};
use crate::external::stores::contents::NULL;

/// None of these occurs inside a token in hexadecimal or Base64.
const SEPARATORS: &[u8] = b" \t\r\n,;:|=&?\"'()[]{}<>";
/// A shorter token may equal the id of an unrelated row by chance.
const LONG_TOKEN: usize = 8;
/// A shorter token, such as a duration, is often equal in two runs by chance.
const RARE_TOKEN: usize = 4;
const UUID_LENGTH: usize = 36;

#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    pub(super) time: Option<Time>,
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
    if value.starts_with('[') {
        let elements: Vec<&RawValue> = serde_json::from_str(value).ok()?;
        let child = |element| ("[]".to_owned(), text_of(element));
        return Some(elements.into_iter().map(child).collect());
    }

    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(value).ok()?;
    let child = |(name, field)| (format!(".{name}"), text_of(field));
    Some(fields.into_iter().map(child).collect())
}

/// The null of JSON counts like that of SQL.
fn text_of(json: &RawValue) -> &str {
    match json.get() {
        "null" => NULL,
        text => text,
    }
}

pub(super) fn tokens(value: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut word_start = 0;
    let mut position = 0;

    while position < value.len() {
        if let Some(token) = uuid_or_time_at(value, position) {
            tokens.extend(word(&value[word_start..position]));
            tokens.push(token);
            position += token.text.len();
            word_start = position;
        } else if SEPARATORS.contains(&value.as_bytes()[position]) {
            tokens.extend(word(&value[word_start..position]));
            position += 1;
            word_start = position;
        } else {
            position += 1;
        }
    }

    tokens.extend(word(&value[word_start..]));
    tokens
}

/// An empty text is no word.
fn word(text: &str) -> Option<Token<'_>> {
    (!text.is_empty()).then_some(Token { text, time: None })
}

/// These two kinds of token need no separator before them, as in `job-1800000000`. A time may also contain separators.
fn uuid_or_time_at(value: &str, start: usize) -> Option<Token<'_>> {
    let (before, rest) = value.as_bytes().split_at(start);
    if !rest[0].is_ascii_hexdigit() || before.last().is_some_and(u8::is_ascii_alphanumeric) {
        return None;
    }

    if starts_with_uuid(rest) {
        return word(&value[start..start + UUID_LENGTH]);
    }

    let (time, length) = read_time(rest)?;
    Some(Token {
        text: &value[start..start + length],
        time: Some(time),
    })
}

fn starts_with_uuid(text: &[u8]) -> bool {
    let Some(candidate) = text.get(..UUID_LENGTH) else {
        return false;
    };

    let fits = |(position, byte): (usize, &u8)| match position {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    candidate.iter().enumerate().all(fits)
}
