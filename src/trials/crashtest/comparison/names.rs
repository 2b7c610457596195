//! Matches keys whose names contain a random part, such as `session:x7Kp`.
//!
//! A name consists of words. Once two runs without faults have left different names, only the words that all those runs
//! share count, and `*` stands for any other word. The keys that then have one name are compared as one table.

use std::collections::HashSet;

const SEPARATORS: [char; 4] = [':', '.', '/', ' '];

#[derive(Default)]
pub(super) struct Names {
    /// `None` as long as all names agree.
    shared_words: Option<HashSet<String>>,
}

fn replace_words(name: &str, keeps: impl Fn(&str) -> bool) -> String {
    let mut replaced = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let word = part.strip_suffix(SEPARATORS).unwrap_or(part);
        replaced += if keeps(word) { word } else { "*" };
        replaced += &part[word.len()..];
    }
    replaced
}

/// Returns one pattern for keys such as `job:1` and `job:2`.
pub(super) fn without_numbers(name: &str) -> String {
    replace_words(name, |word| {
        !word.contains(|c: char| c.is_ascii_digit() || c == '<')
    })
}

impl Names {
    /// Takes the names that two runs without faults have left.
    pub(super) fn learn(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        if one == other {
            return;
        }
        let words = |names: &HashSet<String>| -> HashSet<String> {
            names
                .iter()
                .flat_map(|name| name.split(SEPARATORS))
                .map(str::to_owned)
                .collect()
        };
        let shared = self.shared_words.get_or_insert_with(|| words(one));
        let others = words(other);
        shared.retain(|word| others.contains(word));
    }

    pub(super) fn general(&self, name: &str) -> String {
        replace_words(name, |word| {
            self.shared_words
                .as_ref()
                .is_none_or(|all| all.contains(word))
        })
    }
}
