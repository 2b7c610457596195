//! Gives the keys of a history a first value. The checks begin with absent keys, so an added client writes it.

use std::collections::BTreeSet;

use crate::check::history::{Call, Completion, JsonText, Operation};
use crate::check::read::{HistoryFile, value};

const PROCESS: &str = "--initial";

/// Writes `initial` to every key before all other operations. For a check that `ignores_time`, each client also begins
/// by reading a key that is written after those writes: nothing else would order them first.
pub(crate) fn set_initial(file: &mut HistoryFile, initial: &JsonText, ignores_time: bool) {
    if &**initial == "null" {
        return;
    }
    let history = &mut file.history;
    let mut calls = vec![Vec::new(); history.keys.len()];
    for operation in &history.operations {
        calls[operation.key].push(&operation.call);
    }
    let start = history
        .operations
        .first()
        .and_then(|first| first.invoked_at);
    let mut added = Vec::new();
    let mut add = |process: &str, key, call, read| {
        added.push(Operation {
            process: process.to_owned(),
            key,
            call,
            completion: Completion::Ok(read),
            invoked: 2 * added.len(),
            returned: Some(2 * added.len() + 1),
            invoked_at: start,
            returned_at: start,
        });
    };
    for (key, later) in calls.iter().enumerate() {
        for call in first_calls(initial, later) {
            add(PROCESS, key, call, None);
        }
    }
    if ignores_time {
        history.keys.push(PROCESS.to_owned());
        add(
            PROCESS,
            history.keys.len() - 1,
            Call::Write(initial.clone()),
            None,
        );
        let clients: BTreeSet<&str> = history.operations.iter().map(|o| &*o.process).collect();
        for client in clients {
            add(
                client,
                history.keys.len() - 1,
                Call::Read,
                Some(initial.clone()),
            );
        }
    }
    for operation in &mut history.operations {
        operation.invoked += 2 * added.len();
        operation.returned = operation.returned.map(|event| event + 2 * added.len());
    }
    file.lines.splice(..0, vec![None; added.len()]);
    history.operations.splice(..0, added);
}

/// Returns the calls that give a key its first value. A key that only grows later must only grow here too, because the
/// weaker properties judge no mixture.
fn first_calls(initial: &JsonText, later: &[&Call]) -> Vec<Call> {
    let has = |is: fn(&&Call) -> bool| later.iter().any(is);
    let set = value::untagged("set", initial);
    let is_set = has(|call| matches!(call, Call::Add(_)))
        || (set.is_some() && !has(|call| matches!(call, Call::Write(_) | Call::Cas(..))));
    match value::items(set.unwrap_or(initial)).filter(|_| is_set) {
        Some(elements) => elements
            .into_iter()
            .map(|element| Call::Add(element.into()))
            .collect(),
        None if initial.starts_with('"') && has(|call| matches!(call, Call::Append(_))) => {
            vec![Call::Append(initial.clone())]
        }
        None => vec![Call::Write(initial.clone())],
    }
}
