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

const MAX_SHOWN_CHARACTERS: usize = 300;

/// What a store takes as a value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Values {
    #[default]
    Json,
    String,
    Base64,
}

/// The template of a request, with variables such as `{{key}}` in its path and its body.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Option<Body>,
    /// Its line in the file.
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
    pub(super) body: Option<Content>,
}

#[derive(Clone)]
pub(super) struct Content {
    pub(super) media_type: &'static str,
    pub(super) text: String,
}

/// Returns the text of a variable.
type Variables<'a> = &'a dyn Fn(&str) -> Result<String, String>;

impl Values {
    /// Returns the text that replaces `{{value}}`.
    pub(super) fn text(self, value: &Value) -> String {
        match self {
            Values::Base64 => STANDARD.encode(to_stored(value)),
            Values::Json | Values::String => {
                String::from_utf8_lossy(&to_stored(value)).into_owned()
            }
        }
    }

    /// Reverses [`text`](Self::text).
    pub(super) fn value(self, text: &str) -> Option<Value> {
        let value = match self {
            Values::Base64 => from_stored(&STANDARD.decode(text).ok()?),
            Values::Json | Values::String => from_stored(text.as_bytes()),
        };
        value.as_ref().map(compact)
    }
}

impl Route {
    /// Returns the names of its variables, by filling it once.
    pub(super) fn variables(&self) -> Result<BTreeSet<String>, String> {
        let names = RefCell::new(BTreeSet::new());
        let note = |name: &str| {
            names.borrow_mut().insert(name.to_owned());
            Ok("x".to_owned())
        };

        self.fill(&note, None)?;
        Ok(names.into_inner())
    }

    /// Whether a value is sent as JSON of its own, and not inside a text.
    pub(super) fn sends_json(&self) -> bool {
        // No route contains this JSON by itself, so it shows where the value has gone.
        const MARKER: &str = "[[[null]]]";

        let marker = Value::stored(MARKER);
        let Ok(request) = self.fill(&|_| Ok("x".to_owned()), marker.as_ref()) else {
            return false;
        };
        request.body.is_some_and(|body| body.text.contains(MARKER))
    }

    /// In a JSON body, `json` replaces a string that is only `{{value}}`.
    pub(super) fn fill(
        &self,
        variables: Variables,
        json: Option<&Value>,
    ) -> Result<Request, String> {
        let path = fill(&self.path, |name| Ok(escape(&variables(name)?)))?;

        // The HTTP client would resolve such a segment, and so request another path.
        let mut segments = path.split('?').next().unwrap_or_default().split('/');
        if segments.any(|segment| matches!(segment, "." | "..")) {
            return Err("cannot send . or .. as a part of a path".to_owned());
        }

        let body = self.body.as_ref().map(|body| body.fill(variables, json));
        Ok(Request {
            method: self.method.clone(),
            path,
            body: body.transpose()?,
        })
    }
}

impl Body {
    fn fill(&self, variables: Variables, json: Option<&Value>) -> Result<Content, String> {
        Ok(match self {
            Body::Json(template) => Content {
                media_type: "application/json",
                text: fill_json(template, variables, json)?,
            },
            Body::Text(template) => Content {
                media_type: "text/plain; charset=utf-8",
                text: fill(template, variables)?,
            },
            Body::Form(fields) => Content {
                media_type: "application/x-www-form-urlencoded",
                text: fill_form(fields, variables)?,
            },
        })
    }
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn fill_form(fields: &BTreeMap<String, String>, variables: Variables) -> Result<String, String> {
    let mut pairs = Vec::new();
    for (name, value) in fields {
        let name = escape(&fill(name, variables)?);
        let value = escape(&fill(value, variables)?);
        pairs.push(format!("{name}={value}"));
    }
    Ok(pairs.join("&"))
}

/// Joins text instead of building a `Json`, so that a value keeps its digits and the order of its fields.
fn fill_json(
    template: &Json,
    variables: Variables,
    json: Option<&Value>,
) -> Result<String, String> {
    match template {
        Json::String(template) => match json {
            Some(value) if template == "{{value}}" => Ok(value.as_str().to_owned()),
            _ => fill_json_string(template, variables),
        },
        Json::Array(items) => {
            let mut parts = Vec::new();
            for item in items {
                parts.push(fill_json(item, variables, json)?);
            }
            Ok(format!("[{}]", parts.join(",")))
        }
        Json::Object(fields) => {
            let mut parts = Vec::new();
            for (name, value) in fields {
                let name = fill_json_string(name, variables)?;
                let value = fill_json(value, variables, json)?;
                parts.push(format!("{name}:{value}"));
            }
            Ok(format!("{{{}}}", parts.join(",")))
        }
        other => Ok(other.to_string()),
    }
}

fn fill_json_string(template: &str, variables: Variables) -> Result<String, String> {
    Ok(Json::from(fill(template, variables)?).to_string())
}

impl Request {
    pub(super) fn get(path: String) -> Request {
        Request {
            method: Method::GET,
            path,
            body: None,
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)?;
        match &self.body {
            Some(body) => write!(f, " with {}", cut(&body.text, MAX_SHOWN_CHARACTERS)),
            None => Ok(()),
        }
    }
}
