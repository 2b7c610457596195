//! Faults of links on real engines, and the check that no connection bypasses the proxy.

use std::time::{Duration, Instant};

use predicates::prelude::*;
use predicates::str::contains;

use crate::support::{Up, await_that};

fn says(up: &Up, command: &str) -> String {
    up.says(&command.split(' ').collect::<Vec<_>>())
}

fn await_copy(up: &Up, node: &str, value: &str) {
    await_that(format!("{node} has the value"), || {
        let read = up.run(&["get", "k", "--from", node]).output().unwrap();
        read.stdout.trim_ascii_end() == value.as_bytes()
    });
}

/// Load only makes a copy later, so the test has lower bounds on time and no upper ones.
fn faults_reach_a_follower(up: &Up) {
    let leads = up.json(&["status", "--json"])["leader"] == "node-3";
    let (follower, others) = if leads {
        ("node-1", "node-2,node-3")
    } else {
        ("node-3", "node-1,node-2")
    };
    let put = |value: &str| await_that("a put", || up.run(&["put", "k", value]).ok().is_ok());
    for fault in [
        format!("isolate {follower}"),
        format!("cut {others} {follower} --one-way"),
    ] {
        put("old");
        await_copy(up, follower, "old");
        says(up, &fault);
        put("new");
        others
            .split(',')
            .for_each(|node| await_copy(up, node, "new"));
        assert_eq!(up.says(&["get", "k", "--from", follower]), "old", "{fault}");
        says(up, "heal");
        await_copy(up, follower, "new");
    }
    for (fault, value) in [
        (
            format!("link to {follower} --delay 500ms --jitter 50ms"),
            "late".to_owned(),
        ),
        (
            format!("link to {follower} --bandwidth 100KiB/s"),
            "x".repeat(50 << 10),
        ),
        (format!("client {follower} --delay 500ms"), "far".to_owned()),
    ] {
        says(up, &fault);
        let start = Instant::now();
        put(&value);
        await_copy(up, follower, &value);
        assert!(start.elapsed() >= Duration::from_millis(500), "{fault}");
        says(up, "heal");
    }
}

#[test]
fn faults_reach_a_member_of_etcd() {
    faults_reach_a_follower(&Up::start(&[
        "--engine",
        "etcd",
        "--set",
        "election-timeout=1000",
    ]));
}

#[test]
fn faults_reach_a_replica_of_redis() {
    faults_reach_a_follower(&Up::start(&["--engine", "redis"]));
}

#[test]
fn recipe_that_advertises_a_private_port_gets_no_cut() {
    let recipe = include_str!("../../../src/external/stores/redis/recipe.toml");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("leaky.toml");
    std::fs::write(
        &file,
        recipe.replace("replica-announce-port", "# replica-announce-port"),
    )
    .unwrap();
    let up = Up::start(&["--engine", file.to_str().unwrap()]);
    let named = contains("redis-server of node-").and(contains("is connected straight to node-"));
    up.run(&["isolate", "node-2"])
        .assert()
        .failure()
        .stderr(named);
}
