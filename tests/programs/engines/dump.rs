//! `export` and `import` between engines.

use std::process::Command;

use predicates::prelude::*;
use predicates::str::contains;

use crate::support::{Up, curl};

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
    let mut up = Up::start(&["--engine", "etcd", "--nodes", "1"]);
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
