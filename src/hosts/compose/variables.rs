//! Fills in `$NAME` and `${NAME…}`, for Compose files, files of variables and Dockerfiles.

use std::collections::BTreeSet;

use super::Env;

/// The most bytes that variables may insert in all. A few lines that each double a value would fill the memory.
const MAX_INSERTED: usize = 4 << 20;
const MAX_DEPTH: usize = 32;

#[derive(Default)]
pub(super) struct Interpolator {
    /// The variables that were used without a value or a default.
    pub(super) unset: BTreeSet<String>,
    inserted: usize,
}

impl Interpolator {
    /// The first of `scopes` that has a variable gives its value.
    pub(super) fn fill(&mut self, mut text: &str, scopes: &[&Env]) -> Result<String, String> {
        let mut filled = String::new();
        while let Some((before, after)) = text.split_once('$') {
            filled += before;
            text = after;
            filled += &self.take_variable(&mut text, scopes)?;
        }
        Ok(filled + text)
    }

    /// Removes the variable from the start of `rest`, which follows a `$`, and returns its value.
    pub(super) fn take_variable(
        &mut self,
        rest: &mut &str,
        scopes: &[&Env],
    ) -> Result<String, String> {
        let (expression, after) = if rest.starts_with('{') {
            split_braces(rest)?
        } else {
            split_name(rest)
        };
        if after.len() == rest.len() {
            *rest = rest.strip_prefix('$').unwrap_or(rest);
            return Ok("$".to_owned());
        }
        *rest = after;
        let value = self.evaluate(expression, scopes)?;
        self.inserted += value.len();
        if self.is_exhausted() {
            return Err(format!(
                "the variables expand to more than {MAX_INSERTED} bytes"
            ));
        }
        Ok(value)
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.inserted > MAX_INSERTED
    }

    fn evaluate(&mut self, expression: &str, scopes: &[&Env]) -> Result<String, String> {
        let (name, rest) = split_name(expression);
        let value = scopes.iter().find_map(|scope| scope.get(name)).cloned();
        if rest.is_empty() && !name.is_empty() {
            if value.is_none() {
                self.unset.insert(name.to_owned());
            }
            return Ok(value.unwrap_or_default());
        }
        let value = value.filter(|value| !(rest.starts_with(':') && value.is_empty()));
        let operation = rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1);
        match (operation.filter(|_| !name.is_empty()), value) {
            (Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", word)), None) | (Some(("+", word)), Some(_)) => self.fill(word, scopes),
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", word)), None) => Err(format!(
                "the variable {name} needs a value: {}",
                self.fill(word, scopes)?
            )),
            _ => Err(format!(
                "cannot fill in ${{{expression:.60}}}; write ${{NAME}} or ${{NAME:-default}}, or $$ for a dollar sign"
            )),
        }
    }
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns the text inside the braces with which `text` starts, and the text after them.
fn split_braces(text: &str) -> Result<(&str, &str), String> {
    let mut depth = 0;
    for (at, c) in text.char_indices() {
        match c {
            '{' if depth == MAX_DEPTH => {
                return Err(format!("variables are nested more than {MAX_DEPTH} deep"));
            }
            '{' => depth += 1,
            '}' if depth == 1 => return Ok((&text[1..at], &text[at + 1..])),
            '}' => depth -= 1,
            _ => {}
        }
    }
    Err(format!("${text:.60} has no closing brace"))
}
