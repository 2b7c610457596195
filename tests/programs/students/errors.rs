//! `up` and `grade` show a student's own error first, and guess only if they have seen nothing.

use serde_json::Value;

use super::diagrams::await_in_diagram;
use super::init::edited_node;
use crate::support::{Home, Up, assert_has, assert_has_all, await_that, cluster_in, curl};

const CLOSED: &str = "the receiver closed the connection without a response";
const KEY_ERROR: &str = "KeyError: 'leaderId'";

pub(super) fn failing(mistake: &str) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    format!("python3 '{root}/tests/programs/students/nodes/failing.py' {mistake}")
}

pub(super) fn spawn(exec: &str) -> Up {
    let up = Up::spawn(Home::new(), &["--exec", exec]);
    up.await_state();
    up
}

fn get(up: &Up, path: &str) -> Value {
    let state = up.state();
    let body = curl(&[&format!("{}{path}", state["control"].as_str().unwrap())]);
    serde_json::from_str(&body).expect(&body)
}

/// Returns the error of `up --detach`.
fn up_without_leader(exec: &str) -> String {
    let home = Home::new();
    let ports = ["--port", "0", "--control-port", "0"];
    let mut up = cluster_in(
        home.path(),
        &["up", "-d", "--failover", "2s", "--exec", exec],
    );
    let output = up.args(ports).output().unwrap();
    cluster_in(home.path(), &["down"]).assert().success();

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the report of a check that waits for a leader, and the exit code.
fn grade(exec: &str, max_load: &str) -> (Value, Option<i32>) {
    let home = Home::new();
    let check = "name = 'a'\n[check]\nid = 'a'\nlevel = 'chapter'\ntitle = 'a'\n\
        [[step]]\neventually = 'leader'\nwithin = '3s'";
    std::fs::write(home.path().join("a.toml"), check).unwrap();

    let mut grade = cluster_in(home.path(), &["grade", "--json", "--checks=.", "--pages=."]);
    grade
        .current_dir(home.path())
        .env("CLUSTER_MAX_LOAD", max_load);
    let output = grade.args(["--exec", exec]).output().unwrap();

    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    (report["checks"][0].clone(), output.status.code())
}

#[test]
fn up_shows_the_exception_of_a_handler_once_and_first() {
    let error = up_without_leader(&failing("field"));

    assert_has_all(&error, &["POST /beat to node-2, node-3 ×", CLOSED]);
    assert_eq!(error.matches(KEY_ERROR).count(), 1, "{error}");
    assert!(
        error.find(KEY_ERROR) < error.find("node-1 leads"),
        "{error}"
    );
    assert!(
        !error.contains("PEERS") && !error.contains("GET /status HTTP"),
        "{error}"
    );
}

#[test]
fn up_guesses_at_peers_only_if_the_nodes_are_silent() {
    assert_has(&up_without_leader(&failing("silent")), "PEER_IDS");

    let error = up_without_leader(&failing("timer"));
    assert_eq!(error.matches("ValueError: the timer").count(), 1, "{error}");
    assert!(!error.contains("PEERS"), "{error}");
}

#[test]
fn grade_blames_the_handler_and_not_the_machine() {
    let (check, exit) = grade(&failing("field"), "1000");

    assert_eq!(exit, Some(1), "{check}");
    assert_has_all(&check["errors"].to_string(), &[CLOSED, KEY_ERROR]);
    assert_eq!(check.to_string().matches(KEY_ERROR).count(), 1, "{check}");
    assert_has(check["hint"].as_str().unwrap(), "handler of POST /beat");
    assert_eq!(check["notes"], serde_json::json!([]));
}

#[test]
fn overloaded_machine_does_not_hide_the_error() {
    let (check, exit) = grade(&failing("field"), "0");

    assert_eq!(exit, Some(4), "{check}");
    assert_has(&check["errors"].to_string(), KEY_ERROR);
    assert_has(check["hint"].as_str().unwrap(), "First correct the error");
}

#[test]
fn handler_that_waits_for_a_peer_is_told_from_one_that_hangs() {
    let up = spawn(&failing("waits"));

    await_that("a blocked request", || {
        let errors = get(&up, "/api/errors");
        let first = &errors["requests"][0];
        first["failure"]["kind"] == "blocked" && first["route"] == "POST /beat"
    });
}

#[test]
fn requests_that_our_faults_hit_are_no_errors() {
    let up = spawn(&failing("none"));
    up.says(&["wait", "leader"]);

    // node-1 gives up on a request to node-2, which responds after its pause.
    up.says(&["pause", "node-2"]);
    curl(&[&format!("{}/poke", up.url(1))]);
    up.says(&["resume", "node-2"]);
    await_in_diagram(&up, "N2-xN1: /poked ok=true<br/>too late");
    up.says(&["kill", "node-3"]);

    let errors = get(&up, "/api/errors");
    assert_eq!(errors["requests"], serde_json::json!([]), "{errors}");
}

#[test]
fn templates_respond_to_an_exception_with_its_text() {
    let python = [
        ("# TODO 1 (", r#"call_peers("/internal/heartbeat", {}) # ("#),
        ("# TODO 3 (", "mistyped # ("),
    ];
    let javascript = [
        (
            "// TODO 1 (",
            r#"await callPeers("/internal/heartbeat", {}); // ("#,
        ),
        ("// TODO 3 (", "mistyped; // ("),
    ];

    for (language, edits) in [("python", python), ("javascript", javascript)] {
        let home = Home::new();
        let up = spawn(&edited_node(&home, language, &edits));

        await_that("the error and its stack", || {
            let errors = get(&up, "/api/errors");
            let first = &errors["requests"][0];
            let is_named = |text: &Value| text.to_string().contains("mistyped");

            first["failure"]["code"] == 500 && is_named(first) && is_named(&errors["stderr"])
        });
    }
}
