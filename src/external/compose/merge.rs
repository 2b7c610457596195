//! Lays one Compose file over the earlier ones, by the rules of the Compose specification.
//!
//! Maps merge key by key, lists are joined, and any other value replaces the earlier one. [`Rule::at`] has the
//! exceptions. It lists only settings that we read. A key with `!override` or `!reset` first loses its earlier value.
//!
//! Compose fills in the variables before it merges. We do that later and for each service apart, so that a missing
//! variable cannot prevent `down`. So this module fills them in only to see whether two entries mean the same thing.

use anyhow::{Result, bail};
use serde_json::{Map, Value, json};

use super::service::{items, port_identity};
use super::variables::Interpolator;
use super::yaml::{Document, KeyPath};
use super::{Env, paths};

#[derive(Clone, Copy)]
enum Rule {
    Usual,
    /// Only a map can extend the earlier one.
    Map,
    /// Even an empty value replaces the earlier one.
    Replace,
    /// A path stands for a map with that `context`.
    Build,
    /// A list of names stands for a map in which each name has this value.
    Names(fn() -> Value),
    /// A map, or a list of `NAME=VALUE`.
    Variables,
    /// A list in which an entry replaces an earlier one with the same identity.
    Unique(fn(&Value) -> Option<String>),
}

impl Rule {
    fn at(path: &[String]) -> Rule {
        let path = Vec::from_iter(path.iter().map(String::as_str));

        match path.as_slice() {
            ["services", _, setting @ ..] => Rule::of_service(setting),
            [] | ["services"] | ["networks" | "volumes"] | ["networks" | "volumes", _] => Rule::Map,
            _ => Rule::Usual,
        }
    }

    fn of_service(setting: &[&str]) -> Rule {
        match setting {
            [] | ["deploy" | "healthcheck"] | ["depends_on" | "networks", _] => Rule::Map,
            ["command" | "entrypoint"] | ["healthcheck", "test"] => Rule::Replace,
            ["build"] => Rule::Build,
            ["depends_on"] => {
                Rule::Names(|| json!({"condition": "service_started", "required": true}))
            }
            ["networks"] => Rule::Names(|| Value::Null),
            ["environment"] | ["build", "args"] => Rule::Variables,
            ["env_file"] => Rule::Unique(path_of_env_file),
            ["expose" | "links" | "profiles" | "tmpfs"] => Rule::Unique(name_of_line),
            ["ports"] => Rule::Unique(port_identity),
            ["volumes"] => Rule::Unique(target_of_mount),
            _ => Rule::Usual,
        }
    }
}

struct Merger<'a> {
    /// See [`Document::replaced`].
    replaced: Vec<KeyPath>,
    variables: &'a Env,
    /// One for the whole file, because it limits how much the variables may insert.
    interpolator: Interpolator,
}

/// `earlier` is null for the first file.
pub(super) fn apply(earlier: Value, file: Document, variables: &Env) -> Result<Value> {
    let mut merger = Merger {
        replaced: file.replaced,
        variables,
        interpolator: Interpolator::default(),
    };
    merger.merge(earlier, file.settings, &[])
}

impl Merger<'_> {
    fn merge(&mut self, earlier: Value, later: Value, path: &[String]) -> Result<Value> {
        match (Rule::at(path), earlier, later) {
            (Rule::Replace, _, later) | (_, Value::Null, later) => Ok(later),
            (_, earlier, Value::Null) => Ok(earlier),

            (Rule::Build, earlier, later) => {
                self.maps(long_build(earlier), long_build(later), path)
            }
            (Rule::Names(default), earlier, later) => {
                let earlier = self.map_of_names(earlier, default);
                let later = self.map_of_names(later, default);
                self.maps(earlier, later, path)
            }
            (Rule::Variables, earlier, later) => {
                let mut lines = lines_of_variables(earlier);
                lines.retain(|line| !self.is_variable_replaced(line, path));
                lines.extend(lines_of_variables(later));
                Ok(self.unique(lines, name_of_line))
            }
            (Rule::Unique(identity), earlier, later) => {
                let entries = [items(&earlier), items(&later)].concat();
                Ok(self.unique(entries, identity))
            }

            (_, Value::Object(earlier), Value::Object(later)) => self.maps(earlier, later, path),
            (Rule::Map, Value::Object(_), _) if path.is_empty() => {
                bail!("it needs a map of settings, such as `services:`")
            }
            (Rule::Map, Value::Object(_), _) => bail!(
                "`{}` needs a map of settings, as in the earlier file; check the indentation",
                path.join(".")
            ),
            (_, Value::Array(mut earlier), Value::Array(mut later)) => {
                later.retain(|entry| !earlier.contains(entry));
                earlier.extend(later);
                Ok(Value::Array(earlier))
            }
            (_, _, later) => Ok(later),
        }
    }

    fn maps(
        &mut self,
        mut earlier: Map<String, Value>,
        later: Map<String, Value>,
        path: &[String],
    ) -> Result<Value> {
        earlier.retain(|key, _| !self.is_replaced(path, key));

        for (key, value) in later {
            let inner = [path, std::slice::from_ref(&key)].concat();
            let present = earlier.entry(key).or_insert(Value::Null);
            *present = self.merge(present.take(), value, &inner)?;
        }
        Ok(Value::Object(earlier))
    }

    /// An entry takes the place of the first one with its identity. One without an identity stays, for its error.
    fn unique(&mut self, entries: Vec<Value>, identity: fn(&Value) -> Option<String>) -> Value {
        let mut identities = Vec::new();
        let mut kept = Vec::new();

        for entry in entries {
            let own = identity(&self.filled(&entry));
            let is_same = |other: &Option<String>| own.is_some() && *other == own;

            if let Some(place) = identities.iter().position(is_same) {
                kept[place] = entry;
            } else {
                identities.push(own);
                kept.push(entry);
            }
        }
        Value::Array(kept)
    }

    fn map_of_names(&mut self, value: Value, default: fn() -> Value) -> Map<String, Value> {
        if let Value::Object(map) = value {
            return map;
        }

        let names = self.filled(&value);
        let names = items(&names).iter().filter_map(Value::as_str);
        names.map(|name| (name.to_owned(), default())).collect()
    }

    fn is_replaced(&self, map: &[String], key: &str) -> bool {
        let mut places = self.replaced.iter().filter_map(|path| path.split_last());
        places.any(|(last, outer)| outer == map && last == key)
    }

    fn is_variable_replaced(&mut self, line: &Value, path: &[String]) -> bool {
        let name = name_of_line(&self.filled(line));
        name.is_some_and(|name| self.is_replaced(path, &name))
    }

    /// A text with a mistake stays as it is, and the reading of its service reports it.
    fn filled(&mut self, value: &Value) -> Value {
        match value {
            Value::String(text) => {
                let filled = self.interpolator.fill(text, &[self.variables]);
                filled.unwrap_or_else(|_| text.clone()).into()
            }
            Value::Array(items) => items.iter().map(|item| self.filled(item)).collect(),
            Value::Object(map) => {
                let entries = map.iter();
                entries.map(|(key, it)| (key, self.filled(it))).collect()
            }
            other => other.clone(),
        }
    }
}

fn long_build(build: Value) -> Map<String, Value> {
    match build {
        Value::Object(map) => map,
        context => Map::from_iter([("context".to_owned(), context)]),
    }
}

fn lines_of_variables(variables: Value) -> Vec<Value> {
    let map = match variables {
        Value::Object(map) => map,
        Value::Array(lines) => return lines,
        // The reading of the service refuses a list inside a list.
        mistake => return vec![json!([mistake])],
    };

    let line = |(name, value): (String, Value)| {
        // The key of a map has no variables, and a line has.
        let name = name.replace('$', "$$");
        match value {
            _ if name.contains('=') => json!({name: value}),
            Value::Null => name.into(),
            Value::String(text) => format!("{name}={text}").into(),
            Value::Bool(_) | Value::Number(_) => format!("{name}={value}").into(),
            Value::Array(_) | Value::Object(_) => json!({name: value}),
        }
    };
    map.into_iter().map(line).collect()
}

fn name_of_line(line: &Value) -> Option<String> {
    line.as_str()?.split('=').next().map(str::to_owned)
}

fn path_of_env_file(entry: &Value) -> Option<String> {
    let path = entry.get("path").unwrap_or(entry);
    path.as_str().map(str::to_owned)
}

fn target_of_mount(entry: &Value) -> Option<String> {
    let target = match entry {
        Value::String(line) => line.split(':').nth(1).unwrap_or(line),
        long => long["target"].as_str()?,
    };
    Some(paths::join("/", target).display().to_string())
}
