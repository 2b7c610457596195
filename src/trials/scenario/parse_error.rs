//! A mistake in a scenario file, and how its line is found.

use std::fmt;
use std::ops::Range;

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

    /// Converts an error of the TOML parser, and finds the key in its line.
    pub(super) fn of_toml(text: &str, error: &toml::de::Error) -> ParseError {
        let line = line_at(text, error.span().map_or(0, |span| span.start));
        let written = text.lines().nth(line - 1).unwrap_or_default();
        let key = written.split_once('=').map(|(key, _)| key.trim());

        let message = match pasted::behind_toml_error(text, error) {
            Some(mistake) => format!("this line has {}", mistake.advice),
            None => error.message().trim().replace('\n', ": "),
        };

        ParseError {
            line,
            key: key.filter(|key| !key.is_empty()).map(str::to_owned),
            message,
        }
    }
}

/// Returns the number of the line that contains the byte at `offset`.
pub(super) fn line_at(text: &str, offset: usize) -> usize {
    let before = text.bytes().take(offset);
    before.filter(|byte| *byte == b'\n').count() + 1
}

/// A mistake in one key of a step. [`StepSource::locate`] adds its line.
pub(super) struct KeyError {
    key: &'static str,
    message: String,
}

impl KeyError {
    pub(super) fn new(key: &'static str, message: impl Into<String>) -> KeyError {
        KeyError {
            key,
            message: message.into(),
        }
    }

    /// Returns a function for `map_err` that blames `key` for a message.
    pub(super) fn of<M: Into<String>>(key: &'static str) -> impl Fn(M) -> KeyError {
        move |message| KeyError::new(key, message)
    }
}

/// The position of a step in the file.
pub(super) struct StepSource<'a> {
    pub(super) text: &'a str,
    pub(super) first_line: usize,
}

impl StepSource<'_> {
    pub(super) fn locate(&self, error: KeyError) -> ParseError {
        ParseError {
            line: self.line_of(error.key).unwrap_or(self.first_line),
            key: Some(error.key.to_owned()),
            message: error.message,
        }
    }

    /// Returns an error about the step as a whole.
    pub(super) fn error(&self, message: &str) -> ParseError {
        ParseError {
            line: self.first_line,
            key: None,
            message: message.to_owned(),
        }
    }

    /// Searches the lines up to the next table for one that begins with `key`.
    fn line_of(&self, key: &str) -> Option<usize> {
        let numbered = (1..).zip(self.text.lines());

        for (number, line) in numbered.skip(self.first_line - 1) {
            if number > self.first_line && line.starts_with('[') {
                break;
            }
            if line.split('=').next().map(str::trim) == Some(key) {
                return Some(number);
            }
        }
        None
    }
}
