//! The lines in which commands report what they have done. `time forward` prints them again.

use http::StatusCode;
use serde::Deserialize;

use crate::base::text::{clean, format_count, format_number, join};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::faults::DiskDamage;
use crate::model::faults::target::Target;
use crate::model::journal::{Call, ClientRequest};
use crate::model::wire::data::ReadResponse;
use crate::model::wire::faults::{ActiveFault, Healed, HoldState};

pub(crate) fn kill_text(node: &NodeId, damage: DiskDamage, has_changed: bool) -> String {
    match (damage, has_changed) {
        (DiskDamage::Wipe, _) => format!("{node} killed, and its disk destroyed"),
        (_, true) => format!("{node} killed"),
        (DiskDamage::LoseUnsynced, false) => {
            format!("{node} was killed already, and its disk lost what was not synced")
        }
        (_, false) => format!("{node} was killed already"),
    }
}

pub(crate) fn revive_text(node: &NodeId, has_changed: bool) -> String {
    if has_changed {
        format!("{node} revived")
    } else {
        format!("{node} was up already")
    }
}

pub(crate) fn resume_text(node: &NodeId, has_changed: bool) -> String {
    if has_changed {
        format!("{node} resumed")
    } else {
        format!("{node} was not paused")
    }
}

/// Says which nodes a new fault affects, and what to expect.
pub(crate) fn fault_lines(fault: &ActiveFault) -> Vec<String> {
    let mut lines = vec![format!("{}: {}", fault.name, fault.description)];

    for resolved in &fault.roles {
        if resolved.role != Target::All {
            let nodes = join(&resolved.nodes, ", ");
            lines.push(format!("  {} means {nodes}", resolved.role));
        }
    }
    if !fault.expect.is_empty() {
        lines.push(format!("  expect: {}", fault.expect));
    }
    lines
}

pub(crate) fn heal_lines(healed: &Healed) -> Vec<String> {
    let undone = |fault: &ActiveFault| format!("{} is undone: {}", fault.name, fault.description);
    let eased = |fault: &ActiveFault| format!("{} is eased: {}", fault.name, fault.description);

    let lines = healed.healed.iter().map(undone);
    lines.chain(healed.reduced.iter().map(eased)).collect()
}

pub(crate) fn hold_text(hold: &HoldState) -> String {
    let name = &hold.name;
    let count = format_count(hold.waiting, "message", "messages");
    let later = if hold.lets_pass {
        ", and lets later ones pass"
    } else {
        ""
    };
    format!("{name} keeps {count}{later}")
}

pub(crate) fn put_text(key: &Key, value: &Value) -> String {
    let key = shown_key(key.as_str());
    let value = shortened(value.as_str());

    format!("{key} = {value}")
}

pub(crate) fn delete_text(key: &Key) -> String {
    format!("{} deleted", shown_key(key.as_str()))
}

pub(crate) fn no_such_key_text(key: &Key, node: &NodeId) -> String {
    format!("{node} has no key {:?}", key.as_str())
}

/// Returns a string without its quotes, and any other value as JSON.
pub(crate) fn value_text(value: &Value) -> String {
    serde_json::from_str(value.as_str()).unwrap_or_else(|_| value.as_str().to_owned())
}

/// Formats a key for a person. Quotes show that it is empty, or has a space at one end.
pub(crate) fn shown_key(key: &str) -> String {
    let shown = clean(key);
    if shown.is_empty() || shown.trim() != shown {
        return format!("\"{shown}\"");
    }
    shown
}

/// Formats a value for the output of `put`. A long value is shortened.
fn shortened(value: &str) -> String {
    const SHOWN: usize = 200;
    match value.char_indices().nth(SHOWN) {
        None => clean(value),
        Some((end, _)) => {
            let size = format_number(value.len() as u64);
            format!("{}…  ({size} bytes)", clean(&value[..end]))
        }
    }
}

/// Describes the response of a node to a request of the journal.
pub(crate) fn response_text(request: &ClientRequest, status: StatusCode, body: &[u8]) -> String {
    let node = &request.node;

    match (&request.call, status) {
        // The original command advises `time step`, which would now replace the undone actions.
        (_, StatusCode::ACCEPTED) => format!("{node} has the request; a step prints its answer"),
        (Call::Put(key, value), StatusCode::OK) => format!("{}  ({node})", put_text(key, value)),
        (Call::Delete(key), StatusCode::OK) => format!("{}  ({node})", delete_text(key)),
        (Call::Get(key, _) | Call::Delete(key), StatusCode::NOT_FOUND) => {
            no_such_key_text(key, node)
        }
        _ => match serde_json::from_slice::<ReadResponse>(body) {
            Ok(read) if status == StatusCode::OK => shortened(&value_text(&read.value)),
            _ => status_text(node, status, body),
        },
    }
}

fn status_text(node: &NodeId, status: StatusCode, body: &[u8]) -> String {
    #[derive(Deserialize)]
    struct Refusal {
        error: String,
    }

    let text = format!("{node} responds with {}", status.as_u16());
    match serde_json::from_slice::<Refusal>(body) {
        Ok(refusal) => format!("{text}: {}", refusal.error),
        Err(_) => text,
    }
}
