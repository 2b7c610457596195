//! Finds the few operations that show a violation, and puts them into one sentence, with their keys, values and nodes:
//!
//! ```text
//! node-3 returned x = 1 after x = 2 was acknowledged
//! ```
//!
//! Most violations are a result that something earlier has outdated. Any other is told as a list of its operations.

use crate::check::history::{Call, Completion, Operation};
use crate::check::short_cases::short_case;
use crate::check::{
    Budget, Contradiction, Explanation, History, Property, explain, explain_sequential,
};

/// Each key costs a pass over the history.
const MAX_KEYS: usize = 50;
/// So many operations tell a stale read: a write, a later one, and the read.
const MAX_OF_STALE_READ: usize = 3;
/// An explanation with more operations is hard to read.
const MAX_LISTED: usize = 5;
/// The end of a longer value is quoted, because a value that grows differs there.
const MAX_VALUE_CHARACTERS: usize = 40;

/// Returns the node that has answered an operation, if that is known.
pub(crate) type NodeOf<'a> = &'a dyn Fn(&Operation) -> Option<String>;

/// What shows a violation.
#[derive(Debug, Clone)]
pub(crate) struct Witness {
    pub invariant: String,
    pub description: String,
    /// The operations that show the violation, by the number of their invocation in the history.
    pub events: Vec<usize>,
    /// The smallest set of operations that have no valid order, if the violation is of that kind.
    pub explanation: Option<Explanation>,
}

impl Witness {
    pub(crate) fn new(invariant: &str, description: String) -> Witness {
        Witness {
            invariant: invariant.to_owned(),
            description,
            events: Vec::new(),
            explanation: None,
        }
    }

    pub(crate) fn of(
        found: Contradiction,
        history: &History,
        budget: Budget,
        node_of: NodeOf,
    ) -> Witness {
        let explanation = match found.key {
            Some(key) => shortest_explanation(history, key, budget),
            None if found.invariant == Property::Sequential.invariant() => Some(
                explain_sequential(history, &found.operations, &found.order, budget),
            ),
            None => None,
        };
        let (history, numbers) = match &explanation {
            Some(explanation) => (&explanation.history, &explanation.operations),
            None => (history, &found.operations),
        };

        let mut witness = Witness::new(found.invariant, found.why);
        if !numbers.is_empty() {
            witness.description = describe(history, numbers, node_of);
        }
        witness.events = Vec::from_iter(numbers.iter().map(|n| history.operations[*n].invoked));
        witness.explanation = explanation;
        witness
    }

    pub(crate) fn is_loss(&self) -> bool {
        self.invariant == Property::NoLostAcks.invariant()
    }
}

/// Explains why `history` is not linearizable. `key` is known to violate it, but another key may
/// have a shorter explanation.
fn shortest_explanation(history: &History, key: usize, budget: Budget) -> Option<Explanation> {
    let keys = [key].into_iter().chain(0..history.keys.len());
    let case = shortest_case(history, keys);
    if case.as_ref().is_some_and(|case| length(case) <= MAX_LISTED) {
        return case;
    }

    // The general search is slower, but explains any violation.
    let searched = explain(history, key, budget);
    case.into_iter().chain(searched).min_by_key(length)
}

/// Returns the shortest stale read or lost write among the first [`MAX_KEYS`] of `keys`.
pub(crate) fn shortest_case(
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

/// `numbers` are indices in the operations of `history`.
pub(crate) fn describe(history: &History, numbers: &[usize], node_of: NodeOf) -> String {
    let operations = Vec::from_iter(numbers.iter().map(|number| &history.operations[*number]));
    let clause = |operation: &&Operation| clause(history, operation, node_of(operation));

    if let [only] = &operations[..] {
        return format!("{}, which no write explains", clause(only));
    }
    if let Some([result, newer]) = outdated_result(&operations) {
        // Most properties allow a stale read of another client's write.
        let is_own_write = newer.process == result.process && newer.call != Call::Read;
        let whose = if is_own_write {
            " to the same client"
        } else {
            ""
        };
        return format!("{} after {}{whose}", clause(&result), clause(&newer));
    }

    // The result that cannot be explained usually comes last.
    let omitted = operations.len().saturating_sub(MAX_LISTED);
    let listed = Vec::from_iter(operations[omitted..].iter().map(clause)).join(", ");
    match omitted {
        0 => format!("these contradict each other: {listed}"),
        _ => format!("these and {omitted} earlier operations contradict each other: {listed}"),
    }
}

/// Returns the last result, and the operation that had given its key another value before.
fn outdated_result<'a>(operations: &[&'a Operation]) -> Option<[&'a Operation; 2]> {
    let all = operations.iter().copied();
    let result = all.clone().max_by_key(|operation| operation.invoked)?;
    if operations.len() > MAX_OF_STALE_READ || !result.observes() {
        return None;
    }

    let is_earlier = |other: &&Operation| {
        let has_ended = other.returned.is_some_and(|end| end < result.invoked);
        has_ended && !other.is_unknown() && other.key == result.key
    };
    let newer = all.filter(is_earlier).max_by_key(|other| other.invoked)?;
    Some([result, newer])
}

fn clause(history: &History, operation: &Operation, node: Option<String>) -> String {
    let key = match history.keys[operation.key].as_str() {
        "" => "the key",
        key => key,
    };

    let write = match &operation.call {
        Call::Read => return read_clause(operation, key, node),
        Call::Write(value) => format!("{key} = {}", shorten(value)),
        Call::Delete => format!("the delete of {key}"),
        Call::Append(text) => format!("the append of {} to {key}", shorten(text)),
        Call::Add(element) => format!("the addition of {} to {key}", shorten(element)),
        Call::Cas(old, new) => {
            format!("the cas of {key} from {} to {}", shorten(old), shorten(new))
        }
    };

    let by = node.map(|node| format!(" by {node}")).unwrap_or_default();
    match operation.completion {
        Completion::Ok(_) => format!("{write} was acknowledged{by}"),
        Completion::Fail => format!("{write} was refused{by}"),
        Completion::Unknown => format!("{write} got no answer"),
    }
}

fn read_clause(read: &Operation, key: &str, node: Option<String>) -> String {
    let reader = match node {
        Some(node) => format!("{node} returned"),
        None => format!("client {} read", read.process),
    };

    match read.read_value().map(|value| &**value) {
        Some("null") | None => format!("{reader} no value for {key}"),
        Some(value) => format!("{reader} {key} = {}", shorten(value)),
    }
}

pub(crate) fn shorten(value: &str) -> String {
    let length = value.chars().count();
    if length <= MAX_VALUE_CHARACTERS {
        return value.to_owned();
    }

    let tail = value.chars().skip(length + 1 - MAX_VALUE_CHARACTERS);
    let tail = String::from_iter(tail);

    // Without its scheme, nobody could find the password of a URL and mask it.
    let end_of_login = tail.rfind('@').filter(|_| value.contains("://"));
    format!("…{}", &tail[end_of_login.unwrap_or(0)..])
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    /// Takes events such as `1 invoke write 5`. Client 3 asks node-3.
    fn witness(events: &str) -> String {
        let line = |event: &str| {
            let [process, kind, call, value] = Vec::from_iter(event.split(' '))[..] else {
                panic!("{event}");
            };
            format!(
                r#"{{"process":{process},"type":"{kind}","f":"{call}","key":"x","value":{value}}}"#
            )
        };
        let lines = Vec::from_iter(events.split(", ").map(line));
        let history = History::from_json_lines(&lines.join("\n")).unwrap();

        let all = Vec::from_iter(0..history.operations.len());
        describe(&history, &all, &|operation| {
            (operation.process == "3").then(|| "node-3".to_owned())
        })
    }

    #[test]
    fn witness_names_the_key_the_values_and_the_nodes() {
        for (events, expected) in [
            (
                "1 invoke write 1, 1 ok write 1, 1 invoke write 2, 1 ok write 2, 3 invoke read null, 3 ok read 1",
                "node-3 returned x = 1 after x = 2 was acknowledged",
            ),
            (
                "3 invoke write 1, 3 ok write 1, 2 invoke read null, 2 ok read null",
                "client 2 read no value for x after x = 1 was acknowledged by node-3",
            ),
            (
                "2 invoke read null, 2 ok read 7",
                "client 2 read x = 7, which no write explains",
            ),
            (
                "2 invoke read null, 3 invoke read null, 2 ok read 1, 3 ok read 2",
                "these contradict each other: client 2 read x = 1, node-3 returned x = 2",
            ),
        ] {
            assert_eq!(witness(events), expected);
        }
    }

    #[test]
    fn short_form_of_a_url_has_no_part_of_its_password() {
        let url = "postgres://user:supersecretpassword1@db.example.com/shop";
        assert_eq!(shorten(url), "…@db.example.com/shop");
    }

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
        let budget = Budget::steps(10_000_000);
        let plain = explain(&history, 0, budget).expect("it is not linearizable");
        assert!(plain.operations.len() > MAX_LISTED);
        let short = shortest_explanation(&history, 0, budget).expect("it is not linearizable");
        assert_eq!(short.operations.len(), 3);
    }

    #[test]
    fn violation_that_depends_on_a_delete_is_explained_with_it() {
        let steps = ["1 write 1", "1 delete null", "2 read 1"].map(str::to_owned);
        let budget = Budget::steps(10_000_000);
        let short =
            shortest_explanation(&history(&steps), 0, budget).expect("it is not linearizable");
        assert_eq!(short.operations.len(), 3);
    }
}
