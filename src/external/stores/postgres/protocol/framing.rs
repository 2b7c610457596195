//! Finds where the messages of PostgreSQL's protocol end, in bytes that pass as they come.
//!
//! A message is a letter, a length that includes itself, and a body. Those that begin a connection have no letter.
//!
//! Only the first 16 KiB of a message are kept, so the proxy does not see the rest of a longer statement.

use std::hash::{DefaultHasher, Hasher};

use super::letters::client::FIRST;

/// Only the beginning of a body is kept. That is enough to name a statement.
const MAX_KEPT_BYTES: usize = 16 << 10;
/// The server takes no longer message.
const MAX_LENGTH: usize = 1 << 30;

const LENGTH_BYTES: usize = 4;
/// The letter and the length.
const HEAD_BYTES: usize = 1 + LENGTH_BYTES;

/// The bytes do not follow the protocol, or exceed a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unreadable;

/// What [`Framer::feed`] has done.
pub(crate) struct Fed {
    /// How many of the bytes it has taken.
    pub(crate) length: usize,
    /// The letter of the message, if these bytes have ended it.
    pub(crate) ended: Option<u8>,
}

/// Follows one direction of a connection.
pub(crate) struct Framer {
    /// The letters of the messages whose bodies are needed.
    kept: &'static [u8],
    head: Vec<u8>,
    /// What remains of the body, once the head is whole.
    missing: usize,
    body: Vec<u8>,
    /// Covers the part of the body that was too long to keep.
    hasher: DefaultHasher,
    is_whole: bool,
}

impl Framer {
    pub(crate) fn new(kept: &'static [u8]) -> Framer {
        Framer {
            kept,
            head: Vec::new(),
            missing: 0,
            body: Vec::new(),
            hasher: DefaultHasher::new(),
            is_whole: true,
        }
    }

    /// Takes bytes up to the end of the present message. `has_letter` is false until the client has started its
    /// session.
    pub(crate) fn feed(&mut self, bytes: &[u8], has_letter: bool) -> Result<Fed, Unreadable> {
        if self.is_whole {
            self.begin_message();
            if !has_letter {
                self.head.push(FIRST);
            }
        }

        let (of_head, rest) = bytes.split_at(bytes.len().min(HEAD_BYTES - self.head.len()));
        self.head.extend(of_head);
        let [letter, a, b, c, d] = self.head[..] else {
            return Ok(Fed {
                length: of_head.len(),
                ended: None,
            });
        };

        // These bytes have completed the head.
        if !of_head.is_empty() {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            let is_bad_letter = has_letter && !letter.is_ascii_alphanumeric();
            if is_bad_letter || !(LENGTH_BYTES..=MAX_LENGTH).contains(&length) {
                return Err(Unreadable);
            }
            self.missing = length - LENGTH_BYTES;
        }

        let of_body = &rest[..rest.len().min(self.missing)];
        if self.kept.contains(&letter) {
            self.keep(of_body);
        }
        self.missing -= of_body.len();
        self.is_whole = self.missing == 0;

        Ok(Fed {
            length: of_head.len() + of_body.len(),
            ended: self.is_whole.then_some(letter),
        })
    }

    fn begin_message(&mut self) {
        self.is_whole = false;
        self.head.clear();
        self.body.clear();
        self.hasher = DefaultHasher::new();
    }

    fn keep(&mut self, bytes: &[u8]) {
        let room = MAX_KEPT_BYTES - self.body.len();
        let (kept, surplus) = bytes.split_at(bytes.len().min(room));

        self.body.extend(kept);
        self.hasher.write(surplus);
    }

    /// Returns the beginning of the body of the message that has just ended.
    pub(crate) fn body(&self) -> &[u8] {
        &self.body
    }

    /// Returns a hash of that whole body, without its first `skipped` bytes.
    pub(crate) fn hash(&self, skipped: usize) -> u64 {
        let mut hasher = self.hasher.clone();
        hasher.write(self.body.get(skipped..).unwrap_or_default());
        hasher.finish()
    }
}

/// Returns a string at the beginning of a body, by its position. Each ends with a zero. A missing one is empty.
pub(crate) fn string(body: &[u8], position: usize) -> &[u8] {
    let mut strings = body.split(|byte| *byte == 0);
    strings.nth(position).unwrap_or_default()
}

/// Returns a field of an error or a notice, such as its SQLSTATE. A missing one is empty.
pub(crate) fn field(body: &[u8], letter: u8) -> String {
    let mut fields = body.split(|byte| *byte == 0);
    let found = fields.find_map(|field| field.strip_prefix(&[letter]));
    String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
}
