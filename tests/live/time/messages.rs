//! What a step says of each message, the choice of messages, writes that do not wait, and the logs side by side.

use predicates::str::contains;

use super::{await_message, drop_message, messages};
use crate::support::{Up, assert_has};

/// node-1 leads, and all nodes have `first = 0`.
fn led_by_node_1(flags: &str) -> Up {
    let up = Up::led_by_node_1(&Vec::from_iter(flags.split_whitespace()));

    up.play("put first 0 --no-wait; time step 100ms");
    up
}

#[test]
fn steps_stop_at_a_rejected_append_and_at_its_retransmission() {
    let up = led_by_node_1("--nodes=2");
    up.play("put a 1; time step 3ms; put b 2");
    drop_message(&up, "append", "node-2");

    let rejection = up.play("time step");
    assert_has(
        &rejection,
        "node-2 rejects a copy of entry 3 (b = 2) from node-1",
    );
    assert_has(&rejection, "it lacks entry 2, its log ends at 1");
    up.run(&["get", "b", "--from=node-2"]).assert().code(1);

    assert_has(
        &up.play("time step"),
        "node-1 resends a copy of entries 2 to 3",
    );
}

#[test]
fn held_message_is_listed_and_can_overtake_or_be_dropped() {
    let up = led_by_node_1("--raft");
    up.play("link from leader --only replicate --hold requests; put a 1 --no-wait");

    let listed = up.play("time -v");
    assert_has(
        &listed,
        "held  node-1 → node-2: AppendEntries(term=1, leaderId=node-1, prevLogIndex=2, prevLogTerm=1, entries=[3: t1 a = 1], leaderCommit=2) (hold-1)",
    );

    let held = up.json(&["time", "--json"])["held"].take();
    let delivery = up.play(&format!("time deliver {}", held[1]["number"]));
    assert_has(&delivery, "hold-1 keeps it");
    assert_has(&delivery, "+0 ms  node-3 stores a = 1");

    let step = up.play(&format!(
        "time drop {}; heal; time step 10ms",
        held[0]["number"]
    ));
    assert_has(&step, "client: node-1 acknowledges put a = 1");
    assert!(!step.contains("node-2 stores"), "{step}");
}

#[test]
fn drop_takes_all_of_its_messages_or_none() {
    let up = led_by_node_1("");
    up.play("put a 1");
    let [second, third] = ["node-2", "node-3"].map(|to| await_message(&up, "append", to));
    let before = messages(&up);

    up.run(&["time", "drop", &second, "9999"]).assert().code(1);
    assert_eq!(messages(&up), before);

    let report = up.json(&["time", "drop", &second, &third, "--json"]);
    assert_eq!(report["dropped"]["to"], "node-2");
    assert_eq!(report["alsoDropped"][0]["to"], "node-3");
    assert_eq!(messages(&up).len(), before.len() - 2);
}

#[test]
fn step_says_why_a_message_passes_a_fault_or_is_lost() {
    let up = led_by_node_1("");

    assert_has(
        &up.play("put a 1; kill 3; isolate 1"),
        "in flight still arrive",
    );
    let step = up.play("time step 10ms");
    assert_has(&step, "it was sent before the link was cut");
    assert_has(&step, "node-3 was killed");

    let step = up.play("put b 2; time step 100ms");
    assert_has(&step, "(b = 2) from node-1 to node-2 is lost");
    assert!(!step.contains("heartbeat"), "{step}");
}

#[test]
fn duplicate_is_ignored() {
    let up = led_by_node_1("--raft");

    let step = up.play("link from leader --duplicate 100%; put a 1 --no-wait; time step 200ms");

    assert_has(
        &step,
        "node-2 ignores a copy of entry 3 (a = 1) from node-1",
    );
}

#[test]
fn until_moves_no_time_if_it_holds_and_fails_after_100_timeouts() {
    let up = led_by_node_1("--raft");
    assert_eq!(
        up.json(&["time", "step", "--until=leader", "--json"])["passedUs"],
        0
    );

    up.play("kill 1 2");
    let step = up.run(&["time", "step", "--until=leader"]).assert().code(1);
    step.stdout(contains(
        "+30000 ms  next timer: the election timeout of node-3",
    ))
    .stderr(contains("within 100 election timeouts"));
}

#[test]
fn write_that_does_not_wait_gets_its_answer_in_a_step() {
    let up = led_by_node_1("--raft");

    let receipt = up.play("delete first --no-wait");
    assert_eq!(
        receipt,
        "node-1 has the request; for its answer: cluster time step"
    );
    assert_has(
        &up.play("time step 50ms"),
        "+20 ms  client: node-1 acknowledges delete first",
    );

    let refused = up.play("delete first --no-wait; time step 50ms");
    assert_has(&refused, "refuses delete first: there is no such key");

    let unknown = up.play("put a 1 --no-wait; kill 1; time step");
    assert_has(&unknown, "the outcome of put a = 1 at node-1 is unknown");

    up.play("time run");
    let put = up.run(&["put", "b", "2", "--no-wait"]).assert();
    put.code(1).stderr(contains("needs stopped time"));
}

#[test]
fn write_that_does_not_wait_can_count_as_lost() {
    let up = led_by_node_1("");

    up.play("isolate 1; put a 1 --no-wait; time step --until 2=leader; heal; time step --until leader equal",
    );

    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 1);
}

#[test]
fn clients_keep_real_time() {
    let up = led_by_node_1("");

    let written = up.play("trigger reset --method PUT --key a; put a 1 --retry");
    assert_eq!(written, "a = 1  (node-1)");

    let waiting = ["trigger", "hold", "--at=term", "--wait", "--timeout=1s"];
    up.run(&waiting)
        .assert()
        .code(1)
        .stderr(contains("the time is stopped"));
}

#[test]
fn entries_show_running_paused_and_dead_nodes() {
    let up = led_by_node_1("--raft");

    let status = up.play("pause 2; kill 3; put a 1 --no-wait; status --entries");

    let words = Vec::from_iter(status.split_whitespace()).join(" ");
    assert_has(&words, "index node-1 (leader) node-2 node-3 (killed)");
    assert_has(&words, "2 t1 first = 0 ✓ t1 first = 0 ✓ t1 first = 0");
    assert_has(&words, "3 t1 a = 1 - - nextIndex - 4 4 matchIndex - 2 2");
}

#[test]
fn entries_are_the_last_twenty_with_running_time() {
    let up = Up::steady(&["--nodes=1"]);
    for number in 1..=22 {
        let (status, ..) =
            crate::support::ask(&up.url(1), "PUT", "/key/a", number.to_string().as_bytes());
        assert_eq!(status, 200);
    }

    let entries = up.json(&["status", "--entries", "--json"])["logs"][0]["entries"].take();

    assert_eq!(entries.as_array().unwrap().len(), 20);
    assert_eq!(entries[0]["command"], "a = 3");
    assert_eq!(entries[19]["index"], 22);
}

#[test]
fn step_stays_at_a_lost_write_and_then_names_the_end_of_the_fault() {
    let up = led_by_node_1("--nodes=2");
    up.play("link all --only replicate --loss 100% --for 1m; put a 1");

    let step = up.json(&["time", "step", "--json"]);
    assert_eq!(step["passedUs"], 0);
    assert_eq!(step["events"][0]["reason"]["code"], "link-fault");

    assert_has(
        &up.play("pause all --for 5s; time step"),
        "a fault ends in 2000 ms",
    );
}

#[test]
fn cause_of_a_loss_follows_the_time_of_the_cluster() {
    for (span, is_cause) in [("1ms", true), ("101ms", false)] {
        let up = led_by_node_1("--nodes=2");
        up.play("link all --only replicate --hold requests; put a 1");
        up.play(&format!(
            "time step {span}; cut 1 2; time step --until 2=leader"
        ));

        let step = up.play("heal; time step --until leader equal");

        assert_has(&step, "LOST 1 acknowledged write");
        assert_eq!(step.contains("cut-1 kept the writes"), is_cause, "{step}");
    }
}

#[test]
fn step_goes_past_an_incident_to_an_arrival_or_an_election() {
    let up = led_by_node_1("");

    let step = up.play("link from leader --only replicate --delay 200ms; put a 1; time step");
    assert_has(&step, "node-1 resends");
    assert_has(&step, "+200 ms  node-2 stores a = 1");

    let up = led_by_node_1("");
    let step = up.play("put a 1; time step; kill 1; time step");
    assert_has(&step, "node-1 was killed");
    assert_has(&step, "starts an election");
}
