//! What ordinary scripts run into: pipes, files as input, nested commands, and errors that must name their cause.

use std::fs;
use std::process::Command;
use std::sync::mpsc;

use serde_json::json;

use crate::support::{BINARY, Home, STEADY, TIMEOUT, Up, assert_has, clean, cluster_in};

fn notes(up: &Up, line: &str, code: i32) -> String {
    let ended = up.run(&Vec::from_iter(line.split(' '))).assert().code(code);
    String::from_utf8_lossy(&ended.get_output().stderr).into_owned()
}

#[test]
fn value_from_stdin_loses_one_whole_line_ending() {
    let up = Up::stopped(&["--nodes=1"]);

    for (input, stored) in [
        ("Alice\r\n", "Alice"),
        ("Alice\n", "Alice"),
        ("Alice\r", "Alice\r"),
        ("a\r\nb\r\n\r\n", "a\r\nb\r\n"),
    ] {
        let mut put = up.run(&["put", "k", "-"]);
        put.write_stdin(input).assert().success();
        assert_eq!(up.json(&["get", "k", "--json"])["value"], stored);
    }
}

#[test]
fn word_like_a_flag_is_stored_with_a_warning_unless_it_is_escaped() {
    let up = Up::stopped(&["--nodes=1"]);

    assert_has(&notes(&up, "put k --stdin -q", 0), "no flag --stdin");
    assert_eq!(up.play("get k"), "--stdin");
    assert_has(&notes(&up, "put --file=a.json k", 0), "as the key");

    for line in ["put k -- --stdin", "put k -1", "put k -----BEGIN"] {
        assert_eq!(notes(&up, line, 0), "", "{line}");
    }
}

#[test]
fn put_returns_the_version_for_the_next_compare_and_set() {
    let up = Up::stopped(&["--nodes=1"]);

    let written = up.json(&["put", "k", "1", "--json"]);
    let first = written["version"].as_str().unwrap();
    assert_eq!(up.json(&["get", "k", "--json"])["version"], first);

    up.play(&format!("put k 2 --if-version {first}"));
    notes(&up, &format!("put k 3 --if-version {first}"), 1);
}

#[test]
fn failed_sync_write_advises_the_dead_node_and_no_election() {
    let up = Up::steady(&["--replication=sync", "--write-timeout=50ms"]);
    up.play("kill node-3");

    let error = notes(&up, "put k 1", 1);
    assert_has(&error, "cluster revive all; then read the key");
}

#[test]
fn refusal_of_a_follower_says_what_has_become_of_its_leader() {
    let up = Up::led_by_node_1(&["--raft"]);
    let lines = [
        "get k --consistency leader --from node-2",
        "put k 1 --to node-2",
    ];

    for (fault, fate) in [
        ("status", "; node-1 leads"),
        ("pause node-1", "; its last leader, node-1, is paused"),
        ("kill node-1", "; its last leader, node-1, was killed"),
    ] {
        up.play(fault);
        for line in lines {
            assert_has(&notes(&up, line, 1), fate);
        }
    }
    assert_has(
        &notes(&up, "get k --consistency leader", 1),
        "node-1, was killed",
    );
}

#[test]
fn first_plain_kill_in_memory_explains_the_simulated_disk() {
    let up = Up::stopped(&["--nodes=5"]);
    for line in ["kill 1 -q", "kill 2 --json", "kill 3 --wipe"] {
        assert!(!notes(&up, line, 0).contains("simulated"), "{line}");
    }

    let note = notes(&up, "kill 4", 0);
    assert!(
        note.contains("simulated") && note.contains("--wipe"),
        "{note}"
    );
    assert_eq!(notes(&up, "kill 5", 0), "");

    let data = tempfile::tempdir().unwrap();
    let up = Up::seeded(&["--data-dir", data.path().to_str().unwrap()], 1);
    assert_eq!(notes(&up, "kill 1", 0), "");
}

#[test]
fn up_says_that_a_nested_command_has_ended_its_test() {
    for word in ["down", "stop"] {
        let home = Home::new();
        let script = format!("cluster {word} >/dev/null 2>&1; sleep 600");

        let mut up = cluster_in(home.path(), &["up", "-q", "--nodes=1"]);
        let ended = up
            .args(STEADY)
            .args(["--", "sh", "-c", &script])
            .assert()
            .code(143);

        let notes = String::from_utf8_lossy(&ended.get_output().stderr);
        assert_has(&notes, "has ended the cluster, so the command got SIGTERM");
    }
}

#[test]
fn scenario_sends_an_oversized_value_once_and_does_not_print_it() {
    for cluster in ["nodes = 1", "nodes = 2\nleaders = 2"] {
        let home = Home::new();
        let file = home.path().join("large.toml");
        let put = format!("put = {{ key = 'a', value = '{}' }}", "x".repeat(1 << 20));

        // With retries, the step would outlast the timeout of the test.
        let step = format!("[[step]]\nafter = 'leader'\nwithin = '10m'\n{put}");
        fs::write(
            &file,
            format!("name = 'large'\n[cluster]\n{cluster}\n{step}"),
        )
        .unwrap();

        let ended = cluster_in(home.path(), &["run", file.to_str().unwrap()])
            .assert()
            .code(1);
        let report = String::from_utf8_lossy(&ended.get_output().stdout);
        assert!(report.len() < 5000, "{} bytes", report.len());
        assert_has(&report, "Value too large");
    }
}

#[test]
fn oversized_key_breaks_no_promise() {
    let home = Home::new();
    let file = home.path().join("long.toml");
    let put = format!(
        "put = {{ key = '{}', value = 1, expect = 'refused' }}",
        "k".repeat(5000)
    );
    let steps =
        format!("[[step]]\nafter = 'leader'\n{put}\n[[step]]\nput = {{ key = 'a', value = 1 }}");
    fs::write(
        &file,
        format!("name = 'long'\n[cluster]\nnodes = 1\n{steps}"),
    )
    .unwrap();

    cluster_in(home.path(), &["run", file.to_str().unwrap()])
        .assert()
        .success();
}

#[test]
fn get_takes_the_names_of_consistency_that_the_nodes_take() {
    let raft = Up::stopped(&["--nodes=1", "--raft"]);
    raft.play("put a 1");
    for name in ["eventual", "strong", "read_your_writes"] {
        assert_eq!(raft.play(&format!("get a --consistency {name}")), "1");
    }

    // This mode has no linearizable reads, so `read_your_writes` means `leader`.
    let up = Up::stopped(&["--nodes=2"]);
    up.play("put a 1; time step --until equal");
    assert_eq!(up.play("get a --consistency read_your_writes"), "1");
    assert_eq!(up.play("get a --consistency eventual --from follower"), "1");
    notes(
        &up,
        "get a --consistency read_your_writes --from follower",
        1,
    );
    notes(&up, "get a --consistency strong", 1);
}

/// Lets the state file claim that version 0.3.0 runs the cluster, with its control server at `path`.
fn pretend_other_version(up: &Up, path: &str) {
    let mut state = up.state();
    state["control"] = json!(format!("{}{path}", state["control"].as_str().unwrap()));
    state["version"] = json!("0.3.0");

    let file = up.home.path().join("cluster/default.json");
    fs::write(file, state.to_string()).unwrap();
}

#[test]
fn command_that_works_says_nothing_of_another_version() {
    let up = Up::stopped(&["--nodes=1"]);
    pretend_other_version(&up, "");

    for line in ["status", "wait leader", "put a 1 --no-wait", "time step"] {
        let notes = notes(&up, line, 0);
        assert!(!notes.contains("0.3.0"), "{line}: {notes}");
    }
}

#[test]
fn command_that_fails_names_another_version_once_with_a_way_to_keep_the_run() {
    let up = Up::stopped(&["--nodes=1"]);

    // Below this path, the server knows no route.
    pretend_other_version(&up, "/old");

    for line in [
        "status",
        "time history",
        "time step -q",
        "revive all --json",
    ] {
        let error = notes(&up, line, 1);

        assert_eq!(error.matches("runs version 0.3.0").count(), 1, "{error}");
        assert_has(&error, "cluster stop && cluster start");
        assert_has(&error, "cluster save FILE.sh && cluster down && sh FILE.sh");
    }
}

#[test]
fn background_process_keeps_no_descriptor_of_its_caller() {
    let home = Home::new();
    let up = "up -d --nodes 1 --port 0 --control-port 0";

    for line in [up, "start"] {
        let mut shell = Command::new("sh");
        clean(&mut shell, home.path());
        shell.args(["-c", &format!("\"$0\" {line} 7>&1 >/dev/null"), BINARY]);

        // This reads the pipe to its end.
        let (sender, ended) = mpsc::channel();
        std::thread::spawn(move || sender.send(shell.output().unwrap()));
        let output = ended.recv_timeout(TIMEOUT).expect("the end of the pipe");

        assert!(output.status.success(), "{output:?}");
        cluster_in(home.path(), &["stop"]).assert().success();
    }
}
