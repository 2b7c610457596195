//! Finds the few operations that show a violation of a history, so that a report can draw them.

use std::time::Instant;

use crate::check::history::Operation;
use crate::check::short_cases::short_case;
use crate::check::{
    Contradiction, Explanation, History, Property, explain, explain_sequential, witness,
};
use crate::trials::chaos::verdict::JUDGING_TIMEOUT;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::Witness;

/// An explanation with more operations is hard to read, so the search continues.
const MAX_OPERATIONS: usize = 5;

/// Each key costs a pass over the history.
const MAX_KEYS: usize = 50;

/// Describes a violation of `history`, with an explanation if its operations have no valid order.
pub(super) fn explain_violation(
    history: &History,
    contradiction: Contradiction,
    run: &RecordedRun,
) -> Witness {
    let Contradiction {
        invariant,
        why,
        key,
        operations,
        order,
    } = contradiction;
    let deadline = Instant::now() + JUDGING_TIMEOUT;

    // Only a violation of linearizability has a key.
    let explanation = match key {
        Some(key) => shortest_explanation(history, key, deadline),
        None if invariant == Property::Sequential.invariant() => {
            Some(explain_sequential(history, &operations, &order, deadline))
        }
        None => None,
    };
    let (cited, operations) = match &explanation {
        Some(found) => (&found.history, &found.operations),
        None => (history, &operations),
    };

    let node_of = |operation: &Operation| run.node_of(operation).map(ToString::to_string);
    let description = if operations.is_empty() {
        why
    } else {
        witness::describe(cited, operations, &node_of)
    };
    Witness {
        invariant: invariant.to_owned(),
        description,
        events: invocations(cited, operations),
        explanation,
    }
}

fn invocations(history: &History, operations: &[usize]) -> Vec<usize> {
    operations
        .iter()
        .map(|index| history.operations[*index].invoked)
        .collect()
}

/// Explains why `history` is not linearizable. `key` is known to violate it, but another key may
/// have a shorter explanation.
fn shortest_explanation(history: &History, key: usize, deadline: Instant) -> Option<Explanation> {
    let keys = [key].into_iter().chain(0..history.keys.len());
    let case = shortest_case(history, keys);
    if case
        .as_ref()
        .is_some_and(|case| length(case) <= MAX_OPERATIONS)
    {
        return case;
    }

    // The general search is slower, but explains any violation.
    let searched = explain(history, key, deadline);
    case.into_iter().chain(searched).min_by_key(length)
}

/// Returns the shortest stale read or lost write among the first [`MAX_KEYS`] of `keys`.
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
