//! `cluster sim` on the command line.

use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use assert_cmd::Command;
use predicates::prelude::*;
use tempfile::TempDir;

use crate::saved_page;

fn sim(arguments: &[&str]) -> assert_cmd::assert::Assert {
    let mut command = Command::cargo_bin("cluster").expect("the binary");
    command.arg("sim").args(arguments).assert()
}

fn stdout(assert: &assert_cmd::assert::Assert) -> String {
    String::from_utf8(assert.get_output().stdout.clone()).expect("UTF-8")
}

#[test]
fn raft_search_reports_every_promise_kept() {
    sim(&["--raft", "--seeds", "8", "--time", "10s"])
        .success()
        .stdout(
            predicate::str::contains("8 seeds")
                .and(predicate::str::contains("PASSED: every promise held")),
        );
}

#[test]
fn violation_is_reported_with_a_command_that_repeats_it() {
    let found = sim(&[
        "--seeds",
        "8",
        "--time",
        "10s",
        "--expect",
        "no-lost-acks",
        "--until-found",
    ]);
    let found = found.code(1);
    let text = stdout(&found);
    assert!(text.contains("FAILED: lost write: "), "{text}");
    let again = text
        .lines()
        .find_map(|line| line.trim().strip_prefix("again: cluster sim "));
    let again = again
        .expect("a command")
        .split("   (")
        .next()
        .expect("the command");
    assert!(
        again.contains("--seed ") && again.contains("--expect no-lost-acks"),
        "{again}"
    );
    let arguments: Vec<&str> = again.split(' ').collect();
    sim(&arguments)
        .code(1)
        .stdout(predicate::str::contains("FAILED: "));
}

#[test]
fn json_is_one_object_with_all_counts() {
    let found = sim(&[
        "--seeds",
        "6",
        "--time",
        "10s",
        "--expect",
        "no-lost-acks",
        "--json",
    ])
    .code(1);
    let json: serde_json::Value = serde_json::from_str(&stdout(&found)).expect("JSON");
    for field in [
        "seeds",
        "events",
        "acknowledged",
        "leaderChanges",
        "elections",
        "crashes",
        "partitions",
        "snapshots",
    ] {
        assert!(json[field].is_u64(), "{field}: {json}");
    }
    let first = &json["violations"][0];
    assert!(
        first["seed"].is_u64() && first["invariant"].is_string(),
        "{first}"
    );
    assert!(
        first["command"]
            .as_str()
            .is_some_and(|c| c.starts_with("cluster sim --seed"))
    );
    assert!(
        first["story"]
            .as_array()
            .is_some_and(|story| !story.is_empty())
    );
}

#[test]
fn trace_is_the_same_each_time_and_goes_to_stdout() {
    let arguments = [
        "--raft", "--nodes", "5", "--seed", "7", "--time", "3s", "--trace",
    ];
    let (one, two) = (sim(&arguments).success(), sim(&arguments).success());
    assert_eq!(stdout(&one), stdout(&two));
    assert!(stdout(&one).contains("leads term "));
    assert!(one.get_output().stderr.is_empty());
}

#[test]
fn interrupted_search_is_resumed() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("state.json");
    let file = file.to_str().expect("UTF-8");
    let flags = ["--raft", "--time", "5s", "--json", "--seeds"];
    let with = |seeds: &str| {
        let all = [&flags[..], &[seeds, "--resume", file]].concat();
        stdout(&sim(&all).success())
    };
    with("0..4");
    let resumed = with("0..9");
    let whole = stdout(&sim(&[&flags[..], &["0..9"]].concat()).success());
    assert_eq!(resumed, whole);
    sim(&["--time", "5s", "--resume", file])
        .code(2)
        .stderr(predicate::str::contains("another search"));
}

/// Replaces the first `from` in the file at `path` by `to`.
fn change(path: &str, from: &str, to: &str) {
    let text = std::fs::read_to_string(path).expect("the file");
    assert!(text.contains(from), "{from}: {text}");
    std::fs::write(path, text.replacen(from, to, 1)).expect("the file can be written");
}

#[test]
fn search_of_an_earlier_version_is_resumed_and_names_the_seeds_of_that_version() {
    let folder = tempfile::TempDir::new().expect("a directory");
    let path = folder.path().join("search.json");
    let file = path.to_str().expect("a path");
    let search = |seeds: &str| sim(&["--raft", "--for=2s", "--seeds", seeds, "--resume", file]);

    search("1").success();
    let saved = std::fs::read_to_string(file).expect("the saved search");

    let save_as = |version: &str| {
        let earlier = saved.replace(env!("CARGO_PKG_VERSION"), version);
        std::fs::write(file, earlier).expect("a file");
    };

    for version in ["0.5.0", "0.4.0", "0.3.0"] {
        save_as(version);

        // The file remembers it, although this version has written it since.
        for seeds in ["2", "3"] {
            let note = format!("version {version} ran seeds 0..1 of this search");
            search(seeds)
                .success()
                .stderr(predicate::str::contains(note));
        }
    }

    save_as("0.2.0");
    search("2").code(2);
}

#[test]
fn search_is_resumed_only_with_the_same_seeds_and_a_consistent_file() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("state.json");
    let file = file.to_str().expect("UTF-8");
    let with = |seeds: &str| sim(&["--raft", "--time", "2s", "--seeds", seeds, "--resume", file]);
    with("3..6").success();
    // The search is complete: its result is printed again.
    with("3..6").success();
    for other in ["0..9", "5..9", "3..5", "10..12"] {
        with(other)
            .code(2)
            .stderr(predicate::str::contains("seeds 3..6"));
    }
    sim(&["--seeds", "1", "--resume", "/nowhere/state.json"])
        .code(4)
        .stdout(predicate::str::starts_with("UNKNOWN: cannot write"))
        .stderr(predicate::str::contains("cannot write /nowhere/state.json"));
    change(file, "\"met\":[", "\"met\":[7,");
    with("3..6")
        .code(2)
        .stderr(predicate::str::contains("contradict each other"));
}

#[test]
fn undecided_run_does_not_count_as_kept() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("state.json");
    let file = file.to_str().expect("UTF-8");
    let flags = ["--raft", "--time", "2s", "--seeds", "3", "--resume", file];
    sim(&flags).success();
    change(file, "\"undecided\":0", "\"undecided\":2");
    sim(&flags).code(4).stdout(
        predicate::str::contains("UNKNOWN: 2 runs have too many operations")
            .and(predicate::str::contains("PASSED: every promise held").not()),
    );
    let found = sim(&[&flags[..], &["--json"]].concat()).code(4);
    let json: serde_json::Value = serde_json::from_str(&stdout(&found)).expect("JSON");
    assert_eq!(
        (&json["verdict"], &json["undecided"]),
        (&"undecided".into(), &2.into())
    );
}

#[test]
fn largest_seeds_can_be_run() {
    sim(&["--raft", "--time", "1s", "--seed", "18446744073709551615"]).success();
    let last = "18446744073709551613..18446744073709551615";
    sim(&["--raft", "--time", "1s", "--seeds", last])
        .success()
        .stdout(predicate::str::contains("2 seeds"));
}

#[test]
fn invalid_saved_run_is_refused_with_the_reason() {
    let folder = TempDir::new().expect("a folder");
    let kept = folder.path().join("kept.json");
    let kept = kept.to_str().expect("UTF-8");
    sim(&[&LOSES[..], &["--until-found", "--keep", kept]].concat()).code(1);
    let text = std::fs::read_to_string(kept).expect("the file");
    let file: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let changed = |pointer: &str, value: serde_json::Value| {
        let mut file = file.clone();
        *file.pointer_mut(pointer).expect(pointer) = value;
        std::fs::write(kept, file.to_string()).expect("the file can be written");
        sim(&["--replay", kept]).code(2).stderr(
            predicate::str::contains("cannot be run").and(predicate::str::contains("panic").not()),
        );
    };
    let invoke = |client: u16, key: u16| {
        let call = serde_json::json!({"put": {"key": key, "named": false}});
        serde_json::json!([{"at": 1, "step": {"ask": {"client": client, "call": call}}}])
    };
    changed("/plan/nodes", 0.into());
    changed("/plan/nodes", 20.into());
    changed("/plan/scale/keys", 0.into());
    changed("/plan/scale/heartbeat", 0.into());
    changed("/plan/scale/latency", u64::MAX.into());
    changed("/plan/until", (1_u64 << 63).into());
    changed("/plan/steps", invoke(999, 0));
    changed("/plan/steps", invoke(0, 999));
    let skew = serde_json::json!({"number": 1, "harm": {"skew": ["leader", 0]}});
    changed(
        "/plan/steps",
        serde_json::json!([{"at": 1, "step": {"fault": skew}}]),
    );
    let later = serde_json::json!([{"at": 2, "step": {"lift": 1}}, {"at": 1, "step": {"lift": 1}}]);
    changed("/plan/steps", later);
}

#[test]
fn last_phase_injects_only_the_chosen_faults() {
    let signs = [
        ("crash", "loses power"),
        ("pause", "is paused"),
        ("partition", "PERMANENT FAULT"),
    ];

    for faults in ["none", "crash", "pause", "partition"] {
        // No fault of the plan has time to begin.
        let flags = ["--raft", "--nodes", "5", "--for", "1ms", "--faults", faults];
        let trace = stdout(&sim(&[&flags[..], &["--seed", "1", "--trace"]].concat()).success());

        for (kind, sign) in signs {
            assert_eq!(trace.contains(sign), kind == faults, "{faults}: {sign}");
        }
    }
}

#[test]
fn run_without_faults_loses_no_write_and_names_what_it_left_out() {
    let flags = ["--seeds", "4", "--for", "1s", "--expect", "no-lost-acks"];

    sim(&[&flags[..], &["--faults", "none"]].concat())
        .success()
        .stdout(predicate::str::contains(
            "that --faults leaves out (4 runs)",
        ));
}

#[test]
fn search_demands_no_case_that_its_faults_cannot_cause() {
    for (faults, case) in [("none", "does not lead"), ("drop", "idempotency key")] {
        let search = sim(&["--seeds", "1", "--for", "1s", "--json", "--faults", faults]);
        let report: serde_json::Value = serde_json::from_str(&stdout(&search)).expect("JSON");

        let never_met = &report["neverMet"];
        assert!(never_met.is_array(), "{report}");
        assert!(!never_met.to_string().contains(case), "{never_met}");
    }
}

#[test]
fn final_reads_of_all_members_wait_for_the_last_write() {
    let line = "--seed 1 --election raft --replication async --nodes 3 --for 5s \
        --faults partition,delay --ops 100 --expect eventual";

    sim(&Vec::from_iter(line.split_whitespace())).success();
}

#[test]
fn run_without_operations_sends_no_request() {
    let flags = ["--raft", "--seeds", "4", "--for", "2s", "--ops", "0"];

    sim(&flags)
        .success()
        .stdout(predicate::str::contains(" 0 of 0 operations"))
        .stdout(predicate::str::contains("no client sends one (4 runs)"));
    sim(&[&flags[..], &["--expect", "available"]].concat())
        .failure()
        .stdout(predicate::str::contains("UNKNOWN"));
}

#[test]
fn saved_failure_can_be_replayed() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("kept.json");
    let file = file.to_str().expect("UTF-8");
    let flags = [
        "--seeds",
        "8",
        "--time",
        "10s",
        "--expect",
        "no-lost-acks",
        "--until-found",
    ];
    sim(&[&flags[..], &["--keep", file]].concat()).code(1);
    sim(&["--replay", file])
        .code(1)
        .stdout(predicate::str::contains("FAILED: "));
    sim(&["--replay", "/nowhere"])
        .code(2)
        .stderr(predicate::str::contains("cannot read /nowhere"));

    // PowerShell saves it so after an edit.
    let text = format!(
        "\u{feff}{}",
        std::fs::read_to_string(file).expect("the file")
    );
    let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    std::fs::write(file, utf16).expect("the file can be written");
    sim(&["--replay", file]).code(1);
}

#[test]
fn unknown_field_of_a_saved_run_is_refused_with_its_name() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("kept.json");
    let file = file.to_str().expect("UTF-8");

    let text = include_str!("plans/one-group-partition.json");
    let mut run: serde_json::Value = serde_json::from_str(text).expect("JSON");
    let fault = serde_json::json!({"number": 1, "fault": {"kind": "pause", "nodes": ["leader"]}});
    run["plan"]["steps"] = serde_json::json!([{"at": 1, "step": {"fault": fault}}]);

    for object in [
        "",
        "/plan",
        "/plan/mode",
        "/plan/safeguards",
        "/plan/scale",
        "/plan/steps/0",
        "/plan/steps/0/step/fault",
        "/plan/steps/0/step/fault/fault",
    ] {
        let mut edited = run.clone();
        edited.pointer_mut(object).expect(object)["surplus"] = 1.into();
        std::fs::write(file, edited.to_string()).expect("the file can be written");

        sim(&["--replay", file])
            .code(2)
            .stderr(predicate::str::contains("surplus"));
    }
}

/// Eight seeds of ten seconds, which must satisfy more than lowest-id promises.
const LOSES: [&str; 8] = [
    "--seeds",
    "8",
    "--time",
    "10s",
    "--expect",
    "no-lost-acks",
    "--nodes",
    "5",
];

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn first_of_several_failures_is_explained() {
    let found = sim(&[&LOSES[..], &["--explain"]].concat()).code(1);
    let text = stdout(&found);
    for part in [
        "the first of those that fail, shrunk to ",
        " leads term 1.\n",
        " acknowledges it:",
        " Violated: no acknowledged write may be lost. ",
        " lowest-id + async does not guarantee",
        "\n  again: cluster sim --seed ",
    ] {
        assert!(text.contains(part), "{part}:\n{text}");
    }
    let again = sim(&[&LOSES[..], &["--explain", "--jobs", "1"]].concat()).code(1);
    assert_eq!(text, stdout(&again));
}

#[test]
fn ctrl_c_while_shrinking_prints_the_result_so_far() {
    let seed = (0..8).find(|seed| {
        let seed = seed.to_string();
        let found = sim(&[
            "--seed",
            &seed,
            "--time",
            "10s",
            "--expect",
            "no-lost-acks",
            "--trace",
        ]);
        found.get_output().status.code() == Some(1)
    });
    let seed = seed.expect("one of eight loses something").to_string();
    let mut search = std::process::Command::new(env!("CARGO_BIN_EXE_cluster"))
        .args([
            "sim",
            "--seed",
            &seed,
            "--time",
            "10s",
            "--expect",
            "no-lost-acks",
            "--shrink",
        ])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut notes = BufReader::new(search.stderr.take().expect("it is piped")).lines();
    assert!(notes.any(|line| line.expect("UTF-8").contains("Ctrl-C")));
    drop(notes);
    kill_process(Pid::from_child(&search), Signal::INT).expect("it runs");
    let done = search.wait_with_output().expect("it ends");
    assert_eq!(done.status.code(), Some(1));
    let text = String::from_utf8(done.stdout).expect("UTF-8");
    assert!(
        text.contains("shrunk to") && text.contains("again: cluster sim"),
        "{text}"
    );
}

#[test]
fn json_contains_the_sentences_of_the_explanation() {
    let flags = ["--until-found", "--explain"];
    let text = stdout(&sim(&[&LOSES[..], &flags].concat()).code(1));
    let found = sim(&[&LOSES[..], &flags, &["--json"]].concat()).code(1);
    let json: serde_json::Value = serde_json::from_str(&stdout(&found)).expect("JSON");
    let output = json["violations"][0]["explanation"].as_array();
    let words = |text: &str| {
        text.split_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let text = words(&text).join(" ");
    let output = output.expect("an explanation");
    assert!(output.len() > 4, "{output:?}");
    for sentence in output {
        let sentence = words(sentence.as_str().expect("a sentence")).join(" ");
        // The text output has times between the sentences, never inside them.
        assert!(text.contains(&sentence), "{sentence}");
    }
    let bare = sim(&[&LOSES[..], &["--until-found", "--json"]].concat()).code(1);
    assert!(!stdout(&bare).contains("\"explanation\""));
}

#[test]
fn single_run_without_a_violation_is_explained_and_drawn() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("run.html");
    let file = file.to_str().expect("UTF-8");
    let flags = [
        "--raft",
        "--nodes",
        "5",
        "--seed",
        "7",
        "--time",
        "3s",
        "--explain",
        "--html",
        file,
    ];
    let output = sim(&flags).success();
    let text = stdout(&output);
    assert!(
        text.contains("the node that a majority votes for leads") && text.contains(" leads term ")
    );
    assert!(text.contains("Nothing is violated.\nPASSED: "), "{text}");
    let page = saved_page::read(file);
    assert!(
        page.starts_with("<!doctype html>") && page.contains("PASSED: every promise held in 1 run")
    );
    assert!(
        page.contains("cluster sim --seed 7 --raft"),
        "how to see it again"
    );
}

#[test]
fn first_failure_is_drawn_and_an_unwritable_page_is_an_error() {
    let folder = TempDir::new().expect("a folder");
    let file = folder.path().join("story.html");
    let file = file.to_str().expect("UTF-8");
    sim(&[&LOSES[..], &["--html", file]].concat())
        .code(1)
        .stdout(predicate::str::contains("the first of those that fail"))
        .stderr(predicate::str::contains("drawn in "));
    let page = saved_page::read(file);
    assert!(page.contains("Violated: no acknowledged write may be lost."));
    sim(&[
        &LOSES[..],
        &["--until-found", "--html", "/nowhere/story.html"],
    ]
    .concat())
    .code(1)
    .stderr(predicate::str::contains("cannot write /nowhere/story.html"));
}

#[test]
fn search_without_a_failure_says_that_there_is_nothing_to_explain() {
    sim(&["--raft", "--seeds", "5..9", "--time", "10s", "--explain"])
        .success()
        .stdout(predicate::str::contains(
            "no run failed, so there is none to explain or to draw; to see a single run: cluster sim --seed 5 --raft",
        ));
}

#[test]
fn contradictory_flags_are_refused() {
    sim(&["--seeds", "9..5"])
        .code(2)
        .stderr(predicate::str::contains("no seed"));
    sim(&["--seeds", "x"])
        .code(2)
        .stderr(predicate::str::contains("5..900"));
    sim(&["--faults", "rain"])
        .code(2)
        .stderr(predicate::str::contains("partition"));
    sim(&["--no-pre-vote"])
        .code(2)
        .stderr(predicate::str::contains("--raft"));
    sim(&["--trace"]).code(2);
    for flags in [
        &["--explain"][..],
        &["--shrink"],
        &["--stats"],
        &["--keep", "file"],
        &["--json"],
    ] {
        sim(&[&["--seed", "1", "--trace"][..], flags].concat()).code(2);
    }
    sim(&["--seed", "1", "--resume", "file"]).code(2);
}
