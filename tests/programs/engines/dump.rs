//! `export` and `import` between engines.

use std::process::Command;

use predicates::prelude::*;
use predicates::str::contains;
use serde_json::{Value, json};

use crate::support::{Home, ORDINARY, Up, assert_has_all, cluster_in, curl};

const LINES: &str = r#"{"key":"empty","value":""}
{"key":"image","valueBase64":"iVBORwD/"}
{"key":"indented","valueText":"[\n  1\n]"}
{"key":"name","value":"Alice"}
{"key":"quoted","valueText":"\"Alice\""}
{"keyBase64":"/wA=","value":1.50}"#;

#[test]
fn bytes_survive_from_redis_to_etcd() {
    let [redis, etcd] =
        ["redis", "etcd"].map(|engine| Up::start(&["--engine", engine, "--nodes", "1"]));
    let many = (0..3000).map(|n| format!("{{\"key\":\"a{n:04}\",\"value\":{n}}}\n"));
    let lines = many.collect::<String>() + LINES;
    redis
        .run(&["import"])
        .write_stdin(lines.clone())
        .assert()
        .success();
    etcd.run(&["import"])
        .write_stdin(redis.says(&["export"]))
        .assert()
        .success();
    assert_eq!(etcd.says(&["export"]), lines);
    let stored = Command::new("etcdctl")
        .args([
            "--endpoints",
            &etcd.url(1),
            "get",
            "image",
            "r",
            "--print-value-only",
        ])
        .output();
    assert_eq!(
        stored.unwrap().stdout,
        b"\x89PNG\0\xff\n[\n  1\n]\nAlice\n\"Alice\"\n"
    );

    etcd.run(&["import"])
        .write_stdin(r#"{"key":"","value":1}"#)
        .assert()
        .code(1)
        .stderr(contains(r#"key """#));
    let state = etcd.state();
    let url = format!(
        "{}/api/nodes/node-1/keys",
        state["control"].as_str().unwrap()
    );
    for method in ["GET", "PUT"] {
        assert!(curl(&["-X", method, &url]).contains("unauthorized"));
    }
}

/// Runs a shell script with the variables of a new engine. Returns what an export then omits, and its result as text.
fn omitted_after(engine: &str, script: &str) -> (Value, String) {
    let home = Home::new();
    let script = format!(
        "set -eu; : ${{CLUSTER_URLS:?}}; cluster put a 1; cluster export --json plain.jsonl >plain.json; {script}
         cluster export --json >keys.jsonl 2>result.json; cluster export keys.jsonl >result.txt"
    );
    let words = [
        "up", "--engine", engine, "--nodes", "1", "--", "sh", "-c", &script,
    ];
    let mut up = cluster_in(home.path(), &words);
    up.current_dir(home.path()).assert().success();

    let read = |name| std::fs::read_to_string(home.path().join(name)).unwrap();
    let omitted = |name| serde_json::from_str::<Value>(&read(name)).unwrap()["omitted"].take();
    assert_eq!(omitted("plain.json"), json!([]));
    (omitted("result.json"), read("result.txt"))
}

#[test]
fn export_of_redis_names_other_databases_types_and_expiries() {
    let fill = "for n = 1, 3000 do redis.call('SET', n, 1, 'EX', 9999) end";
    let script = format!(
        "run() {{ redis-cli -u \"$CLUSTER_URLS\" \"$@\"; }}; run EVAL \"{fill}\" 0; run LPUSH queue job; run -n 3 SET b 2"
    );
    let (omitted, text) = omitted_after("redis", &script);

    let expected = json!([
        {"kind": "database", "name": "3", "keys": 1},
        {"kind": "type", "name": "list", "keys": 1},
        {"kind": "expiry", "keys": 3000},
    ]);
    assert_eq!(omitted, expected);
    assert_has_all(
        &text,
        &[
            "exported 3,001 keys",
            "database 3",
            "type list",
            "expiry of 3,000 keys",
        ],
    );
}

#[test]
fn export_that_omits_everything_leaves_the_old_file() {
    let script = "cluster delete a; redis-cli -u \"$CLUSTER_URLS\" HSET user name Ann
        if cluster export plain.jsonl; then exit 1; fi; test -s plain.jsonl";
    let (omitted, _) = omitted_after("redis", script);

    assert_eq!(
        omitted,
        json!([{"kind": "type", "name": "hash", "keys": 1}])
    );
}

#[test]
fn export_of_postgres_names_other_databases_and_tables() {
    let script =
        "psql -X \"$CLUSTER_URLS\" -c 'create database shop' -c 'create table users (id int)'";
    let (omitted, text) = omitted_after("postgres", script);

    let expected = json!([
        {"kind": "database", "name": "shop"},
        {"kind": "table", "name": "public.users"},
    ]);
    assert_eq!(omitted, expected);
    assert_has_all(&text, &["database shop", "table public.users"]);
}

#[test]
fn export_of_etcd_names_leases() {
    let script = "run() { etcdctl --endpoints \"$CLUSTER_URLS\" \"$@\"; }
        run put b 2 --lease $(run lease grant 9999 | cut -d' ' -f2)";
    let (omitted, text) = omitted_after("etcd", script);

    assert_eq!(omitted, json!([{"kind": "lease", "keys": 1}]));
    assert_has_all(&text, &["exported 2 keys", "lease"]);
}

#[test]
fn export_of_redis_fails_while_a_node_may_have_other_writes() {
    let up = Up::start(&["--engine", "redis", "--nodes", "2"]);
    up.says(&["put", "a", "1"]);
    assert_eq!(up.says(&["export"]).lines().count(), 1);

    up.says(&["kill", "follower"]);
    let refused = up.run(&["export"]).assert().code(1).stdout("");
    refused.stderr(contains("does not answer"));
    assert_eq!(up.says(&["export", "--from", "leader"]).lines().count(), 1);
}

#[test]
fn value_that_etcd_refuses_is_named_with_the_true_count() {
    let up = Up::start(&["--engine", "etcd", "--nodes", "1"]);
    let rows: String = (0..300).map(|n| format!("k{n},1\n")).collect();
    let sheet = format!("key,value\n{rows}big,{}\nlast,2\n", "x".repeat(2_500_000));

    let stopped = up.run(&["import"]).write_stdin(sheet).assert().code(1);
    let stopped = stopped.stderr(contains("after 300 of 302 keys: "));
    stopped.stderr(contains("remove line 302").and(contains("safe to retry").not()));
    assert_eq!(up.says(&["keys"]).lines().count(), 300);
}

#[test]
fn keys_lists_a_key_that_is_too_long_for_the_built_in_store() {
    let up = Up::start(&["--engine", "etcd", "--nodes", "1"]);
    let long = "x".repeat(6000);
    let lines = [&long, "y"].map(|key| format!("{{\"key\":\"{key}\",\"value\":1}}\n"));
    up.run(&["import"])
        .write_stdin(lines.concat())
        .assert()
        .success();
    assert_eq!(up.says(&["keys"]), format!("{long}\ny"));
}

#[test]
fn keys_of_an_engine_survive_stop_and_start() {
    let mut up = Up::start(&[ORDINARY, "--engine", "etcd", "--nodes", "1"]);
    up.says(&["put", "a", "1"]);

    up.says(&["stop"]);
    assert_eq!(up.ended(), Some(0));
    up.says(&["start"]);
    assert_eq!(up.says(&["get", "a"]), "1");

    let status = up.json(&["status", "--json"]);
    let directory = std::path::Path::new(status["storage"].as_str().unwrap());
    assert!(directory.is_dir());
    up.says(&["down"]);
    assert!(!directory.exists());
}
