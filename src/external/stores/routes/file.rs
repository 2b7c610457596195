//! Reads a file of routes, and refuses what could never work. `chapter.toml` is an example of such a file.
//!
//! Serde reads the TOML into the structs below. [`Source`] then checks each part, and gives it its line for later
//! errors.

use std::collections::BTreeMap;

use reqwest::Method;
use reqwest::header::{HeaderMap, HeaderName};
use serde::Deserialize;
use serde_json::Value as Json;
use toml::Spanned;

use super::description::{AnswerList, Around, Pointer, Routes};
use super::pattern::Pattern;
use super::request::{Body, Route, Values};
use crate::base::pasted::describe_toml_error;
use crate::base::sync::Mutex;

/// The HTTP client sets these itself.
const RESERVED_HEADERS: [&str; 3] = ["connection", "content-length", "transfer-encoding"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    values: Values,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    put: Table,
    get: Table,
    delete: Option<Table>,
    status: Option<Table>,
    setup: Option<Table>,
    #[serde(default)]
    answers: AnswersTable,
}

/// The keys of all routes. [`Source::route`] refuses those that belong to another one.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    request: Spanned<String>,
    json: Option<Json>,
    text: Option<String>,
    form: Option<BTreeMap<String, String>>,
    value: Option<Spanned<String>>,
    around: Option<Spanned<String>>,
    leader_only: Option<bool>,
    role: Option<Spanned<String>>,
    term: Option<Spanned<String>>,
    leader: Option<Spanned<String>>,
    leads: Option<Vec<String>>,
    elections: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct AnswersTable {
    done: Option<Spanned<Vec<Json>>>,
    not_done: Option<Spanned<Vec<Json>>>,
    absent: Option<Spanned<Vec<Json>>>,
}

#[derive(Clone, Copy, PartialEq)]
enum RouteKind {
    Put,
    Get,
    Delete,
    Status,
    Setup,
}

impl RouteKind {
    fn name(self) -> &'static str {
        match self {
            RouteKind::Put => "put",
            RouteKind::Get => "get",
            RouteKind::Delete => "delete",
            RouteKind::Status => "status",
            RouteKind::Setup => "setup",
        }
    }

    fn required_variables(self) -> &'static [&'static str] {
        match self {
            RouteKind::Put => &["key", "value"],
            RouteKind::Get | RouteKind::Delete => &["key"],
            RouteKind::Status | RouteKind::Setup => &[],
        }
    }
}

impl Routes {
    /// `name` stands for the file in later messages.
    pub(crate) fn parse(name: &str, text: &str) -> Result<Routes, String> {
        let file: File = toml::from_str(text).map_err(|error| describe_toml_error(text, &error))?;
        let source = Source(text);
        let status = file.status.as_ref();

        Ok(Routes {
            file: name.to_owned(),
            values: file.values,
            headers: headers(&file.headers)?,

            put: source.route(RouteKind::Put, &file.put)?,
            get: source.route(RouteKind::Get, &file.get)?,
            delete: source.optional_route(RouteKind::Delete, file.delete.as_ref())?,
            status: source.optional_route(RouteKind::Status, status)?,
            setup: source.optional_route(RouteKind::Setup, file.setup.as_ref())?,

            value: source.pointer(file.get.value.as_ref())?,
            around: source.around(file.get.around.as_ref())?,
            is_leader_only: file.get.leader_only == Some(true),

            role: source.pointer(status.and_then(|table| table.role.as_ref()))?,
            term: source.pointer(status.and_then(|table| table.term.as_ref()))?,
            leader: source.pointer(status.and_then(|table| table.leader.as_ref()))?,
            leads: status.and_then(|table| table.leads.clone()),
            elections: status.and_then(|table| table.elections).into(),

            done: source.answer_list(file.answers.done.as_ref())?,
            not_done: source.answer_list(file.answers.not_done.as_ref())?,
            absent: source.answer_list(file.answers.absent.as_ref())?,

            is_chapter: false,
            is_tried: false.into(),
            absences: Mutex::default(),
        })
    }
}

fn headers(table: &BTreeMap<String, String>) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();

    for (name, value) in table {
        match (HeaderName::try_from(name), value.parse()) {
            (Ok(header), Ok(value)) if !RESERVED_HEADERS.contains(&header.as_str()) => {
                headers.append(header, value);
            }
            _ => return Err(format!("[headers] cannot have {name:?} with that value")),
        }
    }
    Ok(headers)
}

/// The text of the file.
struct Source<'a>(&'a str);

impl Source<'_> {
    fn line<T>(&self, part: &Spanned<T>) -> usize {
        1 + self.0[..part.span().start].matches('\n').count()
    }

    fn route(&self, kind: RouteKind, table: &Table) -> Result<Route, String> {
        let line = self.line(&table.request);
        let route = table.route(kind, line);
        route.map_err(|why| format!("line {line}: [{}] {why}", kind.name()))
    }

    fn optional_route(
        &self,
        kind: RouteKind,
        table: Option<&Table>,
    ) -> Result<Option<Route>, String> {
        table.map(|table| self.route(kind, table)).transpose()
    }

    fn pointer(&self, text: Option<&Spanned<String>>) -> Result<Option<Pointer>, String> {
        let Some(text) = text else { return Ok(None) };
        let path = text.get_ref().clone();
        let line = self.line(text);

        if !path.is_empty() && !path.starts_with('/') {
            let meant = format!("/{}", path.replace('.', "/"));
            return Err(format!(
                "line {line}: a place in JSON begins with /; write {meant:?}"
            ));
        }
        Ok(Some(Pointer { path, line }))
    }

    fn around(&self, text: Option<&Spanned<String>>) -> Result<Option<Around>, String> {
        let Some(text) = text else { return Ok(None) };
        let Some((before, after)) = text.get_ref().split_once("{{value}}") else {
            let line = self.line(text);
            return Err(format!("line {line}: `around` needs {{{{value}}}}"));
        };

        Ok(Some(Around {
            before: before.to_owned(),
            after: after.to_owned(),
        }))
    }

    fn answer_list(&self, list: Option<&Spanned<Vec<Json>>>) -> Result<Option<AnswerList>, String> {
        let Some(list) = list else { return Ok(None) };
        let line = self.line(list);

        let patterns: Result<_, _> = list.get_ref().iter().map(Pattern::parse).collect();
        let patterns = patterns.map_err(|why| format!("line {line}: {why}"))?;
        Ok(Some(AnswerList { patterns, line }))
    }
}

/// Each error continues a sentence that begins with the name of the table, such as `[put]`.
impl Table {
    fn route(&self, kind: RouteKind, line: usize) -> Result<Route, String> {
        self.check_keys(kind)?;

        let (method, path) = method_and_path(self.request.get_ref()).ok_or(
            "needs a method and a path without a host, such as request = \"GET /get/{{key}}\"",
        )?;
        let route = Route {
            method,
            path,
            body: self.body()?,
            line,
        };

        check_variables(kind, &route)?;
        Ok(route)
    }

    fn check_keys(&self, kind: RouteKind) -> Result<(), &'static str> {
        let has_keys_of_get =
            self.value.is_some() || self.around.is_some() || self.leader_only.is_some();
        if has_keys_of_get && kind != RouteKind::Get {
            return Err("has `value`, `around` or `leader-only`, which belong to [get]");
        }

        let has_pointers = self.role.is_some() || self.term.is_some() || self.leader.is_some();
        let has_keys_of_status = has_pointers || self.leads.is_some() || self.elections.is_some();
        if has_keys_of_status && kind != RouteKind::Status {
            return Err("has a key about roles, which belongs to [status]");
        }
        Ok(())
    }

    fn body(&self) -> Result<Option<Body>, &'static str> {
        match (&self.json, &self.text, &self.form) {
            (None, None, None) => Ok(None),
            (Some(json), None, None) => Ok(Some(Body::Json(json.clone()))),
            (None, Some(text), None) => Ok(Some(Body::Text(text.clone()))),
            (None, None, Some(form)) => Ok(Some(Body::Form(form.clone()))),
            _ => Err("takes only one of `json`, `text` and `form`"),
        }
    }
}

fn check_variables(kind: RouteKind, route: &Route) -> Result<(), String> {
    let required = kind.required_variables();
    let used = route.variables()?;

    if let Some(missing) = required.iter().find(|name| !used.contains(**name)) {
        return Err(format!(
            "must send {{{{{missing}}}}}, in its request or its body"
        ));
    }

    // The variables of a setup are the names of the nodes, which are not known yet.
    if kind != RouteKind::Setup
        && let Some(unknown) = used.iter().find(|name| !required.contains(&name.as_str()))
    {
        return Err(format!("has no variable {{{{{unknown}}}}}"));
    }
    Ok(())
}

/// Reads a text such as `GET /key/{{key}}`.
fn method_and_path(request: &str) -> Option<(Method, String)> {
    let (method, path) = request.trim().split_once(' ')?;
    let method = method.to_ascii_uppercase().parse().ok()?;
    let path = path.trim();

    if !path.starts_with('/') || path.contains('#') || path.contains(char::is_control) {
        return None;
    }
    Some((method, path.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn schema() -> Json {
        serde_json::from_str(include_str!("../../../manual/schemas/routes.json")).expect("JSON")
    }

    fn keys_of(table: &Json) -> BTreeSet<String> {
        let properties = table["properties"].as_object().expect("properties");
        properties.keys().cloned().collect()
    }

    /// Returns the words that the parser names as expected in place of a wrong one.
    fn expected(text: &str) -> BTreeSet<String> {
        let error = Routes::parse("", text).expect_err("a wrong word");
        let (_, words) = error.split_once("expected").expect(&error);
        let words = words.split('`').skip(1).step_by(2);
        words.map(str::to_owned).collect()
    }

    #[test]
    fn schema_has_the_same_keys_as_the_parser() {
        let schema = schema();
        let tables = &schema["properties"];
        assert_eq!(expected("zzz = 1"), keys_of(&schema));
        assert_eq!(expected("[answers]\nzzz = 1"), keys_of(&tables["answers"]));
        let values = serde_json::from_value(tables["values"]["enum"].clone());
        assert_eq!(Some(expected("values = 'zzz'")), values.ok());

        // All routes share one table, so each key is tried in each route.
        let keys = expected("[put]\nzzz = 1");
        for (kind, path) in [
            (RouteKind::Put, "/{{key}}/{{value}}"),
            (RouteKind::Get, "/{{key}}"),
            (RouteKind::Delete, "/{{key}}"),
            (RouteKind::Status, "/"),
            (RouteKind::Setup, "/"),
        ] {
            let is_accepted = |key: &&String| {
                ["'/'", "true", "['a']", "{}"].iter().any(|value| {
                    let text = format!("request = 'GET {path}'\n{key} = {value}");
                    let table = toml::from_str::<Table>(&text);
                    table.is_ok_and(|table| Source(&text).route(kind, &table).is_ok())
                })
            };
            let mut accepted = BTreeSet::from_iter(keys.iter().filter(is_accepted).cloned());
            accepted.insert("request".to_owned());

            let name = kind.name();
            assert_eq!(accepted, keys_of(&tables[name]), "{name}");
        }
    }
}
