//! Ctrl-C ends a scenario early: the run heals all faults and judges what was played.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use tempfile::TempDir;

use super::written;
use crate::support::{BINARY, clean, signal};

const LONG: &str = r#"
name = "a write, and a long time"

[cluster]
nodes = 3
election = "raft"
replication = "quorum"

[[step]]
after = "leader"
put = { key = "k", value = 1 }

[[step]]
isolate = "leader"

[[step]]
at = "10m"
kill = "leader"
"#;

/// Interrupts a run after its leader was isolated. Returns its report and exit code.
fn interrupted(text: &str) -> (Json, Option<i32>) {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, text);
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    let mut child = process
        .args(["run", &file, "--json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary");
    let stderr = BufReader::new(child.stderr.take().expect("piped"));
    let mut lines = stderr.lines().map_while(Result::ok);
    let isolated = lines.find(|line| line.contains("cut off"));
    assert!(isolated.is_some(), "the leader was not isolated");
    signal(child.id(), "INT");
    // Read the rest, because the process fails if nothing reads its output.
    let rest: Vec<String> = lines.collect();
    let output = child.wait_with_output().expect("our child");
    let report = serde_json::from_slice(&output.stdout);
    let report = report.unwrap_or_else(|error| panic!("{error}: {rest:?}"));
    (report, output.status.code())
}

#[test]
fn interrupted_scenario_is_healed_and_judged() {
    let (report, code) = interrupted(LONG);
    // The rest of the scenario might have failed, so the result is unknown.
    assert_eq!(code, Some(130), "{report:#}");
    assert_eq!(report["interrupted"], true, "{report:#}");
    assert_eq!(report["asWritten"], Json::Null, "{report:#}");
    assert_eq!(report["verdict"], "unknown", "{report:#}");
    assert_eq!(report["acknowledged"], 1, "{report:#}");
    // Only the write and the isolation were played.
    assert_eq!(report["steps"].as_array().map(Vec::len), Some(2));
}
