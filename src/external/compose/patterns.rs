//! Matches paths against the patterns of `COPY` and `.dockerignore`.
//!
//! A pattern is a path whose names may have wildcards, such as `src/*.py`. In `.dockerignore`, `**` also stands for any
//! number of directories, and a pattern that matches a directory applies to all that is in it. Docker turns each of
//! those lines into a regular expression, and so do we.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use regex_lite::{Regex, escape};

use super::paths;
use crate::base::glob::name_matches;
use crate::os::text_file;

/// The lines of `.dockerignore`. The last one that applies to a path decides.
#[derive(Clone, Default)]
pub(super) struct Ignore {
    rules: Vec<Rule>,
}

#[derive(Clone)]
struct Rule {
    /// Matches each path to which the line applies.
    paths: Regex,
    /// Matches each directory in which the line may apply to something.
    directories: Regex,
    /// A line with `!` brings back what an earlier line has excluded.
    is_exception: bool,
}

impl Ignore {
    /// A file for one Dockerfile, such as `Dockerfile.dockerignore`, replaces the usual one.
    pub(super) fn load(context: &Path, dockerfile: &str) -> Result<Ignore> {
        let own = context.join(format!("{dockerfile}.dockerignore"));
        let usual = context.join(".dockerignore");
        let Some(file) = [own, usual].into_iter().find(|file| file.is_file()) else {
            return Ok(Ignore::default());
        };

        let text = text_file::read_small(&file).map_err(anyhow::Error::msg)?;
        Ignore::parse(&text).map_err(|why| anyhow!("{}: {why}", file.display()))
    }

    fn parse(text: &str) -> Result<Ignore, String> {
        let mut rules = Vec::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let line = line.trim();
            let exception = line.strip_prefix('!');
            let Some(pattern) = relative_pattern(exception.unwrap_or(line).trim()) else {
                continue;
            };

            let invalid =
                || format!("the pattern {line:?} is invalid; check its brackets and backslashes");
            rules.push(Rule::new(&pattern, exception.is_some()).ok_or_else(invalid)?);
        }
        Ok(Ignore { rules })
    }

    /// `path` begins in the context. No pattern excludes the context itself.
    pub(super) fn excludes(&self, path: &Path) -> bool {
        let path = text_of(path);
        let last = self.rules.iter().rfind(|rule| rule.paths.is_match(&path));
        !path.is_empty() && last.is_some_and(|rule| !rule.is_exception)
    }

    /// Whether a line with `!` may bring back something in the directory `path`.
    pub(super) fn has_exception_in(&self, path: &Path) -> bool {
        let path = text_of(path);
        let mut exceptions = self.rules.iter().filter(|rule| rule.is_exception);
        exceptions.any(|rule| rule.directories.is_match(&path))
    }
}

/// Leaves out needless slashes.
fn text_of(path: &Path) -> String {
    let path = PathBuf::from_iter(path.components());
    path.to_string_lossy().into_owned()
}

/// Resolves `.` and `..`. Returns `None` for a pattern that names the context itself, or leads out of it.
fn relative_pattern(written: &str) -> Option<String> {
    let context = Path::new("/context");
    let joined = paths::join(context, written.trim_start_matches('/'));

    let inside = text_of(joined.strip_prefix(context).ok()?);
    (!inside.is_empty()).then_some(inside)
}

impl Rule {
    /// Returns `None` if the pattern is invalid.
    fn new(pattern: &str, is_exception: bool) -> Option<Rule> {
        let paths = format!("{}(/.*)?", expression(pattern)?);

        // Any directory may follow the first `**`.
        let end = pattern.find("**").map_or(pattern.len(), |stars| stars + 2);
        let starts = Path::new(&pattern[..end]).ancestors();
        let directories = Vec::from_iter(starts.filter_map(|start| expression(&text_of(start))));

        let compile = |expression: &str| Regex::new(&format!("(?s)^({expression})$")).ok();
        Some(Rule {
            paths: compile(&paths)?,
            directories: compile(&directories.join("|"))?,
            is_exception,
        })
    }
}

/// Translates a pattern into a regular expression. Returns `None` if it ends inside a class or an escape.
fn expression(pattern: &str) -> Option<String> {
    // Docker takes a pattern such as `**.log` as a plain suffix.
    if let Some(suffix) = pattern.strip_prefix("**")
        && !suffix.starts_with('/')
        && !suffix.contains(['*', '?', '[', '\\'])
    {
        return Some(format!(".*{}", escape(suffix)));
    }

    let mut expression = String::new();
    let mut characters = pattern.chars().peekable();
    while let Some(character) = characters.next() {
        expression += &match character {
            '*' if characters.next_if_eq(&'*').is_some() => {
                characters.next_if_eq(&'/');
                let is_last = characters.peek().is_none();
                String::from(if is_last { ".*" } else { "(.*/)?" })
            }
            '*' => "[^/]*".to_owned(),
            '?' => "[^/]".to_owned(),
            '[' => class(&mut characters)?,
            '\\' => literal(characters.next()?),
            _ => literal(character),
        };
    }
    Some(expression)
}

/// Translates the class whose `[` has just been read.
fn class(characters: &mut impl Iterator<Item = char>) -> Option<String> {
    let mut class = String::from("[");
    loop {
        match characters.next()? {
            ']' => return Some(class + "]"),
            '\\' => class += &literal(characters.next()?),
            special @ ('^' | '-') => class.push(special),
            other => class += &literal(other),
        }
    }
}

fn literal(character: char) -> String {
    escape(&character.to_string())
}

/// Returns the paths that exist and match `pattern`.
pub(super) fn expand(pattern: &Path) -> Vec<PathBuf> {
    if pattern.exists() {
        return vec![pattern.to_owned()];
    }
    let (Some(parent), Some(name)) = (pattern.parent(), pattern.file_name()) else {
        return Vec::new();
    };

    let mut found = Vec::new();
    for directory in expand(parent) {
        let Ok(entries) = fs::read_dir(directory) else {
            continue;
        };
        for entry in entries.flatten() {
            let own_name = entry.file_name();
            if name_matches(&name.to_string_lossy(), &own_name.to_string_lossy()) {
                found.push(entry.path());
            }
        }
    }

    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_docker() {
        for (lines, excluded, kept) in [
            ("notes[0-9]*", "notes1.txt notes2/a", "notes-final a/notes1"),
            ("[^a-c]", "d ^ -", "b"),
            ("[!a]", "! a", "b"),
            (r"[a\-c]", "a - c", "b"),
            (r"\*", "*", "a"),
            ("caf?", "café", "caf caf/e"),
            ("a+(b)", "a+(b)", "aab"),
            ("*.log", "x.log", "a/x.log"),
            ("**.log", "x.log a/b/x.log", "xlog"),
            ("**/tmp", "tmp a/b/tmp/x", "atmp"),
            ("a/**", "a/b a/b/c", "a"),
            ("a/**/b", "a/b a/x/y/b", "a/xb"),
            ("/a/./b/../c/", "a/c", "a/b"),
            ("../a\n.", "", "a"),
            ("#a\n #b", "#b", "#a"),
            ("*\n! a\na/b", "c a/b", "a a/c"),
        ] {
            let ignore = Ignore::parse(lines).unwrap();

            for path in excluded.split_whitespace() {
                assert!(ignore.excludes(Path::new(path)), "{lines} keeps {path}");
            }
            for path in kept.split_whitespace().chain([""]) {
                assert!(!ignore.excludes(Path::new(path)), "{lines} excludes {path}");
            }
        }
    }

    #[test]
    fn exception_leads_only_through_the_directories_that_it_can_reach() {
        for (line, directory, expected) in [
            ("!a/*/c", "a/b", true),
            ("!a/*/c", "b", false),
            ("!a/**/c", "a/x/y", true),
            ("!**.md", "a/b", true),
        ] {
            let ignore = Ignore::parse(line).unwrap();

            assert_eq!(
                ignore.has_exception_in(Path::new(directory)),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn invalid_pattern_is_refused() {
        for line in ["a[", "[z-a]", r"a\"] {
            assert!(Ignore::parse(line).is_err(), "{line}");
        }
    }
}
