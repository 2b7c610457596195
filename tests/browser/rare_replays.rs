//! Replays of rare operations and faults. Their recording is a file, so no timing can change them.
//!
//! `rare_cases.ndjson` comes from `cluster save`, without the records that these tests do not need. On four Raft nodes,
//! a user wrote and read a key of 100 letters, removed node-1, wrote the key `a=b`, and killed and wiped node-2.

use serde_json::Value;

use crate::diagrams::CATCH;
use crate::replay::{Step, in_order, steps};
use crate::support::Home;
use crate::webdriver::Page;

const RECORDING: &str = include_str!("rare_cases.ndjson");

/// Moments of the recording, in microseconds.
const AFTER_THE_READ: u64 = 800_000;
const AFTER_THE_SECOND_ELECTION: u64 = 1_300_000;
const AFTER_THE_LAST_WRITE: u64 = 1_500_000;
const AFTER_THE_THIRD_ELECTION: u64 = 2_200_000;

fn open_recording() -> Page {
    let home = Home::new();
    let file = home.path().join("run.html");
    std::fs::write(&file, cluster::internals::front::page::saved(RECORDING)).expect("a page");

    let page = Page::open(&format!("file://{}", file.display()));
    page.reduce_motion();
    page.await_one("heading", "Saved recording");
    page
}

#[test]
fn stored_recording_opens_whole_and_can_be_downloaded() {
    let page = open_recording();
    page.script(CATCH);
    page.click("button", "Download the recording");
    let downloaded = page.until("the file", "return window.downloaded", &[]);

    let records =
        |text: &str| Vec::from_iter(text.lines().map(|line| line.parse::<Value>().unwrap()));
    assert_eq!(
        records(downloaded.as_str().expect("text")),
        records(RECORDING)
    );
    page.close();
}

fn steps_at(page: &Page, moment: u64, button: &str) -> Vec<Step> {
    page.script(&format!("show({moment})"));
    steps(page, button)
}

#[test]
fn nodes_show_the_value_of_a_long_key_and_of_a_key_with_an_equals_sign() {
    let page = open_recording();

    let read = steps_at(&page, AFTER_THE_READ, "Replay the read");
    let [answer] = in_order(&read, ["node-1 returns kkk"]);
    let cut = format!("{}… = {}…", "k".repeat(40), "k".repeat(39));
    assert_eq!(answer.ring.matches(&cut).count(), 4, "{answer:?}");

    let write = steps_at(&page, AFTER_THE_LAST_WRITE, "Replay the write");
    let parts = ["A client sends put a=b = c to node-2.", "is committed"];
    let [_, committed] = in_order(&write, parts);
    let holders = committed.ring.matches("a=b = c").count();
    assert_eq!(holders, 3, "{committed:?}");
    page.close();
}

#[test]
fn elections_count_only_the_present_members_and_tell_of_a_wiped_disk() {
    let page = open_recording();

    let second = steps_at(&page, AFTER_THE_SECOND_ELECTION, "Replay the election");
    let parts = [
        "node-1 steps down",
        "node-4 votes for node-2: 2 of 3, a majority.",
    ];
    let [_, vote] = in_order(&second, parts);
    assert!(vote.ring.contains("2 of 3 votes"), "{vote:?}");

    let third = steps_at(&page, AFTER_THE_THIRD_ELECTION, "Replay the election");
    let parts = [
        "node-2 is killed",
        "The disk of node-2 is wiped.",
        "so it leads term 3",
    ];
    in_order(&third, parts);
    page.close();
}

/// In the second election, node-4 got the request for its vote before that for its pre-vote.
#[test]
fn late_request_for_a_pre_vote_begins_no_second_round() {
    let page = open_recording();

    let election = steps_at(&page, AFTER_THE_SECOND_ELECTION, "Replay the election");

    for request in ["would vote for it.", "asks the others for their votes"] {
        let is_request = |step: &&Step| step.sentence.contains(request);
        let rounds = election.iter().filter(is_request).count();
        assert_eq!(rounds, 1, "{election:#?}");
    }
    page.close();
}

/// The clients of a simulation do not record which node they asked.
#[test]
fn write_that_reached_no_log_names_no_node() {
    let page = open_recording();

    let sentence = page.script(
        "const write = { call: 'put', key: 'x', value: '1', outcome: 'unknown', invoked: recording.last, ended: null };
         return operationStory(recording, write).steps.at(-1).text;",
    );

    let expected = "A client sends put x = 1. The recording does not show which node got it.";
    assert_eq!(sentence, expected);
    page.close();
}
