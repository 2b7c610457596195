//! A recording has the first keys and values of each node.

use serde_json::{Value, json};

use crate::support::{Home, Up, ask, await_that, cluster_in, saved_page};

/// Returns the data of `node` in the records of `text`, each time that a record has it.
fn data_in(text: &str, node: &str) -> Vec<Value> {
    let records = text.lines().filter_map(|line| line.parse::<Value>().ok());
    let data = records.map(|record| {
        if record["view"]["node"] == node {
            record["view"]["changes"]["data"].clone()
        } else {
            record["state"]["nodes"][node]["data"].clone()
        }
    });

    data.filter(|data| !data.is_null()).collect()
}

/// Waits until the latest record of the data of `node` is `expected`.
fn await_data(up: &Up, node: &str, expected: &Value) {
    let file = up.home.path().join("run.html");

    await_that(format!("{node} has {expected}"), || {
        up.says(&["save", file.to_str().expect("a name")]);
        let page = saved_page::recording(&file);
        data_in(&page, node).last() == Some(expected)
    });
}

#[test]
fn data_is_bounded_and_outlasts_a_kill_but_not_a_wipe() {
    let up = Up::steady(&["--nodes", "3"]);
    let put = |key: &str, value: &str| {
        let path = format!("/key/{key}");
        assert_eq!(ask(&up.url(1), "PUT", &path, value.as_bytes()).0, 200);
    };
    for number in (10..30).rev() {
        put(&format!("k{number}"), "1");
    }
    put(&"a".repeat(50), &format!("\"{}\"", "é".repeat(50)));

    let long = json!({
        "key": format!("{}…", "a".repeat(40)),
        "value": format!("\"{}…", "é".repeat(39)),
    });
    let short = (10..21).map(|number| json!({"key": format!("k{number}"), "value": "1"}));
    let keys: Vec<Value> = std::iter::once(long).chain(short).collect();
    let all = json!({"count": 21, "keys": keys});
    await_data(&up, "node-1", &all);
    await_data(&up, "node-2", &all);
    await_data(&up, "node-3", &all);

    up.says(&["kill", "node-2"]);
    up.says(&["kill", "node-3", "--wipe"]);
    await_data(&up, "node-3", &json!({"count": 0, "keys": []}));
    await_data(&up, "node-2", &all);

    up.says(&["revive", "node-2", "node-3"]);
    await_data(&up, "node-3", &all);
}

#[test]
fn data_of_several_leaders_has_siblings_and_no_deleted_key() {
    let up = Up::steady(&["--nodes", "4", "--leaders", "2", "--conflicts", "siblings"]);
    for command in [
        "put apple 1 --to node-1",
        "delete apple --to node-1",
        "partition node-1 node-2 / node-3 node-4",
        "put cart milk --to node-1",
        "put cart eggs --to node-3",
        "heal",
        "wait leader equal",
        "kill node-4",
    ] {
        up.says(&command.split(' ').collect::<Vec<_>>());
    }

    let values = [r#""milk""#, r#""eggs""#];
    let cart = json!({"count": 1, "keys": [{"key": "cart", "value": values.join(" | "), "values": values}]});
    await_data(&up, "node-1", &cart);
    await_data(&up, "node-4", &cart);
}

#[test]
fn simulated_runs_have_the_data_of_their_nodes() {
    let home = Home::new();
    let file = home.path().join("run.html");
    let name = file.to_str().expect("a name");

    for command in ["sim --seed 1 --for 2s", "chaos --sim --seed 1 --for 2s"] {
        let arguments: Vec<&str> = command.split(' ').chain(["--html", name]).collect();
        let output = cluster_in(home.path(), &arguments).output().unwrap();
        assert!(file.exists(), "{output:?}");

        let page = saved_page::recording(&file);
        std::fs::remove_file(&file).unwrap();

        let data = data_in(&page, "node-1");
        assert_eq!(data[0], json!({"count": 0, "keys": []}), "{command}");
        let has_value = |data: &Value| data["keys"][0]["value"].is_string();
        assert!(data.iter().any(has_value), "{command}");
    }
}
