//! The HTTP response of a node: finds places in its JSON, and quotes it in errors.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, cut};
use crate::base::value::Value;

const MAX_QUOTED_CHARACTERS: usize = 320;
const MAX_LOCATION_CHARACTERS: usize = 80;

/// The fields of a JSON object, by their [`folded`] names.
type Fields = BTreeMap<String, Box<RawValue>>;

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) location: Option<String>,
    /// The language in which errors describe it.
    pub(super) lang: Lang,
    /// The body as it came.
    pub(super) text: String,
    /// `None` unless the body is a JSON object.
    fields: Option<Fields>,
}

impl Answer {
    pub(super) fn new(status: StatusCode, location: Option<String>, body: &[u8]) -> Answer {
        let text = String::from_utf8_lossy(body).into_owned();

        Answer {
            status,
            location,
            lang: Lang::En,
            fields: parse_fields(trimmed(&text)),
            text,
        }
    }

    /// Returns the body without a byte order mark, and without the white space around it.
    pub(super) fn body(&self) -> &str {
        trimmed(&self.text)
    }

    pub(super) fn is_json(&self) -> bool {
        self.at("").is_some()
    }

    pub(super) fn is_json_object(&self) -> bool {
        self.fields.is_some()
    }

    /// Returns a field of a JSON object, whether the program spells it `leaderId` or `leader_id`.
    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let json = self.fields.as_ref()?.get(&folded(name))?;
        serde_json::from_str(json.get()).ok()
    }

    /// Returns the JSON at a pointer (RFC 6901), such as `/data/0/value`.
    pub(super) fn at(&self, pointer: &str) -> Option<Value> {
        self.at_key(pointer, "")
    }

    /// Like [`at`](Self::at), for a pointer in which `{{key}}` stands for `key`.
    pub(super) fn at_key(&self, pointer: &str, key: &str) -> Option<Value> {
        let mut json = Value::parse(self.body().as_bytes()).ok()?;

        for step in pointer.split('/').skip(1) {
            let unescaped = step.replace("~1", "/").replace("~0", "~");
            json = child(&json, &unescaped.replace("{{key}}", key))?;
        }
        Some(json)
    }

    /// Returns the beginning of the body in one line.
    pub(super) fn excerpt(&self, characters: usize) -> String {
        let words = Vec::from_iter(self.body().split_whitespace().take(characters));
        cut(&words.join(" "), characters)
    }

    /// Returns a text such as `404 Not Found: no such key`.
    pub(super) fn quoted(&self) -> String {
        let mut text = self.status.to_string();
        if let Some(location) = &self.location {
            text += &format!(" to {}", cut(location, MAX_LOCATION_CHARACTERS));
        }

        if self.body().is_empty() {
            text += &say!(self.lang, " without a body", " sans corps");
        } else {
            text += &format!(": {}", self.excerpt(MAX_QUOTED_CHARACTERS));
        }
        clean(&text)
    }

    /// Returns a text such as `it answered 404 Not Found: no such key`.
    pub(super) fn summary(&self) -> String {
        self.answered(&self.quoted())
    }

    pub(super) fn answered(&self, what: &str) -> String {
        say!(self.lang, "it answered {what}", "il a répondu {what}")
    }
}

fn trimmed(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim()
}

fn folded(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}

fn parse_fields(body: &str) -> Option<Fields> {
    let fields: Fields = serde_json::from_str(body).ok()?;
    let renamed = fields.into_iter().map(|(name, json)| (folded(&name), json));
    Some(renamed.collect())
}

/// Returns the field `name` of an object, or the item with that index of an array.
fn child(json: &Value, name: &str) -> Option<Value> {
    if let Ok(mut fields) = serde_json::from_str::<BTreeMap<String, Value>>(json.as_str()) {
        return fields.remove(name);
    }

    let items: Vec<Value> = serde_json::from_str(json.as_str()).ok()?;
    items.into_iter().nth(name.parse().ok()?)
}
