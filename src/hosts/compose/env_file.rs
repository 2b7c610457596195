//! Reads `.env` and the files of `env_file`.

use std::path::Path;

use super::variables::Interpolator;
use super::{Env, read};

/// Each variable that uses a name without a value, with that name.
type Incomplete = Vec<(String, String)>;

/// Adds the variables of a file to `env`. A value may use those of the scopes `outer`, then those of `env`.
pub(super) fn load(
    path: &Path,
    outer: &[&Env],
    env: &mut Env,
    interpolator: &mut Interpolator,
) -> Result<(), String> {
    let loaded = parse(&read(path)?, outer, env, interpolator);
    loaded
        .map(drop)
        .map_err(|(line, why)| format!("{}, line {line}: {why}", path.display()))
}

/// Like [`load`], for a file with passwords: an error quotes nothing of it.
pub(in crate::hosts) fn load_private(
    path: &Path,
    shell: &Env,
    env: &mut Env,
) -> Result<Incomplete, String> {
    let loaded = parse(&read(path)?, &[shell], env, &mut Interpolator::default());
    loaded.map_err(|(line, _)| {
        format!(
            "{}, line {line}: cannot read the name, a quote or a ${{…}}",
            path.display()
        )
    })
}

/// An error has the number of its line.
fn parse(
    text: &str,
    outer: &[&Env],
    env: &mut Env,
    interpolator: &mut Interpolator,
) -> Result<Incomplete, (usize, String)> {
    let (mut rest, mut incomplete) = (text.trim_start(), Vec::new());
    while !rest.is_empty() {
        let before = &text[..text.len() - rest.len()];
        let earlier = std::mem::take(&mut interpolator.unset);
        let entry = take_entry(&mut rest, &[outer, &[env]].concat(), interpolator);
        if let Some((name, value)) = entry.map_err(|why| (before.split('\n').count(), why))? {
            incomplete.extend(
                interpolator
                    .unset
                    .iter()
                    .map(|it| (name.clone(), it.clone())),
            );
            env.insert(name, value);
        }
        interpolator.unset.extend(earlier);
        rest = rest.trim_start();
    }
    Ok(incomplete)
}

/// Reads `format: raw`, in which quotes and dollar signs mean nothing.
pub(super) fn load_raw(path: &Path, outer: &Env, env: &mut Env) -> Result<(), String> {
    for line in read(path)?.lines().map(str::trim_start) {
        let inherited = || Some((line, outer.get(line)?.as_str()));
        let entry = line.split_once('=').or_else(inherited);
        if let Some((name, value)) = entry.filter(|_| !line.starts_with('#')) {
            env.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

fn take_entry(
    rest: &mut &str,
    scopes: &[&Env],
    interpolator: &mut Interpolator,
) -> Result<Option<(String, String)>, String> {
    if rest.starts_with('#') {
        take_line(rest);
        return Ok(None);
    }
    let (name, after) = rest.split_at(rest.find(['=', ':', '\n']).unwrap_or(rest.len()));
    let exported = name.strip_prefix("export");
    let name = exported
        .filter(|name| name.starts_with([' ', '\t']))
        .unwrap_or(name)
        .trim();
    if name.is_empty() || name.contains(|c: char| !c.is_alphanumeric() && !"_.-[]".contains(c)) {
        return Err("write NAME=VALUE".to_owned());
    }
    let Some(after) = after.strip_prefix(['=', ':']) else {
        *rest = after;
        let value = scopes.iter().find_map(|scope| scope.get(name));
        return Ok(value.map(|value| (name.to_owned(), value.clone())));
    };
    *rest = after.trim_start_matches([' ', '\t', '\u{a0}']);
    let value = match rest.chars().next() {
        Some('\'') => take_quoted(rest, '\'')?,
        Some('"') => interpolator.fill(&take_quoted(rest, '"')?, scopes)?,
        _ => {
            let line = take_line(rest);
            interpolator.fill(line.split(" #").next().unwrap_or(line).trim_end(), scopes)?
        }
    };
    Ok(Some((name.to_owned(), value)))
}

fn take_line<'t>(rest: &mut &'t str) -> &'t str {
    let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
    *rest = after;
    line
}

fn take_quoted(rest: &mut &str, quote: char) -> Result<String, String> {
    let mut value = String::new();
    let mut chars = rest[1..].chars();
    while let Some(c) = chars.next() {
        if c == quote {
            *rest = chars.as_str();
            return Ok(value);
        }
        let escaped = if c == '\\' { chars.next() } else { None };
        let control = escaped.and_then(|letter| "abtnvfr".find(letter));
        let octal = chars.as_str().get(..3);
        let octal = octal.and_then(|digits| u8::from_str_radix(digits, 8).ok());
        match (quote, escaped, control, octal) {
            (_, None, ..) | ('"', Some('\\'), ..) => value.push(c),
            // These letters stand for the characters 7 to 13.
            ('"', _, Some(place), _) => value.push(char::from(7 + place as u8)),
            ('"', Some('0'), _, Some(code @ 1..)) => {
                value.push(code.into());
                chars.nth(2);
            }
            ('"', Some('$'), ..) => value.push_str("$$"),
            (_, Some(next), ..) if next == quote => value.push(quote),
            (_, Some(next), ..) => value.extend([c, next]),
        }
    }
    Err(format!("the value has no closing {quote}"))
}
