//! `stop` and `restart` warn if the nodes hold different writes, and their lines bring back each of those.

use assert_cmd::assert::Assert;
use predicates::prelude::*;
use predicates::str::contains;

use crate::stop_and_start::{FAILOVER, User, hint};
use crate::support::{Home, ORDINARY};

/// Returns a user whose node-1 alone has the key `x`, and whose node-3 alone has `y`.
pub fn split_brain(flags: &str) -> User {
    let user = User::with_cluster(&format!("{FAILOVER} {flags}"));
    user.says("partition node-1 / node-2 / node-3");
    user.says("wait node-1=leader node-2=leader node-3=leader");

    user.says("put x 1 --to node-1");
    user.says("put y 1 --to node-3");
    user
}

fn assert_both_writes_are_saved(user: &User, warning: &Assert) {
    for (node, key) in [("node-1", "x"), ("node-3", "y")] {
        let line = hint(warning, &format!("backup of {node}:"));
        let export = format!("{{\"key\":\"{key}\",\"value\":1}}\n");

        user.paste(&line).success().stdout(export);
    }
}

#[test]
fn line_of_stop_saves_each_copy() {
    for flags in ["", "--data-dir data"] {
        let user = split_brain(flags);

        let stop = user.run("stop -q").success();
        user.paste(&hint(&stop, "first:")).success();
        user.says("start");
        user.says("wait equal");

        assert_both_writes_are_saved(&user, &stop);
    }
}

#[test]
fn restart_saves_each_copy() {
    for flags in ["", "--data-dir data"] {
        let user = split_brain(flags);
        user.says("kill node-1 node-3");
        user.says("heal");

        let restart = user.run("restart --wait").success();
        assert_both_writes_are_saved(&user, &restart);

        user.run("ls").stderr(contains("default-backup is stopped"));
        user.paste(&hint(&restart, "to remove them:")).success();
        assert!(user.kept_directories().is_empty());
    }
}

#[test]
fn restart_of_one_node_warns_of_its_missing_write() {
    let user = split_brain("");
    user.says("kill node-3");

    let restart = user.run("restart node-3").success();
    restart.stderr(contains("1 acknowledged write is only on node-3"));
}

#[test]
fn dead_node_with_all_writes_causes_no_warning_and_no_copy() {
    let user = User::with_cluster(FAILOVER);
    user.says("put a 1");
    user.says("wait equal");
    user.says("kill node-3");

    user.run("restart --wait")
        .success()
        .stderr(contains("!").not());
    assert!(user.kept_directories().is_empty());

    user.run("stop -q").success().stderr("");
}

#[test]
fn stop_promises_no_data_of_programs_without_files() {
    let user = User(Home::new());
    let up = "cluster up -d --port 0 --control-port 0 --exec 'cluster node'";
    user.paste(up).success();

    let stop = user.run("stop").success();
    stop.stderr(contains("only in memory is gone").and(contains("stays").not()));

    let record = user.says("down --json");
    let record: serde_json::Value = serde_json::from_str(&record).unwrap();
    assert!(!std::fs::exists(record["removed"].as_str().unwrap()).unwrap());
}

#[test]
fn wiped_disk_is_no_copy_and_a_saved_log_is_not_ours() {
    let up = crate::support::Up::steady(&[
        ORDINARY,
        "--nodes=2",
        "--replication=sync",
        crate::stop_and_start::CALM,
    ]);
    up.says(&["put", "a", "1"]);
    up.says(&["kill", "node-2", "--wipe"]);
    let stopped = up.json(&["stop", "--json"]);
    let data = std::path::Path::new(stopped["dataDir"].as_str().expect("a directory"));

    std::fs::remove_dir_all(data.join("node-1")).expect("a disk");
    up.run(&["start"])
        .assert()
        .failure()
        .stderr(predicates::str::contains("node-1 is gone"));

    std::fs::write(data.join("node-1.log"), "mine").expect("a file");
    up.says(&["down"]);
    assert!(data.join("node-1.log").exists());
}
