//! No step passes because nothing looked, and neither a retry nor a heal erases a failure.

use super::{FAILED, PASSED, RAFT, run, simulate};

/// Elections are slow, so that a busy machine causes none.
const STEADY_RAFT: &str =
    "cluster = { election = 'raft', replication = 'quorum', election-timeout = '1s' }";

#[test]
fn always_keeps_watching_while_an_operation_waits() {
    let steps = [
        "after = 'leader', always = { max-leaders = 1 }",
        "partition = 'node-1 / node-2,node-3', for = '1500ms'",
        "put = { key = 'k', value = 1, node = 'node-1', expect = ['unknown', 'done'] }",
    ];
    let outcome = simulate("cluster = { replication = 'sync' }", &steps);
    outcome.assert(FAILED, &["own.toml:4: the condition no longer holds"]);
}

#[test]
fn false_in_a_condition_is_evaluated() {
    for condition in ["equal", "settled"] {
        let always = format!("after = 'equal', always = {{ {condition} = false }}, for = '1s'");
        simulate("", &[&always]).assert(FAILED, &["the condition no longer holds"]);
    }
}

#[test]
fn compare_and_set_gets_the_response_to_its_write() {
    let play = |expected: &str| {
        let swap = format!(
            "cas = {{ key = 'k', from = 'b', value = 'c', node = 'node-3', expect = '{expected}' }}"
        );
        let steps = [
            "after = 'leader', put = { key = 'k', value = 'a' }",
            "after = 'equal', link = { from = 'leader', to = 'node-3', only = ['replicate'], loss = '100%' }",
            "put = { key = 'k', value = 'b' }",
            &swap,
        ];
        simulate("", &steps)
    };

    play("unmet").assert(FAILED, &["not the leader; expected unmet"]);
    play("not-leader").assert(PASSED, &[]);
}

#[test]
fn schedule_does_not_erase_a_broken_always() {
    let steps = [
        "after = 'leader', always = { up = 3 }",
        "section = { schedule = true, attempts = 3 }, kill = 'node-3'",
        "eventually = { up = 2 }",
    ];
    run("", &steps, "").assert(FAILED, &["own.toml:4: the condition no longer holds"]);
}

#[test]
fn pass_names_the_rounds_that_did_not_happen() {
    let steps = [
        "after = 'leader', remember = true",
        "section = { schedule = true, rounds = 2 }, given = { term = 'same' }, kill = 'leader'",
        "eventually = { leaders = 1, up = 2 }",
    ];
    run(STEADY_RAFT, &steps, "").assert(PASSED, &["happened in only 1 of 2 rounds"]);
}

#[test]
fn heal_does_not_hide_a_trigger_that_never_fired() {
    let steps = [
        "after = 'leader', trigger = { fault = 'kill', at = 'applied', key = 'never written' }",
        "heal = true",
    ];
    run(RAFT, &steps, "").assert(FAILED, &["no request fired the trigger"]);
}

#[test]
fn pause_by_a_trigger_counts_without_an_await() {
    let head = format!("promise = 'one-leader'\n{STEADY_RAFT}");
    let steps = [
        "after = 'leader', remember = true, trigger = { fault = 'pause', at = 'acknowledged', key = 'k' }",
        "put = { key = 'k', value = 1, expect = ['done', 'unknown'] }",
        "eventually = { term = 'higher', leaders = 1 }",
        "wait = '2500ms'",
    ];
    run(&head, &steps, "").assert(PASSED, &["no two nodes led at once"]);
}
