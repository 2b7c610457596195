//! `time deliver` and `time drop` without the number of a message.

use serde_json::json;

use super::{refusal, state, stopped};
use crate::support::{Up, assert_has};

/// Two writes are held on the way to each follower.
fn with_held_writes() -> Up {
    let up = stopped(&[]);

    up.play("link from 1 --only replicate --hold");
    up.play("put a 1; time step 20ms; put b 2; time step 300ms");
    up
}

#[test]
fn position_counts_from_the_oldest_message() {
    let up = with_held_writes();

    let dropped = up.play("time drop --from leader --to 2 --kind append --position 2");
    assert_has(&dropped, "b = 2");

    let delivered = up.play("time deliver --to node-2");
    assert_has(&delivered, "node-2 stores a = 1");
}

#[test]
fn selection_without_exactly_one_message_lists_the_candidates() {
    let up = with_held_writes();
    let before = state(&up);

    for (command, problem) in [
        ("time deliver --to 2", "2 messages fit --to node-2"),
        ("time drop --kind append", "4 messages fit --kind append"),
        ("time drop --to 2 --position 3", "no message fits"),
        ("time deliver --kind vote", "no message fits --kind vote"),
    ] {
        let error = refusal(&up, command);

        assert_has(&error, problem);
        assert_has(&error, "--to node-2 --kind append --position 2: ");
        assert_eq!(state(&up), before);
    }
}

#[test]
fn kind_takes_each_name_that_we_print() {
    let up = with_held_writes();

    for name in ["replicate", "copy", "AppendEntries", "append-entries"] {
        let error = refusal(&up, &format!("time drop --kind {name}"));
        assert_has(&error, "4 messages fit");
    }
    for name in [
        "heartbeats",
        "votes",
        "ping",
        "RequestVote",
        "acknowledge",
        "commit-index",
    ] {
        let error = refusal(&up, &format!("time drop --kind {name}"));
        assert_has(&error, "no message fits");
    }

    assert_has(
        &up.play("time drop --to 2 --kind replicate --position 1"),
        "a = 1",
    );
}

#[test]
fn name_of_a_label_selects_only_the_messages_with_that_label() {
    let up = stopped(&["--raft"]);
    up.play("time expire 2; time deliver --to 3 --kind pre-vote-request");

    for name in ["pre-vote-granted", "vote-refused", "RequestVoteResponse"] {
        let error = refusal(&up, &format!("time drop --kind {name}"));
        assert_has(&error, "no message fits");
    }
    assert_has(
        &up.play("time drop --kind pre-vote-refused"),
        "refusal of a pre-vote",
    );
}

#[test]
fn only_takes_the_name_of_a_message_for_its_classes() {
    let up = stopped(&["--raft"]);

    let link = [
        "link",
        "all",
        "--only",
        "AppendEntries,append",
        "--delay=1ms",
    ];
    let output = up.run(&link).output().expect("the binary");
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "`append` stands for replicate",
    );

    let faults = up.json(&["faults", "--json"]);
    assert_eq!(
        faults["faults"][0]["only"],
        json!(["replicate", "heartbeats"])
    );

    let trigger = up.json(&["trigger", "none", "--at=delivered", "--only=vote", "--json"]);
    assert_eq!(trigger["trigger"]["only"], json!(["votes"]));
}
