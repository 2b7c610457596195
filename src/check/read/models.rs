//! Recognises histories of other things than a key-value store. A register's verdict about them would mean nothing.

use std::collections::{BTreeMap, HashSet};

use serde_json::value::RawValue;

use super::events::{Function, Pair};
use super::value::{self, NULL};
use crate::check::history::ParseError;

pub(super) fn refusal(model: &str, sign: &str) -> String {
    format!(
        "this is a history of {model} ({sign}); only registers, texts and sets are judged, so use a checker for that model"
    )
}

pub(super) fn unknown_function(name: &str) -> String {
    let model = match name {
        "txn" | "transaction" => "transactions",
        "transfer" | "deposit" | "withdraw" => "a bank",
        "acquire" | "release" | "lock" | "unlock" => "a lock",
        "inc" | "incr" | "increment" | "dec" | "decr" | "decrement" => "a counter",
        "enqueue" | "dequeue" | "drain" | "send" | "poll" | "assign" | "subscribe" => "a queue",
        "broadcast" => "a broadcast",
        "generate" => "a generator of unique ids",
        "echo" => "an echo server",
        _ => {
            return format!(
                "unknown operation {name:?}; expected read, write, get, put, delete, append, cas or add"
            );
        }
    };
    refusal(model, &format!("it calls {name}"))
}

/// Names the file that a field shows to be no list of events.
pub(super) fn check_field(name: &str) -> Result<(), String> {
    match name {
        "valid?" => {
            Err("these are Jepsen's results; give the history.edn of the same run".to_owned())
        }
        _ => Ok(()),
    }
}

/// Refuses a read that asks for several keys: `[[:r 1 nil] [:r 2 nil]]` or `{:x nil, :y nil}`.
pub(super) fn check_read_request(request: &str) -> Result<(), String> {
    let is_step = |step: &&str| matches!(value::items(step).as_deref(), Some([f, _, NULL]) if ["r", "read"].contains(&&*value::name(f)));
    let is_transaction = |request: &str| {
        value::items(request).is_some_and(|steps| steps.iter().any(is_step))
            || is_map_of(request, |value| value == NULL)
    };
    if is_transaction(request)
        || value::pair(request).is_some_and(|[_, inner]| is_transaction(inner))
    {
        return Err(refusal("transactions", "one read asks for several keys"));
    }
    Ok(())
}

/// Refuses the steps of a transaction, which Elle records without a function: `[[:append 1 2] [:r 1 nil]]`.
pub(super) fn check_steps(value: &str) -> Result<(), String> {
    let first = value::items(value).and_then(|steps| value::items(steps.first()?));
    match first.as_deref() {
        Some([_, _, _]) => Err(refusal("transactions", "an event has steps in place of f")),
        _ => Ok(()),
    }
}

fn is_map_of(text: &str, is_expected: fn(&str) -> bool) -> bool {
    let map = || serde_json::from_str::<BTreeMap<String, &RawValue>>(text);
    text.starts_with("{\"")
        && map().is_ok_and(|map| map.values().all(|value| is_expected(value.get())))
}

/// Refuses models whose operations have the names of ours.
pub(super) fn check_values(pairs: &[Pair], has_initial_value: bool) -> Result<(), ParseError> {
    let of = |function| pairs.iter().filter(move |pair| pair.function == function);
    let reads = || of(Function::Read).filter_map(|pair| Some((pair, pair.result()?)));
    let sets: HashSet<_> = reads()
        .filter(|(_, read)| is_set(read))
        .map(|(pair, _)| &pair.key)
        .collect();
    let is_summand =
        |add: &&Pair| value::is_number(&add.invocation.value) || &*add.invocation.value == NULL;
    let adds = || {
        of(Function::Add)
            .filter(|add| !sets.contains(&add.key))
            .filter(is_summand)
    };
    let counted: HashSet<_> = adds().map(|add| &add.key).collect();
    if let Some((read, _)) =
        reads().find(|(pair, read)| value::is_number(read) && counted.contains(&pair.key))
    {
        return Err(read.error(refusal(
            "a counter",
            "clients add numbers and read a number",
        )));
    }
    let mut added = HashSet::new();
    if reads().next().is_none()
        && let Some(add) = adds().find(|add| !added.insert((&add.key, &add.invocation.value)))
    {
        return Err(add.error(refusal(
            "a counter",
            "clients add one number again and again",
        )));
    }
    if !has_initial_value
        && of(Function::Read).count() == pairs.len()
        && let Some((read, _)) = reads().find(|(_, read)| is_map_of(read, value::is_number))
    {
        return Err(read.error(refusal("a bank", "clients only read balances")));
    }
    Ok(())
}

fn is_set(value: &str) -> bool {
    value.starts_with('[') || value::untagged("set", value).is_some()
}
