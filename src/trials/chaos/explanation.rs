//! Finds a few operations that show why a history is not linearizable.

use std::time::Instant;

use crate::check::short_cases::short_case;
use crate::check::{Explanation, History, explain};

/// An explanation with more operations is hard to read, so the search continues.
const MAX_OPERATIONS: usize = 5;

/// Each key costs a pass over the history.
const MAX_KEYS: usize = 50;

/// Explains why `history` is not linearizable. `key` is known to violate it, but another key may
/// have a shorter explanation.
pub(super) fn shortest_explanation(
    history: &History,
    key: usize,
    deadline: Instant,
) -> Option<Explanation> {
    match shortest_case(history, [key].into_iter().chain(0..history.keys.len())) {
        Some(case) if length(&case) <= MAX_OPERATIONS => Some(case),
        case => case
            .into_iter()
            .chain(explain(history, key, deadline))
            .min_by_key(length),
    }
}

/// Returns the shortest stale read or lost write in the first of `keys`.
pub(super) fn shortest_case(
    history: &History,
    keys: impl Iterator<Item = usize>,
) -> Option<Explanation> {
    let cases = keys
        .take(MAX_KEYS)
        .filter_map(|key| short_case(history, key));
    cases
        .map(|case| case.explanation(history))
        .min_by_key(length)
}

fn length(explanation: &Explanation) -> usize {
    explanation.operations.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Write;
    use std::time::Duration;

    /// Parses steps such as `"1 write 5"`: client 1 writes 5. Each completes before the next
    /// begins.
    fn history(steps: &[String]) -> History {
        let mut lines = String::new();
        for step in steps {
            let words: Vec<&str> = step.split(' ').collect();
            let (process, f, value) = (words[0], words[1], words[2]);
            for kind in ["invoke", "ok"] {
                let _ = writeln!(
                    lines,
                    r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"k","value":{value}}}"#
                );
            }
        }
        History::from_json_lines(&lines).expect("a history")
    }

    #[test]
    fn explanation_stays_short_despite_many_deletes() {
        let mut steps: Vec<String> = Vec::new();
        for n in 0..40 {
            steps.push(format!("1 write {n}"));
            steps.push("2 delete null".to_owned());
        }
        // The key is missing although no delete explains it. A later read is also stale.
        steps.extend(
            ["1 write 100", "2 read null", "1 write 101", "1 write 102"].map(str::to_owned),
        );
        steps.push("2 read 101".to_owned());
        let history = history(&steps);
        let soon = Instant::now() + Duration::from_secs(60);
        let plain = explain(&history, 0, soon).expect("it is not linearizable");
        assert!(plain.operations.len() > MAX_OPERATIONS);
        let short = shortest_explanation(&history, 0, soon).expect("it is not linearizable");
        assert_eq!(short.operations.len(), 3);
    }

    #[test]
    fn violation_that_depends_on_a_delete_is_explained_with_it() {
        let steps = ["1 write 1", "1 delete null", "2 read 1"].map(str::to_owned);
        let soon = Instant::now() + Duration::from_secs(60);
        let short =
            shortest_explanation(&history(&steps), 0, soon).expect("it is not linearizable");
        assert_eq!(short.operations.len(), 3);
    }
}
