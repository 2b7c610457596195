//! Links with delay, loss, duplicates, reordering or limited bandwidth, and the same for clients.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use super::api::call;
use super::{active_faults, await_held, holds, logged, median, status_of, time_to_put};
use crate::support::{Up, ask, await_that, connect, get, get_within};

const SYNC: [&str; 4] = ["--replication", "sync", "--write-timeout", "30s"];

#[test]
fn delayed_replication_makes_a_follower_stale_without_an_election() {
    let up = Up::stopped(&[]);

    // The delay is longer than the election timeout.
    up.play("link from leader --only replicate --delay 500ms; put k 1; time step 499ms");
    assert!(!holds(&up, 2, "k"));

    up.play("time step 1ms");
    assert!(holds(&up, 2, "k"));
    assert_eq!(status_of(&up, 1)["term"], 1);
    assert!(!logged(&up, "election"));
}

#[test]
fn write_in_sync_mode_waits_for_the_delay_in_both_directions() {
    let up = Up::steady(&SYNC);
    up.says(&["link", "node-1", "node-3", "--delay", "150ms"]);
    let both = time_to_put(&up, 1, "a", "1");
    assert!(both >= Duration::from_millis(300), "{both:?}");
    up.says(&["heal", "delay-1"]);
    // Delays only the responses of node-3.
    up.says(&["link", "node-3", "node-1", "--one-way", "--delay", "150ms"]);
    let back = time_to_put(&up, 1, "b", "1");
    assert!(back >= Duration::from_millis(150), "{back:?}");
}

#[test]
fn delayed_messages_do_not_delay_each_other() {
    let up = Up::stopped(&["--heartbeat=50ms", "--election-timeout=10s"]);
    let received = || status_of(&up, 2)["received"].as_u64().expect("a number");
    let before = received();

    // Ten heartbeats are sent while the first one is delayed. If they waited for each other, one would arrive.
    up.play("link from node-1 --delay 500ms; time step 1s");

    assert!(received() >= before + 10, "{}", received() - before);
    assert_eq!(status_of(&up, 2)["leaderId"], "node-1");
}

#[test]
fn jitter_delays_messages() {
    let up = Up::steady(&SYNC);
    up.says(&["link", "node-1", "node-2", "--jitter", "200ms"]);
    let put = |n| time_to_put(&up, 1, &format!("k{n}"), "1");
    let took = median((0..9).map(put).collect());
    assert!(took >= Duration::from_millis(40), "{took:?}");
}

#[test]
fn reordered_message_is_delayed() {
    let up = Up::steady(&SYNC);
    up.says(&["link", "node-1", "node-2", "--reorder", "100%"]);
    let put = |n| time_to_put(&up, 1, &format!("k{n}"), "1");
    let took = median((0..15).map(put).collect());
    assert!(took >= Duration::from_millis(8), "{took:?}");
}

#[test]
fn lost_message_does_not_arrive() {
    let up = Up::stopped(&[]);

    up.play("link to node-3 --loss 100% --only replicate; put k 1; time step 100ms");
    assert!(holds(&up, 2, "k"));
    assert!(!holds(&up, 3, "k"));

    up.play("heal; time step --until equal");
    assert!(holds(&up, 3, "k"));
}

/// Returns the recorded messages of node-1 in the order of sending.
fn messages_of_node_1(up: &Up) -> Vec<Value> {
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");
    let recording = get(&format!("{control}/api/recording?follow=no"));

    let parse = |line: &str| line.parse::<Value>().expect("JSON")["message"].take();
    let mut messages = Vec::from_iter(recording.lines().map(parse));
    messages.retain(|message| message["from"] == "node-1");
    messages.sort_by_key(|message| message["sent"].as_u64());
    messages
}

fn is_lost(message: &Value) -> bool {
    message["fate"] == "lost"
}

#[test]
fn burst_loses_consecutive_messages() {
    let up = Up::stopped(&["--heartbeat=50ms", "--election-timeout=1m"]);
    up.play("link from node-1 --only=heartbeats --loss=20% --burst=100%; time step 2s");

    let mut heartbeats = Vec::new();
    await_that("a lost heartbeat and ten later ones", || {
        let mut sent = messages_of_node_1(&up);
        sent.retain(|message| message["to"] == "node-2" && message["kind"] == "heartbeats");

        heartbeats = Vec::from_iter(sent.into_iter().skip_while(|message| !is_lost(message)));
        heartbeats.len() > 10
    });

    // Without the burst, one run in ten million would lose all ten.
    for heartbeat in &heartbeats {
        assert!(is_lost(heartbeat), "{heartbeat}");
    }
}

#[test]
fn duplicated_message_arrives_twice() {
    let up = Up::stopped(&[]);
    let received = |n: usize| status_of(&up, n)["received"].as_u64().expect("a number");
    let (two, three) = (received(2), received(3));

    up.play("link node-1 node-2 --duplicate 100% --one-way; time step 500ms");

    let (duplicated, single) = (received(2) - two, received(3) - three);
    assert!(2 * duplicated > 3 * single, "{duplicated} beside {single}");
}

#[test]
fn limited_bandwidth_delays_large_messages() {
    let up = Up::steady(&SYNC);
    up.says(&["link", "node-1", "node-2", "--bandwidth", "20KiB/s"]);
    let large = format!("\"{}\"", "x".repeat(60 * 1024));
    let took = time_to_put(&up, 1, "k", &large);
    assert!(took >= Duration::from_secs(3), "{took:?}");
    // Heartbeats do not wait for the large message.
    assert_eq!(status_of(&up, 2)["term"], 1);
    assert_eq!(active_faults(&up), ["bandwidth-1"]);
}

#[test]
fn loss_can_be_limited_to_votes() {
    let up = Up::led_by_node_1(&["--raft"]);

    let step = up.play("link all --loss 100% --only votes; put k 1 --no-wait; time step 50ms");
    assert!(step.contains("acknowledges put k"), "{step}");

    // Heartbeats and entries have arrived, but no election can succeed.
    let step = up.play("kill leader; time step 2s");
    assert!(step.contains("asks for pre-votes"), "{step}");
    assert!(!step.contains("leads"), "{step}");

    up.play("heal; time step --until leader");
}

#[test]
fn loss_can_be_limited_to_heartbeats() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("link from node-1 --loss 100% --only heartbeats; time step --until 1=follower leader");

    // An election alone proves little, because the loss of all messages causes one too.
    let mut lost = Vec::new();
    await_that("a lost message", || {
        lost = messages_of_node_1(&up);
        lost.retain(is_lost);
        !lost.is_empty()
    });
    for message in &lost {
        assert_eq!(message["kind"], "heartbeats", "{message}");
    }
}

#[test]
fn client_delay_does_not_affect_peers() {
    let up = Up::steady(&[]);
    up.says(&["client", "leader", "--delay", "1500ms"]);
    let took = time_to_put(&up, 1, "k", "1");
    assert!(took >= Duration::from_secs(3), "{took:?}");
    up.says(&["status"]);
    await_held(&up, 2, "k");
    assert_eq!(status_of(&up, 2)["term"], 1);
}

fn has_answer(stream: &TcpStream, limit: Duration) -> bool {
    stream.set_read_timeout(Some(limit)).expect("a timeout");
    stream.peek(&mut [0]).is_ok_and(|length| length > 0)
}

/// Sends reads one after another, and returns their open connections. So a slow answer can still arrive.
fn send_reads(url: &str, count: usize) -> Vec<TcpStream> {
    let mut streams = Vec::new();

    for _ in 0..count {
        let mut stream = connect(url);
        let request = b"GET /key/k HTTP/1.1\r\nHost: localhost\r\n\r\n";
        stream.write_all(request).expect("to send");

        // The next read must not overtake this one.
        has_answer(&stream, Duration::from_millis(500));
        streams.push(stream);
    }

    streams
}

#[test]
fn seed_determines_which_requests_are_lost() {
    let up = Up::steady(&[]);
    let request = r#"{"kind":"client","nodes":["node-2"],"loss":40,"seed":7}"#;
    let play_round = || {
        assert_eq!(call(&up, "POST", "/api/faults", request, true).0, 200);
        let streams = send_reads(&up.url(2), 16);
        up.says(&["heal"]);
        streams
    };
    let answered = |streams: &[TcpStream]| -> Vec<bool> {
        let is_answered = |stream| has_answer(stream, Duration::from_millis(1));
        streams.iter().map(is_answered).collect()
    };

    let first = play_round();
    let second = play_round();

    await_that("answers to the same reads in both rounds", || {
        answered(&first) == answered(&second)
    });
    let answers = answered(&first);
    assert!(
        answers.contains(&true) && answers.contains(&false),
        "{answers:?}"
    );
}

#[test]
fn leader_without_clients_continues_to_lead() {
    let up = Up::steady(&[]);
    up.says(&["client", "leader", "--cut"]);
    up.run(&["put", "k", "1", "--timeout", "2500ms"])
        .assert()
        .code(1);
    let status = up.says(&["status"]);
    assert!(
        status.contains("node-1 leads term 1, 3 of 3 up"),
        "{status}"
    );
    up.says(&["heal", "client-1"]);
    up.says(&["put", "k", "2"]);
    up.says(&["client", "node-1", "--loss", "100%"]);
    let url = format!("{}/key/k", up.url(1));
    assert_eq!(get_within(&url, Duration::from_millis(500)), "");
    assert_eq!(ask(&up.url(2), "GET", "/status", b"").0, 200);
}

#[test]
fn waiting_messages_leave_when_limited_bandwidth_is_healed() {
    let up = Up::steady(&[]);
    up.says(&[
        "link",
        "from",
        "leader",
        "--only",
        "replicate",
        "--bandwidth",
        "1B/s",
    ]);
    up.says(&["put", "k", "1"]);
    up.says(&["heal"]);
    for n in 2..=3 {
        await_held(&up, n, "k");
    }
}

#[test]
fn cut_does_not_swallow_another_effect_in_silence() {
    let up = Up::stopped(&[]);

    let request = r#"{"kind":"links","from":["node-1"],"to":["node-2"],"cut":true,"delayMs":5}"#;
    let (status, refusal) = call(&up, "POST", "/api/faults", request, true);
    assert_eq!(status, 400, "{refusal}");
    assert!(active_faults(&up).is_empty());

    let link = ["link", "node-1", "node-2", "--cut", "--delay", "5ms"];
    let output = up.run(&link).output().expect("the binary");
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(warnings.contains("--cut drops every message"), "{output:?}");
    assert_eq!(active_faults(&up), ["cut-1"]);
}
