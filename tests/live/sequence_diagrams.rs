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

fn arrows(diagram: &str) -> usize {
    diagram.matches("->>").count() + diagram.matches("-x").count()
}

/// Checks that a diagram is small enough to hand in, and that it has these parts in this order.
#[track_caller]
fn assert_shows(diagram: &str, parts: &[&str]) {
    assert!(arrows(diagram) <= 25, "{diagram}");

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
        "Note over N1: stores it",
        "N1-->>C: OK",
        "N1->>N2: [6] copy of entry 1 (name = \"Alice\")",
        "N1->>N3: [7] copy",
        "N2-->>N1: [9] confirmation of entry 1",
        "N3-->>N1: [10] confirmation of entry 1",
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
        &[
            "C->>N1: PUT name",
            "proposes",
            "still in flight to node-2 and node-3: copy",
        ],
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
        "Note over N3: ✗ was killed",
        "N1->>N2: [",
        "N1-xN3",
        "refusal of a vote for term 2<br/>because its own id is higher",
        "N2->>N1",
        "] vote for term 2",
        "Note over N2: leads term 2",
        "heartbeat of term 2",
        "Note over N1: follows node-2",
    ];
    let diagram = save(&up, "run.mmd", &["--from", "3"]);
    assert_shows(&diagram, &parts);

    // No client has taken part, and the arrows say who votes.
    assert!(
        !diagram.contains("participant C") && !diagram.contains("gives its vote"),
        "{diagram}"
    );
}

#[test]
fn lost_write_is_drawn_in_french_or_in_the_words_of_the_raft_paper() {
    let up = Up::stopped(&["--lang", "fr"]);
    up.play("link from leader --only replicate --loss 100%; put x 1; kill leader; heal");
    up.play("time step --until leader; put y 2; revive all; time step --until leader equal");

    let parts = [
        "seulement pour la réplication",
        "N1-xN2: [6] copie de l'entrée 1 (x = 1)",
        "perdu : ",
        "a été tué",
        "N2: est leader",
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
        &[
            "PUT x = 2",
            "request for the commit index",
            "N2-->>C: OK: x = ",
        ],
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
        diagram().contains("N2-->>N1: confirmation")
    });

    let parts = [
        "C->>N1: PUT",
        "N1->>N2: copy of entry 2 (name",
        "Note over N2: stores",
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
        .write_all(b"PUT /key/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1")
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
    up.run(&["save", &path("run.sh"), "--lang", "fr"])
        .assert()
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
        b"PUT /key/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1",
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
            "copy of entry 1 (x = 1)",
            "confirmation of entry 1",
        ],
    );
    assert!(!diagram.contains("no longer has"), "{diagram}");
}

#[test]
fn retries_and_pre_votes_form_one_loop_after_the_write_and_the_kills() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("put name Alice --no-wait; time step 100ms; kill 2; kill 1");
    for _ in 0..5 {
        up.play("time expire 3");
        assert_eq!(ask(&up.url(3), "PUT", "/key/name", b"2").0, 503);
    }
    up.play("time step 20ms");

    let parts = [
        "C->>N1: PUT name = \"Alice\"",
        "N1-->>C: OK",
        "Note over N2: ✗ was killed",
        "Note over N1: ✗ was killed",
        "loop repeated\n",
        "Note over N3: hears no leader ×5\n",
        "C->>N3: PUT name = 2 ×5\n",
        "N3-->>C: refused (503): name = 2 ×5\n",
        "\n    end\n",
    ];
    let diagram = save(&up, "run.mmd", &["--from", "3"]);
    assert_shows(&diagram, &parts);
    assert!(
        diagram.contains("N3-xN1: request for a pre-vote for term 2 ×5"),
        "{diagram}"
    );
    assert_eq!(diagram.matches("loop").count(), 1, "{diagram}");

    let unfolded = save(&up, "run.mmd", &["--last", "1000"]);
    assert_eq!(unfolded.matches("C->>N3: PUT name = 2\n").count(), 5);
}

#[test]
fn stale_reads_are_not_folded_with_the_reads_after_the_copy() {
    let up = Up::stopped(&["--nodes", "2"]);
    up.play("put x 1; time step 50ms; put x 2");
    up.play("get x --from 2; get x --from 2; time step 50ms; get x --from 2; get x --from 2");

    let parts = [
        "OK: x = 1 ×2",
        "stale read",
        "end",
        "copy of entry 2",
        "loop",
        "OK: x = 2 ×2",
    ];
    assert_shows(&save(&up, "run.mmd", &[]), &parts);
}

#[test]
fn loop_moves_no_cause_past_its_effect() {
    let up = Up::stopped(&["--nodes", "2"]);
    up.play("put x 1; put x 1; put x 1; time step 100ms; get x --from 2; get x; get x; get x");

    let parts = [
        "copy of entry 1",
        "Note over N2: stores it",
        "N2-->>C: OK: x = 1",
        "loop",
    ];
    assert_shows(&save(&up, "run.mmd", &[]), &parts);
}

#[test]
fn long_run_omits_messages_before_writes_and_says_where() {
    let up = Up::led_by_node_1(&["--raft"]);
    for value in 1..=8 {
        up.play(&format!("put x {value} --no-wait; time step 50ms"));
    }
    up.play("kill 1; time step --until leader");

    let diagram = save(&up, "run.mmd", &[]);
    assert!(arrows(&diagram) <= 60, "{diagram}");
    for part in ["N1: leads term 1", "was killed", "leads term 2"] {
        assert!(diagram.contains(part), "{diagram}");
    }
    assert_eq!(diagram.matches("-->>C: OK").count(), 8);

    let (omitting, _) = diagram
        .split_once("between nodes omitted up to here")
        .expect("a note");
    let (_, omitting) = omitting
        .split_once("between nodes omitted from here")
        .expect("a note");
    assert_eq!(
        arrows(omitting),
        2 * omitting.matches("PUT").count(),
        "{diagram}"
    );
}

#[test]
fn asynchronous_write_is_acknowledged_before_its_copies_while_time_runs() {
    let up = Up::steady(&[]);
    for value in 1..=5 {
        up.play(&format!("put x {value}; wait equal"));
    }

    let diagram = save(&up, "run.mmd", &["--last", "1000"]);
    for value in 1..=5 {
        let write = format!("PUT x = {value}\n    Note over N1: stores it\n    N1-->>C: OK");
        assert!(diagram.contains(&write), "{diagram}");
    }
}

#[test]
fn diagram_of_a_key_has_the_round_of_a_linearizable_read() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms; put x 1 --no-wait; time step 100ms");
    up.play("get x --consistency linearizable --from 2 --no-wait; time step 100ms");

    let parts = [
        "C->>N2: GET x (linearizable)",
        "request for the commit index",
        "heartbeat of term 1",
        "answer to a heartbeat",
        "N1->>N2: [",
        "N2-->>C: OK",
    ];
    assert_shows(&save(&up, "run.mmd", &["--key", "x"]), &parts);
}

#[test]
fn message_includes_a_key_only_if_it_carries_an_entry_of_it() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("time step 100ms; kill 3; put x 1 --no-wait; time step 21ms");
    up.play("put y 2 --no-wait; time step 50ms; revive 3; time step 200ms");

    let diagram = save(&up, "run.mmd", &["--key", "x"]).replace("<br/>", " ");
    let including = Vec::from_iter(diagram.lines().filter(|line| line.contains("including x")));

    assert!(diagram.contains("copy of entry 3 (y = 2)\n"), "{diagram}");
    assert!(!including.is_empty(), "{diagram}");
    assert!(
        including.iter().all(|line| line.contains("entries 2 to 3")),
        "{diagram}"
    );
}

#[test]
fn note_of_a_broadcast_has_all_its_messages() {
    let up = Up::seeded(&["--raft", "--nodes", "4", "--no-pre-vote"], 7);
    up.play("time expire 1; time expire 4; time deliver --from 1 --to 2");
    up.play("time deliver --from 4 --to 3; time step 20ms");

    let parts = [
        "Note over N1: [1] [2] [3] sent",
        "Note over N4: [4] [5] [6] sent",
    ];
    let diagram = save(&up, "run.mmd", &[]);
    assert!(parts.iter().all(|part| diagram.contains(part)), "{diagram}");
}

#[test]
fn other_language_gives_the_diagram_of_a_cluster_in_that_language() {
    let diagrams = ["en", "fr"].map(|lang| {
        let up = Up::stopped(&["--lang", lang]);
        up.play("link to 3 --only replicate --hold; put x 1; pause 2 --for 50ms");
        up.run(&["get", "x", "--from", "3"]).assert().code(1);
        up.play("time step 100ms; partition 1; time step 1s; put y 2 --to 1; delete x --to 1");
        up.play("put x 3 --to 2; heal; time step 200ms; kill 2; time step 1s");

        ["en", "fr"].map(|lang| save(&up, "run.mmd", &["--lang", lang, "--last", "1000"]))
    });

    let [
        [english, translated_to_french],
        [translated_to_english, french],
    ] = diagrams;
    assert!(
        english.contains("LOST") && french.contains("PERDU"),
        "{english}"
    );
    assert_eq!(translated_to_french, french);
    assert_eq!(translated_to_english, english);
}

#[test]
fn diagram_begins_only_at_an_action_that_is_done() {
    let up = Up::seeded(&[], 1);
    up.play("time step 100ms; put x 1; put y 2; put z 3; time back");

    let diagram = save(&up, "run.mmd", &["--from", "3"]);
    assert!(
        diagram.contains("PUT y") && !diagram.contains("PUT x"),
        "{diagram}"
    );
    assert_eq!(
        save(&up, "run.mmd", &["--from", "0"]),
        save(&up, "run.mmd", &[])
    );

    let file = up.home.path().join("refused.mmd");
    let from = |number| up.run(&["save", "--from", number]).arg(&file).assert();
    from("4").code(2).stderr(contains("time forward 1"));
    from("5").code(2).stderr(contains("time history"));
    assert!(!file.exists());

    let script = up.home.path().join("run.sh");
    let saved = up.run(&["save"]).arg(script).assert().success();
    saved.stderr(contains("without the 1 undone action"));
}
