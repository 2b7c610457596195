//! Decides whether a line states a connection error, and nothing else.
//!
//! A sweep may let such an error pass, so a line that only quotes one must not count:
//!
//! ```text
//! Error: read ECONNRESET                              yes: a label, filler, and a phrase of `connection`
//! psycopg.OperationalError: EOF detected              yes: a known client, and a phrase of `fragment`
//! PAYMENT LOST: connection reset by peer              no: other words remain
//! Error: expected 1 order, found 2 (ECONNRESET)       no: it has a phrase of `check`
//! ```
//!
//! `rules.toml` has these lists of phrases.

use super::Line;
use super::rules::{REACH, TABLE};

/// Only an error that says nothing itself, such as `fetch failed`, is judged by the lines `below` it.
pub(super) fn is_connection_error(text: &str, below: &[Line<'_>]) -> bool {
    if states_a_check(text) {
        return false;
    }

    let mut below = below.iter().take(REACH);
    if TABLE.wrapper.matches(text)
        && let Some(cause) = below.find(|line| TABLE.declared_cause.matches(line.text))
    {
        return is_connection_error(cause.text, &[]);
    }

    is_from_connection(text.trim())
}

fn states_a_check(text: &str) -> bool {
    // The phrases of libraries may contain a word of a check, as `connection lost` does, so they are removed first.
    let own_words = Words::of(text)
        .without(&TABLE.harmless)
        .without(&TABLE.connection)
        .without(&TABLE.fragment);

    own_words.has_any(&TABLE.check)
}

fn is_from_connection(text: &str) -> bool {
    let words = Words::of(text);
    if TABLE.client.matches(text) {
        return words.has_any(&TABLE.connection) || words.has_any(&TABLE.fragment);
    }

    // A label such as `Error:` says nothing about the cause, and more of them may follow.
    let message = TABLE.label.remove(text);
    if message.len() < text.len() {
        return is_from_connection(message.trim());
    }

    words.has_any(&TABLE.connection)
        && words
            .without(&TABLE.connection)
            .without(&TABLE.filler)
            .is_empty()
}

/// A line as the phrases spell it: `Errno 104: Reset` becomes ` errno 0 reset $ `. Each word has a space on both sides,
/// and `$` marks the end of the line. `filler` lists `$`, so a line of nothing but filler becomes empty.
struct Words(String);

impl Words {
    fn of(text: &str) -> Words {
        let lower = text.to_ascii_lowercase();
        let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());

        let words: Vec<&str> = lower
            .split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty())
            .map(|word| if is_number(word) { "0" } else { word })
            .collect();
        Words(format!(" {} $ ", words.join(" ")))
    }

    fn has_any(&self, phrases: &[String]) -> bool {
        phrases
            .iter()
            .any(|phrase| self.0.contains(&format!(" {phrase} ")))
    }

    fn without(mut self, phrases: &[String]) -> Words {
        for phrase in phrases {
            let spaced = format!(" {phrase} ");
            while let Some(start) = self.0.find(&spaced) {
                self.0.replace_range(start..start + spaced.len(), " ");
            }
        }
        self
    }

    fn is_empty(&self) -> bool {
        self.0.trim().is_empty()
    }
}
