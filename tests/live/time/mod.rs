//! `cluster time`. No test here waits for a time: each stops the time, and steps.

mod determinism;
mod messages;
mod mixed;
mod staged;
mod steps;

use serde_json::Value;

use crate::support::{Home, Up, await_that};

/// Real posts have the election timeout, and must not reach it on busy cores. In steps, long timers cost nothing.
const LONG_TIMERS: [&str; 2] = ["--heartbeat=2s", "--election-timeout=12s"];

/// Starts a cluster in which all nodes have `name = Alice`, and stops its time.
fn stopped(options: &[&str]) -> Up {
    let up = Up::start(&[options, &LONG_TIMERS].concat());

    // On busy cores, another node may win the first election of Raft, or a later term.
    play(&up, "wait leader --timeout=50s");
    if up.json(&["status", "--json"])["leader"] != "node-1" {
        play(&up, "transfer node-1");
    }
    play(
        &up,
        "put name Alice --timeout=50s; wait equal --timeout=50s",
    );

    // The last confirmations may still be on their way.
    play(&up, "time stop; time step 100ms");
    up
}

/// Starts a cluster whose time has never run.
fn seeded(flags: &str, seed: u64) -> Up {
    let flags = format!("--time=stopped --seed={seed} {flags}");
    let up = Up::spawn(Home::new(), &Vec::from_iter(flags.split_whitespace()));

    up.await_state();
    up
}

/// Runs commands that must succeed, and returns the output of the last one.
fn play(up: &Up, commands: &str) -> String {
    let mut output = String::new();

    for command in commands.split(';') {
        output = up.says(&Vec::from_iter(command.split_whitespace()));
        println!("$ {command}\n{output}");
    }
    output
}

fn step_until(up: &Up, text: &str) {
    let has_come = (0..30).any(|_| play(up, "time step").contains(text));
    assert!(has_come, "no step says: {text}");
}

fn next_term(up: &Up) -> u64 {
    let status = up.json(&["status", "--json"]);
    status["nodes"][0]["answer"]["term"]
        .as_u64()
        .expect("a term")
        + 1
}

fn messages(up: &Up) -> Vec<Value> {
    let state = up.json(&["time", "--json"]);
    state["messages"].as_array().expect("a list").clone()
}

/// Returns the number of a message, once a client in the background has caused it.
fn await_message(up: &Up, kind: &str, to: &str) -> String {
    let mut found = None;

    await_that(format!("{kind} to {to}"), || {
        found = messages(up)
            .into_iter()
            .find(|message| message["type"] == kind && message["to"] == to);
        found.is_some()
    });
    found.expect("a message")["number"].to_string()
}

fn drop_message(up: &Up, kind: &str, to: &str) {
    up.says(&["time", "drop", &await_message(up, kind, to)]);
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}
