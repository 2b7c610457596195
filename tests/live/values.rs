//! A value stays as it was written, in every command that shows one.
//!
//! The values are JSON that a library would change: it rounds numbers, sorts fields, and drops repeated ones. A seed
//! chooses them, so a failure repeats.

use cluster::internals::base::rng::Rng;

use crate::support::{PATIENT, Up, ask, await_that, get};

const SEED: u64 = 1;
const RANDOM_VALUES: usize = 6;
/// Events and recordings keep only the beginning of a longer value.
const SHORT: usize = 40;

const SCALARS: [&str; 12] = [
    "12e4567",
    "123456789012345678901234567890",
    "9007199254740993",
    "1.0",
    "1.10",
    "-0",
    "1E5",
    "1e-999",
    "null",
    r#""30""#,
    r#""\u00e9\/""#,
    r#""\ud83d\ude00""#,
];
const NAMES: [&str; 5] = ["b", "a", "2", "1", "a_b"];

fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len() as u64) as usize]
}

fn random_value(rng: &mut Rng, depth: u32) -> String {
    if depth == 0 {
        return pick(rng, &SCALARS).to_owned();
    }

    let is_object = rng.chance(600);
    let mut parts = Vec::new();
    for _ in 0..rng.between(2, 3) {
        let inner_depth = rng.below(depth.into()) as u32;
        let value = random_value(rng, inner_depth);
        if is_object {
            parts.push(format!("\"{}\":{value}", pick(rng, &NAMES)));
        } else {
            parts.push(value);
        }
    }

    let parts = parts.join(pick(rng, &[",", ", "]));
    if is_object {
        format!("{{{parts}}}")
    } else {
        format!("[{parts}]")
    }
}

/// Returns keys with their values.
fn values() -> Vec<(String, String)> {
    let mut values = vec![
        SCALARS[0].to_owned(),
        SCALARS[1].to_owned(),
        r#"{"b":1.0,"a_b":-0,"b":1E5}"#.to_owned(),
        format!("{}1.10{}", "[".repeat(128), "]".repeat(128)),
    ];

    let mut rng = Rng::new(SEED);
    while values.len() < 4 + RANDOM_VALUES {
        let value = random_value(&mut rng, 2);
        if value.len() <= SHORT {
            values.push(value);
        }
    }

    let keys = (0..).map(|number| format!("k{number:02}"));
    keys.zip(values).collect()
}

#[track_caller]
fn assert_shows(output: &str, text: &str, times: usize) {
    assert_eq!(output.matches(text).count(), times, "{text} in {output}");
}

/// Returns JSON text as it stands within a JSON string.
fn escaped(value: &str) -> String {
    serde_json::to_string(value).unwrap()
}

#[test]
fn reads_and_copies_show_each_value_as_it_was_written() {
    let up = Up::steady(&["--nodes", "2", "--replication", "sync"]);
    let mut lines = Vec::new();
    let mut fields = Vec::new();
    let mut items = Vec::new();
    let mut rows = vec!["key,value".to_owned()];

    for (key, value) in values() {
        let field = format!("\"value\":{value}");
        assert_shows(&up.says(&["put", &key, &value, "--json"]), &field, 1);
        let url = up.url(2);
        let read = || ask(&url, "GET", &format!("/key/{key}"), b"").2;
        await_that(&field, || read().contains(&field));

        assert_eq!(up.says(&["get", &key]), value);
        assert_shows(&up.says(&["get", &key, "--json"]), &field, 1);
        let from_all = up.says(&["get", &key, "--from", "all"]);
        assert_eq!(from_all, format!("node-1  {value}\nnode-2  {value}"));
        let from_all = up.says(&["get", &key, "--from", "all", "--json"]);
        assert_shows(&from_all, &field, 2);

        lines.push(format!("{{\"key\":\"{key}\",{field}}}"));
        fields.push(format!("\"object/{key}\":{value}"));
        items.push(format!("{{\"key\":\"array/{key}\",{field}}}"));
        rows.push(format!("sheet/{key},\"{}\"", value.replace('"', "\"\"")));
    }

    let lines = lines.join("\n");
    assert_eq!(up.says(&["export"]), lines);
    let with_prefix = |prefix: &str| lines.replace(":\"k", &format!(":\"{prefix}k"));
    for (prefix, file) in [
        ("lines/", with_prefix("lines/")),
        ("object/", format!("{{{}}}", fields.join(","))),
        ("array/", format!("[{}]", items.join(","))),
        ("sheet/", rows.join("\n")),
    ] {
        up.run(&["import"]).write_stdin(file).assert().success();
        let exported = up.says(&["export", "--prefix", prefix]);
        assert_eq!(exported, with_prefix(prefix));
    }
}

#[test]
fn events_and_losses_show_each_value_as_it_was_written() {
    let up = Up::start(&[
        "--course",
        "--heartbeat",
        "50ms",
        "--election-timeout",
        "300ms",
    ]);
    let mut values = values();
    values.retain(|(_, value)| value.len() <= SHORT);

    up.says(&[
        "partition",
        "node-1",
        "/",
        "node-2,node-3",
        "--wait",
        PATIENT,
    ]);
    for (key, value) in &values {
        let put = up.says(&["put", key, value, "--to", "node-1"]);
        assert_eq!(put, format!("{key} = {value}  (node-1)"));
    }
    up.says(&["put", "other", "1", "--to", "node-2"]);
    up.says(&["heal", "--wait"]);

    let control = up.state()["control"].as_str().unwrap().to_owned();
    let recording = get(&format!("{control}/api/recording?follow=no"));
    let logs = up.says(&["logs"]);
    let logs_as_json = up.says(&["logs", "--json"]);
    let lost_as_json = up.says(&["lost", "--json"]);

    for (key, value) in &values {
        let story = up.says(&["lost", key]);
        assert_shows(&story, &format!("{key} = {value} is lost"), 1);
        assert!(logs.contains(value), "{value} in {logs}");
        for json in [&logs_as_json, &lost_as_json, &recording] {
            assert!(json.contains(&escaped(value)), "{value} in {json}");
        }
    }
}

#[test]
fn siblings_show_each_value_as_it_was_written() {
    let up = Up::steady(&["--nodes", "2", "--leaders", "2", "--conflicts", "siblings"]);
    let mut values: Vec<String> = values().into_iter().map(|(_, value)| value).collect();
    // An export wraps siblings in an object, which leaves no room for the deepest value.
    values.retain(|value| value.len() <= SHORT);
    // A write without a context adds a sibling.
    for value in &values {
        assert_eq!(ask(&up.url(1), "PUT", "/key/k", value.as_bytes()).0, 200);
    }
    up.says(&["wait", "equal"]);

    assert_eq!(up.says(&["get", "k"]), values.join("\n"));
    let from_all = up.says(&["get", "k", "--from", "all"]);
    assert_shows(&from_all, &values.join(", "), 2);

    let field = format!("\"siblings\":[{}]", values.join(","));
    assert_shows(&up.says(&["get", "k", "--json"]), &field, 1);
    let from_all = up.says(&["get", "k", "--from", "all", "--json"]);
    assert_shows(&from_all, &field, 2);
    assert_shows(&up.says(&["export"]), &field, 1);
}

#[test]
fn json_that_no_value_can_hold_is_kept_as_a_string() {
    let up = Up::start(&["--nodes", "1"]);
    let too_deep = "[".repeat(129) + &"]".repeat(129);
    for text in [r#""\ud800""#, &too_deep, "007", "+1", "NaN"] {
        up.says(&["put", "k", text]);
        assert_eq!(up.says(&["get", "k"]), text);
        assert_shows(&up.says(&["export"]), &escaped(text), 1);
    }
}
