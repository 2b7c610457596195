//! Fills in `$NAME` and `${NAME…}`, for Compose files, files of variables and Dockerfiles.
//!
//! | written | if `NAME` is set | otherwise |
//! |---|---|---|
//! | `$NAME`, `${NAME}` | its value | nothing |
//! | `${NAME-word}` | its value | `word` |
//! | `${NAME+word}` | `word` | nothing |
//! | `${NAME?word}` | its value | an error with `word` |
//!
//! With a colon, as in `${NAME:-word}`, an empty variable counts as not set. `$$` is a dollar sign.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow, bail};

use super::env_file::Env;

/// The most bytes that variables may insert in all. A few lines that each double a value would fill the memory.
const MAX_INSERTED: usize = 4 << 20;
const MAX_DEPTH: usize = 32;

#[derive(Default)]
pub(crate) struct Interpolator {
    /// The variables that were used without a value or a default.
    pub(crate) unset: BTreeSet<String>,
    inserted: usize,
}

impl Interpolator {
    /// The first of `scopes` that has a variable gives its value.
    pub(crate) fn fill(&mut self, mut text: &str, scopes: &[&Env]) -> Result<String> {
        let mut filled = String::new();
        while let Some((before, after)) = text.split_once('$') {
            filled += before;
            text = after;
            filled += &self.take_variable(&mut text, scopes)?;
        }
        Ok(filled + text)
    }

    /// Removes the variable from the start of `rest`, which follows a `$`, and returns its value.
    pub(crate) fn take_variable(&mut self, rest: &mut &str, scopes: &[&Env]) -> Result<String> {
        let (expression, after) = if rest.starts_with('{') {
            split_braces(rest)?
        } else {
            split_name(rest)
        };

        // Without a name, this is `$$` or a single `$`. Both stand for a dollar sign.
        if after.len() == rest.len() {
            *rest = rest.strip_prefix('$').unwrap_or(rest);
            return Ok("$".to_owned());
        }
        *rest = after;

        let value = self.evaluate(expression, scopes)?;
        self.inserted += value.len();
        if self.is_exhausted() {
            bail!("the variables expand to more than {MAX_INSERTED} bytes");
        }
        Ok(value)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.inserted > MAX_INSERTED
    }

    /// `expression` is a name, or the text between the braces.
    fn evaluate(&mut self, expression: &str, scopes: &[&Env]) -> Result<String> {
        let (name, modifier) = split_name(expression);
        if name.is_empty() {
            return Err(malformed(expression));
        }

        let mut value = scopes.iter().find_map(|scope| scope.get(name)).cloned();
        if modifier.is_empty() {
            if value.is_none() {
                self.unset.insert(name.to_owned());
            }
            return Ok(value.unwrap_or_default());
        }

        if modifier.starts_with(':') && value.as_deref() == Some("") {
            value = None;
        }
        let operation = modifier.strip_prefix(':').unwrap_or(modifier);
        let Some((operator, word)) = operation.split_at_checked(1) else {
            return Err(malformed(expression));
        };

        match (operator, value) {
            ("-" | "?", Some(value)) => Ok(value),
            ("-", None) | ("+", Some(_)) => self.fill(word, scopes),
            ("+", None) => Ok(String::new()),
            ("?", None) => {
                let explanation = self.fill(word, scopes)?;
                bail!("the variable {name} needs a value: {explanation}")
            }
            _ => Err(malformed(expression)),
        }
    }
}

fn malformed(expression: &str) -> anyhow::Error {
    anyhow!(
        "cannot fill in ${{{expression:.60}}}; write ${{NAME}} or ${{NAME:-default}}, or $$ for a dollar sign"
    )
}

/// Returns the name with which `text` starts, which may be empty, and the text after it.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns the text inside the braces with which `text` starts, and the text after them.
fn split_braces(text: &str) -> Result<(&str, &str)> {
    let mut depth = 0;
    for (at, c) in text.char_indices() {
        match c {
            '{' if depth == MAX_DEPTH => {
                bail!("variables are nested more than {MAX_DEPTH} deep");
            }
            '{' => depth += 1,
            '}' if depth == 1 => return Ok((&text[1..at], &text[at + 1..])),
            '}' => depth -= 1,
            _ => {}
        }
    }
    bail!("${text:.60} has no closing brace")
}
