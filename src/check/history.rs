//! Recorded histories: which operations clients invoked, how these completed, and when.
//!
//! `manual/check.md` describes the files, and what their events mean.

use std::sync::Arc;

use crate::check::read::{self, Form, ReadOptions};

/// A value as canonical JSON text; `null` if the key is absent.
pub type JsonText = Arc<str>;

/// What a client asked the store to do with a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Call {
    Read,
    Write(JsonText),
    Delete,
    /// Appends to a text. An absent key counts as the empty text.
    Append(JsonText),
    /// Replaces the first value by the second, and fails if the key has another value.
    Cas(JsonText, JsonText),
    /// Adds an element to a set. An absent key counts as the empty set.
    Add(JsonText),
}

/// How an operation completed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Completion {
    /// The operation took effect; a read returned this value.
    Ok(Option<JsonText>),
    /// The operation did not take effect. A [`Call::Cas`] observed that the key had another value; a `cas` that
    /// observed nothing is recorded as a failed [`Call::Write`].
    Fail,
    /// The operation may take effect at any time after its invocation, or never.
    Unknown,
}

/// An operation of a client: its invocation and its completion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    pub process: String,
    /// The index in [`History::keys`].
    pub key: usize,
    pub call: Call,
    pub completion: Completion,
    /// The position of the invocation among all events of the history.
    pub invoked: usize,
    /// The position of the completion; `None` if the outcome is unknown.
    pub returned: Option<usize>,
    /// The time of the invocation in nanoseconds, if the history records times.
    pub invoked_at: Option<u64>,
    pub returned_at: Option<u64>,
}

impl Operation {
    pub fn is_unknown(&self) -> bool {
        self.completion == Completion::Unknown
    }

    /// Whether the operation changed the key, or may have changed it.
    pub(super) fn may_change(&self) -> bool {
        self.call != Call::Read && self.completion != Completion::Fail
    }

    /// Whether its result depends on the value of the key.
    pub(crate) fn observes(&self) -> bool {
        matches!(
            (&self.call, &self.completion),
            (Call::Read | Call::Cas(..), Completion::Ok(_)) | (Call::Cas(..), Completion::Fail)
        )
    }

    /// Returns the value that a completed read observed.
    pub(super) fn read_value(&self) -> Option<&JsonText> {
        match &self.completion {
            Completion::Ok(Some(value)) => Some(value),
            _ => None,
        }
    }
}

/// The operations that clients invoked on a store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    pub keys: Vec<String>,
    /// In the order of their invocations.
    pub operations: Vec<Operation>,
}

/// An error in a history file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct ParseError {
    /// The first line has number 1.
    pub line: usize,
    pub message: String,
}

impl ParseError {
    pub(super) fn new(line: usize, message: impl Into<String>) -> ParseError {
        ParseError {
            line,
            message: message.into(),
        }
    }
}

impl History {
    /// Parses the content of a file in any form that `cluster check` reads.
    pub fn from_bytes(bytes: &[u8]) -> Result<History, ParseError> {
        History::read(&read::decode(bytes)?)
    }

    /// Parses JSON, EDN, or the lines of Jepsen's `history.txt` or log.
    pub fn read(text: &str) -> Result<History, ParseError> {
        Ok(read::read(text, &ReadOptions::default())?.history)
    }

    pub fn from_json_lines(text: &str) -> Result<History, ParseError> {
        Ok(read::read_form(text, Form::JsonLines, &ReadOptions::default())?.history)
    }
}
