//! `up --logs`: the nodes begin with logs that the user gives.

use serde_json::json;

use super::{saved, state};
use crate::support::{Home, ORDINARY, Up, assert_has, assert_has_all, cluster_in};

const FIGURE_7: &str = "1114455666/111445566/1114/11144556666/111445566677/1114444/11122233333";

fn with_logs(logs: &str, flags: &[&str]) -> Up {
    Up::seeded(&[&["--raft", "--logs", logs], flags].concat(), 1)
}

/// Returns the error of an `up` that must be refused.
fn refusal(flags: &[&str]) -> String {
    let home = Home::new();
    let arguments = [&["up", "--port=0", "--control-port=0"], flags].concat();
    let assertion = cluster_in(home.path(), &arguments).assert().code(2);

    String::from_utf8_lossy(&assertion.get_output().stderr).into_owned()
}

#[test]
fn in_figure_7_exactly_a_c_and_d_can_win() {
    let up = with_logs(FIGURE_7, &["--no-pre-vote"]);
    up.play("kill 1");

    let wins = |node: &u8| {
        let steps = up.play(&format!("time expire {node}; time step 20ms"));
        up.play("time back 2");
        steps.contains(&format!("node-{node} 👑 leads term 8"))
    };
    assert_eq!(Vec::from_iter((2..=7).filter(wins)), [2, 4, 5]);
}

#[test]
fn nodes_begin_as_followers_that_have_voted_and_know_of_no_commit() {
    let up = with_logs("- /\n9, 10 / 9", &[]);
    let status = up.json(&["status", "--json", "--entries"]);

    assert_eq!(status["total"], 3);
    for node in status["nodes"].as_array().expect("a list") {
        let answer = &node["answer"];
        assert_eq!(answer["role"], "follower", "{answer}");
        assert_eq!(answer["term"], 10, "{answer}");
        assert!(answer["votedFor"].is_string(), "{answer}");
    }

    let entry = json!({"index": 2, "term": 10, "command": "x = \"i2t10\"", "isCommitted": false});
    assert_eq!(status["logs"][0]["entries"], json!([]));
    assert_eq!(status["logs"][1]["entries"][1], entry);
}

#[test]
fn winner_repairs_logs_that_share_no_entry() {
    let up = with_logs("- / 1 1 / 2 / 3 / -", &[]);

    up.play("kill 4; time expire 3; time step --until 3=leader equal");
    up.play("revive 4; time step --until equal; put y 1 --no-wait; time step 100ms");

    for node in 1..=5 {
        assert_eq!(up.play(&format!("get x --from {node}")), "i1t2");
        assert_eq!(up.play(&format!("get y --from {node}")), "1");
    }
}

#[test]
fn given_entry_is_named_at_its_commit_and_is_no_acknowledged_write() {
    let up = with_logs(
        "12/12/12/1/13",
        &[
            "--without=commit-restriction",
            "--no-check-quorum",
            "--no-pre-vote",
        ],
    );

    let steps = up.play("link from 1 --only replicate --loss 100%; time expire 1; time step 100ms");
    assert_has(&steps, "node-1 commits x = \"i2t2\"");

    up.play("kill 1; time expire 5; time step 200ms");
    let status = up.json(&["status", "--json"]);
    assert!(status["lost"]["missing"].is_null(), "{status}");

    up.play("heal; revive 1; time step --until equal");
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
}

#[test]
fn doubtful_logs_get_a_warning_even_with_quiet() {
    let home = Home::new();
    let warnings = |logs: &str| {
        let arguments = [
            "up",
            "-q",
            "--raft",
            "--time=stopped",
            "--seed=1",
            "--logs",
            logs,
            "--",
            "true",
        ];
        let assertion = cluster_in(home.path(), &arguments).assert().success();

        String::from_utf8_lossy(&assertion.get_output().stderr).into_owned()
    };

    assert_eq!(warnings(FIGURE_7), "");
    assert_has(&warnings("112 / 11"), "leave out the spaces");
    assert_has(&warnings("1 1\n1 2"), "put / between nodes");
    assert_has(
        &warnings("1 2 / 1 1 2"),
        "begins at entry 2 on node-1, and at entry 3 on node-2",
    );
}

#[test]
fn going_back_and_scripts_begin_with_the_logs() {
    let up = with_logs(
        "- /\n1 1 3 / 1 1",
        &["--without", "no-op", "persistent-vote"],
    );
    let at_start = state(&up);

    up.play("time expire 2; time step 200ms");
    assert_has(
        &saved(&up, "run.sh"),
        "--raft --without no-op,persistent-vote --logs='- / 1 1 3 / 1 1' --time stopped --seed 1",
    );

    up.play("time back --to 0");
    assert_eq!(state(&up), at_start);
}

#[test]
fn start_goes_on_with_what_has_become_of_the_logs() {
    let mut up = with_logs("1 1 2 / 1 1 / 1 / 1", &[ORDINARY]);
    up.play("time expire 1; time step --until leader equal");
    up.play("put x new --no-wait; time step 100ms; stop");
    assert_eq!(up.ended(), Some(0));

    up.play("start");
    let value = up.play("get x --consistency linearizable");
    let total = up.json(&["status", "--json"])["total"].clone();
    up.play("down");

    assert_eq!((value.as_str(), total), ("new", json!(4)));
}

#[test]
fn impossible_logs_are_refused_with_the_property_and_the_entries() {
    let of_logs = |logs| refusal(&["--raft", "--time=stopped", "--logs", logs]);

    assert_has_all(
        &of_logs("1 / 1 1 2 3 / 1 2 2 3"),
        &[
            "Log Matching: node-2 and node-3 both have entry 3 of term 2",
            "their entry 2 has the terms 1 and 2",
        ],
    );
    assert_has_all(
        &of_logs("11/1132"),
        &[
            "the log of node-2 cannot occur, because terms never decrease",
            "entry 3 has term 3, and entry 4 has term 2",
        ],
    );
}

#[test]
fn flags_that_do_not_fit_the_logs_are_refused() {
    for (flags, advice) in [
        ("--raft", "add --time stopped"),
        ("--time=stopped", "add --raft"),
        ("--time=stopped --election=bully", "give --raft in place of"),
        ("--raft --time=stopped --nodes=3", "leave out --nodes"),
        ("--raft --time=stopped --data-dir=d", "leave out --data-dir"),
    ] {
        let flags = Vec::from_iter(flags.split(' ').chain(["--logs=1/1"]));
        assert_has(&refusal(&flags), advice);
    }
}
