//! The engines `postgres` and `patroni`, and the fields of recipes that they need.
#![cfg(target_os = "linux")]

use std::process::Command;

use predicates::str::contains;
use serde_json::Value as Json;

use crate::support::{BINARY, Home, TIMEOUT, Up, await_that, clean, cluster_in};

const LOST_COMMITS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/scripts/scenarios/engines/patroni-lost-commits.toml"
);

/// Each command notes that it ran. The server is there only to listen.
const WITH_COMMANDS: &str = r#"
name = "commands"
urls = { client = "web://guest@{{address}}/shop" }
setup = ["sh", "-c", "echo setup {{id}} >> {{recipe-dir}}/log"]
[[process]]
name = "server"
ports = ["client"]
prepare = ["sh", "-c", "echo prepare {{id}} >> {{recipe-dir}}/log"]
command = ["/usr/bin/python3", "-m", "http.server", "-b", "127.0.0.1", "{{port.client}}"]
settings = ["greeting"]
setting-line = "{{name}}: {{json}}"
files."conf.yml" = "{{settings}}"
"#;

fn psql(url: &str, sql: &str) -> String {
    let output = Command::new("psql").args(["-XAt", url, "-c", sql]).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Root in a container cannot look at the sockets of another user, so these runs give up that right too.
fn play_lost_commits(settings: &[&str]) -> Json {
    let home = Home::new();
    let is_root = rustix::process::geteuid().is_root();
    let mut command = Command::new(if is_root { "setpriv" } else { "env" });
    if is_root {
        command.args(["--bounding-set=-sys_ptrace", "--inh-caps=-sys_ptrace"]);
    }
    clean(&mut command, home.path());
    command.args([BINARY, "run", "--json", LOST_COMMITS]);
    let mut command = assert_cmd::Command::from_std(command);
    let output = command
        .args(settings)
        .timeout(5 * TIMEOUT)
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

#[test]
fn asynchronous_failover_loses_a_commit() {
    let report = play_lost_commits(&[]);
    assert_eq!(report["asWritten"], true, "{report:#}");
    assert_eq!(report["lost"], 1, "{report:#}");
}

#[test]
fn synchronous_failover_loses_none() {
    let report = play_lost_commits(&[
        "--set=synchronous_mode=true",
        "--set=synchronous_mode_strict=true",
    ]);
    let reason = report["reason"].as_str().unwrap();
    assert!(reason.contains("but all are there"), "{report:#}");
    assert_eq!(report["lost"], 0, "{report:#}");
}

#[test]
fn one_server_takes_our_commands_and_psql_and_survives_a_kill() {
    let up = Up::start(&["--engine", "postgres", "--set", "max_connections=41"]);
    let (url, key) = (up.url(1), "it's; \"odd\"");
    assert_eq!(psql(&url, "show max_connections"), "41\n");
    up.run(&["get", key]).assert().failure();
    assert_eq!(psql(&url, "select to_regclass('cluster.kv')"), "\n");
    up.says(&["put", key, "$1 \\"]);
    assert_eq!(psql(&url, "table cluster.kv"), format!("{key}|$1 \\\n"));
    up.says(&["kill", "node-1"]);
    up.says(&["revive", "node-1", "--wait"]);
    assert_eq!(up.says(&["keys"]).trim(), key);

    up.says(&["trigger", "reset", "--method", "COMMIT", "--key", "paid"]);
    psql(&url, "create table paid (n int)");
    let mut paying = Command::new("psql");
    paying.args([
        "-X",
        &url,
        "-c",
        "begin",
        "-c",
        "insert into paid values (1)",
        "-c",
        "commit",
    ]);
    assert!(!paying.output().unwrap().status.success());
    await_that("the commit", || psql(&url, "table paid") == "1\n");
}

#[test]
fn each_point_gets_a_fresh_server_in_the_variable() {
    let test = "psql -X \"$DATABASE_URL\" -c 'create table once ()' -c 'select 1'";
    let words =
        "sweep --engine postgres --env DATABASE_URL --faults pause --for 10ms --at before -- sh -c";
    cluster_in(Home::new().path(), &Vec::from_iter(words.split(' ')))
        .arg(test)
        .env("DATABASE_URL", "no URL at all")
        .timeout(5 * TIMEOUT)
        .assert()
        .success()
        .stdout(contains("succeeded at 3 of 3 points"));
}

#[test]
fn commands_of_a_recipe_run_once_and_settings_stay_text() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    std::fs::write(path("own.toml"), WITH_COMMANDS).unwrap();
    let (recipe, data) = (path("own.toml"), path("data"));
    let flags = ["--engine", &recipe, "--nodes", "2", "--data-dir", &data];
    for _ in 0..2 {
        let flags = [&flags[..], &["--set", "greeting=a: \"b\" #"]].concat();
        let mut up = Up::spawn(Home::new(), &flags);
        up.await_state();
        assert!(up.url(1).starts_with("web://guest@127.0.0.1:"));
        up.says(&["down"]);
        up.ended();
    }
    let log = std::fs::read_to_string(path("log")).unwrap();
    let mut lines = Vec::from_iter(log.lines());
    lines[..2].sort();
    assert_eq!(lines, ["prepare node-1", "prepare node-2", "setup node-1"]);
    let settings = std::fs::read_to_string(path("data/node-2/conf.yml")).unwrap();
    assert_eq!(settings, "greeting: \"a: \\\"b\\\" #\"\n");
    cluster_in(
        Home::new().path(),
        &["up", "--engine", &recipe, "--set", "colour=red"],
    )
    .assert()
    .failure()
    .stderr(contains("only the settings greeting"));
}

#[test]
fn each_client_keeps_its_session() {
    const CLIENTS: usize = 32;
    let up = Up::start(&["--engine", "postgres"]);
    up.says(&["put", "k", "0"]);
    let sessions = || -> usize {
        let count = psql(&up.url(1), "select sum(sessions) from pg_stat_database");
        count.trim().parse().unwrap()
    };
    let before = sessions();

    let state = up.state();
    let control = state["control"].as_str().unwrap();
    let token = format!(
        "Authorization: Bearer {}\r\n",
        state["token"].as_str().unwrap()
    );
    let put = || crate::support::ask_with(control, "PUT", "/api/nodes/node-1/key/k", &token, b"1");
    for _ in 0..20 {
        std::thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(|| assert_eq!(put().0, 200));
            }
        });
    }

    let opened = sessions() - before;
    assert!(opened <= 3 * CLIENTS, "{opened} sessions");
}
