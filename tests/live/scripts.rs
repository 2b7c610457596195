//! Commands that follow each other in a script, and what they say when they cannot go on.
//!
//! A busy machine can exceed any short wait. So `scripts/bench script` counts how often the waits are long enough.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::support::{BINARY, Home, Up, clean, cluster_in, exit_code};

fn notes(up: &Up, words: &[&str], code: i32) -> String {
    let ended = up.run(words).assert().code(code);
    String::from_utf8_lossy(&ended.get_output().stderr).into_owned()
}

#[test]
fn only_commands_that_need_a_cluster_wait_for_one() {
    let home = Home::new();
    for (line, waits) in [
        ("put k 1", true),
        ("kill 1", true),
        ("status", true),
        ("ls", false),
        ("down", false),
        ("start", false),
    ] {
        let mut command = cluster_in(home.path(), &Vec::from_iter(line.split(' ')));
        let output = command.env("CLUSTER_LOG", "debug").output().unwrap();

        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            log.contains("no cluster became ready"),
            waits,
            "{line}: {log}"
        );
        assert!(!waits || output.status.code() == Some(3), "{line}");
    }
}

#[test]
fn revived_node_has_caught_up_unless_a_note_says_otherwise() {
    for mode in [&[][..], &["--raft"], &["--election", "bully"]] {
        let up = Up::steady(mode);
        for value in ["1", "2"] {
            let killed = up.json(&["kill", "follower", "--json"]);
            let node = killed[0]["node"].as_str().unwrap();
            up.says(&["put", "k", value, "--retry"]);

            if notes(&up, &["revive", node], 0).contains("--wait") {
                up.says(&["revive", node, "--wait"]);
            }
            assert_eq!(up.says(&["get", "k", "--from", node]), value, "{mode:?}");
        }
    }
}

#[test]
fn revive_behind_a_fault_succeeds_and_names_the_flag_that_waits() {
    let up = Up::steady(&["--election-timeout", "1m"]);
    up.says(&["kill", "node-3"]);
    up.says(&[
        "link",
        "to",
        "node-3",
        "--loss",
        "100%",
        "--only",
        "replicate",
    ]);
    up.says(&["put", "k", "1"]);

    assert_eq!(
        notes(&up, &["revive", "node-3"], 0),
        "note: node-3 has not caught up yet; to wait for that: cluster revive node-3 --wait\n  \
         if a fault prevents it, first type: cluster heal\n"
    );
}

#[test]
fn put_to_dead_nodes_names_revive_while_it_waits() {
    let up = Up::steady(&[]);
    up.says(&["kill", "all"]);

    let mut put = Command::new(BINARY);
    clean(&mut put, up.home.path());
    put.args(["put", "k", "1", "--retry", "--timeout", "1m"]);
    let mut put = put
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut lines = BufReader::new(put.stderr.take().unwrap()).lines();
    let note = lines.next().unwrap().unwrap();
    up.says(&["revive", "all"]);

    assert_eq!(exit_code(&mut put), Some(0));
    assert!(note.starts_with("waiting for a leader"), "{note}");
    assert!(note.ends_with("cluster revive all"), "{note}");
}

#[test]
fn unknown_outcome_is_said_once() {
    let up = Up::steady(&["--replication", "sync", "--write-timeout", "100ms"]);
    up.says(&["kill", "node-3"]);

    let error = notes(&up, &["put", "k", "1"], 1);
    assert_eq!(error.matches("unknown").count(), 1, "{error}");
}

#[test]
fn invisible_key_gets_quotes_but_stays_exact_in_a_pipe() {
    let up = Up::start(&["--nodes", "1"]);
    for key in ["", " ", "a "] {
        assert_eq!(
            up.says(&["put", key, "1"]),
            format!("{key:?} = 1  (node-1)")
        );
        up.run(&["keys"]).assert().stdout(format!("{key}\n"));
        assert_eq!(
            up.says(&["delete", key]),
            format!("{key:?} deleted  (node-1)")
        );
    }
}

#[test]
fn color_flag_applies_to_help_and_to_errors_of_usage() {
    let home = Home::new();
    for (line, has_styles) in [
        ("--help", true),
        ("--color never --help", false),
        ("put --help --color=never", false),
        ("--color never statsu", false),
    ] {
        let mut command = cluster_in(home.path(), &Vec::from_iter(line.split(' ')));
        let output = command.env("CLICOLOR_FORCE", "1").output().unwrap();

        let printed = [output.stdout, output.stderr].concat();
        assert_eq!(printed.contains(&0x1b), has_styles, "{line}");
    }
}
