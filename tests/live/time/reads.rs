//! Requests that wait for a step.

use std::thread;

use super::{await_waiting, stopped};
use crate::support::{Up, ask, assert_has};

const READ: &str = "get name --consistency linearizable --no-wait";

#[test]
fn step_names_the_response_that_confirms_a_read() {
    let up = stopped(&["--raft"]);
    up.play(READ);
    assert_has(&up.play("time"), "client → node-1: get name waits");

    let step = up.play("time step");
    assert_has(&step, "it confirms a linearizable read");
    assert_has(&step, "client: node-1 answers get name: \"Alice\"");
    assert!(!up.play("time").contains("waits"));
}

#[test]
fn step_names_the_hold_that_keeps_a_read_waiting() {
    let up = stopped(&["--raft"]);
    up.play("link to 1 --hold answers");
    up.play(READ);

    assert_has(&up.play("time step 20ms"), "for a read");
    assert_has(&up.play("time deliver --position 1"), "answers get name");
}

#[test]
fn replaced_leader_refuses_its_waiting_read() {
    let up = stopped(&["--raft", "--no-pre-vote", "--no-check-quorum"]);
    up.play("isolate 1; time expire 2; time step --until 2=leader");
    up.play("get name --consistency linearizable --no-wait --from 1; heal");

    let steps = up.play("time step --until 1=follower");
    assert_has(&steps, "client: get name fails at node-1");
    assert!(!steps.contains("Alice"), "{steps}");
}

/// Returns what a step prints while two clients wait at the leader.
fn step_with_two_reads(up: &Up) -> String {
    let url = up.url(1);
    let read = || ask(&url, "GET", "/key/name?consistency=linearizable", b"");

    thread::scope(|scope| {
        let clients = [1, 2].map(|count| {
            let client = scope.spawn(read);
            await_waiting(up, count);
            client
        });
        let step = up.play("time step 100ms -v");

        for client in clients {
            assert_has(&client.join().expect("a response").2, "Alice");
        }
        step
    })
}

#[test]
fn two_waiting_reads_do_not_race_with_the_step() {
    let up = stopped(&["--raft"]);
    let first = step_with_two_reads(&up);
    assert_eq!(first.matches("answers get name").count(), 2, "{first}");

    for _ in 0..3 {
        up.play("time back 3");
        assert_eq!(step_with_two_reads(&up), first);
    }
}

#[test]
fn client_that_gives_up_leaves_its_write_in_the_log() {
    let up = stopped(&["--raft"]);
    up.play("put name Bob --no-wait");

    let dropped = up.play("time drop --from client");
    assert_eq!(dropped, "abandoned client → node-1: put name = \"Bob\"");

    let step = up.play("time step 50ms");
    assert_has(&step, "node-1 commits name = \"Bob\"");
    assert!(!step.contains("client:"), "{step}");
}
