//! Finds where the messages of PostgreSQL's protocol end, in bytes that pass as they come.
//!
//! A message is a letter, a length that includes itself, and a body. Those that begin a connection have no letter.

use std::hash::{DefaultHasher, Hasher};

/// Only the beginning of a body is kept. That is enough to name a statement.
const MAX_KEPT_BYTES: usize = 16 << 10;
/// The server takes no longer message.
const MAX_LENGTH: usize = 1 << 30;

/// The letter of a message that has none.
pub(crate) const FIRST: u8 = 0;

/// The bytes do not follow the protocol, or exceed a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unreadable;

pub(crate) struct Framer {
    /// The letters of the messages whose bodies are needed.
    kept: &'static [u8],
    head: Vec<u8>,
    /// What remains of the body, once the head is whole.
    missing: usize,
    body: Vec<u8>,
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

    /// Takes bytes up to the end of the present message. Returns their number, and the letter if the message has ended.
    pub(crate) fn feed(
        &mut self,
        bytes: &[u8],
        has_letter: bool,
    ) -> Result<(usize, Option<u8>), Unreadable> {
        if std::mem::take(&mut self.is_whole) {
            self.head.clear();
            self.head.extend((!has_letter).then_some(FIRST));
            self.body.clear();
            self.hasher = DefaultHasher::new();
        }
        let of_head = bytes.len().min(5 - self.head.len());
        self.head.extend(&bytes[..of_head]);
        let [letter, a, b, c, d] = self.head[..] else {
            return Ok((of_head, None));
        };
        if of_head > 0 {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            if !(4..=MAX_LENGTH).contains(&length)
                || (has_letter && !letter.is_ascii_alphanumeric())
            {
                return Err(Unreadable);
            }
            self.missing = length - 4;
        }
        let piece = &bytes[of_head..][..self.missing.min(bytes.len() - of_head)];
        if self.kept.contains(&letter) {
            let (kept, rest) = piece.split_at(piece.len().min(MAX_KEPT_BYTES - self.body.len()));
            self.body.extend(kept);
            self.hasher.write(rest);
        }
        self.missing -= piece.len();
        self.is_whole = self.missing == 0;
        Ok((of_head + piece.len(), self.is_whole.then_some(letter)))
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

/// Returns the strings at the beginning of a body. Each ends with a zero.
pub(crate) fn strings(body: &[u8]) -> impl Iterator<Item = &[u8]> {
    body.split(|byte| *byte == 0)
}

/// Returns a field of an error or a notice, such as `C` for its SQLSTATE.
pub(crate) fn field(body: &[u8], letter: u8) -> String {
    let found = strings(body).find_map(|field| field.strip_prefix(&[letter]));
    String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
}
