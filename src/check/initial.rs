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
    let has_adds = history
        .operations
        .iter()
        .any(|o| matches!(o.call, Call::Add(_)));
    let elements = value::untagged("set", initial).filter(|_| has_adds);
    let initial = elements.map_or(initial.clone(), JsonText::from);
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
    history
        .keys
        .extend(ignores_time.then(|| PROCESS.to_owned()));
    for key in 0..history.keys.len() {
        add(PROCESS, key, Call::Write(initial.clone()), None);
    }
    if ignores_time {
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
