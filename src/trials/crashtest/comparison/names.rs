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

/// `keeps` gets the name up to a word, and that word.
fn replace_words(name: &str, mut keeps: impl FnMut(&str, &str) -> bool) -> String {
    let mut replaced = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let (start, word) = (
            replaced.len(),
            part.strip_suffix(SEPARATORS).unwrap_or(part),
        );
        replaced += word;
        if !keeps(&replaced, word) {
            replaced.replace_range(start.., "*");
        }
        replaced += &part[word.len()..];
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
    pairs.filter(|(own, general)| own != general).map(|it| it.0)
}

fn without_last_word(beginning: &str) -> &str {
    &beginning[..beginning.rfind(SEPARATORS).map_or(0, |at| at + 1)]
}

impl Names {
    /// Returns the beginnings of `names` that end with the word at `position`.
    fn beginnings(&self, names: &HashSet<String>, position: usize) -> HashSet<String> {
        let mut found = HashSet::new();
        for name in names {
            let mut positions = 0..;
            replace_words(name, |beginning, _| {
                found.extend((positions.next() == Some(position)).then(|| beginning.to_owned()));
                self.keeps(beginning)
            });
        }
        found
    }

    /// Takes the names that two runs without faults have left.
    pub(super) fn learn(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        for position in (0..).take_while(|_| one != other) {
            let [one, other] = [one, other].map(|names| self.beginnings(names, position));
            if one.is_empty() {
                break;
            }
            let shared = Vec::from_iter(
                one.intersection(&other)
                    .filter(|it| self.keeps(it))
                    .cloned(),
            );
            self.shared.extend(shared);
            for varied in one.symmetric_difference(&other) {
                self.shared.remove(varied);
                self.open.insert(without_last_word(varied).to_owned());
            }
        }
    }

    fn keeps(&self, beginning: &str) -> bool {
        !self.open.contains(without_last_word(beginning)) || self.shared.contains(beginning)
    }

    pub(super) fn general(&self, name: &str) -> String {
        replace_words(name, |beginning, _| self.keeps(beginning))
    }
}
