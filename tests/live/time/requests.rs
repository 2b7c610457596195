//! Going back and a saved script keep each request of a client as it was. Our own reads are no such requests.

use std::fs;
use std::thread;

use serde_json::Value;

use super::saved_scripts::{play, save, says};
use super::{await_waiting, refusal, stopped};
use crate::support::{Home, Up, ask, ask_with, assert_has, await_that, get};

fn diagram(home: &Home) -> String {
    let file = home.path().join("run.mmd");
    says(home, &["save", file.to_str().expect("text"), "--last=1000"]);

    fs::read_to_string(file).expect("a diagram")
}

/// Checks that going back and the saved script give the present diagram again, and returns it.
#[track_caller]
fn repeated_diagram(up: &Up) -> String {
    let first = diagram(&up.home);

    up.play("kill 3; time back");
    assert_eq!(diagram(&up.home), first);

    let home = Home::new();
    play(&home, &save(up));
    assert_eq!(diagram(&home), first);
    first
}

#[test]
fn requests_that_only_curl_can_send_stay_as_they_were() {
    let up = stopped(&["--max-value=16"]);

    for (node, request, body, status) in [
        (1, "HEAD /key/name", "", 200),
        (2, "HEAD /key/name?consistency=leader", "", 503),
        (1, "GET /key/name?consistency=latest", "", 400),
        (1, "GET /key/name?consistency=strong", "", 501),
        (1, "GET /key/..", "", 404),
        (1, "PUT /key/name", "Bob", 400),
        (2, "PUT /key/name", "Bob", 503),
        (1, "PUT /key/name", "12345678901234567890", 413),
        (1, "PUT /key/list", "[1.50,  2e0]", 200),
        (2, "PUT /key/%00", "1", 503),
        (1, "DELETE /key/.", "", 404),
    ] {
        let (method, path) = request.split_once(' ').expect("two words");
        let response = ask(&up.url(node), method, path, body.as_bytes());
        assert_eq!(response.0, status, "{request}");
    }
    let conditional = ask_with(&up.url(1), "PUT", "/key/..", "If-Match: *\r\n", b"1");
    assert_eq!(conditional.0, 412);

    assert_has(&repeated_diagram(&up), "HEAD name");
}

#[test]
fn export_and_waiting_head_stay_as_they_were() {
    let up = stopped(&["--raft"]);
    let no_wait = "X-Cluster-No-Wait: yes\r\n";
    let path = "/key/name?consistency=linearizable";
    assert_eq!(ask_with(&up.url(1), "HEAD", path, no_wait, b"").0, 202);

    thread::scope(|scope| {
        let export = scope.spawn(|| says(&up.home, &["export"]));
        await_waiting(&up, 2);
        up.play("time step 100ms");
        assert_has(&export.join().expect("an export"), "Alice");
    });

    let diagram = repeated_diagram(&up);
    assert_has(&diagram, "HEAD name");
    assert!(!diagram.contains("GET"), "{diagram}");
}

#[test]
fn request_says_what_is_wrong() {
    let up = stopped(&[]);
    assert_has(&refusal(&up, "request HEAD /key/age --to 2"), "404");
    assert_has(
        &refusal(&up, "request HEAD /key/age --to 7"),
        "unknown node",
    );

    for words in [["POST", "/key/age"], ["GET", "/status"]] {
        up.run(&["request", "--to=1"]).args(words).assert().code(2);
    }
}

#[test]
fn lost_adds_no_request_to_the_run() {
    let up = Up::stopped(&[]);
    up.play("cut 1 2; cut 1 3; put k v; kill 1; time step 1s; heal; revive all; time step 1s");
    let before = (diagram(&up.home), save(&up));

    let lost = up.run(&["lost", "k"]).output().expect("the binary");
    assert_has(&String::from_utf8_lossy(&lost.stdout), "has no such key");

    assert_eq!((diagram(&up.home), save(&up)), before);
}

/// Returns the keys of the operations in the recording.
fn recorded_keys(up: &Up) -> Vec<String> {
    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let recording = get(&format!("{control}/api/recording?follow=no"));

    let records = recording.lines().map(serde_json::from_str::<Value>);
    let keys = records.flatten().filter_map(|record| {
        let key = record["operation"]["key"].as_str()?;
        Some(key.to_owned())
    });
    keys.collect()
}

#[test]
fn read_of_an_observer_is_neither_logged_nor_recorded() {
    for flags in [&["--course"][..], &["--course", "--leaders=2", "--nodes=2"]] {
        let up = Up::spawn(Home::new(), flags);
        up.await_state();

        let observer = "X-Cluster-Observer: yes\r\n";

        assert_eq!(
            ask_with(&up.url(1), "GET", "/key/ours", observer, b"").0,
            404
        );
        assert_eq!(ask(&up.url(1), "GET", "/key/theirs", b"").0, 404);

        await_that("the client's read", || {
            up.printed().contains("theirs") && !recorded_keys(&up).is_empty()
        });
        assert_eq!(recorded_keys(&up), ["theirs"]);
        assert!(!up.printed().contains("GET ours"), "{}", up.printed());
    }
}
