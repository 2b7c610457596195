//! Paused nodes, and clocks that run wrong.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use super::{active_faults, await_held, holds, leader, logged, status_of};
use crate::support::{PATIENT, TIMEOUT, Up, connect};

#[test]
fn paused_leader_accepts_connections_without_answering_and_is_replaced() {
    let up = Up::steady(&["--raft"]);
    let old = leader(&up);
    up.says(&["wait", "equal", PATIENT]);
    let output = up.says(&["pause", "leader", "--wait", PATIENT]);
    assert!(
        output.contains("expect: writes will stop until a new leader is elected"),
        "{output}"
    );
    // On a busy machine, the quiet time of --wait can pass before the election.
    up.says(&["wait", "leader", PATIENT]);
    let new = leader(&up);
    assert_ne!(new, old);
    let table = up.says(&["status"]);
    assert!(
        table.contains("paused") && table.contains("2 of 3 up"),
        "{table}"
    );
    up.says(&["put", "k", "1", "--to", &format!("node-{new}")]);
    // The port accepts connections, and the request waits.
    let mut client = connect(&up.url(old));
    let request = b"GET /status?keys=no HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    client.write_all(request).expect("to send");
    let short = Some(Duration::from_millis(300));
    client.set_read_timeout(short).expect("a timeout");
    assert!(client.read(&mut [0; 64]).is_err(), "it answered");
    // After the pause, the node answers the waiting request and follows the new leader.
    let output = up.says(&["resume", &format!("node-{old}"), "--wait"]);
    assert!(
        output.starts_with(&format!("node-{old} resumed")),
        "{output}"
    );
    client.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut answer = String::new();
    client.read_to_string(&mut answer).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    await_held(&up, old, "k");
    assert!(active_faults(&up).is_empty());
}

#[test]
fn reads_do_not_wait_for_a_paused_node() {
    let up = Up::steady(&[]);
    up.says(&["put", "k", "1"]);
    await_held(&up, 2, "k");
    up.play("pause node-1");
    up.fast_forward("leader");

    for (command, answer) in [(&["get", "k"][..], "1"), (&["keys"], "k")] {
        let start = Instant::now();
        assert_eq!(up.says(command), answer);

        // If the nodes were asked one after another, the command would wait five seconds for node-1.
        assert!(start.elapsed() < Duration::from_secs(5), "{command:?}");
    }
}

#[test]
fn paused_node_can_be_killed_and_is_not_paused_when_revived() {
    let up = Up::stopped(&[]);
    up.says(&["pause", "node-2,node-3"]);
    assert_eq!(active_faults(&up), ["pause-1", "pause-2"]);
    up.says(&["kill", "node-2"]);
    assert_eq!(active_faults(&up), ["pause-2"]);
    assert!(logged(&up, "pause-1 is undone: it was killed"));

    assert_eq!(up.json(&["resume", "all", "--json"])[0]["state"], "up");
    let resumed = up.json(&["resume", "node-2", "--json"]);
    assert_eq!(resumed[0]["state"], "killed");

    up.play("revive node-2; time step --until leader");
    assert_eq!(up.says(&["resume", "node-2"]), "node-2 was not paused");
}

#[test]
fn node_paused_by_role_can_be_resumed_by_the_same_role() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("pause leader; pause node-2");

    // There is no leader now, so `leader` means the node that was paused as leader.
    assert_eq!(up.says(&["resume", "leader"]), "node-1 resumed");
    assert_eq!(active_faults(&up), ["pause-2"]);
    let refused = up.run(&["resume", "leader"]).assert().code(1);
    let output = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(
        output.contains("no node is paused that was paused as leader"),
        "{output}"
    );
    assert!(output.contains("cluster resume all"), "{output}");
}

#[test]
fn follower_with_a_fast_clock_starts_an_election() {
    let up = Up::led_by_node_1(&["--raft"]);

    let step = up.play("skew node-2 --rate 100; time step 50ms");
    assert!(step.contains("node-2 hears no leader"), "{step}");

    up.play("heal skew-1; time step --until leader");
}

#[test]
fn leader_with_a_slow_clock_is_replaced() {
    let up = Up::led_by_node_1(&["--raft"]);

    up.play("skew leader --rate 0.01; time step --until 1=follower leader");

    assert_ne!(leader(&up), 1);
}

#[test]
fn clock_jump_ends_a_long_timeout() {
    let up = Up::stopped(&["--replication", "sync", "--write-timeout", "1h"]);
    up.play("kill node-3; put k 1 --no-wait; time step 50ms");
    assert!(holds(&up, 1, "k"));

    let output = up.play("skew leader --jump 2h");
    assert!(output.contains("it cannot be undone"), "{output}");
    assert!(active_faults(&up).is_empty());

    let step = up.play("time step 10ms");
    assert!(step.contains("missing: node-3"), "{step}");

    let received = || status_of(&up, 2)["received"].as_u64().expect("a number");
    let before = received();
    up.play("time step 200ms");
    assert!(received() >= before + 3, "the heartbeats go on");
    assert_eq!(status_of(&up, 2)["leaderId"], "node-1");
}

#[test]
fn write_goes_to_the_new_leader_while_the_old_one_is_paused() {
    let up = Up::stopped(&[]);
    up.play("pause leader; time step --until leader");

    let output = up.says(&["put", "k", "1"]);
    assert!(output.starts_with("k = 1  (node-2)"), "{output}");
    // Paused nodes are not asked while other nodes answer, even if there is no leader.
    let output = up.says(&["-v", "put", "k", "2"]);
    assert!(output.contains("k = 2  (node-2)"), "{output}");
}
