//! The live page and saved pages, in a real browser. They need Chromium, so `cargo test` leaves them out and
//! `scripts/test` runs them: `cargo test --test browser`.

mod accessibility;
mod controls;
mod diagrams;
mod engines;
mod foreign_pages;
mod french;
mod going_back;
mod going_forward;
mod layout;
mod lesson_replay;
mod lessons;
mod load;
mod logs;
mod losses;
mod moments;
mod node_data;
mod own_request;
mod picture;
mod projector;
mod rare_replays;
mod replay;
mod rest;
mod student;
mod time;
mod tours;
mod violations;
mod webdriver;

#[path = "../support/mod.rs"]
mod support;

use support::{STEADY, Up};
use webdriver::{ENTER, HOME, Page, SHIFT_ENTER};

/// Starts three nodes, and opens their live page with the right to change them.
fn live() -> (Up, Page) {
    let up = Up::steady(&["--nodes", "3"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 leads term 1");
    (up, page)
}

/// Starts a cluster with these options, and opens its live page without animations.
fn still(options: &[&str]) -> (Up, Page) {
    let has_timers = options
        .iter()
        .any(|option| option.starts_with("--election-timeout"));
    let up = if has_timers {
        Up::start(options)
    } else {
        Up::steady(options)
    };

    let page = Page::open(&up.says(&["open", "--print"]));
    page.reduce_motion();
    page.await_text(" leads term ");
    (up, page)
}

/// Saves the recording of a cluster, stops the cluster, and opens the file.
fn saved(up: &Up) -> Page {
    let file = up.home.path().join("run.html");
    let path = file.to_str().expect("text");
    up.says(&["save", path]);
    up.says(&["down"]);

    let page = Page::open(&format!("file://{path}"));
    page.reduce_motion();
    page
}

#[test]
fn click_kills_the_leader_and_the_next_one_appears() {
    let (_up, page) = live();
    page.click("button", "Kill the leader");
    page.await_one("button", "node-1, term 1, KILLED");
    page.await_one("heading", "node-2 leads term 2");
    page.click("button", "Revive all nodes");
    page.await_one("button", "node-1, term 2, FOLLOWER");
    page.close();
}

#[test]
fn nodes_chosen_by_keyboard_are_partitioned_until_the_fault_is_healed() {
    let (_up, page) = live();
    page.press("button", "node-1, term 1, LEADER", ENTER);
    page.press("button", "node-2, term 1, FOLLOWER", SHIFT_ENTER);
    page.click("button", "Partition");
    page.await_one("heading", "2 leaders: node-3 and node-1");
    page.await_one("button", "node-1, term 1, OLD LEADER");
    page.click("button", "Back");
    page.click("button", "Heal all faults");
    page.await_one("button", "node-1, term 2, FOLLOWER");
    page.await_one("heading", "node-3 leads term 2");
    page.close();
}

#[test]
fn write_that_may_have_happened_is_not_called_refused() {
    let up = Up::steady(&["--replication", "sync", "--write-timeout", "100ms"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    up.says(&["kill", "node-3"]);
    page.await_one("button", "node-3, term 1, KILLED");
    let put = |node: &str, expected: &str| {
        page.script(&format!(
            "document.querySelector('[name=node]').value = '{node}';"
        ));
        page.click("button", "Put");
        page.await_one("status", expected);
    };
    put("node-1", "outcome unknown: node-1 responded");
    put("node-2", "node-2 refused: Not the leader");
    put("node-3", "not written: node-3 is not running");
    // This is how a browser reports a reset connection.
    page.script("window.fetch = () => Promise.reject(new TypeError('Failed to fetch'));");
    put("node-1", "outcome unknown: the connection to node-1 failed");
    page.close();
}

#[test]
fn value_is_shown_as_it_was_written() {
    let (up, page) = live();
    let value = r#"{"2":12e4567,"1":[1.10,"\u00e9,]"],"2":-0}"#;
    up.says(&["put", "k", value]);

    page.script("document.querySelector('[name=key]').value = 'k';");
    page.click("button", "Get");
    page.await_text(&format!("k = {value}"));
    page.close();
}

#[test]
fn copied_command_keeps_texts_apart_from_flags_and_the_shell() {
    let (_up, page) = live();
    let command = page.script(
        "const { form } = document.querySelector('[name=key]');
         form.elements.key.value = '--json';
         form.elements.value.value = 'a b$(echo hi)';
         form.elements.node.value = 'node-1';
         form.dispatchEvent(new Event('input'));
         return document.getElementById('data-command').textContent;",
    );
    assert_eq!(command, "cluster put --to node-1 -- --json 'a b$(echo hi)'");
    page.close();
}

/// With `lowest-id`, node-1 may lead before the recording lists the nodes.
fn await_start(page: &Page) {
    let is_start = "return /^(No leader|node-1 leads term 1).* — in the past, at /.test(byId('headline').textContent)";

    page.until("the start of the run", is_start, &[]);
    page.await_one("button", "node-2, term ");
}

#[test]
fn past_is_shown_until_the_user_returns_to_the_present() {
    let (_up, page) = live();
    page.click("button", "Kill the leader");
    page.await_one("heading", "node-2 leads term 2");
    page.press("slider", "Moment", HOME);
    await_start(&page);
    page.click("button", "Live");
    page.await_one("heading", "node-2 leads term 2");
    page.press("slider", "Moment", HOME);
    await_start(&page);
    // What buttons do is seen in the present.
    page.click("button", "Kill the leader");
    page.await_one("heading", "node-3 leads term 3");
    page.close();
}

#[test]
fn timeline_covers_no_button_in_a_low_window() {
    let (_up, page) = live();
    page.click("button", "More controls");
    page.resize(1280, 500);
    let covered = page.script(
        "const isCovered = (button) => {
           const { x, y, width, height } = button.getBoundingClientRect();
           const top = document.elementFromPoint(x + width / 2, y + height / 2);
           return top !== null && !button.contains(top);
         };
         const buttons = document.querySelectorAll('#panel button, #data button');
         return [...buttons].filter((one) => one.checkVisibility()).filter(isCovered).map((one) => one.textContent);",
    );
    assert_eq!(covered, serde_json::json!([]));
    page.close();
}

/// A browser allows six connections to a server, and each visible page needs one.
#[test]
fn eight_tabs_work() {
    let (up, page) = live();
    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let first = page.open_tab(&control);
    for _ in 0..6 {
        page.await_one("heading", "node-1 leads term 1");
        page.open_tab(&control);
    }
    page.await_one("heading", "node-1 leads term 1");
    page.show(&first);
    page.click("button", "Kill the leader");
    page.await_one("heading", "node-2 leads term 2");
    page.close();
}

#[test]
fn page_without_the_token_says_how_to_get_it() {
    let up = Up::steady(&["--nodes", "3"]);
    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let page = Page::open(&control);
    page.await_one("heading", "node-1 leads term 1");
    page.click("button", "Kill the leader");
    page.await_text("this page cannot inject faults");
    page.await_text("open it with: cluster open");
    page.close();
}

#[test]
fn page_connects_again_when_the_cluster_is_back() {
    let up = Up::start_on_own_ports(&STEADY);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_one("heading", "node-1 leads term 1");

    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let port = control.rsplit(':').next().expect("a port");
    page.click("button", "Kill the leader");
    page.await_one("heading", "node-2 leads term 2");
    up.says(&["down"]);
    page.await_text("the cluster is not responding");
    let again = ["up", "--detach", "--port", "0", "--control-port", port];
    up.says(&[&again[..], &STEADY].concat());
    page.await_one("heading", "node-1 leads term 1");
    page.click("button", "Kill the leader");
    page.await_one(
        "status",
        "this page belongs to an earlier run of the cluster",
    );

    // A frame can rewrite the address before the page hears of the new one.
    let address = up.says(&["open", "--print"]);
    page.script(&format!(
        "location.href = '{address}'; history.replaceState(null, '', '/');"
    ));
    page.until("the new token", "return mayChange()", &[]);
    page.close_despite("Failed to load resource");
}

#[test]
fn saved_page_needs_no_server() {
    let (up, live) = live();
    live.click("button", "Kill the leader");
    live.await_one("heading", "node-2 leads term 2");
    let file = up.home.path().join("run.html");
    let file = file.to_str().expect("text");
    up.says(&["save", file]);
    up.says(&["down"]);
    live.close_despite("net::ERR_");

    let page = Page::open(&format!("file://{file}"));
    page.await_one("heading", "Saved recording");
    page.await_one("heading", "node-2 leads term 2");
    page.press("slider", "Moment", HOME);
    await_start(&page);
    let requests =
        page.script("return performance.getEntriesByType('resource').map(({ name }) => name)");
    assert_eq!(requests, serde_json::json!([]));
    page.close();
}

#[test]
fn user_jumps_from_election_to_election_and_reads_the_timeline_as_a_table() {
    let (up, page) = live();
    up.says(&["kill", "node-1", "--wait"]);
    up.says(&["kill", "node-2", "--wait"]);
    page.await_one("heading", "node-3 leads term 3");
    page.press("slider", "Moment", HOME);
    page.press("combobox", "Kind of event", "el");
    for n in 1..=3 {
        page.click("button", "Next");
        page.await_one("heading", &format!("node-{n} leads term {n}"));
    }
    page.click("button", "Next");
    page.await_one("status", "the recording has no later election");
    page.click("button", "Table");
    page.await_text("killed in term 2");
    page.close();
}

#[test]
fn second_half_of_a_double_click_does_not_revive_the_killed_node() {
    let (_up, page) = live();
    page.click("button", "node-3, term 1, FOLLOWER");
    page.click("button", "Kill and wipe");
    page.await_one("button", "Revive");
    let result = page.script(
        "document.querySelector('#choices button').dispatchEvent(new MouseEvent('click', { detail: 2 }));
         return document.getElementById('result').textContent;",
    );
    assert!(
        result.as_str().expect("text").starts_with("Kill"),
        "{result}"
    );
    page.close();
}
