//! The live page opens with few controls, and shows the others when they apply.

use serde_json::json;

use crate::layout::measure;
use crate::own_request::send;
use crate::still;
use crate::webdriver::{ENTER, SHIFT_ENTER};

const MAX_CONTROLS: usize = 19;

const CONTROLS: &str = "return all('button, input, select, a, summary, [role=button]').map(name)";

#[test]
fn page_opens_with_few_controls_and_offers_repairs_after_faults() {
    let (up, page) = still(&["--nodes", "3"]);
    page.await_one("button", "Stale read");
    page.until("the state of the load", "return !byId('load').hidden", &[]);

    let controls = measure(&page, "the controls", CONTROLS);
    assert!(
        controls.as_array().expect("a list").len() <= MAX_CONTROLS,
        "{controls}"
    );

    up.says(&["kill", "node-3"]);
    page.await_one("button", "Revive all nodes");
    up.says(&["pause", "node-2"]);
    page.click("button", "Heal and revive all");
    measure(
        &page,
        "no repair",
        "return all('#afresh, #choices .do').length === 2",
    );

    page.click("button", "More controls");
    for name in ["Split in half", "Delete", "Slow", "Table"] {
        page.await_one("button", name);
    }
    page.close();
}

#[test]
fn one_way_cut_names_its_direction_and_needs_no_prediction() {
    let (_up, page) = still(&["--nodes", "3"]);
    page.press("button", "node-2, term 1", ENTER);
    page.press("button", "node-3, term 1", SHIFT_ENTER);
    page.click("button", "Cut 3 → 2");

    let links = page.until(
        "the cut",
        "return recording.latest.cluster.faults[0]?.links",
        &[],
    );
    assert_eq!(links, json!([{ "from": "node-3", "to": "node-2" }]));

    measure(
        &page,
        "the answer",
        "return /[^…]$/.test(byId('result').textContent)",
    );
    page.script("controls.perform('Cut', async () => ({ set: [{ expect: '' }] }))");
    page.await_one("status", "Cut: done");
    page.close();
}

#[test]
fn prediction_is_labelled_and_each_result_is_soon_marked_as_earlier() {
    let (_up, page) = still(&["--nodes", "3"]);
    page.click("button", "Kill the leader");
    page.await_text("prediction: writes will stop");
    page.await_one("status", "earlier — prediction: writes will stop");

    // A new result takes the place of the label, too.
    let result = page.script("report('no leader'); return byId('result').textContent");
    assert_eq!(result, "no leader");
    page.close();
}

#[test]
fn labels_stay_at_their_own_lines() {
    let (up, page) = still(&["--nodes", "3"]);
    page.resize(1280, 720);
    up.says(&["put", "x", "a rather long value, the old one"]);
    up.says(&["wait", "equal"]);
    up.says(&[
        "link",
        "leader",
        "node-3",
        "--only=replicate",
        "--loss=100%",
    ]);
    up.says(&["put", "x", "new"]);
    send(&page, "Get", "node-3");
    crate::replay::steps(&page, "Replay the read");

    let is_at_arrow = "const [token] = all('#ring .stale .token');
        if (!token) return false;

        const [label, arrow] = [token, all('#ring .stale .trail')[0]].map(box);
        const gap = Math.max(label.left - arrow.right, arrow.left - label.right);
        return Math.abs(gap) < arrow.width / 2 && label.top < arrow.bottom && arrow.top < label.bottom;";
    measure(&page, "the answer at its arrow", is_at_arrow);

    page.resize(390, 844);
    let is_clear = "return all('.fault-label text').length === 2
        && !overlap(box(all('.fault-label rect')[0]), box(all('#ring line.follows')[0]));";
    measure(&page, "the label away from the healthy link", is_clear);
    page.close();
}
