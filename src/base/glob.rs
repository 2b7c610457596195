//! Matches names against patterns with `*`, `?`, `[a-z]` and `[^a-z]`.
//!
//! A class is the only escape, as in `[*]`. A `[` that nothing closes stands for itself.
//!
//! A crash test matches millions of keys against parts of patterns, so this compiles and allocates nothing. The tests
//! compare it with the `glob` crate.

pub(crate) fn name_matches(mut pattern: &str, mut name: &str) -> bool {
    // Only the latest star is retried, which bounds the time.
    let mut retry = None;

    while let Some((character, later)) = split_first(name) {
        if let Some(after_star) = pattern.strip_prefix('*') {
            pattern = after_star;
            retry = Some((pattern, name));
        } else if let Some(rest) = consume(pattern, character) {
            (pattern, name) = (rest, later);
        } else if let Some((after_star, tried)) = retry
            && let Some((_, shorter)) = split_first(tried)
        {
            (pattern, name) = (after_star, shorter);
            retry = Some((pattern, name));
        } else {
            return false;
        }
    }
    pattern.chars().all(|character| character == '*')
}

fn split_first(text: &str) -> Option<(char, &str)> {
    let mut characters = text.chars();
    Some((characters.next()?, characters.as_str()))
}

/// Returns the rest of `pattern` if its first element matches `character`.
fn consume(pattern: &str, character: char) -> Option<&str> {
    if let Some((class, rest)) = Class::parse(pattern) {
        return class.matches(character).then_some(rest);
    }

    let (first, rest) = split_first(pattern)?;
    (first == '?' || first == character).then_some(rest)
}

struct Class<'a> {
    is_negated: bool,
    /// Characters and ranges, such as `_a-z`.
    members: &'a str,
}

impl<'a> Class<'a> {
    /// Returns the class with which `pattern` begins, and the rest.
    fn parse(pattern: &'a str) -> Option<(Class<'a>, &'a str)> {
        let inside = pattern.strip_prefix('[')?;
        let is_negated = inside.starts_with('^');
        let inside = &inside[usize::from(is_negated)..];

        // A class is never empty, so its first member may be a `]`.
        let mut later = inside.char_indices().skip(1);
        let (end, _) = later.find(|(_, character)| *character == ']')?;

        let members = &inside[..end];
        Some((
            Class {
                is_negated,
                members,
            },
            &inside[end + 1..],
        ))
    }

    fn matches(&self, character: char) -> bool {
        let mut members = self.members;
        while let Some((low, rest)) = split_first(members) {
            let range_end = rest.strip_prefix('-').and_then(split_first);
            let (high, rest) = range_end.unwrap_or((low, rest));

            if (low..=high).contains(&character) {
                return !self.is_negated;
            }
            members = rest;
        }
        self.is_negated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all texts of up to `length` of these parts.
    fn texts(parts: &[&str], length: usize) -> Vec<String> {
        let mut all = vec![String::new()];
        if length > 0 {
            for start in texts(parts, length - 1) {
                all.extend(parts.iter().map(|part| format!("{start}{part}")));
            }
        }
        all
    }

    #[test]
    fn all_short_patterns_match_as_in_the_glob_crate() {
        let names = texts(&["a", "b", "é", "-", "]", "^"], 2);
        let mut compared = 0;

        for pattern in texts(&["a", "é", "-", "*", "?", "[", "[^", "]"], 5) {
            // That crate negates with `!`, and refuses some patterns that we take literally.
            let Ok(reference) = glob::Pattern::new(&pattern.replace("[^", "[!")) else {
                continue;
            };

            // Inside a class or after one, the replacement may have changed a literal.
            if pattern.matches('[').count() > 1 && pattern.contains('^') {
                continue;
            }

            for name in &names {
                assert_eq!(
                    name_matches(&pattern, name),
                    reference.matches(name),
                    "{pattern} {name}"
                );
            }
            compared += 1;
        }
        assert!(compared > 10_000, "{compared}");
    }

    #[test]
    fn range_does_not_match_its_hyphen() {
        assert!(name_matches("job[0-9]*", "job12"));
        assert!(!name_matches("job[0-9]*", "job-total"));
    }

    #[test]
    fn unclosed_bracket_and_backslash_stand_for_themselves() {
        assert!(name_matches("a[*", "a[1"));
        assert!(name_matches(r"App\Jobs\*", r"App\Jobs\Mail"));
    }
}
