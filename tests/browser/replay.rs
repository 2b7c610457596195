//! Replays of elections and writes.

use crate::still;
use crate::support::{Home, cluster_in};
use crate::webdriver::{ESCAPE, LEFT, Page, RIGHT};

/// Returns the sentence, the ring's texts and the messages of a step, once the page has drawn it. Then goes on.
const STEP: &str = "
const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent).join(' | ');
if (!texts('#step-count').startsWith(`step ${arguments[0]} of`) || scene?.flights !== replay.steps[replay.at].flights) return null;
const shown = [texts('#sentence'), texts('#ring title'), texts('#ring .token'), replay.at + 1 === replay.steps.length];
document.getElementById('step-on').click();
return shown;
";

#[derive(Debug)]
pub struct Step {
    pub sentence: String,
    pub ring: String,
    messages: String,
}

/// Opens a replay, and goes through its steps.
pub fn steps(page: &Page, button: &str) -> Vec<Step> {
    page.click("button", button);
    let mut steps = Vec::new();
    loop {
        let shown = page.until("a step", STEP, &[&(steps.len() + 1).to_string()]);
        let (sentence, ring, messages, is_last) = serde_json::from_value(shown).expect("a step");
        steps.push(Step {
            sentence,
            ring,
            messages,
        });
        if is_last {
            return steps;
        }
    }
}

/// Returns a step for each part of a sentence. They must come in this order.
#[track_caller]
pub fn in_order<'a, const N: usize>(steps: &'a [Step], parts: [&str; N]) -> [&'a Step; N] {
    let mut rest = steps.iter();
    parts.map(|part| {
        let step = rest.find(|step| step.sentence.contains(part));
        step.unwrap_or_else(|| panic!("no {part:?} in its place: {steps:#?}"))
    })
}

/// Waits until the page has the operation of a write to `x`, the confirmations of its entry, and the views with its
/// value. These come in any order.
fn await_write(page: &Page, confirmations: &str) {
    let body = "const { operations, messages } = recording.run;
        const index = operations[0]?.version?.index;
        const confirmed = new Set(messages.filter((one) => one.text.endsWith(`stored up to ${index}`)).map((one) => one.from));
        const isEverywhere = [...recording.latest.views.values()].every((view) => heldAt(view, 'x')?.values.length > 0);
        return operations.length > 0 && isEverywhere && confirmed.size === Number(arguments[0]);";
    page.until("the write", body, &[confirmations]);
}

#[test]
fn node_shows_the_new_value_only_after_it_has_committed_the_write() {
    let (up, page) = still(&["--nodes", "3"]);
    page.await_text("follows node-1");
    up.says(&["put", "x", "1"]);
    await_write(&page, "2");
    page.click("button", "Replay the write");

    let values = "const value = (view) => heldAt(view, 'x').values[0] ?? '-';
        const nodes = ['node-1', 'node-2', 'node-3'];
        return replay.isOpen && replay.steps.map(({ state }) => nodes.map((node) => value(state.views.get(node))).join(''));";
    let values = page.until("a replay", values, &[]);
    // The beginning, the request, the entry, the answer, and the copies.
    let expected = ["---", "---", "1--", "1--", "111"];
    assert_eq!(values, serde_json::json!(expected));
    page.close();
}

/// A simulated run has the same election each time.
#[test]
fn raft_election_shows_the_timeout_each_vote_and_the_reason_of_a_refusal() {
    let home = Home::new();
    let file = home.path().join("run.html");
    let file = file.to_str().expect("text");
    let run = [
        "sim", "--raft", "--nodes", "5", "--seed", "22", "--time", "10s", "--html", file,
    ];
    cluster_in(home.path(), &run).output().expect("the binary");
    let page = Page::open(&format!("file://{file}#at=999999999"));
    page.reduce_motion();
    let steps = steps(&page, "Replay the election");
    let parts = [
        "expires",
        "asks the others for their votes",
        ": 2 of 5",
        "3 of 5, a majority",
        "so it leads",
    ];
    let [timeout, request, first, second, victory] = in_order(&steps, parts);
    assert!(timeout.ring.contains("PRE-VOTES"), "{timeout:?}");
    assert!(request.messages.contains("vote?"), "{request:?}");
    assert!(first.ring.contains("2 of 5 votes"), "{first:?}");
    assert!(
        second.ring.contains("CANDIDATE, 3 of 5 votes"),
        "{second:?}"
    );
    assert!(victory.ring.contains("LEADER"), "{victory:?}");
    in_order(&steps, ["refuses: it"]);
    page.close();
}

#[test]
fn live_election_is_replayed_by_keyboard_and_the_present_returns() {
    let (up, page) = still(&["--nodes", "3"]);
    up.says(&["kill", "node-1", "--wait"]);
    page.await_text("follows node-2 in term 2");
    let steps = steps(&page, "Replay the election");
    in_order(
        &steps,
        [
            "node-1 is killed",
            "node-2",
            "Without a vote, it leads term 2",
            "node-3 learns that node-2 is the leader and follows it",
        ],
    );
    page.await_one("heading", "node-2 leads term 2 — a replay of the past");
    page.press("button", "Forward", &[LEFT, LEFT, RIGHT].concat());
    page.await_text(&format!("step {} of", steps.len() - 1));
    page.script("document.getElementById('play').focus()");
    page.type_keys(&["+", "+", " "]);
    assert_eq!(
        page.script("return document.getElementById('speed').value"),
        "4"
    );
    page.await_text(&format!("step {} of", steps.len()));
    page.press("button", "Close the replay", ESCAPE);
    page.await_one("button", "Kill the leader");
    page.until("the present", "return viewpoint.moment === null", &[]);
    page.close();
}

#[test]
fn async_write_is_answered_before_its_copies_and_a_quorum_write_after_a_majority() {
    let (send, answer) = ("A client sends put x = 1", "acknowledges the write");
    let (copy, confirm) = ("node-1 sends", "2 of 3 nodes hold it");

    for replication in ["async", "quorum"] {
        let (up, page) = still(&["--replication", replication, "--write-timeout=30s"]);
        page.await_text("follows node-1");
        up.says(&["put", "x", "1"]);
        await_write(&page, "2");

        let steps = steps(&page, "Replay the write");
        if replication == "async" {
            in_order(&steps, [send, answer, copy]);
        } else {
            in_order(&steps, [send, copy, confirm, answer]);
        }

        let [answered] = in_order(&steps, [answer]);
        let logs_with_write = answered.ring.matches(": 1 (").count();
        assert_eq!(logs_with_write > 1, replication == "quorum", "{answered:?}");
        page.close();
    }
}

#[test]
fn read_and_refusal_are_replayed_too() {
    let (up, page) = still(&["--nodes", "3"]);
    page.await_text("follows node-1");
    up.says(&["put", "x", "1"]);
    await_write(&page, "2");

    let url = page.script("return recording.latest.entries.get('node-3').url");
    let put = format!("{}/key/x", url.as_str().expect("an address"));
    let curl = ["-s", "-o", "/dev/null", "-X", "PUT", "-d", "2", &put];
    assert_cmd::Command::new("curl")
        .args(curl)
        .assert()
        .success();
    up.says(&["get", "x", "--from", "node-2"]);

    let stories = "const { operations } = recording.run;
        const refusal = operations.find((one) => one.outcome === 'refused');
        const read = operations.findLast((one) => one.node === 'node-2' && isRead(one));
        return refusal && read && [refusal, read].map((one) => operationStory(recording, one).steps.at(-1).text);";
    let expected = [
        "node-3 is not the leader, so it refuses the request.",
        "node-2 returns 1.",
    ];
    assert_eq!(
        page.until("both", stories, &[]),
        serde_json::json!(expected)
    );
    page.close();
}
