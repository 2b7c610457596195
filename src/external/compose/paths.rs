//! Reads paths, and the names of the settings that hold them.

use std::path::{Component, Path, PathBuf};

/// These words in the name of a variable, an option or a file say what it holds.
pub(super) const DATA_WORDS: [&str; 11] = [
    "data",
    "db",
    "file",
    "log",
    "logs",
    "snapshots",
    "sqlite",
    "state",
    "storage",
    "store",
    "wal",
];

/// Returns the place in the folder `to` of a `path` in the folder `from`. Any other path stays as it is.
pub(super) fn moved(path: &Path, from: &Path, to: &Path) -> PathBuf {
    match path.strip_prefix(from) {
        Ok(rest) if from != to => join(to, rest),
        _ => path.to_owned(),
    }
}

/// Joins two paths, and resolves `.` and `..` without the file system.
pub(super) fn join(base: impl AsRef<Path>, path: impl AsRef<Path>) -> PathBuf {
    let mut joined = PathBuf::new();
    for component in base.as_ref().join(path).components() {
        if component == Component::ParentDir {
            joined.pop();
        } else {
            joined.push(component);
        }
    }
    joined
}

/// Returns the path that a source of `COPY` names. As in BuildKit, `..` stops at the context. Only if that finds nothing
/// may the source lie outside.
pub(super) fn in_context(context: &Path, source: &str) -> PathBuf {
    let inside = join("/", source);
    let inside = join(context, inside.strip_prefix("/").unwrap_or(&inside));
    if super::patterns::expand(&inside).is_empty() {
        return join(context, source.trim_start_matches('/'));
    }
    inside
}

pub(super) fn is_pattern(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().contains(['*', '?', '['])
}

pub(super) fn looks_like_data(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_word = |word: &str| DATA_WORDS.contains(&word);
    match name.rsplit_once('.') {
        Some((stem, "json")) => is_word(stem),
        Some((_, ending)) => is_word(ending),
        None => !path.is_file() && name.split(|c: char| !c.is_alphabetic()).any(is_word),
    }
}

pub(super) fn has_ending(path: &Path, endings: &[&str]) -> bool {
    path.extension()
        .is_some_and(|own| endings.iter().any(|ending| own == *ending))
}

/// Whether the name of a variable or an option has one of `words`.
pub(super) fn names(label: &str, words: &[&str]) -> bool {
    label
        .split(['_', '-'])
        .any(|part| words.iter().any(|word| word.eq_ignore_ascii_case(part)))
}
