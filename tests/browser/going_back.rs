//! A teacher stages Figure 8 of the Raft paper with clicks, and goes back to show its other ending.

use crate::going_forward::{REBOOT, await_present};
use crate::support::{Up, await_that};
use crate::webdriver::{ENTER, ESCAPE, Page};

struct Lab {
    up: Up,
    page: Page,
}

impl Lab {
    fn open(flags: &[&str]) -> Lab {
        let up = Up::seeded(flags, 1);
        let page = Page::open(&up.says(&["open", "--print"]));

        page.reduce_motion();
        page.await_text("time is stopped");
        Lab { up, page }
    }

    fn time(&self) -> serde_json::Value {
        self.up.json(&["time", "--json"])
    }

    /// Presses a button, and waits until the page shows its effect.
    fn press(&self, button: &str) {
        let before = self.time();
        self.page.press("button", button, ENTER);
        await_that(button, || self.time() != before);

        // `cluster time` also answers in the middle of a step, with a state that the page never shows.
        let await_click = "timeControls.lastClick.then(() => arguments[0]())";
        self.page.script_async(await_click, serde_json::json!([]));

        self.await_current_time(button);
    }

    fn await_current_time(&self, what: &str) {
        let is_current = "const summary = ({ nowUs, messages, timers }) =>
                String([nowUs, messages.map((one) => one.number), timers.map((one) => one.leftUs)]);
            const { time } = recording.latest;
            return time !== null && summary(time) === summary(JSON.parse(arguments[0]));";
        self.page
            .until(what, is_current, &[&self.time().to_string()]);
    }

    fn step(&self, milliseconds: usize) {
        for _ in 0..milliseconds / 10 {
            self.press("+10 ms");
        }
    }

    fn expire(&self, node: u8) {
        self.press(&format!("Fire the timer of node-{node}"));
    }

    fn drop_copy(&self, to: u8, entries: &str) {
        self.press(&format!(
            "Drop the message from node-1 to node-{to}: a copy of {entries}"
        ));
    }

    fn replace_leader_by(&self, node: u8) {
        self.press("Kill the leader");

        self.page.press("button", &format!("node-{node},"), ENTER);
        self.press("Revive");
        self.page.type_keys(&[ESCAPE]);
    }

    /// The first election of node-5 is for a term in which the others have voted already.
    fn let_node_5_campaign(&self) {
        self.replace_leader_by(5);
        self.expire(5);
        self.expire(5);
        self.step(20);
    }

    /// Returns the row of `status --entries` with the second entry of each node.
    fn second_entries(&self) -> String {
        let status = self.up.run(&["status", "--entries"]).output();
        let status = String::from_utf8(status.expect("the binary").stdout).expect("text");

        let row = status.lines().find(|line| line.starts_with("2 "));
        row.expect("a second entry").to_owned()
    }
}

#[test]
fn figure_8_has_both_endings_without_a_terminal() {
    let lab = Lab::open(&["--raft", "--nodes=5", "--no-pre-vote", "--no-check-quorum"]);
    let is_disabled = "return document.getElementById('time-back').ariaDisabled === 'true'";
    lab.page.until("no way back", is_disabled, &[]);

    // (a)
    lab.expire(1);
    lab.step(100);
    lab.press("Put");
    for node in [3, 4, 5] {
        lab.drop_copy(node, "entry 2");
    }
    lab.step(10);

    // (b)
    lab.press("Kill the leader");
    lab.step(20);
    lab.expire(5);
    lab.step(20);

    // (c)
    lab.replace_leader_by(1);
    lab.step(20);
    lab.expire(1);
    lab.step(40);
    lab.drop_copy(4, "entries 2 to 3");
    lab.drop_copy(2, "entry 3");
    lab.step(10);
    assert_eq!(lab.second_entries().matches("apple").count(), 3);

    // (d)
    lab.let_node_5_campaign();
    lab.step(40);
    lab.page.await_text("node-5 leads term 4");
    assert_eq!(lab.second_entries().matches("t2 no-op").count(), 4);

    let history = lab.up.json(&["time", "history", "--json"]);
    let last = history["present"].as_u64().expect("a number") as usize;
    lab.page.click("button", &format!("{} cluster", last - 11));
    await_present(&lab.page, last - 11, 11);

    // The list comes before the new recording, whose arrival can move the button from under the pointer.
    lab.await_current_time("the restored run");
    lab.page.click("button", "Go back");
    await_present(&lab.page, last - 12, 12);
    lab.page
        .await_text("undone: cluster time drop --from node-1 --to node-2");

    // (e)
    lab.page.press("button", "+10 ms", ENTER);
    lab.press("Discard and step");
    lab.step(10);
    lab.let_node_5_campaign();
    lab.page.await_text("because the log of node-5 is behind");
    assert!(lab.second_entries().contains("\"apple\" ✓"));

    lab.page.close_despite(REBOOT);
}

#[test]
fn click_delivers_a_held_message() {
    let lab = Lab::open(&[]);
    lab.up.play("time step --until leader; time step 20ms");
    lab.up
        .play("link from 1 --only replicate --hold; put x 7; time step 20ms");

    lab.page.press("combobox", "A click fires a timer", "de");
    lab.press("Deliver the message from node-1 to node-3: a copy of entry 1 (x = 7), held");

    assert_eq!(lab.up.play("get x --from 3"), "7");
    lab.page.await_one(
        "button",
        "Deliver the message from node-1 to node-2: a copy of entry 1 (x = 7), held",
    );
    lab.page.close();
}
