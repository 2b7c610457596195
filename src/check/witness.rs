//! Puts the few operations that show a violation into one sentence, with their keys, values and nodes:
//!
//! ```text
//! node-3 returned x = 1 after x = 2 was acknowledged
//! ```
//!
//! Most violations are a result that something earlier has outdated. Any other is told as a list of its operations.

use crate::check::history::{Call, Completion, Operation};
use crate::check::{Explanation, History};

/// So many operations tell a stale read: a write, a later one, and the read.
const MAX_OF_STALE_READ: usize = 3;
const MAX_LISTED: usize = 5;
/// The end of a longer value is quoted, because a value that grows differs there.
const MAX_VALUE_CHARACTERS: usize = 40;

/// Returns the node that has answered an operation, if that is known.
pub(crate) type NodeOf<'a> = &'a dyn Fn(&Operation) -> Option<String>;

impl Explanation {
    pub(crate) fn witness(&self, node_of: NodeOf) -> String {
        describe(&self.history, &self.operations, node_of)
    }
}

/// `numbers` are indices in the operations of `history`.
pub(crate) fn describe(history: &History, numbers: &[usize], node_of: NodeOf) -> String {
    let operations = Vec::from_iter(numbers.iter().map(|number| &history.operations[*number]));
    let clause = |operation: &&Operation| clause(history, operation, node_of(operation));

    if let [only] = &operations[..] {
        return format!("{}, which no write explains", clause(only));
    }
    if let Some([result, newer]) = outdated_result(&operations) {
        return format!("{} after {}", clause(&result), clause(&newer));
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
    format!("…{}", String::from_iter(tail))
}

#[cfg(test)]
mod tests {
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
}
