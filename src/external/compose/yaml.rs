//! Turns the text of a Compose file into a tree of values, as Compose reads it.
//!
//! Such a tree has no place for the tags `!reset` and `!override`, so a second pass finds the keys that have them.

use std::fmt;

use anyhow::{Result, anyhow, bail};
use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Tagged;

use super::scalars;

const RESET: &str = "!reset";
pub(super) const OVERRIDE: &str = "!override";

/// The keys that lead from the top of a file to one value.
pub(super) type KeyPath = Vec<String>;

pub(super) struct Document {
    /// Without the keys that have `!reset`.
    pub(super) settings: Value,
    /// The keys with `!reset` or `!override`. The values of earlier files do not count for these.
    pub(super) replaced: Vec<KeyPath>,
}

pub(super) fn parse(text: &str) -> Result<Document> {
    if is_markdown_fence(text) {
        bail!("it begins with the ``` of a Markdown block; remove that line and the last one");
    }

    let quoted = scalars::quote_numbers(text);
    let mut settings = deserialize(&quoted)?;

    let may_have_tags = text.contains(RESET) || text.contains(OVERRIDE);
    let Tags { resets, overrides } = if may_have_tags {
        deserialize(&quoted)?
    } else {
        Tags::default()
    };
    for path in &resets {
        remove(&mut settings, path);
    }

    Ok(Document {
        settings,
        replaced: [resets, overrides].concat(),
    })
}

fn deserialize<T: DeserializeOwned>(text: &str) -> Result<T> {
    // Compose passes `yes` and `on` to a program as they are written.
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };

    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let why = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        anyhow!("invalid YAML: {why}")
    })
}

fn remove(settings: &mut Value, path: &[String]) {
    let (key, outer) = path.split_last().expect("only a key has a tag");
    let map = outer.iter().try_fold(settings, |map, key| map.get_mut(key));

    if let Some(Value::Object(map)) = map {
        map.remove(key);
    }
}

/// The tagged keys below one value.
#[derive(Default)]
struct Tags {
    resets: Vec<KeyPath>,
    overrides: Vec<KeyPath>,
}

impl Tags {
    /// Returns the tags of `value`, with its own one under the empty path.
    fn of(Tagged(mut inner, tag): Tagged<Tags>) -> Tags {
        match tag.as_deref() {
            Some(RESET) => inner.resets.push(KeyPath::new()),
            Some(OVERRIDE) => inner.overrides.push(KeyPath::new()),
            _ => {}
        }
        inner
    }
}

impl<'de> Deserialize<'de> for Tags {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Tags, D::Error> {
        deserializer.deserialize_any(Tags::default())
    }
}

impl<'de> Visitor<'de> for Tags {
    type Value = Tags;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Tags, A::Error> {
        while let Some((key, value)) = map.next_entry::<String, _>()? {
            let Tags { resets, overrides } = Tags::of(value);
            let below_key = |path: KeyPath| [vec![key.clone()], path].concat();

            self.resets.extend(resets.into_iter().map(below_key));
            self.overrides.extend(overrides.into_iter().map(below_key));
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Tags, A::Error> {
        while let Some(item) = list.next_element()? {
            let Tags { resets, overrides } = Tags::of(item);

            if !resets.is_empty() || !overrides.is_empty() {
                return Err(de::Error::custom(
                    "a tag inside a list cannot remove an earlier entry; put !override after the key of the list, and repeat the entries that stay",
                ));
            }
        }
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Tags, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Tags, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Tags, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Tags, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Tags, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Tags, E> {
        Ok(self)
    }
}

/// Finds what a copy from a web page leaves in a file, and what the errors of YAML do not name.
pub(super) fn pasting_mistake(text: &str) -> Option<String> {
    for (index, line) in text.lines().enumerate() {
        let number = index + 1;
        let code = line.split('#').next().unwrap_or(line);

        if is_markdown_fence(code) {
            return Some(format!("line {number} is a Markdown fence; remove it"));
        }
        if code.contains('\u{a0}') {
            return Some(format!(
                "line {number} has a no-break space; type a plain space"
            ));
        }
    }
    None
}

fn is_markdown_fence(text: &str) -> bool {
    text.trim_start().starts_with("```")
}
