//! The small tools with which the rewriting takes a string apart, and puts a [`Text`] together.

use std::path::Path;

use crate::external::programs::{Part, Text};

pub(super) fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || "_-./".contains(c)
}

/// Removes the characters that `keeps` accepts from the start of `rest`, and returns them.
pub(super) fn take_while<'t>(rest: &mut &'t str, keeps: impl Fn(char) -> bool) -> &'t str {
    let end = rest.find(|c| !keeps(c)).unwrap_or(rest.len());
    let (taken, after) = rest.split_at(end);
    *rest = after;
    taken
}

pub(super) fn literal(text: impl Into<String>) -> Text {
    vec![Part::Literal(text.into())]
}

/// Returns the place of a container's `path` in the node's copy of the files, followed by `end`.
pub(super) fn in_copy(path: &Path, end: &str) -> Text {
    vec![
        Part::Root,
        Part::Literal(format!("{}{end}", path.display())),
    ]
}

/// Two literals in a row become one.
pub(super) fn append(text: &mut Text, parts: Text) {
    for part in parts {
        match (text.last_mut(), part) {
            (Some(Part::Literal(last)), Part::Literal(next)) => *last += &next,
            (_, Part::Literal(next)) if next.is_empty() => {}
            (_, part) => text.push(part),
        }
    }
}
