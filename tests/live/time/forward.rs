//! `time history`, `time back --to` and `time forward`.

use serde_json::{Value, json};

use super::{present, refusal, saved, seeded, state, stopped};
use crate::support::{Up, ask, ask_with, assert_has};

fn story(up: &Up) -> [String; 3] {
    [state(up), saved(up, "run.mmd"), saved(up, "run.sh")]
}

fn get_history(up: &Up, headers: &str) -> (u16, Value) {
    let state_file = up.state();
    let control = state_file["control"].as_str().expect("a URL");
    let (status, _, body) = ask_with(control, "GET", "/api/history", headers, b"");

    (status, serde_json::from_str(&body).expect("JSON"))
}

#[test]
fn history_numbers_the_actions_and_marks_the_present() {
    let up = seeded("", 1);
    assert_eq!(up.play("time history"), "→ 0  the start");

    up.play("time step --until leader; put name Alice; get name; kill 2 3; time back");
    assert_eq!(
        Vec::from_iter(up.play("time history").lines().skip(1)),
        [
            "  1  cluster time step --until leader",
            "→ 2  cluster put name Alice --to node-1",
            "  3  cluster kill node-2  (undone)",
            "     cluster kill node-3  (undone)",
        ]
    );

    let actions = &up.json(&["time", "history", "--json"])["actions"];
    let at = |index: usize| actions[index]["at"].as_u64();
    assert!(at(0).is_some() && at(0) < at(1), "{actions}");
    assert_eq!(at(2), None);
}

#[test]
fn any_mix_of_back_and_forward_returns_to_the_same_story() {
    let up = stopped(&[]);
    up.play("put name Bob; get name --from 2; time step 50ms; kill 2 3; get name --from 1");
    let end = story(&up);
    let last = present(&up);

    for moves in [
        "time back 3; time forward 3",
        "time back; time back; time forward; time back 2; time forward 2; time forward",
        &format!("time back --to 0; time forward {last}"),
    ] {
        up.play(moves);
        assert_eq!(story(&up), end, "{moves}");
    }
    assert_has(&refusal(&up, "time forward"), "no undone action");
}

#[test]
fn forward_prints_what_each_command_printed() {
    let up = stopped(&["--raft"]);

    for command in [
        "link to 3 --hold",
        "time step 3s",
        "heal hold-1 --keep-held",
        "heal",
        "pause 3",
        "resume 3",
        "kill 3 --wipe",
        "revive 3",
    ] {
        let printed = up.play(command);
        let redone = up.play("time back").replace("undone:", "redone:");

        // The advice of a command would replace the undone actions.
        let is_result = |line: &&str| !line.starts_with("  undo:") && !line.starts_with("  note:");
        let expected = redone.lines().chain(printed.lines().filter(is_result));
        assert_eq!(
            Vec::from_iter(up.play("time forward").lines().map(str::trim)),
            Vec::from_iter(expected.map(str::trim)),
        );
    }
}

#[test]
fn redone_write_does_not_wait_for_its_step() {
    let up = stopped(&["--raft"]);
    up.play("put name Bob --no-wait");
    let step = up.play("time step 50ms");
    up.play("get name --from 2; time back 2");

    assert_has(&up.play("time forward"), "node-1 has the request");

    let redone = up.play("time forward");
    assert_has(&step, "client: node-1 acknowledges put name = \"Bob\"");
    assert_has(&redone, &step);
    assert_has(&redone, "repeated: cluster get name --from node-2\nBob");
}

#[test]
fn only_a_new_action_replaces_the_undone_ones() {
    let up = stopped(&[]);
    up.play("put name Bob; time step 50ms");
    let end = state(&up);
    let can_go_forward = || up.json(&["time", "--json"])["canGoForward"] == true;

    up.play("time back 2; status; logs; lost; keys; get name --from 3; heal; time stop");
    up.play("time step --until leader");
    refusal(&up, "put name Eve --to 2");
    assert!(!saved(&up, "run.sh").contains("Bob"));
    assert!(can_go_forward());

    assert_has(&up.play("time forward 2"), "name = \"Bob\"  (node-1)");
    assert_eq!(state(&up), end);

    // The read has happened, so it keeps its place in the run.
    let read_and_write = "cluster get name --from node-3\ncluster time step --until leader";
    assert_has(&saved(&up, "run.sh"), read_and_write);

    up.play("time back 2; kill 3");
    assert!(!can_go_forward());
    assert!(!up.play("time history").contains("Bob"));
}

#[test]
fn action_says_how_many_undone_ones_it_discards() {
    let up = stopped(&[]);
    let notes = |command: &str| {
        let words = Vec::from_iter(command.split_whitespace());
        let assertion = up.run(&words).assert().success();
        String::from_utf8_lossy(&assertion.get_output().stderr).into_owned()
    };

    up.play("time step 1ms; time step 1ms; time step 1ms; time back 3");
    assert_eq!(up.json(&["time", "--json"])["undoneActions"], 3);
    assert_eq!(notes("get name"), "");
    assert_eq!(notes("time forward"), "");
    assert_has(&notes("put name Bob"), "discarded 2 undone actions");
    assert_eq!(notes("time step 1ms"), "");

    up.play("time back");
    assert_eq!(notes("time forward"), "");
    up.play("time back");
    assert_has(&notes("kill 3"), "discarded 1 undone action\n");

    // `time back --to` returns to them.
    up.play("time back");
    assert!(!notes("time run").contains("discarded"));
}

#[test]
fn number_beyond_the_run_changes_nothing() {
    let up = seeded("", 1);
    up.play("kill 1; kill 2; kill 3; time back --to 1");
    let before = state(&up);

    assert_has(&refusal(&up, "time forward 3"), "only 2 undone actions");
    assert_has(&refusal(&up, "time back --to 3"), "cluster time forward 2");
    assert_has(&refusal(&up, "time back --to 4"), "has no action 4");
    assert_has(&up.play("time back --to 1"), "at that moment already");
    up.run(&["time", "back", "1", "--to", "0"]).assert().code(2);

    assert_eq!((state(&up), present(&up)), (before, 1));
}

#[test]
fn forward_that_diverges_stops_and_says_so() {
    let up = stopped(&[]);
    up.play("kill 3; time back");
    let before = present(&up);

    // A message of a peer is no input, so the journal misses this one.
    let heartbeat = br#"{"type":"heartbeat","leaderId":"node-0","term":5,"timestamp":1}"#;
    ask(&up.url(2), "POST", "/internal/heartbeat", heartbeat);

    let error = refusal(&up, "time forward");
    assert_has(
        &error,
        "has diverged from the first one before `cluster kill node-3`",
    );
    assert_eq!(present(&up), before);
    assert!(!up.play("logs").contains("killed"));

    assert_has(&up.play("time back; time forward 2"), "node-3 killed");
}

#[test]
fn history_without_a_recording_needs_the_token() {
    let up = seeded("--record=0", 1);
    up.play("kill 1");
    let token = up.state()["token"].as_str().expect("a token").to_owned();

    assert_eq!(get_history(&up, "").0, 401);

    let (_, history) = get_history(&up, &format!("Authorization: Bearer {token}\r\n"));
    let action = json!({"number": 1, "commands": ["cluster kill node-1"], "at": null});
    assert_eq!(
        history,
        json!({"actions": [action], "present": 1, "hasTimeRun": false})
    );
}

#[test]
fn refused_history_names_its_reason_and_an_up() {
    let up = seeded("--raft", 7);
    up.play("disk 2 --slow 1ms; time run");

    let (status, body) = get_history(&up, "");
    assert_eq!((status, &body["reason"]), (409, &json!("disk-fault")));
    assert_has(&body["up"].to_string(), "--raft --time stopped --seed 7");

    for command in ["time history", "time back --to 0", "time forward"] {
        assert_has(&refusal(&up, command), "a disk fault");
    }
}
