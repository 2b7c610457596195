//! `cluster compare`: the results for the nine pairs of election and replication.

use std::io::{BufRead, BufReader};
use std::process::{Command as Process, Stdio};

use assert_cmd::Command;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{BINARY, clean, signal};

fn compare(arguments: &[&str]) -> assert_cmd::assert::Assert {
    let mut command = Command::cargo_bin("cluster").expect("the binary");
    command.arg("compare").args(arguments).assert()
}

fn stdout(assert: &assert_cmd::assert::Assert) -> String {
    String::from_utf8(assert.get_output().stdout.clone()).expect("UTF-8")
}

fn json(assert: &assert_cmd::assert::Assert) -> Value {
    serde_json::from_str(&stdout(assert)).expect("one object")
}

fn pair<'a>(report: &'a Value, name: &str) -> &'a Value {
    let pairs = report["pairs"].as_array().expect("a list");
    let mut matching = pairs.iter().filter(|pair| pair["pair"] == name);
    matching
        .next()
        .unwrap_or_else(|| panic!("{name} is not among {report}"))
}

fn number(pair: &Value, path: &str) -> u64 {
    let value = pair
        .pointer(path)
        .unwrap_or_else(|| panic!("{path} in {pair}"));
    value.as_u64().unwrap_or_else(|| panic!("{path}: {value}"))
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn simulated_table_has_all_pairs_and_is_reproducible() {
    let text = stdout(&compare(&["--sim", "--seeds", "1", "-q"]).success());
    for election in ["lowest-id", "bully", "raft"] {
        for replication in ["async", "quorum", "sync"] {
            let pair = format!("{election} + {replication} ");
            let rows = text
                .lines()
                .filter(|line| line.trim_start().starts_with(&pair));
            assert_eq!(rows.count(), 3, "{pair} in\n{text}");
        }
    }
    assert!(
        text.lines().all(|line| line.chars().count() <= 100),
        "{text}"
    );
    assert!(
        text.contains("virtual time, over one seed") && !text.contains("PUT/s"),
        "{text}"
    );
    let again = compare(&["--sim", "--seeds", "1", "-q"]).success();
    assert_eq!(text, stdout(&again));
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn simulated_results_differ_between_pairs() {
    let flags = ["--sim", "--seeds", "6", "-q", "--json"];
    let only = [
        "--only",
        "lowest-id+async",
        "--only",
        "raft+quorum",
        "--only",
        "bully+sync",
    ];
    let report = json(&compare(&[&flags[..], &only].concat()).success());
    let (lowest, raft, sync) = (
        pair(&report, "lowest-id + async"),
        pair(&report, "raft + quorum"),
        pair(&report, "bully + sync"),
    );
    assert_eq!(report["pairs"].as_array().map(Vec::len), Some(3));
    // Killed leaders.
    for pair in [raft, sync] {
        assert_eq!(number(pair, "/deaths/lost"), 0, "{pair}");
        assert!(number(pair, "/deaths/acknowledged") >= 6 * 5, "{pair}");
    }
    assert_eq!(number(sync, "/failover/never"), 6, "{sync}");
    assert!(
        raft["failover"]["medianMs"]
            .as_f64()
            .is_some_and(|ms| ms > 50.0),
        "{raft}"
    );
    // Dead nodes.
    let writes = |pair: &Value, dead: &str| number(pair, &format!("/{dead}/writes"));
    assert!(writes(lowest, "oneGone") > 0 && writes(lowest, "majorityGone") > 0);
    assert!(writes(raft, "oneGone") > 0 && writes(raft, "majorityGone") == 0);
    assert!(writes(sync, "oneGone") == 0 && writes(sync, "majorityGone") == 0);
    // Reads.
    assert!(number(lowest, "/stale/stale") > 0 && number(raft, "/stale/stale") > 0);
    assert_eq!(number(sync, "/stale/stale"), 0, "{sync}");
    assert!(number(raft, "/stale/strongestReads") > 0, "{raft}");
    assert_eq!(number(raft, "/stale/strongestStale"), 0, "{raft}");
    // Partitions.
    assert!(number(lowest, "/partitions/lost") > 0, "{lowest}");
    assert_eq!(number(raft, "/partitions/lost"), 0, "{raft}");
    assert_eq!(number(raft, "/partitions/notLinearizable"), 0, "{raft}");
    for pair in [lowest, raft, sync] {
        assert_eq!(number(pair, "/partitions/broken"), 0, "{pair}");
        assert_eq!(number(pair, "/partitions/seeds"), 6, "{pair}");
        assert!(number(pair, "/partitions/answered") > 0, "{pair}");
    }
    // Waiting for a quorum takes longer.
    let latency = |pair: &Value| pair["put"]["p50Ms"].as_f64().expect("a number");
    assert!(latency(raft) > latency(lowest), "{raft} beside {lowest}");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn live_comparison_measures_speed_and_lost_writes() {
    let folder = TempDir::new().expect("a folder");
    let page = folder.path().join("page.html");
    let page = page.to_str().expect("UTF-8");
    let flags = [
        "--only",
        "raft+quorum",
        "--only",
        "lowest-id+async",
        "--for",
        "200ms",
    ];
    let more = ["--seeds", "1", "--json", "-q", "--html", page];
    // On a busy machine the writes before a death may take longer than their replication is delayed. Then none is lost.
    let loses = |report: &Value| number(pair(report, "lowest-id + async"), "/deaths/lost") > 0;
    let run = |_| json(&compare(&[&flags[..], &more].concat()).success());
    let report = (0..5).map(run).find(loses).expect("lost writes");
    let (lowest, raft) = (
        pair(&report, "lowest-id + async"),
        pair(&report, "raft + quorum"),
    );
    for pair in [lowest, raft] {
        for kind in ["put", "get"] {
            let rate = pair[kind]["perSecond"].as_f64();
            assert!(rate.is_some_and(|rate| rate > 0.0), "{pair}");
        }
        assert_eq!(number(pair, "/deaths/deaths"), 3, "{pair}");
        assert!(number(pair, "/deaths/acknowledged") > 0, "{pair}");
        assert!(number(pair, "/oneGone/reads") > 0, "{pair}");
    }
    assert_eq!(number(raft, "/deaths/lost"), 0, "{raft}");
    assert_eq!(number(raft, "/stale/strongestStale"), 0, "{raft}");
    assert_eq!(number(raft, "/majorityGone/writes"), 0, "{raft}");
    let html = std::fs::read_to_string(page).expect("it is drawn");
    assert!(html.contains("raft + quorum") && html.contains("lowest-id + async"));
    assert!(!html.contains("times as long"), "a ratio from one run");
    for outside in ["http://", "https://", "src=", "<script", "url("] {
        assert!(!html.contains(outside), "{outside}");
    }
}

#[test]
fn guarantees_stand_beside_the_counts_and_no_zero_looks_safe() {
    let folder = TempDir::new().expect("a folder");
    let page = folder.path().join("page.html");
    let flags = "--sim --seeds 1 -q --json --only bully+sync --only raft+quorum --html";
    let mut arguments = Vec::from_iter(flags.split(' '));
    arguments.push(page.to_str().expect("UTF-8"));

    let report = json(&compare(&arguments).success());
    for (name, linearizable) in [("bully + sync", false), ("raft + quorum", true)] {
        let guarantees = &pair(&report, name)["guarantees"];
        assert_eq!(guarantees["noLostAcks"], true, "{name}");
        assert_eq!(guarantees["linearizable"], linearizable, "{name}");
    }

    let html = std::fs::read_to_string(page).expect("it is drawn");
    assert!(
        html.contains("<td class=good>yes<td>0/1<td class=bad>no"),
        "{html}"
    );
    assert!(!html.contains("class=good>0/"), "{html}");
}

#[test]
fn invalid_arguments_are_rejected_with_a_reason() {
    for (flags, why) in [
        (&["--only", "raft+none"][..], "raft+quorum"),
        (&["--nodes", "2"], "3..=9"),
        (&["--seeds", "0"], "1..=10000"),
        (&["--sim", "--for", "2s"], "cannot be used with"),
    ] {
        let failed = compare(flags).code(2);
        let stderr = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
        assert!(stderr.contains(why), "{flags:?}: {stderr}");
    }
}

#[test]
fn interrupted_comparison_prints_the_finished_part() {
    let home = TempDir::new().expect("a folder");
    let mut process = Process::new(BINARY);
    clean(&mut process, home.path());
    process.args(["compare", "--seeds", "1", "--for", "30s"]);
    process.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = process.spawn().expect("it starts");
    let mut notes = BufReader::new(child.stderr.take().expect("it is piped")).lines();
    assert!(notes.any(|line| line.expect("UTF-8").contains("1 of 9")));
    drop(notes);
    signal(child.id(), "INT");
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(130));
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert!(text.contains("Interrupted: nothing was measured"), "{text}");
}
