//! Matches keys whose names contain a random part, such as `session:x7Kp`.
//!
//! A name consists of words. Where two runs without faults have left different words behind the same earlier ones, a word
//! counts only if all those runs have it. `*` stands for any other word. The keys that then have one name are compared as
//! one table.

use std::collections::HashSet;

const SEPARATORS: [char; 4] = [':', '.', '/', ' '];

#[derive(Default)]
pub(super) struct Names {
    /// The beginnings behind which a word has varied, such as `session:`.
    open: HashSet<String>,
    /// The beginnings that all runs have, such as `session:count`.
    shared: HashSet<String>,
}

/// Puts a `*` in place of each word that `keeps` refuses. `keeps` gets the name up to the end of a word, and that word.
fn replace_words(name: &str, mut keeps: impl FnMut(&str, &str) -> bool) -> String {
    let mut replaced = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let word = part.strip_suffix(SEPARATORS).unwrap_or(part);
        let separator = &part[word.len()..];

        let word_start = replaced.len();
        replaced += word;
        if !keeps(&replaced, word) {
            replaced.replace_range(word_start.., "*");
        }
        replaced += separator;
    }
    replaced
}

/// Returns one pattern for keys such as `job:1` and `job:2`.
pub(super) fn without_numbers(name: &str) -> String {
    replace_words(name, |_, word| !word.contains(|c: char| c.is_ascii_digit()))
}

/// Returns the words of `name` for which `general` has a `*`.
pub(super) fn replaced_words<'a>(name: &'a str, general: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = name.split(SEPARATORS).zip(general.split(SEPARATORS));
    let replaced = pairs.filter(|(own, general)| own != general);
    replaced.map(|(own, _)| own)
}

fn without_last_word(beginning: &str) -> &str {
    match beginning.rfind(SEPARATORS) {
        Some(separator) => &beginning[..=separator],
        None => "",
    }
}

impl Names {
    /// Returns the beginnings of `names` that end with the word at `position`.
    fn beginnings(&self, names: &HashSet<String>, position: usize) -> HashSet<String> {
        let mut found = HashSet::new();
        for name in names {
            let mut current = 0;
            replace_words(name, |beginning, _| {
                if current == position {
                    found.insert(beginning.to_owned());
                }
                current += 1;
                self.keeps(beginning)
            });
        }
        found
    }

    /// Takes the names that two runs without faults have left.
    pub(super) fn learn(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        if one == other {
            return;
        }

        // We go from left to right, because the beginning of a name has a `*` for each earlier word that has varied.
        for position in 0.. {
            let mine = self.beginnings(one, position);
            let theirs = self.beginnings(other, position);
            if mine.is_empty() {
                break;
            }
            self.learn_last_words(&mine, &theirs);
        }
    }

    /// Takes the beginnings of two runs, all with the same number of words.
    fn learn_last_words(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        let mut shared = one & other;
        shared.retain(|beginning| self.keeps(beginning));
        self.shared.extend(shared);

        for varied in one.symmetric_difference(other) {
            self.shared.remove(varied);
            self.open.insert(without_last_word(varied).to_owned());
        }
    }

    /// Whether the last word of this beginning counts.
    fn keeps(&self, beginning: &str) -> bool {
        !self.open.contains(without_last_word(beginning)) || self.shared.contains(beginning)
    }

    /// Returns the name with a `*` for each word that does not count.
    pub(super) fn general(&self, name: &str) -> String {
        replace_words(name, |beginning, _| self.keeps(beginning))
    }
}
