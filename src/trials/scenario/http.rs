//! The step `http`: one request to a node's own port, and what the answer must contain.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::{Client, Method};
use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::base::event::event_text::say;
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::narration::Narration;

const MAX_ANSWER_BYTES: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(10);

/// `http = { request = "PUT /key/name", body = '"Alice"', status = 200, json = { success = true } }`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HttpTable {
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

/// The status and the body.
pub(super) type Answer = Result<(u16, String), reqwest::Error>;

impl HttpTable {
    pub(super) fn node(&self) -> Target {
        self.node.clone().unwrap_or(Target::Leader)
    }

    pub(super) async fn send(&self, url: &str, is_linearizable: bool) -> Answer {
        let RequestLine { method, path } = &self.request;
        let is_read = method == Method::GET && path.starts_with("/key/") && !path.contains('?');
        let query = if is_read && is_linearizable {
            "?consistency=linearizable"
        } else {
            ""
        };
        // Simple servers know the names of headers only as curl spells them.
        let client = Client::builder()
            .no_proxy()
            .http1_title_case_headers()
            .timeout(TIMEOUT);
        let client = client.redirect(reqwest::redirect::Policy::none()).build()?;
        let mut request = client.request(method.clone(), format!("{url}{path}{query}"));
        if let Some(body) = &self.body {
            request = request
                .header("content-type", "application/json")
                .body(body.clone());
        }
        let (mut response, mut body) = (request.send().await?, Vec::new());
        while body.len() < MAX_ANSWER_BYTES
            && let Some(chunk) = response.chunk().await?
        {
            body.extend(chunk);
        }
        Ok((
            response.status().as_u16(),
            String::from_utf8_lossy(&body).into_owned(),
        ))
    }

    pub(super) fn describe(&self) -> String {
        let body = self.body.as_ref().map(|body| format!(" {}", cut(body, 60)));
        format!(
            "{} {}{}",
            self.request.method,
            self.request.path,
            body.unwrap_or_default()
        )
    }

    pub(super) fn find_unmet(
        &self,
        answer: &Answer,
        node: &NodeId,
        leader: Option<&NodeId>,
    ) -> Option<Mismatch> {
        let (request, status) = (self.describe(), self.status);
        let expected = match answer {
            Ok((seen, body)) if *seen == status => {
                let field = self.find_wrong_field(body, node, leader)?;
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
        let seen = match answer {
            Ok((status, body)) => {
                let body = cut(body.trim(), 300);
                Narration::new(|lang| {
                    say!(
                        lang,
                        "{node} answered {status} {body}",
                        "{node} a répondu {status} {body}"
                    )
                })
            }
            Err(error) if error.is_timeout() => Narration::new(|lang| {
                say!(
                    lang,
                    "{node} did not finish its answer in {TIMEOUT:?}",
                    "{node} n'a pas terminé sa réponse en {TIMEOUT:?}"
                )
            }),
            Err(_) => Narration::new(|lang| {
                say!(
                    lang,
                    "{node} closed the connection without a whole answer",
                    "{node} a fermé la connexion sans réponse complète"
                )
            }),
        };
        Some(Mismatch {
            is_timeout: matches!(answer, Err(_) | Ok((503 | 504, _))),
            ..Mismatch::new(Concern::Answer, expected, seen)
        })
    }

    fn find_wrong_field(
        &self,
        body: &str,
        node: &NodeId,
        leader: Option<&NodeId>,
    ) -> Option<String> {
        // A number such as `12e4567` is too large for `Json`, and must not hide the other fields.
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(body).unwrap_or_default();
        self.json.iter().find_map(|(name, expected)| {
            let text = fields.get(name).or_else(|| fields.get(&snake_case(name)));
            let parsed = text.and_then(|text| serde_json::from_str::<Json>(text.get()).ok());
            let seen = parsed.as_ref();
            let is_id = matches!(expected.as_str(), Some("$node" | "$leader"));
            let as_text = seen
                .filter(|seen| is_id && seen.is_u64())
                .map(|id| Json::from(id.to_string()));
            let seen = as_text.as_ref().or(seen);
            let expected = match expected.as_str() {
                Some("$any") => return text.is_none().then(|| format!("\"{name}\": …")),
                Some("$node") => Json::from(node.as_str()),
                Some("$leader") => Json::from(leader.map_or("Unknown", NodeId::as_str)),
                _ => expected.clone(),
            };
            (!seen.is_some_and(|seen| is_same(seen, &expected)))
                .then(|| format!("\"{name}\": {expected}"))
        })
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
    let letters = name.chars().flat_map(|letter| {
        [
            letter.is_ascii_uppercase().then_some('_'),
            Some(letter.to_ascii_lowercase()),
        ]
    });
    letters.flatten().collect()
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
