//! Recognizes an answer by its status, a text in its body, or places in its JSON.
//!
//! A pattern is one entry of a list in `[answers]`: `503`, `"not the leader"`, or `{ status = 200, "/ok" = false }`.

use reqwest::StatusCode;
use serde_json::Value as Json;

use super::answer::Answer;

const FORMS: &str = "an answer is a status such as 503, a text in its body, or a table with `status`, `contains`, \
    `missing` or a place such as \"/ok\" = false";

/// All of its conditions must hold.
#[derive(Debug)]
pub(super) struct Pattern(Vec<Condition>);

#[derive(Debug)]
enum Condition {
    Status(u16),
    Contains(String),
    /// The body is JSON, and has nothing or null at this pointer.
    Missing(String),
    /// The body has this JSON at this pointer.
    Equals(String, Json),
}

impl Pattern {
    pub(super) fn parse(entry: &Json) -> Result<Pattern, &'static str> {
        let conditions = match entry {
            Json::Number(_) => vec![Condition::parse("status", entry).ok_or(FORMS)?],
            Json::String(_) => vec![Condition::parse("contains", entry).ok_or(FORMS)?],
            Json::Object(table) if !table.is_empty() => table
                .iter()
                .map(|(name, value)| Condition::parse(name, value).ok_or(FORMS))
                .collect::<Result<_, _>>()?,
            _ => return Err(FORMS),
        };
        Ok(Pattern(conditions))
    }

    /// Whether this status is its only condition.
    pub(super) fn is_only(&self, status: StatusCode) -> bool {
        matches!(self.0[..], [Condition::Status(only)] if status == only)
    }

    /// `key` replaces `{{key}}` in pointers.
    pub(super) fn matches(&self, answer: &Answer, key: &str) -> bool {
        self.0.iter().all(|condition| condition.holds(answer, key))
    }
}

impl Condition {
    fn parse(name: &str, value: &Json) -> Option<Condition> {
        match (name, value) {
            ("status", Json::Number(number)) => match number.as_u64()? {
                status @ 200..600 => Some(Condition::Status(status as u16)),
                _ => None,
            },
            ("contains", Json::String(text)) if !text.is_empty() => {
                Some(Condition::Contains(text.clone()))
            }
            ("missing", Json::String(pointer)) if pointer.starts_with('/') => {
                Some(Condition::Missing(pointer.clone()))
            }
            (pointer, _) if pointer.starts_with('/') => {
                Some(Condition::Equals(pointer.to_owned(), value.clone()))
            }
            _ => None,
        }
    }

    fn holds(&self, answer: &Answer, key: &str) -> bool {
        match self {
            Condition::Status(status) => answer.status == *status,
            Condition::Contains(text) => answer.text.contains(text),
            Condition::Missing(pointer) => {
                let found = answer.at_key(pointer, key);
                answer.is_json() && found.is_none_or(|found| found.as_str() == "null")
            }
            Condition::Equals(pointer, wanted) => {
                let Some(found) = answer.at_key(pointer, key) else {
                    return false;
                };
                serde_json::from_str::<Json>(found.as_str()).is_ok_and(|found| found == *wanted)
            }
        }
    }
}
