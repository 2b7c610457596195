//! An export is complete or fails, and a read does not trust a leader that has not applied its log.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use predicates::prelude::*;
use predicates::str::contains;

use crate::faults::{leader, status_of};
use crate::support::{
    BINARY, Home, PATIENT, Up, ask, assert_has, await_that, clean, cluster_in, free_urls, node,
};

const ONE_KEY: &str = "{\"key\":\"a\",\"value\":1}\n";

/// Writes one key, and returns a file with its export.
fn good_export(up: &Up) -> PathBuf {
    up.says(&["put", "a", "1"]);

    let file = up.home.path().join("keys.jsonl");
    up.run(&["export"]).arg(&file).assert().success();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), ONE_KEY);
    file
}

fn assert_fails_and_keeps(mut export: crate::support::Command, file: &Path, why: &str) {
    let failure = export.arg(file).assert().code(1);
    failure.stderr(contains("was not written").and(contains(why)));

    assert_eq!(std::fs::read_to_string(file).unwrap(), ONE_KEY);
}

#[test]
fn export_and_reads_after_a_restart_have_the_acknowledged_write() {
    let data = tempfile::tempdir().unwrap();
    let data = data.path().to_str().unwrap();
    let up = Up::steady(&["--raft", "--data-dir", data, "--election-timeout", "2s"]);
    up.says(&["put", "a", "1"]);
    up.says(&["link", "all", "--only", "replicate", "--delay", "700ms"]);

    up.says(&["restart"]);
    assert_eq!(up.says(&["export"]), ONE_KEY.trim());

    up.says(&["put", "b", "2"]);
    up.says(&["restart", "--wait"]);
    assert_eq!(up.says(&["export", "--from", "leader"]).lines().count(), 2);
    assert_eq!(up.says(&["get", "b"]), "2");
}

#[test]
fn export_at_a_leader_that_is_cut_off_fails_and_keeps_the_file() {
    let up = Up::steady(&["--raft", "--no-check-quorum"]);
    let file = good_export(&up);
    let old_leader = leader(&up);

    up.says(&["isolate", &format!("node-{old_leader}")]);
    up.says(&["put", "b", "2", "--retry", "--timeout", "50s"]);
    assert_eq!(up.says(&["export"]).lines().count(), 2);

    let export = up.run(&["export", "--peers", &up.url(old_leader)]);
    assert_fails_and_keeps(export, &file, "no majority confirmed");
}

#[test]
fn leader_that_cannot_apply_its_log_exports_nothing_and_reads_warn() {
    let up = Up::start(&["--replication", "quorum", "--nodes", "4"]);
    let file = good_export(&up);

    // node-2 gets an entry, and cannot know whether node-1 has acknowledged it. Alone, it cannot commit it.
    up.says(&["wait", "equal"]);
    up.says(&["kill", "node-3", "node-4"]);
    up.run(&["put", "b", "2", "--timeout", "1s"])
        .assert()
        .code(1);
    await_that("node-2 has the entry", || {
        status_of(&up, 2)["lastIndex"] == status_of(&up, 1)["lastIndex"]
    });
    up.says(&["kill", "node-1", "--wait"]);

    let doubt = "it is a new leader, and has not applied its log yet";
    for read in [
        &["get", "b"][..],
        &["get", "b", "--from", "leader"],
        &["keys"],
    ] {
        up.run(read).assert().stderr(contains(doubt));
    }
    assert_fails_and_keeps(up.run(&["export"]), &file, doubt);

    let own_copy = up.run(&["export", "--from", "node-2"]).assert().success();
    own_copy.stderr(contains("may lack acknowledged writes"));
    let own_copy = up.run(&["export", "--from", "node-2"]);
    assert_fails_and_keeps(own_copy, &file, "replaces no earlier export");
}

#[test]
fn leader_without_its_disk_exports_nothing() {
    let up = Up::steady(&[]);
    let file = good_export(&up);

    up.says(&["wait", "equal"]);
    up.says(&["kill", "all"]);
    up.says(&["kill", "node-1", "--wipe"]);
    up.says(&["revive", "node-1"]);

    assert_fails_and_keeps(up.run(&["export"]), &file, "has lost its disk");
}

#[test]
fn leader_of_a_site_without_its_disk_exports_nothing() {
    let up = Up::steady(&["--nodes", "4", "--leaders", "2"]);
    up.says(&["put", "a", "1"]);
    up.says(&["wait", "equal"]);
    let file = up.home.path().join("keys.jsonl");
    std::fs::write(&file, ONE_KEY).unwrap();

    up.says(&["isolate", "node-1"]);
    up.says(&["kill", "node-1", "--wipe"]);
    up.says(&["revive", "node-1"]);

    // The export reads from the leader of either site.
    let export = up.run(&["export"]).arg(&file).output().unwrap();
    assert_eq!(
        std::fs::read_to_string(&file).unwrap(),
        ONE_KEY,
        "{export:?}"
    );

    let own_copy = up.run(&["export", "--from", "node-1"]);
    assert_fails_and_keeps(own_copy, &file, "replaces no earlier export");
}

fn peers_of(up: &Up, nodes: usize) -> String {
    Vec::from_iter((1..=nodes).map(|n| up.url(n))).join(",")
}

#[test]
fn export_of_one_site_fails_until_it_has_the_writes_of_the_other() {
    let up = Up::steady(&["--nodes", "2", "--leaders", "2", "--conflicts", "siblings"]);
    let file = good_export(&up);
    up.says(&["wait", "equal", PATIENT]);

    // Both sites have the same number of keys.
    up.says(&["isolate", "node-1"]);
    up.says(&["put", "b", "1", "--to", "node-1"]);
    up.says(&["put", "b", "2", "--to", "node-2"]);

    let why = "lacks acknowledged writes that are on node-";
    std::thread::scope(|scope| {
        scope.spawn(|| assert_fails_and_keeps(up.run(&["export"]), &file, why));
        scope.spawn(|| {
            assert_fails_and_keeps(up.run(&["export", "--peers", &up.url(1)]), &file, why)
        });
        scope.spawn(|| up.run(&["export"]).assert().code(1).stdout(""));
        scope.spawn(|| assert_has(&up.says(&["export", "--from", "node-2"]), r#""value":2"#));
        scope.spawn(|| assert_has(&up.says(&["export", "--from", "leader"]), r#""key":"b""#));
    });
    assert_eq!(up.says(&["export", "--prefix", "a"]), ONE_KEY.trim());

    up.says(&["heal"]);
    up.says(&["wait", "equal", PATIENT]);
    let complete = up.run(&["export", "--peers", &peers_of(&up, 2)]).assert();
    complete
        .success()
        .stdout(contains("siblings"))
        .stderr("exported 2 keys\n");
}

#[test]
fn dead_site_stops_an_export_only_if_it_has_other_writes() {
    let up = Up::steady(&["--nodes", "3", "--leaders", "3"]);
    let file = good_export(&up);
    up.says(&["wait", "equal", PATIENT]);

    up.says(&["kill", "node-3"]);
    up.run(&["export"]).assert().success().stdout(ONE_KEY);

    up.says(&["isolate", "node-2"]);
    up.says(&["delete", "a", "--to", "node-2"]);
    up.says(&["kill", "node-2"]);
    assert_fails_and_keeps(up.run(&["export"]), &file, "that are on node-2");
}

#[test]
fn leader_without_the_writes_of_a_dead_leader_exports_nothing() {
    let up = Up::stopped(&[]);
    let file = good_export(&up);
    up.play("time step --until equal; kill node-3");
    up.run(&["export"])
        .assert()
        .success()
        .stderr("exported 1 key\n");

    up.play("revive node-3; isolate node-1; put b 2 --to node-1; kill node-1");
    up.play("time step --until leader");

    let why = "node-2 lacks acknowledged writes that are on node-1";
    assert_fails_and_keeps(up.run(&["export"]), &file, why);
    for from in ["leader", "node-2"] {
        up.run(&["export", "--from", from])
            .arg(&file)
            .assert()
            .success();
    }
}

#[test]
fn neither_leader_of_a_split_brain_exports_its_half() {
    let up = Up::stopped(&[]);
    let file = good_export(&up);
    up.play("time step --until equal; isolate node-1; time step 10s");
    up.play("put b 1 --to node-1; put c 2 --to node-2");

    let why = "lacks acknowledged writes";
    assert_fails_and_keeps(up.run(&["export"]), &file, why);
    assert_fails_and_keeps(up.run(&["export", "--peers", &up.url(1)]), &file, why);
}

#[test]
fn separate_node_that_does_not_answer_may_have_other_writes() {
    let (home, urls) = (Home::new(), free_urls(2));
    let _leader = node(home.path(), &urls, 1, &[]);
    let follower = node(home.path(), &urls, 2, &[]);
    let peers = urls.join(",");
    let run = |words: &[&str]| {
        let mut command = cluster_in(home.path(), words);
        command.args(["--peers", &peers]).assert()
    };
    run(&["put", "a", "1", "--retry", "--timeout", "50s"]).success();

    run(&["wait", "equal", PATIENT]).success();
    run(&["export"]).success().stdout(ONE_KEY);

    let one_peer = cluster_in(home.path(), &["export", "--peers", &urls[0]]).assert();
    one_peer.code(1).stderr(contains("does not list all nodes"));

    drop(follower);
    run(&["export"]).code(1).stderr(contains("does not answer"));
}

#[test]
fn export_never_spans_an_undo() {
    let up = Up::stopped(&["--nodes", "1"]);

    // Two of these fill a page, which is more than a pipe holds. So the export waits for its reader after each page.
    for key in ["a", "b", "c", "d"] {
        up.put_at(1, key, &format!("\"{}\"", "x".repeat(600_000)));
    }

    let peers = up.url(1);
    for flags in [&[][..], &["--peers", &peers], &["--from", "node-1"]] {
        up.play("put e 1");
        let mut command = Command::new(BINARY);
        clean(&mut command, up.home.path());
        command.arg("export").args(flags);
        let mut export = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        let mut keys = BufReader::new(export.stdout.take().unwrap());
        assert!(!keys.fill_buf().unwrap().is_empty());
        up.play("time back");

        let mut lines = String::new();
        keys.read_to_string(&mut lines).unwrap();
        let ended = export.wait_with_output().unwrap();
        assert_eq!((ended.status.code(), lines.lines().count()), (Some(1), 2));
        assert_has(
            &String::from_utf8_lossy(&ended.stderr),
            "the export stopped",
        );
    }
}

#[test]
fn page_needs_a_level_that_its_node_offers() {
    let up = Up::steady(&[]);

    let answer_of = |node, level| {
        let path = format!("/keys?consistency={level}");
        ask(&up.url(node), "GET", &path, b"").0
    };
    assert_eq!(answer_of(1, "leader"), 200);
    assert_eq!(answer_of(2, "leader"), 503);
    assert_eq!(answer_of(1, "linearizable"), 501);
    assert_eq!(answer_of(1, "fresh"), 400);
}
