//! The name of an HTTP message between a user's own nodes, such as `/internal/vote term=2`.
//!
//! We do not know the protocol, so the name is the path with the short scalar fields of the query and of a JSON body. A
//! response has the path of its request, and its status unless that means success.

use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::base::text::join;

const MAX_FIELDS: usize = 6;
const MAX_FIELD_CHARACTERS: usize = 24;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct HttpCaption {
    pub(crate) path: String,
    /// `None` for a request, and if the node did not respond in HTTP.
    pub(crate) status: Option<u16>,
    fields: Vec<Field>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Field {
    name: String,
    value: String,
}

impl HttpCaption {
    pub(super) fn of_request(target: &str, body: &str) -> HttpCaption {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let of_query = form_urlencoded::parse(query.as_bytes()).map(|(name, value)| Field {
            name: name.into_owned(),
            value: value.into_owned(),
        });

        HttpCaption::new(path, None, of_query.chain(scalar_fields(body)))
    }

    pub(super) fn of_response(target: &str, status: Option<u16>, body: &str) -> HttpCaption {
        let path = target.split_once('?').map_or(target, |(path, _)| path);

        HttpCaption::new(path, status, scalar_fields(body).into_iter())
    }

    fn new(path: &str, status: Option<u16>, fields: impl Iterator<Item = Field>) -> HttpCaption {
        HttpCaption {
            path: path.to_owned(),
            status,
            fields: fields.filter(Field::is_short).take(MAX_FIELDS).collect(),
        }
    }

    pub(crate) fn text(&self) -> String {
        self.text_with(|_| true)
    }

    /// Leaves out the values with a digit, such as terms, ids and times. So two heartbeats are of one kind, and a vote
    /// and its refusal are not.
    pub(crate) fn kind(&self) -> String {
        self.text_with(|field| !field.value.contains(|c: char| c.is_ascii_digit()))
    }

    /// Shows only the values that all `others` have too.
    pub(crate) fn text_shared_with(&self, others: &[&HttpCaption]) -> String {
        self.text_with(|field| others.iter().all(|other| other.fields.contains(field)))
    }

    fn text_with(&self, shows_value: impl Fn(&Field) -> bool) -> String {
        let status = self.status.filter(|status| !(200..300).contains(status));
        let fields = self.fields.iter().map(|field| {
            let value = if shows_value(field) {
                &field.value
            } else {
                "…"
            };
            format!("{}={value}", field.name)
        });

        let mut words = Vec::from_iter(status.map(|status| status.to_string()));
        words.push(self.path.clone());
        words.extend(fields);
        join(words, " ")
    }
}

impl Field {
    fn is_short(&self) -> bool {
        let is_short = |text: &String| text.chars().count() <= MAX_FIELD_CHARACTERS;
        is_short(&self.name) && is_short(&self.value)
    }

    /// Returns `None` for a list or an object.
    fn of_json(name: String, json: &RawValue) -> Option<Field> {
        // It may hold a whole log, which would take long to parse.
        if json.get().starts_with(['[', '{']) {
            return None;
        }

        let value = match serde_json::from_str(json.get()).ok()? {
            // Without its quotes, the text "2" would hide a common mistake.
            Value::String(text) if is_word(&text) => text,
            _ => json.get().to_owned(),
        };
        Some(Field { name, value })
    }
}

/// Whether a string reads as one word, and not as another JSON value.
fn is_word(text: &str) -> bool {
    let is_json = serde_json::from_str::<&RawValue>(text).is_ok();

    !text.is_empty() && !text.contains(char::is_whitespace) && !is_json
}

/// Returns the scalar fields of a JSON object in their order, as far as `body` has them whole.
fn scalar_fields(body: &str) -> Vec<Field> {
    let mut fields = Vec::new();

    // A long body is cut, so an error only ends the list.
    let _ = serde_json::Deserializer::from_str(body).deserialize_map(FieldReader(&mut fields));
    fields
}

struct FieldReader<'a>(&'a mut Vec<Field>);

impl<'de> Visitor<'de> for FieldReader<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        let mut next = object.next_key()?;

        while let Some(name) = next {
            let json = object.next_value()?;
            // Only what follows a number shows that it is whole.
            next = object.next_key()?;
            self.0.extend(Field::of_json(name, json));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caption_has_the_short_scalars_in_their_order() {
        let long = "x".repeat(25);
        let mixed = format!(
            r#"{{"term": 2, "data": {{"a": 1}}, "id": "node-1", "x": "{long}", "ok": null}}"#
        );

        for (target, body, text) in [
            ("/vote", &*mixed, "/vote term=2 id=node-1 ok=null"),
            ("/vote?term=3&pre=a%20b", "", "/vote term=3 pre=a b"),
            (
                "/vote",
                r#"{"term": "2", "a": ""}"#,
                r#"/vote term="2" a="""#,
            ),
            (
                "/cut",
                r#"{"term": 2, "index": 12… (9000 bytes)"#,
                "/cut term=2",
            ),
            ("/list", "[1, 2]", "/list"),
            ("/text", "<html>", "/text"),
        ] {
            assert_eq!(HttpCaption::of_request(target, body).text(), text);
        }
    }

    #[test]
    fn response_names_only_a_status_that_is_no_success() {
        let text = |status| HttpCaption::of_response("/a?b=1", status, r#"{"ok": true}"#).text();

        assert_eq!(text(Some(200)), "/a ok=true");
        assert_eq!(text(Some(409)), "409 /a ok=true");
    }
}
