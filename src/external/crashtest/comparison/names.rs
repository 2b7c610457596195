//! Matches keys whose names contain a random part, such as `session:x7Kp`.
//!
//! Suppose that two runs without faults leave these keys:
//!
//! ```text
//! first run     session:x7    session:count
//! second run    session:k2    session:count
//! ```
//!
//! The word after `session:` has varied. From then on, only a word that both runs have there is *stable*, and `*` stands
//! for any other one. So `session:zz` gets the general name `session:*`, while `session:count` keeps its own. The keys
//! with one general name are compared as one table.
//!
//! In each prefix that this module stores, the earlier words are already general, as in `session:*:cart`.

use std::collections::HashSet;

const SEPARATORS: [char; 4] = [':', '.', '/', ' '];

#[derive(Default)]
pub(super) struct Names {
    /// The prefixes after which a word has varied. Each is empty or ends with a separator, such as `session:`.
    varying: HashSet<String>,
    /// The prefixes that all compared runs have. Each ends with a word, such as `session:count`.
    shared: HashSet<String>,
}

/// Puts a `*` in place of each word that `keeps` refuses. `keeps` gets the name up to the end of a word, and that word.
fn replace_words(name: &str, keeps: impl Fn(&str, &str) -> bool) -> String {
    let mut replaced = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let word = without_separator(part);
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
    let replaced = pairs.filter(|(word, general_word)| word != general_word);
    replaced.map(|(word, _)| word)
}

fn without_separator(part: &str) -> &str {
    part.strip_suffix(SEPARATORS).unwrap_or(part)
}

fn without_last_word(prefix: &str) -> &str {
    match prefix.rfind(SEPARATORS) {
        Some(separator) => &prefix[..=separator],
        None => "",
    }
}

impl Names {
    /// Learns which words vary, from the names that two runs without faults have left.
    pub(super) fn learn(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        if one == other {
            return;
        }

        // We go from left to right, because a prefix has a `*` for each earlier word that has varied. The longest name
        // of `one` sets the end.
        for position in 0.. {
            let prefixes_of_one = self.prefixes(one, position);
            let prefixes_of_other = self.prefixes(other, position);
            if prefixes_of_one.is_empty() {
                break;
            }
            self.learn_last_words(&prefixes_of_one, &prefixes_of_other);
        }
    }

    /// Returns the prefixes of `names` that end with the word at `position`. A shorter name has none.
    fn prefixes(&self, names: &HashSet<String>, position: usize) -> HashSet<String> {
        let prefix = |name: &String| {
            let mut parts = name.split_inclusive(SEPARATORS);
            let earlier: String = parts.by_ref().take(position).collect();
            let word = without_separator(parts.next()?);

            Some(self.general(&earlier) + word)
        };
        names.iter().filter_map(prefix).collect()
    }

    /// Takes the prefixes of two runs, all with the same number of words.
    fn learn_last_words(&mut self, one: &HashSet<String>, other: &HashSet<String>) {
        // A word that an earlier run lacked must not become stable, although these two have it. This test comes first,
        // because the loop below would also make it refuse the words that we see for the first time.
        let mut shared = one & other;
        shared.retain(|prefix| self.ends_in_stable_word(prefix));
        self.shared.extend(shared);

        for varied in one.symmetric_difference(other) {
            self.shared.remove(varied);
            self.varying.insert(without_last_word(varied).to_owned());
        }
    }

    fn ends_in_stable_word(&self, prefix: &str) -> bool {
        let has_varied_here = self.varying.contains(without_last_word(prefix));
        !has_varied_here || self.shared.contains(prefix)
    }

    /// Returns the name with a `*` for each word that is not stable.
    pub(super) fn general(&self, name: &str) -> String {
        replace_words(name, |prefix, _| self.ends_in_stable_word(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(run: &str) -> HashSet<String> {
        run.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn word_is_stable_only_if_all_runs_have_it() {
        let mut names = Names::default();
        names.learn(
            &keys("session:x7:cart,session:count"),
            &keys("session:k2:cart,session:count"),
        );
        names.learn(
            &keys("session:x7:cart,session:count,session:a1"),
            &keys("session:x7:cart,session:count"),
        );

        for (name, general) in [
            ("session:count", "session:count"),
            ("session:zz", "session:*"),
            ("session:x7:cart", "session:*:cart"),
            ("user:zz", "user:zz"),
        ] {
            assert_eq!(names.general(name), general, "{name}");
        }
    }
}
