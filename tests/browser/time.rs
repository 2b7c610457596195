//! A user stops the time in the picture, and decides what happens next.

use crate::own_request::{await_answer, send};
use crate::webdriver::{ENTER, SHIFT_ENTER};
use crate::{accessibility, still};

#[test]
fn write_waits_for_steps_and_its_copy_can_be_dropped() {
    let (up, page) = still(&["--raft", "--nodes", "3"]);
    up.says(&["wait", "equal"]);
    page.click("button", "Stop time");
    page.await_text("the time is stopped");

    // Any node may have won the first election.
    let roles = "const { latest } = recording;
        return [...new Set([...latest.leaders(), ...latest.entries.keys()])];";
    let [leader, missed, reached]: [String; 3] =
        serde_json::from_value(page.script(roles)).expect("three nodes");

    page.click("button", "Put");
    await_answer(&page, "waits for a step …");
    page.await_one(
        "button",
        &format!("Drop the message from {leader} to {reached}: x = 1"),
    );
    accessibility::check(&page);

    page.click(
        "button",
        &format!("Drop the message from {leader} to {missed}: x = 1"),
    );
    let is_dropped =
        "return recording.latest.time.messages.filter((one) => one.count).length === 1";
    page.until("one copy", is_dropped, &[]);

    page.click("button", "+10 ms");
    page.await_one(
        "button",
        &format!("Drop the message from {reached} to {leader}: stored"),
    );
    page.click("button", "+10 ms");
    await_answer(&page, "OK");

    page.press("button", &format!("End the timer of {missed}"), ENTER);
    page.await_text("ASKS FOR PRE-VOTES");
    page.close();
}

#[test]
fn held_copy_arrives_when_it_is_released() {
    let (up, page) = still(&["--nodes", "3"]);
    page.press("button", "node-1, term 1, LEADER", ENTER);
    page.press("button", "node-3, term 1, FOLLOWER", SHIFT_ENTER);
    page.click("button", "Hold the copies");
    page.await_one("button", "Release the copies");

    up.says(&["put", "x", "7"]);
    page.click("button", "Release the copies");
    up.says(&["wait", "equal"]);

    send(&page, "Get", "node-3");
    await_answer(&page, "7");
    page.close();
}

#[test]
fn retried_put_takes_effect_once() {
    let (up, page) = crate::still(&["--raft"]);
    up.says(&["wait", "equal"]);
    up.says(&["time", "stop"]);
    up.says(&["time", "step", "100ms"]);
    page.await_text("the time is stopped");

    page.click("button", "Put");
    crate::support::await_that("the copies", || {
        up.says(&["time"]).matches("(x = 1)").count() == 2
    });
    up.says(&["kill", "leader"]);
    page.await_one("heading", "No leader");
    page.click("button", "Retry");
    page.await_text("no node leads now");

    up.says(&["time", "step", "20s"]);
    up.says(&["time", "run"]);
    page.until(
        "a leader",
        "return recording.latest.leaders().length === 1",
        &[],
    );
    page.click("button", "Retry");
    page.await_text("acknowledged: x = 1");

    let log = up.says(&["logs"]);
    assert!(log.contains("the same idempotency key"), "{log}");
    page.close_despite("net::ERR_");
}
