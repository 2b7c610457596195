//! `cluster up --leaders`: sites, conflicts, contexts, disks, and the commands that judge such a cluster.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value as Json, json};

use crate::support::{Home, Up, ask, ask_with, await_that, cluster_in};

const SPLIT: [&str; 4] = ["partition", "node-1,node-2", "/", "node-3,node-4"];

fn two_sites(more: &[&str]) -> Up {
    Up::steady(&[&["--nodes", "4", "--leaders", "2"], more].concat())
}

fn with_siblings(more: &[&str]) -> Up {
    two_sites(&[&["--conflicts", "siblings"], more].concat())
}

/// Runs commands that must succeed. Their words contain no spaces.
fn run_all(up: &Up, commands: &[&str]) {
    for command in commands {
        up.says(&command.split(' ').collect::<Vec<_>>());
    }
}

/// Writes `cart` in both sites during a partition, first at node-1, and heals it.
fn conflict(up: &Up) {
    up.says(&SPLIT);
    run_all(
        up,
        &[
            "put cart milk --to node-1",
            "put cart eggs --to node-3",
            "heal",
            "wait leader equal",
        ],
    );
}

/// Returns the exit code, and all that the command has printed.
fn outcome(home: &Path, arguments: &[&str]) -> (i32, String) {
    let output = cluster_in(home, arguments).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().unwrap(), text)
}

fn assert_refused(home: &Path, arguments: &[&str], reason: &str) {
    let (code, text) = outcome(home, arguments);
    assert!(
        code != 0 && text.contains(reason),
        "{arguments:?}: {code}: {text}"
    );
}

fn etag(head: &str) -> String {
    let tag = head.lines().find_map(|line| line.strip_prefix("etag: "));
    tag.expect("an ETag").trim().to_owned()
}

fn write(url: &str, method: &str, key: &str, context: &str, body: &str) -> (u16, String, String) {
    let header = format!("X-Cluster-Context: {context}\r\n");
    ask_with(
        url,
        method,
        &format!("/key/{key}"),
        &header,
        body.as_bytes(),
    )
}

fn read(url: &str, key: &str) -> Json {
    serde_json::from_str(&ask(url, "GET", &format!("/key/{key}"), b"").2).unwrap()
}

#[test]
fn lowest_living_id_leads_each_site_without_warnings() {
    let up = two_sites(&[]);
    let status = up.json(&["status", "--json"]);
    assert_eq!(
        status["store"]["sites"],
        json!([["node-1", "node-2"], ["node-3", "node-4"]])
    );
    assert_eq!(status["warnings"], json!([]));
    let (code, _, body) = ask(&up.url(4), "PUT", "/key/k", b"1");
    assert!(
        code == 503 && body.contains(r#""leaderId":"node-3""#),
        "{body}"
    );
    assert!(
        up.says(&["kill", "node-3", "--wait"])
            .contains("node-1 and node-4 lead")
    );
    assert!(
        up.says(&["kill", "node-1", "node-4", "--wait"])
            .contains("node-2 leads")
    );
    assert_eq!(up.json(&["status", "--json"])["warnings"], json!([]));
    run_all(&up, &["put k 1", "revive all --wait"]);
    assert_eq!(read(&up.url(4), "k")["value"], 1);
    run_all(&up, &["isolate node-2", "wait node-2=leader"]);
    assert!(up.says(&["status"]).contains("a site is split"));
}

#[test]
fn last_write_wins_reports_conflicts_and_skew_but_no_overwrite() {
    let up = two_sites(&[]);
    run_all(&up, &["put cart tea", "put cart rice", "wait equal"]);
    conflict(&up);
    assert_eq!(read(&up.url(2), "cart")["value"], "eggs");
    run_all(
        &up,
        &[
            "skew node-3 --jump 1h",
            "put price 10 --to node-3",
            "wait equal",
            "put price 12 --to node-1",
        ],
    );
    assert_eq!(read(&up.url(1), "price")["value"], 10);
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 2);
    let (cart, price) = (up.says(&["lost", "cart"]), up.says(&["lost", "price"]));
    assert!(
        cart.contains(r#"cart = "milk" is lost"#) && cart.contains(r#""eggs" from node-3 won"#),
        "{cart}"
    );
    assert!(
        price.contains("price = 12 is lost") && price.contains("clock of node-3 was ahead"),
        "{price}"
    );
}

#[test]
fn siblings_stay_until_a_write_has_seen_them() {
    let up = with_siblings(&[]);
    conflict(&up);
    assert_eq!(up.says(&["get", "cart"]).trim(), "milk\neggs");
    assert_eq!(
        up.json(&["get", "cart", "--json"])["siblings"],
        json!(["milk", "eggs"])
    );
    run_all(&up, &["put cart both --to node-3", "wait equal"]);
    assert_eq!(
        read(&up.url(2), "cart"),
        json!({"key": "cart", "value": "both", "nodeRole": "follower"})
    );
    run_all(&up, &["delete cart", "put other null", "wait equal"]);
    assert_eq!(up.says(&["keys"]).trim(), "other");
    assert_eq!(up.json(&["lost", "--json"])["count"], 0);
}

#[test]
fn context_covers_only_what_its_client_has_seen() {
    let up = with_siblings(&[]);
    let (first, second) = (up.url(1), up.url(3));
    up.says(&SPLIT);
    ask(&first, "PUT", "/key/k", b"1");
    let own = etag(&ask(&first, "PUT", "/key/k", b"2").1);
    assert_eq!(write(&first, "PUT", "other", &own, "3").0, 400);
    assert_eq!(write(&first, "PUT", "k", "nonsense", "3").0, 400);
    assert_eq!(write(&first, "PUT", "k", &"1".repeat(20_000), "3").0, 431);
    assert_eq!(ask(&first, "DELETE", "/key/k", b"").0, 428);
    // The second site has not received the write that this context names.
    assert_eq!(write(&second, "PUT", "k", &own, "3").0, 200);
    run_all(&up, &["heal", "wait equal"]);
    assert_eq!(read(&first, "k")["siblings"], json!([1, 3]));
}

#[test]
fn wiped_node_counts_anew_and_its_only_copies_are_reported() {
    let up = with_siblings(&[]);
    run_all(
        &up,
        &[
            "put k old",
            "wait equal",
            "isolate node-1",
            "put alone 1 --to node-1",
            "kill node-1 --wipe",
        ],
    );
    run_all(
        &up,
        &[
            "revive node-1",
            "put k new --to node-1",
            "heal",
            "wait equal",
        ],
    );
    assert_eq!(read(&up.url(4), "k")["siblings"], json!(["old", "new"]));
    let lost = up.json(&["lost", "--json"]);
    assert_eq!(
        (&lost["count"], &lost["writes"][0]["key"]),
        (&json!(1), &json!("alone"))
    );
    assert_eq!(lost["writes"][0]["cause"]["kind"], "disk-wiped");
}

fn listing(directory: &Path) -> BTreeSet<(std::path::PathBuf, u64)> {
    let entries = std::fs::read_dir(directory).unwrap().flatten();
    entries
        .map(|entry| (entry.path(), entry.metadata().unwrap().len()))
        .collect()
}

#[test]
fn data_directory_keeps_its_cluster_and_refuses_others() {
    let (data, home) = (tempfile::tempdir().unwrap(), Home::new());
    let path = data.path().to_str().unwrap();
    let mut up = with_siblings(&["--data-dir", path]);
    conflict(&up);
    run_all(
        &up,
        &[
            "disk node-1 --corrupt-tail",
            "revive node-1",
            "put more 1 --to node-1",
            "wait equal",
            "down",
        ],
    );
    up.ended();
    let before = listing(data.path());
    let start = [
        "up",
        "--port",
        "0",
        "--control-port",
        "0",
        "--data-dir",
        path,
    ];
    for other in [
        &["--raft"][..],
        &["--leaders", "3"],
        &["--nodes", "5"],
        &["--conflicts", "last-write-wins"],
    ] {
        assert_refused(
            home.path(),
            &[&start, other].concat(),
            "nothing was changed",
        );
    }
    assert_eq!(listing(data.path()), before);
    let up = Up::steady(&["--data-dir", path]);
    assert_eq!(
        read(&up.url(1), "cart")["siblings"],
        json!(["milk", "eggs"])
    );
    assert_eq!(read(&up.url(4), "more")["value"], 1);
}

#[test]
fn directory_of_the_built_in_store_is_refused() {
    let data = tempfile::tempdir().unwrap();
    let path = data.path().to_str().unwrap();
    let mut up = Up::steady(&["--data-dir", path]);
    up.says(&["down"]);
    up.ended();
    let before = listing(data.path());
    let start = [
        "up",
        "--port",
        "0",
        "--control-port",
        "0",
        "--data-dir",
        path,
        "--leaders",
        "2",
    ];
    assert_refused(up.home.path(), &start, "holds no multi-leader cluster");
    assert_eq!(listing(data.path()), before);
}

#[test]
fn node_with_a_full_disk_shows_nothing_unsaved_and_hands_over() {
    let up = two_sites(&[]);
    up.says(&["disk", "node-1", "--full"]);
    assert_eq!(ask(&up.url(1), "PUT", "/key/k", b"1").0, 504);
    assert_eq!(ask(&up.url(1), "GET", "/key/k", b"").0, 404);
    run_all(&up, &["wait node-2=leader", "heal"]);
    await_that("the repeated save", || read(&up.url(4), "k")["value"] == 1);
}

#[test]
fn what_needs_one_leader_is_refused_with_the_reason() {
    let up = two_sites(&[]);
    for (command, reason) in [
        ("get k --consistency linearizable", "another site"),
        ("put k 1 --if-absent", "two sites could both"),
        ("up --leaders 2 --raft", "only one node lead"),
        ("up --leaders 2 --election bully", "lowest living id"),
        (
            "up --leaders 2 --replication quorum",
            "acknowledges writes alone",
        ),
        ("up --leaders 4 --nodes 3", "at least 4 nodes"),
        ("up --conflicts siblings", "add --leaders"),
        ("chaos --sim", "cannot be simulated"),
    ] {
        assert_refused(
            up.home.path(),
            &command.split(' ').collect::<Vec<_>>(),
            reason,
        );
    }
    assert_eq!(
        ask(&up.url(1), "GET", "/key/k?consistency=linearizable", b"").0,
        501
    );
    assert_eq!(
        ask_with(&up.url(1), "PUT", "/key/k", "If-None-Match: *\r\n", b"1").0,
        501
    );
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn chaos_finds_the_promise_kept_in_both_modes() {
    for rule in ["last-write-wins", "siblings"] {
        let flags = format!("--leaders 2 --conflicts {rule}");
        let chaos = [
            "chaos",
            "--up",
            &flags,
            "--for",
            "9s",
            "--rate",
            "20",
            "--seed",
            "1",
            "--faults",
            "partition,crash",
            "-q",
        ];
        let (code, text) = outcome(Home::new().path(), &chaos);
        assert_eq!(code, 0, "{text}");
        assert!(
            rule != "siblings" || text.contains("0 of them lost"),
            "{text}"
        );
    }
}

#[test]
fn shipped_scenario_goes_as_written_but_not_in_the_simulator() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/scripts/scenarios/sites/delete-meets-write.toml"
    );
    let home = Home::new();
    let (code, text) = outcome(home.path(), &["run", file]);
    assert_eq!(code, 0, "{text}");
    assert_refused(home.path(), &["run", file, "--sim"], "one leader");
}

#[test]
fn exercise_shows_both_rules_in_both_languages() {
    let english = ["acknowledged writes lost: 2", "All results are as expected"];
    let french = ["écritures confirmées perdues : 2"];
    let commands = ["$ cluster lost price", "--nodes 4 --raft"];

    for (lang, sentences) in [("en", &english[..]), ("fr", &french)] {
        let (code, text) = outcome(Home::new().path(), &["exercise", "4", "--lang", lang]);
        assert_eq!(code, 0, "{text}");

        for part in sentences.iter().chain(&commands) {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn comparison_counts_the_conflicts_that_each_rule_loses() {
    let compare = [
        "compare",
        "--only",
        "multi-leader",
        "--for",
        "100ms",
        "--json",
        "-q",
    ];
    let (code, text) = outcome(Home::new().path(), &compare);
    assert_eq!(code, 0, "{text}");
    let report: Json = serde_json::from_str(&text).unwrap();
    let counts = |row: &Json| json!([row["mode"], row["acknowledged"], row["lost"]]);
    assert_eq!(
        counts(&report["sites"][2]),
        json!(["multi-leader + last-write-wins", 10, 5])
    );
    assert_eq!(
        counts(&report["sites"][3]),
        json!(["multi-leader + siblings", 10, 0])
    );
}

#[test]
fn write_that_only_a_wiped_disk_held_breaks_no_lost_acks() {
    let overwritten = r#"{ put = { key = "k", value = 2, node = "node-1" } }, { put = { key = "k", value = 3, node = "node-2" } }"#;
    let deleted = r#"{ delete = { key = "k", node = "node-1" } }"#;
    for conflicts in ["last-write-wins", "siblings"] {
        for writes in [overwritten, deleted] {
            let scenario = format!(
                r#"name = "wipe"
                promise = "no-lost-acks"
                verdict = "broken"
                cluster = {{ nodes = 2, leaders = 2, conflicts = "{conflicts}" }}
                step = [
                    {{ after = "leader", put = {{ key = "k", value = 1, node = "node-1" }} }},
                    {{ after = "equal", partition = "node-1 / node-2" }},
                    {writes},
                    {{ kill = {{ node = "node-1", disk = "wipe" }} }},
                ]"#
            );
            let home = Home::new();
            let file = home.path().join("wipe.toml");
            std::fs::write(&file, scenario).unwrap();
            let (code, text) = outcome(home.path(), &["run", file.to_str().unwrap()]);
            assert_eq!(code, 0, "{conflicts}: {text}");
        }
    }
}

#[test]
fn log_that_is_torn_again_and_again_keeps_its_writes() {
    let directory = tempfile::tempdir().unwrap();
    let up = two_sites(&["--data-dir", directory.path().to_str().unwrap()]);
    up.says(&["put", "k", "1", "--to", "node-1"]);
    for _ in 0..3 {
        up.says(&["disk", "node-1", "--corrupt-tail"]);
        up.says(&["revive", "node-1"]);
    }
    assert_eq!(up.says(&["get", "k", "--from", "node-1"]), "1");
}
