//! A user stops the time in the picture, and decides what happens next.

use serde_json::json;

use crate::layout::measure;
use crate::own_request::{await_answer, send};
use crate::support::Up;
use crate::webdriver::{ENTER, Page, SHIFT_ENTER};
use crate::{accessibility, still};

#[test]
fn write_waits_for_steps_and_its_copy_can_be_dropped() {
    let (up, page) = still(&["--raft", "--nodes", "3"]);
    up.says(&["wait", "equal"]);
    page.click("button", "Stop time");
    page.await_text("time is stopped");

    // Any node may have won the first election.
    let roles = "const { latest } = recording;
        return [...new Set([...latest.leaders(), ...latest.entries.keys()])];";
    let [leader, missed, reached]: [String; 3] =
        serde_json::from_value(page.script(roles)).expect("three nodes");

    page.click("button", "Put");
    await_answer(&page, "waiting for a step …");
    page.await_one(
        "button",
        &format!("Drop the message from {leader} to {reached}: a copy of entry 2"),
    );
    accessibility::check(&page);

    page.click(
        "button",
        &format!("Drop the message from {leader} to {missed}: a copy of entry 2"),
    );
    let is_dropped =
        "return recording.latest.time.messages.filter((one) => one.count).length === 1";
    page.until("one copy", is_dropped, &[]);

    page.click("button", "+10 ms");
    page.await_one(
        "button",
        &format!("Drop the message from {reached} to {leader}: the confirmation of entry 2"),
    );
    page.click("button", "+10 ms");
    await_answer(&page, "OK");

    page.press("button", &format!("Fire the timer of {missed}"), ENTER);
    page.await_text("ASKS FOR PRE-VOTES");
    page.close();
}

#[test]
fn click_delivers_one_copy_while_the_other_waits() {
    let (_up, page) = still(&["--nodes", "3"]);
    page.click("button", "Stop time");
    page.await_text("time is stopped");
    page.click("button", "Put");

    // The row of the new key moves the messages.
    let is_laid_out =
        "return all('#ring .value').length === 1 && all('#ring .pill.ask').length === 2";
    measure(&page, "the value and its messages", is_laid_out);

    page.press("combobox", "A click fires a timer", "de");
    page.click(
        "button",
        "Deliver the message from node-1 to node-3: a copy of entry 1",
    );

    page.await_text("you delivered the message from node-1 to node-3");
    measure(
        &page,
        "two values",
        "return all('#ring .value').length === 2",
    );
    page.close();
}

#[test]
fn one_list_tells_each_event_once_and_explains_a_refused_pre_vote() {
    let (up, page) = still(&["--raft", "--nodes", "4"]);
    up.says(&["wait", "equal"]);
    up.says(&["time", "stop"]);
    up.says(&["kill", "leader"]);
    page.await_one("heading", "No leader");
    up.says(&["time", "step", "20ms"]);
    let has_stepped =
        "const { time, last } = recording; return time.reached(last) > time.stop.now;";
    page.until("the step", has_stepped, &[]);

    let node = page.script("return recording.latest.time.timers[0].node");
    let node = node.as_str().expect("a node");
    page.press("button", &format!("Fire the timer of {node}"), ENTER);
    page.await_text("ASKS FOR PRE-VOTES");
    page.click("button", "+10 ms");
    page.await_text("--no-pre-vote --no-check-quorum");

    let rows = "const rows = all('#events li');
        const count = (text) => rows.filter((row) => name(row).includes(text)).length;
        return [rows[0].className, name(rows[0].querySelector('time')), count('✗ was killed'), count('hears no leader, and asks for pre-votes for term 2'), count('hears no leader in term 1')]";
    let expected = json!(["hint", "+30 ms", 1, 1, 0]);
    assert_eq!(measure(&page, "the rows", rows), expected);
    page.close();
}

#[test]
fn timers_messages_and_notes_cover_nothing() {
    let covered = "const labelled = all('#ring .pill text').filter(name).map((text) => text.previousSibling);
        const parts = pairs([...labelled, ...all('#ring .term')]);
        const notes = all('#ring .detail').filter(name).flatMap((note) => all('#ring .plate').map((plate) => [note, plate]));
        return [...parts, ...notes].filter(([one, other]) => overlap(box(one), box(other))).map((pair) => pair.map(name));";

    for nodes in [4, 9] {
        let (up, page) = still(&["--raft", "--nodes", &nodes.to_string()]);
        page.resize(1280, 720);
        up.says(&["wait", "equal"]);
        up.says(&["time", "stop"]);
        page.await_text("time is stopped");
        page.click("button", "Put");

        let has_copies = format!("return all('#ring .pill.ask').length >= {nodes} - 1");
        measure(&page, "the copies", &has_copies);
        assert_eq!(measure(&page, "the parts", covered), json!([]), "{nodes}");
        page.close();
    }
}

#[test]
fn held_copy_arrives_when_it_is_released() {
    let (up, page) = still(&["--nodes", "3"]);
    page.press("button", "node-1, term 1, LEADER", ENTER);
    page.press("button", "node-3, term 1, FOLLOWER", SHIFT_ENTER);
    page.click("button", "Hold replication");
    page.await_one("button", "Release replication");

    up.says(&["put", "x", "7"]);
    page.click("button", "Release replication");
    up.says(&["wait", "equal"]);

    send(&page, "Get", "node-3");
    await_answer(&page, "7");
    page.close();
}

#[test]
fn links_of_selected_nodes_are_held_and_released() {
    let up = Up::stopped(&["--nodes", "4"]);
    let page = Page::open(&up.says(&["open", "--print"]));
    page.reduce_motion();
    let await_held = |routes: &str| {
        let script = format!(
            "return String(all('#queued .on-hold:not(.idle) .route').map(name)) === '{routes}'"
        );
        measure(&page, routes, &script);
    };

    let selections = [
        ("node-2", ENTER, "its links", "1→2"),
        ("node-1", SHIFT_ENTER, "the link", "1→2"),
        ("node-3", SHIFT_ENTER, "their links", "1→2,1→3,1→4"),
        ("node-1", SHIFT_ENTER, "their links", "1→2,1→3"),
    ];
    for (value, (node, keys, links, routes)) in selections.into_iter().enumerate() {
        page.press("button", &format!("{node}, term 1"), keys);
        page.click("button", &format!("Hold {links}"));
        page.await_one("button", &format!("Release {links}"));

        up.play(&format!("put x {value}"));
        await_held(routes);

        page.click("button", &format!("Release {links}"));
        await_held("");
        up.play("time step 30ms");
        assert_eq!(up.play("get x --from 2"), value.to_string());
    }
    page.close();
}

#[test]
fn retried_put_takes_effect_once() {
    let (up, page) = crate::still(&["--raft"]);
    up.says(&["wait", "equal"]);
    up.says(&["time", "stop"]);
    up.says(&["time", "step", "100ms"]);
    page.await_text("time is stopped");

    page.click("button", "Put");
    crate::support::await_that("the copies", || {
        up.says(&["time"]).matches("(x = \"apple\")").count() == 2
    });
    up.says(&["kill", "leader"]);
    page.await_one("heading", "No leader");
    page.click("button", "Retry");
    page.await_text("there is no leader");

    up.says(&["time", "step", "20s"]);
    up.says(&["time", "run"]);
    page.until(
        "a leader",
        "return recording.latest.leaders().length === 1",
        &[],
    );
    page.click("button", "Retry");
    page.await_text("acknowledged: x = \"apple\"");

    let log = up.says(&["logs"]);
    assert!(log.contains("the same idempotency key"), "{log}");
    page.close_despite("net::ERR_");
}
