use super::{assert_in_order, log_with};
use crate::support::Up;

#[test]
fn raft_failover_shows_its_pre_votes_and_votes() {
    let up = Up::stopped(&["--raft"]);
    up.play("kill leader; time step --until leader");

    let expected = [
        "was killed",
        "asks for pre-votes for term",
        "gives its pre-vote for term",
        "asks for votes for term",
        "gives its vote for term",
        "has 2 of 3 votes",
        "leads term",
    ];
    let log = up.says(&["logs"]);
    assert_in_order(&log, &expected);
    assert!(!log.contains("starts an election"), "{log}");
}

#[test]
fn voter_says_that_it_refuses_an_old_log() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("kill node-3; put a 1 --no-wait; time step 50ms; kill node-1");

    // node-2 has the write, and never gets a vote, because its messages do not arrive.
    up.play("link node-2 node-3 --one-way --loss 100%; revive node-3; time step 2s");
    log_with(&up, "to node-3, because the log of node-3 is behind");

    let records = super::fields::records(&up);
    let views = records
        .iter()
        .filter(|record| record["view"]["node"] == "node-2");
    let mut facts = views
        .filter_map(|record| record["view"]["facts"].as_array())
        .flatten();
    assert!(facts.any(|fact| fact["candidate"] == "node-3"
        && fact["refusal"] == "older-log"
        && fact["at"].is_u64()));
}

#[test]
fn log_says_why_the_lowest_id_does_not_lead() {
    let up = Up::stopped(&[]);
    up.play("kill node-1; time step --until leader; put a 1; time step --until equal");

    up.play("kill node-2 node-3; revive node-1 node-3; time step --until leader");

    log_with(
        &up,
        "[node-3] passes over node-1, because node-1 has an older log",
    );
}

#[test]
fn end_of_a_pause_stands_before_what_the_node_does_next() {
    let up = Up::steady(&[crate::stop_and_start::CALM]);
    up.play("pause node-3; put a 1 --to node-1; resume node-3");

    let copy = "[node-3] stores a = 1";
    assert_in_order(&log_with(&up, copy), &["is undone", copy]);
}
