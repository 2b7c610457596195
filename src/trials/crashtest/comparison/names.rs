//! Matches keys whose names contain a random part, such as `session:x7Kp`.
//!
//! A name consists of words. Once two runs without faults have left different names, a word counts only if all those
//! runs have it behind the same earlier words. `*` stands for any other word. The keys that then have one name are
//! compared as one table.

use std::collections::HashSet;

const SEPARATORS: [char; 4] = [':', '.', '/', ' '];

#[derive(Default)]
pub(super) struct Names {
    /// The shared beginnings of names, such as `session:*:user`. `None` as long as all names agree.
    beginnings: Option<HashSet<String>>,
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
    replace_words(name, |_, word| {
        !word.contains(|c: char| c.is_ascii_digit() || c == '<')
    })
}

/// Returns the beginnings of `names` that end with the word at `position`. `shared` has the shorter ones.
fn beginnings(
    names: &HashSet<String>,
    position: usize,
    shared: &HashSet<String>,
) -> HashSet<String> {
    let mut found = HashSet::new();
    for name in names {
        let mut positions = 0..;
        replace_words(name, |beginning, _| {
            found.extend((positions.next() == Some(position)).then(|| beginning.to_owned()));
            shared.contains(beginning)
        });
    }
    found
}

impl Names {
    /// Takes the names that two runs without faults have left.
    pub(super) fn learn(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        if one == other {
            return;
        }
        let mut shared = HashSet::new();
        for position in 0.. {
            let [one, other] = [one, other].map(|names| beginnings(names, position, &shared));
            if one.is_empty() {
                break;
            }
            shared.extend(
                one.intersection(&other)
                    .filter(|it| self.keeps(it))
                    .cloned(),
            );
        }
        self.beginnings = Some(shared);
    }

    fn keeps(&self, beginning: &str) -> bool {
        self.beginnings
            .as_ref()
            .is_none_or(|all| all.contains(beginning))
    }

    pub(super) fn general(&self, name: &str) -> String {
        replace_words(name, |beginning, _| self.keeps(beginning))
    }
}
