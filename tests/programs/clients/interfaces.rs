//! What programs read: JSON of commands, metrics, and the OpenAPI documents.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{PYTHON, file, json, run};
use crate::support::{BINARY, Home, Up, ask, assert_has, clean, shown_on_failure};

#[test]
fn up_in_json_names_its_control_server_and_outlives_its_reader() {
    let (home, mut up) = (Home::new(), Command::new(BINARY));
    clean(&mut up, home.path());
    up.stderr(shown_on_failure());
    let mut up = up
        .args(["up", "--json", "--port=0", "--control-port=0"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let first = json(
        &BufReader::new(up.stdout.take().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap(),
    );
    assert_eq!(first["pid"], up.id());
    run(&home, &["wait", "leader"], 0);
    let killed = json(&run(&home, &["kill", "node-1", "--wait", "--json"], 0).0);
    let (status, _, body) = ask(first["control"].as_str().unwrap(), "GET", "/", b"");
    assert_ne!(status, 0, "{body}");
    assert_eq!(
        [&killed[0]["node"], &killed[0]["leader"]],
        ["node-1", "node-2"]
    );
    run(&home, &["down"], 0);
    assert!(up.wait().unwrap().success());
    let detached = json(
        &run(
            &home,
            &["up", "--json", "--detach", "--port=0", "--control-port=0"],
            0,
        )
        .0,
    );
    assert!(
        detached[2]["pid"].is_u64()
            && detached[2]["control"].is_string()
            && detached[2]["url"].is_string()
    );
}

#[test]
fn promtool_accepts_the_metrics_and_they_follow_a_kill() {
    for flags in [&["--raft"][..], &["--engine", "etcd"]] {
        let up = Up::start(flags);
        up.says(&["kill", "node-2", "--wait"]);
        let metrics = crate::support::curl(&[&format!(
            "{}/metrics",
            up.state()["control"].as_str().unwrap()
        )]);
        assert_has(
            &metrics,
            "cluster_node_up{node=\"node-1\"} 1\ncluster_node_up{node=\"node-2\"} 0\n",
        );
        assert_eq!(
            metrics.contains("cluster_node_commit_index"),
            flags == ["--raft"]
        );
        assert_cmd::Command::new("promtool")
            .args(["check", "metrics"])
            .write_stdin(metrics)
            .assert()
            .success();
    }
}

#[test]
fn real_answers_match_the_openapi_documents() {
    let (home, tests) = (Home::new(), file("test_openapi.py"));
    let pytest = [
        PYTHON,
        "-B",
        "-m",
        "pytest",
        "-q",
        "-p",
        "no:cacheprovider",
        &tests,
    ];
    assert_has(
        &run(
            &home,
            &[
                &["up", "--raft", "--election-timeout=1s", "--"][..],
                &pytest,
            ]
            .concat(),
            0,
        )
        .0,
        "2 passed",
    );
    assert_has(
        &run(
            &home,
            &[&["up", "--engine=redis", "--"][..], &pytest].concat(),
            0,
        )
        .0,
        "1 passed",
    );
}
