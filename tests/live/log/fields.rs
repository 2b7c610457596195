use serde_json::{Value, json};

use crate::stop_and_start::CALM;
use crate::support::{Up, await_that, get, saved_page};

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

/// Waits for a record with each of these parts. The reader must understand all records.
fn await_records(up: &Up, parts: &[Value]) {
    for part in parts {
        await_that(part, || {
            records(up).iter().any(|record| contains(record, part))
        });
    }

    for record in &records(up)[1..] {
        let read =
            serde_json::from_value::<cluster::internals::model::recording::Record>(record.clone());
        read.unwrap_or_else(|error| panic!("{error}: {record}"));
    }
}

/// Returns what the last view of a node says about a key; `None` if the key is not in use.
fn used_values(up: &Up, node: &str, key: &str) -> Option<Value> {
    let records = records(up);
    let views = records.iter().map(|record| &record["view"]);
    let own = views.filter(|view| view["node"] == node);
    let changes = own.filter_map(|view| view["changes"]["used"].as_array());

    let mut places = std::collections::BTreeMap::new();
    for held in changes.flatten() {
        places.insert(held["place"].as_u64(), held);
    }

    let held = places.values().find(|held| held["key"] == key)?;
    Some(held["values"].clone())
}

#[test]
fn operations_and_messages_have_typed_fields_whatever_their_text_looks_like() {
    let up = Up::steady(&[CALM, "--replication=sync"]);
    up.says(&["put", "a=b", "meet 6@noon ✓"]);
    up.run(&["put", "a=b", "2", "--if-absent"])
        .assert()
        .failure();
    up.play("get a=b");

    // The first entry is the one with which the leader begins its term.
    let value = "\"meet 6@noon ✓\"";
    let refused =
        json!({"index": 3, "op": "put", "key": "a=b", "value": "2", "condition": "absent"});
    await_records(
        &up,
        &[
            json!({"operation": {"call": "put", "key": "a=b", "value": value, "outcome": "done", "version": {"index": 2}}}),
            json!({"operation": {"call": "put", "value": "2", "condition": "absent", "outcome": "refused", "status": 412}}),
            json!({"operation": {"call": "get", "key": "a=b", "value": value}}),
            json!({"message": {"type": "append", "term": 1, "prev": 2, "count": 1, "commit": 2, "entries": [refused]}}),
            json!({"message": {"type": "append-ack", "from": "node-3", "stored": 3}}),
            json!({"view": {"node": "node-1", "facts": [{"stage": "committed", "noEffect": "condition-failed"}]}}),
            json!({"operation": {"status": 412, "entry": {"index": 3}, "version": {"index": 2}}}),
            json!({"operation": {"call": "get", "level": "local"}}),
            json!({"view": {"node": "node-3", "changes": {"log": {"entries": [{"condition": "absent"}]}}}}),
            json!({"view": {"node": "node-1", "changes": {"noEffect": [{"index": 3, "reason": "condition-failed"}]}}}),
        ],
    );
}

#[test]
fn dead_node_shows_its_value_of_a_key_that_comes_into_use() {
    for mode in ["--replication=async", "--leaders=2"] {
        let up = Up::steady(&[CALM, "--nodes=4", mode]);
        up.play("put old 7");
        for number in 0..32 {
            up.put_at(1, &format!("k{number}"), "1");
        }

        let has_all = json!({"view": {"node": "node-4", "changes": {"data": {"count": 33}}}});
        await_records(&up, &[has_all]);
        assert_eq!(used_values(&up, "node-4", "old"), None, "{mode}");

        up.play("kill node-4; put old 8");
        assert_eq!(
            used_values(&up, "node-4", "old"),
            Some(json!(["7"])),
            "{mode}"
        );
    }
}

#[test]
fn held_copy_is_listed_until_its_fault_ends() {
    let up = Up::steady(&[CALM]);
    up.play("link node-1 node-3 --only replicate --hold; put a 1");
    await_records(
        &up,
        &[
            json!({"cluster": {"faults": [{"held": true}]}}),
            json!({"event": {"event": "fault-set", "faultKind": "links"}}),
            json!({"waiting": [{"to": "node-3", "type": "append"}]}),
        ],
    );

    up.play("heal");
    await_that("an empty list", || {
        records(&up)
            .iter()
            .any(|record| record["waiting"] == json!([]))
    });
}

#[test]
fn load_marks_its_requests_and_brings_no_key_into_use() {
    for mode in ["--replication=async", "--leaders=2"] {
        let up = Up::steady(&[CALM, "--nodes=4", mode]);
        up.play("load --for 1s");
        await_records(&up, &[json!({"operation": {"isLoad": true}})]);

        for record in records(&up) {
            assert_eq!(record["view"]["changes"]["used"].get(0), None, "{mode}");
        }
    }
}

#[test]
fn page_of_a_simulated_run_has_the_fields_too() {
    let home = crate::support::Home::new();
    let file = home.path().join("run.html");
    let mut sim = crate::support::cluster_in(
        home.path(),
        &["sim", "--raft", "--seed", "1", "--time=1s", "--html"],
    );
    sim.arg(&file).assert().success();

    let page = saved_page::recording(file);
    for field in [
        r#""call":"put","key":"#,
        r#""type":"append","term":"#,
        r#""granted":true"#,
        r#""used":[{"key":"#,
        r#""preVote":true"#,
        r#""askedNode":"node-"#,
        r#""entry":{"index":"#,
    ] {
        assert!(page.contains(field), "{field}");
    }
}
