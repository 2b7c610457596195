//! Reads the value of one variable, or one argument, from left to right.
//!
//! Each step takes an address, a word or a separator from the start of the rest, and appends what the process gets in
//! its place. In a script, the scan also follows the quotes, and remembers the word that labels the next one.

use anyhow::{Context, Result};

use super::text::{append, is_in_word, literal, take_while};
use super::{Rewriter, Source, Word};
use crate::external::compose::hosts::{Alone, HOST_WORDS, PEER_WORDS};
use crate::external::compose::paths::names;
use crate::external::programs::{Part, Text};

/// How far the reading of one text has come.
struct Scan<'a> {
    whole: &'a str,
    /// The end of `whole` that is not read yet.
    rest: &'a str,
    /// The [`Word::label`] of the next word.
    label: &'a str,
    next_argument: &'a str,
    source: Source,
    open_quote: Option<char>,
    result: Text,
    /// The error for the first name of a service that stands without a port where a host is expected.
    refusal: Option<anyhow::Error>,
}

impl<'a> Rewriter<'a> {
    /// `label` is the name of the variable, or the word before the argument.
    pub(super) fn text(
        &mut self,
        whole: &'a str,
        label: &'a str,
        next_argument: &'a str,
        source: Source,
    ) -> Result<Text> {
        let known_names = self.alone.len();
        let mut scan = Scan {
            whole,
            rest: whole,
            label,
            next_argument,
            source,
            open_quote: None,
            result: Text::new(),
            refusal: None,
        };

        while let Some(first) = scan.rest.chars().next() {
            self.read_next(&mut scan, first)?;
        }

        // Beside its address, a name is an id: `node2=node2:4000`.
        let mut new_names = self.alone.split_off(known_names);
        new_names.retain(|name| !has_address_of(&scan.result, name));
        if let Some(refusal) = scan.refusal
            && !new_names.is_empty()
        {
            return Err(refusal);
        }

        self.alone.extend(new_names);
        Ok(scan.result)
    }

    /// Takes one step. `first` is the first character of the rest.
    fn read_next(&mut self, scan: &mut Scan<'a>, first: char) -> Result<()> {
        let before = scan.before();
        let label = scan.label;
        let address = self
            .take_address(before, &mut scan.rest, label)
            .with_context(|| self.setting(label))?;

        if let Some(address) = address {
            append(&mut scan.result, address);
            // The path of a URL is no file.
            let path = take_while(&mut scan.rest, is_in_word);
            append(&mut scan.result, literal(path));
        } else if is_in_word(first) {
            self.read_word(scan)?;
        } else {
            scan.read_separator(first);
        }
        Ok(())
    }

    fn read_word(&mut self, scan: &mut Scan<'a>) -> Result<()> {
        let word = scan.take_word();
        if scan.rest.starts_with("://") {
            // A scheme may have the name of a service.
            append(&mut scan.result, literal(word.text));
            return Ok(());
        }

        let known_names = self.alone.len();
        let parts = match self.word(word)? {
            Some(parts) if scan.source == Source::Script => quoted(parts, scan.open_quote),
            Some(parts) => parts,
            None => literal(word.text),
        };
        append(&mut scan.result, parts);

        if let Some(new_name) = self.alone.get(known_names)
            && scan.refusal.is_none()
            && stands_for_host(word)
        {
            scan.refusal = Some(new_name.refusal(self.all));
        }

        if self.labels_next(word, scan.rest) {
            scan.label = word.text;
        }
        Ok(())
    }

    /// An option labels what follows it. In a script, so does any word that is no part of a list or of an address.
    fn labels_next(&self, word: Word, rest: &str) -> bool {
        if word.text.starts_with('-') {
            return true;
        }

        word.source == Source::Script
            && !rest.starts_with([',', '@', ':'])
            && self.position_of(word.text).is_none()
    }
}

impl<'a> Scan<'a> {
    /// Returns the start of `whole` that has been read.
    fn before(&self) -> &'a str {
        &self.whole[..self.whole.len() - self.rest.len()]
    }

    fn take_word(&mut self) -> Word<'a> {
        let before = self.before();
        let text = take_while(&mut self.rest, is_in_word);

        Word {
            text,
            label: self.label,
            before,
            next: self.peek_word(),
            source: self.source,
            is_quoted: self.open_quote.is_some(),
        }
    }

    /// Returns the next word of the command, or "" if none follows directly.
    fn peek_word(&self) -> &'a str {
        if self.rest.is_empty() {
            return self.next_argument;
        }

        match self.rest.strip_prefix(' ') {
            Some(mut after) if self.source == Source::Script => take_while(&mut after, is_in_word),
            _ => "",
        }
    }

    fn read_separator(&mut self, first: char) {
        self.open_quote = quote_after(self.open_quote, self.before(), first);

        // In `sqlite:////data/x` and `file:///data/x`, the last slash begins a path.
        let length = if self.rest.starts_with(":////") {
            ":///".len()
        } else if self.rest.starts_with("://") {
            "://".len()
        } else {
            first.len_utf8()
        };

        let (separator, rest) = self.rest.split_at(length);
        append(&mut self.result, literal(separator));
        self.rest = rest;
    }
}

/// Whether the place of `word` shows that the program will connect to it.
fn stands_for_host(word: Word) -> bool {
    names(word.label, &HOST_WORDS) || names(word.label, &PEER_WORDS) || word.before.ends_with("://")
}

fn has_address_of(text: &[Part], service: &Alone) -> bool {
    text.iter().any(|part| match part {
        Part::LinkTo(position) | Part::FurtherPortOf(position, _) => *position == service.position,
        _ => false,
    })
}

/// Returns the quote that is open in a script after `c`.
fn quote_after(open: Option<char>, before: &str, c: char) -> Option<char> {
    match (open, c) {
        (Some('\''), '\'') => None,
        _ if before.ends_with('\\') => open,
        (Some('"'), '"') => None,
        (None, '"' | '\'') => Some(c),
        _ => open,
    }
}

/// Makes a shell read a path as text, whatever the node's directories are called.
fn quoted(parts: Text, open: Option<char>) -> Text {
    let open = String::from_iter(open);
    let quote = |part| match part {
        Part::DataDir => Part::Literal(format!("{open}\"$DATA_DIR\"{open}")),
        Part::Root => Part::Literal(format!("{open}\"$CONTAINER_ROOT\"{open}")),
        other => other,
    };
    parts.into_iter().map(quote).collect()
}
