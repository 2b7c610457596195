//! Scenarios written for these tests, live and in virtual time.

use serde_json::Value as Json;
use tempfile::TempDir;

use super::{run, written};

/// Runs a scenario in virtual time and live, and returns both reports.
fn both(text: &str) -> [Json; 2] {
    [&["--json", "--sim", "--seed", "1"][..], &["--json"]].map(|how| {
        let home = TempDir::new().expect("a directory");
        let file = written(&home, text);
        let output = run(&home, &[how, &[file.as_str()]].concat()).output();
        let output = output.expect("the binary");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        let report = serde_json::from_slice(&output.stdout);
        let left = std::fs::read_dir(home.path()).expect("a directory").count();
        assert_eq!(left, 1, "more than the scenario is left");
        report.unwrap_or_else(|error| panic!("{error}: {stderr}"))
    })
}

/// Asserts that both runs go as written.
fn as_written(text: &str) -> [Json; 2] {
    let reports = both(text);
    for report in &reports {
        assert_eq!(report["asWritten"], true, "{report:#}");
    }
    reports
}

const RAFT: &str = r#"
name = "a raft"

[cluster]
nodes = 3
election = "raft"
replication = "quorum"

[[step]]
after = "leader"

[[step]]
transfer = "node-1"
"#;

#[test]
fn node_that_joins_during_a_partition_is_on_the_unnamed_side() {
    // Without node-3, the others must be a majority of five.
    let raft = RAFT.replace("nodes = 3", "nodes = 4");
    as_written(&format!(
        "{raft}{}",
        r#"
[[step]]
partition = "node-3"

[[step]]
add = true

[[step]]
transfer = "node-5"

[[step]]
eventually = { leads = "node-5" }

[[step]]
put = { key = "k", value = 1, node = "node-5" }

[[step]]
always = { key = "k", node = "node-3", absent = true }
for = "1s"

[[step]]
heal = true

[[step]]
eventually = { key = "k", node = "node-3", value = 1 }
"#
    ));
}

/// Returns when the step with this description began, in milliseconds.
fn started_at(report: &Json, what: &str) -> u64 {
    let steps = report["steps"].as_array().expect("steps");
    let matches = |step: &&Json| {
        step["what"]
            .as_str()
            .is_some_and(|text| text.contains(what))
    };
    let step = steps.iter().find(matches).expect(what);
    step["atMs"].as_u64().expect("a time")
}

const SYNC: &str = r#"
name = "every write waits for every node"

[cluster]
nodes = 3
replication = "sync"
write-timeout = "20s"

[[step]]
after = "leader"
"#;

#[test]
fn fault_ends_on_time_while_an_operation_waits() {
    as_written(&format!(
        "{SYNC}{}",
        r#"
[[step]]
link = { to = "node-3", only = ["replicate"], loss = "100%" }
for = "500ms"

[[step]]
put = { key = "k", value = 1, expect = "done" }
"#
    ));
}

#[test]
fn waiting_client_gets_a_response_after_its_link_is_healed() {
    // The request is delayed. The response is not, because the fault has ended by then.
    for report in as_written(&format!(
        "{SYNC}{}",
        r#"
[[step]]
client = { node = "node-2", delay = "1s" }
for = "900ms"

[[step]]
get = { key = "k", node = "node-2", expect = 404 }

[[step]]
get = { key = "after", node = "node-1", expect = 404 }
"#
    )) {
        let duration = started_at(&report, "get after") - started_at(&report, "get k");
        assert!(
            (1000..2000).contains(&duration),
            "{duration} ms: {report:#}"
        );
    }
}

#[test]
fn limited_bandwidth_delays_large_messages_until_it_is_healed() {
    let large = "x".repeat(60 * 1024);
    for report in as_written(&format!(
        r#"{SYNC}
[[step]]
link = {{ from = "leader", to = "node-3", bandwidth = "100KiB/s" }}
name = "narrow"

[[step]]
put = {{ key = "large", value = "{large}" }}

[[step]]
get = {{ key = "small", node = "node-1" }}

[[step]]
heal = "narrow"

[[step]]
link = {{ from = "leader", to = "node-3", bandwidth = "10B/s" }}
for = "1s"

[[step]]
put = {{ key = "waits", value = 1 }}

[[step]]
get = {{ key = "after", node = "node-1" }}
"#
    )) {
        let duration = started_at(&report, "get small") - started_at(&report, "put large");
        assert!(
            (600..10_000).contains(&duration),
            "{duration} ms: {report:#}"
        );
        let duration = started_at(&report, "get after") - started_at(&report, "put waits");
        assert!(
            (500..15_000).contains(&duration),
            "{duration} ms: {report:#}"
        );
    }
}

#[test]
fn jitter_varies_the_response_time() {
    let get = |n: usize| format!("\n[[step]]\nget = {{ key = \"k{n}\", node = \"node-2\" }}\n");
    let gets: String = (0..8).map(get).collect();
    for report in as_written(&format!(
        "{SYNC}\n[[step]]\nclient = {{ node = \"node-2\", jitter = \"300ms\" }}\n{gets}"
    )) {
        let times: Vec<u64> = (0..8)
            .map(|n| started_at(&report, &format!("get k{n}")))
            .collect();
        let durations: Vec<u64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let all: u64 = durations.iter().sum();
        assert!(all >= 400, "{durations:?}: {report:#}");
        assert!(
            durations.iter().max() > durations.iter().min(),
            "{durations:?}"
        );
    }
}

#[test]
fn partition_groups_never_share_a_node() {
    for groups in ["minority / majority", "random / node-1", "random / leader"] {
        as_written(&format!(
            "{RAFT}\n[[step]]\npartition = \"{groups}\"\n\n[[step]]\nheal = true\n"
        ));
    }
    // A node cannot be on both sides.
    let both = both(&format!(
        "{RAFT}\n[[step]]\npartition = \"leader / node-1\"\n"
    ));
    for report in both {
        let what = report["failed"]["what"].as_str().expect("why");
        assert!(what.contains("node-1 cannot be in two groups"), "{what}");
    }
}

#[test]
fn torn_log_is_repaired_after_a_restart() {
    as_written(&format!(
        "{RAFT}{}",
        r#"
[[step]]
put = { key = "k", value = 1 }

[[step]]
disk = { node = "node-3", corrupt-tail = true }

[[step]]
put = { key = "k", value = 2 }

[[step]]
eventually = { up = 2 }

[[step]]
revive = "node-3"

[[step]]
eventually = { key = "k", node = "node-3", value = 2 }
"#
    ));
}

#[test]
fn response_can_be_lost_although_the_request_arrived() {
    let text = format!(
        "{RAFT}{}",
        r#"
[[step]]
client = { node = "all", loss = "50%" }

[[step]]
put = { key = "k", value = 1, node = "node-1", expect = "unknown" }

[[step]]
heal = true

[[step]]
eventually = { key = "k", node = "node-1", value = 1 }
within = "2s"
"#
    );
    let home = TempDir::new().expect("a directory");
    let file = written(&home, &text);
    let outcome_was_unknown = |seed: &u64| {
        let seed = seed.to_string();
        let mut command = run(&home, &["--json", "--sim", "--seed", &seed, &file]);
        let output = command.output().expect("the binary");
        let report: Json = serde_json::from_slice(&output.stdout).expect("JSON");
        report["asWritten"] == true
    };
    assert!((1..=40).any(|seed| outcome_was_unknown(&seed)));
}

#[test]
fn reads_take_the_names_of_consistency_that_http_takes() {
    let raft = "cluster = { election = 'raft', replication = 'quorum' }";

    for (cluster, name, read) in [
        (raft, "eventual", "get a at"),
        (raft, "strong", "get a, linearizable at"),
        (raft, "read_your_writes", "get a, linearizable at"),
        ("", "read_your_writes", "get a, leader at"),
    ] {
        let home = TempDir::new().expect("a directory");
        let step = format!("get = {{ key = 'a', consistency = '{name}', expect = 404 }}");
        let file = written(&home, &format!("name = 'x'\n{cluster}\n[[step]]\n{step}"));

        let played = run(&home, &["--sim", &file]).assert().success();
        played.stderr(predicates::str::contains(read));
    }
}

#[test]
fn failure_shows_the_hint_of_its_step() {
    let home = TempDir::new().expect("a directory");
    let file = written(
        &home,
        "name = 'x'\n[[step]]\nalways.up = 2\nhint = 'Kill a node first.'",
    );

    let failed = run(&home, &["--sim", &file]).assert().code(1);
    failed.stdout(predicates::str::contains("hint: Kill a node first."));
}

#[test]
fn first_step_finds_a_leader() {
    as_written("name = 'x'\ncluster.election = 'raft'\n[[step]]\nisolate = 'leader'");
}

#[test]
fn simulator_refuses_what_it_would_play_otherwise_than_live_nodes() {
    let long_key = "k".repeat(4096);
    let large_value = "v".repeat(1 << 20);

    for (key, value) in [
        ("time", "'stop'".to_owned()),
        ("time", "'expire node-2'".to_owned()),
        ("revive", "{ node = 'node-1', bootstrap = true }".to_owned()),
        ("disk", "{ node = 'node-1', full = true }".to_owned()),
        ("get", format!("{{ key = '{long_key}' }}")),
        ("after", format!("{{ key = '{long_key}', absent = true }}")),
        ("put", format!("{{ key = 'k', value = '{large_value}' }}")),
    ] {
        let home = TempDir::new().expect("a directory");
        let file = written(&home, &format!("name = 'x'\n[[step]]\n{key} = {value}"));

        let refused = run(&home, &["--sim", &file]).assert().code(2);
        refused.stderr(predicates::str::contains(format!("line 3, {key}")));
    }
}
