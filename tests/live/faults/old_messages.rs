//! Holds, growing delays, and triggers at events between nodes: on built-in nodes, and through the proxy.

use std::time::Duration;

use serde_json::Value;

use super::{await_held, holds, leader, status_of, time_to_put};
use crate::support::{BINARY, Up, await_that, get};

/// A busy machine causes no election with this timeout. Programs wait for it before their first election.
const CALM: &str = "--election-timeout=4s";

fn hold(up: &Up) -> Value {
    let body = get(&format!(
        "{}/api/holds",
        up.state()["control"].as_str().unwrap()
    ));
    serde_json::from_str::<Value>(&body).expect(&body)["holds"][0].clone()
}

/// Returns a cluster of built-in nodes, and one of the same nodes as programs behind the proxy.
fn both(flags: &str) -> [Up; 2] {
    let program = format!(
        "{} node --data-dir \"$DATA_DIR\" {flags}",
        shlex::try_quote(BINARY).unwrap()
    );
    let clusters = [
        Up::start(&Vec::from_iter(flags.split(' '))),
        Up::start(&["--exec", &program]),
    ];
    for up in &clusters {
        up.says(&["heal", "--wait"]);
    }
    clusters
}

#[test]
fn held_write_arrives_after_its_leader_has_died() {
    for up in both(CALM) {
        let said = up.says(&[
            "link",
            "from",
            "node-1",
            "--hold",
            "requests",
            "--only",
            "replicate",
        ]);
        assert!(
            said.contains("hold-1: node-1 → all: requests are held, only replicate"),
            "{said}"
        );
        up.says(&["put", "k", "1"]);
        await_that("both appends are held", || {
            hold(&up)["waiting"].as_u64() >= Some(2)
        });
        up.says(&["kill", "node-1"]);
        assert!(!holds(&up, 2, "k"));
        up.says(&["heal"]);
        await_that("they have arrived", || hold(&up)["waiting"] == 0);
        assert!(hold(&up)["delivered"].as_u64() >= Some(2), "{}", hold(&up));
    }
}

#[test]
fn later_messages_pass_a_hold_that_keeps_the_earlier_ones() {
    for up in both(CALM) {
        up.says(&[
            "link",
            "node-1",
            "node-2",
            "--one-way",
            "--hold",
            "--only",
            "replicate",
        ]);
        up.says(&["put", "k", "1"]);
        await_that("the append is held", || {
            hold(&up)["waiting"].as_u64() > Some(0)
        });
        assert!(!holds(&up, 2, "k"));
        assert!(
            up.says(&["heal", "hold-1", "--keep-held"])
                .contains("lets later ones pass")
        );
        await_held(&up, 2, "k");
        assert!(hold(&up)["waiting"].as_u64() > Some(0), "{}", hold(&up));
        assert!(up.says(&["faults"]).contains("hold-1 keeps"));
    }
}

#[test]
fn held_copy_reaches_a_node_that_has_restarted() {
    for up in both(CALM) {
        up.says(&[
            "link",
            "node-1",
            "node-2",
            "--one-way",
            "--hold",
            "copies",
            "--only",
            "replicate",
        ]);
        up.says(&["put", "k", "1"]);
        await_held(&up, 2, "k");
        up.says(&["kill", "node-2"]);
        up.says(&["revive", "node-2", "--wait"]);
        up.says(&["heal"]);
        await_that("the copy is delivered", || {
            hold(&up)["delivered"].as_u64() > Some(0)
        });
    }
}

#[test]
fn delay_grows_from_nothing() {
    let up = Up::start(&["--replication", "sync", CALM]);
    let said = up.says(&["link", "from", "node-1", "--delay", "1m", "--grow", "100m"]);
    assert!(said.contains("1m late after growing for 1h 40m"), "{said}");
    // With the whole delay, no write would be acknowledged. `time_to_put` demands that each is.
    await_that("writes take 20 ms", || {
        time_to_put(&up, 1, "k", "1") >= Duration::from_millis(20)
    });
}

#[test]
fn no_request_of_a_new_term_leaves_before_its_hold() {
    for up in both("--raft") {
        let old = leader(&up);
        up.says(&["trigger", "hold", "--at", "term"]);
        up.says(&["kill", &format!("node-{old}")]);
        let trigger = || up.json(&["trigger", "--json"])["triggers"][0].clone();
        await_that("the trigger has fired", || {
            trigger()["injected"][0] == "hold-1"
        });
        await_that("a request is held", || {
            hold(&up)["waiting"].as_u64() > Some(0)
        });
        let candidate = trigger()["fired"]["node"].as_str().unwrap()["node-".len()..]
            .parse()
            .unwrap();
        assert_ne!(status_of(&up, candidate)["role"], "leader");
        up.says(&["heal", "--wait"]);
    }
}

#[test]
fn fault_follows_an_acknowledgement_or_a_delivered_message() {
    for up in both(CALM) {
        up.says(&["trigger", "isolate", "--at", "acknowledged"]);
        up.says(&["put", "k", "1"]);
        await_that("the leader is isolated", || {
            up.says(&["faults"]).contains("isolate-1")
        });
        up.says(&["heal"]);
        let heartbeat =
            "trigger kill --at delivered --from node-1 --node node-3 --only heartbeats --wait";
        let said = up.says(&Vec::from_iter(heartbeat.split(' ')));
        assert!(
            said.contains("from node-1 reached node-3 and node-3 was killed"),
            "{said}"
        );
        assert_eq!(up.json(&["status", "--json"])["up"], 2);
    }
}

#[test]
fn impossible_holds_and_triggers_are_refused() {
    let up = Up::stopped(&[]);
    for (command, why) in [
        ("link all --hold --delay 1s", "a hold is a fault of its own"),
        ("link all --grow 1s", "--delay"),
        ("heal hold-9 --keep-held", "no active hold is called hold-9"),
        ("heal hold-9 --keep-held --timeout 1s", "--timeout"),
        ("trigger drop --at term", "no request waits for an answer"),
        ("trigger kill --from node-1", "at the moment delivered"),
        (
            "trigger kill --at delivered --only /vote",
            "a path selects messages only",
        ),
        (
            "trigger kill --at delivered --from node-1 --node node-1",
            "to itself",
        ),
        ("sweep --at term -- true", "invalid value"),
    ] {
        let refused = up.run(&Vec::from_iter(command.split(' '))).assert().code(2);
        refused.stderr(predicates::str::contains(why));
    }
}

#[test]
fn node_that_a_trigger_kills_for_a_while_returns() {
    let up = Up::steady(&[]);
    up.play("trigger kill --at delivered --from node-1 --node node-3 --only heartbeats --for 10ms --wait");

    await_that("node-3 was killed, and has returned", || {
        let log = up.play("logs node-3");
        log.contains("killed") && log.contains("revived")
    });
}
