//! Recognizes the route and the key of a client's request, so that a trigger can select it. This reverses `request`.
//!
//! With the route `GET /b/{{key}}.json`, the request `GET /b/name.json` is a GET of the key `name`.

use std::iter::zip;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value as Json};

use super::description::Routes;
use super::request::{Body, Route};
use crate::base::template::fill;
use crate::stores::Recognizer;

impl Recognizer for Routes {
    fn recognize(&self, method: &str, target: &str, body: &[u8]) -> Option<(&'static str, String)> {
        let operations = [
            ("PUT", Some(&self.put)),
            ("DELETE", self.delete.as_ref()),
            ("GET", Some(&self.get)),
        ];

        for fixed_parameters in [FixedParameters::Required, FixedParameters::Optional] {
            let read = |route: Option<&Route>| {
                KeyReader::read(route?, fixed_parameters, method, target, body)
            };

            // The status comes first, because `GET /status` also fits `GET /{{key}}`.
            if read(self.status.as_ref()).is_some() {
                return None;
            }
            for (operation, route) in operations {
                if let Some(reader) = read(route) {
                    // `file` requires `{{key}}` in each of these routes, so a request that fits has a key.
                    return Some((operation, reader.key?));
                }
            }
        }
        None
    }
}

/// Whether a request must have those parameters of a query or a form that contain no variable.
#[derive(Clone, Copy, PartialEq)]
enum FixedParameters {
    /// The first pass needs them, because `op=get` may tell two routes apart.
    Required,
    /// The second pass does not, because a client may leave out one such as `consistency=strong`.
    Optional,
}

/// Each `fits_` method compares a part of a request with its template, and keeps the key if that part has it.
///
/// A comparison that fails may leave a wrong key behind. Then either another pair or field fits the same template and
/// overwrites the key, or the request does not fit and `read` drops the reader.
struct KeyReader {
    fixed_parameters: FixedParameters,
    key: Option<String>,
}

impl KeyReader {
    /// Returns `None` unless the request fits `route`.
    fn read(
        route: &Route,
        fixed_parameters: FixedParameters,
        method: &str,
        target: &str,
        body: &[u8],
    ) -> Option<KeyReader> {
        let mut reader = KeyReader {
            fixed_parameters,
            key: None,
        };
        let (path_template, query_template) = split_query(&route.path);
        let (path, query) = split_query(target);

        let fits = route.method == method
            && reader.fits_path(path_template, path)
            && reader.fits_form(pairs(query_template), query)
            && reader.fits_body(route.body.as_ref(), body);
        fits.then_some(reader)
    }

    /// The last segment of the template takes the rest of the path, so a key there may contain slashes.
    fn fits_path(&mut self, template: &str, path: &str) -> bool {
        let mut segments = path.splitn(template.split('/').count(), '/');

        template.split('/').all(|expected| match segments.next() {
            Some(segment) => self.fits_text(&decode(expected), &decode(segment)),
            None => false,
        })
    }

    fn fits_body(&mut self, template: Option<&Body>, body: &[u8]) -> bool {
        let body = String::from_utf8_lossy(body);

        match template {
            None => true,
            Some(Body::Text(template)) => self.fits_text(template, &body),
            Some(Body::Form(fields)) => self.fits_form(fields.clone(), &body),
            Some(Body::Json(template)) => {
                serde_json::from_str(&body).is_ok_and(|json| self.fits_json(template, &json))
            }
        }
    }

    /// The form may have its pairs in any order, and further ones.
    fn fits_form(
        &mut self,
        template: impl IntoIterator<Item = (String, String)>,
        form: &str,
    ) -> bool {
        for (name_template, value_template) in template {
            let is_fixed = !name_template.contains("{{") && !value_template.contains("{{");
            if is_fixed && self.fixed_parameters == FixedParameters::Optional {
                continue;
            }

            let is_present = pairs(form).any(|(name, value)| {
                self.fits_text(&name_template, &name) && self.fits_text(&value_template, &value)
            });
            if !is_present {
                return false;
            }
        }
        true
    }

    fn fits_json(&mut self, template: &Json, json: &Json) -> bool {
        match (template, json) {
            (Json::String(template), Json::String(text)) => self.fits_text(template, text),
            (Json::String(template), _) => template == "{{value}}",
            (Json::Array(templates), Json::Array(items)) => {
                templates.len() == items.len()
                    && zip(templates, items).all(|(template, item)| self.fits_json(template, item))
            }
            (Json::Object(template), Json::Object(fields)) => self.fits_object(template, fields),
            _ => template == json,
        }
    }

    fn fits_object(&mut self, template: &Map<String, Json>, fields: &Map<String, Json>) -> bool {
        for (name_template, value_template) in template {
            let is_present = fields.iter().any(|(name, value)| {
                // The name `{{key}}` would fit each field, also one that the template lists by its fixed name.
                let is_free = name == name_template || !template.contains_key(name);
                is_free
                    && self.fits_text(name_template, name)
                    && self.fits_json(value_template, value)
            });
            if !is_present {
                return false;
            }
        }
        true
    }

    /// A variable ends where the fixed text behind it first occurs. The last variable takes all that it can.
    ///
    /// With the template `set {{key}}:{{value}}`, the text `set a:b:c` has the key `a` and the value `b:c`.
    fn fits_text(&mut self, template: &str, text: &str) -> bool {
        // Only `fill` knows the syntax of variables, so it marks them with NUL. Fixed texts and variables then
        // alternate, with a fixed text at both ends: "set ", "key", ":", "value" and "".
        let marked = fill(template, |name| Ok(format!("\0{name}\0"))).unwrap_or_default();
        let mut parts = marked.split('\0').peekable();

        let prefix = parts.next().unwrap_or_default();
        let Some(mut rest) = text.strip_prefix(prefix) else {
            return false;
        };

        // Each round consumes one variable and the fixed text behind it.
        while let (Some(variable), Some(fixed)) = (parts.next(), parts.next()) {
            let is_last_variable = parts.peek().is_none();
            let split = if is_last_variable {
                rest.strip_suffix(fixed).map(|content| (content, ""))
            } else {
                rest.split_once(fixed)
            };
            let Some((content, after)) = split else {
                return false;
            };

            if variable == "key" {
                self.key = Some(content.to_owned());
            }
            rest = after;
        }
        rest.is_empty()
    }
}

fn split_query(target: &str) -> (&str, &str) {
    target.split_once('?').unwrap_or((target, ""))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Returns the names and the values of a query or a form.
fn pairs(form: &str) -> impl Iterator<Item = (String, String)> {
    form.split_terminator('&').map(|pair| {
        let pair = pair.replace('+', " ");
        let (name, value) = pair.split_once('=').unwrap_or((&pair, ""));
        (decode(name), decode(value))
    })
}
