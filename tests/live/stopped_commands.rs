//! No command waits in silence while the time is stopped.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use predicates::str::{contains, starts_with};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::stop_and_start::{CALM, User};
use crate::support::{self, BINARY, Home, PATIENT, Up, await_that, exit_code};

const STOPPED: &str = "the time is stopped";

/// A command in another terminal.
struct Terminal {
    child: Child,
    errors: NamedTempFile,
}

impl Terminal {
    fn run(up: &Up, arguments: &[&str]) -> Terminal {
        let errors = NamedTempFile::new().unwrap();
        let mut process = Command::new(BINARY);
        support::clean(&mut process, up.home.path());

        process.args(arguments).stdout(Stdio::null());
        let child = process
            .stderr(File::create(&errors).unwrap())
            .spawn()
            .unwrap();
        Terminal { child, errors }
    }

    fn await_note(&self, text: &str) {
        await_that(text, || {
            fs::read_to_string(&self.errors).unwrap().contains(text)
        });
    }
}

fn stopped(flags: &[&str]) -> Up {
    let up = Up::steady(flags);
    up.says(&["put", "name", "Alice", "--retry", PATIENT]);
    up.says(&["wait", "leader", "equal", PATIENT]);
    up.says(&["time", "stop"]);
    up
}

#[test]
fn status_begins_with_the_stopped_time() {
    let up = stopped(&[CALM]);

    up.run(&["status"]).assert().stdout(starts_with(STOPPED));
    assert_eq!(up.json(&["status", "--json"])["time"]["pace"], "stopped");

    up.says(&["time", "run"]);
    assert!(up.json(&["status", "--json"])["time"].is_null());
}

#[test]
fn commands_that_cannot_go_on_fail() {
    let up = stopped(&[CALM]);
    up.says(&["wait", "leader", "equal"]);

    for line in [
        "kill leader --wait",
        "wait leader",
        "put a 1",
        "delete name",
        "export",
        "isolate node-2 --wait",
        "heal --wait",
        "chaos",
    ] {
        let mut command = up.run(&["--json"]);
        command.args(line.split(' '));
        command.assert().failure().stderr(contains("time-stopped"));
    }
    assert_eq!(up.says(&["get", "name"]), "Alice");

    let state = up.state();
    let (status, _, body) =
        support::ask(state["control"].as_str().unwrap(), "GET", "/api/wait", b"");
    assert_eq!(status, 409, "{body}");
}

#[test]
fn step_completes_the_requests_that_wait() {
    let up = stopped(&["--raft", "--election-timeout=3s"]);
    let file = up.home.path().join("keys.json");
    fs::write(&file, r#"{"age": 30}"#).unwrap();

    for arguments in [
        &["put", "name", "Bob"][..],
        &["get", "name", "--consistency=linearizable"],
        &["import", file.to_str().unwrap()],
        &["export"],
    ] {
        let mut terminal = Terminal::run(&up, arguments);
        terminal.await_note("cluster time step");

        await_that("the end of the command", || {
            up.says(&["time", "step", "50ms"]);
            terminal.child.try_wait().unwrap().is_some()
        });
        assert_eq!(exit_code(&mut terminal.child), Some(0), "{arguments:?}");
    }

    let late = up.run(&["put", "a", "1", "--timeout=2s"]).assert();
    late.code(1).stderr(contains("outcome unknown"));
}

#[test]
fn stop_ends_a_wait_and_a_judge() {
    let up = Up::steady(&[CALM]);
    let mut wait = Terminal::run(&up, &["wait", "node-1=killed", "--timeout=10m"]);

    let chaos = up
        .run(&["chaos", "--faults=none", "--", BINARY, "time", "stop"])
        .assert();
    chaos.code(4).stderr(contains("stopped or slowed"));

    wait.await_note(STOPPED);
    assert_eq!(exit_code(&mut wait.child), Some(1));
}

#[test]
fn load_pauses() {
    let up = stopped(&[CALM, "--replication=quorum"]);

    let lines = up.says(&["load", "--for=1s", "--json"]);
    let last: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();

    assert_eq!(last["summary"]["unknown"], 0);
    assert!(last["summary"]["longestOutage"].is_null());
}

#[test]
fn copies_arrive_before_all_nodes_stop() {
    for (flags, lines) in [
        ("", &["stop", "start"][..]),
        ("--election bully --data-dir data", &["stop", "start"]),
        ("", &["restart"]),
    ] {
        let user = User::with_cluster(flags);
        user.says(&format!("wait leader equal {PATIENT}"));
        user.says("time stop");
        user.says("put name Bob");

        for line in lines {
            user.says(line);
        }
        user.run("time").stdout(starts_with("the time runs"));
        assert_eq!(user.says("get name --from node-2"), "Bob", "{flags}");
    }
}

#[test]
fn guessed_words_lead_to_time() {
    let user = User(Home::new());

    for (guess, line) in [
        ("step", "step"),
        ("freeze", "stop"),
        ("slow", "slow"),
        ("time pause", "stop"),
        ("time resume", "run"),
        ("time start", "run"),
    ] {
        user.run(guess)
            .code(2)
            .stderr(contains(format!(": cluster time {line}")));
    }
}
