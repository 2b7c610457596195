//! Input above a limit gets a short error that names the limit, and input within the limits survives an export.

use predicates::str::contains;
use serde_json::{Value as Json, json};

use crate::support::{Command, Home, Up, ask, ask_with, cluster_in};

const ONE_LEADER: &[&str] = &["--nodes", "1"];
const TWO_LEADERS: &[&str] = &["--nodes", "2", "--leaders", "2", "--conflicts", "siblings"];

fn start(kind: &[&str], max_value: &str) -> Up {
    Up::steady(&[kind, &["--max-value", max_value]].concat())
}

fn nested(levels: usize, core: &str) -> String {
    format!("{}{core}{}", "[".repeat(levels), "]".repeat(levels))
}

fn assert_short_error(command: &mut Command, expected: &str) {
    let output = command.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);

    assert!(matches!(output.status.code(), Some(1 | 2)), "{error:.1000}");
    assert!(error.len() < 1000, "{error:.1000}");
    assert!(error.contains(expected), "{error}");
}

fn put_through_gateway(up: &Up, key: &str, value: &str) -> (u16, String, String) {
    let state = up.state();
    let url = state["control"].as_str().unwrap();
    let header = format!(
        "Authorization: Bearer {}\r\n",
        state["token"].as_str().unwrap()
    );

    let path = format!("/api/nodes/node-1/key/{key}");
    ask_with(url, "PUT", &path, &header, value.as_bytes())
}

fn assert_hint((status, _, body): (u16, String, String), error: &str, limit: &str) {
    let body: Json = serde_json::from_str(&body).unwrap();

    assert_eq!(status, 400);
    assert_eq!(body["error"], error);
    assert!(body["hint"].as_str().unwrap().contains(limit), "{body}");
}

#[test]
fn node_names_the_limit_of_a_deep_value() {
    for kind in [ONE_LEADER, TWO_LEADERS] {
        let up = Up::steady(kind);
        up.says(&["put", "deepest", &nested(128, "1")]);

        let answer = ask(&up.url(1), "PUT", "/key/a", nested(129, "1").as_bytes());
        assert_hint(answer, "Invalid JSON", "128 levels");
    }
}

#[test]
fn gateway_names_the_limits_of_keys_and_values() {
    let up = Up::steady(TWO_LEADERS);

    let answer = put_through_gateway(&up, "a", &nested(129, "1"));
    assert_hint(answer, "Invalid JSON", "128 levels");

    let answer = put_through_gateway(&up, &"k".repeat(4096), "1");
    assert_hint(answer, "Invalid key", "4095 bytes");
}

#[test]
fn large_value_is_refused_with_its_limit_before_any_write() {
    let large = "x".repeat(5000);
    let file = json!({"a": 1, "large": large}).to_string();

    for kind in [ONE_LEADER, TWO_LEADERS] {
        let up = start(kind, "1024");

        assert_short_error(&mut up.run(&["put", "a", &large]), "the limit is 1024");
        assert_short_error(up.run(&["import"]).write_stdin(&*file), "--max-value 1024");
        assert_eq!(up.says(&["keys"]), "");
    }
}

#[test]
fn long_argument_is_not_echoed() {
    let up = Up::steady(ONE_LEADER);
    let long = "xxxé".repeat(10_000);

    assert_short_error(&mut up.run(&["get", &long]), "4095");
    assert_short_error(&mut up.run(&["logs", &long]), "more characters");
    assert_short_error(
        &mut up.run(&["get", "a", "--json", "--from", &long]),
        "node-1",
    );
    assert_short_error(&mut up.run(&["export", "--prefix", &long]), "65400");
}

#[test]
fn scenario_is_limited_by_its_memory_and_not_by_its_text() {
    let home = Home::new();
    let file = home.path().join("large.toml");
    let check = || cluster_in(home.path(), &["run", "--check", file.to_str().unwrap()]);
    let steps = format!("step = [{}]", "{},".repeat(1_000_000));

    std::fs::write(&file, &steps).unwrap();
    assert_short_error(&mut check(), "MiB of memory");

    let as_text = format!("name = 'a'\n[[step]]\nput = {{ key = 'a', value = 1 }}\n# {steps}");
    std::fs::write(&file, as_text).unwrap();
    check().assert().success();
}

#[test]
fn endless_plan_is_refused() {
    let home = Home::new();
    let mut replay = cluster_in(home.path(), &["sim", "--replay", "/dev/zero"]);

    assert_short_error(&mut replay, "has more than 67108864 bytes");
}

#[test]
#[cfg_attr(unoptimized, ignore = "moves values of several megabytes")]
fn largest_value_with_the_most_escapes_survives_an_export() {
    let key = "\u{1}".repeat(4095);
    let value = nested(128, &"\n".repeat((5 << 20) - 256));

    for kind in [ONE_LEADER, TWO_LEADERS] {
        let source = start(kind, "5MiB");
        let mut put = source.run(&["put", &key, "-", "--to", "node-1"]);
        put.write_stdin(&*value).assert().success();

        let exported = source.says(&["export", "--from", "node-1"]);
        assert!(exported.len() > 10 << 20);

        let target = start(kind, "5MiB");
        target
            .run(&["import"])
            .write_stdin(&*exported)
            .assert()
            .success();
        assert!(target.says(&["export"]) == exported);
    }
}

#[test]
fn siblings_that_exceed_one_value_survive_an_export() {
    let source = start(TWO_LEADERS, "1024");
    source.says(&["put", "plain", "1", "--to", "node-1"]);

    for digit in ["1", "2"] {
        for (path, value) in [
            ("/key/large", digit.repeat(1024)),
            ("/key/deep", nested(128, digit)),
        ] {
            assert_eq!(ask(&source.url(1), "PUT", path, value.as_bytes()).0, 200);
        }
    }
    let exported = source.says(&["export", "--from", "node-1"]);
    assert_eq!(exported.matches("siblings").count(), 2);

    let target = start(TWO_LEADERS, "1024");
    let imported = target.run(&["import"]).write_stdin(&*exported).assert();
    imported.success().stdout(contains("3 keys"));

    target.says(&["wait", "equal"]);
    assert_eq!(target.says(&["export"]), exported);
}

#[test]
fn node_of_several_leaders_serves_the_routes_of_the_manual() {
    let up = Up::steady(TWO_LEADERS);
    let url = up.url(1);
    up.says(&["put", "a", "1", "--to", "node-1"]);

    for path in [
        "/openapi.json",
        "/status",
        "/keys",
        "/key/a?consistency=read_your_writes",
    ] {
        assert_eq!(ask(&url, "GET", path, b"").0, 200, "{path}");
    }
    for header in [
        "If-Match: *\r\n",
        "If-None-Match: *\r\n",
        "Idempotency-Key: a\r\n",
    ] {
        assert_eq!(
            ask_with(&url, "PUT", "/key/a", header, b"2").0,
            501,
            "{header}"
        );
    }
}
