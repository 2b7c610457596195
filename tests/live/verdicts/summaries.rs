//! The headlines and figures of `chaos` and `sim` claim only what the run has seen.

use super::{FAILED, PASSED, UNKNOWN, cluster};
use crate::support::{Up, assert_has};

#[test]
fn headline_names_the_demand_that_has_failed() {
    let outcome = cluster(
        "chaos --sim --up '--raft' --seed 1 --for 3s --rate 50 --faults partition --min-availability 100%",
    );
    outcome.assert(FAILED, &["answered; --min-availability requires 100 %\n"]);
}

#[test]
fn figure_of_outages_says_what_it_cannot_see() {
    let outcome = cluster(
        "chaos --sim --up '--raft' --seed 7 --for 4s --rate 50 --faults crash --target leader",
    );
    outcome.assert(PASSED, &["ms or more; shorter ones cannot be seen"]);
}

#[test]
fn simulation_takes_the_options_of_the_running_cluster() {
    let up = Up::start(&["--raft", "--no-check-quorum"]);
    let flags = "chaos -q --sim --seed 1 --for 20s --rate 20 --faults partition --target leader --expect one-leader";

    let output = up.run(&Vec::from_iter(flags.split(' '))).output();
    let output = output.expect("the binary");
    assert_has(&String::from_utf8_lossy(&output.stdout), "one leader");
}

#[test]
fn write_on_a_lost_disk_is_a_violation_or_a_named_exemption() {
    let sim = "sim --faults disk,delay --nodes 3 --for 3s --ops 300 --clients 4 --seed 248";

    let forbidden = cluster(&format!("{sim} --expect no-lost-acks --trace"));
    assert_eq!(forbidden.code, FAILED);
    cluster(sim).assert(
        PASSED,
        &["not checked: ", "a lost disk or a delete has hidden"],
    );
}

#[test]
fn exhaustive_search_names_its_invariants_and_those_that_are_empty() {
    let headline = "PASSED: held in every state within these bounds: leader append-only, log matching, durability\n";
    let unpromised = "the mode does not promise election safety";
    cluster("sim --exhaustive --depth 4").assert(PASSED, &[headline, unpromised]);

    let empty = "acknowledgement is empty, because no write is acknowledged";
    cluster("sim --exhaustive --raft --depth 6 --writes 0").assert(PASSED, &[empty]);

    let outcome = cluster("sim --exhaustive --depth 4 --invariant acknowledgement");
    outcome.assert(UNKNOWN, &["UNKNOWN: no invariant was tested"]);
}
