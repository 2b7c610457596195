//! Matches paths against the patterns of `COPY` and `.dockerignore`.

use std::path::{Path, PathBuf};

use crate::base::glob::{name_matches, wildcard};

use super::{paths, read};

/// The lines of `.dockerignore` as absolute patterns, each with whether it excludes. The last match decides.
#[derive(Default)]
pub(super) struct Ignore(Vec<(PathBuf, bool)>);

impl Ignore {
    pub(super) fn load(context: &Path, dockerfile: &str) -> Result<Ignore, String> {
        let files = [dockerfile, ""].map(|name| context.join(format!("{name}.dockerignore")));
        let file = files.iter().find(|file| file.is_file());
        let text = file.map(|file| read(file)).transpose()?.unwrap_or_default();
        let lines = text.lines().map(str::trim);
        let rules = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let rule = |line: &str| {
            let pattern = paths::join("/", line.trim_start_matches('!').trim());
            (pattern, !line.starts_with('!'))
        };
        Ok(Ignore(rules.map(rule).collect()))
    }

    /// `path` begins in the context.
    pub(super) fn excludes(&self, path: &Path) -> bool {
        let path = Path::new("/").join(path);
        let applies = |pattern| {
            let mut ancestors = path.ancestors().filter(|path| path.parent().is_some());
            ancestors.any(|path| matches(&parts(pattern), &parts(path)))
        };
        let last = self.0.iter().rfind(|(pattern, _)| applies(pattern));
        last.is_some_and(|(_, excludes)| *excludes)
    }

    /// Whether a line with `!` may bring back something in the directory `path`.
    pub(super) fn has_exception_in(&self, path: &Path) -> bool {
        let path = Path::new("/").join(path);
        let mut exceptions = self.0.iter().filter(|(_, excludes)| !excludes);
        exceptions.any(|(pattern, _)| {
            let mut starts = pattern.ancestors();
            starts.any(|start| matches(&parts(start), &parts(&path)))
        })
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
    let directories = expand(parent).into_iter().flat_map(std::fs::read_dir);
    let entries = directories.flatten().flatten();
    let found = entries.filter(|entry| {
        name_matches(
            name.as_encoded_bytes(),
            entry.file_name().as_encoded_bytes(),
        )
    });
    let mut found: Vec<_> = found.map(|entry| entry.path()).collect();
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
