//! `cluster` as the fixture of somebody's tests: restarts, errors in JSON, the log of a failure, and reads in an election.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use assert_cmd::assert::Assert;
use predicates::prelude::*;
use predicates::str::contains;
use serde_json::{Value, json};

use crate::stop_and_start::{CALM, User};
use crate::support::{BINARY, Home, Up, cluster_in, free_ports};

const LINEARIZABLE_GET: [&str; 4] = ["get", "name", "--consistency=linearizable", "-v"];

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn json_error(result: Assert) -> Value {
    serde_json::from_slice(&result.failure().get_output().stderr).expect("only JSON")
}

fn current_ports(user: &User) -> Value {
    let state = read_json(&user.0.path().join("cluster/default.json"));
    let port = |url: &Value| reqwest::Url::parse(url.as_str().unwrap()).unwrap().port();

    json!({
        "control": port(&state["control"]),
        "nodes": {"node-1": port(&state["nodes"][0]["url"]), "node-2": port(&state["nodes"][1]["url"])},
    })
}

#[test]
fn start_takes_the_earlier_ports_and_names_those_that_it_cannot_get() {
    for flags in ["--nodes 2", "--nodes 2 --leaders 2"] {
        let user = User::with_cluster(flags);
        let before = current_ports(&user);
        user.says("stop");

        let path = user.0.path().join("cluster/default.stopped");
        let mut record = read_json(&path);
        assert_eq!(record["ports"], before);

        // The system may give the real ports to another test, so the record gets some that this test owns.
        let free = free_ports(2);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = listener.local_addr().unwrap().port();
        record["ports"] = json!({"control": free, "nodes": {"node-1": free + 1, "node-2": taken}});
        fs::write(&path, record.to_string()).unwrap();

        let started = user.run("start").success();

        let after = current_ports(&user);
        assert_eq!(after["control"], free);
        assert_eq!(after["nodes"]["node-1"], free + 1);
        let moved = &after["nodes"]["node-2"];
        started.stderr(contains(format!(
            "new ports: node-2 on {moved} (was {taken})\n"
        )));
    }
}

#[test]
fn files_of_a_file_manager_or_an_editor_do_not_change_a_disk() {
    let user = User::with_cluster("--nodes 1 --data-dir data");
    let disk = user.0.path().join("data/node-1");
    user.says("put name Alice");
    fs::write(disk.join("Thumbs.db"), "view").unwrap();
    user.says("stop");

    fs::remove_file(disk.join("Thumbs.db")).unwrap();
    for name in [".DS_Store", "._meta.json", "meta.json~", "../.DS_Store"] {
        fs::write(disk.join(name), "view").unwrap();
    }
    user.says("start");

    assert_eq!(user.says("get name"), "Alice");
}

#[test]
fn directory_with_only_files_of_a_file_manager_is_empty() {
    let user = User(Home::new());
    let data = user.0.path().join("data");
    fs::create_dir(&data).unwrap();
    fs::write(data.join(".DS_Store"), "view").unwrap();

    user.up("--nodes 2 --leaders 2 --data-dir data");

    assert!(data.join("sites.json").exists() && data.join(".DS_Store").exists());
}

#[test]
fn standard_error_of_a_failed_command_is_one_json_object() {
    let user = User::with_cluster("--nodes 2");
    user.says("put name Alice");
    user.says("wait equal");
    user.says("kill node-1");

    let path = user.0.path().join("cluster/default.json");
    let mut state = read_json(&path);
    state["version"] = "0.0.1".into();
    fs::write(&path, state.to_string()).unwrap();

    let error = json_error(user.run("get absent --json"));
    assert_eq!(error["error"]["code"], "no-such-key");
    assert!(error["notes"][0].as_str().unwrap().contains("may be stale"));

    user.run("get name --json")
        .success()
        .stderr(contains("may be stale"));
}

#[test]
fn failed_command_of_up_gets_the_log_or_the_way_to_it() {
    let home = Home::new();
    let run = |flag: &str, exit: i32| {
        let script = format!("\"$0\" kill node-2 >/dev/null 2>&1; exit {exit}");
        let arguments = ["up", CALM, flag, "--", "sh", "-c", &script, BINARY];
        cluster_in(home.path(), &arguments)
            .assert()
            .code(exit)
            .stdout("")
    };

    run("-v", 7).stderr(contains("[node-2] ✗ was killed"));
    run("-v", 0).stderr(contains("node-2").not());
    run("--nodes=2", 7).stderr(contains("-v or --html FILE"));
}

#[test]
fn linearizable_get_waits_for_an_election() {
    for fault in ["kill", "isolate"] {
        let up = Up::steady(&["--raft", "--election-timeout=1s"]);
        up.says(&["put", "name", "Alice", "--retry"]);

        up.says(&[fault, "leader"]);

        assert_eq!(up.says(&LINEARIZABLE_GET), "Alice", "{fault}");
    }
}

#[test]
fn linearizable_get_asks_once_if_no_election_can_help() {
    let asks_once = || contains("reading from the leader").count(1);

    let unsupported = Up::steady(&["--nodes=1"]);
    unsupported
        .run(&LINEARIZABLE_GET)
        .assert()
        .code(1)
        .stderr(asks_once());

    let up = Up::steady(&["--raft", "--no-check-quorum", "--write-timeout=200ms"]);
    up.says(&["partition", "node-1", "/", "node-2", "/", "node-3"]);
    up.run(&LINEARIZABLE_GET)
        .assert()
        .code(1)
        .stderr(asks_once());
}
