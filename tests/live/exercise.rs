//! The guided exercises: each shows what the course chapter says, in both languages.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use assert_cmd::assert::Assert;
use tempfile::TempDir;

use crate::support::{BINARY, await_that, clean, cluster_in, signal};

/// An exercise takes much less time than this.
const TOUR: Duration = Duration::from_secs(240);

fn start_exercise(home: &Path, arguments: &[&str], typed: &str) -> Assert {
    let mut command = cluster_in(home, &["exercise"]);
    command.args(arguments).write_stdin(typed).timeout(TOUR);
    command.assert()
}

/// Runs an exercise that must end with this code and leave no files, and returns what it prints.
fn run_exercise(arguments: &[&str], typed: &str, code: i32) -> String {
    let home = TempDir::new().expect("a directory");
    let assert = start_exercise(home.path(), arguments, typed).code(code);
    let output = assert.get_output();
    let printed = [output.stdout.clone(), output.stderr.clone()].concat();
    assert!(leftovers(home.path()).is_empty());
    String::from_utf8(printed).expect("text")
}

fn leftovers(home: &Path) -> Vec<String> {
    let files = std::fs::read_dir(home.join("cluster"));
    let names = files.into_iter().flatten().flatten();
    names
        .map(|file| file.file_name().to_string_lossy().into_owned())
        .collect()
}

/// Checks that the text contains these lines in this order.
fn in_order(printed: &str, lines: &[&str]) {
    let mut rest = printed;
    for line in lines {
        let at = rest.find(line);
        let at = at.unwrap_or_else(|| panic!("{line:?} is missing from:\n{rest}\n\nof\n{printed}"));
        rest = &rest[at + line.len()..];
    }
}

#[test]
fn exercise_1_shows_that_a_single_node_accepts_writes_in_lowest_id_but_not_in_raft() {
    let lines = [
        "$ cluster kill leader",
        "node-2 leads term 2",
        "Alice",
        "$ cluster kill leader",
        "node-3 leads term 3",
        "city = \"NYC-1\"  (node-3",
        "--raft",
        "no node leads, 1 of 3 up",
        "not written: no leader within 4 s",
        "$ cluster revive all",
    ];
    let printed = run_exercise(&["1"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["Expected:", "What it means:", "available"]);
    let printed = run_exercise(&["1", "--lang", "fr"], "", 0);
    in_order(&printed, &lines);
    in_order(
        &printed,
        &[
            "lag (retard)",
            "Attendu\u{a0}:",
            "Ce que cela signifie\u{a0}:",
            "disponible",
        ],
    );
    assert!(
        printed.contains("cluster exercise 2 --lang fr"),
        "{printed}"
    );
}

#[test]
fn exercise_1_runs_in_any_mode() {
    let printed = run_exercise(&["1", "--mode", "lowest-id+sync"], "", 0);
    in_order(&printed, &["lowest-id + sync", "outcome unknown", "blocks"]);
    let printed = run_exercise(&["1", "--mode", "raft"], "", 0);
    assert_eq!(printed.matches("$ cluster up").count(), 1, "{printed}");
    let printed = run_exercise(&["1", "--mode", "bully+quorum"], "", 0);
    in_order(&printed, &["bully + quorum", "not written: no leader"]);
}

#[test]
fn exercise_2_shows_a_stale_read_only_with_async_replication() {
    let lines = [
        "--only replicate --delay 1s",
        "$ cluster put color blue",
        "get color --from node-",
        "red",
        "--replication sync",
        "--raft",
        "--consistency linearizable",
        "blue",
        "--consistency linearizable",
        "green",
    ];
    let printed = run_exercise(&["2"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["red", "blue", "(after ", "eventual"]);
    let printed = run_exercise(&["2", "--lang", "fr"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["red", "blue", "(après ", "événementielle"]);
}

#[test]
fn exercise_3_shows_each_improvement_with_the_same_fault() {
    let lines = [
        "--fixed-timeout",
        "no node leads, 2 of 3 up",
        "--only votes",
        "--fixed-timeout --no-pre-vote  ",
        "2 nodes claim to lead",
        "lost: 1 acknowledged write: balance",
        "--raft",
        "outcome unknown",
        "--no-pre-vote",
        "$ cluster isolate node-3",
        "--no-pre-vote  ",
    ];
    let printed = run_exercise(&["3"], "", 0);
    in_order(&printed, &lines);
    in_order(
        &printed,
        &["lowest-id + async   acknowledged writes lost: 1"],
    );
    in_order(
        &printed,
        &["raft + quorum       acknowledged writes lost: 0"],
    );
    let waits = [
        "three terms have passed",
        "until there is a new leader",
        "until the majority has a leader",
        "until node-3 has raised its term",
        "about as long as before",
        "Next: cluster exercise 4",
    ];
    in_order(&printed, &waits);
    let printed = run_exercise(&["3", "--lang", "fr"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["Côte à côte :", "pré-vote"]);
}

/// An exercise of a teacher, which waits for the student.
const OWN: &str = r#"
name = "your turn"

[[step]]
after = "leader"
say = """
# Your turn

Stop a node. Type: cluster kill node-3
"""
say-fr = """
# À vous

Arrêtez un nœud. Tapez : cluster kill node-3
"""

[[step]]
say = "(waiting until two nodes are left)"
eventually = { up = 2 }
within = "2s"

[[step]]
say = "Well done."
"#;

#[test]
fn exercise_of_a_teacher_waits_until_the_student_has_acted() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    std::fs::write(&file, OWN).expect("a file");
    let file = file.to_str().expect("a path");
    let play = |typed: &str, code: i32| {
        let assert = start_exercise(home.path(), &[file, "--lang", "fr", "--step"], typed);
        let output = assert.code(code).get_output().clone();
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    // A text without a translation appears in English.
    let lines = [
        "== À vous",
        "node-3 killed",
        "(waiting until",
        "2 of 3 up",
        "Well done.",
    ];
    in_order(&play("cluster kill node-3\n\n\n", 0), &lines);
    let lines = [
        "== À vous",
        "ce n'est pas ce qui était attendu",
        "2 nodes up",
    ];
    in_order(&play("\n\n", 1), &lines);
}

#[test]
fn prompt_runs_cluster_commands_and_refuses_others() {
    let typed = "cluster get color\nls\ncluster down\ncluster get 'x\ncluster put n 7\n\ncluster get n\n\n\n\n\n";
    let printed = run_exercise(&["2", "--step"], typed, 0);
    let lines = [
        "[press Enter to continue",
        "red",
        "only cluster commands",
        "not here",
        "a closing quote is missing",
        "n = 7  (node-1)",
        "== Write to the leader",
        "    7",
        "linearizable",
        "All results are as the chapter says",
    ];
    in_order(&printed, &lines);
}

#[test]
fn end_of_input_or_ctrl_c_ends_an_exercise_and_leaves_nothing() {
    let printed = run_exercise(&["2", "--step"], "\n", 0);
    assert!(printed.contains("== Write to the leader"), "{printed}");
    assert!(!printed.contains("All results"), "{printed}");
    let home = TempDir::new().expect("a directory");
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    process.args(["exercise", "1", "--step"]);
    let child = process.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    let mut child = child.expect("the binary");
    await_that("its cluster is up", || {
        leftovers(home.path()).contains(&"exercise.json".to_owned())
    });
    cluster_in(home.path(), &["wait", "leader"])
        .assert()
        .success();
    signal(child.id(), "INT");
    assert_eq!(child.wait().expect("our child").code(), Some(130));
    assert!(leftovers(home.path()).is_empty());
}

#[test]
fn exercise_without_a_number_shows_the_menu_and_five_questions() {
    let printed = run_exercise(&[], "", 0);
    in_order(
        &printed,
        &["cluster exercise 3", "Why do we replicate", "  5. "],
    );
    let printed = run_exercise(&["--lang", "fr"], "", 0);
    in_order(
        &printed,
        &["cluster exercise 3 --lang fr", "Pourquoi répliquons-nous"],
    );
    in_order(&printed, &["  5. ", "synchrone"]);
    let printed = run_exercise(&["5"], "", 2);
    assert!(printed.contains("5"), "{printed}");
    let printed = run_exercise(&["3", "--mode", "raft"], "", 2);
    assert!(printed.contains("--mode is for exercise 1"), "{printed}");
}

#[test]
fn other_terminals_can_change_and_stop_the_cluster_of_an_exercise() {
    let home = TempDir::new().expect("a directory");
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    process.args(["exercise", "1", "--mode", "raft", "--step"]);
    let child = process.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.expect("the binary");
    let stdout = BufReader::new(child.stdout.take().expect("piped"));
    let mut lines = stdout.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("[press Enter to continue")));
    for words in [
        &["add"][..],
        &["wait", "equal"],
        &["kill", "node-4"],
        &["down"],
    ] {
        cluster_in(home.path(), words).assert().success();
    }
    assert_eq!(child.wait().expect("our child").code(), Some(130));
    assert!(leftovers(home.path()).is_empty());
}

#[test]
fn input_after_the_menu_choice_goes_to_the_exercise() {
    let home = TempDir::new().expect("a directory");
    // The menu accepts a choice only on a terminal.
    let mut process = Command::new("script");
    clean(&mut process, home.path());
    let line = format!("{BINARY} exercise --step");
    let mut command = assert_cmd::Command::from_std(process);
    let command = command.args(["-qec", &line, "/dev/null"]).timeout(TOUR);
    let done = command.write_stdin("2\ncluster keys\nls\n").assert();
    let printed = String::from_utf8_lossy(&done.get_output().stdout).into_owned();
    in_order(
        &printed,
        &["[press Enter to continue", "color", "only cluster commands"],
    );
}

#[test]
fn exercise_refuses_json() {
    let home = TempDir::new().expect("a directory");
    let assert = start_exercise(home.path(), &["1", "--json"], "").code(2);
    let printed = String::from_utf8_lossy(&assert.get_output().stderr).into_owned();
    assert!(printed.contains("for people"), "{printed}");
    assert!(printed.contains("cluster chaos"), "{printed}");
}
