//! Reads single settings of storage, and collects those that we do not honour.
//!
//! A value of the wrong type counts as missing, so that the reading can go on.

use serde_json::Value;

use crate::external::compose::scalars;

#[derive(Clone, Default)]
pub(in crate::external::compose) struct Findings {
    /// Each one says why we must not go on, and what the user can write instead.
    pub(super) objections: Vec<String>,
    /// Each one says what differs from Docker. The services still run.
    pub(super) warnings: Vec<String>,
    /// The settings that cannot change the user's data.
    pub(super) ignored: Vec<String>,
    /// A setting that we do not honour may be meant to protect the volume, so `down -v` keeps it.
    pub(super) keeps_volume: bool,
}

/// The keys that a map may have.
pub(super) struct Keys {
    /// A note puts this before a key.
    pub(super) prefix: &'static str,
    pub(super) read: &'static [&'static str],
    pub(super) harmless: &'static [&'static str],
}

impl Findings {
    pub(super) fn object(&mut self, why: impl Into<String>) {
        self.objections.push(why.into());
    }

    pub(super) fn warn(&mut self, why: impl Into<String>) {
        self.warnings.push(why.into());
    }

    /// Warns of a mistake that cannot damage data.
    pub(super) fn tolerate(&mut self, why: impl AsRef<str>) {
        self.warn(format!("Docker refuses this: {}", why.as_ref()));
    }

    pub(super) fn ignore(&mut self, setting: impl Into<String>) {
        self.ignored.push(setting.into());
    }

    /// Adds the findings of a part of the file, which `place` names.
    pub(super) fn add(&mut self, place: &str, part: Findings) {
        self.ignored.extend(part.ignored);
        for why in part.warnings {
            self.warn(format!("{place}: {why}"));
        }
        for why in part.objections {
            self.object(format!("{place}: {why}"));
        }
    }

    pub(super) fn check_keys(&mut self, map: &Value, keys: &Keys) {
        for key in own_keys(map) {
            if keys.harmless.contains(&key) {
                self.ignore(format!("{}{key}", keys.prefix));
            } else if !keys.read.contains(&key) {
                let known = [keys.read, keys.harmless].concat().join(", ");
                self.tolerate(format!(
                    "the setting `{key}` is unknown; remove it, or write one of {known}"
                ));
            }
        }
    }

    pub(super) fn boolean(&mut self, map: &Value, key: &str) -> Option<bool> {
        self.typed(map, key, "true or false", scalars::boolean)
    }

    pub(super) fn text<'a>(&mut self, map: &'a Value, key: &str) -> Option<&'a str> {
        let is_usable = |text: &&str| !text.contains('\0');
        self.typed(map, key, "a text", |value| value.as_str().filter(is_usable))
    }

    /// Returns `Null` in place of a missing map.
    pub(super) fn map<'a>(&mut self, outer: &'a Value, key: &str) -> &'a Value {
        let convert = |value: &'a Value| value.is_object().then_some(value);
        let found = self.typed(outer, key, "a map of settings", convert);
        found.unwrap_or(&Value::Null)
    }

    fn typed<'a, T>(
        &mut self,
        map: &'a Value,
        key: &str,
        expected: &str,
        convert: impl Fn(&'a Value) -> Option<T>,
    ) -> Option<T> {
        let value = map.get(key)?;

        let converted = convert(value);
        if converted.is_none() {
            let found = value.to_string();
            self.tolerate(format!("`{key}` is {found:.60}; write {expected}"));
        }
        converted
    }
}

/// Compose keeps the keys with `x-` for the user.
pub(super) fn own_keys(map: &Value) -> impl Iterator<Item = &str> {
    let entries = map.as_object().into_iter().flatten();
    let keys = entries.map(|(key, _)| key.as_str());
    keys.filter(|key| !key.starts_with("x-"))
}
