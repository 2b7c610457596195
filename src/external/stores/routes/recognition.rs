//! Recognizes the route and the key of a client's request, so that a trigger can select it. This reverses `request`.

use percent_encoding::percent_decode_str;
use serde_json::Value as Json;

use super::description::Routes;
use super::request::{Body, Route};
use crate::base::template::fill;
use crate::stores::Recognizer;

impl Recognizer for Routes {
    fn recognize(&self, method: &str, target: &str, body: &[u8]) -> Option<(&'static str, String)> {
        // The status comes first, because `GET /status` also fits `GET /{{key}}`.
        let routes = [
            ("", self.status.as_ref()),
            ("PUT", Some(&self.put)),
            ("DELETE", self.delete.as_ref()),
            ("GET", Some(&self.get)),
        ];
        // A client may leave out a fixed parameter such as `consistency`, but `op=get` may tell two routes apart.
        let mut passes = [true, false]
            .into_iter()
            .flat_map(|it| routes.map(|route| (it, route)));
        let (operation, key) = passes.find_map(|(is_exact, (operation, route))| {
            let route = route.filter(|route| route.method == method)?;
            let mut reader = KeyReader {
                is_exact,
                key: None,
            };
            reader
                .request(route, target, body)
                .then_some((operation, reader.key))
        })?;
        Some((operation, key?))
    }
}

/// Each method returns whether a part of a request fits its template, and keeps the key if that part has it.
struct KeyReader {
    /// Whether the fixed parameters must fit too.
    is_exact: bool,
    key: Option<String>,
}

impl KeyReader {
    fn request(&mut self, route: &Route, target: &str, body: &[u8]) -> bool {
        let [(template, parameters), (path, query)] =
            [&route.path, target].map(|it| it.split_once('?').unwrap_or((it, "")));
        let mut segments = path.splitn(template.split('/').count(), '/').map(decode);
        let body = String::from_utf8_lossy(body);
        (template.split('/')).all(|it| {
            segments
                .next()
                .is_some_and(|seen| self.text(&decode(it), &seen))
        }) && self.form(pairs(parameters), query)
            && match &route.body {
                None => true,
                Some(Body::Text(template)) => self.text(template, &body),
                Some(Body::Form(fields)) => self.form(fields.clone(), &body),
                Some(Body::Json(template)) => {
                    serde_json::from_str(&body).is_ok_and(|json| self.json(template, &json))
                }
            }
    }

    fn form(&mut self, template: impl IntoIterator<Item = (String, String)>, form: &str) -> bool {
        template.into_iter().all(|(name, value)| {
            !(self.is_exact || name.contains("{{") || value.contains("{{"))
                || pairs(form).any(|seen| self.text(&name, &seen.0) && self.text(&value, &seen.1))
        })
    }

    fn json(&mut self, template: &Json, json: &Json) -> bool {
        match (template, json) {
            (Json::String(template), Json::String(text)) => self.text(template, text),
            (Json::String(template), _) => template == "{{value}}",
            (Json::Array(template), Json::Array(items)) => {
                template.len() == items.len()
                    && template.iter().zip(items).all(|(a, b)| self.json(a, b))
            }
            (Json::Object(template), Json::Object(fields)) => {
                template.iter().all(|(name, value)| {
                    // A name such as `{{key}}` fits each field, but a fixed name of the template is no key.
                    let mut fields = fields
                        .iter()
                        .filter(|it| it.0 == name || !template.contains_key(it.0));
                    fields.any(|seen| self.text(name, seen.0) && self.json(value, seen.1))
                })
            }
            _ => template == json,
        }
    }

    fn text(&mut self, template: &str, text: &str) -> bool {
        let marked = fill(template, |name| Ok(format!("\0{name}\0"))).unwrap_or_default();
        let mut parts = marked.split('\0').peekable();
        let mut rest = text.strip_prefix(parts.next().unwrap_or_default());
        while let (Some(text), Some(name), Some(fixed)) = (rest, parts.next(), parts.next()) {
            let found = match parts.peek() {
                Some(_) => text.split_once(fixed),
                None => text.strip_suffix(fixed).map(|value| (value, "")),
            };
            if let Some((key, _)) = found.filter(|_| name == "key") {
                self.key = Some(key.to_owned());
            }
            rest = found.map(|(_, rest)| rest);
        }
        rest == Some("")
    }
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn pairs(form: &str) -> impl Iterator<Item = (String, String)> {
    form.split_terminator('&').map(|pair| {
        let pair = pair.replace('+', " ");
        let (name, value) = pair.split_once('=').unwrap_or((&pair, ""));
        (decode(name), decode(value))
    })
}
