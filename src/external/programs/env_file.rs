//! Reads `.env` and the files of `env_file`.
//!
//! A value in quotes may have several lines. So the reader does not go line by line: each `take_…` function removes one
//! piece from the start of the text that is left.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::Chars;

use anyhow::{Result, anyhow, bail};

use super::variables::Interpolator;
use crate::os::text_file;

pub(crate) type Env = BTreeMap<String, String>;

/// Each variable that uses a name without a value, with that name.
type Incomplete = Vec<(String, String)>;

struct Entry {
    name: String,
    value: String,
}

struct Mistake {
    /// The line on which the entry begins.
    line: usize,
    why: anyhow::Error,
}

impl Mistake {
    fn place(&self, path: &Path) -> String {
        format!("{}, line {}", path.display(), self.line)
    }
}

/// Adds the variables of a file to `env`. A value may use those of the scopes `outer`, then those of `env`.
pub(crate) fn load(
    path: &Path,
    outer: &[&Env],
    env: &mut Env,
    interpolator: &mut Interpolator,
) -> Result<()> {
    let text = text_file::read_small(path).map_err(anyhow::Error::msg)?;

    if let Err(mistake) = parse(&text, outer, env, interpolator) {
        let place = mistake.place(path);
        return Err(mistake.why.context(place));
    }
    Ok(())
}

/// Leaves out the variables that are not UTF-8.
pub(crate) fn shell_variables() -> Env {
    let all = std::env::vars_os();
    all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Like [`load`], for a file with passwords: an error quotes nothing of it.
pub(crate) fn load_private(path: &Path, shell: &Env, env: &mut Env) -> Result<Incomplete> {
    let text = text_file::read_small(path).map_err(anyhow::Error::msg)?;

    parse(&text, &[shell], env, &mut Interpolator::default()).map_err(|mistake| {
        let place = mistake.place(path);
        anyhow!("{place}: cannot read the name, a quote or a ${{…}}")
    })
}

/// Reads `format: raw`, in which quotes and dollar signs mean nothing.
pub(crate) fn load_raw(path: &Path, outer: &Env, env: &mut Env) -> Result<()> {
    let text = text_file::read_small(path).map_err(anyhow::Error::msg)?;

    for line in text.lines().map(str::trim_start) {
        if line.starts_with('#') {
            continue;
        }

        if let Some((name, value)) = line.split_once('=') {
            env.insert(name.to_owned(), value.to_owned());
        } else if let Some(inherited) = outer.get(line) {
            env.insert(line.to_owned(), inherited.clone());
        }
    }
    Ok(())
}

fn parse(
    text: &str,
    outer: &[&Env],
    env: &mut Env,
    interpolator: &mut Interpolator,
) -> Result<Incomplete, Mistake> {
    let mut incomplete = Vec::new();
    let mut rest = text.trim_start();

    while !rest.is_empty() {
        let before = &text[..text.len() - rest.len()];
        // While this entry is read, `unset` has only the names that this entry lacks.
        let unset_earlier = std::mem::take(&mut interpolator.unset);

        let mut scopes = outer.to_vec();
        scopes.push(&*env);
        let entry = take_entry(&mut rest, &scopes, interpolator).map_err(|why| Mistake {
            line: before.split('\n').count(),
            why,
        })?;

        if let Some(Entry { name, value }) = entry {
            for missing in &interpolator.unset {
                incomplete.push((name.clone(), missing.clone()));
            }
            env.insert(name, value);
        }

        interpolator.unset.extend(unset_earlier);
        rest = rest.trim_start();
    }
    Ok(incomplete)
}

/// Returns `None` for a comment, and for a name that gets no value.
fn take_entry(
    rest: &mut &str,
    scopes: &[&Env],
    interpolator: &mut Interpolator,
) -> Result<Option<Entry>> {
    if rest.starts_with('#') {
        take_line(rest);
        return Ok(None);
    }

    let name = take_name(rest)?;
    let value = match rest.strip_prefix(['=', ':']) {
        Some(after) => {
            *rest = after.trim_start_matches([' ', '\t', '\u{a0}']);
            Some(take_value(rest, scopes, interpolator)?)
        }
        // A name alone takes the value that it has in the scopes.
        None => scopes.iter().find_map(|scope| scope.get(&name)).cloned(),
    };
    Ok(value.map(|value| Entry { name, value }))
}

fn take_name(rest: &mut &str) -> Result<String> {
    let end = rest.find(['=', ':', '\n']).unwrap_or(rest.len());
    let (written, after) = rest.split_at(end);
    *rest = after;

    let name = match written.strip_prefix("export") {
        Some(exported) if exported.starts_with([' ', '\t']) => exported.trim(),
        _ => written.trim(),
    };

    let is_allowed = |c: char| c.is_alphanumeric() || "_.-[]".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        bail!("write NAME=VALUE");
    }
    Ok(name.to_owned())
}

/// Fills in the variables, unless the value is in single quotes.
fn take_value(rest: &mut &str, scopes: &[&Env], interpolator: &mut Interpolator) -> Result<String> {
    match rest.chars().next() {
        Some('\'') => take_quoted(rest, '\''),
        Some('"') => {
            let value = take_quoted(rest, '"')?;
            interpolator.fill(&value, scopes)
        }
        _ => {
            let line = take_line(rest);
            let without_comment = line.split(" #").next().unwrap_or(line);
            interpolator.fill(without_comment.trim_end(), scopes)
        }
    }
}

fn take_line<'t>(rest: &mut &'t str) -> &'t str {
    let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
    *rest = after;
    line
}

/// `rest` starts with `quote`.
fn take_quoted(rest: &mut &str, quote: char) -> Result<String> {
    let mut value = String::new();
    let mut chars = rest[1..].chars();

    while let Some(c) = chars.next() {
        if c == quote {
            *rest = chars.as_str();
            return Ok(value);
        }
        if c != '\\' {
            value.push(c);
            continue;
        }

        let Some(escaped) = chars.next() else {
            break;
        };
        if escaped == quote {
            value.push(quote);
        } else if quote == '"'
            && let Some(meaning) = unescape(escaped, &mut chars)
        {
            value.push_str(&meaning);
        } else {
            value.extend(['\\', escaped]);
        }
    }
    bail!("the value has no closing {quote}")
}

/// Returns what a backslash and `escaped` mean in double quotes. An octal code takes its digits from `following`.
fn unescape(escaped: char, following: &mut Chars<'_>) -> Option<String> {
    let meaning = match escaped {
        'a' => '\x07',
        'b' => '\x08',
        't' => '\t',
        'n' => '\n',
        'v' => '\x0b',
        'f' => '\x0c',
        'r' => '\r',
        '\\' => '\\',
        '0' => take_octal(following)?,
        // The variables are filled in afterwards, which turns these two into one dollar sign.
        '$' => return Some("$$".to_owned()),
        _ => return None,
    };
    Some(meaning.to_string())
}

/// Takes three octal digits, if they are the code of a character that a variable can hold.
fn take_octal(chars: &mut Chars<'_>) -> Option<char> {
    let (digits, after) = chars.as_str().split_at_checked(3)?;
    let code = u8::from_str_radix(digits, 8).ok()?;
    if code == 0 {
        return None;
    }

    *chars = after.chars();
    Some(char::from(code))
}
