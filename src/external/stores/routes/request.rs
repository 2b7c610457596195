//! Fills a route with a key and a value. Each is escaped for its place, so it stays text there.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value as Json;

use crate::base::template::fill;
use crate::base::text::cut;
use crate::base::value::Value;
use crate::stores::bytes::{compact, from_stored, to_stored};

/// All but what RFC 3986 calls unreserved.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// What a store takes as a value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Values {
    #[default]
    Json,
    String,
    Base64,
}

#[derive(Debug)]
pub(super) struct Route {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Option<Body>,
    pub(super) line: usize,
}

#[derive(Debug)]
pub(super) enum Body {
    Json(Json),
    Text(String),
    Form(BTreeMap<String, String>),
}

#[derive(Clone)]
pub(super) struct Request {
    pub(super) method: Method,
    /// It includes the query, and is escaped already.
    pub(super) path: String,
    /// The type and the content.
    pub(super) body: Option<(&'static str, String)>,
}

/// Returns the text of a variable.
type Variables<'a> = &'a dyn Fn(&str) -> Result<String, String>;

impl Values {
    pub(super) fn text(self, value: &Value) -> String {
        match self {
            Values::Base64 => STANDARD.encode(to_stored(value)),
            _ => String::from_utf8_lossy(&to_stored(value)).into_owned(),
        }
    }

    pub(super) fn value(self, text: &str) -> Option<Value> {
        let value = match self {
            Values::Base64 => from_stored(&STANDARD.decode(text).ok()?),
            _ => from_stored(text.as_bytes()),
        };
        value.as_ref().map(compact)
    }
}

impl Route {
    pub(super) fn variables(&self) -> Result<BTreeSet<String>, String> {
        let names = RefCell::new(BTreeSet::new());
        let note = |name: &str| {
            names.borrow_mut().insert(name.to_owned());
            Ok("x".to_owned())
        };
        self.fill(&note, None)?;
        Ok(names.into_inner())
    }

    /// Whether a value travels as JSON of its own, and not inside a text.
    pub(super) fn sends_json(&self) -> bool {
        let marked = Value::stored("[[[null]]]");
        let request = self.fill(&|_| Ok("x".to_owned()), marked.as_ref());
        request.is_ok_and(|it| it.body.is_some_and(|(_, body)| body.contains("[[[null]]]")))
    }

    /// In a JSON body, `json` replaces a string that is only `{{value}}`.
    pub(super) fn fill(&self, text: Variables, json: Option<&Value>) -> Result<Request, String> {
        let escaped = |name: &str| Ok(escape(&text(name)?));
        let path = fill(&self.path, escaped)?;
        let mut segments = path.split('?').next().unwrap_or_default().split('/');
        if segments.any(|segment| matches!(segment, "." | "..")) {
            return Err("cannot send . or .. as a part of a path".to_owned());
        }
        let pair = |(name, value): (&String, &String)| {
            Ok(format!(
                "{}={}",
                escape(&fill(name, text)?),
                escape(&fill(value, text)?)
            ))
        };
        let body = match &self.body {
            None => None,
            Some(Body::Json(body)) => Some(("application/json", fill_json(body, text, json)?)),
            Some(Body::Text(body)) => Some(("text/plain; charset=utf-8", fill(body, text)?)),
            Some(Body::Form(fields)) => {
                let pairs: Result<Vec<_>, String> = fields.iter().map(pair).collect();
                Some(("application/x-www-form-urlencoded", pairs?.join("&")))
            }
        };
        Ok(Request {
            method: self.method.clone(),
            path,
            body,
        })
    }
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Joins text, so that a value keeps its digits and the order of its fields.
fn fill_json(template: &Json, text: Variables, json: Option<&Value>) -> Result<String, String> {
    let string = |template: &str| Ok::<_, String>(Json::from(fill(template, text)?).to_string());
    let parts: Result<Vec<String>, String> = match template {
        Json::String(template) => {
            return match json.filter(|_| template == "{{value}}") {
                Some(value) => Ok(value.as_str().to_owned()),
                None => string(template),
            };
        }
        Json::Array(items) => items.iter().map(|it| fill_json(it, text, json)).collect(),
        Json::Object(fields) => (fields.iter())
            .map(|(name, it)| Ok(format!("{}:{}", string(name)?, fill_json(it, text, json)?)))
            .collect(),
        other => return Ok(other.to_string()),
    };
    let (open, close) = if template.is_array() {
        ('[', ']')
    } else {
        ('{', '}')
    };
    Ok(format!("{open}{}{close}", parts?.join(",")))
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)?;
        match &self.body {
            Some((_, body)) => write!(f, " with {}", cut(body, 300)),
            None => Ok(()),
        }
    }
}
