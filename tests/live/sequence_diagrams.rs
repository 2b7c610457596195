//! `save` draws a run as a sequence diagram. `tests/page/record.test.mjs` checks the causal order in random runs.

use std::io::Write;
use std::time::Duration;

use predicates::str::contains;

use crate::support::{Up, ask, await_that, connect, get, get_within, raw};

fn save(up: &Up, name: &str, options: &[&str]) -> String {
    let file = up.home.path().join(name);
    up.says(&[&["save", file.to_str().expect("text")], options].concat());

    std::fs::read_to_string(file).expect("a file")
}

/// Checks that a diagram is small enough to hand in, and that it has these parts in this order.
#[track_caller]
fn assert_shows(diagram: &str, parts: &[&str]) {
    let arrows = diagram.matches("->>").count() + diagram.matches("-x").count();
    assert!(arrows <= 25, "{diagram}");

    let mut rest = diagram;
    for part in parts {
        let found = rest.split_once(part);
        (_, rest) = found.unwrap_or_else(|| panic!("{part} is missing, or too early:\n{diagram}"));
    }
}

#[test]
fn manual_shows_the_current_diagram_of_asynchronous_replication() {
    let up = Up::seeded(&["--nodes", "2"], 7);
    up.play("time step 100ms; put name Alice");
    up.run(&["get", "name", "--from", "node-2"])
        .assert()
        .code(1);
    up.play("time step 20ms");

    let file = save(&up, "stale-read.md", &["--key", "name"]);
    assert!(file.starts_with("```mermaid\nsequenceDiagram\n"), "{file}");
    assert!(
        include_str!("../../src/manual/start.md").contains(&file),
        "{file}"
    );
}

#[test]
fn write_is_replicated_and_read_from_the_leader_and_a_follower() {
    let up = Up::stopped(&[]);
    up.play("put name Alice; time step 20ms; get name; get name --from node-2");

    let parts = [
        "C->>N1: PUT name = \"Alice\"",
        "node-1 stores name",
        "node-1 sends to node-2 and node-3",
        "N1-->>C: OK",
        "N1->>N2: [6] replicate name = \"Alice\"",
        "N1->>N3: [7] replicate",
        "N2-->>N1: [9] acknowledge entry 1",
        "N3-->>N1: [10] acknowledge entry 1",
        "C->>N1: GET name",
        "C->>N2: GET name\n    N2-->>C: OK: name = \"Alice\"",
    ];
    let diagram = save(&up, "run.mmd", &[]);
    assert_shows(&diagram, &parts);
    assert!(diagram.starts_with("sequenceDiagram\n") && !diagram.contains("stale"));
}

#[test]
fn synchronous_write_waits_for_every_follower() {
    let up = Up::stopped(&["--replication", "sync"]);
    up.play("time step 100ms; put name Alice --no-wait");

    // The request is there before it has a response.
    let waiting = save(&up, "run.mmd", &["--key", "name"]);
    assert_shows(
        &waiting,
        &["C->>N1: PUT name", "proposes", "sends to node-2 and node-3"],
    );
    assert!(!waiting.contains("-->>C"), "{waiting}");

    up.play("time step 60ms");
    let parts = [
        "C->>N1: PUT",
        "N1->>N2",
        "N1->>N3",
        "N2-->>N1",
        "commits",
        "N3-->>N1",
        "N1-->>C: OK",
    ];
    assert_shows(&save(&up, "run.mmd", &["--key", "name"]), &parts);
}

#[test]
fn bully_election_is_won_by_the_highest_id_that_lives() {
    let up = Up::seeded(&["--election", "bully"], 7);
    up.play("time step --until leader; time step 100ms; kill leader; time step --until leader");

    let parts = [
        "node-3 ✗ was killed",
        "N1->>N2: [",
        "its<br/>own id is higher",
        "N1-xN3",
        "vote refused",
        "N2->>N1",
        "vote granted",
        "node-2 leads term 2",
        "heartbeat (term 2)",
        "node-1 follows node-2",
    ];
    assert_shows(&save(&up, "run.mmd", &[]), &parts);
}

#[test]
fn lost_write_is_drawn_in_french_or_in_the_words_of_the_raft_paper() {
    let up = Up::stopped(&["--lang", "fr"]);
    up.play("link from leader --only replicate --loss 100%; put x 1; kill leader; heal");
    up.play("time step --until leader; put y 2; revive all; time step --until leader equal");

    let parts = [
        "seulement pour la réplication",
        "N1-xN2: [6] répliquer x = 1",
        "perdu : ",
        "a été tué",
        "node-2 est leader",
        "PERDU 1 écriture",
    ];
    let diagram = save(&up, "run.mmd", &["--key", "x"]).replace("<br/>", " ");
    assert_shows(&diagram, &parts);
    assert!(!diagram.contains("y = 2"), "{diagram}");

    let verbose = save(&up, "run.mmd", &["--key", "x", "-v"]);
    assert_shows(
        &verbose,
        &["N1-xN2: [6] AppendEntries(term=1, leaderId=node-1"],
    );
}

#[test]
fn waiting_read_has_the_same_place_in_each_run() {
    let run = || {
        let up = Up::led_by_node_1(&["--raft"]);
        up.play("time step 100ms; put x 1 --no-wait; time step 40ms");

        let url = format!("{}/key/x?consistency=linearizable", up.url(2));
        let read = std::thread::spawn(move || get_within(&url, Duration::from_secs(60)));
        await_that("the read", || {
            up.play("time").contains("request for the commit index")
        });

        up.play("put x 2 --no-wait; time step 200ms");
        read.join().expect("a response");
        save(&up, "run.mmd", &[])
    };

    let diagram = run();
    let (_, after_read) = diagram
        .split_once("C->>N2: GET x (linearizable)")
        .expect("the read");
    assert_shows(
        after_read,
        &["PUT x = 2", "read index request", "N2-->>C: OK: x = "],
    );
    assert_eq!(diagram, run());
}

#[test]
fn running_time_has_requests_and_replication_without_numbers() {
    let up = Up::steady(&["--nodes", "2", "--replication", "sync"]);
    up.play("put name Alice");

    // The response to a heartbeat can overtake the acknowledgement, and commit the entry first.
    let diagram = || save(&up, "run.mmd", &["--key", "name"]);
    await_that("the acknowledgement", || {
        diagram().contains("N2-->>N1: acknowledge")
    });

    let parts = [
        "C->>N1: PUT",
        "N1->>N2: replicate name",
        "node-2 stores",
        "commits",
        "N1-->>C: OK",
    ];
    assert_shows(&diagram(), &parts);
}

#[test]
fn response_that_a_fault_drops_does_not_reach_the_client() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("client node-1 --delay 1ms");
    let mut client = connect(&up.url(1));
    client
        .write_all(b"PUT /key/x HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n1")
        .expect("a request");
    await_that("the write", || up.play("logs").contains("proposes x"));

    up.play("client node-1 --cut; time step 200ms");
    await_that("the lost response", || {
        save(&up, "run.mmd", &[]).contains("N1-xC: OK: x = 1")
    });
}

#[test]
fn name_of_the_file_decides_the_format() {
    let up = Up::stopped(&[]);
    let path = |name: &str| up.home.path().join(name).display().to_string();
    assert_eq!(ask(&up.url(1), "PUT", "/key/x", b"1").0, 200);

    for name in ["run.html", "run", "run.2027"] {
        up.run(&["save", &path(name)]).assert().success().stderr("");
        assert!(save(&up, name, &[]).starts_with("<!doctype html>"));
    }
    for name in ["run.png", "run.SVG", "run.pdf"] {
        up.run(&["save", &path(name)])
            .assert()
            .success()
            .stderr(contains("is an HTML page"));
    }
    assert!(save(&up, "run.MD", &[]).starts_with("```mermaid"));

    let with_key = |name, key| up.run(&["save", &path(name), "--key", key]).assert();
    with_key("run.html", "x")
        .code(2)
        .stderr(contains("only to a sequence diagram"));
    with_key("run.md", "y")
        .success()
        .stderr(contains("no request for that key"));
}

#[test]
fn durations_are_in_virtual_time_while_it_is_stopped() {
    let up = Up::stopped(&[]);
    up.play("kill node-3; link 1 2 --delay 5ms --for 2s; time step 30ms");

    let status = up.play("status");
    assert!(status.contains("began 30 ms ago, 1970 ms left"), "{status}");
    let killed = status.lines().find(|line| line.contains("killed"));
    assert!(
        killed.is_some_and(|row| row.contains(" 30 ms ago")),
        "{status}"
    );
    assert!(up.play("faults").contains("1970 ms"));

    for text in [
        up.play("logs"),
        save(&up, "run.mmd", &[]).replace("<br/>", " "),
    ] {
        assert!(text.contains("for 2s of virtual time"), "{text}");
    }
}

#[test]
fn response_that_a_trigger_destroys_acknowledges_nothing() {
    let up = Up::stopped(&[]);
    up.play("trigger reset --at applied --method PUT");
    raw(
        &up.url(1),
        b"PUT /key/x HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n1",
    );
    up.run(&["get", "x", "--from", "node-2"]).assert().code(1);

    let diagram = save(&up, "run.mmd", &[]);
    assert_shows(&diagram, &["N1-xC: OK: x = 1", "N2-->>C: not found"]);
    assert!(!diagram.contains("stale read"), "{diagram}");
}

#[test]
fn heartbeats_do_not_push_a_write_out_of_the_recording() {
    let up = Up::stopped(&["--record", "1MiB"]);
    up.play("put x 1; time step 15s");

    let header = get(&format!(
        "{}/api/recording?follow=no",
        up.state()["control"].as_str().expect("a URL")
    ));
    assert!(
        !header.contains("\"messagesFrom\":0,"),
        "no heartbeat was dropped"
    );

    let diagram = save(&up, "run.mmd", &[]);
    assert_shows(
        &diagram,
        &[
            "N1->>N2: [1] heartbeat",
            "C->>N1: PUT",
            "replicate x = 1",
            "acknowledge entry 1",
        ],
    );
    assert!(!diagram.contains("no longer has"), "{diagram}");
}
