//! Matches paths against the patterns of `COPY` and `.dockerignore`.
//!
//! A pattern is a path whose names may have wildcards, such as `src/*.py`. In `.dockerignore`, `**` also stands for any
//! number of directories, and a pattern that matches a directory applies to all that is in it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::paths;
use crate::base::glob::{name_matches, wildcard};
use crate::os::text_file;

/// The lines of `.dockerignore`. The last one that applies to a path decides.
#[derive(Default)]
pub(super) struct Ignore {
    rules: Vec<Rule>,
}

struct Rule {
    /// It begins with `/`, which stands for the context.
    pattern: PathBuf,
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
        let rules = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .map(Rule::parse)
            .collect();
        Ok(Ignore { rules })
    }

    /// `path` begins in the context.
    pub(super) fn excludes(&self, path: &Path) -> bool {
        let path = Path::new("/").join(path);
        let last = self.rules.iter().rfind(|rule| rule.applies_to(&path));
        last.is_some_and(|rule| !rule.is_exception)
    }

    /// Whether a line with `!` may bring back something in the directory `path`.
    pub(super) fn has_exception_in(&self, path: &Path) -> bool {
        let path = Path::new("/").join(path);
        let mut exceptions = self.rules.iter().filter(|rule| rule.is_exception);
        exceptions.any(|rule| rule.leads_through(&path))
    }
}

impl Rule {
    fn parse(line: &str) -> Rule {
        Rule {
            pattern: paths::join("/", line.trim_start_matches('!').trim()),
            is_exception: line.starts_with('!'),
        }
    }

    /// Whether the pattern matches `path`, or a directory above it other than the context itself.
    fn applies_to(&self, path: &Path) -> bool {
        let mut ancestors = path.ancestors().filter(|above| above.parent().is_some());
        ancestors.any(|above| matches(&parts(&self.pattern), &parts(above)))
    }

    /// Whether a beginning of the pattern matches `directory`.
    fn leads_through(&self, directory: &Path) -> bool {
        let mut starts = self.pattern.ancestors();
        starts.any(|start| matches(&parts(start), &parts(directory)))
    }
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
            if name_matches(name.as_encoded_bytes(), own_name.as_encoded_bytes()) {
                found.push(entry.path());
            }
        }
    }

    found.sort();
    found
}

fn parts(path: &Path) -> Vec<&[u8]> {
    path.iter().map(|part| part.as_encoded_bytes()).collect()
}

fn matches(pattern: &[&[u8]], path: &[&[u8]]) -> bool {
    let step = |pattern: &[&[u8]], part: &&[u8]| name_matches(pattern[0], part).then_some(1);
    wildcard(pattern, path, &&b"**"[..], step)
}
