//! `cluster sim --without`: each missing rule does harm, and all that repeats a run has the option.

use assert_cmd::Command;
use assert_cmd::assert::Assert;
use predicates::str::contains;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

/// Runs `cluster sim` in `directory`.
fn sim_in(directory: &TempDir, flags: &str) -> Assert {
    let mut command = Command::cargo_bin("cluster").expect("the binary");
    command.current_dir(directory).arg("sim");
    command.args(flags.split(' ')).assert()
}

fn sim(flags: &str) -> Assert {
    sim_in(&TempDir::new().expect("a directory"), flags)
}

fn report(assert: Assert) -> Json {
    serde_json::from_slice(&assert.get_output().stdout).expect("JSON")
}

const SHORT: &str = "--for 15s --ops 5";

/// For each rule, the seed of a short run that fails, and the invariant that it violates.
const HARMS: [(&str, u64, &str); 5] = [
    ("persistent-vote", 54, "election safety"),
    ("persistent-log", 0, "leader completeness"),
    ("election-restriction", 1, "leader completeness"),
    ("commit-restriction", 59, "leader completeness"),
    ("no-op", 9, "answers must rest on what was committed"),
];

#[test]
fn each_missing_rule_does_harm_in_a_random_run() {
    for (rule, seed, invariant) in HARMS {
        // A trace needs no shrinking.
        sim(&format!(
            "--raft --without {rule} --seed {seed} {SHORT} --trace"
        ))
        .code(1)
        .stdout(contains(format!("VIOLATION: {invariant}")));
    }
}

#[test]
fn kept_plan_fails_in_the_same_way_and_only_without_its_rule() {
    let directory = TempDir::new().expect("a directory");
    let (rule, seed, invariant) = HARMS[2];

    let flags = format!("--raft --without {rule} --seed {seed} {SHORT} --keep run.json --json");
    let found = report(sim_in(&directory, &flags).code(1));
    let again = found["violations"][0]["command"].as_str();
    assert!(again.is_some_and(|again| again.contains("--without election-restriction")));

    let replayed = report(sim_in(&directory, "--replay run.json --json").code(1));
    assert_eq!(replayed["without"], json!([rule]));
    assert_eq!(replayed["violations"][0]["invariant"], invariant);

    // The file of an earlier version has no such field.
    let file = directory.path().join("run.json");
    let text = std::fs::read_to_string(&file).expect("the file");
    let earlier = text.replace(r#","without":["election-restriction"]"#, "");
    std::fs::write(&file, earlier).expect("a file");

    let whole = report(sim_in(&directory, "--replay run.json --json"));
    assert_eq!(whole["violations"], json!([]));
    assert_eq!(whole.get("without"), None);
}

#[test]
fn run_without_harm_fails_with_the_rule_itself() {
    sim("--raft --without persistent-vote --seed 0 --for 5s --ops 1 --explain")
        .code(1)
        .stdout(contains("raft + quorum without persistent-vote, "))
        .stdout(contains("FAILED: violation of \"durability\""))
        .stdout(contains("no harm follows in this run"))
        .stdout(contains(
            "Without persistent-vote, a restarted node has forgotten its vote.",
        ));
}

#[test]
fn search_resumes_only_without_the_same_rules() {
    let directory = TempDir::new().expect("a directory");
    let search = "--raft --nodes 1 --seeds 1 --for 1s --faults none --resume search.json";

    sim_in(
        &directory,
        &format!("{search} --without election-restriction"),
    )
    .stdout(contains("Raft is unsafe without election-restriction"));
    sim_in(&directory, search)
        .code(2)
        .stderr(contains("belongs to another search"));
}

#[test]
fn search_of_all_orders_finds_two_leaders_with_its_defaults() {
    let found = report(sim("--exhaustive --raft --without persistent-vote --json").code(1));

    assert_eq!(found["without"], json!(["persistent-vote"]));
    assert_eq!(found["violations"][0]["invariant"], "election safety");
    assert_eq!(
        found["invariants"],
        json!([
            "election safety",
            "leader completeness",
            "state-machine safety"
        ])
    );
    assert_eq!(
        found["command"],
        "cluster sim --exhaustive --raft --without persistent-vote --nodes 3"
    );
}

#[test]
fn search_of_all_orders_without_a_violation_does_not_call_the_rule_needless() {
    sim("--exhaustive --raft --without commit-restriction --depth 6")
        .code(4)
        .stdout(contains(
            "UNKNOWN: Raft is unsafe without commit-restriction",
        ))
        .stdout(contains("cluster sim --raft --without commit-restriction"))
        .stdout(contains("cluster manual rules"));
}

#[test]
fn rules_that_cannot_be_missing_are_refused_with_advice() {
    for (flags, advice) in [
        (
            "--exhaustive --raft --without no-op",
            "cluster sim --raft --without no-op",
        ),
        ("--without no-op", "add --raft"),
        ("--exhaustive --without persistent-vote", "add --raft"),
        ("--replay run.json --without no-op", "--without"),
    ] {
        sim(flags).code(2).stderr(contains(advice));
    }
}
