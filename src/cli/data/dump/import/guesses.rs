//! Finds the cells of a sheet whose type is a guess.
//!
//! A sheet has no types. `1.234` becomes a number, but a German reader sees 1234 in it. `1,5` becomes a string, but the
//! same reader sees a number. Only words and plain integers leave no doubt.

use crate::base::text::{cut, format_count, format_number};
use crate::base::value::Value;

/// After so many cells, the note names only the first cell of each further kind.
const SHOWN_CELLS: usize = 10;

/// JavaScript and spreadsheets round a longer integer, so it is probably an id.
const EXACT_DIGITS: usize = 15;

#[derive(Clone, Copy, PartialEq)]
enum Guess {
    LostSpaces,
    LostQuotes,
    QuotedNumber,
    Exponent,
    Fraction,
    LongInteger,
    Boolean,
    Null,
    Structure,
    LeadingZero,
    NumberLike,
    KeywordLike,
}

impl Guess {
    /// `value` is what the cell `text` has become.
    fn of(text: &str, is_quoted: bool, value: &Value) -> Option<Guess> {
        let json = value.as_str();
        if json != text.trim_ascii() {
            return Guess::of_string(text.trim());
        }

        match json.as_bytes()[0] {
            b'"' => Some(Guess::LostQuotes),
            _ if json != text => Some(Guess::LostSpaces),
            b't' | b'f' => Some(Guess::Boolean),
            b'n' => Some(Guess::Null),
            b'[' | b'{' => Some(Guess::Structure),
            _ if json.contains(['e', 'E']) => Some(Guess::Exponent),
            _ if json.contains('.') => Some(Guess::Fraction),
            _ if is_quoted => Some(Guess::QuotedNumber),
            _ if json.trim_start_matches('-').len() > EXACT_DIGITS => Some(Guess::LongInteger),
            _ => None,
        }
    }

    fn of_string(text: &str) -> Option<Guess> {
        let is_keyword = |keyword: &&str| text.eq_ignore_ascii_case(keyword);
        if ["true", "false", "null"].iter().any(is_keyword) {
            return Some(Guess::KeywordLike);
        }

        if text.starts_with('0') && is_digits(text) {
            return Some(Guess::LeadingZero);
        }
        looks_like_number(text).then_some(Guess::NumberLike)
    }

    fn result(self) -> &'static str {
        match self {
            Guess::LostSpaces => "is read as JSON, without its spaces",
            Guess::LostQuotes => "is read as a JSON string, without its quotes",
            Guess::QuotedNumber => "is read as a number, although it is quoted",
            Guess::Exponent => "is read as a number with an exponent",
            Guess::Fraction => "is read as a number with a decimal point",
            Guess::LongInteger => "is read as a number, which other programs may round",
            Guess::Boolean => "is read as a boolean",
            Guess::Null => "is read as JSON null",
            Guess::Structure => "is read as JSON",
            Guess::LeadingZero => "stays a string, because it begins with 0",
            Guess::NumberLike => "stays a string, because it is not a valid JSON number",
            Guess::KeywordLike => "stays a string, because JSON writes this word in lower case",
        }
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Accepts `1,5`, `+7`, `.5`, `1 234,50` and `1,2E+05`, but no date such as `1.10.2026`.
fn looks_like_number(text: &str) -> bool {
    const SIGNS: [char; 3] = ['+', '-', '−'];
    const SEPARATORS: [char; 7] = ['.', ',', '\'', '’', ' ', '\u{a0}', '\u{202f}'];

    let unsigned = text.strip_prefix(SIGNS).unwrap_or(text);
    let (digits, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let exponent = exponent.strip_prefix(SIGNS).unwrap_or(exponent);
    if exponent.is_empty() || !is_digits(exponent) || !digits.split(SEPARATORS).all(is_digits) {
        return false;
    }

    // Between two separators, a number has three digits.
    let groups: Vec<&str> = digits.split(SEPARATORS).skip(1).collect();
    let has_thousands = groups.iter().rev().skip(1).all(|group| group.len() == 3);
    has_thousands && digits.bytes().any(|byte| byte.is_ascii_digit())
}

#[derive(Default)]
pub(super) struct Guesses {
    pub(super) count: u64,
    shown: Vec<(Guess, String)>,
}

impl Guesses {
    /// Takes the cell `text`, which has become `value`.
    pub(super) fn add(&mut self, line: u64, text: &str, is_quoted: bool, value: &Value) {
        let Some(guess) = Guess::of(text, is_quoted, value) else {
            return;
        };
        self.count += 1;

        let is_new_kind = self.shown.iter().all(|(shown, _)| *shown != guess);
        if is_new_kind || self.shown.len() < SHOWN_CELLS {
            let row = format!("line {line}: {:?} {}", cut(text, 40), guess.result());
            self.shown.push((guess, row));
        }
    }

    pub(super) fn note(&self) -> Option<String> {
        if self.count == 0 {
            return None;
        }

        let cells = format_count(self.count, "cell", "cells");
        let mut note = format!("note: the import guesses the type of {cells}:");
        for (_, row) in &self.shown {
            note += &format!("\n  {row}");
        }

        if let more @ 1.. = self.count - self.shown.len() as u64 {
            note += &format!("\n  and {} more", format_number(more));
        }
        Some(note + "\n  to keep all cells as text, import again with --string")
    }
}
