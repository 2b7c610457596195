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

    page.click("button", "Put");
    await_answer(&page, "waits for a step …");
    page.await_one("button", "Drop the message from node-1 to node-3: x = 1");
    accessibility::check(&page);

    page.click("button", "Drop the message from node-1 to node-2: x = 1");
    let is_dropped =
        "return recording.latest.time.messages.filter((one) => one.count).length === 1";
    page.until("one copy", is_dropped, &[]);

    page.click("button", "+10 ms");
    page.await_one("button", "Drop the message from node-3 to node-1: stored 2");
    page.click("button", "+10 ms");
    await_answer(&page, "OK");

    page.press("button", "End the timer of node-2", ENTER);
    page.await_one("button", "node-2, term 1, ASKS FOR PRE-VOTES");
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
