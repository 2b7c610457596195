//! The step `http`: one request to a node's own port, and what the answer must contain.
//!
//! The table `json` lists fields that the answer must have; other fields are ignored. A name may also be spelled in
//! snake case. Three values are placeholders: `"$any"` is any value, `"$node"` the id of the node that was asked, and
//! `"$leader"` that of the leader.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::{Client, Method};
use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::narration::Narration;

const MAX_ANSWER_BYTES: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(10);
/// How much of a body a message quotes.
const QUOTED_REQUEST: usize = 60;
const QUOTED_ANSWER: usize = 300;

/// `http = { request = "PUT /key/name", body = '"Alice"', status = 200, json = { success = true } }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HttpTable {
    /// Default: the leader. A group gets one request for each node.
    node: Option<Target>,
    pub(super) request: RequestLine,
    body: Option<String>,
    pub(super) status: u16,
    #[serde(default)]
    json: BTreeMap<String, Json>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct RequestLine {
    pub(super) method: Method,
    pub(super) path: String,
}

impl TryFrom<String> for RequestLine {
    type Error = &'static str;

    fn try_from(text: String) -> Result<RequestLine, Self::Error> {
        const FORM: &str = "expected a method and a path, as in \"GET /status\"";
        let (method, path) = text.split_once(" /").ok_or(FORM)?;
        Ok(RequestLine {
            method: method.parse().map_err(|_| FORM)?,
            path: format!("/{path}"),
        })
    }
}

impl RequestLine {
    /// Returns whether the request reads a key, and chooses no consistency.
    pub(super) fn is_plain_read(&self) -> bool {
        self.method == Method::GET && self.path.starts_with("/key/") && !self.path.contains('?')
    }
}

pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) body: String,
}

impl HttpTable {
    pub(super) fn node(&self) -> Target {
        self.node.clone().unwrap_or(Target::Leader)
    }

    /// Sends the request to `url`, which includes the path.
    pub(super) async fn send(&self, url: &str) -> reqwest::Result<Answer> {
        let client = Client::builder()
            .no_proxy()
            // Simple servers know the names of headers only as curl spells them.
            .http1_title_case_headers()
            .timeout(TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .build()?;

        let mut request = client.request(self.request.method.clone(), url);
        if let Some(body) = &self.body {
            request = request
                .header("content-type", "application/json")
                .body(body.clone());
        }

        let mut response = request.send().await?;
        let mut body = Vec::new();
        while body.len() < MAX_ANSWER_BYTES
            && let Some(chunk) = response.chunk().await?
        {
            body.extend(chunk);
        }
        Ok(Answer {
            status: response.status().as_u16(),
            body: String::from_utf8_lossy(&body).into_owned(),
        })
    }

    pub(super) fn describe(&self) -> String {
        let RequestLine { method, path } = &self.request;
        match &self.body {
            Some(body) => format!("{method} {path} {}", cut(body, QUOTED_REQUEST)),
            None => format!("{method} {path}"),
        }
    }

    /// Returns how the answer of `node` differs from the expected one.
    pub(super) fn find_unmet(
        &self,
        answer: &reqwest::Result<Answer>,
        node: &NodeId,
        leader: Option<&NodeId>,
    ) -> Option<Mismatch> {
        let request = self.describe();
        let status = self.status;
        let expected = match answer {
            Ok(answer) if answer.status == status => {
                let field = self.find_wrong_field(&answer.body, node, leader)?;
                Narration::new(|lang| {
                    say!(
                        lang,
                        "JSON with {field} as the answer to {request}",
                        "du JSON avec {field} en réponse à {request}"
                    )
                })
            }
            _ => Narration::new(|lang| {
                say!(
                    lang,
                    "status {status} for {request}",
                    "le statut {status} pour {request}"
                )
            }),
        };

        let seen = Narration::new(|lang| describe_answer(answer, node, lang));
        Some(Mismatch {
            is_timeout: matches!(
                answer,
                Err(_)
                    | Ok(Answer {
                        status: 503 | 504,
                        ..
                    })
            ),
            ..Mismatch::new(Concern::Answer, expected, seen)
        })
    }

    /// Returns the first expected field that `body` lacks, such as `"success": true`.
    fn find_wrong_field(
        &self,
        body: &str,
        node: &NodeId,
        leader: Option<&NodeId>,
    ) -> Option<String> {
        // A number such as `12e4567` is too large for `Json`, and must not hide the other fields.
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(body).unwrap_or_default();

        for (name, written) in &self.json {
            let expected = ExpectedField::of(written, node, leader);
            let field = fields.get(name).or_else(|| fields.get(&snake_case(name)));
            if !field.is_some_and(|field| expected.matches(field)) {
                return Some(format!("\"{name}\": {}", expected.describe()));
            }
        }
        None
    }
}

/// A value of the table `json`, with its placeholder resolved.
enum ExpectedField<'a> {
    Any,
    /// The id of a node. A program may send a numeric id as a number.
    Id(&'a str),
    Value(&'a Json),
}

impl<'a> ExpectedField<'a> {
    fn of(written: &'a Json, node: &'a NodeId, leader: Option<&'a NodeId>) -> ExpectedField<'a> {
        match written.as_str() {
            Some("$any") => ExpectedField::Any,
            Some("$node") => ExpectedField::Id(node.as_str()),
            // A built-in node that knows no leader also answers "Unknown".
            Some("$leader") => ExpectedField::Id(leader.map_or("Unknown", NodeId::as_str)),
            _ => ExpectedField::Value(written),
        }
    }

    fn matches(&self, field: &RawValue) -> bool {
        match (self, serde_json::from_str::<Json>(field.get())) {
            (ExpectedField::Any, _) => true,
            (ExpectedField::Id(id), Ok(Json::String(seen))) => seen == *id,
            (ExpectedField::Id(id), Ok(Json::Number(seen))) => {
                seen.is_u64() && seen.to_string() == *id
            }
            (ExpectedField::Value(expected), Ok(seen)) => is_same(&seen, expected),
            _ => false,
        }
    }

    fn describe(&self) -> String {
        match self {
            ExpectedField::Any => "…".to_owned(),
            ExpectedField::Id(id) => Json::from(*id).to_string(),
            ExpectedField::Value(value) => value.to_string(),
        }
    }
}

fn describe_answer(answer: &reqwest::Result<Answer>, node: &NodeId, lang: Lang) -> String {
    match answer {
        Ok(Answer { status, body }) => {
            let body = cut(body.trim(), QUOTED_ANSWER);
            say!(
                lang,
                "{node} answered {status} {body}",
                "{node} a répondu {status} {body}"
            )
        }
        Err(error) if error.is_timeout() => say!(
            lang,
            "{node} did not finish its answer in {TIMEOUT:?}",
            "{node} n'a pas terminé sa réponse en {TIMEOUT:?}"
        ),
        Err(_) => say!(
            lang,
            "{node} closed the connection without a whole answer",
            "{node} a fermé la connexion sans réponse complète"
        ),
    }
}

/// JSON has one type of number, so `12.0` is `12`.
fn is_same(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Number(a), Json::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        (Json::Array(a), Json::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (Json::Object(a), Json::Object(b)) => {
            a.len() == b.len()
                && a.iter()
                    .all(|(name, a)| b.get(name).is_some_and(|b| is_same(a, b)))
        }
        _ => a == b,
    }
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_of_a_number_is_no_difference() {
        let table = "request = 'GET /key/a'\nstatus = 200\njson = { nodeId = '$node', value = { a = [12] } }";
        let table: HttpTable = toml::from_str(table).expect("a table");
        let node = NodeId::new("2").expect("an id");
        let wrong = |body| table.find_wrong_field(body, &node, None);
        assert_eq!(wrong(r#"{"nodeId": 2, "value": {"a": [12.0]}}"#), None);
        assert!(wrong(r#"{"nodeId": 3, "value": {"a": [12]}}"#).is_some());
        assert!(wrong(r#"{"nodeId": "2", "value": {"a": ["12"]}}"#).is_some());
    }
}
