//! What `status`, `wait`, `lost`, `logs` and `save` say about engines.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::{Home, Up, await_that, saved_page};

fn columns(status: &str) -> String {
    let header = status.lines().find(|line| line.contains(" address "));
    header
        .expect(status)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn refusal(up: &Up, arguments: &[&str]) -> String {
    let result = up.run(arguments).assert().failure();
    String::from_utf8_lossy(&result.get_output().stderr).into_owned()
}

/// Sends a command to node-1 that the monitor does not see.
fn redis_cli(up: &Up, arguments: &[&str]) {
    let output = Command::new("redis-cli")
        .args(["-u", &up.url(1)])
        .args(arguments)
        .output();
    output.expect("redis-cli is installed");
}

fn checked_losses(up: &Up) -> Value {
    await_that("the end of the check", || {
        up.json(&["lost", "--json"])["unchecked"]["waiting"] == 0
    });
    up.json(&["lost", "--json"])
}

#[test]
fn etcd_shows_terms_and_loses_nothing_in_a_failover() {
    let up = Up::start(&["--engine", "etcd"]);
    up.says(&["put", "name", "Alice"]);
    let status = up.says(&["status"]);
    assert!(status.contains(" of 3 up, etcd\n"), "{status}");
    assert_eq!(
        columns(&status),
        "node state role term leader keys address since"
    );
    assert_eq!(up.json(&["status", "--json"])["store"]["engine"], "etcd");
    let killed = up.says(&["kill", "leader", "--wait"]);
    let (_, term) = killed.split_once(" leads ").expect(&killed);
    assert!(up.says(&["logs"]).contains(&format!("leads {term}")));
    up.says(&["revive", "all", "--wait"]);
    let lost = checked_losses(&up);
    assert_eq!([&lost["count"], &lost["unchecked"]["changed"]], [0, 0]);

    // Equal numbers of keys are not equal data.
    up.says(&["isolate", "follower"]);
    up.says(&["put", "name", "Bob"]);
    assert!(refusal(&up, &["wait", "equal", "--timeout", "200ms"]).contains("did not hold"));
    up.says(&["heal", "--wait"]);
    assert_eq!(up.says(&["transfer", "node-2"]), "node-2 leads");

    let file = up.home.path().join("run.html");
    up.says(&["save", file.to_str().unwrap()]);
    let page = saved_page::read(file);
    assert!(page.contains(r#""store":{"engine":"etcd""#));
    assert!(page.contains(r#"put name=\"Alice\" ✓"#) && !page.contains(r#""commit":"#));
}

#[test]
fn redis_loses_only_the_writes_that_a_cut_held_back() {
    let up = Up::start(&["--engine", "redis"]);
    for key in ["kept", "deleted", "unseen-delete", "unseen-put", "returns"] {
        up.says(&["put", key, "old"]);
    }
    up.says(&["delete", "deleted"]);
    redis_cli(&up, &["del", "unseen-delete"]);
    redis_cli(&up, &["set", "unseen-put", "other"]);
    up.says(&["wait", "equal"]);
    let fault = up.says(&["isolate", "node-1"]);
    assert!(
        fault.contains("does not guarantee that acknowledged writes survive"),
        "{fault}"
    );
    up.says(&["put", "gone", "new", "--to", "node-1"]);
    up.says(&["put", "overwritten", "left", "--to", "node-1"]);
    up.says(&["delete", "returns", "--to", "node-1"]);
    let killed = up.says(&["kill", "node-1", "--wait"]);
    assert!(killed.ends_with(" leads"), "{killed}");
    up.says(&["put", "overwritten", "right"]);
    await_that("missing writes", || {
        up.json(&["status", "--json"])["lost"]["missing"]["nodes"] == json!(["node-1"])
    });
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);

    up.says(&["heal"]);
    up.says(&["revive", "node-1", "--wait"]);
    let lost = checked_losses(&up);
    let writes = lost["writes"].as_array().unwrap();
    let keys: Vec<&Value> = writes.iter().map(|write| &write["key"]).collect();
    assert_eq!(keys, ["gone", "returns"], "{lost}");
    assert_eq!(lost["causes"][0]["cause"]["kind"], "fault");
    assert_eq!(
        lost["unchecked"]["changedKeys"],
        json!(["unseen-delete", "unseen-put"])
    );
    let story = up.says(&["lost", "gone"]);
    assert!(
        story.contains("node-1 acknowledged it\n") && story.contains("has no such key"),
        "{story}"
    );
}

const WITHOUT_CLIENT: &str = r#"
name = "plain"
scheme = "redis"

[[process]]
name = "server"
ports = ["client"]
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{port.client}}"]
"#;

#[test]
fn engine_without_a_client_shows_only_its_processes() {
    let home = Home::new();
    let recipe = home.path().join("plain.toml");
    std::fs::write(&recipe, WITHOUT_CLIENT).unwrap();
    let up = Up::spawn(home, &["--engine", recipe.to_str().unwrap()]);
    up.await_state();
    let status = up.says(&["status"]);
    assert_eq!(columns(&status), "node state address since");
    assert!(!status.contains("lead"), "{status}");
    assert!(refusal(&up, &["wait", "leader"]).contains("no roles"));
    assert!(refusal(&up, &["wait", "equal"]).contains("not compared"));
    assert!(refusal(&up, &["lost"]).contains("not checked"));
    assert!(
        up.says(&["kill", "node-3", "--wait"])
            .ends_with("2 of 3 nodes are up")
    );

    redis_cli(&up, &["shutdown", "nosave"]);
    await_that("the exit", || {
        up.says(&["status"]).contains("exited with code 0")
    });
    let status = up.says(&["status"]);
    assert!(
        status.contains("bye bye") && !status.contains("a bug"),
        "{status}"
    );
}
