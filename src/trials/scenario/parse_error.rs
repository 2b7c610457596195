//! A mistake in a scenario file, and how its line is found.

use std::fmt;
use std::ops::Range;

use toml::de::DeTable;

use crate::base::pasted;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The first line is 1.
    pub line: usize,
    /// The key in the file to which the error belongs.
    pub key: Option<String>,
    /// What is wrong, and what was expected.
    pub message: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(f, "line {}, {key}: {}", self.line, self.message),
            None => write!(f, "line {}: {}", self.line, self.message),
        }
    }
}

impl ParseError {
    /// Returns an error about the key whose bytes in `text` are `span`.
    pub(super) fn at(text: &str, span: Range<usize>, key: &str, message: &str) -> ParseError {
        ParseError {
            line: line_at(text, span.start),
            key: Some(key.to_owned()),
            message: message.to_owned(),
        }
    }

    /// Converts an error of the TOML parser, which has a position but no key.
    pub(super) fn of_toml(text: &str, error: &toml::de::Error) -> ParseError {
        let offset = error.span().map_or(0, |span| span.start);
        let line = line_at(text, offset);
        let key = key_of_step(text, offset).or_else(|| key_of_line(text, line));

        let message = match pasted::behind_toml_error(text, error) {
            Some(mistake) => format!("this line has {}", mistake.advice),
            None => error.message().trim().replace('\n', ": "),
        };

        ParseError { line, key, message }
    }
}

/// Returns the number of the line that contains the byte at `offset`.
pub(super) fn line_at(text: &str, offset: usize) -> usize {
    let before = text.bytes().take(offset);
    before.filter(|byte| *byte == b'\n').count() + 1
}

/// Returns the key of a step that has the byte at `offset` in its name or its value. A line may have several keys.
fn key_of_step(text: &str, offset: usize) -> Option<String> {
    let root = DeTable::parse(text).ok()?;
    let steps = root.get_ref().get("step")?.get_ref().as_array()?;

    let tables = steps.iter().filter_map(|step| step.get_ref().as_table());
    let mut entries = tables.flat_map(|table| table.iter());
    let (key, _) = entries
        .find(|(key, value)| key.span().contains(&offset) || value.span().contains(&offset))?;
    Some(key.get_ref().to_string())
}

fn key_of_line(text: &str, line: usize) -> Option<String> {
    let (key, _) = text.lines().nth(line - 1)?.split_once('=')?;
    let key = key.trim();
    (!key.is_empty()).then(|| key.to_owned())
}

/// The offsets at which the lines of a text end. Calling [`line_at`] for each step would take quadratic time.
pub(super) struct Lines(Vec<usize>);

impl Lines {
    pub(super) fn of(text: &str) -> Lines {
        Lines(text.match_indices('\n').map(|(end, _)| end).collect())
    }

    pub(super) fn at(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}
