//! What follows the time of the cluster, and what `time` refuses.

use predicates::str::contains;

use super::{LONG_TIMERS, await_message, drop_message, messages, next_term, step_until, stopped};
use crate::support::{Up, ask, ask_with, assert_has, await_that};

#[test]
fn step_passes_over_idle_heartbeats_and_says_so() {
    let up = stopped(&["--raft"]);

    let expected =
        "+120000 ms  no node has changed\n+120000 ms  next timer: the election timeout of node-";
    let step = up.play("time step");
    assert!(step.starts_with(expected), "{step}");
    assert_has(&up.play("time"), "node-2  times out in ");
}

#[test]
fn fault_ends_in_the_time_of_the_cluster() {
    let up = stopped(&[]);
    up.play("cut node-2 node-3 --for 2ms; time step 1ms");
    assert_has(&up.play("faults"), "cut-1");

    assert_has(&up.play("time step"), "+1 ms  ✓ cut-1 is undone");
}

#[test]
fn copy_that_was_delayed_before_the_stop_can_be_dropped() {
    let up = Up::start(&LONG_TIMERS);
    up.play(
        "put name Alice; wait equal; link from leader --only replicate --delay 1m; put name Bob",
    );
    await_message(&up, "append", "node-2");
    await_message(&up, "append", "node-3");

    up.play("time stop; kill node-1; partition node-2");
    while messages(&up)
        .iter()
        .any(|message| message["type"] == "append" && message["to"] == "node-3")
    {
        drop_message(&up, "append", "node-3");
    }

    let listed = up.play("time");
    assert_has(
        &listed,
        "node-1 → node-2: a copy of entry 2 (name = \"Bob\")",
    );
    assert!(!listed.contains("node-3: a copy"), "{listed}");
}

#[test]
fn step_waits_for_no_paused_node() {
    let up = stopped(&[]);

    let step = up.play("pause node-3; put name Bob; time step");
    assert_eq!(step, "+10 ms  node-2 stores name = \"Bob\" from node-1");

    up.play("resume node-3");
    step_until(&up, "node-3 stores name = \"Bob\"");
}

#[test]
fn waiting_messages_arrive_when_the_time_is_slow_or_runs() {
    let up = stopped(&[]);

    for pace in ["slow", "run"] {
        up.play(&format!("time stop; put name {pace}; time {pace}"));
        await_that("the copy", || up.play("get name --from node-3") == pace);
    }
}

#[test]
fn ended_timeout_wins_nothing_while_the_others_hear_their_leader() {
    let up = stopped(&["--raft"]);
    let term = next_term(&up);

    let votes = up.play("time expire node-3; time step 20ms");

    assert_has(
        &votes,
        &format!(
            "node-2 refuses its pre-vote for term {term} to node-3, because it has heard a leader lately"
        ),
    );
}

#[test]
fn step_finds_the_next_attempt_of_a_failed_disk() {
    let up = stopped(&["--nodes=1"]);
    up.play("disk node-1 --fail-fsync");
    up.run(&["put", "name", "Bob", "--timeout=2s"])
        .assert()
        .failure();

    step_until(&up, "leads term");
}

#[test]
fn copy_on_a_narrow_link_waits_only_as_long_as_the_fault() {
    let up = stopped(&[]);
    up.play("link from leader --only replicate --bandwidth 1B/s; put name Bob");
    assert_eq!(up.play("time step 100ms; get name --from node-2"), "Alice");

    up.play("heal");
    await_that("a short way", || {
        messages(&up)
            .iter()
            .all(|message| message["leftUs"].as_u64() <= Some(10_000))
    });
    assert_eq!(up.play("time step 10ms; get name --from node-2"), "Bob");
}

#[test]
fn impossible_request_says_what_to_type() {
    let up = stopped(&["--raft"]);
    up.play("kill node-3");

    for (command, advice) in [
        ("time drop 99999", "list the messages with: cluster time"),
        ("time deliver 99999", "list the messages with: cluster time"),
        ("time step --until node-9=up", "unknown node"),
        ("time expire node-1", "name another node"),
        ("time expire node-3", "cluster revive node-3"),
        ("time step 1h", "at most 10 minutes"),
        ("transfer node-2", "cluster time run"),
    ] {
        let words = Vec::from_iter(command.split(' '));
        up.run(&words).assert().failure().stderr(contains(advice));
    }
}

#[test]
fn change_needs_the_token() {
    let up = stopped(&[]);
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");

    assert_eq!(ask(control, "POST", "/api/time", br#"{"do":"run"}"#).0, 401);
    assert_has(
        &ask(control, "GET", "/api/time", b"").2,
        r#""pace":"stopped""#,
    );
}

#[test]
fn several_leaders_refuse() {
    let up = Up::start(&["--nodes=4", "--leaders=2"]);

    up.run(&["time", "stop"])
        .assert()
        .failure()
        .stderr(contains("only the built-in store with one leader"));
}

#[test]
fn step_that_stops_at_entries_lists_each_copy_before_it_arrives() {
    let up = Up::led_by_node_1(&["--raft", "--nodes", "5"]);
    let stores = "stores name";
    up.play("put name Alice --no-wait");

    // The new leader does not know the logs of its followers yet, so it has sent nothing.
    assert!(!up.play("time").contains("Alice\")"));
    let step = up.play("time step --stop-at-entries");
    assert!(!step.contains(stores), "{step}");

    let listed = up.play("time");
    for node in 2..=5 {
        assert_has(&step, &format!("to node-{node} (message "));
        assert_has(&listed, &format!("node-1 → node-{node}: a copy of "));
    }
    assert_has(
        &up.play("time history"),
        "cluster time step --stop-at-entries",
    );

    // Entries that were in flight before the step do not end it.
    assert_has(&up.play("time step --stop-at-entries"), stores);

    assert_has(&up.play("time back 2; time forward"), &step);
    assert_has(&up.play("time back; time step"), stores);
}

#[test]
fn step_that_stops_at_entries_takes_no_other_goal() {
    let up = stopped(&[]);
    up.run(&["time", "step", "1s", "--stop-at-entries"])
        .assert()
        .code(2);

    let body = br#"{"do":"step","stopsAtEntries":true,"forUs":1000}"#;
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");
    let token = state["token"].as_str().expect("a token");
    let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");

    let (status, _, error) = ask_with(control, "POST", "/api/time", &headers, body);
    assert_eq!(status, 400);
    assert_has(&error, "neither forUs nor until");
}

#[test]
fn lag_of_a_deposed_leader_counts_the_entries_that_it_lacks() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms; isolate 1");
    up.play("put a 1 --to 1 --no-wait; put b 1 --to 1 --no-wait; put c 1 --to 1 --no-wait");
    up.play("time step 2s; put d 1 --no-wait; time step 100ms");

    // Its log is longer than the leader's, but has neither the new no-op nor d.
    let status = up.json(&["status", "--json"]);
    let lags = [0, 1, 2].map(|position| status["nodes"][position]["lag"].as_u64());
    assert_eq!(lags, [Some(2), Some(0), Some(0)]);
}

#[test]
fn wait_after_revive_ends_at_once_if_too_few_nodes_can_vote() {
    let up = stopped(&["--raft"]);
    up.play("kill all --wipe");

    up.run(&["revive", "all", "--wait"])
        .assert()
        .success()
        .stdout(contains(
            "no leader: 3 of 3 nodes are up, but too few of them can vote",
        ))
        .stderr(contains("cluster revive node-1 --bootstrap"));
}
