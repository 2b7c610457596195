//! `cluster sweep` on correct and broken clients.

use serde_json::Value;

use super::{PYTHON, file, files_below, json, run};
use crate::support::{Home, assert_has, saved_page};

/// Sweeps `client.py`, with `variables` in its environment.
fn sweep(home: &Home, flags: &[&str], variables: &[&str], exit: i32) -> String {
    let client = file("client.py");
    run(
        home,
        &[
            &["sweep"],
            flags,
            &["--", "env"],
            variables,
            &[PYTHON, &client],
        ]
        .concat(),
        exit,
    )
    .0
}

fn ids(report: &Value) -> Vec<&str> {
    report["points"]
        .as_array()
        .unwrap()
        .iter()
        .map(|point| point["id"].as_str().unwrap())
        .collect()
}

#[test]
fn correct_client_passes_every_point_and_nothing_is_left() {
    let home = Home::new();
    let report = json(&sweep(&home, &["--json"], &[], 0));
    let ids = ids(&report);
    assert!(
        ids.len() >= 35 && ids.iter().any(|id| id.ends_with(":logged:kill")),
        "{ids:?}"
    );
    assert!(!ids.contains(&"1:logged:kill"));
    assert_eq!(files_below(home.path()), [""; 0]);
}

#[test]
fn each_mistake_is_found_at_its_point() {
    let list: Value =
        toml::from_str(&std::fs::read_to_string(file("mistakes.toml")).unwrap()).unwrap();
    for mistake in list["mistake"].as_array().unwrap() {
        let [name, point] = ["name", "point"].map(|field| mistake[field].as_str().unwrap());
        let flags = [
            "--up",
            "--raft --election-timeout 600ms",
            "--point",
            point,
            "--timeout",
            "8s",
        ];
        let timeout = format!("TIMEOUT={}", mistake["timeout"].as_f64().unwrap_or(0.5));
        let text = sweep(
            &Home::new(),
            &flags,
            &[&format!("MISTAKE={name}"), "PATIENCE=4", &timeout],
            1,
        );
        assert_has(&text, "FAILED: the command failed at 1 of 1 point");
    }
}

#[test]
fn equal_failures_share_a_sentence_a_page_and_a_line_that_repeats_them() {
    let home = Home::new();
    let flags = [
        "--up",
        "--raft --election-timeout 2s",
        "--faults",
        "drop,reset",
        "--at",
        "applied",
        "--junit",
        "out.xml",
        "--json",
    ];
    let report = json(&sweep(
        &home,
        &flags,
        &["MISTAKE=repeats-unknown-write", "TIMEOUT=3"],
        1,
    ));
    let [failure] = &report["failures"].as_array().unwrap()[..] else {
        panic!("{report}")
    };
    assert_eq!(
        failure["what"],
        "request 2, PUT n, took effect and its answer was lost; the client wrote n again; the command exited 1"
    );
    assert_eq!(
        failure["points"],
        serde_json::json!(["2:applied:drop", "2:applied:reset"])
    );
    assert_eq!(failure["output"][0], "n is 2 after 1 increments");
    assert_has(
        &saved_page::read(failure["page"].as_str().unwrap()),
        "its answer was lost",
    );
    assert_has(
        &std::fs::read_to_string(home.path().join("out.xml")).unwrap(),
        r#"tests="6" failures="2" errors="0""#,
    );
    let words = shlex::split(failure["repeat"].as_str().unwrap()).unwrap();
    let words: Vec<&str> = words.iter().skip(1).map(String::as_str).collect();
    assert_has(&run(&home, &words, 1).0, failure["what"].as_str().unwrap());
}

#[test]
fn refused_write_has_only_the_moment_before_and_a_seed_repeats_a_sample() {
    let home = Home::new();
    let script = r#"curl -m 1 -X PUT -d 1 "${CLUSTER_URLS##*,}/key/n"; true"#;
    let points = |flags: &[&str]| {
        let arguments = [
            &["sweep", "--json", "--up", "--nodes 2"],
            flags,
            &["--", "timeout", "9", "sh", "-c", script],
        ]
        .concat();
        ids(&json(&run(&home, &arguments, 0).0)).join(" ")
    };
    assert_eq!(points(&["--faults", "reset"]), "1:before:reset");
    let sample = points(&["--sample", "2", "--seed", "5"]);
    assert_eq!(
        (
            sample.split(' ').count(),
            points(&["--sample", "2", "--seed", "5"])
        ),
        (2, sample.clone())
    );
}

#[test]
fn sweep_without_evidence_has_no_verdict() {
    let home = Home::new();
    let sweep = |script| {
        run(
            &home,
            &["sweep", "--faults", "reset", "--", "sh", "-c", script],
            4,
        )
    };
    assert_has(
        &sweep("echo oops >&2; exit 3").1,
        "without any fault, the command exited 3\n    oops",
    );
    assert_has(&sweep("true").1, "sent no request");
    let only_once = r#"test -e seen && exit 1; touch seen; curl -s "${CLUSTER_URLS%%,*}/status""#;
    let text = sweep(only_once).0;
    assert_has(&text, "tried: the command succeeded at 0 of 2 points");
    assert_has(
        &text,
        "no verdict at 1:before:reset, 1:applied:reset\n  before the fault, the command exited 1",
    );
}

#[test]
fn retries_of_redis_py_count_twice() {
    let (home, client) = (Home::new(), file("redis_client.py"));
    let flags = [
        "sweep",
        "--up",
        "--engine redis",
        "--faults",
        "reset",
        "--at",
        "applied",
        "--",
        PYTHON,
        &client,
    ];
    let (text, _) = run(&home, &flags, 1);
    assert_has(
        &text,
        "INCRBY n, took effect and its connection was reset; the client sent INCRBY n again",
    );
    assert_has(&text, "n is 3 after 2 increments");
}

#[test]
fn trigger_of_the_command_does_not_count_as_the_fault_of_a_point() {
    let script = r#"url=${CLUSTER_URLS%%,*}; cluster trigger reset --at before; curl -X PUT -d 1 $url/key/a; cluster heal; curl $url/status"#;
    let (text, _) = run(
        &Home::new(),
        &[
            "sweep",
            "--point",
            "2:before:kill",
            "--",
            "sh",
            "-c",
            script,
        ],
        4,
    );
    assert_has(&text, "removed the trigger with heal");
}

#[test]
fn daemon_of_the_command_does_not_keep_a_run_waiting() {
    let script = "setsid sleep 600 & curl -s $CLUSTER_URLS/status; true";
    let flags = ["sweep", "--up", "--nodes 1", "--point", "1:before:reset"];
    let (text, _) = run(
        &Home::new(),
        &[&flags[..], &["--", "sh", "-c", script]].concat(),
        0,
    );
    assert_has(&text, "PASSED");
}
