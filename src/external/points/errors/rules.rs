//! Reads `rules.toml`, which explains each field, and applies single rows of it to lines.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

use regex_lite::{Captures, Regex};
use serde::Deserialize;

use super::{Cause, Line};

pub(super) static TABLE: LazyLock<Table> =
    LazyLock::new(|| toml::from_str(include_str!("rules.toml")).expect("rules.toml is valid"));

/// Rules look no further than this many lines below an error, which bounds their time.
const REACH: usize = 40;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    connection: Vec<String>,
    filler: Vec<String>,
    fragment: Vec<String>,
    label: Pattern,
    client: Pattern,
    check: Vec<String>,
    harmless: Vec<String>,
    wrapper: Pattern,
    declared_cause: Pattern,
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

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Runner {
    count: Pattern,
    from: Option<Pattern>,
    start: Pattern,
    log: Pattern,
    end: Pattern,
    whole: Pattern,
    pub(super) parent: Pattern,
    pub(super) shared: Pattern,
    pub(super) rules: Vec<String>,
}

/// What a runner has printed about one test. It has at least its first line.
pub(super) struct Section<'a> {
    pub(super) lines: Range<usize>,
    pub(super) name: Option<&'a str>,
    pub(super) is_log: bool,
}

/// Alternatives, each a substring that a line must have and a regular expression. The substring is for speed.
#[derive(Default, Deserialize)]
#[serde(try_from = "Vec<(String, String)>")]
pub(super) struct Pattern(Vec<(String, Regex)>);

impl TryFrom<Vec<(String, String)>> for Pattern {
    type Error = regex_lite::Error;

    fn try_from(rows: Vec<(String, String)>) -> Result<Pattern, Self::Error> {
        let rows = rows
            .into_iter()
            .map(|(part, regex)| Ok((part, Regex::new(&regex)?)));
        rows.collect::<Result<_, _>>().map(Pattern)
    }
}

impl Pattern {
    fn candidates(&self, text: &str) -> impl Iterator<Item = &Regex> {
        self.0
            .iter()
            .filter(move |row| text.contains(&row.0))
            .map(|row| &row.1)
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.candidates(text).any(|regex| regex.is_match(text))
    }

    fn captures<'a>(&self, text: &'a str) -> Option<Captures<'a>> {
        self.candidates(text).find_map(|regex| regex.captures(text))
    }

    /// Returns what follows the match.
    pub(super) fn remove<'a>(&self, text: &'a str) -> &'a str {
        let found = self.candidates(text).find_map(|regex| regex.find(text));
        &text[found.map_or(0, |found| found.end())..]
    }
}

impl Rule {
    pub(super) fn matches(&self, lines: &[Line<'_>], at: usize) -> bool {
        let mut below = lines[at + 1..].iter().take(REACH);
        self.line
            .as_ref()
            .is_none_or(|line| line.matches(lines[at].text))
            && self
                .after
                .as_ref()
                .is_none_or(|after| at > 0 && after.matches(lines[at - 1].text))
            && self
                .before
                .as_ref()
                .is_none_or(|before| below.any(|line| before.matches(line.text)))
    }
}

impl Runner {
    /// Returns how many failures the runner has counted and where it last did so, or `None` if it has not run.
    pub(super) fn count_failures(&self, lines: &[Line<'_>]) -> Option<(usize, usize)> {
        let (mut total, mut last) = (0_usize, None);
        for (at, line) in lines.iter().enumerate() {
            if let Some(found) = self.count.captures(line.text) {
                let numbers = found.iter().skip(1).flatten();
                let numbers = numbers.map(|number| number.as_str().parse().unwrap_or(1));
                (total, last) = (numbers.fold(total, usize::saturating_add), Some(at));
            }
        }
        Some((total, last?))
    }

    pub(super) fn sections<'a>(&self, lines: &[Line<'a>]) -> Vec<Section<'a>> {
        let from = self.from.as_ref().map_or(0, |from| {
            lines
                .iter()
                .take_while(|line| !from.matches(line.text))
                .count()
                + 1
        });
        let mut sections: Vec<Section<'_>> = Vec::new();
        for (at, line) in lines.iter().enumerate().skip(from) {
            let log = self.log.captures(line.text);
            let is_log = log.is_some();
            if let Some(found) = log.or_else(|| self.start.captures(line.text)) {
                let name = found.name("name").map(|name| name.as_str());
                sections.push(Section {
                    lines: at..at + 1,
                    name,
                    is_log,
                });
            } else if let Some(open) = sections.last_mut()
                && open.lines.end == at
                && !self.end.matches(line.text)
                && !self.whole.matches(lines[open.lines.start].text)
            {
                open.lines.end += 1;
            }
        }
        sections
    }
}

impl Table {
    /// Returns whether `text` states a connection error. Only a wrapper is judged by the lines below it.
    pub(super) fn is_connection_error(&self, text: &str, below: &[Line<'_>]) -> bool {
        if self.wrapper.matches(text)
            && let Some(cause) = below
                .iter()
                .take(REACH)
                .find(|line| self.declared_cause.matches(line.text))
        {
            return self.is_connection_error(cause.text, &[]);
        }
        let rest = without(&without(&words(text), &self.harmless), &self.connection);
        let rest = without(&rest, &self.fragment);
        without(&rest, &self.check) == rest && self.is_from_connection(text.trim())
    }

    fn is_from_connection(&self, text: &str) -> bool {
        let words = words(text);
        let rest = without(&words, &self.connection);
        if self.client.matches(text) {
            return rest != words || without(&words, &self.fragment) != words;
        }
        match self.label.remove(text) {
            message if message.len() < text.len() => self.is_from_connection(message.trim()),
            _ => rest != words && without(&rest, &self.filler).trim().is_empty(),
        }
    }

    /// Returns the file's name and the line of a stack frame, unless the frame is in a library.
    pub(super) fn place<'a>(&self, frame: &Pattern, text: &'a str) -> Option<&'a str> {
        let place = frame.captures(text)?.get(1)?.as_str();
        place
            .rsplit('/')
            .next()
            .filter(|_| !self.library.matches(text))
    }

    pub(super) fn mask(&self, text: &str) -> String {
        let masks = self.masks.0.iter();
        masks.fold(text.trim().to_owned(), |text, (_, regex)| {
            regex.replace_all(&text, "#").into_owned()
        })
    }
}

fn without(words: &str, phrases: &[String]) -> String {
    let mut words = words.to_owned();
    for phrase in phrases.iter().map(|phrase| format!(" {phrase} ")) {
        while let Some(start) = words.find(&phrase) {
            words.replace_range(start..start + phrase.len(), " ");
        }
    }
    words
}

/// Returns the words of `text` as the phrases of the table spell them, with a space on each side.
fn words(text: &str) -> String {
    let text = text.to_ascii_lowercase();
    let words = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let words = words.map(|word| {
        if word.as_bytes()[0].is_ascii_digit() {
            "0"
        } else {
            word
        }
    });
    format!(" {} $ ", words.collect::<Vec<_>>().join(" "))
}
