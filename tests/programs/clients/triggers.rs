//! Faults at a request: on the built-in store, on engines, and in scenarios.

use std::io::{Read, Write};

use super::run;
use crate::support::{Home, Up, ask, assert_has, await_that, connect};

/// Elections are slow enough that a busy machine causes none.
fn raft() -> (Up, String) {
    let up = Up::start(&["--raft", "--election-timeout", "1s"]);
    up.says(&["transfer", "node-1"]);
    let leader = up.url(1);
    (up, leader)
}

fn put(url: &str, key: &str, value: &str) -> u16 {
    ask(url, "PUT", &format!("/key/{key}"), value.as_bytes()).0
}

fn stored(up: &Up, key: &str) -> Option<String> {
    up.says(&["wait", "leader"]);
    let output = up
        .run(&["get", key, "--consistency", "linearizable"])
        .output()
        .unwrap();
    output
        .status
        .success()
        .then(|| String::from_utf8(output.stdout).unwrap().trim().to_owned())
}

#[test]
fn kill_leaves_the_write_done_only_after_it_was_applied() {
    for (moment, expected) in [("before", None), ("logged", None), ("applied", Some("1"))] {
        let (up, leader) = raft();
        up.says(&["trigger", "kill", "--at", moment, "--method", "put"]);
        assert_eq!(put(&leader, "n", "1"), 0, "{moment}");
        up.says(&["wait", "node-1=killed"]);
        assert_eq!(stored(&up, "n").as_deref(), expected, "{moment}");
    }
}

#[test]
fn write_that_was_logged_is_on_the_disk_of_the_killed_leader() {
    let up = Up::start(&["--raft", "--nodes", "1"]);
    up.says(&["trigger", "kill", "--at", "logged", "--for", "50ms"]);
    assert_eq!(put(&up.url(1), "n", "1"), 0);
    await_that("the node returns", || {
        up.says(&["logs"]).contains("revived")
    });
    assert_eq!(stored(&up, "n").as_deref(), Some("1"));
}

#[test]
fn trigger_counts_only_matching_requests_that_reach_its_moment_and_fires_once() {
    let (up, leader) = raft();
    up.says(&[
        "trigger", "reset", "--method", "PUT", "--key", "a b", "--nth", "2",
    ]);
    let statuses = [
        (&up.url(2), "a%20b"),
        (&leader, "other"),
        (&leader, "a%20b"),
        (&leader, "a%20b"),
        (&leader, "a%20b"),
    ];
    assert_eq!(
        statuses.map(|(url, key)| put(url, key, "1")),
        [503, 200, 200, 0, 200]
    );
    assert_eq!(
        up.says(&["trigger"]),
        "trigger-1 fired: PUT a b took effect and its connection was reset"
    );
}

#[test]
fn dropped_answer_leaves_the_connection_open() {
    let (up, leader) = raft();
    up.says(&["trigger", "drop", "--method", "PUT"]);
    let mut client = connect(&leader);
    client
        .write_all(b"PUT /key/n HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1")
        .unwrap();
    await_that("it has fired", || {
        up.says(&["logs"]).contains("its answer was lost")
    });
    assert_eq!(stored(&up, "n").as_deref(), Some("1"));
    client.set_nonblocking(true).unwrap();
    assert_eq!(
        client.read(&mut [0]).unwrap_err().kind(),
        std::io::ErrorKind::WouldBlock
    );
}

#[test]
fn isolated_leader_cannot_tell_the_outcome_and_a_paused_one_answers_late() {
    let (up, leader) = raft();
    up.says(&["trigger", "pause", "--for", "50ms"]);
    assert_eq!(put(&leader, "n", "1"), 200);
    assert_eq!(up.says(&["faults"]), "no fault is active");
    assert_has(&up.says(&["logs", "--json"]), "trigger-1, at PUT n");
    up.says(&["trigger", "isolate", "--at", "logged"]);
    assert_eq!(put(&leader, "n", "2"), 504);
}

#[test]
fn heal_removes_waiting_triggers_and_senseless_ones_are_refused() {
    let up = Up::start(&[]);
    up.says(&["trigger", "kill"]);
    assert_has(
        &up.says(&["faults"]),
        "trigger-1 waits: once the next request has taken effect, its node is killed",
    );
    assert_has(&up.says(&["heal"]), "trigger-1 is removed");
    assert_eq!(put(&up.url(1), "n", "1"), 200);
    for wrong in [
        &["drop", "--for", "1s"][..],
        &["kill", "--nth", "0"],
        &["kill", "--at", "logged", "--method", "get"],
    ] {
        up.run(&[&["trigger"], wrong].concat()).assert().code(2);
    }
}

#[test]
fn proxy_finds_a_command_in_a_pipeline_on_an_open_connection_to_redis() {
    let up = Up::start(&["--engine", "redis"]);
    let mut client = connect(up.url(1).trim_start_matches("redis://"));
    let incr = |key| format!("*2\r\n$4\r\nincr\r\n$1\r\n{key}\r\n");
    client.write_all(incr("n").as_bytes()).unwrap();
    client.read_exact(&mut [0; 4]).unwrap();
    up.says(&["trigger", "reset", "--method", "INCR", "--key", "n"]);
    client
        .write_all(format!("*1\r\n$4\r\nnope\r\n{}{}", incr("m"), incr("n")).as_bytes())
        .unwrap();
    let mut replies = Vec::new();
    assert!(client.read_to_end(&mut replies).is_err());
    assert!(!String::from_utf8(replies).unwrap().contains(":2"));
    assert_eq!(up.says(&["get", "n"]), "2");
    up.run(&["trigger", "kill", "--at", "logged"])
        .assert()
        .code(1);
}

#[test]
fn proxy_finds_a_put_to_the_gateway_of_etcd_and_lets_grpc_pass() {
    let up = Up::start(&["--engine", "etcd"]);
    up.says(&["trigger", "kill", "--key", "n"]);
    let grpc = std::process::Command::new("etcdctl")
        .args(["--endpoints", &up.url(1), "put", "n", "1"])
        .output();
    assert!(grpc.unwrap().status.success());
    assert_eq!(
        ask(
            &up.url(1),
            "POST",
            "/v3/kv/put",
            br#"{"key":"bg==","value":"Mg=="}"#
        )
        .0,
        0
    );
    up.says(&["wait", "node-1=killed", "leader"]);
    assert_eq!(up.says(&["get", "n", "--consistency", "linearizable"]), "2");
}

#[test]
fn proxy_finds_a_request_to_a_students_node() {
    let up = Up::start(&["--exec", "cluster node", "--nodes", "1"]);
    up.says(&["trigger", "reset", "--at", "before", "--key", "n"]);
    assert_eq!(put(&up.url(1), "n", "1"), 0);
    assert_eq!(ask(&up.url(1), "GET", "/key/n", b"").0, 404);
}

#[test]
fn scenario_arms_a_trigger_and_fails_if_it_never_fires() {
    let home = Home::new();
    for (key, exit, part) in [
        ("n", 0, "PASSED: "),
        ("other", 1, "no request fired the trigger"),
    ] {
        let steps = format!(
            r#"name = "t"
            cluster = {{ election = "raft", replication = "quorum" }}
            [[step]]
            after = "leader"
            trigger = {{ fault = "kill", method = "PUT", key = "{key}" }}
            for = "1s"
            [[step]]
            put = {{ key = "n", value = 1, expect = "{}" }}
            [[step]]
            after = "leader"
            get = {{ key = "n", consistency = "linearizable", expect = {{ value = 1 }} }}"#,
            if exit == 0 { "unknown" } else { "done" }
        );
        std::fs::write(home.path().join("t.toml"), steps).unwrap();
        assert_has(&run(&home, &["run", "t.toml"], exit).0, part);
    }
    assert_has(&run(&home, &["run", "--sim", "t.toml"], 2).1, "trigger");
}

#[test]
fn proxy_passes_a_streamed_request_and_hides_the_close_after_a_dropped_answer() {
    let up = Up::start(&["--engine", "etcd", "--nodes", "1"]);
    let head = "HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n";
    let (mut watcher, create) = (connect(&up.url(1)), r#"{"create_request":{"key":"bg=="}}"#);
    watcher
        .write_all(
            format!(
                "POST /v3/watch {head}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{create}\r\n",
                create.len()
            )
            .as_bytes(),
        )
        .unwrap();
    watcher.read_exact(&mut [0; 12]).unwrap();
    up.says(&["trigger", "drop", "--key", "n"]);
    let (mut client, put) = (connect(&up.url(1)), r#"{"key":"bg==","value":"Mg=="}"#);
    client
        .write_all(
            format!(
                "POST /v3/kv/put {head}Content-Length: {}\r\n\r\n{put}",
                put.len()
            )
            .as_bytes(),
        )
        .unwrap();
    await_that("it has fired", || up.says(&["trigger"]).contains("fired"));
    assert_eq!(stored(&up, "n").as_deref(), Some("2"));
    client.set_nonblocking(true).unwrap();
    assert_eq!(
        client.read(&mut [0]).unwrap_err().kind(),
        std::io::ErrorKind::WouldBlock
    );
}
