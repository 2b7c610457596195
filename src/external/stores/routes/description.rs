//! Reads a file of routes, and refuses what could never work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;

use reqwest::Method;
use reqwest::header::{HeaderMap, HeaderName};
use serde::Deserialize;
use serde_json::Value as Json;
use toml::Spanned;

use super::pattern::Pattern;
use super::request::{Body, Route, Values};
use crate::base::sync::Mutex;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::ClientCapabilities;

/// The routes of the course chapter, with comments for a user who edits them.
pub(crate) const CHAPTER: &str = include_str!("chapter.toml");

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

/// A part of the file, with its line.
#[derive(Debug)]
pub(super) struct Lined<T> {
    pub(super) it: T,
    pub(super) line: usize,
}

/// How to talk to a store over HTTP.
#[derive(Debug)]
pub(crate) struct Routes {
    pub(super) file: String,
    pub(super) values: Values,
    pub(super) headers: HeaderMap,
    pub(super) put: Route,
    pub(super) get: Route,
    pub(super) delete: Option<Route>,
    pub(super) status: Option<Route>,
    pub(super) setup: Option<Route>,
    pub(super) value: Option<Lined<String>>,
    /// The text before and after a value that was read.
    pub(super) around: Option<(String, String)>,
    pub(super) is_leader_only: bool,
    pub(super) role: Option<Lined<String>>,
    pub(super) term: Option<Lined<String>>,
    pub(super) leader: Option<Lined<String>>,
    pub(super) leads: Option<Vec<String>>,
    elections: Option<bool>,
    pub(super) done: Option<Lined<Vec<Pattern>>>,
    pub(super) not_done: Option<Lined<Vec<Pattern>>>,
    pub(super) absent: Option<Lined<Vec<Pattern>>>,
    /// The chapter's contract demands more of the answers than a description can say, and lists keys.
    pub(super) is_chapter: bool,
    /// One trial serves all clusters of a command.
    pub(super) is_tried: AtomicBool,
    /// The words of each answer for an absent key in the trial.
    pub(super) absences: Mutex<BTreeSet<BTreeSet<String>>>,
}

struct Source<'a>(&'a str);

impl Routes {
    /// Returns the description that holds without a file.
    pub(crate) fn chapter() -> Routes {
        Routes {
            is_chapter: true,
            not_done: None,
            is_tried: true.into(),
            ..Routes::parse("", CHAPTER).expect("the built-in routes are valid")
        }
    }

    /// `file` names the text in messages.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Routes, String> {
        let read: File =
            toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        let source = Source(text);
        let optional = |name, table: &Option<Table>| {
            table.as_ref().map(|it| source.route(name, it)).transpose()
        };
        let status = read.status.as_ref();
        let routes = Routes {
            file: file.to_owned(),
            values: read.values,
            headers: headers(&read.headers)?,
            put: source.route("put", &read.put)?,
            get: source.route("get", &read.get)?,
            delete: optional("delete", &read.delete)?,
            status: optional("status", &read.status)?,
            setup: optional("setup", &read.setup)?,
            value: source.pointer(read.get.value.as_ref())?,
            around: read
                .get
                .around
                .as_ref()
                .map(|it| source.around(it))
                .transpose()?,
            is_leader_only: read.get.leader_only == Some(true),
            role: source.pointer(status.and_then(|it| it.role.as_ref()))?,
            term: source.pointer(status.and_then(|it| it.term.as_ref()))?,
            leader: source.pointer(status.and_then(|it| it.leader.as_ref()))?,
            leads: status.and_then(|it| it.leads.clone()),
            elections: status.and_then(|it| it.elections),
            done: source.patterns(read.answers.done.as_ref())?,
            not_done: source.patterns(read.answers.not_done.as_ref())?,
            absent: source.patterns(read.answers.absent.as_ref())?,
            is_chapter: false,
            is_tried: false.into(),
            absences: Mutex::default(),
        };
        Ok(routes)
    }

    pub(crate) fn is_chapter(&self) -> bool {
        self.is_chapter
    }

    /// Returns a text such as `GET /status`.
    pub(crate) fn status_request(&self) -> Option<String> {
        let Route { method, path, .. } = self.status.as_ref()?;
        let path = path.split('?').next().unwrap_or_default();
        Some(format!("{method} {path}"))
    }

    pub(super) fn shows_leaders(&self) -> bool {
        self.role.is_some() || self.leader.is_some()
    }

    /// Whether the store can be held to replacing its leader. A role alone does not tell that.
    pub(crate) fn has_elections(&self) -> bool {
        self.elections.unwrap_or(self.term.is_some())
    }

    /// With `is_linearizable`, the store promises that of its reads.
    pub(crate) fn capabilities(&self, is_linearizable: bool) -> ClientCapabilities {
        let mut reads = vec![match self.is_leader_only {
            true => Consistency::Leader,
            false => Consistency::Local,
        }];
        reads.extend(is_linearizable.then_some(Consistency::Linearizable));
        let not_done = self.not_done.as_ref().filter(|list| !list.it.is_empty());
        ClientCapabilities {
            reads,
            leaders: self.shows_leaders(),
            terms: self.shows_leaders() && self.term.is_some(),
            scan: self.is_chapter,
            no_delete: self.delete.is_none(),
            fixed_leader: self.elections == Some(false),
            not_done: not_done.map(|list| self.place(list.line)),
            ..ClientCapabilities::default()
        }
    }

    pub(super) fn place(&self, line: usize) -> String {
        format!("{}, line {line}", self.file)
    }
}

fn headers(table: &BTreeMap<String, String>) -> Result<HeaderMap, String> {
    let header = |(name, value): (&String, &String)| {
        let parsed = HeaderName::try_from(name).ok().zip(value.parse().ok());
        let is_ours = |name: &HeaderName| {
            ["connection", "content-length", "transfer-encoding"].contains(&name.as_str())
        };
        parsed
            .filter(|(name, _)| !is_ours(name))
            .ok_or_else(|| format!("[headers] cannot have {name:?} with that value"))
    };
    table.iter().map(header).collect()
}

impl Source<'_> {
    fn line<T>(&self, part: &Spanned<T>) -> usize {
        1 + self.0[..part.span().start].matches('\n').count()
    }

    fn route(&self, name: &str, table: &Table) -> Result<Route, String> {
        let line = self.line(&table.request);
        let refuse = |why: &str| format!("line {line}: [{name}] {why}");
        let of_get = table.value.is_some() || table.around.is_some() || table.leader_only.is_some();
        let pointers = [&table.role, &table.term, &table.leader];
        let of_status = pointers.iter().any(|it| it.is_some())
            || table.leads.is_some()
            || table.elections.is_some();
        if of_get && name != "get" {
            return Err(refuse(
                "has `value`, `around` or `leader-only`, which belong to [get]",
            ));
        }
        if of_status && name != "status" {
            return Err(refuse("has a key about roles, which belongs to [status]"));
        }
        let (method, path) = method_and_path(table.request.get_ref()).ok_or_else(|| {
            refuse(
                "needs a method and a path without a host, such as request = \"GET /get/{{key}}\"",
            )
        })?;
        let mut bodies = (table.json.clone().map(Body::Json).into_iter())
            .chain(table.text.clone().map(Body::Text))
            .chain(table.form.clone().map(Body::Form));
        let route = Route {
            method,
            path,
            body: bodies.next(),
            line,
        };
        if bodies.next().is_some() {
            return Err(refuse("takes only one of `json`, `text` and `form`"));
        }
        let wanted: &[&str] = match name {
            "put" => &["key", "value"],
            "get" | "delete" => &["key"],
            _ => &[],
        };
        let used = route.variables().map_err(|why| refuse(&why))?;
        if let Some(missing) = wanted.iter().find(|it| !used.contains(**it)) {
            return Err(refuse(&format!(
                "must send {{{{{missing}}}}}, in its request or its body"
            )));
        }
        // The variables of a setup are the names of the nodes.
        match used
            .iter()
            .find(|it| name != "setup" && !wanted.contains(&it.as_str()))
        {
            Some(other) => Err(refuse(&format!("has no variable {{{{{other}}}}}"))),
            None => Ok(route),
        }
    }

    fn pointer(&self, text: Option<&Spanned<String>>) -> Result<Option<Lined<String>>, String> {
        let Some(text) = text else { return Ok(None) };
        let (it, line) = (text.get_ref().clone(), self.line(text));
        if !it.is_empty() && !it.starts_with('/') {
            let pointer = format!("/{}", it.replace('.', "/"));
            return Err(format!(
                "line {line}: a place in JSON begins with /; write {pointer:?}"
            ));
        }
        Ok(Some(Lined { it, line }))
    }

    fn around(&self, text: &Spanned<String>) -> Result<(String, String), String> {
        let parts = text.get_ref().split_once("{{value}}");
        let (before, after) = parts
            .ok_or_else(|| format!("line {}: `around` needs {{{{value}}}}", self.line(text)))?;
        Ok((before.to_owned(), after.to_owned()))
    }

    fn patterns(
        &self,
        list: Option<&Spanned<Vec<Json>>>,
    ) -> Result<Option<Lined<Vec<Pattern>>>, String> {
        let Some(list) = list else { return Ok(None) };
        let line = self.line(list);
        let it: Result<_, _> = list.get_ref().iter().map(Pattern::parse).collect();
        let it = it.map_err(|why| format!("line {line}: {why}"))?;
        Ok(Some(Lined { it, line }))
    }
}

fn method_and_path(request: &str) -> Option<(Method, String)> {
    let (method, path) = request.trim().split_once(' ')?;
    let (method, path) = (method.to_ascii_uppercase().parse().ok()?, path.trim());
    let is_path = path.starts_with('/') && !path.contains(|c: char| c == '#' || c.is_control());
    is_path.then(|| (method, path.to_owned()))
}

#[cfg(test)]
mod tests {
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
        for (name, path) in [
            ("put", "/{{key}}/{{value}}"),
            ("get", "/{{key}}"),
            ("delete", "/{{key}}"),
            ("status", "/"),
            ("setup", "/"),
        ] {
            let is_accepted = |key: &&String| {
                ["'/'", "true", "['a']", "{}"].iter().any(|value| {
                    let text = format!("request = 'GET {path}'\n{key} = {value}");
                    let table = toml::from_str::<Table>(&text);
                    table.is_ok_and(|table| Source(&text).route(name, &table).is_ok())
                })
            };
            let mut accepted = BTreeSet::from_iter(keys.iter().filter(is_accepted).cloned());
            accepted.insert("request".to_owned());
            assert_eq!(accepted, keys_of(&tables[name]), "{name}");
        }
    }
}
