//! Recipes, and the life of their processes.

use std::net::TcpStream;
use std::process::Command;

use predicates::str::contains;

use crate::support::{Home, Up, await_that, cluster_in, signal};

const WITHOUT_CLIENT: &str = r#"
name = "plain"
[[process]]
name = "server"
ports = ["client"]
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{port.client}}", "--pidfile", "pid"]
setting = ["--{{name}}", "{{value}}"]
creates = "pid"
"#;

fn save(directory: &tempfile::TempDir, recipe: &str) -> String {
    let path = directory.path().join("my recipe.toml");
    std::fs::write(&path, recipe).unwrap();
    path.display().to_string()
}

fn refused(arguments: &[&str]) -> assert_cmd::assert::Assert {
    let home = Home::new();
    cluster_in(home.path(), &["up", "--port", "0", "--control-port", "0"])
        .args(arguments)
        .assert()
        .failure()
}

#[test]
fn etcd_serves_commands_and_etcdctl_and_keeps_its_directory() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().to_str().unwrap();
    let mut up = Up::start(&["--engine", "etcd", "--data-dir", data]);
    up.run(&["add"]).assert().failure();
    up.says(&["put", "name", "Alice"]);
    let url = up.url(2);
    let read = Command::new("etcdctl")
        .args(["--endpoints", &url, "get", "name"])
        .output()
        .unwrap();
    assert_eq!(read.stdout, b"name\nAlice\n");
    assert_eq!(up.says(&["keys", "na"]).trim(), "name");
    up.run(&["put", "name", "Bob", "--retry"])
        .assert()
        .failure()
        .stderr(contains("no idempotency keys"));
    up.run(&["kill", "node-2", "--wipe"])
        .assert()
        .failure()
        .stderr(contains("old identity"));
    up.says(&["kill", "node-2"]);
    assert!(TcpStream::connect(url.trim_start_matches("http://")).is_err());
    up.says(&["revive", "node-2"]);
    refused(&["--engine", "etcd", "--data-dir", data]).stderr(contains("another cluster"));
    up.says(&["down"]);
    up.ended();

    refused(&["--data-dir", data]).stderr(contains("holds the data of etcd"));
    let again = Up::start(&["--engine", "etcd", "--data-dir", data]);
    assert_eq!(again.url(2), url);
    await_that("the value is back", || {
        again.run(&["get", "name"]).output().unwrap().stdout == b"Alice\n"
    });
}

#[test]
fn process_that_exits_is_down_with_its_code_and_lines() {
    let directory = tempfile::tempdir().unwrap();
    let up = Up::spawn(
        Home::new(),
        &["--engine", &save(&directory, WITHOUT_CLIENT)],
    );
    up.await_state();
    up.run(&["put", "a", "1"])
        .assert()
        .failure()
        .stderr(contains("no store client"));
    let node = std::path::Path::new(up.json(&["status", "--json"])["storage"].as_str().unwrap())
        .join("node-1");
    let pid = || {
        std::fs::read_to_string(node.join("pid"))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    await_that("the server has written its pid", || pid().is_some());
    signal(pid().unwrap(), "TERM");
    await_that("node-1 is down", || {
        up.json(&["status", "--json"])["nodes"][0]["state"] == "down"
    });
    let crash = up.json(&["status", "--json"])["nodes"][0]["crash"].to_string();
    assert!(
        crash.contains("exited with code 0") && crash.contains("bye bye"),
        "{crash}"
    );
    up.says(&["kill", "node-1", "--wipe"]);
    assert!(!node.exists());
    up.says(&["revive", "node-1"]);
    assert_eq!(up.json(&["status", "--json"])["up"], 3);
}

#[test]
fn mistakes_are_named_and_change_nothing() {
    let directory = tempfile::tempdir().unwrap();
    for (right, wrong, error) in [
        (
            "port.client",
            "port.clint",
            "unknown variable \"port.clint\"",
        ),
        ("creates", "create", "unknown field `create`"),
        ("[\"client\"]", "[]", "no process lists \"client\""),
        (
            "command = [\"redis-server",
            "install = 'apt install x'\ncommand = [\"no-such-server",
            "apt install x",
        ),
        ("--bind", "--bend", "exited with code 1"),
    ] {
        refused(&[
            "--engine",
            &save(&directory, &WITHOUT_CLIENT.replace(right, wrong)),
        ])
        .stderr(contains(error));
    }
    refused(&["--engine", "etcd", "--set", "bogus=1"]).stderr(contains("bogus"));
    refused(&["--engine", "etc"])
        .code(2)
        .stderr(contains("etcd, redis, valkey"));
    refused(&["--engine", "etcd", "--raft"]).code(2);
    refused(&[
        "--engine",
        "etcd",
        "--data-dir",
        directory.path().to_str().unwrap(),
    ])
    .stderr(contains("is not empty"));
    assert_eq!(directory.path().read_dir().unwrap().count(), 1);
}

#[test]
fn etcd_inherits_no_path_to_other_data() {
    let home = Home::new();
    let other = home.path().join("other");
    cluster_in(
        home.path(),
        &[
            "up",
            "--engine",
            "etcd",
            "-n",
            "1",
            "--port",
            "0",
            "--control-port",
            "0",
            "--detach",
        ],
    )
    .env("ETCD_WAL_DIR", &other)
    .assert()
    .success();
    assert!(!other.exists());
}
