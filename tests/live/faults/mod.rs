//! Injects every fault into a live cluster, and checks an effect that only this fault has.

mod api;
mod disks;
mod expectations;
mod healing;
mod links;
mod losses;
mod new_members;
mod nodes;
mod old_messages;
mod outcomes;
mod partitions;
mod refusals;
mod takeover;

use std::time::{Duration, Instant};

use crate::support::{Up, ask, await_that};
use serde_json::Value;

/// Whether the n-th node has `key` in its own store.
pub fn holds(up: &Up, n: usize, key: &str) -> bool {
    ask(&up.url(n), "GET", &format!("/key/{key}"), b"").0 == 200
}

pub fn await_held(up: &Up, n: usize, key: &str) {
    await_that(format!("node-{n} holds {key}"), || holds(up, n, key));
}

/// Returns the status of the n-th node.
pub fn status_of(up: &Up, n: usize) -> Value {
    let (status, _, body) = ask(&up.url(n), "GET", "/status?keys=no", b"");
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).expect("JSON")
}

/// Returns the number of the leader.
pub fn leader(up: &Up) -> usize {
    let status = up.json(&["status", "--json"]);
    let name = status["leader"].as_str().expect("a leader").to_owned();
    name.trim_start_matches("node-").parse().expect("a number")
}

/// Returns the names of the active faults.
pub fn active_faults(up: &Up) -> Vec<String> {
    let list = up.json(&["faults", "--json"]);
    let faults = list["faults"].as_array().expect("a list");
    let name = |fault: &Value| fault["name"].as_str().expect("a name").to_owned();
    faults.iter().map(name).collect()
}

/// Writes to the n-th node, and returns the time until the acknowledgement.
pub fn time_to_put(up: &Up, n: usize, key: &str, value: &str) -> Duration {
    let begun = Instant::now();
    let (status, _, body) = ask(&up.url(n), "PUT", &format!("/key/{key}"), value.as_bytes());
    assert_eq!(status, 200, "{body}");
    begun.elapsed()
}

pub fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// Whether the event log contains `line`.
pub fn logged(up: &Up, line: &str) -> bool {
    up.says(&["logs"]).contains(line)
}
