//! Reads the arguments of an instruction as Docker does: removes quotes and escapes, and fills in variables.
//!
//! A variable has the value that an earlier `ENV` of the stage has given it, or else that of an `ARG`. Between single
//! quotes, every character stands for itself.

use anyhow::{Result, bail};

use super::builder::Builder;
use super::syntax::exec_form;

impl Builder<'_> {
    /// Reads a JSON list, or words with spaces between them.
    pub(super) fn words(&mut self, mut text: &str) -> Result<Vec<String>> {
        if let Some(words) = exec_form(text) {
            return words.iter().map(|word| self.value(word)).collect();
        }

        let mut words = Vec::new();
        while !text.is_empty() {
            words.push(self.take_until(&mut text, char::is_whitespace)?);
            text = text.trim_start();
        }
        Ok(words)
    }

    /// Reads all of `text` as one word, even if it has spaces.
    pub(super) fn value(&mut self, mut text: &str) -> Result<String> {
        self.take_until(&mut text, |_| false)
    }

    /// Removes one word from the start of `rest`. `is_end` sees only the characters outside of quotes.
    fn take_until(&mut self, rest: &mut &str, is_end: fn(char) -> bool) -> Result<String> {
        let mut word = String::new();
        let mut quote = None;

        while let Some(c) = take_char(rest) {
            match (quote, c) {
                (None, _) if is_end(c) => break,
                (None, '"' | '\'') => quote = Some(c),
                _ if quote == Some(c) => quote = None,
                (Some('\''), _) => word.push(c),
                (_, '$') => {
                    let scopes = [&self.image.env, &self.image.args];
                    word += &self.interpolator.take_variable(rest, &scopes)?;
                }
                // Between double quotes, only three characters can be escaped.
                _ if c == self.escape && (quote.is_none() || rest.starts_with(['"', '$', c])) => {
                    word.extend(take_char(rest));
                }
                _ => word.push(c),
            }
        }

        if let Some(quote) = quote {
            bail!("the value has no closing {quote}");
        }
        Ok(word)
    }
}

fn take_char(rest: &mut &str) -> Option<char> {
    let c = rest.chars().next()?;
    *rest = &rest[c.len_utf8()..];
    Some(c)
}
