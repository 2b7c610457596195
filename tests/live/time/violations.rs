//! A repeatable run names each violation of a safety property, once.

use serde_json::{Value, json};

use super::{saved, seeded};
use crate::support::{Up, assert_has, assert_has_all, get};

const BULLY: &str = "--election bully --replication quorum";
const PAPER: &str = "--raft --no-pre-vote --no-check-quorum";

const LACKS_X: &str = "violates Leader Completeness: it was elected in term 2 without entry 2 of term 1 (x = 1), \
    which node-3 committed in term 1";
const REPLACES_X: &str = "violates State Machine Safety: it applies entry 2 of term 2 (no-op), \
    but node-3 applied a different one, entry 2 of term 1 (x = 1)";

/// Returns a `bully` cluster whose next leader, node-2, lacks the committed write `x = 1`.
fn before_stale_bully(flags: &str) -> Up {
    let up = seeded(&format!("{BULLY} {flags}"), 1);

    up.play("time step --until leader equal; isolate 2; put x 1 --no-wait; time step 100ms");
    up.play("kill 3; heal");
    up
}

fn violations_in(text: &str) -> Vec<&str> {
    Vec::from_iter(text.lines().filter(|line| line.contains(" violates ")))
}

/// Returns each violation of `status --json`, as in `node-2 leader-completeness`.
fn violations(up: &Up) -> Vec<String> {
    let status = up.json(&["status", "--json"]);
    let name = |violation: &Value| format!("{} {}", violation["node"], violation["property"]);

    let listed = status["violations"].as_array().into_iter().flatten();
    Vec::from_iter(listed.map(|violation| name(violation).replace('"', "")))
}

#[test]
fn step_log_status_and_diagram_name_a_stale_leader_and_its_commit() {
    let up = before_stale_bully("");
    let lines = [
        format!("node-2 ✗ {LACKS_X}"),
        format!("node-2 ✗ {REPLACES_X}"),
    ];

    let step = up.play("time step 1s");
    assert_has(&step, &format!("leads term 2\n +313 ms  {}", lines[0]));
    assert_has(&step, &lines[1]);

    // Neither the followers nor the next leader are news.
    let later = up.play("revive 3; time step --until 3=leader leader equal");
    assert_eq!(violations_in(&later), [""; 0]);

    let log = up.play("logs").replace(['[', ']'], "");
    assert_eq!(violations_in(&log).len(), 2);
    assert_has_all(&log, &[&lines[0], &lines[1]]);
    assert_eq!(violations_in(&up.play("logs node-1")), [""; 0]);

    assert_eq!(
        violations_in(&up.play("status")),
        [
            format!("✗ node-2 {LACKS_X}"),
            format!("✗ node-2 {REPLACES_X}")
        ]
    );

    let diagram = saved(&up, "run.mmd").replace("<br/>", " ");
    assert_has(
        &diagram,
        &format!("leads term 2\n    Note over N2: ✗ {LACKS_X}\n"),
    );
    assert_eq!(violations_in(&diagram).len(), 2);
}

#[test]
fn json_has_a_violation_only_in_new_fields() {
    let up = before_stale_bully("");
    assert!(up.json(&["status", "--json"]).get("violations").is_none());

    let mut expected = json!({
        "node": "node-2",
        "term": 2,
        "property": "leader-completeness",
        "committed": {"entry": {"index": 2, "term": 1, "command": "x = 1"}, "node": "node-3", "term": 1},
        "text": format!("node-2 {LACKS_X}"),
    });
    let step = up.json(&["time", "step", "--until", "2=leader", "--json"]);
    assert_eq!(
        up.json(&["status", "--json"])["violations"],
        json!([expected])
    );

    expected["afterUs"] = step["passedUs"].clone();
    assert_eq!(step["violations"], json!([expected]));

    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let log = get(&format!("{control}/api/log?follow=no"));
    assert_eq!(log.matches("\"property\"").count(), 1);
    assert_has(&log, "],\"violations\":[{\"time\"");
    assert!(!step["events"].to_string().contains("property"));
}

#[test]
fn going_back_undoes_a_violation_and_running_time_keeps_it() {
    let up = before_stale_bully("");
    up.play("time step --until 2=leader; time back");
    assert_eq!(violations(&up), [""; 0]);
    assert_eq!(violations_in(&up.play("logs")), [""; 0]);

    assert_has(&up.play("time forward"), LACKS_X);

    // Nothing checks the commit of node-2 any more.
    up.play("time run; wait leader equal");
    assert_eq!(violations(&up), ["node-2 leader-completeness"]);
    assert_has(&up.play("status"), LACKS_X);
}

#[test]
fn long_step_omits_no_violation_and_points_to_it() {
    let up = before_stale_bully("");

    // Both nodes ask in vain for votes, so the step has too many changes before the violation.
    let step = up.play("isolate 2 --for 200s; time step 210s");
    assert_has_all(
        &step,
        &[
            " violates Leader Completeness",
            "the log has the other changes",
        ],
    );

    let step = up.play("time back 2; link all --duplicate 100%; time step 1s -v");
    let last = step.lines().last().expect("a line");
    assert_has(last, "✗ a safety property was violated: see the line at +");
}

#[test]
fn no_option_of_a_diagram_omits_a_violation() {
    let up = before_stale_bully("");
    up.play("time step 1s; put y 2 --no-wait; time step 100ms");

    let file = up.home.path().join("run.mmd");
    let diagram = |options: &str| {
        up.play(&format!("save {} {options}", file.display()));
        std::fs::read_to_string(&file).expect("the diagram")
    };

    for options in ["--last 1", "--key y", "--from 8"] {
        assert_eq!(violations_in(&diagram(options)).len(), 2, "{options}");
    }
    assert_has(
        &diagram("--lang fr"),
        "viole la propriété State Machine Safety",
    );
}

#[test]
fn french_cluster_names_a_violation_in_french() {
    let up = before_stale_bully("--lang fr");
    let sentence = "viole la propriété Leader Completeness : il a été élu au terme 2 sans l'entrée 2 du terme 1 \
        (x = 1), que node-3 a validée au terme 1";

    for command in ["time step --until 2=leader", "logs", "status"] {
        assert_has(&up.play(command), sentence);
    }
}

#[test]
fn violation_names_no_value_without_a_recording() {
    let up = before_stale_bully("--record 0");

    assert_has(
        &up.play("time step --until 2=leader"),
        "without entry 2 of term 1, which",
    );
    assert!(!up.play("status --json").contains("x = 1"));
}

#[test]
fn forgotten_vote_gives_a_term_two_leaders() {
    let up = seeded(&format!("{PAPER} --without persistent-vote"), 1);
    up.play(
        "time expire 1; time expire 2; time deliver --from 1 --to 3; time deliver --from 3 --to 1",
    );
    up.play("kill 3; revive 3; time deliver --from 2 --to 3");

    assert_has(
        &up.play("time deliver --from 3 --to 2"),
        "node-2 ✗ violates Election Safety: it was elected in term 1, and so was node-1",
    );
    assert_has(
        &saved(&up, "run.mmd").replace("<br/>", " "),
        "Note over N1,N3: this cluster is unsafe: without persistent-vote, a restarted node has forgotten its vote",
    );
}

#[test]
fn late_commit_makes_the_elected_leader_incomplete() {
    let up = seeded(&format!("{PAPER} --without election-restriction"), 1);
    up.play("time expire 1; time step --until leader equal; time step 50ms; cut 1 2");

    // The confirmation of x waits while node-2 is elected.
    up.play("put x 1 --no-wait; link 3 1 --one-way --hold; time step 10ms");
    up.play("time expire 2; time step --until 2=leader");
    assert_eq!(violations(&up), [""; 0]);

    assert_has(
        &up.play("time deliver --from 3 --to 1 --kind append-ack"),
        "node-2 ✗ violates Leader Completeness: it was elected in term 2 without entry 2 of term 1 (x = 1)",
    );
}

#[test]
fn each_loss_of_all_logs_is_another_violation() {
    let up = seeded("--raft --nodes 1 --without persistent-log,no-op", 1);
    up.play("time step --until leader; put x 1");

    // A write to a single node needs no step, so the next step names its violation.
    for value in [2, 3] {
        let election = up.play("kill 1; revive 1; time step --until leader");
        let next_step = up.play(&format!("put x {value}; time step 1ms"));
        let both = election + &next_step;

        assert_has(
            &both,
            &format!("(x = {}), which node-1 committed", value - 1),
        );
        assert_has(&next_step, &format!("(x = {value}), but node-1 applied"));
    }
    assert_eq!(violations(&up).len(), 4);
}

#[test]
fn whole_raft_violates_nothing_after_restarts_snapshots_and_lost_disks() {
    let up = seeded("--raft --snapshot-every 2", 1);
    let settle = "time step --until leader equal";
    let write = |value: u32| up.play(&format!("put x {value} --no-wait; time step 50ms"));

    up.play(&format!("{settle}; kill follower"));
    for value in 1..=5 {
        write(value);
    }

    for fault in [
        "revive all",
        "kill all; revive all",
        "kill leader --wipe; revive all",
        "isolate leader; time step 1s; heal",
        "kill 1 2 --wipe; revive 1 2; revive 1 --bootstrap",
    ] {
        up.play(&format!("{fault}; {settle}; time step 200ms"));
        write(9);
    }
    assert_eq!(violations(&up), [""; 0]);
}

#[test]
fn given_entries_may_be_replaced_because_nobody_has_committed_them() {
    let up = seeded("--raft --logs 112/113/11", 1);

    up.play("kill 2; time expire 1; time step --until leader equal; revive 2; time step --until leader equal");
    assert_has(&up.play("logs"), "[node-2] replaces 1 entry");
    assert_eq!(violations(&up), [""; 0]);
}

#[test]
fn late_commit_shows_that_a_dead_leader_has_lacked_it() {
    let up = seeded(&format!("{PAPER} --without election-restriction"), 1);
    up.play("time expire 1; time step 100ms; cut 1 3; link 2 1 --delay 100ms --one-way");
    up.play("put x 1 --to 1 --no-wait; time step 10ms; time expire 3; time step 20ms; kill 3");
    assert_eq!(violations(&up), [""; 0]);

    assert_has(
        &up.play("time step 105ms"),
        "node-3 ✗ violates Leader Completeness: it was elected in term 2 without entry 2 of term 1 (x = 1)",
    );
}

#[test]
fn checks_go_on_after_a_fault_that_no_replay_repeats() {
    let up = before_stale_bully("");

    up.play("disk 1 --slow 1ms; heal; time step 1s");
    assert_eq!(violations(&up)[0], "node-2 leader-completeness");
}

#[test]
fn entries_of_two_leaders_of_one_term_are_told_apart() {
    let up = seeded(&format!("{PAPER} --nodes 1"), 1);

    assert_has(
        &up.play("time step 1s; kill 1 --wipe; revive 1; time step 2s"),
        "a different one, entry 1 of term 1 (no-op) from another election, which node-1 won",
    );
}

#[test]
fn leader_with_another_entry_of_the_same_index_and_term_is_told_its_election() {
    let up = seeded(&format!("{PAPER} --without persistent-vote"), 1);
    up.play("cut 1 3; time expire 1; time step 20ms; restart 2; time expire 3; time step 220ms");

    assert_has(
        &up.play("kill 1; time expire 3; time step 20ms"),
        "without entry 1 of term 1 (no-op), which node-1 committed in term 1; \
        its own entry 1 of term 1 is from another election, which node-3 won",
    );
}
