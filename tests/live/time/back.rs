//! `time back`. `tests/page/repetition.test.mjs` adds random runs.

use std::fs::{self, File};
use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::thread;

use super::{await_waiting, refusal, seeded, state, stopped};
use crate::support::{
    BINARY, Home, Up, ask, ask_with, assert_has, await_that, clean, cluster_in, connect, exit_code,
    quoted, shown_on_failure,
};

#[test]
fn undone_actions_leave_no_trace() {
    let up = stopped(&[]);
    let before = state(&up);
    let state_file = up.state();
    up.play("put name Bob; get name --from 2; kill 2 3; status; time; time step 5ms");

    assert_eq!(
        Vec::from_iter(up.play("time back 3").lines()),
        [
            "undone: cluster time step 5ms",
            "undone: cluster kill node-3",
            "undone: cluster kill node-2",
            "undone: cluster put name Bob --to node-1",
        ]
    );
    assert_eq!(state(&up), before);
    assert_eq!(up.state(), state_file);

    let diagram = up.home.path().join("run.mmd");
    up.run(&["save"]).arg(&diagram).assert().success();
    for past in [up.play("logs"), fs::read_to_string(diagram).expect("text")] {
        assert_has(&past, "Alice");
        assert!(!past.contains("Bob") && !past.contains("killed"), "{past}");
    }
}

#[test]
fn only_a_command_that_changes_something_is_an_action() {
    let up = seeded("", 1);
    assert_has(&refusal(&up, "time back"), "the run has no action yet");

    up.play("time step --until leader; time step --until leader; heal; time stop");
    refusal(&up, "put name Alice --to 2");
    refusal(&up, "time drop 999");

    assert_has(&refusal(&up, "time back 2"), "the run has only 1 action,");
    assert_eq!(
        up.play("time back"),
        "undone: cluster time step --until leader"
    );
}

#[test]
fn refused_request_that_wakes_a_timer_is_an_action() {
    let up = stopped(&[]);
    up.play("skew 1 --jump 3s");
    let before = state(&up);

    refusal(&up, "delete missing");
    assert_ne!(state(&up), before);

    assert_has(&up.play("time back"), "undone: cluster delete missing");
    assert_eq!(state(&up), before);
}

#[test]
fn connections_are_reset_and_an_earlier_request_waits_again() {
    let up = stopped(&["--raft"]);
    let url = up.url(1);
    let mut idle = connect(&url);

    thread::scope(|scope| {
        let client = scope.spawn(|| ask(&url, "PUT", "/key/name", b"\"Bob\""));
        await_waiting(&up, 1);
        up.play("kill 2; time back");

        assert_eq!(client.join().expect("an end").0, 0, "it has a response");
    });
    assert_eq!(idle.read(&mut [0]).unwrap_or(0), 0);

    assert_has(
        &up.play("time step 50ms"),
        "acknowledges put name = \"Bob\"",
    );
}

/// Starts a step that the test will interrupt.
fn start_long_step(up: &Up) -> Child {
    up.play("pause 2 --for 1ms");

    let mut step = Command::new(BINARY);
    clean(&mut step, up.home.path());
    step.args(["time", "step", "10m"]).stdout(Stdio::null());
    let step = step.spawn().expect("the binary");

    await_that("the step", || up.play("logs").contains("is undone"));
    step
}

#[test]
fn long_step_lets_a_read_pass_and_is_repeated_as_far_as_it_went() {
    let up = Up::stopped(&["--nodes=9", "--heartbeat=10ms"]);
    up.play("put name Alice");
    let mut step = start_long_step(&up);

    assert_eq!(up.play("get name --from 1"), "Alice");
    assert_eq!(step.try_wait().expect("our child"), None);
    step.kill().expect("our child");
    step.wait().expect("our child");

    // An input waits for the end of the step.
    up.play("kill 3");
    let before = state(&up);

    up.play("time step 5ms; time back");
    assert_eq!(state(&up), before);
}

#[test]
fn change_beside_a_replay_is_performed_or_refused() {
    let up = stopped(&[]);

    for _ in 0..5 {
        up.play("heal; time step 1ms");

        let (back, cut) = thread::scope(|scope| {
            let back = scope.spawn(|| up.play("time back"));
            let cut = up.run(&["cut", "1", "2"]).output().expect("the binary");
            (back.join().expect("its output"), cut)
        });

        let is_performed = back.contains("cluster cut") || up.play("faults").contains("cut-");
        assert_eq!(cut.status.success(), is_performed, "{back}\n{cut:?}");
    }
}

#[test]
fn replay_keeps_what_a_url_or_a_header_would_normalize() {
    let up = stopped(&[]);
    up.put_at(1, "%2E%2E", "1");
    up.put_at(1, ".", "2");
    for (key, value) in [("\" k\"", "3"), ("k", "4")] {
        let header = format!("Idempotency-Key: {key}\r\n");
        ask_with(&up.url(1), "PUT", "/key/a", &header, value.as_bytes());
    }
    let keys = up.play("keys");

    up.play("put b 5; time back");
    assert_eq!(up.play("keys"), keys);
    assert_eq!(up.play("get a"), "4");
}

#[test]
fn refusal_names_its_cause_and_changes_nothing() {
    for (commands, cause) in [
        ("time slow; time stop", "its time has run"),
        ("time run; time stop", "its time has run"),
        ("client 2 --delay 1ms; heal", "a client fault"),
        ("disk 2 --slow 1ms; heal", "a disk fault"),
        ("trigger kill --at logged", "a trigger"),
    ] {
        let up = seeded("--raft", 7);
        up.play("time step --until leader");
        up.play(commands);
        let before = state(&up);

        let script = up.home.path().join("lab.sh");
        fs::write(&script, "earlier").expect("a file");

        for command in ["time back", &format!("save {}", script.display())] {
            let error = refusal(&up, command);

            assert_has(&error, cause);
            assert_has(&error, "up --detach --raft --time stopped --seed 7");
        }
        assert_eq!(fs::read_to_string(&script).expect("a file"), "earlier");
        assert_eq!(state(&up), before);
    }
}

#[test]
fn data_directory_is_never_erased() {
    let directory = Home::new();
    let up = Up::stopped(&["--data-dir", directory.path().to_str().expect("text")]);
    up.play("put name Alice");

    assert_has(&refusal(&up, "time back"), "--data-dir");
    assert_eq!(up.play("kill 1; revive 1; get name --from 1"), "Alice");
}

#[test]
fn journal_ends_at_its_limit() {
    let up = Up::stopped(&["--nodes=1", "--record=0"]);
    let value = format!("\"{}\"", "x".repeat(1_000_000));

    for _ in 0..17 {
        assert_eq!(up.json(&["time", "--json"])["canGoBack"], true);
        up.put_at(1, "large", &value);
    }
    assert_has(&refusal(&up, "time back"), "16 MiB");
}

#[test]
fn replay_that_diverges_says_so() {
    let up = stopped(&[]);

    // A message of a peer is no input, so the journal misses this one.
    let heartbeat = br#"{"type":"heartbeat","leaderId":"node-0","term":5,"timestamp":1}"#;
    ask(&up.url(2), "POST", "/internal/heartbeat", heartbeat);
    up.play("kill 3; time step 1ms");

    assert_has(
        &refusal(&up, "time back"),
        "has diverged from the first run before `cluster kill node-3`",
    );
}

#[test]
fn foreground_up_and_a_reader_of_the_log_go_on() {
    let mut up = stopped(&[]);
    let log = up.home.path().join("logs.out");

    let mut follow = Command::new(BINARY);
    clean(&mut follow, up.home.path());
    follow
        .args(["logs", "-f"])
        .stdout(File::create(&log).expect("a file"));
    let mut reader = follow.spawn().expect("the binary");

    let await_kill = |node: &str| {
        let line = format!("[{node}] ✗ was killed");
        await_that(&line, || {
            fs::read_to_string(&log).expect("text").contains(&line)
        });
    };

    up.play("kill 2");
    await_kill("node-2");
    up.play("time back; kill 3");
    await_kill("node-3");

    await_that("the kill in the output of up", || {
        let printed = up.printed();
        let since = printed.split_once("has gone back in time");
        since.is_some_and(|(_, rest)| rest.contains("[node-3] ✗ was killed"))
    });
    up.play("down");
    assert_eq!((up.ended(), exit_code(&mut reader)), (Some(0), Some(0)));
}

#[test]
fn reader_of_events_notices_each_of_several_quick_replays() {
    let up = stopped(&[]);
    let state_file = up.state();
    let control = state_file["control"].as_str().expect("a URL");
    let log = up.home.path().join("events.out");

    let mut follow = Command::new(BINARY);
    clean(&mut follow, up.home.path());
    follow
        .args(["logs", "-f", "--json"])
        .stderr(shown_on_failure())
        .stdout(File::create(&log).expect("a file"));
    let mut reader = follow.spawn().expect("the binary");

    // Each kill gets the same number in its log, so a reader that missed the replay would skip it.
    for (replays, node) in ["node-1", "node-2", "node-3"].into_iter().enumerate() {
        if replays > 0 {
            up.play("time back");
        }
        let (_, _, info) = ask(control, "GET", "/api/info", b"");
        assert_has(&info, &format!("\"replays\":{replays}"));

        up.play(&format!("kill {node}"));
        let event = format!("\"node\":\"{node}\",\"event\":\"killed\"");
        await_that(&event, || {
            fs::read_to_string(&log).expect("text").contains(&event)
        });
    }

    up.play("down");
    assert_eq!(exit_code(&mut reader), Some(0));
}

#[test]
fn command_of_up_can_go_back() {
    let home = Home::new();
    let cluster = quoted(BINARY);
    let commands = format!("{cluster} kill 2 && {cluster} time back && {cluster} get x --from 2");

    let mut up = cluster_in(home.path(), &["up", "--time=stopped", "--", "sh", "-c"]);
    let output = up.arg(commands).output().expect("the binary");

    let printed = String::from_utf8_lossy(&output.stdout);
    assert_has(&printed, "undone: cluster kill node-2");
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "node-2 has no key",
    );
}
