//! Each promise is unknown without its evidence, and held with it.

use super::{FAILED, PASSED, RAFT, UNKNOWN, run, simulate};

const WAIT: &str = "after = 'leader'";
const WRITE: &str = "after = 'leader', put = { key = 'k', value = 1 }";
const READ: &str = "after = 'equal', get = { key = 'k' }";
const READ_OTHER: &str = "after = 'leader', get = { key = 'other' }";
const READ_AT_DEAD: &str = "get = { key = 'k', node = 'node-3' }";
const KILL: &str = "after = 'leader', kill = 'node-3'";

#[test]
fn named_promise_is_unknown_without_its_evidence() {
    let table: [(&str, &[&str], &str, &[&str]); 9] = [
        (
            "linearizable",
            &[READ_OTHER],
            "no write was acknowledged",
            &[WRITE, READ],
        ),
        (
            "sequential",
            &[READ_OTHER],
            "no write was acknowledged",
            &[WRITE, READ],
        ),
        (
            "read-your-writes",
            &[WRITE, READ_OTHER],
            "no client read a key that it had written",
            &[WRITE, READ],
        ),
        (
            "read-your-writes",
            &[KILL, WRITE, READ_AT_DEAD],
            "no client read a key that it had written",
            &[KILL, WRITE, READ],
        ),
        (
            "monotonic-reads",
            &[WRITE, READ],
            "and then read that key again",
            &[WRITE, READ, READ],
        ),
        (
            "eventual",
            &[READ_OTHER],
            "no write was acknowledged",
            &[WRITE],
        ),
        (
            "no-lost-acks",
            &[KILL],
            "no write was acknowledged",
            &[KILL, WRITE],
        ),
        ("available", &[WAIT], "no write was acknowledged", &[WRITE]),
        (
            "available",
            &[WRITE, KILL, "at = '1s'"],
            "while a minority",
            &[KILL, WRITE],
        ),
    ];

    for (promise, without, cause, with) in table {
        let head = format!("promise = '{promise}'");

        simulate(&head, without).assert(UNKNOWN, &["\nUNKNOWN: ", cause]);
        simulate(&head, with).assert(PASSED, &["\nPASSED: ", " went as written; ", "checked: "]);
    }
}

#[test]
fn reads_before_the_first_write_are_no_evidence() {
    simulate("promise = 'monotonic-reads'", &[READ, READ, WRITE]).assert(UNKNOWN, &[]);
}

#[test]
fn reads_after_a_write_with_an_unknown_outcome_test_linearizability() {
    let steps = [
        "after = 'leader', remember = true, isolate = 'leader'",
        "put = { key = 'k', value = 1, node = 'old-leader', expect = 'unknown' }",
        "after = { leaders = 1 }, get = { key = 'k', consistency = 'linearizable', expect = 404 }",
    ];
    simulate(&format!("promise = 'linearizable'\n{RAFT}"), &steps).assert(PASSED, &[]);
}

#[test]
fn later_delete_does_not_excuse_a_stale_read() {
    let steps = [
        "after = 'equal', isolate = 'node-3'",
        "put = { key = 'k', value = 1, node = 'node-1' }",
        "get = { key = 'k', node = 'node-3', expect = 404 }",
        "delete = { key = 'k', node = 'node-1' }",
    ];
    simulate("promise = 'read-your-writes'", &steps)
        .assert(FAILED, &["violation of read your writes"]);
}

#[test]
fn later_write_does_not_hide_a_lost_one() {
    let steps = [
        "after = 'equal', isolate = 'node-1'",
        "put = { key = 'k', value = 1, node = 'node-1' }",
        "kill = { node = 'node-1', disk = 'wipe' }",
        "heal = true",
        "after = { leads = 'node-2' }, put = { key = 'k', value = 2, node = 'node-2' }",
        "revive = 'node-1'",
    ];
    let one_leader = "promise = 'no-lost-acks'";
    let sites = format!("{one_leader}\ncluster = {{ leaders = 2, nodes = 2 }}");

    for (head, flags) in [(one_leader, "--sim"), (one_leader, ""), (&sites, "")] {
        run(head, &steps, flags).assert(FAILED, &["lost: k = 1"]);
    }
}

#[test]
fn unmet_compare_and_set_is_a_read_and_no_outage() {
    let stale = [
        WRITE,
        "after = 'equal', isolate = 'node-1'",
        "after = { leaders = 2 }, put = { key = 'k', value = 2, node = 'node-2' }",
        "cas = { key = 'k', from = 2, value = 3, node = 'node-1', expect = 'unmet' }",
    ];
    simulate("promise = 'linearizable'", &stale)
        .assert(FAILED, &["from 2 to 3 was refused by node-1 after k = 2"]);

    let idle = [
        WRITE,
        "cas = { key = 'k', from = 2, value = 3, expect = 'unmet' }",
        "at = '8s'",
    ];
    simulate(&format!("promise = 'available'\n{RAFT}"), &idle).assert(PASSED, &[]);
}

#[test]
fn sync_that_blocks_at_one_link_is_not_available() {
    let head = "promise = 'available'\ncluster = { replication = 'sync' }";
    let blocked = "put = { key = 'k', value = 2, expect = 'unknown' }";

    for fault in [
        "cut = ['node-1', 'node-3']",
        "link = { to = 'node-3', only = ['replicate'], loss = '100%' }",
    ] {
        simulate(head, &[WRITE, fault, blocked]).assert(UNKNOWN, &["sync waits for all nodes"]);
    }
}

#[test]
fn one_node_shows_no_eventual_consistency() {
    let head = "promise = 'eventual'\ncluster = { nodes = 1 }";
    simulate(head, &[WRITE]).assert(UNKNOWN, &["no other to be compared with"]);
}

#[test]
fn pass_names_what_it_has_not_checked() {
    let skipped = "only-in = ['raft'], get = { key = 'k', expect = 404 }";
    simulate("", &[WRITE, skipped]).assert(PASSED, &["not checked: line 5: skipped by only-in"]);

    let untested = "not checked: linearizable reads, lost writes: no write was acknowledged";
    simulate(RAFT, &[WAIT]).assert(PASSED, &[untested]);

    let polled = [WRITE, READ, "eventually = { key = 'k', value = 1 }"];
    let not_covered = "not checked: line 6: the promise does not cover the polls";
    simulate("promise = 'linearizable'", &polled).assert(PASSED, &[not_covered]);

    let none_away = "no minority of the nodes was ever killed";
    simulate("promise = 'available'", &[WRITE]).assert(PASSED, &[none_away]);
}

#[test]
fn json_has_the_evidence_the_witness_or_the_cause_of_each_check() {
    let steps = [
        WRITE,
        "get = { key = 'k', expect = 404 }",
        "eventually = 'equal'",
    ];
    let report = run("promise = 'no-lost-acks'", &steps, "--sim --json").json();
    let checks = report["checks"].as_array().expect("a list");
    let find = |field: &str, value: serde_json::Value| {
        let found = checks.iter().find(|check| check[field] == value);
        found.unwrap_or_else(|| panic!("{report:#}"))
    };

    assert_eq!(report["result"], "failed");
    assert_eq!(find("what", "lost writes".into())["evidence"], "1 write");
    assert_eq!(find("line", 4.into())["result"], "held");
    assert_eq!(find("line", 5.into())["witness"], report["failed"]["what"]);
    assert_eq!(find("line", 6.into())["cause"], "the run ended earlier");
}

#[test]
fn named_promise_covers_local_reads_under_raft() {
    let steps = [
        "after = 'leader', put = { key = 'k', value = 'old' }",
        "after = 'equal', isolate = 'node-3'",
        "after = { leaders = 1, not-leading = 'node-3' }, put = { key = 'k', value = 'new' }",
        "get = { key = 'k', node = 'node-3', expect = { value = 'old' } }",
    ];

    let named = format!("promise = 'linearizable'\n{RAFT}");
    simulate(&named, &steps).assert(FAILED, &["not linearizable: node-"]);
    simulate(RAFT, &steps).assert(PASSED, &["does not cover local reads"]);
}

#[test]
fn expected_violation_fails_no_step_in_the_simulator() {
    let head = "promise = 'one-leader'\nverdict = 'broken'";
    let steps = [
        "after = 'leader', partition = 'node-1 / node-2,node-3'",
        "eventually = { leaders = 2 }",
        "always = { leaders = 2 }, for = '2s'",
    ];
    simulate(head, &steps).assert(PASSED, &["was violated as the file expects"]);

    let head =
        "verdict = 'lost'\ncluster = { nodes = 1, election = 'raft', replication = 'quorum' }";
    let steps = [
        WRITE,
        "kill = { node = 'node-1', disk = 'wipe' }",
        "revive = 'node-1'",
    ];
    simulate(head, &steps).assert(PASSED, &["lost: k = 1", "not checked: invariants"]);
}

#[test]
fn two_leaders_count_in_the_time_of_the_nodes() {
    let steps = [
        "after = { settled = true, leads = 'node-1' }, time = 'stop'",
        "partition = 'node-1 / node-2,node-3'",
        "eventually = { leaders = 2 }",
        "always = { leaders = 2 }, for = '2s'",
    ];
    run("promise = 'one-leader'", &steps, "").assert(FAILED, &["both lead"]);
}
