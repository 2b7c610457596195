use serde_json::{Value, json};

use super::play;
use crate::stop_and_start::CALM;
use crate::support::{Up, await_that, get};

pub fn records(up: &Up) -> Vec<Value> {
    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let text = get(&format!("{control}/api/recording?follow=no"));

    Vec::from_iter(
        text.lines()
            .map(|line| serde_json::from_str(line).expect("JSON")),
    )
}

fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Object(fields) => fields
            .iter()
            .all(|(name, part)| contains(&whole[name], part)),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .all(|(index, part)| contains(&whole[index], part)),
        _ => whole == part,
    }
}

#[test]
fn operations_and_messages_have_typed_fields_whatever_their_text_looks_like() {
    let up = Up::start(&[CALM, "--replication=sync"]);
    up.says(&["put", "a=b", "meet 6@noon ✓"]);
    up.run(&["put", "a=b", "2", "--if-absent"])
        .assert()
        .failure();
    play(&up, "get a=b");

    // The first entry is the one with which the leader begins its term.
    let value = "\"meet 6@noon ✓\"";
    let refused =
        json!({"index": 3, "op": "put", "key": "a=b", "value": "2", "condition": "absent"});
    for expected in [
        json!({"operation": {"call": "put", "key": "a=b", "value": value, "outcome": "done", "version": {"index": 2}}}),
        json!({"operation": {"call": "put", "value": "2", "condition": "absent", "outcome": "refused", "status": 412}}),
        json!({"operation": {"call": "get", "key": "a=b", "value": value}}),
        json!({"message": {"type": "append", "term": 1, "prev": 2, "count": 1, "commit": 2, "entries": [refused]}}),
        json!({"message": {"type": "append-ack", "from": "node-3", "stored": 3}}),
        json!({"view": {"node": "node-1", "facts": [{"stage": "committed", "noEffect": "condition-failed"}]}}),
    ] {
        await_that(&expected, || {
            records(&up)
                .iter()
                .any(|record| contains(record, &expected))
        });
    }

    for record in &records(&up)[1..] {
        let released = serde_json::from_value::<cluster::recording::Record>(record.clone());
        released.unwrap_or_else(|error| panic!("{error}: {record}"));
    }
}

#[test]
fn page_of_a_simulated_run_has_the_fields_too() {
    let home = crate::support::Home::new();
    let file = home.path().join("run.html");
    let mut sim =
        crate::support::cluster_in(home.path(), &["sim", "--raft", "--seed", "1", "--html"]);
    sim.arg(&file).assert().success();

    let page = std::fs::read_to_string(file).expect("a page");
    for field in [
        r#""call":"put","key":"#,
        r#""type":"append","term":"#,
        r#""granted":true"#,
    ] {
        assert!(page.contains(field), "{field}");
    }
}
