//! The live page opens with few controls, and shows the others when they apply.

use serde_json::json;

use crate::layout::measure;
use crate::own_request::{await_answer, send};
use crate::still;
use crate::support::Up;
use crate::webdriver::{ENTER, Page, SHIFT_ENTER};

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

#[test]
fn enter_sends_the_request_that_the_form_shows() {
    let (up, page) = still(&["--nodes", "3"]);
    up.says(&["put", "xy", "kept"]);
    page.click("button", "Get");
    await_answer(&page, "no value");

    page.press("textbox", "key", "y");
    page.await_text("cluster get xy");
    page.type_keys(&[ENTER]);
    await_answer(&page, "kept");

    page.press("textbox", "value", "s");
    page.await_text("cluster put xy apples");
    page.type_keys(&[ENTER]);
    await_answer(&page, "OK");
    page.close();
}

#[test]
fn first_control_of_a_link_delays_only_replication() {
    let up = Up::stopped(&[]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.press("button", "node-1, term 1", ENTER);
    page.press("button", "node-2, term 1", SHIFT_ENTER);

    let is_first = "return name(all('#choices .do')[0]) === 'Delay replication'";
    measure(&page, "the first control", is_first);
    page.click("button", "Delay replication");
    page.until(
        "the fault",
        "return recording.latest.cluster.faults[0]",
        &[],
    );

    up.play("put x new; time step 4s");
    assert_eq!(up.play("get x --from 3"), "new");
    up.run(&["get", "x", "--from", "2"]).assert().failure();
    up.play("time step 2s");
    assert_eq!(up.play("get x --from 2"), "new");
    page.close();
}

#[test]
fn controls_that_cannot_work_say_why_and_show_no_command() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms");
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 leads term 1");
    let lacks = |command: &str| {
        let script = format!("return !document.body.innerText.includes('{command}')");
        page.until(command, &script, &[]);
    };

    page.click("button", "More controls");
    page.click("button", "Start the load");
    page.await_text("the load needs running time; first type: cluster time run");

    page.press("button", "node-2, term 1", ENTER);
    page.click("button", "Make it leader");
    page.await_text("Make it leader: a transfer needs running time");
    lacks("cluster transfer");

    page.click("button", "Back");
    up.play("kill leader");
    page.await_one("heading", "No leader");
    page.click("button", "Kill the leader");
    page.await_text("Kill the leader: there is no leader");
    lacks("cluster kill leader");
    lacks("cluster put");
    page.close_despite("Failed to load resource");
}

#[test]
fn headline_keeps_its_one_line_after_a_loss() {
    let up = Up::stopped(&[]);
    up.play("isolate 1; put x 1 --to 1; time step 20s; heal; time step 20s");
    let page = Page::open(&up.says(&["open", "--print"]));
    page.resize(1280, 720);
    page.await_text("1 acknowledged write lost");

    let is_one_line = "return box(byId('headline')).height < 40";
    measure(&page, "one line", is_one_line);
    page.close();
}
