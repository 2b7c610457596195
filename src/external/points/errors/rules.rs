//! Reads `rules.toml`, which explains each field, and applies single rows of it to lines.
//!
//! The file is a part of the program, and is parsed at its first use.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::{Captures, Regex};
use serde::Deserialize;

use super::report::Runner;
use super::{Cause, Line};

pub(super) static TABLE: LazyLock<Table> =
    LazyLock::new(|| toml::from_str(include_str!("rules.toml")).expect("rules.toml is valid"));

/// Rules look no further than this many lines below an error, which bounds their time.
pub(super) const REACH: usize = 40;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    pub(super) connection: Vec<String>,
    pub(super) filler: Vec<String>,
    pub(super) fragment: Vec<String>,
    pub(super) label: Pattern,
    pub(super) client: Pattern,
    pub(super) check: Vec<String>,
    pub(super) harmless: Vec<String>,
    pub(super) wrapper: Pattern,
    pub(super) declared_cause: Pattern,
    masks: Pattern,
    pub(super) chain: Pattern,
    pub(super) wrapping: Pattern,
    pub(super) trailer: Pattern,
    pub(super) trailing_blocks: Vec<(String, String)>,
    pub(super) margin: Pattern,
    pub(super) frame_above: Pattern,
    pub(super) frame_below: Pattern,
    pub(super) library: Pattern,
    pub(super) clutter: Pattern,
    pub(super) alarms: Vec<String>,
    pub(super) bare: Vec<String>,
    pub(super) rules: BTreeMap<String, Vec<Rule>>,
    pub(super) runner: Vec<Runner>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    line: Option<Pattern>,
    after: Option<Pattern>,
    before: Option<Pattern>,
    pub(super) cause: Option<Cause>,
    #[serde(default)]
    pub(super) uncaught: bool,
}

/// Matches a line if one of its alternatives does.
#[derive(Default, Deserialize)]
#[serde(try_from = "Vec<(String, String)>")]
pub(super) struct Pattern(Vec<Alternative>);

struct Alternative {
    /// A line without this substring cannot match, and skips the slower `regex`.
    substring: String,
    regex: Regex,
}

impl TryFrom<Vec<(String, String)>> for Pattern {
    type Error = regex_lite::Error;

    fn try_from(rows: Vec<(String, String)>) -> Result<Pattern, Self::Error> {
        let mut alternatives = Vec::new();
        for (substring, regex) in rows {
            let regex = Regex::new(&regex)?;
            alternatives.push(Alternative { substring, regex });
        }
        Ok(Pattern(alternatives))
    }
}

impl Pattern {
    fn candidates(&self, text: &str) -> impl Iterator<Item = &Regex> {
        self.0
            .iter()
            .filter(move |alternative| text.contains(&alternative.substring))
            .map(|alternative| &alternative.regex)
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.candidates(text).any(|regex| regex.is_match(text))
    }

    pub(super) fn captures<'a>(&self, text: &'a str) -> Option<Captures<'a>> {
        self.candidates(text).find_map(|regex| regex.captures(text))
    }

    /// Returns what follows the match, or all of `text` without one.
    pub(super) fn remove<'a>(&self, text: &'a str) -> &'a str {
        let found = self.candidates(text).find_map(|regex| regex.find(text));
        &text[found.map_or(0, |found| found.end())..]
    }
}

impl Rule {
    /// Whether the line at `at`, the one above it, and one of those below it match the patterns that this rule has.
    pub(super) fn matches(&self, lines: &[Line<'_>], at: usize) -> bool {
        let matches_line = |pattern: &Pattern| pattern.matches(lines[at].text);
        let matches_above = |pattern: &Pattern| at > 0 && pattern.matches(lines[at - 1].text);
        let matches_below = |pattern: &Pattern| {
            let mut below = lines[at + 1..].iter().take(REACH);
            below.any(|line| pattern.matches(line.text))
        };

        self.line.as_ref().is_none_or(matches_line)
            && self.after.as_ref().is_none_or(matches_above)
            && self.before.as_ref().is_none_or(matches_below)
    }
}

impl Table {
    /// Returns the file's name and the line of a stack frame, such as `shop.py:17`, unless the frame is in a library.
    pub(super) fn place<'a>(&self, frame: &Pattern, text: &'a str) -> Option<&'a str> {
        let path_and_line = frame.captures(text)?.get(1)?.as_str();
        if self.library.matches(text) {
            return None;
        }
        path_and_line.rsplit('/').next()
    }

    /// Replaces with `#` what differs from run to run, such as numbers, ids and temporary paths.
    pub(super) fn mask(&self, text: &str) -> String {
        let mut masked = text.trim().to_owned();
        for mask in &self.masks.0 {
            masked = mask.regex.replace_all(&masked, "#").into_owned();
        }
        masked
    }
}
