//! The moments of the chapter and of the Raft paper that are too short for a hand.

use std::thread;

use super::{drop_message, next_term, seeded, step_until, stopped};
use crate::support::{assert_has, await_that};

#[test]
fn read_is_stale_until_the_delayed_copy_arrives() {
    let up = stopped(&[]);
    up.play("link from leader --only replicate --delay 100ms; put name Bob");
    assert_eq!(up.play("get name --from node-2"), "Alice");

    assert_has(
        &up.play("time step"),
        "+100 ms  node-2 stores name = \"Bob\" from node-1",
    );
    assert_eq!(up.play("get name --from node-2"), "Bob");
}

#[test]
fn write_is_lost_with_its_copies_and_its_leader() {
    let up = stopped(&[]);
    let term = next_term(&up);
    up.play("put name Bob");
    drop_message(&up, "append", "node-2");
    drop_message(&up, "append", "node-3");

    up.play("kill node-1");
    step_until(&up, &format!("leads term {term}"));
    up.play("revive node-1");
    step_until(&up, "LOST 1 acknowledged write: name");

    assert_eq!(up.play("get name --from node-1"), "Alice");
}

#[test]
fn two_candidates_split_the_vote() {
    let up = stopped(&["--raft", "--no-pre-vote", "--no-check-quorum"]);
    let term = next_term(&up);

    let votes = up.play("kill node-1; time expire node-2; time expire node-3; time step 100ms");

    assert_has(
        &votes,
        &format!("node-2 refuses its vote for term {term} to node-3, because it has voted already"),
    );
    assert_has(
        &votes,
        &format!("node-3 refuses its vote for term {term} to node-2, because it has voted already"),
    );
    assert!(!votes.contains("leads"), "{votes}");
    step_until(&up, "leads term");
}

#[test]
fn old_log_gets_no_vote() {
    let up = stopped(&[
        "--election=raft",
        "--replication=async",
        "--no-pre-vote",
        "--no-check-quorum",
    ]);
    let term = next_term(&up);
    up.play("put name Bob");
    drop_message(&up, "append", "node-3");

    let votes = up.play("kill node-1; time step 20ms; time expire node-3; time step");

    assert_has(
        &votes,
        &format!(
            "node-2 refuses its vote for term {term} to node-3, because the log of node-3 is behind"
        ),
    );
    step_until(&up, "node-2 👑 leads");
}

#[test]
fn replaced_leader_takes_a_write_and_never_commits_it() {
    let up = stopped(&["--raft"]);
    let term = next_term(&up);
    up.play("isolate node-1; time step 20ms; time expire node-3");
    drop_message(&up, "pre-vote", "node-2");
    assert_has(
        &up.play("time expire node-2; time step 200ms"),
        &format!("node-2 👑 leads term {term}"),
    );

    let mut put = up.run(&["put", "name", "Eve", "--to=node-1", "--timeout=50s"]);
    let client = thread::spawn(move || put.output().expect("the binary"));
    await_that("the write at the old leader", || {
        up.play("logs").contains("name = \"Eve\"")
    });

    assert_has(
        &up.play("heal; time step 10s"),
        &format!("node-1 follows node-2 in term {term}"),
    );
    assert!(!client.join().expect("no panic").status.success());
    for node in ["node-1", "node-2", "node-3"] {
        assert_eq!(up.says(&["get", "name", "--from", node]), "Alice");
    }
}

#[test]
fn vote_response_with_a_higher_term_deposes_a_leader() {
    let up = seeded("--raft --no-pre-vote --no-check-quorum", 1);
    up.play("isolate 3; time expire 3; time expire 3; time expire 3; heal; time expire 1");

    up.play("time deliver --to 2; time deliver --to 3 --kind vote");
    assert_has(&up.play("time deliver --from 2"), "node-1 👑 leads term 1");
    up.play("time deliver --from 3");

    let status = up.run(&["status", "--json"]).output().expect("the binary");
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).expect("JSON");
    let node = &status["nodes"][0]["answer"];
    assert_eq!(
        (&node["role"], &node["term"]),
        (&"follower".into(), &3.into())
    );
}

#[test]
fn snapshot_of_one_key_is_no_plural() {
    let up = stopped(&["--raft", "--snapshot-every=2"]);
    up.play("kill 3");
    up.play(&["put name Bob --no-wait; time step 30ms"; 6].join(";"));

    let steps = up.play("revive 3; time step --until equal");
    assert_has(&steps, "installs a snapshot from node-1: 1 key,");
}
