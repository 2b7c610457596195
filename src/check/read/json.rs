//! Events as JSON objects, one after the other or in an array.

use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::events::{Event, Pairing};
use super::source::Source;
use super::value;
use crate::check::history::ParseError;

pub(super) fn events(mut source: Source, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut is_in_array = false;
    while let Some(next) = source.rest.chars().next() {
        match next {
            '[' if !is_in_array => is_in_array = true,
            ']' if is_in_array => is_in_array = false,
            // Each of several joined files may begin with a byte order mark.
            ' ' | '\t' | '\r' | '\n' | ',' | '\u{feff}' => {}
            _ => {
                pairing.add(source.line, event(&mut source)?)?;
                continue;
            }
        }
        source.advance(next.len_utf8());
    }
    if is_in_array {
        return Err(source.unfinished());
    }
    Ok(())
}

fn event(source: &mut Source) -> Result<Event, ParseError> {
    let mut objects = serde_json::Deserializer::from_str(source.window()).into_iter();
    let fields = match objects.next() {
        Some(Ok(Fields(fields))) => fields,
        Some(Err(error)) if !error.is_eof() => {
            let message = format!(
                "the event that begins here is not valid JSON: {}",
                reason(&error)
            );
            return Err(ParseError::new(source.line, message));
        }
        _ => return Err(source.unfinished()),
    };
    let mut event = Event::default();
    for (name, raw) in fields {
        let set = event.set(&name, || canonical(raw, 0));
        set.map_err(|message| ParseError::new(source.line, message))?;
    }
    source.advance(objects.byte_offset());
    Ok(event)
}

/// Formats an error without its position, which counts from the start of the event.
fn reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let reason = text
        .rsplit_once(" at line ")
        .map_or(&*text, |parts| parts.0);
    reason.chars().take(200).collect()
}

pub(super) fn canonical(raw: &RawValue, depth: usize) -> Result<String, String> {
    value::check_depth(depth)?;
    let text = raw.get();
    let invalid = |error| format!("invalid JSON: {}", reason(&error));
    match text.as_bytes()[0] {
        b'[' => {
            let items: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            let items = items.into_iter().map(|item| canonical(item, depth + 1));
            Ok(value::array(&items.collect::<Result<Vec<_>, _>>()?))
        }
        b'{' => {
            let Fields(fields) = serde_json::from_str(text).map_err(invalid)?;
            let field = |(key, raw)| Ok((key, canonical(raw, depth + 1)?));
            value::object(
                fields
                    .into_iter()
                    .map(field)
                    .collect::<Result<_, String>>()?,
            )
        }
        b'"' if text.contains('\\') => {
            let string: String = serde_json::from_str(text).map_err(invalid)?;
            Ok(value::string(&string))
        }
        b'-' | b'0'..=b'9' => value::number(text).ok_or_else(|| {
            "the exponent of a number is too large; write it as a string".to_owned()
        }),
        _ => Ok(text.to_owned()),
    }
}

/// The fields of an object as they are written. `serde_json::Value` would round numbers and hide duplicate keys.
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de> serde::Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Fields(Vec::with_capacity(8)))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}
