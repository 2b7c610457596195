//! The table of each node's keys and values.

use serde_json::{Value, json};

use crate::webdriver::{HOME, Page};
use crate::{accessibility, saved, still};

/// Compares the rows of the table with the argument. In both, commas part the cells and semicolons part the rows.
const HAS_ROWS: &str = "
const cells = (row) => [...row.cells].map((cell) => cell.textContent).join(', ');
const rows = [...document.querySelectorAll('#node-data:not([hidden]) tr')];
return rows.map(cells).join('; ') === arguments[0];
";

#[track_caller]
fn await_rows(page: &Page, rows: &[&str]) {
    let expected = rows.join("; ");
    page.until(&expected, HAS_ROWS, &[&expected]);
}

/// Appends a change of a node's view to the recording of a saved page, and shows its end.
fn record(page: &Page, node: &str, changes: Value) {
    let view = json!({ "node": node, "changes": changes });
    page.script(&format!(
        "recording.add(JSON.stringify({{ t: recording.last + 1, view: {view} }}));
         recording.header.now = recording.last;
         show(null);"
    ));
}

/// Returns the change of a view for a node that has `count` keys, of which these are the first.
fn data(count: usize, keys: &[(&str, &str)]) -> Value {
    let keys: Vec<Value> = keys
        .iter()
        .map(|(key, value)| json!({ "key": key, "value": value }))
        .collect();
    json!({ "data": { "count": count, "keys": keys } })
}

#[test]
fn data_that_differs_from_the_latest_leader_is_marked() {
    let (up, page) = still(&["--nodes", "3"]);
    page.click("button", "Keys and logs");
    up.says(&["put", "n", "12345678901234567890"]);
    await_rows(
        &page,
        &[
            "node, n",
            "node-1, 12345678901234567890",
            "node-2, 12345678901234567890",
            "node-3, 12345678901234567890",
        ],
    );

    up.says(&["isolate", "node-1"]);
    page.await_one("heading", "2 leaders: node-2 and node-1");
    up.says(&["put", "n", "1", "--to", "node-1"]);
    up.says(&["put", "x", "<b>", "--to", "node-2"]);
    page.await_one(
        "button",
        "node-3, term 2, FOLLOWER, follows node-2, x = <b>",
    );
    up.says(&["kill", "node-3"]);
    await_rows(
        &page,
        &[
            "node, n, x",
            "node-1 ≠, ≠ 1, ≠ no key",
            "node-2, 12345678901234567890, \"<b>\"",
            "node-3 killed, 12345678901234567890, \"<b>\"",
        ],
    );
    page.await_text("≠ differs from the leader node-2");
    accessibility::check(&page);

    page.press("slider", "Moment", HOME);
    page.await_text("no keys");
    let past = page.script("return document.getElementById('node-table').textContent");
    assert!(!past.to_string().contains("<b>"), "{past}");
    page.close();
}

#[test]
fn table_is_bounded_and_needs_recorded_data() {
    let (up, live) = still(&["--nodes", "27"]);
    live.close();
    let page = saved(&up);
    page.click("button", "Keys and logs");
    let nodes: Vec<String> = (1..=27).map(|n| format!("node-{n}")).collect();

    let names: Vec<String> = (10..22).map(|n| format!("k{n}")).collect();
    let keys: Vec<(&str, &str)> = names.iter().map(|key| (key.as_str(), "1")).collect();
    for node in &nodes {
        record(&page, node, data(1000, &keys));
    }
    record(&page, "node-27", data(999, &keys));
    page.await_text("and 988 more keys, and 2 more nodes");
    page.await_text("node-27 ≠");

    // The bytes of U+FF21 come before those of an emoji, but its UTF-16 does not.
    for node in &nodes {
        record(&page, node, data(2, &[("Ａ", "1"), ("😀", "2")]));
    }
    let order = "return document.getElementById('node-keys').textContent === 'nodeＡ😀'";
    page.until("the keys in the order of their bytes", order, &[]);

    for node in &nodes {
        record(&page, node, json!({ "data": null }));
    }
    await_rows(&page, &[]);
    page.close();
}
