//! An export is complete or fails, and a read does not trust a leader that has not applied its log.

use std::path::{Path, PathBuf};

use predicates::prelude::*;
use predicates::str::contains;

use crate::faults::{leader, status_of};
use crate::support::{PATIENT, Up, ask, await_that};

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

#[test]
fn export_of_one_site_warns_until_the_replicas_converge() {
    let up = Up::steady(&["--nodes", "2", "--leaders", "2"]);
    up.says(&["isolate", "node-1"]);
    up.says(&["put", "a", "1", "--to", "node-1"]);
    up.says(&["put", "b", "2", "--to", "node-2"]);

    let partial = up.run(&["export"]).assert().success();
    partial.stderr(contains("can lack").and(contains("exported 1 key")));

    up.says(&["heal"]);
    up.says(&["wait", "equal", PATIENT]);

    let complete = up.run(&["export"]).assert().success();
    complete.stderr("exported 2 keys\n");

    up.says(&["kill", "node-2"]);
    let unconfirmed = up.run(&["export", "-q"]).assert().success();
    unconfirmed.stderr(contains("can lack"));
}

#[test]
fn export_without_raft_names_the_nodes_that_may_have_other_writes() {
    let up = Up::steady(&[]);
    up.says(&["put", "a", "1"]);
    up.says(&["kill", "node-3"]);

    let export = up.run(&["export"]).assert().success().stdout(ONE_KEY);
    export.stderr(contains("do not follow it").and(contains("node-3")));

    let answer_of = |node, level| {
        let path = format!("/keys?consistency={level}");
        ask(&up.url(node), "GET", &path, b"").0
    };
    assert_eq!(answer_of(1, "leader"), 200);
    assert_eq!(answer_of(2, "leader"), 503);
    assert_eq!(answer_of(1, "linearizable"), 501);
    assert_eq!(answer_of(1, "fresh"), 400);
}
