//! Recognizes an answer by its status, a text in its body, or places in its JSON.

use serde_json::Value as Json;

use super::answer::Answer;

const FORMS: &str = "an answer is a status such as 503, a text in its body, or a table with `status`, `contains`, \
    `missing` or a place such as \"/ok\" = false";

/// All of its conditions must hold.
#[derive(Debug)]
pub(super) struct Pattern(Vec<Condition>);

#[derive(Debug)]
enum Condition {
    Status(u64),
    Contains(String),
    /// The body is JSON, and has nothing or null at this pointer.
    Missing(String),
    Equals(String, Json),
}

impl Pattern {
    pub(super) fn parse(entry: &Json) -> Result<Pattern, &'static str> {
        let conditions = match entry {
            Json::Number(_) => vec![Condition::parse("status", entry)],
            Json::String(_) => vec![Condition::parse("contains", entry)],
            Json::Object(table) if !table.is_empty() => Vec::from_iter(
                table
                    .iter()
                    .map(|(name, value)| Condition::parse(name, value)),
            ),
            _ => return Err(FORMS),
        };
        conditions
            .into_iter()
            .collect::<Option<_>>()
            .map(Pattern)
            .ok_or(FORMS)
    }

    pub(super) fn is_only(&self, status: u64) -> bool {
        matches!(self.0[..], [Condition::Status(only)] if only == status)
    }

    pub(super) fn matches(&self, answer: &Answer, key: &str) -> bool {
        let at = |pointer| answer.at(pointer, key);
        self.0.iter().all(|condition| match condition {
            Condition::Status(status) => u64::from(answer.status.as_u16()) == *status,
            Condition::Contains(text) => answer.text.contains(text),
            Condition::Missing(pointer) => {
                at("").is_some() && at(pointer).is_none_or(|found| found.as_str() == "null")
            }
            Condition::Equals(pointer, wanted) => at(pointer).is_some_and(|found| {
                serde_json::from_str::<Json>(found.as_str()).is_ok_and(|found| found == *wanted)
            }),
        })
    }
}

impl Condition {
    fn parse(name: &str, value: &Json) -> Option<Condition> {
        let text = || {
            value
                .as_str()
                .filter(|it| !it.is_empty())
                .map(str::to_owned)
        };
        match name {
            "status" => value
                .as_u64()
                .filter(|it| (200..600).contains(it))
                .map(Condition::Status),
            "contains" => text().map(Condition::Contains),
            "missing" => text()
                .filter(|it| it.starts_with('/'))
                .map(Condition::Missing),
            _ => name
                .starts_with('/')
                .then(|| Condition::Equals(name.to_owned(), value.clone())),
        }
    }
}
