//! Runs the course chapter's eight steps in every pair of election and replication modes.

use serde_json::Value;

use crate::support::{self, PATIENT, Up, ask, await_that};

/// How one mode behaves.
struct Expected {
    election: &'static str,
    replication: &'static str,
    /// The first leader, and the one after its death. `None` if votes decide.
    leaders: Option<(&'static str, &'static str)>,
    /// Whether a revived leader takes over again.
    takes_over_again: bool,
    /// Whether writes are acknowledged while a node is dead.
    writes_with_a_dead_node: bool,
    /// The status code of a linearizable read.
    linearizable: u16,
}

/// Returns the number of a node, such as 3 for `node-3`.
fn number(node: &str) -> usize {
    let number = node.strip_prefix("node-").and_then(|n| n.parse().ok());
    number.expect("node-N")
}

fn get(url: &str, path: &str) -> (u16, Value) {
    let (status, _, body) = ask(url, "GET", path, b"");
    (status, serde_json::from_str(&body).expect("JSON"))
}

fn leader(up: &Up) -> String {
    let status = up.json(&["status", "--json"]);
    status["leader"].as_str().expect("a leader").to_owned()
}

fn follower(up: &Up) -> usize {
    let leader = number(&leader(up));
    (1..=3).find(|n| *n != leader).expect("another")
}

fn run_eight_steps(expected: &Expected) {
    let (election, replication) = (expected.election, expected.replication);
    // Only a write that must fail needs a short timeout. The other writes of that mode get several attempts.
    let write_timeout = if expected.writes_with_a_dead_node {
        "30s"
    } else {
        "400ms"
    };

    // 1. A leader is elected.
    let flags = [
        "--election",
        election,
        "--replication",
        replication,
        "--write-timeout",
        write_timeout,
    ];
    let up = Up::steady(&flags);
    let first = leader(&up);
    if let Some((expected_first, _)) = expected.leaders {
        assert_eq!(first, expected_first);
    }
    // 2. Each node reports its role and its mode.
    let mode = format!("{election} + {replication}");
    for n in 1..=3 {
        let (_, status) = get(&up.url(n), "/status");
        let role = if n == number(&first) {
            "leader"
        } else {
            "follower"
        };
        assert_eq!(
            (
                status["role"].as_str(),
                status["leaderId"].as_str(),
                status["mode"].as_str()
            ),
            (Some(role), Some(first.as_str()), Some(mode.as_str())),
            "{status}"
        );
    }
    // 3. Write to the leader, 4. read from the followers.
    for (key, value) in [("name", "Alice"), ("age", "30"), ("city", "NYC")] {
        up.run(&["put", key, value, "--retry", PATIENT])
            .assert()
            .success();
    }
    up.run(&["wait", "equal"]).assert().success();
    for n in 1..=3 {
        assert_eq!(get(&up.url(n), "/key/name").1["value"], "Alice");
    }
    let read = "/key/age?consistency=linearizable";
    let (status, answer) = get(&up.url(number(&first)), read);
    assert_eq!(status, expected.linearizable, "{answer}");
    if status == 501 {
        assert_eq!(answer["error"], "Not promised");
        up.run(&["get", "age", "--consistency", "linearizable"])
            .assert()
            .code(1);
    }
    // 5. A follower refuses a write.
    let (status, _, refusal) = ask(&up.url(follower(&up)), "PUT", "/key/test", b"1");
    assert_eq!(status, 503);
    let shown = format!(
        r#"{{"error":"Not the leader","currentRole":"follower","leaderId":"{first}","leaderUrl":"#
    );
    assert!(refusal.starts_with(&shown), "{refusal}");
    // 6. Kill the leader.
    up.says(&["kill", &first]);
    up.fast_forward("leader");
    let second = leader(&up);
    match expected.leaders {
        Some((_, next)) => assert_eq!(second, next),
        None => assert_ne!(second, first),
    }
    // 7. Write to the new leader.
    let url = up.url(number(&second));
    let (status, _, answer) = ask(&url, "PUT", "/key/newleader", b"7");
    if expected.writes_with_a_dead_node {
        assert_eq!(status, 200, "{answer}");
    } else {
        assert_eq!(status, 504, "{answer}");
        assert!(
            answer.starts_with(r#"{"error":"Outcome unknown","key":"newleader","reason":"#)
                && answer.contains(&first),
            "the response names the missing node: {answer}"
        );
    }
    // 8. Revive the old leader. It catches up, and writes are acknowledged again.
    up.says(&["revive", &first]);
    up.fast_forward("leader equal");
    if expected.takes_over_again {
        let condition = format!("{first}=leader");
        up.run(&["wait", &condition]).assert().success();
    } else {
        assert_eq!(leader(&up), second);
    }
    up.run(&["put", "again", "8", "--retry", PATIENT])
        .assert()
        .success();
    up.run(&["wait", "equal"]).assert().success();
    for n in 1..=3 {
        let (_, status) = get(&up.url(n), "/status");
        let keys = r#"["name","age","city","newleader","again"]"#;
        assert_eq!(status["keys"].to_string(), keys, "{status}");
    }
    let status = up.json(&["status", "--json"]);
    assert_eq!(status["lost"]["count"], 0, "{status}");
}

macro_rules! eight_steps {
    ($($name:ident: $election:literal $replication:literal, leaders $leaders:expr, returns $returns:literal, writes without it $writes:literal, linearizable $read:literal;)*) => {
        $(#[test]
        fn $name() {
            run_eight_steps(&Expected {
                election: $election,
                replication: $replication,
                leaders: $leaders,
                takes_over_again: $returns,
                writes_with_a_dead_node: $writes,
                linearizable: $read,
            });
        })*
    };
}

const LOWEST: Option<(&str, &str)> = Some(("node-1", "node-2"));
const HIGHEST: Option<(&str, &str)> = Some(("node-3", "node-2"));

eight_steps! {
    lowest_id_async: "lowest-id" "async", leaders LOWEST, returns false, writes without it true, linearizable 501;
    lowest_id_quorum: "lowest-id" "quorum", leaders LOWEST, returns false, writes without it true, linearizable 501;
    lowest_id_sync: "lowest-id" "sync", leaders LOWEST, returns false, writes without it false, linearizable 501;
    bully_async: "bully" "async", leaders HIGHEST, returns true, writes without it true, linearizable 501;
    bully_quorum: "bully" "quorum", leaders HIGHEST, returns true, writes without it true, linearizable 501;
    bully_sync: "bully" "sync", leaders HIGHEST, returns true, writes without it false, linearizable 501;
    raft_async: "raft" "async", leaders None, returns false, writes without it true, linearizable 501;
    raft_quorum: "raft" "quorum", leaders None, returns false, writes without it true, linearizable 200;
    raft_sync: "raft" "sync", leaders None, returns false, writes without it false, linearizable 200;
}

#[test]
fn without_a_majority_only_lowest_id_has_a_leader() {
    for (flags, has_leader) in [
        (&["--election", "bully"][..], false),
        (&["--raft"], false),
        (&["--election", "lowest-id"], true),
    ] {
        let up = Up::start(flags);
        up.says(&["kill", "follower"]);
        up.says(&["kill", "leader"]);
        if has_leader {
            up.run(&["wait", "leader"]).assert().success();
            up.run(&["put", "k", "v"]).assert().success();
            continue;
        }
        let put = up.run(&["put", "k", "v", "--timeout", "1s"]).assert();
        let stderr = String::from_utf8_lossy(&put.code(1).get_output().stderr).into_owned();
        assert!(
            stderr.contains("not written: no leader within 1s"),
            "{stderr}"
        );
        assert!(up.json(&["status", "--json"])["leader"].is_null());
        let table = up.says(&["status"]);
        assert!(
            table.contains("1 of 3 nodes answer, no majority"),
            "{table}"
        );
    }
}

#[test]
fn leader_without_majority_steps_down_and_reports_why() {
    let up = Up::steady(&["--raft"]);
    up.says(&["kill", "follower"]);
    up.says(&["kill", "follower"]);

    let log = up.play("time stop; time step 4s; time run; logs");
    assert!(log.contains("it hears 1 of 3 voters"), "{log}");

    let survivor = up.json(&["status", "--json"])["nodes"]
        .as_array()
        .and_then(|nodes| nodes.iter().position(|node| node["state"] == "up"));
    let url = up.url(survivor.expect("one node is up") + 1);
    // The node cannot confirm that its data is recent.
    let (status, answer) = get(&url, "/key/k?consistency=linearizable");
    assert_eq!(
        (status, answer["error"].as_str()),
        (503, Some("Unavailable"))
    );
    assert_eq!(get(&url, "/key/k?consistency=leader").0, 503);
    assert_eq!(get(&url, "/key/k").0, 404);
    assert_eq!(get(&url, "/key/k?consistency=perhaps").0, 400);
}

#[test]
fn follower_answers_linearizable_reads() {
    let up = Up::steady(&["--raft"]);
    let leader = number(&leader(&up));
    let url = up.url(follower(&up));

    for n in 0..20 {
        up.put_at(leader, "k", &n.to_string());

        let (status, answer) = get(&url, "/key/k?consistency=linearizable");
        assert_eq!(
            (status, &answer["value"]),
            (200, &Value::from(n)),
            "{answer}"
        );
        assert_eq!(answer["nodeRole"], "follower");
    }
    let node = format!("node-{}", follower(&up));
    let read = ["get", "k", "--from", &node, "--consistency", "linearizable"];
    assert_eq!(up.says(&read), "19");
    assert_eq!(up.says(&["get", "k", "--consistency", "leader"]), "19");
}

#[test]
fn flags_that_disable_a_safeguard_require_raft() {
    let home = tempfile::TempDir::new().expect("a directory");
    for flag in ["--fixed-timeout", "--no-pre-vote", "--no-check-quorum"] {
        let refused = support::cluster_in(home.path(), &["up", flag]).assert();
        let stderr = String::from_utf8_lossy(&refused.code(2).get_output().stderr).into_owned();
        assert!(
            stderr.contains(flag) && stderr.contains("--raft"),
            "{stderr}"
        );
    }
    let both = ["up", "--raft", "--election", "bully"];
    support::cluster_in(home.path(), &both).assert().code(2);
    let up = Up::steady(&[
        "--raft",
        "--no-pre-vote",
        "--no-check-quorum",
        "--fixed-timeout",
    ]);
    up.run(&["put", "k", "v"]).assert().success();
}

#[test]
fn nodes_of_different_modes_refuse_each_other_and_report_it_once() {
    let home = tempfile::TempDir::new().expect("a directory");
    let urls = support::free_urls(2);
    let mut nodes = Vec::new();
    for (n, replication) in [(1, "async"), (2, "quorum")] {
        let arguments = ["--replication", replication];
        nodes.push(support::node(home.path(), &urls, n, &arguments));
    }
    await_that("both nodes report the refusal", || {
        nodes
            .iter()
            .all(|node| node.printed().contains("refuses node-"))
    });
    // Neither node copies data from the other.
    await_that("node-1 leads", || {
        ask(&urls[0], "PUT", "/key/k", b"1").0 == 200
    });
    assert_eq!(get(&urls[1], "/key/k").0, 404);
    let line = nodes[1].printed();
    assert!(
        line.contains("lowest-id + async") && line.contains("lowest-id + quorum"),
        "{line}"
    );
    assert_eq!(line.matches("refuses node-1").count(), 1, "{line}");
}

#[test]
fn chapter_messages_are_refused_in_raft() {
    let up = Up::steady(&["--raft"]);
    let heartbeat = br#"{"type":"heartbeat","leaderId":"node-9","term":99,"timestamp":1}"#;
    let map = br#"{"type":"replicate","leaderId":"node-9","term":99,"data":{"k":1}}"#;
    for (path, body) in [
        ("/internal/heartbeat", &heartbeat[..]),
        ("/internal/replicate", map),
    ] {
        let (status, _, answer) = ask(&up.url(1), "POST", path, body);
        assert_eq!(status, 409, "{answer}");
        assert!(answer.contains("raft + quorum"), "{answer}");
    }
    assert_eq!(get(&up.url(1), "/key/k").0, 404);
    assert!(up.json(&["status", "--json"])["term"].as_u64() < Some(99));
}
